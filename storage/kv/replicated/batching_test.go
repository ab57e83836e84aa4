package replicated_test

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
)

// slowSync is far above the delays of the network, so the virtual time of a test counts the syncs in a row.
const slowSync = 100 * time.Millisecond

// commitConcurrently runs 1,000 commits of 500 clients in shard 1.
func commitConcurrently(t testing.TB, nodes []*testNode, fill func(b *kv.Batch, n int)) {
	var clients sync.WaitGroup
	for client := range 500 {
		clients.Go(func() {
			for n := 2 * client; n < 2*client+2; n++ {
				b := new(kv.Batch)
				fill(b, n)
				if _, err := nodes[client%len(nodes)].Commit(t.Context(), 1, b); err != nil {
					t.Error(err)
				}
			}
		})
	}
	clients.Wait()
}

func TestConcurrentCommitsShareSyncs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		c.net.Delay = func() time.Duration { return 10 * time.Microsecond }
		c.configure = func(cfg *replicated.Config) { cfg.Kept = 1 << 20 } // trimming would sync too
		c.join("a", "b", "c")
		c.awaitConvergence()
		c.slowSyncs.Store(true)
		defer c.slowSyncs.Store(false)
		start := time.Now()
		commitConcurrently(t, []*testNode{c.testNode("a"), c.testNode("b"), c.testNode("c")},
			func(b *kv.Batch, n int) { b.Put(fmt.Append(nil, n), nil) })
		syncs := int(time.Since(start) / slowSync)
		t.Logf("%d syncs in a row", syncs)
		if syncs < 2 || syncs > 10 {
			t.Errorf("1,000 commits of 500 clients have waited for %d syncs in a row, want 2 to 10", syncs)
		}
	})
}

// checkColdRows commits batches whose conditions name rows that are in no cache, while the first read of a block takes
// a millisecond. It returns how long that has taken, and the most reads that one node had at a time.
func checkColdRows(t testing.TB) (took time.Duration, parallel int64) {
	var slow atomic.Bool
	var reading, most atomic.Int64
	var pageCache sync.Map
	st := testutil.MustGet(openThree(errorfs.Wrap(vfs.NewMem(), errorfs.InjectorFunc(func(op errorfs.Op) error {
		if !slow.Load() || op.Kind != errorfs.OpFileReadAt || !strings.Contains(op.Path, "/state/") {
			return nil
		}
		if _, cached := pageCache.Load(op); cached {
			return nil
		}
		defer pageCache.Store(op, true)
		if strings.HasPrefix(op.Path, "c/") {
			defer reading.Add(-1)
			if n := reading.Add(1); n > most.Load() {
				most.Store(n)
			}
		}
		time.Sleep(time.Millisecond)
		return nil
	}))))(t)
	defer st.Close()
	nodes := st.(*three).all
	// Each row has a block of its own.
	commitConcurrently(t, nodes, func(b *kv.Batch, n int) { b.Put(fmt.Append(nil, n), make([]byte, 8<<10)) })
	for _, m := range nodes {
		testutil.Must(t, m.CatchUp(t.Context(), 1))
		testutil.MustGet(m.cfg.State.Compact(t.Context()))(t)
	}
	slow.Store(true)
	start := time.Now()
	commitConcurrently(t, nodes, func(b *kv.Batch, n int) {
		b.IfExists(fmt.Append(nil, n))
		b.Put([]byte("last"), nil)
	})
	return time.Since(start), most.Load()
}

func TestConditionsAreReadFromTheDiskInParallel(t *testing.T) {
	if _, parallel := checkColdRows(t); parallel < 4 {
		t.Errorf("a node has read at most %d rows at a time, want at least 4", parallel)
	}
}

func BenchmarkConditionsOnColdRows(b *testing.B) {
	for b.Loop() {
		took, _ := checkColdRows(b)
		b.ReportMetric(1000/took.Seconds(), "commits/s")
	}
}
