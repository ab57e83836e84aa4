package recyclebin

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/preset"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Rule limits, as on AWS.
const (
	maxRules, maxRuleTags            = 250, 50
	maxRetention, maxVolumeRetention = 365, 7 // days
	ruleIDLen                        = 11
)

func checkRule(r *records.Rule, now kv.Time) error {
	switch {
	case r.Days < 1 || r.Days > maxRetention || r.Days > maxVolumeRetention && r.Kind == string(ids.Volume):
		return errs.New(errs.Invalid, records.RuleInvalid,
			"Volumes can be retained for 1 to %d days, snapshots and images for 1 to %d.", maxVolumeRetention,
			maxRetention)
	case len(r.Include) > 0 && len(r.Exclude) > 0:
		return errs.New(errs.Invalid, records.RuleInvalid, "A rule cannot have both resource tags and exclusion tags.")
	case len(r.Include)+len(r.Exclude) > 0 && r.CheckUnlocked(now) != nil:
		return errs.New(errs.Invalid, records.RuleInvalid,
			"A rule with resource tags or exclusion tags cannot be locked.")
	case len(r.Tags) > maxRuleTags:
		return errs.New(errs.Limit, records.RuleLimit, "A rule can have at most %d tags.", maxRuleTags)
	}
	return nil
}

// Time returns the clock reading used to decide whether a rule's lock has expired.
func (s *Service) Time() kv.Time { return s.store.Time() }

// CreateRule stores a rule and sets its ID.
func (s *Service) CreateRule(ctx context.Context, account string, r *records.Rule) error {
	// The caller may have fixed the ID in advance through the context.
	r.ID = cmp.Or(preset.Of(ctx).ID, rand.Text()[:ruleIDLen])
	return s.store.Update(ctx, "compute.CreateRule", func(v kv.View, b *kv.Batch) error {
		all, err := records.ListRules(v, account)
		if len(all) >= maxRules {
			return errs.New(errs.Limit, records.RuleLimit, "An account can have at most %d rules.", maxRules)
		}
		b.IfAbsent(records.RuleRow(account, r.ID))
		b.Put(records.RuleRow(account, r.ID), records.Schema.Encode(r))
		return cmp.Or(err, checkRule(r, s.Time()))
	})
}

// Rules returns the rules of an account.
func (s *Service) Rules(ctx context.Context, account string) (all []*records.Rule, err error) {
	err = s.store.View(ctx, func(v kv.View) (err error) {
		all, err = records.ListRules(v, account)
		return err
	})
	return all, controlstore.Failed("compute.Rules", err)
}

// withRule calls f with a retention rule and commits f's changes.
func (s *Service) withRule(
	ctx context.Context, account, id string, f func(*kv.Batch, *records.Rule) error,
) (r *records.Rule, err error) {
	err = s.store.Update(ctx, "compute.withRule", func(v kv.View, b *kv.Batch) error {
		val, err := v.Get(records.RuleRow(account, id))
		if errors.Is(err, kv.ErrNotFound) {
			return errs.New(errs.NotFound, records.RuleNotFound, "The rule %.64s does not exist.", id)
		}
		r = new(records.Rule)
		if err := cmp.Or(err, records.Schema.Decode(val.Data, r)); err != nil {
			return err
		}
		b.IfRevision(records.RuleRow(account, id), val.Revision)
		return f(b, r)
	})
	return r, err
}

// Rule returns a rule of an account.
func (s *Service) Rule(ctx context.Context, account, id string) (*records.Rule, error) {
	return s.withRule(ctx, account, id, func(*kv.Batch, *records.Rule) error { return nil })
}

// ChangeRule updates a retention rule. Resources already in the Recycle Bin keep their original retention period.
func (s *Service) ChangeRule(
	ctx context.Context, account, id string, change func(*records.Rule) error,
) (*records.Rule, error) {
	return s.withRule(ctx, account, id, func(b *kv.Batch, r *records.Rule) error {
		if err := change(r); err != nil {
			return err
		}
		b.Put(records.RuleRow(account, id), records.Schema.Encode(r))
		return checkRule(r, s.Time())
	})
}

// DeleteRule deletes a rule that is not locked.
func (s *Service) DeleteRule(ctx context.Context, account, id string) error {
	_, err := s.withRule(ctx, account, id, func(b *kv.Batch, r *records.Rule) error {
		b.Delete(records.RuleRow(account, id))
		return r.CheckUnlocked(s.Time())
	})
	return err
}
