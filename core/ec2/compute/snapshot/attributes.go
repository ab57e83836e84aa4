package snapshot

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Sharing is a change to a snapshot's permissions.
type Sharing struct {
	Reset          bool // remove all permissions except the owner's
	Public         *bool
	Share, Unshare []string // accounts
}

// ShareSnapshot changes who may make volumes and copies of a snapshot.
func (s *Service) ShareSnapshot(ctx context.Context, account, id string, to Sharing) error {
	if err := CheckAccounts(slices.Concat(to.Share, to.Unshare)); err != nil {
		return err
	}
	share := func(tx *records.Tx, p *records.Snapshot) error {
		settings, _, err := records.GetSettings(tx.View, account)
		switch public := to.Public != nil && *to.Public; {
		case err != nil:
			return err
		case public && p.Key.Encrypted():
			return errs.New(errs.Invalid, records.OperationNotPermitted,
				"Encrypted snapshots cannot be shared publicly")
		case public && settings.BlockSnapshots != "":
			return errs.New(errs.Invalid, records.OperationNotPermitted,
				"You can't publicly share this snapshot because block public access for snapshots is enabled for "+
					"this account.")
		case len(to.Share) > 0 && p.Key.Encrypted():
			if err := s.keys.CheckShareable(ctx, p); err != nil {
				return err
			}
		case to.Reset:
			p.Public, p.Shared = false, nil
		}
		if to.Public != nil {
			p.Public = *to.Public
		}
		p.Shared = slices.Compact(slices.Sorted(slices.Values(append(p.Shared, to.Share...))))
		p.Shared = slices.DeleteFunc(p.Shared, func(a string) bool { return slices.Contains(to.Unshare, a) })
		if len(p.Shared) > maxShared {
			return errs.New(errs.Limit, "ResourceLimitExceeded",
				"A snapshot can be shared with at most %d accounts.", maxShared)
		}
		return nil
	}
	const op = "compute.ShareSnapshot"
	_, err := s.changeSnapshot(ctx, op, account, id, share)
	if errs.ReasonOf(err) != records.SnapshotInUse {
		return err
	}
	// This is the synthetic snapshot of an imported image's disk. Its permissions are stored in the image's record.
	return s.store.Update(ctx, op, func(v kv.View, b *kv.Batch) error {
		p, _, err := s.store.FindSnapshot(v, account, id)
		if err != nil {
			return err
		}
		img, rev, err := records.GetImage(v, p.Image)
		if err != nil {
			return err
		}
		err = share(s.store.Begin(v, b, account), p)
		img.DiskPublic, img.DiskShared = p.Public, p.Shared
		b.IfRevision(records.ImageRow(img.ID), rev)
		b.Put(records.ImageRow(img.ID), records.Schema.Encode(img))
		return err
	})
}

const (
	day         = 24 * time.Hour
	maxShared   = 1000 // accounts
	maxLockDays = 36500
	maxRestore  = 180 // days
)

func snapshotLocked(p *records.Snapshot) error {
	return errs.New(errs.Conflict, records.SnapshotLocked, "The snapshot %s is locked in %s mode until %s.", p.ID,
		p.Lock.Mode, records.Time(p.Lock.Expires).Format(time.RFC3339)).On(p.ID)
}

