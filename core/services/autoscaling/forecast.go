package autoscaling

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// CapacityMetric is recorded for every group with a predictive policy.
const CapacityMetric = "GroupInServiceCapacity"

// Prediction configures predictive scaling: before each hour, the group scales to the capacity that this hour needed on
// earlier days.
type Prediction struct {
	Target                  float64         // target value of the scaling metric
	Load, Scaling, Capacity []metric.Query  // each has one result; Load is only shown
	Scales                  bool            // false in forecast-only mode
	Ahead                   int             // SchedulingBufferTime, in seconds
	Headroom                *int            // if set, the group's maximum rises to this percentage above the forecast
	Description             json.RawMessage // for the front end

	Floor int       // the current forecast, below which no policy scales in
	Until time.Time // when Floor is computed again
}

func (p *Prediction) check() error {
	for _, queries := range [][]metric.Query{p.Load, p.Scaling, p.Capacity} {
		if len(queries) > 10 {
			return Invalid("A metric of predictive scaling may have at most 10 queries.")
		}
		if results, err := metric.CheckQueries(queries); len(results) != 1 {
			return cmp.Or(asInvalid("", err), Invalid("Predictive scaling needs a load metric and a scaling metric, "+
				"each of which returns one time series."))
		}
	}
	switch {
	case p.Target <= 0:
		return Invalid("TargetValue must be greater than 0.")
	case p.Ahead > 3600:
		return Invalid("SchedulingBufferTime may be at most 3600 seconds.")
	case len(p.Description) > maxTracking:
		return Invalid("PredictiveScalingConfiguration may take at most %d bytes.", maxTracking)
	}
	return nil
}

func (p Policy) predicts() bool { return p.Prediction != nil }

// prediction returns the one prediction that scales the group, or nil.
func (g *Group) prediction() *Prediction {
	for _, p := range g.Policies {
		if p.predicts() && p.Prediction.Scales && !p.Disabled {
			return p.Prediction
		}
	}
	return nil
}

// Forecast holds the predicted values for one hour.
type Forecast struct{ Load, Capacity float64 }

// forecastTimeout limits a call of Forecasts, whose many queries wait for a concurrency slot.
const forecastTimeout = 20 * time.Second

var errSlowForecast = errors.New("autoscaling: the forecast has taken too long")

// Forecasts returns a forecast for each of the given hours, or nil for an hour without data.
func (s *Service) Forecasts(
	ctx context.Context, account string, p *Prediction, hours []time.Time,
) ([]*Forecast, error) {
	ctx, cancel := context.WithTimeoutCause(ctx, forecastTimeout, errSlowForecast)
	defer cancel()
	var all []*Forecast
	for _, hour := range hours {
		f, err := s.forecast(ctx, account, p, hour)
		if errors.Is(context.Cause(ctx), errSlowForecast) {
			return nil, Invalid("The metrics of the forecast could not be read in %v.", forecastTimeout)
		} else if err != nil {
			return nil, err
		}
		all = append(all, f)
	}
	return all, nil
}

// forecast returns the mean of an hour on the same weekday of the last two weeks, or else on the six days before. It
// returns nil if there is no such data.
func (s *Service) forecast(ctx context.Context, account string, p *Prediction, hour time.Time) (*Forecast, error) {
	for _, days := range [][]int{{7, 14}, {1, 2, 3, 4, 5, 6}} {
		var load, capacity, n float64
		for _, day := range days {
			past, err := s.observe(ctx, account, p, hour.UTC().AddDate(0, 0, -day).Unix())
			if err != nil {
				return nil, err
			} else if past != nil {
				load, capacity, n = load+past.Load, capacity+past.Capacity, n+1
			}
		}
		if n > 0 {
			return &Forecast{load / n, math.Ceil(min(capacity/n, math.MaxInt32))}, nil
		}
	}
	return nil, nil
}

// observe returns the load of an hour, and the capacity at which the scaling metric would have been at its target.
func (s *Service) observe(ctx context.Context, account string, p *Prediction, start int64) (*Forecast, error) {
	var means [3]float64
	for n, queries := range [][]metric.Query{p.Capacity, p.Scaling, p.Load} {
		results, err := s.cfg.Metrics.EvaluatePaced(ctx, account, queries, start, start+3600)
		if len(results) != 1 || len(results[0].Values) == 0 {
			return nil, ec2policy.StoreFailure(err)
		}
		for _, t := range results[0].Times() {
			means[n] += results[0].Values[t]
		}
		if means[n] /= float64(len(results[0].Values)); !metric.InRange(means[n]) {
			return nil, nil
		}
	}
	// means holds the capacity, the scaling metric and the load, in that order.
	return &Forecast{means[2], max(means[0]*means[1], 0) / p.Target}, nil
}

// predict renews the forecast of a group if that is due, and then returns errChanged.
func (s *Service) predict(ctx context.Context, g *Group) error {
	p, now, floor := g.prediction(), time.Now(), 0
	// An Until more than an hour away means that the clock was set back.
	if p == nil || now.Before(p.Until) && p.Until.Sub(now) <= time.Hour {
		return nil
	}
	present, coming := now.Truncate(time.Hour), now.Add(seconds(p.Ahead)).Truncate(time.Hour)
	all, failure := s.Forecasts(ctx, g.Account, p, slices.Compact([]time.Time{present, coming}))
	if failure != nil && errs.KindOf(failure) != errs.Invalid {
		return failure
	} else if failure != nil { // the group must not wait for its forecast repeatedly
		floor = p.Floor
	}
	for _, f := range all {
		floor = max(floor, int(opt.Value(f).Capacity))
	}
	return cmp.Or(s.update(ctx, g.Account, func(tx *records.Tx) error {
		return s.editUnchanged(tx, g, func(e *edit) error {
			p := e.prediction()
			if failure != nil {
				e.reportFailure("Computing a forecast", "a predictive scaling policy was due",
					"Its metrics could not be read in time. The last forecast remains in effect.")
			}
			p.Floor, p.Until = floor, present.Add(time.Hour)
			// The next hour is not covered yet, so recompute when its scheduling buffer begins.
			if coming.Equal(present) {
				p.Until = p.Until.Add(-seconds(p.Ahead))
			}
			if p.Headroom != nil {
				// Cap the maximum at the group size limit, converted from instances to capacity units.
				e.Max = max(e.Max, min(percentOf(floor, 100+*p.Headroom), e.maxMembers()/2*e.unit()))
			}
			e.setDesired(e.clamp(e.Desired), 0, "a predictive scaling policy applied its forecast")
			return nil
		})
	}), errChanged)
}
