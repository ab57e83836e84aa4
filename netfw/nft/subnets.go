//go:build linux

package nft

import (
	"errors"
	"maps"
	"net/netip"
	"slices"

	"github.com/google/nftables/expr"
)

// Policy holds the per-subnet settings: ACLs and route tables. Its slices must not be changed after Apply.
type Policy struct {
	// Subnets must include those of the taps, by id.
	Subnets map[string]Subnet
	// ACLs and Routes hold, by id, the valid ACLs and route tables that the subnets name.
	ACLs   map[string]ACL
	Routes map[string][]Route
	// NextHops maps the destination MAC with which other hosts send to a next hop on this host, to its mark.
	NextHops map[[6]byte]uint32
	// Routers are the interfaces that may forward packets from other addresses of the network.
	Routers []string
}

// Subnet is a subnet that has taps.
type Subnet struct {
	CIDR, IPv6 netip.Prefix // IPv6 may be the zero value
	ACL        string       // empty lets everything pass
	Routes     string       // empty sends everything for the outside to the uplink
	// Endpoint lets addresses without a public address connect to the endpoint.
	Endpoint bool
}

// Sets and maps of the Policy. Packets are looked up by interface, because guests without the source check may choose
// their address. As with groups, an interface maps to a number and the number to a chain, so that the kernel checks a
// chain once.
const (
	subnetOf        = "subnets"          // interface -> number of its subnet
	subnetOut       = "subnet_out"       // number -> chain for packets that leave the subnet
	subnetIn        = "subnet_in"        // number -> chain for packets that enter the subnet
	subnetRoutes    = "subnet_routes"    // number -> chain that marks packets with their route
	endpointSubnets = "endpoint_subnets" // numbers of the subnets with Endpoint
	nextHops        = "next_hops"
	routers         = "routers"
)

// bySubnet returns a rule that calls a chain of an interface's subnet.
func bySubnet(key expr.MetaKey, chains string) rule {
	return rule{text: "by subnet in @" + chains, exprs: match{
		loadMeta(key), mapped(subnetOf), storeMark(), loadMeta(expr.MetaKeyMARK), verdictOf(chains),
	}}
}

// unitKind describes how to diff and compile one kind of unit: an independently updated part of the table, such as an
// ACL or a subnet.
type unitKind[T any] struct {
	name    string
	applied map[string]T
	equal   func(a, b T) bool
	compile func(id string, spec T) desiredObjects // for the zero value, a unit that allows nothing
}

// changes adds the new and changed units to the plan, and returns the changes that delete the others.
func (k unitKind[T]) changes(p *plan, want map[string]T) (removals []change) {
	put := func(id string, spec T) change {
		return change{k.name + " " + id, new(k.compile(id, spec)), func() { k.applied[id] = spec }}
	}
	for id, spec := range want {
		if have, ok := k.applied[id]; !ok || !k.equal(have, spec) {
			p.changes = append(p.changes, put(id, spec))
			// If the kernel refuses the change, fail closed with the zero value.
			p.onRefusal(k.name+" "+id, func() change { return put(id, *new(T)) })
		}
	}
	for id := range k.applied {
		if _, ok := want[id]; !ok {
			removals = append(removals, change{k.name + " " + id, nil, func() { delete(k.applied, id) }})
		}
	}
	return removals
}

// policyChanges adds the new and changed parts of a Policy to the plan. It returns the changes that delete parts, which
// must follow those of the taps.
func (t *Table) policyChanges(p *plan, want Policy) []change {
	have := &t.mu.policy
	acls := unitKind[ACL]{"ACL", have.ACLs, ACL.equal, compileACL}.changes(p, want.ACLs)
	tables := unitKind[[]Route]{"routes", have.Routes, slices.Equal[[]Route], compileRoutes}.changes(p, want.Routes)
	subnets := unitKind[Subnet]{"subnet", have.Subnets, func(a, b Subnet) bool { return a == b },
		func(id string, s Subnet) desiredObjects { return compileSubnet(id, t.mu.numbers.of(id), s) },
	}.changes(p, want.Subnets)
	if !maps.Equal(have.NextHops, want.NextHops) || !slices.Equal(have.Routers, want.Routers) {
		var u desiredObjects
		for mac, mark := range want.NextHops {
			u.elements = append(u.elements, element{object{inet, nextHops}, string(mac[:]), string(native32(mark))})
		}
		for _, name := range want.Routers {
			u.elements = append(u.elements, element{object{inet, routers}, string(ifname(name)), ""})
		}
		p.changes = append(p.changes,
			change{nextHops, &u, func() { have.NextHops, have.Routers = want.NextHops, want.Routers }})
		p.onRefusal(nextHops, func() change {
			return change{nextHops, nil, func() { have.NextHops, have.Routers = nil, nil }}
		})
	}
	return slices.Concat(subnets, acls, tables)
}

// compileSubnet returns the chains of a subnet. Neither its ACL nor its routes apply within the subnet.
func compileSubnet(id, number string, s Subnet) (u desiredObjects) {
	unlessWithin := func(source bool, then match, next string) (rules []rule) {
		for _, p := range []netip.Prefix{s.CIDR, s.IPv6} {
			if p.IsValid() {
				rules = append(rules, rule{text: "within " + p.String(), exprs: join(within(p, source), then)})
			}
		}
		return append(rules, verdict("by "+next, goTo(next)))
	}
	// The chains ro_ and ri_ belong to a route table, and ao_ and ai_ to an ACL, for outbound and inbound packets.
	var out, in, routes []rule
	if s.Routes != "" {
		routes = unlessWithin(false, append(setMark(Direct), accept()), "ro_"+s.Routes)
		in = []rule{verdict("IPv6 from the outside, by ri_"+s.Routes, jump("ri_"+s.Routes), ipv6(), iif(Uplink),
			original())}
	}
	if s.ACL != "" {
		out = unlessWithin(false, one(returnVerdict()), "ao_"+s.ACL)
		in = append(in, unlessWithin(true, one(returnVerdict()), "ai_"+s.ACL)...)
	}
	// The zero Subnet is the fallback after the kernel refuses a change.
	if !s.CIDR.IsValid() {
		out, in = []rule{drops("all")}, []rule{drops("all")}
	}
	if s.Endpoint {
		u.elements = []element{{object{inet, endpointSubnets}, number, ""}}
	}
	u.chains = []chain{regular("o_"+id, out...), regular("i_"+id, in...), regular("r_"+id, routes...)}
	return u
}

// Update replaces the rules of some groups, and the Policy, whose subnets must be those of the last Apply. Only a new
// group gets its Remote members. The cost does not depend on the number of taps. Update fails closed like Apply, and
// returns ErrNeedsApply if the last change has failed or a group is invalid.
func (t *Table) Update(groups []Group, policy Policy) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.mu.kernel == nil || !t.mu.clean {
		return ErrNeedsApply
	}
	p, members := &plan{}, map[string]Group{}
	for _, g := range groups {
		if t.mu.groups[g.ID] != nil {
			g.Remote = nil
		}
		if g = g.clone(); g.validate() != nil {
			return ErrNeedsApply
		}
		t.changeGroup(p, g)
		if len(g.Remote) > 0 {
			members[g.ID] = g
		}
	}
	// Ignore the removals: members is only a partial list.
	unitKind[Group]{"members", t.mu.members, sameMembers, compileMembers}.changes(p, members)
	removals := t.policyChanges(p, policy)
	p.changes = append(p.changes, removals...)
	err := errors.Join(t.endOffloads(), t.commit(p))
	t.mu.clean = err == nil
	return err
}
