package loggroup

import (
	"cmp"
	"context"
	"errors"
	"iter"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/loggroup/logstore"
	"github.com/aureole-cloud/aureole/core/services/loggroup/pattern"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

const (
	maxFilters, maxRegexFilters, maxDimensions = 100, 5, 3 // as in AWS
	// Per-batch limits on the time spent matching filters, and on the datapoints (one per series and minute) produced.
	maxMatchTime, maxPoints = 10 * time.Second, 10_000
)

var filters = table.Table[Filter]{Prefix: "logs.f", NoAuthority: true} // keyed by "group:name"

// Filter is a metric filter.
type Filter struct {
	Group, Name, Pattern    string
	Namespace, Metric, Unit string
	Value                   string            // a number, or a field of the pattern
	Default                 *float64          `json:",omitempty"` // for events that do not match
	Dimensions              map[string]string `json:",omitempty"` // fields of the pattern
	Created                 int64
	HasRegex                bool `json:",omitempty"`
}

// Filters iterates over a group's metric filters, or every group's if group is "", starting after the given row name.
func Filters(tx table.Tx, group, after string) iter.Seq2[table.Row[Filter], error] {
	if group != "" {
		group += ":"
	}
	return filters.List(tx.View, tx.Account, table.Range{Prefix: group, After: after})
}

// ParsePattern parses a filter pattern.
func ParsePattern(text string) (*pattern.Pattern, error) {
	p, err := pattern.Parse(text)
	if err != nil {
		return nil, Invalid("Invalid filter pattern: %s", err.Error())
	}
	return p, nil
}

// matcher is a compiled metric filter.
type matcher struct {
	*Filter
	parsed *pattern.Pattern
	value  func(*pattern.Message) string
	names  []string // names of the dimensions
	fields []func(*pattern.Message) string
}

func (f *Filter) compile() (*matcher, error) {
	p, err := ParsePattern(f.Pattern)
	if err != nil {
		return nil, err
	}
	m := &matcher{Filter: f, parsed: p, names: slices.Sorted(maps.Keys(f.Dimensions))}
	if x, ok := pattern.Number(f.Value); ok && metric.InRange(x) {
		m.value = func(*pattern.Message) string { return f.Value }
	} else if m.value = p.Field(f.Value); m.value == nil {
		return nil, Invalid("Invalid metric transformation: the value must be a number or a field of the pattern.")
	}
	for _, name := range m.names {
		field := p.Field(f.Dimensions[name])
		if field == nil {
			return nil, Invalid("Invalid metric transformation: each dimension must be a field of the pattern.")
		}
		m.fields = append(m.fields, field)
	}
	return m, nil
}

// series returns the dimensions with the given values, and whether they form a valid custom metric.
func (m *matcher) series(values [maxDimensions]string) ([]metric.Dimension, bool) {
	q := metric.Stat{Namespace: m.Namespace, Name: m.Metric, Statistic: "Sum", Period: 60}
	for i, name := range m.names {
		q.Dimensions = append(q.Dimensions, metric.Dimension{Name: name, Value: values[i]})
	}
	return q.Dimensions, q.Check() == nil && !metric.Reserved(m.Namespace) && !strings.HasPrefix(m.Namespace, ":")
}

// PutFilter creates or replaces a metric filter.
func (g *Group) PutFilter(tx table.Tx, f *Filter) error {
	m, err := f.compile()
	switch {
	case err != nil:
		return err
	case strings.ContainsAny(f.Name, ":*"):
		return badName("filterName", f.Name, "[^:*]*")
	case len(f.Dimensions) > maxDimensions, len(f.Dimensions) > 0 && f.Default != nil:
		return Invalid("Invalid metric transformation: it may have up to three dimensions, or else a default value.")
	}
	// Dimension values come from events, so validate the names with placeholders.
	if _, ok := m.series([...]string{"a", "b", "c"}); !ok || !metric.InRange(opt.Value(f.Default)) {
		return Invalid("Invalid metric transformation: a custom metric cannot have these names or this value.")
	}
	f.Group, f.Created, f.HasRegex = g.Name, time.Now().UnixMilli(), m.parsed.Regexes > 0
	g.Filters++
	regexes := 0
	for row, err := range Filters(tx, g.Name, "") {
		switch {
		case err != nil:
			return err
		case row.Record.Name == f.Name:
			f.Created = row.Record.Created
			g.Filters--
		case row.Record.HasRegex:
			regexes++
		}
	}
	if g.Filters > maxFilters || f.HasRegex && regexes >= maxRegexFilters {
		return errLimit
	}
	return errors.Join(filters.Put(tx, g.Name+":"+f.Name, f), g.Save(tx))
}

// DeleteFilter deletes a metric filter.
func (g *Group) DeleteFilter(tx table.Tx, name string) error {
	if f, err := filters.Load(tx, g.Name+":"+name); f == nil {
		return cmp.Or[error](err, errs.New(errs.NotFound, notFound, "The specified metric filter does not exist."))
	}
	g.Filters--
	return errors.Join(filters.Delete(tx, g.Name+":"+name), g.Save(tx))
}

// point identifies a datapoint: one minute of one metric series.
type point struct {
	filter *matcher
	minute int64
	values [maxDimensions]string
}

type points map[point]metric.Distribution

// add accumulates the values that a filter extracts from an event.
func (all points) add(m *matcher, at int64, message *pattern.Message) {
	p := point{filter: m, minute: at / 60_000}
	x, ok := opt.Value(m.Default), m.Default != nil
	if m.parsed.Match(message) {
		x, ok = pattern.Number(m.value(message))
		for i, field := range m.fields {
			p.values[i] = field(message)
		}
	}
	// Drop missing or out-of-range values, and new datapoints beyond maxPoints.
	if sum, known := all[p]; ok && metric.InRange(x) && metric.InRange(sum.Sum+x) && (known || len(all) < maxPoints) {
		sum.Add(x, 1)
		all[p] = sum
	}
}

// measure applies the filters of a group to events.
func (s *Service) measure(ctx context.Context, tx table.Tx, g *Group, events []logstore.Event) (points, error) {
	if g.Filters == 0 {
		return nil, nil
	}
	var matchers []*matcher
	for row, err := range Filters(tx, g.Name, "") {
		if err != nil {
			return nil, err
		}
		m, err := row.Record.compile()
		if err != nil {
			return nil, err
		}
		matchers = append(matchers, m)
	}
	found := points{}
	return found, withFairQueuing(ctx, s.matches, g, func() error {
		began := time.Now()
		for _, e := range events {
			message := &pattern.Message{Text: e.Message}
			for _, m := range matchers {
				found.add(m, e.Time, message)
				if time.Since(began) > maxMatchTime {
					return errs.New(errs.Limit, "ThrottlingException", "The metric filters take too long.")
				}
			}
		}
		return nil
	})
}

// publish stores metrics. A failure does not fail the request, because the client would send its events again.
func (s *Service) publish(ctx context.Context, account string, found points) {
	byNamespace := map[string][]metric.Datum{}
	for p, sum := range found {
		f, at := p.filter, time.Unix(p.minute*60, 0)
		if dimensions, ok := f.series(p.values); ok && (time.Since(at)+time.Minute).Milliseconds() < maxAge {
			byNamespace[f.Namespace] = append(byNamespace[f.Namespace], metric.Datum{
				Value:      metric.Value{Name: f.Metric, Unit: cmp.Or(f.Unit, "None"), Data: sum},
				Dimensions: dimensions, Time: at,
			})
		}
	}
	for namespace, data := range byNamespace {
		for some := range slices.Chunk(data, 1000) {
			s.Metrics.RecordRound("metric-filters", s.Series.Put(ctx, account, namespace, some))
		}
	}
}
