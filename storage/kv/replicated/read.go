package replicated

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// readPoint is the result of a Raft ReadIndex request: a leader's statement that the entry at a position is committed,
// and belongs to the leader's term.
type readPoint struct {
	leader         string
	term, position uint64

	round   uint64    // number of the request
	until   time.Time // end of the read lease; until then, no later entry changes a key
	granted bool      // a read lease was granted
	revoked uint64    // reading.revoked when the request was sent
}

// reading holds the state by which a follower learns which entry it must have applied before it reads. Concurrent reads
// share one request to the leader.
type reading struct {
	requesting contextMutex
	rounds     atomic.Uint64 // number of requests that were started
	revoked    atomic.Uint64 // number of times that a leader has revoked read leases
	last       atomic.Pointer[readPoint]
	used       atomic.Bool                        // there was a read after the last request
	cancel     atomic.Pointer[context.CancelFunc] // cancels the last request
}

func (r *reading) leased(p *readPoint) bool {
	return p != nil && p.revoked == r.revoked.Load() && remaining(p.until) > 0
}

// expiring reports whether a lease is in use, and is about to end or has just ended.
func (r *reading) expiring() bool {
	p := r.last.Load()
	return p != nil && p.granted && p.revoked == r.revoked.Load() && r.used.Load() &&
		time.Until(p.until).Abs() < leaseTime/2
}

// current reports whether the state is known to be current without a request to another node.
func (g *group) current() bool {
	if l := g.leading.Load(); l != nil && l.ready.Load() && l.leaderLease() > 0 {
		return g.raft.CommitIndex() <= g.applied.Load() && g.leads(l.term)
	}
	if !g.reading.used.Load() {
		g.reading.used.Store(true)
	}
	p := g.reading.last.Load()
	return g.reading.leased(p) && p.position <= g.applied.Load()
}

// catchUp waits until the local replica has applied every commit from before the call, which makes a following read
// linearizable.
func (g *group) catchUp(ctx context.Context) error {
	if g.current() {
		return nil
	}
	limited, cancel := context.WithTimeout(ctx, g.st.cfg.Timeout)
	defer cancel()
	p, err := g.readPoint(limited)
	for ; err != nil; p, err = g.readPoint(limited) {
		if !peer.Sleep(limited, retryPause) || g.st.Err() != nil {
			return g.unavailable(ctx)
		}
	}
	for {
		moved := g.moved.wait()
		if g.applied.Load() >= p.position {
			return nil
		}
		select {
		case <-moved:
		case <-limited.Done():
			return g.unavailable(ctx)
		case <-g.st.lifetime.Done():
			return g.st.Err()
		}
	}
}

// readPoint returns a position that includes all commits before the call.
func (g *group) readPoint(ctx context.Context) (*readPoint, error) {
	if g.leader() == g.st.id {
		p, _, err := g.leaderPoint(ctx, "")
		return &p, err
	}
	r := &g.reading
	before := r.rounds.Load()
	if err := r.requesting.lock(ctx); err != nil {
		return nil, err
	}
	defer r.requesting.unlock()
	// Reuse the last result if its request began after this call, or its lease still holds.
	if p := r.last.Load(); p != nil && p.round > before || r.leased(p) {
		return p, nil
	}
	return g.requestReadPoint(ctx)
}

// requestReadPoint asks the leader for a read point. The same call renews the read leases that this node uses in the
// leader's other shards. The caller holds reading.requesting.
func (g *group) requestReadPoint(ctx context.Context) (*readPoint, error) {
	ctx, cancel := context.WithTimeout(ctx, g.st.cfg.Election)
	defer cancel()
	g.reading.cancel.Store(&cancel)
	leader, groups, request := g.leader(), []*group{g}, g.request(opRead)
	for _, other := range g.st.groups {
		if other.leader() == leader && other.reading.expiring() && other.reading.requesting.tryLock() {
			defer other.reading.requesting.unlock()
			groups = append(groups, other)
		}
	}
	request = request.Uint(uint64(len(groups) - 1))
	points := make([]*readPoint, len(groups))
	for i, g := range groups {
		if i > 0 {
			request = request.Uint(uint64(g.shard))
		}
		g.reading.used.Store(false)
		points[i] = &readPoint{leader: leader, round: g.reading.rounds.Add(1), revoked: g.reading.revoked.Load()}
	}
	requested := time.Now()
	d := g.call(ctx, leader, request)
	for i, p := range points {
		p.term, p.position = d.Uint(), d.Uint()
		lease := time.Duration(d.Uint())
		p.until, p.granted = requested.Add(lease), lease > 0
		if d.Err == nil && p.term > 0 {
			groups[i].reading.last.Store(p)
			groups[i].learn(p)
		}
	}
	// The loop stored no point for this shard: the call failed or the node does not lead it.
	if g.reading.last.Load() != points[0] {
		return nil, errNotLeader
	}
	return points[0], nil
}

