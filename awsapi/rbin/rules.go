package rbin

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/rbin/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// kinds maps Recycle Bin resource types to EC2 id kinds.
var kinds = map[string]ids.Kind{"EBS_SNAPSHOT": ids.Snapshot, "EC2_IMAGE": ids.Image, "EBS_VOLUME": ids.Volume}

func typeOf(rule *records.Rule) string {
	for name, kind := range kinds {
		if string(kind) == rule.Kind {
			return name
		}
	}
	return ""
}

func decodeResourceTags(list []model.ResourceTag) []records.Tag {
	decoded := make([]records.Tag, len(list))
	for n, t := range list {
		decoded[n] = records.Tag{Key: *t.ResourceTagKey, Value: opt.Value(t.ResourceTagValue)}
	}
	return decoded
}

func encodeResourceTags(list []records.Tag) []model.ResourceTag {
	encoded := make([]model.ResourceTag, len(list))
	for n, t := range list {
		encoded[n] = model.ResourceTag{ResourceTagKey: &t.Key, ResourceTagValue: opt.NonZero(t.Value)}
	}
	return encoded
}

// selectResources sets the tags by which a rule includes and excludes resources. A nil list is left unchanged.
func selectResources(rule *records.Rule, include, exclude []model.ResourceTag) {
	if include != nil {
		rule.Include = decodeResourceTags(include)
	}
	if exclude != nil {
		rule.Exclude = decodeResourceTags(exclude)
	}
}

// encodeRule returns a GetRule response. Actions that change a rule reuse it, since their responses have a subset of
// its fields.
func (s *service) encodeRule(r *awsjson.Request, rule *records.Rule) *model.GetRuleResponse {
	now := s.recycleBin.Time()
	out := &model.GetRuleResponse{
		Identifier: &rule.ID, RuleArn: new(s.arn(r, rule.ID)), Description: &rule.Description,
		RetentionPeriod: &model.RetentionPeriod{RetentionPeriodValue: &rule.Days, RetentionPeriodUnit: "DAYS"},
		ResourceTags:    encodeResourceTags(rule.Include), ExcludeResourceTags: encodeResourceTags(rule.Exclude),
		ResourceType: new(typeOf(rule)), Status: new("available"), LockState: opt.NonZero(rule.LockState(now)),
	}
	// The rule is locked, or still within its unlock delay.
	if rule.CheckUnlocked(now) != nil {
		out.LockConfiguration = &model.LockConfiguration{
			UnlockDelay: &model.UnlockDelay{UnlockDelayValue: &rule.UnlockDays, UnlockDelayUnit: "DAYS"},
		}
	}
	if opt.Value(out.LockState) == records.RuleUnlocking {
		out.LockEndTime = &awsjson.Time{Time: records.Time(rule.Unlocks)}
	}
	return out
}

func (s *service) findNewRule(
	_ context.Context, r *awsjson.Request, in *model.CreateRuleRequest,
) (*awsjson.Request, error) {
	keys := tags.OfRequest(decodeTags(in.Tags))
	keys["rbin:request/resourcetype"] = []string{in.ResourceType}
	tags.AddResource(keys, decodeTags(in.Tags)) // a new rule has the tags that it is created with
	require := func(action string) { r.Require(iam.Request{Action: action, Resource: s.arn(r, "*"), Context: keys}) }
	require(r.Action)
	if in.LockConfiguration != nil {
		require("rbin:LockRule")
	}
	if len(in.Tags) > 0 {
		require("rbin:TagResource")
	}
	return r, nil
}

func findType(_ context.Context, r *awsjson.Request, in *model.ListRulesRequest) (*awsjson.Request, error) {
	r.Require(iam.Request{Context: map[string][]string{"rbin:request/resourcetype": {in.ResourceType}}})
	return r, nil
}

