package autoscaling

import (
	"cmp"
	"context"
	"fmt"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// keptActivities is the number of activities that are stored per group.
const keptActivities = 500

// The final statuses of an activity or an instance refresh, and the status while it runs.
const (
	successful = "Successful"
	failed     = "Failed"
	cancelled  = "Cancelled"
	inProgress = "InProgress"
)

// Activity reports what a group has done to one instance, and why.
type Activity struct {
	ID                 string
	Group              Ref
	Description, Cause string
	Zone, Instance     string
	Status, Message    string
	Start, End         time.Time // End is zero while the activity lasts
}

type outcome struct{ status, message string }

func (r Ref) activityRow(number uint64) []byte {
	// Inverting the number makes the newest activity sort first.
	return activityTable.Key(r.Account, fmt.Sprintf("%s:%016x", r.Name, ^number))
}

// because formats a timestamped sentence for an activity's Cause, as AWS does.
func (e *edit) because(format string, args ...any) string {
	return "At " + e.now.Format(time.RFC3339) + " " + fmt.Sprintf(format, args...) + "."
}

// startActivity begins an activity for a member (an instance in the group), and cancels the member's unfinished
// activity.
func (e *edit) startActivity(m *Member, description, cause string) {
	e.report(m, cancelled, "Another activity has begun for the instance.")
	e.Activities++
	m.Activity = e.Activities
	e.added = append(e.added, &Activity{ID: uuid.NewString(), Group: e.Ref, Description: description + m.ID,
		Cause: strings.TrimSpace(cause), Zone: m.Zone, Instance: m.ID, Status: inProgress, Start: e.now})
}

// report sets the status of a member's unfinished activity, if there is one.
func (e *edit) report(m *Member, status, message string) {
	if m.Activity != 0 {
		e.progress[m.Activity] = outcome{status, message}
	}
	if isFinal(status) {
		m.Activity = 0
	}
}

// reportFailure records an activity that has failed at once.
func (e *edit) reportFailure(description, cause, message string) {
	// The activity concerns no instance, so use a placeholder member.
	nobody := new(Member)
	e.startActivity(nobody, description+".  Status Reason: "+message, cause)
	e.report(nobody, failed, message)
}

func isFinal(status string) bool {
	return status == successful || status == failed || status == cancelled
}

// expired returns the number of the newest activity that is not stored any more.
func expired(newest uint64) uint64 { return newest - min(newest, keptActivities) }

func (e *edit) deleteActivities(upTo uint64) {
	// lastStored is the number of the newest activity from before this edit.
	for n := expired(e.lastStored) + 1; n <= min(upTo, e.lastStored); n++ {
		e.tx.Batch.Delete(e.activityRow(n))
	}
}

// saveActivities writes the activities that this edit has added or updated, and deletes all but the newest
// keptActivities.
func (e *edit) saveActivities() error {
	e.deleteActivities(expired(e.Activities))
	for n := expired(e.Activities) + 1; n <= e.Activities; n++ {
		o, changed := e.progress[n]
		if !changed && n <= e.lastStored {
			continue
		}
		a, err := e.activity(n)
		if err != nil {
			return err
		}
		if a.Status, a.Message = cmp.Or(o.status, a.Status), o.message; isFinal(a.Status) {
			a.End = e.now
		}
		value, err := activityTable.Encode(a)
		if err != nil {
			return err
		}
		e.tx.Batch.Put(e.activityRow(n), value)
	}
	return nil
}

func (e *edit) activity(number uint64) (*Activity, error) {
	if number > e.lastStored {
		return e.added[number-e.lastStored-1], nil
	}
	value, err := e.tx.View.Get(e.activityRow(number))
	if err != nil {
		return nil, err
	}
	return activityTable.Decode(value.Data)
}

// EachActivity calls f with the activities of a group, the newest first, until f returns false. If group is empty, it
// visits all of the account's groups in turn. from is empty, or a position that f has been given.
func (s *Service) EachActivity(
	ctx context.Context, account, group, from string, f func(position string, a *Activity) bool,
) error {
	if group != "" {
		group += ":"
	}
	return s.view(ctx, func(v kv.View) error {
		for row, err := range activityTable.List(v, account, table.Range{Prefix: group, From: group + from}) {
			if err != nil || !f(row.Name[len(group):], row.Record) {
				return err
			}
		}
		return nil
	})
}
