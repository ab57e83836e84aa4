package elbapi

import (
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

// describeAll describes what withBalancers has made.
const describeAll = `v2 DescribeLoadBalancers ~> ^provisioning
	v2 DescribeLoadBalancerAttributes LoadBalancerArn=$alb
	v2 DescribeListeners LoadBalancerArn=$alb
	v2 DescribeListeners LoadBalancerArn=$nlb
	v2 DescribeRules ListenerArn=$https
	v2 DescribeTargetGroups
	v2 DescribeTargetGroupAttributes TargetGroupArn=$web
	v2 DescribeTargetHealth TargetGroupArn=$web
	v2 DescribeTargetHealth TargetGroupArn=$ips
	v2 DescribeTags ResourceArns#1=$alb
	v1 DescribeLoadBalancers
	acm ListCertificates {"Includes":{"keyTypes":["EC_prime256v1"]}} => $imported
	acm GetCertificate {"CertificateArn":"$imported"}
	ec2 DescribeNetworkInterfaces Filter.1.Name=description Filter.1.Value.1=ELB* => app/app/`

func TestNeitherBadInputNorAKillChangesAnything(t *testing.T) {
	c := start(t).withBalancers()
	c.run(`v2 CreateTargetGroup Name=far Protocol=HTTP Port=80 VpcId=$defaultVPC -> far TargetGroupArn
		v2 CreateTargetGroup Name=udp Protocol=UDP Port=53 VpcId=$vpc -> udp TargetGroupArn
		ec2 CreateVpc CidrBlock=10.1.0.0/16 -> closedVPC vpcId
		ec2 CreateSubnet VpcId=$closedVPC CidrBlock=10.1.0.0/24 AvailabilityZone=us-east-1b -> closed subnetId`)
	before := c.run(describeAll)
	c.refuseBalancers()
	c.refuseTargets()
	c.refuseListeners()
	c.refuseClassic()
	c.each(`acm ImportCertificate {"CertificateArn":"$imported",`,
		`"Certificate":"$cert2_64","PrivateKey":"$key_64"} ! ValidationException match
		"Certificate":"$key2_64","PrivateKey":"$key2_64"} ! ValidationException PEM
		"Certificate":"$cert2_64","PrivateKey":"$key2_64","CertificateChain":"$ca_64"} ! ValidationException chain`)
	c.run(`acm DeleteCertificate {"CertificateArn":"$imported"} ! ResourceInUseException
		iam DeleteServerCertificate ServerCertificateName=web ! DeleteConflict
		v2 DeleteTargetGroup TargetGroupArn=$web ! ResourceInUse
		ec2 DeleteSubnet SubnetId=$b ! DependencyViolation
		ec2 DeleteSecurityGroup GroupId=$sg ! DependencyViolation`)
	c.Kill()
	testutil.Must(t, c.Start())
	c.run(`v2 DescribeLoadBalancers ~> ^impaired`)
	if after := c.run(describeAll); after != before {
		t.Errorf("after refused calls and a kill, the resources are\n%s\nwant\n%s", after, before)
	}
}

func (c client) refuseBalancers() {
	c.each("v2 CreateLoadBalancer Subnets#1=$a", `Name=x ! ValidationError two
		Name=app Subnets#2=$c ! DuplicateLoadBalancerName
		Name=a/b Subnets#2=$b ! ValidationError name
		Name=internal-x Subnets#2=$b ! ValidationError internal-
		Name=x Subnets#2=subnet-1 ! SubnetNotFound
		Name=x Subnets#2=$closed ! InvalidConfigurationRequest VPC
		Name=x Subnets#2=$b SecurityGroups#1=sg-1 ! InvalidSecurityGroup
		Name=x Subnets#2=$b IpAddressType=dualstack ! InvalidConfigurationRequest IPv6
		Name=x Subnets#2=$b IpAddressType=dualstack-without-public-ipv4 ! ValidationError IpAddressType
		Name=x Subnets#2=$b Tags#1.Key=k Tags#2.Key=k ! DuplicateTagKeys
		Name=x Type=gateway ! ValidationError gateway`)
	c.each("v2 CreateLoadBalancer Name=x Type=network", `Subnets#1=$closed ! InvalidSubnet
		SubnetMappings#1.SubnetId=$a SubnetMappings#1.AllocationId=eipalloc-01234567 ! AllocationIdNotFound
		SubnetMappings#1.SubnetId=$a SubnetMappings#1.PrivateIPv4Address=10.0.0.200 Scheme=internal ! ResourceInUse`)
	c.each("v2 ModifyLoadBalancerAttributes LoadBalancerArn=$alb Attributes#1.Key=routing.http2.enabled "+
		"Attributes#1.Value=false",
		`Attributes#2.Key=routing.http.desync_mitigation_mode Attributes#2.Value=lax Attributes#3.Key=other \
			Attributes#4.Key=client_keep_alive.seconds Attributes#4.Value=1 ! ValidationError desync other keep-alive
		Attributes#2.Key=connection_logs.s3.enabled Attributes#2.Value=true \
			Attributes#3.Key=connection_logs.s3.bucket Attributes#3.Value=absent ! InvalidConfigurationRequest
		Attributes#2.Key=unknown ! ValidationError unknown
		Attributes#2.Key=idle_timeout.timeout_seconds Attributes#2.Value=4001 ! ValidationError 4000
		Attributes#2.Key=deletion_protection.enabled Attributes#2.Value=yes ! ValidationError yes
		Attributes#2.Key=access_logs.s3.enabled Attributes#2.Value=true \
			Attributes#3.Key=access_logs.s3.bucket Attributes#3.Value=absent ! InvalidConfigurationRequest`)
	c.run(`v2 SetSecurityGroups LoadBalancerArn=$nlb SecurityGroups#1=$sg ! InvalidConfigurationRequest
		v2 AddTags ResourceArns#1=$alb ResourceArns#2=${web}0 Tags#1.Key=k ! TargetGroupNotFound
		v2 DescribeLoadBalancers Names#1=old ! LoadBalancerNotFound
		v2 DescribeLoadBalancers Marker=x ! ValidationError marker
		v2 DeleteLoadBalancer LoadBalancerArn=$https ! ValidationError ARN
		v2 DeleteLoadBalancer LoadBalancerArn=${alb}0`)
}

func (c client) refuseTargets() {
	for _, address := range []string{
		"127.0.0.1", "169.254.169.254", "0.0.0.0", "198.51.100.1", "172.31.0.9", "10.1.0.9", "10.0.9.9", "10.0.0.1",
		"10.0.0.2", "10.0.0.255", "10.0.0.200", "::ffff:10.0.0.9", "::1", "010.0.0.9", "localhost", "$i",
	} {
		c.run("v2 RegisterTargets TargetGroupArn=$ips Targets#1.Id=10.0.0.99 Targets#2.Id=" + address +
			" ! InvalidTarget")
	}
	c.each("v2 RegisterTargets TargetGroupArn=$web Targets#1.Id=$i", `Targets#2.Id=$outsider ! InvalidTarget
		Targets#2.Id=10.0.0.99 ! InvalidTarget
		Targets#1.AvailabilityZone=all ! ValidationError Zone`)
	c.each("v2 CreateTargetGroup Protocol=HTTP Port=81 VpcId=$vpc", `Name=web ! DuplicateTargetGroupName
		Name=x TargetType=lambda ! ValidationError lambda
		Name=x TargetType=lambda TargetControlPort=1 ! ValidationError lambda
		Name=x TargetType=lambda Protocol=GENEVE ! ValidationError GENEVE
		Name=x ProtocolVersion=GRPC Matcher.HttpCode=200 ! ValidationError GRPC`)
	c.vars["injection"] = "/a\r\nX: y"
	c.each("v2 ModifyTargetGroup TargetGroupArn=$web", `HealthCheckPath=$injection ! ValidationError path
		HealthCheckPath=http://169.254.169.254/ ! ValidationError path
		HealthCheckPort=65536 ! ValidationError port
		HealthCheckProtocol=TCP ! ValidationError protocol
		HealthCheckTimeoutSeconds=30 ! ValidationError interval
		Matcher.HttpCode=300-200 ! ValidationError matcher`)
	c.each("v2 ModifyTargetGroupAttributes",
		`TargetGroupArn=$web Attributes#1.Key=stickiness.type Attributes#1.Value=source_ip ! ValidationError source_ip
		TargetGroupArn=$web Attributes#1.Key=slow_start.duration_seconds Attributes#1.Value=29 ! ValidationError slow
		TargetGroupArn=$udp Attributes#1.Key=proxy_protocol_v2.enabled Attributes#1.Value=true \
			! InvalidConfigurationRequest`)
}

func (c client) refuseListeners() {
	c.each("v2 CreateListener LoadBalancerArn=$alb DefaultActions#1.Type=forward DefaultActions#1.TargetGroupArn=$web",
		`Port=443 Protocol=HTTP ! DuplicateListener
		Port=1 Protocol=TCP ! UnsupportedProtocol
		Port=1 Protocol=HTTPS ! ValidationError certificate
		Port=1 Protocol=HTTPS Certificates#1.CertificateArn=${uploaded}x ! CertificateNotFound
		Port=1 Protocol=HTTPS Certificates#1.CertificateArn=$uploaded SslPolicy=x ! SSLPolicyNotFound
		Port=1 Protocol=HTTPS MutualAuthentication.Mode=verify ! ValidationError MutualAuthentication`)
	c.each("v2 ModifyListener ListenerArn=$tcp DefaultActions#1.Type=forward",
		`DefaultActions#1.TargetGroupArn=$udp ! IncompatibleProtocols
		DefaultActions#1.TargetGroupArn=$web ! TargetGroupAssociationLimit
		DefaultActions#1.TargetGroupArn=$far ! InvalidConfigurationRequest VPC`)
	c.each("v2 CreateRule ListenerArn=$https Actions#1.Type=forward Actions#1.TargetGroupArn=$web",
		`Priority=1 Conditions#1.Field=host-header Conditions#1.Values#1=a.b ! PriorityInUse
		Priority=2 Conditions#1.Field=host-header Conditions#1.Values#1=******* ! ValidationError wildcards
		Priority=2 Conditions#1.Field=host-header Conditions#1.PathPatternConfig.Values#1=/ ! ValidationError belong
		Priority=2 Conditions#1.Field=host-header Conditions#1.RegexValues#1=(?=a) ! ValidationError expression
		Priority=2 Conditions#1.Field=host-header Conditions#1.RegexValues#1=(()()()()()()()()()()()()()()()){999} \
			! ValidationError complex
		Priority=2 Conditions#1.Field=source-ip Conditions#1.SourceIpConfig.Values#1=x ! ValidationError source-ip`)
	c.each("v2 ModifyRule RuleArn=$rule Actions#1.Type=redirect Actions#1.RedirectConfig.StatusCode=HTTP_301",
		`Actions#1.RedirectConfig.Port=443 ! InvalidLoadBalancerAction loop
		Actions#1.RedirectConfig.Protocol=HTTP ! InvalidLoadBalancerAction
		Actions#1.RedirectConfig.Path=$injection ! ValidationError path`)
	c.run(`v2 ModifyRule RuleArn=$rule Actions#1.Type=authenticate-oidc ! ValidationError authenticate-oidc
		v2 DeleteRule RuleArn=$defaultRule ! OperationNotPermitted
		v2 SetRulePriorities RulePriorities#1.RuleArn=$defaultRule RulePriorities#1.Priority=7 ! OperationNotPermitted
		v2 RemoveListenerCertificates ListenerArn=$https Certificates#1.CertificateArn=$imported ! OperationNotPermitted`)
}

func (c client) refuseClassic() {
	c.each("v1", `DescribeLoadBalancers LoadBalancerNames#1=app ! LoadBalancerNotFound
		RegisterInstancesWithLoadBalancer LoadBalancerName=old Instances#1.InstanceId=$outsider ! InvalidInstance
		DetachLoadBalancerFromSubnets LoadBalancerName=old Subnets#1=$a ! InvalidConfigurationRequest
		SetLoadBalancerPoliciesOfListener LoadBalancerName=old LoadBalancerPort=443 PolicyNames#1=x ! PolicyNotFound
		SetLoadBalancerPoliciesOfListener LoadBalancerName=old LoadBalancerPort=1 PolicyNames= ! ListenerNotFound
		CreateAppCookieStickinessPolicy LoadBalancerName=old PolicyName=p CookieName=a;b ! ValidationError cookie
		CreateLoadBalancerPolicy LoadBalancerName=old PolicyName=p PolicyTypeName=PublicKeyPolicyType \
			! PolicyTypeNotFound
		CreateLoadBalancerPolicy LoadBalancerName=old PolicyName=p PolicyTypeName=SSLNegotiationPolicyType \
			PolicyAttributes#1.AttributeName=Protocol-SSLv3 PolicyAttributes#1.AttributeValue=true \
			! InvalidConfigurationRequest SSLv3`)
	c.each("v1 CreateLoadBalancerListeners LoadBalancerName=old Listeners#1.Protocol=TCP Listeners#1.InstancePort=80",
		`Listeners#1.LoadBalancerPort=443 ! DuplicateListener
		Listeners#1.LoadBalancerPort=65536 ! ValidationError port
		Listeners#1.LoadBalancerPort=1 Listeners#1.InstanceProtocol=HTTP ! ValidationError protocol`)
}
