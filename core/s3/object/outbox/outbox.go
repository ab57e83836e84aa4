// Package outbox holds work that follows a commit: notifications to send and versions to replicate.
//
// It guarantees that the work is done at least once, because an entry is written in the commit that causes it and is
// deleted after the work. Each receiver of each bucket has its own queue. Notifications are processed in the order of
// their queue; replicas in the order of each key, with keys in parallel, unless they are [Ordered]. A receiver that
// does not respond delays no other queue.
//
// It needs the index shards, and a [Handler] for each kind of queue. It must not depend on what an entry means.
package outbox

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Kind is the kind of a queue. It is stored as the beginning of the queue's name.
type Kind string

// The queue kinds.
const (
	Notify    Kind = "n" // the receiver is the ID of a notification target
	Replicate Kind = "r" // the receiver is the name of a destination
	Ordered   Kind = "o" // like Replicate, for entries that must not overtake earlier ones
)

// While the outbox has maxEntries, further notifications are discarded for the queues that have maxBacklog entries in
// a shard. Other queues lose nothing, or one throttled account or dead receiver would stop everybody's notifications.
const maxEntries, maxBacklog = 1_000_000, 1000

// Outbox adds entries to commits and counts the entries. It is safe for concurrent use.
type Outbox struct {
	store     kv.Store
	wake      chan struct{}
	waiting   atomic.Int64
	discarded atomic.Int64
	backlogs  atomic.Pointer[map[Queue]bool] // see findBacklogs

	mu   sync.Mutex
	last rows.VersionID // result of the last call of NextID
}

// New returns the outbox of a store.
func New(store kv.Store) *Outbox { return &Outbox{store: store, wake: make(chan struct{}, 1)} }

// Queue identifies the queue for one bucket and one receiver.
type Queue struct {
	Bucket   rows.BucketID
	Kind     Kind
	Receiver string
}

func (q Queue) prefix(family byte) []byte {
	return keys.AppendString(rows.BucketPrefix(family, q.Bucket), string(q.Kind)+q.Receiver)
}

// Enqueue adds an entry to a batch. Enqueue returns false if it has discarded the entry because the outbox is full,
// which happens only to notifications. After the commit, the caller must call Committed.
func (o *Outbox) Enqueue(batch *kv.Batch, q Queue, r *rows.Outbox) bool {
	if q.Kind == Notify && o.waiting.Load() >= maxEntries && opt.Value(o.backlogs.Load())[q] {
		o.discarded.Add(1)
		return false
	}
	id := o.NextID(rows.VersionID{})
	batch.Put(q.row(id), rows.Encode(r))
	return true
}

// NextID returns an ID that is greater than both after and every earlier result, even if the clock stands still or is
// set back. The IDs order the entries of a queue and the events of a key.
func (o *Outbox) NextID(after rows.VersionID) rows.VersionID {
	o.mu.Lock()
	defer o.mu.Unlock()
	if bytes.Compare(o.last[:], after[:]) > 0 {
		after = o.last
	}
	o.last = rows.NewVersionID(rows.OrderTime(kv.TimeOf(o.store)), after)
	return o.last
}

// Committed records that n entries were committed, and wakes the worker.
func (o *Outbox) Committed(n int) {
	if n == 0 {
		return
	}
	o.waiting.Add(int64(n))
	o.wakeWorker()
}

func (o *Outbox) wakeWorker() {
	select {
	case o.wake <- struct{}{}:
	default:
	}
}

// Waiting returns the approximate number of entries.
func (o *Outbox) Waiting() int64 { return max(o.waiting.Load(), 0) }

// Discarded returns how many notifications were discarded since the start because the outbox was full.
func (o *Outbox) Discarded() int64 { return o.discarded.Load() }

// allEntries selects the entries of all queues of a shard.
func allEntries() kv.ScanOptions {
	return kv.ScanOptions{Lower: []byte{rows.FamOutbox}, Upper: []byte{rows.FamOutbox + 1}}
}

// recount corrects the number of entries by counting them all.
func (o *Outbox) recount(ctx context.Context) error {
	before := o.waiting.Load()
	n, err := kv.CountRows(ctx, o.store, allEntries())
	if err == nil {
		// Add the difference, so that concurrent updates to the counter are kept.
		o.waiting.Add(n - before)
	}
	return err
}

// findBacklogs records the queues whose further notifications are to be discarded.
func (o *Outbox) findBacklogs(ctx context.Context) error {
	if o.waiting.Load() < maxEntries {
		o.backlogs.Store(nil)
		return nil
	}
	var queues []shardQueue
	err := o.eachQueue(ctx, kv.IndexShards(o.store), allEntries(), func(q shardQueue) {
		if q.Kind == Notify {
			queues = append(queues, q)
		}
	})
	found := map[Queue]bool{}
	for _, q := range queues {
		n := 0
		err = errors.Join(err, o.scan(ctx, q, rows.FamOutbox, maxBacklog, func(*Entry) bool {
			n++
			return n < maxBacklog
		}))
		if n >= maxBacklog {
			found[q.Queue] = true
		}
	}
	o.backlogs.Store(&found)
	return err
}
