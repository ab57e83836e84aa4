package lifecycle

import (
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/robfig/cron/v3"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

const (
	day = 24 * time.Hour
	// maxDays and maxMonths limit a Period.
	maxDays, maxMonths = 36500, 1200
	timeOfDay          = "15:04"
)

// Period is a calendar duration. One of its fields is 0.
type Period struct{ Days, Months int }

// Valid reports whether the period has at most 100 years.
func (p Period) Valid() bool {
	return min(p.Days, p.Months) == 0 && p.Days <= maxDays && p.Months <= maxMonths
}

func (p Period) after(t time.Time) time.Time { return t.UTC().AddDate(0, p.Months, p.Days) }

// Timing describes when a schedule runs, in UTC. It has Hours or Cron.
type Timing struct {
	Hours int
	At    string // with Hours, the time of one of the runs, as hh:mm; empty means that the first run is at once
	Cron  string // cron(minute hour day-of-month month day-of-week year)
}

// Check returns an error unless the timing is valid and has a run after now.
func (t Timing) Check(now time.Time) error {
	if _, err := time.Parse(timeOfDay, t.At); t.At != "" && (err != nil || len(t.At) != len(timeOfDay)) {
		return Invalidf("The time %q does not have the form hh:mm.", errs.Clip(t.At))
	}
	if t.next(now, now).IsZero() {
		return Invalidf("The cron expression %q is invalid or never applies. It needs six fields, a single minute, "+
			"? for either the day of the month or the day of the week, and * for the year.", t.Cron)
	}
	return nil
}

// begin returns the state of a schedule that is new at the time now.
func (t Timing) begin(now time.Time) *progress {
	p := &progress{Timing: t, Anchor: now, Next: now}
	if t.At != "" {
		at, _ := time.Parse(timeOfDay, t.At) // see Check
		p.Anchor = time.Date(2000, time.January, 1, at.Hour(), at.Minute(), 0, 0, time.UTC)
	}
	if t.At != "" || t.Cron != "" {
		p.Next = t.next(p.Anchor, now)
	}
	return p
}

// next returns the first run after a time, or the zero time if there is none.
func (t Timing) next(anchor, after time.Time) time.Time {
	if t.Hours > 0 {
		step := time.Duration(t.Hours) * time.Hour
		// The double modulo keeps the remainder non-negative if the anchor is in the future.
		return after.Add(step - (after.Sub(anchor)%step+step)%step)
	}
	schedule, onDay := parseCron(t.Cron)
	if schedule == nil {
		return time.Time{}
	}
	for at := schedule.Next(after.UTC()); !at.IsZero() && at.Year() <= after.Year()+5; at = schedule.Next(at) {
		if onDay(at) {
			return at
		}
	}
	return time.Time{}
}

var (
	cronFields     = regexp.MustCompile(`^cron\((\d\d?) (\S+) (\S+) (\S+) (\S+) \*\)$`)
	weekdayOfMonth = regexp.MustCompile(`^(\d|[A-Za-z]{3})(L|#[1-5])$`)
	weekdayNumber  = regexp.MustCompile(`/?\d+`)
)

// parseCron translates an AWS cron expression to a standard schedule, which is nil if the expression is invalid. onDay
// implements L and #, which the standard lacks.
func parseCron(text string) (_ cron.Schedule, onDay func(time.Time) bool) {
	fields := cronFields.FindStringSubmatch(text)
	// Exactly one of the day of the month (3) and the day of the week (5) must be "?".
	if fields == nil || (fields[3] == "?") == (fields[5] == "?") {
		return nil, nil
	}
	onDay = func(time.Time) bool { return true }
	switch special := weekdayOfMonth.FindStringSubmatch(fields[5]); {
	case fields[3] == "L":
		fields[3], onDay = "28-31", func(t time.Time) bool { return t.AddDate(0, 0, 1).Day() == 1 }
	case special != nil && special[2] == "L":
		fields[5], onDay = special[1], func(t time.Time) bool { return t.AddDate(0, 0, 7).Month() != t.Month() }
	case special != nil:
		fields[5], onDay = special[1], func(t time.Time) bool { return special[2][1:] == strconv.Itoa((t.Day()+6)/7) }
	}
	fields[5] = weekdayNumber.ReplaceAllStringFunc(fields[5], func(number string) string { // at AWS, Sunday is 1
		if n, err := strconv.Atoi(number); err == nil {
			return strconv.Itoa(n - 1)
		}
		return number // a step value such as /2
	})
	schedule, err := cron.ParseStandard("TZ=UTC " + strings.Join(fields[1:], " "))
	if err != nil {
		return nil, nil
	}
	// The library accepts a list without elements, and then searches for years.
	if spec, ok := schedule.(*cron.SpecSchedule); !ok || min(spec.Hour, spec.Dom, spec.Month, spec.Dow) == 0 {
		return nil, nil
	}
	return schedule, onDay
}
