package network

import (
	"net/netip"
	"sync/atomic"
)

// Exclusions holds the addresses of the operator's machines. These IPv4 addresses, and the IPv6 blocks that contain
// these IPv6 addresses, are never allocated. It is safe for concurrent use.
type Exclusions struct {
	first atomic.Pointer[map[netip.Addr]bool] // IPv4 addresses, and the first addresses of IPv6 blocks
}

// Set replaces the addresses. Addresses that are already allocated stay with their owners.
func (x *Exclusions) Set(addresses []netip.Addr) {
	first := make(map[netip.Addr]bool, len(addresses))
	for _, a := range addresses {
		first[netip.PrefixFrom(a, min(a.BitLen(), vpcIPv6Bits)).Masked().Addr()] = true
	}
	x.first.Store(&first)
}

func (x *Exclusions) has(first netip.Addr) bool {
	all := x.first.Load()
	return all != nil && (*all)[first]
}
