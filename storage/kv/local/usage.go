package local

import (
	"errors"
	"fmt"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// Usage returns the store's statistics. After Close they are all zero.
func (st *pebbleStore) Usage() kv.Usage {
	if !st.gate.enter() {
		return kv.Usage{}
	}
	defer st.leave()
	m := st.db.Metrics()
	return kv.Usage{
		DiskBytes:     m.DiskSpaceUsage(),
		FreeBytes:     st.space.free.Load(),
		MemTableBytes: m.MemTable.Size,
		CacheBytes:    uint64(m.BlockCache.Size),
		CacheHits:     uint64(m.BlockCache.Hits),
		CacheMisses:   uint64(m.BlockCache.Misses),
		LogBytes:      m.WAL.BytesWritten,
		Commits:       st.commits.Load(),
		Conflicts:     st.conflict.Load(),
		Refused:       st.refused.Load(),
		Stalls:        st.stalls.Load(),
		Watchers:      int(st.watchers.Load()),
		Views:         int(st.views.Load()),
		ReadAmp:       m.ReadAmp(),
		CompactDebt:   m.Compact.EstimatedDebt,
		Damaged:       len(st.Damaged()),
	}
}

// Checkpoint creates a consistent copy of the store in dir, which must not exist. The copy can be opened as a store,
// and has every commit that has returned before the call. dir should be on the same device, because tables are hard
// links then.
func (st *pebbleStore) Checkpoint(dir string) error {
	if !st.gate.enter() {
		return kv.ErrClosed
	}
	defer st.leave()
	if err := st.Err(); err != nil {
		return err
	}
	err := st.checkpoint(dir)
	if errors.Is(err, ErrDamaged) {
		// Everything in the log is also in memory. After it was written to tables, the damaged log is not needed any
		// more.
		st.log.Error("metadata store is damaged on disk; flushing the in-memory data to tables", "err", err)
		if err = errors.Join(st.cfg.FS.RemoveAll(dir), st.db.Flush()); err == nil {
			err = st.checkpoint(dir)
		}
	}
	if err != nil {
		return fmt.Errorf("local: checkpoint to %s: %w", dir, err)
	}
	return st.Err() // pebbledb.Guard may have hidden a failed sync from Pebble
}

func (st *pebbleStore) checkpoint(dir string) error {
	// Record what is durable now, to verify below that the copy has all of it.
	durable, err := st.mark.Durable()
	if err != nil {
		return err
	}
	if err := st.db.Checkpoint(dir, pebble.WithFlushedWAL()); err != nil {
		if damage := st.mark.CheckManifest(); damage != nil {
			return damage // Pebble only returns "unexpected EOF"
		}
		return err
	}
	if err := pebbledb.TrimCopy(st.cfg.FS, dir); err != nil {
		return err
	}
	return st.mark.CheckCopy(dir, durable)
}

// Full reports whether the store refuses batches that free nothing, because its device is short of space.
func (st *pebbleStore) Full() bool { return st.space.low.Load() || st.guard.WaitsForSpace() }
