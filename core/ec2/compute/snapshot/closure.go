package snapshot

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// AccountHooks returns the hooks that remove the snapshots of an account. The chunks that volumes or copies of other
// accounts still need are freed later.
func (s *Service) AccountHooks() closure.Hooks {
	return closure.Hooks{Name: "snapshots", Survey: s.findLocks, Remove: s.removeAccount}
}

// eachOwned calls f with the snapshots of an account that have rows of their own.
func (s *Service) eachOwned(ctx context.Context, account string, f func(*records.Snapshot)) error {
	return s.store.View(ctx, func(v kv.View) error {
		all, err := s.store.Owned(v, account, ids.Snapshot)
		for n := 0; n < len(all) && err == nil; n++ {
			var p records.Snapshot
			if _, err = records.Get(v, records.SnapshotRow(all[n]), &p); err == nil && p.Account == account {
				f(&p)
			}
			err = records.IgnoreNotFound(err)
		}
		return err
	})
}

// survivesAccountDeletion reports whether a lock prevents even the operator from deleting the snapshot along with its
// account.
func survivesAccountDeletion(l *records.Lock, now kv.Time) bool {
	return l.Mode == records.ComplianceMode && l.Protects(now)
}

func (s *Service) findLocks(ctx context.Context, account string, to *closure.Inventory) error {
	now := s.store.Time()
	return s.eachOwned(ctx, account, func(p *records.Snapshot) {
		if survivesAccountDeletion(&p.Lock, now) {
			to.AddLock("the snapshot %s is locked in COMPLIANCE mode until %s", p.ID,
				records.Time(p.Lock.Expires).Format(time.RFC3339))
		}
	})
}

func (s *Service) removeAccount(ctx context.Context, account string) (done bool, _ error) {
	var all []string
	now, locked := s.store.Time(), false
	err := s.eachOwned(ctx, account, func(p *records.Snapshot) {
		if survivesAccountDeletion(&p.Lock, now) {
			locked = true
		} else {
			all = append(all, p.ID)
		}
	})
	if err != nil {
		return false, err
	}
	if locked && len(all) == 0 {
		return false, closure.ErrLocked
	}
	for _, id := range all {
		err := s.store.Update(ctx, "compute.RemoveAccount", func(v kv.View, b *kv.Batch) error {
			p, rev, err := records.GetSnapshot(v, id)
			if err != nil {
				return records.IgnoreNotFound(err)
			}
			tx := s.store.Begin(v, b, account)
			if survivesAccountDeletion(&p.Lock, tx.Clock) {
				return snapshotLocked(p)
			}
			dropFastRestores(tx, id)
			if err := Remove(tx, p, rev); err != nil {
				return err
			}
			return tx.Finish()
		})
		if err != nil {
			return false, err
		}
	}
	return len(all) == 0, nil
}
