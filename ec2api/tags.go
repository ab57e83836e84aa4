package ec2api

import (
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// maxTagged is the maximum number of resources in a request that changes tags.
const maxTagged = 1000

// createTags adds tags to resources of any kind: to all of them, or to none.
func (s *Server) createTags(ctx context.Context, c *Call, in *model.CreateTagsRequest) (*model.Done, error) {
	if len(in.Resources) > maxTagged {
		return nil, tooManyTagged()
	}
	list := make([]tags.Tag, len(in.Tags))
	for i := range in.Tags {
		list[i] = tags.Tag{Key: opt.Value(in.Tags[i].Key), Value: opt.Value(in.Tags[i].Value)}
	}
	// One special tag controls volume mirroring. Check it first, and apply it once the tags are stored.
	allow := func(id string) error { return s.authorizeAlso(ctx, c, "ModifyVolume", "volume", id) }
	if err := s.cfg.Compute.ApplyMirrorTag(ctx, c.Account(), in.Resources, list, true, allow); err != nil {
		return nil, err
	}
	if err := s.cfg.Tags.Create(ctx, c.Account(), in.Resources, list); err != nil {
		return nil, err
	}
	if err := s.cfg.Compute.ApplyMirrorTag(ctx, c.Account(), in.Resources, list, false, allow); err != nil {
		return nil, err
	}
	return &model.Done{}, nil
}

func tooManyTagged() error {
	return queryerr.New(queryerr.InvalidParameterValue, "The request names more than %d resources.", maxTagged)
}

// deleteTags removes tags from resources. A tag in the request without a value removes the tag with this key. With a
// value, even an empty one, it removes the tag only if it has this value. Without tags in the request, all are removed.
func (s *Server) deleteTags(ctx context.Context, c *Call, in *model.DeleteTagsRequest) (*model.Done, error) {
	if len(in.Resources) > maxTagged {
		return nil, tooManyTagged()
	}
	list := make([]tags.Removal, len(in.Tags))
	for i := range in.Tags {
		list[i] = tags.Removal{Key: opt.Value(in.Tags[i].Key), Value: in.Tags[i].Value}
	}
	if err := s.cfg.Tags.Remove(ctx, c.Account(), in.Resources, list); err != nil {
		return nil, err
	}
	return &model.Done{}, nil
}

var tagFilters = filter.Set[model.TagDescription]{
	Fields: map[string]func(*model.TagDescription) []string{
		"key":           func(t *model.TagDescription) []string { return []string{*t.Key} },
		"resource-id":   func(t *model.TagDescription) []string { return []string{*t.ResourceId} },
		"resource-type": func(t *model.TagDescription) []string { return []string{*t.ResourceType} },
		"value":         func(t *model.TagDescription) []string { return []string{*t.Value} },
	},
	Tags: func(t *model.TagDescription) map[string]string { return map[string]string{*t.Key: *t.Value} },
}

// Limits of MaxResults, which the model does not have.
const (
	minTagPage = 5
	maxTagPage = 1000
)

// describeTags lists the tags of all resources of the account.
func (s *Server) describeTags(
	ctx context.Context, c *Call, in *model.DescribeTagsRequest,
) (*model.DescribeTagsResult, error) {
	if n := in.MaxResults; n != nil && (*n < minTagPage || *n > maxTagPage) {
		return nil, queryerr.New(queryerr.InvalidParameterValue,
			"Value ( %d ) for parameter maxResults is invalid. Expecting a value between %d and %d.", *n, minTagPage,
			maxTagPage)
	}
	page, next, err := listing[model.TagDescription]{
		source: s.tagSource(ctx, c), filters: tagFilters,
		id: func(t *model.TagDescription) string { return *t.ResourceId + tagSeparator + *t.Key },
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeTagsResult{Tags: page, NextToken: next}, nil
}

// tagSeparator joins the resource ID and the tag key in a tag's pagination ID.
const tagSeparator = "\x00"

// tagSource returns a source of the account's tags, sorted by resource ID and key.
func (s *Server) tagSource(ctx context.Context, c *Call) *source[model.TagDescription] {
	only := resourcesIn(c.common.Filters)
	return &source[model.TagDescription]{walk: func(after string, yield func(model.TagDescription) bool) error {
		// Resume at the resource on which the previous page ended, since it may have more tags.
		first, _, _ := strings.Cut(after, tagSeparator)
		return s.withTags(ctx, c, func(tagged *tags.Cursor) error {
			if only == nil {
				return tagged.Each(first, func(id string, set tags.Set) bool {
					return describeSet(id, set, after, yield)
				})
			}
			for _, id := range only {
				set, err := tagged.Of(id)
				if err != nil || !describeSet(id, set, after, yield) {
					return err
				}
			}
			return nil
		})
	}}
}

// resourcesIn returns the sorted resource IDs in the filters, or nil if the filters do not restrict them.
func resourcesIn(filters []model.Filter) []string {
	for i := range filters {
		if opt.Value(filters[i].Name) == "resource-id" &&
			!slices.ContainsFunc(filters[i].Values, func(v string) bool { return !filter.Plain(v) }) {
			named := slices.Sorted(slices.Values(filters[i].Values))
			return slices.Compact(named)
		}
	}
	return nil
}

// describeSet yields a resource's tags whose pagination IDs follow after. It returns false if yield does.
func describeSet(id string, set tags.Set, after string, yield func(model.TagDescription) bool) bool {
	k, _ := ids.KindOf(id)
	kind := k.Names().Type
	for _, t := range set {
		if id+tagSeparator+t.Key > after &&
			!yield(model.TagDescription{
				ResourceId: new(id), ResourceType: new(kind), Key: new(t.Key), Value: new(t.Value),
			}) {
			return false
		}
	}
	return true
}

// tagsFor returns the tags that a request specifies for new resources of type want, such as "vpc". It returns an error
// if there are tags for other types, except for those in also.
func tagsFor(specs []model.TagSpecification, want string, also ...string) (tags.Set, error) {
	return decodeTagSpecifications(specs).For(want, also...)
}

// newTags is like tagsFor, but adds the reserved tags that ctx carries (see package preset). It is for resources that
// CloudFormation stacks can create.
func newTags(ctx context.Context, specs []model.TagSpecification, want string, also ...string) (tags.Set, error) {
	given, err := tagsFor(specs, want, also...)
	return given.WithReserved(tags.FromMap(preset.Of(ctx).Tags)), err
}

func decodeTagSpecifications(specs []model.TagSpecification) tags.Specifications {
	out := make(tags.Specifications, len(specs))
	for i, spec := range specs {
		out[i].ResourceType = opt.Value(spec.ResourceType)
		for _, t := range spec.Tags {
			out[i].Tags = append(out[i].Tags, tags.Tag{Key: opt.Value(t.Key), Value: opt.Value(t.Value)})
		}
	}
	return out
}

// encodeTags converts tags to their API representation. Without tags, the element is omitted.
func encodeTags(s tags.Set) []model.Tag {
	if len(s) == 0 {
		return nil
	}
	out := make([]model.Tag, len(s))
	for i := range s {
		out[i] = model.Tag{Key: new(s[i].Key), Value: new(s[i].Value)}
	}
	return out
}

// encodeTagsNonNil is like encodeTags, but for resources whose element for tags is never omitted.
func encodeTagsNonNil(s tags.Set) []model.Tag {
	if len(s) == 0 {
		return []model.Tag{}
	}
	return encodeTags(s)
}

// tagMap returns tags as a map, for filters.
func tagMap(list []model.Tag) map[string]string {
	m := make(map[string]string, len(list))
	for i := range list {
		m[opt.Value(list[i].Key)] = opt.Value(list[i].Value)
	}
	return m
}

// tagAction translates a service-independent tag change into a CreateTags or DeleteTags call. It returns "" if the
// ARN's resource type does not match its ID.
func tagAction(change awshttp.TagChange) (string, any) {
	resourceType, id, _ := strings.Cut(change.Resource.Resource, "/")
	if kind, ok := ids.KindOf(id); !ok || kind.Names().Type != resourceType {
		return "", nil
	}
	p := change.Params("Tag", "Tag.%d.Key")
	p["ResourceId.1"] = id
	return change.Choose("CreateTags", "DeleteTags"), p
}
