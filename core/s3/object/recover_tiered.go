package object

import (
	"cmp"
	"context"
	"log/slog"
	"sync/atomic"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// RecallSaved gives the tiered versions of a restored metadata store local data from the backup, so that the server
// does not depend on its remote tiers. No server may be running on store. It returns the number of versions that stay
// in their tiers, because the backup lacks their data.
func RecallSaved(ctx context.Context, store kv.Store, pool *blobpool.Pool, saved SavedBlobs) (left int64, _ error) {
	shards, err := loadShardMap(ctx, store, store.Shards())
	if err != nil {
		return 0, err
	}
	r := &savedRecall{
		index: &index{kv: store}, shards: shards, saved: saved,
		bodies: &dataStore{blobs: pool, log: slog.New(slog.DiscardHandler)},
		tiers:  cold.New(cold.Config{Store: store, Shards: shards}),
	}
	for _, shard := range kv.IndexShards(store) {
		err := kv.Read(ctx, store, shard, func(view kv.View) error {
			return collector.TieredReferences(ctx, view, func(ref collector.Reference) error { return r.add(ctx, ref) })
		})
		if err != nil {
			return 0, err
		}
	}
	err = r.flush(ctx)
	return r.left.Load(), err
}

// savedRecall is the state of RecallSaved.
type savedRecall struct {
	index  *index
	shards *rows.ShardMap
	bodies *dataStore
	tiers  *cold.Service
	saved  SavedBlobs

	batch []collector.Item
	refs  []blobref.Ref // blobs that batch refers to
	left  atomic.Int64
}

func (r *savedRecall) add(ctx context.Context, ref collector.Reference) error {
	// The blobs of a version are visited sequentially, and must be in one batch.
	if len(r.batch) == 0 || r.batch[len(r.batch)-1] != ref.Item {
		if len(r.refs) >= recoverBatch {
			if err := r.flush(ctx); err != nil {
				return err
			}
		}
		r.batch = append(r.batch, ref.Item)
	}
	r.refs = append(r.refs, ref.Ref)
	return nil
}

func (r *savedRecall) flush(ctx context.Context) error {
	if err := r.saved.Select(ctx, r.refs); err != nil {
		return err
	}
	all, ctx := errgroup.WithContext(ctx)
	all.SetLimit(recoverWorkers)
	for _, item := range r.batch {
		all.Go(func() error { return r.recall(ctx, item) })
	}
	r.batch, r.refs = nil, nil
	return all.Wait()
}

// recall is like bodyMove.recall. It also writes new blobs: the old ones may be queued for garbage collection, or be
// listed by a copy of the object.
func (r *savedRecall) recall(ctx context.Context, item collector.Item) error {
	b := &bucket{Bucket: Bucket{ID: item.BucketID}, shards: r.shards.Bucket(item.BucketID)}
	row := rows.ObjectKey(b.ID, item.Key)
	rec, _, _, err := r.index.readVersion(ctx, b, item.Key, row)
	if err == nil && (rec == nil || rec.ID != item.ID) {
		row = rows.VersionKey(b.ID, item.Key, item.ID)
		rec, _, _, err = r.index.readVersion(ctx, b, item.Key, row)
	}
	if rec == nil {
		return cmp.Or(err, errMoved)
	}
	parts, err := r.index.storedParts(ctx, b, item.Key, rec)
	if err != nil {
		return err
	}
	c := blobCopier{bodies: r.bodies, read: savedReader(r.saved), samePartitions: true}
	owner := rows.BackRef{Bucket: b.ID, Key: rec.OriginalKey(item.Key), WriteID: rec.ID, Upload: rec.Upload}
	if err := c.copyParts(ctx, parts, owner); errs.KindOf(err) == errs.Corrupt {
		r.left.Add(1)
		r.bodies.dropBlobs(ctx, c.written)
		return nil
	} else if err != nil {
		return err
	}
	tx := &keyTx{b: b, key: item.Key}
	r.tiers.Release(&tx.batch, rec.Cold, rec.ID)
	rec.Cold = rows.VersionID{}
	tx.putParts(rec, parts)
	tx.batch.Put(row, rec.Encode())
	// The server moves the version to its tier again, once the operator has confirmed it as the original.
	if err := r.tiers.Enqueue(ctx, &tx.batch, b.ID, item.Key); err != nil {
		return err
	}
	_, err = r.index.kv.Commit(ctx, b.shards.Of(item.Key), &tx.batch)
	return err
}
