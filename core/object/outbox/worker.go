package outbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/controller"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	batchSize       = 64          // entries that are read and deleted at once
	workers         = 8           // queues that are processed at once
	scanInterval    = time.Second // between searches for entries that other nodes have added
	recountInterval = 15 * time.Second
	minBackoff      = time.Second
	maxBackoff      = 5 * time.Minute
	maxAttempts     = 40 // for the first entry of a queue; they take about three hours
)

// ErrDrop is returned by a Handler for an entry whose receiver or object no longer exists. The entry is deleted without
// further attempts.
var ErrDrop = errors.New("outbox: the entry is obsolete")

// Entry is a piece of work in a queue.
type Entry struct {
	Queue
	rows.Outbox
	Row []byte // key of the entry's row
}

// Handler does the work of one kind of queue.
type Handler interface {
	// Deliver does what an entry asks for. It may be called more than once for the same entry.
	Deliver(ctx context.Context, e *Entry) error
	// GiveUp is called when Deliver has failed with cause for hours. If GiveUp returns nil or ErrDrop, the entry is
	// deleted, so that the entries behind it get their turn.
	GiveUp(ctx context.Context, e *Entry, cause error) error
}

// WorkerConfig configures a Worker.
type WorkerConfig struct {
	Handlers    map[Kind]Handler
	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
}

// Worker passes the entries of an outbox to their handlers.
type Worker struct {
	outbox   *Outbox
	cfg      WorkerConfig
	failures atomic.Int64

	mu       sync.Mutex
	attempts map[shardQueue]int // failed attempts for the first entry of each queue that is backing off
}

// shardQueue is the part of a queue that is in one shard.
type shardQueue struct {
	Queue
	shard kv.Shard
}

// NewWorker returns a worker that does nothing until Run is called.
func NewWorker(o *Outbox, cfg WorkerConfig) *Worker {
	return &Worker{outbox: o, cfg: cfg, attempts: map[shardQueue]int{}}
}

// Failures returns the number of failed attempts since the start.
func (w *Worker) Failures() int64 { return w.failures.Load() }

// Run works until ctx is done. In a cluster only the coordinator processes the queues, and every node counts the
// entries from time to time, because other nodes add and delete entries too.
func (w *Worker) Run(ctx context.Context) {
	queues := controller.New(controller.Config[shardQueue]{
		Name: "outbox", Reconcile: w.reconcile, Sources: []controller.Source[shardQueue]{w.findQueues},
		Workers: workers, MinBackoff: minBackoff, MaxBackoff: maxBackoff,
		Logger: w.cfg.Logger, Metrics: w.cfg.Controllers,
	})
	counter := controller.New(controller.Config[controller.Singleton]{
		Name: "outbox-count", Reconcile: controller.Job(w.recountIfShared),
		Sources:    []controller.Source[controller.Singleton]{controller.Every(recountInterval)},
		MinBackoff: recountInterval, Logger: w.cfg.Logger, Metrics: w.cfg.Controllers,
	})
	var counting sync.WaitGroup
	defer counting.Wait()
	counting.Go(func() { counter.Run(ctx) })
	kv.Coordinate(ctx, w.outbox.store, func(ctx context.Context) {
		w.mu.Lock()
		clear(w.attempts) // another node may have worked on the queues in between
		w.mu.Unlock()
		if err := w.outbox.recount(ctx); err != nil && ctx.Err() == nil {
			w.cfg.Logger.Warn("counting the entries of the outbox failed", "err", err)
		}
		queues.Run(ctx)
	})
}

func (w *Worker) recountIfShared(ctx context.Context) error {
	if kv.Alone(w.outbox.store) {
		return nil
	}
	return w.outbox.recount(ctx)
}

