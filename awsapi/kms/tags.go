package kms

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// readTags returns the tags of a request and their condition keys.
func readTags(list []model.Tag) (map[string]string, conditionKeys, error) {
	all, f, folded := map[string]string{}, conditionKeys{}, map[string]bool{}
	for _, t := range list {
		if folded[strings.ToLower(t.TagKey)] { // also if only the case differs: a condition could not tell them apart
			return nil, nil, errs.New(errs.Invalid, "TagException", "Duplicate tag keys")
		}
		all[t.TagKey], folded[strings.ToLower(t.TagKey)] = opt.Value(t.TagValue), true
		tags.AddRequest(f, tags.Tag{Key: t.TagKey, Value: all[t.TagKey]})
	}
	return all, f, nil
}

func (s *service) findTagged(
	ctx context.Context, r *awsjson.Request, in *model.TagResourceRequest,
) (call, error) {
	_, f, err := readTags(in.Tags)
	if err != nil {
		return call{}, err
	}
	return s.key(ctx, r, in.KeyId, kms.Use{ContextKeys: f})
}

func (s *service) tagResource(
	ctx context.Context, c call, in *model.TagResourceRequest,
) (awsjson.None, error) {
	all, _, _ := readTags(in.Tags) // already validated by findTagged
	return awsjson.None{}, s.keys.Tag(ctx, c.key, all)
}

func (s *service) findUntagged(
	ctx context.Context, r *awsjson.Request, in *model.UntagResourceRequest,
) (call, error) {
	return s.key(ctx, r, in.KeyId, kms.Use{ContextKeys: conditionKeys{"aws:tagkeys": in.TagKeys}})
}

func (s *service) untagResource(
	ctx context.Context, c call, in *model.UntagResourceRequest,
) (awsjson.None, error) {
	return awsjson.None{}, s.keys.Untag(ctx, c.key, in.TagKeys)
}

func (s *service) listResourceTags(
	ctx context.Context, c call, in *model.ListResourceTagsRequest,
) (*model.ListResourceTagsResponse, error) {
	k := c.key
	var all []model.Tag
	for name, value := range k.Tags() {
		all = append(all, model.Tag{TagKey: name, TagValue: &value})
	}
	items, next, err := page(all, func(t model.Tag) string { return t.TagKey }, in.Marker, in.Limit)
	return &model.ListResourceTagsResponse{Tags: items, NextMarker: next, Truncated: new(next != nil)}, err
}

// tagAction translates a Resource Groups Tagging API change into an action of this service and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	if len(change.Add) == 0 {
		return "UntagResource", &model.UntagResourceRequest{KeyId: change.Resource.String(), TagKeys: change.Remove}
	}
	list := opt.Map(change.Add, func(t tags.Tag) model.Tag { return model.Tag{TagKey: t.Key, TagValue: &t.Value} })
	return "TagResource", &model.TagResourceRequest{KeyId: change.Resource.String(), Tags: list}
}
