package autoscaling

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/autoscaling/model"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/autoscaling"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

func decodePrediction(group string, in *model.PredictiveScalingConfiguration) (p *autoscaling.Prediction, err error) {
	if len(in.MetricSpecifications) != 1 {
		return nil, autoscaling.Invalid("MetricSpecifications must have exactly one member.")
	}
	in.Mode = cmp.Or(in.Mode, new("ForecastOnly"))
	m := in.MetricSpecifications[0]
	p = &autoscaling.Prediction{
		Target: *m.TargetValue, Scales: *in.Mode == "ForecastAndScale", Ahead: opt.Or(in.SchedulingBufferTime, 300),
		Load:     decodeQueries(opt.Value(m.CustomizedLoadMetricSpecification).MetricDataQueries),
		Scaling:  decodeQueries(opt.Value(m.CustomizedScalingMetricSpecification).MetricDataQueries),
		Capacity: decodeQueries(opt.Value(m.CustomizedCapacityMetricSpecification).MetricDataQueries),
	}
	if opt.Value(in.MaxCapacityBreachBehavior) == "IncreaseMaxCapacity" {
		p.Headroom = new(opt.Value(in.MaxCapacityBuffer))
	}
	if len(p.Capacity) == 0 {
		p.Capacity = []metric.Query{{ID: "m1", Stat: &metric.Stat{
			Namespace: "AWS/AutoScaling", Name: autoscaling.CapacityMetric, Statistic: "Average", Period: 60,
			Dimensions: []metric.Dimension{{Name: "AutoScalingGroupName", Value: group}},
		}}}
	}
	// Keep the configuration as JSON for DescribePolicies to return.
	p.Description, err = json.Marshal(in)
	add := func(to *[]metric.Query, kind, label *string) { // policy validation rejects a second metric later
		if kind != nil && err == nil {
			q := metric.Query{ID: "predefined" + strconv.Itoa(len(*to))}
			q.Stat, err = predictedStat(group, *kind, opt.Value(label), to == &p.Load)
			*to = append(*to, q)
		}
	}
	pair, load := opt.Value(m.PredefinedMetricPairSpecification), opt.Value(m.PredefinedLoadMetricSpecification)
	scaling := opt.Value(m.PredefinedScalingMetricSpecification)
	add(&p.Load, pair.PredefinedMetricType, pair.ResourceLabel)
	add(&p.Load, load.PredefinedMetricType, load.ResourceLabel)
	add(&p.Scaling, pair.PredefinedMetricType, pair.ResourceLabel)
	add(&p.Scaling, scaling.PredefinedMetricType, scaling.ResourceLabel)
	return p, err
}

// predictedStat returns the load or the scaling metric of a predefined type such as ASGTotalCPUUtilization.
func predictedStat(group, kind, label string, load bool) (*metric.Stat, error) {
	// Map kind to the equivalent target tracking type, which gives the scaling metric. The load metric is the Sum of
	// name.
	name := "RequestCount"
	if strings.HasPrefix(kind, "ALB") {
		kind = "ALBRequestCountPerTarget"
	} else {
		name = strings.NewReplacer("ASG", "", "Average", "", "Total", "").Replace(kind)
		kind, label = "ASGAverage"+name, ""
	}
	stat, err := predefinedStat(group, kind, label)
	if err == nil && load {
		stat.Name, stat.Statistic = name, "Sum"
	}
	return stat, err
}

func decodeQueries(list []model.MetricDataQuery) []metric.Query {
	// Convert to the target tracking types in order to reuse customQueries.
	same := opt.Map(list, func(q model.MetricDataQuery) model.TargetTrackingMetricDataQuery {
		out := model.TargetTrackingMetricDataQuery{Id: q.Id, Expression: q.Expression, ReturnData: q.ReturnData}
		if s := q.MetricStat; s != nil {
			out.MetricStat = &model.TargetTrackingMetricStat{Metric: s.Metric, Stat: s.Stat, Unit: s.Unit}
		}
		return out
	})
	queries, _ := customQueries(&model.CustomizedMetricSpecification{Metrics: same}) // fails only without queries
	return queries
}

func getPredictiveScalingForecast(
	ctx context.Context, c *call, in *model.GetPredictiveScalingForecastType,
) (*model.GetPredictiveScalingForecastAnswer, error) {
	g, err := c.find(ctx, *in.AutoScalingGroupName)
	if err != nil {
		return nil, err
	}
	n := slices.IndexFunc(g.Policies, func(p autoscaling.Policy) bool { return p.Name == *in.PolicyName })
	if n < 0 || g.Policies[n].Prediction == nil {
		return nil, autoscaling.Invalid("The group has no predictive scaling policy '%s'.", *in.PolicyName)
	}
	shown, err := encodePolicy(g.Name, g.Policies[n])
	if err != nil {
		return nil, err
	}
	now, hours, loads, capacities := time.Now(), []time.Time{}, []float64{}, []float64{}
	var asked []time.Time
	for hour := now.Truncate(time.Hour); hour.Sub(now) < 48*time.Hour; hour = hour.Add(time.Hour) {
		if !hour.Before(*in.StartTime) && hour.Before(*in.EndTime) {
			asked = append(asked, hour)
		}
	}
	all, err := c.AutoScaling.Forecasts(ctx, g.Account, g.Policies[n].Prediction, asked)
	if err != nil {
		return nil, err
	}
	for k, f := range all {
		if f != nil {
			hours, loads, capacities = append(hours, asked[k]), append(loads, f.Load), append(capacities, f.Capacity)
		}
	}
	return &model.GetPredictiveScalingForecastAnswer{
		UpdateTime: &now, CapacityForecast: &model.CapacityForecast{Timestamps: hours, Values: capacities},
		LoadForecast: []model.LoadForecast{{Timestamps: hours, Values: loads,
			MetricSpecification: &shown.PredictiveScalingConfiguration.MetricSpecifications[0]}},
	}, nil
}
