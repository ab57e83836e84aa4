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
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// namesPerRead is the number of bucket names that are read at once.
const namesPerRead = 256

// Config configures a Worker.
type Config struct {
	Store       kv.Store
	Shards      *rows.ShardMap
	Objects     Objects
	Day         bucketconfig.Day
	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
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

// Totals returns what was done since the start.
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
	c := controller.New(controller.Config[controller.Singleton]{
		Name: "lifecycle",
		Reconcile: controller.Job(func(ctx context.Context) error {
			_, err := w.passOverBuckets(ctx, false)
			return err
		}),
		Sources:    []controller.Source[controller.Singleton]{controller.Every(interval)},
		MinBackoff: interval, MaxBackoff: interval, Logger: w.cfg.Logger, Metrics: w.cfg.Controllers,
	})
	c.Run(ctx)
}

// RunOnce makes a pass over every bucket with rules now, even if the bucket has had its pass today.
func (w *Worker) RunOnce(ctx context.Context) (Result, error) { return w.passOverBuckets(ctx, true) }

// passOverBuckets makes a pass over the buckets that are due, or over all buckets with rules if force is set. A bucket
// that fails does not keep the others from their pass.
func (w *Worker) passOverBuckets(ctx context.Context, force bool) (res Result, _ error) {
	ctx = kv.WithReserve(ctx, kv.ReserveHalf) // in a versioned bucket, expiration first adds delete markers
	select {
	case w.passLock <- struct{}{}:
	case <-ctx.Done():
		return res, ctx.Err()
	}
	defer func() {
		<-w.passLock
		w.mu.Lock()
		defer w.mu.Unlock()
		w.totals.Add(res)
	}()
	shards, err := kv.IndexShards(w.cfg.Store), error(nil)
	if !force {
		shards, err = kv.Assigned(ctx, w.cfg.Store)
	}
	if err != nil || len(shards) == 0 || kv.TimeOf(w.cfg.Store).Doubt != nil {
		return res, err
	}
	var failures error
	for from := ""; ; {
		names, err := w.bucketNames(ctx, shards, from, namesPerRead)
		if err != nil {
			return res, errors.Join(failures, err)
		}
		for _, name := range names {
			if err := w.passOverBucket(ctx, name, force, &res); err != nil && !errors.Is(err, errSuperseded) {
				failures = errors.Join(failures, fmt.Errorf("lifecycle: bucket %s: %w", name, err))
			}
			if ctx.Err() != nil {
				return res, errors.Join(failures, ctx.Err())
			}
		}
		if len(names) < namesPerRead {
			return res, failures
		}
		from = names[len(names)-1] + "\x00"
	}
}

// passOverBucket begins a pass over a bucket, or continues a pass that was interrupted.
func (w *Worker) passOverBucket(ctx context.Context, name string, force bool, res *Result) error {
	v, err := w.cfg.Store.Get(ctx, kv.Control, rows.LifecycleKey(name))
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	p := &pass{w: w, name: name, rev: v.Revision, done: res, forced: force}
	if err := rows.Decode(v.Data, &p.state); err != nil {
		return err
	}
	now := kv.TimeOf(w.cfg.Store).Earliest
	if interrupted := p.state.Started != 0 && p.state.Ended == 0; !interrupted {
		if !force && !w.due(time.UnixMilli(p.state.Started), now) {
			return nil
		}
		p.state = rows.Lifecycle{Bucket: p.state.Bucket, Started: now.UnixMilli(), Phase: phaseNoncurrent}
	}
	if _, err := p.bucket(ctx); err != nil {
		return err
	}
	res.Buckets++
	return p.run(ctx)
}

// due reports whether rules may have become due since the last pass began, or the clock has gone back to an earlier
// day.
func (w *Worker) due(lastPass, now time.Time) bool {
	return w.cfg.Day < bucketconfig.CalendarDay || !now.Truncate(24*time.Hour).Equal(lastPass.Truncate(24*time.Hour))
}

// bucketNames returns up to max names of buckets with rules in some shards, beginning at from.
func (w *Worker) bucketNames(ctx context.Context, shards []kv.Shard, from string, max int) (names []string, err error) {
	view, err := w.cfg.Store.View(ctx, kv.Control)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	it := view.Scan(kv.ScanOptions{Lower: rows.LifecycleKey(from), Upper: keys.PrefixEnd([]byte(rows.CtlLifecycle))})
	for ok := it.First(); ok && len(names) < max; ok = it.Next() {
		var state rows.Lifecycle
		malformed := rows.Decode(it.Value(), &state) != nil // the pass reports the error
		if malformed || slices.Contains(shards, w.cfg.Shards.Bucket(rows.BucketID(state.Bucket)).Home()) {
			names = append(names, string(it.Key()[len(rows.CtlLifecycle):]))
		}
	}
	return names, it.Close()
}
