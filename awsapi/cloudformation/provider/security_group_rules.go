package provider

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
)

// ruleProperties holds the properties of an inline or standalone security group rule.
type ruleProperties struct {
	GroupID, GroupName                                                         string
	IPProtocol, CidrIP, CidrIPv6, Description                                  string
	FromPort, ToPort                                                           *int
	SourceSecurityGroupID, SourceSecurityGroupName, SourceSecurityGroupOwnerID string
	SourcePrefixListID, DestinationPrefixListID, DestinationSecurityGroupID    string
}

type direction string

const (
	inbound  direction = "Ingress"
	outbound direction = "Egress"
)

func (d direction) property() string { return "SecurityGroup" + string(d) }

// rule is a security group rule in normalized form, whether it comes from a template or from EC2.
type rule struct {
	direction                     direction
	protocol, fromPort, toPort    string
	ipv4, ipv6, prefixList, group string // the peer; the group is an id or a name
	owner, description            string
}

// defaultRules are the rules of a new group. It has the second only in a VPC with IPv6.
func defaultRules() []rule {
	return []rule{
		{direction: outbound, protocol: "-1", ipv4: "0.0.0.0/0"}, {direction: outbound, protocol: "-1", ipv6: "::/0"},
	}
}

func (d direction) rule(p ruleProperties) rule {
	names := map[string]string{"1": "icmp", "6": "tcp", "17": "udp", "58": "icmpv6", "all": "-1"}
	protocol := strings.ToLower(p.IPProtocol)
	r := rule{
		direction: d, protocol: cmp.Or(names[protocol], protocol),
		ipv4: text(network(p.CidrIP)), ipv6: text(network(p.CidrIPv6)),
		prefixList: cmp.Or(p.SourcePrefixListID, p.DestinationPrefixListID),
		group:      cmp.Or(p.SourceSecurityGroupID, p.SourceSecurityGroupName, p.DestinationSecurityGroupID),
		owner:      p.SourceSecurityGroupOwnerID, description: p.Description,
	}
	port := func(n *int) string {
		if n == nil || !among(r.protocol, "icmp icmpv6 tcp udp") {
			return ""
		}
		return strconv.Itoa(*n)
	}
	r.fromPort, r.toPort = port(p.FromPort), port(p.ToPort)
	return r
}

// rules converts the permissions of DescribeSecurityGroups, without descriptions and owners.
func (d direction) rules(permissions []ec2.IpPermission) (all []rule) {
	for _, p := range permissions {
		add := func(peer ruleProperties) {
			peer.IPProtocol, peer.FromPort, peer.ToPort = opt.Value(p.IpProtocol), p.FromPort, p.ToPort
			all = append(all, d.rule(peer))
		}
		for _, peer := range p.IpRanges {
			add(ruleProperties{CidrIP: opt.Value(peer.CidrIp)})
		}
		for _, peer := range p.Ipv6Ranges {
			add(ruleProperties{CidrIPv6: opt.Value(peer.CidrIpv6)})
		}
		for _, peer := range p.PrefixListIds {
			add(ruleProperties{SourcePrefixListID: opt.Value(peer.PrefixListId)})
		}
		for _, peer := range p.UserIdGroupPairs {
			add(ruleProperties{SourceSecurityGroupID: opt.Value(peer.GroupId)})
		}
	}
	return all
}

func describedRule(r ec2.SecurityGroupRule) rule {
	d, peer := inbound, opt.Value(r.ReferencedGroupInfo)
	if opt.Value(r.IsEgress) {
		d = outbound
	}
	return d.rule(ruleProperties{
		IPProtocol: opt.Value(r.IpProtocol), FromPort: r.FromPort, ToPort: r.ToPort,
		CidrIP: opt.Value(r.CidrIpv4), CidrIPv6: opt.Value(r.CidrIpv6), SourcePrefixListID: opt.Value(r.PrefixListId),
		SourceSecurityGroupID: opt.Value(peer.GroupId), SourceSecurityGroupOwnerID: opt.Value(peer.UserId),
		Description: opt.Value(r.Description),
	})
}

// identity returns a key that is equal for rules that EC2 considers duplicates.
func (r rule) identity() string {
	return hash([]string{
		string(r.direction), r.protocol, cmp.Or(r.fromPort, "-1"), cmp.Or(r.toPort, "-1"),
		r.ipv4, r.ipv6, r.prefixList, r.group,
	})
}