// findQueues adds the queues that have entries, after each local commit of entries and at intervals.
func (w *Worker) findQueues(ctx context.Context, c *controller.Controller[shardQueue]) {
	ticker := time.NewTicker(scanInterval)
	defer ticker.Stop()
	for {
		for shard := kv.Control + 1; int(shard) < w.outbox.store.Shards() && ctx.Err() == nil; shard++ {
			if err := w.eachQueue(ctx, shard, c.Add); err != nil && ctx.Err() == nil {
				w.cfg.Logger.Warn("listing the queues of the outbox failed", "shard", shard, "err", err)
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-w.outbox.wake:
		case <-ticker.C:
		}
	}
}

// eachQueue calls fn for every queue that has entries in a shard.
func (w *Worker) eachQueue(ctx context.Context, shard kv.Shard, fn func(shardQueue)) error {
	view, err := w.outbox.store.View(ctx, shard)
	if err != nil {
		return err
	}
	defer view.Close()
	it := view.Scan(allEntries())
	for ok := it.First(); ok && ctx.Err() == nil; {
		d := keys.Decode(it.Key())
		d.Byte()
		bucket, name := rows.BucketID(d.Uint64()), d.String()
		if d.Err() != nil || name == "" {
			return errors.Join(fmt.Errorf("%w: key %x in the outbox", rows.ErrMalformed, it.Key()), it.Close())
		}
		q := Queue{Bucket: bucket, Kind: Kind(name[:1]), Receiver: name[1:]}
		fn(shardQueue{q, shard})
		ok = it.SeekGE(keys.PrefixEnd(q.prefix()))
	}
	return it.Close()
}

// reconcile processes a queue until the queue is empty or an entry fails.
func (w *Worker) reconcile(ctx context.Context, q shardQueue) (controller.Result, error) {
	w.mu.Lock()
	attempts := w.attempts[q]
	delete(w.attempts, q)
	w.mu.Unlock()
	for progress := false; ; progress, attempts = true, 0 {
		n, err := w.deliverBatch(ctx, q, attempts >= maxAttempts)
		switch {
		case ctx.Err() != nil || err == nil && n == 0:
			return controller.Result{}, ctx.Err()
		case err == nil:
			continue
		}
		w.failures.Add(1)
		if progress || n > 0 { // the receiver accepts some entries, so retry at once and reset the backoff
			return controller.Result{AgainAfter: time.Nanosecond}, nil
		}
		w.mu.Lock()
		w.attempts[q] = attempts + 1
		w.mu.Unlock()
		return controller.Result{}, err
	}
}

// deliverBatch delivers the first entries of a queue up to the first failure, deletes the delivered entries and returns
// their number. If lastAttempt is set and the first entry fails, its handler is asked to give it up.
func (w *Worker) deliverBatch(ctx context.Context, q shardQueue, lastAttempt bool) (int, error) {
	entries, err := w.firstEntries(ctx, q)
	if err != nil {
		return 0, err
	}
	var done kv.Batch
	for i := range entries {
		if err = w.deliver(ctx, &entries[i], lastAttempt && i == 0); err != nil {
			break
		}
		done.Delete(entries[i].Row)
	}
	if len(done.Ops) == 0 {
		return 0, err
	}
	if _, commitErr := w.outbox.store.Commit(context.WithoutCancel(ctx), q.shard, &done); commitErr != nil {
		return 0, errors.Join(err, commitErr)
	}
	w.outbox.waiting.Add(-int64(len(done.Ops)))
	return len(done.Ops), err
}

// deliver returns nil if the entry is to be deleted.
func (w *Worker) deliver(ctx context.Context, e *Entry, lastAttempt bool) error {
	handler := w.cfg.Handlers[e.Kind]
	if handler == nil {
		return nil
	}
	err := handler.Deliver(ctx, e)
	if err != nil && !errors.Is(err, ErrDrop) && lastAttempt && ctx.Err() == nil {
		err = handler.GiveUp(ctx, e, err)
	}
	if errors.Is(err, ErrDrop) {
		return nil
	}
	return err
}

func (w *Worker) firstEntries(ctx context.Context, q shardQueue) ([]Entry, error) {
	view, err := w.outbox.store.View(ctx, q.shard)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	prefix := q.prefix()
	it := view.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
	var entries []Entry
	for ok := it.First(); ok && len(entries) < batchSize && err == nil; ok = it.Next() {
		e := Entry{Queue: q.Queue, Row: bytes.Clone(it.Key())}
		err = rows.Decode(bytes.Clone(it.Value()), &e.Outbox)
		entries = append(entries, e)
	}
	return entries, errors.Join(err, it.Close())
}
