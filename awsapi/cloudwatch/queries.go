package cloudwatch

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

func decodeQueries(account string, list []model.MetricDataQuery) (queries []metric.Query, _ error) {
	for _, in := range list {
		if cmp.Or(in.AccountId, account) != account {
			return nil, invalid(metric.ValidationError, "This server supports only the caller's account as AccountId.")
		}
		q := metric.Query{
			ID: in.Id, Expression: in.Expression, Period: opt.Value(in.Period), Label: opt.Value(in.Label),
			Hidden: !opt.Or(in.ReturnData, true),
		}
		if stat := in.MetricStat; stat != nil {
			q.Stat = &metric.Stat{
				Namespace: stat.Metric.Namespace, Name: stat.Metric.MetricName, Unit: stat.Unit, Statistic: *stat.Stat,
				Dimensions: decodeDimensions(stat.Metric.Dimensions), Period: *stat.Period,
			}
		}
		queries = append(queries, q)
	}
	return queries, nil
}

func encodeQuery(q metric.Query) model.MetricDataQuery {
	out := model.MetricDataQuery{
		Id: q.ID, Expression: q.Expression, Period: opt.NonZero(q.Period), Label: opt.NonZero(q.Label),
		ReturnData: new(!q.Hidden),
	}
	if stat := q.Stat; stat != nil {
		out.MetricStat = &model.MetricStat{Period: &stat.Period, Stat: &stat.Statistic, Unit: stat.Unit}
		out.MetricStat.Metric = &model.Metric{
			Namespace: stat.Namespace, MetricName: stat.Name, Dimensions: encodeDimensions(stat.Dimensions),
		}
	}
	return out
}

// datapoint identifies one value of the results. A page token encodes the page's first datapoint.
type datapoint struct {
	time   int64
	series int
}

const tokenFormat = "%d/%d"

// getMetricData evaluates the whole range for each page, so that pages do not change the results of metric math.
func (s *service) getMetricData(
	ctx context.Context, account string, in *model.GetMetricDataInput,
) (*model.GetMetricDataOutput, error) {
	queries, err := decodeQueries(account, in.MetricDataQueries)
	if err != nil {
		return nil, err
	}
	zone, err := time.Parse("-0700", opt.Or(opt.Value(in.LabelOptions).Timezone, "+0000"))
	if err != nil {
		return nil, invalid(metric.ValidationError, "The parameter LabelOptions.Timezone must have the form +0130.")
	}
	_, offset := zone.Zone()
	var first *datapoint
	if token := opt.Value(in.NextToken); token != "" {
		first = new(datapoint)
		if _, err := fmt.Sscanf(token, tokenFormat, &first.time, &first.series); err != nil {
			return nil, invalid(metric.InvalidToken, "The next token is not valid.")
		}
	}
	start, end, err := rangeOf(metric.ValidationError, in.StartTime, in.EndTime, cmp.Or(metric.PeriodOf(queries), 60))
	if err != nil {
		return nil, err
	}
	results, err := s.metrics.Evaluate(ctx, account, queries, start, end)
	for i := range results {
		results[i].ExpandLabel(account, s.region, time.Now().In(time.FixedZone("", offset)))
	}
	return encodeResults(in, results, first), err
}

func encodeResults(in *model.GetMetricDataInput, results []metric.Series, first *datapoint) *model.GetMetricDataOutput {
	order := func(a, b datapoint) int {
		if in.ScanBy != "TimestampAscending" {
			a.time, b.time = b.time, a.time
		}
		return cmp.Or(cmp.Compare(a.time, b.time), cmp.Compare(a.series, b.series))
	}
	var points []datapoint
	for i, series := range results {
		for at := range series.Values {
			if p := (datapoint{at, i}); first == nil || order(p, *first) >= 0 {
				points = append(points, p)
			}
		}
	}
	slices.SortFunc(points, order)
	out := &model.GetMetricDataOutput{Messages: []model.MessageData{}}
	out.MetricDataResults = opt.Map(results, func(s metric.Series) model.MetricDataResult {
		return model.MetricDataResult{
			Id: &s.ID, Label: &s.Label, StatusCode: new("Complete"), Timestamps: []awsjson.Time{}, Values: []float64{},
		}
	})
	limit := min(opt.Or(in.MaxDatapoints, metric.MaxPoints), metric.MaxPoints)
	for n, p := range points {
		to := &out.MetricDataResults[p.series]
		if n < limit {
			to.Timestamps = append(to.Timestamps, timeOf(p.time))
			to.Values = append(to.Values, results[p.series].Values[p.time])
		} else {
			*to.StatusCode = "PartialData"
			if n == limit {
				out.NextToken = new(fmt.Sprintf(tokenFormat, p.time, p.series))
			}
		}
	}
	return out
}
