package autoscaling

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"
	_ "time/tzdata" // all nodes must know the same zones, also in a container without them

	"github.com/google/uuid"
	"github.com/robfig/cron/v3"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
)

const (
	maxSchedules = 125
	// catchUp is how far back a group looks for the latest occurrence of an action that it has missed.
	catchUp = 7 * 24 * time.Hour
)

// Schedule is a scheduled action.
type Schedule struct {
	Sizes
	Name, ID   string
	Next       time.Time // the next run; a request may leave it zero if there is a recurrence
	End        time.Time // zero means never
	Recurrence string    // five fields of cron; empty for a single run
	TimeZone   string    // time zone of the recurrence; empty means UTC
}

// recurrence returns a function that gives the run after a time, or zero if there is none.
func (a *Schedule) recurrence() (func(time.Time) time.Time, error) {
	zone, err := time.LoadLocation(a.TimeZone)
	if err != nil || a.TimeZone == "Local" {
		return nil, Invalid("The time zone %s is not valid.", errs.Clip(a.TimeZone))
	}
	if a.Recurrence == "" {
		return func(time.Time) time.Time { return time.Time{} }, nil
	}
	invalid := Invalid("Given recurrence string: %s is invalid", errs.Clip(a.Recurrence))
	fields := strings.Fields(a.Recurrence)
	if len(fields) != 5 || strings.ContainsAny(a.Recurrence, "=@") { // reject the cron library's syntax extensions
		return nil, invalid
	}
	// The library accepts an empty list element, and then searches five years for a time that matches.
	if slices.Contains(strings.Split(strings.Join(fields, ","), ","), "") {
		return nil, invalid
	}
	fields[4] = strings.NewReplacer("-7", "-6,0", "7", "0").Replace(fields[4]) // the library's Sunday is only 0
	spec, err := cron.ParseStandard(strings.Join(fields, " "))
	if err != nil {
		return nil, invalid
	}
	return func(t time.Time) time.Time {
		if t = spec.Next(t.In(zone)); !a.End.IsZero() && t.After(a.End) {
			return time.Time{}
		}
		return t.UTC()
	}, nil
}

// PutSchedule creates or replaces a scheduled action.
func (s *Service) PutSchedule(ctx context.Context, ref Ref, a Schedule) error {
	after, err := a.recurrence()
	// Check the sizes against each other only, using a group with the widest possible bounds.
	_, _, _, badSizes := a.resolve(&Group{Max: MaxCapacity})
	if err := cmp.Or(checkName("ScheduledActionName", a.Name), err, badSizes); err != nil {
		return err
	}
	start, now := a.Next, time.Now()
	if !start.After(now) {
		a.Next = after(now)
	}
	switch {
	case a.Sizes == Sizes{}:
		return Invalid("At least one of max size, min size, or desired capacity must be specified")
	case a.Recurrence == "" && start.IsZero():
		return Invalid("Scheduled start time must be specified for non-recurrent future update")
	case a.Recurrence == "" && a.Next.IsZero():
		return Invalid("Given start time is in the past")
	case a.Next.IsZero() || !a.End.IsZero() && a.End.Before(a.Next):
		return Invalid("The scheduled action would never run before its end time.")
	case a.Next.Year() > 9000 || a.End.Year() > 9999:
		return Invalid("StartTime or EndTime is too far in the future.")
	}
	return s.change(ctx, ref, func(e *edit) error {
		if slices.ContainsFunc(e.Schedules, func(o Schedule) bool { return o.Name != a.Name && o.Next.Equal(start) }) {
			return errs.New(errs.Exists, "AlreadyExists",
				"Scheduled action with this scheduled start time already exists")
		}
		a.ID = cmp.Or(find(e.Schedules, a.Name), &Schedule{ID: uuid.NewString()}).ID
		e.Schedules = put(e.Schedules, a)
		return checkCount("scheduled actions", len(e.Schedules), maxSchedules)
	})
}

// DeleteSchedule deletes a scheduled action.
func (s *Service) DeleteSchedule(ctx context.Context, ref Ref, name string) error {
	return s.change(ctx, ref, func(e *edit) error {
		if find(e.Schedules, name) == nil {
			return notFound("Scheduled action name not found - no scheduled action %s", errs.Clip(name))
		}
		e.Schedules = without(e.Schedules, name)
		return nil
	})
}

// runSchedules runs the actions that are due. After an outage each runs once, in the order of their latest occurrences.
func (r *review) runSchedules() {
	if r.tx.Clock.Untrusted != nil && len(r.Schedules) > 0 { // an action may terminate instances
		r.due(r.now.Add(controller.ClockSkewRetry))
		return
	}
	var due []Schedule
	for n := range r.Schedules {
		a := &r.Schedules[n]
		// due also schedules another review of the group if the time is still ahead.
		if !r.due(a.Next) {
			continue
		}
		run := *a
		a.Next = time.Time{}
		if after, err := a.recurrence(); err == nil { // already validated by PutSchedule
			a.Next = after(r.now.Add(-min(r.now.Sub(run.Next), catchUp)))
			// Skip missed occurrences: run.Next becomes the latest past one, and a.Next the first future one.
			for ; !a.Next.IsZero() && r.due(a.Next); a.Next = after(a.Next) {
				run.Next = a.Next
			}
		}
		due = append(due, run)
	}
	r.Schedules = slices.DeleteFunc(r.Schedules, func(a Schedule) bool { return a.Next.IsZero() })
	// While scheduled actions are suspended, those that come due are dropped.
	if !r.runs(processSchedules) {
		return
	}
	slices.SortStableFunc(due, func(a, b Schedule) int { return a.Next.Compare(b.Next) })
	for _, a := range due {
		what := "the scheduled action " + a.Name + " executed"
		if err := r.resize(a.Sizes, what); err != nil {
			_, message := launch.Explain(err, roleSubject)
			r.reportFailure("Executing scheduled action "+a.Name, r.because("%s", what), message)
		}
	}
}
