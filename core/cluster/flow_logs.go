package cluster

import (
	"context"
	"encoding/json"
	"strconv"

	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// methodFlowLog has a flowlog.File as JSON. The response is a JSON boolean: whether the bucket has taken the file.
const methodFlowLog peer.Method = 23

// DeliverFlowLogs returns how this node delivers the files of flow logs. A compute-only node cannot use the KMS key of
// a bucket, so it passes its files to a node that has the store. Every other node calls local.
func (n *Node) DeliverFlowLogs(local flowlog.Deliver) flowlog.Deliver {
	if n.computeOnly {
		return n.passFlowLog
	}
	return local
}

// ServeFlowLogs delivers the files of compute-only nodes, if this node has the store.
func (n *Node) ServeFlowLogs(local flowlog.Deliver) {
	if n.computeOnly {
		return
	}
	n.OnConnect(func(p *membership.Node) {
		p.HandleRestricted(methodFlowLog, func(ctx context.Context, _ *peer.Conn, request []byte) ([]byte, error) {
			var f flowlog.File
			if err := json.Unmarshal(request, &f); err != nil {
				return nil, err
			}
			stored, err := local(ctx, &f)
			return strconv.AppendBool(nil, stored), err
		})
	})
}

func (n *Node) passFlowLog(ctx context.Context, f *flowlog.File) (stored bool, _ error) {
	request, err := json.Marshal(f)
	if err != nil {
		return false, err
	}
	response, err := n.Peer().CallStoring(ctx, methodFlowLog, request)
	return string(response) == "true", err
}
