package autoscaling

import (
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestGroupSpreadsReplacesAndShrinks(t *testing.T) {
	inVirtualTime(t, testGroupSpreadsReplacesAndShrinks)
}

func testGroupSpreadsReplacesAndShrinks(t *testing.T, f *fixture) {
	f.do(create + " DesiredCapacity=4 Tags#1.Key=team Tags#1.Value=blue Tags#2.Key=own Tags#2.PropagateAtLaunch=false")
	f.settles(4)
	f.has(group, "AvailabilityZone", "us-east-1a us-east-1a us-east-1b us-east-1b")
	f.has("ec2:DescribeTags Filter.Name=resource-id Filter.Value={i}", "key", `(aws:\S+ ){3}team`)
	for _, end := range []string{"ec2:StopInstances InstanceId={i}", "ec2:TerminateInstances InstanceId={i}",
		"SetInstanceHealth InstanceId={i} HealthStatus=Unhealthy"} {
		id := f.names["i"]
		f.do(end)
		if slices.Contains(f.settles(4), id) {
			t.Errorf("after %s the instance is still a member", end)
		}
		f.has("ec2:DescribeInstances InstanceId="+id, "name", "terminated")
	}
	f.has(history, "StatusCode", "(Successful ?){10}")
	f.has(history, "Cause", ".*EC2 health check.*")
	f.has(history+" MaxRecords=1", "Cause", ".*user health-check.*")
	f.do(resize + "2")
	f.settles(2)
	f.has(group, "AvailabilityZone", "us-east-1a us-east-1b")
	f.do(update + " VPCZoneIdentifier={b}")
	f.await(group, "AvailabilityZone", "us-east-1b us-east-1b")
	f.do(update + inSubnets)
	f.await(group, "AvailabilityZone", "us-east-1a us-east-1b")
	f.has(launched, "instanceId", `(i-\w+ ?){9}`)

	f.refuses("DeleteAutoScalingGroup"+web, "ResourceInUse", "instances")
	f.do("DeleteAutoScalingGroup ForceDelete=true" + web)
	f.await(group, "AutoScalingGroupName", "")
	f.has("ec2:DescribeNetworkInterfaces", "networkInterfaceId", "")
	f.has(history, "ActivityId", "")
	f.has("DescribeAccountLimits", "NumberOfAutoScalingGroups", "0")
}

func TestProtectionStandbySuspensionAndAttachment(t *testing.T) {
	inVirtualTime(t, testProtectionStandbySuspensionAndAttachment)
}

func testProtectionStandbySuspensionAndAttachment(t *testing.T, f *fixture) {
	const member = web + " InstanceIds#1={i}"
	f.do(create + " DesiredCapacity=3")
	f.settles(3)
	f.do("SetInstanceProtection ProtectedFromScaleIn=true"+member, resize+"0")
	f.await(group, "InstanceId", "{i}")
	f.do(resize+"1", "EnterStandby ShouldDecrementDesiredCapacity=false"+member)
	f.await(group, "LifecycleState", "InService Standby")
	f.do("ExitStandby" + member)
	f.settles(2)
	f.names["free"] = f.names["i"]
	f.do("DetachInstances ShouldDecrementDesiredCapacity=true" + member)
	f.settles(1)
	f.has("ec2:DescribeInstances InstanceId={free}", "name", "running")
	attach := "AttachInstances InstanceIds#1={free}" + web
	f.user("scaler", allow("autoscaling:*")).refuses(attach, "AccessDenied", "ec2:TerminateInstances")
	f.do("SuspendProcesses ScalingProcesses#1=AZRebalance ScalingProcesses#2=ReplaceUnhealthy"+web, attach)
	f.settles(2)
	f.refuses(attach, "ValidationError", "already part")

	f.do("SuspendProcesses ScalingProcesses#1=Launch"+web, resize+"3", "ec2:StopInstances InstanceId={free}")
	f.await(group, "HealthStatus", "Healthy Unhealthy")
	f.has(group, "LifecycleState", "InService InService")
	f.do("ResumeProcesses" + web)
	f.settles(3)
}

func TestMemberWaitsForHooksAndDrains(t *testing.T) {
	inVirtualTime(t, testMemberWaitsForHooksAndDrains)
}

func testMemberWaitsForHooksAndDrains(t *testing.T, f *fixture) {
	const complete = "CompleteLifecycleAction InstanceId={i} LifecycleActionResult=CONTINUE" + web +
		" LifecycleHookName="
	const classic = "elb:DescribeInstanceHealth LoadBalancerName=old"
	f.addBalancer("3600")
	f.do(create+" TargetGroupARNs#1={targets}", putHook+"LAUNCHING LifecycleHookName=up", resize+"1")
	f.await(group, "LifecycleState", "Pending:Wait")
	f.keep("i", group, "InstanceId")
	f.has(targets, "Id", "")
	f.do("RecordLifecycleActionHeartbeat InstanceId={i} LifecycleHookName=up"+web,
		complete+"up LifecycleActionResult=ABANDON")
	f.await(history, "StatusCode", "Cancelled MidLifecycleAction Successful")
	f.keep("i", group, "InstanceId")
	f.do(complete+"up", putHook+"TERMINATING LifecycleHookName=down")
	f.settles(1)
	f.has(targets, "Id", "{i}")
	f.refuses(complete+"up", "ValidationError", "No active Lifecycle Action")

	f.do("elb:CreateLoadBalancer LoadBalancerName=old Scheme=internal Subnets#1={a} Listeners#1.Protocol=TCP "+
		"Listeners#1.LoadBalancerPort=80 Listeners#1.InstancePort=80",
		"AttachLoadBalancers LoadBalancerNames#1=old"+web)
	f.await(classic, "InstanceId", "{i}")
	f.do(resize + "0")
	f.await(targets, "State", "draining")
	f.await(classic, "InstanceId", "")
	f.do("DetachLoadBalancers LoadBalancerNames#1=old" + web)
	f.await("DescribeTrafficSources"+web, "Type", "elbv2")
	f.has(group, "LifecycleState", "Terminating")
	f.setDraining("0")
	f.do("elbv2:RegisterTargets TargetGroupArn={targets} Targets#1.Id={i}") // so that the draining begins again
	f.await(group, "LifecycleState", "Terminating:Wait")
	f.has(running, "instanceId", "{i}")
	f.do(complete + "down")
	f.settles(0)

	f.do("DeleteLifecycleHook LifecycleHookName=up"+web, "elbv2:DeleteLoadBalancer LoadBalancerArn={balancer}",
		"elbv2:DeleteTargetGroup TargetGroupArn={targets}", resize+"1")
	f.await(history, "StatusMessage", ".*Registering the instance.*not found.*")
}

func TestRefreshPausesRollsBackAndSucceeds(t *testing.T) {
	inVirtualTime(t, testRefreshPausesRollsBackAndSucceeds)
}

func testRefreshPausesRollsBackAndSucceeds(t *testing.T, f *fixture) {
	const start = "StartInstanceRefresh DesiredConfiguration.LaunchTemplate.LaunchTemplateName=web " +
		"DesiredConfiguration.LaunchTemplate.Version=2" + web
	const halfway = " Preferences.CheckpointPercentages#1=50 Preferences.CheckpointPercentages#2=100"
	f.do(create+" DesiredCapacity=4 LaunchTemplate.Version=1", putAlarm+"errors")
	f.settles(4)
	f.do(start + halfway + " Preferences.AutoRollback=true Preferences.AlarmSpecification.Alarms#1=errors")
	f.await(refreshes, "StatusReason", ".*checkpoint.*")
	f.await(group, "InstanceType", "t3.micro t3.micro t3.nano t3.nano")
	f.refuses(start, "InstanceRefreshInProgress", "")
	f.do(raise+"errors", update+" MaxSize=8")
	f.await(refreshes, "Status", "RollbackSuccessful")
	f.settles(4)
	f.has(group, "Version", "(1 ?){5}")

	f.do("SetInstanceProtection ProtectedFromScaleIn=true InstanceIds#1={i}"+web, start)
	f.await(refreshes, "StatusReason", ".*protected.*")
	f.do("CancelInstanceRefresh" + web)
	f.await(refreshes, "Status", "Cancelled")
	f.settles(4)
	f.do(start + " Preferences.SkipMatching=true Preferences.ScaleInProtectedInstances=Refresh")
	f.await(refreshes, "Status", "Successful")
	f.settles(4)
	f.has(group, "Version", "(2 ?){5}")
	f.has(refreshes, "PercentageComplete", "100")
}

func TestAlarmsAndSchedulesChangeTheCapacity(t *testing.T) {
	inVirtualTime(t, testAlarmsAndSchedulesChangeTheCapacity)
}

func testAlarmsAndSchedulesChangeTheCapacity(t *testing.T, f *fixture) {
	const policy = "PutScalingPolicy AdjustmentType=ChangeInCapacity" + web + " PolicyName="
	f.do(create, "PutScalingPolicy PolicyName=track PolicyType=TargetTrackingScaling"+web+
		" TargetTrackingConfiguration.TargetValue=40"+
		" TargetTrackingConfiguration.PredefinedMetricSpecification.PredefinedMetricType=ASGAverageCPUUtilization")
	f.keep("high", "DescribePolicies"+web, "AlarmName")
	f.do(raise + `{high} StateReasonData={"recentDatapoints":[70]}`)
	f.settles(2)
	f.keep("step", policy+"step PolicyType=StepScaling EstimatedInstanceWarmup=0 StepAdjustments#1.ScalingAdjustment=1 "+
		"StepAdjustments#1.MetricIntervalLowerBound=0 StepAdjustments#1.MetricIntervalUpperBound=20 "+
		"StepAdjustments#2.MetricIntervalLowerBound=20 StepAdjustments#2.ScalingAdjustment=2", "PolicyARN")
	f.do("ExecutePolicy PolicyName={step} MetricValue=60 BreachThreshold=50")
	f.settles(3)
	f.do(putAlarm+"busy AlarmActions#1={step}", raise+`busy StateReasonData={"recentDatapoints":[95,55]}`)
	f.settles(5)
	f.do("monitoring:DeleteAlarms AlarmNames#1=busy")
	f.keep("simple", policy+"simple ScalingAdjustment=-2", "PolicyARN")
	f.do(putAlarm+"idle AlarmActions#1={simple}", raise+"idle")
	f.settles(3)
	f.has(history+" MaxRecords=1", "Cause", ".*alarm idle in state ALARM triggered policy simple.* from 5 to 3.*")
	f.refuses("ExecutePolicy PolicyName={simple} HonorCooldown=true", "ScalingActivityInProgress", "cooldown")

	f.names["yearly"] = "0 0 1 1 *"
	f.do("PutScheduledUpdateGroupAction ScheduledActionName=night MaxSize=0 Recurrence={yearly}" + web +
		" StartTime=" + time.Now().Add(time.Minute).UTC().Format(time.RFC3339))
	time.Sleep(58 * time.Second)
	f.has(group, "MaxSize", "9")
	f.settles(0)
	f.has("DescribeScheduledActions", "StartTime", `\d+-01-01T00:00.*`)
	f.do("DeleteAutoScalingGroup" + web)
	f.has("monitoring:DescribeAlarms", "AlarmName", "idle")
}

func TestConfigurerMustBeAllowedTheLaunchAndMayThenLeave(t *testing.T) {
	inVirtualTime(t, testConfigurerMustBeAllowedTheLaunchAndMayThenLeave)
}

func testConfigurerMustBeAllowedTheLaunchAndMayThenLeave(t *testing.T, f *fixture) {
	onlyNano := statement("Deny", "ec2:RunInstances", "*", `"StringEquals":{"ec2:InstanceType":"t3.micro"}`)
	owner, scaler := f.user("owner", allow("autoscaling:* ec2:*"), onlyNano), f.user("scaler", allow("autoscaling:*"))
	const configure = "CreateLaunchConfiguration LaunchConfigurationName=c ImageId={image} InstanceType=t3.micro"
	f.do(`iam:CreateRole RoleName=r AssumeRolePolicyDocument={"Statement":{"Effect":"Allow","Action":"sts:AssumeRole",`+
		`"Principal":{"Service":"ec2.amazonaws.com"}}}`, "iam:CreateInstanceProfile InstanceProfileName=p",
		"iam:AddRoleToInstanceProfile InstanceProfileName=p RoleName=r")
	owner.refuses(configure+" IamInstanceProfile=p", "AccessDenied", "iam:PassRole")
	owner.refuses(create+" LaunchTemplate.Version=2", "AccessDenied", "ec2:RunInstances")
	owner.do(configure, create)
	owner.refuses(update+" LaunchConfigurationName=c", "AccessDenied", "ec2:RunInstances")
	for _, call := range []string{update + template, update + inSubnets,
		"CreateOrUpdateTags Tags#1.ResourceId=web Tags#1.Key=k",
		"StartInstanceRefresh DesiredConfiguration.LaunchTemplate.LaunchTemplateName=web" + web} {
		scaler.refuses(call, "AccessDenied", "ec2:")
	}
	scaler.do(update + " MinSize=1")
	f.settles(1)

	f.remove("owner", owner)
	f.do(resize + "2")
	f.settles(2)
	f.do("iam:DeleteServiceLinkedRole RoleName=AWSServiceRoleForAutoScaling", update+" LaunchConfigurationName=c",
		resize+"3")
	f.settles(3)
	f.refuses("DeleteLaunchConfiguration LaunchConfigurationName=c", "ResourceInUse", "web")
}

func (f *fixture) remove(name string, user *fixture) {
	f.do("iam:DeleteUserPolicy PolicyName=p UserName="+name,
		"iam:DeleteAccessKey AccessKeyId="+user.client.Target.Access+" UserName="+name, "iam:DeleteUser UserName="+name)
}

func TestVersionThatAGroupFollowsGainsNoRole(t *testing.T) {
	inVirtualTime(t, testVersionThatAGroupFollowsGainsNoRole)
}

func testVersionThatAGroupFollowsGainsNoRole(t *testing.T, f *fixture) {
	f.do(`iam:CreateRole RoleName=r AssumeRolePolicyDocument={"Statement":{"Effect":"Allow","Action":"sts:AssumeRole",`+
		`"Principal":{"Service":"ec2.amazonaws.com"}}}`, "iam:CreateInstanceProfile InstanceProfileName=p",
		"iam:AddRoleToInstanceProfile InstanceProfileName=p RoleName=r", create+" LaunchTemplate.Version=$Latest")
	const (
		of       = " LaunchTemplateName=web"
		plain    = "ec2:CreateLaunchTemplateVersion SourceVersion=1 LaunchTemplateData.InstanceType=t3.small" + of
		withRole = plain + " LaunchTemplateData.IamInstanceProfile.Name=p"
	)
	u, size := f.user("u", allow("ec2:*")), 0
	isRefused := func(verb string, version int) {
		t.Helper()
		size++
		f.do(fmt.Sprint(resize, size))
		f.await(history, "StatusMessage", fmt.Sprintf(".*that %s version %d .*iam:PassRole.*", verb, version))
		f.has(launched, "arn", "")
	}
	u.do(withRole)
	isRefused("created", 3)

	f.do(resize+"0", update+template, withRole, plain)          // versions 4 and 5, by somebody who may pass the role
	f.do(update + template + " LaunchTemplate.Version=$Latest") // the group has never followed version 4
	u.do("ec2:DeleteLaunchTemplateVersions LaunchTemplateVersion.1=5" + of)
	isRefused("selected", 4)

	f.do(resize+"0", update+template, withRole) // version 6; the group follows the default
	u.do("ec2:ModifyLaunchTemplate SetDefaultVersion=6" + of)
	isRefused("selected", 6)

	u.do(plain, "ec2:ModifyLaunchTemplate SetDefaultVersion=7"+of)
	f.do(resize + "1")
	f.settles(1)
	f.remove("u", u)
	f.do(resize + "2")
	f.settles(2)
	f.has(launched, "instanceType", "t3.small t3.small")
}

func TestListValuedKeysAreComparedAsSets(t *testing.T) {
	inVirtualTime(t, testListValuedKeysAreComparedAsSets)
}

func testListValuedKeysAreComparedAsSets(t *testing.T, f *fixture) {
	f.do(create)
	f.keep("policy", "PutScalingPolicy PolicyName=p AdjustmentType=ChangeInCapacity ScalingAdjustment=1"+web, "PolicyARN")
	anyValue := func(action, key, value string) string {
		return statement("Allow", action, "*", fmt.Sprintf(`"ForAnyValue:StringEquals":{%q:%q}`, key, value))
	}
	u := f.user("u", allow("ec2:*"), anyValue("autoscaling:*", "autoscaling:VPCZoneIdentifiers", "{a}"),
		anyValue("cloudwatch:*", "cloudwatch:AlarmActions", "{policy}"))
	u.do(update+inSubnets, putAlarm+"a AlarmActions#1={policy}2 OKActions#1={policy}")
	u.refuses(update+" VPCZoneIdentifier={b}", "AccessDenied", "UpdateAutoScalingGroup")
	u.refuses(putAlarm+"a AlarmActions#1={policy}2", "AccessDenied", "PutMetricAlarm")
}

func TestBalancerWithoutSecurityGroupsIsDecidedWithTheDefaultGroup(t *testing.T) {
	inVirtualTime(t, testBalancerWithoutSecurityGroupsIsDecidedWithTheDefaultGroup)
}

func testBalancerWithoutSecurityGroupsIsDecidedWithTheDefaultGroup(t *testing.T, f *fixture) {
	f.keep("default", "ec2:DescribeSecurityGroups Filter.1.Name=vpc-id Filter.1.Value={vpc}", "groupId")
	f.keep("other", "ec2:CreateSecurityGroup GroupName=g GroupDescription=d VpcId={vpc}", "groupId")
	u := f.user("u", allow("*"),
		statement("Deny", "*", "*", `"ForAnyValue:StringEquals":{"elasticloadbalancing:SecurityGroup":"{default}"}`))
	const settings = " Scheme=internal Subnets#1={a} Subnets#2={b}"
	for _, call := range []string{
		"elbv2:CreateLoadBalancer Name=a" + settings,
		"elb:CreateLoadBalancer LoadBalancerName=c Listeners#1.Protocol=TCP Listeners#1.LoadBalancerPort=80 " +
			"Listeners#1.InstancePort=80" + settings,
	} {
		u.refuses(call, "AccessDenied", "CreateLoadBalancer")
		u.do(call + " SecurityGroups#1={other}")
	}
	u.do("elbv2:CreateLoadBalancer Name=n Type=network" + settings) // gets no group
}

func TestPoliciesSeeTheRequestAndAccountsStayApart(t *testing.T) {
	inVirtualTime(t, testPoliciesSeeTheRequestAndAccountsStayApart)
}

func testPoliciesSeeTheRequestAndAccountsStayApart(t *testing.T, f *fixture) {
	f.do(create + " MinSize=1 Tags#1.Key=team Tags#1.Value=blue")
	f.settles(1)
	u := f.user("u", allow("*"))
	const terminate = "TerminateInstanceInAutoScalingGroup InstanceId={i} ShouldDecrementDesiredCapacity=false"
	for _, c := range [][3]string{
		{"autoscaling:ResourceTag/team", "blue", terminate},
		{"aws:ResourceTag/team", "blue", "DeleteTags Tags#1.ResourceId=web Tags#1.Key=team"},
		{"aws:RequestTag/k", "v", "CreateOrUpdateTags Tags#7.ResourceId=web Tags#7.Key=k Tags#7.Value=v"},
		{"autoscaling:MaxSize", "7", update + " MaxSize=07"},
		{"autoscaling:MaxSize", "7", "BatchPutScheduledUpdateGroupAction ScheduledUpdateGroupActions#1.MaxSize=7 " +
			"ScheduledUpdateGroupActions#1.ScheduledActionName=s" + web},
		{"autoscaling:VPCZoneIdentifiers", "{b}", update + inSubnets},
		{"autoscaling:LoadBalancerNames", "old", "AttachTrafficSources TrafficSources#1.Identifier=old" + web},
		{"autoscaling:LaunchTemplateVersionSpecified", "false", update + template},
	} {
		f.setPolicy("u", allow("*"), statement("Deny", "*", "*", fmt.Sprintf(`"StringEquals":{%q:%q}`, c[0], c[1])))
		u.refuses(c[2], "AccessDenied", "autoScalingGroupName/web")
	}
	var keys struct{ AccessKey, SecretKey string }
	testutil.Must(t, json.Unmarshal([]byte(testutil.MustGet(f.s.CLI("admin", "account", "create", "other"))(t)), &keys))
	other := f.as(keys.AccessKey, keys.SecretKey)
	other.has(group, "AutoScalingGroupName", "")
	other.has(history, "ActivityId", "")
	other.refuses(terminate, "ValidationError", "No managed instance")
	other.refuses(create, "ValidationError", "subnet")
}

func TestBadInputChangesNothing(t *testing.T) {
	inVirtualTime(t, testBadInputChangesNothing)
}

func testBadInputChangesNothing(t *testing.T, f *fixture) {
	const (
		second    = create + " AutoScalingGroupName=web2"
		configure = "CreateLaunchConfiguration LaunchConfigurationName=c ImageId={image} InstanceType=t3.nano"
		schedule  = "PutScheduledUpdateGroupAction ScheduledActionName=s MinSize=1" + web
		policy    = "PutScalingPolicy PolicyName=p AdjustmentType=ExactCapacity" + web
		step      = policy + " PolicyType=StepScaling StepAdjustments#1.ScalingAdjustment=1"
	)
	f.do(create + " MinSize=1 DeletionProtection=prevent-force-deletion")
	f.settles(1)
	state := func() (all string) {
		for kind := range strings.FieldsSeq("AutoScalingGroups ScalingActivities Policies ScheduledActions AccountLimits") {
			result, _, _ := strings.Cut(string(f.do("Describe"+kind)), "<ResponseMetadata>")
			all += result
		}
		return all
	}
	before := state()
	f.names["never"] = "0 0 30 2 *"
	for _, c := range [][2]string{
		{second + ":x", "colon"}, {second + " MinSize=10", "Max bound"}, {second + " MaxSize=5001", "5000"},
		{second + " VPCZoneIdentifier=subnet-1", "does not exist"}, {second + " Tags#1.Key=aws:x", "reserved"},
		{second + " AvailabilityZones#1=us-east-1c", "do not match"},
		{second + " LaunchTemplate.Version=3", "template"},
		{second + " LoadBalancerNames#1=none", "may not be valid"}, {second + " PlacementGroup=none", "none"},
		{update + " MaxInstanceLifetime=3600", "MaxInstanceLifetime"},
		{update + " InstanceMaintenancePolicy.MinHealthyPercentage=50", "MaxHealthyPercentage"},
		{update + " DesiredCapacityType=vcpu", "InstanceRequirements"}, {second + " InstanceId={i}", "InstanceId"},
		{update + override + "1.InstanceType=x", "InstanceType"},
		{update + override + "1.InstanceType=t3.nano" + override + "2.WeightedCapacity=2", "WeightedCapacity"},
		{"PutWarmPool PoolState=Hibernated" + web, "hibernation"}, {"DeleteWarmPool" + web, "No warm pool"},
		{configure + " KernelId=k RamdiskId=r", "KernelId is not supported with any value. The parameter RamdiskId"},
		{update + " HealthCheckType=X", "HealthCheckType"},
		{update + " MaxSize=3 TerminationPolicies#1=X", "TerminationPolicies"}, {resize + "10", "above max"},
		{update + " LaunchConfigurationName=none", "not found"}, {update + "2", "not found"},
		{configure + " InstanceType=x", "InstanceType"}, {configure + " UserData=!", "BASE64"},
		{configure + " SecurityGroups#1=none", "none"}, {configure + " ImageId=ami-01234567", "ami-01234567"},
		{schedule, "start time"}, {schedule + " StartTime=2001-01-01", "past"},
		{schedule + " Recurrence=TZ=x", "invalid"},
		{schedule + " Recurrence={never}", "never"}, {schedule + " TimeZone=../x", "time zone"},
		{policy, "ScalingAdjustment"}, {policy + " ScalingAdjustment=-1", "negative"}, {step, "bounds"},
		{step + " StepAdjustments#1.MetricIntervalUpperBound=5", "upper bound"},
		{policy + " PolicyType=X", "PolicyType"},
		{putHook + "LAUNCHING LifecycleHookName=h NotificationTargetARN=arn:aws:sqs:::q", "NotificationTargetARN"},
		{putHook + "LAUNCHING LifecycleHookName=h HeartbeatTimeout=1", "HeartbeatTimeout"},
		{"SuspendProcesses ScalingProcesses#1=Launch ScalingProcesses#2=X" + web, "ScalingProcesses"},
		{"EnterStandby InstanceIds#1={i} ShouldDecrementDesiredCapacity=true" + web, "min size"},
		{"SetInstanceProtection ProtectedFromScaleIn=true InstanceIds#1={i} InstanceIds#2=i-x" + web, "not part"},
		{"StartInstanceRefresh Preferences.AutoRollback=true" + web, "desired configuration"},
		{"DeleteAutoScalingGroup ForceDelete=true" + web, "protection"}, {"DescribeTags Filters#1.Name=x", "Filter"},
	} {
		f.refuses(c[0], "ValidationError", c[1])
	}
	f.refuses(create, "AlreadyExists", "web")
	f.refuses("CancelInstanceRefresh"+web, "ActiveInstanceRefreshNotFound", "web")
	f.refuses("DescribeTags NextToken=x", "InvalidNextToken", "")
	if after := state(); after != before {
		t.Errorf("the refused calls have changed\n%s\ninto\n%s", before, after)
	}
	testutil.MustGet(f.s.CLI("admin", "quota", "set", "--account", f.names["account"], "auto-scaling-groups=1",
		"instances=3"))(t)
	f.refuses(second, "LimitExceeded", "")
	f.do(resize + "9")
	f.await(history, "StatusMessage", ".*instance limit.*")
	f.settles(3)
}

func TestLaunchConfigurationOutlivesTheMasterKey(t *testing.T) {
	inVirtualTime(t, testLaunchConfigurationOutlivesTheMasterKey)
}

func testLaunchConfigurationOutlivesTheMasterKey(t *testing.T, f *fixture) {
	f.do("CreateLaunchConfiguration LaunchConfigurationName=c InstanceType=t3.nano UserData=c2VjcmV0 ImageId=e" +
		f.names["image"][1:]) // as Eucalyptus names an image
	testutil.MustGet(f.s.CLI("admin", "master-key", "rotate"))(t)
	f.has("DescribeLaunchConfigurations", "UserData", "c2VjcmV0")
	f.has("DescribeLaunchConfigurations", "ImageId", "{image}")
}

func TestTagsOfAGroupEvadeNoConditionOnLaunches(t *testing.T) {
	inVirtualTime(t, testTagsOfAGroupEvadeNoConditionOnLaunches)
}

func testTagsOfAGroupEvadeNoConditionOnLaunches(t *testing.T, f *fixture) {
	const tag = " Tags#1.ResourceId=web Tags#1.Key=team"
	u := f.user("u", allow("autoscaling:* ec2:*"), statement("Deny", "ec2:RunInstances", "arn:aws:ec2:*:*:instance/*",
		`"StringNotEquals":{"aws:RequestTag/team":"dev"}`))
	u.do(create+tag+" Tags#1.Value=dev Tags#1.PropagateAtLaunch=true",
		"CreateOrUpdateTags Tags#1.ResourceId=web Tags#1.Key=other Tags#1.PropagateAtLaunch=true")
	for _, call := range []string{
		"CreateOrUpdateTags" + tag + " Tags#1.Value=fin Tags#1.PropagateAtLaunch=true",
		"CreateOrUpdateTags" + tag + " Tags#1.Value=dev Tags#1.PropagateAtLaunch=false", "DeleteTags" + tag,
	} {
		u.refuses(call, "AccessDenied", "ec2:RunInstances")
	}
}
