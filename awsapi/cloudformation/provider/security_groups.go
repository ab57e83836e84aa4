package provider

import (
	"cmp"
	"slices"
	"strings"
)

func securityGroupTypes() resources {
	const allTraffic = " IpPermissions.IpProtocol=-1 IpPermissions.IpRanges.CidrIp=0.0.0.0/0"
	ingress := ruleType("Ingress", "SourcePrefixListId SourceSecurityGroupId SourceSecurityGroupName "+
		"SourceSecurityGroupOwnerId GroupName")
	ingress.create[0] = strings.Replace(ingress.create[0], " > ", " ignore=Duplicate > ", 1)
	ingress.created = shareInlineRule

	// As at AWS, a group loses its default rule to the first egress rule. A rollback puts the default rule back.
	egress := ruleType("Egress", "DestinationPrefixListId DestinationSecurityGroupId")
	egress.prepare = func(j *job) {
		rules := j.do("DescribeSecurityGroupRules " + filter("group-id", "{GroupId}") + " > SecurityGroupRules")
		for _, rule := range list(get(rules, "IsEgress=true.IpProtocol=-1.Description=")) {
			if get(rule, "CidrIpv4") == "0.0.0.0/0" && isEmpty(get(rule, "Tags")) {
				j.Memo[memoFormer] = text(get(rule, "SecurityGroupRuleId"))
			}
		}
	}
	const revokeDefault = "RevokeSecurityGroupEgress GroupId SecurityGroupRuleIds={former} if={former} ignore=NotFound"
	egress.create = append(calls{revokeDefault + " unless={Restricts}"}, egress.create...)
	egress.apply = func(j *job) { j.do(revokeDefault) }
	egress.remove = append(egress.remove, "AuthorizeSecurityGroupEgress GroupId if={former} ignore=Duplicate"+allTraffic)
	egress.remove = slices.Insert(egress.remove, 0, egress.remove[1]) // also first, in case the server dies between

	return resources{
		"AWS::EC2::SecurityGroupIngress": ingress, "AWS::EC2::SecurityGroupEgress": egress,
		"AWS::EC2::SecurityGroup": ec2Resource("SecurityGroup", "security-group", resource{
			name: "GroupName", length: 255, attributes: "VpcId", view: "GroupDescription={Description}",
			handled: "SecurityGroupIngress SecurityGroupEgress",
			create:  calls{"CreateSecurityGroup * Description={GroupDescription} > GroupId"},
			read:    calls{"DescribeSecurityGroups GroupIds={id} > SecurityGroups"},
			remove:  calls{"DeleteSecurityGroup GroupId={id}"},
			derive: func(_ *job, p object) {
				p["SecurityGroupIngress"] = mapItems(p["SecurityGroupIngress"], canonicalRule)
				p["SecurityGroupEgress"] = mapItems(either(p["SecurityGroupEgress"], allowAll()), canonicalRule)
			},
			apply: func(j *job) {
				if j.Previous == nil { // a group in a VPC with IPv6 has a second default rule
					ipv6 := j.value("{now.IpPermissionsEgress.IpProtocol=-1.Ipv6Ranges.CidrIpv6=::/0}")
					if ipv6 != nil && !isEmpty(j.Properties["SecurityGroupEgress"]) {
						j.old["SecurityGroupEgress"] = []any{allowAll(), object{"IpProtocol": "-1", "CidrIpv6": "::/0"}}
					}
				}
				applyRules(j, "Ingress")
				applyRules(j, "Egress")
			},
			settle: setGroupRef, observe: observeRules,
		}),
	}
}

func allowAll() object { return object{"IpProtocol": "-1", "CidrIp": "0.0.0.0/0"} }

// setGroupRef makes the name the Ref of a group without a VpcId, as in the days of EC2-Classic.
func setGroupRef(j *job) {
	if j.given["VpcId"] == nil {
		set(j.Attributes, "", j.now()["GroupName"])
	}
}

