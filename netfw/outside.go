//go:build linux

package netfw

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// prepare configures the host's own namespace, unless that is done already. ipv6 indicates that guests have IPv6.
func (h *Host) prepare(ipv6 bool) error {
	h.mu.Lock()
	defer h.mu.Unlock()
	if ipv6 && !h.mu.ipv6 && !h.cfg.Isolated {
		h.mu.ipv6, h.mu.prepared = true, false
		if !h.hasIPv6 {
			h.log.Warn("guests on this host get only IPv4, because its kernel lacks IPv6; boot without ipv6.disable=1")
		}
	}
	if h.mu.prepared {
		return nil
	}
	if err := errors.Join(h.ensureOutside(), h.ensurePool()); err != nil {
		return err
	}
	h.mu.prepared = true
	return nil
}

// ensureOutside installs the nftables table of the host's own namespace, and then enables forwarding on the interfaces
// that receive guest traffic. The caller holds h.mu.
func (h *Host) ensureOutside() error {
	topology, err := h.refreshTopology()
	if err != nil {
		return err
	}
	lans := h.cfg.LANs(topology)
	nics, nicsErr := h.nics()
	ipv6, err := link.ReadIPv6Forwarding()
	if err := errors.Join(nicsErr, err); err != nil {
		return err
	}
	o := nft.Outside{
		Taps: h.cfg.Prefix + "t", Uplinks: h.cfg.Prefix + "u", Hosts: publicOverlayName(h.cfg.Prefix),
		UplinkGroup: link.UplinkGroup, Masquerade: h.cfg.Masquerade, Services: h.cfg.Services, Cluster: h.mu.cluster,
		Probes: h.cfg.Prefix + link.ProbeLinks, Barrier: h.refreshBarrier(topology),
	}
	for _, c := range nics {
		o.Interfaces = append(o.Interfaces, nft.Interface{Name: c.Name, Bridge: c.Bridge})
	}
	for _, s := range lans {
		o.LANs = append(o.LANs, nft.LAN{Interface: s.Interface, Subnet: s.Prefix})
	}
	// If the host already forwards IPv6, install the IPv6 rules even before a network needs them, so that a restart
	// keeps them.
	if h.hasIPv6 && (h.mu.ipv6 || !ipv6.Off) {
		// Borrowed means that Aureole, not the operator, enabled forwarding. It is then restricted to guests.
		o.IPv6 = &nft.OutsideIPv6{OnlyGuests: ipv6.Off || ipv6.Borrowed, Routers: ipv6.Forced, Bridges: ipv6.Bridges}
		for _, s := range topology.Subnets {
			if s.Addr().Is6() {
				o.IPv6.Subnets = append(o.IPv6.Subnets, s.Prefix)
			}
		}
	}
	err = h.outside.ApplyOutside(o)
	if errors.Is(err, unix.ENOENT) { // the kernel returns this if it lacks the module for an expression
		err = fmt.Errorf("%w: a module of nftables, such as nft_fib_inet: %w", ErrUnsupported, err)
	}
	if err != nil {
		return fmt.Errorf("firewall of the host: %w", err)
	}
	for _, c := range nics {
		if !c.Off {
			continue
		}
		if err := link.BorrowForwarding(c.Name); err != nil {
			return err
		}
		h.log.Info("enabled forwarding on a host interface, only to guests", "interface", c.Name)
	}
	if h.mu.ipv6 && ipv6.Off {
		if err := link.BorrowIPv6Forwarding(); err != nil {
			return err
		}
		h.log.Info("the host now forwards IPv6, only for guests")
	}
	h.firewalls.UseIPv6(h.mu.ipv6)
	// Start enforcing the per-account limits on the host's conntrack table.
	return beginCensus(&h.census, nil, "account")
}

// refreshBarrier refreshes and returns the Barrier (the destinations closed to guests), and caches it for the networks.
// The caller holds h.mu.
func (h *Host) refreshBarrier(t *link.Topology) *Barrier {
	if h.cfg.Barrier == nil {
		return nil
	}
	b := new(h.cfg.Barrier())
	b.Services, b.Hosts = h.cfg.Services, nil
	if c := h.mu.cluster; c != nil {
		b.Hosts = slices.Collect(maps.Keys(c.Hosts))
	}
	for _, p := range t.Addresses {
		b.Hosts = append(b.Hosts, p.Addr())
	}
	slices.SortFunc(b.Hosts, netip.Addr.Compare)
	if !b.Equal(h.barrier.Load()) {
		h.barrier.Store(b)
	}
	return h.barrier.Load()
}

// nics returns the interfaces that forward for guests only.
func (h *Host) nics() ([]link.Interface, error) {
	if h.cfg.Isolated {
		return nil, nil
	}
	return link.Interfaces()
}

// poolMetric returns the metric of the pool's routes. It is higher than usual metrics, so that a route of the
// administrator for the same range wins, and it differs between prefixes.
func (h *Host) poolMetric() int {
	n, _ := strconv.ParseInt(h.cfg.Prefix, 36, 32) // Open has checked the prefix
	return 1<<20 + int(n)
}

// ownPool returns the ranges of the pool, except those that overlap a subnet of the host. Packets for those stay on
// their link, where other machines may have addresses of the range.
func (h *Host) ownPool() (blocks []netip.Prefix, _ error) {
	subnets, err := link.Addresses()
	for _, p := range h.cfg.Pool {
		if (p.Addr().Is4() || h.hasIPv6) &&
			!slices.ContainsFunc(subnets, func(s link.Address) bool { return s.Overlaps(p) }) {
			blocks = append(blocks, p.Masked())
		}
	}
	return blocks, err
}

// ensurePool keeps packets for public addresses that no interface has from leaving by another route.
func (h *Host) ensurePool() error {
	blocks, err := h.ownPool()
	if err != nil {
		return err
	}
	added, err := link.EnsureUnreachable(blocks, h.poolMetric())
	for _, p := range added {
		h.log.Info("added an unreachable route for the pool's free addresses", "range", p)
	}
	return err
}

// releasePool removes the routes of the pool, unless guests remain on the host.
func (h *Host) releasePool() error {
	names, err := link.Namespaces(h.cfg.Prefix + "-")
	if err == nil && len(names) == 0 {
		_, err = link.EnsureUnreachable(nil, h.poolMetric())
	}
	return err
}
