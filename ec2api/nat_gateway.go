package ec2api

import (
	"context"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func (c *Call) encodeNAT(g *network.NATGateway, t tags.Set) *model.NatGateway {
	out := &model.NatGateway{
		NatGatewayId: &g.ID, VpcId: &g.VPC, SubnetId: &g.Subnet, State: new(g.State()), CreateTime: &g.Created,
		ConnectivityType: new("public"), AvailabilityMode: new("zonal"), Tags: encodeTagsNonNil(t),
		NatGatewayAddresses: encodeNATAddresses(g.Interface, g.LastAddresses, ""),
	}
	if g.Private {
		out.ConnectivityType = new("private")
	}
	// While the gateway's interface exists, report its current addresses instead of the saved ones.
	if nic := c.nets.Interface(g.Interface); nic != nil {
		out.NatGatewayAddresses = encodeNATAddresses(nic.ID, nic.Addresses, "succeeded")
	}
	if len(out.NatGatewayAddresses) > 0 {
		out.NatGatewayAddresses[0].IsPrimary = new(true)
	}
	if !g.Ended.IsZero() {
		out.DeleteTime = &g.Ended
	}
	if g.Failure != "" {
		out.FailureCode, out.FailureMessage = new("InternalError"), &g.Failure
	}
	return out
}

func encodeNATAddresses(eni string, all []network.Address, status string) []model.NatGatewayAddress {
	return encodeEach(all, func(a network.Address) model.NatGatewayAddress {
		out := model.NatGatewayAddress{
			NetworkInterfaceId: &eni, PrivateIp: new(a.Private.String()), IsPrimary: new(false),
			AllocationId: optional(a.Allocation), AssociationId: optional(a.Association), Status: optional(status),
		}
		if a.Public.IsValid() {
			out.PublicIp = new(a.Public.String())
		}
		return out
	})
}

var natFilters = filter.Set[model.NatGateway]{
	Fields: filter.Fields[model.NatGateway](filterNames("DescribeNatGateways"), nil),
	Tags:   func(x *model.NatGateway) map[string]string { return tagMap(x.Tags) },
}

// createNatGateway creates a NAT gateway, which is pending until a host serves it.
func (s *Server) createNatGateway(
	ctx context.Context, c *Call, in *model.CreateNatGatewayRequest,
) (*model.CreateNatGatewayResult, error) {
	if in.SubnetId == nil {
		return nil, queryerr.Missing("SubnetId")
	}
	tagged, err := newTags(ctx, in.TagSpecifications, "natgateway")
	if err != nil {
		return nil, err
	}
	primary, err := ipv4("privateIpAddress", in.PrivateIpAddress)
	if err != nil {
		return nil, err
	}
	secondary, err := ipv4s("secondaryPrivateIpAddresses", in.SecondaryPrivateIpAddresses)
	if err != nil {
		return nil, err
	}
	g, err := s.network.CreateNATGateway(ctx, c.Account(), network.NATSpec{
		Subnet: *in.SubnetId, Private: opt.Value(in.ConnectivityType) == "private",
		Allocation: opt.Value(in.AllocationId), Address: primary, Tags: tagged,
		Secondary: network.NATAddresses{
			Allocations: in.SecondaryAllocationIds, Private: secondary,
			Count: opt.Value(in.SecondaryPrivateIpAddressCount),
		},
	}, c.Token())
	if err != nil {
		return nil, err
	}
	return &model.CreateNatGatewayResult{NatGateway: c.encodeNAT(g, tagged), ClientToken: in.ClientToken}, nil
}

// deleteNatGateway deletes a NAT gateway.
func (s *Server) deleteNatGateway(
	ctx context.Context, c *Call, in *model.DeleteNatGatewayRequest,
) (*model.DeleteNatGatewayResult, error) {
	err := s.network.DeleteNATGateway(ctx, c.Account(), *in.NatGatewayId)
	return &model.DeleteNatGatewayResult{NatGatewayId: in.NatGatewayId}, err
}

// describeNatGateways lists NAT gateways.
func (s *Server) describeNatGateways(
	ctx context.Context, c *Call, in *model.DescribeNatGatewaysRequest,
) (*model.DescribeNatGatewaysResult, error) {
	page, next, err := networkListing[network.NATGateway, model.NatGateway]{
		kind: ids.NATGateway, asked: in.NatGatewayIds, filters: natFilters,
		records: c.nets.NATGateways, encode: c.encodeNAT,
		recordID: func(r *network.NATGateway) string { return r.ID },
		itemID:   func(x *model.NatGateway) string { return *x.NatGatewayId },
	}.page(ctx, s, c)
	return &model.DescribeNatGatewaysResult{NatGateways: page, NextToken: next}, err
}

// associateNatGatewayAddress adds Elastic IP addresses to a public NAT gateway.
func (s *Server) associateNatGatewayAddress(
	ctx context.Context, c *Call, in *model.AssociateNatGatewayAddressRequest,
) (*model.AssociateNatGatewayAddressResult, error) {
	private, err := ipv4s("privateIpAddresses", in.PrivateIpAddresses)
	if err != nil {
		return nil, err
	}
	eni, changed, err := s.network.AddNATAddresses(ctx, c.Account(), *in.NatGatewayId,
		network.NATAddresses{Allocations: in.AllocationIds, Private: private})
	return &model.AssociateNatGatewayAddressResult{
		NatGatewayId: in.NatGatewayId, NatGatewayAddresses: encodeNATAddresses(eni, changed, "associating"),
	}, err
}

// assignPrivateNatGatewayAddress adds addresses to a private NAT gateway.
func (s *Server) assignPrivateNatGatewayAddress(
	ctx context.Context, c *Call, in *model.AssignPrivateNatGatewayAddressRequest,
) (*model.AssignPrivateNatGatewayAddressResult, error) {
	private, err := ipv4s("privateIpAddresses", in.PrivateIpAddresses)
	if err != nil {
		return nil, err
	}
	if len(private) == 0 && in.PrivateIpAddressCount == nil {
		return nil, queryerr.Missing("privateIpAddresses or privateIpAddressCount")
	}
	eni, changed, err := s.network.AddNATAddresses(ctx, c.Account(), *in.NatGatewayId,
		network.NATAddresses{Private: private, Count: opt.Value(in.PrivateIpAddressCount)})
	return &model.AssignPrivateNatGatewayAddressResult{
		NatGatewayId: in.NatGatewayId, NatGatewayAddresses: encodeNATAddresses(eni, changed, "assigning"),
	}, err
}

// disassociateNatGatewayAddress removes secondary addresses from a public NAT gateway.
func (s *Server) disassociateNatGatewayAddress(
	ctx context.Context, c *Call, in *model.DisassociateNatGatewayAddressRequest,
) (*model.DisassociateNatGatewayAddressResult, error) {
	if err := ids.Require(ids.AddressAssociation, in.AssociationIds...); err != nil {
		return nil, err
	}
	eni, changed, err := s.network.RemoveNATAddresses(ctx, c.Account(), *in.NatGatewayId, in.AssociationIds)
	return &model.DisassociateNatGatewayAddressResult{
		NatGatewayId: in.NatGatewayId, NatGatewayAddresses: encodeNATAddresses(eni, changed, "disassociating"),
	}, err
}

// unassignPrivateNatGatewayAddress removes secondary addresses from a private NAT gateway.
func (s *Server) unassignPrivateNatGatewayAddress(
	ctx context.Context, c *Call, in *model.UnassignPrivateNatGatewayAddressRequest,
) (*model.UnassignPrivateNatGatewayAddressResult, error) {
	if _, err := ipv4s("privateIpAddresses", in.PrivateIpAddresses); err != nil {
		return nil, err
	}
	eni, changed, err := s.network.RemoveNATAddresses(ctx, c.Account(), *in.NatGatewayId, in.PrivateIpAddresses)
	return &model.UnassignPrivateNatGatewayAddressResult{
		NatGatewayId: in.NatGatewayId, NatGatewayAddresses: encodeNATAddresses(eni, changed, "unassigning"),
	}, err
}
