package cloudwatch

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// permit decides the action of a request, and further actions, on each alarm. keys are those of the request.
func (s *service) permit(ctx context.Context, r *request, keys map[string][]string, further ...string) alarm.Permit {
	return func(name string, a *alarm.Alarm) error {
		q := iam.Request{Resource: s.alarms.ARN(r.Who.AccountID, name), Context: maps.Collect(maps.All(keys))}
		if a != nil {
			for key, value := range a.Tags {
				iam.AddTagCondition(q.Context, "aws:resourcetag/", key, value)
			}
		}
		for _, q.Action = range append([]string{r.Action}, further...) {
			if err := r.Authorize(ctx, q); err != nil {
				return err
			}
		}
		return nil
	}
}

func (s *service) putMetricAlarm(ctx context.Context, r *request, in *model.PutMetricAlarmInput) (none, error) {
	d := alarm.Definition{
		Name: in.AlarmName, Description: awsjson.Value(in.AlarmDescription), AsList: len(in.Metrics) > 0,
		Comparison: in.ComparisonOperator, Threshold: awsjson.Value(in.Threshold),
		EvaluationPeriods: awsjson.Value(in.EvaluationPeriods), DatapointsToAlarm: awsjson.Value(in.DatapointsToAlarm),
		MissingData: in.TreatMissingData, LowSamples: in.EvaluateLowSampleCountPercentile,
		ActionsDisabled: !awsjson.Or(in.ActionsEnabled, true),
		AlarmActions:    in.AlarmActions, OKActions: in.OKActions, InsufficientActions: in.InsufficientDataActions,
	}
	tags, keys, badTags := decodeTags(in.Tags)
	if len(d.Actions()) > 0 {
		keys["cloudwatch:alarmactions"] = d.Actions()
	}
	may := s.permit(ctx, r, keys)
	if len(tags) > 0 {
		may = s.permit(ctx, r, keys, "cloudwatch:TagResource")
	}
	var badQueries error
	d.Queries, badQueries = queriesOf(r.Who.AccountID, in)
	by := alarm.Author{Principal: r.Who.Ref(), Keys: r.Conditions()}
	return none{}, s.alarms.Put(ctx, by, d, tags, func(name string, a *alarm.Alarm) error {
		return cmp.Or(may(name, a), badTags, badQueries)
	})
}

func queriesOf(account string, in *model.PutMetricAlarmInput) ([]metric.Query, error) {
	extended, problem := awsjson.Value(in.ExtendedStatistic), ""
	switch {
	case in.Threshold == nil || in.EvaluationPeriods == nil || in.ComparisonOperator == "":
		problem = "The parameters Threshold, EvaluationPeriods and ComparisonOperator are required."
	case len(in.Metrics) > 0:
		if in.Namespace+in.MetricName+in.Statistic+extended+in.Unit == "" && in.Period == nil &&
			len(in.Dimensions) == 0 {
			return decodeQueries(account, in.Metrics)
		}
		problem = "The parameter Metrics cannot be used with Namespace, MetricName, Dimensions, Period, Unit, " +
			"Statistic or ExtendedStatistic."
	case in.Namespace == "" || in.MetricName == "" || in.Period == nil:
		problem = "The parameters Namespace, MetricName and Period are required unless Metrics is specified."
	case (in.Statistic == "") == (extended == ""):
		problem = "Exactly one of the parameters Statistic and ExtendedStatistic must be specified."
	case extended != "" && !metric.IsPercentile(extended):
		problem = "The value " + errs.Clip(extended) + " for parameter ExtendedStatistic is not supported."
	default:
		return []metric.Query{{ID: "m1", Stat: &metric.Stat{
			Namespace: in.Namespace, Name: in.MetricName, Dimensions: decodeDimensions(in.Dimensions), Unit: in.Unit,
			Statistic: in.Statistic + extended, Period: *in.Period,
		}}}, nil
	}
	return nil, invalid(metric.ValidationError, "%s", problem)
}

