package nft

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// desiredObjects are the chains, sets and elements that one unit needs in the kernel. A unit is a tap, a group or the
// base of the table.
type desiredObjects struct {
	chains   []chain
	sets     []object
	elements []element
}

// object identifies a chain or a set.
type object struct {
	family nftables.TableFamily
	name   string
}

const (
	inet = nftables.TableFamilyINet
	arp  = nftables.TableFamilyARP
)

// chain is a chain with its rules. Only a base chain has a hook.
type chain struct {
	object
	hook  *hook
	rules []rule
}

type hook struct {
	kind     nftables.ChainType
	num      *nftables.ChainHook
	priority int32
	policy   nftables.ChainPolicy
}

// rule is an nftables rule and a text that describes it. The kernel stores the text as the rule's comment. Rules are
// compared by their texts, so two rules with the same text must do the same.
type rule struct {
	text  string
	exprs []expr.Any
	sets  []*spanSet
}

// element is an element of a set or a map. In a verdict map, the value is the name of the chain to jump to. Several
// units may want the same element.
type element struct {
	set object
	key string
	val string
}

// format must change whenever the expressions of an existing text change. All chains are then filled again.
const format = "format_5"

// Names of the sets and maps that every table has.
const (
	bound        = "bound"      // valid combinations of interface, MAC and source address
	bound6       = "bound6"     // the same for IPv6
	macAddresses = "cards"      // valid combinations of interface and MAC
	anySource    = "any_source" // the same, only for taps with AnySource
	public       = "public"     // public address -> private address
	sourceNAT    = "leaving"    // private address -> source address outside
	outerSources = "outer"      // the values of sourceNAT
	resolvers    = "resolvers"  // addresses of the DNS resolver
	// Sets of interfaces whose elements count dropped packets.
	spoofed   = "spoofed"
	deniedIn  = "denied_in"
	deniedOut = "denied_out"
	// Prefixes of the names of maps. There is one map of each kind for the first group of a tap, one for the second,
	// and so on. The groups of a tap are elements of maps, so they can change without the kernel checking any chain
	// again. The maps from group numbers to chains are small, because all members of a group share an element.
	groupsOf = "groups_"   // interface -> number of its group
	outgoing = "outgoing_" // group number -> chain for packets that its members send
	incoming = "incoming_" // group number -> chain for packets that its members receive
)

func sets(slots int) []object {
	all := []object{{arp, bound}, {inet, bound}, {inet, bound6}, {inet, macAddresses}, {inet, anySource},
		{inet, public}, {inet, sourceNAT}, {inet, resolvers}, {arp, spoofed}, {inet, spoofed}, {inet, deniedIn},
		{inet, deniedOut}, {inet, aclOut}, {inet, aclIn}, {inet, outerSources}, {inet, full}, {inet, rates}}
	for k := range slots {
		all = append(all, object{inet, slotMap(groupsOf, k)}, object{inet, slotMap(outgoing, k)},
			object{inet, slotMap(incoming, k)})
	}
	return all
}

// slotMap returns the name of the map for the k-th group of a tap, counted from 0.
func slotMap(kind string, k int) string { return kind + strconv.Itoa(k+1) }

// slots returns the largest number of groups that a tap has.
func slots(taps []Tap) int {
	n := 1
	for k := range taps {
		n = max(n, len(taps[k].Groups))
	}
	return n
}

// bySlot returns rules that call the chains of an interface's groups, one after the other. The group number is stored
// in the packet's mark on the way from one map to the other. A shorter form exists, but it can crash the tool nft.
func bySlot(key expr.MetaKey, chains string, slots int) []rule {
	rules := make([]rule, slots)
	for k := range rules {
		rules[k] = rule{text: "by group in @" + slotMap(groupsOf, k) + " and @" + slotMap(chains, k),
			exprs: match{
				loadMeta(key), mapped(slotMap(groupsOf, k)), storeMark(), loadMeta(expr.MetaKeyMARK),
				verdictOf(slotMap(chains, k)),
			}}
	}
	return rules
}

