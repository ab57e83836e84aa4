package ec2api

import (
	"crypto/rand"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// build makes the owner's requests, one in each line. A line may begin with a name and the element that has its value.
func (f *fixture) build(lines string) {
	f.t.Helper()
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		if words := strings.Fields(line); len(words) == 3 {
			f.names[words[0]] = f.made(f.owner, words[2], words[1])
		} else {
			f.returns(f.owner, words[0])
		}
	}
}

// analyzes checks the analysis of a new TCP path, as the SDK reads it from the store. want is "found" and the kinds of
// the forward components, or the code, direction and component of the explanation.
func (f *fixture) analyzes(path, want string, options ...string) types.NetworkInsightsAnalysis {
	f.t.Helper()
	token := "&ClientToken=" + rand.Text()
	f.build("nip networkInsightsPathId CreateNetworkInsightsPath&Protocol=tcp&" + path + token + `
		nia networkInsightsAnalysisId StartNetworkInsightsAnalysis&NetworkInsightsPathId={nip}` + token +
		strings.Join(options, ""))
	a := testutil.MustGet(root(f.s).DescribeNetworkInsightsAnalyses(f.t.Context(),
		&ec2.DescribeNetworkInsightsAnalysesInput{NetworkInsightsPathId: new(f.names["nip"])}))(f.t).
		NetworkInsightsAnalyses[0]
	got := string(a.Status)
	if aws.ToBool(a.NetworkPathFound) {
		got = "found" + kindsOn(a.ForwardPathComponents)
	}
	for _, e := range a.Explanations {
		got = fmt.Sprint(*e.ExplanationCode, " ", aws.ToString(e.Direction), " ", *e.Component.Id)
	}
	if got != f.fill(f.t, want) {
		f.t.Errorf("the analysis of %s gives %q, want %q", path, got, f.fill(f.t, want))
	}
	return a
}

func kindsOn(path []types.PathComponent) (kinds string) {
	for _, c := range path {
		kinds += " " + kindOf(*c.Component.Id)
	}
	return kinds
}

// Each step removes the obstacle that the last analysis has named.
func TestAnalysesNameWhatBlocksAPath(t *testing.T) {
	f := newLaunchFixture(t)
	f.build(`
		vpc vpcId CreateVpc&CidrBlock=10.1.0.0/16
		main routeTableId DescribeRouteTables&Filter.1.Name=vpc-id&Filter.1.Value.1={vpc}
		acl networkAclId DescribeNetworkAcls&Filter.1.Name=vpc-id&Filter.1.Value.1={vpc}
		public subnetId CreateSubnet&VpcId={vpc}&CidrBlock=10.1.0.0/24
		private subnetId CreateSubnet&VpcId={vpc}&CidrBlock=10.1.1.0/24
		rtb routeTableId CreateRouteTable&VpcId={vpc}
		AssociateRouteTable&RouteTableId={rtb}&SubnetId={public}
		igw internetGatewayId CreateInternetGateway
		AttachInternetGateway&InternetGatewayId={igw}&VpcId={vpc}
		sg groupId CreateSecurityGroup&VpcId={vpc}&GroupName=web&GroupDescription=web
		web instanceId RunInstances&ImageId={image}&MinCount=1&MaxCount=1&SubnetId={public}&SecurityGroupId.1={sg}
		webeni networkInterfaceId DescribeInstances&InstanceId.1={web}
		eni networkInterfaceId CreateNetworkInterface&SubnetId={private}&PrivateIpAddress=10.1.1.9
		eip allocationId AllocateAddress`)
	f.shows(f.owner, "DescribeInstances&InstanceId.1={web}", "name", "running")
	for _, step := range []func(*fixture){fromTheInternet, throughNAT, acrossPeerings} {
		step(f)
	}
	f.analyzes("Source={eni}&DestinationIp=10.1.0.2", "failed")

	f.build("CreateTags&ResourceId.1={nip}&ResourceId.2={nia}&Tag.1.Key=k&Tag.1.Value=v")
	f.returns(f.owner, "DescribeNetworkInsightsPaths&Filter.1.Name=tag:k&Filter.1.Value.1=v", "destinationIp=10.1.0.2")
	all := f.every("DescribeNetworkInsightsPaths", "networkInsightsPathId")
	f.build("next nextToken DescribeNetworkInsightsPaths&MaxResults=2")
	f.returns(f.owner, "DescribeNetworkInsightsPaths&NextToken={next}", "networkInsightsPathId="+all[2])
	testutil.MustGet(f.s.CLI("admin", "quota", "set", "--account", f.names["account"],
		fmt.Sprint("network-insights-analyses=", len(all))))(t)
	again := "StartNetworkInsightsAnalysis&ClientToken=again&NetworkInsightsPathId=" + slices.DeleteFunc(all,
		func(id string) bool { return id == f.names["nip"] })[0]
	f.failsWith(f.owner, again, "NetworkInsightsAnalysis.LimitExceeded")
	f.build(`DeleteNetworkInsightsAnalysis&NetworkInsightsAnalysisId={nia}
		DeleteNetworkInsightsPath&NetworkInsightsPathId={nip}
		nia networkInsightsAnalysisId ` + again)
	f.returns(f.owner, again, "networkInsightsAnalysisId={nia}")
	f.returns(f.owner, "DescribeTags&Filter.1.Name=key&Filter.1.Value.1=k", "resourceId=")
}

