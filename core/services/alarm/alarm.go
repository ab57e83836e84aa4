// Package alarm keeps CloudWatch's alarms, evaluates them against package metric, and performs their actions.
//
// # Guarantees
//
//   - A change of state, its entry in the history and the actions that are due are one commit. Each action is then
//     attempted at least once, whichever node dies.
//   - An evaluation that changes nothing writes nothing. If metrics cannot be read, the state is left unchanged.
//   - An action on an instance is authorized as the principal who last configured the alarm, both then and when the
//     action is performed. No action reaches another account.
//
// # Rows
//
//	alarm.a<account><name>         an Alarm
//	alarm.p<account><name>         the actions that are due
//	alarm.h<account><time><name>   an Event of the history
//	alarm.r<account><name>\0<name>  the second alarm is composite, and refers to the first
//	alarm.n<account>               the number of alarms
//
// # Out of scope
//
// The package is independent of wire protocols and of how scaling policies work.
package alarm

import (
	"errors"
	"slices"
	"strings"
	"time"
	"unicode"
	"unicode/utf8"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/metric"
)

// State is the state of an alarm.
type State string

// The states.
const (
	OK           State = "OK"
	InAlarm      State = "ALARM"
	Insufficient State = "INSUFFICIENT_DATA"
)

// NotFound is the error reason for an alarm that does not exist.
const NotFound errs.Reason = "ResourceNotFound"

// Definition is the user-supplied configuration of an alarm.
type Definition struct {
	Name        string
	Description string `json:",omitempty"`
	// Composite, unless nil, replaces the fields from Queries to LowSamples.
	Composite *Composite `json:",omitempty"`
	// Queries has exactly one query that is not hidden (ReturnData is true). All have the same period: 10, 20, 30 or a
	// multiple of 60.
	Queries []metric.Query
	// AsList indicates that a single metric was given as a list of queries, and is shown so.
	AsList bool `json:",omitempty"`
	// Comparison is GreaterThanThreshold, GreaterThanOrEqualToThreshold, or the same with Less.
	Comparison        string
	Threshold         float64
	EvaluationPeriods int
	DatapointsToAlarm int    `json:",omitempty"` // 0 means EvaluationPeriods
	MissingData       string `json:",omitempty"` // breaching, notBreaching, ignore, or by default missing
	// how percentile alarms treat low sample counts: ignore, or evaluate (the default)
	LowSamples string `json:",omitempty"`

	ActionsDisabled bool `json:",omitempty"`
	// Action ARNs for each state: scaling policies, EC2 instance actions, and notification targets.
	AlarmActions, OKActions, InsufficientActions []string `json:",omitempty"`
}

// Alarm is an alarm with its state.
type Alarm struct {
	Definition
	Account    string
	Tags       map[string]string `json:",omitempty"`
	Configured time.Time
	// Author is the principal who last configured the alarm. It is nil unless the alarm has an action on an instance.
	Author *iam.Author `json:",omitempty"`
	Status
	Changed     time.Time   // when the alarm got its state
	Suppression Suppression `json:",omitzero"`
}

// Status is a state with its cause.
type Status struct {
	State      State  `json:"stateValue"`
	Reason     string `json:"stateReason"`
	ReasonData string `json:"stateReasonData,omitempty"` // JSON
}

// Stat returns the metric of an alarm, or nil if the alarm has a list of queries.
func (d *Definition) Stat() *metric.Stat {
	if d.AsList || len(d.Queries) != 1 {
		return nil
	}
	return d.Queries[0].Stat
}

// Type returns MetricAlarm or CompositeAlarm.
func (d *Definition) Type() string {
	if d.Composite != nil {
		return "CompositeAlarm"
	}
	return "MetricAlarm"
}

// Actions returns the actions of all states.
func (d *Definition) Actions() []string {
	return slices.Concat(d.AlarmActions, d.OKActions, d.InsufficientActions)
}

// actionsIn returns the actions to perform in a state.
func (d *Definition) actionsIn(state State) []string {
	switch {
	case d.ActionsDisabled:
		return nil
	case state == InAlarm:
		return d.AlarmActions
	case state == OK:
		return d.OKActions
	}
	return d.InsufficientActions
}

func invalid(message string, args ...any) error {
	return errs.New(errs.Invalid, metric.ValidationError, message, args...)
}

