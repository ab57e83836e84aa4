package object

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// This file has the methods of replication.Objects on which the recovery point depends.

func queueOf(b rows.BucketID, destination string) outbox.Queue {
	return outbox.Queue{Bucket: b, Kind: outbox.Replicate, Receiver: destination}
}

func (s *replicaStore) home(b *replication.Bucket) kv.Shard {
	return s.catalog.shards.Bucket(b.ID).Home()
}

// EachBucket implements replication.Objects.
func (s *replicaStore) EachBucket(ctx context.Context, account string, visit func(*replication.Bucket) error) error {
	names, err := s.catalog.bucketNames(ctx, rows.AccountPrefix(account))
	for i := 0; i < len(names) && err == nil; i++ {
		var b *replication.Bucket
		if b, err = s.Bucket(ctx, names[i]); errs.KindOf(err) == errs.NotFound {
			err = nil
		} else if err == nil {
			err = visit(b)
		}
	}
	return err
}

// Paused implements replication.Objects.
func (s *replicaStore) Paused(ctx context.Context, b *replication.Bucket) bool {
	return incarnation.Paused(s.kv) != nil || s.catalog.paused(ctx, queueOf(b.ID, ""))
}

// FirstFailure implements replication.Objects.
func (s *replicaStore) FirstFailure(
	ctx context.Context, b *replication.Bucket, destination string,
) (first time.Time, _ error) {
	q := queueOf(b.ID, destination)
	err := s.writer.outbox.Each(ctx, s.home(b), q, rows.FamFailure, func(e *outbox.Entry) error {
		if replication.AddsVersion(&e.Outbox) && (first.IsZero() || e.Position().Before(first)) {
			first = e.Position()
		}
		return nil
	})
	return first, err
}

// Watermark implements replication.Objects.
func (s *replicaStore) Watermark(
	ctx context.Context, b *replication.Bucket, destination string,
) (delivered time.Time, unqueued int64, _ error) {
	// The order matters. A write that was acknowledged before now is in the reads, and an entry that leaves its queue
	// meanwhile has been delivered or is among the failures.
	now, q := kv.TimeOf(s.kv), queueOf(b.ID, destination)
	limits := []time.Time{now.Earliest}
	for _, kind := range [...]outbox.Kind{outbox.Replicate, outbox.Ordered} {
		head, err := s.writer.outbox.Head(ctx, s.home(b), q.As(kind), 1)
		if err != nil {
			return delivered, 0, err
		}
		if len(head) > 0 {
			limits = append(limits, head[0].Position())
		}
	}
	if end, err := s.writer.outbox.End(ctx, s.home(b), q); err != nil {
		return delivered, 0, err
	} else if len(limits) > 1 && end.After(now.Latest.Add(time.Minute)) {
		limits = append(limits, time.Time{}) // a wrong clock has dated an entry, so its age is unknown
	}
	if failed, err := s.FirstFailure(ctx, b, destination); err != nil {
		return delivered, 0, err
	} else if !failed.IsZero() {
		limits = append(limits, failed)
	}
	counter, err := s.kv.Get(ctx, s.home(b), rows.CounterKey(b.ID, rows.CntUnqueued))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return delivered, 0, err
	}
	unqueued, _ = kv.DecodeCounter(counter.Data) // 0 without the row
	return slices.MinFunc(limits, time.Time.Compare), unqueued, nil
}

// commitToHome commits small bookkeeping rows, also on a full disk: deletions must continue to replicate.
func (s *replicaStore) commitToHome(ctx context.Context, in *replication.Bucket, build func(*bucket, *kv.Batch)) error {
	b, err := s.catalog.sameBucket(ctx, in.Name, in.ID)
	if err != nil {
		return err
	}
	ctx = kv.WithReserve(ctx, kv.ReserveAll)
	return s.catalog.commitToBucket(ctx, b, b.shards.Home(), func(b *bucket, batch *kv.Batch) error {
		build(b, batch)
		return nil
	})
}

// RequestComparison implements replication.Objects.
func (s *replicaStore) RequestComparison(ctx context.Context, b *replication.Bucket) error {
	return s.commitToHome(ctx, b, func(b *bucket, batch *kv.Batch) { batch.Add(b.counter(rows.CntUnqueued), 1) })
}

