package alarm

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// needed returns how many datapoints must breach the threshold.
func (d *Definition) needed() int { return cmp.Or(d.DatapointsToAlarm, d.EvaluationPeriods) }

// extraPeriods returns how many earlier periods are searched for datapoints that replace missing ones.
func (d *Definition) extraPeriods() int64 {
	for _, q := range d.Queries {
		// With basic monitoring, the newest datapoint is dated five to ten minutes ago.
		if q.Stat != nil && (q.Stat.Namespace == "AWS/EC2" || q.Stat.Namespace == "AWS/EBS") {
			return int64(max(2, 600/q.Stat.Period))
		}
	}
	return 2
}

// evaluate returns the status that the data before end calls for. Its state is empty if the alarm keeps its state.
func (s *Service) evaluate(ctx context.Context, a *Alarm, end int64) (Status, error) {
	period, n := int64(metric.PeriodOf(a.Queries)), int64(a.EvaluationPeriods)
	queries := a.Queries
	if a.LowSamples == "ignore" {
		counts := *a.Stat()
		counts.Statistic = "SampleCount"
		queries = []metric.Query{queries[0], {ID: queries[0].ID + "_samples", Stat: &counts}}
	}
	var results []metric.Series
	// Read the evaluation periods first, and look further back only if datapoints are missing.
	ranges := []int64{n, n + a.extraPeriods()}
	if a.Stat() == nil { // functions such as RATE and FILL need earlier data
		ranges = ranges[1:]
	}
	for _, periods := range ranges {
		var err error
		results, err = s.cfg.Metrics.EvaluatePaced(ctx, a.Account, queries, end-periods*period, end)
		if e, ok := errors.AsType[*errs.E](err); ok && e.Kind == errs.Invalid {
			return Status{State: Insufficient, Reason: e.Msg}, nil
		} else if err != nil {
			return Status{}, err
		}
		if len(results) == 0 { // SLICE can depend on the data
			results = []metric.Series{{}}
		}
		if len(results[0].Values) >= a.EvaluationPeriods {
			break
		}
	}
	times := results[0].Times()
	times = times[max(0, len(times)-a.EvaluationPeriods):]
	if a.LowSamples == "ignore" {
		percent, _ := strconv.ParseFloat(a.Stat().Statistic[1:], 64) // validated when the alarm was stored
		if slices.ContainsFunc(times, func(t int64) bool {
			// A percentile needs at least 10 samples in its smaller tail: 1,000 samples for p99.
			return percent > 0 && percent < 100 && results[1].Values[t]*min(percent, 100-percent) < 1000
		}) {
			return Status{}, nil
		}
	}
	return a.evaluateDatapoints(times, results[0].Values, end), nil
}

// evaluateDatapoints applies AWS's rules to the newest datapoints, of which there are at most EvaluationPeriods.
func (d *Definition) evaluateDatapoints(times []int64, values map[int64]float64, end int64) Status {
	period, missing, breaching := metric.PeriodOf(d.Queries), d.EvaluationPeriods-len(times), 0
	recent := make([]float64, len(times))
	for i, t := range times {
		if recent[i] = values[t]; d.breaches(recent[i]) {
			breaching++
		}
	}
	state := OK
	switch {
	case breaching >= d.needed(), d.MissingData == "breaching" && breaching+missing >= d.needed():
		state = InAlarm
	// The state is OK.
	case breaching < len(times), d.MissingData == "notBreaching":
	case d.MissingData == "ignore":
		return Status{}
	case len(times) == 0:
		state = Insufficient
	case times[0] <= end-int64(d.needed()*period): // all data breaches, and has done so for long enough
		state = InAlarm
	default:
		return Status{}
	}
	const shown = 10
	recent = recent[max(0, len(recent)-shown):]
	reason := fmt.Sprintf("Threshold Crossed: %d out of the last %d datapoints %v were %s the threshold (%v) "+
		"(minimum %d for the state ALARM).", breaching, len(times), recent, comparisonText(d.Comparison), d.Threshold,
		d.needed())
	if state == Insufficient {
		reason = fmt.Sprintf("Insufficient Data: %d datapoints were unknown.", missing)
	} else if missing > 0 {
		reason += fmt.Sprintf(" %d missing datapoints were treated as [%s].", missing, cmp.Or(d.MissingData, "missing"))
	}
	return Status{state, reason, toJSON(object{
		"version": "1.0", "queryDate": time.Now().UTC().Format(timeLayout), "period": period,
		"recentDatapoints": recent, "threshold": d.Threshold,
	})}
}
