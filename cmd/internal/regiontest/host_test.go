package regiontest

import (
	"context"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/core/agent"
	"github.com/aureole-cloud/aureole/core/agent/hostnet"
	"github.com/aureole-cloud/aureole/core/network"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/memory"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/imds"
)

// host is a compute-only server. Its VMs and its network outlive the server, as on a machine.
type host struct {
	cfg     config.Config
	id      string
	address netip.Addr // for the overlay; no packet goes there
	vms     hypervisor.Driver
	kernel  kernel
	records *network.Service // what the server has in memory
	stop    func()           // nil while the server does not run
}

func newHost(t testing.TB, n int, token string, lease time.Duration) *host {
	h := &host{
		cfg: config.Default(), address: netip.AddrFrom4([4]byte{169, 254, byte(n >> 8), byte(n)}),
		vms: memory.NewHost().Driver("host"), kernel: kernel{networks: map[string]netfw.Network{}},
	}
	c := &h.cfg
	c.Data, c.Join, c.ComputeOnly, c.Hypervisor = []string{filepath.Join(t.TempDir(), "data")}, token, true, "test"
	c.Listen, c.ClusterAddress, c.AdminListen, c.ConsoleListen = "127.0.0.1:0", "127.0.0.1:0", "off", "off"
	c.NodeName, c.ElectionTimeout, c.HostLease = h.address.String(), *election, lease
	return h
}

func (h *host) start(t testing.TB) {
	log := slog.New(slog.NewTextHandler(os.Stderr, &slog.HandlerOptions{Level: slog.LevelError}))
	s := testutil.MustGet(server.Open(t.Context(), h.cfg, log, func(c *agent.Config) {
		c.Hypervisor, c.Address, h.records = h.vms, h.address.String, c.Network
		c.VCPUs, c.MemoryMiB = 2*hostCapacity, 512*hostCapacity // of t3.nano
		c.Net = func(metadata imds.Source, _ bool) (hostnet.Driver, error) {
			return &h.kernel, h.kernel.locked(func() { h.kernel.metadata = metadata })
		}
	}))(t)
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(ctx, nil) }()
	h.id, h.stop = s.Dir().ID(), func() {
		cancel()
		if h.stop = nil; <-ended != nil {
			t.Errorf("the host %s did not stop cleanly", h.address)
		}
	}
	testutil.Must(t, s.PrepareEphemeral(t.Context()))
}

// kernel keeps what a host would give to netfw.
type kernel struct {
	hostnet.Driver // nil: the other methods need guests

	mu       sync.Mutex
	networks map[string]netfw.Network
	public   map[netip.Addr]netip.Addr
	metadata imds.Source
}

func (k *kernel) locked(f func()) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	f()
	return nil
}

func (k *kernel) state() (networks map[string]netfw.Network, public map[netip.Addr]netip.Addr) {
	k.mu.Lock()
	defer k.mu.Unlock()
	return maps.Clone(k.networks), k.public
}

func (k *kernel) Apply(_ context.Context, n netfw.Network) error {
	n.Groups = slices.Clone(n.Groups)
	return k.locked(func() { k.networks[n.ID] = n })
}

func (k *kernel) Update(_ context.Context, id string, d netfw.Delta) error {
	return k.locked(func() {
		n := k.networks[id]
		n.Groups = slices.Clone(n.Groups)
		for _, g := range d.Groups {
			if at := slices.IndexFunc(n.Groups, func(o netfw.Group) bool { return o.ID == g.ID }); at >= 0 {
				g.Remote = n.Groups[at].Remote
				n.Groups[at] = g
			}
		}
		k.networks[id] = n
	})
}

func (k *kernel) Remove(_ context.Context, id string) error {
	return k.locked(func() { delete(k.networks, id) })
}

func (k *kernel) ApplyCluster(_ context.Context, c netfw.Cluster) error {
	return k.locked(func() { k.public = c.Public })
}

func (k *kernel) PrepareTap(ctx context.Context, vpc, iface string) (string, error) {
	return "tap" + iface[len(iface)-10:], k.Plug(ctx, vpc, iface)
}

func (k *kernel) Plug(_ context.Context, vpc, iface string) error {
	k.mu.Lock()
	defer k.mu.Unlock()
	if !slices.ContainsFunc(k.networks[vpc].Interfaces, func(i netfw.Interface) bool { return i.ID == iface }) {
		return netfw.ErrInvalid
	}
	return nil
}

func (*kernel) Verify(context.Context) (netfw.Findings, error)  { return netfw.Findings{}, nil }
func (*kernel) Sweep(context.Context) ([]netfw.Leftover, error) { return nil, nil }
func (*kernel) Close() error                                    { return nil }
