package ec2api

import (
	"context"
	"net/netip"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// encodeIPv6Addresses returns the IPv6 addresses of an interface, and the primary one if there is one.
func encodeIPv6Addresses(n *network.Interface) (all []model.InstanceIpv6Address, primary *string) {
	all = make([]model.InstanceIpv6Address, len(n.IPv6))
	for i, a := range n.IPv6 {
		all[i] = model.InstanceIpv6Address{Ipv6Address: new(a.String()), IsPrimaryIpv6: new(i == 0 && n.PrimaryIPv6)}
	}
	if n.PrimaryIPv6 {
		primary = all[0].Ipv6Address
	}
	return all, primary
}

// encodePrefixes appends delegated prefixes to the list of their address family. It is generic because the API model
// has several types for each.
func encodePrefixes[V4 ~struct{ Ipv4Prefix *string }, V6 ~struct{ Ipv6Prefix *string }](
	all []netip.Prefix, v4 *[]V4, v6 *[]V6,
) {
	for _, p := range all {
		if p.Addr().Is4() {
			*v4 = append(*v4, V4{new(p.String())})
		} else {
			*v6 = append(*v6, V6{new(p.String())})
		}
	}
}

// extraAddresses returns the IPv6 addresses and the prefixes that a request asks for a new interface.
func extraAddresses(in *model.CreateNetworkInterfaceRequest) (network.ExtraAddresses, error) {
	x, err := network.ParseExtraAddresses(
		encodeEach(in.Ipv6Addresses, func(a model.InstanceIpv6Address) string { return opt.Value(a.Ipv6Address) }),
		encodeEach(in.Ipv4Prefixes, func(p model.Ipv4PrefixSpecificationRequest) string {
			return opt.Value(p.Ipv4Prefix)
		}),
		encodeEach(in.Ipv6Prefixes, func(p model.Ipv6PrefixSpecificationRequest) string {
			return opt.Value(p.Ipv6Prefix)
		}))
	x.IPv6Count = in.Ipv6AddressCount
	x.IPv4PrefixCount, x.IPv6PrefixCount = opt.Value(in.Ipv4PrefixCount), opt.Value(in.Ipv6PrefixCount)
	return x, err
}

// assignIPv4Prefixes is the form of AssignPrivateIpAddresses that delegates prefixes.
func (s *Server) assignIPv4Prefixes(
	ctx context.Context, c *Call, in *model.AssignPrivateIpAddressesRequest,
) (*model.AssignPrivateIpAddressesResult, error) {
	if len(in.PrivateIpAddresses) > 0 || in.SecondaryPrivateIpAddressCount != nil {
		return nil, queryerr.Combination("Addresses and prefixes cannot be assigned in the same request.")
	}
	x, err := network.ParseExtraAddresses(nil, in.Ipv4Prefixes, nil)
	if err != nil {
		return nil, err
	}
	x.IPv4PrefixCount = opt.Value(in.Ipv4PrefixCount)
	_, added, err := s.network.AssignExtra(ctx, c.Account(), *in.NetworkInterfaceId, x)
	out := &model.AssignPrivateIpAddressesResult{NetworkInterfaceId: in.NetworkInterfaceId}
	// Only IPv4 prefixes were added, so the IPv6 list is a placeholder.
	encodePrefixes(added, &out.AssignedIpv4Prefixes, new([]model.Ipv6PrefixSpecification))
	return out, err
}

// assignIPv6Addresses adds IPv6 addresses or prefixes to a network interface.
func (s *Server) assignIPv6Addresses(
	ctx context.Context, c *Call, in *model.AssignIpv6AddressesRequest,
) (*model.AssignIpv6AddressesResult, error) {
	x, err := network.ParseExtraAddresses(in.Ipv6Addresses, nil, in.Ipv6Prefixes)
	if err != nil {
		return nil, err
	}
	x.IPv6Count, x.IPv6PrefixCount = in.Ipv6AddressCount, opt.Value(in.Ipv6PrefixCount)
	if x.Empty() {
		return nil, queryerr.Missing("ipv6Addresses, ipv6AddressCount, ipv6Prefixes or ipv6PrefixCount")
	}
	addresses, prefixes, err := s.network.AssignExtra(ctx, c.Account(), *in.NetworkInterfaceId, x)
	return &model.AssignIpv6AddressesResult{
		NetworkInterfaceId: in.NetworkInterfaceId, AssignedIpv6Addresses: encodeEach(addresses, netip.Addr.String),
		AssignedIpv6Prefixes: encodeEach(prefixes, netip.Prefix.String),
	}, err
}

// unassignIPv6Addresses removes IPv6 addresses or prefixes from a network interface.
func (s *Server) unassignIPv6Addresses(
	ctx context.Context, c *Call, in *model.UnassignIpv6AddressesRequest,
) (*model.UnassignIpv6AddressesResult, error) {
	x, err := network.ParseExtraAddresses(in.Ipv6Addresses, nil, in.Ipv6Prefixes)
	if err != nil {
		return nil, err
	}
	if x.Empty() {
		return nil, queryerr.Missing("ipv6Addresses or ipv6Prefixes")
	}
	return &model.UnassignIpv6AddressesResult{
		NetworkInterfaceId: in.NetworkInterfaceId, UnassignedIpv6Addresses: in.Ipv6Addresses,
		UnassignedIpv6Prefixes: in.Ipv6Prefixes,
	}, s.network.UnassignAddresses(ctx, c.Account(), *in.NetworkInterfaceId, x.IPv6, x.IPv6Prefixes...)
}
