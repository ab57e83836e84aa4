package replicated_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// flip stops a node, and changes a byte in the largest table or blob file of its "state" or its "log".
func (c *cluster) flip(id, part string) {
	m, disk := c.testNode(id), c.disks[id]
	testutil.MustGet(map[string]*local.Store{"state": m.cfg.State, "log": m.cfg.Log}[part].Compact(c.t.Context()))(c.t)
	c.stop(id)
	// Tables that are no longer used are removed when the store is opened.
	st := testutil.MustGet(openLocal(disk, id+"/"+part, c.shards))(c.t)
	testutil.MustGet(st.Compact(c.t.Context()))(c.t)
	testutil.Must(c.t, st.Close())
	var largest string
	var data []byte
	for _, name := range testutil.MustGet(disk.List(id + "/" + part))(c.t) {
		if name = id + "/" + part + "/" + name; pebbledb.Immutable(name) {
			f := testutil.MustGet(disk.Open(name))(c.t)
			if p := testutil.MustGet(io.ReadAll(f))(c.t); len(p) > len(data) {
				largest, data = name, p
			}
			testutil.Must(c.t, f.Close())
		}
	}
	data[len(data)/3] ^= 0x40
	f := testutil.MustGet(disk.OpenReadWrite(largest, vfs.WriteCategoryUnspecified))(c.t)
	testutil.MustGet(f.WriteAt(data, 0))(c.t)
	testutil.Must(c.t, errors.Join(f.Sync(), f.Close()))
}

// damage damages a node's "state" or its "log", and lets the node run until it has found the damage.
func (c *cluster) damage(id, part string) {
	c.flip(id, part)
	if err := c.start(id); errors.Is(err, local.ErrDamaged) {
		return
	} else if err != nil {
		c.t.Fatalf("the start with a damaged %s: %v, want success or ErrDamaged", part, err)
	}
	m := c.testNode(id)
	for _, st := range []*local.Store{m.cfg.State, m.cfg.Log} {
		_, _, err := st.Verify(c.t.Context())
		testutil.Must(c.t, err)
	}
	if !eventually(m.NeedsRefill) {
		c.t.Fatalf("node %s goes on with a damaged %s", id, part)
	}
	c.stop(id)
}

// refill sets parts of a stopped node aside, and starts the node. It gives up after a minute.
func (c *cluster) refill(id string, parts ...string) error {
	disk, d := c.disks[id], replicated.Damage{LostLog: slices.Contains(parts, "log")}
	for _, part := range parts {
		if _, err := disk.Stat(id + "/" + part + ".damaged"); err != nil {
			testutil.Must(c.t, disk.Rename(id+"/"+part, id+"/"+part+".damaged"))
		}
	}
	return c.startWith(func(cfg replicated.Config) (err error) {
		if slices.Contains(parts, "state") {
			d.State, _ = openLocal(disk, id+"/state.damaged", c.shards) // nil if it is too damaged
		}
		addresses, others := map[string]string{}, []string(nil)
		for _, m := range c.nodes {
			if m.ID != id && m.Role != replicated.Leaving {
				addresses[m.ID], others = m.ID, append(others, m.ID)
			}
		}
		cfg.Node.SetNodes(addresses, nil)
		ctx, cancel := context.WithTimeout(c.t.Context(), time.Minute)
		defer cancel()
		err = replicated.Refill(ctx, cfg, d, others)
		if d.State != nil {
			err = errors.Join(err, d.State.Close())
		}
		if err != nil {
			return err
		}
		return errors.Join(disk.RemoveAll(id+"/state.damaged"), disk.RemoveAll(id+"/log.damaged"),
			syncDir(disk, id))
	}, id)
}

func syncDir(disk vfs.FS, name string) error {
	d, err := disk.OpenDir(name)
	if err != nil {
		return err
	}
	return errors.Join(d.Sync(), d.Close())
}

