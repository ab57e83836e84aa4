package throttle

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/cespare/xxhash/v2"
	weighted "golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"

	"github.com/aureole-cloud/aureole/storage/lock"
)

// MaxBuffered is how many calls of an account may build or send a response from memory at once. Further calls wait. The
// account's root has a separate allowance of the same size, so that no user can keep the root from revoking that user's
// keys.
const MaxBuffered = 32

// SmallResponse is the size up to which a complete response no longer counts toward MaxBuffered, like the buffers of
// its connection. All errors are smaller, so a caller without permissions gains nothing by reading slowly.
const SmallResponse = 64 << 10

// LargeResponse is the size from which a response counts toward [MaxResponseBytes].
const LargeResponse = 1 << 20

// MaxResponseBytes is how many bytes the large responses of an account may take at once. As with MaxBuffered, the root
// has a separate allowance of the same size.
const MaxResponseBytes = 24 << 20

// How long a call waits at most. Waiting slows a client down at no cost to the server, whereas a client that is refused
// at once may call again at once.
const (
	slotTimeout   = 5 * time.Second
	bufferTimeout = 30 * time.Second
	// A client may begin its next call before the server has noticed the end of the last one.
	concurrentTimeout = 100 * time.Millisecond
	// resumeTimeout is how long a paused call waits to regain a slot. It then continues without one, because other
	// calls may be waiting for resources that it holds.
	resumeTimeout = time.Second
	// refusalPause delays a refusal by a hard limit while accounts compete for saturated CPUs.
	refusalPause = time.Second
)

// Kind describes how much memory a call needs.
type Kind uint8

// The kinds.
const (
	Streamed       Kind = iota // a fixed amount, whatever the sizes of the request and the response
	Buffered                   // enough for the whole response
	bufferedOfRoot             // the same, for the root user of the account
)

// BufferedFor returns the kind of a buffered call. root indicates that the caller is the root of its account.
func BufferedFor(root bool) Kind {
	if root {
		return bufferedOfRoot
	}
	return Buffered
}

// Call is the current call of one connection. The zero value means no call, and is used again for each call of the
// connection. It is safe for concurrent use.
type Call struct {
	mu      lock.Mutex
	gate    *Gate
	account *account // kept after the end, because the next call usually has the same account
	working bool     // the server has work left to do, for which the call needs a slot

	buffers  *semaphore         // buffer semaphore of the account, for the kind of the call
	memory   *weighted.Weighted // the account's response memory, for the kind of the call
	reserved int64              // bytes of memory

	bucket uint64     // hash of the name of the call's S3 bucket
	slot   *semaphore // where the call holds a concurrency slot; nil if it holds none

	isConcurrent, isBuffered bool // which other semaphores of the account the call holds
}

// Begin waits until a call of an account may begin, and returns false if the call is refused. [Call.End] must follow in
// both cases.
func (c *Call) Begin(g *Gate, account string, kind Kind) bool { return c.BeginIn(g, account, "", kind) }

// BeginIn is like Begin for a call to an S3 bucket.
func (c *Call) BeginIn(g *Gate, account, bucket string, kind Kind) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.end()
	c.bucket = xxhash.Sum64String(bucket)
	if c.gate != g || c.account.id != account {
		c.gate, c.account = g, g.account(account)
	}
	g.markActive(c.account)
	refusals, waited := c.begin(kind)
	if waited {
		g.Counts.Delayed.Add(1)
	}
	// refusals is the counter of the limit that refused the call, or nil if it was admitted.
	if c.working = refusals == nil; c.working {
		return true
	}
	refusals.Add(1)
	c.end()
	// Slots is positive while accounts compete. A call refused for contention has waited already.
	if refusals != &g.Counts.RefusedContention && g.Counts.Slots.Load() > 0 {
		time.Sleep(refusalPause)
	}
	return false
}

