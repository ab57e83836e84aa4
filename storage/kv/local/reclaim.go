package local

import (
	"context"
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
)

// A deletion is a small record, and Pebble compacts when enough bytes were written. So the space of large rows that are
// deleted would stay in use until the store has been written for a long time. Each shard therefore estimates how many
// bytes it has deleted, and is compacted when they are a quarter of its size. That rewrites at most three bytes for
// each byte that it frees. The estimate is not stored: after a restart only Compact frees what was deleted before.
// Large values are in blob files, which Pebble rewrites by itself once a compaction has dropped their keys.

const (
	sampledDeletes  = 32 // one deletion in so many reads the size of its row
	reclaimInterval = 10 * time.Second
)

// sampleDeletes adds to the estimate of the deleted bytes. The caller must hold the shard's lock, and must not have
// applied b yet.
func (sh *shard) sampleDeletes(b *kv.Batch) {
	for i := range b.Ops {
		if o := &b.Ops[i]; o.Kind == kv.OpDelete && rand.N(sampledDeletes) == 0 {
			if stored, closer, err := sh.st.db.Get(fsm.AppendKey(nil, sh.id, o.Key)); err == nil {
				sh.deleted.Add(sampledDeletes * uint64(len(o.Key)+len(stored)))
				_ = closer.Close()
			}
		}
	}
}

// Freed tells the store how many bytes a range deletion has removed from shard s. The shard must exist.
func (st *pebbleStore) Freed(s kv.Shard, bytes uint64) { st.shards[s].deleted.Add(bytes) }

// Size estimates the bytes on the disk that the keys in [lower, upper) of a shard take. A nil bound is the beginning or
// the end of the shard. The latest commits, up to some times Config.MemTableBytes, are not counted.
func (st *pebbleStore) Size(s kv.Shard, lower, upper []byte) uint64 {
	if !st.gate.enter() {
		return 0
	}
	defer st.leave()
	size, _ := st.db.EstimateDiskUsage(fsm.UserBounds(s, lower, upper)) // reads report a damaged table
	return size
}

// reclaim compacts the shards that have deleted much, until the store is closed.
func (st *pebbleStore) reclaim() {
	defer st.tasks.Done()
	t := time.NewTicker(reclaimInterval)
	defer t.Stop()
	for {
		select {
		case <-st.closed:
			return
		case <-t.C:
		}
		st.guard.ResumeRewrites(st.db)
		for _, sh := range st.shards {
			if deleted := sh.deleted.Load(); deleted < st.cfg.MemTableBytes || deleted < st.Size(sh.id, nil, nil)/4 {
				continue
			}
			if err := st.compact(context.Background(), sh); err != nil && !st.gate.isShut() {
				st.log.Warn("the space of deleted rows was not freed", "shard", sh.id, "err", err)
			}
		}
		st.compactSparse()
	}
}

// Compact rewrites the tables and blob files without the rows that were deleted or replaced, and returns the number of
// bytes by which those files have shrunk. Rows that an open view shows are kept. A shard is left as it is if the
// device has no space for a second copy of it.
func (st *pebbleStore) Compact(ctx context.Context) (freed uint64, err error) {
	if !st.gate.enter() {
		return 0, kv.ErrClosed
	}
	defer st.leave()
	before := st.fileBytes()
	for _, sh := range st.shards {
		if err := st.compact(ctx, sh); err != nil {
			return 0, fmt.Errorf("local: compact shard %d: %w", sh.id, err)
		}
	}
	if err := st.guard.CollectGarbage(ctx, st.db); err != nil {
		return 0, fmt.Errorf("local: compact blob files: %w", err)
	}
	return uint64(max(0, before-st.fileBytes())), nil
}

// fileBytes returns the size of all tables and blob files.
func (st *pebbleStore) fileBytes() int64 {
	m := st.db.Metrics()
	return m.Total().TablesSize + int64(m.BlobFiles.LiveSize)
}

func (st *pebbleStore) compact(ctx context.Context, sh *shard) error {
	if err := st.Err(); err != nil {
		return err
	}
	if free, known := st.Free(); known &&
		(free < st.cfg.MemTableBytes || free+sh.deleted.Load() < st.Size(sh.id, nil, nil)) {
		return nil // the rows that remain are written before the old tables are removed
	}
	sh.deleted.Store(0)
	lower, upper := fsm.UserBounds(sh.id, nil, nil)
	return st.compactRange(ctx, lower, upper)
}

func (st *pebbleStore) compactRange(ctx context.Context, lower, upper []byte) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() { // Pebble would wait forever for a flush that cannot end
		defer cancel()
		select {
		case <-ctx.Done():
		case <-st.closed:
		case <-st.guard.Failed():
		}
	}()
	return readError(st.db.Compact(ctx, lower, upper, true))
}
