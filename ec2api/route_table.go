package ec2api

import (
	"context"
	"net/netip"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/network"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// encodeTable returns the form of a route table in responses. The local routes come first.
func (s *Server) encodeTable(t *network.RouteTable, tagged tags.Set) model.RouteTable {
	out := model.RouteTable{
		Associations: []model.RouteTableAssociation{}, PropagatingVgws: []model.PropagatingVgw{},
		Routes: []model.Route{}, RouteTableId: new(t.ID), Tags: allTags(tagged), VpcId: new(t.VPC),
		OwnerId: new(t.Account),
	}
	if v := s.network.VPC(t.VPC); v != nil {
		for _, a := range v.CIDRs {
			out.Routes = append(out.Routes, model.Route{
				DestinationCidrBlock: new(a.CIDR.String()), GatewayId: new("local"), Origin: new("CreateRouteTable"),
				State: new("active"),
			})
		}
		if v.MainTable == t.ID {
			out.Associations = append(out.Associations, encodeAssociation(v.MainAssociate, t.ID, "", true))
		}
	}
	for i := range t.Routes {
		r := &t.Routes[i]
		state := "blackhole"
		if s.network.TargetExists(t.VPC, r) {
			state = "active"
		}
		out.Routes = append(out.Routes, model.Route{
			DestinationCidrBlock: new(r.Destination.String()), GatewayId: optional(r.Gateway),
			NatGatewayId: optional(r.NATGateway), NetworkInterfaceId: optional(r.Interface), Origin: new("CreateRoute"),
			State: new(state),
		})
	}
	for _, n := range s.network.TableAssociations(t.ID) {
		out.Associations = append(out.Associations, encodeAssociation(n.RouteAssociate, t.ID, n.ID, false))
	}
	return out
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

// destination returns the destination of a route in a request.
func destination(v4, v6, list *string) (netip.Prefix, error) {
	switch {
	case v6 != nil, list != nil:
		return netip.Prefix{}, queryerr.Unsupported("Destinations of routes are IPv4 ranges.")
	case v4 == nil:
		return netip.Prefix{}, queryerr.New(queryerr.MissingParameter, "The request must contain exactly one of "+
			"destinationCidrBlock, destinationIpv6CidrBlock or destinationPrefixListId")
	}
	return network.ParseCIDR("destinationCidrBlock", *v4)
}

// target sets the target of a route from the parameters of a request. Only one of them may be set.
func target(spec *network.RouteSpec, gateway, nat *string, others ...*string) error {
	n := 0
	for _, p := range append(others, gateway, nat) {
		if p != nil {
			n++
		}
	}
	if n > 1 {
		return queryerr.Combination("The request must contain exactly one target of the route.")
	}
	spec.Gateway, spec.NATGateway = model.Val(gateway), model.Val(nat)
	for _, p := range others {
		if p != nil {
			spec.Other = errs.Clip(*p)
		}
	}
	return nil
}

// createRouteTable creates a route table.
func (s *Server) createRouteTable(
	ctx context.Context, c *Call, in *model.CreateRouteTableRequest,
) (*model.CreateRouteTableResult, error) {
	tagged, err := tagsFor(in.TagSpecifications, "route-table")
	if err != nil {
		return nil, err
	}
	t, err := s.network.CreateRouteTable(ctx, c.Account(), model.Val(in.VpcId), tagged, c.Token())
	if err != nil {
		return nil, err
	}
	return &model.CreateRouteTableResult{RouteTable: new(s.encodeTable(t, tagged)), ClientToken: in.ClientToken}, nil
}

// deleteRouteTable deletes a route table that no subnet uses.
func (s *Server) deleteRouteTable(
	ctx context.Context, c *Call, in *model.DeleteRouteTableRequest,
) (*model.Done, error) {
	return done(s.network.DeleteRouteTable(ctx, c.Account(), model.Val(in.RouteTableId)))
}

// describeRouteTables lists route tables.
func (s *Server) describeRouteTables(
	ctx context.Context, c *Call, in *model.DescribeRouteTablesRequest,
) (*model.DescribeRouteTablesResult, error) {
	tagged, err := s.described(ctx, c, ids.RouteTable)
	if err != nil {
		return nil, err
	}
	all := []model.RouteTable{}
	for _, t := range s.network.RouteTables(c.Account()) {
		all = append(all, s.encodeTable(t, tagged[t.ID]))
	}
	page, next, err := listing[model.RouteTable]{
		items: all, id: func(t *model.RouteTable) string { return model.Val(t.RouteTableId) }, kind: ids.RouteTable,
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
		return nil, queryerr.Unsupported("Route tables of gateways are not supported.")
	case in.SubnetId == nil:
		return nil, queryerr.New(queryerr.MissingParameter,
			"The request must contain exactly one of subnetId or gatewayId")
	}
	id, err := s.network.AssociateRouteTable(ctx, c.Account(), model.Val(in.RouteTableId), *in.SubnetId)
	if err != nil {
		return nil, err
	}
	return &model.AssociateRouteTableResult{AssociationId: new(id), AssociationState: associated()}, nil
}

// disassociateRouteTable removes the association of a subnet, which then uses the main route table.
func (s *Server) disassociateRouteTable(
	ctx context.Context, c *Call, in *model.DisassociateRouteTableRequest,
) (*model.Done, error) {
	return done(s.network.DisassociateRouteTable(ctx, c.Account(), model.Val(in.AssociationId)))
}

// replaceRouteTableAssociation associates a subnet with another route table, or replaces the main route table of a VPC.
func (s *Server) replaceRouteTableAssociation(
	ctx context.Context, c *Call, in *model.ReplaceRouteTableAssociationRequest,
) (*model.ReplaceRouteTableAssociationResult, error) {
	id, err := s.network.ReplaceTableAssociation(ctx, c.Account(), model.Val(in.AssociationId),
		model.Val(in.RouteTableId))
	if err != nil {
		return nil, err
	}
	return &model.ReplaceRouteTableAssociationResult{NewAssociationId: new(id), AssociationState: associated()}, nil
}

// createRoute adds a route to a route table.
func (s *Server) createRoute(
	ctx context.Context, c *Call, in *model.CreateRouteRequest,
) (*model.CreateRouteResult, error) {
	d, err := destination(in.DestinationCidrBlock, in.DestinationIpv6CidrBlock, in.DestinationPrefixListId)
	if err != nil {
		return nil, err
	}
	spec := network.RouteSpec{Destination: d}
	if err := target(&spec, in.GatewayId, in.NatGatewayId, in.InstanceId, in.NetworkInterfaceId,
		in.VpcPeeringConnectionId, in.EgressOnlyInternetGatewayId,
		in.TransitGatewayId, in.LocalGatewayId, in.CarrierGatewayId, in.VpcEndpointId, in.CoreNetworkArn); err != nil {
		return nil, err
	}
	if err := s.network.CreateRoute(ctx, c.Account(), model.Val(in.RouteTableId), spec); err != nil {
		return nil, err
	}
	return &model.CreateRouteResult{Return: new(true)}, nil
}

// replaceRoute replaces the target of a route.
func (s *Server) replaceRoute(ctx context.Context, c *Call, in *model.ReplaceRouteRequest) (*model.Done, error) {
	if model.Val(in.LocalTarget) {
		return nil, queryerr.Unsupported("Local routes cannot be replaced.")
	}
	d, err := destination(in.DestinationCidrBlock, in.DestinationIpv6CidrBlock, in.DestinationPrefixListId)
	if err != nil {
		return nil, err
	}
	spec := network.RouteSpec{Destination: d}
	if err := target(&spec, in.GatewayId, in.NatGatewayId, in.InstanceId, in.NetworkInterfaceId,
		in.VpcPeeringConnectionId, in.EgressOnlyInternetGatewayId,
		in.TransitGatewayId, in.LocalGatewayId, in.CarrierGatewayId, in.VpcEndpointId, in.CoreNetworkArn); err != nil {
		return nil, err
	}
	return done(s.network.ReplaceRoute(ctx, c.Account(), model.Val(in.RouteTableId), spec))
}

// deleteRoute deletes a route.
func (s *Server) deleteRoute(ctx context.Context, c *Call, in *model.DeleteRouteRequest) (*model.Done, error) {
	d, err := destination(in.DestinationCidrBlock, in.DestinationIpv6CidrBlock, in.DestinationPrefixListId)
	if err != nil {
		return nil, err
	}
	return done(s.network.DeleteRoute(ctx, c.Account(), model.Val(in.RouteTableId), d))
}
