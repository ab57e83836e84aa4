package network

import (
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// GroupSpec holds the parameters of CreateGroup.
type GroupSpec struct {
	VPC         string // empty means the default VPC
	Name        string
	Description string
	Tags        tags.Set
}

func (spec *GroupSpec) check() error {
	switch {
	case spec.Name == "" || !validDescription(spec.Name) || strings.TrimSpace(spec.Name) == "":
		return invalid("Invalid security group name '%.255s'. Valid names are non-empty strings less than 256 "+
			"characters from the following set: a-zA-Z0-9. %s", spec.Name, descriptionRunes[1:])
	case strings.HasPrefix(spec.Name, "sg-"):
		return invalid("Group names may not be in the format sg-*")
	case strings.EqualFold(spec.Name, defaultGroupName):
		return errs.New(errs.Invalid, GroupReserved, "The security group name 'default' is reserved").On(spec.Name)
	case spec.Description == "" || !validDescription(spec.Description):
		return invalid("Invalid security group description. Valid descriptions are strings less than 256 characters "+
			"from the following set:  a-zA-Z0-9. %s", descriptionRunes[1:])
	}
	return nil
}

// CreateGroup creates a security group that allows all outbound and no inbound traffic.
func (s *Service) CreateGroup(ctx context.Context, account string, spec GroupSpec) (*Group, error) {
	if err := spec.check(); err != nil {
		return nil, err
	}
	var g *Group
	err := s.change(ctx, "network.CreateGroup", account, func(tx *Tx) (err error) {
		g, err = tx.createGroup(spec, nil)
		return err
	})
	return g, err
}

func (tx *Tx) createGroup(spec GroupSpec, ingress []Rule) (*Group, error) {
	st := tx.state()
	id := spec.VPC
	if id == "" {
		if id = st.defaults.get(tx.account).VPC; id == "" {
			return nil, errs.New(errs.Invalid, NoDefaultVPC, "No default VPC for this user")
		}
	}
	vpc, err := tx.inVPC(id)
	if err != nil {
		return nil, err
	}
	if st.names.get(groupName(id, spec.Name)) != nil {
		return nil, errs.New(errs.Exists, GroupDuplicate, "The security group '%s' already exists for VPC '%s'",
			spec.Name, id).On(spec.Name)
	}
	// The default group does not count toward the quota.
	if err := tx.quota(id, quotaGroups, st.inVPC.groups.count(id)-1, tx.s.limit.GroupsPerVPC, LimitGroups,
		"The maximum number of security groups has been reached."); err != nil {
		return nil, err
	}
	g := &Group{ID: ids.New(ids.SecurityGroup), Account: tx.account, VPC: vpc.ID, Name: spec.Name,
		Description: spec.Description, Rules: append(ingress, newEgress()), Created: tx.now}
	if len(vpc.IPv6) > 0 {
		g.Rules = append(g.Rules, newIPv6Egress())
	}
	tx.use(id, 1)
	tx.createGroupRows(g)
	tx.tag(g.ID, spec.Tags)
	return g, nil
}

// FindGroup returns the id of a security group. The group is given by its id or, in the default VPC, by its name.
func (s *Service) FindGroup(account, id, name string) (string, error) {
	defer s.mu.RUnlock()
	if err := s.rlockLoaded(only(account)); err != nil {
		return "", err
	}
	st := s.mu.state
	switch {
	case id != "":
		if err := checkID(ids.SecurityGroup, id); err != nil {
			return "", err
		}
		if g := st.groups.get(id); g == nil || g.Account != account || name != "" && g.Name != name {
			return "", ids.NotFound(ids.SecurityGroup, id)
		}
		return id, nil
	case name != "":
		if d := st.defaults.get(account); d != nil {
			if h := st.names.get(groupName(d.VPC, name)); h != nil {
				return h.ID, nil
			}
			if d.VPC != "" {
				return "", errs.New(errs.NotFound, "InvalidGroup.NotFound",
					"The security group '%s' does not exist in default VPC '%s'", name, d.VPC).On(name)
			}
		}
		return "", errs.New(errs.Invalid, NoDefaultVPC, "No default VPC for this user")
	}
	return "", errs.New(errs.Invalid, MissingParameter, "The request must contain the parameter GroupName or GroupId")
}

// DeleteGroup deletes a security group. It fails if an interface or a rule of another group uses the group.
func (s *Service) DeleteGroup(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeleteGroup", account, func(tx *Tx) error {
		st := tx.state()
		g, err := tx.ownGroup(id)
		if err != nil {
			return err
		}
		if g.Name == defaultGroupName {
			return errs.New(errs.Invalid, CannotDelete,
				"the specified group: \"%s\" name: \"default\" cannot be deleted by a user", id).On(id)
		}
		if st.nics.inGroup.count(id) > 0 || st.referrers.count(id) > 0 {
			return errs.New(errs.Conflict, DependencyViolation, "resource %s has a dependent object", id).On(id)
		}
		// Repeat the check at commit time, against the reference count that tx.use maintains.
		tx.requireUnused(id)
		tx.use(g.VPC, -1)
		tx.count(quotaOf(g.VPC, quotaGroups), -1)
		tx.dropGroup(g)
		tx.untag(id)
		return nil
	})
}

