package ec2api

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// encodeTable converts a route table to its API representation. The local routes come first.
func (c *Call) encodeTable(t *network.RouteTable, tagged tags.Set) model.RouteTable {
	out := model.RouteTable{
		Associations: []model.RouteTableAssociation{}, PropagatingVgws: []model.PropagatingVgw{},
		Routes: []model.Route{}, RouteTableId: new(t.ID), Tags: encodeTagsNonNil(tagged), VpcId: new(t.VPC),
		OwnerId: new(t.Account),
	}
	if v := c.nets.VPC(t.VPC); v != nil {
		for _, a := range slices.Concat(v.CIDRs, v.IPv6) {
			local := routeTo(a.CIDR)
			local.GatewayId, local.Origin = new("local"), new("CreateRouteTable")
			out.Routes = append(out.Routes, local)
		}
		if v.MainTable == t.ID {
			out.Associations = append(out.Associations, encodeAssociation(v.MainAssociate, t.ID, "", true))
		}
	}
	for i := range t.Routes {
		out.Routes = append(out.Routes, c.encodeRoute(t.VPC, &t.Routes[i]))
	}
	for _, n := range c.nets.TableAssociations(t.ID) {
		out.Associations = append(out.Associations, encodeAssociation(n.RouteAssociate, t.ID, n.ID, false))
	}
	return out
}

// routeTo returns an active route without a target. An invalid destination is omitted.
func routeTo(d netip.Prefix) model.Route {
	out := model.Route{Origin: new("CreateRoute"), State: new("active")}
	if d.Addr().Is4() {
		out.DestinationCidrBlock = new(d.String())
	} else if d.IsValid() {
		out.DestinationIpv6CidrBlock = new(d.String())
	}
	return out
}

func (c *Call) encodeRoute(vpc string, r *network.Route) model.Route {
	out := routeTo(r.Destination)
	out.DestinationPrefixListId, out.GatewayId = optional(r.PrefixList), optional(cmp.Or(r.Gateway, r.Endpoint))
	out.NatGatewayId, out.NetworkInterfaceId = optional(r.NATGateway), optional(r.Interface)
	out.EgressOnlyInternetGatewayId, out.VpcPeeringConnectionId = optional(r.EgressOnlyGateway), optional(r.Peering)
	if n := c.nets.Interface(r.Interface); n != nil && n.Attachment != nil {
		out.InstanceId, out.InstanceOwnerId = &n.Attachment.Instance, &n.Attachment.InstanceAccount
	}
	if !c.nets.TargetExists(vpc, r) {
		out.State = new("blackhole")
	}
	return out
}

// markStoppedTargets shows the routes to stopped instances as black holes.
func (s *Server) markStoppedTargets(ctx context.Context, c *Call, tables []model.RouteTable) error {
	states := map[string][]*string{} // keyed by instance
	for _, t := range tables {
		for _, r := range t.Routes {
			if r.InstanceId != nil {
				states[*r.InstanceId] = append(states[*r.InstanceId], r.State)
			}
		}
	}
	for id, ofRoutes := range states {
		i, err := s.cfg.Compute.Instance(ctx, c.Account(), id)
		if err := ignoreNotFound(err); err != nil {
			return err
		}
		// An error here means that the instance no longer exists.
		if err != nil || i.State == records.Stopped {
			for _, state := range ofRoutes {
				// This writes through to the route in tables.
				*state = "blackhole"
			}
		}
	}
	return nil
}

func encodeAssociation(id, table, subnet string, main bool) model.RouteTableAssociation {
	return model.RouteTableAssociation{
		Main: new(main), RouteTableAssociationId: new(id), RouteTableId: new(table), SubnetId: optional(subnet),
		AssociationState: associated(),
	}
}

func associated() *model.RouteTableAssociationState {
	return &model.RouteTableAssociationState{State: new("associated")}
}

var tableFilters = filter.Set[model.RouteTable]{
	Fields: filter.Fields[model.RouteTable](filterNames("DescribeRouteTables"), nil),
	Tags:   func(x *model.RouteTable) map[string]string { return tagMap(x.Tags) },
}

// requestedRoute returns the route of CreateRoute, ReplaceRoute or DeleteRoute, whose parameters have the same names.
func requestedRoute(c *Call) (spec network.RouteSpec, err error) {
	// given counts the non-empty parameters that param has read: first targets, then destinations.
	given := 0
	param := func(name string) string {
		value := c.first(name)
		if value != "" {
			given++
		}
		return value
	}
	spec = network.RouteSpec{
		Gateway: param("GatewayId"), EgressOnlyGateway: param("EgressOnlyInternetGatewayId"),
		NATGateway: param("NatGatewayId"), Interface: param("NetworkInterfaceId"), Instance: param("InstanceId"),
		Peering: param("VpcPeeringConnectionId"),
	}
	switch endpoint := param("VpcEndpointId"); {
	case given > 1:
		return spec, queryerr.Combination("The request must contain exactly one target of the route.")
	case endpoint != "":
		return spec, queryerr.Unsupported("The parameter VpcEndpointId is for Gateway Load Balancer endpoints, " +
			"which are not supported. Add the route table to a gateway endpoint with ModifyVpcEndpoint.")
	}
	const one = "The request must contain exactly one of destinationCidrBlock, destinationIpv6CidrBlock or " +
		"destinationPrefixListId"
	given = 0
	spec.PrefixList = param("DestinationPrefixListId")
	switch v4, v6 := param("DestinationCidrBlock"), param("DestinationIpv6CidrBlock"); {
	case given == 0:
		err = queryerr.New(queryerr.MissingParameter, one)
	case given > 1:
		err = queryerr.Combination(one)
	case v4 != "":
		spec.Destination, err = network.ParseCIDR("destinationCidrBlock", v4)
	case v6 != "":
		spec.Destination, err = network.ParseIPv6CIDR("destinationIpv6CidrBlock", v6)
	}
	return spec, err
}

