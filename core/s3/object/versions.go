package object

import (
	"bytes"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// This file implements what writes and deletes do to the versions of a key:
//
//	            no version ID                          with a version ID
//	Off         the new version replaces the old       the version is deleted
//	Enabled     the old version becomes noncurrent     the version is deleted; if it was the current one, the newest
//	                                                   noncurrent one becomes current
//	Suspended   the new version is the null version;   as with Enabled
//	            it replaces the old null version,
//	            which may be noncurrent
//
// A key has at most one null version. The record of the current version has the version ID of a noncurrent null version
// (NullBelow). So no scan is needed to replace it.

// assignVersionID sets the version ID and the time of the version that the transaction writes. The ID is newer than
// those of all other versions of the key.
func (tx *keyTx) assignVersionID(r *record, id rows.VersionID) {
	after := rows.VersionID{}
	if tx.cur != nil {
		after = tx.cur.ID
	}
	if now := rows.OrderTime(tx.now); !after.Before(id) || id.Time().After(now.Add(time.Minute)) {
		id = rows.NewVersionID(now, after)
	}
	r.ID, tx.newVersion = id, id
	r.Modified = max(tx.now.Latest.UnixMilli(), after.Time().UnixMilli())
}

// write makes r the current version, according to the versioning state of the bucket. The caller adds the rows of its
// data.
func (tx *keyTx) write(r *record) error {
	// Apply the requested Object Lock settings, or the bucket's default retention.
	if err := tx.lock(r); err != nil {
		return err
	}
	if r.defaultClass {
		r.Class = tx.b.class
	}
	action := actPutObject
	if r.Is(rows.FlagMarker) {
		action = actDeleteObject
	}
	if err := tx.mayReplace(r.cause.who, action, tx.cur); err != nil {
		return err
	}
	// r is reused across attempts, so clear what an earlier one has set.
	r.Flags &^= rows.FlagNull
	r.NullBelow = rows.VersionID{}
	if tx.b.Versioning == VersioningEnabled {
		if tx.cur != nil {
			r.NullBelow = tx.cur.NullBelow
			if tx.cur.Is(rows.FlagNull) {
				r.NullBelow = tx.cur.ID
			}
			tx.makeNoncurrent()
		}
	} else {
		r.Flags |= rows.FlagNull
		if tx.cur != nil {
			if tx.cur.Is(rows.FlagNull) {
				if err := tx.releaseVersion(tx.cur); err != nil {
					return err
				}
			} else {
				tx.makeNoncurrent()
				if err := tx.deleteOldNullVersion(tx.cur.NullBelow, r.cause.who, action); err != nil {
					return err
				}
			}
		}
	}
	tx.count(r, 1)
	tx.emit(r.cause, r)
	tx.replicate(r)
	if r.copied != nil {
		tx.putCopied(r)
	}
	tx.batch.Put(tx.row, r.Encode())
	return nil
}

// makeNoncurrent makes the current version noncurrent.
func (tx *keyTx) makeNoncurrent() {
	tx.batch.Put(rows.VersionKey(tx.b.ID, tx.key, tx.cur.ID), tx.raw)
}

// deleteOldNullVersion deletes the noncurrent null version if there is one. It returns an error if the principal may
// not replace it.
func (tx *keyTx) deleteOldNullVersion(id rows.VersionID, who *iam.Principal, action string) error {
	if id.IsZero() {
		return nil
	}
	row := rows.VersionKey(tx.b.ID, tx.key, id)
	r, err := tx.readNoncurrent(row)
	if err != nil {
		return err
	}
	if r == nil { // it was deleted since; the record keeps its version ID, which does no harm
		return nil
	}
	if err := tx.mayReplace(who, action, r); err != nil {
		return err
	}
	tx.batch.Delete(row)
	return tx.releaseVersion(r)
}

// remove permanently deletes the current version. The newest noncurrent one becomes current.
func (tx *keyTx) remove() error {
	if err := tx.releaseVersion(tx.cur); err != nil {
		return err
	}
	next, row, rev, err := tx.latestNoncurrent()
	if err != nil {
		return err
	}
	if next == nil {
		tx.batch.Delete(tx.row)
		return nil
	}
	next.NullBelow = rows.VersionID{}
	if !next.Is(rows.FlagNull) && !tx.cur.Is(rows.FlagNull) {
		next.NullBelow = tx.cur.NullBelow
	}
	tx.batch.IfRevision(row, rev)
	tx.batch.Delete(row)
	tx.batch.Put(tx.row, next.Encode())
	return nil
}

// removeNoncurrent permanently deletes a noncurrent version. found is false if it does not exist.
func (tx *keyTx) removeNoncurrent(id rows.VersionID, check func(r *record) error) (r *record, found bool, err error) {
	row := rows.VersionKey(tx.b.ID, tx.key, id)
	r, err = tx.readNoncurrent(row)
	if err != nil || r == nil {
		return nil, false, err
	}
	if err := check(r); err != nil {
		return nil, false, err
	}
	tx.batch.Delete(row)
	return r, true, tx.releaseVersion(r)
}

// latestNoncurrent returns the newest noncurrent version; nil if there is none. The result stays valid until the
// commit: if another version became noncurrent, the current version has changed, too, and the commit fails.
func (tx *keyTx) latestNoncurrent() (*record, []byte, kv.Index, error) {
	if tx.b.Versioning == VersioningOff {
		return nil, nil, 0, nil
	}
	var data, row []byte
	var rev kv.Index
	lower := rows.KeyPrefix(rows.FamVersion, tx.b.ID, tx.key, 0)
	bounds := kv.ScanOptions{Lower: lower, Upper: rows.KeyEnd(rows.FamVersion, tx.b.ID, tx.key), Expect: 1}
	err := kv.Read(tx.ctx, tx.writer.kv, tx.shard(), func(view kv.View) error {
		it := view.Scan(bounds)
		for ok := it.First(); ok; ok = it.Next() {
			if _, changed := tx.earlier.pending(it.Key()); !changed {
				data, row, rev = bytes.Clone(it.Value()), bytes.Clone(it.Key()), it.Revision()
				break
			}
		}
		return it.Close()
	})
	if tx.earlier != nil {
		// An earlier change in the same commit may have made a newer version noncurrent.
		for _, op := range tx.earlier.batch.Ops {
			if op.Kind == kv.OpPut && bytes.HasPrefix(op.Key, lower) && (row == nil || bytes.Compare(op.Key, row) < 0) {
				data, row = op.Value, op.Key
			}
		}
	}
	if err != nil || row == nil {
		return nil, nil, 0, err
	}
	r := &record{}
	return r, row, rev, r.Decode(data)
}

// releaseVersion deletes all rows of a version except its record, and updates the counters. Garbage collection deletes
// the blobs later, because requests may still be reading them. Every deletion of a version calls it, so it also checks
// Object Lock.
func (tx *keyTx) releaseVersion(r *record) error {
	if err := tx.checkUnlocked(r); err != nil {
		return err
	}
	tx.count(r, -1)
	// Delete the records of failed replications.
	for _, destination := range r.Detail.RefusedBy {
		tx.batch.Delete(tx.failureKey(r, destination))
	}
	if r.Detail.Annotations != nil {
		if err := tx.discardAnnotations(r); err != nil {
			return err
		}
	}
	// A renamed object has a row that leads from its original key to the current one.
	if r.Detail.OriginalKey != "" {
		tx.batch.Delete(r.MovedRow(tx.b.ID))
	}
	// A multipart object has an idempotency record for CompleteMultipartUpload.
	if !r.Upload.IsZero() {
		tx.batch.Delete(rows.DoneKey(tx.b.ID, tx.key, r.Upload))
	}
	switch {
	// The data is in a remote tier.
	case !r.Cold.IsZero():
		tx.releaseCold(r)
	// Copies may share the blobs, so only this reference is released. Setting g.Key also deletes the manifest.
	case r.Shared != "":
		g := rows.Garbage{Kind: rows.GarbageShared, Bucket: tx.b.ID, ID: r.ID, Shared: r.Shared}
		if r.Is(rows.FlagManifest) {
			g.Key = tx.key
		}
		tx.enqueueGC(r.ID, g)
	case r.Is(rows.FlagInline):
		tx.batch.Delete(rows.BodyKey(tx.b.ID, tx.key, r.ID))
	case r.Is(rows.FlagManifest):
		tx.enqueueGC(r.ID, rows.Garbage{Kind: rows.GarbageManifest, Bucket: tx.b.ID, Key: tx.key, ID: r.ID})
	case len(r.Detail.Blobs) > 0:
		refs, err := rows.DecodeRefs(r.Detail.Blobs)
		if err != nil {
			return err
		}
		tx.enqueueGC(r.ID, rows.Garbage{Kind: rows.GarbageRefs, Refs: refs})
	}
	return nil
}

// enqueueGC enqueues unreferenced blobs for garbage collection. owner is the version or part that they
// were written for.
func (tx *keyTx) enqueueGC(owner rows.VersionID, g rows.Garbage) {
	tx.batch.Put(rows.GarbageKey(tx.now.Steady.Add(tx.writer.grace), owner), g.Encode())
}
