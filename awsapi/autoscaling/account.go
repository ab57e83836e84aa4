package autoscaling

import (
	"context"
	"math"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
)

func describeAccountLimits(
	ctx context.Context, c *call, _ *model.DescribeAccountLimitsRequest,
) (*model.DescribeAccountLimitsAnswer, error) {
	groups, err := c.Tables.Quotas.Used(ctx, c.Account(), autoscaling.GroupQuota)
	if err != nil {
		return nil, err
	}
	configurations, err := c.Tables.Quotas.Used(ctx, c.Account(), autoscaling.ConfigurationQuota)
	limit := func(name quota.Name) *int {
		return new(int(min(c.Tables.Quotas.Limit(c.Account(), name), math.MaxInt32)))
	}
	return &model.DescribeAccountLimitsAnswer{
		MaxNumberOfAutoScalingGroups:    limit(autoscaling.GroupQuota),
		MaxNumberOfLaunchConfigurations: limit(autoscaling.ConfigurationQuota),
		NumberOfAutoScalingGroups:       new(int(groups)),
		NumberOfLaunchConfigurations:    new(int(configurations)),
	}, err
}

func describeAdjustmentTypes(
	_ context.Context, _ *call, _ *model.DescribeAdjustmentTypesRequest,
) (*model.DescribeAdjustmentTypesAnswer, error) {
	encode := func(name string) model.AdjustmentType { return model.AdjustmentType{AdjustmentType: &name} }
	return &model.DescribeAdjustmentTypesAnswer{AdjustmentTypes: opt.Map(autoscaling.AdjustmentTypes(), encode)}, nil
}

func describeLifecycleHookTypes(
	_ context.Context, _ *call, _ *model.DescribeLifecycleHookTypesRequest,
) (*model.DescribeLifecycleHookTypesAnswer, error) {
	types := []string{autoscaling.OnLaunch, autoscaling.OnTerminate}
	return &model.DescribeLifecycleHookTypesAnswer{LifecycleHookTypes: types}, nil
}

func describeMetricCollectionTypes(
	_ context.Context, _ *call, _ *model.DescribeMetricCollectionTypesRequest,
) (*model.DescribeMetricCollectionTypesAnswer, error) {
	encode := func(name string) model.MetricCollectionType { return model.MetricCollectionType{Metric: &name} }
	return &model.DescribeMetricCollectionTypesAnswer{
		Metrics:       opt.Map(autoscaling.MetricNames(), encode),
		Granularities: []model.MetricGranularityType{{Granularity: new(granularity)}},
	}, nil
}

func describeScalingProcessTypes(
	_ context.Context, _ *call, _ *model.DescribeScalingProcessTypesRequest,
) (*model.ProcessesType, error) {
	encode := func(name string) model.ProcessType { return model.ProcessType{ProcessName: &name} }
	return &model.ProcessesType{Processes: opt.Map(autoscaling.Processes(), encode)}, nil
}

func describeTerminationPolicyTypes(
	_ context.Context, _ *call, _ *model.DescribeTerminationPolicyTypesRequest,
) (*model.DescribeTerminationPolicyTypesAnswer, error) {
	return &model.DescribeTerminationPolicyTypesAnswer{TerminationPolicyTypes: autoscaling.TerminationPolicies()}, nil
}
