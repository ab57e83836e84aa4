package alarm

import (
	"context"
	"encoding/json"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/arn"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds the dependencies and settings of a Service.
type Config struct {
	Store     kv.Store
	Region    string
	Metrics   *metric.Store
	Quotas    *quota.Service
	Instances Instances
	Targets   Targets
	// Account finds an account. The alarms of a closed account are not evaluated. If nil, all accounts are open.
	Account func(ctx context.Context, id string) (iam.Account, error)
}

// Service holds the alarms of all accounts. It is safe for concurrent use. Errors have a kind of package errs.
type Service struct {
	cfg   Config
	scale atomic.Pointer[func(context.Context, Trigger) error]
}

// NewService returns a Service that evaluates nothing until Run is called.
func NewService(cfg Config) *Service { return &Service{cfg: cfg} }

// Tables returns the table.Store for the transactions that the functions of this package take.
func (s *Service) Tables() table.Store { return table.Store{KV: s.cfg.Store, Quotas: s.cfg.Quotas} }

// ARN returns the ARN of an alarm.
func (s *Service) ARN(account, name string) string {
	return arn.Format("cloudwatch", s.cfg.Region, account, "alarm:"+name)
}

// Load returns an alarm, or nil if it does not exist. The commit depends on the alarm staying as it is.
func Load(tx table.Tx, name string) (*Alarm, error) {
	if len(name) > maxNameBytes {
		return nil, invalid("The alarm name %s is too long.", errs.Clip(name))
	}
	return alarms.Load(tx, name)
}

// Get is like Load, outside of a transaction.
func (s *Service) Get(ctx context.Context, account, name string) (a *Alarm, err error) {
	err = s.Tables().View(ctx, func(v kv.View) (err error) {
		a, err = alarms.Get(v, account, name)
		return err
	})
	return a, err
}

// Put creates an alarm or replaces its definition. As in AWS, an alarm that exists keeps its state and its tags.
func (s *Service) Put(ctx context.Context, tx table.Tx, by iam.Author, d Definition, given []tags.Tag) (err error) {
	a := &Alarm{Definition: d, Account: tx.Account}
	if a.Tags, err = tagRules.Add(preset.Of(ctx).Tags, given); err != nil {
		return err
	}
	if err := d.check(); err != nil {
		return err
	}
	if err := s.admitActions(ctx, a, by); err != nil {
		return err
	}
	return put(tx, a)
}

// PutManaged is like [Service.Put] for an alarm that a service keeps for an account. Such an alarm has no author, so it
// cannot act on an instance.
func PutManaged(tx table.Tx, d Definition) error {
	if err := d.check(); err != nil {
		return err
	}
	return put(tx, &Alarm{Definition: d, Account: tx.Account})
}

func put(tx table.Tx, a *Alarm) error {
	old, err := Load(tx, a.Name)
	if err != nil {
		return err
	}
	if old != nil && old.Type() != a.Type() {
		return invalid("The alarm %s exists, and is a %s.", a.Name, old.Type())
	}
	if err := putReferences(tx, a.Name, opt.Value(old).Composite, a.Composite); err != nil {
		return err
	}
	a.Configured = time.Now()
	if old != nil {
		a.Tags, a.Status, a.Changed, a.Suppression = old.Tags, old.Status, old.Changed, old.Suppression
		a.logConfiguration(tx.Batch, "Update")
	} else {
		a.Status, a.Changed = Status{State: Insufficient, Reason: "Unchecked: Initial alarm creation"}, a.Configured
		a.logConfiguration(tx.Batch, "Create")
	}
	return alarms.Put(tx, a.Name, a)
}

// Delete deletes an alarm that was loaded, with the actions that are still due. Its history remains.
func (a *Alarm) Delete(tx table.Tx) error {
	a.logConfiguration(tx.Batch, "Delete")
	if err := putReferences(tx, a.Name, a.Composite, nil); err != nil {
		return err
	}
	if err := queues.Delete(tx, a.Name); err != nil {
		return err
	}
	return alarms.Delete(tx, a.Name)
}

// EnableActions turns the actions of an alarm on or off.
func (a *Alarm) EnableActions(tx table.Tx, on bool) error {
	// The actions are already in the requested state.
	if a.ActionsDisabled != on {
		return nil
	}
	a.ActionsDisabled, a.Configured = !on, time.Now()
	a.logConfiguration(tx.Batch, "Update")
	return alarms.Put(tx, a.Name, a)
}

// SetState overrides an alarm's state until its next evaluation. If the state changes, its actions are performed.
func (a *Alarm) SetState(tx table.Tx, to Status) error {
	switch {
	case to.ReasonData != "" && !json.Valid([]byte(to.ReasonData)):
		return errs.New(errs.Invalid, "InvalidFormat", "StateReasonData is not valid JSON.")
	case a.State == to.State:
		return nil
	}
	return planTransition(tx, a, to)
}

// Tag sets the given tags of an alarm and removes others.
func (a *Alarm) Tag(tx table.Tx, set []tags.Tag, remove []string) (err error) {
	if a.Tags, err = tagRules.Add(a.Tags, set); err != nil {
		return err
	}
	for _, key := range remove {
		tags.Remove(a.Tags, key)
	}
	return alarms.Put(tx, a.Name, a)
}

// Each calls f with the selected alarms of an account, sorted by name, until f returns false. v is a control shard
// view.
func Each(v kv.View, account string, selected table.Range, f func(*Alarm) bool) error {
	for row, err := range alarms.List(v, account, selected) {
		if err != nil || !f(row.Record) {
			return err
		}
	}
	return nil
}

// ByAction returns the names of an account's alarms by the ARNs of their actions. v is a control shard view.
func ByAction(v kv.View, account string) (map[string][]string, error) {
	names := map[string][]string{}
	return names, Each(v, account, table.Range{}, func(a *Alarm) bool {
		for _, action := range slices.Compact(slices.Sorted(slices.Values(a.Actions()))) {
			names[action] = append(names[action], a.Name)
		}
		return true
	})
}
