package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// RouteSpec is a route as it comes in a request: Destination or PrefixList, and one target.
type RouteSpec struct {
	Destination netip.Prefix
	PrefixList  string

	Gateway           string // an internet gateway or an egress-only one
	EgressOnlyGateway string
	NATGateway        string
	Interface         string
	Instance          string // shorthand for the instance's only interface
	Peering           string
}

func (spec *RouteSpec) destination() string {
	return cmp.Or(spec.PrefixList, spec.Destination.String())
}

// route validates a spec and returns the route.
func (tx *Tx) route(t *RouteTable, spec RouteSpec) (Route, error) {
	r := Route{Destination: spec.Destination, PrefixList: spec.PrefixList}
	vpc, err := tx.setTarget(&r, t, spec)
	if err != nil {
		return r, err
	}
	if vpc != t.VPC {
		return r, invalid("route table %s and network gateway %s belong to different networks", t.ID, r.Target())
	}
	ipv6 := r.Destination.Addr().Is6()
	if r.PrefixList != "" {
		l, err := tx.usableList(r.PrefixList)
		if err != nil {
			return r, err
		}
		ipv6 = l.IPv6
	}
	switch {
	case ipv6 && r.NATGateway != "" && r.Destination != constraint.NAT64Prefix():
		return r, invalid("A route to a NAT gateway needs an IPv4 destination, or 64:ff9b::/96.")
	case !ipv6 && r.EgressOnlyGateway != "":
		return r, invalid("A route to an egress-only internet gateway needs an IPv6 destination.")
	}
	return r, tx.checkDestinations(t.VPC, &r)
}

// setTarget sets the target of a route of t, and returns the VPC that the target belongs to.
func (tx *Tx) setTarget(r *Route, t *RouteTable, spec RouteSpec) (vpc string, _ error) {
	st := tx.state()
	switch {
	case spec.Gateway != "", spec.EgressOnlyGateway != "":
		id, gateways, field := cmp.Or(spec.Gateway, spec.EgressOnlyGateway), st.gateways, &r.Gateway
		// Either parameter can name an egress-only gateway.
		if spec.Gateway == "" || ids.Check(ids.EgressOnlyGateway, id) == nil {
			gateways, field = st.egressOnly, &r.EgressOnlyGateway
		}
		g := require(tx, gateways, id)
		if g == nil || g.Account != tx.account {
			return "", errs.New(errs.NotFound, "InvalidGatewayID.NotFound", "The gateway ID '%s' does not exist",
				errs.Clip(id))
		}
		*field = id
		return g.VPC, nil
	case spec.NATGateway != "":
		g := require(tx, st.nats, spec.NATGateway)
		if g == nil || g.Account != tx.account || !g.Ended.IsZero() {
			return "", errs.New(errs.NotFound, "InvalidNatGatewayID.NotFound", "The natGateway ID '%s' does not exist",
				errs.Clip(spec.NATGateway))
		}
		r.NATGateway = g.ID
		return g.VPC, nil
	case spec.Interface != "", spec.Instance != "":
		if err := checkID(ids.Instance, spec.Instance); err != nil && spec.Interface == "" {
			return "", err
		}
		nic, err := tx.targetInterface(AssociateSpec{Interface: spec.Interface, Instance: spec.Instance})
		if err != nil {
			return "", err
		}
		r.Interface = nic.ID
		return nic.VPC, nil
	case spec.Peering != "":
		p, err := tx.visiblePeering(spec.Peering)
		if err != nil {
			return "", err
		}
		if !p.Ended.IsZero() {
			return "", invalid("The VPC peering connection %s is in the state %s.", p.ID, p.State)
		}
		r.Peering = p.ID
		// A peering belongs to both of its VPCs.
		if p.PeerVPC == t.VPC {
			return p.PeerVPC, nil
		}
		return p.VPC, nil
	}
	return "", errs.New(errs.Invalid, MissingParameter, "The request must contain exactly one of gatewayId, "+
		"natGatewayId, networkInterfaceId, vpcPeeringConnectionId, egressOnlyInternetGatewayId, "+
		"transitGatewayId, localGatewayId, carrierGatewayId, vpcEndpointId, coreNetworkArn")
}

