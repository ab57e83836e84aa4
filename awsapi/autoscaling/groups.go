package autoscaling

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

const balancedOnly = "balanced-only"

func decodeSource(configuration *string, t *model.LaunchTemplateSpecification) (s autoscaling.Source, _ error) {
	switch {
	case t == nil:
		return autoscaling.Source{Configuration: opt.Value(configuration)}, nil
	case configuration != nil:
		return s, autoscaling.Invalid("Valid requests must contain either LaunchTemplate or LaunchConfigurationName.")
	case (t.LaunchTemplateId == nil) == (t.LaunchTemplateName == nil):
		return s, autoscaling.Invalid("Valid requests must contain either launchTemplateId or LaunchTemplateName")
	}
	s.TemplateID, s.TemplateName, s.Version = opt.Value(t.LaunchTemplateId), opt.Value(t.LaunchTemplateName),
		opt.Value(t.Version)
	return s, nil
}

func encodeReservations(r autoscaling.Reservations) *model.CapacityReservationSpecification {
	out := &model.CapacityReservationSpecification{CapacityReservationPreference: new(cmp.Or(r.Preference, "default"))}
	if len(r.IDs) > 0 {
		out.CapacityReservationTarget = &model.CapacityReservationTarget{CapacityReservationIds: r.IDs}
	}
	return out
}

func encodeTemplate(s autoscaling.Source) *model.LaunchTemplateSpecification {
	return opt.NonZero(model.LaunchTemplateSpecification{
		LaunchTemplateId: opt.NonZero(s.TemplateID), LaunchTemplateName: opt.NonZero(s.TemplateName),
		Version: opt.NonZero(s.Version),
	})
}

func (c *call) decodeUpdate(in *model.UpdateAutoScalingGroupType) (u autoscaling.Update, err error) {
	distribution := opt.Value(opt.Value(in.AvailabilityZoneDistribution).CapacityDistributionStrategy)
	if distribution == "reservations-then-balanced" {
		return u, autoscaling.Invalid("The CapacityDistributionStrategy %s is not supported.", distribution)
	}
	if r := in.CapacityReservationSpecification; r != nil {
		u.Reservations = &autoscaling.Reservations{Preference: opt.Or(r.CapacityReservationPreference, "default"),
			IDs: opt.Value(r.CapacityReservationTarget).CapacityReservationIds}
	}
	u.Role = opt.Value(in.ServiceLinkedRoleARN)
	u.Sizes = autoscaling.Sizes{Min: in.MinSize, Max: in.MaxSize, Desired: in.DesiredCapacity}
	u.Zones, u.Subnets, u.PlacementGroup = in.AvailabilityZones, splitList(opt.Value(in.VPCZoneIdentifier)),
		in.PlacementGroup
	for _, id := range in.AvailabilityZoneIds {
		zone, err := launch.ZoneName(c.Network.Zones(), "", id)
		if err != nil || in.AvailabilityZones != nil {
			return u, autoscaling.Invalid("AvailabilityZoneIds must be valid, and cannot be used with AvailabilityZones.")
		}
		u.Zones = append(u.Zones, zone)
	}
	// assign leaves a setting unchanged if the request omits it.
	u.Set = func(s *autoscaling.Settings) {
		assign(&s.DefaultCooldown, in.DefaultCooldown)
		assign(&s.HealthCheckType, in.HealthCheckType)
		assign(&s.GracePeriod, in.HealthCheckGracePeriod)
		assign(&s.ProtectNew, in.NewInstancesProtectedFromScaleIn)
		assign(&s.DeletionProtection, in.DeletionProtection)
		// A warmup of -1 clears the setting.
		if s.DefaultWarmup = cmp.Or(in.DefaultInstanceWarmup, s.DefaultWarmup); opt.Value(s.DefaultWarmup) < 0 {
			s.DefaultWarmup = nil
		}
		if in.TerminationPolicies != nil {
			s.TerminationPolicies = in.TerminationPolicies
		}
		assign(&s.CapacityType, in.DesiredCapacityType)
		assign(&s.MaxLifetime, in.MaxInstanceLifetime)
		s.CapacityRebalance = cmp.Or(in.CapacityRebalance, s.CapacityRebalance)
		if distribution != "" {
			s.BalancedOnly = distribution == balancedOnly
		}
		if p := in.AvailabilityZoneImpairmentPolicy; p != nil {
			s.ZonalShift, s.ImpairedZone = p.ZonalShiftEnabled, p.ImpairedZoneHealthCheckBehavior
		}
		if p := in.InstanceMaintenancePolicy; p != nil {
			s.Maintenance = nil
			// Setting both percentages to -1 clears the policy.
			least, most := opt.Or(p.MinHealthyPercentage, -1), opt.Or(p.MaxHealthyPercentage, -1)
			if max(least, most) >= 0 {
				s.Maintenance = &autoscaling.Maintenance{MinHealthy: least, MaxHealthy: most}
			}
		}
	}
	if in.LaunchConfigurationName != nil || in.LaunchTemplate != nil || in.MixedInstancesPolicy != nil {
		u.Launch = func(old autoscaling.Launcher) (autoscaling.Launcher, error) {
			return decodeLauncher(old, in.LaunchConfigurationName, in.LaunchTemplate, in.MixedInstancesPolicy)
		}
	}
	return u, nil
}

