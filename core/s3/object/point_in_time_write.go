package object

import (
	"cmp"
	"context"
	"errors"
	"io"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// authorize checks the permissions of a DeleteObject, or of a CopyObject that keeps all attributes of its source.
func (r *keyRestore) authorize(ctx context.Context) error {
	switch {
	case r.who == nil:
		return nil
	case r.wanted == nil:
		return r.access.allow(ctx, r.who, actDeleteObject, r.b, r.key)
	}
	read := accessRequest{action: actGetObjectVersion, key: r.key, version: r.wanted.versionID(VersioningEnabled)}
	if _, _, err := r.access.authorizeObject(ctx, r.who, r.b.Name, read, nil); errs.KindOf(err) == errs.NotFound {
		return errMoved
	} else if err != nil {
		return err
	}
	return r.writer.mayCarryOver(ctx, r.who, r.b, r.key, r.key, &r.wanted.record)
}

// apply returns errMoved if the key has to be planned again.
func (r *keyRestore) apply(ctx context.Context) error {
	v := r.wanted
	if v == nil {
		return r.change(ctx, func(tx *keyTx) error {
			tx.markerCause = eventCause{bucketconfig.EventMarker, r.who}
			return tx.deleteCurrent(new(DeleteResult), WriteConditions{})
		})
	}
	// A recovery from the live index knows how to read a version's rows.
	source := &bucketRecovery{saved: r.index, cold: r.Cold, from: r.b, to: r.b}
	err := kv.Read(ctx, r.writer.kv, r.b.shards.Of(r.key), func(view kv.View) error {
		return source.load(ctx, view, v)
	})
	if err != nil {
		return err
	}
	if refs := v.parts.refs(); len(refs) > 0 && v.Cold.IsZero() && v.Shared == "" {
		err := r.change(ctx, func(tx *keyTx) error {
			_, err := tx.shareBody(&v.record, rows.EncodeRefs(refs))
			return err
		})
		if !errors.Is(err, errNotShared) {
			return cmp.Or(err, errMoved) // the row has a new revision
		}
	}
	return r.addVersion(ctx, source)
}

// change commits only if the versions that were planned with are unchanged. So the wanted version still holds its
// blobs.
func (r *keyRestore) change(ctx context.Context, f func(*keyTx) error) error {
	return r.writer.change(ctx, r.b, r.key, func(tx *keyTx) error {
		if err := requireVersioning(tx.b); err != nil {
			return err
		}
		if tx.cur == nil || tx.cur.ID != r.current.ID {
			return errMoved
		}
		if r.wanted != nil {
			row := rows.VersionKey(tx.b.ID, r.key, r.wanted.ID)
			if _, _, revision, err := r.index.readVersion(ctx, tx.b, r.key, row); err != nil || revision != r.revision {
				return cmp.Or(err, errMoved)
			}
			tx.batch.IfRevision(row, r.revision)
		}
		return f(tx)
	})
}

// addVersion makes a twin of the wanted version current. It copies only what cannot be shared: inline data,
// annotations, and data in a remote tier. Nothing is decrypted.
func (r *keyRestore) addVersion(ctx context.Context, source *bucketRecovery) error {
	v, id := r.wanted, rows.NewVersionID(kv.TimeOf(r.writer.kv).Latest, r.current.ID)
	rec, parts := r.twin(id), v.parts
	if rec.Shared != "" {
		v.parts = nil
	}
	r.Leases.AcquireWrite(id)
	defer r.Leases.ReleaseWrite(id)
	for _, a := range v.annotations {
		r.Leases.AcquireWrite(a.ID)
		defer r.Leases.ReleaseWrite(a.ID)
	}
	c := blobCopier{bodies: r.bodies, read: r.readBlob}
	inline, err := source.copyContent(ctx, &c, v, id)
	if err != nil {
		r.bodies.dropBlobs(ctx, c.written)
		// The version may have been deleted or recalled meanwhile.
		return cmp.Or(r.change(ctx, func(*keyTx) error { return errNoChange }), err)
	}
	err = r.change(ctx, func(tx *keyTx) error {
		tx.assignVersionID(rec, id)
		if rec.Shared != "" {
			rec.Shared.AddHolder(&tx.batch)
		}
		tx.putBody(rec, inline, nil)
		tx.putParts(rec, parts)
		return tx.write(rec)
	})
	if err != nil {
		r.bodies.dropUnlessCommitted(ctx, err, c.written)
	}
	return err
}

// twin returns the record of a new version with the content of the wanted one, but without its history of replication.
// Writing it replaces the Object Lock settings by the bucket's default.
func (r *keyRestore) twin(id rows.VersionID) *record {
	v := *r.wanted
	v.ID = id
	rec := v.renewed(r.b)
	rec.cause, rec.copied, rec.Import = eventCause{bucketconfig.EventCopy, r.who}, v.annotations, nil
	if v.Import != nil && v.Import.ETag != "" {
		rec.Import = &rows.Import{ETag: v.Import.ETag}
	}
	if v.Cold.IsZero() {
		rec.Shared = v.Shared
	}
	d := &rec.Detail
	d.Replication, d.TargetVersions, d.RestoreAt, d.RestoreUntil = 0, nil, 0, 0
	d.TagsChanged, d.ACLChanged, d.HoldChanged = 0, 0, 0
	return rec
}

// readBlob writes a local blob to w as it is stored.
func (r *keyRestore) readBlob(ctx context.Context, ref blobref.Ref, w io.Writer) error {
	stored := &record{Version: rows.Version{ID: r.wanted.ID, Size: ref.Size}}
	stored.Detail.Blobs = rows.EncodeRefs([]blobref.Ref{ref})
	body, err := r.bodies.openBody(ctx, r.b, r.key, stored, nil, nil, 0, ref.Size)
	if err != nil {
		return err
	}
	defer body.Close()
	_, err = io.Copy(w, body)
	return err
}
