// Package collector tells storage/repair which blobs of objects it may delete and which it must keep.
//
// It guarantees that a blob is not offered for deletion while a record refers to it, before the grace period of its
// version has ended, or while a request on any node holds a blob lease on it.
//
// It needs the rows of the index shards and the blob leases. It may not know bucket names, principals or requests, and
// it deletes no blob itself.
package collector

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/object/bloblease"
	"github.com/aureole-cloud/aureole/core/object/rows"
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

// New returns a Collector. grace is how long blobs stay after their version has ended.
func New(store kv.Store, shards *rows.ShardMap, leases *bloblease.Table, grace time.Duration) *Collector {
	return &Collector{store: store, shards: shards, leases: leases, grace: grace}
}

// Due returns at most max collector entries that are due at now and that no request is reading. The entries of
// a shard are returned oldest first.
func (c *Collector) Due(ctx context.Context, now time.Time, max int) ([]repair.Entry, error) {
	leases, err := c.leases.Load(ctx)
	if err != nil {
		return nil, err
	}
	var entries []repair.Entry
	for shard := kv.Control + 1; int(shard) < c.store.Shards() && len(entries) < max; shard++ {
		if entries, err = c.dueIn(ctx, shard, leases, now, max, entries); err != nil {
			return nil, fmt.Errorf("collector: entries of shard %d: %w", shard, err)
		}
	}
	return entries, nil
}

func (c *Collector) dueIn(
	ctx context.Context, shard kv.Shard, leases bloblease.Snapshot, now time.Time, max int, entries []repair.Entry,
) ([]repair.Entry, error) {
	view, err := c.store.View(ctx, shard)
	if err != nil {
		return nil, err
	}
	defer view.Close()
	upper := keys.AppendUint64([]byte{rows.FamGarbage}, uint64(now.UnixMilli())+1)
	it := view.Scan(kv.ScanOptions{Lower: []byte{rows.FamGarbage}, Upper: upper})
	for ok := it.First(); ok && len(entries) < max && ctx.Err() == nil; ok = it.Next() {
		var id rows.VersionID
		copy(id[:], it.Key()[9:])
		if leases.ReadsVersion(id) {
			continue
		}
		e := repair.Entry{Key: append(binary.BigEndian.AppendUint16(nil, uint16(shard)), it.Key()...)}
		if e.Refs, err = garbageBlobs(view, it.Value()); err != nil {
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
func garbageBlobs(view kv.View, value []byte) ([]blobref.Ref, error) {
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
func (c *Collector) Done(ctx context.Context, entries []repair.Entry) error {
	const perCommit = 512
	batches := make(map[kv.Shard]*kv.Batch)
	for _, e := range entries {
		if len(e.Key) < 2 {
			return fmt.Errorf("collector: malformed key %x of an entry", e.Key)
		}
		shard, row := kv.Shard(binary.BigEndian.Uint16(e.Key)), e.Key[2:]
		v, err := c.store.Get(ctx, shard, row)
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
			if _, err := c.store.Commit(ctx, shard, b); err != nil {
				return err
			}
			delete(batches, shard)
		}
	}
	for shard, b := range batches {
		if _, err := c.store.Commit(ctx, shard, b); err != nil {
			return err
		}
	}
	return nil
}

// endOfChunks sorts after every chunk number.
var endOfChunks = []byte{0xFF, 0xFF, 0xFF, 0xFF}