// bySender returns rules that return if a group of the sender allows a packet. The group's chain says so by clearing
// the mark, since an accept would skip the groups of the receiver. No group has the number 0.
func bySender(slots int) []rule {
	rules := []rule{{text: "not allowed yet", exprs: setMark(1)}}
	for _, r := range bySlot(expr.MetaKeyIIFNAME, outgoing, slots) {
		rules = append(rules, r, rule{
			text: "allowed", exprs: match{loadMeta(expr.MetaKeyMARK), equal(native32(0)), returnVerdict()},
		})
	}
	return rules
}

func join(parts ...match) match {
	var m match
	for _, p := range parts {
		m = append(m, p...)
	}
	return m
}

func one(e expr.Any) match { return match{e} }

// hostOnlyBlocks returns the addresses at which a host reaches itself or the agents of the cloud that it runs in. Some
// of these agents hand out credentials, so packets to these addresses must not leave a network. IPv6 packets never
// leave by the uplink.
func hostOnlyBlocks() []netip.Prefix {
	var all []netip.Prefix
	for _, p := range []string{
		"127.0.0.0/8", "169.254.0.0/16",
		"168.63.129.16/32",   // Azure's WireServer
		"100.100.100.200/32", // Alibaba Cloud's metadata service
		"192.0.0.192/32",     // Oracle Cloud's metadata service, besides the link-local address
	} {
		all = append(all, netip.MustParsePrefix(p))
	}
	return all
}

func verdict(text string, v expr.Any, m ...match) rule {
	return rule{text: text, exprs: join(append(m, one(v))...)}
}

func accepts(text string, m ...match) rule { return verdict(text, accept(), m...) }

func drops(text string, m ...match) rule { return verdict(text, drop(), m...) }

// counted returns a rule that drops the packets of the interfaces in a set, whose elements count them.
func counted(key expr.MetaKey, set string) rule {
	return drops("count in @"+set, match{loadMeta(key), &expr.Lookup{SourceRegister: reg, SetName: set}})
}

// fromBound matches packets whose interface, MAC and source address belong together, or else those where they do not.
func fromBound(v4, together bool) match {
	set, offset, length := bound, uint32(12), uint32(4)
	if !v4 {
		set, offset, length = bound6, 8, 16
	}
	return append(family(v4), loadMeta(expr.MetaKeyIIFNAME), loadTo(regMAC, expr.PayloadBaseLLHeader, 6, 6),
		loadTo(regAddr, expr.PayloadBaseNetworkHeader, offset, length),
		&expr.Lookup{SourceRegister: reg, SetName: set, Invert: !together})
}

// forged is the chain that counts and drops packets whose source is not an address of their interface.
const forged = "forged"

// gatewayRules returns the rules for every packet on its way to the uplink. That a packet belongs to a tracked
// connection proves nothing here, because a guest without the source check can make one up.
func gatewayRules() []rule {
	rules := []rule{
		drops("from another host", iif(Overlay)),
		verdict("not from its own address", jump(forged), fromBound(true, false)),
		// Only a packet from the uplink makes a connection whose destination is translated. The host may have sent it
		// from one of the addresses below.
		verdict("a reply to the outside", returnVerdict(), status(statusDNAT, true)),
	}
	for _, p := range hostOnlyBlocks() {
		rules = append(rules, drops("only hosts may ask "+p.String(), within(p, false)))
	}
	return append(rules,
		verdict("with an address to leave as", returnVerdict(), ipv4(), match{loadAddr(true, true), mapped(sourceNAT)}),
		drops("all else"))
}

