package outbox

import (
	"bytes"
	"context"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// FailureKey returns the key of the row that keeps an entry which the receiver has refused. A version has at most one
// such row in each queue.
func (q Queue) FailureKey(key string, id rows.VersionID) []byte {
	return keys.AppendBytesFixed(keys.AppendString(q.prefix(rows.FamFailure), key), id[:])
}

// Survey describes a scan of the pending and failed entries in the replication queues of some shards.
type Survey struct {
	Shards  []kv.Shard
	Bucket  *rows.BucketID // nil for all buckets
	Visitor Visitor
}

// Visitor returns the function that gets the waiting or the failed entries of a queue, or nil to skip the queue. That
// function runs under the rules of kv.Read, and returns false to stop.
type Visitor func(q Queue, failed bool) (func(*Entry) bool, error)

// Survey passes the entries that s selects to s.Visitor.
func (o *Outbox) Survey(ctx context.Context, s Survey) error {
	for _, family := range [...]byte{rows.FamOutbox, rows.FamFailure} {
		bounds := kv.ScanOptions{Lower: []byte{family}, Upper: []byte{family + 1}}
		if s.Bucket != nil {
			bounds = rows.Span(family, *s.Bucket, nil)
		}
		var queues []shardQueue
		if err := o.eachQueue(ctx, s.Shards, bounds, func(q shardQueue) {
			if q.Kind != Notify {
				queues = append(queues, q)
			}
		}); err != nil {
			return err
		}
		for _, q := range queues {
			visit, err := s.Visitor(q.Queue, family == rows.FamFailure)
			if visit != nil {
				err = o.scan(ctx, q, family, 0, visit)
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// eachQueue calls fn for every queue that has rows within the bounds. A shard that fails does not hide the others.
func (o *Outbox) eachQueue(ctx context.Context, shards []kv.Shard, bounds kv.ScanOptions, fn func(shardQueue)) error {
	shards, err := kv.Occupied(ctx, o.store, shards, bounds)
	for _, shard := range shards {
		err = errors.Join(err, kv.Read(ctx, o.store, shard, func(view kv.View) error {
			it := view.Scan(bounds)
			for ok := it.First(); ok; {
				d := keys.Decode(it.Key())
				family, bucket, name := d.Byte(), rows.BucketID(d.Uint64()), d.String()
				if d.Err() != nil || name == "" {
					return errors.Join(fmt.Errorf("%w: key %x in the outbox", rows.ErrMalformed, it.Key()), it.Close())
				}
				q := Queue{Bucket: bucket, Kind: Kind(name[:1]), Receiver: name[1:]}
				fn(shardQueue{q, shard})
				ok = it.SeekGE(keys.PrefixEnd(q.prefix(family)))
			}
			return it.Close()
		}))
	}
	return err
}

// scan passes the entries of a queue to visit, in order, until visit returns false. See kv.ScanOptions for expect.
func (o *Outbox) scan(ctx context.Context, q shardQueue, family byte, expect int, visit func(*Entry) bool) error {
	prefix := q.prefix(family)
	return o.scanRange(ctx, q, kv.ScanOptions{Lower: prefix, Upper: keys.PrefixEnd(prefix), Expect: expect}, visit)
}

func (o *Outbox) scanRange(ctx context.Context, q shardQueue, bounds kv.ScanOptions, visit func(*Entry) bool) error {
	return kv.Read(ctx, o.store, q.shard, func(view kv.View) (err error) {
		it := view.Scan(bounds)
		var e Entry
		for ok := it.First(); ok; ok = it.Next() {
			e = Entry{Queue: q.Queue, Row: bytes.Clone(it.Key())}
			if err = rows.Decode(bytes.Clone(it.Value()), &e.Outbox); err != nil || !visit(&e) {
				break
			}
		}
		return errors.Join(err, it.Close())
	})
}
