package cloudwatch

import (
	"context"

	"github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

func decodeTags(list []model.Tag) []tags.Tag {
	return opt.Map(list, func(t model.Tag) tags.Tag { return tags.Tag{Key: t.Key, Value: *t.Value} })
}

func encodeTags(list []tags.Tag) []model.Tag {
	return opt.Map(list, func(t tags.Tag) model.Tag { return model.Tag{Key: t.Key, Value: &t.Value} })
}

func (c call) tag(set []tags.Tag, remove []string) error {
	// Authorization has loaded exactly one dashboard or alarm.
	if len(c.dashboards) > 0 {
		return c.dashboards[0].Tag(c.Tx, set, remove)
	}
	return c.alarms[0].Tag(c.Tx, set, remove)
}

func tagResource(_ context.Context, c call, in *model.TagResourceInput) (out model.TagResourceOutput, _ error) {
	return out, c.tag(decodeTags(in.Tags), nil)
}

func untagResource(_ context.Context, c call, in *model.UntagResourceInput) (out model.UntagResourceOutput, _ error) {
	return out, c.tag(nil, in.TagKeys)
}

func listTagsForResource(
	_ context.Context, c call, _ *model.ListTagsForResourceInput,
) (*model.ListTagsForResourceOutput, error) {
	var all map[string]string
	if len(c.dashboards) > 0 {
		all = c.dashboards[0].Tags
	} else if len(c.alarms) > 0 {
		all = c.alarms[0].Tags
	}
	return &model.ListTagsForResourceOutput{Tags: encodeTags(tags.FromMap(all))}, nil
}

// tagAction translates a Resource Groups Tagging API change into a CloudWatch action and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	if len(change.Add) > 0 {
		return "TagResource", &model.TagResourceInput{ResourceARN: change.Resource.String(),
			Tags: encodeTags(change.Add)}
	}
	return "UntagResource", &model.UntagResourceInput{ResourceARN: change.Resource.String(), TagKeys: change.Remove}
}
