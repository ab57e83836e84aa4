package autoscaling

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

func (c *call) encodeMember(m *autoscaling.Member) model.Instance {
	health := "Healthy"
	if m.Unhealthy != "" {
		health = "Unhealthy"
	}
	return model.Instance{
		InstanceId: &m.ID, InstanceType: &m.Type, ImageId: &m.Image, ProtectedFromScaleIn: &m.Protected,
		AvailabilityZone: &m.Zone, AvailabilityZoneId: new(c.Network.ZoneID(m.Zone)),
		LifecycleState: new(m.LifecycleState()), HealthStatus: &health, WeightedCapacity: encodeWeight(m.Weight),
		LaunchConfigurationName: opt.NonZero(m.Configuration), LaunchTemplate: encodeTemplate(m.Source),
	}
}

func describeAutoScalingInstances(
	ctx context.Context, c *call, in *model.DescribeAutoScalingInstancesType,
) (*model.AutoScalingInstancesType, error) {
	if len(in.InstanceIds) > defaultRecords {
		return nil, autoscaling.Invalid("The number of instance ids that may be passed in is limited to %d",
			defaultRecords)
	}
	// Without instance IDs, groups stays nil, which selects all groups.
	var groups []string
	for _, id := range in.InstanceIds {
		name, err := c.AutoScaling.GroupOf(ctx, c.Account(), id)
		if err != nil {
			return nil, err
		}
		groups = append(groups, name)
	}
	items, next, err := paged(c, in.NextToken, in.MaxRecords, func(p *page[model.AutoScalingInstanceDetails]) error {
		return p.eachGroup(ctx, c, groups, func(g *autoscaling.Group) {
			slices.SortFunc(g.Members, func(a, b *autoscaling.Member) int { return strings.Compare(a.ID, b.ID) })
			for _, m := range g.Members {
				if !matchesFilter(in.InstanceIds, m.ID) {
					continue
				}
				i := c.encodeMember(m)
				p.add(model.AutoScalingInstanceDetails{
					AutoScalingGroupName: &g.Name, InstanceId: i.InstanceId, InstanceType: i.InstanceType,
					AvailabilityZone: i.AvailabilityZone, AvailabilityZoneId: i.AvailabilityZoneId,
					LifecycleState: i.LifecycleState, HealthStatus: new(strings.ToUpper(*i.HealthStatus)),
					LaunchConfigurationName: i.LaunchConfigurationName, LaunchTemplate: i.LaunchTemplate,
					ImageId: i.ImageId, ProtectedFromScaleIn: i.ProtectedFromScaleIn,
					WeightedCapacity: i.WeightedCapacity,
				}, g.Name, m.ID)
			}
		})
	})
	return &model.AutoScalingInstancesType{AutoScalingInstances: items, NextToken: next}, err
}

func attachInstances(ctx context.Context, c *call, in *model.AttachInstancesQuery) (*none, error) {
	return nil, c.AutoScaling.AttachInstances(ctx, c.caller(), c.group, in.InstanceIds)
}

// remove starts moving instances to the given state, and returns the scaling activities that it began.
func (c *call) remove(ctx context.Context, ids []string, to autoscaling.State, decrement bool) ([]model.Activity,
	error) {
	begun, err := c.AutoScaling.Remove(ctx, c.group, ids, to, decrement)
	return opt.Map(begun, c.encodeActivity), err
}

func detachInstances(
	ctx context.Context, c *call, in *model.DetachInstancesQuery,
) (*model.DetachInstancesAnswer, error) {
	begun, err := c.remove(ctx, in.InstanceIds, autoscaling.Detaching, *in.ShouldDecrementDesiredCapacity)
	return &model.DetachInstancesAnswer{Activities: begun}, err
}

func enterStandby(ctx context.Context, c *call, in *model.EnterStandbyQuery) (*model.EnterStandbyAnswer, error) {
	begun, err := c.remove(ctx, in.InstanceIds, autoscaling.EnteringStandby, *in.ShouldDecrementDesiredCapacity)
	return &model.EnterStandbyAnswer{Activities: begun}, err
}

func exitStandby(ctx context.Context, c *call, in *model.ExitStandbyQuery) (*model.ExitStandbyAnswer, error) {
	begun, err := c.AutoScaling.ExitStandby(ctx, c.group, in.InstanceIds)
	return &model.ExitStandbyAnswer{Activities: opt.Map(begun, c.encodeActivity)}, err
}

func terminateInstanceInAutoScalingGroup(
	ctx context.Context, c *call, in *model.TerminateInstanceInAutoScalingGroupType,
) (*model.ActivityType, error) {
	if (in.InstanceId == nil) == (in.InstanceIds == nil) {
		return nil, autoscaling.Invalid("Valid requests must contain either InstanceId or InstanceIds.")
	}
	if in.InstanceId != nil {
		in.InstanceIds = []string{*in.InstanceId}
	}
	begun, err := c.remove(ctx, in.InstanceIds, autoscaling.Terminating, opt.Value(in.ShouldDecrementDesiredCapacity))
	if err != nil || in.InstanceId == nil {
		return &model.ActivityType{Activities: begun}, err
	}
	return &model.ActivityType{Activity: &begun[0]}, nil
}

func setInstanceProtection(
	ctx context.Context, c *call, in *model.SetInstanceProtectionQuery,
) (*model.SetInstanceProtectionAnswer, error) {
	err := c.AutoScaling.Protect(ctx, c.group, in.InstanceIds, *in.ProtectedFromScaleIn)
	return &model.SetInstanceProtectionAnswer{}, err
}

func setInstanceHealth(ctx context.Context, c *call, in *model.SetInstanceHealthQuery) (*none, error) {
	healthy := *in.HealthStatus == "Healthy"
	if !healthy && *in.HealthStatus != "Unhealthy" {
		return nil, autoscaling.Invalid("Valid instance health states are: [Healthy, Unhealthy].")
	}
	respectGrace := *cmp.Or(in.ShouldRespectGracePeriod, new(true))
	return nil, c.AutoScaling.SetHealth(ctx, c.group, *in.InstanceId, healthy, respectGrace)
}
