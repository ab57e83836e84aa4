package cluster_test

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/core/cluster"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/datadir"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/recovery"
)

// storageNode has the storage of a server, and can be started again on its directory.
type storageNode struct {
	t             *testing.T
	path, address string
	peers         []string

	node    *cluster.Node
	store   *datadir.Store
	devices *datadir.Devices
	closers []func() error
}

func freeAddress(t *testing.T, ip string) string {
	l := testutil.MustGet(net.Listen("tcp", ip+":0"))(t)
	defer l.Close()
	return l.Addr().String()
}

// threeNodes returns a cluster whose nodes all vote. The nodes listen on 127.0.subnet.1 to 3.
func threeNodes(t *testing.T, subnet int) (all []*storageNode) {
	for i := range 3 {
		n := &storageNode{t: t, path: t.TempDir(), address: freeAddress(t, fmt.Sprint("127.0.", subnet, ".", i+1))}
		t.Cleanup(func() { _ = n.close() })
		var in cluster.Invitation
		if i > 0 {
			in = testutil.MustGet(all[0].node.Invite(t.Context(), cluster.Invitation{Valid: time.Hour}))(t)
		} else {
			testutil.Must(t, datadir.Init(n.path))
		}
		testutil.Must(t, n.open(in.Token))
		all = append(all, n)
	}
	testutil.Eventually(t, "three voters for each shard, known to all nodes", func() bool {
		return !slices.ContainsFunc(all, func(n *storageNode) bool {
			shards := n.store.KV.Engine().Survey(t.Context())
			return shards[0].Tolerates() < 1 || shards[1].Tolerates() < 1
		})
	})
	return all
}

// open starts the node, and starts it again after the errors for which a server does.
func (n *storageNode) open(token string) error {
	ctx, cancel := context.WithTimeout(n.t.Context(), testutil.Timeout)
	defer cancel()
	for {
		err := n.openOnce(ctx, token)
		if err == nil {
			return nil
		}
		err = errors.Join(err, n.close())
		if ctx.Err() != nil || !errors.Is(err, datadir.ErrSetAside) && !errors.Is(err, kv.ErrUnavailable) {
			return err
		}
	}
}

func (n *storageNode) openOnce(ctx context.Context, token string) error {
	log, paths := slog.New(slog.DiscardHandler), []string{n.path}
	dir, err := datadir.Open(n.path)
	if err != nil {
		return err
	}
	n.closers = append(n.closers, dir.Close)
	if n.node, err = cluster.Join(ctx, cluster.NodeConfig{
		Dir: dir, DataDirs: paths, Token: token, Address: n.address, Peers: n.peers, Region: "r",
		ElectionTimeout: time.Second, Logger: log, CreateSharedFiles: func() error { return nil },
	}); err != nil {
		return err
	}
	node := n.node
	// Disconnect may have closed it
	n.closers = append(n.closers, func() error { _ = node.CloseListener(); return nil })
	if _, err := dir.NodeKey(); err != nil {
		return err
	}
	engine := local.Default("")
	engine.Shards = 2
	if n.store, err = datadir.OpenStore(ctx, dir,
		datadir.StoreConfig{Engine: engine, DataDirs: paths, Logger: log}); err != nil {
		return err
	}
	n.closers = append(n.closers, n.store.Close, node.Disconnect)
	if err := node.Resume(ctx, n.store); err != nil {
		return err
	}
	if n.devices, err = datadir.OpenDevices(ctx, dir, datadir.DevicesConfig{
		Store: n.store, DataDirs: paths, Replicas: 1, Joined: node.Joined(), Remote: node.RemoteDevice, Logger: log,
	}); err != nil {
		return err
	}
	n.closers = append(n.closers, n.devices.Close)
	node.ServeDevices(n.devices.Manager.Pool())
	if err := errors.Join(n.devices.ApplyConfig(ctx), node.Activate(ctx)); err != nil {
		return err
	}
	return n.store.RecordStart(ctx)
}

func (n *storageNode) close() (err error) {
	for _, f := range slices.Backward(n.closers) {
		err = errors.Join(err, f())
	}
	n.closers = nil
	return err
}

