package cluster

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// statusTimeout limits how long a storage node spends on a compute-only node's status request.
const statusTimeout = time.Minute

func statusCall() peer.Endpoint[struct{}, Status] {
	return peer.Endpoint[struct{}, Status]{Method: methodStatus, Callers: peer.AllNodes,
		Rule: peer.Rule{Name: "status", MaxRequest: 16, Rate: 10, Parallel: 1}}
}

// serveStatus returns the cluster status to a compute-only node. It omits other hosts' instances and all instance
// problems.
func (s *Service) serveStatus(ctx context.Context, from peer.Caller, _ *struct{}) (Status, error) {
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	c, err := s.status(ctx, false)
	for n := range c.Hosts {
		if h := &c.Hosts[n]; h.ID != from.ID {
			h.Instances, h.Volumes, h.NATGateways, h.Balancers, h.Brief = []HostInstance{}, 0, 0, 0, true
		}
	}
	return c, err
}

// fetchStatus returns the status of the first node that has a majority, or else of any node that responds.
func (s *Service) fetchStatus(ctx context.Context) (c Status, err error) {
	n := s.node.Peer()
	err = errs.New(errs.Unavailable, "", "this node is compute-only, and no storage node responds to it")
	for _, m := range n.Roster().StorageNodes() {
		if theirs, failed := statusCall().Call(ctx, n.To(m.ID), &struct{}{}); failed == nil {
			// An empty Problem means that the node can serve requests.
			if c, err = theirs, nil; c.Problem == "" {
				break
			}
		}
	}
	return c, err
}
