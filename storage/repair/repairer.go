package repair

import (
	"context"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// Repairer does the background work for the blobs of a pool. All methods are safe for concurrent use.
type Repairer struct {
	cfg       Config
	log       *slog.Logger
	repeats   repeats // limits log messages about single blobs
	pool      *blobpool.Pool
	source    Source
	liveness  Liveness
	counters  Counters
	store     kv.Store                 // the metadata store; nil until Manager.Attach
	converged func(ringVersion uint64) // Manager.Converged; nil until Manager.Attach

	wakes, served atomic.Int64 // number of calls of Wake, and of calls before the last complete pass
	changes       atomic.Int64 // number of events that end a running pass; see watch
	lastPass      atomic.Pointer[PassResult]
	load          load

	started        time.Time
	replicateLimit *limiter
	auditWanted    atomic.Bool // see WakeAudit

	locks  [256]lock.Mutex // locks of blobs
	passes struct {
		replicate, collect lock.Mutex
		audit, orphan      walkLock
	}

	releasedOrphans int64 // blobs that the operator has released; guarded by passes.orphan

	damage    chan blobpool.Damage
	wake      chan struct{} // requests a replicator pass
	auditWake chan struct{}

	unrepairable struct { // damaged replicas that could not be repaired recently
		sync.Mutex
		until map[unrepairableKey]time.Time
	}

	mu struct {
		sync.Mutex
		cancel context.CancelFunc
		done   sync.WaitGroup
		ticks  []func(ctx context.Context, now time.Time)
	}
}

type unrepairableKey struct {
	id     blobref.ID
	device blobref.DeviceID
}

// New returns a repairer for a pool, and sets it as the receiver of the pool's damage reports. If source is nil,
// nothing is collected; if liveness is nil, orphans are not searched. The workers begin with Start.
func New(cfg Config, pool *blobpool.Pool, source Source, liveness Liveness) (*Repairer, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	r := &Repairer{
		cfg: cfg, log: cfg.Logger, repeats: repeats{log: cfg.Logger}, pool: pool, source: source, liveness: liveness,
		started: time.Now(), replicateLimit: newLimiter(cfg.ReplicateRate),
		damage: make(chan blobpool.Damage, 1024),
		wake:   make(chan struct{}, 1), auditWake: make(chan struct{}, 1),
	}
	r.unrepairable.until = make(map[unrepairableKey]time.Time)
	pool.OnDamage(r.report)
	return r, nil
}

// Counters returns the repairer's statistics.
func (r *Repairer) Counters() *Counters { return &r.counters }

// report enqueues a damage report. It never blocks.
func (r *Repairer) report(d blobpool.Damage) {
	r.counters.DamageReports.Add(1)
	select {
	case r.damage <- d:
	default:
		r.counters.DamageDropped.Add(1)
		r.deferToPass()
	}
}

// Wake requests a replicator pass.
func (r *Repairer) Wake() {
	r.wakes.Add(1)
	select {
	case r.wake <- struct{}{}:
	default:
	}
}

// WakeAudit requests a full audit.
func (r *Repairer) WakeAudit() {
	r.auditWanted.Store(true)
	select {
	case r.auditWake <- struct{}{}:
	default:
	}
}

// onTick adds a function that is called regularly while the workers run, often enough for FailAfter. It must be called
// before Start.
func (r *Repairer) onTick(f func(ctx context.Context, now time.Time)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.mu.ticks = append(r.mu.ticks, f)
}

// Start starts the workers. If they are already running, it does nothing.
func (r *Repairer) Start() {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.mu.cancel != nil {
		return
	}
	ctx, cancel := context.WithCancel(context.Background())
	r.mu.cancel = cancel
	worker := func(name string, interval time.Duration, wake <-chan struct{}, f func(context.Context) error) {
		if interval > 0 {
			r.mu.done.Go(func() { r.loop(ctx, name, interval, wake, f) })
		}
	}
	r.mu.done.Go(func() { r.repairReported(ctx) })
	if r.cfg.ReplicateInterval > 0 {
		r.mu.done.Go(func() { r.replicate(ctx) })
		r.mu.done.Go(func() { r.watch(ctx) })
	}
	worker("audit", min(r.cfg.AuditInterval, dueInterval), r.auditWake, r.auditDue)
	if r.source != nil {
		worker("collect", r.cfg.CollectInterval, nil, r.collectWithBackoff())
	}
	if r.liveness != nil {
		worker("orphans", min(r.cfg.OrphanInterval, dueInterval), nil, r.collectOrphansIfDue)
	}
	worker("compact", r.cfg.CompactInterval, nil, func(ctx context.Context) error {
		return r.compact(ctx, r.cfg.CompactDead)
	})
	worker("reclaim", min(r.cfg.CompactInterval, reclaimInterval), nil, r.reclaimIfShort)
	for _, f := range r.mu.ticks {
		worker("health", min(max(r.cfg.FailAfter/20, 10*time.Millisecond), 30*time.Second), nil,
			func(ctx context.Context) error {
				f(ctx, time.Now())
				return nil
			})
	}
	r.auditIfDamaged()
}

// auditIfDamaged requests an audit if segment files are missing. Their blobs must be copied from other devices.
func (r *Repairer) auditIfDamaged() {
	for _, u := range r.pool.Usage() {
		if u.Blob.Missing > 0 {
			r.log.Error("segment files are missing", "device", u.Device.ID, "files", u.Blob.Missing)
			r.WakeAudit()
		}
	}
}

// Stop stops the workers and waits for them. The next Start continues their work.
func (r *Repairer) Stop() {
	r.mu.Lock()
	cancel := r.mu.cancel
	r.mu.cancel = nil
	r.mu.Unlock()
	if cancel != nil {
		cancel()
	}
	r.mu.done.Wait()
}

// loop calls f at every interval, and when wake receives a value.
func (r *Repairer) loop(
	ctx context.Context, name string, interval time.Duration, wake <-chan struct{}, f func(context.Context) error,
) {
	t := time.NewTimer(interval)
	defer t.Stop()
	worker := rounds{Repairer: r, name: name}
	for {
		select {
		case <-ctx.Done():
			return
		case <-wake:
		case <-t.C:
		}
		t.Reset(worker.run(ctx, interval, f))
	}
}

// replicate runs replicator passes: soon after the start, at every interval, and after calls of Wake. If a pass has not
// moved everything, another one follows after a pause, which grows each time. So a ring change is always completed.
func (r *Repairer) replicate(ctx context.Context) {
	const soonest = 250 * time.Millisecond
	pause := soonest
	again := time.NewTimer(r.cfg.ReplicateInterval)
	defer again.Stop()
	worker := rounds{Repairer: r, name: "replicate"}
	for {
		select {
		case <-ctx.Done():
			return
		case <-r.wake:
			pause = soonest
		case <-again.C:
		}
		var res PassResult
		var err error
		latest := worker.run(ctx, r.cfg.ReplicateInterval, func(ctx context.Context) error {
			res, err = r.ReplicateOnce(ctx)
			return err
		})
		// A blob that cannot be read may be an upload between the commits of its fragments.
		if err == nil && res.Clean() && res.Tolerates >= 0 && r.pool.Ring().Version() == res.Version {
			if res.Obsolete == 0 {
				pause = soonest
				again.Reset(r.cfg.ReplicateInterval)
				continue
			}
			pause = max(pause, min(r.cfg.FailAfter/10, time.Minute)) // only space is at stake
		}
		again.Reset(min(pause, latest))
		pause = min(2*pause, r.cfg.ReplicateInterval)
	}
}

// lock locks a blob and returns the function that unlocks it.
func (r *Repairer) lock(id blobref.ID) func() {
	// The locks are striped by the first byte of the ID.
	m := &r.locks[id[0]]
	m.Lock()
	return m.Unlock
}

// markUnrepairable remembers that a replica cannot be repaired now, so that reads of it do not start another attempt
// for some minutes.
func (r *Repairer) markUnrepairable(k unrepairableKey) {
	const most, pause = 4096, 5 * time.Minute
	r.unrepairable.Lock()
	defer r.unrepairable.Unlock()
	if len(r.unrepairable.until) >= most {
		clear(r.unrepairable.until)
	}
	r.unrepairable.until[k] = time.Now().Add(pause)
}

func (r *Repairer) isUnrepairable(k unrepairableKey) bool {
	r.unrepairable.Lock()
	defer r.unrepairable.Unlock()
	return time.Now().Before(r.unrepairable.until[k])
}

// Empty reports whether a device has no blobs and none is being written, so that it can be removed without loss. If it
// cannot tell, it returns false.
func Empty(pool *blobpool.Pool, id blobref.DeviceID) (bool, error) {
	dev, release, ok := pool.Acquire(id)
	if !ok {
		return false, fmt.Errorf("repair: device %d: %w", id, blobpool.ErrUnavailable)
	}
	defer release()
	// Check the writers first. If one ends in between, its blob is counted.
	return pool.Writing(id) == 0 && dev.Usage().Blobs == 0, nil
}
