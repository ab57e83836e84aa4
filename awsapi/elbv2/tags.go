package elbv2

import (
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

func addTags(c *call, in *model.AddTagsInput, _ *model.AddTagsOutput) error {
	// The empty kind accepts any resource type. The transaction saves changes to the loaded resources when the action
	// returns.
	all, err := findAll(c, "", in.ResourceArns)
	if err != nil {
		return err
	}
	for _, r := range all {
		if err := r.Tags().Add(c.RequestTags()); err != nil {
			return err
		}
	}
	return nil
}

func removeTags(c *call, in *model.RemoveTagsInput, _ *model.RemoveTagsOutput) error {
	all, err := findAll(c, "", in.ResourceArns)
	for _, r := range all {
		for _, key := range in.TagKeys {
			tags.Remove(*r.Tags(), key)
		}
	}
	return err
}

func describeTags(c *call, in *model.DescribeTagsInput, out *model.DescribeTagsOutput) error {
	all, err := findAll(c, "", in.ResourceArns)
	for i, r := range all {
		out.TagDescriptions = append(out.TagDescriptions, model.TagDescription{
			ResourceArn: &in.ResourceArns[i], Tags: opt.Map(r.Tags().Sorted(), encodeTag),
		})
	}
	return err
}

func encodeTag(p tags.Tag) model.Tag { return model.Tag{Key: &p.Key, Value: &p.Value} }

// tagAction translates a Resource Groups Tagging API change into an action and its input. It returns "" for a resource
// of another API.
func tagAction(change awshttp.TagChange) (string, any) {
	if strings.Count(change.Resource.Resource, "/") < 2 { // a classic load balancer
		return "", nil
	}
	p := change.Params("Tags.member", "TagKeys.member.%d")
	p["ResourceArns.member.1"] = change.Resource.String()
	return change.Choose("AddTags", "RemoveTags"), p
}