// serveRead responds to requestReadPoint. Term 0 means that this node does not lead a shard, or could not confirm its
// leadership without waiting.
func (g *group) serveRead(ctx context.Context, follower string, d *peer.Decoder) []byte {
	p, lease, _ := g.leaderPoint(ctx, follower)
	response := peer.Message{}.Uint(p.term, p.position, uint64(lease))
	for range min(d.Len(), len(g.st.groups)) {
		p, lease = readPoint{}, 0
		if s := d.Uint(); d.Err == nil && s < uint64(len(g.st.groups)) {
			if l := g.st.groups[s].leading.Load(); l != nil && l.ready.Load() && l.leaderLease() > 0 {
				p, lease, _ = l.point(follower)
			}
		}
		response = response.Uint(p.term, p.position, uint64(lease))
	}
	return response
}

// leaderPoint is readPoint on the leader. For a follower it also returns the length of a lease.
func (g *group) leaderPoint(ctx context.Context, follower string) (p readPoint, lease time.Duration, err error) {
	l := g.leading.Load()
	if l == nil || !l.ready.Load() || !g.leads(l.term) || l.confirm(ctx) != nil {
		return p, 0, errNotLeader
	}
	return l.point(follower)
}

// point returns the commit index as a read point, and grants follower a read lease if possible. The caller must have
// confirmed its leadership.
func (l *leadership) point(follower string) (p readPoint, lease time.Duration, err error) {
	if follower != "" {
		lease = l.grant(follower) // first, so that no write can come between the position and the lease
	}
	position := l.g.raft.CommitIndex()
	if !l.g.leads(l.term) {
		return p, 0, errNotLeader
	}
	return readPoint{term: l.term, position: position}, lease, nil
}

// followCommits makes a follower ask the leader whether its last entries are committed, unless further entries soon
// carry that information. The follower's watchers would otherwise wait until the Raft library reports the commit.
func (g *group) followCommits() {
	const soon = 20 * time.Millisecond
	for {
		appended, last := g.appended.wait(), g.raft.LastIndex()
		known := func() bool {
			p := g.committed.Load()
			return g.raft.CommitIndex() >= last || p != nil && p.position >= last
		}
		for pause := soon; pause < g.st.cfg.Election && !known() && peer.Sleep(g.st.lifetime, pause) &&
			!known(); pause *= 2 {
			_, _ = g.readPoint(g.st.lifetime) // the loop retries after an error
		}
		select {
		case <-appended:
		case <-g.st.lifetime.Done():
			return
		}
	}
}

// learn records a commit index reported by the leader, and passes it to Raft. The Raft library would tell this follower
// only with the next entry, or after Config.Election.
func (g *group) learn(p *readPoint) {
	for {
		old := g.committed.Load()
		if old != nil && old.position >= p.position || g.committed.CompareAndSwap(old, p) {
			break
		}
	}
	g.deliverCommit()
}

// deliverCommit passes the Raft library the empty AppendEntries request with which the leader would announce the
// commit. The library checks the request against its term and its log like any other.
func (g *group) deliverCommit() {
	p := g.committed.Load()
	if p != nil && p.position > g.raft.CommitIndex() && p.position <= g.raft.LastIndex() {
		g.offer(&raft.AppendEntriesRequest{
			RPCHeader: header(p.leader), Term: p.term, PrevLogEntry: p.position, PrevLogTerm: p.term,
			LeaderCommitIndex: p.position,
		})
	}
}
