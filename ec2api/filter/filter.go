// Package filter selects the items of a list that match the filters of a request.
//
// An item must match all filters. It matches a filter if it matches any of its values, so a filter without values
// matches nothing. In values, * matches any number of characters and ? exactly one, unless a backslash precedes them.
// Matching is case-sensitive. tag:KEY matches the value of a tag, tag-key the keys, and tag-value the values of all
// tags. The package does not depend on resources: a [Set] returns the values of their attributes.
package filter

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// Limits of AWS.
const (
	MaxFilters = 50
	MaxValues  = 200
)

// Set defines the filters for items of type T.
type Set[T any] = Of[*T]

// Of is Set parameterized by the item's pointer type, so that all instantiations share one compiled copy of the
// methods.
type Of[P any] struct {
	// Fields returns the values of each attribute of an item. A nil function means that no item has the attribute.
	Fields map[string]func(P) []string
	// Tags returns the tags of an item. It is nil if items have no tags.
	Tags func(P) map[string]string
}

// condition is a compiled filter.
type condition[P any] struct {
	values func(P) []string
	any    []pattern
}

// Matcher decides whether items match compiled filters.
type Matcher[P any] struct {
	all []condition[P]
	// steps counts the comparisons so far, against maxSteps.
	steps int
}

// maxSteps limits the work of a Matcher to about a second. The work is the product of the sizes of the filters and of
// the resources, and a tenant can choose both.
const maxSteps = 1 << 27

// Err returns an error if the filters have needed too much work. The results of Match are then invalid.
func (m *Matcher[P]) Err() error {
	if m.steps > maxSteps {
		return queryerr.New("FilterLimitExceeded",
			"The filters need too many comparisons. Use fewer values or wildcards, or a smaller MaxResults.")
	}
	return nil
}

// Compile compiles the filters of a request.
func (s Of[P]) Compile(filters []model.Filter) (Matcher[P], error) {
	var m Matcher[P]
	if len(filters) > MaxFilters {
		return m, queryerr.New("FilterLimitExceeded", "The request has more than %d filters.", MaxFilters)
	}
	for i := range filters {
		f := &filters[i]
		name := opt.Value(f.Name)
		values, ok := s.values(name)
		switch {
		case !ok:
			return m, Invalid(name)
		case len(f.Values) > MaxValues:
			return m, queryerr.New("FilterLimitExceeded", "The filter '%s' has more than %d values.", errs.Clip(name),
				MaxValues)
		}
		c := condition[P]{values: values, any: make([]pattern, len(f.Values))}
		for i, v := range f.Values {
			c.any[i] = compile(v)
		}
		m.all = append(m.all, c)
	}
	return m, nil
}

// Invalid returns the error for a filter that does not exist.
func Invalid(name string) error {
	return queryerr.New(queryerr.InvalidParameterValue, "The filter '%s' is invalid", errs.Clip(name))
}

// values returns the function that extracts an item's values for a filter, or false for an unknown filter.
func (s Of[P]) values(name string) (func(P) []string, bool) {
	if f, ok := s.Fields[name]; ok {
		if f == nil {
			f = func(P) []string { return nil }
		}
		return f, true
	}
	if s.Tags == nil {
		return nil, false
	}
	if key, ok := strings.CutPrefix(name, "tag:"); ok && key != "" {
		return func(t P) []string {
			if v, ok := s.Tags(t)[key]; ok {
				return []string{v}
			}
			return nil
		}, true
	}
	pairs := func(pick func(k, v string) string) func(P) []string {
		return func(t P) []string {
			var out []string
			for k, v := range s.Tags(t) {
				out = append(out, pick(k, v))
			}
			return out
		}
	}
	switch name {
	case "tag-key":
		return pairs(func(k, _ string) string { return k }), true
	case "tag-value":
		return pairs(func(_, v string) string { return v }), true
	}
	return nil, false
}

// Match reports whether an item matches all filters.
func (m *Matcher[P]) Match(t P) bool {
	for i := range m.all {
		if !m.all[i].match(t, &m.steps) {
			return false
		}
	}
	return true
}

func (c *condition[P]) match(t P, steps *int) bool {
	for _, v := range c.values(t) {
		for i := 0; i < len(c.any) && *steps <= maxSteps; i++ {
			if c.any[i].match(v, steps) {
				return true
			}
		}
	}
	return false
}

// Plain reports whether a value contains no wildcards.
func Plain(value string) bool { return !strings.ContainsAny(value, wildcards) }

// Select returns the items that match the filters.
func (s Of[P]) Select(items []P, filters []model.Filter) ([]P, error) {
	m, err := s.Compile(filters)
	if err != nil || len(m.all) == 0 {
		return items, err
	}
	out := make([]P, 0, len(items))
	for i := range items {
		if m.Match(items[i]) {
			out = append(out, items[i])
		}
	}
	return out, m.Err()
}

// CheckNames returns an error if a request has filters that are not in names. "tag" in names stands for tag:KEY.
func CheckNames(filters []model.Filter, names []string) error {
	for i := range filters {
		name := opt.Value(filters[i].Name)
		switch {
		case name == "":
			return Invalid("null")
		case name != "tag" && slices.Contains(names, name):
		case strings.HasPrefix(name, "tag:") && len(name) > len("tag:") && tagged(names):
		case name == "tag-key" || name == "tag-value":
			if !tagged(names) && !slices.Contains(names, "tag-key") {
				return Invalid(name)
			}
		default:
			return Invalid(name)
		}
	}
	return nil
}

// tagged reports whether an action has filters for tags. Its documentation names them in one of two ways.
func tagged(names []string) bool {
	return slices.Contains(names, "tag") || slices.Contains(names, "tag:<key>")
}