const (
	maxNameBytes = 1024
	maxQueries   = 20
	hour, day    = 3600, 86400 // seconds
)

func (d *Definition) check() error {
	switch {
	case strings.TrimSpace(d.Name) == "" || len(d.Name) > maxNameBytes || !utf8.ValidString(d.Name) ||
		strings.ContainsFunc(d.Name, unicode.IsControl):
		return invalid("The alarm name must not be blank or contain control characters.")
	case d.Composite != nil:
		return nil
	case comparisonText(d.Comparison) == "":
		return invalid("This server does not support the ComparisonOperator '%s'.", errs.Clip(d.Comparison))
	case !metric.InRange(d.Threshold):
		return invalid("Threshold must be in the range of -2^360 to 2^360.")
	case d.EvaluationPeriods < 1 || d.DatapointsToAlarm < 0 || d.DatapointsToAlarm > d.EvaluationPeriods:
		return invalid("DatapointsToAlarm must be less than or equal to EvaluationPeriods, which must be at least 1.")
	case !slices.Contains([]string{"", "missing", "ignore", "breaching", "notBreaching"}, d.MissingData):
		return invalid("The value %s is not supported for TreatMissingData parameter. Supported values are "+
			"[breaching, notBreaching, ignore, missing].", errs.Clip(d.MissingData))
	case !slices.Contains([]string{"", "evaluate", "ignore"}, d.LowSamples):
		return invalid("Option %s is not supported. Supported options for parameter EvaluateLowSampleCountPercentile "+
			"are evaluate and ignore.", errs.Clip(d.LowSamples))
	case d.LowSamples == "ignore" && (d.Stat() == nil || !metric.IsPercentile(d.Stat().Statistic)):
		return invalid("EvaluateLowSampleCountPercentile can be used only with ExtendedStatistic.")
	case len(d.Queries) > maxQueries:
		return invalid("An alarm can have at most %d metrics and expressions.", maxQueries)
	}
	return d.checkQueries()
}

func (d *Definition) checkQueries() error {
	period := metric.PeriodOf(d.Queries)
	results, err := metric.CheckQueries(d.Queries)
	if period <= 0 && err == nil || period%60 != 0 && !slices.Contains([]int{10, 20, 30}, period) {
		return invalid("Period must be 10, 20, 30 or a multiple of 60")
	}
	if e, ok := errors.AsType[*errs.E](err); ok {
		return invalid("%s", e.Msg)
	}
	for _, q := range d.Queries {
		switch {
		case q.Stat == nil:
		case q.Stat.Period != period:
			return invalid("All metrics of an alarm must have the same period.")
		case period < 60 && metric.Reserved(q.Stat.Namespace):
			return invalid(`Only a period greater than 60s is supported for metrics in the "AWS/" namespaces`)
		}
	}
	longest := 7 * day
	if period < 60 {
		longest = hour
	} else if period < hour {
		longest = day
	}
	switch {
	case len(results) != 1:
		return invalid("Exactly one element of the metrics list should return data.")
	case d.EvaluationPeriods > longest/period:
		return invalid("EvaluationPeriods * Period must be <= %d for alarms with a period of %d.", longest, period)
	}
	return nil
}

// comparisonText returns the words for a comparison, or "" if there is no such comparison.
func comparisonText(comparison string) string {
	switch comparison {
	case "GreaterThanThreshold":
		return "greater than"
	case "GreaterThanOrEqualToThreshold":
		return "greater than or equal to"
	case "LessThanThreshold":
		return "less than"
	case "LessThanOrEqualToThreshold":
		return "less than or equal to"
	}
	return ""
}

func (d *Definition) breaches(x float64) bool {
	if x == d.Threshold {
		return strings.Contains(d.Comparison, "OrEqual")
	}
	// Greater comparisons breach above the threshold, and Less comparisons below it.
	return x > d.Threshold == strings.HasPrefix(d.Comparison, "Greater")
}

var tagRules = tags.Rules{
	Duplicate: tags.Refusal{Reason: metric.InvalidValue, Message: "The parameter Tags has the key {key} twice."},
	Reserved:  tags.Refusal{Reason: metric.InvalidValue, Message: "Tag keys must not begin with aws:."},
	TooMany:   tags.Refusal{Reason: metric.InvalidValue, Message: "An alarm can have at most 50 tags."},
}
