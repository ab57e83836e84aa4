package cloudwatch

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// decodeTags returns the tags of a request and their condition keys, which are valid even with an error.
func decodeTags(list []model.Tag) (tags map[string]string, keys map[string][]string, err error) {
	tags, keys = map[string]string{}, map[string][]string{}
	for _, t := range list {
		if _, twice := tags[t.Key]; twice {
			err = invalid(metric.InvalidValue, "The parameter Tags has the key %s twice.", errs.Clip(t.Key))
		}
		tags[t.Key], keys["aws:tagkeys"] = *t.Value, append(keys["aws:tagkeys"], t.Key)
		iam.AddTagCondition(keys, "aws:requesttag/", t.Key, *t.Value)
	}
	return tags, keys, err
}

// tagged returns the name of the alarm with an ARN, and a Permit that also demands that the alarm exists.
func (s *service) tagged(ctx context.Context, r *request, arn string, keys map[string][]string) (string, alarm.Permit) {
	name, own := strings.CutPrefix(arn, s.alarms.ARN(r.Who.AccountID, ""))
	return name, func(name string, a *alarm.Alarm) error {
		err := s.permit(ctx, r, keys)(name, a)
		if err == nil && (a == nil || !own) {
			return errs.New(errs.NotFound, noSuchResource, "The resource %s does not exist.", errs.Clip(arn))
		}
		return err
	}
}

func (s *service) tagResource(ctx context.Context, r *request, in *model.TagResourceInput) (out model.TagResourceOutput,
	_ error) {
	tags, keys, err := decodeTags(in.Tags)
	if err != nil {
		return out, err
	}
	name, may := s.tagged(ctx, r, in.ResourceARN, keys)
	return out, s.alarms.Tag(ctx, r.Who.AccountID, name, tags, nil, may)
}

func (s *service) untagResource(ctx context.Context, r *request,
	in *model.UntagResourceInput) (out model.UntagResourceOutput, _ error) {
	name, may := s.tagged(ctx, r, in.ResourceARN, map[string][]string{"aws:tagkeys": in.TagKeys})
	return out, s.alarms.Tag(ctx, r.Who.AccountID, name, nil, in.TagKeys, may)
}

func (s *service) listTagsForResource(
	ctx context.Context, r *request, in *model.ListTagsForResourceInput,
) (*model.ListTagsForResourceOutput, error) {
	name, may := s.tagged(ctx, r, in.ResourceARN, nil)
	found, err := s.alarms.Get(ctx, r.Who.AccountID, []string{name}, may)
	if err != nil {
		return nil, err
	}
	tags := found[0].Tags
	return &model.ListTagsForResourceOutput{Tags: convert(slices.Sorted(maps.Keys(tags)), func(key string) model.Tag {
		return model.Tag{Key: key, Value: new(tags[key])}
	})}, nil
}
