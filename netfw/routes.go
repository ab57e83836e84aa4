package netfw

import (
	"fmt"
	"net/netip"
	"slices"
)

// RouteTable routes the packets that leave a subnet. The route with the longest matching prefix wins, the network's
// blocks count as routes, and a packet that matches no route is dropped.
type RouteTable []Route

// Route sends the packets for a block of addresses to a target.
type Route struct {
	Destination netip.Prefix
	Target      Target
}

// Target is the next hop of a route. The zero value is a blackhole.
type Target struct {
	Kind TargetKind
	ID   string // the resource id of the target
}

// TargetKind is the kind of a route's target.
type TargetKind uint8

// The target kinds.
const (
	// Blackhole drops the packets.
	Blackhole TargetKind = iota
	// InternetGateway sends the packets through the uplink, if their source address has a translation for the outside.
	InternetGateway
	// EgressOnlyGateway sends IPv6 packets through the uplink, and lets only replies come back.
	EgressOnlyGateway
	// NextHop sends the packets to the interface with the ID, if a host has that interface and it has AnySource.
	NextHop
	// PeeredNetwork sends the packets through the peering with the ID.
	PeeredNetwork
	// GatewayEndpoint lets the subnet connect to the Endpoint. The destination is EndpointAddr.
	GatewayEndpoint
)

// validate returns an error if a route is invalid or two routes have the same destination.
func (t RouteTable) validate() error {
	seen := make(map[netip.Prefix]bool, len(t))
	for _, r := range t {
		switch d := r.Destination; {
		case !d.IsValid() || d != d.Masked() || d.Addr().Is4In6() || seen[d]:
			return fmt.Errorf("destination %s", d)
		case r.Target.Kind > GatewayEndpoint:
			return fmt.Errorf("target %q of kind %d", r.Target.ID, r.Target.Kind)
		}
		seen[r.Destination] = true
	}
	return nil
}

// Exits describes how the subnets of a route table reach the outside by IPv4.
type Exits struct {
	// Internet indicates that a route leads to an internet gateway. Only then do public addresses have an effect.
	Internet bool
	// Endpoint is the id of a gateway endpoint. Default is the id of the default route's next-hop interface. Both may
	// be empty.
	Endpoint, Default string
}

// Exits returns the exits of the table.
func (t RouteTable) Exits() (e Exits) {
	for _, r := range t {
		switch kind := r.Target.Kind; {
		case !r.Destination.Addr().Is4():
		case kind == InternetGateway:
			e.Internet = true
		case kind == GatewayEndpoint:
			e.Endpoint = r.Target.ID
		case kind == NextHop && r.Destination.Bits() == 0:
			e.Default = r.Target.ID
		}
	}
	return e
}

// dropUnrouted removes all translations from the addresses in subnets without a route to an internet gateway. Their
// public addresses are then neither routed, announced nor resolved. It does not write to the caller's slices.
func (n *Network) dropUnrouted() {
	var private []netip.Prefix
	for _, s := range n.Subnets {
		if table, ok := n.Routes[s.table()]; ok && !table.Exits().Internet {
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
			out[k] = a
			if a.IP.Is4() {
				out[k] = Address{IP: a.IP, Name: a.Name}
			}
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
