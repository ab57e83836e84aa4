//go:build linux

package nft

import (
	"net/netip"
	"slices"
	"strconv"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// desiredObjects are the chains, sets and elements that one unit needs in the kernel. A unit is a part that is updated
// independently, such as a tap, a group, a route table or the base of the table.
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

// format is the version of the rule encoding. Increase it whenever a rule's expressions change but its text does not,
// so that all chains are rewritten.
const format = "format_6"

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
		{inet, deniedOut}, {inet, outerSources}, {inet, full}, {inet, rates}, {inet, subnetOf}, {inet, subnetOut},
		{inet, subnetIn}, {inet, subnetRoutes}, {inet, endpointSubnets}, {inet, nextHops}, {inet, routers},
		memberSet(peered, true), memberSet(peered, false)}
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

// bySlot returns rules that call the chains of an interface's groups, sequentially. The group number is stored in the
// packet's mark on the way from one map to the other. A shorter form exists, but it can crash the tool nft.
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

func verdict(text string, v expr.Any, m ...match) rule {
	return rule{text: text, exprs: join(append(m, one(v))...)}
}

func accepts(text string, m ...match) rule { return verdict(text, accept(), m...) }

func drops(text string, m ...match) rule { return verdict(text, drop(), m...) }

// regular returns a chain that other chains call.
func regular(name string, rules ...rule) chain { return chain{object{inet, name}, nil, rules} }

// filter returns a base chain.
func filter(name string, at *nftables.ChainHook, priority int32, policy nftables.ChainPolicy, rules ...rule) chain {
	return chain{object{inet, name}, &hook{nftables.ChainTypeFilter, at, priority, policy}, rules}
}

// translation returns a base chain that translates addresses.
func translation(name string, at *nftables.ChainHook, priority int32, rules ...rule) chain {
	return chain{object{inet, name}, &hook{nftables.ChainTypeNAT, at, priority, nftables.ChainPolicyAccept}, rules}
}

// compileTap returns the objects for one guest interface: elements with its name, groups, MAC and addresses, for the
// sets and maps that the base uses.
func compileTap(t Tap, n numbers) desiredObjects {
	name, mac := string(ifname(t.Name)), padded(t.MAC)
	var u desiredObjects
	put := func(fam nftables.TableFamily, set, key, val string) {
		u.elements = append(u.elements, element{object{fam, set}, key, val})
	}
	// Chains are named by ID: o_ for egress rules, i_ for ingress rules and r_ for routes.
	for k, g := range t.Groups {
		key := n.of(g)
		put(inet, slotMap(groupsOf, k), name, key)
		put(inet, slotMap(outgoing, k), key, "o_"+g)
		put(inet, slotMap(incoming, k), key, "i_"+g)
	}
	if t.Subnet != "" {
		key := n.of(t.Subnet)
		put(inet, subnetOf, name, key)
		put(inet, subnetOut, key, "o_"+t.Subnet)
		put(inet, subnetIn, key, "i_"+t.Subnet)
		put(inet, subnetRoutes, key, "r_"+t.Subnet)
	}
	if t.FlowLog {
		put(inet, logged, name, "")
	}
	put(inet, macAddresses, name+mac, "")
	put(inet, spoofed, name, "")
	put(arp, spoofed, name, "")
	put(inet, deniedIn, name, "")
	put(inet, deniedOut, name, "")
	if t.AnySource {
		put(inet, anySource, name+mac, "")
	}
	if slices.ContainsFunc(t.Addrs, func(a Translation) bool { return a.IP.Is6() }) {
		put(inet, bound6, name+mac+string(constraint.LinkLocal(t.MAC).AsSlice()), "")
	}
	// An ARP probe asks whether an address is free. Its sender address is zero.
	put(arp, bound, name+mac+mac+"\x00\x00\x00\x00", "")
	for _, a := range t.Addrs {
		ip := string(a.IP.AsSlice())
		if a.IP.Is4() {
			put(inet, bound, name+mac+ip, "")
			// The MAC is checked twice: in the Ethernet header and as the ARP sender.
			put(arp, bound, name+mac+mac+ip, "")
		} else {
			put(inet, bound6, name+mac+ip, "")
		}
		if a.Public.IsValid() {
			put(inet, public, string(a.Public.AsSlice()), ip)
			put(inet, sourceNAT, ip, string(a.Public.AsSlice()))
			put(inet, outerSources, string(a.Public.AsSlice()), "")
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

// compileGroup returns the objects for a security group: a chain of rules for each direction, and the sets of members.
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
	return u
}

// peered is the name of a group without rules, whose members are those of all groups of peered networks.
const peered = "peered"

// compileMembers returns the members of a group that have no tap here. They are a unit of their own, so that a change
// of the rules does not depend on their number.
func compileMembers(id string, g Group) (u desiredObjects) {
	for _, a := range g.Remote {
		u.elements = append(u.elements, member(id, a))
		if g.Peered {
			u.elements = append(u.elements, member(peered, a))
		}
	}
	return u
}
