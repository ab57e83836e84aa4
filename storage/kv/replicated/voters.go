package replicated

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Role is the role that a node should have in the Raft groups.
type Role uint8

// The roles.
const (
	Eligible Role = iota // may vote
	Learner              // has replicas, but no vote
	Leaving              // is to be removed from all groups
)

// NodeInfo is a node as the store sees it.
type NodeInfo struct {
	ID   string
	Zone string // nodes that may fail together have the same zone
	Role Role
}

// SetNodes sets the nodes of the cluster, which must be in the same order on every node. The leader of each shard moves
// its group towards that list, one step at a time; any later leader can continue. A node that is not listed is left as
// it is.
func (st *Store) SetNodes(nodes []NodeInfo) { st.nodes.Store(&nodes) }

// Voters returns the nodes that should vote for a shard: three, or five if there are five, in as many zones as
// possible. The first node should lead.
func Voters(nodes []NodeInfo, s kv.Shard) []string {
	left := slices.DeleteFunc(slices.Clone(nodes), func(m NodeInfo) bool { return m.Role != Eligible })
	if len(left) == 0 {
		return nil
	}
	want := min(3, len(left))
	if len(left) >= 5 {
		want = 5
	}
	// Rotate the list by the shard number, which spreads leaders and voters over the nodes.
	first := int(s) % len(left)
	left = slices.Concat(left[first:], left[:first])
	var ids []string
	for used := map[string]int{}; len(ids) < want; {
		best := slices.MinFunc(left, func(a, b NodeInfo) int { return used[a.Zone] - used[b.Zone] })
		left = slices.DeleteFunc(left, func(m NodeInfo) bool { return m == best })
		ids = append(ids, best.ID)
		used[best.Zone]++
	}
	return ids
}

// reconfigure takes the next step towards the wanted configuration, and reports whether it has taken a step. Nodes are
// added before others are removed, and an unreachable node blocks no other step.
func (g *group) reconfigure(l *leadership) bool {
	nodes := *g.st.nodes.Load()
	want, voters, servers := Voters(nodes, g.shard), g.voters(), g.servers()
	if len(want) == 0 {
		return false
	}
	timeout := g.st.cfg.Election
	for _, m := range nodes {
		id, address := raft.ServerID(m.ID), raft.ServerAddress(m.ID)
		in, votes := slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id }),
			slices.Contains(voters, m.ID)
		switch {
		case !in && m.Role != Leaving:
			return g.succeeds(g.raft.AddNonvoter(id, address, 0, timeout))
		case in && !votes && m.Role == Leaving:
			return g.succeeds(g.raft.RemoveServer(id, 0, timeout))
		case !votes && slices.Contains(want, m.ID) && g.caughtUp(m.ID):
			return g.succeeds(g.raft.AddVoter(id, address, 0, timeout))
		}
	}
	for _, m := range nodes {
		if m.ID != g.st.id && slices.Contains(voters, m.ID) && !slices.Contains(want, m.ID) &&
			len(voters) > len(want) && g.canRemoveVoter(voters, m.ID) {
			return g.succeeds(g.raft.DemoteVoter(raft.ServerID(m.ID), 0, timeout))
		}
	}
	// A leader never demotes itself. It transfers leadership instead, but not just after an election.
	if at := slices.Index(want, g.st.id); at > 0 {
		// A leader that stays a voter hands over only to the preferred leader.
		want = want[:1]
	}
	if want[0] != g.st.id && time.Since(l.elected) > 4*timeout && time.Since(l.lastTransfer) > 10*timeout &&
		g.transfer(slices.DeleteFunc(want, l.stuck)) {
		l.lastTransfer = time.Now()
	}
	return false
}

// stuck reports whether the replication to a node is blocked. The Raft library queues one leadership transfer behind
// the replication. A second transfer waits forever if the term ends meanwhile, and this node then refuses all commands
// whenever it leads.
func (l *leadership) stuck(id string) bool {
	since, ok := l.sending.Load(id)
	return ok && time.Since(since.(time.Time)) > l.g.st.cfg.Election/2
}

// canRemoveVoter reports whether the voters other than removed have a majority that responds.
func (g *group) canRemoveVoter(voters []string, removed string) bool {
	up := 0
	for _, id := range voters {
		if id == removed {
			continue
		}
		if p, err := g.progress(id); err == nil && !p.stalled {
			up++
		}
	}
	return up > (len(voters)-1)/2
}

// caughtUp reports whether a node has the state, and lacks only the last few entries.
func (g *group) caughtUp(id string) bool {
	const few = 128
	own := g.applied.Load()
	p, err := g.progress(id)
	return err == nil && !p.stalled && p.applied > 0 && p.applied+few >= own
}

// transfer transfers leadership to the first candidate that can take it, and reports whether there is such a candidate.
func (g *group) transfer(candidates []string) bool {
	for _, id := range candidates {
		if id != g.st.id && slices.Contains(g.voters(), id) && g.caughtUp(id) {
			g.raft.LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(id))
			return true
		}
	}
	return false
}

// Resign transfers the leadership of all shards to other nodes, so that they need not wait for an election when this
// node stops.
func (st *Store) Resign(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, st.cfg.Election)
	defer cancel()
	var all sync.WaitGroup
	for _, g := range st.groups {
		if term := g.raft.CurrentTerm(); g.leads(term) && len(g.voters()) > 2 {
			all.Go(func() {
				// Start the transfer, then wait until this node no longer leads.
				for g.transfer(g.voters()); g.leads(term) && peer.Sleep(ctx, retryPause); {
				}
			})
		}
	}
	all.Wait()
}

// ShardStatus is a node's view of a shard.
type ShardStatus struct {
	Leader   string // "" if none is known
	Voters   []string
	Position uint64 // position of the last entry that this node has applied
	Logged   uint64 // position of the last entry in its log
	Term     uint64 // grows with each election
	Outdated bool   // the node was started from an older copy of its disk, and has not caught up yet

	// What this node has received from others since it was started.
	EntryBytes, SnapshotBytes, Snapshots uint64
}

// Status returns the status of all shards.
func (st *Store) Status() []ShardStatus {
	all := make([]ShardStatus, len(st.groups))
	for i, g := range st.groups {
		all[i] = ShardStatus{
			Leader: g.leader(), Voters: g.voters(), Position: g.applied.Load(),
			Logged: g.raft.LastIndex(), Term: g.raft.CurrentTerm(), Outdated: g.outdated.Load(),
			EntryBytes: g.received.entryBytes.Load(), SnapshotBytes: g.received.snapshotBytes.Load(),
			Snapshots: g.received.snapshots.Load(),
		}
	}
	return all
}

// Leader returns the node that this node believes to be the leader of a shard; "" if there is none.
func (st *Store) Leader(s kv.Shard) string { return st.groups[s].leader() }

// Index returns the last commit of a shard that this node has applied.
func (st *Store) Index(s kv.Shard) kv.Index { return st.cfg.State.Index(s) }

// Leads reports whether this node believes itself to be the leader of a shard. Right after CatchUp, that belief was
// true a moment ago.
func (st *Store) Leads(s kv.Shard) bool {
	l := st.groups[s].leading.Load()
	return l != nil && l.ready.Load() && l.g.leads(l.term)
}