// FenceWrites implements replication.Objects. Every write is conditioned on the revision of the bucket state.
func (s *replicaStore) FenceWrites(ctx context.Context, b *replication.Bucket) error {
	defer s.catalog.cache.drop(b.Name)
	return s.commitToHome(ctx, b, func(b *bucket, batch *kv.Batch) {
		batch.Put(b.stateRow, rows.Encode(b.stateRecord()))
	})
}

func noteKey(b rows.BucketID, name string) []byte {
	return append(rows.BucketPrefix(rows.FamRecovery, b), name...)
}

// Notes implements replication.Objects.
func (s *replicaStore) Notes(ctx context.Context, b *replication.Bucket, prefix string) (map[string][]byte, error) {
	notes, lower := map[string][]byte{}, noteKey(b.ID, prefix)
	return notes, kv.Read(ctx, s.kv, s.home(b), func(view kv.View) error {
		it := view.Scan(kv.ScanOptions{Lower: lower, Upper: keys.PrefixEnd(lower)})
		for ok := it.First(); ok; ok = it.Next() {
			notes[prefix+string(it.Key()[len(lower):])] = bytes.Clone(it.Value())
		}
		return it.Close()
	})
}

// PutNote implements replication.Objects.
func (s *replicaStore) PutNote(ctx context.Context, b *replication.Bucket, name string, note any) error {
	data, err := json.Marshal(note)
	if err != nil {
		return err
	}
	return s.commitToHome(ctx, b, func(b *bucket, batch *kv.Batch) { batch.Put(noteKey(b.ID, name), data) })
}

// isQueued reports whether an entry with r's data waits. It looks only where such an entry normally is, and may miss
// one; a duplicate costs only bandwidth.
func (tx *keyTx) isQueued(r *record, destination string) (bool, error) {
	if r.Detail.ReplicationLeft == 0 {
		return false, nil
	}
	q := queueOf(tx.b.ID, destination)
	if r.Detail.Ordered {
		q.Kind = outbox.Ordered
	}
	for _, position := range [...]time.Time{r.ID.Time(), time.UnixMilli(r.Modified)} {
		near, err := tx.writer.outbox.Peek(tx.ctx, tx.shard(), q, position, 64)
		if err != nil || slices.ContainsFunc(near, func(e outbox.Entry) bool {
			return bytes.Equal(e.ID, r.ID[:]) && replication.AddsVersion(&e.Outbox)
		}) {
			return err == nil, err
		}
	}
	return false, nil
}

// WaitingMarkers calls found for each delete marker of an account that has yet to reach the paired region. With
// discard, those markers remain in this region and are not replicated.
func (s *ReplicationService) WaitingMarkers(
	ctx context.Context, account string, discard bool, found func(bucket, key string),
) error {
	return s.store.EachBucket(ctx, account, func(b *replication.Bucket) (err error) {
		visit := func(e *outbox.Entry) error {
			if e.Size > 0 || !replication.AddsVersion(&e.Outbox) {
				return nil
			}
			v, err := s.store.Find(ctx, b, e.Key, rows.VersionID(e.ID))
			if errs.KindOf(err) == errs.NotFound || err == nil && !v.Marker {
				return nil
			} else if err != nil {
				return err
			}
			found(b.Name, e.Key)
			if discard {
				return s.store.discard(ctx, b, e)
			}
			return nil
		}
		each, shard := s.store.writer.outbox.Each, s.store.home(b)
		for _, destination := range b.PeerDestinations() {
			q := queueOf(b.ID, destination)
			err = errors.Join(err, each(ctx, shard, q.As(outbox.Ordered), rows.FamOutbox, visit),
				each(ctx, shard, q, rows.FamOutbox, visit), each(ctx, shard, q, rows.FamFailure, visit))
		}
		return err
	})
}

// discard removes a waiting or failed entry. Its version then counts as never queued.
func (s *replicaStore) discard(ctx context.Context, b *replication.Bucket, e *outbox.Entry) error {
	waits := e.Row[0] == rows.FamOutbox
	err := s.changeVersion(ctx, b, e.Key, rows.VersionID(e.ID), func(tx *keyTx, r *record) error {
		tx.forgetRefusals(r, e.Receiver)
		if waits {
			tx.batch.Delete(e.Row)
			tx.enqueued--
			endReplication(&r.Detail, false)
		}
		if !r.isReplica() {
			r.Detail.Replication = uint8(ReplicationNone)
		}
		return nil
	})
	if errors.Is(err, outbox.ErrDrop) {
		return nil
	}
	return err
}
