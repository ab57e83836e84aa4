package netfw

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// firewall returns the desired content of the firewall table.
func (n *network) firewall(want *Network, desired map[string]Interface) nft.Firewall {
	f := nft.Firewall{
		Uplink:   !n.host.cfg.Isolated,
		Blocks:   want.CIDRs,
		DNS:      want.resolvers(),
		Metadata: n.host.cfg.Metadata != nil,
		Groups:   want.Groups,
		Overlay:  want.VNI != 0,
		Peers:    n.overlay.peers,
		Subnets:  n.filteredSubnets(want, desired),
	}
	f.EndpointPort = n.host.cfg.Endpoint.port()
	if n.taps == nil {
		n.taps = n.translate(want, desired)
	}
	f.Taps = n.taps
	return f
}

// filteredSubnets returns the subnets that have interfaces on this host, and an ACL or routes for the firewall to
// enforce.
func (n *network) filteredSubnets(want *Network, desired map[string]Interface) (all []nft.Subnet) {
	for _, s := range want.Subnets {
		out := nft.Subnet{ID: s.ID, Blocks: []netip.Prefix{s.CIDR}, Routes: want.uplinkRoutes(s.ID)}
		if acl, ok := want.ACLs[s.ID]; ok {
			out.ACL = &ACL{Ingress: slices.Clone(acl.Ingress), Egress: slices.Clone(acl.Egress)}
		} else if out.Routes == nil {
			continue
		}
		if s.IPv6.IsValid() {
			out.Blocks = append(out.Blocks, s.IPv6)
		}
		all = append(all, out)
	}
	if len(all) == 0 {
		return nil
	}
	taps := map[string][]string{}
	for k := range want.Interfaces {
		if i, ok := desired[want.Interfaces[k].ID]; ok {
			taps[i.Subnet] = append(taps[i.Subnet], TapName(n.host.cfg.Prefix, i.ID))
		}
	}
	for k := range all {
		all[k].Taps = taps[all[k].ID]
	}
	return slices.DeleteFunc(all, func(s nft.Subnet) bool { return s.Taps == nil })
}

// translate returns the taps for the firewall table.
func (n *network) translate(want *Network, desired map[string]Interface) []nft.Tap {
	taps := make([]nft.Tap, 0, len(desired))
	// Keep the order of the list: if two interfaces claim the same address, the first one gets it.
	seen := make(map[string]bool, len(desired))
	for k := range want.Interfaces {
		i, ok := desired[want.Interfaces[k].ID]
		if !ok || seen[i.ID] || len(i.Addresses) == 0 {
			continue
		}
		seen[i.ID] = true
		t := nft.Tap{Name: TapName(n.host.cfg.Prefix, i.ID), MAC: i.MAC, Groups: i.Groups, AnySource: i.AnySource,
			Addrs: make([]nft.Translation, 0, len(i.Addresses))}
		for _, a := range i.Addresses {
			tr := nft.Translation{IP: a.IP}
			switch {
			case n.host.cfg.Isolated || !a.IP.Is4():
			case a.Public.IsValid():
				tr.Public, tr.Source = a.Public, a.Public
			case a.NAT.IsValid():
				tr.Source = a.NAT
			case a.Egress:
				tr.Source = n.uplink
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
	return []netip.Addr{n.resolver(), linkLocalResolver}
}

func (n *Network) mtu() int {
	if n.MTU == 0 {
		return 1500
	}
	return n.MTU
}

func needsUplinkAddress(desired map[string]Interface) bool {
	for _, i := range desired {
		if slices.ContainsFunc(i.Addresses, func(a Address) bool {
			return a.Egress && !a.Public.IsValid() && !a.NAT.IsValid()
		}) {
			return true
		}
	}
	return false
}

// uplinkAddress returns the address of a network on the host, or a free one if it has none. The host's routes show
// which addresses are in use, so nothing else needs to be stored.
func (h *Host) uplinkAddress(network string) (netip.Addr, error) {
	h.allocate.Lock()
	defer h.allocate.Unlock()
	name := uplinkName(h.cfg.Prefix, network)
	taken, err := link.Public(h.cfg.Uplinks)
	if err != nil {
		return netip.Addr{}, err
	}
	for a, owner := range taken {
		if owner == name {
			h.reserved[a] = network
			return a, nil
		}
	}
	for a := h.cfg.Uplinks.Masked().Addr().Next(); h.cfg.Uplinks.Contains(a); a = a.Next() {
		// An address may be reserved for a network that has no route for it yet.
		if _, ok := taken[a]; ok || h.reserved[a] != "" && h.reserved[a] != network {
			continue
		}
		h.reserved[a] = network
		return a, nil
	}
	return netip.Addr{}, fmt.Errorf("no address is left in %s", h.cfg.Uplinks)
}

func (i *Interface) equal(o *Interface) bool {
	return i.ID == o.ID && i.Subnet == o.Subnet && i.AnySource == o.AnySource && i.Hostname == o.Hostname &&
		i.Standby == o.Standby && i.Instance == o.Instance &&
		slices.Equal(i.MAC, o.MAC) && slices.Equal(i.Addresses, o.Addresses) && slices.Equal(i.Groups, o.Groups)
}

func (i *Interface) clone() Interface {
	c := *i
	c.MAC, c.Addresses, c.Groups = slices.Clone(i.MAC), slices.Clone(i.Addresses), slices.Clone(i.Groups)
	return c
}
