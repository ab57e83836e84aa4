package netfw

import (
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// natBinding is the tap of a private address, and the public addresses that it is translated to.
type natBinding struct {
	tap            string
	public, source netip.Addr
	remote         bool // the tap is on another host only
}

func (n *network) natBindings() map[netip.Addr]natBinding {
	m := make(map[netip.Addr]natBinding, len(n.taps)+len(n.overlay.remote))
	for _, t := range n.taps {
		for _, a := range t.Addrs {
			if _, taken := m[a.IP]; !taken {
				m[a.IP] = natBinding{t.Name, a.Public, a.Source, false}
			}
		}
	}
	for _, r := range n.overlay.remote {
		for _, a := range r.Addresses {
			if _, taken := m[a.IP]; !taken {
				m[a.IP] = natBinding{tap: TapName(n.host.cfg.Prefix, r.ID), remote: true}
			}
		}
	}
	return m
}

// endFlows deletes the tracked connections of addresses that now belong to another tap or are translated differently.
// previous lists the taps before the change. For a network of an earlier process they are unknown, and that process may
// have been killed before it deleted connections, so endFlows then deletes the connections that could not begin under
// the present rules. An interface that moves to another host keeps its connections with the guests that stay.
func (n *network) endFlows(want *Network, previous []nft.Tap, adopts, remoteChanged bool) error {
	if !adopts && !remoteChanged && !n.staleFlows && len(previous) == len(n.taps) &&
		(len(previous) == 0 || &previous[0] == &n.taps[0]) {
		return nil // the same slice: the taps have not changed
	}
	before, now := n.bindings, n.natBindings()
	n.bindings = now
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
		if s.source.IsValid() && s.source != is.source || is.remote && !s.remote {
			moved = append(moved, a)
		}
	}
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
	// An address without a plugged guest has no valid connections: its former guest is gone.
	unassigned := func(a netip.Addr) bool {
		return !plugged[now[a].tap] && want.contains(a) && !slices.Contains(local, a)
	}
	ends := func(f link.Flow) bool {
		switch {
		case slices.ContainsFunc(lost, f.Has), now[f.Src].remote && now[f.ReplySrc].remote:
			return true
		case f.Src != f.ReplyDst && now[f.Src].source != f.ReplyDst,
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
	n.staleFlows = err != nil // after an error, the next change searches all connections
	return err
}

// local returns the addresses of the router itself.
func (n *network) local(want *Network) []netip.Addr {
	local := append([]netip.Addr{nft.MetadataAddr}, want.resolvers()...)
	for _, s := range want.Subnets {
		local = append(local, gateway(s.CIDR))
	}
	return local
}
