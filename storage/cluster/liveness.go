package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Restricted nodes (compute-only nodes without the master key) are not pinged. Instead, each calls the leader of the
// control shard every few seconds. The leader probes the nodes that have stopped calling, and the other storage nodes
// ask the leader. They probe by themselves only while the leader is unreachable.

const (
	// methodSilent asks the leader for the sorted ids of the restricted nodes that do not respond, separated by spaces.
	methodSilent peer.Method = 18
	// maxProbes limits the probes per election timeout. Without it, a newly started leader would probe all nodes at
	// once, since none has called yet.
	maxProbes = 16
	// maxSilentTimeouts is the number of election timeouts after which the leader counts a node as silent without a
	// probe. A node may stay with another server for half as long after the leader has changed.
	maxSilentTimeouts = 64
)

// suspect is a node that has stopped calling.
type suspect struct {
	node          NodeInfo
	heard, probed time.Time
	silent        bool
}

func (n *Node) serveSilent(context.Context, *peer.Conn, []byte) ([]byte, error) {
	return []byte(strings.Join(slices.DeleteFunc(slices.Clone(n.Silent()), n.Calling), " ")), nil
}

// watchLiveness keeps Silent current until the node is closed.
func (n *Node) watchLiveness() {
	var suspects map[string]*suspect
	for peer.Sleep(n.lifetime, peer.UntilTick(n.cfg.Election)) {
		// Restricted nodes come last in the roster, so this tests whether there are any.
		if r := n.Roster(); len(r.Nodes) == 0 || !r.HasOwnRow(r.Nodes[len(r.Nodes)-1]) {
			continue
		}
		leader := n.store.Engine().Leader(kv.Control)
		if leader != n.ID() {
			if silent, err := n.Call(n.lifetime, leader, methodSilent, nil); err == nil {
				n.SetSilent(strings.Fields(string(silent)))
				suspects = nil
				continue
			}
		}
		suspects = n.probeSuspects(suspects)
		var silent []string
		for id, s := range suspects {
			// A node that is not calling is silent if its probe failed or, on the leader, it has gone unheard for too
			// long.
			if n.Calling(id) || !s.silent &&
				(leader != n.ID() || time.Since(s.heard) < maxSilentTimeouts*n.cfg.Election) {
				continue
			}
			silent = append(silent, id)
			if !n.isSilent(id) {
				n.cfg.Logger.Warn("node does not respond", "node", id, "address", s.node.Address)
			}
		}
		slices.Sort(silent)
		n.SetSilent(silent)
	}
}

func (n *Node) isSilent(id string) bool {
	_, found := slices.BinarySearch(n.Silent(), id)
	return found
}

// probeSuspects returns the current suspects by node ID. It probes up to maxProbes of those that were already suspects
// in the previous round, least recently probed first.
func (n *Node) probeSuspects(before map[string]*suspect) map[string]*suspect {
	r, now := n.Roster(), make(map[string]*suspect, len(before))
	var due []*suspect
	for _, m := range r.Nodes {
		if !r.HasOwnRow(m) || m.State == Removed || n.Calling(m.ID) {
			continue
		}
		if s := before[m.ID]; s != nil {
			s.node, now[m.ID] = m, s
			if s.silent || time.Since(s.probed) > 4*n.cfg.Election {
				due = append(due, s)
			}
		} else {
			now[m.ID] = &suspect{node: m, heard: time.Now(), silent: n.isSilent(m.ID)}
		}
	}
	slices.SortFunc(due, func(a, b *suspect) int { return a.probed.Compare(b.probed) })
	var probes sync.WaitGroup
	for _, s := range due[:min(len(due), maxProbes)] {
		probes.Go(func() { // the node may not know where to call
			_, err := n.CallAt(n.lifetime, s.node.ID, s.node.Address, methodServers, n.serversRequest())
			// An error response still proves that the node is alive.
			_, refused := errors.AsType[peer.RemoteError](err)
			if s.probed, s.silent = time.Now(), err != nil && !refused; !s.silent {
				s.heard = s.probed
			}
		})
	}
	probes.Wait()
	return now
}
