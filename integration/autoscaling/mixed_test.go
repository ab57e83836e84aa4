package autoscaling

import (
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

const (
	mixedTemplate = " MixedInstancesPolicy.LaunchTemplate.LaunchTemplateSpecification.LaunchTemplateName=web"
	createMixed   = "CreateAutoScalingGroup" + web + mixedTemplate + inSubnets + " MinSize=0 MaxSize=20"
	override      = " MixedInstancesPolicy.LaunchTemplate.Overrides#"
	distribution  = " MixedInstancesPolicy.InstancesDistribution."
	pool          = "DescribeWarmPool" + web
)

func TestMixedGroupKeepsItsWeightsAndMarkets(t *testing.T) {
	inVirtualTime(t, testMixedGroupKeepsItsWeightsAndMarkets)
}

func testMixedGroupKeepsItsWeightsAndMarkets(t *testing.T, f *fixture) {
	f.do(createMixed + " DesiredCapacity=6" + override + "1.InstanceType=t3.small" + override + "1.WeightedCapacity=2" +
		override + "2.InstanceType=t3.nano" + override + "2.WeightedCapacity=3" + distribution +
		"OnDemandBaseCapacity=2" + distribution + "OnDemandPercentageAboveBaseCapacity=0")
	f.settles(3)
	f.has(running, "instanceType", "t3.nano t3.nano t3.small")
	f.has(running, "instanceLifecycle", "spot spot")
	f.refuses("PutWarmPool"+web, "ValidationError", "Spot")
	f.do(resize + "2")
	f.settles(1)
	f.has(running, "instanceType", "t3.small")
	desired := " DesiredConfiguration." + override[1:]
	f.do("StartInstanceRefresh Preferences.SkipMatching=true" + web + desired + "1.InstanceType=t3.micro")
	f.await(refreshes, "Status", "Successful")
	f.await(running, "instanceType", "t3.micro t3.micro")
}

func TestRequirementsSelectOnlyWhatTheCallerMayLaunch(t *testing.T) {
	inVirtualTime(t, testRequirementsSelectOnlyWhatTheCallerMayLaunch)
}

func testRequirementsSelectOnlyWhatTheCallerMayLaunch(t *testing.T, f *fixture) {
	u := f.user("u", allow("autoscaling:* ec2:*"),
		statement("Deny", "*", "*", `"StringEquals":{"ec2:InstanceType":"t3a.micro"}`))
	u.refuses(createMixed+override+"1.InstanceType=t3.nano"+override+"2.InstanceType=t3a.micro", "AccessDenied", "")
	const (
		needs   = override + "1.InstanceRequirements."
		byVCPUs = createMixed + " DesiredCapacityType=vcpu DesiredCapacity=4" + needs + "VCpuCount.Min=2" + needs +
			"MemoryMiB.Min=1000" + needs + "BurstablePerformance=required" + needs + "CpuManufacturers#1=amd"
		data = " LaunchTemplateData.InstanceRequirements."
	)
	u.refuses(byVCPUs+needs+"AcceleratorCount.Min=1", "ValidationError", "No instance type")
	u.do(byVCPUs)
	f.settles(2)
	f.has(running, "instanceType", "t3a.small t3a.small")
	u.do("ec2:CreateLaunchTemplate LaunchTemplateName=other LaunchTemplateData.ImageId={image}"+data+
		"VCpuCount.Min=2"+data+"MemoryMiB.Min=0"+data+"AllowedInstanceType.1=c5.*",
		update+" DesiredCapacity=5"+override+"1.LaunchTemplateSpecification.LaunchTemplateName=other"+override+
			"1.LaunchTemplateSpecification.Version=$Latest")
	f.await(running, "instanceType", "c5.large t3a.small t3a.small")

	author := f.user("author", allow("ec2:CreateLaunchTemplateVersion"))
	author.do("ec2:CreateLaunchTemplateVersion LaunchTemplateName=other LaunchTemplateData.ImageId={image}")
	f.do(resize + "8")
	f.await(history, "StatusMessage", ".*created version 2.*")
}

func TestWarmPoolSuppliesAndTakesBackItsInstances(t *testing.T) {
	inVirtualTime(t, testWarmPoolSuppliesAndTakesBackItsInstances)
}

func testWarmPoolSuppliesAndTakesBackItsInstances(t *testing.T, f *fixture) {
	const complete = "CompleteLifecycleAction LifecycleHookName=h LifecycleActionResult=CONTINUE InstanceId={w}" + web
	f.addBalancer("0")
	f.do(create+" TargetGroupARNs#1={targets}", putHook+"LAUNCHING LifecycleHookName=h",
		"PutWarmPool MaxGroupPreparedCapacity=1 InstanceReusePolicy.ReuseOnScaleIn=true"+web)
	f.await(pool, "LifecycleState", "Warmed:Pending:Wait")
	f.keep("w", pool, "InstanceId")
	f.do(complete)
	rests := func() {
		t.Helper()
		f.await(pool, "LifecycleState", "Warmed:Stopped")
		f.has(launched+" Filter.2.Name=instance-state-name Filter.2.Value=stopped", "instanceId", "{w}")
		f.has(group, "InstanceId", "")
		f.await(targets, "Id", "")
	}
	rests()
	f.do(resize + "1")
	f.await(group, "LifecycleState", "Pending:Wait")
	f.do(complete)
	f.settles(1)
	f.has(targets, "Id", "{w}")
	f.do(resize + "0")
	rests()
	f.do("DeleteLifecycleHook LifecycleHookName=h"+web,
		"StartInstanceRefresh DesiredConfiguration.LaunchTemplate.Version=2 DesiredConfiguration."+template[1:]+web)
	f.await(pool, "InstanceType", "t3.micro")
	f.refuses("DeleteWarmPool"+web, "ResourceInUse", "instances")
	f.do("DeleteWarmPool ForceDelete=true" + web)
	f.await(pool, "PoolState", "")
	f.do("DeleteAutoScalingGroup" + web)
}

func TestWarmPoolHibernatesOrRunsAndSurvivesAKill(t *testing.T) {
	t.Parallel()
	f := newProcessFixture(t)
	f.do("ec2:EnableEbsEncryptionByDefault", "ec2:CreateLaunchTemplateVersion LaunchTemplateName=web SourceVersion=1 "+
		"LaunchTemplateData.HibernationOptions.Configured=true", create+" MaxSize=1 LaunchTemplate.Version=3",
		"PutWarmPool PoolState=Hibernated"+web)
	f.await(pool, "LifecycleState", "Warmed:Hibernated")
	f.has(launched, "code", ".*Hibernate.*")
	f.do("PutWarmPool PoolState=Running"+web, update+" MaxSize=2")
	f.await(pool, "LifecycleState", "Warmed:Hibernated Warmed:Running")
	warm := f.list(pool, "InstanceId")
	f.do(resize + "2")
	f.process.Kill()
	f.client.Close()
	testutil.Must(t, f.process.Start())
	if got := f.settles(2); !slices.Equal(got, warm) {
		t.Errorf("the members are %v, want %v from the pool", got, warm)
	}
}

func TestGroupFromAnInstanceReplacesByItsMaintenancePolicy(t *testing.T) {
	inVirtualTime(t, testGroupFromAnInstanceReplacesByItsMaintenancePolicy)
}

func testGroupFromAnInstanceReplacesByItsMaintenancePolicy(t *testing.T, f *fixture) {
	f.keep("original", "ec2:RunInstances ImageId={image} InstanceType=t3.small SubnetId={b} UserData=aGk= "+
		"MinCount=1 MaxCount=1", "instanceId")
	f.await("ec2:DescribeInstances", "name", "running")
	f.keep("role", "iam:CreateServiceLinkedRole AWSServiceName=autoscaling.amazonaws.com CustomSuffix=x", "Arn")
	const from = "CreateAutoScalingGroup InstanceId={original} MinSize=1 MaxSize=1 ServiceLinkedRoleARN={role} " +
		"InstanceMaintenancePolicy.MinHealthyPercentage=100 InstanceMaintenancePolicy.MaxHealthyPercentage=110" + web
	f.user("blind", allow("autoscaling:* ec2:RunInstances iam:PassRole")).refuses(from, "AccessDenied", "")
	u := f.user("u", allow("autoscaling:* ec2:*"),
		statement("Deny", "*", "*", `"StringEquals":{"autoscaling:InstanceType":"t3.small"}`))
	u.refuses(from, "AccessDenied", "PassRole")
	const configure = "CreateLaunchConfiguration LaunchConfigurationName=c InstanceId={original}"
	u.refuses(configure, "AccessDenied", "")
	u.do(configure + " InstanceType=t3.nano")
	f.do(from + " DefaultInstanceWarmup=3600")
	f.settles(1)
	f.has("DescribeLaunchConfigurations", "UserData", "aGk= aGk=")
	f.has(running, "instanceType", "t3.small")
	f.has(group, "VPCZoneIdentifier", "{b}")
	f.has(group, "ServiceLinkedRoleARN", "{role}")

	f.do("SetInstanceHealth HealthStatus=Unhealthy InstanceId={i}")
	f.await(group, "LifecycleState", "InService InService")
	f.do(update + " DefaultInstanceWarmup=0")
	f.settles(1)
}

func TestBalancedOnlyWaitsForAZoneThatRefuses(t *testing.T) {
	inVirtualTime(t, testBalancedOnlyWaitsForAZoneThatRefuses)
}

func testBalancedOnlyWaitsForAZoneThatRefuses(t *testing.T, f *fixture) {
	const strategy = " AvailabilityZoneDistribution.CapacityDistributionStrategy=balanced-"
	f.do(create+strategy+"only", "ec2:DeleteSubnet SubnetId={a}", resize+"4")
	f.has(group, "CapacityDistributionStrategy", "balanced-only")
	f.await(history, "StatusCode", "Failed.*")
	f.has(launched, "instanceType", "t3.nano( t3.nano)?")
	f.do(update + strategy + "best-effort DesiredCapacity=3")
	f.settles(3)
}

func TestGroupUsesItsReservationOnlyOrFirst(t *testing.T) {
	inVirtualTime(t, testGroupUsesItsReservationOnlyOrFirst)
}

func testGroupUsesItsReservationOnlyOrFirst(t *testing.T, f *fixture) {
	f.do(createMixed + override + "1.InstanceType=t3.micro DesiredCapacity=0")
	f.keep("cr", "ec2:CreateCapacityReservation InstanceType=t3.micro InstancePlatform=Linux/UNIX InstanceCount=1 "+
		"InstanceMatchCriteria=targeted AvailabilityZone=us-east-1a", "capacityReservationId")
	const (
		setting = " CapacityReservationSpecification.CapacityReservation"
		reserve = update + setting + "Target.CapacityReservationIds#1={cr}" + setting + "Preference="
	)
	f.refuses(reserve+"none", "ValidationError", "needs the preference")
	f.do(reserve + "capacity-reservations-only DesiredCapacity=2")
	f.await(history, "StatusMessage", ".*eservation.*")
	f.await(running, "instanceType", "t3.micro")
	f.has("ec2:DescribeCapacityReservations", "availableInstanceCount", "0")
	f.do(reserve + "capacity-reservations-first")
	f.await(running, "instanceType", "t3.micro t3.micro")
}

func TestFleetsSelectTypesByRequirements(t *testing.T) {
	inVirtualTime(t, testFleetsSelectTypesByRequirements)
}

func testFleetsSelectTypesByRequirements(t *testing.T, f *fixture) {
	needs := func(prefix, suffix string) string {
		return strings.ReplaceAll(" VCpuCount.Min=2 VCpuCount.Max=4 MemoryMiB.Min=1 AllowedInstanceType"+suffix+
			".1=c5.*", " ", " "+prefix+"InstanceRequirements.")
	}
	f.has("ec2:GetInstanceTypesFromInstanceRequirements ArchitectureType.1=x86_64 VirtualizationType.1=hvm"+
		needs("", ""), "instanceType", "c5.large c5.xlarge")
	f.do("ec2:CreateLaunchTemplate LaunchTemplateName=any LaunchTemplateData.ImageId={image} " +
		"LaunchTemplateData.NetworkInterface.1.DeviceIndex=0 " +
		"LaunchTemplateData.NetworkInterface.1.ConnectionTrackingSpecification.TcpEstablishedTimeout=77")
	const config, spot = "LaunchTemplateConfigs.1.", "SpotFleetRequestConfig."
	const template = config + "LaunchTemplateSpecification.LaunchTemplateName=any"
	for _, kind := range []string{"instant", "maintain"} {
		f.do("ec2:CreateFleet TargetCapacitySpecification.TotalTargetCapacity=1 Type=" + kind + " " + template +
			needs(config+"Overrides.1.", ""))
	}
	f.do("ec2:RequestSpotFleet " + spot + "TargetCapacity=1 " + spot +
		"IamFleetRole=arn:aws:iam::{account}:role/f " +
		spot + template + needs(spot+config+"Overrides.1.", "Set"))
	f.await("ec2:DescribeInstances", "instanceType", "c5.large c5.large c5.large")
	f.has("ec2:DescribeNetworkInterfaces", "tcpEstablishedTimeout", "77 77 77")
	f.has("ec2:DescribeFleets Filter.1.Name=type Filter.1.Value.1=maintain", "max", "4")
}