// begin checks each limit in turn. If a limit refuses the call, begin returns the counter of that limit.
func (c *Call) begin(kind Kind) (refusals *atomic.Int64, waited bool) {
	a, counts := c.account, &c.gate.Counts
	acquire := func(s *semaphore, held *bool, timeout time.Duration) bool {
		admitted, late := s.acquire(timeout)
		*held, waited = admitted, waited || late
		return admitted
	}
	c.buffers, c.memory = &a.buffered, a.memory
	if kind == bufferedOfRoot {
		c.buffers, c.memory = &a.bufferedOfRoot, a.memoryOfRoot
	}
	limits := c.gate.cfg.Limits(a.id)
	if limits.Concurrent == 0 { // a semaphore of size 0 would mean unlimited
		return &counts.RefusedConcurrency, false
	}
	a.concurrent.resize(limits.Concurrent)
	switch {
	case limits.Rate != Unlimited && !a.limiter(limits.Rate).Allow():
		refusals = &counts.RefusedRate
	case limits.Concurrent != Unlimited && !acquire(&a.concurrent, &c.isConcurrent, concurrentTimeout):
		refusals = &counts.RefusedConcurrency
	// Anonymous callers get only small responses, and must not be able to keep each other out.
	case kind != Streamed && a.id != Anonymous && !acquire(c.buffers, &c.isBuffered, bufferTimeout):
		refusals = &counts.RefusedConcurrency
	// The semaphore of concurrency slots has size 0 unless accounts compete for the CPUs.
	case a.turns.size.Load() > 0:
		waited = c.acquireSlot(slotTimeout) || waited
		if c.slot == nil {
			refusals = &counts.RefusedContention
		}
	}
	return refusals, waited
}

// acquireSlot waits for at most timeout, and sets c.slot if it gets a slot. It reports whether the call had to wait.
func (c *Call) acquireSlot(timeout time.Duration) (waited bool) {
	a := c.account
	slots := &a.turns
	if light := a.buckets.enter(c.bucket); light && a.express.occupancy() < slots.occupancy() {
		slots = &a.express
	}
	admitted, waited := slots.acquire(timeout)
	if admitted {
		c.slot = slots
	} else {
		a.buckets.leave(c.bucket)
	}
	return waited
}

// limiter returns the token bucket of the account. The bucket begins full whenever the operator has changed the rate.
func (a *account) limiter(perSecond int64) *rate.Limiter {
	l := a.rate.Load()
	if l == nil || l.Limit() != rate.Limit(perSecond) {
		a.rate.CompareAndSwap(l, rate.NewLimiter(rate.Limit(perSecond), int(min(perSecond, unboundedSlots))))
		return a.rate.Load()
	}
	return l
}

// ChargeTime charges the account for work done before the caller was known, by holding the call's concurrency slot idle
// for that long. It returns at once if the call holds no slot or slots are unlimited.
func (c *Call) ChargeTime(work time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.slot != nil && c.account.turns.size.Load() != unboundedSlots {
		time.Sleep(work)
	}
}

// Pause releases the call's concurrency slot before the server waits for the client. [Call.Resume] must follow.
func (c *Call) Pause() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pause()
}

func (c *Call) pause() {
	if c.slot != nil {
		c.slot.release()
		c.account.buckets.leave(c.bucket)
		c.slot = nil
	}
}

// Resume reacquires a concurrency slot if accounts compete, so long transfers alternate with other calls.
func (c *Call) Resume() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.working || c.slot != nil {
		return
	}
	c.gate.markActive(c.account)
	if c.account.turns.size.Load() > 0 {
		c.acquireSlot(resumeTimeout)
	}
}

// Reserve waits until the call may encode a response of size bytes, and returns false if that takes too long. The bytes
// count toward [MaxResponseBytes] until the call ends. A call may reserve only once. If the response is already
// encoded, waiting would hold its memory, so Reserve returns at once.
func (c *Call) Reserve(size int, encoded bool) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.working {
		return true
	}
	// A response above the limit takes the whole allowance; otherwise it could never be sent.
	n := min(int64(size), MaxResponseBytes)
	if !c.memory.TryAcquire(n) {
		c.pause()
		ctx, cancel := context.WithTimeout(context.Background(), bufferTimeout)
		defer cancel()
		if encoded || c.memory.Acquire(ctx, n) != nil {
			c.gate.Counts.RefusedConcurrency.Add(1)
			return false
		}
	}
	c.reserved = n
	return true
}

// Complete signals that a response of size bytes is complete and only has to be sent, which needs no slot.
func (c *Call) Complete(size int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.pause()
	c.working = false
	if c.isBuffered && size <= SmallResponse {
		c.buffers.release()
		c.isBuffered = false
	}
}

// End ends the call, if there is one.
func (c *Call) End() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.end()
}

func (c *Call) end() {
	c.pause()
	if c.isBuffered {
		c.buffers.release()
	}
	if c.reserved > 0 {
		c.memory.Release(c.reserved)
		c.reserved = 0
	}
	if c.isConcurrent {
		c.account.concurrent.release()
	}
	c.working, c.isBuffered, c.isConcurrent = false, false, false
}
