package ec2api

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func encodeGateway(g *network.Gateway, t tags.Set) *model.InternetGateway {
	out := &model.InternetGateway{
		Attachments: []model.InternetGatewayAttachment{}, InternetGatewayId: new(g.ID), OwnerId: new(g.Account),
		Tags: encodeTagsNonNil(t),
	}
	if g.VPC != "" {
		out.Attachments = append(out.Attachments,
			model.InternetGatewayAttachment{State: new("available"), VpcId: new(g.VPC)})
	}
	return out
}

var gatewayFilters = filter.Set[model.InternetGateway]{
	Fields: filter.Fields[model.InternetGateway](filterNames("DescribeInternetGateways"), nil),
	Tags:   func(x *model.InternetGateway) map[string]string { return tagMap(x.Tags) },
}

// createInternetGateway creates an internet gateway. It is not attached to a VPC.
func (s *Server) createInternetGateway(
	ctx context.Context, c *Call, in *model.CreateInternetGatewayRequest,
) (*model.CreateInternetGatewayResult, error) {
	tagged, err := newTags(ctx, in.TagSpecifications, "internet-gateway")
	if err != nil {
		return nil, err
	}
	g, err := s.network.CreateGateway(ctx, c.Account(), tagged)
	if err != nil {
		return nil, err
	}
	return &model.CreateInternetGatewayResult{InternetGateway: encodeGateway(g, tagged)}, nil
}

// deleteInternetGateway deletes an internet gateway that is not attached to a VPC.
func (s *Server) deleteInternetGateway(
	ctx context.Context, c *Call, in *model.DeleteInternetGatewayRequest,
) (*model.Done, error) {
	return done(s.network.DeleteGateway(ctx, c.Account(), opt.Value(in.InternetGatewayId)))
}

// describeInternetGateways lists internet gateways.
func (s *Server) describeInternetGateways(
	ctx context.Context, c *Call, in *model.DescribeInternetGatewaysRequest,
) (*model.DescribeInternetGatewaysResult, error) {
	page, next, err := networkListing[network.Gateway, model.InternetGateway]{
		kind: ids.InternetGateway, asked: in.InternetGatewayIds, filters: gatewayFilters,
		records: c.nets.Gateways, encode: encodeGateway,
		recordID: func(r *network.Gateway) string { return r.ID },
		itemID:   func(x *model.InternetGateway) string { return *x.InternetGatewayId },
	}.page(ctx, s, c)
	return &model.DescribeInternetGatewaysResult{InternetGateways: neverNil(page), NextToken: next}, err
}

// attachInternetGateway attaches an internet gateway to a VPC.
func (s *Server) attachInternetGateway(
	ctx context.Context, c *Call, in *model.AttachInternetGatewayRequest,
) (*model.Done, error) {
	return done(s.network.AttachGateway(ctx, c.Account(), opt.Value(in.InternetGatewayId), opt.Value(in.VpcId)))
}

// detachInternetGateway detaches an internet gateway from its VPC.
func (s *Server) detachInternetGateway(
	ctx context.Context, c *Call, in *model.DetachInternetGatewayRequest,
) (*model.Done, error) {
	return done(s.network.DetachGateway(ctx, c.Account(), opt.Value(in.InternetGatewayId), opt.Value(in.VpcId)))
}

func encodeEgressOnly(g *network.Gateway, t tags.Set) *model.EgressOnlyInternetGateway {
	return &model.EgressOnlyInternetGateway{
		EgressOnlyInternetGatewayId: &g.ID, Tags: encodeTagsNonNil(t),
		Attachments: []model.InternetGatewayAttachment{{State: new("attached"), VpcId: &g.VPC}},
	}
}

var egressOnlyFilters = filter.Set[model.EgressOnlyInternetGateway]{
	Fields: filter.Fields[model.EgressOnlyInternetGateway](filterNames("DescribeEgressOnlyInternetGateways"), nil),
	Tags:   func(x *model.EgressOnlyInternetGateway) map[string]string { return tagMap(x.Tags) },
}

// createEgressOnlyInternetGateway creates the egress-only internet gateway of a VPC.
func (s *Server) createEgressOnlyInternetGateway(
	ctx context.Context, c *Call, in *model.CreateEgressOnlyInternetGatewayRequest,
) (*model.CreateEgressOnlyInternetGatewayResult, error) {
	tagged, err := newTags(ctx, in.TagSpecifications, "egress-only-internet-gateway")
	if err != nil {
		return nil, err
	}
	g, err := s.network.CreateEgressOnlyGateway(ctx, c.Account(), *in.VpcId, tagged, c.Token())
	if err != nil {
		return nil, err
	}
	return &model.CreateEgressOnlyInternetGatewayResult{
		EgressOnlyInternetGateway: encodeEgressOnly(g, tagged), ClientToken: in.ClientToken,
	}, nil
}

// deleteEgressOnlyInternetGateway deletes an egress-only internet gateway.
func (s *Server) deleteEgressOnlyInternetGateway(
	ctx context.Context, c *Call, in *model.DeleteEgressOnlyInternetGatewayRequest,
) (*model.DeleteEgressOnlyInternetGatewayResult, error) {
	err := s.network.DeleteEgressOnlyGateway(ctx, c.Account(), *in.EgressOnlyInternetGatewayId)
	return &model.DeleteEgressOnlyInternetGatewayResult{ReturnCode: new(true)}, err
}

// describeEgressOnlyInternetGateways lists egress-only internet gateways. Like AWS, it omits IDs that do not exist, and
// Terraform relies on that.
func (s *Server) describeEgressOnlyInternetGateways(
	ctx context.Context, c *Call, in *model.DescribeEgressOnlyInternetGatewaysRequest,
) (*model.DescribeEgressOnlyInternetGatewaysResult, error) {
	page, next, err := networkListing[network.Gateway, model.EgressOnlyInternetGateway]{
		kind: ids.EgressOnlyGateway, asked: in.EgressOnlyInternetGatewayIds, filters: egressOnlyFilters,
		records: c.nets.EgressOnlyGateways, encode: encodeEgressOnly, absent: func(string) error { return nil },
		recordID: func(r *network.Gateway) string { return r.ID },
		itemID:   func(x *model.EgressOnlyInternetGateway) string { return *x.EgressOnlyInternetGatewayId },
	}.page(ctx, s, c)
	return &model.DescribeEgressOnlyInternetGatewaysResult{EgressOnlyInternetGateways: page, NextToken: next}, err
}
