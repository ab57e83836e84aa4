package ec2api

import (
	"context"

	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/network"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func encodeGateway(g *network.Gateway, t tags.Set) model.InternetGateway {
	out := model.InternetGateway{
		Attachments: []model.InternetGatewayAttachment{}, InternetGatewayId: new(g.ID), OwnerId: new(g.Account),
		Tags: allTags(t),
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
	tagged, err := tagsFor(in.TagSpecifications, "internet-gateway")
	if err != nil {
		return nil, err
	}
	g, err := s.network.CreateGateway(ctx, c.Account(), tagged)
	if err != nil {
		return nil, err
	}
	return &model.CreateInternetGatewayResult{InternetGateway: new(encodeGateway(g, tagged))}, nil
}

// deleteInternetGateway deletes an internet gateway that is not attached to a VPC.
func (s *Server) deleteInternetGateway(
	ctx context.Context, c *Call, in *model.DeleteInternetGatewayRequest,
) (*model.Done, error) {
	return done(s.network.DeleteGateway(ctx, c.Account(), model.Val(in.InternetGatewayId)))
}

// describeInternetGateways lists internet gateways.
func (s *Server) describeInternetGateways(
	ctx context.Context, c *Call, in *model.DescribeInternetGatewaysRequest,
) (*model.DescribeInternetGatewaysResult, error) {
	tagged, err := s.described(ctx, c, ids.InternetGateway)
	if err != nil {
		return nil, err
	}
	all := []model.InternetGateway{}
	for _, g := range s.network.Gateways(c.Account()) {
		all = append(all, encodeGateway(g, tagged[g.ID]))
	}
	page, next, err := listing[model.InternetGateway]{
		items: all, id: func(g *model.InternetGateway) string { return model.Val(g.InternetGatewayId) },
		kind: ids.InternetGateway, asked: in.InternetGatewayIds, filters: gatewayFilters,
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeInternetGatewaysResult{InternetGateways: page, NextToken: next}, nil
}

// attachInternetGateway attaches an internet gateway to a VPC.
func (s *Server) attachInternetGateway(
	ctx context.Context, c *Call, in *model.AttachInternetGatewayRequest,
) (*model.Done, error) {
	return done(s.network.AttachGateway(ctx, c.Account(), model.Val(in.InternetGatewayId), model.Val(in.VpcId)))
}

// detachInternetGateway detaches an internet gateway from its VPC.
func (s *Server) detachInternetGateway(
	ctx context.Context, c *Call, in *model.DetachInternetGatewayRequest,
) (*model.Done, error) {
	return done(s.network.DetachGateway(ctx, c.Account(), model.Val(in.InternetGatewayId), model.Val(in.VpcId)))
}