// replace damages a part of a node, and has it replaced.
func (c *cluster) replace(id, part string) {
	c.damage(id, part)
	testutil.Must(c.t, c.refill(id, part))
}

func TestDamagedNodeRefusesReadsAndFetchesTheShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1, "a", "b", "c")
		c.fill(1, 40)
		time.Sleep(5 * time.Second)
		c.flip("c", "state")
		testutil.Must(t, c.start("c"))
		var failure error
		for i := 0; i < 40 && failure == nil; i++ {
			_, failure = c.testNode("c").Get(t.Context(), 1, fmt.Append(nil, "row", i))
		}
		if !errors.Is(failure, kv.ErrUnavailable) || !c.testNode("c").NeedsRefill() {
			t.Fatalf("a read of a damaged row: %v; want ErrUnavailable, and a node that needs a refill", failure)
		}
		c.stop("c", "b") // there is no leader, but a has the shard
		testutil.Must(t, c.refill("c", "state"))
		testutil.Must(t, put(c.testNode("c"), 1, "k", "new"))
		c.compare()
	})
}

// Only the log of the damaged node has the last writes, and its last snapshot is newer than the state that it can get.
func TestDamagedNodeRefillsFromANodeThatIsBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1)
		c.configure = func(cfg *replicated.Config) { cfg.KeptTime = time.Hour }
		c.join("a", "b", "c")
		c.awaitConvergence()
		time.Sleep(10 * time.Second)
		c.stop("c")
		for n := range 300 {
			testutil.Must(t, put(c.testNode("a"), 1, fmt.Sprint("row", n), n))
		}
		time.Sleep(5 * time.Second) // for a snapshot
		c.cutPower("a", "b")
		testutil.Must(t, c.disks["a"].RemoveAll("a/state"))
		testutil.Must(t, c.disks["a"].MkdirAll("a/state.damaged", 0o700))
		testutil.Must(t, c.start("c"))
		testutil.Must(t, c.refill("a", "state"))
		c.cutPower("a")
		testutil.Must(t, c.start("a"))
		c.want("c", 1, "row299", 299)
		testutil.Must(t, c.start("b"))
		c.compare()
	})
}

func TestNodesWithDifferentDamageRefillEachOther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 3, 1, "a", "b")
		c.fill(1, 5)
		c.fill(2, 5)
		time.Sleep(5 * time.Second)
		c.stop("a", "b")
		done := make(chan error)
		for s, id := range []string{"a", "b"} { // each node has lost one shard
			whole := testutil.MustGet(openLocal(c.disks[id], id+"/state", 3))(t)
			part := testutil.MustGet(openLocal(c.disks[id], id+"/state.damaged", 3))(t)
			for _, kept := range []kv.Shard{0, kv.Shard(s + 1)} {
				testutil.Must(t, replicated.CopyShard(t.Context(), part, whole, kept))
			}
			testutil.Must(t, errors.Join(whole.Close(), part.Close(), c.disks[id].RemoveAll(id+"/state")))
			go func() { done <- c.refill(id, "state") }()
			time.Sleep(time.Second)
		}
		testutil.Must(t, errors.Join(<-done, <-done))
		c.compare()
		for _, s := range []kv.Shard{1, 2} {
			testutil.MustGet(c.testNode("a").Get(t.Context(), s, []byte("row4")))(t)
		}
	})
}

