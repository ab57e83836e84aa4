package lifecycle

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config configures a Worker.
type Config struct {
	Store       kv.Store
	Shards      *rows.ShardMap
	Objects     Objects
	Day         bucketconfig.Day
	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
	Tally       *meter.Tally        // may be nil
}

// Worker applies lifecycle rules, to one bucket at a time. It is safe for concurrent use.
type Worker struct {
	cfg      Config
	passLock chan struct{} // holds an element during a pass

	mu     sync.Mutex
	totals Result
}

// New returns a worker that does nothing until Run or RunOnce is called.
func New(cfg Config) *Worker { return &Worker{cfg: cfg, passLock: make(chan struct{}, 1)} }

// Totals returns the lifecycle action counts since startup.
func (w *Worker) Totals() Result {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.totals
}

// Run applies the rules that are due until ctx is done. In a cluster each node does so for the buckets in the shards
// that are assigned to the node.
func (w *Worker) Run(ctx context.Context) {
	interval := time.Minute // with calendar days, rules become due at midnight
	if w.cfg.Day < bucketconfig.CalendarDay {
		interval = max(time.Duration(w.cfg.Day)/20, 10*time.Millisecond)
	}
	controller.New(controller.Config[bucketKey]{
		Name: "lifecycle", Reconcile: w.reconcile, Account: w.account, RateLimited: true,
		Sources:    []controller.Source[bucketKey]{controller.Resync(interval, w.listDue)},
		MinBackoff: interval, MaxBackoff: interval, Logger: w.cfg.Logger, Metrics: w.cfg.Controllers,
	}).Run(ctx)
}

// bucketKey is a bucket's key in the work queue. It includes the ID, because another account may reuse the name of a
// deleted bucket that is still queued.
type bucketKey struct {
	name string
	id   rows.BucketID
}

func (k bucketKey) String() string { return fmt.Sprintf("bucket %s (%d)", k.name, k.id) }

func (w *Worker) account(ctx context.Context, k bucketKey) (string, error) {
	b, err := w.cfg.Objects.Bucket(ctx, k.name)
	if errs.KindOf(err) == errs.NotFound {
		return "", nil
	} else if err != nil {
		return "", err
	}
	return b.Account, nil
}

// listDue adds this node's buckets that need a pass.
func (w *Worker) listDue(ctx context.Context, add func(bucketKey)) error {
	shards, err := kv.Assigned(ctx, w.cfg.Store)
	now := kv.TimeOf(w.cfg.Store)
	if err != nil || len(shards) == 0 || now.Untrusted != nil {
		return err
	}
	due, err := w.buckets(ctx, func(state *rows.Lifecycle) bool {
		home := w.cfg.Shards.Bucket(rows.BucketID(state.Bucket)).Home()
		return slices.Contains(shards, home) && w.due(state, now.Earliest)
	})
	for _, k := range due {
		add(k)
	}
	return err
}

func (w *Worker) reconcile(ctx context.Context, k bucketKey) (controller.Result, error) {
	switch _, err := w.passOverBucket(ctx, k.name, false); {
	case errors.Is(err, errYielded):
		return controller.Result{AgainAfter: time.Nanosecond}, nil
	case errors.Is(err, errSuperseded):
		return controller.Result{}, nil
	default:
		return controller.Result{}, err
	}
}

// RunOnce makes a pass over every bucket with rules now, even if the bucket has had its pass today. It runs at the
// operator's request, and bypasses per-account rate limiting. A failure in one bucket does not stop the others.
func (w *Worker) RunOnce(ctx context.Context) (total Result, _ error) {
	all, failures := w.buckets(ctx, func(*rows.Lifecycle) bool { return true })
	for _, k := range all {
		done, err := w.passOverBucket(ctx, k.name, true)
		total.Add(done)
		if err != nil && !errors.Is(err, errSuperseded) {
			failures = errors.Join(failures, fmt.Errorf("lifecycle: bucket %s: %w", k.name, err))
		}
		if ctx.Err() != nil {
			return total, errors.Join(failures, ctx.Err())
		}
	}
	return total, failures
}

// passOverBucket starts a pass over a bucket, or continues a pass that was interrupted.
func (w *Worker) passOverBucket(ctx context.Context, name string, force bool) (done Result, _ error) {
	ctx = kv.WithReserve(ctx, kv.ReserveHalf) // in a versioned bucket, expiration first adds delete markers
	select {
	case w.passLock <- struct{}{}:
	case <-ctx.Done():
		return done, ctx.Err()
	}
	defer func() {
		<-w.passLock
		w.mu.Lock()
		defer w.mu.Unlock()
		w.totals.Add(done)
	}()
	v, err := w.cfg.Store.Get(ctx, kv.Control, rows.LifecycleKey(name))
	if errors.Is(err, kv.ErrNotFound) {
		return done, nil
	} else if err != nil {
		return done, err
	}
	p := &pass{w: w, name: name, rev: v.Revision, done: &done, forced: force}
	if err := rows.Decode(v.Data, &p.state); err != nil {
		return done, err
	}
	now := kv.TimeOf(w.cfg.Store)
	if now.Untrusted != nil || !force && !w.due(&p.state, now.Earliest) {
		return done, nil
	}
	if _, err := p.bucket(ctx); err != nil {
		return done, err
	}
	if !interrupted(&p.state) {
		p.state = rows.Lifecycle{Bucket: p.state.Bucket, Started: now.Earliest.UnixMilli(), Phase: phaseNoncurrent}
	}
	err = p.run(ctx)
	if !errors.Is(err, errYielded) {
		done.Buckets++
	}
	return done, err
}

func interrupted(state *rows.Lifecycle) bool { return state.Started != 0 && state.Ended == 0 }

// due reports whether the last pass was interrupted, rules may have become due since it began, or the clock has gone
// back to an earlier day.
func (w *Worker) due(state *rows.Lifecycle, now time.Time) bool {
	sameDay := now.Truncate(24 * time.Hour).Equal(time.UnixMilli(state.Started).Truncate(24 * time.Hour))
	return interrupted(state) || w.cfg.Day < bucketconfig.CalendarDay || !sameDay
}

// buckets returns the buckets with lifecycle rules whose stored progress satisfies wanted.
func (w *Worker) buckets(ctx context.Context, wanted func(*rows.Lifecycle) bool) (found []bucketKey, _ error) {
	view, err := w.cfg.Store.View(ctx, kv.Control)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	it := view.Scan(kv.ScanOptions{Lower: rows.LifecycleKey(""), Upper: keys.PrefixEnd([]byte(rows.CtlLifecycle))})
	for ok := it.First(); ok; ok = it.Next() {
		var state rows.Lifecycle
		malformed := rows.Decode(it.Value(), &state) != nil // the pass reports the error
		if malformed || wanted(&state) {
			found = append(found, bucketKey{string(it.Key()[len(rows.CtlLifecycle):]), rows.BucketID(state.Bucket)})
		}
	}
	return found, it.Close()
}