// LockSnapshot locks a snapshot or changes its lock. requested has a Mode, either Days or Expires, and perhaps CoolOff.
// If guarded is true, an existing lock cannot be shortened.
func (s *Service) LockSnapshot(
	ctx context.Context, account, id string, requested records.Lock, guarded bool,
) (*records.Snapshot, error) {
	switch {
	case (requested.Days == 0) == (requested.Expires == 0):
		return nil, records.InvalidCombinationf("Specify either LockDuration or ExpirationDate.")
	case requested.CoolOff != 0 && requested.Mode != records.ComplianceMode:
		return nil, records.InvalidCombinationf("A cooling-off period is only possible in compliance mode.")
	}
	return s.changeSnapshot(ctx, "compute.LockSnapshot", account, id, func(tx *records.Tx, p *records.Snapshot) error {
		l := requested
		l.Created, l.Start = records.Millis(tx.Clock.Latest), records.Millis(tx.Clock.Latest)
		if p.Lock.Active(tx.Now) {
			l.Created = p.Lock.Created
		}
		if l.Days != 0 {
			l.Expires = records.Millis(tx.Clock.Latest.UTC().AddDate(0, 0, l.Days))
		}
		switch left := records.Time(l.Expires).Sub(records.Time(l.Start)); {
		case p.State == records.SnapshotError:
			// For a failed snapshot this returns EC2's state error.
			return p.CheckReadable(tx.Now)
		case left < day || left > maxLockDays*day:
			return records.InvalidValuef("A lock must last from 1 to %d days.", maxLockDays)
		case p.Lock.ExtendOnly(tx.Clock) &&
			(l.Mode != records.ComplianceMode || l.CoolOff != 0 || l.Expires < p.Lock.Expires):
			return snapshotLocked(p)
		case guarded && l.Expires < p.Lock.Expires:
			return errs.New(errs.Conflict, records.SnapshotLocked, "The lock cannot be shortened, because "+
				`two regions share the account; see "aureole region unlock".`)
		}
		// A new or extended compliance lock must fit the account's retention limit.
		if l.Mode == records.ComplianceMode && (p.Lock.Mode != l.Mode || l.Expires > p.Lock.Expires) {
			err := s.store.Quotas().CheckRetention(account, tx.Clock.Latest, records.Time(l.Expires))
			if e, ok := errors.AsType[*errs.E](err); ok && e.Kind == errs.Limit {
				return errs.New(errs.Limit, records.ResourceLimit, "%s", e.Msg) // QuotaExceeded is an S3 code
			} else if err != nil {
				return err
			}
		}
		p.Lock = l
		return nil
	})
}

// UnlockSnapshot removes a lock, unless it is a compliance lock past its cooling-off period.
func (s *Service) UnlockSnapshot(ctx context.Context, account, id string) error {
	_, err := s.changeSnapshot(ctx, "compute.UnlockSnapshot", account, id, func(
		tx *records.Tx, p *records.Snapshot,
	) error {
		if p.Lock.ExtendOnly(tx.Clock) {
			return snapshotLocked(p)
		}
		p.Lock = records.Lock{}
		return nil
	})
	return err
}

// ArchiveSnapshot makes a snapshot unusable until it is restored. Its chunks stay where they are.
func (s *Service) ArchiveSnapshot(ctx context.Context, account, id string) (*records.Snapshot, error) {
	return s.changeSnapshot(ctx, "compute.ArchiveSnapshot", account, id, func(
		tx *records.Tx, p *records.Snapshot,
	) error {
		if err := p.CheckReadable(tx.Now); err != nil {
			return err
		}
		dropFastRestores(tx, id)
		p.Tier = records.Tier{Archived: records.Millis(tx.Now), Changed: records.Millis(tx.Now)}
		return checkUnused(tx, id, func(img *records.Image) bool { return img.State != records.ImageDisabled })
	})
}

// RestoreSnapshot makes an archived snapshot usable at once, for some days, or permanently if days is nil.
func (s *Service) RestoreSnapshot(ctx context.Context, account, id string, days *int) (*records.Snapshot, error) {
	if days != nil && (*days < 1 || *days > maxRestore) {
		return nil, records.InvalidValuef("Value (%d) for parameter temporaryRestoreDays is invalid. It must be "+
			"between 1 and %d.", *days, maxRestore)
	}
	return s.changeSnapshot(ctx, "compute.RestoreSnapshot", account, id, func(
		tx *records.Tx, p *records.Snapshot,
	) error {
		switch {
		case p.Tier.Archived == 0:
			return errs.New(errs.Conflict, records.WrongState, "The snapshot '%s' is not archived.", id).On(id)
		case days == nil:
			p.Tier = records.Tier{}
		default:
			p.Tier.Restored = records.Millis(tx.Now.Add(time.Duration(*days) * day))
		}
		p.Tier.Changed = records.Millis(tx.Now)
		return nil
	})
}

// CheckAccounts returns an error unless all entries of the list have the form of an account id.
func CheckAccounts(list []string) error {
	for _, a := range list {
		if len(a) != records.AccountIDLength || strings.Trim(a, "0123456789") != "" {
			return errs.New(errs.Invalid, "InvalidAMIAttributeItemValue",
				"Invalid attribute item value \"%s\" for userId item type.", a)
		}
	}
	return nil
}
