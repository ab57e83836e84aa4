package elbv2

import (
	"cmp"
	"net/netip"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

const ipv4, ipv6, dualstack = "ipv4", "ipv6", "dualstack"

func createLoadBalancer(c *call, in *model.CreateLoadBalancerInput, out *model.CreateLoadBalancerOutput) error {
	b, err := c.NewBalancer(balancer.Type(opt.Or(in.Type, "application")), *in.Name,
		opt.Value(in.Scheme) == "internal")
	if err != nil {
		return err
	}
	applyAddressType(b, in.IpAddressType)
	if err := applySubnets(c, b, in.Subnets, in.SubnetMappings); err != nil {
		return err
	}
	if err := c.SetSecurityGroups(b, in.SecurityGroups); err != nil {
		return err
	}
	if err := c.TagNew(&b.Tags); err != nil {
		return err
	}
	b, err = c.CreateBalancer(b)
	c.AfterCommit = func() { out.LoadBalancers = []model.LoadBalancer{encodeBalancer(c, b)} }
	return err
}

func applySubnets(c *call, b *balancer.Balancer, ids []string, mappings []model.SubnetMapping) (err error) {
	subnets := elbserver.Subnets(ids)
	for _, m := range mappings {
		s := balancer.Subnet{ID: opt.Value(m.SubnetId), Allocation: opt.Value(m.AllocationId)}
		if text := opt.Value(m.PrivateIPv4Address); text != "" {
			if s.Address, err = netip.ParseAddr(text); err != nil || !s.Address.Is4() {
				return balancer.Invalid("'%s' is not a valid IPv4 address", text)
			}
		}
		if text := opt.Value(m.IPv6Address); text != "" {
			if s.IPv6, err = netip.ParseAddr(text); err != nil || !s.IPv6.Is6() || s.IPv6.Zone() != "" {
				return balancer.Invalid("'%s' is not a valid IPv6 address", text)
			}
		}
		subnets = append(subnets, s)
	}
	// Exactly one of the two parameters must be given.
	if err := checkSelection(c, 1, "Subnets", "SubnetMappings"); err != nil {
		return err
	}
	return c.SetSubnets(b, subnets)
}

func deleteLoadBalancer(c *call, _ *model.DeleteLoadBalancerInput, _ *model.DeleteLoadBalancerOutput) error {
	return c.DeleteBalancer(c.Resource.Balancer)
}

func describeLoadBalancers(
	c *call, in *model.DescribeLoadBalancersInput, out *model.DescribeLoadBalancersOutput,
) error {
	// At most one of the two parameters may be given.
	if err := checkSelection(c, 0, "LoadBalancerArns", "Names"); err != nil {
		return err
	}
	all, err := elbserver.Try(in.Names, c.BalancerNamed)
	found, err2 := findAll(c, balancer.KindBalancer, in.LoadBalancerArns)
	if err := cmp.Or(err, err2); err != nil {
		return err
	}
	for _, r := range found {
		all = append(all, r.Balancer)
	}
	if len(all) > 0 {
		all, out.NextMarker, err = elbserver.Page(c, all, (*balancer.Balancer).Name)
	} else {
		all, out.NextMarker, err = elbserver.List(c, c.Balancers)
	}
	out.LoadBalancers = opt.Map(all,
		func(b *balancer.Balancer) model.LoadBalancer { return encodeBalancer(c, b) })
	return err
}

func encodeBalancer(c *call, b *balancer.Balancer) model.LoadBalancer {
	state, reason := c.State(b)
	return model.LoadBalancer{
		LoadBalancerArn: new(c.BalancerARN(b.ID)), LoadBalancerName: new(b.Name()), DNSName: new(c.DNSName(b)),
		CanonicalHostedZoneId: new(elbserver.HostedZone), CreatedTime: &b.Created, VpcId: &b.VPC,
		Scheme: new(elbserver.Scheme(b.Internal)), Type: new(string(b.Type)), IpAddressType: addressType(b),
		State:             &model.LoadBalancerState{Code: &state, Reason: opt.NonZero(reason)},
		AvailabilityZones: encodeZones(c, b), SecurityGroups: b.Groups,
		EnforceSecurityGroupInboundRulesOnPrivateLinkTraffic: opt.NonZero(b.Attributes.PrivateLinkRules),
	}
}

func encodeZones(c *call, b *balancer.Balancer) []model.AvailabilityZone {
	return opt.Map(b.Subnets, func(s balancer.Subnet) model.AvailabilityZone {
		var a model.LoadBalancerAddress
		if s.Allocation != "" {
			a.AllocationId, a.IpAddress = &s.Allocation, new(c.ElasticIP(s))
		} else if s.Address.IsValid() {
			a.PrivateIPv4Address = new(s.Address.String())
		}
		if s.IPv6.IsValid() {
			a.IPv6Address = new(s.IPv6.String())
		}
		chosen := []model.LoadBalancerAddress{}
		if a != (model.LoadBalancerAddress{}) {
			chosen = append(chosen, a)
		}
		return model.AvailabilityZone{ZoneName: &s.Zone, SubnetId: &s.ID, LoadBalancerAddresses: chosen}
	})
}

func setSubnets(c *call, in *model.SetSubnetsInput, out *model.SetSubnetsOutput) error {
	applyAddressType(c.Resource.Balancer, in.IpAddressType)
	err := applySubnets(c, c.Resource.Balancer, in.Subnets, in.SubnetMappings)
	out.AvailabilityZones, out.IpAddressType = encodeZones(c, c.Resource.Balancer), addressType(c.Resource.Balancer)
	return err
}

func setSecurityGroups(c *call, in *model.SetSecurityGroupsInput, out *model.SetSecurityGroupsOutput) error {
	rules := &c.Resource.Balancer.Attributes.PrivateLinkRules
	*rules = opt.Or(in.EnforceSecurityGroupInboundRulesOnPrivateLinkTraffic, *rules)
	out.EnforceSecurityGroupInboundRulesOnPrivateLinkTraffic = opt.NonZero(*rules)
	out.SecurityGroupIds = in.SecurityGroups
	return c.SetSecurityGroups(c.Resource.Balancer, in.SecurityGroups)
}

func setIPAddressType(c *call, in *model.SetIpAddressTypeInput, out *model.SetIpAddressTypeOutput) error {
	out.IpAddressType = in.IpAddressType
	// The transaction validates and saves changes to c.Resource when the action returns.
	applyAddressType(c.Resource.Balancer, in.IpAddressType)
	return nil
}

func applyAddressType(b *balancer.Balancer, given *string) {
	switch opt.Value(given) {
	case dualstack:
		b.Dualstack = true
	case ipv4:
		b.Dualstack = false
		for k := range b.Subnets {
			b.Subnets[k].IPv6 = netip.Addr{}
		}
	}
}

func addressType(b *balancer.Balancer) *string {
	if b.Dualstack {
		return new(dualstack)
	}
	return new(ipv4)
}

func unsupported(name, value string) error {
	return balancer.Invalid("The value '%s' of %s is not supported by this server", value, name)
}

// describeCapacityReservation always reports no reservation, since no supported action creates one.
func describeCapacityReservation(
	_ *call, _ *model.DescribeCapacityReservationInput, out *model.DescribeCapacityReservationOutput,
) error {
	out.CapacityReservationState = []model.ZonalCapacityReservationState{}
	return nil
}
