package outbox

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	batchSize       = 64          // entries that are read and deleted at once
	workers         = 8           // queues of notifications that are processed at once
	scanInterval    = time.Second // between searches for entries that other nodes have added
	recountInterval = 15 * time.Second
	minBackoff      = time.Second
	maxBackoff      = 5 * time.Minute
)

// ErrDrop is returned by a Handler for an entry whose receiver or object no longer exists. The entry is deleted without
// further attempts.
var ErrDrop = errors.New("outbox: the entry is obsolete")

// Entry is a piece of work in a queue.
type Entry struct {
	Queue
	rows.Outbox
	Row     []byte // key of the entry's row
	Deleted bool   // set by a Handler that has deleted the row in a commit of its own
}

// Handler does the work of one kind of queue.
type Handler interface {
	// Deliver processes an entry. It may be called more than once for the same entry.
	Deliver(ctx context.Context, e *Entry) error
}

// WorkerConfig configures a Worker.
type WorkerConfig struct {
	Handlers map[Kind]Handler
	Ordered  OrderedHandler
	// Owner returns the account of a bucket, or "" if the bucket no longer exists.
	Owner func(context.Context, rows.BucketID) (string, error)
	// Paused reports whether the entries of a queue are to wait. It may be nil.
	Paused      func(context.Context, Queue) bool
	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
}

// Worker passes the entries of an outbox to their handlers.
type Worker struct {
	outbox   *Outbox
	cfg      WorkerConfig
	failures atomic.Int64
	busyKeys sync.Map // account -> *atomic.Int64; see accountKeys

	mu       sync.Mutex
	assigned map[kv.Shard]assignment
}

// assignment is the time during which this node processes the queues of a shard.
type assignment struct {
	ctx context.Context // done when the assignment has ended
	end context.CancelFunc
}

// shardQueue is the part of a queue that is in one shard.
type shardQueue struct {
	Queue
	shard kv.Shard
}

// String returns the name of the queue in logs and in the quarantine.
func (q shardQueue) String() string {
	return fmt.Sprintf("receiver %s of bucket %d in shard %d", q.Receiver, q.Bucket, q.shard)
}

// job returns the name under which the status and the metrics show the queue.
func (q Queue) job() string {
	if q.Kind != Notify {
		return "replication"
	}
	return "outbox"
}

// NewWorker returns a worker that does nothing until Run is called.
func NewWorker(o *Outbox, cfg WorkerConfig) *Worker {
	return &Worker{outbox: o, cfg: cfg, assigned: map[kv.Shard]assignment{}}
}

// Failures returns the number of failed attempts since the start.
func (w *Worker) Failures() int64 { return w.failures.Load() }

// Run does the background work until ctx is done. In a cluster each node processes the queues in the shards that are
// assigned to the node, and counts all entries from time to time, because other nodes add and delete entries too.
func (w *Worker) Run(ctx context.Context) {
	replicas := controller.New(controller.Config[shardQueue]{
		Name: "replication", Reconcile: w.reconcile, Workers: parallelQueues, Account: w.account, RateLimited: true,
		MinBackoff: minBackoff, MaxBackoff: retryInterval, Logger: w.cfg.Logger, Metrics: w.cfg.Controllers,
	})
	// Start the controller now, and stop it on return.
	defer replicas.Start(ctx)()
	find := func(ctx context.Context, c *controller.Controller[shardQueue]) { w.findQueues(ctx, c, replicas) }
	queues := controller.New(controller.Config[shardQueue]{
		Name: "outbox", Reconcile: w.reconcile, Sources: []controller.Source[shardQueue]{find},
		Workers: workers, MinBackoff: minBackoff, MaxBackoff: maxBackoff, Account: w.account, RateLimited: true,
		Logger: w.cfg.Logger, Metrics: w.cfg.Controllers,
	})
	counter := controller.New(controller.Config[controller.Singleton]{
		Name: "outbox-count", Reconcile: w.recount,
		MinBackoff: recountInterval, Logger: w.cfg.Logger, Metrics: w.cfg.Controllers,
	})
	if err := w.outbox.recount(ctx); err != nil && ctx.Err() == nil {
		w.cfg.Logger.Warn("cannot count the outbox entries", "err", err)
	}
	var counting sync.WaitGroup
	defer counting.Wait()
	counter.Add(controller.Singleton{})
	counting.Go(func() { counter.Run(ctx) })
	queues.Run(ctx)
}

// account returns the account that owns a queue, for the controller's per-account rate limiting. It also clears the
// queue's reported age, because time spent throttled does not indicate a server problem.
func (w *Worker) account(ctx context.Context, q shardQueue) (string, error) {
	w.cfg.Controllers.RecordQueueAge(q.job(), q, time.Time{})
	return w.cfg.Owner(ctx, q.Bucket)
}

// recount counts the queued entries. It uses at most 1% of the time, because all nodes count the same entries.
func (w *Worker) recount(ctx context.Context, _ controller.Singleton) (_ controller.Result, err error) {
	started := time.Now()
	// A single node sees every change, so its counter needs no correction.
	if !kv.Standalone(w.outbox.store) {
		err = w.outbox.recount(ctx)
	}
	err = errors.Join(err, w.outbox.findBacklogs(ctx))
	return controller.Result{AgainAfter: min(max(recountInterval, 100*time.Since(started)), maxBackoff)}, err
}

