package ec2api

import (
	"net/netip"
	"testing"

	"github.com/aureole-cloud/aureole/integration/wire"
)

// gateways adds IPv6, NAT gateways, peerings, an endpoint and prefix lists to the fixture.
func (f *fixture) gateways() {
	f.t.Helper()
	n := f.names
	n["s3"], n["eve.account"] = "com.amazonaws.us-east-1.s3", f.made(f.eve, "DescribeVpcs", "ownerId")
	block := f.made(f.owner, "AssociateVpcCidrBlock&VpcId={vpc}&AmazonProvidedIpv6CidrBlock=true", "ipv6CidrBlock")
	n["v6"] = netip.MustParsePrefix(block).Addr().StringExpanded()[:17] // two more digits make a /64
	const (
		list = "CreateManagedPrefixList&PrefixListName=com.amazonaws-a&AddressFamily=IPv4&MaxEntries=2"
		peer = "CreateVpcPeeringConnection&VpcId="
		pcx  = "vpcPeeringConnectionId"
	)
	create := func(who *wire.Signer, steps [][3]string) { // a name, the element that has its value, and a request
		for _, step := range steps {
			n[step[0]] = f.made(who, step[2], step[1])
		}
	}
	create(f.owner, [][3]string{
		{"dual", "subnetId", "CreateSubnet&VpcId={vpc}&CidrBlock=10.50.3.0/24"},
		{"isolated", "subnetId", "CreateSubnet&VpcId={vpc3}&CidrBlock=10.52.0.0/24"},
		{"usedblock", "associationId", "AssociateSubnetCidrBlock&SubnetId={dual}&Ipv6CidrBlock={v6}01::/64"},
		{"unusedblock", "associationId", "CreateSubnet&VpcId={vpc}&CidrBlock=10.50.4.0/24&Ipv6CidrBlock={v6}02::/64"},
		{"nat", "natGatewayId", "CreateNatGateway&SubnetId={dual}&AllocationId={eipalloc3}&PrivateIpAddress=10.50.3.4"},
		{"nateni", "networkInterfaceId", "DescribeNatGateways"},
		{"natprimary", "associationId", "DescribeNatGateways"},
		{"natsecondary", "associationId",
			"AssociateNatGatewayAddress&NatGatewayId={nat}&AllocationId.1={eipalloc4}&PrivateIpAddress.1=10.50.3.5"},
		{"privatenat", "natGatewayId", "CreateNatGateway&SubnetId={dual}&ConnectivityType=private" +
			"&PrivateIpAddress=10.50.3.6&SecondaryPrivateIpAddress.1=10.50.3.7"},
		{"eni6", "networkInterfaceId", "CreateNetworkInterface&SubnetId={dual}&EnablePrimaryIpv6=true" +
			"&Ipv6Addresses.1.Ipv6Address={v6}01:1::1&Ipv6Prefix.1.Ipv6Prefix={v6}01:2::/80"},
		{"scr", "subnetCidrReservationId",
			"CreateSubnetCidrReservation&SubnetId={dual}&ReservationType=prefix&Cidr=10.50.3.128/26"},
		{"eigw", "egressOnlyInternetGatewayId", "CreateEgressOnlyInternetGateway&VpcId={vpc}"},
		{"vpce", "vpcEndpointId", "CreateVpcEndpoint&VpcId={vpc}&ServiceName={s3}&RouteTableId.1={rtb}"},
		{"iamvpce", "vpcEndpointId", "CreateVpcEndpoint&VpcId={vpc}&ServiceName=com.amazonaws.iam&VpcEndpointType=Interface"},
		{"pl", "prefixListId", list},
		{"cr", "capacityReservationId", "CreateCapacityReservation&InstanceMatchCriteria=targeted&" + reserveOne},
		{"routedpl", "prefixListId", list},
		{"pcx", pcx, peer + "{vpc}&PeerVpcId={vpc3}"},
		{"requested", pcx, peer + "{vpc}&PeerVpcId={eve.vpc}&PeerOwnerId={eve.account}"},
	})
	create(f.eve, [][3]string{
		{"offered", pcx, peer + "{eve.vpc}&PeerVpcId={vpc4}&PeerOwnerId={account}"},
		{"overlapping", pcx, peer + "{eve.vpc}&PeerVpcId={vpcdefault}&PeerOwnerId={account}"},
		{"eve.pcx", pcx, peer + "{eve.vpc}&PeerVpcId=vpc-00000000&PeerOwnerId={account}"},
		{"eve.nat", "natGatewayId", "CreateNatGateway&SubnetId={eve.subnet}&ConnectivityType=private"},
		{"eve.eigw", "egressOnlyInternetGatewayId", "CreateEgressOnlyInternetGateway&VpcId={eve.vpc}"},
		{"eve.vpce", "vpcEndpointId", "CreateVpcEndpoint&VpcId={eve.vpc}&ServiceName={s3}"},
		{"eve.pl", "prefixListId", list},
		{"eve.cr", "capacityReservationId", "CreateCapacityReservation&InstanceMatchCriteria=targeted&" + reserveOne},
		{"eve.scr", "subnetCidrReservationId",
			"CreateSubnetCidrReservation&SubnetId={eve.subnet}&ReservationType=prefix&Cidr=172.31.1.0/24"},
	})
	f.returns(f.owner, "AcceptVpcPeeringConnection&VpcPeeringConnectionId={pcx}", "code=active")
	f.returns(f.owner, "CreateRoute&RouteTableId={rtb}&DestinationPrefixListId={routedpl}&GatewayId={igw}")
	f.insights()
}

