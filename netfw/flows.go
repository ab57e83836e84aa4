//go:build linux

package netfw

import (
	"errors"
	"maps"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// natBinding is the tap of a private address, and the public address that it is translated to.
type natBinding struct {
	tap    string
	public netip.Addr
	remote bool // the tap is on another host only, or in a peered network
}

func (n *network) natBindings() map[netip.Addr]natBinding {
	m := make(map[netip.Addr]natBinding, len(n.taps)+len(n.overlay.remote))
	for _, t := range n.taps {
		for _, a := range t.Addrs {
			if _, taken := m[a.IP]; !taken {
				m[a.IP] = natBinding{t.Name, a.Public, false}
			}
		}
	}
	remote := slices.Clip(n.overlay.remote)
	for _, id := range slices.Sorted(maps.Keys(n.peerings)) {
		remote = append(remote, n.peerings[id].Interfaces...)
	}
	for _, r := range remote {
		for _, a := range r.Addresses {
			if _, taken := m[a.IP]; !taken {
				m[a.IP] = natBinding{tap: TapName(n.host.cfg.Prefix, r.ID), remote: true}
			}
		}
	}
	return m
}

// byAddress returns the value for an address, or else for the delegated prefix that contains the address.
func byAddress[V any](m map[netip.Addr]V, a netip.Addr) V {
	if v, ok := m[a]; ok || a.Is4() {
		return v
	}
	return m[constraint.PrefixKey(a)]
}

// endFlows deletes the tracked connections of addresses that now belong to another tap or are translated differently.
// previous lists the taps before the change. If adopts is set, the network was left by an earlier process. The previous
// taps are then unknown, and that process may have been killed before it deleted connections, so endFlows then deletes
// the connections that could not begin under the current rules. An interface that moves to another host keeps its
// connections with the guests that stay.
func (n *network) endFlows(want *Network, previous []nft.Tap, adopts, remoteChanged bool) error {
	if !adopts && !remoteChanged && !n.staleFlows && len(previous) == len(n.taps) &&
		(len(previous) == 0 || &previous[0] == &n.taps[0]) {
		return nil // the same slice: the taps have not changed
	}
	before, now := n.bindings, n.natBindings()
	n.bindings = now
	// Addresses in lost lose all their connections. For those in moved, ends decides for each connection.
	var lost []netip.Addr
	var moved []netip.Addr
	for a, s := range before {
		is := now[a]
		if s.tap != is.tap {
			lost = append(lost, a)
		}
		if s.public.IsValid() && (s.tap != is.tap || s.public != is.public && !is.remote) {
			lost = append(lost, s.public)
		}
		if s.public.IsValid() && s.public != is.public || is.remote && !s.remote {
			moved = append(moved, a)
		}
	}
	// With the source/destination check off somewhere, an unassigned source address can be legitimate.
	anySource := slices.ContainsFunc(n.taps, func(t nft.Tap) bool { return t.AnySource }) ||
		slices.ContainsFunc(n.overlay.peers, func(p nft.Peer) bool { return p.AnySource })
	local := n.local(want)
	plugged := make(map[string]bool, len(n.plugged))
	for id := range n.plugged {
		plugged[TapName(n.host.cfg.Prefix, id)] = true
	}
	for _, r := range n.overlay.remote {
		plugged[TapName(n.host.cfg.Prefix, r.ID)] = true
	}
	// An address without a plugged guest has no valid connections: its previous guest is gone.
	unassigned := func(a netip.Addr) bool {
		return !plugged[byAddress(now, a).tap] && want.contains(a) && !slices.Contains(local, a)
	}
	ends := func(f link.Flow) bool {
		switch {
		case f.Balancer.IsValid():
			return slices.ContainsFunc(lost, f.Has) || !n.balancing.has(f.Balancer) || unassigned(f.ReplySrc)
		// A connection between two remote guests belongs here only if a next hop on this host routes it.
		case slices.ContainsFunc(lost, f.Has),
			now[f.Src].remote && now[f.ReplySrc].remote && len(n.routing.policy.NextHops) == 0:
			return true
		// The connection's SNAT or DNAT uses a public address that the guest no longer has.
		case f.Src != f.ReplyDst && now[f.Src].public != f.ReplyDst,
			f.Dst != f.ReplySrc && now[f.ReplySrc].public != f.Dst:
			return true
		}
		return unassigned(f.ReplySrc) || unassigned(f.Src) && !anySource
	}
	var err error
	if adopts || n.staleFlows {
		err = n.ns.EndFlows(ends)
	} else {
		err = n.ns.EndFlowsOf(append(lost, moved...), ends)
	}
	public := map[netip.Addr]bool{}
	for a, b := range now {
		if b.public.IsValid() {
			public[b.public] = true
		} else if a.Is6() && !b.remote {
			public[a] = true
		}
	}
	err = errors.Join(err, n.host.hold(holder{n.id, want.account()}, public))
	n.staleFlows = err != nil // after an error, the next change searches all connections
	return err
}

// local returns the addresses of the router itself.
func (n *network) local(want *Network) []netip.Addr {
	local := append([]netip.Addr{nft.MetadataAddr, nft.TimeAddr}, want.resolvers()...)
	if want.hasIPv6() {
		local = append(local, nft.MetadataAddr6, nft.TimeAddr6)
	}
	if n.host.cfg.Endpoint != nil {
		local = slices.AppendSeq(append(local, nft.EndpointAddr), maps.Keys(want.Endpoints))
	}
	for _, s := range want.Subnets {
		local = append(local, gateway(s.CIDR))
		if s.IPv6.IsValid() {
			local = append(local, gateway(s.IPv6))
		}
	}
	return local
}

// holder is the network that has a public address on this host.
type holder struct{ network, account string }

// hold records the public addresses of a network, and deletes the host's tracked connections of those that the network
// no longer has. They would otherwise stay for up to five days, and be charged to no account.
func (h *Host) hold(of holder, public map[netip.Addr]bool) error {
	lost := map[netip.Addr]bool{}
	h.allocate.Lock()
	for a, have := range h.holders {
		if have.network == of.network && !public[a] {
			lost[a] = true
			delete(h.holders, a)
		}
	}
	for a := range public {
		if have, ok := h.holders[a]; ok && have.network != of.network {
			lost[a] = true
		}
		h.holders[a] = of
	}
	h.allocate.Unlock()
	if len(lost) == 0 {
		return nil
	}
	err := h.endPublicFlows(lost)
	if err != nil {
		h.strayFlows.Store(true)
	}
	return err
}

// acrossHosts returns a function that reports whether the first of two addresses may be on another host, while the
// second belongs to this host or to one of its guests.
func (h *Host) acrossHosts() (func(a, other netip.Addr) bool, error) {
	subnets, err := link.Addresses()
	if err != nil {
		return nil, err
	}
	local := map[netip.Addr]bool{}
	for _, s := range subnets {
		local[s.Addr()] = true
	}
	h.allocate.Lock()
	for a := range h.holders {
		local[a] = true
	}
	elsewhere, relayed := h.elsewhere, slices.Collect(maps.Keys(h.relays))
	h.allocate.Unlock()
	return func(a, other netip.Addr) bool {
		return byAddress(local, other) && (byAddress(elsewhere, a).IsValid() ||
			!byAddress(local, a) && slices.ContainsFunc(relayed, func(p netip.Prefix) bool { return p.Contains(a) }))
	}, nil
}

// endPublicFlows deletes the host's tracked connections of some addresses. An address that may have moved to another
// host keeps its connections to this host and its guests.
func (h *Host) endPublicFlows(lost map[netip.Addr]bool) error {
	across, err := h.acrossHosts()
	if err != nil {
		return err
	}
	ends := func(a, other netip.Addr) bool { return byAddress(lost, a) && !across(a, other) }
	// A nil namespace is the host's own.
	var host *link.Namespace
	return host.EndFlowsOf(slices.Collect(maps.Keys(lost)), func(f link.Flow) bool {
		return ends(f.Src, f.Dst) || ends(f.Dst, f.Src)
	})
}

// endInheritedFlows deletes the host's tracked connections of the addresses that have left the host while no process
// ran, such as those of instances that were recovered on another host.
func (h *Host) endInheritedFlows(routed map[netip.Addr]string) error {
	overlay, lost := publicOverlayName(h.cfg.Prefix), map[netip.Addr]bool{}
	h.allocate.Lock()
	// inherited and routed map public addresses to their links, at startup and now. The overlay leads to other hosts.
	for a, was := range h.inherited {
		if _, held := h.holders[a]; !held && was != overlay && (routed[a] == "" || routed[a] == overlay) {
			lost[a] = true
		}
	}
	h.allocate.Unlock()
	if err := h.endPublicFlows(lost); err != nil {
		return err
	}
	h.allocate.Lock()
	defer h.allocate.Unlock()
	h.inherited = nil
	return nil
}

// endStrayFlows deletes the host's tracked connections of addresses that it no longer has, if there may be any.
func (h *Host) endStrayFlows() (err error) {
	if !h.strayFlows.Swap(false) {
		return nil
	}
	// After an error, the next call tries again.
	defer func() { h.strayFlows.CompareAndSwap(false, err != nil) }()
	routed, err := link.Public()
	if err != nil {
		return err
	}
	if err := h.endInheritedFlows(routed); err != nil {
		return err
	}
	pool, err := h.ownPool()
	if err != nil || len(pool) == 0 {
		return err
	}
	across, err := h.acrossHosts()
	if err != nil {
		return err
	}
	free := func(a, other netip.Addr) bool {
		return byAddress(routed, a) == "" &&
			slices.ContainsFunc(pool, func(p netip.Prefix) bool { return p.Contains(a) }) && !across(a, other)
	}
	var host *link.Namespace
	return host.EndFlows(func(f link.Flow) bool { return free(f.Src, f.Dst) || free(f.Dst, f.Src) })
}
