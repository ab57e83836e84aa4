package provider

import "time"

func gatewayTypes() resources {
	const natAddresses = "now.NatGatewayAddresses.IsPrimary=false"
	return resources{
		"AWS::EC2::InternetGateway": ec2Resource("InternetGateway", "internet-gateway", resource{}),
		"AWS::EC2::EgressOnlyInternetGateway": ec2Resource("EgressOnlyInternetGateway", "egress-only-internet-gateway",
			resource{view: "VpcId={Attachments.0.VpcId}"}),
		"AWS::EC2::VPCGatewayAttachment": {
			service: "ec2", id: "IGW|{VpcId}", replaces: "InternetGatewayId", view: "AttachmentType=IGW VpcId={2}",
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
			create:  calls{"CreateNatGateway * retry=NotAttached > NatGateway.NatGatewayId"},
			handled: "MaxDrainDurationSeconds SecondaryAllocationIds", replaces: "SecondaryPrivateIpAddressCount",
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
			},
		}),
		"AWS::EC2::VPCEndpoint": ec2Resource("VpcEndpoint", "vpc-endpoint", resource{
			state: "State", volatile: "DnsEntries NetworkInterfaceIds",
			view:    "SecurityGroupIds={Groups.GroupId} NetworkInterfaceIds|[] -DnsEntries",
			handled: "RouteTableIds SubnetIds SecurityGroupIds", apply: applyEndpoint,
			create: calls{"CreateVpcEndpoint * PrivateDnsEnabled|false > VpcEndpoint.VpcEndpointId"},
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
			handled: `PeerRoleArn VpcPeeringConnectionOptions.AllowDnsResolutionFromRemoteVpc
				PeerVpcPeeringConnectionOptions.AllowDnsResolutionFromRemoteVpc`,
			view: `VpcId={RequesterVpcInfo.VpcId} VpcPeeringConnectionOptions={RequesterVpcInfo.PeeringOptions}
				PeerVpcId={AccepterVpcInfo.VpcId} PeerVpcPeeringConnectionOptions={AccepterVpcInfo.PeeringOptions}`,
			remove: calls{"DeleteVpcPeeringConnection VpcPeeringConnectionId={id} ignore=InvalidStateTransition"},
		}),
	}
}

func setEndpointNames(j *job) {
	j.Attributes["DnsEntries"] = append([]any{}, list(mapItems(j.now()["DnsEntries"], func(entry object) any {
		return j.expand("{HostedZoneId}:{DnsName}", entry)
	}))...)
}

// applyEndpoint changes the lists in one call, because an endpoint needs a group, and may have one subnet in a zone.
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

// applyPeering accepts a connection, as the role of the other account if the template names one.
func applyPeering(j *job) {
	const modify, option = "ModifyVpcPeeringConnectionOptions VpcPeeringConnectionId={id} ",
		"PeeringConnectionOptions.AllowDnsResolutionFromRemoteVpc"
	own, pending := j.Who, j.state(j.now()) == "pending-acceptance"
	if j.given["PeerRoleArn"] != nil && (pending || j.changed("PeerVpcPeeringConnectionOptions")) {
		keys := j.do("sts:AssumeRole RoleArn={PeerRoleArn} RoleSessionName=AWSCloudFormation > Credentials")
		if j.err != nil {
			return
		}
		session, err := j.provider.env.IAM.Credential(j.ctx, text(get(keys, "AccessKeyId")),
			text(get(keys, "SessionToken")), time.Now())
		j.Who, j.err = session.Principal, err
		j.Who.Facts = own.Facts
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