var gatewayRefusals = map[string]refusals{
	"CreateNatGateway": {
		good: "SubnetId={dual}&AllocationId={eipalloc2}",
		rows: rows(badTags("SubnetId={dual}&AllocationId={eipalloc2}", "natgateway"), []bad{
			{"SubnetId={dual}&AllocationId={eipalloc1}", "Resource.AlreadyAssociated", ""},
			{"SubnetId={isolated}&AllocationId={eipalloc2}", "Gateway.NotAttached", ""},
			{"SubnetId={dual}&ConnectivityType=private&AllocationId={eipalloc2}", "InvalidParameterCombination", ""},
			{"SubnetId={dual}&ConnectivityType=private&SecondaryPrivateIpAddressCount=1&SecondaryPrivateIpAddress.1=10.50.3.99",
				"InvalidParameterCombination", ""},
			{"SubnetId={dual}&ConnectivityType=private&PrivateIpAddress=10.50.3.4", "InvalidIPAddress.InUse", ""},
			{"SubnetId={full}&ConnectivityType=private", "InsufficientFreeAddressesInSubnet", ""},
			{"SubnetId={dual}&ConnectivityType=private&AvailabilityMode=regional",
				"UnsupportedOperation", "AvailabilityMode"},
		}),
	},
	"DeleteNatGateway": {
		good: "NatGatewayId={nat}",
	},
	"DescribeNatGateways": {
		good: "?NatGatewayId.1={nat}",
		rows: badPages("4", "1001"),
	},
	"AssociateNatGatewayAddress": {
		good: "NatGatewayId={nat}&AllocationId.1={eipalloc2}",
		rows: []bad{
			{"NatGatewayId={privatenat}&AllocationId.1={eipalloc2}", "InvalidParameterCombination", ""},
			{"NatGatewayId={nat}&AllocationId.1={eipalloc2}&AllocationId.2={eipalloc2}",
				"Resource.AlreadyAssociated", ""},
		},
	},
	"DisassociateNatGatewayAddress": {
		good: "NatGatewayId={nat}&AssociationId.1={natsecondary}",
		rows: []bad{
			{"NatGatewayId={nat}&AssociationId.1={natprimary}", "InvalidParameterValue", ""},
		},
	},
	"AssignPrivateNatGatewayAddress": {
		good: "NatGatewayId={privatenat}&PrivateIpAddressCount=1",
		rows: []bad{
			{"NatGatewayId={nat}&PrivateIpAddressCount=1", "InvalidParameterCombination", ""},
			{"NatGatewayId={privatenat}&PrivateIpAddressCount=31", "PrivateIpAddressLimitExceeded", ""},
		},
	},
	"UnassignPrivateNatGatewayAddress": {
		good: "NatGatewayId={privatenat}&PrivateIpAddress.1=10.50.3.7",
		rows: []bad{
			{"NatGatewayId={privatenat}&PrivateIpAddress.1=10.50.3.6", "InvalidParameterValue", ""},
			{"NatGatewayId={nat}&PrivateIpAddress.1=10.50.3.5", "InvalidParameterValue", ""},
		},
	},
	"CreateEgressOnlyInternetGateway": {
		good: "VpcId={vpc2}",
		rows: rows(badTags("VpcId={vpc2}", "egress-only-internet-gateway"), []bad{
			{"VpcId={vpc}", "EgressOnlyInternetGatewayLimitExceeded", ""},
		}),
	},
	"DeleteEgressOnlyInternetGateway": {
		good: "EgressOnlyInternetGatewayId={eigw}",
	},
	"DescribeEgressOnlyInternetGateways": {
		good:   "?EgressOnlyInternetGatewayId.1={eigw}",
		absent: map[string]string{"*": ""},
		rows:   badPages("4", "256"),
	},
	"CreateVpcPeeringConnection": {
		good: "VpcId={vpc2}&PeerVpcId={vpc3}",
		rows: rows(badTags("VpcId={vpc2}&PeerVpcId={vpc3}", "vpc-peering-connection"), []bad{
			{"VpcId={vpc}&PeerVpcId={vpc}", "InvalidParameterValue", ""},
			{"VpcId={vpc}&PeerVpcId={vpc2}&PeerOwnerId=eve", "InvalidParameterValue", ""},
			{"VpcId={vpc}&PeerVpcId={vpc2}&PeerRegion=eu-west-1", "UnsupportedOperation", "PeerRegion"},
			{"VpcId={vpc3}&PeerVpcId={vpc}", "VpcPeeringConnectionAlreadyExists", ""},
		}),
	},
	"AcceptVpcPeeringConnection": {
		good: "VpcPeeringConnectionId={offered}",
		rows: []bad{
			{"VpcPeeringConnectionId={requested}", "OperationNotPermitted", ""},
			{"VpcPeeringConnectionId={overlapping}", "CidrConflict", ""},
		},
	},
	"RejectVpcPeeringConnection": {
		good: "VpcPeeringConnectionId={offered}",
		rows: []bad{
			{"VpcPeeringConnectionId={requested}", "OperationNotPermitted", ""},
			{"VpcPeeringConnectionId={pcx}", "InvalidStateTransition", ""},
		},
	},
	"DeleteVpcPeeringConnection": {
		good: "VpcPeeringConnectionId={pcx}",
		rows: []bad{
			{"VpcPeeringConnectionId={offered}", "OperationNotPermitted", ""},
		},
	},
	"ModifyVpcPeeringConnectionOptions": {
		good: "VpcPeeringConnectionId={pcx}&AccepterPeeringConnectionOptions.AllowDnsResolutionFromRemoteVpc=true",
		rows: []bad{
			{"VpcPeeringConnectionId={offered}&AccepterPeeringConnectionOptions.AllowDnsResolutionFromRemoteVpc=true",
				"OperationNotPermitted", "not active"},
		},
	},
	"DescribeVpcPeeringConnections": {
		good: "?VpcPeeringConnectionId.1={pcx}",
		rows: badPages("4", "1001"),
	},
	"DescribeSecurityGroupReferences": {
		good: "GroupId.1={sg}",
	},
	"DescribeStaleSecurityGroups": {
		good: "VpcId={vpc}",
		rows: []bad{
			{"VpcId={vpc}&MaxResults=0", "InvalidParameterValue", ""},
			{"VpcId={vpc}&NextToken=x", "InvalidNextToken", ""},
		},
	},
	"CreateVpcEndpoint": {
		good: "VpcId={vpc}&ServiceName={s3}&?RouteTableId.1={rtb2}",
		rows: rows(badTags("VpcId={vpc}&ServiceName={s3}&RouteTableId.1={rtb2}",
			"vpc-endpoint"), []bad{
			{"VpcId={vpc}&ServiceName={s3}x", "InvalidServiceName", ""},
			{"VpcId={vpc}&ServiceName={s3}&VpcEndpointType=Interface&SubnetId.1={isolated}", "InvalidParameterValue", "different networks"},
			{"VpcId={vpc}&ServiceName={s3}&VpcEndpointType=Interface&SubnetId.1={eve.subnet}", "InvalidSubnetID.NotFound", ""},
			{"VpcId={vpc}&ServiceName=com.amazonaws.iam&VpcEndpointType=Interface", "InvalidParameter", "already"},
			{"VpcId={vpc}&ServiceName={s3}&VpcEndpointType=Interface&SecurityGroupId.1=x", "InvalidGroupId.Malformed", ""},
			{"VpcId={vpc}&ServiceName={s3}&VpcEndpointType=Interface&SecurityGroupId.1={eve.sg}", "InvalidGroup.NotFound", ""},
			{"VpcId={vpc}&ServiceName=com.amazonaws.iam", "InvalidParameter", "Gateway"},
			{"VpcId={vpc}&ServiceName={s3}&PolicyDocument=x", "InvalidPolicyDocument", ""},
			{"VpcId={vpc}&ServiceName={s3}&RouteTableId.1={rtb}", "RouteAlreadyExists", ""},
			{"VpcId={vpc}&ServiceName={s3}&RouteTableId.1={rtb2}&RouteTableId.2={rtb3}",
				"InvalidParameterValue", "different networks"},
		}),
	},
	"ModifyVpcEndpoint": {
		good: "VpcEndpointId={vpce}&?AddRouteTableId.1={rtb2}",
		rows: []bad{
			{"VpcEndpointId={vpce}&RemoveRouteTableId.1={rtb2}", "InvalidParameter", ""},
			{"VpcEndpointId={vpce}&ResetPolicy=true&PolicyDocument=x", "InvalidParameterCombination", ""},
			{"VpcEndpointId={vpce}&PrivateDnsEnabled=true", "InvalidParameter", "private DNS"},
		},
	},
	"DeleteVpcEndpoints": {
		good:   "VpcEndpointId.1={vpce}",
		absent: map[string]string{"*": ""},
	},
	"DescribeVpcEndpoints": {
		good: "?VpcEndpointId.1={vpce}",
		rows: []bad{
			{"MaxResults=0", "InvalidParameterValue", ""},
			{"NextToken=x", "InvalidNextToken", ""},
		},
	},
	"DescribeVpcEndpointServices": {
		good: "?ServiceName.1={s3}",
		rows: []bad{
			{"ServiceName.1=x", "InvalidServiceName", ""},
			{"MaxResults=0", "InvalidParameterValue", ""},
			{"NextToken=x", "InvalidNextToken", ""},
		},
	},
	"CreateManagedPrefixList": {
		good: "PrefixListName=a&AddressFamily=IPv4&MaxEntries=1",
		rows: rows(badTags("PrefixListName=a&AddressFamily=IPv4&MaxEntries=1", "prefix-list"), []bad{
			{"PrefixListName=a&AddressFamily=IPv4&MaxEntries=1001", "InvalidParameterValue", ""},
			{"PrefixListName=a&AddressFamily=IPv4&MaxEntries=1&Entry.1.Cidr=::/0", "InvalidParameterValue", ""},
			{"PrefixListName=a&AddressFamily=IPv4&MaxEntries=1&Entry.1.Cidr=1.0.0.0/8&Entry.2.Cidr=2.0.0.0/8",
				"PrefixListMaxEntriesExceeded", ""},
			{"PrefixListName=a&AddressFamily=IPv5&MaxEntries=1", "InvalidParameterValue", ""},
			{"PrefixListName=com.amazonaws.a&AddressFamily=IPv4&MaxEntries=1", "InvalidParameterValue", ""},
		}),
	},
	"ModifyManagedPrefixList": {
		good: "PrefixListId={pl}&CurrentVersion=1&?AddEntry.1.Cidr=1.0.0.0/8",
		rows: []bad{
			{"PrefixListId={pl}&CurrentVersion=2&AddEntry.1.Cidr=1.0.0.0/8", "PrefixListVersionMismatch", ""},
			{"PrefixListId={pl}&CurrentVersion=1&MaxEntries=9&AddEntry.1.Cidr=1.0.0.0/8",
				"InvalidParameterCombination", ""},
			{"PrefixListId={pl}&CurrentVersion=1&RemoveEntry.1.Cidr=1.0.0.0/8", "InvalidPrefixListModification", ""},
			{"PrefixListId={routedpl}&MaxEntries=500", "RouteLimitExceeded", ""},
			{"PrefixListId={routedpl}&CurrentVersion=1&AddEntry.1.Cidr=10.50.1.0/24",
				"InvalidParameterValue", "more specific"},
			{"PrefixListId=pl-63a5400a&PrefixListName=a", "OperationNotPermitted", ""},
		},
	},
	"RestoreManagedPrefixListVersion": {
		good: "PrefixListId={pl}&CurrentVersion=1&PreviousVersion=1",
		rows: []bad{
			{"PrefixListId={pl}&CurrentVersion=1&PreviousVersion=2", "InvalidParameterValue", ""},
		},
	},
	"DeleteManagedPrefixList": {
		good: "PrefixListId={pl}",
		rows: []bad{
			{"PrefixListId={routedpl}", "DependencyViolation", ""},
		},
	},
	"DescribeManagedPrefixLists": {
		good: "?PrefixListId.1={pl}",
		rows: []bad{
			{"MaxResults=0", "InvalidParameterValue", ""},
			{"NextToken=x", "InvalidNextToken", ""},
		},
	},
	"DescribePrefixLists": {
		good: "",
		rows: []bad{
			{"MaxResults=0", "InvalidParameterValue", ""},
			{"NextToken=x", "InvalidNextToken", ""},
		},
	},
	"GetManagedPrefixListEntries": {
		good: "PrefixListId={pl}",
		rows: []bad{
			{"PrefixListId={pl}&TargetVersion=2", "InvalidParameterValue", ""},
			{"PrefixListId={pl}&MaxResults=0", "InvalidParameterValue", ""},
			{"PrefixListId={pl}&NextToken=x", "InvalidNextToken", ""},
		},
	},
	"GetManagedPrefixListAssociations": {
		good: "PrefixListId={pl}",
		rows: []bad{
			{"PrefixListId={pl}&MaxResults=0", "InvalidParameterValue", ""},
			{"PrefixListId={pl}&NextToken=x", "InvalidNextToken", ""},
		},
	},
	"AssociateSubnetCidrBlock": {
		good: "SubnetId={subnet}&Ipv6CidrBlock={v6}09::/64",
		rows: []bad{
			{"SubnetId={subnet}&Ipv6CidrBlock={v6}01::/64", "InvalidSubnet.Conflict", ""},
			{"SubnetId={subnet}&Ipv6CidrBlock={v6}09::/68", "InvalidSubnet.Range", ""},
			{"SubnetId={subnet}&Ipv6CidrBlock=10.0.0.0/8", "InvalidParameterValue", ""},
			{"SubnetId={dual}&Ipv6CidrBlock={v6}09::/64", "CidrLimitExceeded", ""},
		},
	},
	"DisassociateSubnetCidrBlock": {
		good: "AssociationId={unusedblock}",
		rows: []bad{
			{"AssociationId={usedblock}", "DependencyViolation", ""},
		},
	},
	"AssignIpv6Addresses": {
		good: "NetworkInterfaceId={eni6}&Ipv6AddressCount=1",
		rows: []bad{
			{"NetworkInterfaceId={eni6}&Ipv6AddressCount=50", "PrivateIpAddressLimitExceeded", ""},
			{"NetworkInterfaceId={eni6}&Ipv6AddressCount=1&Ipv6Addresses.1={v6}01::9",
				"InvalidParameterCombination", ""},
			{"NetworkInterfaceId={eni6}&Ipv6Addresses.1={v6}01::3", "InvalidParameterValue", "reserved"},
			{"NetworkInterfaceId={eni6}&Ipv6Addresses.1={v6}01:0:ffff:ffff:ffff",
				"InvalidParameterValue", "reserved"},
			{"NetworkInterfaceId={eni6}&Ipv6Addresses.1={v6}01:2::1", "InvalidIPAddress.InUse", ""},
			{"NetworkInterfaceId={eni6}&Ipv6Prefix.1={v6}01:1::/80", "InvalidIPAddress.InUse", ""},
			{"NetworkInterfaceId={eni6}&Ipv6Prefix.1={v6}01:3::/96", "InvalidParameterValue", ""},
			{"NetworkInterfaceId={nateni}&Ipv6AddressCount=1", "OperationNotPermitted", ""},
		},
	},
	"UnassignIpv6Addresses": {
		good: "NetworkInterfaceId={eni6}&Ipv6Prefix.1={v6}01:2::/80",
		rows: []bad{
			{"NetworkInterfaceId={eni6}&Ipv6Addresses.1={v6}01:1::1", "InvalidParameterValue", "primary"},
			{"NetworkInterfaceId={eni6}&Ipv6Addresses.1={v6}01::9", "InvalidParameterValue", "not assigned"},
		},
	},
	"CreateSubnetCidrReservation": {
		good: "SubnetId={dual}&ReservationType=prefix&Cidr=10.50.3.64/28",
		rows: rows(badTags("SubnetId={dual}&ReservationType=prefix&Cidr=10.50.3.64/28",
			"subnet-cidr-reservation"), []bad{
			{"SubnetId={dual}&ReservationType=prefix&Cidr=10.50.3.128/28", "InvalidParameterValue", "conflicts"},
			{"SubnetId={dual}&ReservationType=prefix&Cidr=10.50.1.0/28", "InvalidParameterValue", ""},
		}),
	},
	"DeleteSubnetCidrReservation": {
		good: "SubnetCidrReservationId={scr}",
	},
	"GetSubnetCidrReservations": {
		good: "SubnetId={dual}",
		rows: []bad{
			{"SubnetId={dual}&MaxResults=0", "InvalidParameterValue", ""},
			{"SubnetId={dual}&NextToken=x", "InvalidNextToken", ""},
		},
	},
}