func (s *service) encodeAlarm(a *alarm.Alarm) model.MetricAlarm {
	changed := &awsjson.Time{Time: a.Changed}
	out := model.MetricAlarm{
		AlarmName: &a.Name, AlarmArn: new(s.alarms.ARN(a.Account, a.Name)), Dimensions: []model.Dimension{},
		AlarmDescription: awsjson.Optional(a.Description), ActionsEnabled: new(!a.ActionsDisabled),
		AlarmActions: append([]string{}, a.AlarmActions...), OKActions: append([]string{}, a.OKActions...),
		StateValue: new(string(a.State)), StateReason: &a.Reason, StateReasonData: awsjson.Optional(a.ReasonData),
		StateUpdatedTimestamp: changed, StateTransitionedTimestamp: changed,
		EvaluationPeriods: &a.EvaluationPeriods, DatapointsToAlarm: awsjson.Optional(a.DatapointsToAlarm),
		Threshold: &a.Threshold, ComparisonOperator: &a.Comparison, TreatMissingData: awsjson.Optional(a.MissingData),
		InsufficientDataActions:            append([]string{}, a.InsufficientActions...),
		EvaluateLowSampleCountPercentile:   awsjson.Optional(a.LowSamples),
		AlarmConfigurationUpdatedTimestamp: &awsjson.Time{Time: a.Configured},
	}
	stat := a.Stat()
	if stat == nil {
		out.Metrics = convert(a.Queries, encodeQuery)
		return out
	}
	out.Namespace, out.MetricName, out.Dimensions = &stat.Namespace, &stat.Name, encodeDimensions(stat.Dimensions)
	if out.Period, out.Unit = &stat.Period, awsjson.Optional(stat.Unit); metric.IsPercentile(stat.Statistic) {
		out.ExtendedStatistic = &stat.Statistic
	} else {
		out.Statistic = &stat.Statistic
	}
	return out
}

// authorizeListing decides a request for the alarms with some names, or for all alarms if there is no name.
func (s *service) authorizeListing(ctx context.Context, r *request, names []string) ([]*alarm.Alarm, error) {
	if len(names) == 0 {
		return nil, s.permit(ctx, r, nil)("*", nil)
	}
	return s.alarms.Get(ctx, r.Who.AccountID, names, s.permit(ctx, r, nil))
}

func wantsMetricAlarms(types []string) bool {
	return len(types) == 0 || slices.Contains(types, "MetricAlarm")
}

func (s *service) describeAlarms(
	ctx context.Context, r *request, in *model.DescribeAlarmsInput,
) (*model.DescribeAlarmsOutput, error) {
	match := func(a *alarm.Alarm) bool {
		hasPrefix := func(action string) bool { return strings.HasPrefix(action, in.ActionPrefix) }
		return wantsMetricAlarms(in.AlarmTypes) && (in.StateValue == "" || in.StateValue == string(a.State)) &&
			(in.ActionPrefix == "" || slices.ContainsFunc(a.Actions(), hasPrefix))
	}
	token, limit := awsjson.Value(in.NextToken), awsjson.Or(in.MaxRecords, 100)
	page, err := s.authorizeListing(ctx, r, in.AlarmNames)
	switch {
	case err != nil:
	case len(in.AlarmNames) == 0:
		page, token, err = s.alarms.List(ctx, r.Who.AccountID, in.AlarmNamePrefix, match, token, limit)
	case in.AlarmNamePrefix != "":
		err = invalid(metric.ValidationError, "The parameters AlarmNames and AlarmNamePrefix are mutually exclusive.")
	default:
		var ok bool
		page = slices.DeleteFunc(page, func(a *alarm.Alarm) bool { return !match(a) })
		if page, token, ok = awsjson.Page(page, func(a *alarm.Alarm) string { return a.Name }, token, limit); !ok {
			err = invalid(metric.InvalidToken, "The next token is not valid.")
		}
	}
	return &model.DescribeAlarmsOutput{
		MetricAlarms: convert(page, s.encodeAlarm), CompositeAlarms: []model.CompositeAlarm{},
		NextToken: awsjson.Optional(token),
	}, err
}