// covers reports whether all addresses of inner are in outer.
func covers(outer, inner netip.Prefix) bool {
	return outer.Overlaps(inner) && outer.Bits() <= inner.Bits()
}

// destinationsOf returns the ranges that the tenant has chosen for a route. A route to S3's prefix list has none.
func (tx *Tx) destinationsOf(r *Route) (all []netip.Prefix) {
	if r.PrefixList == "" {
		return []netip.Prefix{r.Destination}
	}
	if l := read(tx, tx.state().prefixLists, r.PrefixList); l != nil {
		for _, e := range l.Entries {
			all = append(all, e.CIDR)
		}
	}
	return all
}

// checkDestinations rejects the addresses of the VPC's services, and ranges inside the VPC unless the route sends a
// whole subnet through a middlebox. Unlike in AWS, a range that no subnet uses can also be routed to an interface,
// because Eucalyptus templates have such routes.
func (tx *Tx) checkDestinations(vpc string, r *Route) error {
	st := tx.state()
	v := read(tx, st.vpcs, vpc)
	blocks := slices.Concat(v.CIDRs, v.IPv6)
	for _, d := range tx.destinationsOf(r) {
		if covers(netip.MustParsePrefix("169.254.168.0/22"), d) || covers(ipv6Services(), d) {
			return invalid("The destination CIDR block %s is reserved for the services of the VPC.", d)
		}
		if !slices.ContainsFunc(blocks, func(b CIDRAssociation) bool { return covers(b.CIDR, d) }) {
			continue
		}
		if r.Interface == "" && r.NATGateway == "" {
			return invalid("The destination CIDR block %s is equal to or more specific than one of this VPC's CIDR "+
				"blocks. This route can target only an interface, an instance or a NAT gateway.", d)
		}
		subnets := pick(st.subnets, st.inVPC.subnets.ids(vpc))
		overlaps := func(sub *Subnet) bool { return sub.CIDR.Overlaps(d) || sub.ipv6Block().Overlaps(d) }
		if r.Interface != "" && !slices.ContainsFunc(subnets, overlaps) && !tx.isLocalRoute(vpc, d) {
			continue
		}
		at := slices.IndexFunc(subnets, func(sub *Subnet) bool { return sub.CIDR == d || sub.ipv6Block() == d })
		if at < 0 || tx.isLocalRoute(vpc, d) {
			return invalid("Route destination %s doesn't match any subnet CIDR blocks.", d)
		}
		// The read makes the commit fail if the subnet changes meanwhile.
		read(tx, st.subnets, subnets[at].ID)
	}
	return nil
}

// hasRouteInto reports whether a route of a VPC has a destination inside one of the blocks. The commit fails if a
// route table changes meanwhile.
func (tx *Tx) hasRouteInto(vpc string, blocks ...netip.Prefix) bool {
	st := tx.state()
	for id := range st.inVPC.tables.ids(vpc) {
		for _, r := range read(tx, st.tables, id).Routes {
			for _, d := range tx.destinationsOf(&r) {
				if slices.ContainsFunc(blocks, func(b netip.Prefix) bool { return covers(b, d) }) {
					return true
				}
			}
		}
	}
	return false
}

// checkRoutesAvoid rejects a new block of a VPC that contains the destination of a route.
func (tx *Tx) checkRoutesAvoid(vpc string, block netip.Prefix) error {
	if tx.hasRouteInto(vpc, block) {
		return fail("CidrConflict", "The CIDR '%s' contains the destination of a route of the vpc '%s'.", block, vpc)
	}
	return nil
}

