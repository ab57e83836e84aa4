package provider

import (
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/opt"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
)

type securityGroupProperties struct {
	GroupName, GroupDescription, VpcID        *string
	SecurityGroupIngress, SecurityGroupEgress []ruleProperties
	Tags                                      []tag
}

func securityGroupTypes() resources {
	group := typed[securityGroupProperties, ec2.SecurityGroup]{
		create: func(j *job, p *securityGroupProperties) string {
			return opt.Value(fetch[ec2.CreateSecurityGroupResult](j, &ec2.CreateSecurityGroupRequest{
				GroupName: p.GroupName, Description: p.GroupDescription, VpcId: p.VpcID,
				TagSpecifications: tagSpecifications("security-group", p.Tags),
			}).GroupId)
		},
		complete: func(j *job, want *securityGroupProperties) { applyRules(j, &securityGroupProperties{}, want) },
		update:   updateSecurityGroup,
		remove: func(j *job, _ *securityGroupProperties) {
			j.try("NotFound", func() { j.call(&ec2.DeleteSecurityGroupRequest{GroupId: &j.ID}) })
		},
		describe: func(j *job) *ec2.SecurityGroup { return describeSecurityGroup(j, j.ID) },
		search: func(j *job, filters []ec2.Filter) []string {
			return opt.Map(findSecurityGroups(j, filters), func(g ec2.SecurityGroup) string { return *g.GroupId })
		},
		view: func(j *job, g *ec2.SecurityGroup) object {
			d := object{
				"GroupId": g.GroupId, "GroupName": g.GroupName, "GroupDescription": g.Description, "VpcId": g.VpcId,
				"Tags": g.Tags,
			}
			if j.given["VpcId"] == nil { // as in EC2-Classic
				d["Ref"] = g.GroupName
			}
			return d
		},
	}.resource(resource{
		service: "ec2", tagged: "security-group", name: "GroupName", length: 255, attributes: "VpcId",
		observe: observeRules,
	})
	return resources{
		"AWS::EC2::SecurityGroup":        group,
		"AWS::EC2::SecurityGroupIngress": ruleResource(inbound),
		"AWS::EC2::SecurityGroupEgress":  ruleResource(outbound),
	}
}

func isGroupID(s string) bool { return strings.HasPrefix(s, "sg-") }

// splitGroups separates the ids of security groups from their names. The Ref of a group may be either.
func splitGroups(groups []string) (ids, names []string) {
	for _, group := range groups {
		if isGroupID(group) {
			ids = append(ids, group)
		} else if group != "" {
			names = append(names, group)
		}
	}
	return ids, names
}

func describeSecurityGroup(j *job, id string) *ec2.SecurityGroup {
	request := &ec2.DescribeSecurityGroupsRequest{GroupIds: []string{id}}
	return head(fetch[ec2.DescribeSecurityGroupsResult](j, request).SecurityGroups)
}

func findSecurityGroups(j *job, filters []ec2.Filter) []ec2.SecurityGroup {
	request := &ec2.DescribeSecurityGroupsRequest{Filters: filters}
	return fetch[ec2.DescribeSecurityGroupsResult](j, request).SecurityGroups
}

// groupResolver returns a function that maps the name of a security group in vpc to its id. Other strings are returned
// unchanged.
func groupResolver(j *job, vpc *string) func(string) string {
	groups := sync.OnceValue(func() []ec2.SecurityGroup {
		return findSecurityGroups(j, where("vpc-id", opt.Value(vpc)))
	})
	return func(name string) string {
		if name == "" || isGroupID(name) {
			return name
		}
		for _, g := range groups() {
			if opt.Value(g.GroupName) == name {
				return opt.Value(g.GroupId)
			}
		}
		return name
	}
}

func requireGroupIDs(j *job, vpc *string, groups []string) []string {
	ids, unknown := splitGroups(opt.Map(groups, groupResolver(j, vpc)))
	if len(unknown) > 0 {
		j.fail("The security group '%s' does not exist in the VPC of the subnet.", unknown[0])
	}
	return ids
}

// inlineRules returns the ingress and egress rules declared in p, with peer group names resolved to ids.
func inlineRules(j *job, p *securityGroupProperties) []rule {
	rules := slices.Concat(opt.Map(p.SecurityGroupIngress, inbound.rule), opt.Map(p.SecurityGroupEgress, outbound.rule))
	resolve := groupResolver(j, current[ec2.SecurityGroup](j).VpcId)
	for i, r := range rules {
		if r.owner == "" || r.owner == j.Who.AccountID {
			rules[i].group = resolve(r.group)
		}
	}
	return rules
}

// actualRules returns rule.identity for each rule that the security group currently has.
func actualRules(j *job) []string {
	g := current[ec2.SecurityGroup](j)
	return opt.Map(slices.Concat(inbound.rules(g.IpPermissions), outbound.rules(g.IpPermissionsEgress)), rule.identity)
}

