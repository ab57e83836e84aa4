package replicated

import (
	"context"
	"errors"
	"maps"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// The times of leases. All members must agree on them, so they are no settings.
const (
	// leaseTime is how long a leader may answer reads after a majority has said that it knows no later term.
	leaseTime = 150 * time.Millisecond
	// leaseWait is how long others wait for a lease to end. It is longer because clocks differ in rate.
	leaseWait = leaseTime * 9 / 8
)

// clockStep is the difference between the two clocks above which the wall clock was set.
const clockStep = 5 * time.Millisecond

// remaining returns the time until t by the monotonic clock or the wall clock, whichever is less. The first may stand still
// while a machine is suspended. If the second was set back, it may hide that, so no time is left.
func remaining(t time.Time) time.Duration {
	now := time.Now()
	monotonic, wall := t.Sub(now), t.Round(0).Sub(now)
	if wall > monotonic && wall-monotonic > clockStep {
		return 0
	}
	return min(monotonic, wall)
}

// leadership is one term of this member as the leader of a shard.
//
// A new leader commits nothing for leaseWait. So for leaseTime after a majority has confirmed its term, a leader knows all
// commits. While nobody writes, it passes that lease on to followers, and it takes their leases back before the next write.
type leadership struct {
	g       *group
	term    uint64
	elected time.Time
	ready   atomic.Bool // a command of this term is applied, and with it all earlier commits

	confirmed  atomic.Pointer[time.Time] // a majority knew no later term at that time
	confirming turn
	revoking   turn

	prompted atomic.Int64 // number of the last beat; see promptHeartbeats

	passed  time.Time // last attempt to pass the lead on; only group.run uses it
	sending sync.Map  // by member: since when entries or a snapshot are being sent to it

	mu      sync.Mutex
	writes  int // in progress
	written time.Time
	heard   map[string]time.Time // by member: it knew no later term at that time
	granted map[string]time.Time // when the leases of followers have ended for sure
}

// leadership returns the record of a term that this member has won, or of a later one.
func (g *group) leadership(term uint64) *leadership {
	for {
		old := g.leading.Load()
		if old != nil && old.term >= term {
			return old
		}
		l := &leadership{
			g: g, term: term, elected: time.Now(), confirming: make(turn, 1), revoking: make(turn, 1),
			heard: make(map[string]time.Time), granted: make(map[string]time.Time),
		}
		l.confirmed.Store(new(time.Time))
		g.leading.CompareAndSwap(old, l)
	}
}

// awaitOldLeases waits until the leases of all earlier terms have ended.
func (l *leadership) awaitOldLeases() {
	if d := leaseWait - time.Since(l.elected); d > 0 {
		peer.Sleep(l.g.st.life, d)
	}
}

// begin commits the first command of a term, and reports whether the leader is ready.
func (g *group) begin(l *leadership) bool {
	if !l.ready.Load() {
		l.awaitOldLeases()
		l.ready.Store(g.succeeds(g.raft.Apply([]byte{commandBegin}, g.st.cfg.Election)) && g.leads(l.term))
		g.st.cfg.Logger.Debug("elected", "shard", g.shard, "term", l.term)
		// Proposals of earlier terms wait for that commit, and followers hear of it only with the next entry.
		g.succeeds(g.raft.Apply([]byte{commandBegin}, g.st.cfg.Election))
	}
	return l.ready.Load()
}

func (l *leadership) lease() time.Duration { return remaining(l.confirmed.Load().Add(leaseTime)) }

// confirm returns nil if no other leader has committed anything before the call. It does not use raft.VerifyLeader, which
// counts the answers of members without a vote, and answers to heartbeats that were sent before the call.
func (l *leadership) confirm(ctx context.Context) error {
	if l.lease() > leaseTime/2 {
		return nil
	}
	called := time.Now()
	if err := l.confirming.lock(ctx); err != nil {
		return err
	}
	defer l.confirming.unlock()
	if l.lease() > leaseTime/2 || l.confirmed.Load().After(called) {
		return nil
	}
	others := slices.DeleteFunc(l.g.voters(), func(id string) bool { return id == l.g.st.id })
	answered := make(chan struct{}, len(others))
	for _, id := range others {
		go func() { // ends within twice Config.Election
			l.askTerms(id)
			answered <- struct{}{}
		}()
	}
	l.hear(l.g.st.id, time.Now()) // it may be the only voter
	for left := len(others); l.confirmed.Load().Before(called); left-- {
		if left == 0 {
			return errNotLeader
		}
		<-answered
	}
	return nil
}

// askTerms sends a member a beat without heartbeats. The answer confirms this member's terms in all shards.
func (l *leadership) askTerms(id string) {
	ctx, cancel := context.WithTimeout(l.g.st.life, l.g.st.cfg.Election)
	defer cancel()
	b := new(beat)
	l.g.exchange(ctx, id, b)
	if _, refused := errors.AsType[peer.RemoteError](b.err); len(b.terms) == 0 && (refused || b.err == nil) { // the version before
		if p, err := l.g.progress(id); err == nil && p.term <= l.term {
			l.hear(id, b.sent)
		}
	}
}

// hear notes that a member knew no later term at some time. That prolongs the lease if it makes a majority.
func (l *leadership) hear(id string, at time.Time) {
	voters := l.g.voters()
	l.mu.Lock()
	defer l.mu.Unlock()
	if now := time.Now(); l.g.leads(l.term) {
		l.heard[l.g.st.id] = now
	}
	if id != l.g.st.id && at.After(l.heard[id]) {
		l.heard[id] = at
	}
	if len(voters) == 0 {
		return
	}
	slices.SortFunc(voters, func(a, b string) int { return l.heard[b].Compare(l.heard[a]) })
	if t := l.heard[voters[len(voters)/2]]; t.After(*l.confirmed.Load()) && l.g.leads(l.term) {
		l.confirmed.Store(&t)
	}
}

// grant gives a follower a lease, and returns its length. That is 0 if the shard is being written.
func (l *leadership) grant(follower string) time.Duration {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.writes > 0 || time.Since(l.written) < leaseTime {
		return 0
	}
	l.granted[follower] = time.Now().Add(leaseWait)
	return max(l.lease(), 0)
}

// beginWrite returns when no follower has a lease. None is granted until endWrite.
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
