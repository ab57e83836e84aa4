package provider

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
)

// scalingTypes declares the Auto Scaling resource types, in the call notation of doc.go.
func scalingTypes() resources {
	const (
		group = " AutoScalingGroupName={id} "
		// Auto Scaling reports a missing group as a generic ValidationError.
		absent       = " ignore=ValidationError "
		hookDefaults = " HeartbeatTimeout=3600 DefaultResult=ABANDON NotificationTargetARN= "
		tag          = " Tags.ResourceId={id} Tags.ResourceType=auto-scaling-group Tags.Key={item.Key} "
	)
	return resources{
		"AWS::AutoScaling::AutoScalingGroup": {
			service: "autoscaling", name: "AutoScalingGroupName", id: "{AutoScalingGroupName}", state: "Status",
			derive: deriveGroup, settle: awaitCapacity, observe: observeGroup,
			// The UpdatePolicy determines whether these replace the group; see withPolicies.
			replaceIf: inPlace("LaunchConfigurationName LaunchTemplate MixedInstancesPolicy VPCZoneIdentifier"),
			view:      "Cooldown={DefaultCooldown} -TrafficSources",
			create:    calls{"CreateAutoScalingGroup * DefaultCooldown={Cooldown}"},
			update: calls{
				"DeleteTags" + tag + "removed=Tags key=Key",
				"CreateOrUpdateTags" + tag + "Tags.Value={item.Value} Tags.PropagateAtLaunch={item.PropagateAtLaunch} " +
					"added=Tags",
				// Policies and schedules change the sizes, so those are sent only if the template has changed them.
				"UpdateAutoScalingGroup *" + group + `-MinSize -MaxSize -DesiredCapacity MinSize={changed.MinSize}
					MaxSize={changed.MaxSize} DesiredCapacity={changed.DesiredCapacity} DefaultCooldown={Cooldown}`,
				"UpdateAutoScalingGroup" + group + "PlacementGroup= unless={PlacementGroup}",
				"AttachLoadBalancers" + group + "LoadBalancerNames={items} added=LoadBalancerNames",
				"DetachLoadBalancers" + group + "LoadBalancerNames={items} removed=LoadBalancerNames " +
					"have={now.LoadBalancerNames}",
				"AttachLoadBalancerTargetGroups" + group + "TargetGroupARNs={items} added=TargetGroupARNs",
				"DetachLoadBalancerTargetGroups" + group + "TargetGroupARNs={items} removed=TargetGroupARNs " +
					"have={now.TargetGroupARNs}",
				"AttachTrafficSources" + group + "TrafficSources={items} added=TrafficSources",
				"DetachTrafficSources" + group + "TrafficSources={items} removed=TrafficSources have={now.TrafficSources}",
				"DeleteLifecycleHook *=item" + group + absent + "removed=LifecycleHookSpecificationList " +
					"key=LifecycleHookName",
				"PutLifecycleHook" + group + hookDefaults + "*=item added=LifecycleHookSpecificationList",
				"DisableMetricsCollection" + group + "Metrics={item.Metrics} removed=MetricsCollection",
				"EnableMetricsCollection *=item" + group + "each={MetricsCollection} uses=MetricsCollection",
				"DeleteNotificationConfiguration *=item" + group + absent + "removed=NotificationConfigurations " +
					"key=TopicARN",
				"PutNotificationConfiguration *=item" + group + "added=NotificationConfigurations " +
					"uses=NotificationConfigurations,NotificationConfiguration",
			},
			read:    calls{"DescribeAutoScalingGroups AutoScalingGroupNames={id} > AutoScalingGroups"},
			details: calls{"DescribeLifecycleHooks" + group + "as=LifecycleHookSpecificationList > LifecycleHooks"},
			remove:  calls{"DeleteAutoScalingGroup" + group + "ForceDelete=true unless={now.Status}"},
		},
		"AWS::AutoScaling::LaunchConfiguration": {
			service: "autoscaling", name: "LaunchConfigurationName", id: "{LaunchConfigurationName}",
			view: "InstanceMonitoring={InstanceMonitoring.Enabled} -ImageId -SecurityGroups",
			defaults: `EbsOptimized=false InstanceMonitoring=true PlacementTenancy=default MetadataOptions.HttpEndpoint=enabled
				BlockDeviceMappings.Ebs.DeleteOnTermination=true BlockDeviceMappings.Ebs.Encrypted=false`,
			create: calls{"CreateLaunchConfiguration *"},
			read:   calls{"DescribeLaunchConfigurations LaunchConfigurationNames={id} > LaunchConfigurations"},
			remove: calls{"DeleteLaunchConfiguration LaunchConfigurationName={id}"},
		},
		"AWS::AutoScaling::ScalingPolicy": {
			service: "autoscaling", name: "PolicyName", view: "Arn={id}",
			find:   "DescribePolicies AutoScalingGroupName PolicyNames={PolicyName} > ScalingPolicies.PolicyARN",
			create: calls{"PutScalingPolicy * > PolicyARN"},
			update: calls{"PutScalingPolicy * PolicyName={now.PolicyName}"},
			remove: calls{"DeletePolicy AutoScalingGroupName={now.AutoScalingGroupName} PolicyName={now.PolicyName}"},
			describe: func(j *job) any {
				name, _, _ := strings.Cut(after(j.ID, ":autoScalingGroupName/"), ":policyName/")
				return j.with(name, "DescribePolicies AutoScalingGroupName={item}"+absent+
					"> ScalingPolicies.PolicyARN={id}")
			},
		},
		"AWS::AutoScaling::ScheduledAction": {
			service: "autoscaling", name: "ScheduledActionName", id: "{ScheduledActionName}|{AutoScalingGroupName}",
			view:   "Ref={1} -StartTime",
			create: calls{"PutScheduledUpdateGroupAction *"},
			update: calls{"PutScheduledUpdateGroupAction * ScheduledActionName={1}"},
			read: calls{"DescribeScheduledActions ScheduledActionNames={1} AutoScalingGroupName={2}" + absent +
				"> ScheduledUpdateGroupActions"},
			remove: calls{"DeleteScheduledAction ScheduledActionName={1} AutoScalingGroupName={2}"},
		},
		"AWS::AutoScaling::LifecycleHook": {
			service: "autoscaling", name: "LifecycleHookName", id: "{AutoScalingGroupName}|{LifecycleHookName}",
			view:   "Ref={2}",
			create: calls{"PutLifecycleHook *"},
			update: calls{"PutLifecycleHook" + hookDefaults + "* LifecycleHookName={2}"},
			read: calls{"DescribeLifecycleHooks AutoScalingGroupName={1}" + absent +
				"> LifecycleHooks.LifecycleHookName={2}"},
			remove: calls{"DeleteLifecycleHook AutoScalingGroupName={1} LifecycleHookName={2}"},
		},
		"AWS::AutoScaling::WarmPool": {
			service: "autoscaling", id: "{AutoScalingGroupName}", state: "Status",
			create: calls{"PutWarmPool *"},
			update: calls{
				"PutWarmPool MinSize=0 MaxGroupPreparedCapacity=-1 PoolState=Stopped InstanceReusePolicy=false *",
			},
			read:   calls{"DescribeWarmPool MaxRecords=1" + group + absent + "> WarmPoolConfiguration"},
			remove: calls{"DeleteWarmPool" + group + "ForceDelete=true"},
		},
	}
}

