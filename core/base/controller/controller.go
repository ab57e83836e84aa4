package controller

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"runtime"
	"runtime/debug"
	"sync"
	"time"
)

// Result tells the controller whether and when to requeue a key after a successful Reconcile. With the zero value, the
// key is not reconciled until it is added again.
type Result struct {
	// AgainAfter, if positive, asks for another call after this time. Adding the key ends the wait early.
	AgainAfter time.Duration
}

// Config describes a Controller. Only Name and Reconcile are required.
type Config[Key comparable] struct {
	// Name identifies the controller in logs and metrics.
	Name string
	// Reconcile does the work for one key. After an error it is called again with backoff, and the Result is ignored.
	Reconcile func(ctx context.Context, key Key) (Result, error)
	// Sources add keys for as long as the controller runs.
	Sources []Source[Key]
	// Workers is how many keys are reconciled at a time. The default is 1. See also [Idle] and [AcquireSlow].
	Workers int
	// Account returns the account that a key's work is for, or "" if there is none. Set it wherever tenants cause the
	// work: accounts then share the workers as [FairSemaphore] describes, with [SpareSlots] extra workers. Account must
	// be quick. An error counts as a failure of Reconcile. See also [Gate].
	Account func(ctx context.Context, key Key) (string, error)
	// RateLimited subjects the work to its account's rate limit. Set it if a tenant can make the work call APIs or send
	// requests at a pace of the tenant's choice. See [Rates].
	RateLimited bool
	// Essential exempts the work from quarantine, because data or revocations depend on the work.
	Essential bool
	// IgnorePauses keeps the work running for closed accounts. Set it only for work that does not act with a tenant's
	// permissions.
	IgnorePauses bool
	// MinBackoff is the wait after a key's first failure. The wait doubles with each further failure, up to MaxBackoff.
	// The defaults are 200 ms and 30 s.
	MinBackoff, MaxBackoff time.Duration
	Logger                 *slog.Logger // nil discards the log
	Metrics                *Metrics     // nil disables metrics
}

// Controller calls a Reconcile function for the keys that were added to it. It is safe for concurrent use.
type Controller[Key comparable] struct{ engine *engine }

// engine is the non-generic implementation of Controller. The compiler builds the methods of a generic type again in
// each package that can reach the type, so the logic is here.
type engine struct {
	cfg      Config[any] // without Sources
	sources  []func(context.Context)
	log      *slog.Logger
	counters *counters
	// The worker slots for ordinary calls, for slow calls, and for calls of Config.Account.
	quick, slow, lookups *FairSemaphore
	goroutines           sync.WaitGroup

	mu      sync.Mutex
	keys    map[any]*entry
	grown   bool            // keys grew large; replace it once empty, since maps never shrink
	running context.Context // the context of Run; nil while Run is not running
	timers  []*time.Timer   // timers of the periodic sources
	listing *streak         // consecutive failures to list the keys
}

// entry is a key that is waiting or being reconciled. While the controller runs, each entry has either a goroutine or a
// timer.
type entry struct {
	due    bool          // the key was added since its last call began
	urgent bool          // the key was added by AddNow, which cancels the backoff
	added  chan struct{} // wakes While during a call

	timer   *time.Timer   // ends the wait for the next call
	backoff time.Duration // the wait after the last call, if that call has failed

	failing *streak
	since   time.Time // when the key has begun to wait for a worker slot, or has got one; zero between calls
	active  bool      // the key has got a slot

	account string // the result of Config.Account; the entry's goroutine sets it while since is zero
}

// mayRun reports whether the key was added in a way that ends its wait.
func (e *entry) mayRun() bool { return e.urgent || e.due && e.backoff == 0 }

// New returns a Controller that does nothing until Run is called.
func New[Key comparable](cfg Config[Key]) *Controller[Key] {
	typed := func(key any) Key {
		k, _ := key.(Key) // fails only for the nil of an interface type
		return k
	}
	untyped := Config[any]{
		Name: cfg.Name, Workers: cfg.Workers, MinBackoff: cfg.MinBackoff, MaxBackoff: cfg.MaxBackoff,
		Logger: cfg.Logger, Metrics: cfg.Metrics, RateLimited: cfg.RateLimited, Essential: cfg.Essential,
		IgnorePauses: cfg.IgnorePauses,
		Reconcile:    func(ctx context.Context, key any) (Result, error) { return cfg.Reconcile(ctx, typed(key)) },
	}
	if cfg.Account != nil {
		untyped.Account = func(ctx context.Context, key any) (string, error) { return cfg.Account(ctx, typed(key)) }
	}
	c := &Controller[Key]{newEngine(untyped)}
	for _, source := range cfg.Sources {
		c.engine.sources = append(c.engine.sources, func(ctx context.Context) { source(ctx, c) })
	}
	return c
}

