package ec2api

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// There are two actions for each change of rules, one for ingress and one for egress. Their requests have the same
// fields but different types, so both call the same functions with the fields.

// authorizeRules adds rules to a group.
func (s *Server) authorizeRules(
	ctx context.Context, c *Call, group, name *string, egress bool, plain legacyRule, perms []model.IpPermission,
	tagged []model.TagSpecification,
) ([]model.SecurityGroupRule, error) {
	id, err := s.group(ctx, c, group, name)
	if err != nil {
		return nil, err
	}
	specs, err := plain.specs(perms)
	if err != nil {
		return nil, err
	}
	if len(specs) == 0 {
		return nil, queryerr.Missing("ipPermissions")
	}
	set, err := newTags(ctx, tagged, "security-group-rule")
	if err != nil {
		return nil, err
	}
	rules, err := s.network.Authorize(ctx, c.Account(), id, egress, specs, set)
	if err != nil {
		return nil, err
	}
	return c.encodeRules(c.Account(), id, rules, set), nil
}

// revokeRules removes rules from a group. The request specifies them by their contents or by ID.
func (s *Server) revokeRules(
	ctx context.Context, c *Call, group, name *string, egress bool, plain legacyRule, perms []model.IpPermission,
	rules []string,
) ([]model.RevokedSecurityGroupRule, error) {
	id, err := s.group(ctx, c, group, name)
	if err != nil {
		return nil, err
	}
	specs, err := plain.specs(perms)
	if err != nil {
		return nil, err
	}
	if err := checkRuleSelector("securityGroupRuleIds", len(rules), len(specs)); err != nil {
		return nil, err
	}
	gone, err := s.network.Revoke(ctx, c.Account(), id, egress, specs, rules)
	if err != nil {
		return nil, err
	}
	return encodeRevoked(id, gone), nil
}

// updateRuleDescriptions changes the descriptions of rules of a group.
func (s *Server) updateRuleDescriptions(
	ctx context.Context, c *Call, group, name *string, egress bool, perms []model.IpPermission,
	descriptions []model.SecurityGroupRuleDescription,
) error {
	id, err := s.group(ctx, c, group, name)
	if err != nil {
		return err
	}
	specs, err := ruleSpecs(perms)
	if err != nil {
		return err
	}
	if err := checkRuleSelector("securityGroupRuleDescriptions", len(descriptions), len(specs)); err != nil {
		return err
	}
	var byID []network.RuleDescription
	for _, d := range descriptions {
		byID = append(byID, network.RuleDescription{
			Rule: opt.Value(d.SecurityGroupRuleId), Description: opt.Value(d.Description),
		})
	}
	return s.network.SetRuleDescriptions(ctx, c.Account(), id, egress, specs, byID)
}

// checkRuleSelector returns an error unless a request specifies rules either by ID or by IpPermissions, but not both.
func checkRuleSelector(param string, byID, byPermission int) error {
	switch {
	case byID > 0 && byPermission > 0:
		return queryerr.Combination("The parameter %s may not be used in combination with ipPermissions.", param)
	case byID == 0 && byPermission == 0:
		return queryerr.Missing("ipPermissions")
	}
	return nil
}

// authorizeSecurityGroupIngress adds ingress rules to a group.
func (s *Server) authorizeSecurityGroupIngress(
	ctx context.Context, c *Call, in *model.AuthorizeSecurityGroupIngressRequest,
) (*model.AuthorizeSecurityGroupIngressResult, error) {
	rules, err := s.authorizeRules(ctx, c, in.GroupId, in.GroupName, false, legacyRule{
		cidr: in.CidrIp, protocol: in.IpProtocol, from: in.FromPort, to: in.ToPort, group: in.SourceSecurityGroupName,
		owner: in.SourceSecurityGroupOwnerId,
	}, in.IpPermissions, in.TagSpecifications)
	if err != nil {
		return nil, err
	}
	return &model.AuthorizeSecurityGroupIngressResult{Return: new(true), SecurityGroupRules: rules}, nil
}

