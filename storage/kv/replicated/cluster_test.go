package replicated_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// withThree runs f with a cluster of three nodes and one shard.
func withThree(t *testing.T, f func(t *testing.T, c *cluster)) {
	synctest.Test(t, func(t *testing.T) { f(t, newCluster(t, 1, 1, "a", "b", "c")) })
}

func TestNewNodesGetRowsThatPredateTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		c.disks["a"] = vfs.NewCrashableMem()
		alone := testutil.MustGet(openLocal(c.disks["a"], "a/state", 2))(c.t)
		value := strings.Repeat("x", 10_000) // together, the values fill several tables
		for i := range 100 {
			testutil.Must(c.t, put(alone, 1, fmt.Sprint(i), value))
		}
		testutil.Must(c.t, alone.Close())
		c.join("a", "b", "c")
		c.awaitConvergence()
		c.cutPower("a", "b", "c")
		testutil.Must(c.t, c.start("b", "c"))
		for i := range 100 {
			c.want("b", 1, fmt.Sprint(i), value)
		}
		c.compare()
	})
}

func TestSnapshotReplacesTheStateButNoView(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		testutil.Must(c.t, put(c.testNode("c"), 0, "old", 1))
		v := testutil.MustGet(c.testNode("c").View(t.Context(), 0))(c.t)
		defer v.Close()
		w := testutil.MustGet(c.testNode("c").Watch(t.Context(), 0, v.Index()))(c.t)
		defer w.Close()
		c.isolate("c")
		time.Sleep(5 * time.Second)
		for i := range 50 {
			testutil.Must(c.t, put(c.testNode("a"), 0, "new", i))
		}
		b := new(kv.Batch)
		b.Delete([]byte("old"))
		testutil.MustGet(c.testNode("a").Commit(t.Context(), 0, b))(c.t)
		time.Sleep(10 * time.Second)
		c.net.Partition(nil)
		c.compare()
		if _, err := v.Get([]byte("old")); err != nil {
			t.Errorf("a view from before the snapshot: %v", err)
		}
		if _, err := w.Next(t.Context()); !errors.Is(err, kv.ErrCompacted) {
			t.Errorf("a watch from before the snapshot: %v, want ErrCompacted", err)
		}
	})
}

func TestFollowersLearnOfControlCommitsUnasked(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		leader, others := c.leader(kv.Control)
		for n := range 5 {
			testutil.Must(c.t, put(c.testNode(leader), kv.Control, "k", n))
			time.Sleep(100 * time.Millisecond)
			for _, id := range others {
				if got, want := c.testNode(id).Status()[kv.Control].Position,
					c.testNode(leader).Status()[kv.Control].Position; got != want {
					t.Fatalf("%s is at %d of %d", id, got, want)
				}
			}
		}
	})
}

func TestLargeCommandsAreCompressed(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		logged := func(value string) (n int) {
			testutil.Must(c.t, put(c.testNode("a"), kv.Control, "k", value))
			c.want("b", kv.Control, "k", value)
			v := testutil.MustGet(c.testNode("b").cfg.Log.View(t.Context(), kv.Control))(c.t)
			it := v.Scan(kv.ScanOptions{})
			for ok := it.First(); ok; ok = it.Next() {
				n = max(n, len(it.Value()))
			}
			testutil.Must(c.t, errors.Join(it.Close(), v.Close()))
			return n
		}
		const size = 50_000
		if n := logged(strings.Repeat("x", size)); n > size/10 {
			t.Errorf("the entry has %d bytes", n)
		}
		c.compare()
	})
}

func TestMinorityRefusesReadsAndWrites(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		testutil.Must(c.t, put(c.testNode("a"), 0, "k", 1))
		c.want("a", 0, "k", 1)
		c.isolate("a")
		testutil.Must(c.t, put(c.testNode("b"), 0, "k", 2))
		if v, err := c.testNode("a").Get(t.Context(), 0, []byte("k")); !errors.Is(err, kv.ErrUnavailable) {
			t.Errorf("the old leader reads %q, %v, want ErrUnavailable", v.Data, err)
		}
		if err := put(c.testNode("a"), 0, "k", 3); !errors.Is(err, kv.ErrUnavailable) {
			t.Errorf("the old leader commits: %v, want ErrUnavailable", err)
		}
		c.net.Partition(nil)
		c.want("a", 0, "k", 2)
	})
}