// byPeer splits the rules that name several peers, as EC2 does.
func byPeer(rules []rule) (split []rule) {
	for _, r := range rules {
		peers := []rule{{ipv4: r.ipv4}, {ipv6: r.ipv6}, {prefixList: r.prefixList}, {group: r.group}}
		peers = slices.DeleteFunc(peers, func(peer rule) bool { return peer == rule{} })
		if len(peers) == 0 { // let EC2 validate it
			split = append(split, r)
		}
		for _, peer := range peers {
			r.ipv4, r.ipv6, r.prefixList, r.group = peer.ipv4, peer.ipv6, peer.prefixList, peer.group
			split = append(split, r)
		}
	}
	return split
}

func (r rule) properties() object {
	peer := map[direction]string{inbound: "Source", outbound: "Destination"}[r.direction]
	return compact(object{
		"IpProtocol": r.protocol, "FromPort": r.fromPort, "ToPort": r.toPort, "CidrIp": r.ipv4, "CidrIpv6": r.ipv6,
		peer + "PrefixListId": r.prefixList, peer + "SecurityGroupId": r.group, "Description": r.description,
	})
}

func (r rule) permission() ec2.IpPermission {
	p, description := ec2.IpPermission{IpProtocol: opt.NonZero(r.protocol)}, opt.NonZero(r.description)
	if r.fromPort != "" {
		p.FromPort = new(number(r.fromPort))
	}
	if r.toPort != "" {
		p.ToPort = new(number(r.toPort))
	}
	if r.ipv4 != "" {
		p.IpRanges = []ec2.IpRange{{CidrIp: &r.ipv4, Description: description}}
	}
	if r.ipv6 != "" {
		p.Ipv6Ranges = []ec2.Ipv6Range{{CidrIpv6: &r.ipv6, Description: description}}
	}
	if r.prefixList != "" {
		p.PrefixListIds = []ec2.PrefixListId{{PrefixListId: &r.prefixList, Description: description}}
	}
	if r.group != "" {
		ids, names := splitGroups([]string{r.group})
		p.UserIdGroupPairs = []ec2.UserIdGroupPair{
			{GroupId: head(ids), GroupName: head(names), UserId: opt.NonZero(r.owner), Description: description},
		}
	}
	return p
}

// authorize adds rules to a group, and returns the id of the first.
func (d direction) authorize(j *job, group string, rules ...rule) string {
	var added []ec2.SecurityGroupRule
	permissions := opt.Map(rules, rule.permission)
	if d == outbound {
		request := &ec2.AuthorizeSecurityGroupEgressRequest{GroupId: &group, IpPermissions: permissions}
		added = fetch[ec2.AuthorizeSecurityGroupEgressResult](j, request).SecurityGroupRules
	} else {
		ids, names := splitGroups([]string{group})
		added = fetch[ec2.AuthorizeSecurityGroupIngressResult](j, &ec2.AuthorizeSecurityGroupIngressRequest{
			GroupId: head(ids), GroupName: head(names), IpPermissions: permissions,
		}).SecurityGroupRules
	}
	return opt.Value(opt.Value(head(added)).SecurityGroupRuleId)
}

// revoke removes a rule by its permission or by its id, unless the rule is gone.
func (d direction) revoke(j *job, group string, rules []ec2.IpPermission, ids []string) {
	j.try("NotFound", func() {
		if d == outbound {
			j.call(&ec2.RevokeSecurityGroupEgressRequest{
				GroupId: &group, IpPermissions: rules, SecurityGroupRuleIds: ids,
			})
		} else {
			j.call(&ec2.RevokeSecurityGroupIngressRequest{
				GroupId: &group, IpPermissions: rules, SecurityGroupRuleIds: ids,
			})
		}
	})
}

func (d direction) setDescription(j *job, group string, r rule) {
	rules := []ec2.IpPermission{r.permission()}
	if d == outbound {
		j.call(&ec2.UpdateSecurityGroupRuleDescriptionsEgressRequest{GroupId: &group, IpPermissions: rules})
	} else {
		j.call(&ec2.UpdateSecurityGroupRuleDescriptionsIngressRequest{GroupId: &group, IpPermissions: rules})
	}
}

func findRules(j *job, filters []ec2.Filter) (all []ec2.SecurityGroupRule) {
	request := &ec2.DescribeSecurityGroupRulesRequest{Filters: filters}
	for {
		page := fetch[ec2.DescribeSecurityGroupRulesResult](j, request)
		all = append(all, page.SecurityGroupRules...)
		if opt.Value(page.NextToken) == "" {
			return all
		}
		request.NextToken = page.NextToken
	}
}

