package cloudwatch

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awsapi/cloudwatch/model"
	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/awsjson"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

func (s *service) putMetricAlarm(ctx context.Context, c call, in *model.PutMetricAlarmInput) (none, error) {
	d := alarm.Definition{
		Name: in.AlarmName, Description: opt.Value(in.AlarmDescription), AsList: len(in.Metrics) > 0,
		Comparison: in.ComparisonOperator, Threshold: opt.Value(in.Threshold),
		EvaluationPeriods: opt.Value(in.EvaluationPeriods), DatapointsToAlarm: opt.Value(in.DatapointsToAlarm),
		MissingData: in.TreatMissingData, LowSamples: in.EvaluateLowSampleCountPercentile,
		ActionsDisabled: !opt.Or(in.ActionsEnabled, true),
		AlarmActions:    in.AlarmActions, OKActions: in.OKActions, InsufficientActions: in.InsufficientDataActions,
	}
	var err error
	if d.Queries, err = queriesOf(c.Who.AccountID, in); err != nil {
		return none{}, err
	}
	return none{}, s.alarms.Put(ctx, c.Tx, c.Who.Author(), d, decodeTags(in.Tags))
}

func queriesOf(account string, in *model.PutMetricAlarmInput) ([]metric.Query, error) {
	extended, problem := opt.Value(in.ExtendedStatistic), ""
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
	case extended != "" && !metric.IsExtended(extended):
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
		AlarmDescription: opt.NonZero(a.Description), ActionsEnabled: new(!a.ActionsDisabled),
		AlarmActions: append([]string{}, a.AlarmActions...), OKActions: append([]string{}, a.OKActions...),
		StateValue: new(string(a.State)), StateReason: &a.Reason, StateReasonData: opt.NonZero(a.ReasonData),
		StateUpdatedTimestamp: changed, StateTransitionedTimestamp: changed,
		EvaluationPeriods: &a.EvaluationPeriods, DatapointsToAlarm: opt.NonZero(a.DatapointsToAlarm),
		Threshold: &a.Threshold, ComparisonOperator: &a.Comparison, TreatMissingData: opt.NonZero(a.MissingData),
		InsufficientDataActions:            append([]string{}, a.InsufficientActions...),
		EvaluateLowSampleCountPercentile:   opt.NonZero(a.LowSamples),
		AlarmConfigurationUpdatedTimestamp: &awsjson.Time{Time: a.Configured},
	}
	// Stat is nil unless the alarm was defined on a single metric, without a Metrics list.
	stat := a.Stat()
	if stat == nil {
		out.Metrics = opt.Map(a.Queries, encodeQuery)
		return out
	}
	out.Namespace, out.MetricName, out.Dimensions = &stat.Namespace, &stat.Name, encodeDimensions(stat.Dimensions)
	out.Period, out.Unit = &stat.Period, opt.NonZero(stat.Unit)
	if metric.IsExtended(stat.Statistic) {
		out.ExtendedStatistic = &stat.Statistic
	} else {
		out.Statistic = &stat.Statistic
	}
	return out
}

// alarmTypes returns the types that a request asks for.
func alarmTypes(given []string) []string {
	if len(given) == 0 {
		return []string{"MetricAlarm"}
	}
	return given
}

func (s *service) describeAlarms(
	_ context.Context, c call, in *model.DescribeAlarmsInput,
) (*model.DescribeAlarmsOutput, error) {
	match := func(a *alarm.Alarm) bool {
		hasPrefix := func(action string) bool { return strings.HasPrefix(action, in.ActionPrefix) }
		return slices.Contains(alarmTypes(in.AlarmTypes), a.Type()) &&
			(in.StateValue == "" || in.StateValue == string(a.State)) &&
			(in.ActionPrefix == "" || slices.ContainsFunc(a.Actions(), hasPrefix))
	}
	if len(in.AlarmNames) > 0 && in.AlarmNamePrefix != "" {
		return nil,
			invalid(metric.ValidationError, "The parameters AlarmNames and AlarmNamePrefix are mutually exclusive.")
	}
	p, err := awshttp.NewPager[*alarm.Alarm]("", opt.Value(in.NextToken), opt.Or(in.MaxRecords, 100),
		invalid(metric.InvalidToken, "The next token is not valid."))
	if err != nil {
		return nil, err
	}
	related := in.ChildrenOfAlarmName+in.ParentsOfAlarmName != ""
	// offer adds a matching alarm to the page, and reports whether to continue. Filters do not apply to relatives.
	offer := func(a *alarm.Alarm) bool { return !related && !match(a) || p.Add(a, a.Name) }
	if related {
		c.alarms, err = relatives(c.Tx, in)
	} else if len(in.AlarmNames) == 0 {
		err = alarm.Each(c.Tx.View, c.Tx.Account, table.Range{Prefix: in.AlarmNamePrefix, After: p.After}, offer)
	}
	// c.alarms holds the relatives, or the alarms in AlarmNames, which authorization loaded.
	for _, a := range c.alarms {
		offer(a)
	}
	out := &model.DescribeAlarmsOutput{
		MetricAlarms: []model.MetricAlarm{}, CompositeAlarms: []model.CompositeAlarm{}, NextToken: p.Next,
	}
	for _, a := range p.Items {
		if a.Composite != nil {
			out.CompositeAlarms = append(out.CompositeAlarms, s.encodeComposite(a))
		} else {
			out.MetricAlarms = append(out.MetricAlarms, s.encodeAlarm(a))
		}
	}
	return out, err
}

