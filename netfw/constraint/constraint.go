// Package constraint holds the checks that both the API and the hosts make on settings that a tenant chooses.
//
// It guarantees that the two agree: core/network refuses a request by the same function by which netfw would refuse the
// resulting state. It needs only the standard library, and knows nothing of the kernel, the store or AWS's error codes.
package constraint

import (
	"fmt"
	"net/netip"
)

// Any means all protocols, all ICMP types or all ICMP codes.
const Any = -1

// PublicAddress returns an error if a network with the given blocks cannot use a public address. The network's router
// would take an address inside a block for a private address.
func PublicAddress(addr netip.Addr, blocks []netip.Prefix) error {
	if !addr.Is4() {
		return fmt.Errorf("public address %s is not an IPv4 address", addr)
	}
	for _, block := range blocks {
		if block.Contains(addr) {
			return fmt.Errorf("public address %s is inside the network's block %s", addr, block)
		}
	}
	return nil
}

// PortRange returns an error unless from and to are a range of TCP or UDP ports.
func PortRange(from, to int) error {
	if from < 0 || to > 65535 || from > to {
		return fmt.Errorf("ports %d to %d", from, to)
	}
	return nil
}

// ICMP returns an error unless a rule can match the ICMP type and code. A code needs a type.
func ICMP(icmpType, code int) error {
	if icmpType < Any || icmpType > 255 || code < Any || code > 255 || icmpType == Any && code != Any {
		return fmt.Errorf("ICMP type %d, code %d", icmpType, code)
	}
	return nil
}
