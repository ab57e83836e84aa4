// Package collector makes the garbage collection decisions for object data: it tells storage/repair which blobs may be
// deleted. It deletes no blob itself.
//
// Garbage is found in two ways. The commit that deletes or replaces a version queues its blobs in a "collector entry",
// which [Collector.Due] returns later. Orphans, such as the blobs of a write that crashed, have no entry. To find them,
// storage/repair scans the devices and calls [Collector.Live].
//
// # Invariants
//
//   - A blob is kept while a record refers to it, or while a request on any node holds a blob lease on it.
//   - The blobs of a deleted version are kept for a grace period, because a request may have read the old record while
//     its lease is not yet visible on this node. For the same reason, a blob is an orphan only after it has been found
//     unreferenced twice, a grace period apart.
//   - Leases are loaded before records are read. A writer commits its record and then releases its lease, so a check in
//     the opposite order could miss both.
//   - No entry is due for one grace period after a clock correction, which may have made entries and leases expire
//     early.
//   - An entry is removed only after its blobs, so an interrupted deletion is retried. Blobs that copies share are
//     deleted with the entry of their last holder (see shared.go).
//
// The package needs the object index and the blob leases. It must not depend on bucket names, principals or requests.
package collector

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/bloblease"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/repair"
)

// Collector implements repair.Source and repair.Liveness for the blobs of objects. It is safe for concurrent use.
type Collector struct {
	store   kv.Store
	shards  *rows.ShardMap
	leases  *bloblease.Table
	grace   time.Duration
	orphans orphanCandidates
}

// New returns a Collector. grace is how long blobs are kept after their version is deleted.
func New(store kv.Store, shards *rows.ShardMap, leases *bloblease.Table, grace time.Duration) *Collector {
	return &Collector{store: store, shards: shards, leases: leases, grace: grace}
}

// Due returns at most max collector entries that are due at now and that no request is reading, from the shards that
// are assigned to this node. The entries of a shard are returned oldest first. now must derive from time.Now: only its
// offset from the current time matters.
func (c *Collector) Due(ctx context.Context, now time.Time, max int) ([]repair.Entry, error) {
	clock := kv.TimeOf(c.store)
	if time.Since(clock.Corrected) < c.grace { // a clock correction may have expired grace periods and leases early
		return nil, nil
	}
	now = clock.Steady.Add(time.Until(now))
	due := kv.ScanOptions{
		Lower: []byte{rows.FamGarbage}, Upper: keys.AppendUint64([]byte{rows.FamGarbage}, uint64(now.UnixMilli())+1),
	}
	shards, err := kv.Assigned(ctx, c.store)
	if err == nil {
		shards, err = kv.Occupied(ctx, c.store, shards, due)
	}
	if err != nil || len(shards) == 0 {
		return nil, err
	}
	leases, err := c.leases.Load(ctx)
	if err != nil {
		return nil, err
	}
	var entries []repair.Entry
	for _, shard := range shards {
		err := kv.Read(ctx, c.store, shard, func(view kv.View) (err error) {
			started := time.Now()
			it := view.Scan(due)
			for ok := it.First(); ok && err == nil && len(entries) < max; ok = it.Next() {
				var id rows.VersionID
				// The version ID follows the family byte and the 8-byte due time.
				copy(id[:], it.Key()[9:])
				if leases.ReadsVersion(id) {
					continue
				}
				var e repair.Entry
				e, err = readEntry(view, shard, it.Key(), it.Value())
				entries = append(entries, e)
				if ctx.Err() != nil || time.Since(started) > kv.ReadBudget {
					break
				}
			}
			return errors.Join(err, it.Close(), ctx.Err())
		})
		if err != nil {
			return nil, fmt.Errorf("collector: entries of shard %d: %w", shard, err)
		} else if len(entries) == max {
			break
		}
	}
	return entries, nil
}