func (s *service) describeAlarmsForMetric(
	_ context.Context, r *request, in *model.DescribeAlarmsForMetricInput,
) (*model.DescribeAlarmsForMetricOutput, error) {
	dimensions := decodeDimensions(in.Dimensions)
	var all []*alarm.Alarm // the action has no pages
	err := alarm.Each(r.Tx.View, r.Tx.Account, table.Range{}, func(a *alarm.Alarm) bool {
		// An omitted period, statistic or unit matches any value.
		if q := a.Stat(); q != nil && q.Namespace == in.Namespace && q.Name == in.MetricName &&
			metric.SameDimensions(q.Dimensions, dimensions) && opt.Or(in.Period, q.Period) == q.Period &&
			cmp.Or(in.Statistic, opt.Value(in.ExtendedStatistic), q.Statistic) == q.Statistic &&
			cmp.Or(in.Unit, q.Unit) == q.Unit {
			all = append(all, a)
		}
		return true
	})
	return &model.DescribeAlarmsForMetricOutput{MetricAlarms: opt.Map(all, s.encodeAlarm)}, err
}

func (s *service) describeAlarmHistory(
	ctx context.Context, r *request, in *model.DescribeAlarmHistoryInput,
) (*model.DescribeAlarmHistoryOutput, error) {
	page, next, err := s.alarms.History(ctx, r.Who.AccountID, alarm.HistoryFilter{
		Alarm: in.AlarmName, Type: in.HistoryItemType, OldestFirst: in.ScanBy == "TimestampAscending",
		Start: opt.Value(in.StartDate).Time, End: opt.Value(in.EndDate).Time, AlarmTypes: alarmTypes(in.AlarmTypes),
	}, opt.Value(in.NextToken), opt.Or(in.MaxRecords, 100))
	items := opt.Map(page, func(e alarm.Event) model.AlarmHistoryItem {
		return model.AlarmHistoryItem{
			AlarmName: &e.Alarm, AlarmType: &e.AlarmType, Timestamp: &awsjson.Time{Time: e.Time},
			HistoryItemType: &e.Type, HistorySummary: &e.Summary, HistoryData: &e.Data,
		}
	})
	return &model.DescribeAlarmHistoryOutput{AlarmHistoryItems: items, NextToken: opt.NonZero(next)}, err
}

// each calls change for the alarms of a call.
func (c call) each(change func(*alarm.Alarm) error) (none, error) {
	for _, a := range c.alarms {
		if err := change(a); err != nil {
			return none{}, err
		}
	}
	return none{}, nil
}

func deleteAlarms(_ context.Context, c call, in *model.DeleteAlarmsInput) (none, error) {
	composites := 0
	return c.each(func(a *alarm.Alarm) error {
		if a.Composite != nil {
			if composites++; composites > 1 {
				return invalid(metric.ValidationError, "A call can delete at most one composite alarm.")
			}
		}
		parents, err := alarm.Parents(c.Tx.View, a.Account, a.Name)
		if err != nil {
			return err
		}
		for _, name := range parents {
			if !slices.Contains(in.AlarmNames, name) {
				return invalid(metric.ValidationError, "Cannot delete %s, as a composite alarm depends on it.", a.Name)
			}
		}
		return a.Delete(c.Tx)
	})
}

func enableAlarmActions(_ context.Context, c call, _ *model.EnableAlarmActionsInput) (none, error) {
	return c.each(func(a *alarm.Alarm) error { return a.EnableActions(c.Tx, true) })
}

func disableAlarmActions(_ context.Context, c call, _ *model.DisableAlarmActionsInput) (none, error) {
	return c.each(func(a *alarm.Alarm) error { return a.EnableActions(c.Tx, false) })
}

func setAlarmState(_ context.Context, c call, in *model.SetAlarmStateInput) (none, error) {
	return none{}, c.alarms[0].SetState(c.Tx, alarm.Status{
		State: alarm.State(in.StateValue), Reason: *in.StateReason, ReasonData: opt.Value(in.StateReasonData),
	})
}
