package object

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// index reads the rows of single keys: versions, manifests, annotations, uploads and parts. It does not authorize.
type index struct {
	kv      kv.Store
	catalog *catalog
	records sync.Pool // *record
}

// found is the version that a read, or a change by version ID, applies to.
type found struct {
	*record
	latest bool
}

// find returns the version of a key with a version ID, as clients send it; "" is the current version. It also returns
// delete markers.
func (ix *index) find(ctx context.Context, b *bucket, key, version string) (found, error) {
	var want rows.VersionID
	if version != "" && version != rows.NullVersion {
		own, ok := rows.ParseVersionID(version)
		if ok { // only imported versions need an alias lookup
			if f, err := ix.findID(ctx, b, key, version, own); errs.KindOf(err) != errs.NotFound {
				return f, err
			}
		}
		var err error
		if want, err = ix.resolve(ctx, b, key, version); err != nil {
			return found{}, err
		} else if want == own {
			return found{}, cmp.Or(ix.catalog.checkBucketExists(ctx, b), noSuchVersion(key, version))
		}
	}
	return ix.findID(ctx, b, key, version, want)
}

// resolve maps a client's version ID to the internal one, which is zero for "" and for the null version. An imported
// version has the ID of its source, which may look like an ID of this server.
func (ix *index) resolve(ctx context.Context, b *bucket, key, version string) (id rows.VersionID, err error) {
	if version == "" || version == rows.NullVersion {
		return id, nil
	}
	if len(version) <= maxImportedID && len(key) <= MaxKeyLen {
		v, err := ix.kv.Get(ctx, b.shards.Of(key), rows.AliasKey(b.ID, key, version))
		if !errors.Is(err, kv.ErrNotFound) {
			copy(id[:], v.Data)
			return id, err
		}
	}
	id, ok := rows.ParseVersionID(version)
	if !ok {
		return id, badVersionID(version)
	}
	return id, nil
}

// findID is find for a version ID that resolves to want.
func (ix *index) findID(ctx context.Context, b *bucket, key, version string, want rows.VersionID) (found, error) {
	for last := kv.Index(0); ; {
		v, _, err := ix.current(ctx, b, key)
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return found{}, err
		}
		cur := ix.newRecord()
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
				// NullBelow is the internal ID of the key's noncurrent null version, or zero.
				id = cur.NullBelow
			}
			if !id.IsZero() {
				r, _, _, err := ix.readVersion(ctx, b, key, rows.VersionKey(b.ID, key, id))
				if err != nil {
					return found{}, err
				}
				if r != nil {
					return found{r, false}, nil
				}
			}
		}
		// A version may have become noncurrent, or current again, between the two reads. So it is absent only if the
		// row has not changed.
		if version != "" && v.Revision != last {
			last = v.Revision
			continue
		}
		now, err := ix.catalog.refresh(ctx, b)
		if err != nil {
			return found{}, err
		}
		if b.Versioning != VersioningOff || now.Versioning == VersioningOff {
			return found{}, notFound(key, version)
		}
		b = now // versioning has begun, so the key may have a delete marker
	}
}

// current returns the current version of a key and its row, or kv.ErrNotFound. It finds delete markers only if b has or
// had versioning.
func (ix *index) current(ctx context.Context, b *bucket, key string) (v kv.Value, row []byte, err error) {
	v, row, err = ix.probe(ctx, b, key)
	if b.Versioning == VersioningOff || !errors.Is(err, kv.ErrNotFound) {
		return v, row, err
	}
	err = kv.Read(kv.WithLocalReads(ctx), ix.kv, b.shards.Of(key), func(view kv.View) (err error) {
		v, row, err = rows.GetCurrent(view, b.ID, key)
		return err
	})
	return v, row, err
}

// probe is like current, but needs no snapshot. So it may wrongly return kv.ErrNotFound, if an object replaces a delete
// marker between its two reads.
func (ix *index) probe(ctx context.Context, b *bucket, key string) (v kv.Value, row []byte, err error) {
	row = rows.ObjectKey(b.ID, key)
	v, err = ix.kv.Get(ctx, b.shards.Of(key), row)
	if b.Versioning != VersioningOff && errors.Is(err, kv.ErrNotFound) {
		row = rows.MarkerKey(b.ID, key)
		v, err = ix.kv.Get(kv.WithLocalReads(ctx), b.shards.Of(key), row)
	}
	return v, row, err
}

// newRecord returns an empty record. It reuses the memory of released ones.
func (ix *index) newRecord() *record {
	if r, ok := ix.records.Get().(*record); ok {
		return r
	}
	return new(record)
}

// release makes the record of a version available for reuse. The caller must not use f or anything it refers to after
// that.
func (ix *index) release(f found) {
	*f.record = record{}
	ix.records.Put(f.record)
}

// notFound returns the error for a version that does not exist.
func notFound(key, version string) error {
	if version == "" {
		return noSuchKey(key)
	}
	return noSuchVersion(key, version)
}

