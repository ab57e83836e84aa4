package replicated

import (
	"context"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// Leader leases and read leases.
//
// # Problem
//
// Every node serves reads from its own replica, and a read must see every commit that was acknowledged before the read
// began. A follower cannot know by itself whether it has all commits. A leader cannot know either, because another
// leader may have been elected while it was cut off. Without leases, each read would wait for a round trip from the
// follower to the leader, and for another from the leader to a majority. Every request reads at least the control
// shard, so every request would pay for both.
//
// A leader lease saves the second round trip. A read lease, which the leader grants to a follower, saves the first.
//
// # Invariants
//
//  1. A new leader commits nothing until leaseWait after its election (awaitOldLeases). So if a majority knew no later
//     term at time T, no other leader commits anything before T + leaseTime. That interval is the leader lease. It
//     does not depend on how the election came about, so it also holds when leadership is transferred.
//  2. A lease is counted from the time at which the request for it was sent. A slow response only shortens the lease.
//  3. A leader serves reads only after a command of its own term is applied (leadership.ready). Until then its commit
//     index may lack commits of earlier terms.
//  4. A read lease never outlasts the leader lease from which it was granted.
//  5. No write is appended to the log while a follower may hold a read lease, and no read lease is granted while a
//     write can still be committed.
//  6. Nodes exchange durations, never times of day. The holder of a lease counts leaseTime, and the nodes that wait for
//     its end count leaseWait, which is an eighth longer. So the clocks only have to run at about the same rate. A
//     suspended machine or a wall clock that is set back ends the holder's lease (remaining).
//
// # Steps
//
// Renewing the leader lease: each response to a heartbeat carries the terms of all shards. The leader notes when it
// sent the request (recordTerm), and its lease runs from the latest time that a majority of the voters has reached. If
// a read finds the lease expired, or a follower finds less than half of it left, the leader asks the voters at once
// (confirm).
//
// A read on the leader checks the lease, and waits until the state has reached the commit index.
//
// A read on a follower without a lease asks the leader for the commit index (group.requestReadPoint in read.go), and
// waits until the follower's state has reached that index. Concurrent reads share one request, but only a request that
// was sent after they began. If the shard was not written for leaseTime, the response also grants a read lease
// (grant). Until that lease ends, reads on the follower need no message.
//
// A write first stops further grants, and then revokes the read leases (beginWrite). If a follower does not respond,
// the write waits until that follower's lease has ended. A follower counts the revocations that it receives, and uses
// a lease only if the count is the same as when it asked. So a grant that was overtaken by its revocation is void.
//
// A shard that is written all the time therefore has no read leases. Its writes pay nothing, and its followers pay one
// round trip for each batch of reads. A shard that is rarely written serves reads without waiting, and its next write
// pays one round trip, or up to leaseWait if a follower with a lease is unreachable.
//
// # Simpler ways, and why they fail
//
// The Raft library has VerifyLeader for this purpose. It counts the responses of nodes that do not vote, and responses
// to heartbeats that were sent before the call. Either can confirm a leader that was already replaced.
//
// Trusting the library's view of who leads is not enough either. A leader that is cut off steps down only after
// Config.Election, which is longer than a lease (TestLeaderAloneLosesItsLease).
//
// At first each shard renewed its leases with calls of its own. Reads then cost three nodes up to 1.20 times the CPU
// time of a single server. Now one call renews the leases of all shards that two nodes share
// (docs/decisions/speed.md).

// The durations of leases. All nodes must agree on them, so they are not configurable.
const (
	// leaseTime is how long a leader may serve reads after a majority has confirmed that it knows no later term.
	leaseTime = 150 * time.Millisecond
	// leaseWait is how long other nodes wait for a lease to end. It is longer than leaseTime because clocks differ in
	// rate.
	leaseWait = leaseTime * 9 / 8
)

// clockStep is the difference between the monotonic clock and the wall clock above which the wall clock is assumed to
// have been set.
const clockStep = 5 * time.Millisecond

// remaining returns the time until t by the monotonic clock or the wall clock, whichever is less. The monotonic clock
// may stand still while a machine is suspended. A wall clock that was set back may hide such a suspension, so in that
// case no time is left.
func remaining(t time.Time) time.Duration {
	now := time.Now()
	// Round(0) strips the monotonic reading.
	return remainingByBothClocks(t.Sub(now), t.Round(0).Sub(now))
}

func remainingByBothClocks(monotonic, wall time.Duration) time.Duration {
	if wall > monotonic && wall-monotonic > clockStep {
		return 0
	}
	return min(monotonic, wall)
}

// leadership is one term of this node as the leader of a shard.
type leadership struct {
	g       *group
	term    uint64
	elected time.Time
	ready   atomic.Bool // a command of this term is applied, and with it all earlier commits

	confirmed  atomic.Pointer[time.Time] // a majority knew no later term at that time
	confirming contextMutex
	revoking   contextMutex

	prompted atomic.Int64 // number of the last beat; see promptHeartbeats

	lastTransfer time.Time // last attempt to transfer leadership; only group.run uses it
	sending      sync.Map  // keyed by node: since when entries or a snapshot are being sent to it

	mu            sync.Mutex
	writes        int // number of writes in progress
	written       time.Time
	termConfirmed map[string]time.Time // keyed by node: the last time at which it knew no later term
	granted       map[string]time.Time // keyed by follower: when its read lease has certainly ended
}

// leadership returns the record of a term that this node has won, or of a later one.
func (g *group) leadership(term uint64) *leadership {
	for {
		old := g.leading.Load()
		if old != nil && old.term >= term {
			return old
		}
		l := &leadership{
			g: g, term: term, elected: time.Now(), confirming: make(contextMutex, 1), revoking: make(contextMutex, 1),
			termConfirmed: make(map[string]time.Time), granted: make(map[string]time.Time),
		}
		l.confirmed.Store(new(time.Time))
		g.leading.CompareAndSwap(old, l)
	}
}

// awaitOldLeases waits until the leases of all earlier terms have ended.
func (l *leadership) awaitOldLeases() {
	if d := leaseWait - time.Since(l.elected); d > 0 {
		peer.Sleep(l.g.st.lifetime, d)
	}
}

// begin commits the first command of a term, and reports whether the leader is ready.
func (g *group) begin(l *leadership) bool {
	if !l.ready.Load() {
		l.awaitOldLeases()
		l.ready.Store(g.succeeds(g.raft.Apply([]byte{commandBegin}, g.st.cfg.Election)) && g.leads(l.term))
		g.st.cfg.Logger.Debug("elected", "shard", g.shard, "term", l.term)
		// Proposals of earlier terms wait for that commit, and followers learn of the commit only with the next entry.
		g.succeeds(g.raft.Apply([]byte{commandBegin}, g.st.cfg.Election))
	}
	return l.ready.Load()
}

func (l *leadership) leaderLease() time.Duration { return remaining(l.confirmed.Load().Add(leaseTime)) }

// confirm returns nil if no other leader has committed anything before the call. It does not use raft.VerifyLeader,
// which counts the responses of nodes that do not vote, and responses to heartbeats that were sent before the call.
func (l *leadership) confirm(ctx context.Context) error {
	if l.leaderLease() > leaseTime/2 {
		return nil
	}
	called := time.Now()
	if err := l.confirming.lock(ctx); err != nil {
		return err
	}
	defer l.confirming.unlock()
	if l.leaderLease() > leaseTime/2 || l.confirmed.Load().After(called) {
		return nil
	}
	others := slices.DeleteFunc(l.g.voters(), func(id string) bool { return id == l.g.st.id })
	responded := make(chan struct{}, len(others))
	for _, id := range others {
		go func() { // ends within twice Config.Election
			l.requestTerms(id)
			responded <- struct{}{}
		}()
	}
	l.recordTerm(l.g.st.id, time.Now()) // this node may be the only voter
	for left := len(others); l.confirmed.Load().Before(called); left-- {
		if left == 0 {
			return errNotLeader
		}
		<-responded
	}
	return nil
}

// requestTerms sends a node a beat without heartbeats. The response confirms this node's terms in all shards.
func (l *leadership) requestTerms(id string) {
	ctx, cancel := context.WithTimeout(l.g.st.lifetime, l.g.st.cfg.Election)
	defer cancel()
	l.g.exchange(ctx, id, new(heartbeatBatch))
}

// recordTerm records that a node knew no later term at some time. If that completes a majority, the leader lease is
// extended.
func (l *leadership) recordTerm(id string, at time.Time) {
	voters := l.g.voters()
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if l.g.leads(l.term) {
		l.termConfirmed[l.g.st.id] = now
	}
	if id != l.g.st.id && at.After(l.termConfirmed[id]) {
		l.termConfirmed[id] = at
	}
	if len(voters) == 0 {
		return
	}
	// With the newest first, the middle voter has the latest time that a majority has reached.
	slices.SortFunc(voters, func(a, b string) int { return l.termConfirmed[b].Compare(l.termConfirmed[a]) })
	if t := l.termConfirmed[voters[len(voters)/2]]; t.After(*l.confirmed.Load()) && l.g.leads(l.term) {
		l.confirmed.Store(&t)
	}
}

// grant gives a follower a read lease, and returns its duration, which is 0 if the shard is being written.
func (l *leadership) grant(follower string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writes > 0 || time.Since(l.written) < leaseTime {
		return 0
	}
	l.granted[follower] = time.Now().Add(leaseWait)
	return max(l.leaderLease(), 0)
}

// beginWrite returns when no follower has a read lease. No read lease is granted until endWrite.
func (l *leadership) beginWrite() {
	l.mu.Lock()
	l.writes++
	none := len(l.granted) == 0
	l.mu.Unlock()
	if none {
		return
	}
	l.revoking <- struct{}{}
	defer l.revoking.unlock()
	l.mu.Lock()
	granted := maps.Clone(l.granted)
	l.mu.Unlock()
	var all sync.WaitGroup
	for follower, until := range granted {
		all.Go(func() {
			ctx, cancel := context.WithDeadline(context.Background(), until)
			defer cancel()
			if l.g.call(ctx, follower, l.g.request(opRevoke)).Err != nil {
				// The revocation failed, so wait for the lease to expire.
				<-ctx.Done()
			}
		})
	}
	all.Wait()
	l.mu.Lock()
	clear(l.granted)
	l.mu.Unlock()
}

func (l *leadership) endWrite() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.writes--
	l.written = time.Now()
}
