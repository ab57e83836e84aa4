// Package rbin serves the retention rules of the Recycle Bin
// (https://docs.aws.amazon.com/recyclebin/latest/APIReference/).
//
// A rule is in force when the call that made it returns. Every action asks for permission on its rule. The package
// translates; what the rules retain is listed and restored by actions of EC2.
package rbin

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/rbin/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/recyclebin"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

type service struct {
	recycleBin *recyclebin.Service
	region     string
}

// New returns the front end of the Recycle Bin.
func New(cfg awshttp.Config, c *recyclebin.Service) (awshttp.Service, error) {
	s := &service{c, cfg.Region}
	return awsjson.New(cfg, awsjson.API{Model: model.Service(), Actions: map[string]awsjson.Action{
		"CreateRule":          awsjson.Do(s.createRule),
		"ListRules":           awsjson.Do(s.listRules),
		"GetRule":             awsjson.Do(s.getRule),
		"UpdateRule":          awsjson.Do(s.updateRule),
		"DeleteRule":          awsjson.Do(s.deleteRule),
		"LockRule":            awsjson.Do(s.lockRule),
		"UnlockRule":          awsjson.Do(s.unlockRule),
		"ListTagsForResource": awsjson.Do(s.listTagsForResource),
		"TagResource":         awsjson.Do(s.tagResource),
		"UntagResource":       awsjson.Do(s.untagResource),
	}})
}

func (s *service) arn(r *awsjson.Request, id string) string {
	return "arn:aws:rbin:" + s.region + ":" + r.Who.AccountID + ":rule/" + id
}

// idIn returns the ID of the caller's rule with an ARN. For any other ARN it returns an ID that no rule has.
func (s *service) idIn(r *awsjson.Request, arn string) string {
	return strings.TrimPrefix(arn, s.arn(r, ""))
}

// find returns the rule with an ID if the caller may perform the action on it with the given tags.
func (s *service) find(
	ctx context.Context, r *awsjson.Request, id string, given ...tags.Tag,
) (*records.Rule, error) {
	facts := requestFacts(given)
	rule, err := s.recycleBin.Rule(ctx, r.Who.AccountID, id)
	if err == nil {
		facts["rbin:attribute/resourcetype"] = []string{typeOf(rule)}
		for _, t := range rule.Tags {
			iam.AddTagCondition(facts, "aws:resourcetag/", t.Key, t.Value)
		}
	}
	return rule, cmp.Or(r.Authorize(ctx, iam.Request{Resource: s.arn(r, id), Context: facts}), err)
}

// change is like find, and changes the rule.
func (s *service) change(
	ctx context.Context, r *awsjson.Request, id string, f func(*records.Rule) error, given ...tags.Tag,
) (*model.GetRuleResponse, error) {
	rule, err := s.find(ctx, r, id, given...)
	if err == nil {
		rule, err = s.recycleBin.ChangeRule(ctx, r.Who.AccountID, rule.ID, f)
	}
	if err != nil {
		return nil, err
	}
	return s.encodeRule(r, rule), nil
}

func requestFacts(given []tags.Tag) map[string][]string {
	facts := map[string][]string{}
	for _, t := range given {
		iam.AddTagCondition(facts, "aws:requesttag/", t.Key, t.Value)
		facts["aws:tagkeys"] = append(facts["aws:tagkeys"], t.Key)
	}
	return facts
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
	ctx context.Context, r *awsjson.Request, in *model.ListTagsForResourceRequest,
) (*model.ListTagsForResourceResponse, error) {
	rule, err := s.find(ctx, r, s.idIn(r, in.ResourceArn))
	if err != nil {
		return nil, err
	}
	out := &model.ListTagsForResourceResponse{Tags: []model.Tag{}}
	for _, t := range rule.Tags {
		out.Tags = append(out.Tags, model.Tag{Key: t.Key, Value: &t.Value})
	}
	return out, nil
}

func decodeTags(list []model.Tag) (given []tags.Tag) {
	for _, t := range list {
		given = append(given, tags.Tag{Key: t.Key, Value: awsjson.Value(t.Value)})
	}
	return given
}

func (s *service) tagResource(
	ctx context.Context, r *awsjson.Request, in *model.TagResourceRequest,
) (*model.TagResourceResponse, error) {
	given := decodeTags(in.Tags)
	_, err := s.change(ctx, r, s.idIn(r, in.ResourceArn), func(rule *records.Rule) error {
		return addTags(rule, given)
	}, given...)
	return &model.TagResourceResponse{}, err
}

func (s *service) untagResource(
	ctx context.Context, r *awsjson.Request, in *model.UntagResourceRequest,
) (*model.UntagResourceResponse, error) {
	var given []tags.Tag
	for _, key := range in.TagKeys {
		given = append(given, tags.Tag{Key: key})
	}
	_, err := s.change(ctx, r, s.idIn(r, in.ResourceArn), func(rule *records.Rule) error {
		removeTags(rule, given)
		return nil
	}, given...)
	return &model.UntagResourceResponse{}, err
}
