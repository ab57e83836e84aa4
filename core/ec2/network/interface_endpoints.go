package network

import (
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
)

// With private DNS, all services share one address in a VPC, so the interface endpoint is known only once a request
// arrives. Hosts therefore let all guests connect to that address and to the endpoints' own addresses. The node that
// serves the request enforces the endpoint's security groups and network ACLs.

// EndpointDomain is the domain after the ID in an interface endpoint's DNS name.
const EndpointDomain = ".vpce.internal"

// EndpointRequester is the requester of the interfaces of endpoints.
const EndpointRequester = "amazon-vpce"

// endpointPort is the port that rules must open for an interface endpoint, as in AWS, whichever port guests connect to.
const endpointPort = 443

// EndpointServices returns the signing names of the services that can have interface endpoints.
func EndpointServices() []string {
	return []string{
		// Not implemented, but infrastructure modules create them together with the ssm endpoint.
		"ec2messages", "ssmmessages",

		"acm", "autoscaling", "cloudformation", "cloudtrail", "dlm", "ebs", "ec2", "elasticloadbalancing", "iam", "kms",
		"logs", "monitoring", "organizations", "rbin", "route53", "s3", "secretsmanager", "sns", "sqs", "ssm", "sts",
		"tagging", "ce",
	}
}

// checkOnlyEndpoint rejects an interface endpoint with private DNS whose VPC has another for the same service.
func (tx *Tx) checkOnlyEndpoint(e *Endpoint) error {
	if e.NoPrivateDNS {
		return nil
	}
	st := tx.state()
	update(tx, st.vpcs, e.VPC, new(*read(tx, st.vpcs, e.VPC))) // so that two such commits conflict
	for _, other := range recordsOf(st.endpoints, e.Account) {
		if other.VPC == e.VPC && other.Service == e.Service && other.ID != e.ID && !other.NoPrivateDNS {
			return errs.New(errs.Invalid, "InvalidParameter",
				"private-dns-enabled cannot be set because %s already has the DNS domain in the VPC.", other.ID)
		}
	}
	return nil
}

func (tx *Tx) changeInterfaceEndpoint(e Endpoint, c EndpointChange) error {
	if len(c.AddTables)+len(c.RemoveTables) > 0 {
		return errs.New(errs.Invalid, "InvalidParameter", "Only a gateway endpoint has route tables.")
	}
	e.NoPrivateDNS = !opt.Or(c.PrivateDNS, !e.NoPrivateDNS)
	if err := tx.checkOnlyEndpoint(&e); err != nil {
		return err
	}
	kept := slices.DeleteFunc(slices.Clone(e.Groups), func(g string) bool { return slices.Contains(c.RemoveGroups, g) })
	// groupsFor needs only the VPC. The placeholder subnet's ID appears in error messages.
	groups, err := tx.groupsFor(&Subnet{ID: "of " + e.ID, VPC: e.VPC}, append(kept, c.AddGroups...), nil)
	if err != nil {
		return err
	}
	for _, g := range e.Groups {
		tx.use(g, -1)
	}
	for _, g := range groups {
		tx.use(g, 1)
	}
	nics, err := tx.changeEndpointSubnets(&e, c)
	if err != nil {
		return err
	}
	e.Groups, e.Interfaces = groups, nil
	for _, nic := range nics {
		if err := tx.setGroups(nic, groups); err != nil {
			return err
		}
		e.Interfaces = append(e.Interfaces, nic.ID)
		update(tx, tx.state().interfaces, nic.ID, nic)
	}
	update(tx, tx.state().endpoints, e.ID, &e)
	return nil
}

