// Package attempts rate-limits password guessing on one node.
//
// # Guarantees
//
//   - Failures are limited per (name, source address) pair, per source, and per name.
//   - Only the first of these limits applies to a pair that has succeeded before. So failures from other sources, or
//     with other names, do not lock a user out of an address from which the user has signed in.
//   - A single source cannot exhaust a name's limit.
//   - An attempt counts as a failure until it succeeds, so parallel attempts gain no extra guesses. Concurrency is also
//     limited.
//   - An account holds no more concurrency slots than it leaves free. A tenant controls how long an attempt takes, by
//     a slow identity provider for example, and must not block the sign-ins of other accounts.
//   - Memory is limited, and an attempt that is refused takes none.
//
// The package does not know whether a name exists, so its decisions reveal nothing about that.
package attempts

import (
	"hash/maphash"
	"maps"
	"net/netip"
	"sync"
	"time"
)

// rate is a token bucket: burst failures at once, and then one in every interval.
type rate struct {
	burst    time.Duration
	interval time.Duration
}

var (
	perPair   = rate{10, time.Minute}
	perSource = rate{30, 10 * time.Second}
	perName   = rate{100, 10 * time.Second}
)

const (
	maxRunning          = 32 // concurrent attempts by pairs that have not succeeded before
	maxRunningPerSource = 4
	maxBuckets          = 1 << 16
	maxKnown            = 1 << 14
	knownFor            = 30 * 24 * time.Hour
)

// Limiter limits attempts. It is safe for concurrent use.
type Limiter struct {
	seed maphash.Seed

	mu      sync.Mutex
	full    map[uint64]time.Time // when each bucket is full again
	known   map[uint64]time.Time // when each pair has last succeeded
	running map[netip.Addr]int
	slots   map[string]int // running attempts of pairs that have not succeeded before, by account
	total   int            // sum of slots
	swept   time.Time
}

// NewLimiter returns a Limiter that has seen no attempt.
func NewLimiter() *Limiter {
	return &Limiter{
		seed: maphash.MakeSeed(), full: map[uint64]time.Time{}, known: map[uint64]time.Time{},
		running: map[netip.Addr]int{}, slots: map[string]int{},
	}
}

type bucket struct {
	key uint64
	rate
}

func (l *Limiter) bucket(name string, source netip.Addr, r rate) bucket {
	return bucket{maphash.String(l.seed, source.String()+" "+name), r}
}

// Begin starts an attempt, and returns the function that must finish it. If the attempt is refused, end is nil and wait
// says when to try again.
func (l *Limiter) Begin(account, name string, source netip.Addr) (end func(succeeded bool), wait time.Duration) {
	name = account + " " + name
	if source.Is6() { // one machine can use all addresses of its /64
		source = netip.PrefixFrom(source, 64).Masked().Addr()
	}
	pair := l.bucket("pair "+name, source, perPair)
	buckets, now := []bucket{pair}, time.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	l.sweep(now)
	busy := l.running[source] >= maxRunningPerSource
	slots := 0 // a known pair waits for no slot, so it must not hold one either
	// The pair has not succeeded recently, so all limits apply.
	if now.Sub(l.known[pair.key]) > knownFor {
		slots = 1
		buckets = append(buckets, l.bucket("source", source, perSource), l.bucket("name "+name, netip.Addr{}, perName))
		busy = busy || l.slots[account] >= maxRunning-l.total || len(l.full) >= maxBuckets
	}
	if busy {
		wait = time.Second
	}
	for _, b := range buckets {
		if full := l.full[b.key]; full.After(now) {
			// A token is available once the bucket is at most burst-1 intervals from full.
			wait = max(wait, full.Sub(now)-(b.burst-1)*b.interval)
		}
	}
	if wait > 0 {
		return nil, wait
	}
	for _, b := range buckets {
		l.full[b.key] = now.Add(max(0, l.full[b.key].Sub(now)) + b.interval)
	}
	l.running[source]++
	l.addSlots(account, slots)
	return func(succeeded bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.addSlots(account, -slots)
		l.end(source, buckets, succeeded)
	}, 0
}

func (l *Limiter) addSlots(account string, n int) {
	l.total += n
	l.slots[account] += n
	if l.slots[account] == 0 {
		delete(l.slots, account)
	}
}

// end finishes an attempt. The first bucket belongs to the pair. The caller holds l.mu.
func (l *Limiter) end(source netip.Addr, buckets []bucket, succeeded bool) {
	if l.running[source]--; l.running[source] == 0 {
		delete(l.running, source)
	}
	if !succeeded {
		return
	}
	// Refund only this attempt. Earlier failures still count, because they may come from an attacker behind the same
	// gateway.
	for _, b := range buckets {
		l.full[b.key] = l.full[b.key].Add(-b.interval)
	}
	for key := range l.known { // evict random entries to make room
		if len(l.known) < maxKnown {
			break
		}
		delete(l.known, key)
	}
	l.known[buckets[0].key] = time.Now()
}

// sweep drops the buckets that are full, at most once a minute.
func (l *Limiter) sweep(now time.Time) {
	if now.Sub(l.swept) >= time.Minute {
		l.swept = now
		maps.DeleteFunc(l.full, func(_ uint64, full time.Time) bool { return !full.After(now) })
	}
}
