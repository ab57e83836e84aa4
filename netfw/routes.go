package netfw

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/nft"
)

// RouteTable decides where the packets of a subnet go that are for addresses outside the network's blocks. The route
// with the longest matching prefix decides, and a packet that matches no route is dropped.
type RouteTable []Route

// Route sends the packets for a block of addresses to a target.
type Route struct {
	Destination netip.Prefix
	Target      Target
}

// Target is the next hop of a route. The zero value is a blackhole.
type Target struct {
	Kind TargetKind
	ID   string // the resource id of the target, for messages
}

// TargetKind is the kind of a route's target.
type TargetKind uint8

// The kinds of targets.
const (
	// Blackhole drops the packets.
	Blackhole TargetKind = iota
	// InternetGateway sends the packets through the uplink, if their source address has a translation for the outside.
	InternetGateway
)

// validate returns an error if a route is invalid or two routes have the same destination.
func (t RouteTable) validate() error {
	seen := make(map[netip.Prefix]bool, len(t))
	for _, r := range t {
		switch d := r.Destination; {
		case !d.IsValid() || d != d.Masked() || d.Addr().Is4In6() || seen[d]:
			return fmt.Errorf("destination %s", d)
		case r.Target.Kind > InternetGateway:
			return fmt.Errorf("target %q of kind %d", r.Target.ID, r.Target.Kind)
		}
		seen[r.Destination] = true
	}
	return nil
}

// reachesInternet reports whether any route of a subnet leads to an internet gateway.
func (n *Network) reachesInternet(subnet string) bool {
	table, ok := n.Routes[subnet]
	return !ok || slices.ContainsFunc(table, func(r Route) bool { return r.Target.Kind == InternetGateway })
}

// uplinkRoutes returns the routes that the firewall must enforce for a subnet, the longest prefix first. It returns nil
// if the table treats all destinations alike: then the addresses of the interfaces decide whether a packet may leave.
func (n *Network) uplinkRoutes(subnet string) []nft.Route {
	table, ok := n.Routes[subnet]
	if !ok {
		return nil
	}
	routes := make([]nft.Route, 0, len(table)+1)
	for _, r := range table {
		if r.Destination.Addr().Is4() { // IPv6 packets never leave by the uplink
			routes = append(routes, nft.Route{Destination: r.Destination, Drop: r.Target.Kind == Blackhole})
		}
	}
	slices.SortFunc(routes, func(a, b nft.Route) int {
		return cmp.Or(b.Destination.Bits()-a.Destination.Bits(), a.Destination.Addr().Compare(b.Destination.Addr()))
	})
	if len(routes) == 0 || routes[len(routes)-1].Destination.Bits() > 0 {
		routes = append(routes, nft.Route{Destination: netip.PrefixFrom(netip.IPv4Unspecified(), 0), Drop: true})
	}
	if !n.reachesInternet(subnet) || !slices.ContainsFunc(routes, func(r nft.Route) bool { return r.Drop }) {
		return nil
	}
	return routes
}

// dropUnrouted removes all translations from the addresses in subnets without a route to an internet gateway. Their
// public addresses are then neither routed, announced nor resolved. It does not write to the caller's slices.
func (n *Network) dropUnrouted() {
	var private []netip.Prefix
	for _, s := range n.Subnets {
		if !n.reachesInternet(s.ID) {
			private = append(private, s.CIDR)
		}
	}
	if len(private) == 0 {
		return
	}
	untranslated := func(addresses []Address) []Address {
		if len(addresses) == 0 ||
			!slices.ContainsFunc(private, func(p netip.Prefix) bool { return p.Contains(addresses[0].IP) }) {
			return addresses
		}
		out := make([]Address, len(addresses))
		for k, a := range addresses {
			out[k] = Address{IP: a.IP, Name: a.Name}
		}
		return out
	}
	n.Interfaces, n.Remote = slices.Clone(n.Interfaces), slices.Clone(n.Remote)
	for k := range n.Interfaces {
		n.Interfaces[k].Addresses = untranslated(n.Interfaces[k].Addresses)
	}
	for k := range n.Remote {
		n.Remote[k].Addresses = untranslated(n.Remote[k].Addresses)
	}
}
