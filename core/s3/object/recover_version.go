package object

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

var errOccupied = errors.New("object: the saved version would replace or hide another")

// savedVersion is a version in a backup.
type savedVersion struct {
	record
	key         string
	parts       storedParts
	annotations []namedAnnotation
}

func (v *savedVersion) name() VersionName { return VersionName{v.key, v.versionID(VersioningEnabled)} }

// load finds the blobs of a version and of its annotations.
func (r *bucketRecovery) load(ctx context.Context, view kv.View, v *savedVersion) (err error) {
	if v.parts, err = r.saved.storedParts(ctx, r.from, v.key, &v.record); err != nil {
		return err
	}
	r.refs = append(r.refs, v.parts.refs()...)
	if v.Detail.Annotations == nil {
		return nil
	}
	if v.annotations, err = annotationsIn(view, r.from, v.key, &v.record, ""); err != nil {
		return err
	}
	for _, a := range v.annotations {
		if a.Is(rows.FlagInRecord|rows.FlagInline) || a.Size == 0 {
			continue
		}
		payload, err := view.Get(v.PayloadRow(r.from.ID, v.key, a.ID))
		if err != nil {
			return err
		}
		if a.pieces, err = rows.DecodeRefs(payload.Data); err != nil {
			return err
		}
		r.refs = append(r.refs, a.pieces...)
	}
	return nil
}

// renewed returns the record to store when v is restored into the bucket in. It clears the fields that refer to rows
// which are not restored.
func (v *savedVersion) renewed(in *bucket) *record {
	rec := &record{Version: v.Version}
	// the ID is not visible to clients, and a new one avoids the wait in awaitCollector
	if in.Versioning == VersioningOff {
		rec.ID = rows.NewVersionID(v.ID.Time(), rows.VersionID{})
	}
	if v.Import != nil { // drop the stamp; otherwise the next run of the migration would delete the version again
		rec.Import = &rows.Import{ID: v.Import.ID, ETag: v.Import.ETag}
	}
	rec.Shared, rec.Upload, rec.Cold = "", rows.VersionID{}, rows.VersionID{}
	d := &rec.Detail
	d.OriginalKey, d.Renamed = "", ""
	d.ReplicationLeft, d.RefusedBy = 0, nil // these count rows that are not restored
	if ReplicationStatus(d.Replication) != ReplicationReplica {
		d.Replication = 0
	}
	if set := d.Annotations; set != nil {
		d.Annotations = &rows.AnnotationSet{ID: rec.ID[:], Count: set.Count, Bytes: set.Bytes}
	}
	return rec
}

// write adds a saved version to the bucket.
func (r *bucketRecovery) write(ctx context.Context, v *savedVersion) (err error) {
	wr, rec := r.writer, v.renewed(r.to)
	if r.to.Name != r.from.Name { // existing remote replicas belong to the original bucket
		rec.Detail.TargetVersions = nil
	}
	manifest := rows.ChunkKey(r.to.ID, v.key, rec.ID, 0)
	if rec.Is(rows.FlagManifest) {
		if err := r.awaitCollector(ctx, v, manifest); err != nil {
			return err
		}
	}
	wr.leases.AcquireWrite(rec.ID)
	defer wr.leases.ReleaseWrite(rec.ID)
	for _, a := range v.annotations {
		wr.leases.AcquireWrite(a.ID)
		defer wr.leases.ReleaseWrite(a.ID)
	}
	c := blobCopier{bodies: wr.bodies, read: savedReader(r.blobs)}
	inline, err := r.copyContent(ctx, &c, v, rec.ID)
	if err != nil {
		wr.bodies.dropBlobs(ctx, c.written)
		return err
	}
	err = wr.change(ctx, r.to, v.key, func(tx *keyTx) error {
		if have, err := wr.index.findOrNil(ctx, tx.b, v.name()); have != nil || err != nil {
			return cmp.Or(err, errOccupied)
		}
		// A restored delete marker must not hide the current version.
		if rec.Is(rows.FlagMarker) && tx.cur != nil && tx.cur.ID.Before(rec.ID) {
			return errOccupied
		}
		if rec.Is(rows.FlagManifest) {
			tx.batch.IfAbsent(manifest)
		}
		tx.putBody(rec, inline, nil)
		tx.putParts(rec, v.parts)
		for _, a := range v.annotations {
			tx.putAnnotationRows(rec, a.name, a.annotation)
		}
		return tx.insert(rec, nil)
	})
	// Free the inline payloads, since v stays in memory with its batch.
	v.annotations = nil
	if err != nil {
		wr.bodies.dropUnlessCommitted(ctx, err, c.written)
	}
	return err
}

// awaitCollector waits while the manifest of the deleted version exists. Garbage collection would mistake a new
// manifest in the same rows for that one, and delete its blobs.
func (r *bucketRecovery) awaitCollector(ctx context.Context, v *savedVersion, manifest []byte) error {
	for began := time.Now(); time.Since(began) < r.writer.grace+collectorDelay; {
		if _, err := r.writer.kv.Get(ctx, r.to.shards.Of(v.key), manifest); errors.Is(err, kv.ErrNotFound) {
			return nil
		} else if err != nil {
			return err
		}
		if have, err := r.writer.index.findOrNil(ctx, r.to, v.name()); have != nil || err != nil {
			return cmp.Or(err, errOccupied)
		}
		if !controller.Sleep(ctx, time.Second) {
			return ctx.Err()
		}
	}
	return errs.New(errs.Conflict, "", "a deleted version of %q is still being read or removed; try again later, "+
		"or restore into a new bucket", v.key)
}

// copyContent copies the blobs of a version and of its annotations, and reads their inline data. id is the ID of the
// new rows.
func (r *bucketRecovery) copyContent(
	ctx context.Context, c *blobCopier, v *savedVersion, id rows.VersionID,
) (inline []byte, err error) {
	row := func(key []byte) ([]byte, error) {
		value, err := r.saved.kv.Get(ctx, r.from.shards.Of(v.key), key)
		return value.Data, err
	}
	for _, a := range v.annotations {
		a.Detail.Replication, a.Detail.ReplicationLeft = 0, 0
		if a.Is(rows.FlagInline) {
			a.inline, err = row(v.PayloadRow(r.from.ID, v.key, a.ID))
		} else {
			err = c.copyParts(ctx, storedParts{{Pieces: a.pieces}},
				rows.BackRef{Annotation: true, Bucket: r.to.ID, Key: v.key, WriteID: a.ID, Upload: id})
		}
		if err != nil {
			return nil, err
		}
	}
	if v.Is(rows.FlagInline) {
		return row(rows.BodyKey(r.from.ID, v.key, v.ID))
	}
	if !v.Cold.IsZero() {
		c.read = func(ctx context.Context, ref blobref.Ref, w io.Writer) error {
			if r.blobs != nil {
				if content, err := r.blobs.Open(ctx, ref); err == nil { // most backups omit tiered data
					_, err = io.Copy(w, content)
					return err
				}
			}
			return r.cold.CopyBlob(ctx, cold.Name(v.read(r.from, v.key)), v.Cold, ref, w)
		}
	}
	return nil, c.copyParts(ctx, v.parts, rows.BackRef{Bucket: r.to.ID, Key: v.key, WriteID: id})
}

// savedReader returns a blobCopier.read for a backup.
func savedReader(saved SavedBlobs) func(context.Context, blobref.Ref, io.Writer) error {
	return func(ctx context.Context, ref blobref.Ref, w io.Writer) error {
		content, err := saved.Open(ctx, ref)
		if err == nil {
			_, err = io.Copy(w, content)
		}
		return err
	}
}
