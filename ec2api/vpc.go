package ec2api

import (
	"context"
	"net/netip"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func (s *Server) encodeVPC(v *network.VPC, t tags.Set) model.Vpc {
	out := model.Vpc{
		CidrBlock: new(v.CIDRs[0].CIDR.String()), DhcpOptionsId: new("default"), State: new("available"),
		VpcId: new(v.ID), OwnerId: new(v.Account), InstanceTenancy: new("default"), IsDefault: new(v.Default),
		Tags: encodeTags(t),
	}
	if v.DHCPOptions != "" {
		out.DhcpOptionsId = new(v.DHCPOptions)
	}
	for _, a := range v.CIDRs {
		out.CidrBlockAssociationSet = append(out.CidrBlockAssociationSet, encodeCIDR(a, "associated"))
	}
	for _, a := range v.IPv6 {
		out.Ipv6CidrBlockAssociationSet = append(out.Ipv6CidrBlockAssociationSet, *s.encodeVPCIPv6(a, "associated"))
	}
	return out
}

func (s *Server) encodeVPCIPv6(a network.CIDRAssociation, state string) *model.VpcIpv6CidrBlockAssociation {
	return &model.VpcIpv6CidrBlockAssociation{
		AssociationId: &a.ID, Ipv6CidrBlock: new(a.CIDR.String()), Ipv6Pool: new("Amazon"), IpSource: new("amazon"),
		Ipv6CidrBlockState: &model.VpcCidrBlockState{State: &state}, NetworkBorderGroup: &s.cfg.Region,
		Ipv6AddressAttribute: ipv6Scope(a.CIDR),
	}
}

func ipv6Scope(p netip.Prefix) *string {
	if p.Addr().IsPrivate() {
		return new("private")
	}
	return new("public")
}

func encodeCIDR(a network.CIDRAssociation, state string) model.VpcCidrBlockAssociation {
	return model.VpcCidrBlockAssociation{
		AssociationId: new(a.ID), CidrBlock: new(a.CIDR.String()),
		CidrBlockState: &model.VpcCidrBlockState{State: new(state)},
	}
}

var vpcFilters = filter.Set[model.Vpc]{
	Fields: filter.Fields[model.Vpc](filterNames("DescribeVpcs"), map[string]string{
		"cidr":                              "CidrBlock",
		"cidr-block-association.state":      "CidrBlockAssociationSet.CidrBlockState.State",
		"ipv6-cidr-block-association.state": "Ipv6CidrBlockAssociationSet.Ipv6CidrBlockState.State",
	}),
	Tags: func(x *model.Vpc) map[string]string { return tagMap(x.Tags) },
}

// publicAccess returns the state of VPC Block Public Access, which is always off.
func publicAccess() *model.BlockPublicAccessStates {
	return &model.BlockPublicAccessStates{InternetGatewayBlockMode: new("off")}
}

// createVpc creates a VPC.
func (s *Server) createVpc(ctx context.Context, c *Call, in *model.CreateVpcRequest) (*model.CreateVpcResult, error) {
	if err := s.onlyThisRegion("Ipv6CidrBlockNetworkBorderGroup", in.Ipv6CidrBlockNetworkBorderGroup); err != nil {
		return nil, err
	}
	if t := opt.Value(in.InstanceTenancy); t == "host" { // only valid for instances
		return nil, queryerr.Value("instanceTenancy", t)
	}
	if in.CidrBlock == nil {
		return nil, queryerr.New(queryerr.MissingParameter,
			"Either 'cidrBlock' or 'ipv4IpamPoolId' should be provided.")
	}
	cidr, err := network.ParseCIDR("cidrBlock", *in.CidrBlock)
	if err != nil {
		return nil, err
	}
	tagged, err := newTags(ctx, in.TagSpecifications, "vpc")
	if err != nil {
		return nil, err
	}
	v, err := s.network.CreateVPC(ctx, c.Account(),
		network.VPCSpec{CIDR: cidr, IPv6: opt.Value(in.AmazonProvidedIpv6CidrBlock), Tags: tagged})
	if err != nil {
		return nil, err
	}
	return &model.CreateVpcResult{Vpc: s.newVPC(v, tagged)}, nil
}

// newVPC converts a VPC for the response to its creation. Its state is "pending", although it is available immediately.
func (s *Server) newVPC(v *network.VPC, t tags.Set) *model.Vpc {
	out := s.encodeVPC(v, t)
	out.State, out.Tags, out.Ipv6CidrBlockAssociationSet =
		new("pending"), encodeTagsNonNil(t), neverNil(out.Ipv6CidrBlockAssociationSet)
	return &out
}

// createDefaultVpc creates the default VPC again after it was deleted.
func (s *Server) createDefaultVpc(
	ctx context.Context, c *Call, _ *model.CreateDefaultVpcRequest,
) (*model.CreateDefaultVpcResult, error) {
	v, err := s.network.CreateDefaultVPC(ctx, c.Account())
	if err != nil {
		return nil, err
	}
	return &model.CreateDefaultVpcResult{Vpc: s.newVPC(v, nil)}, nil
}

// deleteVpc deletes a VPC that contains only its default resources.
func (s *Server) deleteVpc(ctx context.Context, c *Call, in *model.DeleteVpcRequest) (*model.Done, error) {
	return done(s.network.DeleteVPC(ctx, c.Account(), opt.Value(in.VpcId)))
}

// describeVpcs lists VPCs.
func (s *Server) describeVpcs(
	ctx context.Context, c *Call, in *model.DescribeVpcsRequest,
) (*model.DescribeVpcsResult, error) {
	tagged, err := s.prepareDescribe(ctx, c, ids.VPC)
	if err != nil {
		return nil, err
	}
	vpcs := []model.Vpc{}
	for _, v := range c.nets.VPCs() {
		out := s.encodeVPC(v, tagged[v.ID])
		out.BlockPublicAccessStates = publicAccess()
		vpcs = append(vpcs, out)
	}
	page, next, err := listing[model.Vpc]{
		items: vpcs, id: func(v *model.Vpc) string { return opt.Value(v.VpcId) }, kind: ids.VPC, asked: in.VpcIds,
		filters: vpcFilters,
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeVpcsResult{Vpcs: page, NextToken: next}, nil
}

// describeVpcAttribute returns one attribute of a VPC.
func (s *Server) describeVpcAttribute(
	ctx context.Context, c *Call, in *model.DescribeVpcAttributeRequest,
) (*model.DescribeVpcAttributeResult, error) {
	if err := s.ensureDefaultVPC(ctx, c); err != nil {
		return nil, err
	}
	id := opt.Value(in.VpcId)
	if err := ids.Require(ids.VPC, id); err != nil {
		return nil, err
	}
	v := c.nets.VPC(id)
	if v == nil {
		return nil, ids.NotFound(ids.VPC, id)
	}
	out := &model.DescribeVpcAttributeResult{VpcId: new(id)}
	value := func(b bool) *model.AttributeBooleanValue { return &model.AttributeBooleanValue{Value: new(b)} }
	switch opt.Value(in.Attribute) {
	case "enableDnsSupport":
		out.EnableDnsSupport = value(v.DNSSupport)
	case "enableDnsHostnames":
		out.EnableDnsHostnames = value(v.DNSHostnames)
	case "enableNetworkAddressUsageMetrics":
		out.EnableNetworkAddressUsageMetrics = value(v.AddressUsage)
	default:
		return nil, queryerr.Value("attribute", opt.Value(in.Attribute))
	}
	return out, nil
}

// modifyVpcAttribute changes one attribute of a VPC.
func (s *Server) modifyVpcAttribute(
	ctx context.Context, c *Call, in *model.ModifyVpcAttributeRequest,
) (*model.Done, error) {
	var change network.VPCChange
	n := 0
	take := func(dst **bool, v *model.AttributeBooleanValue) {
		if v != nil {
			*dst = new(opt.Value(v.Value))
			n++
		}
	}
	take(&change.DNSSupport, in.EnableDnsSupport)
	take(&change.DNSHostnames, in.EnableDnsHostnames)
	take(&change.AddressUsage, in.EnableNetworkAddressUsageMetrics)
	switch {
	case n == 0:
		return nil, queryerr.New(queryerr.MissingParameter, "The request must contain exactly one of "+
			"enableDnsSupport, enableDnsHostnames, enableNetworkAddressUsageMetrics")
	case n > 1:
		return nil, queryerr.Combination("Fields for multiple attribute types specified: " +
			"the request must contain exactly one of enableDnsSupport, enableDnsHostnames, " +
			"enableNetworkAddressUsageMetrics")
	}
	return done(s.network.ModifyVPC(ctx, c.Account(), opt.Value(in.VpcId), change))
}

// associateVpcCidrBlock adds a CIDR block to a VPC.
func (s *Server) associateVpcCidrBlock(
	ctx context.Context, c *Call, in *model.AssociateVpcCidrBlockRequest,
) (*model.AssociateVpcCidrBlockResult, error) {
	if err := s.onlyThisRegion("Ipv6CidrBlockNetworkBorderGroup", in.Ipv6CidrBlockNetworkBorderGroup); err != nil {
		return nil, err
	}
	if opt.Value(in.AmazonProvidedIpv6CidrBlock) {
		if in.CidrBlock != nil {
			return nil, queryerr.Combination("An IPv4 and an IPv6 CIDR block cannot be associated in the same request.")
		}
		a, err := s.network.AssociateVPCIPv6(ctx, c.Account(), opt.Value(in.VpcId))
		return &model.AssociateVpcCidrBlockResult{
			VpcId: in.VpcId, Ipv6CidrBlockAssociation: s.encodeVPCIPv6(a, "associating"),
		}, err
	}
	if in.CidrBlock == nil {
		return nil, queryerr.Missing("cidrBlock")
	}
	cidr, err := network.ParseCIDR("cidrBlock", *in.CidrBlock)
	if err != nil {
		return nil, err
	}
	a, err := s.network.AssociateCIDR(ctx, c.Account(), opt.Value(in.VpcId), cidr)
	if err != nil {
		return nil, err
	}
	return &model.AssociateVpcCidrBlockResult{
		VpcId: in.VpcId, CidrBlockAssociation: new(encodeCIDR(a, "associating")),
	}, nil
}

// disassociateVpcCidrBlock removes a CIDR block from a VPC.
func (s *Server) disassociateVpcCidrBlock(
	ctx context.Context, c *Call, in *model.DisassociateVpcCidrBlockRequest,
) (*model.DisassociateVpcCidrBlockResult, error) {
	v, a, err := s.network.DisassociateCIDR(ctx, c.Account(), opt.Value(in.AssociationId))
	if err != nil {
		return nil, err
	}
	if a.CIDR.Addr().Is6() {
		return &model.DisassociateVpcCidrBlockResult{
			VpcId: new(v.ID), Ipv6CidrBlockAssociation: s.encodeVPCIPv6(a, "disassociating"),
		}, nil
	}
	return &model.DisassociateVpcCidrBlockResult{
		VpcId: new(v.ID), CidrBlockAssociation: new(encodeCIDR(a, "disassociating")),
	}, nil
}
