package network

import (
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// state holds the rows in memory, with indexes for look-ups. It is not safe for concurrent use: Service guards it with
// a lock.
type state struct {
	byTag  map[byte]rowSink      // all tables, by row tag
	byKind map[ids.Kind]anyTable // only tables of resources

	vpcs         *table[VPC]
	subnets      *table[Subnet]
	groups       *table[Group]
	interfaces   *table[Interface] // the records are in nics
	nics         *interfaceSet
	cache        *accountCache // nil if the state has the rows of all accounts
	tables       *table[RouteTable]
	gateways     *table[Gateway]
	acls         *table[ACL]
	dhcps        *table[DHCPOptions]
	elasticIPs   *table[ElasticIP]
	nats         *table[NATGateway]
	frontends    *table[Frontend]
	egressOnly   *table[Gateway]
	peerings     *table[Peering]
	endpoints    *table[Endpoint]
	prefixLists  *table[PrefixList]
	oldLists     *table[PrefixList]
	reservations *table[Reservation]
	flowLogs     *table[FlowLog]
	ipv6Blocks   *table[holderRecord]
	defaults     *table[defaultsRecord]
	private      *table[holderRecord] // only for writing; see interfaceSet.holder
	public       *table[holderRecord]
	names        *table[holderRecord]
	rules        *table[holderRecord]

	inVPC struct { // VPC -> ids of what it contains
		subnets, groups, tables, gateways, acls index
		peerings                                index // peerings of either side, in any state
	}
	referrers    index             // group -> other groups with rules that refer to it
	withDHCP     index             // DHCP options -> VPCs
	withVNI      index             // last digits of the id -> VPCs
	peeringVNIs  index             // digits of the id -> peerings
	withTable    index             // route table -> subnets that are explicitly associated with it
	withACL      index             // ACL -> subnets
	routedTo     index             // target -> route tables with a route to it
	claims       index             // host -> public addresses that it claims
	released     map[string]bool   // public addresses that have claims and no owner
	associations map[string]string // id of an association -> subnet, VPC or allocation

	peerReferrers    index                       // VPC, group of another VPC -> groups that refer to that group
	reservedIn       index                       // subnet -> reservations
	natsOn           index                       // host -> NAT gateways assigned to it or last served by it
	frontendsOn      index                       // host -> frontends
	frontendNames    index                       // first label of a DNS name -> frontends
	loggedBy         index                       // VPC, subnet or interface -> flow logs
	listUsers        index                       // prefix list -> groups and route tables
	offeredTo        index                       // account -> peerings that other accounts have requested
	endpointPolicies map[string]*policy.Document // nil for a policy that cannot be parsed, which allows nothing

	changed    map[string]uint64 // VPC -> the last version that may have changed its desired state
	allChanged uint64            // the last version that may have changed every VPC
}

func newState() *state {
	st := &state{
		byTag: map[byte]rowSink{}, byKind: map[ids.Kind]anyTable{},
		nics: newInterfaceSet(), changed: map[string]uint64{}, referrers: index{}, withDHCP: index{},
		withTable: index{}, withACL: index{}, withVNI: index{}, routedTo: index{}, natsOn: index{},
		claims: index{}, released: map[string]bool{}, peeringVNIs: index{},
		associations: map[string]string{},
	}
	st.reservedIn, st.listUsers, st.offeredTo = index{}, index{}, index{}
	st.peerReferrers, st.endpointPolicies = index{}, map[string]*policy.Document{}
	in := &st.inVPC
	in.subnets, in.groups, in.tables, in.gateways, in.acls = index{}, index{}, index{}, index{}, index{}

	st.vpcs = newTable[VPC](st, ids.VPC, tagVPC, func(v *VPC) string { return v.Account }, st.linkVPC, st.unlinkVPC)
	st.subnets = newTable[Subnet](st, ids.Subnet, tagSubnet, func(s *Subnet) string { return s.Account }, st.linkSubnet,
		st.unlinkSubnet)
	st.groups = newTable[Group](st, ids.SecurityGroup, tagGroup, func(g *Group) string { return g.Account },
		st.linkGroup, st.unlinkGroup)
	st.interfaces = newTable[Interface](st, ids.NetworkInterface, tagInterface, func(i *Interface) string {
		return i.Account
	}, nil, nil)
	st.interfaces.external, st.byTag[tagInterface] = st.nics.lookup, st.nics
	st.tables = newTable[RouteTable](st, ids.RouteTable, tagTable, func(t *RouteTable) string {
		return t.Account
	}, st.linkTable, st.unlinkTable)
	st.gateways = newTable[Gateway](st, ids.InternetGateway, tagGateway, func(g *Gateway) string { return g.Account },
		func(g *Gateway, id string) { in.gateways.add(g.VPC, id) }, func(g *Gateway, id string) {
			in.gateways.del(g.VPC, id)
		})
	st.acls = newTable[ACL](st, ids.NetworkACL, tagACL, func(a *ACL) string { return a.Account },
		func(a *ACL, id string) { in.acls.add(a.VPC, id) }, func(a *ACL, id string) { in.acls.del(a.VPC, id) })
	st.dhcps = newTable[DHCPOptions](st, ids.DHCPOptions, tagDHCP, func(o *DHCPOptions) string {
		return o.Account
	}, nil, nil)
	st.elasticIPs = newTable[ElasticIP](st, ids.Allocation, tagElasticIP, func(e *ElasticIP) string {
		return e.Account
	},
		func(e *ElasticIP, id string) { enter(st.associations, e.Association, id) },
		func(e *ElasticIP, _ string) { delete(st.associations, e.Association) })
	st.nats = newTable[NATGateway](st, ids.NATGateway, tagNAT, func(g *NATGateway) string { return g.Account },
		func(g *NATGateway, _ string) { st.indexNAT(g, index.add) },
		func(g *NATGateway, _ string) { st.indexNAT(g, index.del) })
	st.frontendsOn, st.frontendNames = index{}, index{}
	st.frontends = newTable[Frontend](st, "", tagFrontend, nil,
		func(f *Frontend, _ string) { st.indexFrontend(f, index.add) },
		func(f *Frontend, _ string) { st.indexFrontend(f, index.del) })
	st.egressOnly = newTable[Gateway](st, ids.EgressOnlyGateway, tagEgressOnly, st.gateways.owner, nil, nil)
	in.peerings = index{}
	st.peerings = newTable[Peering](st, ids.Peering, tagPeering, func(p *Peering) string { return p.Account },
		func(p *Peering, _ string) { st.indexPeering(p, index.add) },
		func(p *Peering, _ string) { st.indexPeering(p, index.del) })
	st.endpoints = newTable[Endpoint](st, ids.VPCEndpoint, tagEndpoint, func(e *Endpoint) string { return e.Account },
		func(e *Endpoint, id string) { st.endpointPolicies[id], _ = parseEndpointPolicy(e.Policy) },
		func(_ *Endpoint, id string) { delete(st.endpointPolicies, id) })
	st.prefixLists = newTable[PrefixList](st, ids.PrefixList, tagPrefixList,
		func(l *PrefixList) string { return l.Account }, nil, nil)
	st.oldLists = newTable[PrefixList](st, "", tagListVersion, nil, nil, nil)
	st.reservations = newTable[Reservation](st, ids.CIDRReservation, tagReservation,
		func(r *Reservation) string { return r.Account },
		func(r *Reservation, id string) { st.reservedIn.add(r.Subnet, id) },
		func(r *Reservation, id string) { st.reservedIn.del(r.Subnet, id) })
	st.loggedBy = index{}
	st.flowLogs = newTable[FlowLog](st, ids.FlowLog, tagFlowLog, func(l *FlowLog) string { return l.Account },
		func(l *FlowLog, id string) { st.loggedBy.add(l.Resource, id) },
		func(l *FlowLog, id string) { st.loggedBy.del(l.Resource, id) })
	st.ipv6Blocks = newTable[holderRecord](st, "", tagIPv6Block, nil, nil, nil)
	st.defaults = newTable[defaultsRecord](st, "", tagDefaults, nil, nil, nil)
	st.private = &table[holderRecord]{tag: tagPrivate}
	st.public = newTable[holderRecord](st, "", tagPublic, nil, st.linkPublic, st.unlinkPublic)
	st.names = newTable[holderRecord](st, "", tagName, nil, nil, nil)
	st.rules = newTable[holderRecord](st, ids.SecurityGroupRule, tagRule, nil, nil, nil)
	return st
}

// rowSink keeps the rows of one kind.
type rowSink interface {
	put(id string, data []byte, rev kv.Index) error
	remove(id string)
}

// anyTable is a table of records of any type.
type anyTable interface {
	rowOf(v kv.View, id string) (row []byte, owner string, err error)
}

// put adds or replaces a row. It reports whether the network has changed.
func (st *state) put(key, value []byte, rev kv.Index) (bool, error) {
	tag, id, ok := splitRow(key)
	if !ok {
		return false, nil
	}
	if t := st.byTag[tag]; t != nil {
		return true, t.put(id, value, rev)
	}
	return false, nil // nothing reads counters and private addresses from memory
}

// remove removes a row. It reports whether the network has changed.
func (st *state) remove(key []byte) bool {
	tag, id, ok := splitRow(key)
	if !ok {
		return false
	}
	if t := st.byTag[tag]; t != nil {
		t.remove(id)
		return true
	}
	return false
}

func enter(m map[string]string, key, id string) {
	if key != "" {
		m[key] = id
	}
}

func (st *state) linkVPC(v *VPC, id string) {
	st.withDHCP.add(v.DHCPOptions, id)
	st.withVNI.add(vniDigits(id), id)
	enter(st.associations, v.MainAssociate, id)
}

func (st *state) unlinkVPC(v *VPC, id string) {
	st.withDHCP.del(v.DHCPOptions, id)
	st.withVNI.del(vniDigits(id), id)
	delete(st.associations, v.MainAssociate)
}

func (st *state) linkSubnet(s *Subnet, id string) {
	st.inVPC.subnets.add(s.VPC, id)
	st.withTable.add(s.RouteTable, id)
	st.withACL.add(s.ACL, id)
	enter(st.associations, s.RouteAssociate, id)
	enter(st.associations, s.ACLAssociation, id)
}

func (st *state) unlinkSubnet(s *Subnet, id string) {
	st.inVPC.subnets.del(s.VPC, id)
	st.withTable.del(s.RouteTable, id)
	st.withACL.del(s.ACL, id)
	delete(st.associations, s.RouteAssociate)
	delete(st.associations, s.ACLAssociation)
}

func (st *state) linkGroup(g *Group, id string) {
	st.inVPC.groups.add(g.VPC, id)
	for i := range g.Rules {
		r := &g.Rules[i]
		st.listUsers.add(r.PrefixList, id)
		// GroupVPC is set only if the referenced group is in another VPC.
		if r.GroupVPC != "" {
			st.peerReferrers.add(g.VPC+"/"+r.Group, id)
		} else if r.Group != id {
			st.referrers.add(r.Group, id)
		}
	}
}

func (st *state) unlinkGroup(g *Group, id string) {
	st.inVPC.groups.del(g.VPC, id)
	for i := range g.Rules {
		r := &g.Rules[i]
		st.listUsers.del(r.PrefixList, id)
		st.peerReferrers.del(g.VPC+"/"+r.Group, id)
		st.referrers.del(r.Group, id)
	}
}

func (st *state) linkTable(t *RouteTable, id string) {
	st.inVPC.tables.add(t.VPC, id)
	for _, r := range t.Routes {
		st.routedTo.add(r.Target(), id)
		st.listUsers.add(r.PrefixList, id)
	}
}

func (st *state) unlinkTable(t *RouteTable, id string) {
	st.inVPC.tables.del(t.VPC, id)
	for _, r := range t.Routes {
		st.routedTo.del(r.Target(), id)
		st.listUsers.del(r.PrefixList, id)
	}
}

func (st *state) indexNAT(g *NATGateway, edit func(x index, key, id string)) {
	edit(st.natsOn, g.Host, g.ID)
	edit(st.natsOn, g.ServedBy, g.ID)
}

func (st *state) indexPeering(p *Peering, edit func(x index, key, id string)) {
	edit(st.inVPC.peerings, p.VPC, p.ID)
	edit(st.inVPC.peerings, p.PeerVPC, p.ID)
	if p.PeerAccount != p.Account && !p.Misaddressed {
		edit(st.offeredTo, p.PeerAccount, p.ID)
	}
	for _, digits := range peeringDigits(p.ID) {
		edit(st.peeringVNIs, digits, p.ID)
	}
}

func vpcTable(st *state) *table[VPC]             { return st.vpcs }
func subnetTable(st *state) *table[Subnet]       { return st.subnets }
func groupTable(st *state) *table[Group]         { return st.groups }
func interfaceTable(st *state) *table[Interface] { return st.interfaces }
func frontendTable(st *state) *table[Frontend]   { return st.frontends }
