package hostaccess

import (
	"encoding/binary"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// markerRow says whether an index shard is frozen or has moved to a database; see package index.
	markerRow, markerFrozen = "\x00index", "frozen"
	// bucketSpan is the length of the family and the bucket at the start of a key.
	bucketSpan = 1 + 8
	// chunkObjects begins the keys of the objects that hold the blocks of snapshots.
	chunkObjects = "chunks/"
)

// inSystemBucket reports whether a row of an index shard belongs to Config.Bucket.
func (c *call) inSystemBucket(key []byte) (bool, error) {
	if c.bucket.Load() == 0 {
		var b rows.Bucket
		v, err := c.cfg.Store.Get(c.ctx, kv.Control, rows.NameKey(c.cfg.Bucket))
		if err == nil {
			err = rows.Decode(v.Data, &b)
		}
		if err != nil { // not wrapped: kv.ErrNotFound would be taken for the absence of the host's row
			return false, fmt.Errorf("%w: the bucket of images: %v", kv.ErrUnavailable, err)
		}
		c.bucket.Store(b.ID)
	}
	return len(key) >= bucketSpan && binary.BigEndian.Uint64(key[1:]) == c.bucket.Load(), nil
}

// declaredInIndex is declared for an index shard.
func (c *call) declaredInIndex(key []byte) (ok bool, span int, err error) {
	switch {
	case len(key) < bucketSpan:
		return string(key) == markerRow, 0, nil
	case key[0] == rows.FamCounter: // a host learns the random IDs of buckets only for its accounts
		return true, bucketSpan, nil
	}
	ok, err = c.inSystemBucket(key)
	return ok, bucketSpan, err
}

// indexRow lets a host store the blocks of snapshots.
func (w *write) indexRow(op kv.Op) bool {
	if string(op.Key) == markerRow { // any writer ends a cutover that takes too long
		v, err := w.cfg.Store.Get(w.ctx, w.shard, op.Key)
		return op.Kind == kv.OpDelete && w.unchanged(op.Key, v, err) && string(v.Data) == markerFrozen
	}
	switch op.Key[0] {
	case rows.FamGarbage: // the blobs of a write that has failed
		g, err := rows.DecodeGarbage(op.Value) // for another kind, the collector would delete rows of any bucket
		return op.Kind == kv.OpPut && err == nil && g.Kind == rows.GarbageRefs &&
			len(op.Key) == len(rows.GarbageKey(time.Time{}, rows.VersionID{}))
	case rows.FamCounter:
		return op.Kind == kv.OpAdd && w.holds(w.inSystemBucket(op.Key))
	case rows.FamObject, rows.FamBody:
		return w.holds(w.inSystemBucket(op.Key)) && hasPrefix(op.Key[bucketSpan:], chunkObjects) &&
			(op.Kind == kv.OpDelete || op.Kind == kv.OpPut && (op.Key[0] == rows.FamBody || isSmallObject(op.Value)))
	}
	return false
}

// isSmallObject reports whether a record is readable and names all its blobs itself. A backup fails at a record whose
// blobs it cannot list.
func isSmallObject(value []byte) bool {
	var r rows.Version
	if r.Decode(value) != nil || r.Is(rows.FlagManifest) || r.Detail.Annotations != nil || r.Shared != "" {
		return false
	}
	_, err := rows.DecodeRefs(r.Detail.Blobs)
	return err == nil
}
