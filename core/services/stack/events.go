package stack

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// StackType is the resource type of a stack.
const StackType = "AWS::CloudFormation::Stack"

const (
	maxEvents          = 5000 // per stack; older ones are deleted
	maxEventProperties = 8 << 10
	maxReason          = 4 << 10
	maxSignalBytes     = 256 << 10
)

// Event is a change of the status of a stack or a resource.
type Event struct {
	ID                          string
	Time                        time.Time
	LogicalID, PhysicalID, Type string
	Status                      string
	Reason                      string `json:",omitempty"`
	Properties                  string `json:",omitempty"` // JSON without secrets
	Operation                   string
	Token                       string `json:",omitempty"` // client request token
}

// eventRow returns the name of the row of the nth event. The newest event sorts first.
func (st *Stack) eventRow(n int) string { return st.row(fmt.Sprintf("%010d", math.MaxInt32-n)) }

// Events calls yield with each event of a stack and its pagination cursor, newest first, starting after the cursor
// after.
func (s *Service) Events(ctx context.Context, st *Stack, after string, yield func(*Event, string) bool) error {
	return each(ctx, s, &events, st.Account, st.row(""), after, yield)
}

func clipReason(text string) string { return strings.ToValidUTF8(text[:min(len(text), maxReason)], "") }

// addEvent stores an event. The caller must put the stack, whose row orders the events.
func (st *Stack) addEvent(tx table.Tx, e Event) error {
	st.Events++
	if len(st.Topics) == 0 {
		st.Notified = st.Events
	}
	// Clients sort events by millisecond timestamps, so keep those strictly increasing.
	e.Time = time.Now().UTC().Truncate(time.Millisecond)
	if ahead := st.LastEvent.Sub(e.Time); ahead >= 0 && ahead < time.Minute {
		e.Time = st.LastEvent.Add(time.Millisecond)
	}
	st.LastEvent, e.ID = e.Time, cmp.Or(e.ID, e.LogicalID+"-"+e.Status+"-"+e.Time.Format(milliseconds))
	e.Operation, e.Token = st.Operation.ID, st.Operation.Token
	value, err := events.Encode(&e)
	tx.Batch.Put(events.Key(st.Account, st.eventRow(st.Events)), value)
	if st.Events > maxEvents {
		tx.Batch.Delete(events.Key(st.Account, st.eventRow(st.Events-maxEvents)))
	}
	return err
}

// setStatus changes the stack's status, which begins a new phase, and adds an event. The caller must put the stack.
func (st *Stack) setStatus(tx table.Tx, status, reason string) error {
	st.Status, st.Reason, st.Abandoned = status, clipReason(reason), 0
	st.Phase++
	return st.addEvent(tx, Event{
		ID: uuid.NewString(), LogicalID: st.Name, PhysicalID: st.ARN, Type: StackType,
		Status: status, Reason: st.Reason,
	})
}

// notify publishes unsent events to the stack's SNS topics, at least once. As in AWS, a topic that refuses a message
// does not stop the stack.
func (r *run) notify(ctx context.Context) error {
	st := r.stack
	for r.notified = max(st.Notified, st.Events-maxEvents); r.notified < st.Events; r.notified++ {
		e, err := read(ctx, r.Service, func(v kv.View) (*Event, error) {
			return events.Get(v, st.Account, st.eventRow(r.notified+1))
		})
		if err != nil {
			return err
		}
		// Drop the notification if the stack's principal is no longer usable.
		if e == nil || r.actorErr != nil {
			continue
		}
		message := fmt.Sprintf("StackId='%s'\nTimestamp='%s'\nEventId='%s'\nLogicalResourceId='%s'\nNamespace='%s'\n"+
			"PhysicalResourceId='%s'\nResourceProperties='%s'\nResourceStatus='%s'\nResourceStatusReason='%s'\n"+
			"ResourceType='%s'\nStackName='%s'\nClientRequestToken='%s'\n", st.ARN, e.Time.Format(milliseconds), e.ID,
			e.LogicalID, st.Account, e.PhysicalID, cmp.Or(e.Properties, "null"), e.Status, e.Reason, e.Type, st.Name,
			cmp.Or(e.Token, "null"))
		for _, topic := range st.Topics {
			if err := r.Cloud.Publish(ctx, r.who, topic, "AWS CloudFormation Notification", message); transient(err) {
				return err
			}
		}
	}
	return nil
}

const milliseconds = "2006-01-02T15:04:05.000Z"

// MaxSignals is how many signals a resource takes in one step.
const MaxSignals = 1000

// Signal is a message from a guest, or from the provider of a custom resource.
type Signal struct {
	UniqueID     string
	Success      bool
	Reason, Data string `json:",omitempty"`
}

// Signal stores a signal for a physical resource, and wakes the stack's controller. A second signal with the same
// UniqueID is ignored. accept gets the resource, or nil, and returns the physical resource or an error.
func (s *Service) Signal(
	ctx context.Context, st *Stack, logicalID string, signal Signal, accept func(*Resource) (*Physical, error),
) error {
	return s.Tables.Update(ctx, st.Account, func(tx table.Tx) error {
		// Load makes the commit conditional on the row; get then decrypts it.
		if _, err := resources.Load(tx, st.row(logicalID)); err != nil {
			return err
		}
		r, err := resources.get(s, tx.View, st.Account, st.row(logicalID))
		if err != nil {
			return err
		}
		p, err := accept(r)
		if err != nil {
			return err
		}
		have, err := signals.get(s, tx.View, st.Account, st.row(p.Token))
		all := opt.Value(have)
		if err != nil || slices.ContainsFunc(all,
			func(other Signal) bool { return other.UniqueID == signal.UniqueID }) {
			return err
		}
		if all = append(all, signal); len(all) > MaxSignals || template.Size(all) > maxSignalBytes {
			return template.Invalid("Resource %s has received too many signals.", logicalID)
		}
		if err := signals.put(s, tx, st.row(p.Token), &all); err != nil {
			return err
		}
		return wake(tx, st.ID)
	})
}

// Signals returns the signals that the physical resource with a token has got since its last step ended.
func (s *Service) Signals(ctx context.Context, st *Stack, token string) ([]Signal, error) {
	all, err := read(ctx, s, func(v kv.View) (*[]Signal, error) { return signals.get(s, v, st.Account, st.row(token)) })
	return opt.Value(all), err
}

// wake triggers a reconcile of a stack, which retries its pending steps immediately.
func wake(tx table.Tx, id string) error {
	count, err := wakeups.Load(tx, id)
	if err != nil {
		return err
	}
	return wakeups.Put(tx, id, new(opt.Value(count)+1))
}
