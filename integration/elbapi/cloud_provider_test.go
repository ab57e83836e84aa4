package elbapi

import (
	"strings"
	"testing"
)

// allow returns a statement for the actions of a service.
func allow(service, actions string) string {
	return `{"Effect":"Allow","Resource":"*","Action":["` + service + ":" +
		strings.Join(strings.Fields(actions), `","`+service+":") + `"]}`
}

// The calls are those of pkg/providers/v1 in kubernetes/cloud-provider-aws v1.36.1. The rights are those of the control
// plane's policy in its docs/prerequisites.md, for the two services that this version calls.
func TestCallsOfCloudProviderAWSUnderItsPolicy(t *testing.T) {
	root := start(t)
	root.run(`acm ImportCertificate {"Certificate":"$cert_64","PrivateKey":"$key_64"} -> imported CertificateArn
		ec2 AllocateAddress -> eip allocationId`)
	root.vars["name"], root.vars["tag"] = "a0123456789abcdef0123456789abcde", "kubernetes.io/cluster/test"
	c := root.user("controller", allow("ec2", `DescribeInstances DescribeRegions DescribeRouteTables DescribeSubnets
		DescribeSecurityGroups DescribeVolumes DescribeAvailabilityZones CreateSecurityGroup CreateTags CreateVolume
		ModifyInstanceAttribute ModifyVolume AttachVolume AuthorizeSecurityGroupIngress CreateRoute DeleteRoute
		DeleteSecurityGroup DeleteVolume DetachVolume RevokeSecurityGroupIngress DescribeVpcs DescribeInstanceTopology`,
	)+","+allow("elasticloadbalancing", `AddTags AttachLoadBalancerToSubnets ApplySecurityGroupsToLoadBalancer
		CreateLoadBalancer CreateLoadBalancerPolicy CreateLoadBalancerListeners ConfigureHealthCheck DeleteLoadBalancer
		DeleteLoadBalancerListeners DescribeLoadBalancers DescribeLoadBalancerAttributes DetachLoadBalancerFromSubnets
		DeregisterInstancesFromLoadBalancer ModifyLoadBalancerAttributes RegisterInstancesWithLoadBalancer
		SetLoadBalancerPoliciesForBackendServer CreateListener CreateTargetGroup DeleteListener DeleteTargetGroup
		DescribeListeners DescribeLoadBalancerPolicies DescribeTargetGroups DescribeTargetHealth ModifyListener
		ModifyTargetGroup RegisterTargets DeregisterTargets SetLoadBalancerPoliciesOfListener`))
	c.each("ec2", `DescribeInstances InstanceId.1=$i -> node privateDnsName
		DescribeInstances MaxResults=1000 Filter.1.Name=private-dns-name Filter.1.Value.1=$node \
			Filter.2.Name=instance-state-name Filter.2.Value.1=running => $i
		DescribeInstanceTopology InstanceId.1=$i
		DescribeAvailabilityZones => zoneId zoneType
		DescribeVpcs VpcId.1=$vpc
		DescribeSubnets Filter.1.Name=vpc-id Filter.1.Value.1=$vpc => $a
		DescribeRouteTables Filter.1.Name=vpc-id Filter.1.Value.1=$vpc -> table routeTableId
		CreateTags ResourceId.1=$i Tag.1.Key=$tag Tag.1.Value=owned
		ModifyInstanceAttribute InstanceId=$i SourceDestCheck.Value=false
		CreateRoute RouteTableId=$table DestinationCidrBlock=100.96.1.0/24 InstanceId=$i
		DeleteRoute RouteTableId=$table DestinationCidrBlock=100.96.1.0/24
		CreateSecurityGroup VpcId=$vpc GroupName=k8s-elb-$name GroupDescription=service \
			TagSpecification.1.ResourceType=security-group TagSpecification.1.Tag.1.Key=$tag -> own groupId
		AuthorizeSecurityGroupIngress GroupId=$own IpPermissions.1.IpProtocol=icmp IpPermissions.1.FromPort=3 \
			IpPermissions.1.ToPort=4 IpPermissions.1.IpRanges.1.CidrIp=0.0.0.0/0
		AuthorizeSecurityGroupIngress GroupId=$sg IpPermissions.1.IpProtocol=-1 IpPermissions.1.Groups.1.GroupId=$own
		DescribeSecurityGroups Filter.1.Name=ip-permission.group-id Filter.1.Value.1=$own => $sg`)
	c.serveByClassicBalancer()
	c.serveByNetworkBalancer()

	// The provider also makes these calls, although its policy lacks them.
	more := root.user("more", allow("ec2", "DeleteTags")+","+
		allow("elasticloadbalancing", "DescribeTargetGroupAttributes ModifyTargetGroupAttributes"))
	more.run(`ec2 DeleteTags ResourceId.1=$i Tag.1.Key=$tag
		v2 DescribeTargetGroupAttributes TargetGroupArn=$group
		v2 ModifyTargetGroupAttributes TargetGroupArn=$group Attributes#1.Key=preserve_client_ip.enabled \
			Attributes#1.Value=false Attributes#2.Key=proxy_protocol_v2.enabled Attributes#2.Value=true`)
	c.run(`v2 DeleteTargetGroup TargetGroupArn=$group
		ec2 RevokeSecurityGroupIngress GroupId=$sg IpPermissions.1.IpProtocol=-1 IpPermissions.1.Groups.1.GroupId=$own
		ec2 DeleteSecurityGroup GroupId=$own`)
}

