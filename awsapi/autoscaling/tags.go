package autoscaling

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

const resourceType = "auto-scaling-group"

func checkTag(t model.Tag, group string) error {
	if cmp.Or(opt.Value(t.ResourceType), resourceType) != resourceType ||
		cmp.Or(opt.Value(t.ResourceId), group) != group {
		return autoscaling.Invalid("A tag must have the ResourceType %s and its group as ResourceId.", resourceType)
	}
	return nil
}

func decodeTag(t model.Tag) autoscaling.Tag {
	return autoscaling.Tag{
		Tag: tags.Tag{Key: *t.Key, Value: opt.Value(t.Value)}, Propagate: *cmp.Or(t.PropagateAtLaunch, new(true)),
	}
}

func encodeTags(g *autoscaling.Group) []model.TagDescription {
	return opt.Map(g.Tags, func(t autoscaling.Tag) model.TagDescription {
		return model.TagDescription{ResourceId: &g.Name, ResourceType: new(resourceType), Key: &t.Key, Value: &t.Value,
			PropagateAtLaunch: &t.Propagate}
	})
}

func (c *call) tagsByGroup(list []model.Tag) (given map[autoscaling.Ref][]autoscaling.Tag, err error) {
	given = map[autoscaling.Ref][]autoscaling.Tag{}
	for _, t := range list {
		// c.tagged holds the groups that the request was authorized on, by name.
		ref := c.tagged[opt.Value(t.ResourceId)]
		given[ref], err = append(given[ref], decodeTag(t)), cmp.Or(err, checkTag(t, ref.Name))
	}
	return given, err
}

func createOrUpdateTags(ctx context.Context, c *call, in *model.CreateOrUpdateTagsType) (*none, error) {
	given, err := c.tagsByGroup(in.Tags)
	if err != nil {
		return nil, err
	}
	return nil, c.AutoScaling.Tag(ctx, c.caller(), given)
}

func deleteTags(ctx context.Context, c *call, in *model.DeleteTagsType) (*none, error) {
	given, err := c.tagsByGroup(in.Tags)
	if err != nil {
		return nil, err
	}
	return nil, c.AutoScaling.Untag(ctx, c.caller(), given)
}

// maxFilterValues limits the total number of filter values in a request, which bounds the matching cost per tag.
const maxFilterValues = 200

func checkFilters(filters []model.Filter, known func(name string) bool) error {
	values := 0
	for _, f := range filters {
		if !known(opt.Value(f.Name)) {
			return autoscaling.Invalid("Filter type %s is not correct.", errs.Clip(opt.Value(f.Name)))
		}
		if values += max(1, len(f.Values)); values > maxFilterValues {
			return autoscaling.Invalid("Filters may have at most %d values together.", maxFilterValues)
		}
	}
	return nil
}

func isGroupFilter(name string) bool {
	return name == "tag-key" || name == "tag-value" || strings.HasPrefix(name, "tag:")
}

// hasTag reports whether g matches a DescribeAutoScalingGroups tag filter.
func hasTag(g *autoscaling.Group, f model.Filter) bool {
	return slices.ContainsFunc(g.Tags, func(t autoscaling.Tag) bool {
		return *f.Name == "tag-key" && matchesFilter(f.Values, t.Key) ||
			(*f.Name == "tag-value" || *f.Name == "tag:"+t.Key) && matchesFilter(f.Values, t.Value)
	})
}

func describeTags(ctx context.Context, c *call, in *model.DescribeTagsType) (*model.TagsType, error) {
	// The filter names, in the same order as fields below.
	names := []string{resourceType, "key", "value", "propagate-at-launch"}
	field := func(name string) int { return slices.Index(names, strings.ToLower(name)) }
	if err := checkFilters(in.Filters, func(name string) bool { return field(name) >= 0 }); err != nil {
		return nil, err
	}
	items, next, err := paged(c, in.NextToken, in.MaxRecords, func(p *page[model.TagDescription]) error {
		return p.eachGroup(ctx, c, nil, func(g *autoscaling.Group) {
			for _, t := range encodeTags(g) {
				fields := []string{g.Name, *t.Key, *t.Value, strconv.FormatBool(*t.PropagateAtLaunch)}
				excludes := func(f model.Filter) bool { return !matchesFilter(f.Values, fields[field(*f.Name)]) }
				if !slices.ContainsFunc(in.Filters, excludes) {
					p.add(t, g.Name, *t.Key)
				}
			}
		})
	})
	return &model.TagsType{Tags: items, NextToken: next}, err
}

// tagAction tags a group without propagating the tags to its instances.
func tagAction(change awshttp.TagChange) (string, any) {
	_, name, ok := strings.Cut(change.Resource.Resource, ":autoScalingGroupName/")
	if !ok || !strings.HasPrefix(change.Resource.Resource, "autoScalingGroup:") {
		// An empty action means that the resource cannot be tagged.
		return "", nil
	}
	p := change.Params("Tags.member", "Tags.member.%d.Key")
	for n := range len(change.Add) + len(change.Remove) {
		item := "Tags.member." + strconv.Itoa(n+1)
		p[item+".ResourceId"], p[item+".PropagateAtLaunch"] = name, "false"
	}
	return change.Choose("CreateOrUpdateTags", "DeleteTags"), p
}
