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

// Role is the part that a member is to have.
type Role uint8

// The roles.
const (
	Eligible Role = iota // may vote
	Learner              // has replicas, but no vote
	Leaving              // is to be removed from all groups
)

// NodeInfo is a member as the store sees it.
type NodeInfo struct {
	ID   string
	Zone string // members that may fail together have the same
	Role Role
}

// SetNodes says who the members are, in the same order on all of them. The leader of each shard moves its group towards
// that, one step at a time; any later leader can go on. A member that is not named is left as it is.
func (st *Store) SetNodes(nodes []NodeInfo) { st.nodes.Store(&nodes) }

// Voters returns the members that are to vote for a shard: three, or five for the control shard if there are five, in as
// many zones as possible. The first is to lead.
func Voters(nodes []NodeInfo, s kv.Shard) []string {
	left := slices.DeleteFunc(slices.Clone(nodes), func(m NodeInfo) bool { return m.Role != Eligible })
	if len(left) == 0 {
		return nil
	}
	want := min(3, len(left))
	if s == kv.Control && len(left) >= 5 {
		want = 5
	}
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

// reconfigure takes the next step towards the members that are wanted, and reports whether it has taken one. Members are
// added before others are taken away, and one that is away holds up no other step.
func (g *group) reconfigure(l *leadership) bool {
	nodes := *g.st.nodes.Load()
	want, voters, servers := Voters(nodes, g.shard), g.voters(), g.servers()
	if len(want) == 0 {
		return false
	}
	timeout := g.st.cfg.Election
	for _, m := range nodes {
		id, address := raft.ServerID(m.ID), raft.ServerAddress(m.ID)
		in, votes := slices.ContainsFunc(servers, func(s raft.Server) bool { return s.ID == id }), slices.Contains(voters, m.ID)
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
		if m.ID != g.st.id && slices.Contains(voters, m.ID) && !slices.Contains(want, m.ID) && len(voters) > len(want) && g.canRemoveVoter(voters, m.ID) {
			return g.succeeds(g.raft.DemoteVoter(raft.ServerID(m.ID), 0, timeout))
		}
	}
	// A leader never demotes itself. It passes the lead on, but not just after an election.
	if at := slices.Index(want, g.st.id); at > 0 {
		want = want[:1]
	}
	if want[0] != g.st.id && time.Since(l.elected) > 4*timeout && time.Since(l.lastTransfer) > 10*timeout &&
		g.transfer(slices.DeleteFunc(want, l.stuck)) {
		l.lastTransfer = time.Now()
	}
	return false
}

// stuck reports whether the replication to a member is held up. The library queues one transfer behind it. A second one waits
// for good if the term ends meanwhile, and this member then refuses all commands whenever it leads.
func (l *leadership) stuck(id string) bool {
	since, ok := l.sending.Load(id)
	return ok && time.Since(since.(time.Time)) > l.g.st.cfg.Election/2
}

// canRemoveVoter reports whether the voters have a majority that answers without one of them.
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

// caughtUp reports whether a member has the state, and lacks only the last few entries.
func (g *group) caughtUp(id string) bool {
	const few = 128
	own := g.applied.Load()
	p, err := g.progress(id)
	return err == nil && !p.stalled && p.applied > 0 && p.applied+few >= own
}

// transfer passes the lead to the first of the candidates that can take it, and reports whether there is one.
func (g *group) transfer(candidates []string) bool {
	for _, id := range candidates {
		if id != g.st.id && slices.Contains(g.voters(), id) && g.caughtUp(id) {
			g.raft.LeadershipTransferToServer(raft.ServerID(id), raft.ServerAddress(id))
			return true
		}
	}
	return false
}

// Resign passes the lead of all shards to other members, so that they need not wait for an election when this one stops.
func (st *Store) Resign(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, st.cfg.Election)
	defer cancel()
	var all sync.WaitGroup
	for _, g := range st.groups {
		if term := g.raft.CurrentTerm(); g.leads(term) && len(g.voters()) > 2 {
			all.Go(func() {
				for g.transfer(g.voters()); g.leads(term) && peer.Sleep(ctx, retryPause); {
				}
			})
		}
	}
	all.Wait()
}

// ShardStatus is what a member knows about a shard.
type ShardStatus struct {
	Leader   string // "" if none is known
	Voters   []string
	Position uint64 // of the last entry that this member has applied
	Logged   uint64 // position of the last entry in its log
	Term     uint64 // grows with each election
	Outdated bool   // it was started from an older copy of its disk, and has not caught up yet
}

// Status returns the status of all shards.
func (st *Store) Status() []ShardStatus {
	all := make([]ShardStatus, len(st.groups))
	for i, g := range st.groups {
		all[i] = ShardStatus{
			Leader: g.leader(), Voters: g.voters(), Position: g.applied.Load(),
			Logged: g.raft.LastIndex(), Term: g.raft.CurrentTerm(), Outdated: g.outdated.Load(),
		}
	}
	return all
}

// Leader returns the member that this one takes for the leader of a shard; "" if there is none.
func (st *Store) Leader(s kv.Shard) string { return st.groups[s].leader() }

// Index returns the last commit of a shard that this member has applied.
func (st *Store) Index(s kv.Shard) kv.Index { return st.cfg.State.Index(s) }

// Leads reports whether this member takes itself for the leader of a shard. After a CatchUp that was true a moment ago.
func (st *Store) Leads(s kv.Shard) bool {
	l := st.groups[s].leading.Load()
	return l != nil && l.ready.Load() && l.g.leads(l.term)
}