// compileBase returns the base of the table: everything that does not depend on individual taps and groups. slots is
// the largest number of groups that a tap has.
func compileBase(f Firewall, slots int) desiredObjects {
	established := accepts("replies", tracked(expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED))

	validMAC := match{
		loadMeta(expr.MetaKeyIIFNAME), loadTo(regMAC, expr.PayloadBaseLLHeader, 6, 6),
		&expr.Lookup{SourceRegister: reg, SetName: macAddresses},
	}
	guard := []rule{
		accepts("bound", fromBound(true, true)),
		drops("our own broadcast", looped()),
		accepts("loopback", iif("lo")),
		accepts("bound IPv6", fromBound(false, true)),
		accepts("DHCP", within(netip.MustParsePrefix("0.0.0.0/32"), true), toPort(UDP, 67), fromPort(68), validMAC),
		accepts("link-local ICMP", within(netip.MustParsePrefix("fe80::/10"), true), protocol(ICMPv6), validMAC),
		accepts("unspecified ICMP", within(netip.MustParsePrefix("::/128"), true), protocol(ICMPv6), validMAC),
		accepts("any source", match{
			loadMeta(expr.MetaKeyIIFNAME), loadTo(regMAC, expr.PayloadBaseLLHeader, 6, 6),
			&expr.Lookup{SourceRegister: reg, SetName: anySource},
		}),
	}
	if !slices.ContainsFunc(f.Blocks, func(p netip.Prefix) bool { return p.Addr().Is6() }) {
		// Each link-local source would get an entry in the table of IPv6 neighbours, which all namespaces share.
		guard = slices.Insert(guard, 3, drops("IPv6 in a network without", ipv6()))
	}
	guardARP := []rule{accepts("bound",
		match{loadMeta(expr.MetaKeyIIFNAME), loadTo(regMAC, expr.PayloadBaseLLHeader, 6, 6),
			loadTo(regAddr, expr.PayloadBaseNetworkHeader, 8, 6),
			loadTo(regAddr+2, expr.PayloadBaseNetworkHeader, 14, 4),
			&expr.Lookup{SourceRegister: reg, SetName: bound}})}
	// Groups and ACLs would take the sender of such a packet for the owner of the address. And the entry that the
	// packet creates would let "replies" pass the owner's groups.
	var out []rule
	for _, p := range f.Blocks {
		out = append(out, verdict("a source in "+p.String()+" that is not its own", jump(forged), within(p, true),
			fromBound(p.Addr().Is4(), false)))
	}
	out = append(append(out, bySender(slots)...), counted(expr.MetaKeyIIFNAME, deniedOut))
	in := slices.Concat([]rule{established, drops("broken", tracked(expr.CtStateBitINVALID)),
		overLimit(expr.MetaKeyIIFNAME), overLimit(expr.MetaKeyOIFNAME),
		verdict("the sender first", jump("sender"))},
		bySlot(expr.MetaKeyOIFNAME, incoming, slots), []rule{counted(expr.MetaKeyOIFNAME, deniedIn)})
	local := []rule{accepts("loopback", iif("lo"))}
	if f.Overlay {
		// Each host applies the groups of its own guests, and forwards nothing for other hosts.
		out = append(out, verdict("from another host", returnVerdict(), iif(Overlay)))
		in = append(in, drops("from another host, to no guest", iif(Overlay)),
			accepts("to another host", oif(Overlay), iifNot(Uplink)))
		local = append(local, drops("from another host", iif(Overlay)))
	}
	if f.Uplink {
		guard = append(guard, accepts("uplink", iif(Uplink)))
		guardARP = append(guardARP, accepts("uplink", iif(Uplink)))
		out = append(out, verdict("from the uplink", returnVerdict(), iif(Uplink)))
		in = slices.Concat([]rule{verdict("to the uplink, by the gateway", jump("gateway"), oif(Uplink))}, in,
			[]rule{accepts("to the uplink", oif(Uplink))})
		local = append(local, drops("from the uplink", iif(Uplink)))
	}
	guard = append(guard, verdict("all else", jump(forged)))
	guardARP = append(guardARP, counted(expr.MetaKeyIIFNAME, spoofed))
	local = append(local,
		tooFast("UDP", protocol(UDP)), tooFast("new TCP", protocol(TCP), tracked(expr.CtStateBitNEW)))
	if f.EndpointPort != 0 {
		local = append(local, verdict("to the endpoint", jump("endpoint"), ofEndpoint(false)))
	}
	local = append(local,
		accepts("DHCP", ipv4(), toPort(UDP, 67), fromPort(68)),
		// These services know a guest by its address, so each packet must have its own, also with AnySource.
		accepts("DNS by UDP, bound", fromBound(true, true), inSet(resolvers, true, false), toPort(UDP, 53)),
		accepts("DNS by TCP, bound", fromBound(true, true), inSet(resolvers, true, false), toPort(TCP, 53)),
		accepts("NTP, bound", fromBound(true, true), within(netip.PrefixFrom(TimeAddr, 32), false), toPort(UDP, 123)),
		accepts("replies, bound", fromBound(true, true), tracked(expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED)),
		accepts("ping", ipv4(), icmp(ICMP, 8, Any)),
		accepts("ping 6", ipv6(), icmp(ICMPv6, 128, Any)),
		accepts("router solicitation", ipv6(), icmp(ICMPv6, 133, Any)),
		accepts("neighbour solicitation", ipv6(), icmp(ICMPv6, 135, Any)),
		accepts("neighbour advertisement", ipv6(), icmp(ICMPv6, 136, Any)))
	if f.Metadata {
		local = append(local, accepts("metadata, bound", fromBound(true, true),
			within(netip.PrefixFrom(MetadataAddr, 32), false), toPort(TCP, 80)))
	}
	base := func(
		fam nftables.TableFamily, name string, kind nftables.ChainType, num *nftables.ChainHook, prio int32,
		policy nftables.ChainPolicy, rules []rule,
	) chain {
		return chain{object{fam, name}, &hook{kind, num, prio, policy}, rules}
	}
	u := desiredObjects{chains: []chain{
		{object{inet, format}, nil, nil},
		base(inet, "guard", nftables.ChainTypeFilter, nftables.ChainHookPrerouting, -300, nftables.ChainPolicyAccept,
			guard),
		base(arp, "guard", nftables.ChainTypeFilter, nftables.ChainHookRef(0), 0, nftables.ChainPolicyDrop, guardARP),
		{object{inet, forged}, nil, []rule{counted(expr.MetaKeyIIFNAME, spoofed), drops("all else")}},
		{object{inet, "sender"}, nil, append(out, drops("all else"))},
		base(inet, "forward", nftables.ChainTypeFilter, nftables.ChainHookForward, 0, nftables.ChainPolicyDrop, in),
		base(inet, "local", nftables.ChainTypeFilter, nftables.ChainHookInput, 0, nftables.ChainPolicyDrop, local),
	}}
	u.sets = sets(slots)
	if f.EndpointPort != 0 {
		u.chains = append(u.chains, endpointChains(f.EndpointPort)...)
	}
	if f.Overlay {
		u.elements = append(u.elements, element{object{inet, spoofed}, string(ifname(Overlay)), ""})
	}
	if f.Uplink {
		u.chains = append(u.chains, chain{object{inet, "gateway"}, nil, gatewayRules()},
			// This chain runs after the translation, which the kernel skips for a connection that began inside the
			// network. It also sees what the router itself replies to a forged source.
			base(inet, "translated", nftables.ChainTypeFilter, nftables.ChainHookPostrouting, 200,
				nftables.ChainPolicyAccept, []rule{
					accepts("not to the uplink", match{loadMeta(expr.MetaKeyOIFNAME), differs(ifname(Uplink))}),
					accepts("from @"+outerSources, inSet(outerSources, true, true)),
					drops("other IPv4", ipv4(), one(&expr.Counter{})), drops("all else")}),
			base(inet, "from_outside", nftables.ChainTypeNAT, nftables.ChainHookPrerouting, -100,
				nftables.ChainPolicyAccept, []rule{
					{text: "to the private address",
						exprs: join(iif(Uplink), ipv4(), match{
							loadAddr(true, false), mapped(public), nat(expr.NATTypeDestNAT),
						})}}),
			base(inet, "to_outside", nftables.ChainTypeNAT, nftables.ChainHookPostrouting, 100,
				nftables.ChainPolicyAccept, []rule{
					{text: "as the public address",
						exprs: join(oif(Uplink), ipv4(), match{
							loadAddr(true, true), mapped(sourceNAT), nat(expr.NATTypeSourceNAT),
						})}}))
	}
	for _, a := range f.DNS {
		if a.Is4() {
			u.elements = append(u.elements, element{object{inet, resolvers}, string(a.AsSlice()), ""})
		}
	}
	return u
}

