//go:build system

package truthtable

import (
	"fmt"
	"math/rand/v2"
	"net/netip"
	"reflect"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// The addresses outside of VPCs.
const (
	publicPool, ipv6Pool = "203.0.113.0/24", "2001:db8:100::/40"
	internet4, internet6 = "198.51.100.0/24", "2001:db8:ff00::/48"
)

// world holds three VPCs, both in the model and in a real network service.
type world struct {
	t     testing.TB
	r     *rand.Rand
	store kv.Store
	nets  *network.Service
	vpcs  []*vpc
	hosts int
	ports uint16 // the number of source ports that are used up
}

func pick[T any](w *world, among ...T) T { return among[w.r.IntN(len(among))] }

func (w *world) chance(percent int) bool { return w.r.IntN(100) < percent }

// addressIn returns a random address of a block.
func (w *world) addressIn(p netip.Prefix) netip.Addr {
	b := p.Addr().AsSlice()
	for bit := p.Bits(); bit < 8*len(b); bit++ {
		b[bit/8] |= byte(w.r.IntN(2)) << (7 - bit%8)
	}
	a, _ := netip.AddrFromSlice(b)
	return a
}

func newWorld(t testing.TB, r *rand.Rand, hosts int) *world {
	w := &world{t: t, r: r, hosts: hosts, store: localtest.Open(t, vfs.NewMem())}
	limits := network.DefaultLimits()
	limits.VPCs, limits.Gateways, limits.PeeringsPerVPC = 200, 200, 125
	w.nets = testutil.MustGet(network.Open(t.Context(), network.Config{
		Store: w.store, Region: "us-east-1", Zones: []network.Zone{{Name: "us-east-1a", ID: "use1-az1"}},
		Limits:     limits,
		PublicPool: []netip.Prefix{netip.MustParsePrefix(publicPool)}, IPv6Pool: netip.MustParsePrefix(ipv6Pool),
	}))(t)
	t.Cleanup(w.nets.Close)
	return w
}

// populate adds the VPCs, of which two may have the same addresses, with their interfaces and peerings.
func (w *world) populate() {
	for k, second := range []int{1, 2, pick(w, 2, 3, 3)} {
		v := w.addVPC(strings.Repeat(strconv.Itoa(1+k%2), 12), second)
		for k := range 6 {
			w.addInstance(v.subnets[k%3], byte(10+k))
		}
		w.addNAT(v.subnets[0], false)
		if w.chance(40) {
			w.addNAT(v.subnets[1], true)
		}
		for _, other := range w.vpcs[:k] {
			if other.blocks[0] != v.blocks[0] && w.chance(85) {
				w.addPeering(v, other, w.chance(90))
			}
		}
	}
}

func (w *world) addVPC(account string, second int) *vpc {
	t, ctx, none := w.t, w.t.Context(), idempotency.Token{}
	block := netip.MustParsePrefix(fmt.Sprintf("10.%d.0.0/16", second))
	made := testutil.MustGet(w.nets.CreateVPC(ctx, account, network.VPCSpec{CIDR: block, IPv6: true}))(t)
	v := &vpc{id: made.ID, account: account, blocks: [2]netip.Prefix{block, made.IPv6[0].CIDR}}
	w.vpcs = append(w.vpcs, v)
	v.gateway = testutil.MustGet(w.nets.CreateGateway(ctx, account, nil))(t).ID
	testutil.Must(t, w.nets.AttachGateway(ctx, account, v.gateway, v.id))
	v.egressOnly = testutil.MustGet(w.nets.CreateEgressOnlyGateway(ctx, account, v.id, nil, none))(t).ID
	for k := range byte(3) {
		four, six := block.Addr().As4(), v.blocks[1].Addr().As16()
		four[2], six[7] = 16*k, k
		s := &subnet{vpc: v, tableID: made.MainTable, blocks: [2]netip.Prefix{
			netip.PrefixFrom(netip.AddrFrom4(four), 20), netip.PrefixFrom(netip.AddrFrom16(six), 64),
		}}
		sub := testutil.MustGet(w.nets.CreateSubnet(ctx, account,
			network.SubnetSpec{VPC: v.id, CIDR: s.blocks[0], IPv6: s.blocks[1]}))(t)
		s.id, s.aclID = sub.ID, testutil.MustGet(w.nets.CreateACL(ctx, account, v.id, nil, none))(t).ID
		testutil.MustGet(w.nets.ReplaceACLAssociation(ctx, account, sub.ACLAssociation, s.aclID))(t)
		if k > 0 {
			s.tableID = testutil.MustGet(w.nets.CreateRouteTable(ctx, account, v.id, nil, none))(t).ID
			testutil.MustGet(w.nets.AssociateRouteTable(ctx, account, s.tableID, s.id))(t)
		}
		g := testutil.MustGet(w.nets.CreateGroup(ctx, account,
			network.GroupSpec{VPC: v.id, Name: fmt.Sprint("g", k), Description: "generated"}))(t)
		v.subnets, v.groups = append(v.subnets, s), append(v.groups, &group{id: g.ID, vpc: v})
	}
	list := network.PrefixList{Name: v.id, MaxEntries: 2}
	for _, text := range []string{pick(w, "198.51.100.0/25", "198.51.100.64/26"),
		fmt.Sprintf("10.%d.0.0/19", 1+second%3)} {
		p := netip.MustParsePrefix(text)
		v.list.entries, list.Entries = append(v.list.entries, p), append(list.Entries, network.PrefixListEntry{CIDR: p})
	}
	v.list.id = testutil.MustGet(w.nets.CreatePrefixList(ctx, account, list, nil, none))(t).ID
	return v
}

func (w *world) addInstance(s *subnet, last byte) {
	private := s.blocks[0].Addr().As4()
	private[3] = last
	n := &nic{subnet: s, noCheck: w.chance(60), stopped: w.chance(8), host: w.r.IntN(w.hosts)}
	spec := network.InterfaceSpec{Private: netip.AddrFrom4(private), AutoPublic: new(w.chance(65))}
	spec.Extra.IPv6Count = new(1)
	if w.chance(30) {
		spec.Extra.IPv4PrefixCount, spec.Extra.IPv6PrefixCount = 1, 1
	}
	for _, k := range w.r.Perm(3)[:pick(w, 1, 2, 2)] {
		n.groups = append(n.groups, s.vpc.groups[k])
	}
	w.launch(n, spec)
}

func (w *world) launch(n *nic, spec network.InterfaceSpec) {
	n.instance = ids.New(ids.Instance)
	spec.Subnet, spec.NoSrcCheck, spec.Attach = n.subnet.id, n.noCheck, &network.Attach{Instance: n.instance}
	for _, g := range n.groups {
		spec.Groups = append(spec.Groups, g.id)
	}
	b := &kv.Batch{}
	tx := w.nets.Begin(b, n.subnet.vpc.account)
	e := testutil.MustGet(tx.CreateInterface(spec))(w.t)
	tx.Flush()
	testutil.Must(w.t, w.nets.Await(w.t.Context(),
		testutil.MustGet(w.store.Commit(w.t.Context(), kv.Control, b))(w.t).Index))
	w.addNIC(n, e)
}

// addNIC takes the addresses that the service has chosen into the model.
func (w *world) addNIC(n *nic, e *network.Interface) {
	n.id, n.public = e.ID, e.Addresses[0].Public
	for _, a := range append([]netip.Addr{e.Addresses[0].Private}, e.IPv6...) {
		n.addresses = append(n.addresses, netip.PrefixFrom(a, a.BitLen()))
	}
	n.addresses = append(n.addresses, e.Prefixes...)
	n.subnet.vpc.nics = append(n.subnet.vpc.nics, n)
}

func (w *world) addNAT(s *subnet, private bool) *nic {
	t, account, spec := w.t, s.vpc.account, network.NATSpec{Subnet: s.id, Private: private}
	if !private {
		spec.Allocation = testutil.MustGet(w.nets.AllocateAddress(t.Context(), account, nil))(t).Allocation
	}
	g := testutil.MustGet(w.nets.CreateNATGateway(t.Context(), account, spec, idempotency.Token{}))(t)
	n := &nic{gateway: g.ID, subnet: s, noCheck: true}
	w.addNIC(n, w.nets.Hosts.Interface(g.Interface))
	w.place(n)
	return n
}

func (w *world) place(gateway *nic) {
	gateway.host = w.r.IntN(w.hosts)
	for _, g := range w.nets.Hosts.NATGateways() {
		if g.ID == gateway.gateway {
			testutil.Must(w.t, w.nets.PlaceNATGateway(w.t.Context(), g, hostName(gateway.host)))
		}
	}
}

func (w *world) addPeering(a, b *vpc, accept bool) {
	made := testutil.MustGet(w.nets.CreatePeering(w.t.Context(), a.account,
		network.PeeringSpec{VPC: a.id, PeerVPC: b.id, PeerAccount: b.account}))(w.t)
	if accept {
		testutil.MustGet(w.nets.AcceptPeering(w.t.Context(), b.account, made.ID))(w.t)
	}
	p := &peering{made.ID, [2]*vpc{a, b}, accept}
	a.peerings, b.peerings = append(a.peerings, p), append(b.peerings, p)
}

// shuffle replaces the rules and routes. Sometimes a NAT gateway then moves, or a peering that they use ends.
func (w *world) shuffle(keepExits bool) {
	for _, v := range w.vpcs {
		for _, g := range v.groups {
			w.replaceRules(g)
		}
		for _, s := range v.subnets {
			w.replaceACL(s)
			w.replaceRoutes(s, keepExits)
		}
	}
	v := pick(w, w.vpcs...)
	if w.chance(20) {
		w.place(v.nics[len(v.nics)-1])
	}
	if len(v.peerings) > 0 && v.peerings[0].active && w.chance(12) {
		p := v.peerings[0]
		testutil.Must(w.t, w.nets.DeletePeering(w.t.Context(), v.account, p.id))
		p.active = false
		for _, side := range p.sides {
			side.peerings = slices.DeleteFunc(side.peerings, func(x *peering) bool { return x == p })
		}
	}
}

func anywhere(family int) netip.Prefix {
	return netip.MustParsePrefix([]string{"0.0.0.0/0", "::/0"}[family])
}

func internet(family int) netip.Prefix {
	return netip.MustParsePrefix([]string{internet4, internet6}[family])
}

// block returns a range of one of the sizes that people use.
func (w *world) block(family int) netip.Prefix {
	v, outside := pick(w, w.vpcs...), internet(family)
	return pick(w, anywhere(family), v.blocks[family], pick(w, v.subnets...).blocks[family],
		v.nics[w.r.IntN(6)].addresses[family],
		netip.PrefixFrom(w.addressIn(outside), outside.Bits()+w.r.IntN(3)).Masked())
}

func (w *world) rule(egress bool) rule {
	family := w.r.IntN(2)
	r := rule{egress: egress, blocks: []netip.Prefix{w.block(family)}, from: all, to: all,
		protocol: pick(w, all, tcp, udp, []int{icmp, icmpv6}[family])}
	switch r.protocol {
	case tcp, udp:
		ports := pick(w, [2]int{80, 80}, [2]int{81, 443}, [2]int{0, 1023}, [2]int{ephemeral, 65535})
		r.from, r.to = ports[0], ports[1]
	case icmp, icmpv6:
		r.from = pick(w, all, packet{protocol: r.protocol, reply: w.chance(40)}.icmpType())
	}
	return r
}

// rules returns some rules for each direction, and after them, with a chance, one for each family that allows all.
func (w *world) rules(open int) (rules []rule) {
	for _, egress := range []bool{false, true} {
		for range w.r.IntN(4) {
			rules = append(rules, w.rule(egress))
			rules[len(rules)-1].deny = w.chance(50)
		}
		for family := range 2 {
			if w.chance(open) {
				rules = append(rules, rule{egress: egress, protocol: all, blocks: []netip.Prefix{anywhere(family)}})
			}
		}
	}
	return rules
}

func (w *world) revokeAll(g *group) {
	for _, r := range w.nets.Hosts.Group(g.id).Rules {
		testutil.MustGet(w.nets.Revoke(w.t.Context(), g.vpc.account, g.id, r.Egress, nil, []string{r.ID}))(w.t)
	}
	g.rules = nil
}

func (w *world) replaceRules(g *group) {
	v, named := g.vpc, slices.Clone(g.vpc.groups)
	w.revokeAll(g)
	for _, p := range v.peerings {
		if p.active && w.vpcs[1].blocks[0] != w.vpcs[2].blocks[0] {
			named = append(named, p.other(v).groups...)
		}
	}
	for _, r := range w.rules(50) {
		switch {
		case r.deny && w.chance(70):
			r.group = pick(w, named...)
		case r.deny:
			r.blocks = v.list.entries
		}
		w.authorize(g, r)
	}
}

func (w *world) authorize(g *group, r rule) {
	spec := network.RuleSpec{Protocol: strconv.Itoa(r.protocol), From: &r.from, To: &r.to}
	switch {
	case r.group != nil:
		spec.Group, spec.Owner = r.group.id, r.group.vpc.account
	case len(r.blocks) > 1:
		spec.PrefixList = g.vpc.list.id
	case r.blocks[0].Addr().Is4():
		spec.IPv4 = r.blocks[0].String()
	default:
		spec.IPv6 = r.blocks[0].String()
	}
	_, err := w.nets.Authorize(w.t.Context(), g.vpc.account, g.id, r.egress, []network.RuleSpec{spec}, nil)
	g.rules = append(g.rules, r)
	if errs.ReasonOf(err) != network.PermissionDuplicate {
		testutil.Must(w.t, err)
	}
}

func (w *world) replaceACL(s *subnet) { w.setACL(s, w.rules(88)) }

func (w *world) setACL(s *subnet, entries []rule) {
	for k, r := range s.acl {
		testutil.Must(w.t, w.nets.DeleteACLEntry(w.t.Context(), s.vpc.account, s.aclID, r.egress, 1+k))
	}
	s.acl = entries
	for _, k := range w.r.Perm(len(entries)) {
		r := entries[k]
		spec := network.ACLEntrySpec{Number: 1 + k, Egress: r.egress, Allow: !r.deny,
			Protocol: strconv.Itoa(r.protocol),
			CIDR:     r.blocks[0].String(), IPv6: r.blocks[0].Addr().Is6(), From: &r.from, To: &r.to, Type: &r.from,
			Code: &r.to}
		testutil.Must(w.t, w.nets.CreateACLEntry(w.t.Context(), s.vpc.account, s.aclID,
			testutil.MustGet(spec.Entry())(w.t)))
	}
}

// replaceRoutes replaces the routes of a subnet, or with keepExits only those that a host can get as a delta.
func (w *world) replaceRoutes(s *subnet, keepExits bool) {
	v := s.vpc
	kept := func(r route) bool { return keepExits && r.target == internetGateway{} }
	s.routes = slices.DeleteFunc(s.routes, func(r route) bool {
		if !kept(r) {
			testutil.Must(w.t, w.nets.DeleteRoute(w.t.Context(), v.account, s.tableID, s.routeSpec(r)))
		}
		return !kept(r)
	})
	add := func(to netip.Prefix, target any) {
		if r := (route{blocks: []netip.Prefix{to}, target: target}); !kept(r) {
			w.addRoute(s, r)
		}
	}
	for family := range 2 {
		own := []any{pick(w, v.nics[6:]...), egressOnlyGateway{}}[family]
		targets := []any{internetGateway{}, own, own, pick(w, v.nics[:6]...)}
		if s == v.subnets[0] && w.chance(85) {
			add(anywhere(family), internetGateway{})
		} else if w.chance(90) {
			add(anywhere(family), pick(w, targets...))
		}
		for _, p := range v.peerings {
			targets = append(targets, p)
			if w.chance(75) {
				add(pick(w, p.other(v).blocks, p.other(v).blocks, pick(w, p.other(v).subnets...).blocks)[family], p)
			}
		}
		for range w.r.IntN(4) {
			if to := w.block(family); !to.Overlaps(v.blocks[family]) {
				add(to, pick(w, targets...))
			}
		}
		if to, by := pick(w, v.subnets...), pick(w, v.nics...); w.chance(40) && by.subnet != to &&
			len(by.addresses) > family {
			add(to.blocks[family], by)
		}
		if family == 0 && w.chance(30) {
			w.addRoute(s, route{blocks: v.list.entries, byList: true, target: pick(w, targets...)})
		}
	}
}

// addRoute adds a route, unless the table has its destination.
func (w *world) addRoute(s *subnet, r route) {
	if !slices.ContainsFunc(s.routes, func(o route) bool { return slices.Equal(o.blocks, r.blocks) }) {
		testutil.Must(w.t, w.nets.CreateRoute(w.t.Context(), s.vpc.account, s.tableID, s.routeSpec(r)))
		s.routes = append(s.routes, r)
	}
}

func (s *subnet) routeSpec(r route) network.RouteSpec {
	spec := network.RouteSpec{Destination: r.blocks[0]}
	if r.byList {
		spec = network.RouteSpec{PrefixList: s.vpc.list.id}
	}
	switch target := r.target.(type) {
	case internetGateway:
		spec.Gateway = s.vpc.gateway
	case egressOnlyGateway:
		spec.EgressOnlyGateway = s.vpc.egressOnly
	case *peering:
		spec.Peering = target.id
	case *nic:
		spec.Instance, spec.NATGateway = target.instance, target.gateway
	}
	return spec
}

// probe is a packet to send, and its fate by the model.
type probe struct {
	from   *nic // nil is the internet
	packet packet
	want   *journey
}

func (p probe) String() string {
	return fmt.Sprintf("%s from %s, by %q", p.packet, p.from, p.want.steps)
}

func (w *world) randomProbe() (p probe, ok bool) {
	v := pick(w, w.vpcs...)
	from, to, family := pick(w, v.nics[:6]...), pick(w, pick(w, v, pick(w, w.vpcs...)).nics...), pick(w, 0, 0, 1)
	of := func(n *nic) netip.Addr { return w.addressIn(pick(w, n.addresses[0], pick(w, n.addresses...))) }
	src, dst := of(from), of(to)
	for range 20 {
		if src.Is6() != (family == 1) {
			src = of(from)
		}
		if dst.Is6() != (family == 1) {
			dst = of(to)
		}
	}
	ok = !from.stopped && !to.stopped && from != to && !from.has(dst)
	outside, public := w.addressIn(internet(family)), []netip.Addr{to.public, dst}[family]
	switch w.r.IntN(12) {
	case 0, 1, 2:
		dst = outside
	case 3, 4:
		from, src, dst = nil, outside, public
	case 5:
		dst = public
	case 6:
		src = outside // forged
	}
	w.ports++
	p = probe{from: from, packet: packet{protocol: pick(w, tcp, udp, []int{icmp, icmpv6}[family]),
		src: netip.AddrPortFrom(src, 20000+w.ports),
		dst: netip.AddrPortFrom(dst, pick[uint16](w, 79, 80, 81, 443, 444, 8080))}}
	if !ok || src.BitLen() != dst.BitLen() || src.Is6() != (family == 1) {
		return p, false
	}
	p.want = predict(w.vpcs, from, p.packet, nil)
	return p, !p.want.undefined
}

// probes returns n packets that the model delivers and n that it drops, with as many different fates as possible.
func (w *world) probes(n int) (chosen []probe) {
	var ranked [2][][]probe // by verdict, then by how many packets before had the same fate
	seen := map[string]int{}
	for range 1500 {
		p, ok := w.randomProbe()
		if !ok {
			continue
		}
		fate, ranks := fmt.Sprint(p.want.delivered, p.want.steps, p.packet.src.Addr().Is4()), &ranked[0]
		if p.want.delivered {
			ranks = &ranked[1]
		}
		if len(*ranks) == seen[fate] {
			*ranks = append(*ranks, nil)
		}
		(*ranks)[seen[fate]] = append((*ranks)[seen[fate]], p)
		seen[fate]++
	}
	for _, ranks := range ranked {
		if len(slices.Concat(ranks...)) < n {
			w.t.Fatalf("the generator found fewer than %d packets with one of the verdicts", n)
		}
		w.r.Shuffle(len(ranks[0]), reflect.Swapper(ranks[0]))
		chosen = append(chosen, slices.Concat(ranks...)[:n]...)
	}
	return chosen
}
