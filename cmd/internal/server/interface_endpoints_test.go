package server_test

import (
	"fmt"
	"net/netip"
	"net/url"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
	"github.com/aureole-cloud/aureole/netfw"
)

func TestInterfaceEndpointLeadsOnlyToItsService(t *testing.T) {
	s := startCloud(t, settings(t.TempDir()))
	r := s.newResident("alice", 1)
	made := func(element, action, format string, args ...any) string {
		return r.must(tenant.Query("ec2", action, format, args...)).Text(element)
	}
	i := r.must(tenant.Query("ec2", "DescribeInstances", ""))
	vpc, address := i.Text("vpcId"), i.Text("privateIpAddress")
	r.ec2("AssociateVpcCidrBlock", "VpcId=%s&CidrBlock=100.99.0.0/24", vpc)
	subnet := made("subnetId", "CreateSubnet", "VpcId=%s&CidrBlock=100.99.0.0/24", vpc)
	group := made("groupId", "CreateSecurityGroup", "VpcId=%s&GroupName=https&GroupDescription=d", vpc)
	r.ec2("AuthorizeSecurityGroupIngress", "GroupId=%s&IpProtocol=tcp&FromPort=443&ToPort=443&CidrIp=%s/32", group,
		address)
	closed := made("groupId", "CreateSecurityGroup", "VpcId=%s&GroupName=closed&GroupDescription=d", vpc)
	acl := made("networkAclId", "DescribeNetworkAcls", "Filter.1.Name=association.subnet-id&Filter.1.Value.1=%s",
		subnet)
	create := func(service string) string {
		return made("vpcEndpointId", "CreateVpcEndpoint",
			"VpcEndpointType=Interface&ServiceName=com.amazonaws.%s&VpcId=%s&SubnetId.1=%s&SecurityGroupId.1=%s",
			strings.Replace("us-east-1."+service, "us-east-1.iam", "iam", 1), vpc, subnet, closed)
	}
	origin := netfw.Origin{
		Network: vpc, Interface: i.Text("networkInterfaceId"), Private: netip.MustParseAddr(address),
		Endpoint: create("ebs"),
	}
	private := fromGuest(t, s.running, r.Target, origin)
	origin.Public = netip.MustParseAddr("100.65.0.1")
	public := fromGuest(t, s.running, r.Target, origin)

	for service, call := range map[string]string{
		"s3": "", "ec2": "DescribeVpcs", "iam": "ListUsers", "sts": "GetFederationToken&Name=bob",
		"monitoring": "ListMetrics&Version=2010-08-01", "autoscaling": "DescribePolicies&Version=2011-01-01",
		"elasticloadbalancing": "DescribeTargetGroups&Version=2015-12-01",
	} {
		check := func(when string, from wire.Target, want int) {
			t.Helper()
			send := func() (*wire.Reply, error) { return from.Query(service, "Action="+call) }
			if service == "s3" {
				send = func() (*wire.Reply, error) { return from.Do(&wire.Request{Method: "GET", Path: "/"}) }
			}
			if got := testutil.MustGet(send())(t); got.Status != want {
				t.Errorf("%s, %s returned %d %.300s, want %d", when, service, got.Status, got.Body, want)
			}
		}
		check("without its endpoint", private, 403)
		check("by a public address", public, 200)
		id := create(service)
		check("with a closed group", public, 403)
		r.ec2("ModifyVpcEndpoint", "VpcEndpointId=%s&AddSecurityGroupId.1=%s", id, group)
		check("with an open group", private, 200)
		r.ec2("ModifyVpcEndpoint", "VpcEndpointId=%s&PrivateDnsEnabled=false", id)
		check("without private DNS", private, 403)
		for at, want := range map[string]int{id: 200, origin.Endpoint: 403} {
			direct := origin
			direct.Endpoint, direct.Direct = at, true
			check("at the address of "+at, fromGuest(t, s.running, r.Target, direct), want)
		}
		r.ec2("ModifyVpcEndpoint", "VpcEndpointId=%s&PrivateDnsEnabled=true", id)
		r.ec2("CreateNetworkAclEntry",
			"NetworkAclId=%s&RuleNumber=1&Egress=true&Protocol=-1&RuleAction=deny&CidrBlock=%s/32", acl, address)
		check("with a closed ACL", private, 403)
		r.ec2("DeleteNetworkAclEntry", "NetworkAclId=%s&RuleNumber=1&Egress=true", acl)
		for named, want := range map[string]int{id: 200, origin.Endpoint: 403} {
			r.ec2("ModifyVpcEndpoint", "VpcEndpointId=%s&PolicyDocument=%s", id, url.QueryEscape(fmt.Sprintf(
				`{"Statement":{"Effect":"Allow","Principal":"*","Action":"*","Resource":"*","Condition":{
				"Null":{"aws:SourceIp":"true"},"StringEquals":{"aws:SourceVpce":%q}}}}`, named)))
			check("with a policy for "+named, public, want)
		}
		if service == "ec2" { // a root is otherwise authorized without its resources
			r.ec2("ModifyVpcEndpoint", "VpcEndpointId=%s&PolicyDocument=%s", id, url.QueryEscape(`{"Statement":
				{"Effect":"Allow","Principal":"*","Action":"*","NotResource":"arn:aws:ec2:*:*:instance/*"}}`))
			call = "RebootInstances&InstanceId.1=" + i.Text("instanceId")
			check("with a policy that leaves out instances", private, 403)
		}
		r.ec2("DeleteVpcEndpoints", "VpcEndpointId.1=%s", id)
	}
	r.ec2("DeleteVpcEndpoints", "VpcEndpointId.1=%s", origin.Endpoint)
	r.ec2("DeleteSecurityGroup", "GroupId=%s", closed)
	r.ec2("DeleteSubnet", "SubnetId=%s", subnet)
}