// compileTap returns what one guest's interface needs: elements with its name, groups, MAC and addresses, for the sets
// and maps that the base uses.
func compileTap(t Tap, n numbers) desiredObjects {
	name, mac := string(ifname(t.Name)), padded(t.MAC)
	var u desiredObjects
	put := func(fam nftables.TableFamily, set, key, val string) {
		u.elements = append(u.elements, element{object{fam, set}, key, val})
	}
	for k, g := range t.Groups {
		key := n.of(g)
		put(inet, slotMap(groupsOf, k), name, key)
		put(inet, slotMap(outgoing, k), key, "o_"+g)
		put(inet, slotMap(incoming, k), key, "i_"+g)
	}
	put(inet, macAddresses, name+mac, "")
	put(inet, spoofed, name, "")
	put(arp, spoofed, name, "")
	put(inet, deniedIn, name, "")
	put(inet, deniedOut, name, "")
	if t.AnySource {
		put(inet, anySource, name+mac, "")
	}
	// An ARP probe asks whether an address is free. Its sender address is zero.
	put(arp, bound, name+mac+mac+"\x00\x00\x00\x00", "")
	for _, a := range t.Addrs {
		ip := string(a.IP.AsSlice())
		if a.IP.Is4() {
			put(inet, bound, name+mac+ip, "")
			put(arp, bound, name+mac+mac+ip, "")
		} else {
			put(inet, bound6, name+mac+ip, "")
		}
		if a.Public.IsValid() {
			put(inet, public, string(a.Public.AsSlice()), ip)
		}
		if a.Source.IsValid() {
			put(inet, sourceNAT, ip, string(a.Source.AsSlice()))
			put(inet, outerSources, string(a.Source.AsSlice()), "")
		}
		for _, g := range t.Groups {
			u.elements = append(u.elements, member(g, a.IP))
		}
	}
	return u
}

