package cold

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// move transfers one object version's data to the tier where it belongs. The version's data in a remote tier is called
// its tiered copy. Each step can be repeated, and two nodes may take the same step at once.
type move struct {
	*Service
	name    Name
	shard   kv.Shard
	version *Version // nil if it is gone
}

// newMove returns the move for the version that a work queue key names.
func (s *Service) newMove(ctx context.Context, shard kv.Shard, work []byte) (_ *move, err error) {
	m := &move{Service: s, shard: shard}
	if m.name.Bucket, m.name.Key, m.name.ID, _, err = rows.DecodeKeyed(work[1:]); err != nil {
		return nil, err
	}
	m.version, err = s.cfg.Objects.Version(ctx, m.name)
	return m, err
}

// settle moves a version's data to the correct tier, applies its lock, and removes the work queue entry.
func (s *Service) settle(ctx context.Context, shard kv.Shard, work row) error {
	m, err := s.newMove(ctx, shard, work.key)
	if err != nil {
		return err
	}
	if err := m.place(ctx); err != nil {
		return err
	}
	var b kv.Batch
	b.IfRevision(work.key, work.Revision)
	// Keep the entry if another node has begun an upload; the tagMove row marks one in progress.
	b.IfAbsent(m.name.key(tagMove))
	b.Delete(work.key)
	return s.commit(ctx, shard, &b)
}

// place uploads the version's data to a remote tier or recalls it to local storage, as its storage class requires. If
// the data is already in the right remote tier, place only updates its lock.
func (m *move) place(ctx context.Context) error {
	v := m.version
	if v == nil {
		return m.abandon(ctx)
	}
	var current body
	// v.Body is the ID of the tiered copy; zero if the data is local.
	if !v.Body.IsZero() {
		if _, err := m.get(ctx, m.shard, rowKey(tagBody, v.Body[:]), &current); err != nil {
			return err
		}
	}
	all, err := m.settings(ctx)
	if err != nil {
		return err
	}
	// For both to and current.Target, "" means local storage.
	to := all.destination(v, current.Target)
	if to != "" && to != current.Target {
		return m.upload(ctx, to, all.Epoch)
	}
	switch err := m.abandon(ctx); {
	case err != nil || v.Body.IsZero():
		return err
	case to == "":
		return v.Recall(ctx)
	}
	return m.lock(ctx, v.Body)
}

// pendingUpload returns the tiered copy that is being uploaded for the version, or zero.
func (m *move) pendingUpload(ctx context.Context) (id rows.VersionID, _ error) {
	v, err := m.cfg.Store.Get(ctx, m.shard, m.name.key(tagMove))
	if errors.Is(err, kv.ErrNotFound) {
		return id, nil
	}
	copy(id[:], v.Data)
	return id, err
}

// end returns a batch that ends the upload of a tiered copy. Only one such batch can be committed, so the tiered copy
// is either attached to the version or garbage-collected, never both.
func (m *move) end(id rows.VersionID) *kv.Batch {
	var b kv.Batch
	b.IfValue(m.name.key(tagMove), id[:])
	b.Delete(m.name.key(tagMove))
	return &b
}

// abandon queues the unfinished upload, if any, for garbage collection.
func (m *move) abandon(ctx context.Context) error {
	id, err := m.pendingUpload(ctx)
	if err != nil || id.IsZero() {
		return err
	}
	b := m.end(id)
	m.Release(b, id, rows.VersionID{})
	return m.commit(ctx, m.shard, b)
}

// begin returns the tiered copy to upload to a target: the one from an earlier attempt, or a new one.
func (m *move) begin(ctx context.Context, target string, epoch int64) (rows.VersionID, error) {
	id, err := m.pendingUpload(ctx)
	if err != nil {
		return id, err
	}
	if !id.IsZero() {
		var earlier body
		if _, err := m.get(ctx, m.shard, rowKey(tagBody, id[:]), &earlier); err != nil || earlier.Target == target {
			return id, err
		}
		if err := m.abandon(ctx); err != nil {
			return id, err
		}
	}
	rand.Read(id[:]) // never fails
	record := body{Target: target, Born: epoch}
	for _, ref := range m.version.Blobs {
		record.Bytes += sealedSize(ref.Size)
	}
	var b kv.Batch
	b.IfExists(m.name.key(tagWork))
	b.IfAbsent(m.name.key(tagMove))
	b.Put(m.name.key(tagMove), id[:])
	b.Put(rowKey(tagBody, id[:]), encode(record))
	record.count(&b, 1)
	return id, m.commit(ctx, m.shard, &b)
}

