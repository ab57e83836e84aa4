package ec2api

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func (s *Server) encodePlacementGroup(account string, g *records.PlacementGroup, t tags.Set) model.PlacementGroup {
	out := model.PlacementGroup{
		GroupName: &g.Name, GroupId: &g.ID, GroupArn: new(s.cfg.Policy.ARN(account, "placement-group", g.Name)),
		State: new("available"), Strategy: &g.Strategy, Tags: encodeTagsNonNil(t),
	}
	if g.Partitions > 0 {
		out.PartitionCount = &g.Partitions
	}
	if g.Level != "" {
		out.SpreadLevel = &g.Level
	}
	return out
}

func (s *Server) encodePlacement(i *records.Instance) *model.Placement {
	out := &model.Placement{
		AvailabilityZone: new(i.Zone), AvailabilityZoneId: new(s.network.ZoneID(i.Zone)),
		GroupName: new(i.Placement.Name), Tenancy: new("default"),
	}
	if i.Placement.Group != "" {
		out.GroupId = new(i.Placement.Group)
	}
	if i.Placement.Partition > 0 {
		out.PartitionNumber = new(i.Placement.Partition)
	}
	return out
}

var placementGroupFilters = filter.Set[model.PlacementGroup]{
	Fields: filter.Fields[model.PlacementGroup](filterNames("DescribePlacementGroups"), nil),
	Tags:   func(g *model.PlacementGroup) map[string]string { return tagMap(g.Tags) },
}

func (s *Server) createPlacementGroup(
	ctx context.Context, c *Call, in *model.CreatePlacementGroupRequest,
) (*model.CreatePlacementGroupResult, error) {
	g := records.PlacementGroup{Name: opt.Value(in.GroupName), Strategy: opt.Value(in.Strategy)}
	switch {
	case g.Name == "":
		return nil, queryerr.Missing("GroupName")
	case g.Strategy == "":
		return nil, queryerr.Missing("Strategy")
	case g.Strategy == "precision-time" || in.LinkedGroupId != nil || in.ParentGroupId != nil || in.Operator != nil:
		return nil, queryerr.Unsupported(
			"Linked, nested, managed and precision-time placement groups are not supported.")
	case in.PartitionCount != nil && g.Strategy != "partition":
		return nil, queryerr.Combination("The parameter PartitionCount can only be used with the strategy partition")
	case in.SpreadLevel != nil && g.Strategy != "spread":
		return nil, queryerr.Combination("The parameter SpreadLevel can only be used with the strategy spread")
	case g.Strategy == "partition":
		g.Partitions = *cmp.Or(in.PartitionCount, new(2))
	case g.Strategy == "spread":
		g.Level = cmp.Or(opt.Value(in.SpreadLevel), "rack")
	}
	tagged, err := newTags(ctx, in.TagSpecifications, "placement-group")
	if err != nil {
		return nil, err
	}
	made, err := s.cfg.Compute.CreatePlacementGroup(ctx, c.Account(), g, tagged)
	if err != nil {
		return nil, err
	}
	return &model.CreatePlacementGroupResult{
		PlacementGroup: new(s.encodePlacementGroup(c.Account(), made, tagged)),
	}, nil
}

func (s *Server) deletePlacementGroup(
	ctx context.Context, c *Call, in *model.DeletePlacementGroupRequest,
) (*model.Done, error) {
	return done(s.cfg.Compute.DeletePlacementGroup(ctx, c.Account(), opt.Value(in.GroupName)))
}

func (s *Server) describePlacementGroups(
	ctx context.Context, c *Call, in *model.DescribePlacementGroupsRequest,
) (*model.DescribePlacementGroupsResult, error) {
	tagged, err := s.tagsOf(ctx, c, ids.PlacementGroup)
	if err != nil {
		return nil, err
	}
	groups, err := s.cfg.Compute.PlacementGroups(ctx, c.Account())
	if err != nil {
		return nil, err
	}
	l := listing[model.PlacementGroup]{
		items: []model.PlacementGroup{}, id: func(g *model.PlacementGroup) string { return *g.GroupId },
		kind: ids.PlacementGroup, asked: in.GroupIds, filters: placementGroupFilters,
	}
	for _, g := range groups {
		l.items = append(l.items, s.encodePlacementGroup(c.Account(), g, tagged[g.ID]))
	}
	for _, name := range in.GroupNames {
		n := slices.IndexFunc(groups, func(g *records.PlacementGroup) bool { return g.Name == name })
		if n < 0 {
			return nil, records.UnknownGroup(name)
		}
		l.asked = append(l.asked, groups[n].ID)
	}
	page, _, err := l.page(c)
	return &model.DescribePlacementGroupsResult{PlacementGroups: page}, err
}

// modifyInstancePlacement changes the group of a stopped instance. An empty name takes it out of its group.
func (s *Server) modifyInstancePlacement(
	ctx context.Context, c *Call, in *model.ModifyInstancePlacementRequest,
) (*model.ModifyInstancePlacementResult, error) {
	if in.HostId != nil || in.Affinity != nil || in.HostResourceGroupArn != nil ||
		in.Tenancy != nil && *in.Tenancy != "default" {
		return nil, queryerr.Unsupported("Dedicated hosts are not supported.")
	}
	p, err := launch.Placement(opt.Value(in.GroupId), opt.Value(in.GroupName), opt.Value(in.PartitionNumber))
	if err = cmp.Or(ids.Require(ids.Instance, opt.Value(in.InstanceId)), err); err != nil {
		return nil, err
	}
	if p.Group == "" && in.GroupName == nil {
		return nil, queryerr.Missing("GroupName")
	}
	return &model.ModifyInstancePlacementResult{Return: new(true)}, s.cfg.Compute.ModifyPlacement(ctx, c.Account(),
		*in.InstanceId, p)
}
