package replicated

import (
	"context"
	"encoding/json"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// ReplicaState describes what a node's replica of a shard can do now.
type ReplicaState string

// The states of a replica. Only a current replica can be relied on.
const (
	ReplicaCurrent     ReplicaState = "current"
	ReplicaCatchingUp  ReplicaState = "catching up" // it is behind, or does not hear the leader
	ReplicaDamaged     ReplicaState = "damaged"     // the node fetches its store again by itself
	ReplicaStalled     ReplicaState = "stalled"     // the disk hangs or is full
	ReplicaUnreachable ReplicaState = "unreachable" // the node does not respond, or its store has failed
)

// maxBehind is the number of entries by which a replica may lag and still count as current. The nodes of a survey
// respond at slightly different times.
const maxBehind = 512

// Replica is one node's replica of a shard, as that node has just reported it.
type Replica struct {
	Node     string
	Voter    bool
	State    ReplicaState
	Outdated bool   // see ShardStatus; the vote of the replica does not count yet
	Behind   uint64 // entries that another replica has applied and this replica has not; 0 if it is unreachable

	// Progress of an incoming shard snapshot, in bytes. Size is an estimate, and at least Received.
	Received, Size uint64
}

// ShardHealth is the state of all replicas of a shard.
type ShardHealth struct {
	Leader   string // "" unless this node knows a leader that has responded
	Replicas []Replica
}

// Tolerates returns how many more voters can fail while the shard stays available. It is negative if the shard has
// no leader, or no majority of current voters.
func (h ShardHealth) Tolerates() int {
	voters, sound := 0, 0
	for _, r := range h.Replicas {
		if r.Voter {
			voters++
			if r.State == ReplicaCurrent && !r.Outdated {
				sound++
			}
		}
	}
	if h.Leader == "" {
		return -1
	}
	return sound - (voters/2 + 1)
}

// replicaReport is a node's report on its replica. The response to opSurvey has one for each shard, as JSON.
type replicaReport struct {
	State    ReplicaState `json:"state"` // as far as the node can tell by itself
	Term     uint64       `json:"term"`
	Applied  uint64       `json:"applied"`
	Voters   []string     `json:"voters,omitempty"`
	Outdated bool         `json:"outdated,omitempty"`
	NoLeader bool         `json:"deaf,omitempty"` // the node hears no leader
	Received uint64       `json:"received,omitempty"`
	Size     uint64       `json:"size,omitempty"`
}

func (st *Store) report() []replicaReport {
	all := make([]replicaReport, len(st.groups))
	for s, g := range st.groups {
		r, leader := &all[s], g.leader()
		*r = replicaReport{
			State: ReplicaCurrent, Term: g.raft.CurrentTerm(), Applied: g.applied.Load(), Voters: g.voters(),
			Outdated: g.outdated.Load(), Received: g.received.done.Load(), Size: g.received.size.Load(),
			NoLeader: leader == "" || leader != st.id && time.Since(g.raft.LastContact()) > 2*st.cfg.Election,
		}
		switch {
		case st.NeedsRefill():
			r.State = ReplicaDamaged
		case st.Err() != nil:
			r.State = ReplicaUnreachable
		case g.stalled():
			r.State = ReplicaStalled
		// importing is a channel used as a mutex, held while a snapshot arrives.
		case len(g.importing) > 0 || r.Applied == 0:
			r.State = ReplicaCatchingUp
		}
	}
	return all
}

// requestReport returns the report of another node, with an element for each shard.
func requestReport(ctx context.Context, cfg *Config, id string) (all []replicaReport, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*cfg.Election)
	defer cancel()
	text, err := cfg.Node.Call(ctx, id, Method, peer.Message{}.Uint(opSurvey, uint64(kv.Control)))
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err == nil && len(all) != cfg.State.Shards() {
		err = peer.ErrMalformed
	}
	if err != nil {
		return nil, err
	}
	return all, nil
}

// reportOf returns the report of a node; nil if the node does not respond.
func (st *Store) reportOf(ctx context.Context, id string) []replicaReport {
	if id == st.id {
		return st.report()
	}
	all, _ := requestReport(ctx, &st.cfg, id) // the survey shows the node as unreachable
	return all
}

// Survey asks all nodes for the state of their replicas, and returns the result by shard. It needs no majority, and
// takes about twice Config.Election if a node does not respond. Nodes that are still starting respond too.
func (st *Store) Survey(ctx context.Context) []ShardHealth {
	var ids []string
	for _, m := range *st.nodes.Load() {
		if m.Role != Leaving {
			ids = append(ids, m.ID)
		}
	}
	for _, g := range st.groups {
		for _, id := range g.voters() {
			if !slices.Contains(ids, id) {
				ids = append(ids, id)
			}
		}
	}
	reports := make([][]replicaReport, len(ids))
	var asking sync.WaitGroup
	for i, id := range ids {
		asking.Go(func() { reports[i] = st.reportOf(ctx, id) })
	}
	asking.Wait()
	all := make([]ShardHealth, len(st.groups))
	for s, g := range st.groups {
		all[s] = g.health(ids, reports)
	}
	return all
}

// health combines the nodes' reports into the health of this shard. reports[i] is from ids[i], and is nil if that node
// did not respond.
func (g *group) health(ids []string, reports [][]replicaReport) (h ShardHealth) {
	var newest uint64
	leader, voters := g.leader(), g.voters()
	for i, all := range reports {
		if all == nil {
			continue
		}
		r := all[g.shard]
		newest = max(newest, r.Applied)
		if ids[i] == leader && !r.NoLeader && r.State == ReplicaCurrent {
			h.Leader = leader
			if len(r.Voters) > 0 { // this node may be behind
				voters = r.Voters
			}
		}
	}
	for _, id := range voters {
		if !slices.Contains(ids, id) {
			h.Replicas = append(h.Replicas, Replica{Node: id, Voter: true, State: ReplicaUnreachable})
		}
	}
	for i, id := range ids {
		shown := Replica{Node: id, Voter: slices.Contains(voters, id), State: ReplicaUnreachable}
		if reports[i] != nil {
			r := reports[i][g.shard]
			shown.State, shown.Outdated, shown.Behind = r.State, r.Outdated, newest-r.Applied
			shown.Received, shown.Size = r.Received, max(r.Size, r.Received)
			if r.State == ReplicaCurrent && (shown.Behind > maxBehind || r.NoLeader && h.Leader != "") {
				shown.State = ReplicaCatchingUp
			}
		}
		h.Replicas = append(h.Replicas, shown)
	}
	return h
}
