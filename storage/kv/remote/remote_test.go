package remote_test

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/remote"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/kv/share"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
)

var flags = func() *kvtest.Flags {
	f := kvtest.AddFlags(flag.CommandLine)
	f.Programs = 1
	return f
}()

// cluster is the store of the node "client", with its servers.
type cluster struct {
	*remote.Store
	net     peertest.Network
	client  *peer.Node
	servers map[string]*replicated.Store
	closers []func() error
}

func (c *cluster) Close() (err error) {
	for _, f := range slices.Backward(c.closers) {
		err = errors.Join(err, f())
	}
	c.closers = nil
	return err
}

func (c *cluster) node(id string, timeout time.Duration, others []string) (*peer.Node, error) {
	n, err := c.net.Node(id, timeout/5)
	if err != nil {
		return nil, err
	}
	addresses := map[string]string{}
	for _, id := range others {
		addresses[id] = id
	}
	n.SetNodes(addresses, nil)
	c.closers = append(c.closers, func() error { n.Close(); return nil })
	return n, nil
}

func (c *cluster) serve(fsys vfs.FS, id string, ids []string, cfg replicated.Config) (err error) {
	for dir, to := range map[string]**local.Store{"state": &cfg.State, "log": &cfg.Log} {
		lc := local.Default(id + "/" + dir)
		lc.FS, lc.Shards, lc.CacheBytes, lc.MemTableBytes, lc.WatchBatches =
			fsys, kvtest.Shards, 2<<20, 256<<10, kvtest.KeptEvents
		if *to, err = local.Open(lc); err != nil {
			return err
		}
		c.closers = append(c.closers, (*to).Close)
	}
	if id == ids[0] && cfg.Log.Index(0) == 0 {
		if err := replicated.Bootstrap(context.Background(), cfg.State, cfg.Log, id); err != nil {
			return err
		}
	}
	if cfg.Node, err = c.node(id, cfg.Timeout, ids); err != nil {
		return err
	}
	st, err := replicated.Open(cfg)
	if err != nil {
		return err
	}
	c.servers[id], c.closers = st, append(c.closers, st.Close)
	var nodes []replicated.NodeInfo
	for _, id := range ids {
		nodes = append(nodes, replicated.NodeInfo{ID: id})
	}
	st.SetNodes(nodes)
	router := share.NewRouter(cfg.State, rules)
	ctx, cancel := context.WithCancel(context.Background())
	var routing sync.WaitGroup
	routing.Go(func() { router.Run(ctx, slog.New(slog.DiscardHandler)) })
	c.closers = append(c.closers, func() error { cancel(); routing.Wait(); return nil })
	remote.Serve(cfg.Node, st, remote.ServerConfig{Timeout: cfg.Timeout / 6, Heartbeats: "beat.", Router: router})
	return nil
}

func open(fsys vfs.FS, cfg replicated.Config, ids ...string) (*cluster, error) {
	c := &cluster{servers: map[string]*replicated.Store{}}
	if len(ids) > 1 {
		c.net.Delay = func() time.Duration { return time.Millisecond }
	}
	for _, id := range ids {
		if err := c.serve(fsys, id, ids, cfg); err != nil {
			return nil, err
		}
	}
	n, err := c.node("client", cfg.Timeout, ids)
	if err != nil {
		return nil, err
	}
	c.Store = remote.Open(remote.Config{Node: n, Shards: kvtest.Shards, Timeout: cfg.Timeout, Heartbeats: "beat."})
	c.client = n
	c.SetServers(ids)
	c.closers = append(c.closers, c.Store.Close)
	return c, nil
}

// withDisk has the sizes of its server, which the suite expects of a store.
type withDisk struct{ *cluster }

func (c withDisk) Usage() kv.Usage {
	u := c.cluster.Usage()
	u.DiskBytes, u.LogBytes = c.servers["a"].Usage().DiskBytes, c.servers["a"].Usage().LogBytes
	return u
}

func openOne(fsys vfs.FS) (kv.Store, error) {
	c, err := open(fsys, replicated.Config{Election: time.Second, Timeout: 5 * time.Minute, Kept: 1 << 20}, "a")
	return withDisk{c}, err
}

func TestContract(t *testing.T) { kvtest.Run(t, openOne) }
func TestModel(t *testing.T)    { t.Parallel(); kvtest.RunModel(t, openOne, flags) }
func TestLinear(t *testing.T)   { t.Parallel(); kvtest.RunLinear(t, openOne, flags) }