func createAutoScalingGroup(ctx context.Context, c *call, in *model.CreateAutoScalingGroupType) (*none, error) {
	configuration, err := c.configurationOfGroup(in)
	if err != nil {
		return nil, err
	}
	u, err := c.decodeUpdate(&model.UpdateAutoScalingGroupType{
		LaunchConfigurationName: in.LaunchConfigurationName, LaunchTemplate: in.LaunchTemplate,
		MinSize: in.MinSize, MaxSize: in.MaxSize, DesiredCapacity: in.DesiredCapacity,
		AvailabilityZones: in.AvailabilityZones, AvailabilityZoneIds: in.AvailabilityZoneIds,
		VPCZoneIdentifier: in.VPCZoneIdentifier, PlacementGroup: in.PlacementGroup,
		HealthCheckType: in.HealthCheckType, HealthCheckGracePeriod: in.HealthCheckGracePeriod,
		DefaultCooldown: in.DefaultCooldown, DefaultInstanceWarmup: in.DefaultInstanceWarmup,
		TerminationPolicies: in.TerminationPolicies, ServiceLinkedRoleARN: in.ServiceLinkedRoleARN,
		NewInstancesProtectedFromScaleIn: in.NewInstancesProtectedFromScaleIn,
		DeletionProtection:               in.DeletionProtection, MixedInstancesPolicy: in.MixedInstancesPolicy,
		DesiredCapacityType: in.DesiredCapacityType, MaxInstanceLifetime: in.MaxInstanceLifetime,
		CapacityRebalance: in.CapacityRebalance, InstanceMaintenancePolicy: in.InstanceMaintenancePolicy,
		CapacityReservationSpecification: in.CapacityReservationSpecification,
		AvailabilityZoneDistribution:     in.AvailabilityZoneDistribution,
		AvailabilityZoneImpairmentPolicy: in.AvailabilityZoneImpairmentPolicy,
	})
	for _, t := range in.Tags {
		err = cmp.Or(err, checkTag(t, c.group.Name))
	}
	if err := cmp.Or(err, checkBalancers(in.LoadBalancerNames, in.TargetGroupARNs, in.TrafficSources)); err != nil {
		return nil, err
	}
	return nil, c.AutoScaling.Create(ctx, c.caller(), autoscaling.Creation{
		Update: u, Name: c.group.Name, Tags: opt.Map(in.Tags, decodeTag), Balancers: c.balancers(),
		Hooks: opt.Map(in.LifecycleHookSpecificationList, decodeHook), Configuration: configuration,
	})
}

func updateAutoScalingGroup(ctx context.Context, c *call, in *model.UpdateAutoScalingGroupType) (*none, error) {
	u, err := c.decodeUpdate(in)
	if err != nil {
		return nil, err
	}
	return nil, c.AutoScaling.Update(ctx, c.caller(), c.group, u)
}