// authorizeSecurityGroupEgress adds egress rules to a group.
func (s *Server) authorizeSecurityGroupEgress(
	ctx context.Context, c *Call, in *model.AuthorizeSecurityGroupEgressRequest,
) (*model.AuthorizeSecurityGroupEgressResult, error) {
	rules, err := s.authorizeRules(ctx, c, in.GroupId, nil, true, legacyRule{
		cidr: in.CidrIp, protocol: in.IpProtocol, from: in.FromPort, to: in.ToPort, group: in.SourceSecurityGroupName,
		owner: in.SourceSecurityGroupOwnerId,
	}, in.IpPermissions, in.TagSpecifications)
	if err != nil {
		return nil, err
	}
	return &model.AuthorizeSecurityGroupEgressResult{Return: new(true), SecurityGroupRules: rules}, nil
}

// revokeSecurityGroupIngress removes ingress rules from a group.
func (s *Server) revokeSecurityGroupIngress(
	ctx context.Context, c *Call, in *model.RevokeSecurityGroupIngressRequest,
) (*model.RevokeSecurityGroupIngressResult, error) {
	gone, err := s.revokeRules(ctx, c, in.GroupId, in.GroupName, false, legacyRule{
		cidr: in.CidrIp, protocol: in.IpProtocol, from: in.FromPort, to: in.ToPort, group: in.SourceSecurityGroupName,
		owner: in.SourceSecurityGroupOwnerId,
	}, in.IpPermissions, in.SecurityGroupRuleIds)
	if err != nil {
		return nil, err
	}
	return &model.RevokeSecurityGroupIngressResult{Return: new(true), RevokedSecurityGroupRules: gone}, nil
}

// revokeSecurityGroupEgress removes egress rules from a group.
func (s *Server) revokeSecurityGroupEgress(
	ctx context.Context, c *Call, in *model.RevokeSecurityGroupEgressRequest,
) (*model.RevokeSecurityGroupEgressResult, error) {
	gone, err := s.revokeRules(ctx, c, in.GroupId, nil, true, legacyRule{
		cidr: in.CidrIp, protocol: in.IpProtocol, from: in.FromPort, to: in.ToPort, group: in.SourceSecurityGroupName,
		owner: in.SourceSecurityGroupOwnerId,
	}, in.IpPermissions, in.SecurityGroupRuleIds)
	if err != nil {
		return nil, err
	}
	return &model.RevokeSecurityGroupEgressResult{Return: new(true), RevokedSecurityGroupRules: gone}, nil
}

// modifySecurityGroupRules replaces the contents of rules.
func (s *Server) modifySecurityGroupRules(
	ctx context.Context, c *Call, in *model.ModifySecurityGroupRulesRequest,
) (*model.ModifySecurityGroupRulesResult, error) {
	id, err := s.group(ctx, c, in.GroupId, nil)
	if err != nil {
		return nil, err
	}
	if len(in.SecurityGroupRules) == 0 {
		return nil, queryerr.Missing("SecurityGroupRule")
	}
	var changes []network.RuleChange
	for i := range in.SecurityGroupRules {
		u := &in.SecurityGroupRules[i]
		r := u.SecurityGroupRule
		if r == nil {
			return nil, queryerr.Missing("SecurityGroupRule.SecurityGroupRule")
		}
		peers := 0
		for _, p := range []*string{r.CidrIpv4, r.CidrIpv6, r.PrefixListId, r.ReferencedGroupId} {
			if p != nil {
				peers++
			}
		}
		switch {
		case peers == 0:
			return nil, queryerr.New(queryerr.MissingParameter,
				"The request must contain exactly one of: cidrIp, cidrIpv6, prefixListId, or referencedGroupId")
		case peers > 1:
			return nil, queryerr.Combination(
				"Exactly one of CidrIpv4, CidrIpv6, PrefixListId and ReferencedGroupId must be specified for rule %s.",
				errs.Clip(opt.Value(u.SecurityGroupRuleId)))
		}
		changes = append(changes, network.RuleChange{Rule: opt.Value(u.SecurityGroupRuleId), Spec: network.RuleSpec{
			Protocol: opt.Value(r.IpProtocol), From: r.FromPort, To: r.ToPort, IPv4: opt.Value(r.CidrIpv4),
			IPv6: opt.Value(r.CidrIpv6), Group: opt.Value(r.ReferencedGroupId), PrefixList: opt.Value(r.PrefixListId),
			Description: r.Description,
		}})
	}
	if err := s.network.ModifyRules(ctx, c.Account(), id, changes); err != nil {
		return nil, err
	}
	return &model.ModifySecurityGroupRulesResult{Return: new(true)}, nil
}