func newEngine(cfg Config[any]) *engine {
	cfg.Workers = cmp.Or(cfg.Workers, 1)
	cfg.MinBackoff = cmp.Or(cfg.MinBackoff, 200*time.Millisecond)
	cfg.MaxBackoff = max(cmp.Or(cfg.MaxBackoff, 30*time.Second), cfg.MinBackoff)
	spare := 0
	if cfg.Account != nil {
		spare = SpareSlots
	}
	return &engine{
		cfg:      cfg,
		log:      cmp.Or(cfg.Logger, slog.New(slog.DiscardHandler)).With("controller", cfg.Name),
		counters: cfg.Metrics.countersOf(cfg.Name),
		quick:    NewFairSemaphore(cfg.Workers, spare),
		slow:     NewFairSemaphore(cfg.Workers, spare),
		lookups:  NewFairSemaphore(cfg.Workers, 0),
		keys:     map[any]*entry{},
	}
}

// Run runs the sources and reconciles keys until ctx is done. It then waits for the calls in progress and forgets the
// waiting keys. Run may be called again after it has returned, as kv.Coordinate does for work that only one node of a
// cluster performs.
func (c *Controller[Key]) Run(ctx context.Context) { c.Start(ctx)() }

// Start is like Run, but returns at once, so that an idle controller needs no goroutine. The caller must call wait,
// which returns when Run would.
func (c *Controller[Key]) Start(ctx context.Context) (wait func()) { return c.engine.start(ctx) }

func (c *engine) start(ctx context.Context) (wait func()) {
	m := c.cfg.Metrics
	m.change(func() { m.running[c] = true })
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running, c.listing = ctx, nil
	for key, e := range c.keys {
		c.goroutines.Go(func() { c.serve(ctx, key, e) })
	}
	for _, source := range c.sources {
		c.goroutines.Go(func() { source(ctx) })
	}
	return func() {
		<-ctx.Done()
		m.change(func() { delete(m.running, c) })
		c.stop()
		c.goroutines.Wait()
	}
}

func (c *engine) stop() {
	c.mu.Lock()
	defer c.mu.Unlock()
	for _, timer := range c.timers {
		timer.Stop()
	}
	c.running, c.timers = nil, nil
	for key, e := range c.keys {
		if e.timer != nil {
			e.timer.Stop()
			c.forget(key)
		}
	}
}

// repeat calls f after every period until ctx, the context of Run, is done. The calls do not overlap.
func (c *engine) repeat(ctx context.Context, period time.Duration, f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	var timer *time.Timer
	timer = time.AfterFunc(period, func() {
		if !c.enter(ctx) {
			return
		}
		defer c.goroutines.Done()
		began := time.Now()
		f()
		timer.Reset(period - time.Since(began))
	})
	c.timers = append(c.timers, timer)
}

// enter registers a timer's goroutine so that Run waits for it, unless ctx is done.
func (c *engine) enter(ctx context.Context) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	if ctx.Err() != nil {
		return false
	}
	c.goroutines.Add(1)
	return true
}

// Add queues key for reconciliation. If the key is backing off after a failure, the call waits for the end of the
// backoff. Keys that are added while the controller is not running wait for Run.
func (c *Controller[Key]) Add(key Key) { c.engine.enqueue(key, false) }

// AddNow is like Add, but also cancels the backoff. Use it when something has changed that may let a failed call
// succeed.
func (c *Controller[Key]) AddNow(key Key) { c.engine.enqueue(key, true) }

// Enqueue is AddNow if urgent is set, and Add otherwise.
func (c *Controller[Key]) Enqueue(key Key, urgent bool) { c.engine.enqueue(key, urgent) }

func (c *engine) enqueue(key any, urgent bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	e, known := c.keys[key]
	if !known {
		e = &entry{added: make(chan struct{}, 1)}
		c.keys[key], c.grown = e, c.grown || len(c.keys) >= 8
		c.counters.keys.Add(1)
	}
	e.due, e.urgent = true, e.urgent || urgent
	// Start a goroutine for a new key, or for a waiting key that may run now. A timer that cannot be stopped has fired,
	// and is about to serve the key.
	if ctx := c.running; ctx != nil && (!known || e.timer != nil && e.mayRun() && e.timer.Stop()) {
		e.timer = nil
		c.goroutines.Go(func() { c.serve(ctx, key, e) })
	}
	select {
	case e.added <- struct{}{}:
	default:
	}
}

// serve reconciles one key repeatedly, until the key has to wait on a timer or is no longer queued.
func (c *engine) serve(ctx context.Context, key any, e *entry) {
	growStack(false)
	for again := true; again; {
		var backoff time.Duration
		result, err := c.call(ctx, key, e)
		if err != nil && ctx.Err() == nil {
			backoff = min(max(2*e.backoff, c.cfg.MinBackoff), c.cfg.MaxBackoff)
			c.log.Warn("reconcile failed; retrying", "key", key, "in", backoff, "err", err)
		}
		c.mu.Lock()
		e.failing, e.since, e.active = e.failing.after(err), time.Time{}, false
		c.mu.Unlock()
		again = c.schedule(ctx, key, e, backoff, cmp.Or(backoff, result.AgainAfter))
	}
}

