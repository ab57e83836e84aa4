package replicated_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
)

// newClusterWith returns a cluster of the nodes a, b and c with one shard and changed settings.
func newClusterWith(t *testing.T, configure func(*replicated.Config)) *cluster {
	c := newCluster(t, 1, 1)
	c.configure = func(cfg *replicated.Config) {
		cfg.Compress = false
		if configure != nil {
			configure(cfg)
		}
	}
	c.join("a", "b", "c")
	c.awaitConvergence()
	return c
}

// noise returns a value that cannot be compressed.
func noise(n int) string {
	p := make([]byte, n)
	for i := range p {
		p[i] = byte(rand.Uint32())
	}
	return string(p)
}

// fill puts rows of 10,000 bytes to shard s through node a.
func (c *cluster) fill(s kv.Shard, rows int) {
	for i := range rows {
		testutil.Must(c.t, put(c.testNode("a"), s, fmt.Sprint("row", i), noise(10_000)))
	}
}

// write puts 100 bytes through node a twenty times a second, until stop is called.
func (c *cluster) write() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var writing sync.WaitGroup
	a := c.testNode("a")
	writing.Go(func() {
		for ; ctx.Err() == nil; time.Sleep(50 * time.Millisecond) {
			if err := put(a, 0, "k", noise(100)); err != nil {
				c.t.Errorf("a write has failed: %v", err)
			}
		}
	})
	return func() { cancel(); writing.Wait() }
}

// entries returns the number of entries in a node's log of shard 0.
func (c *cluster) entries(id string) (n int) {
	v := testutil.MustGet(c.testNode(id).cfg.Log.View(c.t.Context(), 0))(c.t)
	defer v.Close()
	it := v.Scan(kv.ScanOptions{Lower: []byte("e"), Upper: []byte("f")})
	defer it.Close()
	for ok := it.First(); ok; ok = it.Next() {
		n++
	}
	return n
}

// replica returns what a survey by node a says about a node's replica of shard 0.
func (c *cluster) replica(id string) (r replicated.Replica, tolerates int) {
	h := c.testNode("a").Survey(c.t.Context())[0]
	for _, r := range h.Replicas {
		if r.Node == id {
			return r, h.Tolerates()
		}
	}
	c.t.Fatalf("the survey %+v lacks node %s", h, id)
	return r, 0
}

func TestRestartedNodeGetsOnlyWhatItMissed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClusterWith(t, func(cfg *replicated.Config) { cfg.KeptTime = time.Hour })
		c.fill(0, 20)
		time.Sleep(3 * time.Second) // until the new node has reported
		c.stop("c")
		if r, tolerates := c.replica("c"); r.State != replicated.ReplicaUnreachable || tolerates != 0 {
			t.Errorf("the stopped node is %q, and %d more may fail; want unreachable and 0", r.State, tolerates)
		}
		const missed = 100
		for i := range missed {
			testutil.Must(t, put(c.testNode("a"), 0, fmt.Sprint(i), noise(1000)))
			time.Sleep(400 * time.Millisecond)
		}
		c.stop("a") // the node that leads next has kept the entries too
		testutil.Must(t, c.start("c"))
		c.awaitConvergence()
		if s := c.testNode("c").Status()[0]; s.Snapshots > 0 || s.EntryBytes > 2*missed*1000 {
			t.Errorf("the node missed %d bytes, and got %d snapshots and %d bytes of entries; want only the entries",
				missed*1000, s.Snapshots, s.EntryBytes)
		}
		testutil.Must(t, c.start("a"))
		time.Sleep(10 * time.Second)
		if r, tolerates := c.replica("c"); r.State != replicated.ReplicaCurrent || tolerates != 1 {
			t.Errorf("the node that has caught up is %q, and %d may fail; want current and 1", r.State, tolerates)
		}
		if n := c.entries("b"); n > 48 {
			t.Errorf("the log has %d entries although all nodes have caught up, want about 16", n)
		}
	})
}

func TestLogsKeepLimitedEntriesForAnUnreachableNode(t *testing.T) {
	for name, configure := range map[string]func(*replicated.Config){
		"time":  func(cfg *replicated.Config) { cfg.KeptTime = 20 * time.Second },
		"bytes": func(cfg *replicated.Config) { cfg.KeptTime, cfg.KeptBytes = time.Hour, 100_000 },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newClusterWith(t, configure)
				c.stop("c")
				for range 150 {
					testutil.Must(t, put(c.testNode("a"), 0, "k", noise(10_000)))
				}
				time.Sleep(35 * time.Second)
				if n := c.entries("a"); n > 48 {
					t.Errorf("the log has %d entries beyond its limit, want about 16", n)
				}
				testutil.Must(t, c.start("c"))
				c.compare()
			})
		})
	}
}

// The snapshot takes many times as long as the writer needs to fill a log.
func TestSlowNodeGetsOneSnapshotUnderWrites(t *testing.T) {
	for _, id := range []string{"c", "new"} {
		t.Run(id, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := newClusterWith(t, nil)
				if id == "c" {
					c.stop("c")
				}
				c.fill(0, 100)
				defer c.write()()
				time.Sleep(10 * time.Second)
				c.slowImports.Store(true)
				if id != "c" {
					c.disks[id] = vfs.NewCrashableMem()
					c.nodes = append(c.nodes, replicated.NodeInfo{ID: id})
				}
				testutil.Must(t, c.start(id))
				c.setRole(id, replicated.Learner)
				time.Sleep(4 * time.Second)
				if r, _ := c.replica(id); r.State != replicated.ReplicaCatchingUp || r.Received == 0 || r.Behind == 0 {
					t.Errorf("during the snapshot the replica is %+v, want catching up with progress", r)
				}
				time.Sleep(20 * time.Second)
				if r, _ := c.replica(id); r.State != replicated.ReplicaCurrent {
					t.Errorf("after 24 s the replica is %+v, want current", r)
				}
				if n := c.testNode(id).Status()[0].Snapshots; n != 1 {
					t.Errorf("the node got %d snapshots, want 1", n)
				}
			})
		})
	}
}

func TestFiveNodesGoOnWithoutAnyTwo(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const shards = 3
		c := newCluster(t, shards, 1, "a", "b", "c", "d", "e")
		for s := range kv.Shard(shards) {
			testutil.Must(t, put(c.testNode("a"), s, "k", "old"))
		}
		if _, tolerates := c.replica("a"); tolerates != 2 {
			t.Errorf("the survey says that %d of five nodes may fail, want 2", tolerates)
		}
		c.cutPower("c", "d")
		for s := range kv.Shard(shards) {
			c.want("e", s, "k", "old")
			testutil.Must(t, put(c.testNode("a"), s, "k", "new"))
		}
	})
}
