package local_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// The filters of the records take 625 KB, and memtables leave less than that of the initial cache.
func TestNewKeysReadLittleAmongManyRecords(t *testing.T) {
	const records = 500_000
	for name, c := range map[string]struct{ table, limit, bytes int64 }{
		"the cache grows": {table: 512 << 10, limit: 15 << 20, bytes: 1000},
		// A table's index and a block of rows are less than its filter.
		"the cache cannot grow": {table: 16 << 20, bytes: 70_000},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				fsys := &countingFS{FS: vfs.NewMem()}
				cfg := local.Default("kv")
				cfg.FS, cfg.CacheBytes, cfg.MaxCacheBytes = fsys, 1<<20, c.limit
				cfg.MemTableBytes = uint64(c.table)
				st := open(t, cfg)
				loadRecords(t, st, records)
				time.Sleep(time.Minute)
				putNewRecords(t, st, fsys, records, 200)
				if read := putNewRecords(t, st, fsys, records, 200); int64(read) > c.bytes {
					t.Errorf("a new key has read %.0f bytes from files, want at most %d", read, c.bytes)
				}
			})
		})
	}
}