func deriveGroup(j *job, p object) {
	subnets := words(strings.Join(opt.Map(list(p["VPCZoneIdentifier"]), text), ","))
	p["VPCZoneIdentifier"] = strings.Join(slices.Sorted(slices.Values(subnets)), ",")
	p["NotificationConfigurations"] = slices.Concat(list(p["NotificationConfigurations"]),
		list(p["NotificationConfiguration"]))
	j.reset(p, `Cooldown=300 HealthCheckType=EC2 HealthCheckGracePeriod=0 TerminationPolicies=Default
		NewInstancesProtectedFromScaleIn=false CapacityRebalance=false MaxInstanceLifetime=0 DefaultInstanceWarmup=-1
		DesiredCapacityType=units DeletionProtection=none AvailabilityZoneImpairmentPolicy.ZonalShiftEnabled=false
		InstanceMaintenancePolicy.MinHealthyPercentage=-1 InstanceMaintenancePolicy.MaxHealthyPercentage=-1
		AvailabilityZoneDistribution.CapacityDistributionStrategy=balanced-best-effort
		CapacityReservationSpecification.CapacityReservationPreference=default`)
	if p["MixedInstancesPolicy"] != nil {
		const distribution = " MixedInstancesPolicy.InstancesDistribution."
		j.reset(p, "MixedInstancesPolicy.LaunchTemplate.Overrides=[]"+distribution+"OnDemandBaseCapacity=0"+
			distribution+"OnDemandPercentageAboveBaseCapacity=100"+distribution+"SpotAllocationStrategy=lowest-price"+
			distribution+"OnDemandAllocationStrategy=prioritized"+distribution+"SpotMaxPrice=")
	}
}

func observeGroup(j *job, d object) {
	d["VPCZoneIdentifier"] = strings.Join(slices.Sorted(slices.Values(words(text(d["VPCZoneIdentifier"])))), ",")
	j.onlyDeclared(d, "LifecycleHookSpecificationList", "LifecycleHookName")
}

// awaitCapacity waits until a group has launched its instances. Instances waiting for a lifecycle hook count as
// launched.
func awaitCapacity(j *job) {
	missing := number(j.describeExisting()["DesiredCapacity"])
	for _, instance := range list(j.describeExisting()["Instances"]) {
		if among(text(get(instance, "LifecycleState")), "InService Pending:Wait") {
			missing -= max(1, number(get(instance, "WeightedCapacity")))
		}
	}
	if missing <= 0 || get(j.describeExisting(), "SuspendedProcesses.ProcessName=Launch") != nil {
		return
	}
	if j.Elapsed > retryTime {
		last := j.do("DescribeScalingActivities AutoScalingGroupName={id} MaxRecords=1 > Activities.StatusCode=Failed.0")
		if last != nil {
			j.fail("Group did not stabilize. Last scaling activity: %s", text(get(last, "StatusMessage")))
		}
	}
	j.wait("the instances of the group")
}
