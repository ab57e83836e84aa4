package ec2api

import (
	"context"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// regionFilters are the filters of DescribeRegions.
var regionFilters = filter.Set[model.Region]{Fields: filter.Fields[model.Region](filterNames("DescribeRegions"), nil)}

// describeRegions returns this server's region and, if the account has one, the paired region.
func (s *Server) describeRegions(
	_ context.Context, c *Call, in *model.DescribeRegionsRequest,
) (*model.DescribeRegionsResult, error) {
	describe := func(name, endpoint string) model.Region {
		return model.Region{RegionName: &name, Endpoint: &endpoint, OptInStatus: new("opt-in-not-required")}
	}
	all := []model.Region{describe(s.cfg.Region, s.cfg.Endpoint)}
	if peer := s.cfg.Regions.Peer(c.Account()); peer != nil {
		all = append(all, describe(peer.Name, peer.Endpoint))
	}
	regions, _, err := listing[model.Region]{
		items: all,
		id:    func(r *model.Region) string { return opt.Value(r.RegionName) },
		asked: in.RegionNames,
		absent: func(name string) error {
			return queryerr.New(queryerr.InvalidParameterValue, "Invalid region names: [%s]", errs.Clip(name))
		},
		filters: regionFilters,
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeRegionsResult{Regions: regions}, nil
}

var zoneFilters = filter.Set[model.AvailabilityZone]{
	Fields: filter.Fields[model.AvailabilityZone](filterNames("DescribeAvailabilityZones"),
		map[string]string{"message": "Messages.Message"}),
}

// describeAvailabilityZones lists the Availability Zones of the region.
func (s *Server) describeAvailabilityZones(
	ctx context.Context, c *Call, in *model.DescribeAvailabilityZonesRequest,
) (*model.DescribeAvailabilityZonesResult, error) {
	have := s.cfg.Network.Zones()
	zones := make([]model.AvailabilityZone, len(have))
	for i, z := range have {
		zones[i] = model.AvailabilityZone{
			ZoneName: new(z.Name), ZoneId: new(z.ID), RegionName: new(s.cfg.Region), State: new("available"),
			GroupName: new(s.cfg.Region + "-zg-1"), GroupLongName: new(s.cfg.Region + " 1"),
			NetworkBorderGroup: new(s.cfg.Region), OptInStatus: new("opt-in-not-required"),
			ZoneType: new("availability-zone"), Messages: []model.AvailabilityZoneMessage{},
		}
	}
	l := listing[model.AvailabilityZone]{
		items: zones, id: func(z *model.AvailabilityZone) string { return opt.Value(z.ZoneName) }, asked: in.ZoneNames,
		absent: func(name string) error {
			return queryerr.New(queryerr.InvalidParameterValue, "Invalid availability zone: [%s]", errs.Clip(name))
		},
		filters: zoneFilters,
	}
	if len(in.ZoneIds) > 0 {
		if len(in.ZoneNames) > 0 {
			return nil, queryerr.Combination("Zone names and zone IDs cannot be used together.")
		}
		l.id, l.asked = func(z *model.AvailabilityZone) string { return opt.Value(z.ZoneId) }, in.ZoneIds
	}
	var err error
	if zones, _, err = l.page(c); err != nil {
		return nil, err
	}
	// The zone name "verbose" is a Eucalyptus extension that also lists capacity.
	if c.verbose {
		zones, err = s.withCapacity(ctx, c, zones)
	}
	return &model.DescribeAvailabilityZonesResult{AvailabilityZones: zones}, err
}

// describeAccountAttributes returns the quotas and the default VPC of the account.
func (s *Server) describeAccountAttributes(
	_ context.Context, c *Call, in *model.DescribeAccountAttributesRequest,
) (*model.DescribeAccountAttributesResult, error) {
	vpc := "none"
	if v := c.nets.DefaultVPC(); v != nil {
		vpc = v.ID
	}
	limits := s.cfg.Network.Limits()
	all := []struct{ name, value string }{
		{"supported-platforms", "VPC"},
		{"vpc-max-security-groups-per-interface", strconv.Itoa(limits.GroupsPerNIC)},
		{"max-elastic-ips", strconv.Itoa(limits.ElasticIPs)},
		{"max-instances", strconv.FormatInt(s.cfg.Compute.MaxInstances(c.Account()), 10)},
		{"vpc-max-elastic-ips", strconv.Itoa(limits.ElasticIPs)},
		{"default-vpc", vpc},
	}
	for _, name := range in.AttributeNames {
		if !slices.ContainsFunc(all, func(a struct{ name, value string }) bool { return a.name == name }) {
			return nil, queryerr.New(queryerr.InvalidParameterValue,
				"Value (%s) for parameter attributeName is invalid. Unknown attribute name.", errs.Clip(name))
		}
	}
	out := &model.DescribeAccountAttributesResult{}
	for _, a := range all {
		if len(in.AttributeNames) == 0 || slices.Contains(in.AttributeNames, a.name) {
			out.AccountAttributes = append(out.AccountAttributes, model.AccountAttribute{
				AttributeName:   new(a.name),
				AttributeValues: []model.AccountAttributeValue{{AttributeValue: new(a.value)}},
			})
		}
	}
	return out, nil
}
