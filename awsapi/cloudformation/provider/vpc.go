package provider

import (
	"net/netip"
	"strings"
)

// defaultACL returns the call that finds the default ACL of a VPC. vpc is the VPC id, optionally followed by call
// options (see doc.go).
func defaultACL(vpc string) string {
	return "DescribeNetworkAcls " + filter("vpc-id", vpc) + " > NetworkAcls.IsDefault=true.0.NetworkAclId"
}

// defaultGroup is like defaultACL for the security group.
func defaultGroup(vpc string) string {
	return "DescribeSecurityGroups " + filter("vpc-id", vpc) + " > SecurityGroups.GroupName=default.0.GroupId"
}

func filter(name, value string) string { return "Filters.Name=" + name + " Filters.Values=" + value }

// network returns a CIDR block as EC2 stores it.
func network(v any) any {
	if prefix, err := netip.ParsePrefix(text(v)); err == nil {
		return prefix.Masked().String()
	}
	return v
}

func vpcTypes() resources {
	aclOfSubnet := "DescribeNetworkAcls " + filter("association.subnet-id", "{SubnetId}") +
		" > NetworkAcls.Associations.SubnetId={SubnetId}"
	return resources{
		"AWS::EC2::VPC": ec2Resource("Vpc", "vpc", resource{
			state: "State", attributes: "CidrBlock", live: "CidrBlockAssociations Ipv6CidrBlocks",
			refused: "VpcEncryptionControl", defaults: "InstanceTenancy=default",
			replaceIf: conditions{"InstanceTenancy": func(_, after object) bool {
				return after["InstanceTenancy"] != nil // any value but the default
			}},
			update: calls{
				"ModifyVpcAttribute VpcId={id} EnableDnsSupport|true",
				"ModifyVpcAttribute VpcId={id} EnableDnsHostnames|false",
			},
			read: calls{
				"DescribeVpcs VpcIds={id} > Vpcs",
				defaultACL("{id} as=DefaultNetworkAcl ignore=Unauthorized"),
				defaultGroup("{id} as=DefaultSecurityGroup ignore=Unauthorized"),
			},
			details: calls{
				"DescribeVpcAttribute VpcId={id} Attribute=enableDnsSupport as=EnableDnsSupport > EnableDnsSupport.Value",
				"DescribeVpcAttribute VpcId={id} Attribute=enableDnsHostnames as=EnableDnsHostnames" +
					" > EnableDnsHostnames.Value",
			},
			view: `CidrBlockAssociations={CidrBlockAssociationSet.AssociationId}
				Ipv6CidrBlocks={Ipv6CidrBlockAssociationSet.Ipv6CidrBlock|[]}`,
		}),
		"AWS::EC2::VPCCidrBlock": {
			service: "ec2", state: "State", imported: "{Id}", refused: "IpSource Ipv6AddressAttribute",
			attributes: "Ipv6CidrBlock", locate: findBlock, describe: describeBlock,
			unique: "{VpcId}|{CidrBlock}", defaults: "AmazonProvidedIpv6CidrBlock=false",
			create: calls{"AssociateVpcCidrBlock *"},
			created: func(j *job) {
				block := firstNonEmpty(get(j.result, "CidrBlockAssociation"), get(j.result, "Ipv6CidrBlockAssociation"))
				j.ID = text(get(block, "AssociationId"))
			},
			remove: calls{"DisassociateVpcCidrBlock AssociationId={id}"},
		},
		"AWS::EC2::Subnet": ec2Resource("Subnet", "subnet", resource{
			state: "State", attributes: "AvailabilityZone AvailabilityZoneId CidrBlock VpcId",
			live: "Ipv6CidrBlocks NetworkAclAssociationId", volatile: "Ipv6CidrBlocks",
			refused: "OutpostArn BlockPublicAccessStates", replaceIf: inPlace("Ipv6CidrBlock"),
			derive: func(_ *job, p object) { p["Ipv6CidrBlock"] = network(p["Ipv6CidrBlock"]) },
			update: calls{
				"ModifySubnetAttribute SubnetId={id} AssignIpv6AddressOnCreation=false unless={AssignIpv6AddressOnCreation}",
				"ModifySubnetAttribute SubnetId={id} EnableDns64=false unless={EnableDns64}",
				`DisassociateSubnetCidrBlock AssociationId={now.Ipv6CidrBlockAssociationSet.0.AssociationId}
					removed=Ipv6CidrBlock have={now.Ipv6CidrBlockAssociationSet.Ipv6CidrBlock}`,
				`AssociateSubnetCidrBlock SubnetId={id} Ipv6CidrBlock
					added=Ipv6CidrBlock have={now.Ipv6CidrBlockAssociationSet.Ipv6CidrBlock}`,
				"ModifySubnetAttribute SubnetId={id} AssignIpv6AddressOnCreation if={AssignIpv6AddressOnCreation}",
				"ModifySubnetAttribute SubnetId={id} EnableDns64 if={EnableDns64}",
				"ModifySubnetAttribute SubnetId={id} MapPublicIpOnLaunch|false",
				`ModifySubnetAttribute SubnetId={id}
					PrivateDnsHostnameTypeOnLaunch={PrivateDnsNameOptionsOnLaunch.HostnameType|ip-name}`,
				"ModifySubnetAttribute SubnetId={id} EnableResourceNameDnsARecordOnLaunch=" +
					"{PrivateDnsNameOptionsOnLaunch.EnableResourceNameDnsARecord|false}",
				"ModifySubnetAttribute SubnetId={id} EnableResourceNameDnsAAAARecordOnLaunch=" +
					"{PrivateDnsNameOptionsOnLaunch.EnableResourceNameDnsAAAARecord|false}",
			},
			read: calls{
				"DescribeSubnets SubnetIds={id} > Subnets",
				"DescribeNetworkAcls as=ACL ignore=Unauthorized " + filter("association.subnet-id", "{id}") +
					" > NetworkAcls.Associations.SubnetId={id}.0",
			},
			view: `Ipv6CidrBlocks={Ipv6CidrBlockAssociationSet.Ipv6CidrBlock|[]} Ipv6CidrBlock={Ipv6CidrBlocks.0}
				NetworkAclAssociationId={ACL.NetworkAclAssociationId}`,
		}),
		"AWS::EC2::SubnetCidrBlock": {
			service: "ec2", state: "Ipv6CidrBlockState.State", adjust: deleteFirst, unique: "{SubnetId}",
			refused: "IpSource Ipv6AddressAttribute",
			find:    "DescribeSubnets SubnetIds={SubnetId} > Subnets.Ipv6CidrBlockAssociationSet.AssociationId",
			derive:  func(_ *job, p object) { p["Ipv6CidrBlock"] = network(p["Ipv6CidrBlock"]) },
			create:  calls{"AssociateSubnetCidrBlock * > Ipv6CidrBlockAssociation.AssociationId"},
			read: calls{"DescribeSubnets " + filter("ipv6-cidr-block-association.association-id", "{id}") +
				" > Subnets.Ipv6CidrBlockAssociationSet.AssociationId={id}"},
			remove: calls{"DisassociateSubnetCidrBlock AssociationId={id}"},
		},
		"AWS::EC2::RouteTable": ec2Resource("RouteTable", "route-table", resource{}),
		"AWS::EC2::Route": {
			service: "ec2", id: "{RouteTableId}|{CidrBlock}", view: "CidrBlock={2} RouteTableId={1}",
			derive: func(_ *job, p object) { p["CidrBlock"] = destination(p) },
			create: calls{"CreateRoute * retry=InvalidParameterValue,NotAttached"},
			update: calls{"ReplaceRoute * RouteTableId={1}"},
			remove: calls{`DeleteRoute RouteTableId={1} DestinationCidrBlock={now.DestinationCidrBlock}
				DestinationIpv6CidrBlock={now.DestinationIpv6CidrBlock}
				DestinationPrefixListId={now.DestinationPrefixListId}`},
			describe: func(j *job) any {
				routes := mapItems(j.do("DescribeRouteTables RouteTableIds={1} if={1} > RouteTables.Routes"),
					func(route object) any {
						route["CidrBlock"] = destination(route)
						return route
					})
				return walk(routes, []string{text(j.value("CidrBlock={2}"))})
			},
		},
		"AWS::EC2::SubnetRouteTableAssociation": {
			service: "ec2", unique: "{SubnetId}",
			find: "DescribeRouteTables " + filter("association.subnet-id", "{SubnetId}") +
				" > RouteTables.Associations.SubnetId={SubnetId}.RouteTableAssociationId",
			create: calls{"AssociateRouteTable * > AssociationId"},
			read: calls{"DescribeRouteTables " + filter("association.route-table-association-id", "{id}") +
				" > RouteTables.Associations.RouteTableAssociationId={id}"},
			remove: calls{"DisassociateRouteTable AssociationId={id}"},
		},
		"AWS::EC2::NetworkAcl": ec2Resource("NetworkAcl", "network-acl", resource{}),
		"AWS::EC2::NetworkAclEntry": {
			service: "ec2", id: "{NetworkAclId}|{RuleNumber}|{Egress}", view: "Icmp={IcmpTypeCode}",
			defaults: "Egress=false",
			derive: func(_ *job, p object) {
				p["Egress"] = strings.ToLower(text(firstNonEmpty(p["Egress"], false)))
				p["RuleAction"] = strings.ToLower(text(p["RuleAction"]))
				p["RuleNumber"] = canonicalNumber(p["RuleNumber"])
			},
			create: calls{"CreateNetworkAclEntry *"},
			update: calls{"ReplaceNetworkAclEntry *"},
			read:   calls{"DescribeNetworkAcls NetworkAclIds={1} if={1} > NetworkAcls.Entries.RuleNumber={2}.Egress={3}"},
			remove: calls{"DeleteNetworkAclEntry NetworkAclId={1} RuleNumber={2} Egress={3}"},
		},
		"AWS::EC2::SubnetNetworkAclAssociation": {
			service: "ec2", view: "AssociationId={id}", readPrevious: aclOfSubnet + ".NetworkAclId", unchecked: true,
			find: aclOfSubnet + ".NetworkAclId={NetworkAclId}.NetworkAclAssociationId",
			create: calls{
				aclOfSubnet + ".0.NetworkAclAssociationId",
				"ReplaceNetworkAclAssociation AssociationId={result} NetworkAclId > NewAssociationId",
			},
			read: calls{"DescribeNetworkAcls " + filter("association.association-id", "{id}") +
				" > NetworkAcls.Associations.NetworkAclAssociationId={id}"},
			remove: calls{
				"DescribeNetworkAcls NetworkAclIds={now.NetworkAclId} > NetworkAcls.0.VpcId", defaultACL("{result}"),
				"ReplaceNetworkAclAssociation AssociationId={id} NetworkAclId={result} NetworkAclId={former}",
			},
		},
		"AWS::EC2::DHCPOptions": ec2Resource("DhcpOptions", "dhcp-options", resource{
			handled: "DomainName DomainNameServers Ipv6AddressPreferredLeaseTime NetbiosNameServers NetbiosNodeType " +
				"NtpServers",
			read: calls{"DescribeDhcpOptions DhcpOptionsIds={id} > DhcpOptions"},
			derive: func(_ *job, p object) {
				options := rename(copyOf(p), `DomainName=o.domain-name DomainNameServers=o.domain-name-servers
					Ipv6AddressPreferredLeaseTime=o.ipv6-address-preferred-lease-time NtpServers=o.ntp-servers
					NetbiosNameServers=o.netbios-name-servers NetbiosNodeType=o.netbios-node-type`)["o"]
				p["DhcpConfigurations"] = mapItems(pairs(options), renaming("Value=Values"))
			},
		}),
		"AWS::EC2::VPCDHCPOptionsAssociation": {
			service: "ec2", id: "{DhcpOptionsId}|{VpcId}", unchecked: true,
			readPrevious: "DescribeVpcs VpcIds={VpcId} > Vpcs.DhcpOptionsId",
			create:       calls{"AssociateDhcpOptions *"},
			read:         calls{"DescribeVpcs VpcIds={2} if={2} > Vpcs.DhcpOptionsId={1}"},
			remove:       calls{"AssociateDhcpOptions VpcId={2} DhcpOptionsId={former|default}"},
		},
		"AWS::EC2::PrefixList": ec2Resource("PrefixList", "prefix-list", resource{
			state: "State", view: "Arn={PrefixListArn}", volatile: "Version", handled: "Entries MaxEntries",
			create:  calls{"CreateManagedPrefixList * > PrefixList.PrefixListId"},
			update:  calls{"ModifyManagedPrefixList PrefixListId={id} PrefixListName"},
			read:    calls{"DescribeManagedPrefixLists PrefixListIds={id} > PrefixLists"},
			details: calls{"GetManagedPrefixListEntries PrefixListId={id} as=Entries > Entries"},
			remove:  calls{"DeleteManagedPrefixList PrefixListId={id}"},
			apply:   applyEntries,
		}),
		"AWS::EC2::FlowLog": ec2Resource("FlowLog", "vpc-flow-log", resource{
			defaults: `LogDestinationType=cloud-watch-logs MaxAggregationInterval=600
				DestinationOptions.FileFormat=plain-text DestinationOptions.HiveCompatiblePartitions=false
				DestinationOptions.PerHourPartition=false`,
			create: calls{"CreateFlowLogs * ResourceIds={ResourceId} > FlowLogIds"},
			remove: calls{"DeleteFlowLogs FlowLogIds={id}"},
		}),
		"AWS::EC2::NetworkInsightsPath": ec2Resource("NetworkInsightsPath", "network-insights-path", resource{
			create: calls{"CreateNetworkInsightsPath * ClientToken={token} > NetworkInsightsPath.NetworkInsightsPathId"},
		}),
		"AWS::EC2::NetworkInsightsAnalysis": ec2Resource("NetworkInsightsAnalysis", "network-insights-analysis",
			resource{
				state: "Status", view: `StatusMessage| ForwardPathComponents|[] ReturnPathComponents|[] Explanations|[]
				AlternatePathHints|[] SuggestedAccounts|[]`,
				create: calls{"StartNetworkInsightsAnalysis * ClientToken={token}" +
					" > NetworkInsightsAnalysis.NetworkInsightsAnalysisId"},
				read: calls{"DescribeNetworkInsightsAnalyses NetworkInsightsAnalysisIds={id} > NetworkInsightsAnalyses"},
			}),
	}
}

