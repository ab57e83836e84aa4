package ec2api

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func encodeDHCP(o *network.DHCPOptions, t tags.Set) *model.DhcpOptions {
	out := &model.DhcpOptions{
		DhcpConfigurations: []model.DhcpConfiguration{}, DhcpOptionsId: new(o.ID), OwnerId: new(o.Account),
		Tags: encodeTags(t),
	}
	for _, opt := range o.Options {
		cfg := model.DhcpConfiguration{Key: new(opt.Key)}
		for _, v := range opt.Values {
			cfg.Values = append(cfg.Values, model.AttributeValue{Value: new(v)})
		}
		out.DhcpConfigurations = append(out.DhcpConfigurations, cfg)
	}
	return out
}

var dhcpFilters = filter.Set[model.DhcpOptions]{
	Fields: filter.Fields[model.DhcpOptions](filterNames("DescribeDhcpOptions"), map[string]string{
		"key": "DhcpConfigurations.Key", "value": "DhcpConfigurations.Values.Value",
	}),
	Tags: func(x *model.DhcpOptions) map[string]string { return tagMap(x.Tags) },
}

// createDhcpOptions creates a DHCP option set.
func (s *Server) createDhcpOptions(
	ctx context.Context, c *Call, in *model.CreateDhcpOptionsRequest,
) (*model.CreateDhcpOptionsResult, error) {
	tagged, err := newTags(ctx, in.TagSpecifications, "dhcp-options")
	if err != nil {
		return nil, err
	}
	var options []network.DHCPOption
	for _, o := range in.DhcpConfigurations {
		values := []string{}
		for _, v := range o.Values { // one value may contain several, as the AWS console sends them
			for part := range strings.SplitSeq(v, ",") {
				values = append(values, strings.TrimSpace(part))
			}
		}
		options = append(options, network.DHCPOption{Key: opt.Value(o.Key), Values: values})
	}
	o, err := s.network.CreateDHCPOptions(ctx, c.Account(), options, tagged)
	if err != nil {
		return nil, err
	}
	return &model.CreateDhcpOptionsResult{DhcpOptions: encodeDHCP(o, tagged)}, nil
}

// deleteDhcpOptions deletes a DHCP option set that no VPC uses.
func (s *Server) deleteDhcpOptions(
	ctx context.Context, c *Call, in *model.DeleteDhcpOptionsRequest,
) (*model.Done, error) {
	return done(s.network.DeleteDHCPOptions(ctx, c.Account(), opt.Value(in.DhcpOptionsId)))
}

// describeDhcpOptions lists DHCP option sets.
func (s *Server) describeDhcpOptions(
	ctx context.Context, c *Call, in *model.DescribeDhcpOptionsRequest,
) (*model.DescribeDhcpOptionsResult, error) {
	page, next, err := networkListing[network.DHCPOptions, model.DhcpOptions]{
		kind: ids.DHCPOptions, asked: in.DhcpOptionsIds, filters: dhcpFilters,
		records: c.nets.DHCPOptionSets, encode: encodeDHCP,
		recordID: func(r *network.DHCPOptions) string { return r.ID },
		itemID:   func(x *model.DhcpOptions) string { return *x.DhcpOptionsId },
	}.page(ctx, s, c)
	return &model.DescribeDhcpOptionsResult{DhcpOptions: neverNil(page), NextToken: next}, err
}

// associateDhcpOptions associates a DHCP option set with a VPC.
func (s *Server) associateDhcpOptions(
	ctx context.Context, c *Call, in *model.AssociateDhcpOptionsRequest,
) (*model.Done, error) {
	return done(s.network.AssociateDHCPOptions(ctx, c.Account(), opt.Value(in.DhcpOptionsId), opt.Value(in.VpcId)))
}
