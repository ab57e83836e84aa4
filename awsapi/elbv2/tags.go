package elbv2

import (
	"cmp"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func addTags(c *call, in *model.AddTagsInput, _ *model.AddTagsOutput) error {
	all, err := findAll(c, "", in.ResourceArns)
	for _, r := range all {
		err = cmp.Or(err, r.Tags().Add(c.RequestTags()))
	}
	return err
}

func removeTags(c *call, in *model.RemoveTagsInput, _ *model.RemoveTagsOutput) error {
	all, err := findAll(c, "", in.ResourceArns)
	for _, r := range all {
		for _, key := range in.TagKeys {
			delete(*r.Tags(), key)
		}
	}
	return err
}

func describeTags(c *call, in *model.DescribeTagsInput, out *model.DescribeTagsOutput) error {
	all, err := findAll(c, "", in.ResourceArns)
	for i, r := range all {
		out.TagDescriptions = append(out.TagDescriptions, model.TagDescription{
			ResourceArn: &in.ResourceArns[i], Tags: elbserver.Each(r.Tags().Sorted(), encodeTag),
		})
	}
	return err
}

func encodeTag(p balancer.Pair) model.Tag { return model.Tag{Key: &p.Key, Value: &p.Value} }
