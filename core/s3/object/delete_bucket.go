package object

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// DeleteBucket deletes an empty bucket and aborts its multipart uploads.
func (s *BucketService) DeleteBucket(ctx context.Context, who iam.Principal, name string) error {
	return failed("object.DeleteBucket", name, s.deleteBucket(ctx, &who, name))
}

func (s *BucketService) deleteBucket(ctx context.Context, who *iam.Principal, name string) error {
	if _, err := s.access.authorizeBucket(ctx, who, actDeleteBucket, name, ""); err != nil {
		return err
	}
	mu := s.nameLocks.of(0, name)
	mu.Lock()
	defer mu.Unlock()
	if err := s.resumeIntent(ctx, name); err != nil {
		return err
	}
	// Authorize again on fresh state: the bucket may have been replaced before the lock was taken.
	s.catalog.cache.drop(name)
	b, err := s.access.authorizeBucket(ctx, who, actDeleteBucket, name, "")
	if err != nil {
		return err
	}
	return s.deleteIfEmpty(ctx, b)
}

// deleteIfEmpty deletes a bucket without authorizing. The caller must hold the lock for the bucket name, and must have
// called resumeIntent.
func (s *BucketService) deleteIfEmpty(ctx context.Context, b *bucket) error {
	name := b.Name
	if err := s.checkEmpty(ctx, b); err != nil {
		return err
	}
	intent, err := s.writeDeleteIntent(ctx, name, b.ID)
	if err != nil {
		return err
	}
	// From here on the deletion must be completed, even if the request is canceled.
	ctx = context.WithoutCancel(ctx)
	if err := s.removeBucketState(ctx, b, intent.Revision); err != nil {
		if rerr := s.resolveIntent(ctx, name, intent); rerr != nil {
			s.log.Warn("cannot roll back the deletion of a bucket", "bucket", name, "err", rerr)
		}
		return err
	}
	s.catalog.cache.drop(name)
	return s.finishDelete(ctx, name, intent.Data)
}

// checkEmpty returns an error if the bucket has versions or delete markers.
func (s *BucketService) checkEmpty(ctx context.Context, b *bucket) error {
	return b.shards.Read(ctx, s.kv, func(view kv.View) error { return checkEmptyIn(view, b) })
}

func checkEmptyIn(view kv.View, b *bucket) error {
	for _, fam := range [...]byte{rows.FamObject, rows.FamMarker, rows.FamVersion} {
		it := view.Scan(rows.Span(fam, b.ID, nil))
		some := it.First()
		if err := it.Close(); err != nil {
			return err
		}
		if some {
			why := "The bucket you tried to delete is not empty"
			if b.Versioning != VersioningOff {
				why += ". You must delete all versions in the bucket."
			}
			return errs.New(errs.Conflict, BucketNotEmpty, "%s", why).On(b.Name)
		}
	}
	return nil
}

// writeDeleteIntent stores an intent record, which lets resumeIntent complete or undo the deletion after a crash. It
// returns the stored row.
func (s *BucketService) writeDeleteIntent(ctx context.Context, name string, id rows.BucketID) (kv.Value, error) {
	v, err := s.kv.Get(ctx, kv.Control, rows.NameKey(name))
	if errors.Is(err, kv.ErrNotFound) {
		return v, noSuchBucket(name)
	} else if err != nil {
		return v, err
	}
	in := rows.Intent{Kind: intentDelete, Started: time.Now().UnixMilli()}
	if err := rows.Decode(v.Data, &in.Bucket); err != nil {
		return v, err
	}
	if rows.BucketID(in.Bucket.ID) != id { // another node has deleted the bucket and created a new one
		return v, operationAborted(name)
	}
	data := rows.Encode(&in)
	var b kv.Batch
	b.IfValue(rows.NameKey(name), v.Data)
	b.IfAbsent(rows.IntentKey(name))
	b.Put(rows.IntentKey(name), data)
	// Deletion may use reserved space, so that it works when the metadata store is full.
	res, err := s.kv.Commit(kv.WithReserve(ctx, kv.ReserveAll), kv.Control, &b)
	if errors.Is(err, kv.ErrConditionFailed) {
		err = s.intentConflict(ctx, name)
		if errors.Is(err, errTaken) {
			err = operationAborted(name)
		}
	}
	return kv.Value{Data: data, Revision: res.Index}, err
}

// removeBucketState deletes the bucket state. This commit decides the deletion: after it no write to the bucket can
// succeed. It is conditioned on the number of versions being zero. Every write changes that counter in its own commit,
// so the bucket is really empty.
func (s *BucketService) removeBucketState(ctx context.Context, b *bucket, intent kv.Index) error {
	for {
		// Read the state before checking the intent, because resolveIntent rewrites them in the opposite order.
		state, err := s.kv.Get(ctx, b.shards.Home(), b.stateRow)
		if err == nil || errors.Is(err, kv.ErrNotFound) {
			err = s.checkIntent(ctx, b.Name, intent)
		}
		if err != nil {
			return err
		}
		var batch kv.Batch
		batch.IfRevision(b.stateRow, state.Revision)
		batch.IfCounterAtMost(rows.CounterKey(b.ID, rows.CntVersions), 0)
		batch.Delete(b.stateRow)
		// Stop billing the parts of incomplete uploads in the same commit.
		parts, err := s.kv.Get(ctx, b.shards.Home(), b.counter(rows.CntUploadBytes))
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		aborted, _ := kv.DecodeCounter(parts.Data) // 0 without the row
		batch.IfRevision(b.counter(rows.CntUploadBytes), parts.Revision)
		b.addPartBytes(&batch, kv.TimeOf(s.kv), -aborted)
		_, err = s.kv.Commit(ctx, b.shards.Home(), &batch)
		if !errors.Is(err, kv.ErrConditionFailed) {
			return err
		}
		if err := s.catalog.checkBucketExists(ctx, b); err != nil {
			return err
		}
		if err := s.checkEmpty(ctx, b); err != nil {
			return err
		}
		// The bucket was not empty for a moment, so look again. If the counter still differs from the rows, an
		// invariant is broken.
		v, err := s.kv.Get(ctx, b.shards.Home(), rows.CounterKey(b.ID, rows.CntVersions))
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		if n, _ := kv.DecodeCounter(v.Data); n > 0 {
			if err := s.checkEmpty(ctx, b); err != nil {
				return err
			}
			return operationAborted(b.Name)
		}
	}
}
