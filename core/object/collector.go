package object

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// Service tells the collector which blobs it may delete (Due, Done) and which it must keep (Live).
var (
	_ repair.Source   = (*Service)(nil)
	_ repair.Liveness = (*Service)(nil)
)

// Due returns at most max collector entries that are due at now and that no request is reading. The entries of
// a shard are returned oldest first.
func (s *Service) Due(ctx context.Context, now time.Time, max int) ([]repair.Entry, error) {
	leases, err := s.loadLeases(ctx)
	if err != nil {
		return nil, err
	}
	var entries []repair.Entry
	for shard := kv.Control + 1; int(shard) < s.kv.Shards() && len(entries) < max; shard++ {
		if entries, err = s.dueIn(ctx, shard, leases, now, max, entries); err != nil {
			return nil, fmt.Errorf("object: collector entries of shard %d: %w", shard, err)
		}
	}
	return entries, nil
}

func (s *Service) dueIn(ctx context.Context, shard kv.Shard, leases clusterLeases, now time.Time, max int, entries []repair.Entry) ([]repair.Entry, error) {
	view, err := s.kv.View(ctx, shard)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	upper := keys.AppendUint64([]byte{rows.FamGarbage}, uint64(now.UnixMilli())+1)
	it := view.Scan(kv.ScanOptions{Lower: []byte{rows.FamGarbage}, Upper: upper})
	for ok := it.First(); ok && len(entries) < max && ctx.Err() == nil; ok = it.Next() {
		var id rows.VersionID
		copy(id[:], it.Key()[9:])
		if leases.has(newLease(leaseVersion, id)) {
			continue
		}
		e := repair.Entry{Key: append(binary.BigEndian.AppendUint16(nil, uint16(shard)), it.Key()...)}
		if e.Refs, err = s.garbageBlobs(view, it.Value()); err != nil {
			break
		}
		entries = append(entries, e)
	}
	if cerr := it.Close(); err == nil {
		err = cerr
	}
	if err == nil {
		err = ctx.Err()
	}
	return entries, err
}

// garbageBlobs returns the blobs of a collector entry.
func (s *Service) garbageBlobs(view kv.View, value []byte) ([]blobref.Ref, error) {
	g, err := rows.DecodeGarbage(value)
	if err != nil || g.Kind == rows.GarbageRefs {
		return g.Refs, err
	}
	var refs []blobref.Ref
	m, err := rows.OpenManifest(func(chunk uint32) ([]byte, error) {
		v, err := view.Get(rows.ChunkKey(g.Bucket, g.Key, g.ID, chunk))
		return v.Data, err
	})
	if errors.Is(err, kv.ErrNotFound) {
		return nil, nil // Done has removed the manifest already
	} else if err != nil {
		return nil, err
	}
	err = m.Each(0, func(_ int, _ int64, p *rows.Part) bool {
		refs = append(refs, p.Pieces...)
		return true
	})
	return refs, err
}

// Done removes entries whose blobs were deleted, together with the manifests that listed them.
func (s *Service) Done(ctx context.Context, entries []repair.Entry) error {
	const perCommit = 512
	batches := make(map[kv.Shard]*kv.Batch)
	for _, e := range entries {
		if len(e.Key) < 2 {
			return fmt.Errorf("object: collector entry %x is none of ours", e.Key)
		}
		shard, row := kv.Shard(binary.BigEndian.Uint16(e.Key)), e.Key[2:]
		v, err := s.kv.Get(ctx, shard, row)
		if errors.Is(err, kv.ErrNotFound) {
			continue
		} else if err != nil {
			return err
		}
		g, err := rows.DecodeGarbage(v.Data)
		if err != nil {
			return err
		}
		b := batches[shard]
		if b == nil {
			b = &kv.Batch{}
			batches[shard] = b
		}
		b.Delete(row)
		if g.Kind == rows.GarbageManifest {
			first := rows.ChunkKey(g.Bucket, g.Key, g.ID, 0)
			b.DeleteRange(first, append(bytes.Clone(first[:len(first)-4]), endOfChunks...))
		}
		if len(b.Ops) >= perCommit {
			if _, err := s.kv.Commit(ctx, shard, b); err != nil {
				return err
			}
			delete(batches, shard)
		}
	}
	for shard, b := range batches {
		if _, err := s.kv.Commit(ctx, shard, b); err != nil {
			return err
		}
	}
	return nil
}

// endOfChunks sorts after every chunk number.
var endOfChunks = []byte{0xFF, 0xFF, 0xFF, 0xFF}

// Live reports whether a blob is in use: a version or a part refers to it, a request may be reading it, or a write under way
// may still commit it. It reports false only if it found the blob unused before, at least a grace period ago.
func (s *Service) Live(ctx context.Context, owner blobref.BackRef, ref blobref.Ref) (bool, error) {
	n, err := rows.DecodeBackRef(owner)
	if err != nil {
		return false, err
	}
	// Check this first: a write releases its lease only after its rows are committed.
	leases, err := s.loadLeases(ctx)
	if err != nil || leases.has(writeLease(n.WriteID)) || leases.has(keyLease(n.Bucket, n.Key)) {
		return true, err
	}
	view, err := s.kv.View(ctx, s.shards.Bucket(n.Bucket).Of(n.Key))
	if err != nil {
		return false, err
	}
	defer view.Close()
	c := referenceSearch{view: view, BackRef: n, ref: ref}
	if n.Annotation {
		if live, err := c.inAnnotation(); live || err != nil {
			return live, err
		}
		return !s.orphans.confirmed(ref.ID, s.now(), leases.asOf, s.cfg.Grace), nil
	}
	for _, look := range [...]func() (bool, error){c.inCurrent, c.inParts, c.inItsVersion, c.inVersions, c.inRenamed} {
		if live, err := look(); live || err != nil {
			return live, err
		}
	}
	return !s.orphans.confirmed(ref.ID, s.now(), leases.asOf, s.cfg.Grace), nil
}