// A follower with a lease reads without the network. No write is acknowledged before that lease has ended.
func TestWriteWaitsForReadLeases(t *testing.T) {
	for name, between := range map[string]func(*cluster){
		"taken back":          func(*cluster) {},
		"holder cut off":      func(c *cluster) { c.isolate("c") },
		"lead passed on, too": func(c *cluster) { c.isolate("c"); c.testNode("a").Resign(c.t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			withThree(t, func(t *testing.T, c *cluster) {
				free := 0
				for i := range 5 {
					c.net.Partition(nil)
					testutil.Must(c.t, put(c.testNode("a"), 0, "k", i))
					time.Sleep(8 * time.Second)
					c.want("c", 0, "k", i)
					before := time.Now()
					c.want("c", 0, "k", i)
					if time.Since(before) == 0 {
						free++
					}
					between(c)
					testutil.Must(c.t, put(c.testNode("b"), 0, "k", "new"))
					if v, err := c.testNode("c").Get(t.Context(), 0, []byte("k")); err == nil &&
						string(v.Data) != "new" {
						t.Fatalf("read %q after the next write", v.Data)
					}
				}
				if free == 0 {
					t.Error("each read of a quiet shard has used the network")
				}
			})
		})
	}
}

// A failed election can leave one node with a later term. That node then follows no leader until there is another
// election.
func TestNodeWithALaterTermRejoinsAQuietShard(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		testutil.Must(c.t, put(c.testNode("a"), 0, "k", 1))
		time.Sleep(5 * time.Second)
		const opVote, shard = 2, 0
		request := peer.Message{opVote,
			shard}.Bytes([]byte(`{"ProtocolVersion":3,"Term":100,"LeadershipTransfer":true}`))
		testutil.MustGet(c.testNode("c").cfg.Node.Call(t.Context(), "b", replicated.Method, request))(c.t)
		time.Sleep(5 * time.Second)
		c.want("b", 0, "k", 1)
	})
}

func TestNodeThatLostItsStateOrLogIsRefused(t *testing.T) {
	for _, half := range []string{"state", "log"} {
		withThree(t, func(t *testing.T, c *cluster) {
			c.stop("b")
			testutil.Must(c.t, c.disks["b"].RemoveAll("b/"+half))
			if err := c.start("b"); !errors.Is(err, replicated.ErrMismatch) {
				t.Errorf("start without the %s: %v, want ErrMismatch", half, err)
			}
		})
	}
}

func TestLeaderWithABrokenDiskIsReplaced(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		c.testNode("a").broken.Store(true)
		testutil.Must(c.t, put(c.testNode("b"), 0, "k", 1))
		c.want("c", 0, "k", 1)
		if err := c.testNode("a").Err(); !errors.Is(err, kv.ErrFailed) {
			t.Errorf("the node with the broken disk returns %v, want ErrFailed", err)
		}
	})
}

func TestUnreachableNodeBlocksNoChange(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		testutil.Must(c.t, put(c.testNode("a"), 0, "k", 1))
		c.cutPower("b")
		c.join("d")
		c.setRole("b", replicated.Leaving)
		c.awaitConvergence()
		c.cutPower("a")
		c.want("d", 0, "k", 1)
		testutil.Must(c.t, put(c.testNode("d"), 0, "k", 2))
	})
}

func TestLeadersAndVotersAreSpread(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, "a", "b", "c")
		if !eventually(func() bool {
			s := c.testNode("a").Status()
			return s[0].Leader+s[1].Leader+s[2].Leader == "abc"
		}) {
			t.Errorf("the shards are %+v, want one leader on each node", c.testNode("a").Status())
		}
	})
	var nodes []replicated.NodeInfo
	for _, id := range []string{"x1", "x2", "x3", "y1", "y2", "z1"} {
		nodes = append(nodes, replicated.NodeInfo{ID: id, Zone: id[:1]})
	}
	for s := range kv.Shard(16) {
		voters := replicated.Voters(nodes, s)
		for _, zone := range []string{"x", "y", "z"} {
			if n := strings.Count(fmt.Sprint(voters), zone); n > 2 || len(voters) != 5 {
				t.Errorf("shard %d has the voters %v, want five, and at most two in a zone", s, voters)
			}
		}
	}
}

func TestCompareFindsAReplicaThatDiffers(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		testutil.Must(c.t, put(c.testNode("c"), 0, "k", 1))
		for _, want := range []string{"[[a b c]]", "[[a b] [c]]"} {
			bySum, err := c.testNode("b").Compare(t.Context(), 0)
			if got := fmt.Sprint(slices.SortedFunc(maps.Values(bySum), slices.Compare)); err != nil || got != want {
				t.Errorf("equal replicas: %s, %v; want %s", got, err, want)
			}
			testutil.Must(c.t, put(c.testNode("c").cfg.State, 0, "k", "past the log"))
		}
	})
}

