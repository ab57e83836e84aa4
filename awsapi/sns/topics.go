package sns

import (
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/sns/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/queue"
	"github.com/aureole-cloud/aureole/core/services/topic"
)

func decodeTags(list []model.Tag) tags.Set {
	return opt.Map(list, func(t model.Tag) tags.Tag { return tags.Tag{Key: *t.Key, Value: *t.Value} })
}

func findNew(_ context.Context, c *call, in *model.CreateTopicInput) (_ *call, err error) {
	c.ref = queue.Ref{Account: c.Account(), Name: *in.Name}
	if c.t, err = topic.Load(c.tx, *in.Name); err != nil {
		return c, err
	}
	given := tags.OfRequest(decodeTags(in.Tags))
	if err = c.require(c.Action, given, false); err == nil && len(in.Tags) > 0 {
		err = c.require("TagResource", given, false)
	}
	return c, err
}

func createTopic(ctx context.Context, c *call, in *model.CreateTopicInput) (*model.CreateTopicResponse, error) {
	err := c.topics.Create(ctx, c.tx, c.t, *in.Name, in.Attributes, decodeTags(in.Tags))
	return &model.CreateTopicResponse{TopicArn: new(c.topics.ARN(c.ref))}, err
}

func findDeleted(ctx context.Context, c *call, in *model.DeleteTopicInput) (*call, error) {
	if _, err := onTopic(ctx, c, in); !errors.Is(err, topic.ErrNotFound) {
		return c, err
	}
	return c, nil
}

func deleteTopic(_ context.Context, c *call, _ *model.DeleteTopicInput) (*none, error) {
	if c.t == nil {
		return nil, nil
	}
	return nil, c.topics.Delete(c.tx, c.t)
}

func getTopicAttributes(
	_ context.Context, c *call, _ *model.GetTopicAttributesInput,
) (*model.GetTopicAttributesResponse, error) {
	all, err := c.topics.Attributes(c.tx, c.t)
	return &model.GetTopicAttributesResponse{Attributes: all}, err
}

func setTopicAttributes(ctx context.Context, c *call, in *model.SetTopicAttributesInput) (*none, error) {
	if *in.AttributeName == "FifoTopic" {
		return nil, topic.Invalid("AttributeName")
	}
	if err := c.topics.Set(ctx, c.t, *in.AttributeName, opt.Value(in.AttributeValue)); err != nil {
		return nil, err
	}
	return nil, c.t.Save(c.tx)
}

func addPermission(_ context.Context, c *call, in *model.AddPermissionInput) (*none, error) {
	if slices.ContainsFunc(in.ActionName, func(action string) bool { return !slices.Contains(sharedActions, action) }) {
		return nil, topic.Invalid("Policy statement action out of service scope!")
	}
	g := &queue.Grant{Resource: *in.TopicArn, Accounts: in.AWSAccountId, Actions: in.ActionName}
	if added, err := c.t.Policy.Edit(*in.Label, g); err != nil {
		return nil, topic.Invalid("Policy Error: %s", errs.Clip(err.Error()))
	} else if !added {
		return nil, topic.Invalid("Statement already exists")
	}
	return nil, c.t.Save(c.tx)
}

func removePermission(_ context.Context, c *call, in *model.RemovePermissionInput) (*none, error) {
	// A nil grant removes the labeled statement.
	if _, err := c.t.Policy.Edit(*in.Label, nil); err != nil {
		return nil, topic.Invalid("Policy Error: %s", errs.Clip(err.Error()))
	}
	return nil, c.t.Save(c.tx)
}

func listTopics(_ context.Context, c *call, in *model.ListTopicsInput) (*model.ListTopicsResponse, error) {
	p, err := newPager[model.Topic](c, in.NextToken)
	if err != nil {
		return nil, err
	}
	for row, err := range topic.List(c.tx, p.After) {
		if err != nil {
			return nil, err
		}
		if !p.Add(model.Topic{TopicArn: new(c.topics.ARN(row.Record.Ref))}, row.Name) {
			break
		}
	}
	return &model.ListTopicsResponse{Topics: p.Items, NextToken: p.Next}, nil
}

// onResource finds the topic of an action on tags.
func onResource[In any](_ context.Context, c *call, in In) (*call, error) {
	var given tags.Conditions
	switch in := any(in).(type) {
	case *model.TagResourceRequest:
		given = tags.OfRequest(decodeTags(in.Tags))
	case *model.UntagResourceRequest:
		given = tags.Conditions{"aws:tagkeys": in.TagKeys}
	}
	_, err := c.find("ResourceArn", awshttp.Text(in, "ResourceArn"), given)
	if errors.Is(err, topic.ErrNotFound) {
		err = errs.New(errs.NotFound, "ResourceNotFound", "Resource does not exist")
	}
	return c, err
}

func tagResource(_ context.Context, c *call, in *model.TagResourceRequest) (*model.TagResourceResponse, error) {
	if err := c.t.Tag(decodeTags(in.Tags)); err != nil {
		return nil, err
	}
	return &model.TagResourceResponse{}, c.t.Save(c.tx)
}

func untagResource(_ context.Context, c *call, in *model.UntagResourceRequest) (*model.UntagResourceResponse, error) {
	for _, key := range in.TagKeys {
		tags.Remove(c.t.Tags, key)
	}
	return &model.UntagResourceResponse{}, c.t.Save(c.tx)
}

func listTagsForResource(
	_ context.Context, c *call, _ *model.ListTagsForResourceRequest,
) (*model.ListTagsForResourceResponse, error) {
	encode := func(t tags.Tag) model.Tag { return model.Tag{Key: &t.Key, Value: &t.Value} }
	return &model.ListTagsForResourceResponse{Tags: opt.Map(tags.FromMap(c.t.Tags), encode)}, nil
}

// tagAction translates a Resource Groups Tagging API change into an action of this service and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	p := change.Params("Tags.member", "TagKeys.member.%d")
	p["ResourceArn"] = change.Resource.String()
	return change.Choose("TagResource", "UntagResource"), p
}