// referenceSearch searches for the record that refers to a blob.
type referenceSearch struct {
	rows.BackRef
	view kv.View
	ref  blobref.Ref
}

// inAnnotation looks for the row that lists the blobs of an annotation. The row exists as long as the annotation.
func (c *referenceSearch) inAnnotation() (bool, error) {
	_, err := c.view.Get(rows.PayloadKey(c.Bucket, c.Key, c.Upload, c.WriteID))
	if errors.Is(err, kv.ErrNotFound) {
		return false, nil
	}
	return err == nil, err
}

// inCurrent checks the current version.
func (c *referenceSearch) inCurrent() (bool, error) { return c.inRow(rows.ObjectKey(c.Bucket, c.Key)) }

// inItsVersion checks the noncurrent version that the blob was written for. That is the version of the write itself, or the
// one that completing the upload created.
func (c *referenceSearch) inItsVersion() (bool, error) {
	made := c.WriteID
	if !c.Upload.IsZero() {
		v, err := c.view.Get(rows.DoneKey(c.Bucket, c.Key, c.Upload))
		if errors.Is(err, kv.ErrNotFound) {
			return false, nil
		} else if err != nil {
			return false, err
		}
		var done rows.CompletedUpload
		if err := rows.Decode(v.Data, &done); err != nil {
			return false, err
		}
		copy(made[:], done.ID)
	}
	return c.inRow(rows.VersionKey(c.Bucket, c.Key, made))
}

// inParts checks the part of an upload that is not completed.
func (c *referenceSearch) inParts() (bool, error) {
	if c.Upload.IsZero() {
		return false, nil
	}
	v, err := c.view.Get(rows.PartKey(c.Bucket, c.Key, c.Upload, c.Number))
	if errors.Is(err, kv.ErrNotFound) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	var p rows.UploadedPart
	err = p.Decode(v.Data)
	return hasRef(p.Pieces, c.ref), err
}

// inVersions checks all noncurrent versions. It is the last and slowest check.
func (c *referenceSearch) inVersions() (live bool, err error) {
	lower := rows.KeyPrefix(rows.FamVersion, c.Bucket, c.Key, 0)
	it := c.view.Scan(kv.ScanOptions{Lower: lower, Upper: append(bytes.Clone(lower), endOfVersions...)})
	for ok := it.First(); ok && !live && err == nil; ok = it.Next() {
		live, err = c.inRecord(it.Value())
	}
	if cerr := it.Close(); err == nil {
		err = cerr
	}
	return live, err
}

func (c *referenceSearch) inRow(row []byte) (bool, error) {
	v, err := c.view.Get(row)
	if errors.Is(err, kv.ErrNotFound) {
		return false, nil
	} else if err != nil {
		return false, err
	}
	return c.inRecord(v.Data)
}

// inRecord reports whether the body of a version contains the blob.
func (c *referenceSearch) inRecord(value []byte) (bool, error) {
	var r record
	if err := r.Decode(value); err != nil {
		return false, err
	}
	switch {
	case !r.Is(rows.FlagManifest):
		refs, err := rows.DecodeRefs(r.Detail.Blobs)
		return hasRef(refs, c.ref), err
	case r.Upload != c.Upload: // blobs never move to another upload, nor from a part to an object that was put
		return false, nil
	}
	m, err := rows.OpenManifest(func(chunk uint32) ([]byte, error) {
		v, err := c.view.Get(rows.ChunkKey(c.Bucket, c.Key, r.ID, chunk))
		return v.Data, err
	})
	if err != nil {
		return false, err
	}
	p, _, ok, err := m.Find(max(c.Number, 1)) // the body of an object that was put is part 1 of its manifest
	return ok && err == nil && hasRef(p.Pieces, c.ref), err
}

func hasRef(refs []blobref.Ref, ref blobref.Ref) bool {
	for i := range refs {
		if refs[i].ID == ref.ID {
			return true
		}
	}
	return false
}

// orphanCandidates remembers blobs that nothing referred to when they were checked. Such a blob may belong to a version that
// was replaced a moment ago, and that a request is about to read. So it is an orphan only if nothing refers to it after the
// grace period, either. Until then the collector entry of a replaced version has removed its blobs.
type orphanCandidates struct {
	mu    sync.Mutex
	since map[blobref.ID]time.Time
}

// maxOrphanCandidates limits the memory. When it is reached, all candidates are discarded and the search begins again.
const maxOrphanCandidates = 1 << 17

// confirmed reports whether a blob that nothing refers to now was already found so a grace period before asOf.
func (s *orphanCandidates) confirmed(id blobref.ID, now, asOf time.Time, grace time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	since, ok := s.since[id]
	switch {
	case !ok:
		if s.since == nil || len(s.since) >= maxOrphanCandidates {
			s.since = make(map[blobref.ID]time.Time)
		}
		s.since[id] = now
		return false
	case asOf.Sub(since) < grace:
		return false
	}
	delete(s.since, id)
	return true
}

// dropBlobs deletes the blobs of a body that will not be committed. If that fails, they are orphans, which the collector
// deletes later.
func (s *Service) dropBlobs(ctx context.Context, refs []blobref.Ref) {
	if len(refs) == 0 {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), 30*time.Second)
	defer cancel()
	if err := s.blobs.Delete(ctx, refs...); err != nil {
		s.log.Warn("removing the blobs of a failed upload", "blobs", len(refs), "err", err)
	}
}
