package alarm

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"math/rand/v2"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Each account's history keeps at most maxEvents events, for historyRetention.
const (
	historyRetention = 30 * 24 * time.Hour
	maxEvents        = 10_000
)

// Event is an entry of the history.
type Event struct {
	Alarm     string
	Time      time.Time
	Type      string // ConfigurationUpdate, StateUpdate or Action
	Summary   string
	Data      string // JSON
	AlarmType string // see Definition.Type
}

type object = map[string]any

// historyAt returns the first possible key of an account's events at a time.
func historyAt(account string, t time.Time) []byte {
	return keys.AppendUint64([]byte(historyPrefix+account), uint64(max(t.UnixMicro(), 0)))
}

// log adds an event to the history. A random number keeps events of the same time apart.
func (a *Alarm) log(b *kv.Batch, kind, summary string, data object) {
	data["version"] = "1.0"
	e := Event{a.Name, time.Now(), kind, summary, toJSON(data), a.Type()}
	value, _ := events.Encode(&e) // strings and the current time cannot fail
	b.Put(append(keys.AppendUint32(historyAt(a.Account, e.Time), rand.Uint32()), a.Name...), value)
}

// logConfiguration logs a change of the type Create, Update or Delete.
func (a *Alarm) logConfiguration(b *kv.Batch, change string) {
	a.log(b, "ConfigurationUpdate", `Alarm "`+a.Name+`" `+strings.ToLower(change)+"d", object{"type": change})
}

// forHistory returns a status with its data as an object instead of a string.
func (s Status) forHistory() object {
	o := object{"stateValue": s.State, "stateReason": s.Reason}
	if s.ReasonData != "" {
		o["stateReasonData"] = json.RawMessage(s.ReasonData)
	}
	return o
}

// HistoryFilter selects events. Zero fields select all.
type HistoryFilter struct {
	Alarm, Type string
	Start, End  time.Time
	AlarmTypes  []string
	OldestFirst bool
}

// History returns up to limit events of an account. next is the token of the following page, or empty.
func (s *Service) History(
	ctx context.Context, account string, f HistoryFilter, token string, limit int,
) (page []Event, next string, err error) {
	bounds := below(historyPrefix + account)
	bounds.Lower = historyAt(account, f.Start)
	if !f.End.IsZero() {
		if f.End.Before(f.Start) {
			return nil, "", invalid("The parameter StartDate must not be after EndDate.")
		}
		bounds.Upper = historyAt(account, f.End.Add(time.Millisecond))
	}
	if token != "" {
		if row, err := rowOf(token, bounds); err != nil {
			return nil, "", err
		} else if f.OldestFirst {
			bounds.Lower = row
		} else {
			bounds.Upper = keys.Next(row)
		}
	}
	err = controlstore.View(ctx, s.cfg.Store, "alarm.History", func(v kv.View) (err error) {
		it := v.Scan(bounds)
		first, step := it.Last, it.Prev
		if f.OldestFirst {
			first, step = it.First, it.Next
		}
		for ok := first(); ok && err == nil && next == ""; ok = step() {
			// Keys end with the alarm name, so most other alarms' events need no decoding.
			if !bytes.HasSuffix(it.Key(), []byte(f.Alarm)) {
				continue
			}
			var e *Event
			if e, err = events.Decode(it.Value()); err != nil {
				break
			}
			switch e.AlarmType = cmp.Or(e.AlarmType, "MetricAlarm"); { // older releases have stored no type
			case len(f.AlarmTypes) > 0 && !slices.Contains(f.AlarmTypes, e.AlarmType):
			case f.Alarm != "" && f.Alarm != e.Alarm, f.Type != "" && f.Type != e.Type:
			case len(page) == limit:
				next = tokenOf(it.Key())
			default:
				page = append(page, *e)
			}
		}
		return errors.Join(err, it.Close())
	})
	return page, next, err
}

// trimHistory deletes the events of an account that are too old or too many.
func (s *Service) trimHistory(ctx context.Context, account id) (result controller.Result, err error) {
	err = controller.Idle(ctx, func() error {
		controller.Sleep(ctx, time.Minute) // wait, so that one pass covers a minute's events
		return ctx.Err()
	})
	const step = 5000
	for more := true; more && err == nil; {
		err = controlstore.UpdateView(ctx, s.cfg.Store, "alarm.TrimHistory", func(v kv.View, b *kv.Batch) error {
			now := kv.TimeOf(s.cfg.Store)
			oldest := historyAt(string(account), now.Earliest.Add(-historyRetention))
			it := v.Scan(below(historyPrefix + string(account)))
			for n, ok := 0, it.Last(); ok && len(b.Ops) < step; n, ok = n+1, it.Prev() {
				// Events expire by age only while the clock is trusted.
				if n >= maxEvents || now.Untrusted == nil && bytes.Compare(it.Key(), oldest) < 0 {
					b.Delete(bytes.Clone(it.Key()))
				} else {
					result.AgainAfter = 24 * time.Hour
				}
			}
			more = len(b.Ops) == step
			return it.Close()
		})
	}
	return result, err
}