// createRouteTable creates a route table.
func (s *Server) createRouteTable(
	ctx context.Context, c *Call, in *model.CreateRouteTableRequest,
) (*model.CreateRouteTableResult, error) {
	tagged, err := newTags(ctx, in.TagSpecifications, "route-table")
	if err != nil {
		return nil, err
	}
	t, err := s.network.CreateRouteTable(ctx, c.Account(), opt.Value(in.VpcId), tagged, c.Token())
	if err != nil {
		return nil, err
	}
	return &model.CreateRouteTableResult{RouteTable: new(c.encodeTable(t, tagged)), ClientToken: in.ClientToken}, nil
}

// deleteRouteTable deletes a route table that no subnet uses.
func (s *Server) deleteRouteTable(
	ctx context.Context, c *Call, in *model.DeleteRouteTableRequest,
) (*model.Done, error) {
	return done(s.network.DeleteRouteTable(ctx, c.Account(), opt.Value(in.RouteTableId)))
}

// describeRouteTables lists route tables.
func (s *Server) describeRouteTables(
	ctx context.Context, c *Call, in *model.DescribeRouteTablesRequest,
) (*model.DescribeRouteTablesResult, error) {
	tagged, err := s.prepareDescribe(ctx, c, ids.RouteTable)
	if err != nil {
		return nil, err
	}
	all := []model.RouteTable{}
	for _, t := range c.nets.RouteTables() {
		all = append(all, c.encodeTable(t, tagged[t.ID]))
	}
	if err := s.markStoppedTargets(ctx, c, all); err != nil {
		return nil, err
	}
	page, next, err := listing[model.RouteTable]{
		items: all, id: func(t *model.RouteTable) string { return opt.Value(t.RouteTableId) }, kind: ids.RouteTable,
		asked: in.RouteTableIds, filters: tableFilters,
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeRouteTablesResult{RouteTables: page, NextToken: next}, nil
}

// associateRouteTable associates a subnet with a route table.
func (s *Server) associateRouteTable(
	ctx context.Context, c *Call, in *model.AssociateRouteTableRequest,
) (*model.AssociateRouteTableResult, error) {
	switch {
	case in.GatewayId != nil:
		return nil, queryerr.Unsupported("The parameter GatewayId is not supported: gateways have no route tables.")
	case in.SubnetId == nil:
		return nil, queryerr.New(queryerr.MissingParameter,
			"The request must contain exactly one of subnetId or gatewayId")
	}
	id, err := s.network.AssociateRouteTable(ctx, c.Account(), opt.Value(in.RouteTableId), *in.SubnetId)
	if err != nil {
		return nil, err
	}
	return &model.AssociateRouteTableResult{AssociationId: new(id), AssociationState: associated()}, nil
}

// disassociateRouteTable removes the association of a subnet, which then uses the main route table.
func (s *Server) disassociateRouteTable(
	ctx context.Context, c *Call, in *model.DisassociateRouteTableRequest,
) (*model.Done, error) {
	return done(s.network.DisassociateRouteTable(ctx, c.Account(), opt.Value(in.AssociationId)))
}

// replaceRouteTableAssociation associates a subnet with another route table, or replaces the main route table of a VPC.
func (s *Server) replaceRouteTableAssociation(
	ctx context.Context, c *Call, in *model.ReplaceRouteTableAssociationRequest,
) (*model.ReplaceRouteTableAssociationResult, error) {
	id, err := s.network.ReplaceTableAssociation(ctx, c.Account(), opt.Value(in.AssociationId),
		opt.Value(in.RouteTableId))
	if err != nil {
		return nil, err
	}
	return &model.ReplaceRouteTableAssociationResult{NewAssociationId: new(id), AssociationState: associated()}, nil
}

// createRoute adds a route to a route table.
func (s *Server) createRoute(
	ctx context.Context, c *Call, in *model.CreateRouteRequest,
) (*model.CreateRouteResult, error) {
	spec, err := requestedRoute(c)
	if err != nil {
		return nil, err
	}
	if err := s.network.CreateRoute(ctx, c.Account(), opt.Value(in.RouteTableId), spec); err != nil {
		return nil, err
	}
	return &model.CreateRouteResult{Return: new(true)}, nil
}

// replaceRoute replaces the target of a route.
func (s *Server) replaceRoute(ctx context.Context, c *Call, in *model.ReplaceRouteRequest) (*model.Done, error) {
	spec, err := requestedRoute(c)
	if err != nil {
		return nil, err
	}
	return done(s.network.ReplaceRoute(ctx, c.Account(), opt.Value(in.RouteTableId), spec))
}

// deleteRoute deletes a route.
func (s *Server) deleteRoute(ctx context.Context, c *Call, in *model.DeleteRouteRequest) (*model.Done, error) {
	spec, err := requestedRoute(c)
	if err != nil {
		return nil, err
	}
	return done(s.network.DeleteRoute(ctx, c.Account(), opt.Value(in.RouteTableId), spec))
}
