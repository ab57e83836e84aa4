//go:build linux

package netfw

import (
	"maps"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/nft"
)

// firewall returns the desired content of the firewall table.
func (n *network) firewall(want *Network) nft.Firewall {
	f := nft.Firewall{
		Uplink:   !n.host.cfg.Isolated,
		Barrier:  n.host.barrier.Load(),
		Blocks:   want.CIDRs,
		DNS:      want.resolvers(),
		Metadata: n.host.cfg.Metadata != nil,
		Groups:   want.Groups,
		Overlay:  want.VNI != 0,
		Peers:    slices.Clone(n.overlay.peers),
		Policy:   n.routing.policy,
		Taps:     n.taps,
	}
	f.EndpointPort, f.Balancers = n.host.cfg.Endpoint.port(), n.firewallBalancers()
	f.Endpoints = slices.SortedFunc(maps.Keys(want.Endpoints), netip.Addr.Compare)
	for _, p := range n.peerings {
		f.Peers = append(f.Peers, p.peers...)
	}
	return f
}

// firewallTaps returns the taps for the firewall table.
func (n *network) firewallTaps(want *Network, desired map[string]Interface) []nft.Tap {
	taps := make([]nft.Tap, 0, len(desired))
	// Keep the order of the list: if two interfaces claim the same address, the first one gets it.
	seen := make(map[string]bool, len(desired))
	for k := range want.Interfaces {
		i, ok := desired[want.Interfaces[k].ID]
		// An invalid interface has had its addresses removed, and gets no rules.
		if !ok || seen[i.ID] || len(i.Addresses) == 0 {
			continue
		}
		seen[i.ID] = true
		if i.FlowLog {
			// Host.Flows reports the interfaces in logged.
			n.logged[i.ID] = true
		}
		t := nft.Tap{Name: TapName(n.host.cfg.Prefix, i.ID), MAC: i.MAC, Groups: i.Groups, AnySource: i.AnySource,
			Subnet: i.Subnet, FlowLog: i.FlowLog, NATGateway: i.NATGateway, Timeouts: i.Timeouts,
			Addrs: make([]nft.Translation, 0, len(i.Addresses))}
		for _, a := range i.Addresses {
			tr := nft.Translation{IP: a.IP}
			if !n.host.cfg.Isolated && a.IP.Is4() {
				tr.Public = a.Public
			}
			t.Addrs = append(t.Addrs, tr)
		}
		taps = append(taps, t)
	}
	return taps
}

// linkLocalResolver is an address of the DNS resolver in every network.
var linkLocalResolver = netip.AddrFrom4([4]byte{169, 254, 169, 253})

// resolvers returns the addresses of the DNS resolver.
func (n *Network) resolvers() []netip.Addr {
	if n.NoDNS {
		return nil
	}
	if n.hasIPv6() {
		return []netip.Addr{n.resolver(), linkLocalResolver, netip.MustParseAddr("fd00:ec2::253")}
	}
	return []netip.Addr{n.resolver(), linkLocalResolver}
}

func (n *Network) mtu() int {
	if n.MTU == 0 {
		return 1500
	}
	return n.MTU
}

func (i *Interface) equal(o *Interface) bool {
	return i.ID == o.ID && i.Subnet == o.Subnet && i.AnySource == o.AnySource && i.Hostname == o.Hostname &&
		i.Standby == o.Standby && i.Instance == o.Instance && i.NATGateway == o.NATGateway && i.FlowLog == o.FlowLog &&
		i.Mbps == o.Mbps && i.Balancer == o.Balancer && slices.Equal(i.MAC, o.MAC) && i.Timeouts == o.Timeouts &&
		slices.Equal(i.Addresses, o.Addresses) && slices.Equal(i.Groups, o.Groups)
}

func (i *Interface) clone() Interface {
	c := *i
	c.MAC, c.Addresses, c.Groups = slices.Clone(i.MAC), slices.Clone(i.Addresses), slices.Clone(i.Groups)
	return c
}
