//go:build linux

package nft

import (
	"encoding/binary"
	"fmt"
	"maps"
	"net/netip"
	"reflect"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Balancer is an interface of a network load balancer. Its connections are NATed in the router's namespace, and never
// reach its tap. Their conntrack mark is Addr, on the load balancer's host and on that of the target. netfw/DESIGN.md
// shows the packet path.
type Balancer struct {
	Addr netip.Addr
	// Return is the mark of the next hop to the load balancer's host. If it is not 0, that is another host, and the
	// following fields are empty.
	Return uint32

	Public      netip.Addr
	Tap, Subnet string
	Groups      []string
	Listeners   []Listener
	// Hops holds the mark of the next hop for each target on another host.
	Hops map[netip.Addr]uint32
}

// Listener spreads the new connections to a port over targets. Without targets, they are dropped.
type Listener struct {
	Protocol, Port int // TCP or UDP
	Targets        []netip.AddrPort
	BySource       bool // the client's address decides; otherwise round-robin
	// Weights has a positive weight for each of Targets. If set, selection is weighted random instead of round-robin.
	Weights []int
}

// Verdict maps that dispatch to a load balancer's chains. The name of such a chain begins with the letter that follows
// balancerMaps.
const (
	balancerMaps = "balancer_"
	lbAdmit      = balancerMaps + "admit" // by destination; the others are by conntrack mark
	lbChoose     = balancerMaps + "choose"
	lbNextHop    = balancerMaps + "next_hop"
	lbForward    = balancerMaps + "forward"
)

// Sets of conntrack marks.
const (
	lbRemote  = "balanced_elsewhere"
	lbPackets = "balanced_packets" // each element has a packet and byte counter
	lbFlows   = "balanced_flows"   // each element has a connection counter
)

func balancerChain(set, id string) string { return set[len(balancerMaps):][:1] + "_" + id }

func loadCtMark() expr.Any { return &expr.Ct{Key: expr.CtKeyMARK, Register: reg} }

func storeCtMark() expr.Any {
	return &expr.Ct{Key: expr.CtKeyMARK, Register: reg, SourceRegister: true}
}

func ctMarkIn(set string) match {
	return match{loadCtMark(), &expr.Lookup{SourceRegister: reg, SetName: set}}
}

// balanced matches connections through a load balancer, which have a nonzero conntrack mark.
func balanced() match { return match{loadCtMark(), differs(native32(0))} }

func reply() match { return match{&expr.Ct{Key: expr.CtKeyDIRECTION, Register: reg}, equal([]byte{1})} }

func byBalancer(set string) rule {
	return rule{text: "by balancer in @" + set, exprs: match{loadCtMark(), verdictOf(set)}}
}

func maskedEqual(loaded expr.Any, mask, want byte) match {
	return match{loaded,
		&expr.Bitwise{SourceRegister: reg, DestRegister: reg, Len: 1, Mask: []byte{mask}, Xor: []byte{0}},
		equal([]byte{want})}
}

// fromBalancer matches the packets that a load balancer on another host has sent: their destination MAC has the form of
// link.BalancerMAC, with an address that belongs to the sending host.
func fromBalancer() match {
	return join(iif(Overlay), maskedEqual(load(expr.PayloadBaseLLHeader, 0, 1), 0x0f, 0x0f), ipv4(), match{
		loadMeta(expr.MetaKeyIIFNAME), loadTo(regMAC, expr.PayloadBaseLLHeader, 6, 6),
		loadTo(regAddr, expr.PayloadBaseLLHeader, 2, 4), &expr.Lookup{SourceRegister: reg, SetName: bound},
	})
}

// addBalancing adds the sets and chains shared by all load balancers to the table's base rules.
func (u *desiredObjects) addBalancing(slots int) {
	for _, name := range []string{lbAdmit, lbChoose, lbNextHop, lbForward, lbRemote, lbPackets, lbFlows} {
		u.sets = append(u.sets, object{inet, name})
	}
	for k := range u.chains {
		switch c := &u.chains[k]; c.object {
		case object{inet, "guard"}:
			c.rules = slices.Insert(c.rules, 1, accepts("from a load balancer", fromBalancer()))
		case object{inet, "forward"}:
			c.rules = slices.Insert(c.rules, 0, verdict("of a load balancer", goTo("balanced"), balanced()))
		}
	}
	const pass = nftables.ChainPolicyAccept
	u.chains = append(u.chains,
		filter("to_balancers", nftables.ChainHookPrerouting, -150, pass,
			accepts("from a load balancer", fromBalancer(), original(), match{
				load(expr.PayloadBaseLLHeader, 2, 4), &expr.Lookup{SourceRegister: reg, SetName: lbRemote},
				storeCtMark(), &expr.Immediate{Register: reg, Data: []byte{unix.PACKET_HOST}},
				&expr.Meta{Key: expr.MetaKeyPKTTYPE, SourceRegister: true, Register: reg}}),
			drops("from an unknown balancer, or against a connection", fromBalancer()),
			drops("past the load balancer of its connection", balanced(), original(), ctMarkIn(lbRemote)),
			rule{text: "by destination in @" + lbAdmit, exprs: join(ipv4(), original(), match{
				loadMeta(expr.MetaKeyMARK), equal(native32(Direct)), loadAddr(true, false), verdictOf(lbAdmit)})}),
		translation("to_targets", nftables.ChainHookPrerouting, -110, byBalancer(lbChoose)),
		filter("balanced_routes", nftables.ChainHookPrerouting, -90, pass, byBalancer(lbNextHop)),
		regular("balanced",
			drops("no route", match{loadMeta(expr.MetaKeyMARK), equal(native32(Blackhole))}),
			drops("no next hop", match{loadMeta(expr.MetaKeyMARK), differs(native32(Direct))}, oif(Uplink)),
			verdict("the target first", jump("from_target"), reply()), byBalancer(lbForward), drops("all else")),
		regular("from_target", bySubnet(expr.MetaKeyIIFNAME, subnetOut),
			verdict("count for the sender", jump(acceptOut))),
		regular("to_target", slices.Concat([]rule{
			accepts("on another host", oif(Overlay), setMark(0)), drops("outside", oif(Uplink)),
			bySubnet(expr.MetaKeyOIFNAME, subnetIn), accepts("a known connection", established()),
			overLimit(expr.MetaKeyOIFNAME),
		}, bySlot(expr.MetaKeyOIFNAME, incoming, slots), []rule{
			counted(expr.MetaKeyOIFNAME, deniedIn, goTo(rejectIn)), drops("all else"),
		})...),
		// Only here does a reply have the source that the client's ACL expects.
		filter("to_clients", nftables.ChainHookPostrouting, 110, pass, rule{text: "replies, by subnet",
			exprs: join(balanced(), reply(), bySubnet(expr.MetaKeyOIFNAME, subnetIn).exprs)},
			verdict("count replies for the receiver", jump(acceptIn), balanced(), reply())))
}

// balancerChanges adds the new, changed and removed load balancers to the plan.
func (t *Table) balancerChanges(p *plan, want map[string]Balancer) {
	removals := unitKind[Balancer]{"balancer", t.mu.balancers,
		func(a, b Balancer) bool { return reflect.DeepEqual(a, b) }, compileBalancer}.changes(p, want)
	p.changes = append(p.changes, removals...)
}

func compileBalancer(id string, b Balancer) (u desiredObjects) {
	// The zero Balancer is the fallback after the kernel refuses a change. It gets no rules.
	if !b.Addr.Is4() {
		return u
	}
	put := func(set string, key netip.Addr, chain string) {
		u.elements = append(u.elements, element{object{inet, set}, string(key.AsSlice()), chain})
	}
	add := func(set string, rules ...rule) {
		put(set, b.Addr, balancerChain(set, id))
		u.chains = append(u.chains, regular(balancerChain(set, id), rules...))
	}
	direct, toTarget := accepts("direct", setMark(Direct)), verdict("to the target", goTo("to_target"))
	// The load balancer is on another host: only deliver to local targets and send their replies back.
	if b.Return != 0 {
		put(lbRemote, b.Addr, "")
		add(lbNextHop, accepts(fmt.Sprintf("replies by %#x", b.Return), reply(), setMark(b.Return)), direct)
		add(lbForward, accepts("replies", reply(), oif(Overlay), setMark(0)), drops("other replies", reply()),
			drops("to no guest", oif(Overlay)), toTarget)
		return u
	}
	put(lbPackets, b.Addr, "")
	put(lbFlows, b.Addr, "")
	var admit []rule
	if b.Public.IsValid() {
		put(lbAdmit, b.Public, balancerChain(lbAdmit, id))
		admit = []rule{verdict("on the way out to "+b.Public.String(), returnVerdict(), iifNot(Uplink),
			within(netip.PrefixFrom(b.Public, 32), false))}
	}
	choose := []rule{{text: "count in @" + lbFlows, exprs: ctMarkIn(lbFlows)}}
	for _, l := range b.Listeners {
		name := fmt.Sprintf("l%d_%d_%s", l.Protocol, l.Port, id)
		admit = append(admit, verdict("for "+name, goTo("li_"+id), toPort(l.Protocol, l.Port)))
		choose = append(choose, verdict("by "+name, goTo(name), toPort(l.Protocol, l.Port)))
		u.chains = append(u.chains, regular(name, l.compile()...))
	}
	add(lbAdmit, admit...)
	add(lbChoose, choose...)
	add(lbNextHop, slices.Concat([]rule{verdict("replies by r_"+b.Subnet, jump("r_"+b.Subnet), reply()),
		accepts("other replies", reply(), setMark(Direct))}, b.hopRules(), []rule{direct})...)
	// Chains named i_ID and o_ID hold the ingress and egress rules of a subnet or security group. A group's egress
	// chain allows a packet by clearing its mark.
	forward := []rule{
		{text: "count in @" + lbPackets, exprs: ctMarkIn(lbPackets)},
		verdict("replies into "+b.Subnet, jump("i_"+b.Subnet), reply()),
		verdict("out of "+b.Subnet, jump("o_"+b.Subnet)), accepts("replies", reply(), setMark(0)),
		verdict("a known connection", goTo("to_target"), established()), {text: "not allowed yet", exprs: setMark(1)},
	}
	for _, g := range b.Groups {
		forward = append(forward, verdict("by "+g, jump("o_"+g)))
	}
	add(lbForward, append(forward,
		verdict("allowed", goTo("to_target"), match{loadMeta(expr.MetaKeyMARK), equal(native32(0))}))...)
	u.chains = append(u.chains, regular("li_"+id, b.ingressRules()...))
	return u
}

// ingressRules applies the rules of the client and of the load balancer to a packet that still has the listener's port.
func (b Balancer) ingressRules() []rule {
	rules := []rule{
		bySubnet(expr.MetaKeyIIFNAME, subnetOut),
		verdict("the sender first", jump("sender"), tracked(expr.CtStateBitNEW)),
		verdict("count for the sender", jump(acceptOut)), verdict("into "+b.Subnet, jump("i_"+b.Subnet)),
		accepts("a known connection", established(), setMark(Direct)), overLimit(expr.MetaKeyIIFNAME),
		drops("a new connection while "+b.Tap+" is in @"+full, status(statusConfirmed, false), match{
			&expr.Immediate{Register: reg, Data: ifname(b.Tap)}, &expr.Lookup{SourceRegister: reg, SetName: full}}),
	}
	rules = append(rules, rule{text: "for " + b.Addr.String(),
		exprs: match{&expr.Immediate{Register: reg, Data: b.Addr.AsSlice()}, storeCtMark()}})
	for _, g := range b.Groups {
		rules = append(rules, verdict("by "+g, jump("i_"+g)))
	}
	return append(rules, drops("all else", one(&expr.Counter{})))
}

// throughBalancer returns a rule without a verdict, for packets that a load balancer in a group forwards. As in AWS, a
// rule that names the group admits them, although they have the client's address. While the load balancer's own groups
// are applied, a packet has no outgoing interface yet.
func throughBalancer(group string) rule {
	set := memberSet(group, true).name
	return rule{text: "@" + set + ", by its balancer",
		exprs: join(balanced(), ctMarkIn(set), match{loadMeta(expr.MetaKeyOIF), differs(native32(0))})}
}

func (b Balancer) hopRules() []rule {
	if len(b.Hops) == 0 {
		return nil
	}
	set := &spanSet{key: addrType(true),
		lookup: &expr.Lookup{SourceRegister: reg, IsDestRegSet: true, DestRegister: reg}}
	for _, a := range slices.SortedFunc(maps.Keys(b.Hops), netip.Addr.Compare) {
		set.spans, set.marks = append(set.spans, block(netip.PrefixFrom(a, 32))), append(set.marks, b.Hops[a])
	}
	r := accepts("to other hosts, "+set.describe(), ipv4(), match{loadAddr(true, false), set.lookup, storeMark()})
	r.sets = []*spanSet{set}
	return []rule{r}
}

// compile returns the rules that choose a target. They are one chain, so the number of targets and their list change
// together.
func (l Listener) compile() (rules []rule) {
	if l.Protocol == TCP { // otherwise a deleted connection would resume if it happened to select its old target
		const syn = 0x02
		rules = []rule{{text: "reset an unknown connection", exprs: join(protocol(TCP),
			maskedEqual(load(expr.PayloadBaseTransportHeader, 13, 1), syn, 0),
			one(&expr.Reject{Type: unix.NFT_REJECT_TCP_RST}))}}
	}
	n, ends := uint32(0), make([]uint32, len(l.Targets)) // cumulative weights
	for k := range ends {
		n++
		if l.Weights != nil {
			n += uint32(l.Weights[k] - 1)
		}
		ends[k] = n
	}
	if n > 0 {
		var number expr.Any = &expr.Numgen{Register: reg, Modulus: n, Type: unix.NFT_NG_INCREMENTAL}
		text, source := "in turn", ipv4()
		if l.Weights != nil {
			text, number = "at random", &expr.Numgen{Register: reg, Modulus: n, Type: unix.NFT_NG_RANDOM}
		}
		if l.BySource { // without a seed, the kernel would take a new one at each change
			number = &expr.Hash{SourceRegister: reg, DestRegister: reg, Length: 4, Modulus: n, Seed: 1}
			text, source = "by source", append(source, loadAddr(true, true))
		}
		rules = append(rules,
			rule{text: fmt.Sprintf("one of %d, %s", n, text), exprs: append(source, number, storeMark())})
	}
	// The mark now holds a number below n. The first target whose cumulative weight exceeds it gets the connection.
	for k, to := range l.Targets {
		rules = append(rules, rule{text: fmt.Sprintf("below %d to %s", ends[k], to), exprs: match{
			loadMeta(expr.MetaKeyMARK),
			&expr.Byteorder{SourceRegister: reg, DestRegister: reg, Op: expr.ByteorderHton, Len: 4, Size: 4},
			&expr.Cmp{Op: expr.CmpOpLt, Register: reg, Data: binary.BigEndian.AppendUint32(nil, ends[k])},
			&expr.Immediate{Register: 1, Data: to.Addr().AsSlice()},
			&expr.Immediate{Register: 2, Data: port(int(to.Port()))},
			&expr.NAT{Type: expr.NATTypeDestNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, RegProtoMin: 2}}})
	}
	return append(rules, drops("all else"))
}

// LoadBalancerStats returns the counters of the load balancers on this host, by Balancer.Addr.
func (t *Table) LoadBalancerStats() (map[netip.Addr]LoadBalancerStats, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.mu.balancers) == 0 {
		return nil, nil
	}
	conn, err := t.dial()
	if err != nil {
		return nil, err
	}
	all := map[netip.Addr]LoadBalancerStats{}
	for _, name := range []string{lbFlows, lbPackets} {
		elements, err := conn.GetSetElements(&nftables.Set{Table: &nftables.Table{Family: inet, Name: t.name},
			Name: name})
		if err != nil {
			t.closeConn()
			return nil, fmt.Errorf("read counters of %s: %w", name, err)
		}
		for _, e := range elements {
			a, _ := netip.AddrFromSlice(e.Key)
			if e.Counter != nil && name == lbFlows {
				all[a] = LoadBalancerStats{Flows: e.Counter.Packets}
			} else if e.Counter != nil {
				all[a] = LoadBalancerStats{all[a].Flows, e.Counter.Packets, e.Counter.Bytes}
			}
		}
	}
	return all, nil
}

// ApplyProxy installs the rules for the namespace of a load balancer's proxy, which may begin connections only to the
// blocks of its network, and not to the resolver there. The rules track no connections: a process without raw sockets
// cannot begin a connection other than by a SYN.
func (t *Table) ApplyProxy(blocks []netip.Prefix, resolver netip.Addr) error {
	const syn, ack = 0x02, 0x10
	begin := []rule{drops("to the resolver "+resolver.String(), within(netip.PrefixFrom(resolver, 32), false))}
	for _, p := range blocks {
		begin = append(begin, accepts("to "+p.String(), within(p, false)))
	}
	return t.applyWhole(desiredObjects{chains: []chain{
		regular(format), regular("begin", append(begin, drops("all else"))...),
		filter("sent", nftables.ChainHookOutput, 0, nftables.ChainPolicyDrop, drops("to itself", oif("lo")),
			verdict("a new connection", goTo("begin"), protocol(TCP),
				maskedEqual(load(expr.PayloadBaseTransportHeader, 13, 1), syn|ack, syn)),
			accepts("TCP", protocol(TCP)), accepts("ICMP", protocol(ICMP)), accepts("ICMPv6", protocol(ICMPv6))),
	}})
}
