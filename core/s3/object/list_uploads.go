package object

import (
	"bytes"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ListUploads returns a page of the uploads of a bucket that are not completed, sorted by key and then by time of
// creation.
func (s *UploadService) ListUploads(
	ctx context.Context, who iam.Principal, in *ListUploadsInput,
) (*ListUploadsPage, error) {
	page, err := s.listUploads(ctx, &who, in)
	if err != nil {
		return nil, failed("object.ListUploads", in.Bucket, err)
	}
	return page, nil
}

func (s *UploadService) listUploads(
	ctx context.Context, who *iam.Principal, in *ListUploadsInput,
) (*ListUploadsPage, error) {
	b, err := s.access.authorizeBucket(ctx, who, actListUploads, in.Bucket, "")
	if err != nil {
		return nil, err
	}
	if in.Max < 0 {
		return nil, invalidArgument("Argument max-uploads must be an integer between 0 and 2147483647")
	}
	page := &ListUploadsPage{}
	max := min(in.Max, MaxListKeys)
	err = s.catalog.read(ctx, b, func(view kv.View) error {
		lower := uploadsFrom(b.ID, in)
		if max == 0 || lower == nil {
			return nil
		}
		prefix := keys.AppendStringPrefix(rows.BucketPrefix(rows.FamUpload, b.ID), in.Prefix)
		if bytes.Compare(lower, prefix) < 0 {
			lower = prefix
		}
		it := view.Scan(kv.ScanOptions{Lower: lower, Upper: keys.PrefixEnd(prefix)})
		return errors.Join(s.scanUploads(ctx, it, b, in, max, page), it.Close())
	})
	if err != nil {
		return nil, err
	}
	return page, nil
}

// uploadsFrom returns the row where a page begins: after the upload of the markers, or after all uploads of the
// marker's key or common prefix. It returns nil if no uploads can follow.
func uploadsFrom(b rows.BucketID, in *ListUploadsInput) []byte {
	if in.KeyMarker == "" {
		return rows.BucketPrefix(rows.FamUpload, b)
	}
	if bytes.HasPrefix([]byte(in.KeyMarker), []byte(in.Prefix)) {
		// rollUp returns the common prefix that the key belongs to, or nil.
		if cp := rollUp([]byte(in.KeyMarker), []byte(in.Prefix), []byte(in.Delimiter)); cp != nil {
			return keys.PrefixEnd(keys.AppendStringPrefix(rows.BucketPrefix(rows.FamUpload, b), string(cp)))
		}
	}
	if id, ok := rows.ParseVersionID(in.UploadIDMarker); ok {
		return keys.Next(rows.UploadKey(b, in.KeyMarker, id))
	}
	return rows.KeyEnd(rows.FamUpload, b, in.KeyMarker)
}

func (s *UploadService) scanUploads(
	ctx context.Context, it kv.Iterator, b *bucket, in *ListUploadsInput, max int, page *ListUploadsPage,
) error {
	prefix, delimiter := []byte(in.Prefix), []byte(in.Delimiter)
	var skip skipper
	for ok := it.First(); ok; {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		if len(page.Uploads)+len(page.CommonPrefixes) == max {
			page.Truncated = true
			return nil
		}
		_, key, id, _, err := rows.DecodeKeyed(it.Key())
		if err != nil {
			return err
		}
		if cp := rollUp([]byte(key), prefix, delimiter); cp != nil {
			page.CommonPrefixes = append(page.CommonPrefixes, string(cp))
			page.NextKeyMarker, page.NextUploadIDMarker = string(cp), ""
			ok = skip.past(it, keys.AppendStringPrefix(rows.BucketPrefix(rows.FamUpload, b.ID), string(cp)))
			continue
		}
		u := upload{id: id}
		if err := rows.Decode(it.Value(), &u.Upload); err != nil {
			return err
		}
		page.Uploads = append(page.Uploads, s.toUpload(ctx, b, key, &u))
		page.NextKeyMarker, page.NextUploadIDMarker = key, id.String()
		ok = it.Next()
	}
	return nil
}
