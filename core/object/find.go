package object

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/core/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// found is the version that a read, or a change by version ID, applies to.
type found struct {
	*record
	latest bool
}

// find returns the version of a key with a version ID, as clients send it; "" is the current version. It also returns delete
// markers.
func (s *Service) find(ctx context.Context, b *bucket, key, version string) (found, error) {
	var want rows.VersionID
	if version != "" && version != rows.NullVersion {
		var ok bool
		if want, ok = rows.ParseVersionID(version); !ok {
			return found{}, badVersionID(version)
		}
	}
	row := rows.ObjectKey(b.ID, key)
	for last := kv.Index(0); ; {
		v, err := s.kv.Get(ctx, b.shards.Of(key), row)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return found{}, err
		}
		cur := s.newRecord()
		if err == nil {
			if err := cur.Decode(v.Data); err != nil {
				return found{}, err
			}
			switch {
			case version == "", version == rows.NullVersion && cur.Is(rows.FlagNull), cur.ID == want:
				return found{cur, true}, nil
			}
		}
		if version != "" {
			id := want
			if version == rows.NullVersion {
				id = cur.NullBelow
			}
			if !id.IsZero() {
				r, _, _, err := s.readVersion(ctx, b, key, rows.VersionKey(b.ID, key, id))
				if err != nil {
					return found{}, err
				}
				if r != nil {
					return found{r, false}, nil
				}
			}
		}
		// A version may have become noncurrent, or current again, between the two reads. So it is absent only if the row has
		// not changed.
		if version == "" || v.Revision == last {
			return found{}, s.absent(ctx, b, key, version)
		}
		last = v.Revision
	}
}

// newRecord returns an empty record. It reuses the memory of released ones.
func (s *Service) newRecord() *record {
	if r, ok := s.records.Get().(*record); ok {
		return r
	}
	return new(record)
}

// release makes the record of a version available for reuse. The caller must not use f or anything it refers to after that.
func (s *Service) release(f found) {
	*f.record = record{}
	s.records.Put(f.record)
}

// absent returns the error for a version that was not found.
func (s *Service) absent(ctx context.Context, b *bucket, key, version string) error {
	if err := s.checkBucketExists(ctx, b); err != nil {
		return err
	}
	if version == "" {
		return noSuchKey(key)
	}
	return noSuchVersion(key, version)
}

// findObject is like find, but treats a delete marker as a missing object.
func (s *Service) findObject(ctx context.Context, b *bucket, key, version string) (found, error) {
	f, err := s.find(ctx, b, key, version)
	if err != nil || !f.Is(rows.FlagMarker) {
		return f, err
	}
	var e *errs.E
	if version == "" {
		e = errs.New(errs.NotFound, MarkerNotFound, "The specified key does not exist.").On(key)
	} else {
		e = errs.New(errs.Invalid, MethodNotAllowed, "The specified method is not allowed against this resource.").On(key)
		e.Detail = map[string]string{"Allow": "DELETE", "LastModified": f.ModifiedTime().Format(httpTime)}
	}
	if e.Detail == nil {
		e.Detail = map[string]string{}
	}
	e.Detail["VersionId"] = f.versionID(b.Versioning)
	return found{}, e
}

// httpTime is the format of times in the Detail of errors that front ends copy into headers.
const httpTime = "Mon, 02 Jan 2006 15:04:05 GMT"

func badVersionID(version string) error {
	e := errs.New(errs.Invalid, InvalidArgument, "Invalid version id specified")
	e.Detail = map[string]string{"ArgumentName": "versionId", "ArgumentValue": version}
	return e
}

// info returns the description of a version that callers see.
func (s *Service) info(ctx context.Context, b *bucket, key string, f found) Info {
	return Info{
		Bucket:       b.Name,
		Key:          key,
		VersionID:    f.versionID(b.Versioning),
		IsLatest:     f.latest,
		DeleteMarker: f.Is(rows.FlagMarker),
		Size:         f.Size,
		ETag:         f.ETag(),
		LastModified: f.ModifiedTime(),
		Owner:        s.ownerOf(ctx, b, f.Owner),
		StorageClass: storageclass.Name(f.Class),
		Headers:      f.Detail.Headers,
		Metadata:     metadataOf(&f.Detail),
		Tags:         toTags(f.Detail.Tags),
		Checksums:    toChecksums(f.Sums, f.Parts),
		PartsCount:   f.Parts,
		Replication:  ReplicationStatus(f.Detail.Replication),
		Multipart:    f.Is(rows.FlagMultipart),
		Encryption:   encryptionOf(&f.Detail, nil),
	}
}
