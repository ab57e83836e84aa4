package throttle

import (
	"context"
	"math"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	weighted "golang.org/x/sync/semaphore"
	"golang.org/x/time/rate"
)

// Anonymous is the account of all callers without a valid signature.
const Anonymous = ""

const (
	// interval is the time between two adjustments of the concurrency slots.
	interval = 50 * time.Millisecond
	// activeIntervals is the number of intervals for which an account counts as active after a call, and for which slot
	// limits stay in effect after the last call has waited.
	activeIntervals = int64(5 * time.Second / interval)
	// extraSlots is the number of extra slots for an account whose demand is less than a quarter of the busiest
	// account's.
	extraSlots = 8
	// overheadPerCall is about how long the server works on a call outside of its slot: on the socket, the header and
	// the signature. Without it, a flood of the cheapest calls would appear to be little demand.
	overheadPerCall = 100 * time.Microsecond
	// unboundedSlots is a slot count that is never reached. Unlike 0, which disables the semaphore, it still measures
	// the account's demand.
	unboundedSlots = math.MaxInt32
)

// Unlimited is a limit that refuses nothing.
const Unlimited int64 = math.MaxInt64

// Limits are the hard limits of an account on one node. A limit of 0 refuses all calls.
type Limits struct {
	Rate       int64 // calls per second, with bursts of as many calls
	Concurrent int64 // calls that have begun and whose responses have not been sent completely
}

// Config holds the dependencies and settings of a Gate. The zero value is valid.
type Config struct {
	// Limits is called for each call, so it must be fast. nil means that no account has hard limits.
	Limits func(account string) Limits
	// Load returns the load since its last call, where 1 and more means saturated. nil measures the CPUs.
	Load func() float64
}

// Counts holds a Gate's metrics, aggregated over all accounts.
type Counts struct {
	Delayed            atomic.Int64 // calls that have waited before they began or were refused
	RefusedRate        atomic.Int64 // by Limits.Rate
	RefusedConcurrency atomic.Int64 // by Limits.Concurrent or MaxBuffered
	RefusedContention  atomic.Int64 // after waiting for a slot
	// concurrency slots of each busy account at the moment; 0 while accounts do not compete
	Slots atomic.Int64
}

// Gate decides when the calls of accounts may begin. It is safe for concurrent use.
type Gate struct {
	Counts Counts

	cfg  Config
	tick atomic.Int64  // number of the current interval
	wake chan struct{} // tells Run that an account has become active

	processors processors // used only by Run

	mu       sync.Mutex
	accounts map[string]*account // all that have made a call; IAM limits their number
	active   map[string]*account // accounts that made a call in the last few seconds
	measured int64               // the last interval whose load was measured
	pressed  int64               // the last interval in which the server was saturated or a call waited for a slot
}

// account is the state of one account's calls.
type account struct {
	id   string
	seen atomic.Int64 // the last interval with a call

	rate                                        atomic.Pointer[rate.Limiter]
	concurrent, buffered, bufferedOfRoot, turns semaphore
	memory, memoryOfRoot                        *weighted.Weighted

	// express has a few more slots, for the calls that would otherwise wait behind a flood in another bucket.
	express semaphore
	buckets bucketCallers

	demand float64 // moving average of the number of calls that have or want a slot; guarded by Gate.mu
}

// setSlots sets the number of concurrency slots; 0 means no limit. The express slots are few, because an account can
// fill them at will, at the cost of other accounts.
func (a *account) setSlots(n int64) {
	a.turns.resize(n)
	a.express.resize((n + 3) / 4)
}

// New returns a Gate. It applies only hard limits unless [Gate.Run] is running.
func New(c Config) *Gate {
	if c.Limits == nil {
		c.Limits = func(string) Limits { return Limits{Unlimited, Unlimited} }
	}
	g := &Gate{cfg: c, wake: make(chan struct{}, 1), accounts: map[string]*account{}, active: map[string]*account{}}
	g.processors.count = runtime.GOMAXPROCS(0)
	if c.Load == nil {
		g.cfg.Load = g.processors.load
	}
	g.tick.Store(2) // 0 represents never, so it must not be the previous interval
	return g
}

