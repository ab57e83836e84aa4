package object

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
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

// toUpload returns the upload in the form that callers see. It has a checksum algorithm only if the client asked for
// one.
func (s *UploadService) toUpload(ctx context.Context, b *bucket, key string, u *upload) Upload {
	out := Upload{
		Bucket:       b.Name,
		Key:          key,
		UploadID:     u.id.String(),
		Initiated:    u.id.Time().UTC().Truncate(time.Millisecond),
		Owner:        s.access.ownerOf(ctx, b, u.Owner),
		Initiator:    Owner{AccountID: u.Initiator, CanonicalID: u.InitiatorID, DisplayName: u.InitiatorName},
		StorageClass: storageclass.Name(u.Class),
	}
	out.Aborts = b.settings.lifecycle.Aborts(bucketconfig.CalendarDay, key, u.id.Time())
	if u.Requested {
		out.ChecksumAlgorithm, out.ChecksumType = u.algorithm(), u.typ()
	}
	return out
}

// partsEnd returns a key that sorts after all parts of an upload.
func partsEnd(b rows.BucketID, key string, id rows.VersionID) []byte {
	// Three 0xFF bytes sort after any part number.
	return append(rows.KeyWithID(rows.FamPart, b, key, id), 0xFF, 0xFF, 0xFF)
}