// dropGroup deletes the rows of a group, of its name and of its rules. The transaction must have read the group.
func (tx *Tx) dropGroup(g *Group) {
	st := tx.state()
	drop(tx, st.groups, g.ID)
	drop(tx, st.names, groupName(g.VPC, g.Name))
	for i := range g.Rules {
		tx.dropRule(g, &g.Rules[i])
	}
}

// addRule adds the row of a new rule and, if the rule refers to another group, counts the reference. dropRule does the
// reverse.
func (tx *Tx) addRule(g *Group, r *Rule) {
	create(tx, tx.state().rules, r.ID, &holderRecord{ID: g.ID})
	tx.refer(g.ID, r, 1)
}

func (tx *Tx) dropRule(g *Group, r *Rule) {
	drop(tx, tx.state().rules, r.ID)
	tx.untag(r.ID)
	tx.refer(g.ID, r, -1)
}

// createGroupRows creates a security group. The caller has validated it.
func (tx *Tx) createGroupRows(g *Group) {
	create(tx, tx.state().names, groupName(g.VPC, g.Name), &holderRecord{ID: g.ID})
	create(tx, tx.state().groups, g.ID, g)
	for i := range g.Rules {
		tx.addRule(g, &g.Rules[i])
	}
}

// refer adds n to the reference count of the security group that r names, if that is another group in the same VPC.
func (tx *Tx) refer(from string, r *Rule, n int64) {
	if r.Group != "" && r.Group != from && r.GroupVPC == "" {
		tx.use(r.Group, n)
	}
}

func (tx *Tx) ownGroup(id string) (*Group, error) {
	return getOwned(tx, tx.state().groups, id, read[Group])
}

// Authorize adds rules to a group and returns them. It adds all of them or none.
func (s *Service) Authorize(
	ctx context.Context, account, id string, egress bool, specs []RuleSpec, tagged tags.Set,
) ([]Rule, error) {
	var added []Rule
	err := changeRules(ctx, s, "network.Authorize", account, id, specs, func(tx *Tx) error {
		g, err := tx.ownGroup(id)
		if err != nil {
			return err
		}
		added = nil
		for i := range specs {
			r, err := tx.rule(g, egress, &specs[i])
			if err != nil {
				return err
			}
			if tx.state().isStale(g, &r) {
				return ids.NotFound(ids.SecurityGroup, r.Group)
			}
			r.ID = ids.New(ids.SecurityGroupRule)
			if slices.ContainsFunc(added, func(o Rule) bool { return o.same(&r) }) {
				return invalid("The same permission must not appear multiple times")
			}
			if slices.ContainsFunc(g.Rules, func(o Rule) bool { return o.same(&r) }) {
				return errs.New(errs.Exists, PermissionDuplicate, "the specified rule \"%s\" already exists",
					r.text()).On(id)
			}
			added = append(added, r)
			tx.addRule(g, &r)
			tx.tag(r.ID, tagged)
		}
		return tx.putRules(g, slices.Concat(g.Rules, added))
	})
	return added, err
}

// putRules replaces the rules of a group.
func (tx *Tx) putRules(g *Group, rules []Rule) error {
	// A group already above the limit may change, but not grow.
	if tx.ruleLoad(rules).exceeds(tx.s.limit.RulesPerGroup, tx.ruleLoad(g.Rules)) {
		return exceeded(LimitRules, "The maximum number of rules per security group has been reached.").On(g.ID)
	}
	for i := range rules {
		tx.referToList(g.ID, rules[i].PrefixList)
	}
	c := *g
	c.Rules = rules
	update(tx, tx.state().groups, c.ID, &c)
	return nil
}