func (g *Gate) account(id string) *account {
	g.mu.Lock()
	defer g.mu.Unlock()
	a := g.accounts[id]
	if a == nil {
		a = &account{id: strings.Clone(id)}
		a.memory, a.memoryOfRoot = weighted.NewWeighted(MaxResponseBytes), weighted.NewWeighted(MaxResponseBytes)
		a.buffered.resize(MaxBuffered)
		a.bufferedOfRoot.resize(MaxBuffered)
		g.accounts[a.id] = a
	}
	return a
}

// markActive records that an account is active.
func (g *Gate) markActive(a *account) {
	if a.seen.Load() == g.tick.Load() {
		return
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	a.seen.Store(g.tick.Load())
	if g.active[a.id] != nil {
		return
	}
	g.active[a.id] = a
	if turns := g.Counts.Slots.Load(); turns > 0 {
		a.setSlots(turns + extraSlots)
	}
	select {
	case g.wake <- struct{}{}:
	default:
	}
}

// Run adjusts each account's slots until ctx is done. It sleeps while there are no calls. While accounts
// compete, Run raises GOMAXPROCS.
func (g *Gate) Run(ctx context.Context) {
	defer g.processors.keepSpare(false)
	for {
		var next <-chan time.Time
		wake := g.wake
		if g.adjust() {
			// Ignore wakeups while accounts are active, so that each interval runs its full length.
			next, wake = time.After(interval), nil
		}
		g.processors.keepSpare(g.Counts.Slots.Load() > 0)
		select {
		case <-next:
		case <-wake:
		case <-ctx.Done():
			return
		}
	}
}

// adjust recomputes the slots at the end of an interval, and reports whether any account is active.
func (g *Gate) adjust() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	now := g.tick.Add(1)
	signed, busiest, waited := 0, 0.0, false
	for id, a := range g.active {
		used, express := a.turns.takeUse(), a.express.takeUse()
		used = use{used.calls + express.calls, used.time + express.time, used.waited || express.waited}
		if now-a.seen.Load() > activeIntervals {
			delete(g.active, id)
			a.demand = 0
			a.setSlots(0)
			continue
		}
		demand := float64(used.time+time.Duration(used.calls)*overheadPerCall) / float64(interval)
		a.demand += (demand - a.demand) / 4
		busiest, waited = max(busiest, a.demand), waited || used.waited
		if id != Anonymous {
			signed++
		}
	}
	var turns int64
	if len(g.active) > 1 {
		turns = g.nextSlotLimit(now, waited)
	}
	g.Counts.Slots.Store(turns)
	for id, a := range g.active {
		switch {
		case turns == 0:
			a.setSlots(0)
		// The only competitors are anonymous callers, who must not slow down a real account.
		case signed == 1 && id != Anonymous:
			a.setSlots(unboundedSlots)
		case a.demand < busiest/4:
			a.setSlots(turns + extraSlots)
		default:
			a.setSlots(turns)
		}
	}
	return len(g.active) > 0
}

// nextSlotLimit returns the number of concurrency slots per busy account for the next interval, or 0 for no limit.
func (g *Gate) nextSlotLimit(now int64, waited bool) int64 {
	load, turns := g.cfg.Load(), g.Counts.Slots.Load()
	if g.measured != now-1 {
		load = 0 // ignore a sample that spans more than one interval
	}
	g.measured = now
	if load >= 1 || waited {
		g.pressed = now
	}
	switch {
	// Saturation has just begun: start with two slots per CPU.
	case load >= 1 && turns == 0:
		return 2 * int64(g.processors.count)
	case load >= 1:
		return max(1, min(turns-1, int64(float64(turns)/load)))
	case turns == 0, now-g.pressed > activeIntervals:
		return 0
	case waited:
		// Grant only as many slots as capacity allows. Trying more would delay the other accounts repeatedly.
		return int64(float64(turns) / max(load, 0.5))
	}
	return turns
}