func TestRoutesAndPeeringsShowOnlyWhatIsTrue(t *testing.T) {
	f := newFixture(t)
	f.gateways()
	f.shows(f.owner, "DescribeNatGateways&NatGatewayId.1={nat}", "state", "available")

	const route = "Route&RouteTableId={rtb2}&DestinationCidrBlock=0.0.0.0/0&"
	f.returns(f.owner, "Create"+route+"GatewayId={igw}")
	for target, blackholeIn := range map[string]string{
		"InstanceId={running}": "", "InstanceId={stopped}": "{rtb2}", "NetworkInterfaceId={eni}": "{rtb2}",
		"NatGatewayId={nat}": "", "VpcPeeringConnectionId={pcx}": "", "VpcPeeringConnectionId={requested}": "{rtb2}",
	} {
		f.returns(f.owner, "Replace"+route+target)
		f.returns(f.owner, "DescribeRouteTables&Filter.1.Name=route.state&Filter.1.Value.1=blackhole",
			"routeTableId="+blackholeIn)
	}

	f.returns(f.owner, "CreateRoute&RouteTableId={rtb}&DestinationIpv6CidrBlock=64:ff9b::/96&NatGatewayId={nat}")
	f.returns(f.owner, "DescribeRouteTables&RouteTableId.1={rtb}&Filter.1.Name=route.state&Filter.1.Value.1=blackhole",
		"routeTableId={rtb}")

	const withBlock = "DescribeVpcPeeringConnections&Filter.1.Name=accepter-vpc-info.cidr-block&Filter.1.Value.1=*"
	f.returns(f.eve, withBlock, "vpcPeeringConnectionId=")
	f.policy(t, `{"Effect":"Allow","Action":"ec2:*","Resource":"ARN:vpc/*"}`, `{"Effect":"Allow","Action":"ec2:*",
		"Resource":"*","Condition":{"ArnEquals":{"ec2:AccepterVpc":"ARN:vpc/<vpc4>"}}}`)
	f.failsWith(f.nobody, "AcceptVpcPeeringConnection&VpcPeeringConnectionId={overlapping}", "UnauthorizedOperation")
	f.returns(f.nobody, "AcceptVpcPeeringConnection&VpcPeeringConnectionId={offered}")
	f.returns(f.owner, "CreateTags&ResourceId.1={offered}&Tag.1.Key=mine")
	f.returns(f.eve, withBlock, "vpcPeeringConnectionId={offered}", "key=")
}
