package ec2api

import (
	"cmp"
	"context"
	"fmt"
	"hash/crc32"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// hostedZone is a placeholder, as for load balancers.
const hostedZone = "Z00000000AUREOLE"

func (c *Call) encodeEndpoint(e *network.Endpoint, t tags.Set) *model.VpcEndpoint {
	out := &model.VpcEndpoint{
		VpcEndpointId: &e.ID, VpcEndpointType: new("Gateway"), VpcId: &e.VPC, OwnerId: &e.Account,
		ServiceName: new(c.srv.network.EndpointServiceName(e.Service)), ServiceRegion: &c.srv.cfg.Region,
		PolicyDocument: &e.Policy, RouteTableIds: neverNil(c.nets.EndpointRouteTables(e.ID)),
		SubnetIds: []string{}, State: new("available"),
		Groups: []model.SecurityGroupIdentifier{}, NetworkInterfaceIds: []string{}, DnsEntries: []model.DnsEntry{},
		IpAddressType: new("ipv4"), DnsOptions: &model.DnsOptions{DnsRecordIpType: new("service-defined")},
		PrivateDnsEnabled: new(false), RequesterManaged: new(false), CreationTimestamp: &e.Created,
		Tags: encodeTagsNonNil(t),
	}
	// Service is set for interface endpoints, and empty for S3 gateway endpoints.
	if e.Service != "" {
		out.VpcEndpointType, out.PrivateDnsEnabled = new("Interface"), new(!e.NoPrivateDNS)
		out.DnsEntries = []model.DnsEntry{{DnsName: new(e.ID + network.EndpointDomain), HostedZoneId: new(hostedZone)}}
		out.DnsOptions.DnsRecordIpType = new("ipv4")
	}
	if e.RecordType != "" {
		out.DnsOptions.DnsRecordIpType = &e.RecordType
	}
	for _, g := range c.encodeGroups(e.Groups) {
		out.Groups = append(out.Groups, model.SecurityGroupIdentifier(g))
	}
	for _, id := range e.Interfaces {
		if n := c.nets.Interface(id); n != nil {
			out.NetworkInterfaceIds = append(out.NetworkInterfaceIds, id)
			out.SubnetIds = append(out.SubnetIds, n.Subnet)
		}
	}
	return out
}

// addEndpointOptions copies to c the DNS and subnet options that CreateVpcEndpoint and ModifyVpcEndpoint share.
func addEndpointOptions(
	c *network.EndpointChange, dns *model.DnsOptionsSpecification, subnets []model.SubnetConfiguration,
) error {
	c.RecordType, c.Addresses = opt.Value(opt.Value(dns).DnsRecordIpType), map[string]netip.Addr{}
	for _, s := range subnets {
		a, _ := netip.ParseAddr(opt.Value(s.Ipv4))
		if s.Ipv4 != nil && !a.Is4() {
			return queryerr.Value("ipv4", *s.Ipv4)
		}
		c.Addresses[opt.Value(s.SubnetId)] = a
	}
	return nil
}

// endpointService maps a full endpoint service name to its short name, such as "s3". It returns "" for an unknown name.
func (s *Server) endpointService(name string) string {
	for _, service := range network.EndpointServices() {
		if s.network.EndpointServiceName(service) == name {
			return service
		}
	}
	return ""
}

func unknownService(name string) error {
	return queryerr.New("InvalidServiceName", "The Vpc Endpoint Service '%s' does not exist", errs.Clip(name))
}

var endpointFilters = filter.Set[model.VpcEndpoint]{
	Fields: filter.Fields[model.VpcEndpoint](filterNames("DescribeVpcEndpoints"),
		map[string]string{"vpc-endpoint-state": "State"}),
	Tags: func(x *model.VpcEndpoint) map[string]string { return tagMap(x.Tags) },
}

// createVpcEndpoint creates a gateway endpoint for S3, or an interface endpoint.
func (s *Server) createVpcEndpoint(
	ctx context.Context, c *Call, in *model.CreateVpcEndpointRequest,
) (*model.CreateVpcEndpointResult, error) {
	kind, service := cmp.Or(opt.Value(in.VpcEndpointType), "Gateway"), s.endpointService(opt.Value(in.ServiceName))
	switch err := s.onlyThisRegion("ServiceRegion", in.ServiceRegion); {
	case err != nil:
		return nil, err
	case in.ServiceName == nil:
		return nil, queryerr.Missing("serviceName")
	case service == "":
		return nil, unknownService(*in.ServiceName)
	case kind == "Gateway" && service == "s3":
		// Package network represents the S3 gateway endpoint by an empty service name.
		service = ""
	case kind != "Interface":
		return nil, queryerr.New("InvalidParameter", "Endpoint type (%s) does not match available service types.", kind)
	}
	tagged, err := newTags(ctx, in.TagSpecifications, "vpc-endpoint")
	if err != nil {
		return nil, err
	}
	settings := network.EndpointChange{
		Policy: opt.Value(in.PolicyDocument), AddTables: in.RouteTableIds, Service: service,
		PrivateDNS: in.PrivateDnsEnabled, AddSubnets: in.SubnetIds, AddGroups: in.SecurityGroupIds,
	}
	if err := addEndpointOptions(&settings, in.DnsOptions, in.SubnetConfigurations); err != nil {
		return nil, err
	}
	e, err := s.network.CreateEndpoint(ctx, c.Account(), *in.VpcId, settings, tagged, c.Token())
	if err != nil {
		return nil, err
	}
	return &model.CreateVpcEndpointResult{VpcEndpoint: c.encodeEndpoint(e, tagged), ClientToken: in.ClientToken}, nil
}

// modifyVpcEndpoint changes an endpoint.
func (s *Server) modifyVpcEndpoint(
	ctx context.Context, c *Call, in *model.ModifyVpcEndpointRequest,
) (*model.ModifyVpcEndpointResult, error) {
	change := network.EndpointChange{
		Policy: opt.Value(in.PolicyDocument), AddTables: in.AddRouteTableIds, RemoveTables: in.RemoveRouteTableIds,
		PrivateDNS: in.PrivateDnsEnabled, AddSubnets: in.AddSubnetIds, RemoveSubnets: in.RemoveSubnetIds,
		AddGroups: in.AddSecurityGroupIds, RemoveGroups: in.RemoveSecurityGroupIds,
	}
	if err := addEndpointOptions(&change, in.DnsOptions, in.SubnetConfigurations); err != nil {
		return nil, err
	}
	if opt.Value(in.ResetPolicy) {
		if change.Policy != "" {
			return nil, queryerr.Combination("The parameter ResetPolicy cannot be used with PolicyDocument.")
		}
		change.Policy = network.FullAccessPolicy
	}
	err := s.network.ModifyEndpoint(ctx, c.Account(), *in.VpcEndpointId, change)
	return &model.ModifyVpcEndpointResult{Return: new(true)}, err
}

// deleteVpcEndpoints deletes endpoints, and lists those that do not exist.
func (s *Server) deleteVpcEndpoints(
	ctx context.Context, c *Call, in *model.DeleteVpcEndpointsRequest,
) (*model.DeleteVpcEndpointsResult, error) {
	if err := ids.Require(ids.VPCEndpoint, in.VpcEndpointIds...); err != nil {
		return nil, err
	}
	out := &model.DeleteVpcEndpointsResult{}
	for _, id := range in.VpcEndpointIds {
		switch err := s.network.DeleteEndpoint(ctx, c.Account(), id); {
		case err == nil:
		case errs.KindOf(err) == errs.NotFound:
			reason := &model.UnsuccessfulItemError{
				Code: new("InvalidVpcEndpoint.NotFound"), Message: &queryerr.From(err).Message,
			}
			out.Unsuccessful = append(out.Unsuccessful, model.UnsuccessfulItem{ResourceId: &id, Error: reason})
		default:
			return nil, err
		}
	}
	return out, nil
}

// describeVpcEndpoints lists endpoints.
func (s *Server) describeVpcEndpoints(
	ctx context.Context, c *Call, in *model.DescribeVpcEndpointsRequest,
) (*model.DescribeVpcEndpointsResult, error) {
	page, next, err := networkListing[network.Endpoint, model.VpcEndpoint]{
		kind: ids.VPCEndpoint, asked: in.VpcEndpointIds, filters: endpointFilters,
		records: c.nets.Endpoints, encode: c.encodeEndpoint,
		recordID: func(r *network.Endpoint) string { return r.ID },
		itemID:   func(x *model.VpcEndpoint) string { return *x.VpcEndpointId },
	}.page(ctx, s, c)
	return &model.DescribeVpcEndpointsResult{VpcEndpoints: page, NextToken: next}, err
}

var endpointServiceFilters = filter.Set[model.ServiceDetail]{
	Fields: filter.Fields[model.ServiceDetail](filterNames("DescribeVpcEndpointServices"),
		map[string]string{"service-type": "ServiceType.ServiceType"}),
	Tags: func(x *model.ServiceDetail) map[string]string { return tagMap(x.Tags) },
}

// describeVpcEndpointServices lists each service once for each type of endpoint that it can have.
func (s *Server) describeVpcEndpointServices(
	_ context.Context, c *Call, in *model.DescribeVpcEndpointServicesRequest,
) (*model.DescribeVpcEndpointServicesResult, error) {
	s3 := model.ServiceDetail{
		ServiceName: new(s.network.S3ServiceName()), ServiceId: new("vpce-svc-00000000063a5400a"),
		Owner:       new("amazon"),
		ServiceType: []model.ServiceTypeDetail{{ServiceType: new("Gateway")}}, ServiceRegion: &s.cfg.Region,
		VpcEndpointPolicySupported: new(true), AcceptanceRequired: new(false), ManagesVpcEndpoints: new(false),
		SupportedIpAddressTypes: []string{"ipv4"}, BaseEndpointDnsNames: []string{}, Tags: encodeTagsNonNil(nil),
		AvailabilityZones: encodeEach(s.network.Zones(), func(z network.Zone) string { return z.Name }),
	}
	for _, name := range in.ServiceNames {
		if s.endpointService(name) == "" {
			return nil, unknownService(name)
		}
	}
	l := listing[model.ServiceDetail]{
		items: []model.ServiceDetail{s3}, filters: endpointServiceFilters,
		id: func(d *model.ServiceDetail) string { return *d.ServiceId },
	}
	for _, service := range network.EndpointServices() {
		d := s3
		d.ServiceName = new(s.network.EndpointServiceName(service))
		// Services are not stored, so derive a stable ID from the name.
		d.ServiceId = new(fmt.Sprintf("vpce-svc-01%015x", crc32.ChecksumIEEE([]byte(service))))
		d.ServiceType = []model.ServiceTypeDetail{{ServiceType: new("Interface")}}
		l.items = append(l.items, d)
	}
	l.items = slices.DeleteFunc(l.items, func(d model.ServiceDetail) bool {
		return len(in.ServiceNames) > 0 && !slices.Contains(in.ServiceNames, *d.ServiceName) ||
			len(in.ServiceRegions) > 0 && !slices.Contains(in.ServiceRegions, s.cfg.Region)
	})
	page, next, err := l.page(c)
	names := encodeEach(page, func(d model.ServiceDetail) string { return *d.ServiceName })
	return &model.DescribeVpcEndpointServicesResult{ServiceDetails: page, ServiceNames: names, NextToken: next}, err
}
