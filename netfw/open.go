//go:build linux

package netfw

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"maps"
	"net/netip"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/hostfw"
	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// tableName is the name of the nftables table in a network's namespace.
const tableName = "aureole"

// Host is the network of one host. It is safe for concurrent use; calls for the same network run sequentially.
type Host struct {
	cfg Config
	log *slog.Logger
	// outside is the nftables table in the host's own namespace.
	outside *nft.Table
	// firewalls keeps third-party firewalls open for guest traffic.
	firewalls *hostfw.Keeper
	guests    *guestLimits
	lock      io.Closer // lock of the prefix
	// done is cancelled when the host is closed, which stops the services.
	done context.Context
	stop context.CancelFunc
	// watchers enforce the limits of tracked connections. census is nil until the host's table has rules.
	watchers sync.WaitGroup
	census   atomic.Pointer[census]
	mu       struct {
		sync.Mutex
		closed    bool
		prepared  bool         // the host's own namespace is configured
		ipv6      bool         // a network has needed the host to forward IPv6
		lostRules bool         // the host's table was restored since the last Verify
		cluster   *nft.Cluster // nil on a single host
		networks  map[string]*network
	}
	// noLimiters is set once the kernel has shown that it cannot limit bandwidth.
	noLimiters atomic.Bool

	cluster  cluster
	underlay atomic.Pointer[link.Underlay] // nil until the host has joined a cluster
	// namespaces is held while a namespace or the veth pair of a peering is made, which either side may do.
	namespaces sync.Mutex
	// allocate is held while a network gets the routes of its public addresses. It guards routed, which says to which
	// network an address is routed.
	allocate sync.Mutex
	routed   map[netip.Addr]string
	// holders holds the public addresses of all interfaces, also of those on standby. allocate guards it.
	holders map[netip.Addr]holder
	// elsewhere is Cluster.Public. allocate guards it, and it is replaced as a whole.
	elsewhere map[netip.Addr]netip.Addr
	// The routed part of Cluster.Relays; guarded by allocate and replaced as a whole.
	relays map[netip.Prefix]netip.Addr
	// inherited holds the routes of public addresses that Open has found, until the first Sweep. allocate guards it.
	inherited map[netip.Addr]string
	// strayFlows indicates that the host may track connections of free addresses, after a crash or an error.
	strayFlows atomic.Bool
	hasIPv6    bool                          // false if the kernel lacks IPv6
	topology   atomic.Pointer[link.Topology] // empty until the host is prepared
	barrier    atomic.Pointer[Barrier]       // nil until the host is prepared, and without Config.Barrier
	announcer  *link.Announcer
	// clusterInterface is the index of the link with the cluster address, or 0 on a single host. allocate guards it.
	clusterInterface int
}

// Open checks that the process has the necessary privileges and that no other server owns the prefix, and returns a
// Host. It changes nothing, but starts the background work that Config.Firewalls requests.
func Open(ctx context.Context, cfg Config) (*Host, error) {
	if cfg.Prefix == "" {
		cfg.Prefix = "au"
	}
	if !validPrefix.MatchString(cfg.Prefix) {
		return nil, fmt.Errorf("%w: prefix %q", ErrInvalid, cfg.Prefix)
	}
	if cfg.Log == nil {
		cfg.Log = slog.New(slog.DiscardHandler)
	}
	if len(cfg.TokenKey) == 0 {
		cfg.TokenKey = imds.NewTokenKey()
	}
	if err := privileged(); err != nil {
		return nil, err
	}
	h := &Host{
		cfg: cfg, log: cfg.Log, guests: newGuestLimits(cfg.Sockets),
		outside:   nft.NewOfHost(tableName+"_"+cfg.Prefix, cmp.Or(cfg.tableFlags, nft.Owned)),
		firewalls: hostfw.NewKeeper(cfg.firewalls(), cfg.Firewalls, cfg.Log),
	}
	if _, err := h.outside.Exists(); err != nil {
		if errors.Is(err, unix.EPERM) {
			return nil, fmt.Errorf("%w: nftables: %w", ErrPrivilege, err)
		}
		return nil, fmt.Errorf("%w: nftables: %w", ErrUnsupported, err)
	}
	events, err := nft.Subscribe()
	if err != nil {
		h.outside.Close()
		return nil, err
	}
	if h.inherited, err = link.Public(); err == nil {
		err = h.claim()
	}
	if err != nil {
		h.outside.Close()
		return nil, errors.Join(err, events.Close())
	}
	h.done, h.stop = context.WithCancel(context.WithoutCancel(ctx))
	h.mu.networks, h.routed = map[string]*network{}, map[netip.Addr]string{}
	h.holders = map[netip.Addr]holder{}
	h.hasIPv6, h.announcer = link.HasIPv6(), link.NewAnnouncer(ctx, h.mayHaveMoved)
	h.topology.Store(new(link.Topology))
	h.strayFlows.Store(true)
	h.watchers.Go(func() { h.watch(h.countAccounts) })
	h.watchers.Go(func() { h.watch(h.countInstances) })
	h.watchers.Go(func() { h.watchRules(events) })
	h.watchers.Go(func() { h.firewalls.Run(h.done) })
	return h, nil
}

