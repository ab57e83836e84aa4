package metric

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

const (
	// MaxPoints is how many datapoints a page of results may have, as in AWS.
	MaxPoints = 100_800
	// maxSteps is how many datapoints one evaluation may read and compute in total.
	maxSteps = 10 * MaxPoints
	// maxSeries limits the results of an evaluation, each of which repeats a label in the response.
	maxSeries    = 2000
	pausePerStep = 2 * time.Microsecond
)

// Query is a metric, or an expression of metric math that refers to other queries by ID.
type Query struct {
	ID         string // begins with a lower-case letter
	Stat       *Stat  `json:",omitempty"`
	Expression string `json:",omitempty"` // instead of Stat
	Period     int    `json:",omitempty"` // seconds, for an expression without a metric
	Label      string `json:",omitempty"`
	Hidden     bool   `json:",omitempty"` // the query is only for other queries to refer to
}

// Series is the result of a query.
type Series struct {
	ID, Label string
	Period    int               // seconds
	Values    map[int64]float64 // keyed by the start of the period, in Unix seconds; all are finite

	stat *Stat   // nil unless the series stems from one metric
	rank float64 // for SORT
}

// Times returns the times of the values in ascending order.
func (s *Series) Times() []int64 { return slices.Sorted(maps.Keys(s.Values)) }

// evaluation computes the results of some queries for one range of time.
type evaluation struct {
	queries     []Query
	start, end  int64
	read        func(*Stat) ([]Point, error)
	listMetrics func(f Filter, token string) ([]Metric, string, error) // nil where SEARCH is not allowed
	labelOf     func(*Stat) string                                     // the default label
	results     map[string]*operand                                    // nil while the query is being evaluated
	steps       int
}

// Evaluate returns the series of the queries that are not hidden, from start to before end in Unix seconds. An
// expression can have several series. Errors in the queries have the kind errs.Invalid.
func (s *Store) Evaluate(ctx context.Context, account string, queries []Query, start, end int64) ([]Series, error) {
	all, _, err := s.evaluate(ctx, account, queries, start, end)
	return all, err
}

// EvaluatePaced is like Evaluate, for queries that the server runs periodically. It then sleeps in proportion to the
// work, for at most five seconds, so that costly queries cannot keep a CPU core busy.
func (s *Store) EvaluatePaced(
	ctx context.Context, account string, queries []Query, start, end int64,
) ([]Series, error) {
	all, steps, err := s.evaluate(ctx, account, queries, start, end)
	if rest := time.Duration(steps) * pausePerStep; rest > time.Millisecond {
		controller.Sleep(ctx, min(rest, 5*time.Second))
	}
	return all, err
}

func (s *Store) evaluate(
	ctx context.Context, account string, queries []Query, start, end int64,
) (all []Series, steps int, err error) {
	e, r := evaluation{queries: queries, start: start, end: end}, reader{Store: s}
	e.read = func(q *Stat) ([]Point, error) { return r.read(ctx, account, q, start, end) }
	e.listMetrics = func(f Filter, token string) ([]Metric, string, error) {
		return s.list(ctx, account, f, token, &e.steps)
	}
	all, err = e.run()
	return all, e.steps + r.steps, err
}

// CheckQueries validates queries by evaluating them against empty data. It rejects SEARCH.
func CheckQueries(queries []Query) ([]Series, error) {
	e := evaluation{queries: queries, read: func(q *Stat) ([]Point, error) { return nil, q.Check() }}
	return e.run()
}

func (e *evaluation) run() (all []Series, _ error) {
	e.results = map[string]*operand{}
	var stats []*Stat
	for i := range e.queries {
		q := &e.queries[i]
		switch {
		case q.ID == "" || q.ID[0] < 'a' || q.ID[0] > 'z' || strings.ContainsFunc(q.ID, endsName):
			return nil, invalid(ValidationError, "The value %s for parameter Id is not matching the expected pattern "+
				"^[a-z][a-zA-Z0-9_]*$.", errs.Clip(q.ID))
		case e.find(q.ID) != q:
			return nil, invalid(ValidationError, "The values for parameter id in MetricDataQueries are not unique.")
		case (q.Stat == nil) == (q.Expression == ""):
			return nil, invalid(ValidationError, "The query %s must have exactly one of MetricStat and Expression.",
				q.ID)
		case q.Period != 0 && checkPeriod(q.Period) != nil:
			return nil, checkPeriod(q.Period)
		case q.Stat != nil:
			stats = append(stats, q.Stat)
		}
	}
	e.labelOf = defaultLabels(stats, true)
	for i := range e.queries {
		q := &e.queries[i]
		result, err := e.resultOf(q)
		switch {
		case err != nil:
			return nil, err
		case q.Hidden:
			continue
		case len(all)+len(result.series) > maxSeries:
			return nil, invalid(ValidationError, "The queries may return at most %d time series.", maxSeries)
		case result.kind == scalar:
			return nil, expressionError(q, "The result is a scalar; use TIME_SERIES to make a time series of it")
		}
		for _, series := range result.series {
			series.ID = q.ID
			all, e.steps = append(all, series), e.steps+stepsOf(series)
		}
		if err := e.spend(0); err != nil {
			return nil, err
		}
	}
	return all, nil
}

func (e *evaluation) find(id string) *Query {
	for i := range e.queries {
		if e.queries[i].ID == id {
			return &e.queries[i]
		}
	}
	return nil
}

// stepsOf returns the cost of iterating over a series. Even an empty series takes memory.
func stepsOf(s Series) int { return 20 + len(s.Values) }

func (e *evaluation) spend(steps int) error {
	if e.steps += steps; e.steps > maxSteps {
		return tooManyDatapoints()
	}
	return nil
}

func tooManyDatapoints() error {
	return invalid(ValidationError, "The queries need too many datapoints. Increase Period, or reduce the time range.")
}

// resultOf evaluates q, memoizing the result and detecting circular references.
func (e *evaluation) resultOf(q *Query) (result operand, err error) {
	if known, begun := e.results[q.ID]; known != nil {
		return *known, nil
	} else if begun {
		return result, expressionError(q, "Circular dependency")
	}
	e.results[q.ID] = nil
	if q.Stat != nil {
		result, err = e.statistic(q.Stat, e.labelOf(q.Stat))
	} else {
		result, err = e.expression(q)
	}
	result.series = slices.Clone(result.series)
	for i := 0; i < len(result.series) && err == nil; i++ {
		s := &result.series[i]
		s.Label = q.label(s.Label, result.kind)
		err = e.spend(20 + len(s.Label)/8)
	}
	e.results[q.ID] = &result
	return result, err
}

func (e *evaluation) statistic(stat *Stat, label string) (operand, error) {
	points, err := e.read(stat)
	series := Series{Label: label, Period: stat.Period, Values: map[int64]float64{}, stat: stat}
	for i, p := range points {
		if i+1 < len(points) && points[i+1].Time == p.Time { // same period in another unit: merge them
			points[i+1].Data.Merge(p.Data)
		} else if x, ok := p.Data.Statistic(stat.Statistic); ok {
			series.set(p.Time, x)
		}
	}
	if err != nil {
		return singleOf(series), err
	}
	return singleOf(series), e.spend(len(points))
}

// set stores a value. As in AWS, it drops NaN and infinities, such as the result of a division by zero.
func (s *Series) set(at int64, x float64) {
	if !math.IsNaN(x) && !math.IsInf(x, 0) {
		s.Values[at] = x
	}
}
