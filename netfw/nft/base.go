//go:build linux

package nft

import (
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// forged is the chain that counts and drops packets whose source is not an address of their interface.
const forged = "forged"

// counted returns a rule that matches the interfaces in a set, increments the element's counter, and applies the
// verdict then.
func counted(key expr.MetaKey, set string, then expr.Any) rule {
	return verdict("count in @"+set, then, interfaceIn(key, set))
}

// fromMAC matches packets whose interface and source MAC are in a set.
func fromMAC(set string) match {
	return match{loadMeta(expr.MetaKeyIIFNAME), loadTo(regMAC, expr.PayloadBaseLLHeader, 6, 6),
		&expr.Lookup{SourceRegister: reg, SetName: set}}
}

// lookupSource looks up the interface, MAC and source address of a packet together. With byPrefix, the key of the
// address's prefix replaces the address.
func lookupSource(v4, byPrefix, invert bool) match {
	set, offset, length := bound, uint32(12), uint32(4)
	if !v4 {
		set, offset, length = bound6, 8, 16
	}
	m := match{loadMeta(expr.MetaKeyIIFNAME), loadTo(regMAC, expr.PayloadBaseLLHeader, 6, 6),
		loadTo(regAddr, expr.PayloadBaseNetworkHeader, offset, length)}
	if byPrefix {
		m = append(m, toPrefixKey(regAddr))
	}
	return append(m, &expr.Lookup{SourceRegister: reg, SetName: set, Invert: invert})
}

// fromBound matches packets whose source is an address of their interface, not counting delegated IPv6 prefixes.
func fromBound(v4 bool) match { return join(family(v4), lookupSource(v4, false, false)) }

// fromUnbound matches packets whose source is neither an address of their interface nor in one of its prefixes.
func fromUnbound(v4 bool) match {
	m := join(family(v4), lookupSource(v4, false, true))
	if !v4 {
		m = join(m, lookupSource(v4, true, true))
	}
	return m
}

// ifUnbound returns rules for the packets of both families that match m and fromUnbound.
func ifUnbound(text string, then expr.Any, m ...match) []rule {
	return []rule{
		verdict(text, then, join(m...), fromUnbound(true)),
		verdict(text+", IPv6", then, join(m...), fromUnbound(false)),
	}
}

// compileBase returns the base of the table: everything that does not depend on individual taps, groups and subnets.
// slots is the largest number of groups that a tap has.
func compileBase(f Firewall, slots int) desiredObjects {
	u := desiredObjects{sets: sets(slots), chains: slices.Concat([]chain{regular(format)}, guardChains(f),
		forwardChains(slots), senderChains(f, slots), gatewayChains(f), []chain{localChain(f), routerICMPChain()})}
	if f.EndpointPort != 0 {
		u.chains = append(u.chains, endpointChains(f.EndpointPort)...)
		u.sets = append(u.sets, object{inet, endpointAddrs})
		for _, a := range f.Endpoints {
			u.elements = append(u.elements, element{object{inet, endpointAddrs}, string(a.AsSlice()), ""})
		}
	}
	if f.hasIPv6() {
		u.chains = append(u.chains, onLinkChains()...)
	}
	if len(f.Balancers) > 0 {
		u.addBalancing(slots)
	}
	if addrs := gatewayAddrs(f.Taps); len(addrs) > 0 {
		u.addOffloading(addrs, f.Blocks)
	}
	if f.Overlay {
		u.elements = append(u.elements, element{object{inet, spoofed}, string(ifname(Overlay)), ""})
	}
	for _, a := range f.DNS {
		if a.Is4() {
			u.elements = append(u.elements, element{object{inet, resolvers}, string(a.AsSlice()), ""})
		}
	}
	return u
}

// guardChains returns the anti-spoofing chains, which check the source of each packet, and mark the packet with its
// route.
func guardChains(f Firewall) []chain {
	route, validMAC := goTo("by_route"), fromMAC(macAddresses)
	guard := []rule{
		verdict("bound", route, fromBound(true)), drops("our own broadcast", looped()), accepts("loopback", iif("lo")),
	}
	if f.hasIPv6() {
		guard = append(append(guard, onLinkRules()...), verdict("bound IPv6", route, fromBound(false)),
			verdict("bound IPv6 prefix", route, ipv6(), lookupSource(false, true, false)))
	} else {
		// Each link-local source would get an entry in the table of IPv6 neighbours, which all namespaces share.
		guard = append(guard, drops("IPv6 in a network without", ipv6()))
	}
	guard = append(guard, accepts("uplink", iif(Uplink)),
		accepts("DHCP", within(netip.MustParsePrefix("0.0.0.0/32"), true), toPort(UDP, 67), fromPort(68), validMAC),
		verdict("any source", route, fromMAC(anySource)), verdict("all else", jump(forged)))
	// Hook 0 is ARP input. Offsets 8 and 14 are the sender's MAC and IPv4 address in the ARP packet.
	guardARP := filter("guard", nftables.ChainHookRef(0), 0, nftables.ChainPolicyDrop,
		accepts("bound", match{loadMeta(expr.MetaKeyIIFNAME), loadTo(regMAC, expr.PayloadBaseLLHeader, 6, 6),
			loadTo(regAddr, expr.PayloadBaseNetworkHeader, 8, 6),
			loadTo(regAddr+2, expr.PayloadBaseNetworkHeader, 14, 4),
			&expr.Lookup{SourceRegister: reg, SetName: bound}}),
		accepts("uplink", iif(Uplink)), counted(expr.MetaKeyIIFNAME, spoofed, drop()))
	guardARP.family = arp
	return []chain{
		filter("guard", nftables.ChainHookPrerouting, -300, nftables.ChainPolicyAccept, guard...), guardARP,
		regular(forged, counted(expr.MetaKeyIIFNAME, spoofed, drop()), drops("all else")),
		regular("by_route", bySubnet(expr.MetaKeyIIFNAME, subnetRoutes),
			// The sender's host has looked up the route, and names the next hop by a multicast MAC.
			accepts("from another host to one of @"+nextHops, iif(Overlay), match{
				load(expr.PayloadBaseLLHeader, 0, 6), mapped(nextHops), storeMark(),
				&expr.Immediate{Register: reg, Data: []byte{unix.PACKET_HOST}},
				&expr.Meta{Key: expr.MetaKeyPKTTYPE, SourceRegister: true, Register: reg}}),
			accepts("direct", setMark(Direct))),
	}
}

// forwardChains returns the chains that apply the sender's ACL and groups to a packet, and then those of the receiver.
// Each host applies the rules of its own guests, and begins no connection for other hosts or networks.
func forwardChains(slots int) []chain {
	mark, toPeer := loadMeta(expr.MetaKeyMARK), named(expr.MetaKeyOIFNAME, PeeringLinks)
	sent := verdict("the sender allows it", jump("sent"))
	return []chain{
		filter("forward", nftables.ChainHookForward, 0, nftables.ChainPolicyDrop, slices.Concat([]rule{
			verdict("no route", goTo("unrouted"), match{mark, equal(native32(Blackhole))}),
			verdict("no next hop", goTo("unrouted"), match{mark, differs(native32(Direct))}, oif(Uplink)),
			bySubnet(expr.MetaKeyIIFNAME, subnetOut),
			verdict("a known connection", jump("known"), established()),
			drops("broken", tracked(expr.CtStateBitINVALID)),
			overLimit(expr.MetaKeyIIFNAME), overLimit(expr.MetaKeyOIFNAME),
			verdict("the sender first", jump("sender")), verdict("to the uplink", jump(barrier), oif(Uplink)), sent,
		}, bySlot(expr.MetaKeyOIFNAME, incoming, slots), []rule{
			counted(expr.MetaKeyOIFNAME, deniedIn, goTo(rejectIn)),
			drops("from another host, to no guest", iif(Overlay)), drops("from the uplink, to no guest", iif(Uplink)),
			drops("from a peering, to no guest", named(expr.MetaKeyIIFNAME, PeeringLinks)),
			accepts("to another host", oif(Overlay), setMark(0)), accepts("to a peering", toPeer, setMark(0)),
		})...),
		// A connection through a forwarding guest passes this hook twice under one conntrack entry, which proves only
		// that the first hop is allowed.
		regular("known", append(ifUnbound("forwarded by one of @"+routers, returnVerdict(), original(),
			interfaceIn(expr.MetaKeyIIFNAME, routers)), sent, accepts("all else", setMark(0)))...),
		regular("sent", verdict("count for the sender", jump(acceptOut)),
			verdict("to the uplink, by the gateway", goTo("gateway"), oif(Uplink)),
			verdict("to a peering", goTo("own_source"), toPeer), bySubnet(expr.MetaKeyOIFNAME, subnetIn)),
		regular("own_source", ifUnbound("not from its own address", jump(forged))...),
		regular("unrouted", bySubnet(expr.MetaKeyIIFNAME, subnetOut),
			verdict("the sender first", jump("sender"), tracked(expr.CtStateBitNEW|expr.CtStateBitINVALID)),
			verdict("count for the sender", jump(acceptOut)), drops("all", one(&expr.Counter{}))),
	}
}

// senderChains returns the chains that check the source address and the sender's security groups for a new connection.
// They return if it is allowed.
func senderChains(f Firewall, slots int) []chain {
	// Reject packets whose source is someone else's address in the network. Security groups and ACLs would mistake the
	// sender for that address's owner, and the resulting conntrack entry would let "replies" bypass the owner's groups.
	sources := []rule{verdict("one of @"+routers, returnVerdict(), interfaceIn(expr.MetaKeyIIFNAME, routers))}
	for _, p := range f.Blocks {
		sources = append(sources, verdict("a source in "+p.String(), jump(forged), within(p, true)))
	}
	// Traffic from a peered network may also arrive through its internet gateway. The host has checked that source.
	sources = append(sources, verdict("IPv6 from the uplink", returnVerdict(), ipv6(), iif(Uplink)))
	for _, r := range memberRules(peered, true) {
		sources = append(sources, verdict("a source in "+r.text, jump(forged), r.exprs))
	}
	return []chain{regular("other_source", sources...), regular("sender", slices.Concat(
		ifUnbound("not from its own address", jump("other_source")), bySender(slots), []rule{
			counted(expr.MetaKeyIIFNAME, deniedOut, goTo(rejectOut)),
			verdict("from another host", returnVerdict(), iif(Overlay)),
			verdict("from the uplink", returnVerdict(), iif(Uplink)),
			verdict("from a peering", returnVerdict(), named(expr.MetaKeyIIFNAME, PeeringLinks)),
			drops("all else"),
		})...)}
}

// gatewayChains returns the chains for every packet on its way to the uplink, and those that translate public
// addresses. That a packet belongs to a tracked connection proves nothing here, because a guest without the source
// check can make one up.
func gatewayChains(f Firewall) []chain {
	if !f.Uplink {
		return []chain{regular("gateway", drops("all"))}
	}
	gateway := []rule{
		drops("from another host", iif(Overlay)), drops("from a peering", named(expr.MetaKeyIIFNAME, PeeringLinks)),
		verdict("from its own address", jump("own_source")),
		// Only a packet from the uplink makes a connection whose destination is translated. The host may have sent it
		// from one of the addresses below.
		accepts("a reply to the outside", status(statusDNAT, true)),
		// Only a packet that has passed the following rules makes a connection whose source is translated.
		accepts("translated before", status(statusSNAT, true)),
	}
	for _, p := range HostOnlyBlocks() {
		gateway = append(gateway, drops("only hosts may ask "+p.String(), within(p, false)))
	}
	translated := []rule{
		accepts("not to the uplink", match{loadMeta(expr.MetaKeyOIFNAME), differs(ifname(Uplink))}),
		accepts("from @"+outerSources, inSet(outerSources, true, true)),
	}
	for _, p := range f.Blocks {
		if p.Addr().Is6() {
			translated = append(translated, accepts("from "+p.String(), within(p, true)))
		}
	}
	return []chain{
		regular("gateway", append(gateway,
			accepts("with an address to leave as", ipv4(), match{loadAddr(true, true), mapped(sourceNAT)}),
			accepts("IPv6", ipv6()), drops("all else"))...),
		// This chain runs after the translation, which the kernel skips for a connection that began inside the
		// network. It also sees what the router itself replies to a forged source.
		filter("translated", nftables.ChainHookPostrouting, 200, nftables.ChainPolicyAccept,
			append(translated, drops("other IPv4", ipv4(), one(&expr.Counter{})), drops("all else"))...),
		translation("from_outside", nftables.ChainHookPrerouting, -100, verdict("to the private address",
			nat(expr.NATTypeDestNAT), iif(Uplink), ipv4(), match{loadAddr(true, false), mapped(public)})),
		translation("to_outside", nftables.ChainHookPostrouting, 100, verdict("as the public address",
			nat(expr.NATTypeSourceNAT), oif(Uplink), ipv4(), match{loadAddr(true, true), mapped(sourceNAT)})),
	}
}

// localChain returns the chain for packets to the router's own services.
func localChain(f Firewall) chain {
	local := []rule{
		accepts("loopback", iif("lo")), drops("from another host", iif(Overlay)), drops("from the uplink", iif(Uplink)),
		drops("from a peering", named(expr.MetaKeyIIFNAME, PeeringLinks)),
		tooFast("UDP", protocol(UDP)), tooFast("new TCP", protocol(TCP), tracked(expr.CtStateBitNEW)),
	}
	if f.EndpointPort != 0 {
		local = append(local, verdict("to the endpoint", jump("endpoint"), ofEndpoint(false)),
			verdict("to @"+endpointAddrs, jump("endpoint"), inSet(endpointAddrs, true, false)))
	}
	local = append(local,
		accepts("DHCP", ipv4(), toPort(UDP, 67), fromPort(68)),
		// These services identify a guest by its source address, so the source is checked even with AnySource.
		accepts("DNS by UDP, bound", fromBound(true), inSet(resolvers, true, false), toPort(UDP, 53)),
		accepts("DNS by TCP, bound", fromBound(true), inSet(resolvers, true, false), toPort(TCP, 53)),
		accepts("NTP, bound", fromBound(true), within(netip.PrefixFrom(TimeAddr, 32), false), toPort(UDP, 123)),
		accepts("replies, bound", fromBound(true), established()),
		accepts("ping", ipv4(), icmp(ICMP, 8, Any)))
	if f.hasIPv6() {
		local = append(local, localIPv6(f)...)
	}
	if f.Metadata {
		local = append(local, accepts("metadata, bound", fromBound(true),
			within(netip.PrefixFrom(MetadataAddr, 32), false), toPort(TCP, 80)))
	}
	return filter("local", nftables.ChainHookInput, 0, nftables.ChainPolicyDrop, local...)
}
