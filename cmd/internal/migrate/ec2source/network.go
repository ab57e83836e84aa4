package ec2source

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

func (m *migration) vpcs(ctx context.Context) {
	m.defaultVPC = find(m.targets(ctx, vpc, nil), "isDefault", "true").Text("vpcId")
	// In these callbacks, old is the source's resource and have its earlier copy, or nil.
	m.copyAll(ctx, dhcpOptions, m.originals(ctx, dhcpOptions), func(old, have *node) (*node, error) {
		p := params{}
		for i, option := range old.List("dhcpConfigurationSet") {
			p[fmt.Sprintf("DhcpConfiguration.%d.Key", i+1)] = option.Text("key")
			for j, v := range option.List("valueSet") {
				p[fmt.Sprintf("DhcpConfiguration.%d.Value.%d", i+1, j+1)] = v.Text("value")
			}
		}
		return m.ensure(ctx, dhcpOptions, old.Text(dhcpOptions.id), have, "CreateDhcpOptions", p)
	})
	m.copyAll(ctx, vpc, m.originals(ctx, vpc), func(old, have *node) (*node, error) {
		id := old.Text("vpcId")
		have, err := m.ensure(ctx, vpc, id, have, "CreateVpc", params{"CidrBlock": old.Text("cidrBlock")})
		if err != nil {
			return nil, err
		}
		if old.Is("isDefault") {
			m.run.Note(vpc.noun, id, "its copy is not the default VPC, so launches must name a subnet")
		}
		if len(old.List("ipv6CidrBlockAssociationSet")) > 0 {
			m.run.Skip("address block", id+" IPv6", "associate a CIDR block in the target")
		}
		to := params{"VpcId": have.Text("vpcId")}
		for _, a := range old.List("cidrBlockAssociationSet") {
			if block := a.Text("cidrBlock"); a.Text("cidrBlockState/state") == "associated" &&
				find(have.List("cidrBlockAssociationSet"), "cidrBlock", block) == nil {
				m.check("address block", id+" "+block,
					m.do(ctx, "AssociateVpcCidrBlock", to, params{"CidrBlock": block}))
			}
		}
		if options := cmp.Or(m.ids[old.Text(dhcpOptions.id)], "default"); options != have.Text(dhcpOptions.id) {
			err = m.do(ctx, "AssociateDhcpOptions", to, params{"DhcpOptionsId": options})
		}
		m.copyAttributes(ctx, vpc, old, have, "enableDnsSupport", "enableDnsHostnames")
		return have, err
	})
}

// copyAttributes copies attributes of a VPC or of an instance.
func (m *migration) copyAttributes(ctx context.Context, k kind, old, have *node, names ...string) {
	id, suffix := capitalize(k.id), capitalize(k.tagType)+"Attribute"
	for _, name := range names {
		want, err := m.from.ec2.Call(ctx, "Describe"+suffix, params{id: old.Text(k.id), "Attribute": name})
		var now *node
		if err == nil && have != nil {
			now, err = m.to.ec2.Call(ctx, "Describe"+suffix, params{id: have.Text(k.id), "Attribute": name})
		}
		if value := want.Text(name + "/value"); err == nil && value != "" && value != now.Text(name+"/value") {
			err = m.do(ctx, "Modify"+suffix, params{id: have.Text(k.id), capitalize(name) + ".Value": value})
		}
		m.check("attribute", old.Text(k.id)+" "+name, err)
	}
}

func (m *migration) subnets(ctx context.Context) {
	m.copyAll(ctx, subnet, m.originals(ctx, subnet), func(old, have *node) (*node, error) {
		in, err := m.mapped(old.Text("vpcId"))
		if err == nil {
			have, err = m.ensure(ctx, subnet, old.Text("subnetId"), have, "CreateSubnet", params{
				"VpcId": in, "CidrBlock": old.Text("cidrBlock"),
				"AvailabilityZone": m.ids[old.Text("availabilityZone")],
			})
		}
		if public := old.Is("mapPublicIpOnLaunch"); err == nil && public != have.Is("mapPublicIpOnLaunch") {
			err = m.do(ctx, "ModifySubnetAttribute",
				params{"SubnetId": have.Text("subnetId"), "MapPublicIpOnLaunch.Value": fmt.Sprint(public)})
		}
		return have, err
	})
}

func (m *migration) gateways(ctx context.Context) {
	const attached = "attachmentSet/item/vpcId"
	m.copyAll(ctx, gateway, m.originals(ctx, gateway), func(old, have *node) (*node, error) {
		have, err := m.ensure(ctx, gateway, old.Text(gateway.id), have, "CreateInternetGateway")
		want, now, id := m.ids[old.Text(attached)], have.Text(attached),
			params{"InternetGatewayId": have.Text(gateway.id)}
		if err == nil && now != want && now != "" {
			err = m.do(ctx, "DetachInternetGateway", id, params{"VpcId": now})
		}
		if err == nil && now != want && want != "" {
			err = m.do(ctx, "AttachInternetGateway", id, params{"VpcId": want})
		}
		return have, err
	})
}