func fromTheInternet(f *fixture) {
	const path = "Source={igw}&Destination=arn:aws:ec2:us-east-1:{account}:instance/{web}"
	f.analyzes(path, "IGW_PRIVATE_IP_ASSOCIATION_FOR_INGRESS ingress {igw}")
	f.build("AssociateAddress&AllocationId={eip}&InstanceId={web}")
	f.analyzes(path, "NO_ROUTE_TO_DESTINATION ingress {rtb}")
	f.build(`CreateRoute&RouteTableId={rtb}&DestinationCidrBlock=0.0.0.0/0&GatewayId={igw}
		AuthorizeSecurityGroupIngress&GroupId={sg}&IpProtocol=-1&CidrIp=10.0.0.0/8`)
	f.analyzes(path, "ENI_SG_RULES_MISMATCH ingress {webeni}")

	const deny = "CreateNetworkAclEntry&NetworkAclId={acl}&RuleAction=deny&CidrBlock=203.0.113.0"
	f.build("AuthorizeSecurityGroupIngress&GroupId={sg}&IpProtocol=tcp&FromPort=80&ToPort=90&CidrIp=203.0.113.0/24\n" +
		deny + "/25&Egress=true&RuleNumber=1&Protocol=-1\n" +
		deny + "/24&Egress=false&RuleNumber=2&Protocol=6&PortRange.From=0&PortRange.To=84")
	h := f.analyzes(path, "found igw acl sg eni i").ForwardPathComponents[0].OutboundHeader
	if got := fmt.Sprint(h.SourceAddresses, *h.DestinationPortRanges[0].From); got != "[203.0.113.128/32] 85" {
		f.t.Errorf("the path is for %s, want the first address and port that all rules allow", got)
	}
	f.analyzes(path+"&SourceIp=203.0.113.1", "SUBNET_ACL_RESTRICTION egress {acl}")
	e := f.analyzes(path+"&SourceIp=203.0.113.200&DestinationPort=84", "SUBNET_ACL_RESTRICTION ingress {acl}").
		Explanations[0]
	if *e.AclRule.RuleNumber != 2 {
		f.t.Errorf("the explanation names entry %d, want 2", *e.AclRule.RuleNumber)
	}
}

func throughNAT(f *fixture) {
	const path, route = "Source={eni}&Destination={igw}", "Route&RouteTableId={main}&DestinationCidrBlock=0.0.0.0/0"
	f.analyzes(path, "NO_ROUTE_TO_DESTINATION egress {main}")
	f.build("Create" + route + "&GatewayId={igw}")
	f.analyzes(path, "IGW_PUBLIC_IP_ASSOCIATION_FOR_EGRESS egress {igw}")
	f.build("Replace" + route + "&InstanceId={web}")
	f.analyzes(path, "ENI_SOURCE_DEST_CHECK_RESTRICTION ingress {webeni}")
	f.build("ModifyInstanceAttribute&InstanceId={web}&SourceDestCheck.Value=false")
	f.analyzes(path, "found eni sg acl rtb acl sg eni i eni sg acl rtb igw")
	f.build("CreateRoute&RouteTableId={rtb}&DestinationCidrBlock=192.0.2.0/24&InstanceId={web}")
	f.analyzes(path+"&DestinationIp=192.0.2.1", "NO_PATH ingress {webeni}")
	f.build("StopInstances&InstanceId.1={web}")
	f.analyzes(path, "BAD_STATE_ROUTE egress {main}")
	f.analyzes("Source={eni}&Destination={web}", "BAD_STATE ingress {webeni}")

	f.build(`eip allocationId AllocateAddress
		nat natGatewayId CreateNatGateway&SubnetId={public}&AllocationId={eip}
		vpce vpcEndpointId CreateVpcEndpoint&VpcId={vpc}&ServiceName=com.amazonaws.us-east-1.s3
		Replace` + route + "&NatGatewayId={nat}")
	f.shows(f.owner, "DescribeNatGateways", "state", "available")
	const nat = "Arn.1=arn:aws:ec2:us-east-1:{account}:natgateway/{nat}"
	a := f.analyzes(path, "found eni sg acl rtb acl eni nat eni acl rtb igw", "&FilterIn"+nat)
	if got, want := kindsOn(a.ReturnPathComponents), " igw acl eni nat eni acl rtb acl sg eni"; got != want {
		f.t.Errorf("the return path is%s, want%s", got, want)
	}
	f.analyzes(path, "COMPONENT_FILTER_RESTRICTION egress {igw}", "&FilterOut"+nat)
	f.analyzes("Source={eni}&Destination={vpce}", "NO_ROUTE_TO_DESTINATION egress {main}")
	f.build("ModifyVpcEndpoint&VpcEndpointId={vpce}&AddRouteTableId.1={main}")
	f.analyzes("Source={eni}&Destination={vpce}", "found eni sg acl rtb vpce")
}