func destination(route object) any {
	return network(firstNonEmpty(route["DestinationCidrBlock"], route["DestinationIpv6CidrBlock"],
		route["DestinationPrefixListId"]))
}

// findBlock returns the association id of a VPC's CIDR block. It relies on a VPC having at most one IPv6 block.
func findBlock(j *job) any {
	vpc := j.do("DescribeVpcs VpcIds={VpcId} if={VpcId} > Vpcs")
	if block := j.given["CidrBlock"]; block != nil {
		return walk(vpc, []string{"CidrBlockAssociationSet", "CidrBlock=" + text(network(block)), "AssociationId"})
	}
	return get(vpc, "Ipv6CidrBlockAssociationSet.AssociationId")
}

func describeBlock(j *job) any {
	found := j.do("DescribeVpcs " + filter("cidr-block-association.association-id", "{id}") +
		" > Vpcs.CidrBlockAssociationSet.AssociationId={id}")
	if found == nil {
		found = j.do("DescribeVpcs " + filter("ipv6-cidr-block-association.association-id", "{id}") +
			" > Vpcs.Ipv6CidrBlockAssociationSet.AssociationId={id}")
	}
	return mapItems(found, func(block object) any {
		block["State"] = get(firstNonEmpty(block["CidrBlockState"], block["Ipv6CidrBlockState"]), "State")
		block["Ipv6CidrBlock"] = text(block["Ipv6CidrBlock"])
		return block
	})
}

// applyEntries changes a prefix list, whose size and entries cannot change in one call.
func applyEntries(j *job) {
	if j.Previous == nil || !j.changed("Entries", "MaxEntries") {
		return
	}
	const resize = "ModifyManagedPrefixList PrefixListId={id} MaxEntries if={changed.MaxEntries}"
	// Grow before adding entries, and shrink after removing them.
	grows := number(j.given["MaxEntries"]) > number(j.describeExisting()["MaxEntries"])
	if grows {
		j.do(resize)
	}
	have := pruned(j.do("GetManagedPrefixListEntries PrefixListId={id} > Entries"))
	change := compact(object{
		"AddEntries":    without(j.given["Entries"], have, ""),
		"RemoveEntries": get(without(have, j.given["Entries"], "Cidr"), "Cidr"),
	})
	if len(change) > 0 {
		j.with(change, "ModifyManagedPrefixList PrefixListId={id} CurrentVersion={now.Version} *=item")
	}
	if !grows {
		j.do(resize)
	}
}