func put(t *testing.T, st kv.Store, key string) kv.Index {
	t.Helper()
	b := new(kv.Batch)
	b.Put([]byte(key), []byte(key))
	res := testutil.MustGet(st.Commit(t.Context(), kv.Control, b))(t)
	return res.Index
}

// inThree runs f with three servers, of which "a" leads the control shard.
func inThree(t *testing.T, f func(*testing.T, *cluster)) {
	synctest.Test(t, func(t *testing.T) {
		c := testutil.MustGet(open(vfs.NewMem(), replicated.Default(), "a", "b", "c"))(t)
		time.Sleep(20 * time.Second)
		defer func() {
			c.net.Partition(nil)
			testutil.Must(t, c.Close())
			time.Sleep(time.Minute) // for the goroutines of the Raft library
		}()
		f(t, c)
	})
}

// Large events are sent compressed: the first watcher gets them from the store, and the second from the server's cache.
func TestLargeEventsReachAllWatchers(t *testing.T) {
	c := testutil.MustGet(openOne(vfs.NewMem()))(t)
	defer c.Close()
	from := put(t, c, "first")
	keeper := testutil.MustGet(c.Watch(t.Context(), kv.Control, from))(t)
	defer keeper.Close()
	var want []kv.Event
	for n := range 40 { // more than a feed keeps
		b, e := new(kv.Batch), kv.Event{Deletes: [][]byte{[]byte("first")}}
		for row := range 1 + n%2*99 {
			p := kv.KV{Key: fmt.Appendf(nil, "%02d", row), Value: fmt.Appendf(nil, "%100d", n*row)}
			b.Put(p.Key, p.Value)
			e.Puts = append(e.Puts, p)
		}
		b.Delete(e.Deletes[0])
		res := testutil.MustGet(c.Commit(t.Context(), kv.Control, b))(t)
		testutil.MustGet(keeper.Next(t.Context()))(t)
		e.Index = res.Index
		want = append(want, e)
	}
	late := testutil.MustGet(c.Watch(t.Context(), kv.Control, from))(t)
	defer late.Close()
	for _, e := range want {
		if got, err := late.Next(t.Context()); err != nil || !reflect.DeepEqual(got, e) {
			t.Fatalf("got event %d with %d rows (%v), want %d with %d", got.Index, len(got.Puts), err, e.Index,
				len(e.Puts))
		}
	}
}

// An iterator gives the same rows in both directions and after any seek, across the ends of its pages.
func TestIteratorCrossesPages(t *testing.T) {
	c := testutil.MustGet(openOne(vfs.NewMem()))(t)
	defer c.Close()
	const rows = 300
	key := func(n int) []byte { return fmt.Appendf(nil, "%04d", n) }
	b := new(kv.Batch)
	for n := range rows {
		b.Put(key(2*n), make([]byte, n%50/49*600<<10)) // some pages end by their size
	}
	testutil.MustGet(c.Commit(t.Context(), 1, b))(t)
	v := testutil.MustGet(c.View(t.Context(), 1))(t)
	defer v.Close()
	it := v.Scan(kv.ScanOptions{})
	want := func(what string, ok bool, n int) {
		t.Helper()
		if inside := n >= 0 && n < rows; ok != inside || ok && string(it.Key()) != string(key(2*n)) {
			t.Fatalf("%s: %v, want row %d", what, ok, n)
		}
	}
	for n := 0; n <= rows; n++ {
		want("next", it.Next(), n)
	}
	for n := rows - 1; n >= -1; n-- {
		want("previous", it.Prev(), n)
	}
	for n := 0; n < rows; n += 5 {
		want("seek", it.SeekGE(key(2*n+1)), n+1)
		want("previous", it.Prev(), n)
		want("seek before", it.SeekLT(key(2*n)), n-1)
		want("next", it.Next(), n)
	}
	testutil.Must(t, it.Close())
}

