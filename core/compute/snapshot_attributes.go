package compute

import (
	"context"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Sharing is a change of who may use a snapshot.
type Sharing struct {
	Reset          bool // nobody but the owner
	Public         *bool
	Share, Unshare []string // accounts
}

// ShareSnapshot changes who may make volumes and copies of a snapshot.
func (s *Service) ShareSnapshot(ctx context.Context, account, id string, to Sharing) error {
	if err := checkAccounts(slices.Concat(to.Share, to.Unshare)); err != nil {
		return err
	}
	_, err := s.changeSnapshot(ctx, "compute.ShareSnapshot", account, id, func(c *change, p *Snapshot) error {
		settings, _, err := getSettings(c.v, account)
		switch public := to.Public != nil && *to.Public; {
		case err != nil:
			return err
		case public && p.Key.Encrypted():
			return errs.New(errs.Invalid, OperationNotPermitted, "Encrypted snapshots cannot be shared publicly")
		case public && settings.BlockSnapshots != "":
			return errs.New(errs.Invalid, OperationNotPermitted, "You can't publicly share this snapshot because block public access for snapshots is enabled for this account.")
		case len(to.Share) > 0 && p.Key.Encrypted():
			if err := s.checkShareable(ctx, p); err != nil {
				return err
			}
		case to.Reset:
			p.Public, p.Shared = false, nil
		}
		set(&p.Public, to.Public)
		p.Shared = slices.Compact(slices.Sorted(slices.Values(append(p.Shared, to.Share...))))
		p.Shared = slices.DeleteFunc(p.Shared, func(a string) bool { return slices.Contains(to.Unshare, a) })
		if len(p.Shared) > maxShared {
			return errs.New(errs.Limit, "ResourceLimitExceeded", "A snapshot is shared with at most %d accounts.", maxShared)
		}
		return nil
	})
	return err
}

const (
	compliance  = "compliance"
	day         = 24 * time.Hour
	maxLockDays = 36500
	maxRestore  = 180 // days
)

func (l *Lock) holds(now time.Time) bool { return l.Expires > millis(now) }

// CoolOffEnds returns the time from which a compliance lock can only be extended.
func (l *Lock) CoolOffEnds() time.Time {
	return Time(l.Start).Add(time.Duration(l.CoolOff) * time.Hour)
}

// State returns EC2's LockState.
func (l *Lock) State(now time.Time) string {
	switch {
	case !l.holds(now):
		return "expired"
	case l.CoolOff > 0 && now.Before(l.CoolOffEnds()):
		return "compliance-cooloff"
	}
	return l.Mode
}

func snapshotLocked(p *Snapshot) error {
	return errs.New(errs.Conflict, SnapshotLocked, "The snapshot %s is locked in %s mode until %s.", p.ID, p.Lock.Mode, Time(p.Lock.Expires).Format(time.RFC3339)).On(p.ID)
}

// LockSnapshot locks a snapshot or changes its lock. asked has a Mode, either Days or Expires, and perhaps CoolOff.
func (s *Service) LockSnapshot(ctx context.Context, account, id string, asked Lock) (*Snapshot, error) {
	switch {
	case (asked.Days == 0) == (asked.Expires == 0):
		return nil, invalidCombination("Specify either LockDuration or ExpirationDate.")
	case asked.CoolOff != 0 && asked.Mode != compliance:
		return nil, invalidCombination("A cooling-off period is only possible in compliance mode.")
	}
	return s.changeSnapshot(ctx, "compute.LockSnapshot", account, id, func(c *change, p *Snapshot) error {
		l := asked
		l.Created, l.Start = millis(c.now), millis(c.now)
		if p.Lock.holds(c.now) {
			l.Created = p.Lock.Created
		}
		if l.Days != 0 {
			l.Expires = millis(c.now.UTC().AddDate(0, 0, l.Days))
		}
		switch left := Time(l.Expires).Sub(Time(l.Start)); {
		case p.State == SnapshotError:
			return p.checkReadable(c.now)
		case left < day || left > maxLockDays*day:
			return invalidValue("A lock lasts from 1 to %d days.", maxLockDays)
		case p.Lock.State(c.now) == compliance && (l.Mode != compliance || l.CoolOff != 0 || l.Expires < p.Lock.Expires):
			return snapshotLocked(p)
		}
		p.Lock = l
		return nil
	})
}

// UnlockSnapshot removes a lock, unless it is a compliance lock past its cooling-off period.
func (s *Service) UnlockSnapshot(ctx context.Context, account, id string) error {
	_, err := s.changeSnapshot(ctx, "compute.UnlockSnapshot", account, id, func(c *change, p *Snapshot) error {
		if p.Lock.State(c.now) == compliance {
			return snapshotLocked(p)
		}
		p.Lock = Lock{}
		return nil
	})
	return err
}

// InArchive reports whether the snapshot has to be restored before it can be used.
func (t *Tier) InArchive(now time.Time) bool { return t.Archived != 0 && t.Restored <= millis(now) }

// ArchiveSnapshot makes a snapshot unusable until it is restored. Its chunks stay where they are.
func (s *Service) ArchiveSnapshot(ctx context.Context, account, id string) (*Snapshot, error) {
	return s.changeSnapshot(ctx, "compute.ArchiveSnapshot", account, id, func(c *change, p *Snapshot) error {
		if err := p.checkReadable(c.now); err != nil {
			return err
		}
		c.dropFastRestores(id)
		p.Tier = Tier{Archived: millis(c.now), Changed: millis(c.now)}
		return c.checkUnused(id, func(img *Image) bool { return img.State != ImageDisabled })
	})
}

// RestoreSnapshot makes an archived snapshot usable at once, for some days, or for good if days is nil.
func (s *Service) RestoreSnapshot(ctx context.Context, account, id string, days *int) (*Snapshot, error) {
	if days != nil && (*days < 1 || *days > maxRestore) {
		return nil, invalidValue("Value (%d) for parameter temporaryRestoreDays is invalid. It must be between 1 and %d.", *days, maxRestore)
	}
	return s.changeSnapshot(ctx, "compute.RestoreSnapshot", account, id, func(c *change, p *Snapshot) error {
		switch {
		case p.Tier.Archived == 0:
			return errs.New(errs.Conflict, WrongState, "The snapshot '%s' is not archived.", id).On(id)
		case days == nil:
			p.Tier = Tier{}
		default:
			p.Tier.Restored = millis(c.now.Add(time.Duration(*days) * day))
		}
		p.Tier.Changed = millis(c.now)
		return nil
	})
}

// checkShareable refuses a snapshot whose key no other account can be allowed to use.
func (s *Service) checkShareable(ctx context.Context, p *Snapshot) error {
	if !p.Key.Encrypted() {
		return nil
	}
	key, err := s.cfg.KMS.Resolve(ctx, p.Account, p.Key.ARN)
	if err != nil {
		return keyError(err)
	}
	if key.Managed {
		return errs.New(errs.Invalid, OperationNotPermitted, "Encrypted snapshots with EBS default key cannot be shared")
	}
	return nil
}

// eachSnapshot calls f with the snapshots in the mappings of an image, until it returns an error.
func (img *Image) eachSnapshot(v kv.View, f func(*Snapshot) error) error {
	for _, m := range img.Disks {
		if m.Snapshot == "" {
			continue
		}
		p, _, err := getSnapshot(v, m.Snapshot)
		if err == nil {
			err = f(p)
		}
		if err := ignoreAbsent(err); err != nil {
			return err
		}
	}
	return nil
}
