//go:build linux

package netfw

import (
	"cmp"
	"errors"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// LANs returns the IPv4 subnets of a host that overlap the pool. There, guests appear under their public addresses.
func (c *Config) LANs(t *link.Topology) []link.Subnet {
	// The default pool is in the carrier-grade NAT range. Some providers also use that range for the host's uplink,
	// where the operator owns no addresses.
	carrierNAT := netip.MustParsePrefix("100.64.0.0/10")
	return slices.DeleteFunc(slices.Clone(t.Subnets), func(s link.Subnet) bool {
		return s.Addr().Is6() || !slices.ContainsFunc(c.Pool, s.Overlaps) || c.Masquerade && s.Overlaps(carrierNAT)
	})
}

// refreshTopology reads the interfaces and routes of the host.
func (h *Host) refreshTopology() (*link.Topology, error) {
	t, err := link.ReadTopology()
	if err != nil {
		return nil, err
	}
	known := h.cfg.LANs(h.topology.Swap(t))
	for _, s := range h.cfg.LANs(t) {
		if !slices.Contains(known, s) {
			h.log.Info("public addresses are on a LAN of the host", "subnet", s.Prefix, "card", s.Interface)
		}
	}
	return t, nil
}

// withoutTaken filters out public addresses that the host or its routers use. Routing those to a guest would make their
// owner unreachable.
func withoutTaken[V any](h *Host, public map[netip.Addr]V) map[netip.Addr]V {
	for _, a := range h.topology.Load().Taken() {
		if _, ok := public[a]; ok {
			h.log.Error("a public address has no effect, because the host or its router has it", "address", a)
			public = maps.Clone(public)
			delete(public, a)
		}
	}
	return public
}

// announce makes the host reply to ARP and neighbour discovery for the public addresses of its networks. The caller
// holds h.allocate.
func (h *Host) announce() error {
	t, clustered := h.topology.Load(), h.cluster.mayHaveMoved.Load() != nil
	// An address is announced on the link whose subnet contains it, or else on the fallback link. Index 0 means not at
	// all.
	subnets, fallback4, fallback6 := t.Subnets, cmp.Or(h.clusterInterface, t.Default4),
		cmp.Or(t.Default6, h.clusterInterface, t.Default4)
	if !clustered && h.cfg.Masquerade {
		subnets, fallback4, fallback6 = h.cfg.LANs(t), 0, 0
	}
	public := map[netip.Addr]int{}
	for a := range h.routed {
		index := fallback4
		if k := slices.IndexFunc(subnets, func(s link.Subnet) bool { return s.Contains(a) }); k >= 0 {
			index = subnets[k].Index
		} else if a.Is6() {
			index = fallback6
		}
		if index != 0 {
			public[a] = index
		}
	}
	inPool := func(a netip.Addr) bool { return slices.ContainsFunc(h.cfg.Pool, constraint.Block(a).Overlaps) }
	// In a cluster, remove the kernel's proxy ARP entries: they would keep replying after an address has moved.
	if err := h.announcer.Hold(public); clustered {
		return errors.Join(err, link.EnsureProxies(nil, inPool))
	} else if err != nil {
		h.log.Warn("public addresses are not announced", "err", err)
	}
	// No other host can take over the addresses, so the kernel may reply too, even while the process is down.
	maps.DeleteFunc(public, func(a netip.Addr, _ int) bool { return !inPool(a) })
	// The predicate selects the entries that may be removed. It spares an earlier process's addresses until the first
	// Sweep.
	return link.EnsureProxies(public, func(a netip.Addr) bool { return inPool(a) && h.inherited[a] == "" })
}

// announceAgain is announce for a caller that holds no lock.
func (h *Host) announceAgain() error {
	h.allocate.Lock()
	defer h.allocate.Unlock()
	return h.announce()
}

// mayHaveMoved calls Cluster.MayHaveMoved.
func (h *Host) mayHaveMoved(a netip.Addr, claimed time.Time) bool {
	f := h.cluster.mayHaveMoved.Load()
	return f != nil && *f != nil && (*f)(a, claimed)
}