func deleteAutoScalingGroup(ctx context.Context, c *call, in *model.DeleteAutoScalingGroupType) (*none, error) {
	return nil, c.AutoScaling.Delete(ctx, c.group, opt.Value(in.ForceDelete))
}

func setDesiredCapacity(ctx context.Context, c *call, in *model.SetDesiredCapacityType) (*none, error) {
	return nil, c.AutoScaling.SetDesired(ctx, c.group, *in.DesiredCapacity, opt.Value(in.HonorCooldown))
}

func suspendProcesses(ctx context.Context, c *call, in *model.ScalingProcessQuery) (*none, error) {
	return nil, c.AutoScaling.Suspend(ctx, c.group, in.ScalingProcesses, true)
}

func resumeProcesses(ctx context.Context, c *call, in *model.ScalingProcessQuery) (*none, error) {
	return nil, c.AutoScaling.Suspend(ctx, c.group, in.ScalingProcesses, false)
}

const granularity = "1Minute"

func enableMetricsCollection(ctx context.Context, c *call, in *model.EnableMetricsCollectionQuery) (*none, error) {
	if *in.Granularity != granularity {
		return nil, autoscaling.Invalid("Valid metrics granularity type is: [%s].", granularity)
	}
	return nil, c.AutoScaling.EnableMetrics(ctx, c.group, in.Metrics, true)
}

func disableMetricsCollection(ctx context.Context, c *call, in *model.DisableMetricsCollectionQuery) (*none, error) {
	return nil, c.AutoScaling.EnableMetrics(ctx, c.group, in.Metrics, false)
}

func describeAutoScalingGroups(
	ctx context.Context, c *call, in *model.AutoScalingGroupNamesType,
) (*model.AutoScalingGroupsType, error) {
	if err := checkFilters(in.Filters, isGroupFilter); err != nil {
		return nil, err
	}
	items, next, err := paged(c, in.NextToken, in.MaxRecords, func(p *page[model.AutoScalingGroup]) error {
		return p.eachGroup(ctx, c, in.AutoScalingGroupNames, func(g *autoscaling.Group) {
			// The group must match every filter.
			if !slices.ContainsFunc(in.Filters, func(f model.Filter) bool { return !hasTag(g, f) }) {
				p.add(c.encodeGroup(g, opt.Or(in.IncludeInstances, true)), g.Name)
			}
		})
	})
	return &model.AutoScalingGroupsType{AutoScalingGroups: items, NextToken: next}, err
}