func acrossPeerings(f *fixture) {
	f.build(`vpc2 vpcId CreateVpc&CidrBlock=10.2.0.0/16
		main2 routeTableId DescribeRouteTables&Filter.1.Name=vpc-id&Filter.1.Value.1={vpc2}
		subnet2 subnetId CreateSubnet&VpcId={vpc2}&CidrBlock=10.2.0.0/24
		eni2 networkInterfaceId CreateNetworkInterface&SubnetId={subnet2}
		sg1 groupId DescribeNetworkInterfaces&NetworkInterfaceId.1={eni}
		sg2 groupId DescribeNetworkInterfaces&NetworkInterfaceId.1={eni2}`)
	const path = "Source={eni}&Destination={eni2}"
	f.analyzes(path, "DISCONNECTED_VPCS  {eni}")
	f.build(`pcx vpcPeeringConnectionId CreateVpcPeeringConnection&VpcId={vpc}&PeerVpcId={vpc2}
		AcceptVpcPeeringConnection&VpcPeeringConnectionId={pcx}
		CreateRoute&RouteTableId={main}&DestinationCidrBlock=10.2.0.0/16&VpcPeeringConnectionId={pcx}`)
	f.analyzes(path, "ENI_SG_RULES_MISMATCH ingress {eni2}")
	f.analyzes("Source={eni}&Destination={pcx}", "found eni sg acl rtb pcx")
	f.build("AuthorizeSecurityGroupIngress&GroupId={sg2}&IpPermissions.1.IpProtocol=-1" +
		"&IpPermissions.1.Groups.1.GroupId={sg1}")
	f.analyzes(path, "NO_ROUTE_TO_DESTINATION egress {main2}")
	f.build("CreateRoute&RouteTableId={main2}&DestinationCidrBlock=10.1.0.0/16&VpcPeeringConnectionId={pcx}")
	f.analyzes(path, "found eni sg acl rtb pcx acl sg eni")
	f.analyzes("Source={pcx}&Destination={eni2}", "found pcx acl sg eni")

	// The other account's group admits nothing. The result may tell neither that, nor which addresses are in use.
	n := f.names
	n["eve"], n["evevpc"] = f.made(f.eve, "DescribeVpcs", "ownerId"), f.made(f.eve, "DescribeVpcs", "vpcId")
	hers := f.made(f.eve, "CreateNetworkInterface&SubnetId="+f.made(f.eve, "DescribeSubnets", "subnetId"),
		"networkInterfaceId")
	f.returns(f.eve, "AssociateAddress&NetworkInterfaceId="+hers+"&AllocationId="+
		f.made(f.eve, "AllocateAddress", "allocationId"))
	f.build("pcx vpcPeeringConnectionId CreateVpcPeeringConnection&VpcId={vpc}&PeerVpcId={evevpc}&PeerOwnerId={eve}")
	f.returns(f.eve, "AcceptVpcPeeringConnection&VpcPeeringConnectionId={pcx}")
	f.build("CreateRoute&RouteTableId={main}&DestinationCidrBlock=172.31.0.0/16&VpcPeeringConnectionId={pcx}")
	for _, addr := range []string{f.made(f.eve, "DescribeAddresses", "privateIpAddress"), "172.31.250.1"} {
		f.analyzes("Source={eni}&DestinationIp="+addr, "found eni sg acl rtb pcx")
	}
	f.analyzes("Source={eni}&DestinationIp="+f.made(f.eve, "DescribeAddresses", "publicIp"),
		"found eni sg acl rtb acl eni nat eni acl rtb igw")
}