func (c client) serveByClassicBalancer() {
	c.vars["ssl"] = "k8s-SSLNegotiationPolicy-ELBSecurityPolicy-TLS-1-2-2017-01"
	c.each("v1", `DescribeLoadBalancers LoadBalancerNames#1=$name ! LoadBalancerNotFound
		CreateLoadBalancer LoadBalancerName=$name Subnets#1=$a Subnets#2=$b SecurityGroups#1=$own Tags#1.Key=$tag \
			Listeners#1.Protocol=tcp Listeners#1.InstanceProtocol=tcp Listeners#1.LoadBalancerPort=80 \
			Listeners#1.InstancePort=30080 => <DNSName>198.51.100.
		CreateLoadBalancerPolicy LoadBalancerName=$name PolicyName=k8s-proxyprotocol-enabled \
			PolicyTypeName=ProxyProtocolPolicyType \
			PolicyAttributes#1.AttributeName=ProxyProtocol PolicyAttributes#1.AttributeValue=true
		SetLoadBalancerPoliciesForBackendServer LoadBalancerName=$name InstancePort=30080 \
			PolicyNames#1=k8s-proxyprotocol-enabled
		DescribeLoadBalancerAttributes LoadBalancerName=$name => <IdleTimeout>60<
		ModifyLoadBalancerAttributes LoadBalancerName=$name LoadBalancerAttributes.AccessLog.Enabled=false \
			LoadBalancerAttributes.ConnectionDraining.Enabled=false \
			LoadBalancerAttributes.ConnectionSettings.IdleTimeout=60 \
			LoadBalancerAttributes.CrossZoneLoadBalancing.Enabled=false
		ConfigureHealthCheck LoadBalancerName=$name HealthCheck.Target=HTTP:10256/healthz HealthCheck.Interval=10 \
			HealthCheck.Timeout=5 HealthCheck.HealthyThreshold=2 HealthCheck.UnhealthyThreshold=6
		RegisterInstancesWithLoadBalancer LoadBalancerName=$name Instances#1.InstanceId=$i
		DetachLoadBalancerFromSubnets LoadBalancerName=$name Subnets#1=$b
		AttachLoadBalancerToSubnets LoadBalancerName=$name Subnets#1=$c
		ApplySecurityGroupsToLoadBalancer LoadBalancerName=$name SecurityGroups#1=$own SecurityGroups#2=$sg
		DeleteLoadBalancerListeners LoadBalancerName=$name LoadBalancerPorts#1=80
		CreateLoadBalancerListeners LoadBalancerName=$name Listeners#1.Protocol=ssl Listeners#1.InstanceProtocol=tcp \
			Listeners#1.LoadBalancerPort=443 Listeners#1.InstancePort=30443 Listeners#1.SSLCertificateId=$imported
		CreateLoadBalancerPolicy LoadBalancerName=$name PolicyName=k8s-proxyprotocol-enabled \
			PolicyTypeName=ProxyProtocolPolicyType \
			PolicyAttributes#1.AttributeName=ProxyProtocol PolicyAttributes#1.AttributeValue=true
		SetLoadBalancerPoliciesForBackendServer LoadBalancerName=$name InstancePort=30080 PolicyNames=
		DescribeLoadBalancerPolicies LoadBalancerName=$name PolicyNames#1=$ssl ! PolicyNotFound
		CreateLoadBalancerPolicy LoadBalancerName=$name PolicyName=$ssl PolicyTypeName=SSLNegotiationPolicyType \
			PolicyAttributes#1.AttributeName=Reference-Security-Policy \
			PolicyAttributes#1.AttributeValue=ELBSecurityPolicy-TLS-1-2-2017-01
		SetLoadBalancerPoliciesOfListener LoadBalancerName=$name LoadBalancerPort=443 PolicyNames#1=$ssl
		AddTags LoadBalancerNames#1=$name Tags#1.Key=extra Tags#1.Value=
		DescribeLoadBalancers LoadBalancerNames#1=$name => $i $c ^$b $sg $ssl $imported ^>30080< HTTP:10256/healthz
		DeregisterInstancesFromLoadBalancer LoadBalancerName=$name Instances#1.InstanceId=$i => ^$i
		DeleteLoadBalancer LoadBalancerName=$name`)
}