// padded returns a MAC with zero bytes added, since the kernel compares whole registers.
func padded(mac []byte) string { return string(append(append(make([]byte, 0, 8), mac...), 0, 0)) }

// memberSet returns the set with the IPv4 or the IPv6 addresses of a group's members.
func memberSet(group string, v4 bool) object {
	if v4 {
		return object{inet, "m4_" + group}
	}
	return object{inet, "m6_" + group}
}

func member(group string, a netip.Addr) element {
	return element{memberSet(group, a.Is4()), string(a.AsSlice()), ""}
}

// compileGroup returns what a group needs: a chain of rules for each direction, and the sets of members.
func compileGroup(g Group) desiredObjects {
	u := desiredObjects{sets: []object{memberSet(g.ID, true), memberSet(g.ID, false)}}
	u.chains = []chain{
		{object{inet, "i_" + g.ID}, nil, compileRules(g.Ingress, true)},
		{object{inet, "o_" + g.ID}, nil, compileRules(g.Egress, false)},
	}
	for _, rules := range [][]Rule{g.Ingress, g.Egress} {
		for _, r := range rules {
			if r.Group != "" {
				u.sets = append(u.sets, memberSet(r.Group, true), memberSet(r.Group, false))
			}
		}
	}
	for _, a := range g.Remote {
		u.elements = append(u.elements, member(g.ID, a))
	}
	return u
}