func (c *call) encodeGroup(g *autoscaling.Group, withMembers bool) model.AutoScalingGroup {
	subnets := opt.Map(g.Subnets, func(s autoscaling.Subnet) string { return s.ID })
	out := model.AutoScalingGroup{
		AutoScalingGroupName: &g.Name, AutoScalingGroupARN: new(c.groupARN(g.Ref)), CreatedTime: &g.Created,
		LaunchConfigurationName: opt.NonZero(g.Launcher.Configuration),
		MinSize:                 &g.Min, MaxSize: &g.Max, DesiredCapacity: &g.Desired,
		PlacementGroup:    opt.NonZero(g.PlacementGroup),
		AvailabilityZones: g.Zones(), AvailabilityZoneIds: opt.Map(g.Zones(), c.Network.ZoneID),
		VPCZoneIdentifier:    new(strings.Trim(strings.Join(subnets, ","), ",")),
		ServiceLinkedRoleARN: new(autoscaling.RoleARN(g.Account, g.RoleSuffix)),
		HealthCheckType:      &g.HealthCheckType, HealthCheckGracePeriod: &g.GracePeriod,
		DefaultCooldown: &g.DefaultCooldown, DefaultInstanceWarmup: g.DefaultWarmup,
		TerminationPolicies: g.TerminationPolicies, NewInstancesProtectedFromScaleIn: &g.ProtectNew,
		DeletionProtection: &g.DeletionProtection, Instances: []model.Instance{}, Tags: encodeTags(g),
		DesiredCapacityType: opt.NonZero(g.CapacityType), MaxInstanceLifetime: opt.NonZero(g.MaxLifetime),
		CapacityRebalance: g.CapacityRebalance, WarmPoolConfiguration: encodePool(g.Pool),
		CapacityReservationSpecification: encodeReservations(g.Reservations),
		AvailabilityZoneImpairmentPolicy: opt.NonZero(model.AvailabilityZoneImpairmentPolicy{
			ZonalShiftEnabled: g.ZonalShift, ImpairedZoneHealthCheckBehavior: g.ImpairedZone,
		}),
		LoadBalancerNames: []string{}, TargetGroupARNs: []string{}, TrafficSources: []model.TrafficSourceIdentifier{},
		AvailabilityZoneDistribution: &model.AvailabilityZoneDistribution{
			CapacityDistributionStrategy: new("balanced-best-effort"),
		},
		EnabledMetrics: opt.Map(g.Metrics, func(name string) model.EnabledMetric {
			return model.EnabledMetric{Metric: &name, Granularity: new(granularity)}
		}),
		SuspendedProcesses: opt.Map(slices.Sorted(maps.Keys(g.Suspended)), func(name string) model.SuspendedProcess {
			reason := "User suspended at " + g.Suspended[name].Format(time.RFC3339)
			return model.SuspendedProcess{ProcessName: &name, SuspensionReason: &reason}
		}),
	}
	out.LaunchTemplate, out.MixedInstancesPolicy = encodeLauncher(g.Launcher)
	// Members includes the warm pool's instances, which are reported separately.
	own := slices.DeleteFunc(slices.Clone(g.Members), (*autoscaling.Member).IsWarm)
	if withMembers {
		out.Instances = opt.Map(own, c.encodeMember)
	}
	if g.Pool != nil {
		out.WarmPoolSize = new(len(g.Members) - len(own))
	}
	if g.BalancedOnly {
		out.AvailabilityZoneDistribution.CapacityDistributionStrategy = new(balancedOnly)
	}
	if m := g.Maintenance; m != nil {
		out.InstanceMaintenancePolicy = &model.InstanceMaintenancePolicy{
			MinHealthyPercentage: &m.MinHealthy, MaxHealthyPercentage: &m.MaxHealthy,
		}
	}
	for _, a := range slices.DeleteFunc(g.Balancers, autoscaling.Attachment.IsLeaving) {
		out.TrafficSources = append(out.TrafficSources,
			model.TrafficSourceIdentifier{Identifier: &a.Name, Type: new(trafficType(a.Name))})
		if a.IsClassic() {
			out.LoadBalancerNames = append(out.LoadBalancerNames, a.Name)
		} else {
			out.TargetGroupARNs = append(out.TargetGroupARNs, a.Name)
		}
	}
	if g.Deleting {
		out.Status = new("Delete in progress")
	}
	return out
}

func describeScalingActivities(
	ctx context.Context, c *call, in *model.DescribeScalingActivitiesType,
) (*model.ActivitiesType, error) {
	items, next, err := paged(c, in.NextToken, cmp.Or(in.MaxRecords, new(maxRecords)),
		func(p *page[model.Activity]) error {
			return c.AutoScaling.EachActivity(ctx, c.Account(), opt.Value(in.AutoScalingGroupName), p.After,
				func(position string, a *autoscaling.Activity) bool {
					// Returning true continues the listing; p.add returns false once the page is full.
					return !matchesFilter(in.ActivityIds, a.ID) || p.add(c.encodeActivity(a), position)
				})
		})
	return &model.ActivitiesType{Activities: items, NextToken: next}, err
}

func (c *call) encodeActivity(a *autoscaling.Activity) model.Activity {
	out := model.Activity{
		ActivityId: &a.ID, AutoScalingGroupName: &a.Group.Name, AutoScalingGroupARN: new(c.groupARN(a.Group)),
		Description: &a.Description, Cause: &a.Cause, StatusCode: &a.Status, StatusMessage: opt.NonZero(a.Message),
		StartTime: &a.Start, EndTime: optionalTime(a.End), Progress: new(0), Details: new("{}"),
	}
	if a.Zone != "" {
		out.Details = new(fmt.Sprintf(`{"Availability Zone":%q}`, a.Zone))
	}
	if out.EndTime != nil {
		out.Progress = new(100)
	}
	return out
}
