package kms

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/kms/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/kms"
)

// readTags returns the tags of a request and their condition keys.
func readTags(list []model.Tag) (map[string]string, facts, error) {
	tags, f := map[string]string{}, facts{}
	for _, t := range list {
		key := "aws:requesttag/" + strings.ToLower(t.TagKey)
		if f[key] != nil { // also if only the case differs: a condition could not tell them apart
			return nil, nil, errs.New(errs.Invalid, "TagException", "Duplicate tag keys")
		}
		value := awsjson.Value(t.TagValue)
		tags[t.TagKey], f[key], f["aws:tagkeys"] = value, []string{value}, append(f["aws:tagkeys"], t.TagKey)
	}
	return tags, f, nil
}

func (s *service) tagResource(
	ctx context.Context, r *awsjson.Request, in *model.TagResourceRequest,
) (awsjson.None, error) {
	tags, f, err := readTags(in.Tags)
	if err != nil {
		return awsjson.None{}, err
	}
	return s.change(ctx, r, in.KeyId, f, func(k kms.Key) error { return s.keys.Tag(ctx, k, tags) })
}

func (s *service) untagResource(
	ctx context.Context, r *awsjson.Request, in *model.UntagResourceRequest,
) (awsjson.None, error) {
	return s.change(ctx, r, in.KeyId, facts{"aws:tagkeys": in.TagKeys}, func(k kms.Key) error {
		return s.keys.Untag(ctx, k, in.TagKeys)
	})
}

func (s *service) listResourceTags(
	ctx context.Context, r *awsjson.Request, in *model.ListResourceTagsRequest,
) (*model.ListResourceTagsResponse, error) {
	k, err := s.key(ctx, r, in.KeyId, kms.Use{})
	if err != nil {
		return nil, err
	}
	var all []model.Tag
	for name, value := range k.Tags() {
		all = append(all, model.Tag{TagKey: name, TagValue: &value})
	}
	items, next, err := page(all, func(t model.Tag) string { return t.TagKey }, in.Marker, in.Limit)
	return &model.ListResourceTagsResponse{Tags: items, NextMarker: next, Truncated: new(next != nil)}, err
}