// upload copies the version's blobs to target, verifies and locks the remote objects, and then switches the version to
// them.
func (m *move) upload(ctx context.Context, target string, epoch int64) error {
	id, err := m.begin(ctx, target, epoch)
	if err != nil {
		return err
	}
	if all, err := m.settings(ctx); err != nil || all.destination(m.version, "") != target { // see Remove
		return cmp.Or(err, ErrChanged)
	}
	r, err := m.remote(ctx, target, id)
	if err != nil {
		return err
	}
	versions := make(map[string]string) // remote version IDs, by remote object key
	for _, ref := range m.version.Blobs {
		if versions[r.keyOf(ref)], err = m.uploadBlob(ctx, r, id, ref); err != nil {
			return fmt.Errorf("cold: upload to the target %s: %w", target, err)
		}
	}
	if err := m.verifyUpload(ctx, r, versions); err != nil {
		return err
	}
	if err := m.lock(ctx, id); err != nil {
		return err
	}
	return m.version.Switch(ctx, id, m.end(id))
}

// uploadBlob uploads a blob, unless an earlier attempt has. It returns the version ID in the remote tier.
func (m *move) uploadBlob(ctx context.Context, r *remote, id rows.VersionID, ref blobref.Ref) (string, error) {
	var p piece
	key := rowKey(tagPiece, id[:], ref.ID[:])
	if _, err := m.get(ctx, m.shard, key, &p); !errors.Is(err, kv.ErrNotFound) {
		return p.Version, err
	}
	content := m.version.Open(ctx, ref)
	defer content.Close()
	o, err := r.upload(ctx, ref, content)
	if err != nil {
		return "", err
	}
	var b kv.Batch
	b.IfValue(m.name.key(tagMove), id[:])
	b.IfAbsent(key)
	b.Put(key, encode(piece{r.Target, o.Version}))
	return o.Version, m.commit(ctx, m.shard, &b)
}

// verifyUpload checks that the tier still has all objects of an upload, and deletes the versions of interrupted
// attempts.
func (m *move) verifyUpload(ctx context.Context, r *remote, versions map[string]string) error {
	all, err := r.bucket.List(ctx, r.dir)
	if err != nil {
		return err
	}
	found := make(map[string]bool)
	for _, o := range all {
		switch want, ok := versions[o.Key]; {
		case !ok:
		// A bucket without versioning reports no version IDs.
		case want == "" || o.Version == "" || want == o.Version:
			found[o.Key] = true
		default:
			if err := r.bucket.Delete(ctx, o, false); err != nil {
				return err
			}
		}
	}
	if len(found) < len(versions) {
		return errors.Join(fmt.Errorf("cold: the target %s has lost objects below %s", r.Target, r.dir), m.abandon(ctx))
	}
	return nil
}

// lock applies the version's Object Lock to the remote objects of a tiered copy. A long compliance retention is applied
// in steps; see planLock.
func (m *move) lock(ctx context.Context, id rows.VersionID) error {
	var record body
	key := rowKey(tagBody, id[:])
	revision, err := m.get(ctx, m.shard, key, &record)
	if err != nil {
		return err
	}
	next, err := m.planLock(ctx, record.Lock)
	if err != nil || record.Lock == next && !record.Locking {
		return err
	}
	r, err := m.remote(ctx, record.Target, id)
	if err != nil {
		return err
	}
	save := func(locking bool) error {
		record.Lock, record.Locking = next, locking
		var b kv.Batch
		b.IfRevision(key, revision)
		b.Put(key, encode(record))
		b.Put(m.name.key(tagWork), []byte{rows.Schema}) // another node may have applied a newer lock meanwhile
		res, err := m.cfg.Store.Commit(ctx, m.shard, &b)
		revision = res.Index
		return err
	}
	// Mark the update as in progress first, so that it is repeated after a crash.
	if err := save(true); err != nil {
		return err
	}
	for _, ref := range m.version.Blobs {
		var p piece
		if _, err := m.get(ctx, m.shard, rowKey(tagPiece, id[:], ref.ID[:]), &p); err != nil {
			return err
		}
		if err := r.bucket.SetLock(ctx, Object{r.keyOf(ref), p.Version}, record.Lock); err != nil {
			return fmt.Errorf("cold: lock in the target %s: %w", r.Target, err)
		}
	}
	return save(false)
}
