package elbapi

import "testing"

// Templates of Eucalyptus and of EC2-Classic name no security group for a balancer, and expect its ports to be open.
func TestClassicBalancersOfTheDefaultVPCShareAnOpenGroup(t *testing.T) {
	c := start(t)
	const (
		create = "v1 CreateLoadBalancer Listeners#1.Protocol=TCP Listeners#1.InstancePort=1 LoadBalancerName="
		onPort = " AvailabilityZones#1=us-east-1a Listeners#1.LoadBalancerPort="
		group  = "ec2 DescribeSecurityGroups Filter.1.Name=group-name Filter.1.Value.1=default_elb_*"
	)
	c.run("ec2 DescribeSecurityGroups GroupName.1=default -> default groupId")
	confined := c.user("confined", `{"Effect":"Allow","Action":"*","Resource":"*",
		"Condition":{"ForAllValues:StringEquals":{"elasticloadbalancing:SecurityGroup":"`+c.vars["default"]+`"}}}`)
	confined.run(create + "a" + onPort + "80 ! AccessDenied")
	confined.run(create + "named" + onPort + "80 SecurityGroups#1=$default")
	c.run(create + "elsewhere Subnets#1=$a Listeners#1.LoadBalancerPort=80")
	c.run(create + "named" + onPort + "80 ! DuplicateLoadBalancerName")
	c.run(group + " => ^<groupId>")

	for range 2 { // the second round follows the deletion of the group
		c.run(create + "a" + onPort + "80")
		c.run(create + "a" + onPort + "80")
		c.run(create + "b" + onPort + "81")
		confined.run(create + "c" + onPort + "80 ! AccessDenied")
		c.run(group + ` Filter.2.Name=ip-permission.cidr Filter.2.Value.1=0.0.0.0/0 => >80< ^>81< -> shared groupId
			v1 DescribeLoadBalancers LoadBalancerNames#1=a => $shared <GroupName>default_elb_
			v1 DescribeLoadBalancers LoadBalancerNames#1=b => $shared
			v1 DeleteLoadBalancer LoadBalancerName=b
			ec2 DeleteSecurityGroup GroupId=$shared ! DependencyViolation
			v1 DeleteLoadBalancer LoadBalancerName=a
			ec2 DeleteSecurityGroup GroupId=$shared`)
	}
}
