//go:build linux

package nft

import (
	"bytes"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// The IPv6 addresses of the services, in networks with an IPv6 block.
var (
	MetadataAddr6 = netip.MustParseAddr("fd00:ec2::254")
	TimeAddr6     = netip.MustParseAddr("fd00:ec2::123")
)

// GuestGroup is the NFLOG group that gets the solicitations and DHCPv6 messages of guests.
const GuestGroup = 6

// Types of ICMPv6.
const echoRequest6, routerSolicitation, neighbourSolicitation, redirect = 128, 133, 135, 137

func (f *Firewall) hasIPv6() bool {
	return slices.ContainsFunc(f.Blocks, func(p netip.Prefix) bool { return p.Addr().Is6() })
}

func toAddr(a netip.Addr) match { return within(netip.PrefixFrom(a, a.BitLen()), false) }

func fromLinkLocal() match { return within(netip.MustParsePrefix("fe80::/10"), true) }

// onLinkRules returns the rules for the guard (anti-spoofing) chain that select the IPv6 packets that must not be
// routed.
func onLinkRules() []rule {
	onLink := goTo("on_link")
	return []rule{
		verdict("from a link-local address", onLink, fromLinkLocal()),
		verdict("to a link-local or multicast address", onLink, within(netip.MustParsePrefix("fe00::/7"), false)),
		verdict("neighbour solicitation", onLink, ipv6(), icmp(ICMPv6, neighbourSolicitation, Any)),
	}
}

// onLinkChains returns the chains for those packets. All namespaces share one table of IPv6 neighbours, so the kernel
// gets only packets from addresses that have a permanent entry. The process replies to the others.
func onLinkChains() []chain {
	const prefixBytes = constraint.DelegatedBits / 8
	router, solicitation := constraint.LinkLocalRouter(), icmp(ICMPv6, neighbourSolicitation, Any)
	known := join(fromBound(false), match{ // the key of a prefix has no entry
		load(expr.PayloadBaseNetworkHeader, 8+prefixBytes, 16-prefixBytes),
		differs(bytes.Repeat([]byte{0xff}, 16-prefixBytes))})
	// Offset 8 is the target address of a neighbour solicitation.
	forRouter := join(known, solicitation, match{load(expr.PayloadBaseTransportHeader, 8, 16), equal(router.AsSlice())})
	toProcess, validMAC := goTo("to_process"), fromMAC(macAddresses)
	return []chain{
		regular("on_link",
			accepts("a search for the router", forRouter, toAddr(netip.MustParseAddr("ff02::1:ff00:1"))),
			accepts("a probe of the router", forRouter, toAddr(router)),
			accepts("ping", known, icmp(ICMPv6, echoRequest6, Any), toAddr(router)),
			verdict("neighbour solicitation", toProcess, solicitation, validMAC),
			verdict("router solicitation", toProcess, icmp(ICMPv6, routerSolicitation, Any), validMAC),
			verdict("DHCPv6", toProcess, toPort(UDP, 547), validMAC),
			drops("link-local", fromLinkLocal(), validMAC),
			drops("unspecified", within(netip.MustParsePrefix("::/128"), true), validMAC),
			drops("any source", fromMAC(anySource)),
			verdict("not from its own address", jump(forged), fromUnbound(false)), drops("all else")),
		regular("to_process", tooFast("all"),
			drops("after a copy", one(&expr.Log{Key: 1 << unix.NFTA_LOG_GROUP, Group: GuestGroup}))),
	}
}

// routerICMPChain returns the chain for the ICMPv6 messages that the kernel must not send, and has no setting for. The
// kernel reports a malformed packet before the guard sees it, which would create a neighbour entry.
func routerICMPChain() chain {
	return filter("router_icmp", nftables.ChainHookOutput, -300, nftables.ChainPolicyAccept,
		drops("redirect", ipv6(), icmp(ICMPv6, redirect, Any)),
		drops("an error, to a link-local address", within(netip.MustParsePrefix("fe80::/10"), false), protocol(ICMPv6),
			match{load(expr.PayloadBaseTransportHeader, 0, 1),
				&expr.Cmp{Op: expr.CmpOpLt, Register: reg, Data: []byte{echoRequest6}}}))
}

// localIPv6 returns the rules for IPv6 packets to the router's own services.
func localIPv6(f Firewall) []rule {
	rules := []rule{
		accepts("ping 6", ipv6(), icmp(ICMPv6, echoRequest6, Any)),
		accepts("neighbour solicitation", ipv6(), icmp(ICMPv6, neighbourSolicitation, Any)),
		drops("IPv6, not from its own address", fromUnbound(false)),
		accepts("IPv6 replies", ipv6(), established()), accepts("NTP by IPv6", toAddr(TimeAddr6), toPort(UDP, 123)),
	}
	for _, a := range f.DNS {
		if a.Is6() {
			rules = append(rules, accepts("DNS by UDP at "+a.String(), toAddr(a), toPort(UDP, 53)),
				accepts("DNS by TCP at "+a.String(), toAddr(a), toPort(TCP, 53)))
		}
	}
	if f.Metadata {
		rules = append(rules, accepts("metadata by IPv6", toAddr(MetadataAddr6), toPort(TCP, 80)))
	}
	return rules
}
