package replicated_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
)

// testNode is a running node with all its parts.
type testNode struct {
	*replicated.Store
	cfg    replicated.Config
	off    atomic.Bool // the power is cut: nothing that the node still sends arrives
	broken atomic.Bool // its disk refuses writes

	refill func(replicated.Config) error // is called before the engine is opened; may be nil
}

func openLocal(fsys vfs.FS, dir string, shards int) (*local.Store, error) {
	c := local.Default(dir)
	c.FS, c.Shards, c.CacheBytes, c.MemTableBytes, c.WatchBatches = fsys, shards, 2<<20, 256<<10, kvtest.KeptEvents
	return local.Open(c)
}

// start starts a node. The node "a" founds the cluster if it is new.
func (m *testNode) start(net *peertest.Network, fsys vfs.FS, id string, shards int) (err error) {
	c := &m.cfg
	if c.State, err = openLocal(fsys, id+"/state", shards); err != nil {
		return err
	}
	if c.Log, err = openLocal(fsys, id+"/log", shards); err != nil {
		return errors.Join(err, c.State.Close())
	}
	if id == "a" && c.State.Position(0) == 0 && c.Log.Index(0) == 0 && m.refill == nil {
		if err := replicated.Bootstrap(context.Background(), c.State, c.Log, id); err != nil {
			return err
		}
	}
	if c.Node, err = net.Node(id, c.Timeout/5); err != nil {
		return err
	}
	if m.refill != nil {
		err = m.refill(*c)
	}
	if err == nil {
		m.Store, err = replicated.Open(*c)
	}
	if err != nil {
		return errors.Join(err, m.stop())
	}
	return nil
}

func (m *testNode) stop() error {
	var closing sync.WaitGroup
	if m.Store != nil {
		closing.Go(func() { _ = m.Store.Close() })
	}
	m.cfg.Node.Close()
	closing.Wait()
	return errors.Join(m.cfg.Log.Close(), m.cfg.State.Close())
}

func (m *testNode) introduce(nodes []replicated.NodeInfo) {
	addresses := map[string]string{}
	for _, o := range nodes {
		if o.Role != replicated.Leaving {
			addresses[o.ID] = o.ID
		}
	}
	m.cfg.Node.SetNodes(addresses, nil)
	m.SetNodes(slices.Clone(nodes))
}

// converged reports whether all shards have the voters that they should, and can be read.
func (m *testNode) converged(nodes []replicated.NodeInfo) bool {
	for s, status := range m.Status() {
		want := replicated.Voters(nodes, kv.Shard(s))
		slices.Sort(want)
		slices.Sort(status.Voters)
		if status.Outdated || !slices.Equal(status.Voters, want) ||
			m.CatchUp(context.Background(), kv.Shard(s)) != nil {
			return false
		}
	}
	return true
}

func eventually(holds func() bool) bool {
	for end := time.Now().Add(2 * time.Minute); time.Now().Before(end); time.Sleep(20 * time.Millisecond) {
		if holds() {
			return true
		}
	}
	return false
}

// cluster has nodes with production timeouts and very short logs, each on a disk whose power can be cut. It runs on the
// clock of synctest.
type cluster struct {
	t      *testing.T
	shards int
	net    peertest.Network
	rng    *rand.Rand
	disks  map[string]*vfs.MemFS
	nodes  []replicated.NodeInfo
	copied bool         // nodes that start are told that their disks are copies
	lag    atomic.Int64 // extra delay of most messages, in nanoseconds

	slowImports atomic.Bool              // each table of a snapshot takes 2 s to write
	slowSyncs   atomic.Bool              // each sync of a log store takes slowSync
	configure   func(*replicated.Config) // changes the settings of nodes that start; may be nil

	mu      sync.Mutex
	running map[string]*testNode
}

func newCluster(t *testing.T, shards int, seed uint64, ids ...string) *cluster {
	c := &cluster{
		t: t, shards: shards, rng: rand.New(rand.NewPCG(seed, 0)), disks: map[string]*vfs.MemFS{},
		running: map[string]*testNode{},
	}
	c.net.Delay = func() time.Duration {
		if rand.N(50) == 0 {
			return rand.N(30 * time.Millisecond)
		}
		return rand.N(time.Millisecond) + time.Duration(c.lag.Load())
	}
	t.Cleanup(func() {
		c.net.Partition(nil)
		c.stop(c.ids()...)
		time.Sleep(time.Minute) // for calls that get no response
	})
	c.join(ids...)
	c.awaitConvergence()
	return c
}

