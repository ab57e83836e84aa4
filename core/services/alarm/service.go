package alarm

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Config holds what a Service needs. PlanPut, PlanDelete and ByAction need only Store and Region.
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
func NewService(cfg Config) *Service {
	cfg.Quotas.AddMeter(quota.Alarms, func(ctx context.Context, account string) (n int64, err error) {
		err = controlstore.View(ctx, cfg.Store, "alarm.Count", func(v kv.View) (err error) {
			n, err = controlstore.Counter(v, []byte(counterPrefix+account))
			return err
		})
		return n, err
	})
	return &Service{cfg: cfg}
}

// ARN returns the ARN of an alarm.
func (s *Service) ARN(account, name string) string {
	return "arn:aws:cloudwatch:" + s.cfg.Region + ":" + account + ":alarm:" + name
}

// A Permit returns an error unless the caller may act on the alarm with a name. The alarm is nil if it does not exist.
// A change is committed only if the alarm is still as the Permit has seen it.
type Permit func(name string, a *Alarm) error

// change plans a change of some alarms, which are nil if they do not exist, and commits all of it or nothing.
func (s *Service) change(
	ctx context.Context, account string, names []string, may Permit, plan func(kv.View, *kv.Batch, *Alarm) error,
) error {
	return controlstore.UpdateView(ctx, s.cfg.Store, "alarm.Change", func(v kv.View, b *kv.Batch) error {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
			if len(name) > maxNameBytes {
				return invalid("The alarm name %s is too long.", errs.Clip(name))
			}
			a, err := load[*Alarm](v, b, id(account+name).row(alarmPrefix))
			if err == nil {
				err = may(name, a)
			}
			if err == nil {
				err = plan(v, b, a)
			}
			if err != nil {
				return err
			}
		}
		return nil
	})
}

// Put creates an alarm or replaces its definition. As at AWS, an alarm that exists keeps its state and its tags.
func (s *Service) Put(ctx context.Context, by Author, d Definition, tags map[string]string, may Permit) error {
	account := by.Principal.AccountID
	return s.change(ctx, account, []string{d.Name}, may, func(v kv.View, b *kv.Batch, old *Alarm) error {
		a := &Alarm{Definition: d, Account: account, Tags: tags}
		if err := cmp.Or(d.check(), checkTags(tags)); err != nil {
			return err
		}
		if err := s.admitActions(ctx, a, by); err != nil {
			return err
		}
		return s.planPut(v, b, old, a)
	})
}

// PlanPut is like Put for an alarm that a service keeps for an account. It adds the change to a batch of the control
// shard that is planned on v. Such an alarm has no author, so it cannot act on an instance.
func (s *Service) PlanPut(v kv.View, b *kv.Batch, account string, d Definition) error {
	old, err := load[*Alarm](v, b, id(account+d.Name).row(alarmPrefix))
	if err = cmp.Or(err, d.check()); err != nil {
		return err
	}
	return s.planPut(v, b, old, &Alarm{Definition: d, Account: account})
}

func (s *Service) planPut(v kv.View, b *kv.Batch, old, a *Alarm) error {
	if a.Configured = time.Now(); old != nil {
		a.Tags, a.Status, a.Changed = old.Tags, old.Status, old.Changed
		a.logConfiguration(b, "Update")
	} else {
		a.Status, a.Changed = Status{State: Insufficient, Reason: "Unchecked: Initial alarm creation"}, a.Configured
		a.logConfiguration(b, "Create")
		if err := s.charge(v, b, a.Account); err != nil {
			return err
		}
	}
	a.save(b)
	return nil
}

func (a *Alarm) save(b *kv.Batch) { b.Put(a.id().row(alarmPrefix), encode(a)) }

// charge counts a new alarm against the quota, together with the others that b creates or deletes.
func (s *Service) charge(v kv.View, b *kv.Batch, account string) error {
	row, limit := []byte(counterPrefix+account), s.cfg.Quotas.Limit(account, quota.Alarms)
	b.Add(row, 1)
	b.IfCounterAtMost(row, limit)
	added := b.Ops[slices.IndexFunc(b.Ops, func(op kv.Op) bool { return bytes.Equal(op.Key, row) })].Delta
	used, err := controlstore.Counter(v, row)
	if err == nil && used+added > limit {
		return s.cfg.Quotas.Exceeded(account, quota.Alarms)
	}
	return err
}

