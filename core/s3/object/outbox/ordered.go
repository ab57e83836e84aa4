package outbox

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A destination has two queues. An entry of kind Ordered waits for all earlier entries of both, while an entry of kind
// Replicate waits only for its own key. With a single queue, every read would have to skip the entries that wait, and
// there may be millions.

// OrderedHandler does the work of the queues of kind Ordered.
type OrderedHandler interface {
	// DeliverInOrder processes the first entries, and returns how many are done. With 0 and no error, the queue waits.
	DeliverInOrder(ctx context.Context, entries []Entry) (int, error)
}

// As returns the queue of another kind with the same bucket and receiver.
func (q Queue) As(kind Kind) Queue { return Queue{q.Bucket, kind, q.Receiver} }

// Position returns the time by which an entry is sorted. The write that has caused the entry was acknowledged later.
// For a failed entry, it is the time of the version ID.
func (e *Entry) Position() time.Time { return idOf(e.Row).Time() }

func idOf(row []byte) (id rows.VersionID) { return rows.VersionID(row[len(row)-len(id):]) }

func (q Queue) row(id rows.VersionID) []byte {
	return keys.AppendBytesFixed(q.prefix(rows.FamOutbox), id[:])
}

// from selects the entries at a position or later.
func (q Queue) from(position time.Time, expect int) kv.ScanOptions {
	id := rows.NewVersionID(position, rows.VersionID{})
	clear(id[8:])
	return kv.ScanOptions{Lower: q.row(id), Upper: keys.PrefixEnd(q.prefix(rows.FamOutbox)), Expect: expect}
}

// EnqueueAt is like Enqueue, for an entry with a given position.
func (q Queue) EnqueueAt(batch *kv.Batch, position time.Time, r *rows.Outbox) {
	batch.Put(q.row(rows.NewVersionID(position, rows.VersionID{})), rows.Encode(r))
}

// End returns a position after all committed entries of a destination, including those of a node whose clock is ahead.
func (o *Outbox) End(ctx context.Context, shard kv.Shard, q Queue) (time.Time, error) {
	end := o.NextID(rows.VersionID{}).Time()
	err := kv.Read(ctx, o.store, shard, func(view kv.View) error {
		for _, kind := range [...]Kind{Replicate, Ordered} {
			it := view.Scan(q.As(kind).from(end, 1))
			if it.Last() {
				end = idOf(it.Key()).Time().Add(1)
			}
			if err := it.Close(); err != nil {
				return err
			}
		}
		return nil
	})
	return end, err
}

// Peek returns the first entries at a position or later.
func (o *Outbox) Peek(ctx context.Context, shard kv.Shard, q Queue, position time.Time, limit int) ([]Entry, error) {
	return o.page(ctx, shardQueue{q, shard}, q.from(position, limit))
}

// Head returns the first entries of a queue.
func (o *Outbox) Head(ctx context.Context, shard kv.Shard, q Queue, limit int) ([]Entry, error) {
	return o.Peek(ctx, shard, q, time.Unix(0, 0), limit)
}

// page returns at most bounds.Expect entries.
func (o *Outbox) page(ctx context.Context, q shardQueue, bounds kv.ScanOptions) (entries []Entry, _ error) {
	err := o.scanRange(ctx, q, bounds, func(e *Entry) bool {
		entries = append(entries, *e)
		return len(entries) < bounds.Expect
	})
	return entries, err
}

// Each visits all entries of a queue in rows.FamOutbox or rows.FamFailure. visit may use the metadata store.
func (o *Outbox) Each(ctx context.Context, shard kv.Shard, q Queue, family byte, visit func(*Entry) error) error {
	bounds := kv.ScanOptions{Lower: q.prefix(family), Upper: keys.PrefixEnd(q.prefix(family)), Expect: window}
	for {
		entries, err := o.page(ctx, shardQueue{q, shard}, bounds)
		for i := 0; i < len(entries) && err == nil; i++ {
			err = visit(&entries[i])
		}
		if err != nil || len(entries) < window {
			return err
		}
		bounds.Lower = keys.Next(entries[window-1].Row)
	}
}

// deliverOrdered delivers the first entries of an ordered queue that no parallel entry precedes, and returns their
// number.
func (w *Worker) deliverOrdered(ctx context.Context, q shardQueue) (int, error) {
	// Read the ordered entries first. The second read then includes everything that was committed before them.
	entries, err := w.outbox.Head(ctx, q.shard, q.Queue, window)
	if err != nil || len(entries) == 0 {
		return 0, err
	}
	parallel, err := w.outbox.Head(ctx, q.shard, q.As(Replicate), 1)
	if err != nil {
		return 0, err
	}
	if len(parallel) > 0 {
		entries = UpTo(entries, parallel[0].Position())
	}
	if len(entries) == 0 {
		return 0, nil
	}
	n, err := w.cfg.Ordered.DeliverInOrder(ctx, entries)
	var done kv.Batch
	for i := range n {
		controller.CountCall(ctx)
		if !entries[i].Deleted {
			done.Delete(entries[i].Row)
		}
	}
	if len(done.Ops) > 0 {
		if _, err := w.outbox.store.Commit(context.WithoutCancel(ctx), q.shard, &done); err != nil {
			return 0, err
		}
	}
	w.outbox.waiting.Add(-int64(n))
	return n, err
}

// UpTo returns the entries that are not after a position.
func UpTo(entries []Entry, position time.Time) []Entry {
	for i := range entries {
		if entries[i].Position().After(position) {
			return entries[:i]
		}
	}
	return entries
}