// A template does not fully determine which rules its group has. Without inline egress rules, the group may have the
// default rules that allow all traffic, or may have lost them to a SecurityGroupEgress resource or to an earlier
// update. So an update commits the identities of the actual rules before it changes any, and its rollback returns to
// those.
//
// memoStepRules is the Memo key for the rules saved before the last update. It is kept until that update has succeeded
// or is reverted.
const memoStepRules = "step rules"

func updateSecurityGroup(j *job, old, want *securityGroupProperties) {
	switch {
	case j.RollingBack:
		restoreRules(j, old, want)
	case j.changed("SecurityGroupIngress", "SecurityGroupEgress"):
		j.checkpoint(actualRules(j), memoStable, memoStepRules)
		applyRules(j, old, want)
	}
	updateEC2Tags(j, old.Tags, want.Tags)
	if j.err == nil {
		delete(j.Memo, memoStepRules)
	}
}

// applyRules changes the inline rules. As in AWS, the first egress rule removes the default rules, and removing the
// last one does not bring them back.
func applyRules(j *job, old, want *securityGroupProperties) {
	before, rules := byPeer(inlineRules(j, old)), byPeer(inlineRules(j, want))
	added := missingFrom(before, rules, itself)
	if len(old.SecurityGroupEgress) == 0 && len(want.SecurityGroupEgress) > 0 {
		before = append(before, remainingDefaultRules(j)...)
	}
	changeRules(j, added, missingFrom(rules, before, rule.identity))
}

// remainingDefaultRules returns the default egress rules that the group still has. It omits an identical rule that a
// standalone SecurityGroupEgress resource owns.
func remainingDefaultRules(j *job) []rule {
	actual := actualRules(j)
	remaining := slices.DeleteFunc(defaultRules(), func(r rule) bool { return !slices.Contains(actual, r.identity()) })
	if len(remaining) > 0 && j.Previous != nil {
		j.try("Unauthorized", func() {
			for _, r := range findRules(j, where("group-id", j.ID)) {
				if owningStack(r.Tags) != "" {
					remaining = missingFrom([]rule{describedRule(r)}, remaining, rule.identity)
				}
			}
		})
	}
	return remaining
}

// restoreRules reverts applyRules. It adds no rule that the group lacked before, and removes none that it had.
func restoreRules(j *job, old, want *securityGroupProperties) {
	key := memoStepRules
	// Stable is set when returning to the stack's last stable version, rather than undoing only the last update.
	if j.Stable != nil {
		key = memoStable
	}
	failed, rules := byPeer(inlineRules(j, old)), byPeer(inlineRules(j, want))
	added, removed := missingFrom(failed, rules, itself), missingFrom(rules, failed, rule.identity)
	if saved, ok := j.checkpointed(key); ok {
		had := func(r rule) bool { return slices.Contains(saved, r.identity()) }
		for _, r := range missingFrom(rules, defaultRules(), rule.identity) {
			if len(want.SecurityGroupEgress) == 0 && !slices.Contains(actualRules(j), r.identity()) {
				added = append(added, r)
			}
		}
		added = slices.DeleteFunc(added, func(r rule) bool { return !had(r) })
		removed = slices.DeleteFunc(removed, had)
	}
	changeRules(j, added, removed)
}

// changeRules adds rules before it removes others, so that traffic that both versions allow is never dropped.
func changeRules(j *job, added, removed []rule) {
	for _, d := range []direction{inbound, outbound} {
		batch := slices.DeleteFunc(slices.Clone(added), func(r rule) bool { return r.direction != d })
		if len(batch) == 0 || !j.try("Duplicate,InvalidParameterValue", func() { d.authorize(j, j.ID, batch...) }) {
			continue
		}
		for _, r := range batch { // some exist already, or the template repeats them
			exists := j.try("Duplicate", func() { d.authorize(j, j.ID, r) })
			if exists && j.Previous != nil {
				d.setDescription(j, j.ID, r)
			}
		}
	}
	for _, r := range removed {
		r.description = ""
		j.undoInvalid(func() { r.direction.revoke(j, j.ID, []ec2.IpPermission{r.permission()}, nil) })
	}
}

// observeRules adds the group's actual rules to d for drift detection. It omits standalone rule resources, and reports
// matching rules as the template writes them.
func observeRules(j *job, d object) {
	expected := inlineRules(j, stored[securityGroupProperties](j, j.given))
	written := slices.Concat(list(j.given[inbound.property()]), list(j.given[outbound.property()]))
	written = slices.DeleteFunc(written, isEmpty) // keep the indexes aligned with expected
	d[inbound.property()], d[outbound.property()] = nil, nil
	for _, found := range findRules(j, where("group-id", j.ID)) {
		if owningStack(found.Tags) != "" {
			continue
		}
		actual := describedRule(found)
		var shown any = actual.properties()
		for i, r := range expected {
			if r.identity() == actual.identity() && (r.description == "" || r.description == actual.description) {
				shown = written[i]
			}
		}
		name := actual.direction.property()
		d[name] = append(list(d[name]), shown)
	}
}
