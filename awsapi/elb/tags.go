package elb

import (
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/elb/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func addTags(c *call, in *model.AddTagsInput, _ *model.AddTagsOutput) error {
	// Load each load balancer. The transaction saves changes to them when the action returns.
	all, err := elbserver.Try(in.LoadBalancerNames, c.Classic)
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
	all, err := elbserver.Try(in.LoadBalancerNames, c.Classic)
	for _, r := range all {
		for _, t := range in.Tags {
			tags.Remove(*r.Tags(), opt.Value(t.Key))
		}
	}
	return err
}

func describeTags(c *call, in *model.DescribeTagsInput, out *model.DescribeTagsOutput) error {
	all, err := elbserver.Try(in.LoadBalancerNames, c.Classic)
	out.TagDescriptions = opt.Map(all, func(r balancer.Resource) model.TagDescription {
		return model.TagDescription{
			LoadBalancerName: new(r.Balancer.Name()), Tags: opt.Map(r.Tags().Sorted(), encodeTag),
		}
	})
	return err
}

func encodeTag(p tags.Tag) model.Tag { return model.Tag{Key: &p.Key, Value: &p.Value} }

// tagAction translates a Resource Groups Tagging API change into an action and its input. It returns "" for anything
// but a classic load balancer.
func tagAction(change awshttp.TagChange) (string, any) {
	name, ok := strings.CutPrefix(change.Resource.Resource, "loadbalancer/")
	if !ok || strings.Contains(name, "/") {
		return "", nil
	}
	p := change.Params("Tags.member", "Tags.member.%d.Key")
	p["LoadBalancerNames.member.1"] = name
	return change.Choose("AddTags", "RemoveTags"), p
}