// ruleResource returns the type SecurityGroupIngress or SecurityGroupEgress.
func ruleResource(d direction) *resource {
	declared := resource{service: "ec2", tagged: "security-group-rule", defaults: "FromPort=-1 ToPort=-1"}
	t := typed[ruleProperties, ec2.SecurityGroupRule]{
		create: createIngressRule,
		update: func(j *job, old, want *ruleProperties) {
			if old.Description != want.Description {
				have := current[ec2.SecurityGroupRule](j)
				r := describedRule(*have)
				r.description = want.Description
				d.setDescription(j, opt.Value(have.GroupId), r)
			}
		},
		remove: func(j *job, _ *ruleProperties) {
			group := opt.Value(current[ec2.SecurityGroupRule](j).GroupId)
			restoreDefaultRule(j, group) // first, because the step is not repeated once the rule is gone
			d.revoke(j, group, nil, []string{j.ID})
			restoreDefaultRule(j, group) // again, in case the rule was equal to the default
		},
		describe: func(j *job) *ec2.SecurityGroupRule {
			request := &ec2.DescribeSecurityGroupRulesRequest{SecurityGroupRuleIds: []string{j.ID}}
			return head(fetch[ec2.DescribeSecurityGroupRulesResult](j, request).SecurityGroupRules)
		},
		search: func(j *job, filters []ec2.Filter) []string {
			found := findRules(j, filters)
			return opt.Map(found, func(r ec2.SecurityGroupRule) string { return *r.SecurityGroupRuleId })
		},
		view: func(_ *job, r *ec2.SecurityGroupRule) object {
			return object{"CidrIp": r.CidrIpv4, "CidrIpv6": r.CidrIpv6, "Description": r.Description}
		},
	}
	if d == outbound {
		declared.prepare, t.create, t.complete = findDefaultRule, createEgressRule, revokeDefaultRule
	}
	return t.resource(declared)
}

// createIngressRule adds a standalone ingress rule. As in AWS, it may duplicate an inline rule of a group in the same
// stack. Any other duplicate fails, because its owner could remove the rule at any time.
func createIngressRule(j *job, p *ruleProperties) (id string) {
	name, want := cmp.Or(p.GroupID, p.GroupName), inbound.rule(*p)
	if !j.try("Duplicate", func() { id = inbound.authorize(j, name, want) }) {
		return id
	}
	ids, names := splitGroups([]string{name})
	request := &ec2.DescribeSecurityGroupsRequest{GroupIds: ids, GroupNames: names}
	group := opt.Value(head(fetch[ec2.DescribeSecurityGroupsResult](j, request).SecurityGroups))
	for _, r := range findRules(j, where("group-id", opt.Value(group.GroupId))) {
		// Standalone rules carry stack tags; inline rules do not.
		inline := owningStack(group.Tags) == j.Stack.ARN && owningStack(r.Tags) == ""
		if inline && describedRule(r).identity() == want.identity() {
			j.Memo[memoShared] = "true"
			j.note("The security group already has this rule, and keeps it when this resource is deleted.")
			return opt.Value(r.SecurityGroupRuleId)
		}
	}
	j.fail("The rule already exists. (AuthorizeSecurityGroupIngress: InvalidPermission.Duplicate)")
	return ""
}

// findDefaultRule records the id of the group's default allow-all egress rule. As in AWS, the first explicit egress
// rule replaces it.
func findDefaultRule(j *job) {
	for _, r := range findRules(j, where("group-id", desired[ruleProperties](j).GroupID)) {
		if describedRule(r) == defaultRules()[0] && len(r.Tags) == 0 {
			j.Memo[memoPrevious] = opt.Value(r.SecurityGroupRuleId)
		}
	}
}

func createEgressRule(j *job, p *ruleProperties) string {
	want := outbound.rule(*p)
	if want.identity() == defaultRules()[0].identity() { // would be a duplicate
		revokeDefaultRule(j, p)
	}
	return outbound.authorize(j, p.GroupID, want)
}

func revokeDefaultRule(j *job, p *ruleProperties) {
	if id := j.Memo[memoPrevious]; id != "" {
		outbound.revoke(j, p.GroupID, nil, []string{id})
	}
}

// restoreDefaultRule puts the default egress rule back, but only when rolling back the creation that removed it.
func restoreDefaultRule(j *job, group string) {
	if j.Memo[memoPrevious] != "" && j.undoing() {
		j.try("Duplicate", func() { outbound.authorize(j, group, defaultRules()[0]) })
	}
}