// Only a and b have a write. Then b loses its log, and a can call nobody.
func TestNodeThatLostItsLogElectsNobody(t *testing.T) {
	for _, parts := range [][]string{{"log"}, {"log", "state"}} {
		withThree(t, func(t *testing.T, c *cluster) {
			testutil.Must(t, put(c.testNode("b"), 0, "k", "old"))
			c.cutPower("c")
			testutil.Must(t, put(c.testNode("b"), 0, "k", "new"))
			term := c.testNode("b").Status()[0].Term
			c.damage("b", "log")
			if err := c.refill("b", parts...); !errors.Is(err, context.DeadlineExceeded) {
				t.Fatalf("a refill without the term of c: %v, want it to wait", err)
			}
			c.net.Partition(func(from, _ string) bool { return from == "a" })
			testutil.Must(t, c.start("c"))
			testutil.Must(t, c.refill("b", parts...))
			if got := c.testNode("b").Status()[0].Term; got < term {
				t.Errorf("the node begins in term %d, and was in term %d", got, term)
			}
			if v, err := c.testNode("c").Get(t.Context(), 0, []byte("k")); !errors.Is(err, kv.ErrUnavailable) {
				t.Fatalf("read %q, %v; want ErrUnavailable", v.Data, err)
			}
			c.net.Partition(nil)
			c.awaitConvergence()
			c.cutPower("a") // b votes again
			c.awaitConvergence()
			c.want("c", 0, "k", "new")
		})
	}
}

// The damaged store is removed after Refill, so no shard may be left to a leader that may never come.
func TestNodeThatLostBothStoresFetchesEveryShard(t *testing.T) {
	withThree(t, func(t *testing.T, c *cluster) {
		c.stop("b")
		testutil.Must(t, c.disks["b"].RemoveAll("b/state"))
		testutil.Must(t, c.disks["b"].MkdirAll("b/state.damaged", 0o700))
		c.net.Partition(func(_, to string) bool { return to == "b" })
		testutil.Must(t, c.refill("b", "state", "log"))
		if c.testNode("b").Status()[0].Position == 0 {
			t.Error("after Refill the shard is empty, want that of another node")
		}
	})
}

// Each survivor has a write that the other lacks, and neither has applied all that it has.
func TestSalvageTakesTheNewestReplicaOfEachShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1, "a", "b", "c")
		time.Sleep(10 * time.Second) // until a leads shard 0, and b shard 1
		c.net.Partition(func(from, to string) bool { return from == "a" && to == "c" || from == "b" && to == "a" })
		testutil.Must(t, put(c.testNode("a"), 0, "k", "on a and b"))
		testutil.Must(t, put(c.testNode("b"), 1, "k", "on b and c"))
		c.cutPower("a", "b", "c")
		for _, ids := range []string{"ac", "ca"} {
			var states, logs []*local.Store
			for _, id := range strings.Split(ids, "") {
				disk := c.disks[id].CrashClone(vfs.CrashCloneCfg{})
				states = append(states, testutil.MustGet(openLocal(disk, id+"/state", 2))(t))
				logs = append(logs, testutil.MustGet(openLocal(disk, id+"/log", 2))(t))
			}
			testutil.Must(t,
				replicated.Salvage(t.Context(), states[0], states[1:], logs, slog.New(slog.DiscardHandler)))
			for s, want := range []string{"on a and b", "on b and c"} {
				if v, err := states[0].Get(t.Context(), kv.Shard(s), []byte("k")); string(v.Data) != want {
					t.Errorf("survivors %s: shard %d has %q (%v), want %q", ids, s, v.Data, err, want)
				}
			}
			for _, st := range slices.Concat(states, logs) {
				testutil.Must(t, st.Close())
			}
		}
	})
}

// The caller of Open decides by the cause whether the node refills its stores.
func TestOpenReturnsWhyAnEarlierShardHasStoppedTheNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newCluster(t, 2, 1, "a")
		testutil.Must(t, put(c.testNode("a"), 0, "k", "v"))
		var unreadable kv.Batch
		unreadable.Put(replicated.EntryKey(c.testNode("a").Status()[0].Position), []byte{0xff})
		c.stop("a")
		log := testutil.MustGet(openLocal(c.disks["a"], "a/log", 2))(t)
		testutil.MustGet(log.Commit(t.Context(), 0, &unreadable))(t)
		testutil.Must(t, log.Close())
		if err := c.start("a"); !errors.Is(err, peer.ErrMalformed) {
			t.Errorf("the start returned %v, want the error of the entry", err)
		}
	})
}
