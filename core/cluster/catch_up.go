package cluster

import (
	"context"

	"golang.org/x/sync/errgroup"

	membership "github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// catchUpCall returns the RPC that waits until the called node's copy of the control shard has applied all earlier
// commits.
func catchUpCall() peer.Endpoint[struct{}, struct{}] {
	return peer.Endpoint[struct{}, struct{}]{Method: 53, Rule: peer.Rule{Name: "catch up", MaxRequest: 64}}
}

// ServeCatchUp serves the calls of [Node.AwaitCopies].
func (n *Node) ServeCatchUp(catchUp func(context.Context) error) {
	n.OnConnect(func(p *membership.Node) {
		catchUpCall().Serve(p.Node, func(ctx context.Context, _ peer.Caller, _ *struct{}) (struct{}, error) {
			return struct{}{}, catchUp(ctx)
		})
	})
}

// AwaitCopies waits until other nodes have applied all earlier commits to the control shard. It waits for all storage
// nodes, and for the compute-only nodes for which concerned returns true. Nodes that are down are skipped.
func (n *Node) AwaitCopies(ctx context.Context, concerned func(host string) (bool, error)) error {
	p := n.Peer()
	// A standalone server has no peers.
	if p == nil {
		return nil
	}
	var calls errgroup.Group
	calls.SetLimit(32)
	for _, m := range p.Roster().Current() {
		if m.ID == n.ID() || m.State == membership.Joining || !p.Up(m.ID) {
			continue
		}
		calls.Go(func() error {
			if m.ComputeOnly {
				if ok, err := concerned(m.ID); !ok {
					return err
				}
			}
			_, err := catchUpCall().Call(ctx, p.To(m.ID), &struct{}{})
			return err
		})
	}
	return calls.Wait()
}
