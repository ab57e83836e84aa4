// Package localtest opens small stores in memory for tests.
//
// It closes a store when its test ends. The test fails if a view or another resource of the metadata store is still
// open. Tests of engines use package kvtest instead.
package localtest

import (
	"errors"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

// Open opens a store with only the control shard. If a test closes the metadata store and calls Open again with the
// same file system, the new store has the data of the first.
func Open(t testing.TB, fs vfs.FS) kv.Store {
	t.Helper()
	return OpenShards(t, fs, 1)
}

// OpenShards is like Open, for a store with the given number of shards, including the control shard.
func OpenShards(t testing.TB, fs vfs.FS, shards int) kv.Store {
	t.Helper()
	c := local.Default("/kv")
	c.FS, c.Shards, c.ReserveBytes, c.CacheBytes, c.MemTableBytes = fs, shards, 0, 1<<20, 4<<20
	c.DerivedBytes, c.BuildID = 1<<10, "test" // tiny, so that tests exercise derived tables both in memory and on disk

	// Without a reserve, the check has no effect. By default it would run millions of times in weeks of virtual time.
	c.SpaceInterval = time.Hour
	s, err := local.Open(c)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := s.Close(); err != nil && !errors.Is(err, kv.ErrClosed) {
			t.Error(err)
		}
	})
	return s
}
