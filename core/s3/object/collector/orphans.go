package collector

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/bloblease"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Live reports whether a blob is in use: a version or a part refers to it, a request may be reading it, or a write
// under way may still commit it. It reports false only if it found the blob unused before, at least a grace period ago.
func (c *Collector) Live(ctx context.Context, owner blobref.BackRef, ref blobref.Ref) (bool, error) {
	leases, err := c.leases.Load(ctx) // first: a write releases its lease only after its rows are committed
	if err != nil {
		return true, err
	}
	if used, err := c.referenced(ctx, leases, owner, ref); used || err != nil {
		return used, err
	}
	return !c.orphans.confirmed(ref.ID, time.Now(), leases.AsOf, c.grace), nil
}

// Referenced reports whether a record or a known lease refers to a blob now. A write that has just begun on another
// node is not known yet.
func (c *Collector) Referenced(ctx context.Context, owner blobref.BackRef, ref blobref.Ref) (bool, error) {
	leases, err := c.leases.Load(ctx)
	if err != nil {
		return true, err
	}
	return c.referenced(ctx, leases, owner, ref)
}

func (c *Collector) referenced(
	ctx context.Context, leases bloblease.Snapshot, owner blobref.BackRef, ref blobref.Ref,
) (bool, error) {
	n, err := rows.DecodeBackRef(owner)
	if err != nil {
		return false, err
	}
	if leases.Writes(n.WriteID) || leases.ReadsKey(n.Bucket, n.Key) {
		return true, nil
	}
	var used bool
	err = kv.Read(ctx, c.store, c.shards.Bucket(n.Bucket).Of(n.Key), func(view kv.View) (err error) {
		used, err = (&referenceSearch{view: view, BackRef: n, ref: ref}).anywhere()
		return err
	})
	// On error, report the blob as in use.
	return used || err != nil, err
}

// anywhere checks all rows that can refer to the blob, the most likely ones first.
func (c *referenceSearch) anywhere() (bool, error) {
	if c.Annotation {
		return c.inAnnotation()
	}
	for _, look := range [...]func() (bool, error){
		c.inCurrent, c.inParts, c.inItsVersion, c.inItsSharedBody, c.inVersions, c.inRenamed, c.inSharedBodies,
	} {
		if live, err := look(); live || err != nil {
			return live, err
		}
	}
	return false, nil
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

// inItsVersion checks the noncurrent version that the blob was written for. That is the version of the write itself, or
// the one that completing the upload created.
func (c *referenceSearch) inItsVersion() (bool, error) {
	versionID := c.WriteID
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
		copy(versionID[:], done.ID)
	}
	return c.inRow(rows.VersionKey(c.Bucket, c.Key, versionID))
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

// inVersions checks all noncurrent versions.
func (c *referenceSearch) inVersions() (live bool, err error) {
	lower := rows.KeyPrefix(rows.FamVersion, c.Bucket, c.Key, 0)
	it := c.view.Scan(kv.ScanOptions{Lower: lower, Upper: rows.KeyEnd(rows.FamVersion, c.Bucket, c.Key)})
	for ok := it.First(); ok && !live && err == nil; ok = it.Next() {
		live, err = c.inRecord(it.Value())
	}
	cerr := it.Close()
	if err == nil {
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

// inRecord reports whether the data of a version contains the blob.
func (c *referenceSearch) inRecord(value []byte) (bool, error) {
	var r rows.Version
	if err := r.Decode(value); err != nil {
		return false, err
	}
	switch {
	// A version in a remote tier still lists its blobs, but no longer uses the local ones.
	case !r.Cold.IsZero():
		return false, nil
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
	p, _, ok, err := m.Find(max(c.Number, 1)) // the data of an object that was put is part 1 of its manifest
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

// orphanCandidates remembers blobs that nothing referred to when they were checked. Such a blob may belong to a version
// that was replaced a moment ago, and that a request is about to read. So it is an orphan only if nothing refers to it
// after the grace period, either. By then the garbage collection entry of a replaced version has removed its blobs.
type orphanCandidates struct {
	mu    sync.Mutex
	since map[blobref.ID]time.Time
	moved time.Time // when a candidate was last added or confirmed
}

// maxOrphanCandidates limits the memory. When it is reached, further blobs wait until candidates are confirmed.
const maxOrphanCandidates = 1 << 17

// staleCandidates is the time beyond the grace period after which a full table without progress is discarded: its blobs
// were deleted by others, or are in use. The time is longer than the interval between two searches for orphans.
const staleCandidates = 48 * time.Hour

// confirmed records a blob as unreferenced, and reports whether it was first recorded at least a grace period before
// asOf.
func (s *orphanCandidates) confirmed(id blobref.ID, now, asOf time.Time, grace time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	since, ok := s.since[id]
	switch {
	case !ok:
		if s.since == nil || len(s.since) >= maxOrphanCandidates && now.Sub(s.moved) > grace+staleCandidates {
			s.since = make(map[blobref.ID]time.Time)
		}
		if len(s.since) < maxOrphanCandidates {
			s.since[id], s.moved = now, now
		}
		return false
	case asOf.Sub(since) < grace:
		return false
	}
	delete(s.since, id)
	s.moved = now
	return true
}

// inRenamed checks the objects that had the key of the blob when it was written and were renamed since.
func (c *referenceSearch) inRenamed() (bool, error) {
	id := c.Upload
	if id.IsZero() {
		id = c.WriteID
	}
	v, err := c.view.Get(rows.MovedKey(c.Bucket, c.Key, id))
	if err == nil {
		return c.at(string(v.Data)).inAny()
	} else if !errors.Is(err, kv.ErrNotFound) {
		return false, err
	}
	// A version's ID can differ from its write ID, so check every rename from this key.
	lower := rows.KeyPrefix(rows.FamMoved, c.Bucket, c.Key, 0)
	it := c.view.Scan(kv.ScanOptions{Lower: lower, Upper: rows.KeyEnd(rows.FamMoved, c.Bucket, c.Key)})
	live := false
	err = nil
	for ok := it.First(); ok && !live && err == nil; ok = it.Next() {
		live, err = c.at(string(it.Value())).inAny()
	}
	return live, errors.Join(err, it.Close())
}

// at returns the same search for another key.
func (c *referenceSearch) at(key string) *referenceSearch {
	d := *c
	d.Key = key
	return &d
}

func (c *referenceSearch) inAny() (bool, error) {
	live, err := c.inCurrent()
	if !live && err == nil {
		live, err = c.inVersions()
	}
	return live, err
}