// Queued calls fn for the blobs of all collector entries of all shards.
func (c *Collector) Queued(ctx context.Context, fn func(blobref.Ref)) error {
	all := kv.ScanOptions{Lower: []byte{rows.FamGarbage}, Upper: []byte{rows.FamGarbage + 1}}
	shards, err := kv.Occupied(ctx, c.store, kv.IndexShards(c.store), all)
	for _, shard := range shards {
		for rest := all; rest.Lower != nil && err == nil; {
			err = kv.Read(ctx, c.store, shard, func(view kv.View) (err error) {
				started, it := time.Now(), view.Scan(rest)
				rest.Lower = nil
				for ok := it.First(); ok && err == nil && rest.Lower == nil; ok = it.Next() {
					var e repair.Entry
					e, err = readEntry(view, shard, it.Key(), it.Value())
					for _, ref := range e.Refs {
						fn(ref)
					}
					if time.Since(started) > kv.ReadBudget {
						rest.Lower = keys.Next(it.Key())
					}
				}
				return errors.Join(err, it.Close())
			})
		}
	}
	return err
}

// readEntry returns the entry of a row. The key of an entry is its shard (2 bytes), its kind (1 byte) and its row.
func readEntry(view kv.View, shard kv.Shard, row, value []byte) (repair.Entry, error) {
	g, err := rows.DecodeGarbage(value)
	key := append(binary.BigEndian.AppendUint16(nil, uint16(shard)), byte(g.Kind))
	e := repair.Entry{Key: append(key, row...), Refs: g.Refs}
	if err == nil && g.Kind == rows.GarbageShared {
		e.Refs, err = unreferencedBlobs(view, g.Shared)
	} else if err == nil && g.Kind == rows.GarbageManifest {
		e.Refs, err = manifestBlobs(view, g)
	}
	return e, err
}

// manifestBlobs returns the blobs of the manifest that a collector entry names.
func manifestBlobs(view kv.View, g rows.Garbage) ([]blobref.Ref, error) {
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
func (c *Collector) Done(ctx context.Context, entries []repair.Entry) error {
	const perCommit = 512
	batches := make(map[kv.Shard]*kv.Batch)
	holders := make(map[kv.Shard][]repair.Entry)
	for _, e := range entries {
		if len(e.Key) < 3 {
			return fmt.Errorf("collector: malformed key %x of an entry", e.Key)
		}
		shard, row := kv.Shard(binary.BigEndian.Uint16(e.Key)), e.Key[3:]
		if e.Key[2] == rows.GarbageShared {
			holders[shard] = append(holders[shard], e)
			continue
		}
		b := batches[shard]
		if b == nil {
			b = &kv.Batch{}
			batches[shard] = b
		}
		b.Delete(row)
		if e.Key[2] == rows.GarbageManifest || e.Key[2] == rows.GarbageChunks {
			if err := c.deleteManifest(ctx, shard, row, b); err != nil {
				return err
			}
		}
		if len(b.Ops) >= perCommit {
			if err := c.commitDone(ctx, shard, b); err != nil {
				return err
			}
			delete(batches, shard)
		}
	}
	for shard, b := range batches {
		if err := c.commitDone(ctx, shard, b); err != nil {
			return err
		}
	}
	for shard, left := range holders {
		for len(left) > 0 {
			n, err := c.releaseHolders(ctx, shard, left)
			if err != nil {
				return err
			}
			left = left[n:]
		}
	}
	return nil
}

// commitDone commits the removal of finished entries. It succeeds even if another collector has removed one of the
// entries: the others are offered again.
func (c *Collector) commitDone(ctx context.Context, shard kv.Shard, b *kv.Batch) error {
	if _, err := c.store.Commit(ctx, shard, b); !errors.Is(err, kv.ErrConditionFailed) {
		return err
	}
	return nil
}

// deleteManifest adds to a batch the deletion of the manifest that an entry names, if the entry still exists.
func (c *Collector) deleteManifest(ctx context.Context, shard kv.Shard, row []byte, b *kv.Batch) error {
	v, err := c.store.Get(ctx, shard, row)
	if errors.Is(err, kv.ErrNotFound) {
		return nil
	} else if err != nil {
		return err
	}
	g, err := rows.DecodeGarbage(v.Data)
	if err == nil {
		b.IfExists(row) // once another collector is done, a replica may write a manifest with this ID again
		deleteChunks(b, g)
	}
	return err
}

func deleteChunks(b *kv.Batch, g rows.Garbage) {
	first := rows.ChunkKey(g.Bucket, g.Key, g.ID, 0)
	// The last 4 bytes of a chunk's key are its number.
	b.DeleteRange(first, append(bytes.Clone(first[:len(first)-4]), endOfChunks...))
}

// endOfChunks sorts after every chunk number.
var endOfChunks = []byte{0xFF, 0xFF, 0xFF, 0xFF}
