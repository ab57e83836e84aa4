package object

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The outbox holds work for after a commit: notifications to send and versions to replicate. Its rows are written in the
// commit of the change that causes them, so none is lost. They are deleted after the work is done, so it is done at least
// once. Every receiver of every bucket has its own queue. The rows of a queue are processed in order, and a receiver that
// does not respond delays no other.

// The name of a queue consists of its kind and its receiver.
const (
	queueNotify    = "n" // followed by the ID of a notification target
	queueReplicate = "r" // followed by the destination
)

const (
	outboxBatch = 64               // rows read and deleted at once
	outboxAtOne = 8                // queues processed at once
	outboxTick  = time.Second      // interval between checks for queues whose backoff is over
	backoffMin  = time.Second      // before the first retry
	backoffMax  = 5 * time.Minute  // maximum between retries
	outboxAge   = 24 * time.Hour   // age at which a notification is discarded
	maxTries    = 40               // for the first row of a queue; they take about three hours
	publishTime = 30 * time.Second // timeout of an attempt to send a notification
)

// MaxOutbox is the maximum number of notifications in the outbox. Further ones are discarded.
const MaxOutbox = 1_000_000

// queueID identifies a queue.
type queueID struct {
	shard  kv.Shard
	bucket rows.BucketID
	name   string
}

func (q *queueID) prefix() []byte {
	return keys.AppendString(rows.BucketPrefix(rows.FamOutbox, q.bucket), q.name)
}

// outbox processes the queues.
type outbox struct {
	wake     chan struct{}
	stored   atomic.Int64 // approximate number of rows in the outbox
	dropped  atomic.Int64
	failures atomic.Int64

	mu struct {
		sync.Mutex
		queues map[queueID]*queueState // those that are being processed or are in backoff
	}
}

type queueState struct {
	busy     bool
	failures int
	next     time.Time
}

// Background has figures about background work.
type Background struct {
	Waiting   int64 // notifications and replicas in the outbox
	GivenUp   int64 // notifications that were discarded
	Failures  int64 // failed attempts to notify or to replicate
	Lifecycle LifecycleResult
}

// Background returns figures for metrics. Except for Waiting they are totals since the start.
func (s *Service) Background() Background {
	return Background{
		Waiting: s.outbox.stored.Load(), GivenUp: s.outbox.dropped.Load(), Failures: s.outbox.failures.Load(), Lifecycle: s.life.sum(),
	}
}

// errDrop is returned for a row that is to be deleted without further attempts, because its receiver or its object no longer
// exists.
var errDrop = errors.New("object: nobody to tell")

// enqueue adds a row for a queue to the batch.
func (tx *keyTx) enqueue(queue string, r *rows.Outbox) {
	if tx.s.outbox.stored.Load() >= MaxOutbox && queue[:1] == queueNotify {
		tx.s.outbox.dropped.Add(1)
		return
	}
	tx.last = rows.NewVersionID(tx.now, tx.last)
	q := queueID{bucket: tx.b.ID, name: queue}
	tx.batch.Put(keys.AppendBytesFixed(q.prefix(), tx.last[:]), rows.Encode(r))
	tx.posted++
}

