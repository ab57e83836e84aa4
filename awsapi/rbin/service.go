// Package rbin serves the retention rules of the Recycle Bin
// (https://docs.aws.amazon.com/recyclebin/latest/APIReference/).
//
// A rule is in effect when the call that made it returns. Every action checks permission on its rule. The package only
// translates requests; retained resources are listed and restored by actions of EC2.
package rbin

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi"
	"github.com/aureole-cloud/aureole/awsapi/rbin/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/recyclebin"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

type service struct {
	recycleBin *recyclebin.Service
	region     string
}

// Service returns the Recycle Bin.
func Service() awsapi.Service { return awsapi.Service{Open: open} }

func open(env awsapi.Environment) (awshttp.Service, error) {
	s := &service{env.RecycleBin, env.Region}
	return awsjson.New(env.Config, awsjson.API{
		Model: model.Service(), Tagging: awshttp.Tagging{Service: "rbin", Action: tagAction},
		Actions: map[string]awsjson.Action{
			"CreateRule":          awsjson.Do(s.findNewRule, s.createRule),
			"ListRules":           awsjson.Do(findType, s.listRules),
			"GetRule":             onRule(s, s.getRule),
			"UpdateRule":          onRule(s, s.updateRule),
			"DeleteRule":          onRule(s, s.deleteRule),
			"LockRule":            onRule(s, s.lockRule),
			"UnlockRule":          onRule(s, s.unlockRule),
			"ListTagsForResource": awsjson.Do(s.findListed, s.listTagsForResource),
			"TagResource":         awsjson.Do(s.findTagged, s.tagResource),
			"UntagResource":       awsjson.Do(s.findUntagged, s.untagResource),
		},
	})
}

func (s *service) arn(r *awsjson.Request, id string) string {
	return arn.Format("rbin", s.region, r.Who.AccountID, "rule/"+id)
}

// idIn extracts the rule ID from an ARN in the caller's account. For any other ARN the result matches no rule.
func (s *service) idIn(r *awsjson.Request, arn string) string {
	return strings.TrimPrefix(arn, s.arn(r, ""))
}

// call is a request with its rule.
type call struct {
	*awsjson.Request
	rule *records.Rule
}

// find loads a retention rule and requires permission for the action on it. The given tags become request condition
// keys.
func (s *service) find(ctx context.Context, r *awsjson.Request, id string, given []tags.Tag) (call, error) {
	keys := tags.OfRequest(given)
	rule, err := s.recycleBin.Rule(ctx, r.Who.AccountID, id)
	if err == nil {
		keys["rbin:attribute/resourcetype"] = []string{typeOf(rule)}
		tags.AddResource(keys, opt.Map(rule.Tags, func(t records.Tag) tags.Tag { return tags.Tag(t) }))
	}
	r.Require(iam.Request{Resource: s.arn(r, id), Context: keys})
	return call{r, rule}, err
}

// onRule builds an action that operates on the rule named by the Identifier parameter.
func onRule[In, Out any](s *service, perform func(context.Context, call, In) (Out, error)) awsjson.Action {
	return awsjson.Do(func(ctx context.Context, r *awsjson.Request, in In) (call, error) {
		return s.find(ctx, r, awshttp.Text(in, "Identifier"), nil)
	}, perform)
}

func (s *service) findListed(
	ctx context.Context, r *awsjson.Request, in *model.ListTagsForResourceRequest,
) (call, error) {
	return s.find(ctx, r, s.idIn(r, in.ResourceArn), nil)
}

func (s *service) findTagged(ctx context.Context, r *awsjson.Request, in *model.TagResourceRequest) (call, error) {
	return s.find(ctx, r, s.idIn(r, in.ResourceArn), decodeTags(in.Tags))
}

func (s *service) findUntagged(ctx context.Context, r *awsjson.Request, in *model.UntagResourceRequest) (call, error) {
	return s.find(ctx, r, s.idIn(r, in.ResourceArn), withoutValues(in.TagKeys))
}

func withoutValues(keys []string) []tags.Tag {
	return opt.Map(keys, func(key string) tags.Tag { return tags.Tag{Key: key} })
}

func (s *service) change(ctx context.Context, c call, f func(*records.Rule) error) (*model.GetRuleResponse, error) {
	rule, err := s.recycleBin.ChangeRule(ctx, c.Who.AccountID, c.rule.ID, f)
	if err != nil {
		return nil, err
	}
	return s.encodeRule(c.Request, rule), nil
}

// tagAction translates a Resource Groups Tagging API change into an action of this service and its input.
func tagAction(change awshttp.TagChange) (string, any) {
	if len(change.Add) == 0 {
		return "UntagResource", &model.UntagResourceRequest{ResourceArn: change.Resource.String(),
			TagKeys: change.Remove}
	}
	list := opt.Map(change.Add, func(t tags.Tag) model.Tag { return model.Tag{Key: t.Key, Value: &t.Value} })
	return "TagResource", &model.TagResourceRequest{ResourceArn: change.Resource.String(), Tags: list}
}

func invalid(format string, args ...any) error {
	return errs.New(errs.Invalid, records.RuleInvalid, format, args...)
}

func removeTags(rule *records.Rule, given []tags.Tag) {
	for _, t := range given {
		rule.Tags = slices.DeleteFunc(rule.Tags, func(have records.Tag) bool { return have.Key == t.Key })
	}
}

func addTags(rule *records.Rule, given []tags.Tag) error {
	valid, err := tags.New(given)
	if e, ok := errors.AsType[*errs.E](err); ok {
		return invalid("%s", e.Msg)
	}
	removeTags(rule, valid)
	for _, t := range valid {
		rule.Tags = append(rule.Tags, records.Tag(t))
	}
	return err
}

func (s *service) listTagsForResource(
	ctx context.Context, c call, in *model.ListTagsForResourceRequest,
) (*model.ListTagsForResourceResponse, error) {
	out := &model.ListTagsForResourceResponse{Tags: []model.Tag{}}
	for _, t := range c.rule.Tags {
		out.Tags = append(out.Tags, model.Tag{Key: t.Key, Value: &t.Value})
	}
	return out, nil
}

func decodeTags(list []model.Tag) (given []tags.Tag) {
	for _, t := range list {
		given = append(given, tags.Tag{Key: t.Key, Value: opt.Value(t.Value)})
	}
	return given
}

func (s *service) tagResource(
	ctx context.Context, c call, in *model.TagResourceRequest,
) (*model.TagResourceResponse, error) {
	given := decodeTags(in.Tags)
	_, err := s.change(ctx, c, func(rule *records.Rule) error {
		return addTags(rule, given)
	})
	return &model.TagResourceResponse{}, err
}

func (s *service) untagResource(
	ctx context.Context, c call, in *model.UntagResourceRequest,
) (*model.UntagResourceResponse, error) {
	given := withoutValues(in.TagKeys)
	_, err := s.change(ctx, c, func(rule *records.Rule) error {
		removeTags(rule, given)
		return nil
	})
	return &model.UntagResourceResponse{}, err
}
