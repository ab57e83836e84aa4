package kms

import (
	"cmp"
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const day = 24 * 60 * 60 // seconds

// maxOnDemand is the maximum number of on-demand rotations of a key, as in AWS.
const maxOnDemand = 25

// Rotation is a rotation that has happened.
type Rotation struct {
	Version   int // version of the new material
	Time      time.Time
	Automatic bool
}

// Rotations returns the rotations of the key, oldest first.
func (k *Key) Rotations() []Rotation {
	var all []Rotation
	// The first material is the original, version 1, and not a rotation.
	for i, m := range k.key.Materials[1:] {
		all = append(all, Rotation{i + 2, unix(m.Created), m.Automatic})
	}
	return all
}

// RotateKey generates new key material. Data keys that the old material sealed can still be opened.
func (s *Service) RotateKey(ctx context.Context, account, name string) (Key, error) {
	return s.change(ctx, account, name, func(k *key) error { return s.rotate(k, false) })
}

// RotateOnDemand is RotateKey for clients: the key must be enabled, and the number of such rotations is limited.
func (s *Service) RotateOnDemand(ctx context.Context, of Key) error {
	return s.update(ctx, of, func(k *key) error {
		// The count includes the original material, hence > rather than >=.
		if len(slices.DeleteFunc(slices.Clone(k.Materials), func(m materialRecord) bool { return m.Automatic })) >
			maxOnDemand {
			return errs.New(errs.Limit, LimitExceeded,
				"The on-demand rotations limit has been reached for the given keyId.")
		}
		if err := s.checkEnabled(k); err != nil {
			return err
		}
		return s.rotate(k, false)
	})
}

// CheckRotatable returns an error unless the key is of the type that can be rotated.
func (k *Key) CheckRotatable() error { return k.key.checkRotatable() }

func (k *key) checkRotatable() error {
	if t := k.keyType(); !t.IsSymmetric() {
		return unsupported("A key of the spec %s cannot be rotated. Create a new key instead.", t.Spec)
	}
	return nil
}

func tooManyRotations() error {
	return errs.New(errs.Limit, LimitExceeded, "The key has reached the maximum number of rotations.")
}

func (s *Service) rotate(k *key, automatic bool) error {
	if err := cmp.Or(k.checkRotatable(), s.checkNotReplica(k)); err != nil {
		return err
	}
	if len(k.Materials) >= math.MaxUint16 || isMultiRegion(k.id) && len(k.Materials) >= maxSharedMaterials {
		return tooManyRotations()
	}
	material := NewDataKey()
	m := s.sealMaterial(k.id, len(k.Materials)+1, material[:])
	m.Automatic, m.Pending = automatic, s.hasReplica(k)
	k.Materials = append(k.Materials, m)
	return nil
}

// SetRotation sets the period of a key's automatic rotation in days. 0 disables automatic rotation.
func (s *Service) SetRotation(ctx context.Context, of Key, days int) error {
	return s.update(ctx, of, func(k *key) error {
		switch days {
		case 0:
			k.RotationDays, k.NextRotation = 0, 0
		// An unchanged period keeps its schedule.
		case k.RotationDays:
		default:
			k.RotationDays, k.NextRotation = days, time.Now().Unix()+int64(days)*day
		}
		k.changeShared()
		return cmp.Or(s.checkEnabled(k), k.checkRotatable(), s.checkNotReplica(k))
	})
}

// ScheduleDeletion disables a key and schedules its deletion after the given number of days.
func (s *Service) ScheduleDeletion(ctx context.Context, of Key, days int) (Key, error) {
	return s.change(ctx, of.Account, of.ID, func(k *key) error {
		err := s.checkNotPending(k)
		// Latest is the upper bound of the current time, so clock skew cannot shorten the waiting period.
		k.Disabled, k.Deletion = true, kv.TimeOf(s.store).Latest.Unix()+int64(days)*day
		if s.hasReplica(k) {
			k.WaitingDays = days
		}
		return err
	})
}

// CancelDeletion cancels the scheduled deletion of a key. The key stays disabled.
func (s *Service) CancelDeletion(ctx context.Context, of Key) error {
	return s.update(ctx, of, func(k *key) error {
		if k.Deletion == 0 {
			return errs.New(errs.Invalid, InvalidState, "%s is not pending deletion.", of.ARN)
		}
		k.Deletion, k.WaitingDays = 0, 0
		return nil
	})
}

// maintainHourly runs Maintain every hour until ctx is done. It also waits an hour before the first pass. That leaves
// time to cancel a deletion after the restore of an old backup, and to correct a wrong clock.
func (s *Service) maintainHourly(ctx context.Context, metrics *controller.Metrics) {
	select {
	case <-ctx.Done():
		return
	case <-time.After(time.Hour):
	}
	controller.New(controller.Config[controller.Singleton]{
		Name:       "kms-maintenance",
		Reconcile:  controller.TimedJob(s.store, s.Maintain),
		Sources:    []controller.Source[controller.Singleton]{controller.Every(time.Hour)},
		MinBackoff: time.Minute, MaxBackoff: time.Hour, Logger: s.log, Metrics: metrics,
	}).Run(ctx)
}

// Maintain deletes and rotates the keys that are due at the given time. The Service calls it every hour.
func (s *Service) Maintain(ctx context.Context, now time.Time) error {
	return s.eachDue(ctx, now.Unix(), func(k *key) error {
		// Skip paused accounts, and deletions that are suspended after a compromise.
		if s.pauses.Paused(k.Account) || k.Deletion != 0 && s.pauses.Suspended(k.Account, deletionWork+k.id) {
			return nil
		}
		var b kv.Batch
		switch {
		case k.WaitingDays != 0 && s.hasReplica(k), k.Deletion == 0 && s.isReplica(k):
			return nil // the other region acts first
		case k.WaitingDays != 0:
			s.startWaitingPeriod(k)
			k.put(&b)
		case k.Deletion != 0:
			k.remove(&b)
			defer s.syncNow(ctx, k)
		default:
			if err := s.rotate(k, true); err != nil {
				return err
			}
			k.NextRotation = now.Unix() + int64(k.RotationDays)*day
			k.changeShared()
			k.put(&b)
		}
		defer s.clearCache()
		if _, err := s.store.Commit(ctx, kv.Control, &b); !errors.Is(err, kv.ErrConditionFailed) {
			return controlstore.Failed("kms.Maintain", err)
		}
		return nil // the key has changed; the next pass decides again
	})
}

// due returns when a key is to be deleted or rotated, in Unix seconds, or 0 for never.
func (k *keyRecord) due() int64 {
	// A disabled key is not rotated.
	if k.Deletion != 0 || k.Disabled {
		return k.Deletion
	}
	return k.NextRotation
}

// eachDue calls f with the keys that are due by now, in Unix seconds. It continues after a key that fails, and returns
// the first such error.
func (s *Service) eachDue(ctx context.Context, now int64, f func(*key) error) error {
	until := sortable(now)
	var failed error
	err := controlstore.View(ctx, s.store, "kms.eachDue", func(v kv.View) error {
		return s.index.Each(v, []string{keysDue}, "", func(entry string) (bool, error) {
			// An entry is a fixed-width due time followed by the key id, so entries come in time order.
			at, id := entry[:len(until)], entry[len(until):]
			if at > until {
				return false, nil
			}
			row, err := v.Get(keyRow(id))
			if errors.Is(err, kv.ErrNotFound) {
				return true, nil
			} else if err != nil {
				return false, err
			}
			k, err := s.decode(id, row.Data, row.Revision)
			if err == nil && sortable(k.due()) == at { // the index may be ahead of v
				err = f(k)
			}
			failed = cmp.Or(failed, err)
			return true, ctx.Err()
		})
	})
	return cmp.Or(err, controlstore.Failed("kms.eachDue", failed))
}

// remove adds the deletion of a key and of its aliases to b.
func (k *key) remove(b *kv.Batch) {
	b.IfRevision(keyRow(k.id), k.revision)
	b.Delete(keyRow(k.id))
	b.Add(countRow(k.Account), -1)
	for _, name := range k.Aliases {
		b.Delete(aliasRow(k.Account, name))
		k.unshare(b, name)
	}
}