// Revoke removes rules from a group and returns them. It removes all of them or none.
func (s *Service) Revoke(
	ctx context.Context, account, id string, egress bool, specs []RuleSpec, ruleIDs []string,
) ([]Rule, error) {
	var gone []Rule
	err := changeRules(ctx, s, "network.Revoke", account, id, specs, func(tx *Tx) error {
		g, err := tx.ownGroup(id)
		if err != nil {
			return err
		}
		gone = nil
		left := slices.Clone(g.Rules)
		remove := func(which func(*Rule) bool) bool {
			i := slices.IndexFunc(left, func(r Rule) bool { return r.Egress == egress && which(&r) })
			if i < 0 {
				return false
			}
			gone = append(gone, left[i])
			tx.dropRule(g, &left[i])
			left = slices.Delete(left, i, i+1)
			return true
		}
		for i := range specs {
			r, err := tx.rule(g, egress, &specs[i])
			if err != nil {
				return err
			}
			if !remove(func(o *Rule) bool { return o.same(&r) }) {
				return errs.New(errs.NotFound, PermissionNotFound,
					"The specified rule does not exist in this security group.").On(id)
			}
		}
		for _, rule := range ruleIDs {
			if err := checkID(ids.SecurityGroupRule, rule); err != nil {
				return err
			}
			if !remove(func(o *Rule) bool { return o.ID == rule }) {
				return ids.NotFound(ids.SecurityGroupRule, rule)
			}
		}
		return tx.putRules(g, left)
	})
	return gone, err
}

// RuleChange is the new content of a rule.
type RuleChange struct {
	Rule string
	Spec RuleSpec
}

// ModifyRules atomically replaces the content of the given rules. The rules keep their ids and directions.
func (s *Service) ModifyRules(ctx context.Context, account, id string, changes []RuleChange) error {
	specs := make([]RuleSpec, len(changes))
	for i := range changes {
		specs[i] = changes[i].Spec
	}
	return changeRules(ctx, s, "network.ModifyRules", account, id, specs, func(tx *Tx) error {
		g, err := tx.ownGroup(id)
		if err != nil {
			return err
		}
		rules := slices.Clone(g.Rules)
		for i := range changes {
			c := &changes[i]
			at, err := findRule(rules, c.Rule)
			if err != nil {
				return err
			}
			r, err := tx.rule(g, rules[at].Egress, &c.Spec)
			if err != nil {
				return err
			}
			tx.refer(g.ID, &rules[at], -1)
			tx.refer(g.ID, &r, 1)
			r.ID = c.Rule
			rules[at] = r
		}
		for i := range rules {
			for j := range i {
				if rules[i].same(&rules[j]) {
					return errs.New(errs.Exists, PermissionDuplicate, "the specified rule \"%s\" already exists",
						rules[i].text()).On(id)
				}
			}
		}
		return tx.putRules(g, rules)
	})
}

func findRule(rules []Rule, id string) (int, error) {
	if err := checkID(ids.SecurityGroupRule, id); err != nil {
		return 0, err
	}
	at := slices.IndexFunc(rules, func(r Rule) bool { return r.ID == id })
	if at < 0 {
		return 0, ids.NotFound(ids.SecurityGroupRule, id)
	}
	return at, nil
}

// RuleDescription is the new description of a rule.
type RuleDescription struct {
	Rule        string
	Description string
}

// SetRuleDescriptions changes the descriptions of rules of one direction. The rules are given by their content or by
// id.
func (s *Service) SetRuleDescriptions(
	ctx context.Context, account, id string, egress bool, specs []RuleSpec, byID []RuleDescription,
) error {
	return changeRules(ctx, s, "network.SetRuleDescriptions", account, id, specs, func(tx *Tx) error {
		g, err := tx.ownGroup(id)
		if err != nil {
			return err
		}
		rules := slices.Clone(g.Rules)
		for i := range specs {
			r, err := tx.rule(g, egress, &specs[i])
			if err != nil {
				return err
			}
			at := slices.IndexFunc(rules, func(o Rule) bool { return o.same(&r) })
			if at < 0 {
				return errs.New(errs.NotFound, PermissionNotFound,
					"The specified rule does not exist in this security group.").On(id)
			}
			rules[at].Description = r.Description
		}
		for _, d := range byID {
			at, err := findRule(rules, d.Rule)
			if err != nil {
				return err
			}
			if rules[at].Egress != egress {
				return ids.NotFound(ids.SecurityGroupRule, d.Rule)
			}
			if !validDescription(d.Description) {
				return invalid("Invalid rule description. Valid descriptions are strings less than 256 characters "+
					"from the following set:  a-zA-Z0-9. %s", descriptionRunes[1:])
			}
			rules[at].Description = d.Description
		}
		return tx.putRules(g, rules)
	})
}