// changeEndpointSubnets returns copies of the interfaces that an endpoint has after a change. A new address replaces
// the interface.
func (tx *Tx) changeEndpointSubnets(e *Endpoint, c EndpointChange) (nics []*Interface, _ error) {
	st, add := tx.state(), slices.Clone(c.AddSubnets)
	for _, id := range e.Interfaces {
		switch nic := read(tx, st.interfaces, id); {
		case slices.Contains(c.RemoveSubnets, nic.Subnet):
			tx.deleteInterface(nic)
		case c.Addresses[nic.Subnet].IsValid() && c.Addresses[nic.Subnet] != nic.Addresses[0].Private:
			tx.deleteInterface(nic)
			add = append(add, nic.Subnet)
		default:
			nics = append(nics, nic.edit())
		}
	}
	for _, id := range add {
		sub, err := getOwned(tx, st.subnets, id, require)
		switch {
		case err != nil:
			return nil, err
		case sub.VPC != e.VPC:
			return nil, invalid("subnet %s and network %s belong to different networks", id, e.VPC)
		case slices.ContainsFunc(nics, func(n *Interface) bool { return n.Zone == sub.Zone }):
			return nil, fail("DuplicateSubnetsInSameZone", "The endpoint has another subnet in the zone of %s.", id)
		}
		nic, err := tx.createInterfaceRows(sub, nil, InterfaceSpec{
			Private: c.Addresses[id], Description: "VPC Endpoint Interface " + e.ID, Requester: EndpointRequester,
		})
		if err != nil {
			return nil, err
		}
		nic.RequesterManaged, nics = true, append(nics, nic)
	}
	for id := range c.Addresses {
		if !slices.ContainsFunc(nics, func(n *Interface) bool { return n.Subnet == id }) {
			return nil, invalid("The subnet %s of a SubnetConfiguration is not one of the endpoint's subnets.",
				errs.Clip(id))
		}
	}
	return nics, nil
}

// oldestInterfaceEndpoint returns the id of the oldest endpoint with an interface in a VPC, or "".
func (st *state) oldestInterfaceEndpoint(vpc *VPC) string {
	oldest := new(Endpoint)
	for _, e := range recordsOf(st.endpoints, vpc.Account) {
		if e.VPC == vpc.ID && len(e.Interfaces) > 0 && (oldest.ID == "" || e.Created.Before(oldest.Created)) {
			oldest = e
		}
	}
	return oldest.ID
}

// endpointAddresses returns the ids of a VPC's interface endpoints by their addresses.
func (st *state) endpointAddresses(vpc *VPC) map[netip.Addr]string {
	all := map[netip.Addr]string{}
	for _, e := range recordsOf(st.endpoints, vpc.Account) {
		for _, id := range e.Interfaces {
			if nic := orZero(st.interfaces, id); nic.VPC == vpc.ID {
				all[nic.Addresses[0].Private] = e.ID
			}
		}
	}
	return all
}

// InterfaceEndpoint returns the id of the endpoint that handles a guest's requests to a service, or "". admitted
// reports whether the security groups and the ACL of one of the endpoint's interfaces let the guest's connection pass.
// direct is the endpoint to whose own address the guest has connected, or "".
func (a *Account) InterfaceEndpoint(
	guest *Interface, from netip.AddrPort, service, direct string,
) (id string, admitted bool) {
	st := a.rlock()
	defer a.runlock()
	for _, e := range recordsOf(st.endpoints, a.id) {
		chosen := e.ID == direct || direct == "" && !e.NoPrivateDNS
		if !chosen || e.VPC != guest.VPC || e.Service != service || len(e.Interfaces) == 0 {
			continue
		}
		return e.ID, st.groupsAdmit(e, guest, from.Addr()) && slices.ContainsFunc(e.Interfaces, func(id string) bool {
			subnet := orZero(st.interfaces, id).Subnet
			acl := orZero(st.acls, orZero(st.subnets, subnet).ACL).Entries
			// ACLs do not apply within a subnet. They are stateless, so both the request and the reply must be allowed.
			return subnet == guest.Subnet ||
				allowsTCP(acl, false, from.Addr(), endpointPort) && allowsTCP(acl, true, from.Addr(), int(from.Port()))
		})
	}
	return "", false
}

func (st *state) groupsAdmit(e *Endpoint, guest *Interface, from netip.Addr) bool {
	for _, g := range pick(st.groups, slices.Values(e.Groups)) {
		for _, r := range st.desiredRules(g) {
			if !r.Egress && coversTCP(r.Protocol, r.From, r.To, endpointPort) &&
				(r.CIDR.Contains(from) || slices.Contains(guest.Groups, r.Group)) {
				return true
			}
		}
	}
	return false
}

func allowsTCP(acl []ACLEntry, egress bool, peer netip.Addr, port int) bool {
	for _, e := range acl {
		if e.Egress == egress && e.CIDR.Contains(peer) && coversTCP(e.Protocol, e.From, e.To, port) {
			return e.Allow
		}
	}
	return false
}

func coversTCP(protocol, from, to, port int) bool {
	return protocol == Any || protocol == TCP && from <= port && port <= to
}
