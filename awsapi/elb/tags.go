package elb

import (
	"cmp"

	"github.com/aureole-cloud/aureole/awsapi/elb/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func addTags(c *call, in *model.AddTagsInput, _ *model.AddTagsOutput) error {
	all, err := elbserver.Try(in.LoadBalancerNames, c.Classic)
	for _, r := range all {
		err = cmp.Or(err, r.Tags().Add(c.RequestTags()))
	}
	return err
}

func removeTags(c *call, in *model.RemoveTagsInput, _ *model.RemoveTagsOutput) error {
	all, err := elbserver.Try(in.LoadBalancerNames, c.Classic)
	for _, r := range all {
		for _, t := range in.Tags {
			delete(*r.Tags(), awsjson.Value(t.Key))
		}
	}
	return err
}

func describeTags(c *call, in *model.DescribeTagsInput, out *model.DescribeTagsOutput) error {
	all, err := elbserver.Try(in.LoadBalancerNames, c.Classic)
	out.TagDescriptions = elbserver.Each(all, func(r balancer.Resource) model.TagDescription {
		return model.TagDescription{
			LoadBalancerName: new(r.Balancer.Name()), Tags: elbserver.Each(r.Tags().Sorted(), encodeTag),
		}
	})
	return err
}

func encodeTag(p balancer.Pair) model.Tag { return model.Tag{Key: &p.Key, Value: &p.Value} }