// Delete deletes those of some alarms that exist, with the actions that are still due. Their history remains.
func (s *Service) Delete(ctx context.Context, account string, names []string, may Permit) error {
	return s.change(ctx, account, names, may, planDelete)
}

// PlanDelete is to Delete what PlanPut is to Put.
func (s *Service) PlanDelete(v kv.View, b *kv.Batch, account, name string) error {
	a, err := load[*Alarm](v, b, id(account+name).row(alarmPrefix))
	if err != nil {
		return err
	}
	return planDelete(v, b, a)
}

func planDelete(_ kv.View, b *kv.Batch, a *Alarm) error {
	if a != nil {
		b.Delete(a.id().row(alarmPrefix))
		b.Delete(a.id().row(pendingPrefix))
		b.Add([]byte(counterPrefix+a.Account), -1)
		a.logConfiguration(b, "Delete")
	}
	return nil
}

// EnableActions turns the actions of those of some alarms that exist on or off.
func (s *Service) EnableActions(ctx context.Context, account string, names []string, on bool, may Permit) error {
	return s.change(ctx, account, names, may, func(_ kv.View, b *kv.Batch, a *Alarm) error {
		if a != nil && a.ActionsDisabled == on {
			a.ActionsDisabled, a.Configured = !on, time.Now()
			a.logConfiguration(b, "Update")
			a.save(b)
		}
		return nil
	})
}

func notFound(name string) error {
	return errs.New(errs.NotFound, NotFound, "The alarm %s does not exist.", errs.Clip(name))
}

// SetState gives an alarm a state until its next evaluation. If the state changes, its actions are performed.
func (s *Service) SetState(ctx context.Context, account, name string, to Status, may Permit) error {
	return s.change(ctx, account, []string{name}, may, func(v kv.View, b *kv.Batch, a *Alarm) error {
		switch {
		case to.ReasonData != "" && !json.Valid([]byte(to.ReasonData)):
			return errs.New(errs.Invalid, "InvalidFormat", "StateReasonData is not valid JSON.")
		case a == nil:
			return notFound(name)
		case a.State == to.State:
			return nil
		}
		return planTransition(v, b, a, to)
	})
}

// Tag sets some tags of an alarm and removes others.
func (s *Service) Tag(ctx context.Context, account, name string, set map[string]string, remove []string,
	may Permit) error {
	return s.change(ctx, account, []string{name}, may, func(_ kv.View, b *kv.Batch, a *Alarm) error {
		if a == nil {
			return notFound(name)
		}
		a.Tags = maps.Collect(maps.All(a.Tags))
		maps.Copy(a.Tags, set)
		maps.DeleteFunc(a.Tags, func(key, _ string) bool { return slices.Contains(remove, key) })
		a.save(b)
		return checkTags(a.Tags)
	})
}

// Get returns those of some alarms that exist, sorted by name.
func (s *Service) Get(ctx context.Context, account string, names []string, may Permit) (found []*Alarm, err error) {
	err = s.change(ctx, account, names, may, func(_ kv.View, _ *kv.Batch, a *Alarm) error {
		if a != nil {
			found = append(found, a)
		}
		return nil
	})
	return found, err
}

// List returns up to limit alarms whose names have a prefix and that match, sorted by name. next is the token of the
// following page, or empty.
func (s *Service) List(
	ctx context.Context, account, prefix string, match func(*Alarm) bool, token string, limit int,
) (page []*Alarm, next string, err error) {
	bounds := below(alarmPrefix + account + prefix)
	if token != "" {
		if bounds.Lower, err = rowOf(token, bounds); err != nil {
			return nil, "", err
		}
	}
	err = controlstore.View(ctx, s.cfg.Store, "alarm.List", func(v kv.View) error {
		return each(v, bounds, func(a *Alarm) bool {
			switch {
			case !match(a):
			case len(page) == limit:
				next = tokenOf(a.id().row(alarmPrefix))
			default:
				page = append(page, a)
			}
			return next == ""
		})
	})
	return page, next, err
}

// ByAction returns the names of an account's alarms by the ARNs of their actions. v is a view of the control shard.
func (s *Service) ByAction(v kv.View, account string) (map[string][]string, error) {
	names := map[string][]string{}
	return names, each(v, below(alarmPrefix+account), func(a *Alarm) bool {
		for _, action := range slices.Compact(slices.Sorted(slices.Values(a.Actions()))) {
			names[action] = append(names[action], a.Name)
		}
		return true
	})
}
