package quick

import (
	"encoding/base64"
	"fmt"
	"os"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// createClassicLoadBalancer creates "web" with one listener. protocol may be followed by further parameters.
func (c *client) createClassicLoadBalancer(subnet, protocol string) {
	c.must(api("elb:CreateLoadBalancer", "LoadBalancerName=web&Scheme=internal&Subnets.member.1=%s&"+
		"Listeners.member.1.LoadBalancerPort=443&Listeners.member.1.InstancePort=80&Listeners.member.1.Protocol=%s",
		subnet, protocol))
}

func classicLoadBalancerTracksInstances(c *client) {
	i := c.runInstance()
	c.createClassicLoadBalancer(i.subnet, "TCP")
	c.must(api("elb:RegisterInstancesWithLoadBalancer", "LoadBalancerName=web&Instances.member.1.InstanceId=%s", i.id))
	health := api("elb:DescribeInstanceHealth", "LoadBalancerName=web")
	c.await(health, "State", "InService")
	c.changeState(i.id, "StopInstances", "stopped")
	c.await(health, "State", "OutOfService")
}

func targetDrainsForDeregistrationDelay(c *client) {
	i := c.runInstance()
	group := c.must(api("elbv2:CreateTargetGroup", "Name=web&Protocol=TCP&Port=80&VpcId=%s", i.vpc)).
		Text("TargetGroupArn")
	created := c.must(api("elbv2:CreateLoadBalancer", "Name=web&Type=network&Scheme=internal&Subnets.member.1=%s",
		i.subnet))
	c.must(api("elbv2:CreateListener", "LoadBalancerArn=%s&Protocol=TCP&Port=80&DefaultActions.member.1.Type=forward&"+
		"DefaultActions.member.1.TargetGroupArn=%s", created.Text("LoadBalancerArn"), group))
	c.must(api("elbv2:RegisterTargets", "TargetGroupArn=%s&Targets.member.1.Id=%s", group, i.id))
	health := api("elbv2:DescribeTargetHealth", "TargetGroupArn=%s", group)
	c.await(health, "State", "healthy")

	c.must(api("elbv2:DeregisterTargets", "TargetGroupArn=%s&Targets.member.1.Id=%s", group, i.id))
	time.Sleep(295 * time.Second)
	c.want(health, "State", "draining")
	time.Sleep(10 * time.Second)
	c.want(health, "State")
}

func certificateInUseCannotBeDeleted(c *client) {
	files := testutil.MustGet(testutil.MakeCerts(c.t.TempDir()))(c.t)
	read := func(name string) string {
		return base64.StdEncoding.EncodeToString(testutil.MustGet(os.ReadFile(name))(c.t))
	}
	arn := c.must(api("acm:ImportCertificate", `{"Certificate":%q,"PrivateKey":%q,"CertificateChain":%q}`,
		read(files.Cert), read(files.Key), read(files.CA))).Text("CertificateArn")
	c.want(api("acm:ListCertificates", `{"Includes":{"keyTypes":["EC_prime256v1"]}}`), "DomainName", "localhost")

	subnet := c.must(api("ec2:DescribeSubnets", "")).Text("subnetId")
	c.createClassicLoadBalancer(subnet, "HTTPS&Listeners.member.1.SSLCertificateId="+arn)
	remove := api("acm:DeleteCertificate", `{"CertificateArn":%q}`, arn)
	c.wantError(remove, "ResourceInUseException")
	c.must(api("elb:DeleteLoadBalancer", "LoadBalancerName=web"))
	c.must(remove)
	c.wantError(remove, "ResourceNotFoundException")
}

// The in-memory network has no UDP, so this scenario sends no DNS query.
func changeBatchIsAtomic(c *client) {
	zone := "/2013-04-01" + c.must(post("route53", "/2013-04-01/hostedzone", `<CreateHostedZoneRequest>
		<Name>corp.test</Name><CallerReference>1</CallerReference>
		<VPC><VPCRegion>us-east-1</VPCRegion><VPCId>%s</VPCId></VPC></CreateHostedZoneRequest>`,
		c.must(api("ec2:DescribeVpcs", "")).Text("vpcId"))).Text("Id")
	change := func(action, name, address string) string {
		return fmt.Sprintf(`<Change><Action>%s</Action><ResourceRecordSet><Name>%s.corp.test</Name><Type>A</Type>
			<TTL>60</TTL><ResourceRecords><ResourceRecord><Value>%s</Value></ResourceRecord></ResourceRecords>
			</ResourceRecordSet></Change>`, action, name, address)
	}
	batch := func(changes string) tenant.Call {
		return post("route53", zone+"/rrset", `<ChangeResourceRecordSetsRequest>
			<ChangeBatch><Changes>%s</Changes></ChangeBatch></ChangeResourceRecordSetsRequest>`, changes)
	}
	id := c.must(batch(change("CREATE", "www", "10.0.0.1"))).Text("Id")
	c.await(tenant.REST("route53", "GET", "/2013-04-01"+id, nil), "Status", "INSYNC")
	c.wantError(batch(change("UPSERT", "www", "10.0.0.2")+change("DELETE", "none", "10.0.0.3")), "InvalidChangeBatch")
	c.want(tenant.REST("route53", "GET", zone+"/rrset?name=www.corp.test", nil), "Value", "10.0.0.1")
	c.wantError(tenant.REST("route53", "DELETE", zone, nil), "HostedZoneNotEmpty")
}
