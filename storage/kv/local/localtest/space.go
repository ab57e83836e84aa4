package localtest

import (
	"context"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// LowSpace wraps a store and simulates low disk space while Short is set.
type LowSpace struct {
	kv.Store
	Short atomic.Bool
	full  *local.Store // a store that is always low on space; its Admit decides which batches pass
}

// NewLowSpace wraps a store.
func NewLowSpace(t testing.TB, store kv.Store) *LowSpace {
	t.Helper()
	fs, c := vfs.NewMem(), local.Default("/kv")
	fs.TestingSetDiskUsage(vfs.DiskUsage{AvailBytes: c.ReserveBytes * 3 / 4, TotalBytes: 1 << 40})
	c.FS, c.Shards, c.CacheBytes, c.MemTableBytes = fs, 1, 1<<20, 4<<20
	judge, err := local.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = judge.Close() })
	return &LowSpace{Store: store, full: judge}
}

// Commit implements kv.Store.
func (s *LowSpace) Commit(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	if err := s.full.Admit(ctx, b); err != nil && s.Short.Load() {
		return kv.Result{}, err
	}
	return s.Store.Commit(ctx, shard, b)
}
