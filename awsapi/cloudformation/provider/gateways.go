package provider

import "time"

// gatewayTypes declares the gateway, endpoint and peering resource types, in the call notation of doc.go.
func gatewayTypes() resources {
	const natAddresses = "now.NatGatewayAddresses.IsPrimary=false"
	return resources{
		"AWS::EC2::InternetGateway": ec2Resource("InternetGateway", "internet-gateway", resource{}),
		"AWS::EC2::EgressOnlyInternetGateway": ec2Resource("EgressOnlyInternetGateway", "egress-only-internet-gateway",
			resource{view: "VpcId={Attachments.0.VpcId}"}),
		"AWS::EC2::VPCGatewayAttachment": {
			service: "ec2", id: "IGW|{VpcId}", view: "AttachmentType=IGW VpcId={2}",
			handled: "InternetGatewayId", apply: exchangeGateway, deleting: detachPreviousGateway,
			create: calls{"AttachInternetGateway *"},
			read: calls{"DescribeInternetGateways if={2} " + filter("attachment.vpc-id", "{2}") +
				" > InternetGateways"},
			remove: calls{"DetachInternetGateway VpcId={2} InternetGatewayId ignore=NotAttached"},
		},
		"AWS::EC2::NatGateway": ec2Resource("NatGateway", "natgateway", resource{
			state: "State", refused: "AutoProvisionZones AutoScalingIps RouteTableId",
			view: `EniId={NatGatewayAddresses.0.NetworkInterfaceId}
				AllocationId={NatGatewayAddresses.IsPrimary=true.0.AllocationId}
				SecondaryAllocationIds={NatGatewayAddresses.IsPrimary=false.AllocationId}
				SecondaryPrivateIpAddresses={NatGatewayAddresses.IsPrimary=false.PrivateIp}`,
			create:   calls{"CreateNatGateway * retry=NotAttached > NatGateway.NatGatewayId"},
			handled:  "MaxDrainDurationSeconds SecondaryAllocationIds SecondaryPrivateIpAddressCount",
			defaults: "ConnectivityType=public",
			update: calls{
				`UnassignPrivateNatGatewayAddress NatGatewayId={id} PrivateIpAddresses={items} MaxDrainDurationSeconds
					unless={AllocationId} removed=SecondaryPrivateIpAddresses have={` + natAddresses + ".PrivateIp}",
				`AssignPrivateNatGatewayAddress NatGatewayId={id} PrivateIpAddresses={items}
					unless={AllocationId} added=SecondaryPrivateIpAddresses have={` + natAddresses + ".PrivateIp}",
			},
			apply: func(j *job) {
				have, wanted := j.value("{"+natAddresses+"}"), j.given["SecondaryAllocationIds"]
				for _, id := range without(j.old["SecondaryAllocationIds"], wanted, "") {
					j.with(walk(have, []string{"AllocationId=" + text(id), "AssociationId"}),
						"DisassociateNatGatewayAddress NatGatewayId={id} AssociationIds={item} if={item} "+
							"MaxDrainDurationSeconds")
				}
				j.with(object{
					"AllocationIds":      without(wanted, get(have, "AllocationId"), ""),
					"PrivateIpAddresses": without(j.given["SecondaryPrivateIpAddresses"], get(have, "PrivateIp"), ""),
				}, "AssociateNatGatewayAddress NatGatewayId={id} *=item if={item.AllocationIds}")
				applyAddressCount(j)
			},
		}),
		"AWS::EC2::VPCEndpoint": ec2Resource("VpcEndpoint", "vpc-endpoint", resource{
			state: "State", volatile: "DnsEntries NetworkInterfaceIds",
			view:    "SecurityGroupIds={Groups.GroupId} NetworkInterfaceIds|[] -DnsEntries",
			handled: "RouteTableIds SubnetIds SecurityGroupIds", apply: applyEndpoint,
			defaults: "VpcEndpointType=Gateway ServiceRegion={region}",
			create:   calls{"CreateVpcEndpoint * PrivateDnsEnabled|false > VpcEndpoint.VpcEndpointId"},
			update: calls{
				"ModifyVpcEndpoint VpcEndpointId={id} PolicyDocument if={PolicyDocument}",
				"ModifyVpcEndpoint VpcEndpointId={id} ResetPolicy=true unless={PolicyDocument}",
				"ModifyVpcEndpoint VpcEndpointId={id} PrivateDnsEnabled|false DnsOptions",
			},
			remove: calls{"DeleteVpcEndpoints VpcEndpointIds={id}"},
			settle: setEndpointNames, observe: func(j *job, _ object) { setEndpointNames(j) },
		}),
		"AWS::EC2::VPCPeeringConnection": ec2Resource("VpcPeeringConnection", "vpc-peering-connection", resource{
			state: "Status.Code", hints: "AssumeRoleRegion", refused: "MultipathResilienceStatus", apply: applyPeering,
			defaults: "PeerRegion={region}",
			handled: `PeerRoleArn VpcPeeringConnectionOptions.AllowDnsResolutionFromRemoteVpc
				PeerVpcPeeringConnectionOptions.AllowDnsResolutionFromRemoteVpc`,
			view: `VpcId={RequesterVpcInfo.VpcId} VpcPeeringConnectionOptions={RequesterVpcInfo.PeeringOptions}
				PeerVpcId={AccepterVpcInfo.VpcId} PeerVpcPeeringConnectionOptions={AccepterVpcInfo.PeeringOptions}`,
			remove: calls{"DeleteVpcPeeringConnection VpcPeeringConnectionId={id} ignore=InvalidStateTransition"},
		}),
	}
}

