package quick

import (
	"net/url"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

func (c *client) imageID() string { return c.must(api("ec2:DescribeImages", "")).Text("imageId") }

func instancesIn(state string) tenant.Call {
	return api("ec2:DescribeInstances", "Filter.1.Name=instance-state-name&Filter.1.Value=%s", state)
}

type instance struct{ id, vpc, subnet string }

// runInstance launches the account's only instance, and waits until it runs.
func (c *client) runInstance() instance {
	body := c.must(api("ec2:RunInstances", "ImageId=%s&InstanceType=t3.nano&MinCount=1&MaxCount=1", c.imageID()))
	c.await(instancesIn("running"), "instanceId", body.Text("instanceId"))
	return instance{body.Text("instanceId"), body.Text("vpcId"), body.Text("subnetId")}
}

func (c *client) changeState(id, action, state string) {
	c.t.Helper()
	c.must(api("ec2:"+action, "InstanceId.1=%s", id))
	c.await(instancesIn(state), "instanceId", id)
}

func instanceStopsStartsAndTerminates(c *client) {
	i := c.runInstance()
	c.changeState(i.id, "StopInstances", "stopped")
	c.want(api("ec2:DescribeVolumes", ""), "instanceId", i.id)
	c.changeState(i.id, "StartInstances", "running")
	deleteSubnet := api("ec2:DeleteSubnet", "SubnetId=%s", i.subnet)
	c.wantError(deleteSubnet, "DependencyViolation")

	c.changeState(i.id, "TerminateInstances", "terminated")
	c.await(api("ec2:DescribeVolumes", ""), "volumeId")
	c.must(deleteSubnet)
}

// A simulated instance cannot take a key, so its host refuses a permitted call. Tests with real guests log in.
func sshKeyNeedsPermissionAndRunningInstance(c *client) {
	const key = "ssh-ed25519 AAAAC3NzaC1lZDI1NTE5AAAAIAECAwQFBgcICQoLDA0ODxAREhMUFRYXGBkaGxwdHh8g alice"
	i := c.runInstance()
	send := func(user string) tenant.Call {
		return api("ec2-instance-connect:SendSSHPublicKey", `{"InstanceId":%q,"InstanceOSUser":%q,"SSHPublicKey":%q}`,
			i.id, user, key)
	}
	alice := c.createUser(allow("ec2-instance-connect:*", `"StringEquals":{"ec2:osuser":"alice"}`))
	alice.wantError(send("alice"), "EC2InstanceTypeInvalidException")
	alice.wantError(send("root"), "AccessDeniedException")
	c.changeState(i.id, "StopInstances", "stopped")
	alice.wantError(send("alice"), "EC2InstanceStateInvalidException")
}

// createGroup creates the empty Auto Scaling group "web".
func (c *client) createGroup() {
	c.must(api("ec2:CreateLaunchTemplate",
		"LaunchTemplateName=web&LaunchTemplateData.ImageId=%s&LaunchTemplateData.InstanceType=t3.nano", c.imageID()))
	c.must(api("autoscaling:CreateAutoScalingGroup", "AutoScalingGroupName=web&LaunchTemplate.LaunchTemplateName=web&"+
		"MinSize=0&MaxSize=2&AvailabilityZones.member.1=us-east-1a"))
}

func alarmScalesGroupThatReplacesInstances(c *client) {
	c.createGroup()
	policy := c.must(api("autoscaling:PutScalingPolicy",
		"AutoScalingGroupName=web&PolicyName=out&AdjustmentType=ExactCapacity&ScalingAdjustment=2")).Text("PolicyARN")
	c.must(api("monitoring:PutMetricAlarm", `{%s,"AlarmActions":[%q]}`, loadAlarm, policy))
	c.putLoad(90)
	c.await(api("autoscaling:DescribeAutoScalingGroups", ""), "LifecycleState", "InService", "InService")

	c.changeState(c.must(instancesIn("running")).Text("instanceId"), "TerminateInstances", "terminated")
	c.await(instancesIn("running"), "instanceType", "t3.nano", "t3.nano")
}

func stackRollsBackAfterTimeout(c *client) {
	template := func(value, more string) string {
		return url.QueryEscape(`Resources:
  Color: {Type: "AWS::SSM::Parameter", Properties: {Name: color, Type: String, Value: ` + value + `}}` + more)
	}
	stack, color := api("cloudformation:DescribeStacks", ""), api("ssm:GetParameter", `{"Name":"color"}`)
	c.must(api("cloudformation:CreateStack", "StackName=app&TemplateBody=%s", template("blue", "")))
	c.await(stack, "StackStatus", "CREATE_COMPLETE")

	c.must(api("cloudformation:UpdateStack", "StackName=app&TemplateBody=%s", template("green", `
  NeverSignaled: {Type: "AWS::CloudFormation::WaitCondition", CreationPolicy: {ResourceSignal: {Timeout: PT1M}}}`)))
	time.Sleep(55 * time.Second)
	c.want(color, "Value", "green")
	c.await(stack, "StackStatus", "UPDATE_ROLLBACK_COMPLETE")
	c.want(color, "Value", "blue")

	c.must(api("cloudformation:DeleteStack", "StackName=app"))
	c.await(stack, "StackStatus")
	c.wantError(color, "ParameterNotFound")
}