// put commits random bytes that fill a block of a table, and returns them.
func (n *storageNode) put(key string) []byte {
	b, value := new(kv.Batch), make([]byte, 10_000)
	rand.Read(value) // never fails
	b.Put([]byte(key), value)
	testutil.EventuallySucceeds(n.t, "a commit", func() error {
		_, err := n.store.KV.Commit(n.t.Context(), 1, b)
		return err
	})
	return value
}

func (n *storageNode) want(key string, value []byte) {
	n.t.Helper()
	if v, err := n.store.KV.Get(n.t.Context(), 1, []byte(key)); err != nil || !bytes.Equal(v.Data, value) {
		n.t.Fatalf("a read of %s returned %d bytes (%v), want the %d that were put", key, len(v.Data), err, len(value))
	}
}

// damage changes the first of some bytes in the tables and blob files of a stopped node's store.
func (n *storageNode) damage(content []byte) {
	tables := testutil.MustGet(filepath.Glob(n.path + "/store/*.sst"))(n.t)
	for _, name := range append(tables, testutil.MustGet(filepath.Glob(n.path+"/store/*.blob"))(n.t)...) {
		if data := testutil.MustGet(os.ReadFile(name))(n.t); bytes.Contains(data, content) {
			data[bytes.Index(data, content)] ^= 0x10
			testutil.Must(n.t, os.WriteFile(name, data, 0o600))
		}
	}
}

func TestNodeReplacesItsDamagedStore(t *testing.T) {
	t.Parallel()
	all := threeNodes(t, 21)
	all[0].put("before") // shares its block with the record of the shard, which the start reads
	c, value := all[2], all[0].put("k")
	c.want("k", value)
	testutil.MustGet(c.store.KV.Compact(t.Context()))(t)
	testutil.Must(t, c.close())
	c.damage(value[5000:5032])
	testutil.Must(t, c.open(""))
	if _, err := c.store.KV.Get(t.Context(), 1, []byte("k")); err != nil { // unless a compaction has found the damage
		if !errors.Is(err, kv.ErrUnavailable) || c.node.Check(t.Context()) == nil {
			t.Fatalf("a read of a damaged row: %v; want ErrUnavailable, and a node that is not ready", err)
		}
		<-c.node.Damaged()
		if err := c.close(); !errors.Is(err, datadir.ErrSetAside) {
			t.Fatalf("closing the damaged node: %v, want ErrSetAside", err)
		}
		testutil.Must(t, c.open(""))
	}
	c.want("k", value)

	testutil.Must(t, c.close())
	for _, name := range testutil.MustGet(filepath.Glob(c.path + "/store*/*"))(t) { // neither store opens any more
		if ext := filepath.Ext(name); ext == ".sst" || ext == ".log" {
			testutil.Must(t, os.Remove(name))
		}
	}
	testutil.Must(t, c.open(""))
	c.want("k", value)
	if aside := testutil.MustGet(filepath.Glob(c.path + "/store*.*"))(t); len(aside) > 0 {
		t.Errorf("the node has kept %v", aside)
	}
}

func TestNodesFindEachOtherAfterSwappingAddresses(t *testing.T) {
	t.Parallel()
	all := threeNodes(t, 22)
	value := all[0].put("k")
	moved := []string{all[1].address, all[0].address, freeAddress(t, "127.0.22.4")}
	started := make(chan error)
	for _, n := range all {
		testutil.Must(t, n.close())
	}
	for i, n := range all {
		n.address, n.peers = moved[i], moved
		go func() { started <- n.open("") }()
	}
	testutil.Must(t, errors.Join(<-started, <-started, <-started))
	all[2].want("k", value)
	testutil.Eventually(t, "the new addresses in the roster", func() bool {
		return !slices.ContainsFunc(all, func(n *storageNode) bool {
			return all[2].node.Peer().Roster().Find(n.node.ID()).Address != n.address
		})
	})
}