func TestEndpointPolicyLimitsWebIdentities(t *testing.T) {
	c := settings(t.TempDir())
	c.EgressAddresses = []string{"127.0.0.0/8"}
	s := startCloud(t, c)
	r := s.newResident("alice", 1)
	issuer, idToken := startProvider(t)
	provider := r.must(tenant.Query("iam", "CreateOpenIDConnectProvider", "Url=%s&ClientIDList.member.1=console",
		issuer)).Text("OpenIDConnectProviderArn")
	role := r.must(tenant.Query("iam", "CreateRole", `RoleName=federated&AssumeRolePolicyDocument={"Statement":`+
		`{"Effect":"Allow","Action":"sts:*","Principal":{"Federated":%q}}}`, provider)).Text("Arn")
	i := r.must(tenant.Query("ec2", "DescribeInstances", ""))
	origin := netfw.Origin{Network: i.Text("vpcId"), Interface: i.Text("networkInterfaceId"),
		Private: netip.MustParseAddr(i.Text("privateIpAddress"))}
	group := r.must(tenant.Query("ec2", "CreateSecurityGroup", "VpcId=%s&GroupName=https&GroupDescription=d",
		origin.Network)).Text("groupId")
	r.ec2("AuthorizeSecurityGroupIngress", "GroupId=%s&IpProtocol=-1&CidrIp=0.0.0.0/0", group)
	origin.Endpoint = r.must(tenant.Query("ec2", "CreateVpcEndpoint",
		"VpcEndpointType=Interface&ServiceName=com.amazonaws.us-east-1.sts&VpcId=%s&SubnetId.1=%s&SecurityGroupId.1=%s",
		origin.Network, i.Text("subnetId"), group)).Text("vpcEndpointId")
	guest := fromGuest(t, s.running, r.Target, origin)
	for allowed, want := range map[string]int{role: 200, role + "2": 403} {
		r.ec2("ModifyVpcEndpoint", `VpcEndpointId=%s&PolicyDocument={"Statement":`+
			`{"Effect":"Allow","Principal":"*","Action":"sts:*","Resource":%q}}`, origin.Endpoint, allowed)
		unsigned := tenant.Query("sts", "AssumeRoleWithWebIdentity",
			"RoleArn=%s&RoleSessionName=ann&WebIdentityToken=%s", role, idToken("")).Request
		unsigned.Host = guest.Host()
		if got := testutil.MustGet(guest.Send(&unsigned))(t); got.Status != want {
			t.Errorf("with a policy for %s, the call returned %d %.300s, want %d", allowed, got.Status, got.Body, want)
		}
	}
}
