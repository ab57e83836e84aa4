package cluster

import (
	"context"

	"github.com/aureole-cloud/aureole/core/ec2/flowlog"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Serves reports whether a compute-only node runs workloads for an account.
type Serves func(ctx context.Context, node, account string) (bool, error)

// logFile is a flowlog.File whose body is the payload.
type logFile struct {
	File flowlog.File
	peer.Payload
}

// logCall returns the RPC that delivers a flow log or access log file. Its response says whether the file was stored in
// the bucket.
func logCall() peer.Endpoint[logFile, bool] {
	return peer.Endpoint[logFile, bool]{Method: 23, Callers: peer.AllNodes,
		Rule: peer.Rule{Name: "log", MaxRequest: 8 << 20, Rate: 200, Parallel: 2}}
}

// DeliverFlowLogs returns this node's function for delivering flow log files. A compute-only node cannot use the KMS
// key of a bucket, so it passes its files to a storage node. Every other node calls local.
func (n *Node) DeliverFlowLogs(local flowlog.Deliver) flowlog.Deliver {
	if n.computeOnly {
		return n.passFlowLog
	}
	return local
}

// ServeFlowLogs delivers the files of compute-only nodes for the accounts that they serve, if this is a storage node.
func (n *Node) ServeFlowLogs(local flowlog.Deliver, serves Serves) {
	if n.computeOnly {
		return
	}
	n.OnConnect(func(p *membership.Node) {
		logCall().Serve(p.Node, func(ctx context.Context, from peer.Caller, f *logFile) (stored bool, _ error) {
			if ok, err := serves(ctx, from.ID, f.File.Account); !ok {
				return false, err
			}
			f.File.Body = f.Data
			return local(ctx, &f.File)
		})
	})
}

func (n *Node) passFlowLog(ctx context.Context, f *flowlog.File) (stored bool, _ error) {
	request := logFile{*f, peer.Payload{Data: f.Body}}
	request.File.Body = nil
	return logCall().Call(ctx, n.Peer().CallStorageNodeBulk, &request)
}