// Each blob has one replica, and the node that stays has missed a commit.
func TestRecoverUsesEverySurvivor(t *testing.T) {
	t.Parallel()
	all := threeNodes(t, 23)
	a, b, c := all[0], all[1], all[2]
	var refs []blobref.Ref
	pool := c.devices.Manager.Pool()
	for p := range blobref.Partition(pool.Ring().Partitions()) {
		if d, _ := pool.Ring().Device(pool.Ring().Devices(p)[0]); d.Node == b.node.ID() && len(refs) < 3 {
			w := testutil.MustGet(pool.Create(t.Context(), p, 4, blobref.BackRef("row")))(t)
			testutil.MustGet(w.Write([]byte("body")))(t)
			testutil.Must(t, w.Commit(t.Context()))
			refs = append(refs, w.Ref())
		}
	}
	testutil.Must(t, c.close())
	value := a.put("k")
	testutil.Must(t, errors.Join(a.close(), b.close()))
	keys := append(testutil.MustGet(new(datadir.Secrets).MasterKeys(b.path))(t),
		make([]byte, 32)) // c has missed a rotation
	for _, name := range testutil.MustGet(filepath.Glob(filepath.Join(b.path, "node.key*")))(t) {
		testutil.Must(t, os.WriteFile(name, datadir.FormatMasterKeys(keys), 0o600))
	}

	log := slog.New(slog.DiscardHandler)
	if _, err := recovery.LeaveCluster(t.Context(), c.path, []string{t.TempDir()}, log); err == nil {
		t.Fatal("an empty directory was accepted as a survivor")
	}
	r := testutil.MustGet(recovery.LeaveCluster(t.Context(), c.path, []string{b.path}, log))(t)
	if !slices.Equal(r.Devices, []string{b.path}) || len(r.Lost) != 1 || len(refs) == 0 {
		t.Fatalf("the report is %+v with %d blobs, want the device of b taken and that of a lost", r, len(refs))
	}
	if got := testutil.MustGet(new(datadir.Secrets).MasterKeys(c.path))(t); len(got) != len(keys) {
		t.Errorf("after recover the server has %d versions of the master key, want the survivor's %d", len(got),
			len(keys))
	}
	testutil.Must(t, c.open(""))
	c.want("k", value)
	for _, ref := range refs {
		testutil.Must(t, testutil.MustGet(c.devices.Manager.Pool().Open(t.Context(), ref))(t).Close())
	}
	if err := b.open(""); err == nil {
		t.Error("the survivor starts as a server although its device was taken")
	}
}

// The node has set its store aside, and has a new one that is still empty.
func TestRecoverKeepsTheStoresOfADamagedNode(t *testing.T) {
	t.Parallel()
	all := threeNodes(t, 24)
	for _, n := range all {
		testutil.Must(t, n.close())
	}
	for i, survivors := range [][]string{nil, {all[2].path}} {
		c := local.Default(datadir.StoreDir(all[i].path))
		c.Shards = 2
		testutil.Must(t, os.Rename(c.Dir, c.Dir+".damaged"))
		testutil.Must(t, testutil.MustGet(local.Open(c))(t).Close())
		r := testutil.MustGet(
			recovery.LeaveCluster(t.Context(), all[i].path, survivors, slog.New(slog.DiscardHandler)))(t)
		if m := testutil.MustGet(datadir.ReadManifest(all[i].path))(t); len(r.Kept) != 2 || !m.KeepOrphans {
			t.Errorf("recover kept %v, and orphans: %v; want a store, the log and the orphans", r.Kept, m.KeepOrphans)
		}
	}
}

func TestRecoverSaysToLeaveOutAComputeOnlyNode(t *testing.T) {
	var paths []string
	for _, computeOnly := range []bool{false, true} {
		dir := testutil.MustGet(datadir.Open(t.TempDir()))(t)
		testutil.Must(t, dir.Join(&datadir.Membership{ComputeOnly: computeOnly}, [][]byte{make([]byte, 32)}, nil))
		testutil.Must(t, errors.Join(dir.SetStarted(1), dir.Close()))
		paths = append(paths, dir.Path())
	}
	_, err := recovery.LeaveCluster(t.Context(), paths[0], paths[1:], slog.New(slog.DiscardHandler))
	if err == nil || !strings.Contains(err.Error(), "omit it") {
		t.Errorf("a compute-only survivor returned %v, want the advice to leave it out", err)
	}
}
