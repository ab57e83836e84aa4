package ec2api

import (
	"cmp"
	"context"
	"maps"
	"net/netip"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func (c *Call) encodeInterface(n *network.Interface, t tags.Set) model.NetworkInterface {
	primary := &n.Addresses[0]
	out := model.NetworkInterface{
		Association: c.encodePublic(n, primary), AvailabilityZone: new(n.Zone), Description: new(n.Description),
		Groups: c.encodeGroups(n.Groups), InterfaceType: new("interface"),
		Ipv6Addresses: []model.NetworkInterfaceIpv6Address{}, MacAddress: new(n.MAC), NetworkInterfaceId: new(n.ID),
		OwnerId: new(n.Account), PrivateDnsName: c.privateName(n, primary),
		PrivateIpAddress: new(primary.Private.String()), RequesterManaged: new(n.RequesterManaged),
		RequesterId: optional(n.Requester), SourceDestCheck: new(n.SourceDestCheck), Status: new("available"),
		SubnetId: new(n.Subnet), VpcId: new(n.VPC), TagSet: encodeTagsNonNil(t), PublicDnsName: new(""),
		Operator: ownOperator(),
	}
	if out.Association != nil && *out.Association.PublicDnsName != "" {
		out.PublicDnsName = out.Association.PublicDnsName
		out.PublicIpDnsNameOptions = &model.PublicIpDnsNameOptions{
			DnsHostnameType: new("public-ipv4-dns-name"), PublicIpv4DnsName: out.PublicDnsName,
		}
	}
	for i := range n.Addresses {
		a := &n.Addresses[i]
		out.PrivateIpAddresses = append(out.PrivateIpAddresses, model.NetworkInterfacePrivateIpAddress{
			Association: c.encodePublic(n, a), Primary: new(i == 0), PrivateDnsName: c.privateName(n, a),
			PrivateIpAddress: new(a.Private.String()),
		})
	}
	ipv6, primaryIPv6 := encodeIPv6Addresses(n)
	for _, a := range ipv6 {
		out.Ipv6Addresses = append(out.Ipv6Addresses,
			model.NetworkInterfaceIpv6Address{Ipv6Address: a.Ipv6Address, IsPrimaryIpv6: a.IsPrimaryIpv6})
	}
	out.Ipv6Address, out.ConnectionTrackingConfiguration = primaryIPv6, encodeTracking(n.Tracking)
	encodePrefixes(n.Prefixes, &out.Ipv4Prefixes, &out.Ipv6Prefixes)
	if n.Requester == network.EndpointRequester {
		out.InterfaceType = new("vpc_endpoint")
	}
	// Load balancer and VPC endpoint interfaces have no stored attachment, so synthesize one.
	if n.Balancer != "" || n.Requester == network.EndpointRequester {
		out.Status, out.Attachment = new("in-use"), encodeAttachment(&network.Attachment{
			ID: "ela-attach" + strings.TrimPrefix(n.ID, "eni"), InstanceAccount: n.Requester, DeviceIndex: 1,
			Time: n.Created,
		})
		out.Attachment.InstanceId = nil
	}
	if n.OfNetworkBalancer() {
		out.InterfaceType, out.Attachment.InstanceOwnerId = new("network_load_balancer"), new("amazon-aws")
	}
	if n.NATGateway != "" {
		out.Status, out.InterfaceType = new("in-use"), new("nat_gateway")
	}
	if n.Attachment != nil {
		out.Status, out.Attachment = new("in-use"), encodeAttachment(n.Attachment)
	}
	return out
}

func decodeTracking(in *model.ConnectionTrackingSpecificationRequest) (network.Tracking, error) {
	t := opt.Value(in)
	return network.NewTracking(t.TcpEstablishedTimeout, t.UdpTimeout, t.UdpStreamTimeout)
}

func encodeTracking(t network.Tracking) *model.ConnectionTrackingConfiguration {
	if t = t.InForce(); t.IsZero() {
		return nil
	}
	return &model.ConnectionTrackingConfiguration{
		TcpEstablishedTimeout: &t.TCP, UdpTimeout: &t.UDP, UdpStreamTimeout: &t.UDPStream,
	}
}

// privateName returns the private DNS name of an address, or nil if DNS hostnames are disabled in its VPC.
func (c *Call) privateName(n *network.Interface, a *network.Address) *string {
	if v := c.nets.VPC(n.VPC); v == nil || !v.DNSHostnames {
		return nil
	}
	return new(c.srv.network.PrivateName(a.Private))
}

// publicName returns the public DNS name of an address, or "" if it has none in its VPC.
func (c *Call) publicName(n *network.Interface, a netip.Addr) string {
	return c.srv.network.PublicName(c.nets.VPC(n.VPC), a)
}

func encodeAttachment(a *network.Attachment) *model.NetworkInterfaceAttachment {
	return &model.NetworkInterfaceAttachment{
		AttachTime: new(a.Time), AttachmentId: new(a.ID), DeleteOnTermination: new(a.DeleteOnTermination),
		DeviceIndex: new(a.DeviceIndex), NetworkCardIndex: new(a.NetworkCard), InstanceId: new(a.Instance),
		InstanceOwnerId: new(a.InstanceAccount), Status: new(cmp.Or(a.State, "attached")),
	}
}

// automatic is the IpOwnerId for public addresses that were assigned automatically.
const automatic = "amazon"

// encodePublic returns the public address that is associated with a private one, or nil if there is none. Automatically
// assigned addresses do not belong to the account.
func (c *Call) encodePublic(n *network.Interface, a *network.Address) *model.NetworkInterfaceAssociation {
	if !a.Public.IsValid() {
		return nil
	}
	owner := automatic
	if a.Allocation != "" {
		owner = n.Account
	}
	return &model.NetworkInterfaceAssociation{
		AllocationId: optional(a.Allocation), AssociationId: optional(a.Association), IpOwnerId: new(owner),
		PublicDnsName: new(c.publicName(n, a.Public)), PublicIp: new(a.Public.String()),
	}
}

// encodeGroups returns the IDs and names of groups.
func (c *Call) encodeGroups(groups []string) []model.GroupIdentifier {
	out := make([]model.GroupIdentifier, 0, len(groups))
	for _, id := range groups {
		if g := c.nets.Group(id); g != nil {
			out = append(out, model.GroupIdentifier{GroupId: new(id), GroupName: new(g.Name)})
		}
	}
	return out
}

// createNetworkInterface creates a network interface. It is not attached to an instance.
func (s *Server) createNetworkInterface(
	ctx context.Context, c *Call, in *model.CreateNetworkInterfaceRequest,
) (*model.CreateNetworkInterfaceResult, error) {
	extra, err := extraAddresses(in)
	if err != nil {
		return nil, err
	}
	tagged, err := newTags(ctx, in.TagSpecifications, "network-interface")
	if err != nil {
		return nil, err
	}
	spec := network.InterfaceSpec{
		Subnet: opt.Value(in.SubnetId), Groups: in.Groups, Description: opt.Value(in.Description),
		SecondaryN: opt.Value(in.SecondaryPrivateIpAddressCount), Tags: tagged,
		Requester: c.Who.UserID, Extra: extra, PrimaryIPv6: opt.Value(in.EnablePrimaryIpv6),
	}
	if spec.Tracking, err = decodeTracking(in.ConnectionTrackingSpecification); err != nil {
		return nil, err
	}
	if spec.SecondaryN < 0 {
		return nil, queryerr.Value("secondaryPrivateIpAddressCount", strconv.Itoa(spec.SecondaryN))
	}
	if spec.Private, spec.Secondary, err = privateAddresses(in.PrivateIpAddress, in.PrivateIpAddresses); err != nil {
		return nil, err
	}
	if len(spec.Secondary) > 0 && spec.SecondaryN > 0 {
		return nil, queryerr.Combination(
			"secondaryPrivateIpAddressCount cannot be used together with secondary addresses.")
	}
	n, err := s.network.CreateInterface(ctx, c.Account(), spec, c.Token())
	if err != nil {
		return nil, err
	}
	out := c.encodeInterface(n, tagged)
	out.Status, out.PublicDnsName = new("pending"), nil // like AWS, although it is available immediately
	return &model.CreateNetworkInterfaceResult{NetworkInterface: &out, ClientToken: in.ClientToken}, nil
}

// privateAddresses returns the primary private address and the secondary ones that a request specifies for a new
// interface.
func privateAddresses(
	single *string, list []model.PrivateIpAddressSpecification,
) (primary netip.Addr, more []netip.Addr, err error) {
	if primary, err = ipv4("privateIpAddress", single); err != nil {
		return primary, nil, err
	}
	for i := range list {
		a, err := ipv4("privateIpAddresses", list[i].PrivateIpAddress)
		switch {
		case err != nil:
			return primary, nil, err
		case !a.IsValid():
			return primary, nil, queryerr.Missing("privateIpAddress")
		case !opt.Value(list[i].Primary):
			more = append(more, a)
		case primary.IsValid():
			return primary, nil, queryerr.Combination("Only one primary private IP address can be specified.")
		default:
			primary = a
		}
	}
	return primary, more, nil
}

// deleteNetworkInterface deletes a network interface that is not attached to an instance.
func (s *Server) deleteNetworkInterface(
	ctx context.Context, c *Call, in *model.DeleteNetworkInterfaceRequest,
) (*model.Done, error) {
	return done(s.network.DeleteInterface(ctx, c.Account(), opt.Value(in.NetworkInterfaceId)))
}

// describeNetworkInterfaces lists network interfaces.
func (s *Server) describeNetworkInterfaces(
	ctx context.Context, c *Call, in *model.DescribeNetworkInterfacesRequest,
) (*model.DescribeNetworkInterfacesResult, error) {
	if err := s.ensureDefaultVPC(ctx, c); err != nil {
		return nil, err
	}
	filters := interfaceFilters
	// This filter needs the server's zones, so add it to a copy of the shared map.
	filters.Fields = maps.Clone(filters.Fields)
	filters.Fields["availability-zone-id"] = func(n *model.NetworkInterface) []string {
		return []string{s.network.ZoneID(opt.Value(n.AvailabilityZone))}
	}
	page, next, err := listing[model.NetworkInterface]{
		source: c.interfaceSource().source(ctx, s, c), id: func(n *model.NetworkInterface) string {
			return opt.Value(n.NetworkInterfaceId)
		}, kind: ids.NetworkInterface,
		asked: in.NetworkInterfaceIds, filters: filters, exclusive: "networkInterfaceIdSet",
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeNetworkInterfacesResult{NetworkInterfaces: page, NextToken: next}, nil
}

func (c *Call) interfaceSource() networkSource[network.Interface, model.NetworkInterface] {
	by := func(x network.InterfaceIndex) func(string) []string {
		return func(value string) []string { return c.nets.InterfaceIDs(x, value) }
	}
	return networkSource[network.Interface, model.NetworkInterface]{
		after: c.nets.InterfacesAfter, get: c.nets.Interface, show: c.encodeInterface,
		id: func(n *network.Interface) string { return n.ID },
		candidates: map[string]func(string) []string{
			"network-interface-id": func(id string) []string { return []string{id} },
			"group-id":             by(network.InGroup), "subnet-id": by(network.InSubnet), "vpc-id": by(network.InVPC),
			"attachment.instance-id": func(id string) (all []string) {
				for _, nic := range c.nets.AttachedTo(id) {
					all = append(all, nic.ID)
				}
				return all
			},
		},
	}
}

// assignPrivateIPAddresses assigns secondary private addresses to a network interface.
func (s *Server) assignPrivateIPAddresses(
	ctx context.Context, c *Call, in *model.AssignPrivateIpAddressesRequest,
) (*model.AssignPrivateIpAddressesResult, error) {
	if len(in.Ipv4Prefixes) > 0 || opt.Value(in.Ipv4PrefixCount) != 0 {
		return s.assignIPv4Prefixes(ctx, c, in)
	}
	named, err := ipv4s("privateIpAddresses", in.PrivateIpAddresses)
	if err != nil {
		return nil, err
	}
	n := opt.Value(in.SecondaryPrivateIpAddressCount)
	switch {
	case len(named) > 0 && in.SecondaryPrivateIpAddressCount != nil:
		return nil, queryerr.Combination(
			"The parameters privateIpAddresses and secondaryPrivateIpAddressCount cannot be used together.")
	case len(named) == 0 && n <= 0:
		return nil, queryerr.New(queryerr.MissingParameter,
			"Either privateIpAddresses or secondaryPrivateIpAddressCount must be specified.")
	}
	added, err := s.network.AssignAddresses(ctx, c.Account(), opt.Value(in.NetworkInterfaceId), named, n,
		opt.Value(in.AllowReassignment))
	if err != nil {
		return nil, err
	}
	out := &model.AssignPrivateIpAddressesResult{NetworkInterfaceId: in.NetworkInterfaceId}
	for _, a := range added {
		out.AssignedPrivateIpAddresses = append(out.AssignedPrivateIpAddresses,
			model.AssignedPrivateIpAddress{PrivateIpAddress: new(a.String())})
	}
	return out, nil
}

// unassignPrivateIPAddresses removes secondary private addresses from a network interface.
func (s *Server) unassignPrivateIPAddresses(
	ctx context.Context, c *Call, in *model.UnassignPrivateIpAddressesRequest,
) (*model.Done, error) {
	x, err := network.ParseExtraAddresses(nil, in.Ipv4Prefixes, nil)
	if err != nil {
		return nil, err
	}
	named, err := ipv4s("privateIpAddresses", in.PrivateIpAddresses)
	if err != nil {
		return nil, err
	}
	if len(named) == 0 && x.Empty() {
		return nil, queryerr.Missing("privateIpAddresses")
	}
	return done(s.network.UnassignAddresses(ctx, c.Account(), *in.NetworkInterfaceId, named, x.IPv4Prefixes...))
}

var interfaceFilters = filter.Set[model.NetworkInterface]{
	Fields: mergeFields(filter.Fields[model.NetworkInterface](filterNames("DescribeNetworkInterfaces"),
		map[string]string{
			"addresses":                      "PrivateIpAddresses",
			"addresses.association.owner-id": "PrivateIpAddresses.Association.IpOwnerId",
			"group-id":                       "Groups.GroupId",
			"group-name":                     "Groups.GroupName",
		}), map[string]func(*model.NetworkInterface) []string{
		// unlike most filters, it can match an empty value
		"description": func(n *model.NetworkInterface) []string { return []string{opt.Value(n.Description)} },
	}),
	Tags: func(x *model.NetworkInterface) map[string]string { return tagMap(x.TagSet) },
}
