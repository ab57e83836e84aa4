package ec2api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// encodeGroup converts a security group to its API representation. Rules with the same protocol and port range are
// combined into one permission.
func (c *Call) encodeGroup(g *network.Group, t tags.Set) model.SecurityGroup {
	out := model.SecurityGroup{
		Description: new(g.Description), GroupName: new(g.Name), OwnerId: new(g.Account), GroupId: new(g.ID),
		VpcId: new(g.VPC), Tags: encodeTags(t),
		SecurityGroupArn: new(c.srv.cfg.Policy.ARN(g.Account, "security-group", g.ID)),
		IpPermissions:    []model.IpPermission{}, IpPermissionsEgress: []model.IpPermission{},
	}
	type span struct{ protocol, from, to int }
	// at holds the index in list of the permission for each protocol and port range.
	at := map[span]int{}
	for _, egress := range []bool{false, true} {
		list := &out.IpPermissions
		if egress {
			list = &out.IpPermissionsEgress
		}
		clear(at)
		for i := range g.Rules {
			r := &g.Rules[i]
			if r.Egress != egress {
				continue
			}
			k := span{r.Protocol, r.From, r.To}
			n, ok := at[k]
			if !ok {
				n = len(*list)
				at[k] = n
				*list = append(*list, emptyPermission(r))
			}
			c.addPeer(&(*list)[n], g, r)
		}
	}
	return out
}

func emptyPermission(r *network.Rule) model.IpPermission {
	p := model.IpPermission{
		IpProtocol: new(network.ProtocolName(r.Protocol)), IpRanges: []model.IpRange{}, Ipv6Ranges: []model.Ipv6Range{},
		PrefixListIds: []model.PrefixListId{}, UserIdGroupPairs: []model.UserIdGroupPair{},
	}
	if hasPorts(r.Protocol) {
		p.FromPort, p.ToPort = new(r.From), new(r.To)
	}
	return p
}

// hasPorts reports whether rules for a protocol have port ranges, or ICMP types and codes.
func hasPorts(protocol int) bool {
	return protocol == network.TCP || protocol == network.UDP || protocol == network.ICMP || protocol == network.ICMPv6
}

// addPeer adds the source or destination of rule r, which belongs to group g, to p.
func (c *Call) addPeer(p *model.IpPermission, g *network.Group, r *network.Rule) {
	switch {
	case r.Group != "":
		p.UserIdGroupPairs = append(p.UserIdGroupPairs, c.encodePeerGroup(g, r))
	case r.PrefixList != "":
		p.PrefixListIds = append(p.PrefixListIds, model.PrefixListId{
			PrefixListId: &r.PrefixList, Description: optional(r.Description),
		})
	case r.CIDR.Addr().Is6():
		p.Ipv6Ranges = append(p.Ipv6Ranges, model.Ipv6Range{
			CidrIpv6: new(r.CIDR.String()), Description: optional(r.Description),
		})
	default:
		p.IpRanges = append(p.IpRanges, model.IpRange{
			CidrIp: new(r.CIDR.String()), Description: optional(r.Description),
		})
	}
}

// encodeRule converts a rule for the responses of Authorize actions. DescribeSecurityGroupRules replaces Tags, because
// its responses always have this element.
func (c *Call) encodeRule(account, group string, r *network.Rule, t tags.Set) model.SecurityGroupRule {
	out := model.SecurityGroupRule{
		SecurityGroupRuleId: new(r.ID), GroupId: new(group), GroupOwnerId: new(account), IsEgress: new(r.Egress),
		IpProtocol: new(network.ProtocolName(r.Protocol)), FromPort: new(r.From), ToPort: new(r.To),
		Description: optional(r.Description), Tags: encodeTags(t),
		SecurityGroupRuleArn: new(c.srv.cfg.Policy.ARN(account, "security-group-rule", r.ID)),
	}
	switch {
	case r.Group != "":
		peer := c.encodePeerGroup(cmp.Or(c.peerGroup(group), &network.Group{Account: account}), r)
		out.ReferencedGroupInfo = &model.ReferencedSecurityGroup{
			GroupId: peer.GroupId, UserId: peer.UserId, VpcId: peer.VpcId, PeeringStatus: peer.PeeringStatus,
			VpcPeeringConnectionId: peer.VpcPeeringConnectionId,
		}
	case r.PrefixList != "":
		out.PrefixListId = &r.PrefixList
	case r.CIDR.Addr().Is6():
		out.CidrIpv6 = new(r.CIDR.String())
	default:
		out.CidrIpv4 = new(r.CIDR.String())
	}
	return out
}

func (c *Call) encodeRules(account, group string, rules []network.Rule, t tags.Set) []model.SecurityGroupRule {
	out := make([]model.SecurityGroupRule, len(rules))
	for i := range rules {
		out[i] = c.encodeRule(account, group, &rules[i], t)
	}
	return out
}

