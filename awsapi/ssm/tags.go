package ssm

import (
	"context"

	"github.com/aureole-cloud/aureole/awsapi/ssm/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

const resourceType = "Parameter"

func decodeTags(list []model.Tag) []tags.Tag {
	return opt.Map(list, func(t model.Tag) tags.Tag { return tags.Tag{Key: t.Key, Value: *t.Value} })
}

func encodeTags(list []tags.Tag) []model.Tag {
	return opt.Map(list, func(t tags.Tag) model.Tag { return model.Tag{Key: t.Key, Value: &t.Value} })
}

// findResource is like find for the actions on tags, which have errors of their own.
func (s *service) findResource(r *awsjson.Request, kind, id string, keys tags.Conditions) (call, error) {
	c, err := s.find(r, id, keys)
	switch {
	case err != nil:
	case kind != resourceType:
		err = errs.New(errs.Invalid, "InvalidResourceType", "This server has only resources of the type Parameter.")
	case !c.exists():
		err = errs.New(errs.NotFound, "InvalidResourceId", "The parameter %s does not exist.", errs.Clip(id))
	}
	return c, err
}

func (s *service) findTagged(_ context.Context, r *awsjson.Request, in *model.AddTagsToResourceRequest) (call, error) {
	return s.findResource(r, in.ResourceType, *in.ResourceId, tags.OfRequest(decodeTags(in.Tags)))
}

func addTagsToResource(
	_ context.Context, c call, in *model.AddTagsToResourceRequest,
) (*model.AddTagsToResourceResult, error) {
	return &model.AddTagsToResourceResult{}, c.parameter.Tag(c.Tx, decodeTags(in.Tags), nil)
}

func (s *service) findUntagged(
	_ context.Context, r *awsjson.Request, in *model.RemoveTagsFromResourceRequest,
) (call, error) {
	return s.findResource(r, in.ResourceType, *in.ResourceId, tags.Conditions{"aws:tagkeys": in.TagKeys})
}

func removeTagsFromResource(
	_ context.Context, c call, in *model.RemoveTagsFromResourceRequest,
) (*model.RemoveTagsFromResourceResult, error) {
	return &model.RemoveTagsFromResourceResult{}, c.parameter.Tag(c.Tx, nil, in.TagKeys)
}

func (s *service) findListed(
	_ context.Context, r *awsjson.Request, in *model.ListTagsForResourceRequest,
) (call, error) {
	return s.findResource(r, in.ResourceType, *in.ResourceId, nil)
}

func listTagsForResource(
	_ context.Context, c call, _ *model.ListTagsForResourceRequest,
) (*model.ListTagsForResourceResult, error) {
	return &model.ListTagsForResourceResult{TagList: encodeTags(tags.FromMap(c.parameter.Tags))}, nil
}

// tagAction translates a Resource Groups Tagging API change into an SSM action and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	id := new(change.Resource.String())
	if len(change.Add) > 0 {
		return "AddTagsToResource",
			&model.AddTagsToResourceRequest{ResourceType: resourceType, ResourceId: id, Tags: encodeTags(change.Add)}
	}
	return "RemoveTagsFromResource",
		&model.RemoveTagsFromResourceRequest{ResourceType: resourceType, ResourceId: id, TagKeys: change.Remove}
}
