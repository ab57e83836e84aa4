package replicated

import (
	"bytes"
	"cmp"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// After a split vote the library waits one to two times Config.Election. So the followers of a silent leader become candidates
// one after the other, and of two that meet only one gets the other's pre-vote. None of this is needed for safety.

// watchLeaders starts an election as soon as a leader was silent for too long. The library looks so rarely that it may take
// three times as long.
func (st *Store) watchLeaders() {
	for pause := time.Duration(0); peer.Sleep(st.life, pause); {
		if err := errors.Join(st.cfg.State.Err(), st.cfg.Log.Err()); err != nil {
			st.fail(err)
		}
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

// electionTimeout returns how long a leader may be silent before this member becomes a candidate. Another voter is first in each shard.
func (g *group) electionTimeout(leader string) time.Duration {
	others := slices.DeleteFunc(g.voters(), func(id string) bool { return id == leader })
	at := slices.Index(others, g.st.id)
	if at < 0 {
		return g.st.cfg.Election
	}
	return g.st.cfg.Election + time.Duration((at+int(g.shard))%len(others))*g.st.cfg.Election/10
}

// checkLeader makes a follower look at once whether its leader is silent, which it does when its timeout gets shorter.
func (g *group) checkLeader() {
	c := g.raft.ReloadableConfig()
	for _, c.HeartbeatTimeout = range []time.Duration{g.st.cfg.Election - 1, g.st.cfg.Election} {
		_ = g.raft.ReloadConfig(c) // both are valid
	}
}

// observe ends the wait for an answer from a leader that was given up. It is a raft.FilterFn that lets nothing pass.
func (g *group) observe(o *raft.Observation) bool {
	if _, changed := o.Data.(raft.LeaderObservation); changed {
		if cancel := g.reading.cancel.Load(); cancel != nil {
			(*cancel)()
		}
	}
	return false
}

// campaign remembers the last pre-vote that this member has asked for, and the last that it has granted.
type campaign struct {
	mu        sync.Mutex
	own       *raft.RequestPreVoteRequest
	requested time.Time
	favored   string // the candidate
	granted   time.Time
}

// giveWay leaves time to the candidate that has just got this member's pre-vote, unless it is the given one. It reports
// whether the term is still the same. The caller holds campaign.mu, which is unlocked during the wait.
func (g *group) giveWay(candidate string) bool {
	c, term := &g.campaign, g.raft.CurrentTerm()
	if wait := g.st.cfg.Election/2 - time.Since(c.granted); wait > 0 && c.favored != candidate {
		c.mu.Unlock()
		peer.Sleep(g.st.life, wait)
		c.mu.Lock()
	}
	return g.raft.CurrentTerm() == term
}

// announce is called before this member asks for a pre-vote.
func (g *group) announce(req *raft.RequestPreVoteRequest) {
	c := &g.campaign
	c.mu.Lock()
	defer c.mu.Unlock()
	g.giveWay(g.st.id)
	c.own, c.requested = req, time.Now()
}

// grants reports whether this member grants a pre-vote that the library would grant. It does not if it has just asked for
// pre-votes itself and is the better candidate, or if another candidate gets ahead.
func (g *group) grants(req *raft.RequestPreVoteRequest) bool {
	c := &g.campaign
	c.mu.Lock()
	defer c.mu.Unlock()
	if !g.giveWay(string(req.ID)) || time.Since(c.requested) < g.st.cfg.Election/2 && compareCandidates(c.own, req) > 0 {
		return false
	}
	c.favored, c.granted = string(req.ID), time.Now()
	return true
}

func compareCandidates(a, b *raft.RequestPreVoteRequest) int {
	return cmp.Or(cmp.Compare(a.Term, b.Term), cmp.Compare(a.LastLogTerm, b.LastLogTerm), cmp.Compare(a.LastLogIndex, b.LastLogIndex),
		bytes.Compare(a.ID, b.ID))
}