// encodeRevoked converts revoked rules to their API representation.
func encodeRevoked(group string, rules []network.Rule) []model.RevokedSecurityGroupRule {
	out := make([]model.RevokedSecurityGroupRule, len(rules))
	for i := range rules {
		r := &rules[i]
		out[i] = model.RevokedSecurityGroupRule{
			SecurityGroupRuleId: new(r.ID), GroupId: new(group), IsEgress: new(r.Egress),
			IpProtocol: new(network.ProtocolName(r.Protocol)), FromPort: new(r.From), ToPort: new(r.To),
			ReferencedGroupId: optional(r.Group), Description: optional(r.Description),
		}
		switch {
		case r.Group != "":
		case r.PrefixList != "":
			out[i].PrefixListId = &r.PrefixList
		case r.CIDR.Addr().Is6():
			out[i].CidrIpv6 = new(r.CIDR.String())
		default:
			out[i].CidrIpv4 = new(r.CIDR.String())
		}
	}
	return out
}

// maxPermissions is the maximum number of rules in a request.
const maxPermissions = 1000

// ruleSpecs converts permissions to rules. A permission has one rule for each source or destination.
func ruleSpecs(perms []model.IpPermission) ([]network.RuleSpec, error) {
	var out []network.RuleSpec
	for i := range perms {
		p := &perms[i]
		base := network.RuleSpec{Protocol: opt.Value(p.IpProtocol), From: p.FromPort, To: p.ToPort}
		before := len(out)
		add := func(fill func(*network.RuleSpec)) {
			spec := base
			fill(&spec)
			out = append(out, spec)
		}
		for _, r := range p.IpRanges {
			add(func(spec *network.RuleSpec) { spec.IPv4, spec.Description = opt.Value(r.CidrIp), r.Description })
		}
		for _, r := range p.Ipv6Ranges {
			add(func(spec *network.RuleSpec) { spec.IPv6, spec.Description = opt.Value(r.CidrIpv6), r.Description })
		}
		for _, r := range p.PrefixListIds {
			add(func(spec *network.RuleSpec) {
				spec.PrefixList, spec.Description = opt.Value(r.PrefixListId), r.Description
			})
		}
		for _, r := range p.UserIdGroupPairs {
			add(func(spec *network.RuleSpec) {
				spec.Peering = opt.Value(r.VpcPeeringConnectionId)
				spec.Group, spec.GroupName, spec.Owner, spec.Description =
					opt.Value(r.GroupId), opt.Value(r.GroupName), opt.Value(r.UserId), r.Description
			})
		}
		if len(out) == before {
			return nil, queryerr.New(queryerr.MissingParameter, "The request must contain a source or destination "+
				"for the permission: an IP range, prefix list or security group")
		}
		if len(out) > maxPermissions {
			return nil, queryerr.New("RulesPerSecurityGroupLimitExceeded", "The request has more than %d rules.",
				maxPermissions)
		}
	}
	return out, nil
}

// legacyRule is a rule that a request specifies by the older parameters instead of IpPermissions.
type legacyRule struct {
	cidr, protocol, group, owner *string
	from, to                     *int
}

func (p legacyRule) isSet() bool {
	return p.cidr != nil || p.protocol != nil || p.group != nil || p.owner != nil || p.from != nil || p.to != nil
}

// specs returns the rules that a request specifies by IpPermissions or by the older parameters.
func (p legacyRule) specs(perms []model.IpPermission) ([]network.RuleSpec, error) {
	switch {
	case len(perms) > 0 && p.isSet():
		return nil, queryerr.Combination(
			"The parameter ipPermissions may not be used in combination with other parameters of rules.")
	case len(perms) > 0:
		return ruleSpecs(perms)
	case p.group != nil && (p.cidr != nil || p.protocol != nil || p.from != nil || p.to != nil):
		return nil, queryerr.Combination("The parameter sourceSecurityGroupName may not be used in combination with " +
			"cidrIp, ipProtocol, fromPort or toPort.")
	case p.group != nil: // allows all TCP, UDP and ICMP packets
		var out []network.RuleSpec
		for protocol, to := range map[string]int{"tcp": 65535, "udp": 65535, "icmp": network.Any} {
			out = append(out, network.RuleSpec{
				// From is 0 for TCP and UDP, and -1 (any type) for ICMP.
				Protocol: protocol, From: new(min(0, to)), To: new(to), GroupName: *p.group, Owner: opt.Value(p.owner),
			})
		}
		slices.SortFunc(out, func(a, b network.RuleSpec) int { return strings.Compare(a.Protocol, b.Protocol) })
		return out, nil
	case p.isSet():
		if p.protocol == nil {
			return nil, queryerr.Missing("ipProtocol")
		}
		if p.cidr == nil {
			return nil, queryerr.Missing("cidrIp")
		}
		return []network.RuleSpec{{Protocol: *p.protocol, From: p.from, To: p.to, IPv4: *p.cidr}}, nil
	}
	return nil, nil
}

