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
	if r.Rule.Transforms, err = elbserver.Try(in.Transforms, decodeTransform); err != nil {
		return err
	}
	if err := applyActions(c, r.Rule, in.Actions); err != nil {
		return err
	}
	if err := c.TagNew(&r.Rule.Tags); err != nil {
		return err
	}
	// The transaction validates and saves changes to c.Resource when the action returns.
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
	if reset := opt.Value(in.ResetTransforms); reset && len(in.Transforms) > 0 {
		return balancer.Invalid("Transforms and ResetTransforms cannot be specified at the same time")
	} else if reset || len(in.Transforms) > 0 {
		if rule.Transforms, err = elbserver.Try(in.Transforms, decodeTransform); err != nil {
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
	// Exactly one parameter must be given. A ListenerArn has already been loaded into c.Resource.
	if err := cmp.Or(checkSelection(c, 1, "ListenerArn", "RuleArns"), err); err != nil {
		return err
	}
	if r := c.Resource; r.Listener != nil {
		for _, r.Rule = range r.Listener.Rules {
			all = append(all, r)
		}
	}
	all, out.NextMarker, err = elbserver.Page(c, all, func(r balancer.Resource) string {
		// The default rule has priority 0, but sorts last.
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
			Actions: encodeAction(c, r.Rule.Action), Transforms: opt.Map(r.Rule.Transforms, encodeTransform),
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
	regexes := map[string][]string{
		balancer.FieldHost:   opt.Value(in.HostHeaderConfig).RegexValues,
		balancer.FieldPath:   opt.Value(in.PathPatternConfig).RegexValues,
		balancer.FieldHeader: opt.Value(in.HttpHeaderConfig).RegexValues,
	}
	c.Values, c.Regexes = values, regexes[c.Field]
	// Host and path conditions may give their values at the top level instead.
	if len(c.Values)+len(c.Regexes) == 0 && (c.Field == balancer.FieldHost || c.Field == balancer.FieldPath) {
		c.Values, c.Regexes = in.Values, in.RegexValues
	}
	// foreign is true if the request has values that this condition's field would not use.
	foreign := in.Values != nil && !slices.Equal(in.Values, c.Values) ||
		in.RegexValues != nil && !slices.Equal(in.RegexValues, c.Regexes) ||
		c.Query != nil && c.Field != balancer.FieldQuery || c.Header != "" && c.Field != balancer.FieldHeader
	for field, values := range given {
		foreign = foreign || len(values)+len(regexes[field]) > 0 && field != c.Field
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
		out.Values, out.RegexValues = c.Values, c.Regexes
		out.HostHeaderConfig = &model.HostHeaderConditionConfig{Values: c.Values, RegexValues: c.Regexes}
	case balancer.FieldPath:
		out.Values, out.RegexValues = c.Values, c.Regexes
		out.PathPatternConfig = &model.PathPatternConditionConfig{Values: c.Values, RegexValues: c.Regexes}
	case balancer.FieldHeader:
		out.HttpHeaderConfig = &model.HttpHeaderConditionConfig{
			HttpHeaderName: &c.Header, Values: c.Values, RegexValues: c.Regexes,
		}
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

func decodeTransform(in model.RuleTransform) (balancer.Transform, error) {
	own, other := opt.Value(in.HostHeaderRewriteConfig).Rewrites, opt.Value(in.UrlRewriteConfig).Rewrites
	if *in.Type == balancer.RewriteURL {
		own, other = other, own
	}
	if len(own) != 1 || len(other) > 0 {
		return balancer.Transform{}, balancer.Invalid("A '%s' transform needs one rewrite of that type", *in.Type)
	}
	return balancer.Transform{Type: *in.Type, Regex: opt.Value(own[0].Regex), Replace: opt.Value(own[0].Replace)}, nil
}

func encodeTransform(t balancer.Transform) model.RuleTransform {
	all := []model.RewriteConfig{{Regex: &t.Regex, Replace: &t.Replace}}
	if t.Type == balancer.RewriteURL {
		return model.RuleTransform{Type: &t.Type, UrlRewriteConfig: &model.UrlRewriteConfig{Rewrites: all}}
	}
	return model.RuleTransform{Type: &t.Type, HostHeaderRewriteConfig: &model.HostHeaderRewriteConfig{Rewrites: all}}
}
