package autoscaling

import (
	"context"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

func putNotificationConfiguration(
	ctx context.Context, c *call, in *model.PutNotificationConfigurationType,
) (*none, error) {
	n := autoscaling.Notification{Topic: *in.TopicARN, Types: in.NotificationTypes}
	return nil, c.AutoScaling.PutNotification(ctx, c.group, n)
}

func deleteNotificationConfiguration(
	ctx context.Context, c *call, in *model.DeleteNotificationConfigurationType,
) (*none, error) {
	return nil, c.AutoScaling.DeleteNotification(ctx, c.group, *in.TopicARN)
}

func describeNotificationConfigurations(
	ctx context.Context, c *call, in *model.DescribeNotificationConfigurationsType,
) (*model.DescribeNotificationConfigurationsAnswer, error) {
	items, next, err := paged(c, in.NextToken, in.MaxRecords, func(p *page[model.NotificationConfiguration]) error {
		return p.eachGroup(ctx, c, in.AutoScalingGroupNames, func(g *autoscaling.Group) {
			for _, n := range g.Notifications {
				for _, event := range n.Types {
					p.add(model.NotificationConfiguration{
						AutoScalingGroupName: &g.Name, TopicARN: &n.Topic, NotificationType: &event,
					}, g.Name, n.Topic, event)
				}
			}
		})
	})
	return &model.DescribeNotificationConfigurationsAnswer{NotificationConfigurations: items, NextToken: next}, err
}

func describeNotificationTypes(
	context.Context, *call, *model.DescribeAutoScalingNotificationTypesRequest,
) (*model.DescribeAutoScalingNotificationTypesAnswer, error) {
	all := autoscaling.NotificationTypes()
	return &model.DescribeAutoScalingNotificationTypesAnswer{AutoScalingNotificationTypes: all}, nil
}