// updateSecurityGroupRuleDescriptionsIngress changes the descriptions of ingress rules.
func (s *Server) updateSecurityGroupRuleDescriptionsIngress(
	ctx context.Context, c *Call, in *model.UpdateSecurityGroupRuleDescriptionsIngressRequest,
) (*model.UpdateSecurityGroupRuleDescriptionsIngressResult, error) {
	if err := s.updateRuleDescriptions(ctx, c, in.GroupId, in.GroupName, false, in.IpPermissions,
		in.SecurityGroupRuleDescriptions); err != nil {
		return nil, err
	}
	return &model.UpdateSecurityGroupRuleDescriptionsIngressResult{Return: new(true)}, nil
}

// updateSecurityGroupRuleDescriptionsEgress changes the descriptions of egress rules.
func (s *Server) updateSecurityGroupRuleDescriptionsEgress(
	ctx context.Context, c *Call, in *model.UpdateSecurityGroupRuleDescriptionsEgressRequest,
) (*model.UpdateSecurityGroupRuleDescriptionsEgressResult, error) {
	if err := s.updateRuleDescriptions(ctx, c, in.GroupId, in.GroupName, true, in.IpPermissions,
		in.SecurityGroupRuleDescriptions); err != nil {
		return nil, err
	}
	return &model.UpdateSecurityGroupRuleDescriptionsEgressResult{Return: new(true)}, nil
}

// describeSecurityGroupRules lists the rules of security groups.
func (s *Server) describeSecurityGroupRules(
	ctx context.Context, c *Call, in *model.DescribeSecurityGroupRulesRequest,
) (*model.DescribeSecurityGroupRulesResult, error) {
	for i := range c.common.Filters { // AWS checks the IDs only in this filter
		if f := &c.common.Filters[i]; opt.Value(f.Name) == "group-id" {
			if err := ids.Require(ids.SecurityGroup,
				slices.DeleteFunc(slices.Clone(f.Values),
					func(v string) bool { return !filter.Plain(v) })...); err != nil {
				return nil, err
			}
		}
	}
	tagged, err := s.prepareDescribe(ctx, c, ids.SecurityGroupRule)
	if err != nil {
		return nil, err
	}
	rules := []model.SecurityGroupRule{}
	for _, g := range s.ruleHolders(c) {
		for i := range g.Rules {
			r := c.encodeRule(g.Account, g.ID, &g.Rules[i], tagged[g.Rules[i].ID])
			r.Tags = encodeTagsNonNil(tagged[g.Rules[i].ID])
			rules = append(rules, r)
		}
	}
	page, next, err := listing[model.SecurityGroupRule]{
		items: rules, id: func(r *model.SecurityGroupRule) string { return opt.Value(r.SecurityGroupRuleId) },
		kind: ids.SecurityGroupRule, asked: in.SecurityGroupRuleIds, filters: ruleFilters,
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeSecurityGroupRulesResult{SecurityGroupRules: page, NextToken: next}, nil
}

// ruleHolders returns the groups whose rules can match the filters: those in the filter group-id, or all groups.
func (s *Server) ruleHolders(c *Call) []*network.Group {
	for i := range c.common.Filters {
		f := &c.common.Filters[i]
		if opt.Value(f.Name) != "group-id" ||
			slices.ContainsFunc(f.Values, func(v string) bool { return !filter.Plain(v) }) {
			continue
		}
		var some []*network.Group
		for _, id := range slices.Compact(slices.Sorted(slices.Values(f.Values))) {
			if g := c.nets.Group(id); g != nil {
				some = append(some, g)
			}
		}
		return some
	}
	return c.nets.Groups()
}

var ruleFilters = filter.Set[model.SecurityGroupRule]{
	Fields: filter.Fields[model.SecurityGroupRule](filterNames("DescribeSecurityGroupRules"), nil),
	Tags:   func(x *model.SecurityGroupRule) map[string]string { return tagMap(x.Tags) },
}
