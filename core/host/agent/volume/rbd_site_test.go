//go:build mirrors

package volume

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"log/slog"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/cephpool"
	"github.com/aureole-cloud/aureole/core/ec2/compute/controlplane"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/confine"
	"github.com/aureole-cloud/aureole/hypervisor/memory"
	"github.com/aureole-cloud/aureole/integration/cephtest"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
)

func TestMain(m *testing.M) {
	confine.Main()
	os.Exit(m.Run())
}

// site is a real control plane and a real Ceph, with three hosts whose steps the test calls.
type site struct {
	testing.TB
	*controlplane.Services
	cluster *cephtest.Cluster
	kv      kv.Store
	who     iam.Principal
	hosts   map[string]*rbdHost
}

const siteZone = "us-east-1a"

func newSite(t testing.TB, osds int) *site {
	s, ctx := &site{TB: t, cluster: cephtest.Start(t, "127.0.0.1", osds), hosts: map[string]*rbdHost{}}, t.Context()
	store := testutil.MustGet(local.Open(local.Default(t.TempDir())))(t)
	t.Cleanup(func() { store.Close() })
	sealer := testutil.MustGet(iam.NewSealer(make([]byte, 32)))(t)
	people := testutil.MustGet(iam.Open(ctx, iam.Config{Store: store, Sealer: sealer}))(t)
	t.Cleanup(people.Close)
	_, root := people.Root()
	s.kv, s.who = store, root.Principal
	nets := testutil.MustGet(network.Open(ctx, network.Config{
		Store: store, Region: "us-east-1", Limits: network.DefaultLimits(),
		Zones:      []network.Zone{{Name: siteZone, ID: "use1-az1"}},
		PublicPool: []netip.Prefix{netip.MustParsePrefix("100.65.0.0/16")},
	}))(t)
	t.Cleanup(nets.Close)
	log := slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn}))
	s.Services = testutil.MustGet(controlplane.Open(ctx, controlplane.Config{
		Store: store, Network: nets, IAM: people, Objects: new(objects), Scratch: diskspace.Disk{Dir: t.TempDir()},
		Types:  func(string) (none compute.InstanceType, _ bool) { return none, false },
		Keys:   func(kv.View, string, string) (none compute.KeyPair, _ error) { return none, fs.ErrNotExist },
		Logger: log,
	}))(t)
	t.Cleanup(s.Close)
	for _, id := range []string{"a", "b", "c"} {
		testutil.MustGet(s.Hosting.SetHost(ctx,
			records.Host{ID: id, Zones: []string{siteZone}, State: records.HostUp}))(t)
		h := &rbdHost{Driver: memory.NewHost().Driver(id), id: id}
		services := Services{Hosting: attached{s.Hosting}, Snapshots: s.Snapshots, Chunks: s.Chunks, Pools: s.Ceph}
		h.store = testutil.MustGet(OpenStore(ctx, ctx, StoreConfig{
			Host: id, Dir: hostfs.Dir(t.TempDir()), Compute: services, Hypervisor: h, Logger: log,
		}))(t)
		h.volumes = New(Config{Host: id, Compute: services, Hypervisor: h, Files: h.store, Logger: log})
		s.hosts[id] = h
	}
	testutil.Must(t, s.Ceph.Add(ctx, s.registration()))
	testutil.Must(t, s.Instances.MapVolumeType(ctx, "default", "ceph"))
	return s
}

func (s *site) registration() cephpool.Registration {
	return cephpool.Registration{
		Name: "ceph", Pool: cephtest.Pool, Monitors: []string{s.cluster.Monitor}, User: cephtest.User,
		Key: s.cluster.Key,
	}
}

func (s *site) create() (id string, _ *hypervisor.Disk) {
	v := testutil.MustGet(s.Instances.CreateVolume(s.Context(), s.who,
		&compute.VolumeInput{Zone: siteZone, Disk: compute.DiskRequest{SizeGiB: new(1)}}))(s)
	return v.ID, testutil.MustGet(s.disk(v.ID))(s)
}

func (s *site) record(id string) *records.Volume {
	return testutil.MustGet(s.Records.Volume(s.Context(), s.who.AccountID, id))(s)
}

func (s *site) owner(id string) *rbdHost { return s.hosts[s.record(id).Host] }

// successor returns a host other than the volume's.
func (s *site) successor(id string) string {
	return map[string]string{"a": "b", "b": "c", "c": "a"}[s.record(id).Host]
}

func (s *site) disk(id string) (*hypervisor.Disk, error) {
	return s.owner(id).store.Disk(s.Context(), s.who.AccountID, id)
}

func (s *site) change(id string, f func(*records.Volume)) {
	testutil.MustGet(s.Records.UpdateVolumeOnHost(s.Context(), s.record(id),
		func(_ *records.Tx, d *records.Volume) (bool, error) { f(d); return true, nil }))(s)
}

func (s *site) takeOver(id string) {
	s.change(id, func(d *records.Volume) { d.TakeOver(s.successor(id)) })
}

// attached tells a host that each volume has an instance, so that the host asks its hypervisor about it.
type attached struct{ Hosting }

func (a attached) Volume(ctx context.Context, account, id string) (*records.Volume, error) {
	v, err := a.Hosting.Volume(ctx, account, id)
	if err == nil {
		v.Instance = "i-1"
	}
	return v, err
}

// rbdHost has at most one VM, which is a writer. librbd forwards snapshots and resizes to the writer's process, which
// has the image's lock.
type rbdHost struct {
	hypervisor.Driver
	id      string
	store   *Store
	volumes *Controller
	vm      atomic.Pointer[rbdWriter]
}

func (h *rbdHost) Disks(context.Context, string) (map[string][]string, error) {
	if w := h.vm.Load(); w != nil {
		return map[string][]string{w.disk.Serial: {w.disk.RBD.Source()}}, nil
	}
	return nil, nil
}

func (h *rbdHost) Process(string) (int, error) { return h.vm.Load().pid, nil }

func (*rbdHost) Get(context.Context, string) (hypervisor.VM, error) {
	return hypervisor.VM{State: hypervisor.StateRunning}, nil
}

func (*rbdHost) FreezeDisks(ctx context.Context, _ string, disks []hypervisor.Disk) error {
	r := disks[0].RBD
	_ = clientFor(r).RemoveSnapshot(ctx, r.Image, r.Snapshot)
	return clientFor(r).CreateSnapshot(ctx, r.Image, r.Snapshot)
}

func (h *rbdHost) ResizeDisk(ctx context.Context, _, _ string, size int64) error {
	if w := h.vm.Load(); w != nil {
		return clientFor(w.disk.RBD).Grow(ctx, w.disk.RBD.Image, size)
	}
	return hypervisor.ErrState
}

func (*rbdHost) LimitDisk(context.Context, string, string, hypervisor.Limits) error { return nil }

// objects is the system bucket.
type objects struct {
	diskfile.Objects
	all sync.Map
}

func (o *objects) Put(_ context.Context, key string, body io.Reader, _ int64) error {
	data, err := io.ReadAll(body)
	o.all.Store(key, data)
	return err
}

func (o *objects) Get(_ context.Context, key string) (io.ReadCloser, int64, error) {
	data, ok := o.all.Load(key)
	if !ok {
		return nil, 0, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(data.([]byte))), int64(len(data.([]byte))), nil
}

func (o *objects) Delete(_ context.Context, key string) error { o.all.Delete(key); return nil }