func (tx *Tx) isLocalRoute(vpc string, d netip.Prefix) bool {
	v := require(tx, tx.state().vpcs, vpc)
	return slices.ContainsFunc(slices.Concat(v.CIDRs, v.IPv6), func(c CIDRAssociation) bool { return c.CIDR == d })
}

// putRoutes replaces the routes of a table, which the transaction must have read.
func (tx *Tx) putRoutes(t *RouteTable, routes []Route) error {
	if tx.routeLoad(routes).exceeds(tx.s.limit.RoutesPerTable, tx.routeLoad(t.Routes)) {
		return exceeded(LimitRoutes, "The maximum number of routes has been reached.").On(t.ID)
	}
	for i := range routes {
		tx.referToList(t.ID, routes[i].PrefixList)
	}
	c := *t
	c.Routes = routes
	update(tx, tx.state().tables, t.ID, &c)
	return nil
}

// editRoutes changes the routes of a table. It calls edit with the index of the route that has the destination of
// spec, or with a negative index if there is none.
func (s *Service) editRoutes(
	ctx context.Context, op, account, id string, spec RouteSpec, edit func(tx *Tx, t *RouteTable, at int) error,
) error {
	return s.change(ctx, op, account, func(tx *Tx) error {
		t, err := tx.ownTable(id)
		if err != nil {
			return err
		}
		at := slices.IndexFunc(t.Routes, func(r Route) bool {
			return r.Destination == spec.Destination && r.PrefixList == spec.PrefixList
		})
		if at >= 0 && t.Routes[at].Endpoint != "" {
			return invalid("The route to %s belongs to the VPC endpoint %s. Use ModifyVpcEndpoint.", spec.PrefixList,
				t.Routes[at].Endpoint)
		}
		return edit(tx, t, at)
	})
}

// CreateRoute adds a route to a table.
func (s *Service) CreateRoute(ctx context.Context, account, id string, spec RouteSpec) error {
	return s.editRoutes(ctx, "network.CreateRoute", account, id, spec, func(tx *Tx, t *RouteTable, at int) error {
		r, err := tx.route(t, spec)
		if err != nil {
			return err
		}
		if at >= 0 {
			return errs.New(errs.Exists, RouteExists, "The route identified by %s already exists.",
				spec.destination()).On(id)
		}
		return tx.putRoutes(t, append(slices.Clone(t.Routes), r))
	})
}

// ReplaceRoute changes the target of a route.
func (s *Service) ReplaceRoute(ctx context.Context, account, id string, spec RouteSpec) error {
	return s.editRoutes(ctx, "network.ReplaceRoute", account, id, spec, func(tx *Tx, t *RouteTable, at int) error {
		if tx.isLocalRoute(t.VPC, spec.Destination) {
			return unsupported("Replacing the target of the local route %s is not supported.", spec.Destination)
		}
		r, err := tx.route(t, spec)
		if err != nil {
			return err
		}
		if at < 0 {
			return invalid("There is no route defined for '%s' in the route table. Use CreateRoute instead.",
				spec.destination())
		}
		return tx.putRoutes(t, slices.Replace(slices.Clone(t.Routes), at, at+1, r))
	})
}

// DeleteRoute deletes the route that has the destination of spec.
func (s *Service) DeleteRoute(ctx context.Context, account, id string, spec RouteSpec) error {
	return s.editRoutes(ctx, "network.DeleteRoute", account, id, spec, func(tx *Tx, t *RouteTable, at int) error {
		switch {
		case at >= 0:
			return tx.putRoutes(t, slices.Delete(slices.Clone(t.Routes), at, at+1))
		case tx.isLocalRoute(t.VPC, spec.Destination):
			return invalid("cannot remove local route %s in route table %s", spec.Destination, id)
		}
		return errs.New(errs.NotFound, RouteNotFound, "no route with destination-cidr-block %s in route table %s",
			errs.Clip(spec.destination()), id).On(id)
	})
}
