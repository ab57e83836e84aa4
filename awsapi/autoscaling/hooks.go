package autoscaling

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

func decodeHook(h model.LifecycleHookSpecification) autoscaling.Hook {
	return autoscaling.Hook{Name: *h.LifecycleHookName, Transition: opt.Value(h.LifecycleTransition),
		Metadata: opt.Value(h.NotificationMetadata), Timeout: h.HeartbeatTimeout,
		DefaultResult: opt.Value(h.DefaultResult), Target: h.NotificationTargetARN, Role: opt.Value(h.RoleARN)}
}

func putLifecycleHook(
	ctx context.Context, c *call, in *model.PutLifecycleHookType,
) (*model.PutLifecycleHookAnswer, error) {
	h := autoscaling.Hook{Name: *in.LifecycleHookName, Transition: opt.Value(in.LifecycleTransition),
		Metadata: opt.Value(in.NotificationMetadata), Timeout: in.HeartbeatTimeout,
		DefaultResult: opt.Value(in.DefaultResult), Target: in.NotificationTargetARN, Role: opt.Value(in.RoleARN)}
	return &model.PutLifecycleHookAnswer{}, c.AutoScaling.PutHook(ctx, c.caller(), c.group, h)
}

func deleteLifecycleHook(
	ctx context.Context, c *call, in *model.DeleteLifecycleHookType,
) (*model.DeleteLifecycleHookAnswer, error) {
	return &model.DeleteLifecycleHookAnswer{}, c.AutoScaling.DeleteHook(ctx, c.group, *in.LifecycleHookName)
}

func describeLifecycleHooks(
	ctx context.Context, c *call, in *model.DescribeLifecycleHooksType,
) (*model.DescribeLifecycleHooksAnswer, error) {
	g, err := c.find(ctx, *in.AutoScalingGroupName)
	if err != nil {
		return nil, err
	}
	hooks := slices.DeleteFunc(g.Hooks,
		func(h autoscaling.Hook) bool { return !matchesFilter(in.LifecycleHookNames, h.Name) })
	encode := func(h autoscaling.Hook) model.LifecycleHook {
		return model.LifecycleHook{
			AutoScalingGroupName: &g.Name, LifecycleHookName: &h.Name, LifecycleTransition: &h.Transition,
			NotificationMetadata: opt.NonZero(h.Metadata), DefaultResult: &h.DefaultResult,
			HeartbeatTimeout: h.Timeout, GlobalTimeout: new(h.GlobalTimeout()),
			NotificationTargetARN: h.Target, RoleARN: opt.NonZero(h.Role),
		}
	}
	return &model.DescribeLifecycleHooksAnswer{LifecycleHooks: opt.Map(hooks, encode)}, nil
}

func decodeAction(hook, instance, token *string) autoscaling.Action {
	return autoscaling.Action{Hook: *hook, Instance: opt.Value(instance), Token: opt.Value(token)}
}

func completeLifecycleAction(
	ctx context.Context, c *call, in *model.CompleteLifecycleActionType,
) (*model.CompleteLifecycleActionAnswer, error) {
	a := decodeAction(in.LifecycleHookName, in.InstanceId, in.LifecycleActionToken)
	err := c.AutoScaling.CompleteAction(ctx, c.group, a, *in.LifecycleActionResult)
	return &model.CompleteLifecycleActionAnswer{}, err
}

func recordLifecycleActionHeartbeat(
	ctx context.Context, c *call, in *model.RecordLifecycleActionHeartbeatType,
) (*model.RecordLifecycleActionHeartbeatAnswer, error) {
	a := decodeAction(in.LifecycleHookName, in.InstanceId, in.LifecycleActionToken)
	err := c.AutoScaling.Heartbeat(ctx, c.group, a)
	return &model.RecordLifecycleActionHeartbeatAnswer{}, err
}