// requiredCapabilities returns the capabilities that the process must have: to change links, rules and sysctls, to make
// and enter namespaces, and to listen on the ports of DHCP, DNS and HTTP.
func requiredCapabilities() map[int]string {
	return map[int]string{
		unix.CAP_NET_ADMIN: "CAP_NET_ADMIN", unix.CAP_SYS_ADMIN: "CAP_SYS_ADMIN",
		unix.CAP_NET_BIND_SERVICE: "CAP_NET_BIND_SERVICE",
	}
}

// privileged returns an error that names all missing privileges, or nil if there are none.
func privileged() error {
	hdr := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData
	if err := unix.Capget(&hdr, &data[0]); err != nil {
		return fmt.Errorf("capabilities: %w", err)
	}
	var lacks []string
	for c, name := range requiredCapabilities() {
		if data[0].Effective&(1<<c) == 0 {
			lacks = append(lacks, "it lacks "+name)
		}
	}
	slices.Sort(lacks)
	if err := link.MayName(); err != nil {
		lacks = append(lacks, err.Error())
	}
	tun, err := os.OpenFile("/dev/net/tun", os.O_RDWR, 0)
	switch {
	case err == nil:
		_ = tun.Close()
	case errors.Is(err, fs.ErrPermission):
		lacks = append(lacks, err.Error())
	default:
		return fmt.Errorf("%w: tun: %w", ErrUnsupported, err)
	}
	if len(lacks) > 0 {
		return fmt.Errorf("%w: %s; run it as root", ErrPrivilege, strings.Join(lacks, ", "))
	}
	return nil
}

// Close stops the services. The state in the kernel is left unchanged.
func (h *Host) Close() error {
	h.mu.Lock()
	if h.mu.closed {
		h.mu.Unlock()
		return nil
	}
	h.mu.closed = true
	networks := h.mu.networks
	h.mu.networks = map[string]*network{}
	h.mu.Unlock()
	h.stop()
	h.watchers.Wait()
	// Unblock the owners that are at their connection limit, or they would stay blocked until the next process starts.
	errs := []error{h.outside.SetFull(nil)}
	if c := h.census.Load(); c != nil {
		errs = append(errs, c.counter.Close())
	}
	for _, n := range networks {
		errs = append(errs, ignoreClosed(n.whileOpen(func() error { return n.table.SetFull(nil) })))
		n.mu.Lock()
		n.close()
		n.mu.Unlock()
	}
	h.outside.Close() // before the lock, so that the next server can adopt the table
	return errors.Join(append(errs, h.closeCluster(), h.releasePool(), h.lock.Close())...)
}

// networks returns the applied networks.
func (h *Host) networks() []*network {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Collect(maps.Values(h.mu.networks))
}

// network returns an applied network. If there is none, it adds one if add is true, and returns ErrNotFound otherwise.
func (h *Host) network(id string, add bool) (*network, error) {
	h.mu.Lock()
	defer h.mu.Unlock()
	if h.mu.closed {
		return nil, ErrClosed
	}
	n, ok := h.mu.networks[id]
	if !ok {
		if !add {
			return nil, fmt.Errorf("%w: %s", ErrNotFound, id)
		}
		n = newNetwork(h, id)
		h.mu.networks[id] = n
	}
	return n, nil
}

// lockNetwork returns a network, which it adds if necessary, and locks it. If Remove was called for the network,
// successfully or not, it starts with a new one.
func (h *Host) lockNetwork(id string) (*network, error) {
	for {
		n, err := h.network(id, true)
		if err != nil {
			return nil, err
		}
		n.mu.Lock()
		if !n.removed {
			return n, nil
		}
		n.mu.Unlock()
		h.mu.Lock()
		if h.mu.networks[id] == n {
			delete(h.mu.networks, id)
		}
		h.mu.Unlock()
	}
}
