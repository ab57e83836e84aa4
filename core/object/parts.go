package object

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/checksum"
	"github.com/aureole-cloud/aureole/core/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/core/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func toPart(p *rows.UploadedPart) Part {
	return Part{
		Number:       p.Number,
		Size:         p.Size,
		ETag:         (&rows.Version{MD5: p.MD5}).ETag(),
		LastModified: time.UnixMilli(p.Modified).UTC(),
		Checksums:    toChecksums(p.Sums, 0),
	}
}

// upload is a multipart upload that is not completed.
type upload struct {
	rows.Upload
	id       rows.VersionID
	revision kv.Index
}

func (u *upload) algorithm() checksum.Algorithm { return checksum.Algorithm(u.Algorithm) }

func (u *upload) typ() checksum.Type { return checksum.Type(u.Type) }

// toUpload returns the upload in the form that callers see. It has a checksum algorithm only if the client asked for one.
func (s *Service) toUpload(ctx context.Context, b *bucket, key string, u *upload) Upload {
	out := Upload{
		Bucket:       b.Name,
		Key:          key,
		UploadID:     u.id.String(),
		Initiated:    u.id.Time().UTC().Truncate(time.Millisecond),
		Owner:        s.ownerOf(ctx, b, u.Owner),
		Initiator:    Owner{AccountID: u.Initiator, CanonicalID: u.InitiatorID, DisplayName: u.InitiatorName},
		StorageClass: storageclass.Name(u.Class),
	}
	out.Aborts = b.settings.lifecycle.Aborts(bucketconfig.CalendarDay, key, u.id.Time())
	if u.Requested {
		out.ChecksumAlgorithm, out.ChecksumType = u.algorithm(), u.typ()
	}
	return out
}

// findUpload returns an upload that is not completed.
func (s *Service) findUpload(ctx context.Context, b *bucket, key, uploadID string) (*upload, error) {
	id, ok := rows.ParseVersionID(uploadID)
	if !ok {
		return nil, noSuchUpload(key, uploadID)
	}
	v, err := s.kv.Get(ctx, b.shards.Of(key), rows.UploadKey(b.ID, key, id))
	if errors.Is(err, kv.ErrNotFound) {
		if err := s.checkBucketExists(ctx, b); err != nil {
			return nil, err
		}
		return nil, noSuchUpload(key, uploadID)
	} else if err != nil {
		return nil, err
	}
	u := &upload{id: id, revision: v.Revision}
	return u, rows.Decode(v.Data, &u.Upload)
}

// uploadParts returns at most max parts of an upload, sorted by number and beginning at first. It also returns the revision
// of the upload's epoch, the row that every new part changes. The revision is zero if there never was a part.
func (s *Service) uploadParts(ctx context.Context, b *bucket, key string, id rows.VersionID, first, max int) ([]rows.UploadedPart, kv.Index, error) {
	view, err := s.kv.View(ctx, b.shards.Of(key))
	if err != nil {
		return nil, 0, err
	}
	defer view.Close()
	epoch, err := view.Get(rows.EpochKey(b.ID, key, id))
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		return nil, 0, err
	}
	var parts []rows.UploadedPart
	it := view.Scan(kv.ScanOptions{Lower: rows.PartKey(b.ID, key, id, first), Upper: partsEnd(b.ID, key, id)})
	err = nil
	for ok := it.First(); ok && len(parts) < max && err == nil; ok = it.Next() {
		var p rows.UploadedPart
		if err = p.Decode(it.Value()); err == nil {
			parts = append(parts, p)
		}
	}
	if cerr := it.Close(); err == nil {
		err = cerr
	}
	return parts, epoch.Revision, err
}

// partsEnd returns a key that sorts after all parts of an upload.
func partsEnd(b rows.BucketID, key string, id rows.VersionID) []byte {
	return append(rows.KeyWithID(rows.FamPart, b, key, id), 0xFF, 0xFF, 0xFF)
}

// commitIn calls build and commits its batch to a shard of b, on the condition that the bucket state has not changed. After a
// conflict commitIn tries again with the current state, so build may run several times.
func (s *Service) commitIn(ctx context.Context, b *bucket, shard kv.Shard, build func(b *bucket, batch *kv.Batch) error) error {
	for conflicts := 0; ; conflicts++ {
		var batch kv.Batch
		if err := build(b, &batch); err != nil {
			return err
		}
		batch.IfRevision(b.stateRow, b.revision)
		_, err := s.kv.Commit(ctx, shard, &batch)
		if !errors.Is(err, kv.ErrConditionFailed) || conflicts >= maxConflicts {
			return err
		}
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if b, err = s.refresh(ctx, b); err != nil {
			return err
		}
	}
}
