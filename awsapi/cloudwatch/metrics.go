package cloudwatch

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

func (s *service) putMetricData(ctx context.Context, r *request, in *model.PutMetricDataInput) (none, error) {
	given, err := allData(in)
	data := make([]metric.Datum, len(given))
	for i := 0; i < len(data) && err == nil; i++ {
		d := &given[i]
		data[i] = metric.Datum{
			Value:      metric.Value{Name: d.MetricName, Unit: cmp.Or(d.Unit, "None")},
			Dimensions: decodeDimensions(d.Dimensions), HighResolution: opt.Value(d.StorageResolution) == 1,
			Time: opt.Or(d.Timestamp, awsjson.Time{Time: r.Start}).Time,
		}
		data[i].Data, err = decodeSamples(fmt.Sprintf("MetricData.member.%d.", i+1), d)
	}
	if err != nil {
		return none{}, err
	}
	return none{}, s.metrics.Put(ctx, r.Who.AccountID, in.Namespace, data)
}

// allData merges a request's MetricData and EntityMetricData. An entity is not part of a metric's identity, and is not
// stored.
func allData(in *model.PutMetricDataInput) ([]model.MetricDatum, error) {
	const maxData = 1000
	all := slices.Clip(in.MetricData)
	for _, e := range in.EntityMetricData {
		switch keys := opt.Value(e.Entity).KeyAttributes; {
		case in.StrictEntityValidation == nil:
			return nil, invalid(missingParameter, "The parameter StrictEntityValidation is required.")
		case *in.StrictEntityValidation && (keys["Type"] == "" || keys["Name"]+keys["Identifier"] == ""):
			return nil, invalid(metric.InvalidValue, "KeyAttributes must have a Type, and a Name or an Identifier.")
		case len(all)+len(e.MetricData) > maxData:
			return nil, invalid(metric.InvalidValue, "A request may have at most %d metric data items.", maxData)
		}
		all = append(all, e.MetricData...)
	}
	if len(all) == 0 {
		return nil, invalid(missingParameter, "The parameter MetricData is required.")
	}
	return all, nil
}

// decodeSamples returns the samples of a datum. at is the field name prefix for error messages.
func decodeSamples(at string, d *model.MetricDatum) (all metric.Distribution, _ error) {
	exclusive := func(a, b string) error {
		return invalid(metric.InvalidCombination,
			"The parameters %s and %s are mutually exclusive and you have specified both.", at+a, at+b)
	}
	switch set, resolution := d.StatisticValues, opt.Or(d.StorageResolution, 60); {
	case resolution != 1 && resolution != 60:
		return all, invalid(metric.InvalidValue, "The parameter %sStorageResolution must be 1 or 60.", at)
	case d.Value != nil && len(d.Values) > 0:
		return all, exclusive("Value", "Values")
	case d.Value != nil && set != nil:
		return all, exclusive("Value", "StatisticValues")
	case len(d.Counts) > 0 && len(d.Counts) != len(d.Values):
		return all, invalid(metric.InvalidValue, "The parameters %sValues and %sCounts must be of the same size.", at,
			at)
	case slices.ContainsFunc(d.Counts, func(n float64) bool { return n < 0 }):
		return all, invalid(metric.InvalidValue, "The parameter %sCounts must not be negative.", at)
	case d.Value != nil:
		all.Add(*d.Value, 1)
	case set == nil && len(d.Values) == 0:
		return all, invalid(metric.InvalidCombination,
			"At least one of the parameters %[1]sValue, %[1]sValues and %[1]sStatisticValues must be specified.", at)
	// CloudWatch's documented range extends to 2^360; a count below its reciprocal is treated as zero.
	case set != nil && (*set.SampleCount < 0x1p-360 || *set.Minimum > *set.Maximum):
		return all, invalid(metric.InvalidValue, "In the parameter %sStatisticValues, SampleCount must be greater "+
			"than 0, and Maximum must not be less than Minimum.", at)
	}
	for i, x := range d.Values {
		if len(d.Counts) == 0 {
			all.Add(x, 1)
		} else {
			all.Add(x, d.Counts[i])
		}
	}
	if set := d.StatisticValues; set != nil { // AWS's agent sends exact statistics together with rounded values
		all.Count, all.Sum, all.Min, all.Max = *set.SampleCount, *set.Sum, *set.Minimum, *set.Maximum
	}
	return all, nil
}

