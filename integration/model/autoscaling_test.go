package model

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/integration/tenant"
)

// group models an Auto Scaling group. EC2, and not the group itself, says which instances it has launched.
type group struct {
	*actor
	desired register
	members []string // when the group had last settled
}

func (tenantFeatures) AutoScaling(a *actor) workload {
	g := &group{actor: a, desired: register{value: "1"}}
	a.must(ec2("CreateLaunchTemplate", "LaunchTemplateName=web&ClientToken=web&LaunchTemplateData.ImageId=%s&"+
		"LaunchTemplateData.InstanceType=t3.nano%s", a.image(), a.tagging("LaunchTemplateData.", "instance", "volume")))
	a.must(g.call("CreateAutoScalingGroup", "LaunchTemplate.LaunchTemplateName=web&MinSize=0&MaxSize=3&"+
		"DesiredCapacity=1&AvailabilityZones.member.1=us-east-1a"), "AlreadyExists")
	return workload{
		operations: []func(){g.resize, g.resize, g.terminateMember, g.markUnhealthy}, pause: 10 * time.Second,
		verify: g.settle, cleanUp: g.delete,
	}
}

func (g *group) call(action, params string) tenant.Call {
	return tenant.Query("autoscaling", action, "AutoScalingGroupName=web&%s", params)
}

func (g *group) describe() reply {
	return g.must(tenant.Query("autoscaling", "DescribeAutoScalingGroups", ""))
}

func (g *group) resize() {
	size := pick(g.actor, "0", "1", "2", "3")
	g.desired.write(size, func() reply { return g.try(g.call("SetDesiredCapacity", "DesiredCapacity="+size)) })
	g.settle()
}

func (g *group) terminateMember() {
	g.replaceMember(func(id string) { g.must(ec2("TerminateInstances", "InstanceId.1=%s", id)) })
}

func (g *group) markUnhealthy() {
	g.replaceMember(func(id string) {
		g.must(tenant.Query("autoscaling", "SetInstanceHealth",
			"InstanceId=%s&HealthStatus=Unhealthy&ShouldRespectGracePeriod=false", id), "ValidationError")
	})
}

func (g *group) replaceMember(harm func(id string)) {
	if len(g.members) == 0 {
		return
	}
	id := g.members[0]
	harm(id)
	g.eventually(workSucceeds, func() error {
		if slices.Contains(g.describe().Texts("InstanceId"), id) {
			return fmt.Errorf("%s is still a member", id)
		}
		return nil
	})
	g.settle()
}

// settle waits until the group has its desired capacity, and EC2 has no further instance or volume of the group.
func (g *group) settle() {
	g.eventually(nothingLeaks, func() error {
		var r reply
		g.require(dataStays, g.desired.read("the desired capacity", func() string {
			r = g.describe()
			return r.Text("DesiredCapacity")
		}))
		size, _ := strconv.Atoi(g.desired.value)
		g.members = r.Texts("InstanceId")
		err := same("the members' states", r.Texts("LifecycleState"), slices.Repeat([]string{"InService"}, size))
		if err != nil {
			return err
		}
		return g.compareWithEC2()
	})
}

func (g *group) compareWithEC2() error {
	if volumes := g.ownVolumes(); len(volumes) != len(g.members) {
		return fmt.Errorf("the members are %v, but the volumes are %v", g.members, volumes)
	}
	return same("the group's instances in EC2", g.liveInstances(), g.members)
}

func (g *group) delete() {
	g.must(g.call("DeleteAutoScalingGroup", "ForceDelete=true"))
	g.members = nil
	g.eventually(nothingLeaks, func() error {
		return cmp.Or(same("the groups", g.describe().Texts("AutoScalingGroupName"), nil), g.compareWithEC2())
	})
}