func ruleType(direction, properties string) *resource {
	return &resource{
		service: "ec2", tagged: "security-group-rule",
		view:    "CidrIp={CidrIpv4} -IpProtocol -FromPort -ToPort -GroupId",
		handled: "CidrIp CidrIpv6 FromPort ToPort IpProtocol " + properties,
		derive: func(_ *job, p object) {
			rule := canonicalRule(copyOf(p)).(object)
			p["Permission"], p["Restricts"] = permission(rule), rule["IpProtocol"] != "-1" || p["CidrIp"] != "0.0.0.0/0"
			sortGroup(p, "GroupId", "GroupName")
			set(p, "Named.GroupName", p["GroupName"]) // only the request for ingress has this member
		},
		create: calls{"AuthorizeSecurityGroup" + direction + " GroupId *=Named IpPermissions={Permission} " +
			"uses=Description > SecurityGroupRules.SecurityGroupRuleId"},
		update: calls{"UpdateSecurityGroupRuleDescriptions" + direction + ` GroupId={now.GroupId}
			SecurityGroupRuleDescriptions.SecurityGroupRuleId={id} SecurityGroupRuleDescriptions.Description`},
		read:   calls{"DescribeSecurityGroupRules SecurityGroupRuleIds={id} > SecurityGroupRules"},
		remove: calls{"RevokeSecurityGroup" + direction + " GroupId={now.GroupId} SecurityGroupRuleIds={id}"},
	}
}

// sortGroup puts a group under the member that fits, because the Ref of a group is its id or its name.
func sortGroup(o object, id, name string) {
	group := either(o[id], o[name])
	if o[id], o[name] = nil, group; isGroupID(group) {
		o[id], o[name] = group, nil
	}
}

func isGroupID(v any) bool { return strings.HasPrefix(text(v), "sg-") }

// canonicalRule returns one spelling of a rule, in which the other end is always the source.
func canonicalRule(rule object) any {
	rename(rule, "DestinationPrefixListId=SourcePrefixListId DestinationSecurityGroupId=SourceSecurityGroupId")
	sortGroup(rule, "SourceSecurityGroupId", "SourceSecurityGroupName")
	protocol := strings.ToLower(text(rule["IpProtocol"]))
	protocol = cmp.Or(map[string]string{"1": "icmp", "6": "tcp", "17": "udp", "58": "icmpv6", "all": "-1"}[protocol],
		protocol)
	rule["IpProtocol"], rule["CidrIp"], rule["CidrIpv6"] = protocol, network(rule["CidrIp"]), network(rule["CidrIpv6"])
	if rule["FromPort"], rule["ToPort"] = text(rule["FromPort"]), text(rule["ToPort"]); !among(protocol,
		"icmp tcp udp icmpv6") {
		rule["FromPort"], rule["ToPort"] = nil, nil
	}
	return compact(rule)
}

// permission returns a canonical rule in the form of EC2.
func permission(rule object) any {
	out := object{"IpProtocol": rule["IpProtocol"], "FromPort": rule["FromPort"], "ToPort": rule["ToPort"]}
	rename(rule, `CidrIp=IpRanges.CidrIp CidrIpv6=Ipv6Ranges.CidrIpv6 SourcePrefixListId=PrefixListIds.PrefixListId
		SourceSecurityGroupId=UserIdGroupPairs.GroupId SourceSecurityGroupName=UserIdGroupPairs.GroupName
		SourceSecurityGroupOwnerId=UserIdGroupPairs.UserId`)
	for _, source := range words("IpRanges Ipv6Ranges PrefixListIds UserIdGroupPairs") {
		if out[source] = rule[source]; rule[source] != nil {
			set(out, source+".Description", rule["Description"])
		}
	}
	return out
}

