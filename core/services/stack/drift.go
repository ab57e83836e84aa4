package stack

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// maxDifferences is how many differences the drift of a resource lists.
const maxDifferences = 100

// Detection is the result of the last drift detection on a stack.
type Detection struct {
	Time    time.Time
	Drifted int      // number of drifted resources
	Failed  []string `json:",omitempty"` // logical ids
}

// Drift compares a resource with its declaration. Values are JSON. Properties with secrets are omitted.
type Drift struct {
	LogicalID, PhysicalID, Type string
	Time                        time.Time
	Status                      string       // IN_SYNC, MODIFIED, DELETED or UNKNOWN
	Reason                      string       `json:",omitempty"` // for UNKNOWN
	Expected, Actual            *string      `json:",omitempty"`
	Differences                 []Difference `json:",omitempty"`
}

// Difference is AWS's PropertyDifference.
type Difference struct{ Path, Expected, Actual, Kind string }

// Drifts calls yield with each resource's latest drift result and logical ID, starting after the logical ID after.
func (s *Service) Drifts(ctx context.Context, st *Stack, after string, yield func(*Drift, string) bool) error {
	return each(ctx, s, &drifts, st.Account, st.row(""), after, yield)
}

// DetectDrift reads the given resources as who, or all if none are named, and stores the results. It omits the types
// that cannot be read.
func (s *Service) DetectDrift(ctx context.Context, who iam.Principal, known *Stack, only []string) ([]*Drift, error) {
	if known.CheckUpdatable() != nil && known.Status != UpdateRollbackFailed {
		return nil, template.Invalid("Drift detection is not supported for a stack in the state %s", known.Status)
	}
	all, err := s.Resources(ctx, known)
	if err != nil {
		return nil, err
	}
	if len(only) == 0 {
		only = template.Names(all)
	}
	var found []*Drift
	for _, name := range only {
		r := all[name]
		if r == nil {
			return nil, template.Invalid("Resource %s does not exist for stack %s", errs.Clip(name), known.Name)
		}
		if kind := s.Cloud.Type(r.Type); kind.Read != nil && r.Current != nil && r.Current.Ready {
			found = append(found, driftOf(ctx, kind, newRequest(who, known, r, r.Current)))
		}
	}
	return found, s.change(ctx, known, func(tx table.Tx, st *Stack) error {
		statuses := map[string]string{}
		for row, err := range drifts.List(tx.View, st.Account, table.Range{Prefix: st.row("")}) {
			if err != nil {
				return err
			}
			statuses[row.Record.LogicalID] = row.Record.Status
		}
		st.Drift = Detection{Time: time.Now().UTC()}
		for _, d := range found {
			statuses[d.LogicalID] = d.Status
			if d.Status == "UNKNOWN" {
				st.Drift.Failed = append(st.Drift.Failed, d.LogicalID)
			}
			if err := drifts.Put(tx, st.row(d.LogicalID), d); err != nil {
				return err
			}
		}
		for _, status := range statuses {
			if status == "MODIFIED" || status == "DELETED" {
				st.Drift.Drifted++
			}
		}
		return st.checkUnchanged(known)
	})
}

func driftOf(ctx context.Context, kind *Type, r *Request) *Drift {
	d := &Drift{LogicalID: r.LogicalID, PhysicalID: r.ID, Type: r.Type, Time: time.Now().UTC(), Status: "IN_SYNC"}
	observed, err := kind.Read(ctx, r)
	if errs.KindOf(err) == errs.NotFound {
		d.Status, d.Expected = "DELETED", shownValue(r.Shown())
		return d
	} else if err != nil {
		d.Status, d.Reason = "UNKNOWN", r.Redact(Message(err))
		return d
	}
	expected, actual := template.Object{}, template.Object{}
	for name, v := range r.Properties {
		_, observable := observed[name]
		// Skip properties that cannot be read, are masked by NoEcho, or have dynamic references.
		if observable && template.Equal(v, r.Shown()[name]) && !strings.Contains(template.Text(v), "{{resolve:") {
			expected[name], actual[name] = v, observed[name]
		}
	}
	c := comparison{steps: 1 << 20}
	if !c.covers("", expected, actual, true) {
		d.Status = "MODIFIED"
	}
	if c.steps < 0 {
		d.Status, d.Reason, c.found = "UNKNOWN", "The lists of the resource are too long to compare.", nil
	}
	d.Expected, d.Actual, d.Differences = shownValue(expected), shownValue(actual), c.found
	return d
}

// Covers reports whether an actual value has no drift from an expected one.
func Covers(expected, actual any) bool {
	c := comparison{steps: 1 << 20}
	return c.covers("", expected, actual, false) && c.steps >= 0
}

type comparison struct {
	found []Difference
	steps int // remaining work budget
}

// covers reports whether an actual value contains everything in expected, and lists the differences if record is set.
// Fields that the template omits may have any value. The order of lists does not count.
func (c *comparison) covers(at string, expected, actual any, record bool) bool {
	if c.steps--; c.steps < 0 {
		// Give up. Callers detect the exhausted budget by c.steps.
		return true
	}
	same := true
	differ := func(at, kind string, expected, actual any) {
		same = false
		if record && len(c.found) < maxDifferences {
			text := func(v any) string { return clipReason(opt.Or(shownValue(v), "null")) }
			c.found = append(c.found, Difference{at, text(expected), text(actual), kind})
		}
	}
	members, isObject := expected.(template.Object)
	_, expectsList := expected.([]any)
	switch _, isList := actual.([]any); {
	case expectsList || isList:
		rest := slices.Clone(template.List(actual))
		for n, item := range template.List(expected) {
			if i := slices.IndexFunc(rest, func(other any) bool { return c.covers("", item, other, false) }); i >= 0 {
				rest = slices.Delete(rest, i, i+1)
			} else {
				differ(at+"/"+strconv.Itoa(n), "REMOVE", item, nil)
			}
		}
		for n, item := range rest {
			differ(at+"/"+strconv.Itoa(len(template.List(expected))+n), "ADD", nil, item)
		}
	case isObject:
		for _, name := range template.Names(members) {
			same = c.covers(at+"/"+name, members[name], template.Member(actual, name), record) && same
		}
	case sameScalar(template.Text(expected), template.Text(actual)):
	case actual == nil:
		differ(at, "REMOVE", expected, nil)
	default:
		differ(at, "NOT_EQUAL", expected, actual)
	}
	return same
}

// sameScalar compares two scalars, tolerating different spellings of numbers and booleans. An omitted value equals
// false.
func sameScalar(expected, actual string) bool {
	if strings.Contains(expected, ".") {
		if n, err := strconv.ParseFloat(expected, 64); err == nil && strconv.FormatFloat(n, 'f', -1, 64) == actual {
			return true
		}
	}
	flag := cmp.Or(actual, "false")
	return expected == actual || (flag == "true" || flag == "false") && strings.EqualFold(expected, flag)
}