// growStack grows a new goroutine's stack in one step to the size that a typical Reconcile needs. The runtime would
// otherwise copy the stack three times during that call, with ever more frames. use must be false.
//
//go:noinline
func growStack(use bool) {
	if use {
		var frame [10 << 10]byte
		runtime.KeepAlive(&frame)
	}
}

// schedule reports whether key needs another call at once. Otherwise it sets the key's timer, or removes the key.
func (c *engine) schedule(ctx context.Context, key any, e *entry, backoff, wait time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	e.backoff = backoff
	switch {
	case ctx.Err() != nil, wait <= 0 && !e.due:
		c.forget(key)
	case e.mayRun():
		return true
	default:
		e.timer = time.AfterFunc(wait, func() {
			c.mu.Lock()
			defer c.mu.Unlock()
			if ctx.Err() == nil { // otherwise stop removes the key
				e.timer = nil
				c.goroutines.Go(func() { c.serve(ctx, key, e) })
			}
		})
	}
	return false
}

// forget removes a key. The caller holds c.mu.
func (c *engine) forget(key any) {
	c.counters.keys.Add(-1)
	delete(c.keys, key)
	if c.grown && len(c.keys) == 0 {
		c.keys, c.grown = map[any]*entry{}, false
	}
}

// call waits for a worker slot and calls Reconcile once.
func (c *engine) call(ctx context.Context, key any, e *entry) (Result, error) {
	if err := ctx.Err(); err != nil {
		return Result{}, err
	}
	if c.cfg.Account != nil {
		if err := c.findAccount(ctx, key, e); err != nil {
			c.counters.record(0, ctx.Err() == nil)
			return Result{}, err
		}
		ctx = ForAccount(ctx, e.account)
	}
	w := &worker{account: e.account, added: e.added, slow: c.slow, stopped: ctx, memory: MemoryOf(ctx)}
	if c.cfg.RateLimited {
		w.rates = gateOf(ctx).Rates
		arrived := time.Now()
		if err := w.rates.admit(ctx, e.account); err != nil {
			return Result{}, err
		}
		w.throttled = time.Since(arrived)
	}
	c.mu.Lock()
	e.since = time.Now()
	c.mu.Unlock()
	if _, err := w.acquire(c.quick); err != nil {
		return Result{}, err
	}
	defer w.release()
	began := time.Now()
	c.mu.Lock()
	e.since, e.active = began, true
	e.due, e.urgent = false, false // this call sees every change that was announced so far
	c.mu.Unlock()

	c.counters.active.Add(1)
	defer c.counters.active.Add(-1)
	result, err := c.unlessPaused(context.WithValue(ctx, workerKey{}, w), w.account, key)
	c.counters.record(time.Since(began), err != nil && ctx.Err() == nil)
	return result, err
}

// reconcileRecovering calls Reconcile. For tenants' work it turns a runtime panic into an error. Otherwise one bad
// record would crash each node that takes over the work, causing an outage for all accounts.
func (c *engine) reconcileRecovering(ctx context.Context, key any) (_ Result, err error) {
	if c.cfg.Account != nil {
		defer func() {
			switch p := recover().(type) {
			case nil:
			case runtime.Error:
				err = fmt.Errorf("panic: %w\n%s", p, debug.Stack())
			default: // a deliberate panic, such as a fatal storage error
				panic(p)
			}
		}()
	}
	return c.cfg.Reconcile(ctx, key)
}

// findAccount sets the account of an entry, unless an earlier call has.
func (c *engine) findAccount(ctx context.Context, key any, e *entry) error {
	if e.account != "" {
		return nil
	}
	return c.lookups.Do(ctx, func() (err error) {
		c.mu.Lock()
		e.urgent = false // otherwise a lookup that fails would never back off
		c.mu.Unlock()
		e.account, err = c.cfg.Account(ctx, key)
		return err
	})
}

// Starter is a Controller with any type of key.
type Starter interface {
	Start(ctx context.Context) (wait func())
}

// RunTogether runs controllers until ctx is done. Unlike RunAll, it needs no goroutine for each.
func RunTogether(ctx context.Context, all ...Starter) {
	for _, c := range all {
		// Start runs now. Only the wait function that it returns is deferred.
		defer c.Start(ctx)()
	}
}

// RunAll calls the functions, such as the Run methods of several controllers, concurrently, and waits for all of them.
func RunAll(ctx context.Context, all ...func(context.Context)) {
	var running sync.WaitGroup
	for n, run := range all {
		if n < len(all)-1 {
			running.Go(func() { run(ctx) })
		} else {
			run(ctx)
		}
	}
	running.Wait()
}
