package network

import (
	"cmp"
	"iter"
	"maps"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Desired is the network that one host must have. [Service.Desired] derives it from the interfaces on that host.
type Desired struct {
	Index kv.Index // the commit of the metadata store that it reflects
	VPCs  []DesiredVPC
	// Unchanged lists the host's other VPCs, which [Service.DesiredSince] skipped. It is unsorted.
	Unchanged []string
	// Public maps the public addresses on other hosts, of all VPCs, to those hosts. [HostView.AddRemote] sets it.
	Public map[netip.Addr]netip.Addr
}

// DesiredVPC is the part of a VPC that a host needs. All lists are sorted by id.
type DesiredVPC struct {
	VPC        *VPC
	DHCP       *DHCPOptions // nil if the VPC has none
	Subnets    []DesiredSubnet
	Interfaces []*Interface // the interfaces on this host; those without an instance have no Attachment
	Groups     []DesiredGroup
	VNI        int      // identifies the VPC between hosts; 0 without [HostView.AddRemote]
	Remote     []Remote // the interfaces on other hosts
	Peerings   []DesiredPeering
	FlowLogs   []*FlowLog // flow logs that cover any of Interfaces

	InterfaceEndpoint string                // id of the oldest interface endpoint that has an interface, if any
	Endpoints         map[netip.Addr]string // the ids of all interface endpoints, by their addresses
}

// DesiredPeering is an active peering, as one of its VPCs sees it.
type DesiredPeering struct {
	Peering *Peering
	Peer    *VPC
	// VNI identifies the packets to this side between hosts, and PeerVNI those to the other. Both are 0 without
	// [HostView.AddRemote].
	VNI, PeerVNI int
	// Interfaces lists Peer's interfaces that are placed on a host. Host is zero for interfaces on this host.
	Interfaces []Remote
}

// Same reports whether p and o were derived from the same records.
func (p DesiredPeering) Same(o DesiredPeering) bool {
	return p.Peering == o.Peering && p.Peer == o.Peer && p.VNI == o.VNI && slices.Equal(p.Interfaces, o.Interfaces)
}

// DesiredSubnet is a subnet with its effective settings. A DesiredVPC has all subnets of the VPC, because every host
// needs their ranges and routers.
type DesiredSubnet struct {
	Subnet *Subnet
	Table  string // the id of its route table
	// Routes come from the subnet's route table, without the local ones. Without a route to an internet gateway, the
	// interfaces may have public addresses, but those cannot be reached.
	Routes []DesiredRoute
	ACL    *ACL
}

// DesiredRoute is a route whose target has been looked up. A prefix list gives a route for each entry.
type DesiredRoute struct {
	Destination netip.Prefix
	Kind        TargetKind
	Target      string // the id of the target; for a blackhole, of the target that is gone
	Interface   string // for TargetInterface
	PrefixList  string // prefix list that Destination is an entry of, if any
}

// TargetKind is the kind of a route's target.
type TargetKind uint8

// The target kinds.
const (
	TargetBlackhole       TargetKind = iota // the target was deleted, or detached from the VPC
	TargetInternetGateway                   // an internet gateway that is attached to the VPC
	TargetEgressOnlyGateway
	TargetInterface // the network interface of a NAT gateway or of an instance
	TargetPeering
	TargetEndpoint
)

// DesiredGroup is a security group of an interface on this host, or one that a rule of such a group refers to.
type DesiredGroup struct {
	Group *Group
	// Rules holds the security group's rules, with a rule for each entry of a prefix list. A group of another VPC has
	// none.
	Rules   []Rule
	Members []netip.Addr // sorted addresses of its interfaces on all hosts; see Interface.AppendKeys
}

// SameShape reports whether d and o have the same VPC, subnets and routes.
func (d *DesiredVPC) SameShape(o *DesiredVPC) bool {
	return d.VPC == o.VPC && d.DHCP == o.DHCP && slices.EqualFunc(d.Subnets, o.Subnets, func(a, b DesiredSubnet) bool {
		return a.Subnet == b.Subnet && a.ACL == b.ACL && slices.Equal(a.Routes, b.Routes)
	})
}

// Same reports whether d and o are equal: they were derived from the same records.
func (d *DesiredVPC) Same(o *DesiredVPC) bool {
	return d.SameShape(o) && slices.Equal(d.Interfaces, o.Interfaces) && d.VNI == o.VNI &&
		maps.Equal(d.Endpoints, o.Endpoints) &&
		slices.Equal(d.FlowLogs, o.FlowLogs) && d.InterfaceEndpoint == o.InterfaceEndpoint &&
		slices.Equal(d.Remote, o.Remote) && slices.EqualFunc(d.Peerings, o.Peerings, DesiredPeering.Same) &&
		slices.EqualFunc(d.Groups, o.Groups, func(a, b DesiredGroup) bool {
			return a.Group == b.Group && slices.Equal(a.Rules, b.Rules) && slices.Equal(a.Members, b.Members)
		})
}

// Desired returns the network that a host needs for the given interfaces. It ignores unknown ids.
// It claims no public addresses: a host calls [Service.DesiredFor].
func (s *Service) Desired(interfaces []string) (Desired, error) {
	vpcs := map[string]string{}
	for _, id := range interfaces {
		if nic, err := s.AnyInterface(id); err != nil {
			return Desired{}, err
		} else if nic != nil {
			vpcs[nic.VPC] = nic.Account
		}
	}
	err := s.rlockLoaded(func(st *state) (accounts []string) {
		for id, account := range vpcs { // a rule may name a group of a peer
			accounts = append(append(accounts, account), st.peerAccounts(id)...)
		}
		return accounts
	})
	defer s.mu.RUnlock()
	if err != nil {
		return Desired{}, err
	}
	nics, byVPC := s.mu.state.nics, map[string][]slot{}
	for _, id := range interfaces {
		if k := nics.find(id); k != 0 {
			byVPC[nics.shared(k).VPC] = append(byVPC[nics.shared(k).VPC], k)
		}
	}
	return s.desired(byVPC, maps.Keys(byVPC), nics.record), nil
}

// desired computes the desired state of the given VPCs. byVPC holds the host's interfaces in those VPCs and their
// peers. The caller holds s.mu.
func (s *Service) desired(byVPC map[string][]slot, vpcs iter.Seq[string], record func(slot) *Interface) Desired {
	st := s.mu.state
	for _, slots := range byVPC {
		slices.SortFunc(slots, st.nics.compare)
	}
	d := Desired{Index: s.mu.applied}
	for _, vpc := range pick(st.vpcs, vpcs) {
		own := byVPC[vpc.ID]
		v := DesiredVPC{VPC: vpc, DHCP: st.dhcps.get(vpc.DHCPOptions), Interfaces: make([]*Interface, len(own))}
		// Earlier versions accepted public addresses that hosts refuse. Such an address stays associated and has no
		// effect.
		blocks := vpc.Blocks()
		for k := range own {
			v.Interfaces[k] = record(own[k]).withoutPublic(func(a netip.Addr) bool {
				return constraint.PublicAddress(a, blocks) != nil
			})
		}
		v.Subnets, v.Peerings = st.desiredSubnets(vpc), st.desiredPeerings(vpc.ID, byVPC)
		v.Groups, v.FlowLogs = st.desiredGroups(&v), st.desiredFlowLogs(&v)
		v.InterfaceEndpoint, v.Endpoints = st.oldestInterfaceEndpoint(vpc), st.endpointAddresses(vpc)
		d.VPCs = append(d.VPCs, v)
	}
	return d
}

func (st *state) desiredSubnets(vpc *VPC) (all []DesiredSubnet) {
	tables := map[string][]DesiredRoute{}
	for _, sub := range pick(st.subnets, st.inVPC.subnets.ids(vpc.ID)) {
		id := cmp.Or(sub.RouteTable, vpc.MainTable)
		if t := st.tables.get(id); t != nil && tables[id] == nil {
			tables[id] = st.desiredRoutes(t)
		}
		all = append(all, DesiredSubnet{sub, id, tables[id], st.acls.get(sub.ACL)})
	}
	return all
}

// desiredRoutes returns one route for each destination. As in AWS, an explicit CIDR route takes precedence over a
// prefix list entry.
func (st *state) desiredRoutes(t *RouteTable) []DesiredRoute {
	all, taken := make([]DesiredRoute, 0, len(t.Routes)), make(map[netip.Prefix]bool, len(t.Routes))
	for k, r := range t.Routes {
		if r.PrefixList == "" {
			all, taken[r.Destination] = append(all, st.resolveRoute(t.VPC, &t.Routes[k])), true
		}
	}
	for _, r := range t.Routes {
		for _, e := range st.prefixListEntries(r.PrefixList) {
			r.Destination = e.CIDR
			if !taken[e.CIDR] {
				all, taken[e.CIDR] = append(all, st.resolveRoute(t.VPC, &r)), true
			}
		}
	}
	return all
}

// desiredPeerings returns the active peerings of a VPC. local holds the interfaces on the host, by VPC.
func (st *state) desiredPeerings(vpc string, local map[string][]slot) (all []DesiredPeering) {
	for _, p := range pick(st.peerings, st.inVPC.peerings.ids(vpc)) {
		d := DesiredPeering{Peering: p, Peer: st.vpcs.get(p.VPC)}
		if p.VPC == vpc {
			d.Peer = st.vpcs.get(p.PeerVPC)
		}
		if !p.connects(vpc) || d.Peer == nil {
			continue
		}
		for _, k := range local[d.Peer.ID] {
			d.Interfaces = append(d.Interfaces, Remote{nic: st.nics.compact(k)})
		}
		all = append(all, d)
	}
	return all
}

// resolveRoute looks up the target of a route of a VPC.
func (st *state) resolveRoute(vpc string, r *Route) DesiredRoute {
	out := DesiredRoute{Destination: r.Destination, Target: r.Target(), Interface: r.Interface,
		PrefixList: r.PrefixList}
	// Route to its interface; there is no NAT64.
	if g := st.nats.get(r.NATGateway); g != nil && !r.Destination.Addr().Is6() {
		out.Interface = g.Interface
	}
	// If no live target matches, Kind stays TargetBlackhole.
	if g := st.gateways.get(r.Gateway); g != nil && g.VPC == vpc {
		out.Kind = TargetInternetGateway
	} else if g := st.egressOnly.get(r.EgressOnlyGateway); g != nil && g.VPC == vpc {
		out.Kind = TargetEgressOnlyGateway
	} else if e := st.endpoints.get(r.Endpoint); e != nil && e.VPC == vpc {
		out.Kind = TargetEndpoint
	} else if p := st.peerings.get(r.Peering); p != nil && p.connects(vpc) {
		out.Kind = TargetPeering
	} else if e := st.interfaces.get(out.Interface); e != nil && e.VPC == vpc && e.inUse() {
		out.Kind = TargetInterface
	}
	return out
}

// Target returns the id of the route's target.
func (r *Route) Target() string {
	return cmp.Or(r.Gateway, r.NATGateway, r.Interface, r.EgressOnlyGateway, r.Peering, r.Endpoint)
}

// connects reports whether the peering is active and has the VPC on one side.
func (p *Peering) connects(vpc string) bool {
	return p.State == PeeringActive && (p.VPC == vpc || p.PeerVPC == vpc)
}

func (n *Interface) inUse() bool { return n.Attachment != nil || n.NATGateway != "" }

// S3PrefixList is the id of the prefix list of S3, which every account may use.
const S3PrefixList = "pl-63a5400a"

// prefixListEntries returns the entries of a prefix list, or nil if there is no such list.
func (st *state) prefixListEntries(id string) []PrefixListEntry {
	if id == S3PrefixList {
		return []PrefixListEntry{{CIDR: netip.PrefixFrom(constraint.EndpointAddr(), 32)}}
	}
	if l := st.prefixLists.get(id); l != nil {
		return l.Entries
	}
	return nil
}

// desiredGroups returns the security groups of the host's interfaces in v, and the groups that their rules refer to.
func (st *state) desiredGroups(v *DesiredVPC) []DesiredGroup {
	want := map[string]struct{}{}
	for _, nic := range v.Interfaces {
		for _, g := range nic.Groups {
			want[g] = struct{}{}
		}
	}
	for _, g := range slices.Collect(maps.Keys(want)) {
		if group := st.groups.get(g); group != nil {
			for i := range group.Rules {
				if peer := group.Rules[i].Group; peer != "" {
					want[peer] = struct{}{}
				}
			}
		}
	}
	var out []DesiredGroup
	for _, g := range pick(st.groups, maps.Keys(want)) {
		out = append(out, st.desiredGroup(v, g))
	}
	return out
}

func (st *state) desiredGroup(v *DesiredVPC, g *Group) DesiredGroup {
	if g.VPC != v.VPC.ID {
		return DesiredGroup{Group: g, Members: st.peeredMembers(v.Peerings, g)}
	}
	return DesiredGroup{g, st.desiredRules(g), st.memberAddresses(g.ID)}
}

// peeredMembers returns the members of another VPC's group, if that VPC is among the peers. It omits the addresses that
// another peered VPC could also use to impersonate a member.
func (st *state) peeredMembers(peerings []DesiredPeering, g *Group) []netip.Addr {
	if !slices.ContainsFunc(peerings, func(p DesiredPeering) bool { return p.Peer.ID == g.VPC }) {
		return nil
	}
	members := st.memberAddresses(g.ID)
	for _, p := range peerings {
		for _, c := range p.Peer.CIDRs {
			if p.Peer.ID != g.VPC {
				members = slices.DeleteFunc(members, c.CIDR.Contains)
			}
		}
	}
	return members
}

// desiredRules returns a security group's rules, with each prefix list expanded to one rule per entry.
func (st *state) desiredRules(g *Group) (rules []Rule) {
	if !slices.ContainsFunc(g.Rules, func(r Rule) bool { return r.PrefixList != "" }) {
		return g.Rules
	}
	for _, r := range g.Rules {
		if r.PrefixList == "" {
			rules = append(rules, r)
		}
		for _, e := range st.prefixListEntries(r.PrefixList) {
			r.CIDR = e.CIDR
			rules = append(rules, r)
		}
	}
	return rules
}

// AppendKeys appends the private addresses by which hosts identify the interface: Addresses, IPv6, each address of a
// delegated IPv4 prefix, and the constraint.PrefixKey of a delegated IPv6 prefix.
func (n *Interface) AppendKeys(all []netip.Addr) []netip.Addr {
	for _, a := range n.Addresses {
		all = append(all, a.Private)
	}
	all = append(all, n.IPv6...)
	for _, p := range n.Prefixes {
		for a := constraint.PrefixKey(p.Addr()); p.Contains(a); a = a.Next() {
			all = append(all, a)
		}
	}
	return all
}

func (st *state) memberAddresses(group string) []netip.Addr {
	members := st.nics.inGroup.of(group).slots
	all := make([]netip.Addr, 0, len(members))
	for _, k := range members {
		all = st.nics.compact(k).appendKeys(all)
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all
}
