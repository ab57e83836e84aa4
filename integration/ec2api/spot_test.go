package ec2api

import (
	"fmt"
	"math/rand/v2"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

const (
	fromTemplate = "RunInstances&MinCount=1&MaxCount=1&LaunchTemplate.LaunchTemplateId={lt}"
	asSpot       = "&InstanceMarketOptions.MarketType=spot"
	ofSpot       = "&TargetCapacitySpecification.DefaultTargetCapacityType=spot"
	theFleet     = "DescribeFleets&FleetId={fleet}"
	theRequest   = "DescribeSpotInstanceRequests&SpotInstanceRequestId={sir}"
	itsInstances = "DescribeInstances&Filter.1.Name=tag:aws:ec2:fleet-id&Filter.1.Value={fleet}"
	thatRun      = "&Filter.2.Name=instance-state-name&Filter.2.Value=running"
	itsErrors    = "DescribeFleetHistory&FleetId={fleet}&EventType=service-error" + allHistory
)

// newLaunchFixture returns a fixture that has only its users, an image and a launch template.
func newLaunchFixture(t *testing.T, args ...string) *fixture {
	s := startTest(t, args...)
	f := &fixture{t: t, s: s, names: map[string]string{}}
	f.owner = &wire.Signer{Access: s.AccessKey, Secret: s.SecretKey, Region: s.Region, Service: "ec2"}
	f.names["account"] = accountOf(t, f.owner, s)
	f.eve, f.nobody = f.user("eve", ""), f.user("nobody", f.names["account"])
	f.image()
	f.template(root(s), "lt")
	return f
}

// every returns the sorted texts of all elements of a name in the response to the owner.
func (f *fixture) every(form, element string) (texts []string) {
	reply, _ := f.ask(f.t, f.owner, "Action="+f.fill(f.t, form))
	for _, m := range regexp.MustCompile("<"+element+">([^<]*)").FindAllSubmatch(reply.Body, -1) {
		texts = append(texts, string(m[1]))
	}
	return slices.Sorted(slices.Values(texts))
}

// awaitCount waits until the response to the owner has n instances, and returns their IDs.
func (f *fixture) awaitCount(form string, n int) (ids []string) {
	f.t.Helper()
	testutil.Eventually(f.t, fmt.Sprintf("%d instances in %s", n, form), func() bool {
		ids = f.every(form, "instanceId")
		return len(ids) == n
	})
	return ids
}

func TestSpotRequestsGetOrdinaryCapacity(t *testing.T) {
	f := newLaunchFixture(t)
	f.policy(t, allow("ec2:*", "*"), deny("ec2:*", "*", `"StringEquals": {"ec2:InstanceMarketType": "on-demand"}`))
	f.failsWith(f.nobody, fromTemplate, "UnauthorizedOperation")
	f.names["sir"] = f.made(f.nobody, fromTemplate+asSpot+"&InstanceMarketOptions.SpotOptions.MaxPrice=0.5"+
		"&TagSpecification.1.ResourceType=spot-instances-request&TagSpecification.1.Tag.1.Key=ray", "spotInstanceRequestId")
	f.returns(f.owner, theRequest, "state=active", "type=one-time", "spotPrice=0.5", "key=ray", "imageId={image}")
	f.names["i"] = f.made(f.owner, theRequest, "instanceId")
	f.steps([]diskStep{
		{f.owner, "DescribeInstances&Filter.1.Name=instance-lifecycle&Filter.1.Value=spot" + thatRun, "instanceId={i}"},
		{f.owner, "StopInstances&InstanceId={i}", "UnsupportedOperation"},
		{f.nobody, "TerminateInstances&InstanceId={i}", ""},
		{f.owner, theRequest, "state=closed"},
	})

	const running = "DescribeInstances&Filter.1.Name=spot-instance-request-id&Filter.1.Value={sir}" + thatRun
	for _, persistent := range []string{
		"RequestSpotInstances&ClientToken=a&Type=persistent&LaunchSpecification.UserData=aGk=&" + spotOf,
		fromTemplate + asSpot + "&ClientToken=a&UserData=aGk=&InstanceMarketOptions.SpotOptions.SpotInstanceType=persistent",
	} {
		f.names["sir"] = f.made(f.nobody, persistent, "spotInstanceRequestId")
		f.returns(f.nobody, persistent, "spotInstanceRequestId={sir}")
		f.names["i"] = f.awaitCount(running, 1)[0]
		f.steps([]diskStep{
			{f.owner, "StopInstances&InstanceId={i}", ""},
			{f.owner, theRequest, "state=disabled"},
			{f.owner, "TerminateInstances&InstanceId={i}", ""},
		})
		f.names["i"] = f.awaitCount(running, 1)[0]
		f.returns(f.owner, "DescribeInstanceAttribute&Attribute=userData&InstanceId={i}", "value=aGk=")
		f.returns(f.owner, "CancelSpotInstanceRequests&SpotInstanceRequestId={sir}", "state=cancelled")
		f.returns(f.owner, theRequest, "code=request-canceled-and-instance-running", "instanceId={i}")
		f.returns(f.owner, "TerminateInstances&InstanceId={i}")
		f.shows(f.owner, theRequest, "code", "instance-terminated-by-user")
	}
	same(t, "5", len(f.every("DescribeInstances", "instanceId")))

	// Karpenter and the runners of GitHub offer several types to an instant fleet, and compare their prices.
	f.returns(f.nobody, "CreateFleet&Type=instant&"+fleetOf+"1"+ofSpot+
		"&SpotOptions.AllocationStrategy=price-capacity-optimized&LaunchTemplateConfigs.1.Overrides.1.InstanceType=m5.large"+
		"&LaunchTemplateConfigs.1.Overrides.2.InstanceType=t3.small", "lifecycle=spot", "instanceType=t3.small")
	same(t, "[0.000002500 0.000004000]",
		f.every("DescribeSpotPriceHistory&InstanceType.1=m5.large&InstanceType.2=t3.small&"+inZone, "spotPrice"))
}

func TestFleetsFollowTheirTargets(t *testing.T) {
	f := newLaunchFixture(t)
	f.names["fleet"] = f.made(f.owner, "CreateFleet&ReplaceUnhealthyInstances=true&"+fleetOf+"5"+ofSpot+
		"&TargetCapacitySpecification.OnDemandTargetCapacity=1&SpotOptions.AllocationStrategy=diversified"+
		"&LaunchTemplateConfigs.1.Overrides.1.InstanceType=t3.micro&LaunchTemplateConfigs.1.Overrides.2.InstanceType=t3.small"+
		"&LaunchTemplateConfigs.1.Overrides.2.WeightedCapacity=2", "fleetId")
	f.awaitCount(itsInstances+thatRun, 4)
	same(t, "[t3.micro t3.micro t3.micro t3.small]", f.every(itsInstances, "instanceType"))
	f.returns(f.owner, "DescribeFleets", "activityStatus=fulfilled", "type=maintain")
	f.failsWith(f.eve, "ModifyFleet&FleetId={fleet}"+toTarget+"1", "InvalidFleetId.NotFound")
	f.returns(f.owner, "ModifyFleet&FleetId={fleet}"+toTarget+"1")
	f.names["i"] = f.awaitCount(itsInstances+thatRun, 1)[0]
	f.returns(f.owner, "StopInstances&InstanceId={i}") // possible only for the instance on demand
	f.shows(f.owner, "DescribeInstances&InstanceId={i}", "name", "terminated")
	f.awaitCount(itsInstances+thatRun, 1)
	f.returns(f.owner, "DeleteFleets&FleetId={fleet}&TerminateInstances=false", "currentFleetState=deleted_running")
	f.failsWith(f.owner, "ModifyFleet&FleetId={fleet}"+toTarget+"2", "FleetNotInModifiableState")
	f.returns(f.owner, "DeleteFleets&FleetId={fleet}&TerminateInstances=true", "previousFleetState=deleted_running")
	f.shows(f.owner, theFleet, "fleetState", "deleted")

	// A fleet of the type request replaces nothing.
	f.names["sfr"] = f.made(f.owner, "RequestSpotFleet&"+spotFleetOf+"2"+spotConfig+"Type=request",
		"spotFleetRequestId")
	const members = "DescribeSpotFleetInstances&SpotFleetRequestId={sfr}"
	f.returns(f.owner, "TerminateInstances&InstanceId="+f.awaitCount(members, 2)[0])
	f.awaitCount(members, 1)
	f.returns(f.owner, "DescribeSpotFleetRequests", "activityStatus=fulfilled")
	f.returns(f.owner, "CancelSpotFleetRequests&SpotFleetRequestId={sfr}&TerminateInstances=true")
	f.shows(f.owner, "DescribeSpotFleetRequests", "spotFleetRequestState", "cancelled")
	same(t, "[active cancelled launched launched terminated terminated]",
		f.every("DescribeSpotFleetRequestHistory&SpotFleetRequestId={sfr}"+allHistory, "eventSubType"))
}

func TestFleetHasOnlyTheRightsAndQuotasOfItsCaller(t *testing.T) {
	f := newLaunchFixture(t, "--quota", "instances=3")
	const grow = "ModifyFleet&FleetId={fleet}" + toTarget
	fleets := allow("ec2:*Fleet*", "*")
	launches := allow("ec2:RunInstances", "*", `"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}`)
	f.policy(t, fleets)
	f.failsWith(f.nobody, "CreateFleet&"+fleetOf+"1", "UnauthorizedOperation")
	f.names["fleet"] = f.made(f.owner, "CreateFleet&"+fleetOf+"0", "fleetId")
	f.failsWith(f.nobody, grow+"1", "UnauthorizedOperation")
	f.policy(t, fleets, launches)
	f.returns(f.nobody, grow+"2")
	first := f.awaitCount(itsInstances+thatRun, 2)[0]
	f.failsWith(f.nobody, "DeleteFleets&FleetId={fleet}&TerminateInstances=true", "UnauthorizedOperation")
	reports := func(text string) {
		testutil.Eventually(t, "an error about "+text, func() bool {
			return strings.Contains(fmt.Sprint(f.every(itsErrors, "eventDescription")), text)
		})
		f.returns(f.owner, theFleet, "activityStatus=error")
	}
	f.returns(f.nobody, grow+"0")
	reports("ec2:TerminateInstances")
	f.returns(f.nobody, grow+"2")

	f.policy(t, fleets) // the root has created the fleet, but the user has configured it last
	f.returns(f.owner, "TerminateInstances&InstanceId="+first)
	reports("ec2:RunInstances")
	same(t, "2", len(f.every(itsInstances, "instanceId")))
	f.policy(t, fleets, launches)
	f.awaitCount(itsInstances+thatRun, 2)

	f.returns(f.owner, grow+"50")
	reports("instance limit of 3")
	f.awaitCount(itsInstances+thatRun, 3)
	testutil.MustGet(f.s.CLI("admin", "quota", "set", "--account", f.names["account"], "fleets=1"))(t)
	f.failsWith(f.owner, "CreateFleet&"+fleetOf+"0", "MaxSpotFleetRequestCountExceeded")
}

func TestInterfacesWithoutASubnetFollowTheOthers(t *testing.T) {
	f := newLaunchFixture(t)
	f.names["vpc"] = f.made(f.owner, "CreateVpc&CidrBlock=10.9.0.0/16", "vpcId")
	f.names["subnet"] = f.made(f.owner, "CreateSubnet&VpcId={vpc}&CidrBlock=10.9.0.0/24", "subnetId")
	f.names["eni"] = f.made(f.owner, "CreateNetworkInterface&SubnetId={subnet}", "networkInterfaceId")
	const data, first = "&LaunchTemplateData.", "&NetworkInterface.1."
	f.names["lt"] = f.made(f.owner, "CreateLaunchTemplate&LaunchTemplateName=two"+data+"ImageId={image}"+
		data+"InstanceType=t3.nano"+data+"NetworkInterface.1.DeviceIndex=0"+data+"NetworkInterface.2.DeviceIndex=1",
		"launchTemplateId")
	for n, launch := range []string{
		fromTemplate + "&SubnetId={subnet}", // as an Auto Scaling group launches
		"CreateFleet&Type=instant&" + fleetOf + "1&LaunchTemplateConfigs.1.Overrides.1.SubnetId={subnet}",
		fromTemplate + first + "DeviceIndex=1" + first + "SubnetId={subnet}",
		fromTemplate + first + "DeviceIndex=0" + first + "NetworkInterfaceId={eni}",
	} {
		f.returns(f.owner, launch)
		f.awaitCount("DescribeInstances", n+1)
		if got := slices.Compact(f.every("DescribeInstances", "subnetId")); len(got) != 1 {
			t.Fatalf("%s: the interfaces are in %v, want only %s", launch, got, f.names["subnet"])
		}
	}
}

func TestFleetsIgnoreAnotherTemplateOfTheSameName(t *testing.T) {
	f := newLaunchFixture(t)
	byName := strings.NewReplacer("LaunchTemplateId={lt}", "LaunchTemplateName=web").Replace
	f.names["fleet"] = f.made(f.owner, "CreateFleet&"+byName(fleetOf)+"1", "fleetId")
	f.names["sir"] = f.made(f.owner, byName(fromTemplate)+asSpot+
		"&InstanceMarketOptions.SpotOptions.SpotInstanceType=persistent"+
		"&InstanceMarketOptions.SpotOptions.InstanceInterruptionBehavior=stop", "spotInstanceRequestId")
	running := f.awaitCount("DescribeInstances"+thatRun, 2)
	f.returns(f.owner, "DeleteLaunchTemplate&LaunchTemplateId={lt}")
	f.template(root(f.s), "other")
	f.s.Kill()
	testutil.Must(t, f.s.Start())
	f.returns(f.owner, "TerminateInstances&InstanceId.1="+running[0]+"&InstanceId.2="+running[1])
	testutil.Eventually(t, "the fleet and the Spot request miss their template", func() bool {
		if all := f.every("DescribeInstances", "instanceId"); len(all) > 2 {
			t.Fatalf("there are the instances %v, want none of the other template", all)
		}
		return strings.Contains(fmt.Sprint(f.every(itsErrors, "eventDescription")), f.names["lt"]) &&
			strings.Contains(fmt.Sprint(f.every(theRequest, "message")), f.names["lt"])
	})
	const grow = "ModifyFleet&FleetId={fleet}" + toTarget + "2"
	f.failsWith(f.owner, grow, "InvalidLaunchTemplateId.NotFound")
	f.returns(f.owner, grow+"&LaunchTemplateConfig.1.LaunchTemplateSpecification.LaunchTemplateId={other}")
}

// Each instance is a launch of its own, so that the kills fall before, between and after launches.
func TestKilledFleetNeitherLaunchesTwiceNorForgets(t *testing.T) {
	const pools = 12
	f, random := newLaunchFixture(t), rand.New(rand.NewPCG(testutil.Seed(t, 0), 0))
	create := "CreateFleet&SpotOptions.AllocationStrategy=diversified&" + fleetOf + fmt.Sprint(pools) + ofSpot
	for n := range pools {
		create += fmt.Sprintf("&LaunchTemplateConfigs.1.Overrides.%d.Priority=1", n+1)
	}
	f.names["fleet"] = f.made(f.owner, create, "fleetId")
	const alive = "&Filter.2.Name=instance-state-code&Filter.2.Value.1=0&Filter.2.Value.2=16&Filter.2.Value.3=80"
	for round := 1; round <= testutil.Size(4, 30); round++ {
		time.Sleep(time.Duration(random.IntN(40)) * time.Millisecond)
		f.s.Kill()
		testutil.Must(t, f.s.Start())
		have, terminate := f.awaitCount(itsInstances+alive, pools), "TerminateInstances"
		same(t, fmt.Sprint(have), f.awaitCount("DescribeFleetInstances&FleetId={fleet}", pools))
		launched := f.every("DescribeInstances", "instanceId")
		if len(launched) != round*pools {
			t.Fatalf("after kill %d, %d instances were launched, want %d", round, len(launched), round*pools)
		}
		same(t, fmt.Sprint(launched), f.every("DescribeSpotInstanceRequests", "instanceId"))
		for n, id := range have {
			terminate += fmt.Sprintf("&InstanceId.%d=%s", n+1, id)
		}
		f.returns(f.owner, terminate)
	}
}

func TestFleetThatIsDeletedWhileItLaunchesLeavesNoInstance(t *testing.T) {
	f := newLaunchFixture(t)
	for range 15 {
		f.names["fleet"] = f.made(f.owner, "CreateFleet&"+fleetOf+"5", "fleetId")
		f.returns(f.owner, "DeleteFleets&TerminateInstances=true&FleetId={fleet}")
		f.shows(f.owner, theFleet, "fleetState", "deleted")
	}
	same(t, "[]", f.every("DescribeNetworkInterfaces", "networkInterfaceId"))
}
