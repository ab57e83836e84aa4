package regiontest

import (
	"context"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"log/slog"
	"maps"
	"math/rand/v2"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/cmd/internal/config"
	"github.com/aureole-cloud/aureole/cmd/internal/server"
	"github.com/aureole-cloud/aureole/core/ec2/compute/controlplane"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/host/agent"
	"github.com/aureole-cloud/aureole/core/host/agent/hostnet"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/imds"
)

// host is a compute-only node. Its VMs, its fence and its network outlive the server, as on a machine.
type host struct {
	rack    *Rack
	cfg     config.Config
	id      string
	address netip.Addr // for the overlay; no packet goes there
	vms     *machine
	kernel  kernel
	records *network.Service // what the server has in memory
	compute *controlplane.Services
	stop    func() // nil while the server does not run
}

// addressOf returns the overlay address of the host with a number.
func addressOf(n int) netip.Addr {
	return netip.AddrFrom4([4]byte{169, 254, byte((n + 1) >> 8), byte(n + 1)})
}

func (k *Rack) newHost(n int, token string) *host {
	h := &host{
		rack: k, cfg: config.Default(), address: addressOf(n), vms: newMachine(&k.running, k.cfg.History),
		kernel: kernel{networks: map[string]netfw.Network{}},
	}
	c := &h.cfg
	c.Data, c.Join, c.ComputeOnly, c.Hypervisor = []string{filepath.Join(k.cfg.Dir, fmt.Sprint(n))}, token, true, "test"
	// One port for all, because thousands of listeners would use up the ports for connections.
	c.ClusterAddress = fmt.Sprintf("127.1.%d.%d:%d", n/250, n%250+1, k.cfg.Port)
	c.Listen, c.AdminListen, c.ConsoleListen = "127.0.0.1:0", "off", "off"
	c.NodeName, c.ElectionTimeout, c.HostLease = h.address.String(), k.cfg.Election, k.cfg.Lease
	return h
}

func (h *host) simulate(c *agent.Config) {
	h.id, h.records, h.compute = c.Host, c.Network, c.Compute
	c.Hypervisor, c.Fence, c.Address = h.vms, h.vms, h.address.String
	c.TunnelKey = base64.StdEncoding.EncodeToString(new(h.tunnelKey())[:])
	c.VCPUs, c.MemoryMiB = 2*hostCapacity, 512*hostCapacity // of t3.nano
	if h.rack.cfg.Large {                                   // all simulated guests share two cores
		c.CheckEvery, h.vms.statsAt = time.Minute, rand.N(statsSpread)
	}
	c.Net = func(metadata imds.Source, _ bool) (hostnet.Driver, error) {
		return &h.kernel, h.kernel.locked(func() {
			h.kernel.metadata = metadata
			clear(h.kernel.networks) // netfw sweeps away what a new process does not apply again
		})
	}
}

func (h *host) tunnelKey() [32]byte { return sha256.Sum256(h.address.AsSlice()) }

func (h *host) start(t testing.TB) { testutil.Must(t, h.open()) }

func (h *host) open() error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	open := server.OpenAgent
	if h.rack.cfg.WholeServers {
		open = openWholeServer
	}
	served, end := context.WithCancel(context.Background())
	h.vms.served = served
	stop, err := open(ctx, h.cfg, h.rack.log.With("host", h.cfg.NodeName), h.simulate)
	if err != nil {
		end()
		return err
	}
	h.stop = func() {
		end()
		h.stop = nil
		if stop() != nil {
			h.rack.unclean.Add(1)
		}
	}
	return nil
}

func openWholeServer(
	ctx context.Context, cfg config.Config, log *slog.Logger, simulate func(*agent.Config),
) (stop func() error, err error) {
	s, err := server.Open(ctx, cfg, log, simulate)
	if err != nil {
		return nil, err
	}
	life, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- s.Run(life, nil) }()
	return func() error { cancel(); return <-ended }, s.PrepareEphemeral(ctx)
}

// kernel keeps what a host would give to netfw.
type kernel struct {
	hostnet.Driver // nil: the other methods need guests

	mu       sync.Mutex
	networks map[string]netfw.Network
	public   map[netip.Addr]netip.Addr
	cluster  netfw.Cluster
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
			} else {
				n.Groups = append(n.Groups, g)
			}
		}
		k.networks[id] = n
	})
}

func (k *kernel) Remove(_ context.Context, id string) error {
	return k.locked(func() { delete(k.networks, id) })
}

func (k *kernel) ApplyCluster(_ context.Context, c netfw.Cluster) error {
	return k.locked(func() { k.public, k.cluster = c.Public, c })
}

func (k *kernel) PrepareTap(ctx context.Context, vpc, iface string, _ int) (string, error) {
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

// A load balancer gets its interfaces, but no proxy.
func (*kernel) InBalancer(string, string, func() error) error                        { return netfw.ErrUnsupported }
func (*kernel) KillProxies(string, string) error                                     { return nil }
func (*kernel) LoadBalancerStats(string) (map[string]netfw.LoadBalancerStats, error) { return nil, nil }