// added updates the number of rows after a commit of n rows, and wakes the worker.
func (o *outbox) added(n int) {
	if n == 0 {
		return
	}
	o.stored.Add(int64(n))
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// runOutbox processes the queues until ctx is done. It returns after all work that it started has ended.
func (s *Service) runOutbox(ctx context.Context) {
	var working sync.WaitGroup
	defer func() { // queues may be marked as busy that were not begun
		working.Wait()
		s.outbox.mu.Lock()
		defer s.outbox.mu.Unlock()
		clear(s.outbox.mu.queues)
	}()
	slots := make(chan struct{}, outboxAtOne)
	if err := s.countOutbox(ctx); err != nil && ctx.Err() == nil {
		s.log.Warn("counting the outbox", "err", err)
	}
	t := time.NewTicker(outboxTick)
	defer t.Stop()
	for {
		for shard := kv.Control + 1; int(shard) < s.kv.Shards() && ctx.Err() == nil; shard++ {
			due, err := s.dueQueues(ctx, shard)
			if err != nil && ctx.Err() == nil {
				s.log.Warn("looking at the outbox", "shard", shard, "err", err)
			}
			for _, q := range due {
				select {
				case slots <- struct{}{}:
				case <-ctx.Done():
					return
				}
				working.Go(func() {
					defer func() { <-slots }()
					s.outbox.unlock(q, s.drain(ctx, q), s.now())
				})
			}
		}
		select {
		case <-ctx.Done():
			return
		case <-s.outbox.wake:
		case <-t.C:
		}
	}
}

// recountOutbox keeps the number of rows true in a cluster, where other nodes add and delete rows too.
func (s *Service) recountOutbox(ctx context.Context) {
	for {
		select {
		case <-ctx.Done():
			return
		case <-time.After(15 * time.Second):
		}
		if s.shared() {
			_ = s.countOutbox(ctx) // the old number stays
		}
	}
}

// countOutbox counts the rows anew.
func (s *Service) countOutbox(ctx context.Context) error {
	n := -s.outbox.stored.Load()
	for shard := kv.Control + 1; int(shard) < s.kv.Shards(); shard++ {
		view, err := s.kv.View(ctx, shard)
		if err != nil {
			return err
		}
		it := view.Scan(kv.ScanOptions{Lower: []byte{rows.FamOutbox}, Upper: []byte{rows.FamOutbox + 1}})
		for ok := it.First(); ok && ctx.Err() == nil; ok = it.Next() {
			n++
		}
		if err := errors.Join(it.Close(), view.Close()); err != nil {
			return err
		}
	}
	s.outbox.stored.Add(n)
	return ctx.Err()
}

// dueQueues returns the queues of a shard that have rows and are neither busy nor in backoff. It marks them as busy.
func (s *Service) dueQueues(ctx context.Context, shard kv.Shard) ([]queueID, error) {
	view, err := s.kv.View(ctx, shard)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	it := view.Scan(kv.ScanOptions{Lower: []byte{rows.FamOutbox}, Upper: []byte{rows.FamOutbox + 1}})
	var due []queueID
	for ok := it.First(); ok && ctx.Err() == nil; {
		d := keys.Decode(it.Key())
		d.Byte()
		q := queueID{shard: shard, bucket: rows.BucketID(d.Uint64())}
		q.name = d.String()
		if err := d.Err(); err != nil {
			return due, errors.Join(err, it.Close())
		}
		if s.outbox.tryLock(q, s.now()) {
			due = append(due, q)
		}
		ok = it.SeekGE(keys.PrefixEnd(q.prefix()))
	}
	return due, it.Close()
}

// tryLock marks a queue as busy. It returns false if the queue is already busy or in backoff.
func (o *outbox) tryLock(q queueID, now time.Time) bool {
	o.mu.Lock()
	defer o.mu.Unlock()
	st := o.mu.queues[q]
	if st == nil {
		st = &queueState{}
		o.mu.queues[q] = st
	}
	if st.busy || now.Before(st.next) {
		return false
	}
	st.busy = true
	return true
}

// unlock marks a queue as not busy. After an error it starts a backoff, which doubles with each error.
func (o *outbox) unlock(q queueID, err error, now time.Time) {
	o.mu.Lock()
	defer o.mu.Unlock()
	st := o.mu.queues[q]
	if err == nil {
		delete(o.mu.queues, q)
		return
	}
	st.busy = false
	st.next = now.Add(min(backoffMin<<min(st.failures, 10), backoffMax))
	st.failures++
}

// resetBackoff resets the number of failures of a queue after progress.
func (o *outbox) resetBackoff(q queueID) {
	o.mu.Lock()
	defer o.mu.Unlock()
	if st := o.mu.queues[q]; st != nil {
		st.failures = 0
	}
}

// failureCount returns how often the first row of a queue has failed.
func (o *outbox) failureCount(q queueID) int {
	o.mu.Lock()
	defer o.mu.Unlock()
	if st := o.mu.queues[q]; st != nil {
		return st.failures
	}
	return 0
}

// giveUp stops retrying the first row of a queue, so that the next ones can be processed. If it is a replica, the
// replication is marked as failed. For a notification it returns cause, which keeps the row: notifications are discarded
// only by age.
func (s *Service) giveUp(ctx context.Context, b *bucket, q queueID, r *outboxRow, cause error) error {
	if q.name[:1] != queueReplicate {
		return cause
	}
	s.log.Warn("giving a replica up", "bucket", b.Name, "key", r.Key, "queue", q.name, "err", cause)
	var id rows.VersionID
	copy(id[:], r.ID)
	note := func() error { return s.recordReplicationStatus(ctx, b, r.Key, id, r.key, ReplicationFailed) }
	if bucketconfig.Event(r.Event) == bucketconfig.EventAnnotated {
		note = func() error { return s.recordAnnotationStatus(ctx, b, &r.Outbox, r.key, ReplicationFailed) }
	}
	if err := note(); err != nil && !errors.Is(err, errDrop) {
		return err
	}
	return nil
}

// drain processes the rows of a queue until it is empty or a row fails.
func (s *Service) drain(ctx context.Context, q queueID) error {
	b, err := s.bucketByID(ctx, q.bucket)
	if err != nil {
		return err
	}
	for ctx.Err() == nil {
		stored, err := s.outboxRows(ctx, q)
		if err != nil || len(stored) == 0 {
			return err
		}
		var done kv.Batch
		for i, r := range stored {
			if b == nil {
				done.Delete(r.key)
				continue
			}
			if err = s.deliver(ctx, b, q, &r); errors.Is(err, errDrop) {
				err = nil
			}
			if err != nil && i == 0 && ctx.Err() == nil && s.outbox.failureCount(q) >= maxTries {
				err = s.giveUp(ctx, b, q, &r, err)
			}
			if err != nil {
				break
			}
			done.Delete(r.key)
		}
		if len(done.Ops) > 0 {
			if _, cerr := s.kv.Commit(context.WithoutCancel(ctx), q.shard, &done); cerr != nil {
				return errors.Join(err, cerr)
			}
			s.outbox.stored.Add(-int64(len(done.Ops)))
		}
		if err == nil {
			continue
		}
		if ctx.Err() == nil {
			s.outbox.failures.Add(1)
		}
		if len(done.Ops) > 0 { // the receiver accepts some rows: retry the failed one at once, and reset the backoff
			s.outbox.resetBackoff(q)
			continue
		}
		if ctx.Err() == nil {
			s.log.Warn("working off the outbox", "bucket", q.bucket, "queue", q.name, "err", err)
		}
		return err
	}
	return ctx.Err()
}

// outboxRow is an outbox record with the key of its row.
type outboxRow struct {
	key []byte
	rows.Outbox
}

func (s *Service) outboxRows(ctx context.Context, q queueID) ([]outboxRow, error) {
	view, err := s.kv.View(ctx, q.shard)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	prefix := q.prefix()
	it := view.Scan(kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix)})
	var stored []outboxRow
	for ok := it.First(); ok && len(stored) < outboxBatch && err == nil; ok = it.Next() {
		r := outboxRow{key: bytes.Clone(it.Key())}
		if err = rows.Decode(bytes.Clone(it.Value()), &r.Outbox); err == nil {
			stored = append(stored, r)
		}
	}
	return stored, errors.Join(err, it.Close())
}

// bucketByID returns the bucket with an ID; nil if it does not exist any more.
func (s *Service) bucketByID(ctx context.Context, id rows.BucketID) (*bucket, error) {
	v, err := s.kv.Get(ctx, s.shards.Bucket(id).Home(), rows.BucketStateKey(id))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	var p rows.BucketState
	if err := rows.Decode(v.Data, &p); err != nil {
		return nil, err
	}
	b, err := s.bucket(ctx, p.Name)
	if err != nil || b.ID != id {
		return nil, err
	}
	return b, nil
}

// deliver does the work that a row asks for.
func (s *Service) deliver(ctx context.Context, b *bucket, q queueID, r *outboxRow) error {
	switch q.name[:1] {
	case queueNotify:
		return s.notify(ctx, b, q.name[1:], &r.Outbox)
	case queueReplicate:
		return s.replicateVersion(ctx, b, q.name[1:], r.key, &r.Outbox)
	}
	return errDrop
}
