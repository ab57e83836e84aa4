package logs

import (
	"context"
	"iter"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/logs/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/loggroup"
	"github.com/aureole-cloud/aureole/core/services/loggroup/pattern"
)

func putMetricFilter(_ context.Context, c call, in *model.PutMetricFilterRequest) (none, error) {
	if opt.Value(in.ApplyOnTransformedLogs) {
		return none{}, loggroup.Invalid("applyOnTransformedLogs is not supported: this server has no transformers.")
	}
	t := in.MetricTransformations[0]
	return none{}, c.g.PutFilter(c.tx, &loggroup.Filter{
		Name: in.FilterName, Pattern: *in.FilterPattern, Namespace: *t.MetricNamespace, Metric: *t.MetricName,
		Unit: t.Unit, Value: *t.MetricValue, Default: t.DefaultValue, Dimensions: t.Dimensions,
	})
}

func deleteMetricFilter(_ context.Context, c call, in *model.DeleteMetricFilterRequest) (none, error) {
	return none{}, c.g.DeleteFilter(c.tx, in.FilterName)
}

func describeMetricFilters(
	_ context.Context, c call, in *model.DescribeMetricFiltersRequest,
) (*model.DescribeMetricFiltersResponse, error) {
	page, next, err := pageOf(in.NextToken, in.Limit, func(after string) iter.Seq2[table.Row[loggroup.Filter], error] {
		return loggroup.Filters(c.tx, c.g.Name, after)
	}, func(f *loggroup.Filter) bool {
		return strings.HasPrefix(f.Name, in.FilterNamePrefix) && matchesFilter(opt.Value(in.MetricName), f.Metric) &&
			matchesFilter(opt.Value(in.MetricNamespace), f.Namespace)
	})
	out := &model.DescribeMetricFiltersResponse{MetricFilters: []model.MetricFilter{}, NextToken: next}
	for _, f := range page {
		out.MetricFilters = append(out.MetricFilters, model.MetricFilter{
			FilterName: &f.Name, FilterPattern: &f.Pattern, LogGroupName: &f.Group, CreationTime: &f.Created,
			ApplyOnTransformedLogs: new(false), MetricTransformations: []model.MetricTransformation{{
				MetricName: &f.Metric, MetricNamespace: &f.Namespace, MetricValue: &f.Value, Unit: f.Unit,
				DefaultValue: f.Default, Dimensions: f.Dimensions,
			}},
		})
	}
	return out, err
}

func testMetricFilter(
	_ context.Context, _ *awsjson.Request, in *model.TestMetricFilterRequest,
) (*model.TestMetricFilterResponse, error) {
	p, err := loggroup.ParsePattern(*in.FilterPattern)
	if err != nil {
		return nil, err
	}
	out := &model.TestMetricFilterResponse{Matches: []model.MetricFilterMatchRecord{}}
	for i, text := range in.LogEventMessages {
		if m := (&pattern.Message{Text: text}); p.Match(m) {
			out.Matches = append(out.Matches, model.MetricFilterMatchRecord{
				EventNumber: new(int64(i + 1)), EventMessage: &text, ExtractedValues: p.Fields(m),
			})
		}
	}
	return out, nil
}

// describeSubscriptionFilters always returns an empty list, because subscription filters are not supported. It exists
// for tools that enumerate a log group's settings.
func describeSubscriptionFilters(
	context.Context, call, *model.DescribeSubscriptionFiltersRequest,
) (*model.DescribeSubscriptionFiltersResponse, error) {
	return &model.DescribeSubscriptionFiltersResponse{SubscriptionFilters: []model.SubscriptionFilter{}}, nil
}
