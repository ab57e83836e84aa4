package object

import (
	"cmp"
	"context"
	"errors"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// blobReader reads a blob, from the devices or from a remote tier.
type blobReader interface {
	io.ReaderAt
	io.Closer
	WriteRange(ctx context.Context, w io.Writer, off, n int64) (int64, error)
}

// openBlob opens n bytes of a blob of the object data, beginning at off.
func (b *blobBody) openBlob(ref blobref.Ref, off, n int64) (blobReader, error) {
	// b.cold is the ID of the copy in a remote tier; zero means that the data is local.
	if b.cold.IsZero() {
		return b.bodies.blobs.OpenRange(b.ctx, ref, off, n)
	}
	r, err := b.bodies.cold.Open(b.ctx, cold.Name(b.reader), b.cold, ref, off+n)
	if errors.Is(err, kv.ErrNotFound) {
		err = errMoved
	}
	return r, err
}

// coldStore implements cold.Objects.
type coldStore struct{ writer *writer }

func (s coldStore) bucket(ctx context.Context, id rows.BucketID) (*bucket, error) {
	b, err := s.writer.catalog.bucketByID(ctx, id)
	if errs.KindOf(err) == errs.NotFound {
		return nil, nil
	}
	return b, err
}

// Owner implements cold.Objects.
func (s coldStore) Owner(ctx context.Context, id rows.BucketID) (string, error) {
	b, err := s.bucket(ctx, id)
	if b == nil {
		return "", err
	}
	return b.Owner.AccountID, nil
}

// newMove returns nil if the version does not exist, or has no blobs.
func (s coldStore) newMove(ctx context.Context, n cold.Name) (*bodyMove, error) {
	b, err := s.bucket(ctx, n.Bucket)
	if b == nil {
		return nil, err
	}
	f, err := s.writer.index.findID(ctx, b, n.Key, n.ID.String(), n.ID)
	if errs.KindOf(err) == errs.NotFound {
		return nil, nil
	} else if err != nil {
		return nil, err
	}
	m := &bodyMove{writer: s.writer, b: b, key: n.Key, before: f.record}
	if m.parts, err = s.writer.index.storedParts(ctx, b, n.Key, f.record); err != nil {
		return nil, err
	}
	// Empty and inline objects have no blobs to move.
	if m.refs = m.parts.refs(); len(m.refs) == 0 {
		return nil, nil
	}
	return m, nil
}

// Version implements cold.Objects.
func (s coldStore) Version(ctx context.Context, n cold.Name) (*cold.Version, error) {
	m, err := s.newMove(ctx, n)
	if m == nil {
		return nil, err
	}
	f := m.before
	v := &cold.Version{Class: f.Class, Body: f.Cold, Blobs: m.refs, Open: m.open, Switch: m.switchTo, Recall: m.recall}
	l := lockOf(&f.Detail)
	v.Lock.Hold = l.Hold == HoldOn
	if l.Retention.active(kv.TimeOf(s.writer.kv)) {
		// Round the milliseconds up to seconds.
		v.Lock.Until, v.Lock.Compliance = (f.Detail.LockUntil+999)/1000, l.Retention.Mode == LockCompliance
	}
	return v, nil
}

// bodyMove moves one version's data between local storage and a remote tier. It implements the callbacks of a
// cold.Version.
type bodyMove struct {
	writer *writer
	b      *bucket
	key    string
	before *record
	parts  storedParts
	refs   []blobref.Ref
}

func (m *bodyMove) open(ctx context.Context, ref blobref.Ref) io.ReadCloser {
	body := &blobBody{
		bodies: m.writer.bodies, ctx: ctx, reader: m.before.read(m.b, m.key), cold: m.before.Cold,
		pieces: []blobref.Ref{ref}, left: ref.Size,
	}
	m.writer.leases.AcquireRead(body.reader)
	return body
}

// switchTo points the version at the remote copy with the ID body. The conditions and operations of with join the same
// commit.
func (m *bodyMove) switchTo(ctx context.Context, body rows.VersionID, with *kv.Batch) error {
	return m.replaceBody(ctx, func(tx *keyTx, r *record) {
		r.Cold = body
		tx.batch.Conds, tx.batch.Ops = append(tx.batch.Conds, with.Conds...), append(tx.batch.Ops, with.Ops...)
	})
}

// recall copies the version's data back from the remote tier. It writes new blobs, because the previous ones may still
// be queued for garbage collection.
func (m *bodyMove) recall(ctx context.Context) error { return m.recallFrom(ctx, m.copyBlob) }

func (m *bodyMove) copyBlob(ctx context.Context, ref blobref.Ref, w io.Writer) error {
	content := m.open(ctx, ref)
	defer content.Close()
	_, err := io.Copy(w, content)
	return err
}

func (m *bodyMove) recallFrom(ctx context.Context, read func(context.Context, blobref.Ref, io.Writer) error) error {
	wr, r := m.writer, m.before
	wr.leases.AcquireWrite(r.ID)
	defer wr.leases.ReleaseWrite(r.ID)
	c := blobCopier{bodies: wr.bodies, read: read, samePartitions: r.Is(rows.FlagManifest)}
	owner := rows.BackRef{Bucket: m.b.ID, Key: r.OriginalKey(m.key), WriteID: r.ID, Upload: r.Upload}
	if err := c.copyParts(ctx, m.parts, owner); err != nil {
		wr.bodies.dropBlobs(ctx, c.written)
		return err
	}
	err := m.replaceBody(ctx, func(tx *keyTx, r *record) { tx.putParts(r, m.parts) })
	if err != nil {
		wr.bodies.dropUnlessCommitted(ctx, err, c.written)
	}
	return err
}

// replaceBody releases the version's current data and calls set to attach the new data, in one commit. It returns
// cold.ErrChanged if the version's data or lock has changed since it was read.
func (m *bodyMove) replaceBody(ctx context.Context, set func(*keyTx, *record)) error {
	attempts := 0
	return m.writer.change(ctx, m.b, m.key, func(tx *keyTx) error {
		if attempts++; attempts > 2*queueAfter { // the caller's own condition may be the one that fails
			return cold.ErrChanged
		}
		r, row := tx.cur, tx.row
		if r == nil || r.ID != m.before.ID {
			row = rows.VersionKey(tx.b.ID, tx.key, m.before.ID)
			noncurrent, _, rev, err := tx.writer.index.readVersion(ctx, tx.b, tx.key, row)
			if r = noncurrent; r == nil {
				return cmp.Or(err, cold.ErrChanged)
			}
			tx.batch.IfRevision(row, rev)
		}
		parts, err := tx.writer.index.storedParts(ctx, tx.b, tx.key, r)
		if err != nil {
			return err
		}
		if r.Cold != m.before.Cold || lockOf(&r.Detail) != lockOf(&m.before.Detail) ||
			!slices.Equal(parts.refs(), m.refs) {
			return cold.ErrChanged
		}
		tx.releaseBlobs(r, m.refs)
		set(tx, r)
		tx.batch.Put(row, r.Encode())
		return nil
	})
}

// releaseBlobs frees a version's data without deleting the version. The version keeps its list of blobs.
func (tx *keyTx) releaseBlobs(r *record, refs []blobref.Ref) {
	// Subtract a millisecond, so that deleting the version right now cannot overwrite this garbage collection entry.
	entry := rows.GarbageKey(tx.now.Steady.Add(tx.writer.grace-time.Millisecond), r.ID)
	switch {
	case !r.Cold.IsZero():
		tx.writer.bodies.cold.Release(&tx.batch, r.Cold, r.ID)
	// Copies of the object may share these blobs, so release only this version's reference.
	case r.Shared != "":
		g := rows.Garbage{Kind: rows.GarbageShared, Bucket: tx.b.ID, ID: r.ID, Shared: r.Shared}
		tx.batch.Put(entry, g.Encode())
	default:
		tx.batch.Put(entry, (&rows.Garbage{Kind: rows.GarbageRefs, Refs: refs}).Encode())
	}
	r.Cold, r.Shared = rows.VersionID{}, ""
}

// releaseCold frees the data of a version in a remote tier, for releaseVersion. It leaves the blobs that the version
// lists alone, because a copy of the object may still use them.
func (tx *keyTx) releaseCold(r *record) {
	tx.writer.bodies.cold.Release(&tx.batch, r.Cold, r.ID)
	if r.Is(rows.FlagManifest) {
		tx.enqueueGC(r.ID, rows.Garbage{Kind: rows.GarbageChunks, Bucket: tx.b.ID, Key: tx.key, ID: r.ID})
	}
}