func (s *service) createRule(
	ctx context.Context, r *awsjson.Request, in *model.CreateRuleRequest,
) (*model.CreateRuleResponse, error) {
	rule := &records.Rule{
		Kind: string(kinds[in.ResourceType]), Description: opt.Value(in.Description),
		Days: *in.RetentionPeriod.RetentionPeriodValue,
	}
	selectResources(rule, in.ResourceTags, in.ExcludeResourceTags)
	if l := in.LockConfiguration; l != nil {
		rule.UnlockDays = *l.UnlockDelay.UnlockDelayValue
	}
	if err := addTags(rule, decodeTags(in.Tags)); err != nil {
		return nil, err
	}
	if err := s.recycleBin.CreateRule(ctx, r.Who.AccountID, rule); err != nil {
		return nil, err
	}
	out := s.encodeRule(r, rule)
	return &model.CreateRuleResponse{
		Identifier: out.Identifier, RuleArn: out.RuleArn, Description: out.Description,
		RetentionPeriod: out.RetentionPeriod, ResourceTags: out.ResourceTags,
		ExcludeResourceTags: out.ExcludeResourceTags, ResourceType: out.ResourceType, Status: out.Status,
		LockState: out.LockState, LockConfiguration: out.LockConfiguration, Tags: in.Tags,
	}, nil
}

func (s *service) getRule(
	ctx context.Context, c call, in *model.GetRuleRequest,
) (*model.GetRuleResponse, error) {
	return s.encodeRule(c.Request, c.rule), nil
}

func (s *service) updateRule(
	ctx context.Context, c call, in *model.UpdateRuleRequest,
) (*model.GetRuleResponse, error) {
	return s.change(ctx, c, func(rule *records.Rule) error {
		if in.ResourceType != "" && in.ResourceType != typeOf(rule) {
			return invalid("The resource type of a rule cannot be changed.")
		}
		if in.RetentionPeriod != nil {
			rule.Days = *in.RetentionPeriod.RetentionPeriodValue
		}
		rule.Description = opt.Or(in.Description, rule.Description)
		selectResources(rule, in.ResourceTags, in.ExcludeResourceTags)
		return rule.CheckUnlocked(s.recycleBin.Time())
	})
}

func (s *service) lockRule(
	ctx context.Context, c call, in *model.LockRuleRequest,
) (*model.GetRuleResponse, error) {
	return s.change(ctx, c, func(rule *records.Rule) error {
		return rule.Lock(*in.LockConfiguration.UnlockDelay.UnlockDelayValue, s.recycleBin.Time())
	})
}

func (s *service) unlockRule(
	ctx context.Context, c call, in *model.UnlockRuleRequest,
) (*model.GetRuleResponse, error) {
	return s.change(ctx, c, func(rule *records.Rule) error { return rule.Unlock(s.recycleBin.Time()) })
}

func (s *service) deleteRule(
	ctx context.Context, c call, in *model.DeleteRuleRequest,
) (*model.DeleteRuleResponse, error) {
	return &model.DeleteRuleResponse{}, s.recycleBin.DeleteRule(ctx, c.Who.AccountID, c.rule.ID)
}

func (s *service) listRules(
	ctx context.Context, r *awsjson.Request, in *model.ListRulesRequest,
) (*model.ListRulesResponse, error) {
	all, err := s.recycleBin.Rules(ctx, r.Who.AccountID)
	if err != nil {
		return nil, err
	}
	has := func(have []records.Tag, asked []model.ResourceTag) bool {
		return len(asked) == 0 ||
			slices.ContainsFunc(decodeResourceTags(asked), func(t records.Tag) bool { return slices.Contains(have, t) })
	}
	found, now := []model.RuleSummary{}, s.recycleBin.Time()
	for _, rule := range all {
		if typeOf(rule) == in.ResourceType && (in.LockState == "" || in.LockState == rule.LockState(now)) &&
			has(rule.Include, in.ResourceTags) && has(rule.Exclude, in.ExcludeResourceTags) {
			e := s.encodeRule(r, rule)
			found = append(found, model.RuleSummary{
				Identifier: e.Identifier, RuleArn: e.RuleArn, Description: e.Description,
				RetentionPeriod: e.RetentionPeriod, LockState: e.LockState,
			})
		}
	}
	page, next, err := awshttp.Page(found, func(x model.RuleSummary) string { return *x.Identifier },
		opt.Value(in.NextToken), opt.Or(in.MaxResults, 1000), invalid("The token is not valid."))
	return &model.ListRulesResponse{Rules: page, NextToken: next}, err
}