// rangeOf returns a range in Unix seconds. As in AWS, its start is rounded down to the minute, or to a shorter period.
func rangeOf(code errs.Reason, from, to *awsjson.Time, period int) (start, end int64, _ error) {
	if !from.Before(to.Time) {
		return 0, 0, invalid(code, "The parameter StartTime must be less than the parameter EndTime.")
	}
	// The end is rounded up to a whole second.
	return from.Truncate(time.Duration(min(period, 60)) * time.Second).Unix(), to.Add(time.Second - 1).Unix(), nil
}

// maxDatapoints is how many periods GetMetricStatistics may be asked for.
const maxDatapoints = 1440

func (s *service) getMetricStatistics(
	ctx context.Context, account string, in *model.GetMetricStatisticsInput,
) (*model.GetMetricStatisticsOutput, error) {
	q := metric.Stat{
		Namespace: in.Namespace, Name: in.MetricName, Dimensions: decodeDimensions(in.Dimensions), Unit: in.Unit,
		Statistic: "Sum", Period: *in.Period,
	}
	// The loop assigns q.Statistic, which stays "Sum" only if no extended statistic is requested.
	for _, q.Statistic = range in.ExtendedStatistics {
		if !metric.IsExtended(q.Statistic) {
			return nil, invalid(metric.InvalidValue, "The value %s for parameter ExtendedStatistics is not supported.",
				errs.Clip(q.Statistic))
		}
	}
	start, end, err := rangeOf(metric.InvalidValue, in.StartTime, in.EndTime, q.Period)
	switch asked := (in.EndTime.Unix() - in.StartTime.Unix()) / int64(q.Period); {
	case err != nil:
		return nil, err
	case len(in.Statistics)+len(in.ExtendedStatistics) == 0:
		return nil, invalid(metric.InvalidCombination, "Must specify either Statistics or ExtendedStatistics.")
	case asked > maxDatapoints:
		return nil, invalid(metric.InvalidCombination,
			"You have requested up to %d datapoints, which exceeds the limit "+
				"of %d. You may reduce the datapoints requested by increasing Period, or decreasing the time range.",
			asked, maxDatapoints)
	}
	points, err := s.metrics.Read(ctx, account, &q, start, end)
	datapoints := opt.Map(points, func(p metric.Point) model.Datapoint { return encodePoint(in, p) })
	return &model.GetMetricStatisticsOutput{Label: &in.MetricName, Datapoints: datapoints}, err
}

func encodePoint(in *model.GetMetricStatisticsInput, p metric.Point) model.Datapoint {
	asked := func(name string) *float64 {
		if x, ok := p.Data.Statistic(name); ok && slices.Contains(in.Statistics, name) {
			return &x
		}
		return nil
	}
	out := model.Datapoint{
		Timestamp: new(timeOf(p.Time)), Unit: &p.Unit, SampleCount: asked("SampleCount"), Sum: asked("Sum"),
		Average: asked("Average"), Minimum: asked("Minimum"), Maximum: asked("Maximum"),
	}
	if len(in.ExtendedStatistics) > 0 {
		out.ExtendedStatistics = map[string]float64{}
	}
	for _, name := range in.ExtendedStatistics {
		if x, ok := p.Data.Statistic(name); ok {
			out.ExtendedStatistics[name] = x
		}
	}
	return out
}

func (s *service) listMetrics(
	ctx context.Context, account string, in *model.ListMetricsInput,
) (*model.ListMetricsOutput, error) {
	if cmp.Or(in.OwningAccount, account) != account {
		return nil, invalid(metric.InvalidValue, "This server supports only the caller's account as OwningAccount.")
	}
	page, next, err := s.metrics.List(ctx, account, metric.Filter{
		Namespace: in.Namespace, Name: in.MetricName, Recent: in.RecentlyActive != "",
		Dimensions: opt.Map(in.Dimensions,
			func(d model.DimensionFilter) metric.Dimension { return metric.Dimension(d) }),
	}, opt.Value(in.NextToken))
	out := &model.ListMetricsOutput{NextToken: opt.NonZero(next)}
	out.Metrics = opt.Map(page, func(m metric.Metric) model.Metric {
		return model.Metric{Namespace: m.Namespace, MetricName: m.Name, Dimensions: encodeDimensions(m.Dimensions)}
	})
	if opt.Value(in.IncludeLinkedAccounts) {
		out.OwningAccounts = slices.Repeat([]string{account}, len(page))
	}
	return out, err
}