// ensureInVPC is like ensure, for a resource in a VPC. A VPC's default resources, which builtIn recognizes, are mapped
// to the target VPC's defaults instead of being created.
func (m *migration) ensureInVPC(
	ctx context.Context, k kind, old, have *node, builtIn func(*node) bool, action string, p params,
) (*node, error) {
	in, err := m.mapped(old.Text("vpcId"))
	if err != nil {
		return nil, err
	}
	if have == nil && builtIn(old) {
		for _, n := range m.targets(ctx, k, filter("vpc-id", in)) {
			if builtIn(n) && tag(n, idTag) == "" {
				return n, nil
			}
		}
	}
	return m.ensure(ctx, k, old.Text(k.id), have, action, p, params{"VpcId": in})
}

// association returns the ID of the target's route table or network ACL association in which element equals text, or
// "".
func (m *migration) association(ctx context.Context, k kind, inVPC, element, text string) string {
	for _, n := range m.targets(ctx, k, filter("vpc-id", m.ids[inVPC])) {
		if a := find(n.List("associationSet"), element, text); a != nil {
			return a.Text(strings.TrimSuffix(k.id, "Id") + "AssociationId")
		}
	}
	return ""
}

// associate associates a migrated route table or network ACL with the same subnets as its original.
func (m *migration) associate(ctx context.Context, k kind, old, have *node) (err error) {
	// The empty subnet ID stands for the main association, which is never removed.
	id, wanted := capitalize(k.id), map[string]bool{"": true}
	to := params{id: have.Text(k.id)}
	for _, a := range old.List("associationSet") {
		element, text := "subnetId", m.ids[a.Text("subnetId")]
		wanted[text] = true
		if a.Is("main") {
			element, text = "main", "true"
		}
		if text == "" || find(have.List("associationSet"), element, text) != nil {
			continue
		}
		if now := m.association(ctx, k, old.Text("vpcId"), element, text); now != "" {
			action := "Replace" + strings.TrimSuffix(id, "Id") + "Association"
			err = errors.Join(err, m.do(ctx, action, to, params{"AssociationId": now}))
		} else { // only route tables get here: a subnet always has a network ACL
			err = errors.Join(err, m.do(ctx, "AssociateRouteTable", to, params{"SubnetId": text}))
		}
	}
	// Remove route table associations that the source no longer has, but only those of migrated subnets.
	for _, a := range have.List("associationSet") {
		id, in := a.Text("routeTableAssociationId"), a.Text("subnetId")
		if id != "" && !wanted[in] && m.association(ctx, k, old.Text("vpcId"), "subnetId", in) == id &&
			slices.Contains(slices.Collect(maps.Values(m.ids)), in) {
			err = errors.Join(err, m.do(ctx, "DisassociateRouteTable", params{"AssociationId": id}))
		}
	}
	return err
}

func (m *migration) routeTables(ctx context.Context) {
	isMain := func(n *node) bool { return find(n.List("associationSet"), "main", "true") != nil }
	m.copyAll(ctx, routeTable, m.originals(ctx, routeTable), func(old, have *node) (*node, error) {
		have, err := m.ensureInVPC(ctx, routeTable, old, have, isMain, "CreateRouteTable", nil)
		if err != nil {
			return nil, err
		}
		const block = "DestinationCidrBlock"
		id, to := old.Text(routeTable.id), params{"RouteTableId": have.Text(routeTable.id)}
		want, now := entries{}, entries{}
		for _, r := range old.List("routeSet") {
			if by, dest := r.Text("gatewayId"), r.Text("destinationCidrBlock"); m.ids[by] != "" && dest != "" {
				want[dest] = params{block: dest, "GatewayId": m.ids[by]}
			} else if by != "local" {
				m.run.Skip("route", id+" "+dest+r.Text("destinationIpv6CidrBlock")+r.Text("destinationPrefixListId"),
					"only IPv4 routes to an internet gateway are copied")
			}
		}
		for _, r := range have.List("routeSet") {
			if by, dest := r.Text("gatewayId"), r.Text("destinationCidrBlock"); strings.HasPrefix(by, "igw-") {
				now[dest] = params{block: dest, "GatewayId": by}
			}
		}
		m.syncEntries("route", id, want, now, func(p params) error { return m.do(ctx, "CreateRoute", to, p) },
			func(p params) error { return m.do(ctx, "DeleteRoute", to, params{block: p[block]}) })
		return have, m.associate(ctx, routeTable, old, have)
	})
}

func (m *migration) networkACLs(ctx context.Context) {
	isDefault := func(n *node) bool { return n.Is("default") }
	m.copyAll(ctx, networkACL, m.originals(ctx, networkACL), func(old, have *node) (*node, error) {
		have, err := m.ensureInVPC(ctx, networkACL, old, have, isDefault, "CreateNetworkAcl", nil)
		if err != nil {
			return nil, err
		}
		to := params{"NetworkAclId": have.Text(networkACL.id)}
		remove := func(p params) error {
			return m.do(ctx, "DeleteNetworkAclEntry", to, params{"Egress": p["Egress"], "RuleNumber": p["RuleNumber"]})
		}
		id, rules := old.Text(networkACL.id), aclRules(old)
		lost := m.syncEntries("network ACL rule", id, rules, aclRules(have),
			func(p params) error { return m.do(ctx, "CreateNetworkAclEntry", to, p) }, remove)
		for _, name := range shadowedRules(rules, lost) {
			if m.check("removal of a network ACL rule", id+" "+name, remove(rules[name])) {
				// syncEntries has already counted the rule as copied.
				m.run.Count("network ACL rules", -1)
				m.run.Skip("network ACL rule", id+" "+name, "an earlier deny rule was not migrated")
			}
		}
		return have, m.associate(ctx, networkACL, old, have)
	})
}

