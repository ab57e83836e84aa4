package autoscaling

import (
	"cmp"
	"context"
	"fmt"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

func startInstanceRefresh(
	ctx context.Context, c *call, in *model.StartInstanceRefreshType,
) (*model.StartInstanceRefreshAnswer, error) {
	g, err := c.AutoScaling.Group(ctx, c.group)
	if err != nil {
		return nil, err
	}
	given, bounds := opt.Value(in.DesiredConfiguration), g.MaintenanceOrDefault()
	desired, err := decodeLauncher(g.Launcher, nil, given.LaunchTemplate, given.MixedInstancesPolicy)
	if err != nil {
		return nil, err
	}
	p := opt.Value(in.Preferences)
	id, err := c.AutoScaling.StartRefresh(ctx, c.caller(), c.group, desired, autoscaling.Preferences{
		MinHealthy:  opt.Or(p.MinHealthyPercentage, bounds.MinHealthy),
		MaxHealthy:  opt.Or(p.MaxHealthyPercentage, bounds.MaxHealthy),
		Checkpoints: p.CheckpointPercentages, CheckpointDelay: *cmp.Or(p.CheckpointDelay, new(3600)),
		Warmup: p.InstanceWarmup, BakeTime: opt.Value(p.BakeTime), Alarms: opt.Value(p.AlarmSpecification).Alarms,
		SkipMatching: opt.Value(p.SkipMatching), AutoRollback: opt.Value(p.AutoRollback),
		Protected: cmp.Or(opt.Value(p.ScaleInProtectedInstances), "Wait"),
		Standby:   cmp.Or(opt.Value(p.StandbyInstances), "Wait"),
	})
	return &model.StartInstanceRefreshAnswer{InstanceRefreshId: &id}, err
}

func cancelInstanceRefresh(
	ctx context.Context, c *call, in *model.CancelInstanceRefreshType,
) (*model.CancelInstanceRefreshAnswer, error) {
	id, err := c.AutoScaling.CancelRefresh(ctx, c.group, *cmp.Or(in.WaitForTransitioningInstances, new(true)))
	return &model.CancelInstanceRefreshAnswer{InstanceRefreshId: &id}, err
}

func rollbackInstanceRefresh(
	ctx context.Context, c *call, _ *model.RollbackInstanceRefreshType,
) (*model.RollbackInstanceRefreshAnswer, error) {
	id, err := c.AutoScaling.RollBackRefresh(ctx, c.group)
	return &model.RollbackInstanceRefreshAnswer{InstanceRefreshId: &id}, err
}

func describeInstanceRefreshes(
	ctx context.Context, c *call, in *model.DescribeInstanceRefreshesType,
) (*model.DescribeInstanceRefreshesAnswer, error) {
	items, next, err := paged(c, in.NextToken, in.MaxRecords, func(p *page[model.InstanceRefresh]) error {
		return p.inGroup(ctx, c, in.AutoScalingGroupName, func(g *autoscaling.Group) {
			for _, r := range g.Refreshes {
				if matchesFilter(in.InstanceRefreshIds, r.ID) {
					// The inverted start time is the pagination key, so that the newest refresh sorts first.
					p.add(encodeRefresh(g.Name, r), fmt.Sprintf("%016x", ^uint64(r.Start.UnixMilli())))
				}
			}
		})
	})
	return &model.DescribeInstanceRefreshesAnswer{InstanceRefreshes: items, NextToken: next}, err
}

func encodeRefresh(group string, r *autoscaling.Refresh) model.InstanceRefresh {
	out := model.InstanceRefresh{
		InstanceRefreshId: &r.ID, AutoScalingGroupName: &group, Status: &r.Status, StatusReason: opt.NonZero(r.Reason),
		StartTime: &r.Start, EndTime: optionalTime(r.End), Strategy: new("Rolling"),
		PercentageComplete: &r.Percent, InstancesToUpdate: &r.Remaining,
		Preferences: &model.RefreshPreferences{
			MinHealthyPercentage: &r.MinHealthy, MaxHealthyPercentage: &r.MaxHealthy, InstanceWarmup: r.Warmup,
			SkipMatching: &r.SkipMatching, AutoRollback: &r.AutoRollback, BakeTime: &r.BakeTime,
			ScaleInProtectedInstances: &r.Protected, StandbyInstances: &r.Standby,
			AlarmSpecification: &model.AlarmSpecification{Alarms: r.Alarms},
		},
	}
	if r.Checkpoints != nil {
		out.Preferences.CheckpointPercentages, out.Preferences.CheckpointDelay = r.Checkpoints, &r.CheckpointDelay
	}
	if r.Desired != nil {
		template, mixed := encodeLauncher(*r.Desired)
		out.DesiredConfiguration = &model.DesiredConfiguration{LaunchTemplate: template, MixedInstancesPolicy: mixed}
	}
	if b := r.Rollback; b != nil {
		out.PercentageComplete = new(b.Percent * (100 - r.Percent) / 100) // counts down to zero during a rollback
		out.RollbackDetails = &model.RollbackDetails{RollbackReason: &b.Reason, RollbackStartTime: &b.Start,
			PercentageCompleteOnRollback: &b.Percent, InstancesToUpdateOnRollback: &b.Remaining}
	}
	return out
}