// findQueues adds the queues that have entries, after each local commit of entries and at intervals.
func (w *Worker) findQueues(ctx context.Context, c, replicas *controller.Controller[shardQueue]) {
	add := func(q shardQueue) {
		if q.Kind != Notify {
			replicas.Add(q)
		} else {
			c.Add(q)
		}
	}
	ticker := time.NewTicker(scanInterval)
	defer ticker.Stop()
	for failing := false; ; {
		started := time.Now()
		err := c.RecordListing(w.addQueues(ctx, add))
		if err != nil && ctx.Err() == nil && !failing {
			w.cfg.Logger.Warn("cannot list the outbox queues", "err", err)
		}
		failing = err != nil
		// Under load, commits would otherwise keep the search running all the time.
		controller.Sleep(ctx, min(50*time.Since(started), scanInterval))
		select {
		case <-ctx.Done():
			return
		case <-w.outbox.wake:
		case <-ticker.C:
		}
	}
}

// addQueues calls add for every queue with entries in the shards of this node. A queue is only a hint: its entries are
// read again.
func (w *Worker) addQueues(ctx context.Context, add func(shardQueue)) error {
	store := w.outbox.store
	if incarnation.Paused(store) != nil {
		w.assign(ctx, nil)
		return nil
	}
	shards, err := kv.Assigned(ctx, store)
	w.assign(ctx, shards) // none after an error: the shards of a node that is cut off go to other nodes
	if err != nil {
		return err
	}
	return w.outbox.eachQueue(ctx, shards, allEntries(), add)
}

// assign sets the shards of this node, and cancels the deliveries of all other shards.
func (w *Worker) assign(ctx context.Context, shards []kv.Shard) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for shard, a := range w.assigned {
		if _, still := slices.BinarySearch(shards, shard); !still {
			a.end()
			delete(w.assigned, shard)
		}
	}
	for _, shard := range shards {
		if a, ok := w.assigned[shard]; !ok {
			a.ctx, a.end = context.WithCancel(ctx)
			w.assigned[shard] = a
		}
	}
}

// reconcile processes a queue until the queue is empty, an entry fails, the account reaches its rate limit, or the
// shard goes to another node.
func (w *Worker) reconcile(ctx context.Context, q shardQueue) (result controller.Result, err error) {
	defer func() {
		// Stop reporting the queue's age if the queue is empty, belongs to another node, is throttled, or has failed
		// for a reason that only its owner can fix.
		if (result.AgainAfter == 0 || controller.Throttled(ctx)) && !errs.OfServer(err) {
			w.cfg.Controllers.RecordQueueAge(q.job(), q, time.Time{})
		}
	}()
	w.mu.Lock()
	assigned := w.assigned[q.shard].ctx
	w.mu.Unlock()
	if assigned == nil {
		return controller.Result{}, nil
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(assigned, cancel)()
	deliver := w.deliverInOrder
	if q.Kind == Replicate {
		deliver = w.deliverByKey
	}
	progress, err := deliver(ctx, q)
	if progress && q.Kind == Replicate {
		w.outbox.wakeWorker() // ordered entries may have waited for these
	}
	if err == nil && controller.Throttled(ctx) {
		return controller.Result{AgainAfter: time.Nanosecond}, nil
	}
	if ctx.Err() != nil || err == nil {
		return controller.Result{}, nil
	}
	w.failures.Add(1)
	if progress { // the receiver accepts some entries, so retry at once and reset the backoff
		return controller.Result{AgainAfter: time.Nanosecond}, nil
	}
	return controller.Result{}, err
}

// paused reports whether a queue is to wait. findQueues adds such a queue again.
func (w *Worker) paused(ctx context.Context, q shardQueue) bool {
	return w.cfg.Paused != nil && w.cfg.Paused(ctx, q.Queue)
}

// deliverInOrder processes a queue up to its first failure.
func (w *Worker) deliverInOrder(ctx context.Context, q shardQueue) (progress bool, _ error) {
	deliver := w.deliverBatch
	if q.Kind == Ordered {
		deliver = w.deliverOrdered
	}
	for ; ctx.Err() == nil && !w.paused(ctx, q) && !controller.Throttled(ctx); progress = true {
		if n, err := deliver(ctx, q); n == 0 || err != nil {
			return progress || n > 0, err
		}
	}
	return progress, nil
}

// deliverBatch delivers the first entries of a queue up to the first failure, deletes the delivered entries and returns
// their number.
func (w *Worker) deliverBatch(ctx context.Context, q shardQueue) (int, error) {
	var entries []Entry
	err := w.outbox.scan(ctx, q, rows.FamOutbox, batchSize+1, func(e *Entry) bool {
		entries = append(entries, *e)
		return len(entries) < batchSize
	})
	if err != nil {
		return 0, err
	}
	if len(entries) > 0 {
		w.cfg.Controllers.RecordQueueAge(q.job(), q, time.UnixMilli(entries[0].Time))
	}
	var done kv.Batch
	for i := range entries {
		controller.CountCall(ctx)
		if err = w.deliver(ctx, &entries[i]); err != nil {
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

// deliver passes an entry to its handler. It returns nil if the entry is done or obsolete, and can be deleted.
func (w *Worker) deliver(ctx context.Context, e *Entry) error {
	handler := w.cfg.Handlers[e.Kind]
	if handler == nil {
		return nil
	}
	err := handler.Deliver(ctx, e)
	if errors.Is(err, ErrDrop) {
		return nil
	}
	return err
}