// exchangeGateway replaces the attached internet gateway. A VPC can have only one at a time.
func exchangeGateway(j *job) {
	if j.Previous != nil && j.describe()["InternetGatewayId"] != text(j.given["InternetGatewayId"]) {
		detachPreviousGateway(j)
		j.do("AttachInternetGateway *")
	}
}

func detachPreviousGateway(j *job) {
	if old := text(j.old["InternetGatewayId"]); old != "" && j.describe()["InternetGatewayId"] == old {
		j.with(old, "DetachInternetGateway VpcId={2} InternetGatewayId={item}")
	}
}

// applyAddressCount changes the number of secondary addresses that EC2 chooses for a private NAT gateway.
func applyAddressCount(j *job) {
	if j.Previous == nil || !j.changed("SecondaryPrivateIpAddressCount") {
		return
	}
	// Select the secondary addresses that have no Elastic IP.
	secondary := get(j.describeExisting(), "NatGatewayAddresses.IsPrimary=false.AllocationId=.PrivateIp")
	have := without(secondary, j.given["SecondaryPrivateIpAddresses"], "")
	var want int
	switch valid := assignScalar(&want, text(j.value("{SecondaryPrivateIpAddressCount|0}"))); {
	case !valid || want < 0:
		j.fail("SecondaryPrivateIpAddressCount must be a positive number.")
	case want > len(have):
		j.with(want-len(have), "AssignPrivateNatGatewayAddress NatGatewayId={id} PrivateIpAddressCount={item}")
	case want < len(have):
		j.with(have[want:], "UnassignPrivateNatGatewayAddress NatGatewayId={id} PrivateIpAddresses={item} "+
			"MaxDrainDurationSeconds")
	}
}

func setEndpointNames(j *job) {
	j.Attributes["DnsEntries"] = append([]any{},
		list(mapItems(j.describeExisting()["DnsEntries"], func(entry object) any {
			return j.expand("{HostedZoneId}:{DnsName}", entry)
		}))...)
}

// applyEndpoint updates a VPC endpoint's route tables, subnets and security groups. It adds and removes them in one
// call, because an endpoint needs at least one security group and allows only one subnet per zone.
func applyEndpoint(j *job) {
	have, change := j.description(nil), object{}
	for _, name := range words("RouteTableIds SubnetIds SecurityGroupIds") {
		if j.Previous == nil || !j.changed(name) {
			continue
		}
		wanted := j.given[name]
		if wanted == nil && name == "SecurityGroupIds" {
			wanted = j.do(defaultGroup("{now.VpcId}"))
		}
		change["Add"+name], change["Remove"+name] = without(wanted, have[name], ""), without(have[name], wanted, "")
	}
	if len(compact(change)) > 0 {
		j.with(change, "ModifyVpcEndpoint VpcEndpointId={id} *=item")
	}
}

// applyPeering accepts a VPC peering connection, assuming PeerRoleArn if the template sets it.
func applyPeering(j *job) {
	const modify, option = "ModifyVpcPeeringConnectionOptions VpcPeeringConnectionId={id} ",
		"PeeringConnectionOptions.AllowDnsResolutionFromRemoteVpc"
	own, pending := j.Who, j.state(j.describeExisting()) == "pending-acceptance"
	if j.given["PeerRoleArn"] != nil && (pending || j.changed("PeerVpcPeeringConnectionOptions")) {
		keys := j.do("sts:AssumeRole RoleArn={PeerRoleArn} RoleSessionName=AWSCloudFormation > Credentials")
		if j.err != nil {
			return
		}
		session, err := j.provider.env.IAM.Credential(j.ctx, text(get(keys, "AccessKeyId")),
			text(get(keys, "SessionToken")), time.Now())
		j.Who, j.err = session.Principal, err
		j.Who.ContextKeys = own.ContextKeys
	}
	if pending {
		j.do("AcceptVpcPeeringConnection VpcPeeringConnectionId={id}")
	}
	if j.changed("PeerVpcPeeringConnectionOptions") {
		j.do(modify + "Accepter" + option + "={PeerVpc" + option + "|false}")
	}
	j.Who = own
	if j.changed("VpcPeeringConnectionOptions") {
		j.do(modify + "Requester" + option + "={Vpc" + option + "|false}")
	}
}