func (s *service) describeAlarmsForMetric(
	ctx context.Context, r *request, in *model.DescribeAlarmsForMetricInput,
) (*model.DescribeAlarmsForMetricOutput, error) {
	if err := r.Authorize(ctx, iam.Request{}); err != nil {
		return nil, err
	}
	dimensions := decodeDimensions(in.Dimensions)
	all, _, err := s.alarms.List(ctx, r.Who.AccountID, "", func(a *alarm.Alarm) bool {
		q := a.Stat()
		return q != nil && q.Namespace == in.Namespace && q.Name == in.MetricName &&
			metric.SameDimensions(q.Dimensions, dimensions) && awsjson.Or(in.Period, q.Period) == q.Period &&
			cmp.Or(in.Statistic, awsjson.Value(in.ExtendedStatistic), q.Statistic) == q.Statistic &&
			cmp.Or(in.Unit, q.Unit) == q.Unit
	}, "", math.MaxInt) // the action has no pages
	return &model.DescribeAlarmsForMetricOutput{MetricAlarms: convert(all, s.encodeAlarm)}, err
}

func (s *service) describeAlarmHistory(
	ctx context.Context, r *request, in *model.DescribeAlarmHistoryInput,
) (*model.DescribeAlarmHistoryOutput, error) {
	var names []string
	if in.AlarmName != "" {
		names = []string{in.AlarmName}
	}
	if _, err := s.authorizeListing(ctx, r, names); err != nil || !wantsMetricAlarms(in.AlarmTypes) {
		return &model.DescribeAlarmHistoryOutput{AlarmHistoryItems: []model.AlarmHistoryItem{}}, err
	}
	page, next, err := s.alarms.History(ctx, r.Who.AccountID, alarm.HistoryFilter{
		Alarm: in.AlarmName, Type: in.HistoryItemType, OldestFirst: in.ScanBy == "TimestampAscending",
		Start: awsjson.Value(in.StartDate).Time, End: awsjson.Value(in.EndDate).Time,
	}, awsjson.Value(in.NextToken), awsjson.Or(in.MaxRecords, 100))
	items := convert(page, func(e alarm.Event) model.AlarmHistoryItem {
		return model.AlarmHistoryItem{
			AlarmName: &e.Alarm, AlarmType: new("MetricAlarm"), Timestamp: &awsjson.Time{Time: e.Time},
			HistoryItemType: &e.Type, HistorySummary: &e.Summary, HistoryData: &e.Data,
		}
	})
	return &model.DescribeAlarmHistoryOutput{AlarmHistoryItems: items, NextToken: awsjson.Optional(next)}, err
}

func (s *service) deleteAlarms(ctx context.Context, r *request, in *model.DeleteAlarmsInput) (none, error) {
	return none{}, s.alarms.Delete(ctx, r.Who.AccountID, in.AlarmNames, s.permit(ctx, r, nil))
}

func (s *service) enableAlarmActions(ctx context.Context, r *request, in *model.EnableAlarmActionsInput) (none, error) {
	return none{}, s.alarms.EnableActions(ctx, r.Who.AccountID, in.AlarmNames, true, s.permit(ctx, r, nil))
}

func (s *service) disableAlarmActions(ctx context.Context, r *request, in *model.DisableAlarmActionsInput) (none,
	error) {
	return none{}, s.alarms.EnableActions(ctx, r.Who.AccountID, in.AlarmNames, false, s.permit(ctx, r, nil))
}

func (s *service) setAlarmState(ctx context.Context, r *request, in *model.SetAlarmStateInput) (none, error) {
	return none{}, s.alarms.SetState(ctx, r.Who.AccountID, in.AlarmName, alarm.Status{
		State: alarm.State(in.StateValue), Reason: *in.StateReason, ReasonData: awsjson.Value(in.StateReasonData),
	}, s.permit(ctx, r, nil))
}