func aclRules(acl *node) entries {
	const finalDeny = 32767
	all := entries{}
	for _, e := range acl.List("entrySet") {
		if e.Int("ruleNumber") < finalDeny {
			all[e.Text("ruleNumber")+" egress="+e.Text("egress")] = params{
				"RuleNumber": e.Text("ruleNumber"), "Egress": e.Text("egress"), "Protocol": e.Text("protocol"),
				"RuleAction": e.Text("ruleAction"), "CidrBlock": e.Text("cidrBlock"),
				"PortRange.From": e.Text("portRange/from"), "PortRange.To": e.Text("portRange/to"),
				"Icmp.Type": e.Text("icmpTypeCode/type"), "Icmp.Code": e.Text("icmpTypeCode/code"),
				"Ipv6CidrBlock": e.Text("ipv6CidrBlock"),
			}
		}
	}
	return all
}

// securityGroups creates all groups before any rule, since rules refer to groups.
func (m *migration) securityGroups(ctx context.Context) {
	isDefault := func(n *node) bool { return n.Text("groupName") == "default" }
	all := m.originals(ctx, securityGroup)
	m.copyAll(ctx, securityGroup, all, func(old, have *node) (*node, error) {
		id, name := old.Text("groupId"), old.Text("groupName")
		p := params{"GroupName": name, "GroupDescription": cmp.Or(old.Text("groupDescription"), name)}
		if old.Text("vpcId") != "" {
			return m.ensureInVPC(ctx, securityGroup, old, have, isDefault, "CreateSecurityGroup", p)
		}
		if isDefault(old) { // the EC2-Classic default
			p["GroupName"] = "default-" + id
			m.run.Note(securityGroup.noun, id, "it is named "+p["GroupName"]+", beside the target's own default group")
		}
		return m.ensure(ctx, securityGroup, id, have, "CreateSecurityGroup", p, params{"VpcId": m.defaultVPC})
	})
	copies := m.copies(ctx, securityGroup)
	mapPeer := func(peer *node) string {
		id := peer.Text("groupId")
		if id == "" && peer.Text("userId") == m.from.account { // EC2-Classic refers to groups by name
			id = find(all, "groupName", peer.Text("groupName")).Text("groupId")
		}
		return m.ids[id]
	}
	for _, old := range all {
		id := old.Text("groupId")
		for direction, list := range map[string]string{"Ingress": "ipPermissions", "Egress": "ipPermissionsEgress"} {
			if m.ids[id] == "" || direction == "Egress" && old.Text("vpcId") == "" { // EC2-Classic allows all egress
				continue
			}
			owner, to := id+" "+strings.ToLower(direction), params{"GroupId": m.ids[id]}
			want, lost := groupRules(old.List(list), mapPeer)
			now, _ := groupRules(cmp.Or(copies[id]...).List(list),
				func(peer *node) string { return peer.Text("groupId") })
			for _, name := range lost {
				m.run.Skip("security group rule", owner+" "+name,
					"it references a security group that was not migrated")
			}
			m.syncEntries("security group rule", owner, want, now,
				func(p params) error { return m.do(ctx, "AuthorizeSecurityGroup"+direction, to, p) },
				func(p params) error { return m.do(ctx, "RevokeSecurityGroup"+direction, to, p) })
		}
	}
}

// groupRules flattens permissions into one rule per CIDR block, prefix list or peer group. The group function maps a
// peer group to its ID; lost names the rules for which it returns "".
func groupRules(permissions []*node, group func(peer *node) string) (all entries, lost []string) {
	const at = "IpPermissions.1."
	all = entries{}
	for _, p := range permissions {
		protocol, from, to := p.Text("ipProtocol"), p.Text("fromPort"), p.Text("toPort")
		for list, element := range map[string]string{
			"ipRanges": "cidrIp", "ipv6Ranges": "cidrIpv6", "prefixListIds": "prefixListId", "groups": "groupId",
		} {
			for _, peer := range p.List(list) {
				value, member := peer.Text(element), at+capitalize(list)+".1."
				name := fmt.Sprintf("%s %s..%s %s", protocol, from, to, cmp.Or(value, peer.Text("groupName")))
				if list == "groups" {
					value = group(peer)
				}
				if value == "" {
					lost = append(lost, name)
					continue
				}
				all[name] = params{
					at + "IpProtocol": protocol, at + "FromPort": from, at + "ToPort": to,
					member + capitalize(element): value, member + "Description": peer.Text("description"),
				}
			}
		}
	}
	return all, lost
}
