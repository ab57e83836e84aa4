package elbapi

import "testing"

func TestAccountsAreIsolated(t *testing.T) {
	c := start(t).withBalancers()
	c.run("iam CreateAccount AccountName=eve")
	c.withKey("UserName=admin DelegateAccount=eve").run(`v2 DescribeLoadBalancers => ^<member>
		v2 DescribeTargetGroups => ^<member>
		v1 CreateLoadBalancer LoadBalancerName=old AvailabilityZones#1=us-east-1a Listeners#1.Protocol=TCP \
			Listeners#1.LoadBalancerPort=1 Listeners#1.InstancePort=1
		v1 RegisterInstancesWithLoadBalancer LoadBalancerName=old Instances#1.InstanceId=$outsider ! InvalidInstance
		v1 ApplySecurityGroupsToLoadBalancer LoadBalancerName=old SecurityGroups#1=$sg ! InvalidSecurityGroup
		v1 SetLoadBalancerListenerSSLCertificate LoadBalancerName=old LoadBalancerPort=1 SSLCertificateId=$imported \
			! CertificateNotFound
		v1 SetLoadBalancerListenerSSLCertificate LoadBalancerName=old LoadBalancerPort=1 SSLCertificateId=$uploaded \
			! CertificateNotFound
		v2 CreateLoadBalancer Name=x Type=network Subnets#1=$a ! SubnetNotFound
		v2 CreateTargetGroup Name=x Protocol=TCP Port=1 VpcId=$vpc ! ValidationError VPC
		v2 DeleteLoadBalancer LoadBalancerArn=$alb ! ValidationError ARN
		v2 DescribeTags ResourceArns#1=$rule ! ValidationError ARN
		acm GetCertificate {"CertificateArn":"$imported"} ! ResourceNotFoundException
		v1 DeleteLoadBalancer LoadBalancerName=old`)
	c.run("v1 DescribeLoadBalancers => >old<")
}

func TestPoliciesSeeResourcesTagsAndDefaults(t *testing.T) {
	c := start(t).withBalancers()
	c.run(`v2 AddTags ResourceArns#1=$web ResourceArns#2=$rule Tags#1.Key=team Tags#1.Value=a
		acm AddTagsToCertificate {"CertificateArn":"$imported","Tags":[{"Key":"team","Value":"a"}]}`)
	c.user("team", `
		{"Effect":"Allow","Action":"*","Resource":"*","Condition":{"StringEquals":{"aws:ResourceTag/team":"a"}}},
		{"Effect":"Allow","Action":"elasticloadbalancing:Create*",
			"Resource":"arn:aws:elasticloadbalancing:*:*:targetgroup/a-*/*",
			"Condition":{"StringEquals":{"aws:RequestTag/team":"a"}}},
		{"Effect":"Allow","Action":"elasticloadbalancing:AddTags","Resource":"*",
			"Condition":{"StringEquals":{"elasticloadbalancing:CreateAction":"CreateTargetGroup"}}}`,
	).run(`v2 RegisterTargets TargetGroupArn=$web Targets#1.Id=$i
		v2 AddTags ResourceArns#1=$ips ResourceArns#2=$web Tags#1.Key=team Tags#1.Value=a ! AccessDenied
		v2 DeleteTargetGroup TargetGroupArn=${web}0 ! AccessDenied
		v2 CreateTargetGroup Name=a-1 Protocol=TCP Port=1 VpcId=$vpc ! AccessDenied
		v2 CreateTargetGroup Name=b-1 Protocol=TCP Port=1 VpcId=$vpc Tags#1.Key=team Tags#1.Value=a ! AccessDenied
		v2 CreateTargetGroup Name=a-1 Protocol=TCP Port=1 VpcId=$vpc Tags#1.Key=team Tags#1.Value=a
		v2 DeleteListener ListenerArn=$https ! AccessDenied
		v2 DeleteRule RuleArn=$rule
		acm RemoveTagsFromCertificate {"CertificateArn":"$imported","Tags":[{"Key":"team"}]}
		acm GetCertificate {"CertificateArn":"$imported"} ! AccessDeniedException`)
	const deny = `,{"Effect":"Deny","Action":"*","Resource":"*","Condition":{"ForAnyValue:StringEquals":`
	c.user("guarded", `{"Effect":"Allow","Action":"*","NotResource":"arn:aws:elasticloadbalancing:*:*:loadbalancer/old"}`+
		deny+`{"elasticloadbalancing:Scheme":"internet-facing"}}}`+
		deny+`{"elasticloadbalancing:Subnet":"$c"}}}`+
		deny+`{"elasticloadbalancing:ListenerProtocol":"HTTP"}}}`+
		deny+`{"elasticloadbalancing:SecurityPolicy":"ELBSecurityPolicy-2016-08"}}}`,
	).run(`v2 CreateLoadBalancer Name=x Type=network Subnets#1=$a ! AccessDenied
		v2 CreateLoadBalancer Name=x Type=network SubnetMappings#1.SubnetId=$c Scheme=internal ! AccessDenied
		v2 CreateLoadBalancer Name=x Type=network Subnets#1=$a Scheme=internal
		v1 CreateLoadBalancer LoadBalancerName=x Subnets#1=$a Scheme=internal Listeners#1.Protocol=http \
			Listeners#1.LoadBalancerPort=1 Listeners#1.InstancePort=1 ! AccessDenied
		v2 ModifyListener ListenerArn=$tcp Protocol=TLS Certificates#1.CertificateArn=$imported ! AccessDenied
		v2 ModifyListener ListenerArn=$https SslPolicy=ELBSecurityPolicy-TLS13-1-3-2021-06
		v1 SetLoadBalancerPoliciesOfListener LoadBalancerName=x LoadBalancerPort=1 \
			PolicyNames#1=ELBSecurityPolicy-2016-08 ! AccessDenied
		v1 CreateLoadBalancerPolicy LoadBalancerName=x PolicyName=p PolicyTypeName=SSLNegotiationPolicyType \
			PolicyAttributes#1.AttributeName=Reference-Security-Policy \
			PolicyAttributes#1.AttributeValue=ELBSecurityPolicy-2016-08 ! AccessDenied
		v1 DeleteLoadBalancer LoadBalancerName=old ! AccessDenied
		v1 DescribeLoadBalancers LoadBalancerNames#1=old`)
}
