package object

import (
	"bytes"
	"cmp"
	"context"
	"crypto/md5"
	"io"
	"math"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// put stores a version at its position among the versions of its key.
func (s *ImportService) put(ctx context.Context, b *bucket, in *ImportInput, body io.Reader) (bool, error) {
	wr := s.writer
	if in.Size > MaxPutSize { // the commit checks the quotas too, but by then such a body may have filled the devices
		done, err := wr.quotas.reserve(ctx, b, new(kv.Batch), growth{bytes: in.Size})
		if err != nil {
			return false, err
		}
		// This was only a check, so release the reservation.
		done(false)
	}
	rec := &record{Version: rows.Version{
		ID: rows.NewVersionID(time.Unix(0, in.Order), rows.VersionID{}), Modified: in.Modified.UnixMilli(),
		Size: in.Size, Import: &rows.Import{ID: in.ID, Stamp: in.Stamp},
	}}
	if in.ID == rows.NullVersion {
		rec.Flags, rec.Import.ID = rows.FlagNull, ""
	}
	w := importWriter{partsWriter: partsWriter{bodies: wr.bodies, b: b, key: in.Key}}
	defer w.end()
	var err error
	if in.Marker {
		rec.Flags |= rows.FlagMarker
	} else if w.env, err = wr.keyring.newEnvelope(ctx, new(rootOf(b.Owner)), b, in.Key,
		&Encryption{Method: in.Encryption}); err == nil {
		err = w.write(ctx, rec, in, body)
	}
	if err != nil {
		wr.bodies.dropBlobs(ctx, w.pieces)
		return false, err
	}
	repeated := false
	err = wr.change(ctx, b, in.Key, func(tx *keyTx) error {
		old, err := tx.imported(in)
		if err != nil {
			return err
		}
		// An equal stamp under another ID means that another request imported this version. An equal ID means that our
		// own commit succeeded.
		if repeated = old != nil && old.ID != rec.ID && old.stamp() == rec.stamp(); repeated ||
			old != nil && old.ID == rec.ID {
			return errNoChange
		}
		if !in.Marker {
			if err := w.env.checkUnchanged(b.Encryption, tx.b.Encryption); err != nil {
				return err
			}
			if err := tx.setImportedAttrs(rec, in); err != nil {
				return err
			}
		}
		tx.putBody(rec, w.inline, w.chunks)
		return tx.insert(rec, old)
	})
	if err != nil {
		wr.bodies.dropUnlessCommitted(ctx, err, w.pieces)
	} else if repeated {
		wr.bodies.dropBlobs(ctx, w.pieces)
	}
	return rec.Import.Verified, err
}

// importWriter stores the data of an imported version.
type importWriter struct {
	partsWriter
	inline []byte
	chunks [][]byte
}

// write stores the object data, describes the data in rec, and compares the data with the ETag and the checksum of the
// source.
func (w *importWriter) write(ctx context.Context, rec *record, in *ImportInput, body io.Reader) error {
	write := w.writeWhole
	if len(in.Parts) > 0 {
		write = w.writeParts
	}
	if err := write(ctx, rec, in, body); err != nil {
		return err
	}
	sameETag, hasSum := strings.EqualFold(rec.ETag(), in.ETag), !in.Checksum.IsZero()
	switch {
	case hasSum && !bytes.Equal(in.Checksum.Sum, rec.Sums[0].Sum):
		return errs.New(errs.Invalid, BadDigest, "The body does not match the source's %v.", in.Checksum.Algorithm)
	case hasSum || sameETag:
		rec.Import.Verified = true
	case in.ETag != "" && !in.OpaqueETag:
		return errs.New(errs.Invalid, BadDigest, "The body has the ETag %s, but the source says %s.", rec.ETag(),
			in.ETag)
	}
	if w.env.method != EncryptNone {
		rec.Flags |= rows.FlagEncrypted
		maskETag(w.env.method, &w.env.key, &rec.MD5)
	}
	// Store the source's ETag only if it differs from the computed one.
	if rec.ETag() != in.ETag {
		rec.Import.ETag = in.ETag
	}
	return nil
}

func (w *importWriter) writeWhole(ctx context.Context, rec *record, in *ImportInput, body io.Reader) error {
	src := bodySource{
		body: body, size: in.Size, maxSize: math.MaxInt64, inline: w.bodies.inlineLimit,
		compute: []checksum.Algorithm{cmp.Or(in.Checksum.Algorithm, defaultChecksum)},
	}
	if src.cipher = w.env.newCipher(rows.VersionID{}); src.cipher != nil {
		w.env.saveTo(&rec.Detail)
		src.inline = min(src.inline, src.cipher.payload())
	}
	pl := blobPlacer{bucket: w.b.ID, key: w.key, id: rec.ID}
	if src.size > int64(src.inline) {
		pl.owner = (&rows.BackRef{Bucket: w.b.ID, Key: w.key, WriteID: rec.ID,
			Content: w.env.content(in.Size)}).Encode()
		w.bodies.leases.AcquireWrite(rec.ID)
		w.started = append(w.started, rec.ID)
	}
	stored, err := w.bodies.ingest(ctx, &src, &pl)
	if err != nil {
		return err
	}
	rec.MD5, rec.Sums = stored.md5, stored.sums
	maskETag(w.env.method, &w.env.key, &stored.md5)
	w.pieces, w.inline, w.chunks = stored.pieces, stored.inline, rec.setBody(stored)
	return nil
}

func (w *importWriter) writeParts(ctx context.Context, rec *record, in *ImportInput, body io.Reader) error {
	want := in.Checksum
	if want.IsZero() {
		want = checksum.Value{Algorithm: defaultChecksum, Type: checksum.FullObject}
	}
	if !want.Algorithm.Allows(want.Type) {
		return invalidArgument("An object with parts cannot have a %v of the type %v.", want.Algorithm, want.Type)
	}
	w.upload = rows.NewVersionID(time.Now(), rows.VersionID{})
	total, sums := md5.New(), make([]checksum.Part, len(in.Parts))
	for i, p := range in.Parts {
		part := rows.Part{Number: p.Number, Size: p.Size, Sums: []checksum.Value{{Algorithm: want.Algorithm}}}
		if err := w.writePart(ctx, body, &part); err != nil {
			return err
		}
		total.Write(w.lastMD5[:])
		sums[i] = checksum.Part{Sum: w.parts[i].Sums[0].Sum, Size: p.Size}
	}
	sum, err := checksum.OfParts(want.Algorithm, want.Type, sums)
	total.Sum(rec.MD5[:0])
	w.env.saveTo(&rec.Detail)
	rec.Flags |= rows.FlagMultipart | rows.FlagManifest
	rec.Parts, rec.Upload, rec.Sums = len(w.parts), w.upload, []checksum.Value{sum}
	w.chunks = rows.EncodeManifest(w.parts)
	if err != nil {
		return err
	}
	return new(storedBody).expectEnd(body)
}

// imported returns the version that an import replaces, or nil, and conditions the batch on that version. The result is
// tx.cur itself for the current version.
func (tx *keyTx) imported(in *ImportInput) (old *record, err error) {
	if tx.cur == nil {
		return nil, nil
	}
	if old, err = tx.writer.index.findOrNil(tx.ctx, tx.b, in.VersionName); old == nil {
		return nil, err
	}
	if old.ID == tx.cur.ID {
		old = tx.cur
	} else {
		row, rev := rows.VersionKey(tx.b.ID, tx.key, old.ID), kv.Index(0)
		if old, _, rev, err = tx.writer.index.readVersion(tx.ctx, tx.b, tx.key, row); old == nil {
			return nil, cmp.Or(err, errAgain)
		}
		tx.batch.IfRevision(row, rev)
	}
	if old.stamp().Source != in.Source && (!in.Overwrite || in.Action != ImportPut) {
		return nil, errs.New(errs.Exists, "", "The target has a version with this ID that is not from this source.")
	}
	// Imports bypass governance retention, acting as the bucket owner's root user.
	tx.bypass = new(rootOf(tx.b.Owner))
	return old, nil
}

// setImportedAttrs copies the mutable attributes from in to r: lock, headers, metadata, tags and storage class. Not
// even the operator can weaken a compliance retention.
func (tx *keyTx) setImportedAttrs(r *record, in *ImportInput) (err error) {
	if in.Lock != (ObjectLock{}) && !tx.b.Lock.Enabled {
		return lockMissing()
	}
	if had, next := lockOf(&r.Detail).Retention, in.Lock.Retention; had.Mode == LockCompliance && had.active(tx.now) &&
		(next.Mode != LockCompliance || next.Until.Before(had.Until)) {
		return protected()
	}
	lock := in.Lock
	lock.Hold = cmp.Or(lock.Hold, lockOf(&r.Detail).Hold) // a hold that the source never had was placed by a client
	setLock(&r.Detail, lock)
	setMetadata(&r.Detail, in.Headers, in.UserMetadata, in.Tags)
	r.Import.Metadata = in.Metadata
	r.Class, err = storageclass.Parse(in.StorageClass)
	return err
}

// changeImported updates or deletes a version.
func (tx *keyTx) changeImported(in *ImportInput) error {
	old, err := tx.imported(in)
	switch {
	case err != nil:
		return err
	case in.Action == ImportDelete && old == nil:
		return errNoChange
	case in.Action == ImportDelete:
		return tx.deleteVersion(new(DeleteResult), in.ID, old.ID, WriteConditions{})
	case old == nil || old.Is(rows.FlagMarker) || old.Import.Content != in.Content:
		return noSuchVersion(in.Key, in.ID)
	}
	row := tx.row
	if old != tx.cur {
		row = rows.VersionKey(tx.b.ID, tx.key, old.ID)
	}
	err = tx.setImportedAttrs(old, in)
	tx.batch.Put(row, old.Encode())
	return err
}

// insert adds r to the key's versions in version ID order, and deletes old unless old is nil. The row of the current
// version is always written, because other transactions rely on its revision to notice a new noncurrent version.
func (tx *keyTx) insert(r, old *record) error {
	// Find the ID of the key's null version. If it ends up noncurrent, the current version records it in NullBelow.
	var null rows.VersionID
	switch {
	case r.Is(rows.FlagNull):
		null = r.ID
	case tx.b.Versioning == VersioningOff:
		return invalidRequest("A version with an ID needs a bucket with versioning.")
	case tx.cur != nil && tx.cur.Is(rows.FlagNull):
		null = tx.cur.ID
	case tx.cur != nil:
		null = tx.cur.NullBelow
	}
	other := tx.cur // the newest of the versions that stay
	if old != nil {
		if err := tx.releaseVersion(old); err != nil {
			return err
		}
		if old != tx.cur {
			tx.batch.Delete(rows.VersionKey(tx.b.ID, tx.key, old.ID))
		} else if next, row, rev, err := tx.latestNoncurrent(); err != nil {
			return err
		} else {
			other = next
			if next != nil {
				tx.batch.IfRevision(row, rev)
				// next is newer than r and becomes current, so its noncurrent row is deleted.
				if r.ID.Before(next.ID) {
					tx.batch.Delete(row)
				}
			}
		}
	}
	current := r
	if other != nil {
		if r.ID.Before(other.ID) {
			current, other = other, r
		}
		tx.batch.Put(rows.VersionKey(tx.b.ID, tx.key, other.ID), other.Encode())
	}
	current.NullBelow = null
	if current.Is(rows.FlagNull) {
		current.NullBelow = rows.VersionID{}
	}
	tx.batch.Put(tx.row, current.Encode())
	if r.Import != nil && r.Import.ID != "" {
		// The alias maps the source's version ID to the internal one.
		tx.batch.Put(rows.AliasKey(tx.b.ID, tx.key, r.Import.ID), r.ID[:])
	}
	tx.noteUnqueued(r)
	tx.count(r, 1)
	return nil
}
