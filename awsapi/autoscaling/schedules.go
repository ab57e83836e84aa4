package autoscaling

import (
	"cmp"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

const maxBatch = 50

func (c *call) putSchedule(ctx context.Context, a model.ScheduledUpdateGroupActionRequest) error {
	return c.AutoScaling.PutSchedule(ctx, c.group, autoscaling.Schedule{
		Name: *a.ScheduledActionName, Next: opt.Value(a.StartTime), End: opt.Value(a.EndTime),
		Recurrence: opt.Value(a.Recurrence), TimeZone: opt.Value(a.TimeZone),
		Sizes: autoscaling.Sizes{Min: a.MinSize, Max: a.MaxSize, Desired: a.DesiredCapacity},
	})
}

func putScheduledUpdateGroupAction(
	ctx context.Context, c *call, in *model.PutScheduledUpdateGroupActionType,
) (*none, error) {
	if in.Time != nil && in.StartTime != nil && !in.Time.Equal(*in.StartTime) {
		return nil, autoscaling.Invalid("Time and StartTime must be identical if both are specified.")
	}
	return nil, c.putSchedule(ctx, model.ScheduledUpdateGroupActionRequest{
		ScheduledActionName: in.ScheduledActionName, StartTime: cmp.Or(in.StartTime, in.Time), EndTime: in.EndTime,
		Recurrence: in.Recurrence, TimeZone: in.TimeZone,
		MinSize: in.MinSize, MaxSize: in.MaxSize, DesiredCapacity: in.DesiredCapacity,
	})
}

func deleteScheduledAction(ctx context.Context, c *call, in *model.DeleteScheduledActionType) (*none, error) {
	return nil, c.AutoScaling.DeleteSchedule(ctx, c.group, *in.ScheduledActionName)
}

type failedAction = model.FailedScheduledUpdateGroupActionRequest

// batch calls f for each item, and returns the items that were refused.
func batch[T any](items []T, f func(T) (name string, err error)) ([]failedAction, error) {
	if len(items) > maxBatch {
		return nil, autoscaling.Invalid("A request may have at most %d scheduled actions.", maxBatch)
	}
	failed := []failedAction{}
	for _, item := range items {
		name, err := f(item)
		// A metadata store failure fails the whole request; other errors fail only their item.
		if ec2policy.StoreFailure(err) != nil {
			return nil, err
		} else if e, ok := errors.AsType[*errs.E](err); ok {
			failed = append(failed,
				failedAction{ScheduledActionName: &name, ErrorCode: new(string(e.Reason)), ErrorMessage: &e.Msg})
		}
	}
	return failed, nil
}

func batchPutScheduledUpdateGroupAction(
	ctx context.Context, c *call, in *model.BatchPutScheduledUpdateGroupActionType,
) (*model.BatchPutScheduledUpdateGroupActionAnswer, error) {
	put := func(a model.ScheduledUpdateGroupActionRequest) (string, error) {
		return *a.ScheduledActionName, c.putSchedule(ctx, a)
	}
	failed, err := batch(in.ScheduledUpdateGroupActions, put)
	return &model.BatchPutScheduledUpdateGroupActionAnswer{FailedScheduledUpdateGroupActions: failed}, err
}

func batchDeleteScheduledAction(
	ctx context.Context, c *call, in *model.BatchDeleteScheduledActionType,
) (*model.BatchDeleteScheduledActionAnswer, error) {
	failed, err := batch(in.ScheduledActionNames, func(name string) (string, error) {
		return name, c.AutoScaling.DeleteSchedule(ctx, c.group, name)
	})
	return &model.BatchDeleteScheduledActionAnswer{FailedScheduledActions: failed}, err
}

func describeScheduledActions(
	ctx context.Context, c *call, in *model.DescribeScheduledActionsType,
) (*model.ScheduledActionsType, error) {
	wanted := func(a autoscaling.Schedule) bool {
		// As in AWS, the time range is ignored when names are given.
		if in.ScheduledActionNames != nil {
			return matchesFilter(in.ScheduledActionNames, a.Name)
		}
		return !a.Next.Before(opt.Value(in.StartTime)) && (in.EndTime == nil || !a.Next.After(*in.EndTime))
	}
	items, next, err := paged(c, in.NextToken, in.MaxRecords, func(p *page[model.ScheduledUpdateGroupAction]) error {
		return p.inGroup(ctx, c, in.AutoScalingGroupName, func(g *autoscaling.Group) {
			for _, a := range g.Schedules {
				if wanted(a) {
					p.add(c.encodeSchedule(g.Name, a), g.Name, a.Name)
				}
			}
		})
	})
	return &model.ScheduledActionsType{ScheduledUpdateGroupActions: items, NextToken: next}, err
}

func (c *call) encodeSchedule(group string, a autoscaling.Schedule) model.ScheduledUpdateGroupAction {
	arn := c.AutoScaling.ARN(c.Account(), "scheduledUpdateGroupAction", a.ID,
		"autoScalingGroupName/"+group+":scheduledActionName/"+a.Name)
	return model.ScheduledUpdateGroupAction{
		AutoScalingGroupName: &group, ScheduledActionName: &a.Name, ScheduledActionARN: &arn,
		Time: &a.Next, StartTime: &a.Next, EndTime: optionalTime(a.End), Recurrence: opt.NonZero(a.Recurrence),
		TimeZone: opt.NonZero(a.TimeZone), MinSize: a.Min, MaxSize: a.Max, DesiredCapacity: a.Desired,
	}
}
