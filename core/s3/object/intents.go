package object

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The kinds of intents. An intent is a row that marks a bucket creation or deletion as in progress, since both take
// several commits. After a crash the creation of a bucket is always undone. A deletion is completed if the bucket state
// is already deleted, else it is dropped.
const (
	intentCreate = 1
	intentDelete = 2
)

// resumeIntents completes or undoes the changes that a crash interrupted.
func (s *BucketService) resumeIntents(ctx context.Context) error {
	if kv.ShareOf(s.kv) != nil { // a compute-only node changes no buckets
		return nil
	}
	view, err := s.kv.View(ctx, kv.Control)
	if err != nil {
		return err
	}
	var names []string
	it := view.Scan(kv.ScanOptions{Lower: []byte(rows.CtlIntent), Upper: keys.PrefixEnd([]byte(rows.CtlIntent))})
	for ok := it.First(); ok; ok = it.Next() {
		names = append(names, string(it.Key()[len(rows.CtlIntent):]))
	}
	err = it.Close()
	cerr := view.Close()
	if err == nil {
		err = cerr
	}
	if err != nil {
		return err
	}
	// Resume them concurrently: in a cluster each one waits for two seconds, and a CloudFormation stack can leave many
	// behind.
	var resuming sync.WaitGroup
	failures := make([]error, len(names))
	for i, name := range names {
		resuming.Go(func() {
			if err := s.resumeIntent(ctx, name); err != nil {
				failures[i] = fmt.Errorf("bucket %s: %w", name, err)
			}
		})
	}
	resuming.Wait()
	return errors.Join(failures...)
}