func (c client) serveByNetworkBalancer() {
	c.each("v2", `DescribeLoadBalancers Names#1=$name ! LoadBalancerNotFound
		CreateLoadBalancer Name=$name Type=network SubnetMappings#1.SubnetId=$a SubnetMappings#1.AllocationId=$eip \
			SecurityGroups= Tags#1.Key=$tag => $eip <IpAddress>198.51.100. -> nlb LoadBalancerArn
		CreateTargetGroup Name=k8s-default-web-0123456789 VpcId=$vpc Port=30080 Protocol=TCP TargetType=instance \
			IpAddressType=ipv4 HealthCheckIntervalSeconds=10 HealthCheckPort=31000 HealthCheckProtocol=HTTP \
			HealthCheckPath=/healthz HealthyThresholdCount=2 UnhealthyThresholdCount=2 Tags#1.Key=$tag \
			-> group TargetGroupArn
		RegisterTargets TargetGroupArn=$group Targets#1.Id=$i Targets#1.Port=30080
		CreateListener LoadBalancerArn=$nlb Port=80 Protocol=TCP Tags#1.Key=$tag \
			DefaultActions#1.Type=forward DefaultActions#1.TargetGroupArn=$group -> listener ListenerArn
		DescribeLoadBalancerAttributes LoadBalancerArn=$nlb => access_logs.s3.enabled
		ModifyLoadBalancerAttributes LoadBalancerArn=$nlb \
			Attributes#1.Key=load_balancing.cross_zone.enabled Attributes#1.Value=true
		ModifyListener ListenerArn=$listener Port=80 Protocol=TLS SslPolicy= Certificates#1.CertificateArn=$imported \
			DefaultActions#1.Type=forward DefaultActions#1.TargetGroupArn=$group
		DescribeListeners LoadBalancerArn=$nlb => >TLS< $group
		ModifyTargetGroup TargetGroupArn=$group HealthCheckPort=traffic-port HealthyThresholdCount=3
		DescribeTargetGroups LoadBalancerArn=$nlb => traffic-port /healthz
		DeregisterTargets TargetGroupArn=$group Targets#1.Id=$i Targets#1.Port=30080
		DescribeTargetHealth TargetGroupArn=$group => Target.DeregistrationInProgress
		DeleteListener ListenerArn=$listener
		DeleteLoadBalancer LoadBalancerArn=$nlb`)
}
