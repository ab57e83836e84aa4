package dataplane

import (
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/netfw"
)

// Within reports whether a is in the subnet's IPv4 or IPv6 CIDR block.
func Within(s *netfw.Subnet, a netip.Addr) bool { return s.CIDR.Contains(a) || s.IPv6.Contains(a) }

// Block returns the CIDR block that contains a, or the zero value.
func Block(blocks []netip.Prefix, a netip.Addr) netip.Prefix {
	if k := slices.IndexFunc(blocks, func(p netip.Prefix) bool { return p.Contains(a) }); k >= 0 {
		return blocks[k]
	}
	return netip.Prefix{}
}

// Route returns the position of the route that hosts choose for a packet that leaves its subnet, or -1. Without a
// route, a packet is delivered only if its destination is in the network's blocks.
func Route(table netfw.RouteTable, blocks []netip.Prefix, dst netip.Addr) int {
	local := Block(blocks, dst)
	// A route must be more specific than the implicit local route. Bits is -1 if dst is outside the VPC.
	best, bits := -1, local.Bits()
	for k, r := range table {
		// Traffic within the VPC can be redirected to an interface or dropped, but never routed out.
		leaves := r.Target.Kind != netfw.NextHop && r.Target.Kind != netfw.Blackhole
		if r.Destination.Bits() > bits && r.Destination.Contains(dst) && !(leaves && local.IsValid()) {
			best, bits = k, r.Destination.Bits()
		}
	}
	return best
}
