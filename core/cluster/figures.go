package cluster

import (
	"context"
	"encoding/json"
	"fmt"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aureole-cloud/aureole/core/metric"
	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// methodFigures has a metric.Report as JSON, and an empty response.
const methodFigures peer.Method = 70

// All hosts report within seconds, and their heartbeats must not wait for that. So a node stores maxReports at a time.
// A report that has waited for reportWait is refused, and its host sends it again after a minute.
const maxReports, reportWait = 16, 15 * time.Second

// ShareFigures returns how this node delivers its metrics. A compute-only node passes them to a node that has the
// store. Every other node calls local, also for the reports of compute-only nodes.
func (n *Node) ShareFigures(local metric.Deliver) metric.Deliver {
	if n.computeOnly {
		return n.passFigures
	}
	turns := semaphore.NewWeighted(maxReports)
	n.OnConnect(func(p *membership.Node) {
		p.HandleRestricted(methodFigures, func(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
			waiting, cancel := context.WithTimeout(ctx, reportWait)
			defer cancel()
			if err := turns.Acquire(waiting, 1); err != nil {
				return nil, fmt.Errorf("the node is busy with the metrics of other hosts: %w", err)
			}
			defer turns.Release(1)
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