// applyRules adds rules before it removes others, so that traffic that both versions allow is never refused.
func applyRules(j *job, direction string) {
	old, given := j.old["SecurityGroup"+direction], j.given["SecurityGroup"+direction]
	request := direction + " GroupId={id} IpPermissions={item} if={item}"
	added := mapItems(without(given, old, ""), permission)
	if j.try("Duplicate,InvalidParameterValue", func() { j.with(added, "AuthorizeSecurityGroup"+request) }) {
		for _, rule := range list(added) {
			if j.try("Duplicate", func() { j.with(rule, "AuthorizeSecurityGroup"+request) }) && j.Previous != nil {
				j.with(rule, "UpdateSecurityGroupRuleDescriptions"+request)
			}
		}
	}
	bare := func(rule object) any {
		delete(rule, "Description")
		return permission(rule)
	}
	for _, rule := range without(mapItems(old, bare), mapItems(given, bare), "") {
		// A rollback may revoke a rule that was never valid.
		j.with(rule, "RevokeSecurityGroup"+request+" ignore=NotFound,Malformed,InvalidParameter,MissingParameter")
	}
}

// observeRules leaves out the rules that are resources of their own.
func observeRules(j *job, d object) {
	setGroupRef(j)
	rules := j.do("DescribeSecurityGroupRules " + filter("group-id", "{id}") + " > SecurityGroupRules")
	for name, egress := range map[string]string{"SecurityGroupIngress": "false", "SecurityGroupEgress": "true"} {
		d[name] = mapItems(get(rules, "IsEgress="+egress), func(r object) any {
			if get(r, "Tags.Key="+stackIDTag) != nil {
				return nil
			}
			rule := describedRule(r)
			if get(j.given[name], "SourceSecurityGroupName") != nil {
				rule["SourceSecurityGroupName"] = j.with(rule["SourceSecurityGroupId"],
					"DescribeSecurityGroups GroupIds={item} if={item} ignore=NotFound > SecurityGroups.0.GroupName")
			}
			return rule
		})
	}
}

// describedRule returns the canonical form of a result of DescribeSecurityGroupRules.
func describedRule(r object) object {
	return canonicalRule(object{
		"IpProtocol": r["IpProtocol"], "FromPort": r["FromPort"], "ToPort": r["ToPort"],
		"CidrIp":   r["CidrIpv4"],
		"CidrIpv6": r["CidrIpv6"], "SourcePrefixListId": r["PrefixListId"], "Description": r["Description"],
		"SourceSecurityGroupId":      get(r, "ReferencedGroupInfo.GroupId"),
		"SourceSecurityGroupOwnerId": get(r, "ReferencedGroupInfo.UserId"),
	}).(object)
}

// shareInlineRule lets an ingress rule repeat one that a group of the same stack has inline, as AWS does. Any other
// duplicate fails, because its owner could remove the rule at any time.
func shareInlineRule(j *job) {
	if j.ID != "" {
		return
	}
	identity := func(rule any) string {
		return text(permission(rename(copyOf(rule), "Description= SourceSecurityGroupOwnerId=")))
	}
	group := j.do("DescribeSecurityGroups GroupIds={GroupId} GroupNames={GroupName} > SecurityGroups.0")
	own := get(group, "Tags.Key="+stackIDTag+".0.Value") == j.Stack.ARN
	rules := j.with(group, "DescribeSecurityGroupRules "+filter("group-id", "{item.GroupId}")+" > SecurityGroupRules")
	for _, r := range list(get(rules, "IsEgress=false")) {
		if own && get(r, "Tags.Key="+stackIDTag) == nil &&
			identity(describedRule(copyOf(r))) == identity(canonicalRule(copyOf(j.given))) {
			j.ID, j.Memo[memoShared] = text(get(r, "SecurityGroupRuleId")), "true"
			j.note("The group has this rule already, and keeps it when this resource is deleted.")
			return
		}
	}
	j.fail("The rule already exists. (AuthorizeSecurityGroupIngress: InvalidPermission.Duplicate)")
}
