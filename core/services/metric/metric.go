package metric

import (
	"cmp"
	"crypto/sha256"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/storage/keys"
)

const (
	// Retention is how long data can be read with a resolution of one minute.
	Retention = 15 * day
	// SecondRetention is how long data of high resolution can be read with a resolution of one second.
	SecondRetention = 3 * time.Hour

	day           = 24 * time.Hour
	maxDimensions = 30
)

// The error reasons, which are CloudWatch's codes.
const (
	InvalidValue       errs.Reason = "InvalidParameterValue"
	InvalidCombination errs.Reason = "InvalidParameterCombination"
	InvalidToken       errs.Reason = "InvalidNextToken"
	ValidationError    errs.Reason = "ValidationError"
)

// Dimension is a name and a value that are part of the identity of a metric.
type Dimension struct{ Name, Value string }

// Source is the resource that metrics describe, such as an instance. The order of the dimensions does not matter.
type Source struct {
	Account    string
	Namespace  string // "AWS/EC2"
	Dimensions []Dimension
}

// SourceOf returns a source with one dimension.
func SourceOf(account, namespace, dimension, value string) Source {
	return Source{account, namespace, []Dimension{{dimension, value}}}
}

// Value is what was measured for one metric of a source.
type Value struct {
	Name string // "CPUUtilization"
	Unit string // as CloudWatch spells it: "Percent", "Bytes", "Seconds", "Count" or "None"
	Data Distribution
}

// One returns the Value of a single sample.
func One(name, unit string, x float64) Value {
	return Value{name, unit, Distribution{Count: 1, Sum: x, Min: x, Max: x}}
}

// Reserved reports whether a namespace holds the server's own metrics.
func Reserved(namespace string) bool { return strings.HasPrefix(namespace, "AWS/") }

// hash identifies a source or a series. It is long enough that no tenant can find a name with the hash of another's.
type hash [12]byte

// hash returns the hash of one metric of the source, or of the source itself if metric is empty.
func (s *Source) hash(metric string) hash {
	text := make([]byte, 0, 256)
	for _, part := range [...]string{s.Account, s.Namespace, metric} {
		text = keys.AppendString(text, part)
	}
	for _, d := range sorted(s.Dimensions) {
		text = keys.AppendString(keys.AppendString(text, d.Name), d.Value)
	}
	sum := sha256.Sum256(text)
	return hash(sum[:])
}

func sorted(dimensions []Dimension) []Dimension {
	byName := func(a, b Dimension) int { return strings.Compare(a.Name, b.Name) }
	if slices.IsSortedFunc(dimensions, byName) {
		return dimensions
	}
	return slices.SortedFunc(slices.Values(dimensions), byName)
}

// SameDimensions reports whether two lists have the same dimensions, in any order.
func SameDimensions(a, b []Dimension) bool { return slices.Equal(sorted(a), sorted(b)) }

func invalid(reason errs.Reason, message string, args ...any) error {
	return errs.New(errs.Invalid, reason, message, args...)
}

// checkName returns an error unless text has 1 to limit printable ASCII characters, not all of them spaces.
func checkName(parameter, text string, limit int) error {
	if len(text) > limit || strings.TrimSpace(text) == "" ||
		strings.ContainsFunc(text, func(c rune) bool { return c < ' ' || c > '~' }) {
		return invalid(InvalidValue, "The parameter %s must have 1 to %d printable ASCII characters.", parameter, limit)
	}
	return nil
}

// checkSeries checks the identity of a metric. at precedes the parameter names in messages.
func checkSeries(at, namespace, name string, dimensions []Dimension) error {
	if err := cmp.Or(checkName("Namespace", namespace, 255), checkName(at+"MetricName", name, 255)); err != nil {
		return err
	}
	if len(dimensions) > maxDimensions {
		return invalid(InvalidValue, "The collection %sDimensions must not have a size greater than %d.", at,
			maxDimensions)
	}
	previous := ""
	for _, d := range sorted(dimensions) {
		err := cmp.Or(checkName(at+"Dimensions.Name", d.Name, 255), checkName(at+"Dimensions.Value", d.Value, 1024))
		if err != nil {
			return err
		}
		if d.Name == previous {
			return invalid(InvalidValue, "The collection %sDimensions has the name %s twice.", at, errs.Clip(d.Name))
		}
		previous = d.Name
	}
	return nil
}
