package replicated

import (
	"bytes"
	"cmp"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// After a split vote the Raft library waits one to two times Config.Election. To avoid split votes, the followers of a
// silent leader become candidates one after the other, and of two simultaneous candidates only one gets the other's
// pre-vote. None of this is needed for safety.

// watchLeaders starts an election as soon as a leader has been silent for too long. The Raft library checks so rarely
// that it may take three times as long to notice.
func (st *Store) watchLeaders() {
	for pause := time.Duration(0); peer.Sleep(st.lifetime, pause); {
		st.checkStores()
		pause = peer.UntilTick(st.cfg.Election / 2)
		for _, g := range st.groups {
			leader, silent := g.leader(), time.Since(g.raft.LastContact())
			if leader == "" || silent+pause < st.cfg.Election || g.raft.State() != raft.Follower {
				continue
			}
			if left := g.electionTimeout(leader) - silent; left > 0 {
				pause = min(pause, left)
			} else {
				g.checkLeader()
			}
		}
	}
}

// electionTimeout returns how long a leader may be silent before this node becomes a candidate. The voter with the
// shortest timeout differs from shard to shard.
func (g *group) electionTimeout(leader string) time.Duration {
	others := slices.DeleteFunc(g.voters(), func(id string) bool { return id == leader })
	at := slices.Index(others, g.st.id)
	if at < 0 {
		return g.st.cfg.Election
	}
	return g.st.cfg.Election + time.Duration((at+int(g.shard))%len(others))*g.st.cfg.Election/10
}

// checkLeader makes the Raft library check at once whether the leader is silent. The library does that whenever its
// heartbeat timeout is shortened.
func (g *group) checkLeader() {
	c := g.raft.ReloadableConfig()
	// Shorten the timeout by a nanosecond, then restore it.
	for _, c.HeartbeatTimeout = range []time.Duration{g.st.cfg.Election - 1, g.st.cfg.Election} {
		_ = g.raft.ReloadConfig(c) // both timeouts are valid
	}
}

// observe cancels the pending request for the leader's commit index (see readPoint) when the leader changes. It is a
// raft.FilterFn that filters out every observation.
func (g *group) observe(o *raft.Observation) bool {
	if _, changed := o.Data.(raft.LeaderObservation); changed {
		if cancel := g.reading.cancel.Load(); cancel != nil {
			(*cancel)()
		}
	}
	return false
}

// campaign remembers the last pre-vote that this node has requested, and the last pre-vote that it has granted.
type campaign struct {
	mu        sync.Mutex
	own       *raft.RequestPreVoteRequest
	requested time.Time
	favored   string // the candidate that was granted the last pre-vote
	granted   time.Time
}

// yieldToCandidate waits so that the candidate that has just got this node's pre-vote can finish its election. It does
// not wait if that pre-vote went to the candidate passed in. It reports whether the term is still the same. The caller
// holds campaign.mu, which is unlocked during the wait.
func (g *group) yieldToCandidate(candidate string) bool {
	c, term := &g.campaign, g.raft.CurrentTerm()
	if wait := g.st.cfg.Election/2 - time.Since(c.granted); wait > 0 && c.favored != candidate {
		c.mu.Unlock()
		peer.Sleep(g.st.lifetime, wait)
		c.mu.Lock()
	}
	return g.raft.CurrentTerm() == term
}

// announce records this node's own pre-vote request before it is sent, after yielding to any candidate that it has just
// supported.
func (g *group) announce(req *raft.RequestPreVoteRequest) {
	c := &g.campaign
	c.mu.Lock()
	defer c.mu.Unlock()
	g.yieldToCandidate(g.st.id)
	c.own, c.requested = req, time.Now()
}

// grants reports whether this node grants a pre-vote that the Raft library would grant. The node refuses if it has just
// requested pre-votes itself and is the better candidate, or if another candidate starts a new term first.
func (g *group) grants(req *raft.RequestPreVoteRequest) bool {
	c := &g.campaign
	c.mu.Lock()
	defer c.mu.Unlock()
	if !g.yieldToCandidate(string(req.ID)) ||
		time.Since(c.requested) < g.st.cfg.Election/2 && compareCandidates(c.own, req) > 0 {
		return false
	}
	c.favored, c.granted = string(req.ID), time.Now()
	return true
}

func compareCandidates(a, b *raft.RequestPreVoteRequest) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.LastLogTerm, b.LastLogTerm),
		cmp.Compare(a.LastLogIndex, b.LastLogIndex),
		bytes.Compare(a.ID, b.ID))
}