// createSecurityGroup creates a security group.
func (s *Server) createSecurityGroup(
	ctx context.Context, c *Call, in *model.CreateSecurityGroupRequest,
) (*model.CreateSecurityGroupResult, error) {
	tagged, err := newTags(ctx, in.TagSpecifications, "security-group")
	if err != nil {
		return nil, err
	}
	g, err := s.network.CreateGroup(ctx, c.Account(), network.GroupSpec{
		VPC: opt.Value(in.VpcId), Name: opt.Value(in.GroupName), Description: opt.Value(in.Description), Tags: tagged,
	})
	if err != nil {
		return nil, err
	}
	return &model.CreateSecurityGroupResult{
		GroupId: new(g.ID), SecurityGroupArn: new(s.cfg.Policy.ARN(g.Account, "security-group", g.ID)),
		Tags: encodeTags(tagged),
	}, nil
}

// deleteSecurityGroup deletes a security group that is not in use.
func (s *Server) deleteSecurityGroup(
	ctx context.Context, c *Call, in *model.DeleteSecurityGroupRequest,
) (*model.DeleteSecurityGroupResult, error) {
	id, err := s.group(ctx, c, in.GroupId, in.GroupName)
	if err != nil {
		return nil, err
	}
	if err := s.network.DeleteGroup(ctx, c.Account(), id); err != nil {
		return nil, err
	}
	return &model.DeleteSecurityGroupResult{Return: new(true), GroupId: &id}, nil
}

// group returns the ID of the group that a request specifies by ID or, in the default VPC, by name.
func (s *Server) group(ctx context.Context, c *Call, id, name *string) (string, error) {
	if err := s.ensureDefaultVPC(ctx, c); err != nil {
		return "", err
	}
	return s.network.FindGroup(c.Account(), opt.Value(id), opt.Value(name))
}

// describeSecurityGroups lists security groups with their rules.
func (s *Server) describeSecurityGroups(
	ctx context.Context, c *Call, in *model.DescribeSecurityGroupsRequest,
) (*model.DescribeSecurityGroupsResult, error) {
	if err := s.ensureDefaultVPC(ctx, c); err != nil {
		return nil, err
	}
	named, err := s.namedGroups(c, in.GroupNames)
	if err != nil {
		return nil, err
	}
	l := listing[model.SecurityGroup]{
		source: c.groupSource().source(ctx, s, c), id: func(g *model.SecurityGroup) string {
			return opt.Value(g.GroupId)
		},
		kind: ids.SecurityGroup, asked: in.GroupIds, filters: groupFilters,
	}
	switch {
	case named == nil:
	case len(l.asked) == 0:
		l.asked = slices.Sorted(maps.Keys(named))
	default:
		// Given both IDs and names, return only the groups that match both.
		l.hidden = func(g *model.SecurityGroup) bool { return !named[opt.Value(g.GroupId)] }
	}
	page, next, err := l.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeSecurityGroupsResult{SecurityGroups: page, NextToken: next}, nil
}

func (c *Call) groupSource() networkSource[network.Group, model.SecurityGroup] {
	return networkSource[network.Group, model.SecurityGroup]{
		after: c.nets.GroupsAfter, get: c.nets.Group, show: c.encodeGroup,
		id: func(g *network.Group) string { return g.ID },
		candidates: map[string]func(string) []string{
			"group-id": func(id string) []string { return []string{id} },
			"vpc-id":   func(id string) []string { return c.nets.GroupIDs(id) },
		},
	}
}

// namedGroups returns the IDs of the groups in the default VPC that have the given names. Without names, it returns
// nil.
func (s *Server) namedGroups(c *Call, names []string) (map[string]bool, error) {
	if len(names) == 0 {
		return nil, nil
	}
	named := make(map[string]bool, len(names))
	for _, name := range names {
		id, err := s.network.FindGroup(c.Account(), "", name)
		if err != nil {
			return nil, err
		}
		named[id] = true
	}
	return named, nil
}

var groupFilters = filter.Set[model.SecurityGroup]{
	Fields: filter.Fields[model.SecurityGroup](filterNames("DescribeSecurityGroups"), map[string]string{
		"egress.ip-permission":            "IpPermissionsEgress",
		"cidr":                            "IpRanges.CidrIp",
		"ipv6-cidr":                       "Ipv6Ranges.CidrIpv6",
		"prefix-list-id":                  "PrefixListIds.PrefixListId",
		"protocol":                        "IpProtocol",
		"user-id":                         "UserIdGroupPairs.UserId",
		"ip-permission.group-id":          "IpPermissions.UserIdGroupPairs.GroupId",
		"ip-permission.group-name":        "IpPermissions.UserIdGroupPairs.GroupName",
		"egress.ip-permission.group-id":   "IpPermissionsEgress.UserIdGroupPairs.GroupId",
		"egress.ip-permission.group-name": "IpPermissionsEgress.UserIdGroupPairs.GroupName",
	}),
	Tags: func(x *model.SecurityGroup) map[string]string { return tagMap(x.Tags) },
}
