package autoscaling

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/services/autoscaling/membership"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	schema controlstore.Schema = 1

	groupPrefix         = "scale.g"
	activityPrefix      = "scale.a"
	configurationPrefix = "scale.l"
)

func (r Ref) row() []byte { return []byte(groupPrefix + r.Account + r.Name) }

func counterRow(account string, name quota.Name) string { return "scale.c" + account + name.String() }

func encode(record any) ([]byte, error) {
	text, err := json.Marshal(record)
	return append([]byte{byte(schema)}, text...), err
}

func decode(value []byte, record any) error {
	text, err := schema.Open(value)
	if err != nil {
		return err
	}
	return json.Unmarshal(text, record)
}

func readGroup(r records.Reader, ref Ref) (g *Group, err error) {
	g = new(Group)
	if g.stored, err = r.Get(ref.row()); err == nil {
		err = decode(g.stored.Data, g)
	}
	if errors.Is(err, kv.ErrNotFound) || err == nil && ref.ID != "" && ref.ID != g.ID {
		err = notFound("AutoScalingGroup name not found - AutoScalingGroup '%s' not found", errs.Clip(ref.Name))
	}
	if err != nil {
		return nil, controlstore.Failed("autoscaling.Group", err)
	}
	return g, nil
}

// Selection selects records of an account, in the order of their names.
type Selection struct {
	Account string
	Names   []string // none means all
	From    string   // the first name
}

// scan calls f with the selected records and the rest of their keys, until f returns false.
func scan[T any](v kv.View, prefix string, sel Selection, f func(name string, record *T) bool) (err error) {
	prefix += sel.Account
	it := v.Scan(records.PrefixRange(prefix))
	for ok := it.SeekGE([]byte(prefix + sel.From)); ok; ok = it.Next() {
		name, record := string(it.Key()[len(prefix):]), new(T)
		if len(sel.Names) > 0 && !slices.Contains(sel.Names, name) {
			continue
		}
		if err = decode(it.Value(), record); err != nil || !f(name, record) {
			break
		}
	}
	return errors.Join(err, it.Close())
}

// edit is the change of one group within a commit.
type edit struct {
	*Group
	tx  *records.Tx
	now time.Time

	lastStored uint64             // the number of the newest activity before the change
	added      []*Activity        // those after lastStored
	progress   map[uint64]outcome // of activities, by their numbers
	targets    map[string]string  // the target states before the change
	removed    bool
}

func begin(tx *records.Tx, g *Group) *edit {
	return &edit{Group: g, tx: tx, now: tx.Now.UTC().Truncate(time.Millisecond), lastStored: g.Activities,
		progress: map[uint64]outcome{}, targets: g.targetStates()}
}

// targetStates returns the target states other than InService, by instance.
func (g *Group) targetStates() map[string]string {
	states := map[string]string{}
	for _, m := range g.Members {
		switch {
		case m.State == Detaching:
			states[m.ID] = "Detached"
		case m.standby():
			states[m.ID] = "Standby"
		case m.terminating() && !m.draining(): // a guest that stops its work sooner would fail requests
			states[m.ID] = "Terminated"
		}
	}
	return states
}

// save adds the change to the commit, on condition that the group's row is as it was read. An unchanged group adds
// nothing.
func (e *edit) save() error {
	value, err := encode(e.Group)
	if err != nil || bytes.Equal(value, e.stored.Data) && !e.removed {
		return err
	}
	b, targets := e.tx.Batch, e.targetStates()
	b.IfRevision(e.row(), e.stored.Revision)
	for id, state := range targets {
		if state != e.targets[id] {
			b.Put(membership.Row(e.Account, id), []byte(state))
		}
	}
	for id := range e.targets {
		if targets[id] == "" {
			b.Delete(membership.Row(e.Account, id))
		}
	}
	if e.removed {
		b.Delete(e.row())
		e.deleteActivities(e.lastStored)
		e.tx.AddToCounter(counterRow(e.Account, quota.ScalingGroups), -1, 0)
		return nil
	}
	b.Put(e.row(), value)
	return e.saveActivities()
}

func (s *Service) view(ctx context.Context, read func(kv.View) error) error {
	return controlstore.View(ctx, s.cfg.Store, "autoscaling.View", read)
}

func (s *Service) update(ctx context.Context, account string, plan func(*records.Tx) error) error {
	return s.cfg.Records.Update(ctx, "autoscaling.Update", func(v kv.View, b *kv.Batch) error {
		tx := s.cfg.Records.Begin(v, b, account)
		if err := plan(tx); err != nil {
			return err
		}
		return tx.Finish()
	})
}

func editIn(tx *records.Tx, ref Ref, f func(*edit) error) error {
	g, err := readGroup(tx.View, ref)
	if err != nil {
		return err
	}
	e := begin(tx, g)
	if err := f(e); err != nil {
		return err
	}
	return e.save()
}

// change commits a change of a group that is not being deleted. f may be called several times.
func (s *Service) change(ctx context.Context, ref Ref, f func(*edit) error) error {
	return s.update(ctx, ref.Account, func(tx *records.Tx) error {
		return editIn(tx, ref, func(e *edit) error {
			if e.Deleting {
				return Invalid("AutoScalingGroup %s is pending delete.", e.Name)
			}
			return f(e)
		})
	})
}

// charge counts a new record for a quota.
func (s *Service) charge(tx *records.Tx, name quota.Name) error {
	quotas := s.cfg.Records.Quotas()
	counter, limit := counterRow(tx.Account, name), quotas.Limit(tx.Account, name)
	used, err := controlstore.Counter(tx.View, []byte(counter))
	if err == nil && used >= limit {
		return quotas.Exceeded(tx.Account, name)
	}
	tx.AddToCounter(counter, 1, limit)
	return err
}
