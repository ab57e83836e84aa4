package autoscaling

import (
	"cmp"
	"context"
	"encoding/json"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

func putScalingPolicy(ctx context.Context, c *call, in *model.PutScalingPolicyType) (*model.PolicyARNType, error) {
	p := autoscaling.Policy{
		Name: *in.PolicyName, Type: cmp.Or(opt.Value(in.PolicyType), autoscaling.SimpleScaling),
		AdjustmentType: opt.Value(in.AdjustmentType),
		MinMagnitude:   cmp.Or(in.MinAdjustmentMagnitude, in.MinAdjustmentStep),
		Adjustment:     in.ScalingAdjustment, Cooldown: in.Cooldown, Aggregation: opt.Value(in.MetricAggregationType),
		Warmup: in.EstimatedInstanceWarmup, Disabled: in.Enabled != nil && !*in.Enabled,
	}
	if p.Type != autoscaling.SimpleScaling { // Terraform sends a cooldown of 0 with every type
		p.Cooldown = opt.NonZero(opt.Value(p.Cooldown))
	}
	if p.Type == autoscaling.TargetTracking { // AWS ignores an adjustment type here, and many configurations have one
		p.AdjustmentType = ""
	}
	for _, s := range in.StepAdjustments {
		p.Aggregation = cmp.Or(p.Aggregation, "Average")
		p.Steps = append(p.Steps, autoscaling.Step{
			Lower: s.MetricIntervalLowerBound, Upper: s.MetricIntervalUpperBound, Adjustment: *s.ScalingAdjustment,
		})
	}
	var err error
	if in.TargetTrackingConfiguration != nil {
		if p.Tracking, err = decodeTracking(c.group.Name, in.TargetTrackingConfiguration); err != nil {
			return nil, err
		}
	}
	if in.PredictiveScalingConfiguration != nil {
		if p.Prediction, err = decodePrediction(c.group.Name, in.PredictiveScalingConfiguration); err != nil {
			return nil, err
		}
	}
	err = c.AutoScaling.PutPolicy(ctx, c.group, &p)
	return &model.PolicyARNType{PolicyARN: &p.ARN, Alarms: opt.Map(opt.Value(p.Tracking).Alarms, c.encodeAlarm)}, err
}

func (c *call) encodeAlarm(name string) model.Alarm {
	return model.Alarm{AlarmName: &name, AlarmARN: new(c.Alarms.ARN(c.Account(), name))}
}

func decodeTracking(group string, in *model.TargetTrackingConfiguration) (t *autoscaling.Tracking, err error) {
	t = &autoscaling.Tracking{Target: *in.TargetValue, NoScaleIn: opt.Value(in.DisableScaleIn)}
	// Keep the configuration as JSON, with its default filled in, for DescribePolicies to return.
	in.DisableScaleIn = &t.NoScaleIn
	if t.Description, err = json.Marshal(in); err != nil {
		return nil, err
	}
	switch predefined, custom := in.PredefinedMetricSpecification, in.CustomizedMetricSpecification; {
	case (predefined == nil) == (custom == nil):
		err = autoscaling.Invalid("Specify either PredefinedMetricSpecification or CustomizedMetricSpecification.")
	case custom != nil:
		t.Queries, err = customQueries(custom)
	default:
		t.Queries = []metric.Query{{ID: "m1"}}
		t.Queries[0].Stat, err = predefinedStat(group, *predefined.PredefinedMetricType,
			opt.Value(predefined.ResourceLabel))
	}
	for _, q := range t.Queries {
		t.Period = max(t.Period, q.Period, opt.Value(q.Stat).Period)
	}
	if err == nil && t.Period != 10 && t.Period != 30 && t.Period != 60 {
		err = autoscaling.Invalid("The Period of a metric must be 10, 30 or 60 seconds.")
	}
	return t, err
}

func predefinedStat(group, kind, label string) (*metric.Stat, error) {
	switch kind {
	case "ASGAverageCPUUtilization", "ASGAverageNetworkIn", "ASGAverageNetworkOut":
		if label != "" {
			return nil, autoscaling.Invalid("ResourceLabel is not supported for the metric type %s.", kind)
		}
		return &metric.Stat{Namespace: "AWS/EC2", Name: strings.TrimPrefix(kind, "ASGAverage"), Statistic: "Average",
			Period: 60, Dimensions: []metric.Dimension{{Name: "AutoScalingGroupName", Value: group}}}, nil
	case "ALBRequestCountPerTarget":
		parts := strings.Split(label, "/")
		if len(parts) != 6 || parts[0] != "app" || parts[3] != "targetgroup" {
			return nil, autoscaling.Invalid("ResourceLabel must have the form app/NAME/ID/targetgroup/NAME/ID.")
		}
		return &metric.Stat{Namespace: "AWS/ApplicationELB", Name: "RequestCountPerTarget", Statistic: "Sum",
			Period: 60, Dimensions: []metric.Dimension{
				{Name: "LoadBalancer", Value: strings.Join(parts[:3], "/")},
				{Name: "TargetGroup", Value: strings.Join(parts[3:], "/")},
			}}, nil
	}
	return nil, autoscaling.Invalid("The value %s of the parameter PredefinedMetricType is not supported.", kind)
}

func customQueries(in *model.CustomizedMetricSpecification) ([]metric.Query, error) {
	queries, single := in.Metrics, in.MetricName != nil && in.Namespace != nil && in.Statistic != nil
	if queries == nil && single {
		queries = []model.TargetTrackingMetricDataQuery{{Id: new("m1"), MetricStat: &model.TargetTrackingMetricStat{
			Metric: &model.Metric{Namespace: in.Namespace, MetricName: in.MetricName, Dimensions: in.Dimensions},
			Stat:   in.Statistic, Unit: in.Unit,
		}}}
	} else if queries == nil || cmp.Or(in.MetricName, in.Namespace, in.Statistic, in.Unit) != nil ||
		in.Dimensions != nil {
		return nil, autoscaling.Invalid("Specify either Metrics, or MetricName, Namespace and Statistic.")
	}
	return opt.Map(queries, func(q model.TargetTrackingMetricDataQuery) metric.Query {
		out := metric.Query{ID: *q.Id, Expression: opt.Value(q.Expression), Label: opt.Value(q.Label),
			Period: opt.Value(q.Period),
			Hidden: q.ReturnData != nil && !*q.ReturnData}
		if s := q.MetricStat; s != nil {
			m := opt.Value(s.Metric)
			out.Period, out.Stat = 0, &metric.Stat{
				Namespace: opt.Value(m.Namespace), Name: opt.Value(m.MetricName), Statistic: *s.Stat,
				Unit:   opt.Value(s.Unit),
				Period: *cmp.Or(s.Period, q.Period, in.Period, new(60)),
				Dimensions: opt.Map(m.Dimensions, func(d model.MetricDimension) metric.Dimension {
					return metric.Dimension{Name: *d.Name, Value: *d.Value}
				}),
			}
		}
		return out
	}), nil
}

func deletePolicy(ctx context.Context, c *call, in *model.DeletePolicyType) (*none, error) {
	return nil, c.AutoScaling.DeletePolicy(ctx, c.group, *in.PolicyName)
}

func executePolicy(ctx context.Context, c *call, in *model.ExecutePolicyType) (*none, error) {
	var breach *float64
	if (in.MetricValue == nil) != (in.BreachThreshold == nil) {
		return nil, autoscaling.Invalid("MetricValue and BreachThreshold must be specified together.")
	} else if in.MetricValue != nil {
		breach = new(*in.MetricValue - *in.BreachThreshold)
	}
	return nil, c.AutoScaling.Execute(ctx, c.group, *in.PolicyName, opt.Value(in.HonorCooldown), breach)
}

func describePolicies(ctx context.Context, c *call, in *model.DescribePoliciesType) (*model.PoliciesType, error) {
	// unread holds the first error from reading the alarms or encoding a policy.
	alarms, unread := c.AutoScaling.AlarmsByPolicy(ctx, c.Account())
	items, next, err := paged(c, in.NextToken, in.MaxRecords, func(page *page[model.ScalingPolicy]) error {
		return page.inGroup(ctx, c, in.AutoScalingGroupName, func(g *autoscaling.Group) {
			for _, p := range g.Policies {
				if matchesFilter(in.PolicyNames, p.Name, p.ARN) && matchesFilter(in.PolicyTypes, p.Type) {
					out, err := encodePolicy(g.Name, p)
					out.Alarms, unread = opt.Map(alarms[p.ARN], c.encodeAlarm), cmp.Or(unread, err)
					page.add(out, g.Name, p.Name)
				}
			}
		})
	})
	return &model.PoliciesType{ScalingPolicies: items, NextToken: next}, cmp.Or(err, unread)
}

func encodePolicy(group string, p autoscaling.Policy) (out model.ScalingPolicy, err error) {
	out = model.ScalingPolicy{
		AutoScalingGroupName: &group, PolicyName: &p.Name, PolicyARN: &p.ARN, PolicyType: &p.Type,
		AdjustmentType: opt.NonZero(p.AdjustmentType), ScalingAdjustment: p.Adjustment, Cooldown: p.Cooldown,
		MinAdjustmentMagnitude: p.MinMagnitude, MinAdjustmentStep: p.MinMagnitude, Enabled: new(!p.Disabled),
		MetricAggregationType: opt.NonZero(p.Aggregation), EstimatedInstanceWarmup: p.Warmup,
		StepAdjustments: opt.Map(p.Steps, func(s autoscaling.Step) model.StepAdjustment {
			return model.StepAdjustment{
				MetricIntervalLowerBound: s.Lower, MetricIntervalUpperBound: s.Upper, ScalingAdjustment: &s.Adjustment,
			}
		}),
	}
	if p.Tracking != nil {
		err = json.Unmarshal(p.Tracking.Description, &out.TargetTrackingConfiguration)
	} else if p.Prediction != nil {
		err = json.Unmarshal(p.Prediction.Description, &out.PredictiveScalingConfiguration)
	}
	return out, err
}
