//go:build linux

package netfw

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
	"github.com/aureole-cloud/aureole/netfw/tunnel"
)

// UDP ports between hosts. They differ from the standard ports, which container engines and VPNs on the same hosts may
// use.
const (
	OverlayPort = 14789 // VXLAN
	TunnelPort  = 14790 // VXLAN inside the encrypted tunnel
)

// MaxVNI is the largest VXLAN network identifier.
const MaxVNI = 1<<24 - 1

// publicVNI identifies the overlay that carries packets for the public addresses of other hosts.
const publicVNI = 0

// maxClosed is the maximum number of addresses in Cluster.Closed.
const maxClosed = 1 << 20

// cluster is the applied Cluster. Its lock is taken before those of the Host.
type cluster struct {
	sync.Mutex
	mayHaveMoved atomic.Pointer[link.MovedFunc]
	hosts        []netip.Addr
	closed       [][2]netip.Addr
	hasRelays    bool
	public       *link.Overlay                   // nil until the host has joined
	tunnel       *tunnel.Tunnel                  // nil without encryption
	keys         map[netip.Addr]tunnel.PublicKey // keys of the peers of the tunnel
}

// ApplyCluster connects the host with others, and changes only what differs. Call it before Apply for a network with a
// VNI. From then on the host announces its public addresses.
func (h *Host) ApplyCluster(ctx context.Context, want Cluster) error {
	if !want.Self.Is4() ||
		slices.ContainsFunc(want.Hosts, func(a netip.Addr) bool { return !a.Is4() || a == want.Self }) {
		return fmt.Errorf("%w: hosts need distinct IPv4 addresses; this one has %s, the others %v", ErrInvalid,
			want.Self, want.Hosts)
	}
	c := &h.cluster
	c.Lock()
	defer c.Unlock()
	if h.done.Err() != nil {
		return ErrClosed
	}
	if u := h.underlay.Load(); u != nil && u.Self != want.Self {
		return fmt.Errorf("%w: the address of the host changed from %s to %s", ErrInvalid, u.Self, want.Self)
	}
	c.mayHaveMoved.Store(new(link.MovedFunc(want.MayHaveMoved)))
	if c.public == nil || !slices.Equal(c.hosts, want.Hosts) || !slices.Equal(c.closed, want.Closed) ||
		c.hasRelays != (len(want.Relays) > 0) || !maps.Equal(c.keys, want.Keys) {
		if err := h.admit(ctx, want); err != nil {
			return err
		}
		c.hosts, c.closed, c.hasRelays = slices.Clone(want.Hosts), slices.Clone(want.Closed), len(want.Relays) > 0
		c.keys = maps.Clone(want.Keys)
	}
	// Skip addresses that the host or its routers use. ipv6 records whether any route needs IPv6 forwarding.
	public, ipv6 := maps.Clone(withoutTaken(h, want.Public)), false
	maps.DeleteFunc(public, func(a, _ netip.Addr) bool {
		ipv6 = ipv6 || a.Is6()
		return a.Is6() && !h.hasIPv6
	})
	relays, subnets := maps.Clone(want.Relays), h.topology.Load().Addresses
	// A relay is a host that knows where each address of a block is. Skip the blocks that this host relays itself,
	// cannot route, or has on-link.
	maps.DeleteFunc(relays, func(block netip.Prefix, relay netip.Addr) bool {
		ipv6 = ipv6 || block.Addr().Is6() && relay != want.Self
		return relay == want.Self || block.Addr().Is6() && !h.hasIPv6 || slices.ContainsFunc(subnets, block.Overlaps)
	})
	err := errors.Join(h.prepare(ipv6), c.public.RouteWithRelays(public, relays))
	h.allocate.Lock()
	defer h.allocate.Unlock()
	h.elsewhere, h.relays = public, relays
	return errors.Join(err, h.announce())
}

