package ec2api

import (
	"context"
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

func (c *Call) encodeEndpoint(e *network.Endpoint, t tags.Set) *model.VpcEndpoint {
	return &model.VpcEndpoint{
		VpcEndpointId: &e.ID, VpcEndpointType: new("Gateway"), VpcId: &e.VPC, OwnerId: &e.Account,
		ServiceName: new(c.srv.network.S3ServiceName()), ServiceRegion: &c.srv.cfg.Region, State: new("available"),
		PolicyDocument: &e.Policy, RouteTableIds: neverNil(c.nets.EndpointRouteTables(e.ID)),
		SubnetIds: []string{},
		Groups:    []model.SecurityGroupIdentifier{}, NetworkInterfaceIds: []string{}, DnsEntries: []model.DnsEntry{},
		IpAddressType: new("ipv4"), DnsOptions: &model.DnsOptions{DnsRecordIpType: new("service-defined")},
		PrivateDnsEnabled: new(false), RequesterManaged: new(false), CreationTimestamp: &e.Created, Tags: allTags(t),
	}
}

func unknownService(name string) error {
	return queryerr.New("InvalidServiceName", "The Vpc Endpoint Service '%s' does not exist", errs.Clip(name))
}

var endpointFilters = filter.Set[model.VpcEndpoint]{
	Fields: filter.Fields[model.VpcEndpoint](filterNames("DescribeVpcEndpoints"),
		map[string]string{"vpc-endpoint-state": "State"}),
	Tags: func(x *model.VpcEndpoint) map[string]string { return tagMap(x.Tags) },
}

// createVpcEndpoint creates a gateway endpoint for S3.
func (s *Server) createVpcEndpoint(
	ctx context.Context, c *Call, in *model.CreateVpcEndpointRequest,
) (*model.CreateVpcEndpointResult, error) {
	switch err := s.onlyThisRegion("ServiceRegion", in.ServiceRegion); {
	case err != nil:
		return nil, err
	case in.ServiceName == nil:
		return nil, queryerr.Missing("serviceName")
	case *in.ServiceName != s.network.S3ServiceName():
		return nil, unknownService(*in.ServiceName)
	}
	tagged, err := tagsFor(in.TagSpecifications, "vpc-endpoint")
	if err != nil {
		return nil, err
	}
	settings := network.EndpointChange{Policy: opt.Value(in.PolicyDocument), AddTables: in.RouteTableIds}
	e, err := s.network.CreateEndpoint(ctx, c.Account(), *in.VpcId, settings, tagged, c.Token())
	if err != nil {
		return nil, err
	}
	return &model.CreateVpcEndpointResult{VpcEndpoint: c.encodeEndpoint(e, tagged), ClientToken: in.ClientToken}, nil
}

// modifyVpcEndpoint changes the policy and the route tables of an endpoint.
func (s *Server) modifyVpcEndpoint(
	ctx context.Context, c *Call, in *model.ModifyVpcEndpointRequest,
) (*model.ModifyVpcEndpointResult, error) {
	change := network.EndpointChange{
		Policy: opt.Value(in.PolicyDocument), AddTables: in.AddRouteTableIds, RemoveTables: in.RemoveRouteTableIds,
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
	tagged, err := s.described(ctx, c, ids.VPCEndpoint)
	if err != nil {
		return nil, err
	}
	l := listing[model.VpcEndpoint]{
		kind: ids.VPCEndpoint, asked: in.VpcEndpointIds, filters: endpointFilters,
		id: func(x *model.VpcEndpoint) string { return *x.VpcEndpointId },
	}
	for _, x := range c.nets.Endpoints() {
		l.items = append(l.items, *c.encodeEndpoint(x, tagged[x.ID]))
	}
	page, next, err := l.page(c)
	return &model.DescribeVpcEndpointsResult{VpcEndpoints: page, NextToken: next}, err
}

var endpointServiceFilters = filter.Set[model.ServiceDetail]{
	Fields: filter.Fields[model.ServiceDetail](filterNames("DescribeVpcEndpointServices"),
		map[string]string{"service-type": "ServiceType.ServiceType"}),
	Tags: func(x *model.ServiceDetail) map[string]string { return tagMap(x.Tags) },
}

// describeVpcEndpointServices lists S3, the only service that has endpoints.
func (s *Server) describeVpcEndpointServices(
	_ context.Context, c *Call, in *model.DescribeVpcEndpointServicesRequest,
) (*model.DescribeVpcEndpointServicesResult, error) {
	s3 := model.ServiceDetail{
		ServiceName: new(s.network.S3ServiceName()), ServiceId: new("vpce-svc-00000000063a5400a"),
		Owner:       new("amazon"),
		ServiceType: []model.ServiceTypeDetail{{ServiceType: new("Gateway")}}, ServiceRegion: &s.cfg.Region,
		VpcEndpointPolicySupported: new(true), AcceptanceRequired: new(false), ManagesVpcEndpoints: new(false),
		SupportedIpAddressTypes: []string{"ipv4"}, BaseEndpointDnsNames: []string{}, Tags: allTags(nil),
		AvailabilityZones: encodeEach(s.network.Zones(), func(z network.Zone) string { return z.Name }),
	}
	l := listing[model.ServiceDetail]{
		asked: in.ServiceNames, absent: unknownService, filters: endpointServiceFilters,
		id: func(d *model.ServiceDetail) string { return *d.ServiceName },
	}
	if len(in.ServiceRegions) == 0 || slices.Contains(in.ServiceRegions, s.cfg.Region) {
		l.items = append(l.items, s3)
	}
	page, _, err := l.page(c)
	names := encodeEach(page, func(d model.ServiceDetail) string { return *d.ServiceName })
	return &model.DescribeVpcEndpointServicesResult{ServiceDetails: page, ServiceNames: names}, err
}
