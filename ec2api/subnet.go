package ec2api

import (
	"cmp"
	"context"
	"net/netip"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func (c *Call) encodeSubnet(n *network.Subnet, t tags.Set) model.Subnet {
	ipv6 := []model.SubnetIpv6CidrBlockAssociation{}
	if n.IPv6 != nil {
		ipv6 = append(ipv6, *encodeSubnetIPv6(n.IPv6, "associated"))
	}
	return model.Subnet{
		AvailabilityZone: new(n.Zone), AvailabilityZoneId: new(c.srv.network.ZoneID(n.Zone)),
		AvailableIpAddressCount: new(c.nets.FreeAddresses(n)), CidrBlock: new(n.CIDR.String()),
		DefaultForAz: new(n.DefaultForZone), MapPublicIpOnLaunch: new(n.MapPublicIP), State: new("available"),
		SubnetId: new(n.ID), VpcId: new(n.VPC), OwnerId: new(n.Account), AssignIpv6AddressOnCreation: &n.AssignIPv6,
		MapCustomerOwnedIpOnLaunch: new(false), Ipv6CidrBlockAssociationSet: ipv6,
		Tags: encodeTags(t), SubnetArn: new("arn:aws:ec2:" + c.srv.cfg.Region + ":" + n.Account + ":subnet/" + n.ID),
		EnableDns64: new(n.DNS64), Ipv6Native: new(false),
		PrivateDnsNameOptionsOnLaunch: &model.PrivateDnsNameOptionsOnLaunch{
			HostnameType: new(cmp.Or(n.HostnameType, "ip-name")), EnableResourceNameDnsARecord: new(n.ResourceNameA),
			EnableResourceNameDnsAAAARecord: &n.ResourceNameAAAA,
		},
	}
}

var subnetFilters = filter.Set[model.Subnet]{
	Fields: filter.Fields[model.Subnet](filterNames("DescribeSubnets"), map[string]string{
		"cidr":                              "CidrBlock",
		"ipv6-cidr-block-association.state": "Ipv6CidrBlockAssociationSet.Ipv6CidrBlockState.State",
	}),
	Tags: func(x *model.Subnet) map[string]string { return tagMap(x.Tags) },
}

// createSubnet creates a subnet.
func (s *Server) createSubnet(
	ctx context.Context, c *Call, in *model.CreateSubnetRequest,
) (*model.CreateSubnetResult, error) {
	if in.CidrBlock == nil {
		return nil, queryerr.Missing("cidrBlock")
	}
	cidr, err := network.ParseCIDR("cidrBlock", *in.CidrBlock)
	if err != nil {
		return nil, err
	}
	var ipv6 netip.Prefix
	if in.Ipv6CidrBlock != nil {
		if ipv6, err = network.ParseIPv6CIDR("ipv6CidrBlock", *in.Ipv6CidrBlock); err != nil {
			return nil, err
		}
	}
	tagged, err := newTags(ctx, in.TagSpecifications, "subnet")
	if err != nil {
		return nil, err
	}
	n, err := s.network.CreateSubnet(ctx, c.Account(), network.SubnetSpec{
		VPC: opt.Value(in.VpcId), Zone: opt.Value(in.AvailabilityZone), ZoneID: opt.Value(in.AvailabilityZoneId),
		CIDR: cidr, IPv6: ipv6, Tags: tagged,
	})
	if err != nil {
		return nil, err
	}
	return &model.CreateSubnetResult{Subnet: new(c.encodeSubnet(n, tagged))}, nil
}

// createDefaultSubnet creates the default subnet of a zone again after it was deleted.
func (s *Server) createDefaultSubnet(
	ctx context.Context, c *Call, in *model.CreateDefaultSubnetRequest,
) (*model.CreateDefaultSubnetResult, error) {
	if in.AvailabilityZone == nil && in.AvailabilityZoneId == nil {
		return nil, queryerr.Missing("AvailabilityZone")
	}
	zone, err := launch.ZoneName(s.network.Zones(), opt.Value(in.AvailabilityZone), opt.Value(in.AvailabilityZoneId))
	if err != nil {
		return nil, err
	}
	n, err := s.network.CreateDefaultSubnet(ctx, c.Account(), zone)
	if err != nil {
		return nil, err
	}
	return &model.CreateDefaultSubnetResult{Subnet: new(c.encodeSubnet(n, nil))}, nil
}

// deleteSubnet deletes a subnet without network interfaces.
func (s *Server) deleteSubnet(ctx context.Context, c *Call, in *model.DeleteSubnetRequest) (*model.Done, error) {
	return done(s.network.DeleteSubnet(ctx, c.Account(), opt.Value(in.SubnetId)))
}

// describeSubnets lists subnets.
func (s *Server) describeSubnets(
	ctx context.Context, c *Call, in *model.DescribeSubnetsRequest,
) (*model.DescribeSubnetsResult, error) {
	tagged, err := s.prepareDescribe(ctx, c, ids.Subnet)
	if err != nil {
		return nil, err
	}
	subnets := []model.Subnet{}
	for _, n := range c.nets.Subnets() {
		out := c.encodeSubnet(n, tagged[n.ID])
		out.BlockPublicAccessStates = publicAccess()
		subnets = append(subnets, out)
	}
	page, next, err := listing[model.Subnet]{
		items: subnets, id: func(n *model.Subnet) string { return opt.Value(n.SubnetId) }, kind: ids.Subnet,
		asked: in.SubnetIds, filters: subnetFilters,
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeSubnetsResult{Subnets: page, NextToken: next}, nil
}

// modifySubnetAttribute changes one attribute of a subnet.
func (s *Server) modifySubnetAttribute(
	ctx context.Context, c *Call, in *model.ModifySubnetAttributeRequest,
) (*model.Done, error) {
	var change network.SubnetChange
	// n counts the attributes that the request sets.
	n := 0
	flag := func(v *model.AttributeBooleanValue) *bool {
		if v == nil {
			return nil
		}
		n++
		return new(opt.Value(v.Value))
	}
	change.MapPublicIP = flag(in.MapPublicIpOnLaunch)
	change.ResourceNameA = flag(in.EnableResourceNameDnsARecordOnLaunch)
	change.ResourceNameAAAA = flag(in.EnableResourceNameDnsAAAARecordOnLaunch)
	change.AssignIPv6 = flag(in.AssignIpv6AddressOnCreation)
	change.DNS64 = flag(in.EnableDns64)
	if opt.Value(flag(in.MapCustomerOwnedIpOnLaunch)) || in.EnableLniAtDeviceIndex != nil ||
		in.DisableLniAtDeviceIndex != nil || in.CustomerOwnedIpv4Pool != nil {
		return nil, queryerr.Unsupported("Outposts are not supported.")
	}
	if t := in.PrivateDnsHostnameTypeOnLaunch; t != nil {
		change.HostnameType = t
		n++
	}
	switch {
	case n == 0:
		return nil, queryerr.New(queryerr.MissingParameter, "The request must contain exactly one attribute to modify")
	case n > 1:
		return nil, queryerr.Combination(
			"Fields for multiple attribute types specified: modify one attribute at a time.")
	}
	return done(s.network.ModifySubnet(ctx, c.Account(), opt.Value(in.SubnetId), change))
}
