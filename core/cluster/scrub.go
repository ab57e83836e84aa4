package cluster

import (
	"context"
	"sync"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// scrubCall returns the RPC that scrubs the called node's disks. It may take hours. It ends early only if that node
// stops, and fails when the node no longer responds to pings.
func scrubCall() peer.Endpoint[struct{}, map[string]int64] {
	return peer.Endpoint[struct{}, map[string]int64]{Method: 54, Rule: peer.Rule{Name: "scrub", MaxRequest: 64}}
}

// ScrubDisks verifies the metadata files and the replicas on all storage nodes at once, and repairs what the other
// devices can. It returns the sums of the nodes' counts and, by node name, why other nodes were not scrubbed. The error
// is that of this node. A compute-only node scrubs only itself.
func (s *Service) ScrubDisks(ctx context.Context) (counts map[string]int64, skipped map[string]string, _ error) {
	counts, skipped = map[string]int64{}, map[string]string{}
	var mu sync.Mutex
	add := func(name string, of map[string]int64, err error) {
		mu.Lock()
		defer mu.Unlock()
		if err != nil {
			skipped[name] = err.Error()
		}
		for counter, n := range of {
			counts[counter] += n
		}
	}
	var others sync.WaitGroup
	if p := s.node.Peer(); p != nil && !s.node.ComputeOnly() {
		for _, m := range p.Roster().StorageNodes() {
			if m.ID != s.node.ID() {
				others.Go(func() {
					there, err := scrubCall().Call(ctx, p.To(m.ID), &struct{}{})
					add(m.Name, there, err)
				})
			}
		}
	}
	own, err := s.scrubOwnDisks(ctx)
	add("", own, nil)
	others.Wait()
	return counts, skipped, err
}

// serveScrub serves scrubCall until running is done.
func (s *Service) serveScrub(running context.Context, n *peer.Node) {
	scrubCall().Serve(n, func(context.Context, peer.Caller, *struct{}) (map[string]int64, error) {
		s.scrubbing.Lock()
		defer s.scrubbing.Unlock()
		if err := running.Err(); err != nil {
			return nil, err
		}
		return s.scrubOwnDisks(running)
	})
}

func (s *Service) scrubOwnDisks(ctx context.Context) (map[string]int64, error) {
	tables, damaged, err := s.store.Verify(ctx)
	if err != nil {
		return nil, err
	}
	r, err := s.repairer.AuditOnce(ctx)
	return map[string]int64{
		"storeTables": int64(tables), "storeDamaged": int64(damaged),
		"copies": r.Blobs, "bytes": r.Bytes, "corrupt": r.Corrupt, "repaired": r.Repaired,
		"unrepairable": r.Unrepairable, "unreadable": r.Unreadable,
	}, err
}
