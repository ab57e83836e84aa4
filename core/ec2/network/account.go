package network

import (
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// Account is a read handle for an account's network resources. It pins them in memory until Release, so that no read
// can fail. Each read includes all commits that the Service has applied. Lists are sorted by id, and records must not
// be changed.
type Account struct {
	s      *Service
	id     string
	state  *state         // the state in which the account was pinned
	pinned *cachedAccount // nil if the Service keeps all accounts
}

// Account loads an account, unless it is in memory. Unless there is an error, the caller must call Release.
func (s *Service) Account(id string) (*Account, error) {
	defer s.mu.RUnlock()
	if err := s.rlockLoaded(only(id)); err != nil {
		return nil, err
	}
	a := &Account{s: s, id: id, state: s.mu.state}
	if c := a.state.cache; c != nil && id != "" {
		a.pinned = c.Get(id)
		a.pinned.Pin()
	}
	return a, nil
}

// Release allows the account to be evicted from the cache. Call it once.
func (a *Account) Release() {
	if a.pinned != nil {
		a.pinned.Unpin()
	}
}

// rlock takes the read lock and returns a state in which the account is loaded. The Service replaces its state if it
// falls behind the commit stream. If the account cannot be loaded into the new state, rlock falls back to the pinned
// one.
func (a *Account) rlock() *state {
	if err := a.s.rlockLoaded(only(a.id)); err != nil {
		return a.state
	}
	return a.s.mu.state
}

func (a *Account) runlock() { a.s.mu.RUnlock() }

func getOwn[T any](a *Account, id string, in func(*state) *table[T]) *T {
	t := in(a.rlock())
	defer a.runlock()
	if v := t.get(id); v != nil && t.owner(v) == a.id {
		return v
	}
	return nil
}

// VPC returns a VPC of the account, or nil.
func (a *Account) VPC(id string) *VPC { return getOwn(a, id, vpcTable) }

// Subnet returns a subnet of the account, or nil.
func (a *Account) Subnet(id string) *Subnet { return getOwn(a, id, subnetTable) }

// Group returns a security group of the account, or nil.
func (a *Account) Group(id string) *Group { return getOwn(a, id, groupTable) }

// Interface returns an interface of the account, or nil.
func (a *Account) Interface(id string) *Interface { return getOwn(a, id, interfaceTable) }

// Endpoint returns a gateway endpoint of the account, or nil.
func (a *Account) Endpoint(id string) *Endpoint { return getOwn(a, id, endpointTable) }

// Frontend returns the frontend of a load balancer of the account, or nil.
func (a *Account) Frontend(id string) *Frontend {
	st := a.rlock()
	defer a.runlock()
	if f := st.frontends.get(id); f != nil && f.Account == a.id {
		return f
	}
	return nil
}

// Peering returns a peering of which the account is the requester or the accepter, or nil.
func (a *Account) Peering(id string) *Peering {
	st := a.rlock()
	defer a.runlock()
	if p := st.peerings.get(id); p.visibleTo(a.id) {
		return p
	}
	return nil
}

// VPCs returns the VPCs.
func (a *Account) VPCs() []*VPC {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(st.vpcs, a.id)
}

// Subnets returns the subnets.
func (a *Account) Subnets() []*Subnet {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(st.subnets, a.id)
}

// Groups returns the security groups.
func (a *Account) Groups() []*Group {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(st.groups, a.id)
}

// ACLs returns the network ACLs.
func (a *Account) ACLs() []*ACL {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(st.acls, a.id)
}

// RouteTables returns the route tables.
func (a *Account) RouteTables() []*RouteTable {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(st.tables, a.id)
}

// DHCPOptionSets returns the DHCP option sets.
func (a *Account) DHCPOptionSets() []*DHCPOptions {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(st.dhcps, a.id)
}

// ElasticIPs returns the Elastic IPs.
func (a *Account) ElasticIPs() []*ElasticIP {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(st.elasticIPs, a.id)
}

// Gateways returns the internet gateways.
func (a *Account) Gateways() []*Gateway {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(st.gateways, a.id)
}

// EgressOnlyGateways returns the egress-only internet gateways.
func (a *Account) EgressOnlyGateways() []*Gateway {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(egressOnlyTable(st), a.id)
}

// NATGateways returns the NAT gateways, including those that failed or were deleted within the last hour.
func (a *Account) NATGateways() []*NATGateway {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(st.nats, a.id)
}

// Endpoints returns the VPC endpoints.
func (a *Account) Endpoints() []*Endpoint {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(endpointTable(st), a.id)
}

// FlowLogs returns the flow logs.
func (a *Account) FlowLogs() []*FlowLog {
	st := a.rlock()
	defer a.runlock()
	return recordsOf(st.flowLogs, a.id)
}

// Peerings returns the peerings that the account has requested, and then those that were offered to it.
func (a *Account) Peerings() []*Peering {
	st := a.rlock()
	defer a.runlock()
	return append(recordsOf(st.peerings, a.id), pick(st.peerings, st.offeredTo.ids(a.id))...)
}

// PrefixLists returns the account's prefix lists, and then the managed S3 prefix list.
func (a *Account) PrefixLists() []*PrefixList {
	st := a.rlock()
	defer a.runlock()
	return append(recordsOf(st.prefixLists, a.id), a.s.s3PrefixList())
}

// InterfacesAfter returns at most n interfaces whose ids are greater than after, or all of them if n is 0.
func (a *Account) InterfacesAfter(after string, n int) []*Interface {
	st := a.rlock()
	defer a.runlock()
	return st.nics.after(a.id, after, n)
}

// GroupsAfter returns at most n security groups whose ids are greater than after, or all of them if n is 0.
func (a *Account) GroupsAfter(after string, n int) []*Group {
	st := a.rlock()
	defer a.runlock()
	return recordsAfter(st.groups, a.id, after, n)
}

// DefaultVPC returns the default VPC, or nil if there is none.
func (a *Account) DefaultVPC() *VPC {
	st := a.rlock()
	defer a.runlock()
	return st.vpcs.get(orZero(st.defaults, a.id).VPC)
}

// AttachedTo returns the interfaces of an instance, sorted by device index.
func (a *Account) AttachedTo(instance string) []*Interface {
	st := a.rlock()
	defer a.runlock()
	return slices.DeleteFunc(st.interfacesOf(instance), func(n *Interface) bool { return n.Account != a.id })
}

// InterfaceIDs returns the unsorted ids of the interfaces in a security group, subnet or VPC. x selects the resource
// type, and of is its id.
func (a *Account) InterfaceIDs(x InterfaceIndex, of string) (all []string) {
	st := a.rlock()
	defer a.runlock()
	by := [...]memberLists{InGroup: st.nics.inGroup, InSubnet: st.nics.inSubnet, InVPC: st.nics.inVPC}[x]
	// All interfaces in the list have the same owner, so one mismatch means that the resource is another account's.
	for _, k := range by.of(of).slots {
		if st.nics.shared(k).Account != a.id {
			return nil
		}
		all = append(all, st.nics.compact(k).interfaceID())
	}
	return all
}

// GroupIDs returns the ids of the security groups of a VPC, in no order.
func (a *Account) GroupIDs(vpc string) []string {
	st := a.rlock()
	defer a.runlock()
	if orZero(st.vpcs, vpc).Account != a.id {
		return nil
	}
	return slices.Collect(st.inVPC.groups.ids(vpc))
}

// AttachedInstances returns the ids of the instances that the given interfaces are attached to. It may return an id
// several times.
func (a *Account) AttachedInstances(interfaces ...string) []string {
	all := make([]string, 0, len(interfaces))
	for _, id := range interfaces {
		if nic := a.Interface(id); nic != nil && nic.Attachment != nil {
			all = append(all, nic.Attachment.Instance)
		}
	}
	return all
}

// PrefixListUsers returns the ids of the groups and route tables that refer to a prefix list.
func (a *Account) PrefixListUsers(id string) (users []string) {
	st := a.rlock()
	defer a.runlock()
	users = slices.Concat(st.groups.byAccount[a.id], st.tables.byAccount[a.id])
	return slices.DeleteFunc(users, func(user string) bool { return !st.listUsers.has(id, user) })
}

// The arguments of the methods below must be records or ids returned by other methods of this Account.

// ACLAssociations returns the subnets that an ACL is associated with.
func (a *Account) ACLAssociations(acl string) []*Subnet {
	st := a.rlock()
	defer a.runlock()
	return pick(st.subnets, st.withACL.ids(acl))
}

// TableAssociations returns the subnets that are explicitly associated with a route table.
func (a *Account) TableAssociations(table string) []*Subnet {
	st := a.rlock()
	defer a.runlock()
	return pick(st.subnets, st.withTable.ids(table))
}

// TargetExists reports whether the target of a route exists. If not, the route is a black hole.
func (a *Account) TargetExists(vpc string, r *Route) bool {
	st := a.rlock()
	defer a.runlock()
	return st.resolveRoute(vpc, r).Kind != TargetBlackhole
}

// FreeAddresses returns the number of free addresses in a subnet.
func (a *Account) FreeAddresses(sub *Subnet) int {
	st := a.rlock()
	defer a.runlock()
	return usable(sub.CIDR) - len(st.nics.inSubnet.of(sub.ID).addresses)
}

// Reservations returns the CIDR reservations of a subnet.
func (a *Account) Reservations(subnet string) []*Reservation {
	st := a.rlock()
	defer a.runlock()
	return st.reservationsOf(subnet)
}

// PeeringBetween returns the active peering of the account's VPC with another VPC, or nil.
func (a *Account) PeeringBetween(vpc, other string) *Peering {
	st := a.rlock()
	defer a.runlock()
	return st.peeringBetween(vpc, other)
}

// EndpointPolicy returns the parsed policy of an endpoint. The result is nil, which allows nothing, if the endpoint is
// absent or its policy unreadable.
func (a *Account) EndpointPolicy(endpoint string) *policy.Document {
	st := a.rlock()
	defer a.runlock()
	return st.endpointPolicies[endpoint]
}

// EndpointRouteTables returns the sorted ids of the route tables that have a route to an endpoint.
func (a *Account) EndpointRouteTables(endpoint string) []string {
	st := a.rlock()
	defer a.runlock()
	return slices.Sorted(st.routedTo.ids(endpoint))
}

// Locate returns the zone of a private IPv4 address of a VPC, and the interface that has the address, if any. The zone
// is empty if the address is in no subnet, or is reserved there.
func (a *Account) Locate(vpc string, addr netip.Addr) (zone string, _ *Interface) {
	st := a.rlock()
	defer a.runlock()
	return st.locate(vpc, addr)
}

// DNSName returns the DNS name of a load balancer, or "" if there is no such load balancer. Without
// Config.PublicDomain, no name would resolve outside the VPCs, so the name of a public load balancer is its first
// public address.
func (a *Account) DNSName(balancer string) string {
	st := a.rlock()
	defer a.runlock()
	return st.dnsName(&a.s.conf, balancer)
}