func TestClientLeavesAServerWithoutAMajority(t *testing.T) {
	inThree(t, func(t *testing.T, c *cluster) {
		for _, s := range c.servers { // as on all nodes of a cluster, something watches
			w := testutil.MustGet(s.Watch(t.Context(), kv.Control, 0))(t)
			defer w.Close()
		}
		w := testutil.MustGet(c.Watch(t.Context(), kv.Control, put(t, c, "before")))(t)
		c.net.Partition(func(from, to string) bool { return from != "client" && (from == "a" || to == "a") })
		time.Sleep(2 * time.Second)
		index, began := put(t, c.servers["b"], "meanwhile"), time.Now()
		if e, err := w.Next(t.Context()); err != nil || e.Index != index || time.Since(began) > 8*time.Second {
			t.Fatalf("after %v: event %+v, %v", time.Since(began), e, err)
		}
		if v, err := c.Get(t.Context(), kv.Control, []byte("meanwhile")); err != nil || v.Revision != index {
			t.Fatalf("Get returned %+v, %v; want revision %d", v, err, index)
		}
		put(t, c, "after")
	})
}

// A commit whose response is lost is not sent again, and a view does not continue with the data of another server.
func TestLostServerRepeatsNoCommitAndEndsViews(t *testing.T) {
	inThree(t, func(t *testing.T, c *cluster) {
		v := testutil.MustGet(c.View(t.Context(), kv.Control))(t)
		defer v.Close()
		put(t, c, "leaves an idle connection")
		w := testutil.MustGet(c.servers["a"].Watch(t.Context(), kv.Control, c.servers["a"].Index(kv.Control)))(t)
		go func() {
			_, _ = w.Next(t.Context())
			c.net.Partition(func(from, to string) bool { return from == "client" && to == "a" })
		}()
		b := new(kv.Batch)
		b.Add([]byte("n"), 1)
		if _, err := c.Commit(t.Context(), kv.Control, b); !errors.Is(err, kv.ErrUnknownOutcome) {
			t.Fatalf("commit: %v", err)
		}
		if n, err := c.Get(t.Context(), kv.Control, []byte("n")); err != nil ||
			!slices.Equal(n.Data, kv.EncodeCounter(1)) {
			t.Fatalf("counter: %+v, %v", n, err)
		}
		if _, err := v.Get([]byte("n")); !errors.Is(err, kv.ErrUnavailable) {
			t.Fatalf("view: %v", err)
		}
		if err := v.Close(); !errors.Is(err, kv.ErrUnavailable) {
			t.Fatalf("close of the view: %v", err)
		}
	})
}

func TestNoServerResponds(t *testing.T) {
	inThree(t, func(t *testing.T, c *cluster) {
		index := put(t, c, "before")
		w := testutil.MustGet(c.Watch(t.Context(), kv.Control, index))(t)
		c.net.Partition(func(from, _ string) bool { return from == "client" })
		time.Sleep(5 * time.Second)
		b := new(kv.Batch)
		b.Put([]byte("refused"), nil)
		if _, err := c.Commit(t.Context(), kv.Control, b); !errors.Is(err, kv.ErrUnavailable) {
			t.Fatalf("commit: %v", err)
		}
		if _, err := c.Get(t.Context(), kv.Control, []byte("before")); !errors.Is(err, kv.ErrUnavailable) {
			t.Fatalf("read: %v", err)
		}
		for _, s := range c.servers {
			w := testutil.MustGet(s.Watch(t.Context(), kv.Control, index))(t)
			defer w.Close()
		}
		put(t, c.servers["b"], "meanwhile")
		time.AfterFunc(time.Minute, func() { c.net.Partition(nil) })
		if e, err := w.Next(t.Context()); err != nil || e.Index != index+1 || string(e.Puts[0].Key) != "meanwhile" {
			t.Fatalf("event %+v, %v", e, err)
		}
	})
}

func TestCallGoesOnAsSoonAsAServerIsBack(t *testing.T) {
	inThree(t, func(t *testing.T, c *cluster) {
		for _, back := range []string{"a", "b", "c"} {
			c.net.Partition(func(from, _ string) bool { return from == "client" })
			time.Sleep(5 * time.Second)
			responds := make(chan time.Time, 1)
			time.AfterFunc(3*time.Second, func() {
				c.net.Partition(func(from, to string) bool { return from == "client" && to != back })
				c.client.AwaitUp(t.Context(), back)
				responds <- time.Now()
			})
			put(t, c, back)
			if late := time.Since(<-responds); late > 50*time.Millisecond {
				t.Errorf("a commit ended %v after server %s was back, want at most 50 ms", late, back)
			}
		}
	})
}
