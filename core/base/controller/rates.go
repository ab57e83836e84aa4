package controller

import (
	"context"
	"math"
	"sync"
	"time"
)

// Rates limits the API calls and outgoing requests of each account's background work. It is safe for concurrent use.
//
// A round of work, which is one call of Reconcile, is never stopped halfway: its deadlines and leases would expire, and
// it would keep a worker from other accounts. Instead a round may overdraw the account's token bucket, and the
// account's next rounds wait, in order of arrival, until that debt is repaid.
//
// API requests from clients use a separate token bucket. Otherwise a busy CloudFormation stack would keep its owner
// from cancelling it.
type Rates struct {
	limit func(account string) int64

	mu      sync.Mutex
	buckets map[string]*bucket // token buckets of the accounts that have a limit
}

// NewRates returns Rates. limit returns an account's calls per second, or math.MaxInt64 for no limit. It must be fast.
func NewRates(limit func(account string) int64) *Rates {
	return &Rates{limit: limit, buckets: map[string]*bucket{}}
}

type bucket struct {
	head    chan struct{} // holds a value while a round is at the head of the queue
	tokens  float64       // negative for a debt
	updated time.Time
}

// limitPoll is how soon a waiting round notices that the operator has changed the limit.
const limitPoll = time.Second

// spend takes tokens from an account's token bucket. It returns the bucket, which is nil without a limit, and how long
// to sleep before asking again, or 0 if a token is left.
func (r *Rates) spend(account string, tokens float64) (*bucket, time.Duration) {
	if r == nil || account == "" {
		return nil, 0
	}
	limit := r.limit(account)
	if limit == math.MaxInt64 {
		return nil, 0
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	rate, now := float64(limit), time.Now()
	b := r.buckets[account]
	if b == nil {
		b = &bucket{head: make(chan struct{}, 1), tokens: rate, updated: now}
		r.buckets[account] = b
	}
	b.tokens = min(b.tokens+rate*now.Sub(b.updated).Seconds(), rate) - tokens
	b.updated = now
	if b.tokens >= 1 {
		return b, 0
	}
	seconds := min((1-b.tokens)/rate, limitPoll.Seconds())
	return b, max(time.Duration(seconds*float64(time.Second)), time.Millisecond)
}

// admit waits until a round may start, and pays for the round's first call.
func (r *Rates) admit(ctx context.Context, account string) error {
	// Spending 0 tokens only refills and inspects the bucket.
	b, _ := r.spend(account, 0)
	if b == nil {
		return nil
	}
	select {
	case b.head <- struct{}{}:
	case <-ctx.Done():
		return ctx.Err()
	}
	defer func() { <-b.head }()
	for {
		_, wait := r.spend(account, 0)
		if wait == 0 {
			r.spend(account, 1)
			return nil
		}
		if !Sleep(ctx, wait) {
			return ctx.Err()
		}
	}
}

// CountCall counts an API call or an outgoing request against the rate limit of the calling Reconcile's account. It
// never waits, and any goroutine may call it. It does nothing unless the controller has Config.RateLimited.
func CountCall(ctx context.Context) {
	// admit has already paid for the first call.
	if w, ok := ctx.Value(workerKey{}).(*worker); ok && w.calls.Add(1) > 1 {
		w.rates.spend(w.account, 1)
	}
}

// Throttled reports whether the calling Reconcile has made a call, and its account has run out of tokens. A round that
// could make many more calls should then end early.
func Throttled(ctx context.Context) bool {
	w, ok := ctx.Value(workerKey{}).(*worker)
	if !ok || w.calls.Load() == 0 {
		return false
	}
	_, wait := w.rates.spend(w.account, 0)
	return wait > 0
}

// ThrottledFor returns how long the calling Reconcile has waited for the rate limit. Timeouts should not count that
// time.
func ThrottledFor(ctx context.Context) time.Duration {
	if w, ok := ctx.Value(workerKey{}).(*worker); ok {
		return w.throttled
	}
	return 0
}
