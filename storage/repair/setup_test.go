package repair_test

import (
	"bytes"
	"context"
	"fmt"
	"math/rand/v2"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"
	"github.com/cockroachdb/pebble/v2/vfs/errorfs"
	"go.uber.org/goleak"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// machine is a store and disks in memory, with a manager and a repairer that use them.
type machine struct {
	t     testing.TB
	ctx   context.Context
	store kv.Store
	cfg   repair.ManagerConfig
	rcfg  repair.Config

	mu     sync.Mutex
	disks  map[string]vfs.FS // by path; nil is an unplugged disk
	faulty map[string]bool   // disks that cannot write segment files
	root   string            // parent of the disks' directories on the real file system; "" keeps them in memory

	m    *repair.Manager
	rep  *repair.Repairer
	src  *source
	live *liveness
}

func newMachine(t testing.TB, devices, replicas int) *machine {
	t.Helper()
	return newMachineAt(t, "", devices, replicas)
}

func newMachineAt(t testing.TB, root string, devices, replicas int) *machine {
	t.Helper()
	ctx := context.Background()
	kc := local.Default("kv")
	kc.FS, kc.Shards, kc.ReserveBytes = vfs.NewMem(), 2, 0
	store := testutil.MustGet(local.Open(kc))(t)
	mc := &machine{
		t: t, root: root, ctx: ctx, store: store, disks: make(map[string]vfs.FS), faulty: make(map[string]bool),
		src: &source{}, live: &liveness{},
	}
	mc.cfg = repair.ManagerConfig{
		Store: store, Pool: blobpool.DefaultConfig(),
		Ring:       ring.Config{Power: 5, Replicas: replicas, Overload: 0.1, Window: time.Hour, Salt: 1},
		OpenDevice: mc.openDevice,
		Seed:       func() uint64 { return 42 },
	}
	for i := range devices {
		mc.cfg.Devices = append(mc.cfg.Devices, mc.newDisk(fmt.Sprint("disk", i)))
	}
	mc.rcfg = repair.DefaultConfig()
	mc.rcfg.AuditRate, mc.rcfg.CompactRate = 0, 0
	mc.rcfg.ListPage = 4 // so that all tests list partitions in several pages
	mc.rcfg.CollectInterval = 10 * time.Millisecond
	mc.start()
	t.Cleanup(func() {
		mc.stop()
		testutil.Must(t, store.Close())
	})
	return mc
}

func (mc *machine) newDisk(path string) ring.Device {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	mc.disks[path] = vfs.FS(vfs.NewMem())
	if mc.root != "" {
		mc.disks[path] = vfs.Default
	}
	return ring.Device{Name: path, Hint: path, Node: "n", Zone: "z", Weight: 1}
}

// dir returns the directory of a disk's device on its file system.
func (mc *machine) dir(path string) string { return filepath.Join(mc.root, path) }

func (mc *machine) openDevice(ctx context.Context, d ring.Device) (blobpool.Device, error) {
	mc.mu.Lock()
	fs := mc.disks[d.Hint]
	mc.mu.Unlock()
	if fs == nil {
		return nil, fmt.Errorf("no disk at %q", d.Hint)
	}
	return blobpool.OpenLocal(ctx, blob.Options{
		FS:  errorfs.Wrap(fs, errorfs.InjectorFunc(func(op errorfs.Op) error { return mc.fault(d.Hint, op) })),
		Dir: mc.dir(d.Hint), Device: d.ID, Reserve: -1, SegmentSize: 1 << 20, SmallLimit: 64 << 10,
		Preallocate: 256 << 10,
	})
}

func (mc *machine) fault(path string, op errorfs.Op) error {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	if mc.faulty[path] && op.Kind.ReadOrWrite() == errorfs.OpIsWrite && strings.Contains(op.Path, "segments") {
		return syscall.EIO
	}
	return nil
}

func (mc *machine) setFaulty(path string, faulty bool) {
	mc.mu.Lock()
	defer mc.mu.Unlock()
	mc.faulty[path] = faulty
}

func (mc *machine) start() {
	mc.t.Helper()
	var err error
	mc.m, err = repair.OpenManager(mc.ctx, mc.cfg)
	testutil.Must(mc.t, err)
	mc.rep, err = repair.New(mc.rcfg, mc.m.Pool(), mc.src, mc.live)
	testutil.Must(mc.t, err)
	mc.m.Attach(mc.rep)
}

func (mc *machine) stop() {
	mc.t.Helper()
	mc.rep.Stop()
	testutil.Must(mc.t, mc.m.Close())
}

func body(seed uint64, n int) []byte {
	b := make([]byte, n)
	rand.NewChaCha8([32]byte{byte(seed), byte(seed >> 8), byte(seed >> 16)}).Read(b)
	return b
}

func (mc *machine) put(data []byte) (blobref.Ref, error) {
	pool := mc.m.Pool()
	part := pool.ChoosePartition(data[:min(len(data), 16)], int64(len(data)))
	w, err := pool.Create(mc.ctx, part, int64(len(data)), blobref.BackRef("owner of it"))
	if err != nil {
		return blobref.Ref{}, err
	}
	if _, err := w.Write(data); err != nil {
		w.Abort()
		return w.Ref(), err
	}
	return w.Ref(), w.Commit(mc.ctx)
}

func (mc *machine) mustPut(data []byte) blobref.Ref {
	mc.t.Helper()
	ref := testutil.MustGet(mc.put(data))(mc.t)
	return ref
}

func (mc *machine) get(ref blobref.Ref) ([]byte, error) {
	r, err := mc.m.Pool().OpenRange(mc.ctx, ref, 0, ref.Size)
	if err != nil {
		return nil, err
	}
	defer r.Close()
	var b bytes.Buffer
	_, err = r.WriteRange(mc.ctx, &b, 0, r.Size())
	return b.Bytes(), err
}

// replicas returns the devices with a good replica or fragment of a blob, once for each.
func (mc *machine) replicas(ref blobref.Ref) (ids []blobref.DeviceID) {
	for _, l := range mc.verified(ref) {
		ids = append(ids, l.Device)
	}
	return sorted(ids)
}

// verified returns the good replicas and fragments of a blob.
func (mc *machine) verified(ref blobref.Ref) blobpool.Locations {
	return testutil.MustGet(mc.m.Pool().Locate(mc.ctx, ref))(mc.t).Filter(func(l blobpool.Location) bool {
		dev, release, _ := mc.m.Pool().Acquire(l.Device)
		defer release()
		if dev.Verify(mc.ctx, l.Ref, nil) != nil {
			return false
		}
		if in, err := dev.Stat(mc.ctx, l.Ref); err != nil || string(in.Owner) != "owner of it" {
			mc.t.Errorf("copy on device %d: owner %q, %v", l.Device, in.Owner, err)
		}
		return true
	})
}

func sorted(ids []blobref.DeviceID) []blobref.DeviceID {
	ids = slices.Clone(ids)
	slices.Sort(ids)
	return ids
}

// checkPlaced checks that every blob has the right content, and is on its primaries and nowhere else.
func (mc *machine) checkPlaced(want map[blobref.Ref][]byte) {
	mc.t.Helper()
	rg := mc.m.Ring()
	for ref, data := range want {
		if got, err := mc.get(ref); err != nil || !bytes.Equal(got, data) {
			mc.t.Errorf("blob %s: %d bytes of %d, %v", ref.ID, len(got), len(data), err)
			continue
		}
		have, want := mc.verified(ref), blobpool.Placement(rg, ref)
		if len(have) != len(want) || want.Without(have...) != nil {
			mc.t.Errorf("blob %s in partition %d: good copies on %v, want %v", ref.ID, ref.Partition, have, want)
		}
	}
}

// settle runs passes until every blob is in its place and the ring needs no more steps.
func (mc *machine) settle() {
	mc.t.Helper()
	mc.quiet()
	for range 50 {
		v := mc.m.Ring().Version()
		res := testutil.MustGet(mc.rep.ReplicateOnce(mc.ctx))(mc.t)
		if res.Clean() && mc.m.Ring().Version() == v {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
	mc.t.Fatalf("does not settle: %+v", mc.m.Ring().Report())
}

func (mc *machine) change(f func(*ring.Builder) error) {
	mc.t.Helper()
	testutil.MustGet(mc.m.Change(mc.ctx, f))(mc.t)
}

func (mc *machine) fill(n int) map[blobref.Ref][]byte {
	mc.t.Helper()
	want := make(map[blobref.Ref][]byte)
	for i := range n {
		data := body(uint64(i), 100+i*1777%200_000)
		want[mc.mustPut(data)] = data
	}
	mc.quiet()
	return want
}

// quiet waits for the replicas that are still being written after their blobs were acknowledged.
func (mc *machine) quiet() {
	mc.t.Helper()
	for range 2000 {
		n := 0
		for _, u := range mc.m.Pool().Usage() {
			n += u.Writing
		}
		if n == 0 {
			return
		}
		time.Sleep(5 * time.Millisecond)
	}
	mc.t.Fatal("writers do not end")
}

// segments opens the segment files of a disk, one after the other.
func (mc *machine) segments(id blobref.DeviceID, f func(path string, file vfs.File)) {
	mc.t.Helper()
	d, _ := mc.m.Ring().Device(id)
	fs := mc.disks[d.Hint]
	names := testutil.MustGet(fs.List(filepath.Join(mc.dir(d.Hint), "segments")))(mc.t)
	slices.Sort(names)
	for _, name := range names {
		path := filepath.Join(mc.dir(d.Hint), "segments", name)
		file := testutil.MustGet(fs.OpenReadWrite(path, vfs.WriteCategoryUnspecified))(mc.t)
		f(path, file)
		testutil.Must(mc.t, file.Close())
	}
}

// source is a fake repair.Source with a list of deletions.
type source struct {
	mu      sync.Mutex
	entries []repair.Entry
	err     error
}

func (s *source) add(refs ...blobref.Ref) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries = append(s.entries, repair.Entry{Key: refs[0].ID[:], Refs: refs})
}

func (s *source) left() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return len(s.entries)
}

func (s *source) Due(ctx context.Context, now time.Time, max int) ([]repair.Entry, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.entries[:min(max, len(s.entries))]), s.err
}

func (s *source) Done(ctx context.Context, done []repair.Entry) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.entries = slices.DeleteFunc(s.entries, func(e repair.Entry) bool {
		return slices.ContainsFunc(done, func(d repair.Entry) bool { return bytes.Equal(d.Key, e.Key) })
	})
	return nil
}

func (s *source) Queued(ctx context.Context, fn func(blobref.Ref)) error {
	entries, err := s.Due(ctx, time.Time{}, s.left())
	for _, e := range entries {
		for _, ref := range e.Refs {
			fn(ref)
		}
	}
	return err
}

// liveness is a fake repair.Liveness.
type liveness struct {
	mu   sync.Mutex
	dead map[blobref.ID]bool
	err  error
	seen []string

	unconfirmed map[blobref.ID]bool // nothing refers to these blobs, but their grace period has not ended
}

func (l *liveness) Live(ctx context.Context, owner blobref.BackRef, ref blobref.Ref) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.seen = append(l.seen, string(owner))
	if l.err != nil {
		return false, l.err
	}
	return !l.dead[ref.ID], nil
}

func (l *liveness) Referenced(ctx context.Context, owner blobref.BackRef, ref blobref.Ref) (bool, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.dead[ref.ID] && !l.unconfirmed[ref.ID], l.err
}