// Only a and b have a write. Then a is unreachable, and b restarts from a copy of its disk that predates the write.
func TestNodeFromAnOlderCopyElectsNobody(t *testing.T) {
	for _, ids := range [][]string{{"a", "b", "c"}, {"a", "b"}} {
		synctest.Test(t, func(t *testing.T) {
			c := newCluster(t, 2, 1, ids...)
			testutil.Must(c.t, put(c.testNode("b"), 1, "k", "old"))
			older := c.disks["b"].CrashClone(vfs.CrashCloneCfg{})
			testutil.Must(c.t, put(c.testNode("b"), 0, "another shard", 1))
			time.Sleep(5 * time.Second)
			c.cutPower(ids[2:]...)
			testutil.Must(c.t, put(c.testNode("b"), 1, "k", "new"))
			c.cutPower("a", "b")
			c.disks["b"] = older
			testutil.Must(c.t, c.start(ids[1:]...))
			for _, id := range c.ids() {
				if v, err := c.testNode(id).Get(t.Context(), 1, []byte("k")); !errors.Is(err, kv.ErrUnavailable) {
					t.Fatalf("node %s reads %q, %v; want ErrUnavailable", id, v.Data, err)
				}
			}
			testutil.Must(c.t, c.start("a"))
			c.awaitConvergence()
			c.want("b", 1, "k", "new")
			if len(ids) == 3 { // the restored node votes again
				c.cutPower("a")
				c.awaitConvergence()
				c.want("c", 1, "k", "new")
			}
		})
	}
}

// As in the previous test, but c has heard nothing from b since the copy was made.
func TestCopyWithoutAWitnessElectsNobody(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		testutil.Must(c.t, put(c.testNode("b"), 0, "k", "old"))
		c.cutPower("c")
		older := c.disks["b"].CrashClone(vfs.CrashCloneCfg{})
		testutil.Must(c.t, put(c.testNode("b"), 0, "k", "new"))
		c.cutPower("a", "b")
		c.disks["b"] = older
		c.startCopies("b")
		c.cutPower("b") // b is told only at its first start that its disk is a copy
		testutil.Must(c.t, c.start("b", "c"))
		if v, err := c.testNode("c").Get(t.Context(), 0, []byte("k")); !errors.Is(err, kv.ErrUnavailable) {
			t.Fatalf("read %q, %v; want ErrUnavailable", v.Data, err)
		}
		c.startCopies("a") // now every majority includes a node whose disk is a copy
		c.awaitConvergence()
		c.want("c", 0, "k", "new")
		time.Sleep(5 * time.Second)
		c.cutPower("a", "b")
		testutil.Must(c.t, c.start("b"))
		c.awaitConvergence()
		c.want("b", 0, "k", "new")
	})
}

// A writer increments a counter in one shard and then in the other, so the second counter is never ahead of the first.
func TestPauseShowsOneMoment(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1, "a", "b", "c")
		ctx, stop := context.WithCancel(t.Context())
		var writing sync.WaitGroup
		defer writing.Wait()
		defer stop()
		writing.Go(func() {
			for i := 0; ctx.Err() == nil; i++ {
				if err := put(c.testNode("a"), kv.Shard(i%2), "n", i); err != nil {
					t.Error(err)
				}
			}
		})
		for range 10 {
			time.Sleep(100 * time.Millisecond)
			var first, second kv.Index
			testutil.Must(c.t, c.testNode("c").Pause(ctx, func() error {
				first = c.testNode("c").cfg.State.Index(0)
				time.Sleep(100 * time.Millisecond)
				second = c.testNode("c").cfg.State.Index(1)
				return nil
			}))
			if first != second && first != second+1 {
				t.Errorf("the shards have %d and %d commits", first, second)
			}
		}
	})
}

// One connection to b hangs while a tries to transfer leadership to b. Then a loses leadership, and wins it back.
func TestLeadershipIsTransferredToANodeWhoseEntriesHang(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		for range 8 {
			time.Sleep(15 * time.Second)
			var holding atomic.Bool
			holding.Store(true)
			c.net.Partition(func(from, to string) bool { return from == "a" && to == "b" && holding.Load() })
			testutil.Must(c.t, put(c.testNode("a"), 0, "k", 1))
			holding.Store(false)
			c.testNode("a").SetNodes([]replicated.NodeInfo{{ID: "b"}, {ID: "a"}, {ID: "c"}})
			time.Sleep(8 * time.Second)
			c.net.Partition(func(from, to string) bool { return from == "a" || to == "a" })
			c.testNode("a").introduce(c.nodes)
			time.Sleep(4 * time.Second)
			c.net.Partition(nil)
		}
	})
}
