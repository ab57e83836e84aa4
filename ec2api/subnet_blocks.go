package ec2api

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func encodeSubnetIPv6(a *network.CIDRAssociation, state string) *model.SubnetIpv6CidrBlockAssociation {
	return &model.SubnetIpv6CidrBlockAssociation{
		AssociationId: &a.ID, Ipv6CidrBlock: new(a.CIDR.String()), IpSource: new("amazon"),
		Ipv6CidrBlockState: &model.SubnetCidrBlockState{State: &state}, Ipv6AddressAttribute: ipv6Scope(a.CIDR),
	}
}

// associateSubnetCidrBlock gives a subnet an IPv6 range.
func (s *Server) associateSubnetCidrBlock(
	ctx context.Context, c *Call, in *model.AssociateSubnetCidrBlockRequest,
) (*model.AssociateSubnetCidrBlockResult, error) {
	if in.Ipv6CidrBlock == nil {
		return nil, queryerr.Missing("ipv6CidrBlock")
	}
	cidr, err := network.ParseIPv6CIDR("ipv6CidrBlock", *in.Ipv6CidrBlock)
	if err != nil {
		return nil, err
	}
	sub, err := s.network.AssociateSubnetIPv6(ctx, c.Account(), *in.SubnetId, cidr)
	if err != nil {
		return nil, err
	}
	return &model.AssociateSubnetCidrBlockResult{
		SubnetId: &sub.ID, Ipv6CidrBlockAssociation: encodeSubnetIPv6(sub.IPv6, "associating"),
	}, nil
}

// disassociateSubnetCidrBlock removes the IPv6 range of a subnet.
func (s *Server) disassociateSubnetCidrBlock(
	ctx context.Context, c *Call, in *model.DisassociateSubnetCidrBlockRequest,
) (*model.DisassociateSubnetCidrBlockResult, error) {
	sub, err := s.network.DisassociateSubnetIPv6(ctx, c.Account(), *in.AssociationId)
	if err != nil {
		return nil, err
	}
	return &model.DisassociateSubnetCidrBlockResult{
		SubnetId: &sub.ID, Ipv6CidrBlockAssociation: encodeSubnetIPv6(sub.IPv6, "disassociating"),
	}, nil
}

func encodeCIDRReservation(r *network.Reservation, t tags.Set) *model.SubnetCidrReservation {
	out := &model.SubnetCidrReservation{
		SubnetCidrReservationId: &r.ID, SubnetId: &r.Subnet, OwnerId: &r.Account, Cidr: new(r.CIDR.String()),
		ReservationType: new("prefix"), Description: optional(r.Description), Tags: encodeTags(t),
	}
	if r.Explicit {
		out.ReservationType = new("explicit")
	}
	return out
}

var cidrReservationFilters = filter.Set[model.SubnetCidrReservation]{
	Fields: filter.Fields[model.SubnetCidrReservation](filterNames("GetSubnetCidrReservations"), nil),
	Tags:   func(x *model.SubnetCidrReservation) map[string]string { return tagMap(x.Tags) },
}

// createSubnetCidrReservation keeps a range of a subnet from being assigned automatically.
func (s *Server) createSubnetCidrReservation(
	ctx context.Context, c *Call, in *model.CreateSubnetCidrReservationRequest,
) (*model.CreateSubnetCidrReservationResult, error) {
	tagged, err := tagsFor(in.TagSpecifications, "subnet-cidr-reservation")
	if err != nil {
		return nil, err
	}
	cidr, err := anyCIDR("cidr", *in.Cidr)
	if err != nil {
		return nil, err
	}
	r, err := s.network.CreateReservation(ctx, c.Account(), network.Reservation{
		Subnet: *in.SubnetId, CIDR: cidr, Explicit: *in.ReservationType == "explicit",
		Description: opt.Value(in.Description),
	}, tagged)
	if err != nil {
		return nil, err
	}
	return &model.CreateSubnetCidrReservationResult{SubnetCidrReservation: encodeCIDRReservation(r, tagged)}, nil
}

// deleteSubnetCidrReservation deletes a CIDR reservation.
func (s *Server) deleteSubnetCidrReservation(
	ctx context.Context, c *Call, in *model.DeleteSubnetCidrReservationRequest,
) (*model.DeleteSubnetCidrReservationResult, error) {
	r, err := s.network.DeleteReservation(ctx, c.Account(), *in.SubnetCidrReservationId)
	if err != nil {
		return nil, err
	}
	return &model.DeleteSubnetCidrReservationResult{DeletedSubnetCidrReservation: encodeCIDRReservation(r, nil)}, nil
}

// getSubnetCidrReservations lists the CIDR reservations of a subnet.
func (s *Server) getSubnetCidrReservations(
	ctx context.Context, c *Call, in *model.GetSubnetCidrReservationsRequest,
) (*model.GetSubnetCidrReservationsResult, error) {
	if sub := c.nets.Subnet(*in.SubnetId); sub == nil {
		return nil, ids.NotFound(ids.Subnet, errs.Clip(*in.SubnetId))
	}
	tagged, err := s.tagsOf(ctx, c, ids.CIDRReservation)
	if err != nil {
		return nil, err
	}
	l := listing[model.SubnetCidrReservation]{
		id:      func(r *model.SubnetCidrReservation) string { return *r.SubnetCidrReservationId },
		filters: cidrReservationFilters,
	}
	for _, r := range c.nets.Reservations(*in.SubnetId) {
		l.items = append(l.items, *encodeCIDRReservation(r, tagged[r.ID]))
	}
	page, next, err := l.page(c)
	out := &model.GetSubnetCidrReservationsResult{NextToken: next}
	for _, r := range page {
		if strings.Contains(*r.Cidr, ":") {
			out.SubnetIpv6CidrReservations = append(out.SubnetIpv6CidrReservations, r)
		} else {
			out.SubnetIpv4CidrReservations = append(out.SubnetIpv4CidrReservations, r)
		}
	}
	return out, err
}