// ids returns the nodes that are running.
func (c *cluster) ids() (ids []string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for id := range c.running {
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return ids
}

func (c *cluster) testNode(id string) *testNode {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.running[id]
}

func (c *cluster) join(ids ...string) {
	for _, id := range ids {
		if c.disks[id] == nil {
			c.disks[id] = vfs.NewCrashableMem()
		}
		c.nodes = append(c.nodes, replicated.NodeInfo{ID: id})
		testutil.Must(c.t, c.start(id))
		c.setRole(id, replicated.Eligible)
	}
}

func (c *cluster) setRole(id string, r replicated.Role) {
	c.nodes[slices.IndexFunc(c.nodes, func(m replicated.NodeInfo) bool { return m.ID == id })].Role = r
	for _, id := range c.ids() {
		c.testNode(id).introduce(c.nodes)
	}
}

func (c *cluster) start(ids ...string) error { return c.startWith(nil, ids...) }

func (c *cluster) startWith(refill func(replicated.Config) error, ids ...string) error {
	for _, id := range ids {
		m := &testNode{cfg: replicated.Default(), refill: refill}
		m.cfg.Refillable = func() bool { return true }
		m.cfg.Kept, m.cfg.KeptTime, m.cfg.Copied = 16, 3*time.Second, c.copied
		m.cfg.Compress = true
		if c.configure != nil {
			c.configure(&m.cfg)
		}
		disk := errorfs.Wrap(c.disks[id], errorfs.InjectorFunc(func(op errorfs.Op) error {
			if m.broken.Load() && op.Kind.ReadOrWrite() == errorfs.OpIsWrite && op.Kind != errorfs.OpFileClose {
				return syscall.EIO
			}
			if op.Kind == errorfs.OpCreate && c.slowImports.Load() && strings.Contains(op.Path, "/import-") {
				time.Sleep(2 * time.Second)
			}
			if op.Kind == errorfs.OpFileSyncData && c.slowSyncs.Load() && strings.Contains(op.Path, "/log/") {
				time.Sleep(slowSync)
			}
			return nil
		}))
		if err := m.start(&c.net, disk, id, c.shards); err != nil {
			return err
		}
		m.introduce(c.nodes)
		c.mu.Lock()
		c.running[id] = m
		c.mu.Unlock()
	}
	return nil
}

func (c *cluster) startCopies(ids ...string) {
	c.copied = true
	testutil.Must(c.t, c.start(ids...))
	c.copied = false
}

func (c *cluster) stop(ids ...string) {
	var all sync.WaitGroup
	for _, id := range ids {
		m := c.testNode(id)
		c.mu.Lock()
		delete(c.running, id)
		c.mu.Unlock()
		all.Go(func() {
			if err := m.stop(); err != nil && !m.broken.Load() {
				c.t.Errorf("stop %s: %v", id, err)
			}
		})
	}
	all.Wait()
}

// cutPower stops nodes at once. Their disks keep none, some or all of what was not synced.
func (c *cluster) cutPower(ids ...string) {
	for _, id := range ids {
		c.net.Unplug(id)
		c.testNode(id).off.Store(true)
		c.disks[id] = c.disks[id].CrashClone(vfs.CrashCloneCfg{
			UnsyncedDataPercent: []int{0, 0, 50, 100}[c.rng.IntN(4)], RNG: c.rng,
		})
	}
	c.stop(ids...)
}

func (c *cluster) isolate(ids ...string) {
	c.net.Partition(func(from, to string) bool { return slices.Contains(ids, from) || slices.Contains(ids, to) })
}

func (c *cluster) awaitConvergence() {
	c.t.Helper()
	for _, id := range c.ids() {
		if !eventually(func() bool { return c.testNode(id).converged(c.nodes) }) {
			for _, id := range c.ids() {
				c.t.Logf("%s: %+v, %v", id, c.testNode(id).Status(), c.testNode(id).Err())
			}
			c.t.Fatalf("node %s does not converge to the nodes %v", id, c.nodes)
		}
	}
}

// leader returns a node that believes itself to be the leader of a shard, and the other nodes.
func (c *cluster) leader(s kv.Shard) (leader string, others []string) {
	ids := c.ids()
	at := max(0, slices.IndexFunc(ids, func(id string) bool { return c.testNode(id).Status()[s].Leader == id }))
	leader = ids[at]
	return leader, slices.Delete(ids, at, at+1)
}

func put(st kv.Store, s kv.Shard, key string, value any) error {
	b := new(kv.Batch)
	b.Put([]byte(key), fmt.Append(nil, value))
	_, err := st.Commit(context.Background(), s, b)
	return err
}

func (c *cluster) want(id string, s kv.Shard, key string, value any) {
	c.t.Helper()
	if v, err := c.testNode(id).Get(context.Background(), s, []byte(key)); err != nil ||
		string(v.Data) != fmt.Sprint(value) {
		c.t.Fatalf("node %s has %.20q for %s (%v), want %.20v", id, v.Data, key, err, value)
	}
}

// compare fails the test unless all nodes have the same rows.
func (c *cluster) compare() {
	c.t.Helper()
	for s := range kv.Shard(c.shards) {
		states := map[string][]string{}
		for _, id := range c.ids() {
			v := testutil.MustGet(c.testNode(id).View(context.Background(), s))(c.t)
			rows, it := peer.Message{}.Uint(uint64(v.Index())), v.Scan(kv.ScanOptions{})
			for ok := it.First(); ok; ok = it.Next() {
				rows = rows.Bytes(it.Key()).Bytes(it.Value()).Uint(uint64(it.Revision()))
			}
			testutil.Must(c.t, errors.Join(it.Close(), v.Close()))
			states[string(rows)] = append(states[string(rows)], id)
		}
		if len(states) != 1 {
			c.t.Fatalf("the nodes have %d different states of shard %d", len(states), s)
		}
	}
}
