// Package constraint holds the checks that both the API and the hosts make on settings that a tenant chooses.
//
// It guarantees that the two agree: core/ec2/network refuses a request by the same function by which netfw would refuse
// the resulting state. It needs only the standard library, and knows nothing of the kernel, the metadata store or AWS's
// error codes.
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

// EndpointAddr returns the address of the API in every network.
func EndpointAddr() netip.Addr { return netip.AddrFrom4([4]byte{169, 254, 169, 200}) }

// DelegatedBits is the length of an IPv6 prefix that is delegated to an interface.
const DelegatedBits = 80

// PrefixKey returns the address that stands for a delegated IPv6 prefix in lists of addresses: its last address. a is
// any address of the prefix. No interface may have such an address by itself. An IPv4 address is returned as it is.
func PrefixKey(a netip.Addr) netip.Addr {
	if !a.Is6() {
		return a
	}
	b := a.As16()
	for k := DelegatedBits / 8; k < len(b); k++ {
		b[k] = 0xff
	}
	return netip.AddrFrom16(b)
}

// Block returns the range that an address list entry covers: the address itself, or the prefix of a PrefixKey.
func Block(a netip.Addr) netip.Prefix {
	if a.Is6() && a == PrefixKey(a) {
		return netip.PrefixFrom(a, DelegatedBits).Masked()
	}
	return netip.PrefixFrom(a, a.BitLen())
}

// LinkLocalRouter returns the router's IPv6 address on every tap.
func LinkLocalRouter() netip.Addr { return netip.AddrFrom16([16]byte{0xfe, 0x80, 15: 1}) }

// LinkLocal returns the link-local IPv6 address that follows from a MAC of 6 bytes (modified EUI-64).
func LinkLocal(mac []byte) netip.Addr {
	return netip.AddrFrom16([16]byte{0xfe, 0x80, 8: mac[0] ^ 2, mac[1], mac[2], 0xff, 0xfe, mac[3], mac[4], mac[5]})
}

// NAT64Prefix returns the block whose addresses stand for IPv4 addresses (RFC 6052).
func NAT64Prefix() netip.Prefix { return netip.MustParsePrefix("64:ff9b::/96") }