// resumeIntent completes or undoes the interrupted creation or deletion of a bucket, if there is one. The caller must
// hold the lock of the name, unless the service is not open yet. Another node may still be at work, and gets a moment
// to finish.
func (s *BucketService) resumeIntent(ctx context.Context, name string) error {
	const pause, tries = 20 * time.Millisecond, 100
	for try := 0; ; try++ {
		v, err := s.kv.Get(ctx, kv.Control, rows.IntentKey(name))
		if errors.Is(err, kv.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		// Shared means that other nodes use the metadata store. A single node has nobody to wait for.
		if !s.leases.Shared() || try == tries {
			return s.resolveIntent(ctx, name, v)
		}
		time.Sleep(pause)
	}
}

// rewrite bumps a row's revision, so that commits conditioned on the old revision fail.
func (s *BucketService) rewrite(ctx context.Context, shard kv.Shard, row []byte, v kv.Value) (kv.Index, error) {
	var b kv.Batch
	b.IfRevision(row, v.Revision)
	b.Put(row, v.Data)
	res, err := s.kv.Commit(kv.WithReserve(ctx, kv.ReserveAll), shard, &b)
	return res.Index, err
}

// resolveIntent completes or undoes an intent, unless another request has taken it over. The request that wrote the
// intent may still be running on another node, or have a commit in flight whose outcome is unknown. So resolveIntent
// first rewrites the rows on which that request's deciding commit is conditioned.
func (s *BucketService) resolveIntent(ctx context.Context, name string, v kv.Value) error {
	var in rows.Intent
	err := rows.Decode(v.Data, &in)
	if err == nil {
		v.Revision, err = s.rewrite(ctx, kv.Control, rows.IntentKey(name), v)
	}
	if errors.Is(err, kv.ErrConditionFailed) {
		return nil
	} else if err != nil {
		return err
	}
	id := rows.BucketID(in.Bucket.ID)
	shard, row := s.shards.Bucket(id).Home(), rows.BucketStateKey(id)
	if in.Kind == intentCreate {
		var b kv.Batch
		b.Delete(row)
		if _, err := s.kv.Commit(ctx, shard, &b); err != nil {
			return err
		}
		return s.dropIntent(ctx, name, v.Revision)
	}
	for {
		state, err := s.kv.Get(ctx, shard, row)
		if err == nil {
			_, err = s.rewrite(ctx, shard, row, state)
		}
		switch {
		case err == nil: // the bucket state still exists, so the deletion is dropped
			return s.dropIntent(ctx, name, v.Revision)
		case errors.Is(err, kv.ErrNotFound):
			return s.finishDelete(ctx, name, v.Data)
		case !errors.Is(err, kv.ErrConditionFailed):
			return err
		}
	}
}

// checkIntent returns an error if another request has taken over an intent.
func (s *BucketService) checkIntent(ctx context.Context, name string, rev kv.Index) error {
	v, err := s.kv.Get(ctx, kv.Control, rows.IntentKey(name))
	if errors.Is(err, kv.ErrNotFound) || err == nil && v.Revision != rev {
		return operationAborted(name)
	}
	return err
}

func (s *BucketService) dropIntent(ctx context.Context, name string, rev kv.Index) error {
	var b kv.Batch
	b.IfRevision(rows.IntentKey(name), rev)
	b.Delete(rows.IntentKey(name))
	_, err := s.kv.Commit(ctx, kv.Control, &b)
	if errors.Is(err, kv.ErrConditionFailed) {
		return nil // another request has done it
	}
	return err
}

// finishDelete does the remaining steps of a deletion after the bucket state was deleted. data is its intent.
func (s *BucketService) finishDelete(ctx context.Context, name string, data []byte) error {
	var in rows.Intent
	if err := rows.Decode(data, &in); err != nil {
		return err
	}
	rec := &in.Bucket
	if err := s.purge(ctx, rows.BucketID(rec.ID)); err != nil {
		return err
	}
	var b kv.Batch
	b.IfValue(rows.IntentKey(name), data) // only once, and not for a later bucket of this name
	b.Delete(rows.IntentKey(name))
	b.Delete(rows.NameKey(name))
	b.Delete(rows.AccountKey(rec.Account, name))
	deleteConfigs(&b, name)
	b.Add(rows.AccountCountKey(rec.Account), -1)
	_, err := s.kv.Commit(ctx, kv.Control, &b)
	s.catalog.cache.drop(name)
	if errors.Is(err, kv.ErrConditionFailed) {
		return nil
	}
	return err
}

// purge deletes the remaining rows of a deleted bucket from its shards: uploads and counters. No rows can be added at
// the same time, because every write is conditioned on the bucket state.
func (s *BucketService) purge(ctx context.Context, id rows.BucketID) error {
	for _, shard := range s.shards.Bucket(id).All() {
		if err := s.purgeShard(ctx, shard, id); err != nil {
			return err
		}
	}
	return nil
}

func (s *BucketService) purgeShard(ctx context.Context, shard kv.Shard, id rows.BucketID) error {
	// Parts are always deleted page by page, because their blobs must be queued for garbage collection.
	paged := []byte{rows.FamPart}
	if kv.DatabaseOf(s.kv) != nil { // an external database deletes a range row by row, which blocks the shard's commits
		paged = append(paged, rows.FamUpload, rows.FamEpoch, rows.FamDone, rows.FamAlias)
	}
	for len(paged) > 0 {
		more, err := s.purgePage(ctx, shard, id, paged[0])
		if err != nil {
			return err
		}
		if !more {
			paged = paged[1:]
		}
	}
	var b kv.Batch
	for _, fam := range [...]byte{
		rows.FamUpload, rows.FamPart, rows.FamEpoch, rows.FamDone, rows.FamCounter, rows.FamAlias, rows.FamRecovery,
	} {
		p := rows.BucketPrefix(fam, id)
		b.DeleteRange(p, keys.PrefixEnd(p))
	}
	_, err := s.kv.Commit(ctx, shard, &b)
	return err
}

// purgePage deletes up to 1,000 of a bucket's rows in one key family, and enqueues the blobs of parts for garbage
// collection.
func (s *BucketService) purgePage(
	ctx context.Context, shard kv.Shard, id rows.BucketID, family byte,
) (more bool, err error) {
	const perCommit = 1000
	var b kv.Batch
	var refs []blobref.Ref
	err = kv.Read(ctx, s.kv, shard, func(view kv.View) (err error) {
		it := view.Scan(rows.Span(family, id, nil))
		for ok := it.First(); ok && len(b.Ops) < perCommit && err == nil; ok = it.Next() {
			if family == rows.FamPart {
				var p rows.UploadedPart
				err = p.Decode(it.Value())
				refs = append(refs, p.Pieces...)
			}
			b.Delete(bytes.Clone(it.Key()))
		}
		return errors.Join(err, it.Close())
	})
	if err != nil || len(b.Ops) == 0 {
		return false, err
	}
	enqueueGC(&b, s.kv, s.grace, refs)
	_, err = s.kv.Commit(ctx, shard, &b)
	return true, err
}