// admit installs the firewall rules that accept overlay traffic from the given hosts. The rules are in effect before a
// VXLAN socket is opened.
func (h *Host) admit(ctx context.Context, want Cluster) error {
	rules := &nft.Cluster{Self: want.Self, Port: OverlayPort, Hosts: map[netip.Addr]net.HardwareAddr{}}
	for _, a := range want.Hosts {
		rules.Hosts[a] = link.HostMAC(a)
	}
	if len(want.Relays) > 0 {
		rules.RelayGateways = link.RelayGateways()
	}
	// Closed lists the address ranges of further hosts, which the firewall protects from guests.
	for _, r := range want.Closed {
		for a := r[0]; a.IsValid() && a.Compare(r[1]) <= 0; a = a.Next() {
			if len(rules.Closed) == maxClosed {
				return fmt.Errorf("%w: the hosts have more than %d addresses", ErrInvalid, maxClosed)
			} else if a != want.Self && rules.Hosts[a] == nil {
				rules.Closed = append(rules.Closed, a)
			}
		}
	}
	slices.SortFunc(rules.Closed, netip.Addr.Compare)
	rules.Closed = slices.Compact(rules.Closed)
	if h.cfg.TunnelKey != nil {
		rules.Tunnel = tunnelName(h.cfg.Prefix)
	}
	h.mu.Lock()
	// Clearing prepared makes prepare reinstall the host's nftables table.
	h.mu.cluster, h.mu.prepared = rules, false
	h.mu.Unlock()
	if err := h.prepare(false); err != nil {
		return err
	}
	if h.cluster.public == nil {
		return h.join(ctx, want)
	}
	return h.ensureTunnel(*h.underlay.Load(), want.Keys)
}

// ensureTunnel opens the tunnel, if packets are to be encrypted, and gives the tunnel its peers.
func (h *Host) ensureTunnel(u link.Underlay, keys map[netip.Addr]tunnel.PublicKey) (err error) {
	c, name := &h.cluster, tunnelName(h.cfg.Prefix)
	if h.cfg.TunnelKey == nil {
		return nil
	}
	if c.tunnel == nil {
		c.tunnel, err = tunnel.Open(tunnel.Config{
			Name: name, MTU: u.MTU + link.VXLANOverhead, Port: TunnelPort, Key: h.cfg.TunnelKey,
			InProcess: h.cfg.TunnelInProcess, Log: h.log,
		}, func() error { return link.EnsureTunnel(name, alias(h.cfg.Prefix, "hosts"), OverlayPort) })
		if err != nil {
			return err
		}
	}
	return c.tunnel.SetPeers(keys)
}

// join sets up the resources that the overlays of all networks share.
func (h *Host) join(ctx context.Context, want Cluster) error {
	nic, err := link.InterfaceWith(want.Self)
	if err != nil {
		return err
	}
	c, mark := &h.cluster, alias(h.cfg.Prefix, "hosts")
	u := link.Underlay{Self: want.Self, Port: OverlayPort, MTU: min(nic.MTU, maxMTU) - link.VXLANOverhead}
	if h.cfg.TunnelKey != nil {
		u.MTU -= tunnel.Overhead
	}
	if err := h.ensureTunnel(u, want.Keys); err != nil {
		return err
	}
	c.public, err = link.EnsureOverlay(nil, publicOverlayName(h.cfg.Prefix), mark, link.Segment{VNI: publicVNI}, u)
	if err != nil {
		c.closeTunnel()
		return err
	}
	h.underlay.Store(&u)
	h.allocate.Lock()
	defer h.allocate.Unlock()
	h.clusterInterface = nic.Index
	return nil
}

func (c *cluster) closeTunnel() {
	if c.tunnel != nil {
		c.tunnel.Close()
		c.tunnel = nil
	}
}

// closeCluster stops announcing public addresses and closes the tunnel. A kernel WireGuard tunnel keeps working.
func (h *Host) closeCluster() error {
	h.cluster.Lock()
	defer h.cluster.Unlock()
	h.cluster.closeTunnel()
	return h.announcer.Close()
}
