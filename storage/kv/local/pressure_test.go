package local_test

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// stuckFlushes is a file system on which no table is created until released is closed.
type stuckFlushes struct {
	vfs.FS
	released chan struct{}
}

func (s stuckFlushes) Create(name string, category vfs.DiskWriteCategory) (vfs.File, error) {
	if strings.HasSuffix(name, ".sst") {
		<-s.released
	}
	return s.FS.Create(name, category)
}

// A host renews its lease in the control shard. A single server and a Raft log use Commit, and a replica uses Apply.
func TestFloodOfObjectWritesDoesNotStallTheControlShard(t *testing.T) {
	for _, method := range []string{"Commit", "Apply"} {
		synctest.Test(t, func(t *testing.T) {
			fsys := stuckFlushes{vfs.NewMem(), make(chan struct{})}
			st := open(t, testConfig(fsys))
			defer close(fsys.released)
			var position uint64
			write := func(shard kv.Shard, size int) (err error) {
				ctx, cancel := context.WithTimeout(t.Context(), 5*time.Second)
				defer cancel()
				var b kv.Batch
				b.Put([]byte("k"), make([]byte, size))
				synctest.Wait() // for the store to measure the pressure
				position++
				if method == "Apply" {
					_, err = st.Apply(ctx, shard, &b, position)
				} else {
					_, err = st.Commit(ctx, shard, &b)
				}
				return err
			}
			var stalled error
			for stalled == nil {
				stalled = write(1, 16<<10)
			}
			if !errors.Is(stalled, context.DeadlineExceeded) {
				t.Fatalf("%s in an index shard: %v, want it to wait", method, stalled)
			}
			for range 1000 {
				if err := write(kv.Control, 20); err != nil {
					t.Fatalf("%s in the control shard, while index shards are stalled: %v", method, err)
				}
			}
		})
	}
}
