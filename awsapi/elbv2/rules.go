package elbv2

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/awsapi/elbv2/model"
	"github.com/aureole-cloud/aureole/awsapi/internal/elbserver"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/balancer"
)

func createRule(c *call, in *model.CreateRuleInput, out *model.CreateRuleOutput) (err error) {
	r := c.Resource
	r.Rule = balancer.NewRule(*in.Priority)
	if r.Rule.Conditions, err = elbserver.Try(in.Conditions, decodeCondition); err != nil {
		return err
	}
	if err := applyActions(c, r.Rule, in.Actions); err != nil {
		return err
	}
	if err := r.Rule.Tags.Add(c.RequestTags()); err != nil {
		return err
	}
	r.Listener.Rules = append(r.Listener.Rules, r.Rule)
	out.Rules = encodeRules(c, r)
	return nil
}

func checkNotDefault(r *balancer.Rule) error {
	if r.Priority == 0 {
		return balancer.Refuse(balancer.NotPermitted, "The default rule cannot be modified or deleted")
	}
	return nil
}

func modifyRule(c *call, in *model.ModifyRuleInput, out *model.ModifyRuleOutput) (err error) {
	rule := c.Resource.Rule
	if err := checkNotDefault(rule); err != nil {
		return err
	}
	if len(in.Conditions) > 0 {
		if rule.Conditions, err = elbserver.Try(in.Conditions, decodeCondition); err != nil {
			return err
		}
	}
	if err := applyActions(c, rule, in.Actions); err != nil {
		return err
	}
	out.Rules = encodeRules(c, c.Resource)
	return nil
}

func deleteRule(c *call, _ *model.DeleteRuleInput, _ *model.DeleteRuleOutput) error {
	r := c.Resource
	if err := checkNotDefault(r.Rule); err != nil {
		return err
	}
	r.Listener.Rules = slices.DeleteFunc(r.Listener.Rules, func(rule *balancer.Rule) bool { return rule == r.Rule })
	return nil
}

func setRulePriorities(c *call, in *model.SetRulePrioritiesInput, out *model.SetRulePrioritiesOutput) error {
	all, err := elbserver.Try(in.RulePriorities, func(p model.RulePriorityPair) (balancer.Resource, error) {
		r, err := c.Find(balancer.KindRule, opt.Value(p.RuleArn))
		if err != nil || p.Priority == nil {
			return r, cmp.Or(err, balancer.Invalid("A priority must be specified"))
		}
		if err := checkNotDefault(r.Rule); err != nil {
			return r, err
		}
		r.Rule.Priority = *p.Priority
		return r, nil
	})
	out.Rules = encodeRules(c, all...)
	return err
}

func describeRules(c *call, in *model.DescribeRulesInput, out *model.DescribeRulesOutput) error {
	all, err := findAll(c, balancer.KindRule, in.RuleArns)
	if err := cmp.Or(checkSelection(c, 1, "ListenerArn", "RuleArns"), err); err != nil {
		return err
	}
	if r := c.Resource; r.Listener != nil {
		for _, r.Rule = range r.Listener.Rules {
			all = append(all, r)
		}
	}
	all, out.NextMarker, err = elbserver.Page(c, all, func(r balancer.Resource) string {
		return fmt.Sprintf("%05d%s", cmp.Or(r.Rule.Priority, 99999), r.Rule.ID)
	})
	out.Rules = encodeRules(c, all...)
	return err
}

func encodeRules(c *call, all ...balancer.Resource) []model.Rule {
	return opt.Map(all, func(r balancer.Resource) model.Rule {
		priority := "default"
		if r.Rule.Priority != 0 {
			priority = strconv.Itoa(r.Rule.Priority)
		}
		return model.Rule{
			RuleArn: new(c.ARN("listener-rule", r.Balancer.ID, r.Listener.ID, r.Rule.ID)), Priority: &priority,
			IsDefault: new(r.Rule.Priority == 0), Conditions: opt.Map(r.Rule.Conditions, encodeCondition),
			Actions: encodeAction(c, r.Rule.Action),
		}
	})
}

func decodeCondition(in model.RuleCondition) (balancer.Condition, error) {
	c := balancer.Condition{Field: opt.Value(in.Field),
		Header: opt.Value(opt.Value(in.HttpHeaderConfig).HttpHeaderName)}
	for _, p := range opt.Value(in.QueryStringConfig).Values {
		c.Query = append(c.Query, balancer.Pair{Key: opt.Value(p.Key), Value: opt.Value(p.Value)})
	}
	given := map[string][]string{
		balancer.FieldHost:     opt.Value(in.HostHeaderConfig).Values,
		balancer.FieldPath:     opt.Value(in.PathPatternConfig).Values,
		balancer.FieldHeader:   opt.Value(in.HttpHeaderConfig).Values,
		balancer.FieldMethod:   opt.Value(in.HttpRequestMethodConfig).Values,
		balancer.FieldSourceIP: opt.Value(in.SourceIpConfig).Values,
		balancer.FieldQuery:    nil,
	}
	values, known := given[c.Field]
	if !known {
		return c, balancer.Invalid("Condition field '%s' must be one of %v", c.Field, slices.Sorted(maps.Keys(given)))
	}
	if c.Values = values; values == nil && (c.Field == balancer.FieldHost || c.Field == balancer.FieldPath) {
		c.Values = in.Values
	}
	foreign := in.Values != nil && !slices.Equal(in.Values, c.Values) ||
		c.Query != nil && c.Field != balancer.FieldQuery || c.Header != "" && c.Field != balancer.FieldHeader
	for field, values := range given {
		foreign = foreign || values != nil && field != c.Field
	}
	if foreign {
		return c, balancer.Invalid("The '%s' condition has values that do not belong to its field", c.Field)
	}
	return c, nil
}

func encodeCondition(c balancer.Condition) model.RuleCondition {
	out := model.RuleCondition{Field: &c.Field}
	switch c.Field {
	case balancer.FieldHost:
		out.Values, out.HostHeaderConfig = c.Values, &model.HostHeaderConditionConfig{Values: c.Values}
	case balancer.FieldPath:
		out.Values, out.PathPatternConfig = c.Values, &model.PathPatternConditionConfig{Values: c.Values}
	case balancer.FieldHeader:
		out.HttpHeaderConfig = &model.HttpHeaderConditionConfig{HttpHeaderName: &c.Header, Values: c.Values}
	case balancer.FieldMethod:
		out.HttpRequestMethodConfig = &model.HttpRequestMethodConditionConfig{Values: c.Values}
	case balancer.FieldSourceIP:
		out.SourceIpConfig = &model.SourceIpConditionConfig{Values: c.Values}
	case balancer.FieldQuery:
		out.QueryStringConfig = &model.QueryStringConditionConfig{
			Values: opt.Map(c.Query, func(p balancer.Pair) model.QueryStringKeyValuePair {
				return model.QueryStringKeyValuePair{Key: opt.NonZero(p.Key), Value: &p.Value}
			}),
		}
	}
	return out
}