// findObject is like find, but treats a delete marker as a missing object.
func (ix *index) findObject(ctx context.Context, b *bucket, key, version string) (found, error) {
	f, err := ix.find(ctx, b, key, version)
	if err != nil || !f.Is(rows.FlagMarker) {
		return f, err
	}
	var e *errs.E
	if version == "" {
		e = errs.New(errs.NotFound, MarkerNotFound, "The specified key does not exist.").On(key)
	} else {
		e = errs.New(errs.Invalid, MethodNotAllowed,
			"The specified method is not allowed against this resource.").On(key)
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

// moved reports whether f is no longer stored where it was found.
func (ix *index) moved(ctx context.Context, b *bucket, key string, f found) bool {
	g, err := ix.find(ctx, b, key, f.versionID(b.Versioning))
	return err != nil || g.ID != f.ID || g.Cold != f.Cold
}

// readVersion reads the row of a noncurrent version. The record is nil if the row does not exist.
func (ix *index) readVersion(
	ctx context.Context, b *bucket, key string, row []byte,
) (*record, []byte, kv.Index, error) {
	v, err := ix.kv.Get(ctx, b.shards.Of(key), row)
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil, 0, nil
	} else if err != nil {
		return nil, nil, 0, err
	}
	r := &record{}
	if err := r.Decode(v.Data); err != nil {
		return nil, nil, 0, err
	}
	return r, v.Data, v.Revision, nil
}

// manifestOf opens the manifest of a version.
func (ix *index) manifestOf(ctx context.Context, b *bucket, key string, id rows.VersionID) (*rows.Manifest, error) {
	return rows.OpenManifest(func(chunk uint32) ([]byte, error) {
		v, err := ix.kv.Get(ctx, b.shards.Of(key), rows.ChunkKey(b.ID, key, id, chunk))
		if errors.Is(err, kv.ErrNotFound) {
			return nil, errMoved
		}
		return v.Data, err
	})
}

func (ix *index) readAnnotation(
	ctx context.Context, b *bucket, key string, r *record, name string,
) (*annotation, error) {
	if r.AnnotationSet().Count == 0 {
		return nil, nil
	}
	v, err := ix.kv.Get(ctx, b.shards.Of(key), r.AnnotationRow(b.ID, key, name))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	a := &annotation{}
	return a, a.Decode(v.Data)
}

// eachAnnotation calls fn for the annotations of r, sorted by name and beginning at from, until fn returns an error. No
// View is open while fn runs.
func (ix *index) eachAnnotation(
	ctx context.Context, b *bucket, key string, r *record, from string, fn func(name string, a *annotation) error,
) error {
	var all []namedAnnotation
	err := kv.Read(ctx, ix.kv, b.shards.Of(key), func(view kv.View) (err error) {
		all, err = annotationsIn(view, b, key, r, from)
		return err
	})
	for i := 0; i < len(all) && err == nil; i++ {
		err = fn(all[i].name, all[i].annotation)
	}
	if errors.Is(err, errEnough) {
		return nil
	}
	return err
}

// annotationsIn returns the annotations of r, sorted by name and beginning at from. There are at most MaxAnnotations.
func annotationsIn(view kv.View, b *bucket, key string, r *record, from string) (all []namedAnnotation, err error) {
	prefix := r.AnnotationRow(b.ID, key, "")
	it := view.Scan(kv.ScanOptions{Lower: r.AnnotationRow(b.ID, key, from), Upper: keys.PrefixEnd(prefix)})
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		a := &annotation{}
		err = a.Decode(bytes.Clone(it.Value()))
		all = append(all, namedAnnotation{string(it.Key()[len(prefix):]), a})
	}
	return all, errors.Join(err, it.Close())
}

// findUpload returns an upload that is not completed.
func (ix *index) findUpload(ctx context.Context, b *bucket, key, uploadID string) (*upload, error) {
	id, ok := rows.ParseVersionID(uploadID)
	if !ok {
		return nil, noSuchUpload(key, uploadID)
	}
	v, err := ix.kv.Get(ctx, b.shards.Of(key), rows.UploadKey(b.ID, key, id))
	if errors.Is(err, kv.ErrNotFound) {
		if err := ix.catalog.checkBucketExists(ctx, b); err != nil {
			return nil, err
		}
		return nil, noSuchUpload(key, uploadID)
	} else if err != nil {
		return nil, err
	}
	u := &upload{id: id, revision: v.Revision}
	return u, rows.Decode(v.Data, &u.Upload)
}

// uploadParts returns at most max parts of an upload, sorted by number and beginning at first. It also returns the
// revision of the upload's epoch, the row that every new part changes. The revision is zero if there never was a part.
func (ix *index) uploadParts(
	ctx context.Context, b *bucket, key string, id rows.VersionID, first, max int,
) (parts []rows.UploadedPart, epoch kv.Index, err error) {
	err = kv.Read(ctx, ix.kv, b.shards.Of(key), func(view kv.View) error {
		v, err := view.Get(rows.EpochKey(b.ID, key, id))
		if err != nil && !errors.Is(err, kv.ErrNotFound) {
			return err
		}
		epoch, err = v.Revision, nil
		it := view.Scan(kv.ScanOptions{
			Lower: rows.PartKey(b.ID, key, id, first), Upper: partsEnd(b.ID, key, id), Expect: max + 1,
		})
		for ok := it.First(); ok && len(parts) < max && err == nil; ok = it.Next() {
			var p rows.UploadedPart
			err = p.Decode(it.Value())
			parts = append(parts, p)
		}
		return errors.Join(err, it.Close())
	})
	return parts, epoch, err
}

// pendingPart returns a part of an upload that is not completed.
func (ix *index) pendingPart(ctx context.Context, b *bucket, in *GetPartInput, u *upload) (*uploadedPart, error) {
	v, err := ix.kv.Get(ctx, b.shards.Of(in.Key), rows.PartKey(b.ID, in.Key, u.id, in.PartNumber))
	if errors.Is(err, kv.ErrNotFound) {
		return nil, noSuchPart(in)
	} else if err != nil {
		return nil, err
	}
	var r rows.UploadedPart
	if err := r.Decode(v.Data); err != nil {
		return nil, err
	}
	return &uploadedPart{
		Part: r.Part, class: u.Class, record: record{
			Version: rows.Version{ID: r.WriteID, Modified: r.Modified, Detail: u.Detail},
		},
	}, nil
}

// errEnough is returned by callbacks of eachAnnotation to stop early.
var errEnough = errors.New("object: enough annotations")
