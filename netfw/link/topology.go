package link

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// Subnet is a block of addresses that an Ethernet interface of the host reaches without a router.
type Subnet struct {
	netip.Prefix
	Index     int    // index of the interface
	Interface string // its name
}

// Topology describes how the host is connected, without the links and routes that this package has made.
type Topology struct {
	// Addresses lists the host's addresses, with their prefix lengths.
	Addresses []netip.Prefix
	// Routers are the next hops of the host's routes.
	Routers []netip.Addr
	// Subnets are sorted, the longest prefix first.
	Subnets []Subnet
	// Default4 and Default6 are the indexes of the interfaces with the best default routes, or 0.
	Default4, Default6 int
}

// ReadTopology returns the topology of the host. It needs no privileges.
func ReadTopology() (*Topology, error) {
	links, linksErr := Links(nil)
	addrs, addrsErr := Addresses()
	routes, routesErr := retryDump(func() ([]netlink.Route, error) {
		return netlink.RouteList(nil, netlink.FAMILY_ALL)
	})
	if err := errors.Join(linksErr, addrsErr, routesErr); err != nil {
		return nil, fmt.Errorf("interfaces and routes of the host: %w", err)
	}
	t, nics := &Topology{}, map[int]string{}
	for _, l := range links {
		if a := l.Attrs(); a.EncapType == "ether" && a.Group != UplinkGroup {
			nics[a.Index] = a.Name
		}
	}
	for _, a := range addrs {
		t.Addresses = append(t.Addresses, a.Prefix)
	}
	for _, r := range slices.Backward(routes) { // the kernel lists the best of equal routes first
		if r.Protocol == protocol || r.Type != unix.RTN_UNICAST {
			continue
		}
		for _, hop := range append(r.MultiPath, &netlink.NexthopInfo{LinkIndex: r.LinkIndex, Gw: r.Gw}) {
			if hop.Gw != nil {
				t.Routers = append(t.Routers, fromIP(hop.Gw))
			}
			switch dst := fromIPNet(r.Dst); {
			// Ignore routes over uplinks and over links that are not Ethernet.
			case nics[hop.LinkIndex] == "":
			case dst.Bits() == 0 && r.Family == netlink.FAMILY_V4:
				t.Default4 = hop.LinkIndex
			case dst.Bits() == 0:
				t.Default6 = hop.LinkIndex
			case hop.Gw == nil && dst.Addr().IsGlobalUnicast() && !dst.IsSingleIP():
				t.Subnets = append(t.Subnets, Subnet{dst, hop.LinkIndex, nics[hop.LinkIndex]})
			}
		}
	}
	slices.Reverse(t.Subnets)
	slices.SortStableFunc(t.Subnets, func(a, b Subnet) int { return b.Bits() - a.Bits() })
	return t, nil
}

// Taken returns the addresses of the host and of its routers.
func (t *Topology) Taken() []netip.Addr {
	all := slices.Clone(t.Routers)
	for _, p := range t.Addresses {
		all = append(all, p.Addr())
	}
	return all
}

// Address is an address of the host, with the length of its subnet and the index of its link.
type Address struct {
	netip.Prefix
	Index int
}

// Addresses returns the addresses of the host, except the link-local ones of IPv6.
func Addresses() (all []Address, _ error) {
	addrs, err := retryDump(func() ([]netlink.Addr, error) { return netlink.AddrList(nil, netlink.FAMILY_ALL) })
	if err != nil {
		return nil, fmt.Errorf("addresses of the host: %w", err)
	}
	for _, a := range addrs {
		if p := fromIPNet(a.IPNet); p.Addr().Is4() || !p.Addr().IsLinkLocalUnicast() {
			all = append(all, Address{p, a.LinkIndex})
		}
	}
	return all, nil
}
