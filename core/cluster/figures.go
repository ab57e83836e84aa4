package cluster

import (
	"context"
	"encoding/json"

	"github.com/aureole-cloud/aureole/core/metric"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// methodFigures has a metric.Report as JSON, and an empty response.
const methodFigures peer.Method = 70

// ShareFigures returns how this node delivers its metrics. A compute-only node passes them to a node that has the
// store. Every other node calls local, also for the reports of compute-only nodes.
func (n *Node) ShareFigures(local metric.Deliver) metric.Deliver {
	if n.computeOnly {
		return n.passFigures
	}
	n.OnConnect(func(p *membership.Node) {
		p.HandleRestricted(methodFigures, func(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
			var r metric.Report
			if err := json.Unmarshal(request, &r); err != nil {
				return nil, err
			}
			return nil, local(ctx, c.NodeID(), &r)
		})
	})
	return local
}

func (n *Node) passFigures(ctx context.Context, _ string, r *metric.Report) error {
	request, err := json.Marshal(r)
	if err == nil {
		_, err = n.Peer().CallStoring(ctx, methodFigures, request)
	}
	return err
}
