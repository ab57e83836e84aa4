package records

import (
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The lock states of a rule. One that was never locked has none.
const (
	RuleLocked    = "locked"
	RuleUnlocking = "pending_unlock"
	RuleUnlocked  = "unlocked"
)

// ListRules returns the retention rules of an account.
func ListRules(v kv.View, account string) (all []*Rule, err error) {
	err = Scan(v, RulePrefix+account, func(_ []byte, r *Rule) error {
		all = append(all, r)
		return nil
	})
	return all, err
}

// RetentionDays returns for how many days a resource is kept when it is deleted: the longest time of the rules that
// match it.
func RetentionDays(v kv.View, account, id string) (days int, err error) {
	all, err := ListRules(v, account)
	if err != nil || len(all) == 0 {
		return 0, err
	}
	tagged, err := tags.Of(v, account, id)
	has := func(t Tag) bool {
		value, ok := tagged.Get(t.Key)
		return ok && (t.Value == "" || t.Value == value)
	}
	kind, _ := ids.KindOf(id)
	for _, r := range all {
		if r.Kind == string(kind) && (len(r.Include) == 0 || slices.ContainsFunc(r.Include, has)) &&
			!slices.ContainsFunc(r.Exclude, has) {
			days = max(days, r.Days)
		}
	}
	return days, err
}

// LockState returns the state of the rule's lock.
func (r *Rule) LockState(now kv.Time) string {
	switch {
	// The rule was never locked.
	case r.UnlockDays == 0:
		return ""
	// No unlock has been requested.
	case r.Unlocks == 0:
		return RuleLocked
	case !now.Passed(Time(r.Unlocks)):
		return RuleUnlocking
	}
	return RuleUnlocked
}

// CheckUnlocked returns an error if the rule can neither be changed nor deleted.
func (r *Rule) CheckUnlocked(now kv.Time) error {
	if state := r.LockState(now); state == RuleLocked || state == RuleUnlocking {
		return errs.New(errs.Conflict, RuleConflict, "The rule %s is in the lock state %s.", r.ID, state)
	}
	return nil
}

// Lock locks a rule with an unlock delay of days. The delay cannot be changed while the rule is locked.
func (r *Rule) Lock(days int, now kv.Time) error {
	if err := r.CheckUnlocked(now); err != nil && days != r.UnlockDays {
		return err
	}
	r.UnlockDays, r.Unlocks = days, 0
	return nil
}

// Unlock starts the delay after which a locked rule is unlocked.
func (r *Rule) Unlock(now kv.Time) error {
	if r.LockState(now) != RuleLocked {
		return errs.New(errs.Conflict, RuleConflict, "The rule %s is not locked.", r.ID)
	}
	r.Unlocks = Millis(now.Latest.Add(time.Duration(r.UnlockDays) * day))
	return nil
}

// Recycle enters a resource that is being deleted into the Recycle Bin if a rule says so. The caller marks its row.
func (tx *Tx) Recycle(id string) (kept bool, err error) {
	days, err := RetentionDays(tx.View, tx.Account, id)
	if days > 0 {
		stay := &Recycled{ID: id, Account: tx.Account, Entered: Millis(tx.Clock.Latest),
			Exits: Millis(tx.Clock.Latest.Add(time.Duration(days) * day))}
		tx.Batch.Put(RecycledRow(tx.Account, id), Schema.Encode(stay))
	}
	return days > 0, err
}

const day = 24 * time.Hour
