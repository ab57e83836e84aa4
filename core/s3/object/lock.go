package object

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Object Lock: a version with an active retention or a legal hold cannot be deleted. Every deletion of a version, for
// whatever reason, calls keyTx.releaseVersion, which calls checkUnlocked.

const (
	actGetRetention     = "s3:GetObjectRetention"
	actPutRetention     = "s3:PutObjectRetention"
	actGetLegalHold     = "s3:GetObjectLegalHold"
	actPutLegalHold     = "s3:PutObjectLegalHold"
	actBypassGovernance = "s3:BypassGovernanceRetention"
	actGetLockConfig    = "s3:GetBucketObjectLockConfiguration"
	actPutLockConfig    = "s3:PutBucketObjectLockConfiguration"
)

// Limits of the default retention, from the Amazon S3 User Guide.
const (
	MaxRetentionDays  = 36500
	MaxRetentionYears = 100
)

// LockMode is the mode of a retention.
type LockMode uint8

// The modes. Principals with the permission s3:BypassGovernanceRetention can ignore governance retention. Nobody can
// ignore compliance retention.
const (
	LockNone LockMode = iota
	LockGovernance
	LockCompliance
)

// Retention protects a version until a time. The zero value protects nothing.
type Retention struct {
	Mode  LockMode
	Until time.Time
}

// active reports whether the retention protects its version at a time. It never expires on an untrusted clock.
func (r Retention) active(now kv.Time) bool { return r.Mode != LockNone && !now.Passed(r.Until) }

// LegalHold protects a version until it is removed.
type LegalHold uint8

// The states of a legal hold. After it is removed, the state is off and not unset.
const (
	HoldUnset LegalHold = iota
	HoldOn
	HoldOff
)

// ObjectLock is the protection of a version.
type ObjectLock struct {
	Retention Retention
	Hold      LegalHold
}

// LockConfig is the Object Lock configuration of a bucket: whether versions can be locked, and the default retention of
// new versions. At most one of Days and Years is set.
type LockConfig struct {
	Enabled bool
	Mode    LockMode // LockNone: there is no default retention
	Days    int
	Years   int
}

// retention returns the default retention for a version that is written now.
func (c LockConfig) retention(now time.Time) Retention {
	if c.Mode == LockNone {
		return Retention{}
	}
	return Retention{c.Mode, now.UTC().AddDate(c.Years, 0, c.Days).Truncate(time.Millisecond)}
}

// checkNewLock checks the lock that a request asks for on a new version. It does not check whether the bucket has
// Object Lock.
func (wr *writer) checkNewLock(ctx context.Context, who *iam.Principal, b *bucket, key string, l ObjectLock) error {
	if r := l.Retention; r != (Retention{}) {
		if r.Mode == LockNone || r.Until.IsZero() {
			return invalidArgument(
				"x-amz-object-lock-retain-until-date and x-amz-object-lock-mode must both be supplied")
		}
		if err := wr.checkRetention(r); err != nil {
			return err
		}
		if err := wr.access.allow(ctx, who, actPutRetention, b, key); err != nil {
			return err
		}
		if err := wr.quotas.checkRetention(b, Retention{}, r); err != nil {
			return err
		}
	}
	if l.Hold != HoldUnset {
		if err := wr.access.allow(ctx, who, actPutLegalHold, b, key); err != nil {
			return err
		}
	}
	if l != (ObjectLock{}) && !b.Lock.Enabled {
		// The cache may not have the latest change of another node yet.
		if b, err := wr.catalog.readBucketState(ctx, b.Bucket, b.settings); err != nil {
			return err
		} else if !b.Lock.Enabled {
			return lockMissing()
		}
	}
	return nil
}

// checkRetention returns an error if the retention ends in the past.
func (wr *writer) checkRetention(r Retention) error {
	switch {
	case r.Mode != LockGovernance && r.Mode != LockCompliance:
		return invalidArgument("Unknown wormMode directive.")
	case !time.Now().Before(r.Until):
		return bucketconfig.Argument("RetainUntilDate", r.Until.UTC().Format("Mon Jan 02 15:04:05 MST 2006"),
			"The retain until date must be in the future!")
	}
	return nil
}

func lockMissing() error { return invalidRequest("Bucket is missing Object Lock Configuration") }

// lock sets the lock of the version that the transaction writes: the requested lock, or the bucket's default retention.
// It uses the state of the bucket that the commit is conditioned on.
func (tx *keyTx) lock(r *record) error {
	requested := r.requestedLock
	if !tx.b.Lock.Enabled {
		if requested != (ObjectLock{}) {
			return lockMissing()
		}
		setLock(&r.Detail, ObjectLock{})
		return nil
	}
	if r.Is(rows.FlagMarker) {
		return nil
	}
	if requested.Retention.Mode == LockNone {
		requested.Retention = tx.b.Lock.retention(tx.now.Latest)
	}
	setLock(&r.Detail, requested)
	// The bucket's default may be older than the quota. A shorter retention would break its promise silently.
	return tx.writer.quotas.checkRetention(tx.b, Retention{}, requested.Retention)
}

// checkRetention returns an error if a change from old to next sets or extends a compliance retention beyond the quota
// of the bucket's owner.
func (s *QuotaService) checkRetention(b *bucket, old, next Retention) error {
	if next.Mode != LockCompliance || old.Mode == LockCompliance && !next.Until.After(old.Until) {
		return nil
	}
	return s.accounts.CheckRetention(b.Owner.AccountID, kv.TimeOf(s.kv).Latest, next.Until)
}

// checkUnlocked returns an error if a version is locked and must not be deleted.
func (tx *keyTx) checkUnlocked(r *record) error {
	l := lockOf(&r.Detail)
	if l.Hold == HoldOn {
		return protected()
	}
	// byOperator is set while the operator deletes the account.
	if !l.Retention.active(tx.now) || tx.byOperator && l.Retention.Mode == LockGovernance {
		return nil
	}
	return tx.checkBypassRetention(l.Retention)
}

// checkBypassRetention returns an error unless the principal of the transaction may and wants to bypass an active
// retention.
func (tx *keyTx) checkBypassRetention(r Retention) error {
	// tx.bypass is the principal that asked to bypass governance retention, if any.
	if r.Mode != LockGovernance || tx.bypass == nil {
		if tx.now.Untrusted != nil && r.Until.Before(tx.now.Latest) {
			return errs.New(errs.Denied, AccessDenied, "Access Denied because object protected by object lock. "+
				"Retention periods do not expire while the server detects clock skew or is an unconfirmed copy.")
		}
		return protected()
	}
	return tx.writer.access.allow(tx.ctx, tx.bypass, actBypassGovernance, tx.b, tx.key)
}

func protected() error {
	return errs.New(errs.Denied, AccessDenied, "Access Denied because object protected by object lock.")
}

// setLock stores l in the record.
func setLock(d *rows.Detail, l ObjectLock) {
	d.LockMode, d.LockUntil, d.Hold = uint8(l.Retention.Mode), 0, uint8(l.Hold)
	if l.Retention.Mode != LockNone {
		d.LockUntil = l.Retention.Until.UnixMilli()
	}
}

// lockOf returns the lock that setLock stored.
func lockOf(d *rows.Detail) ObjectLock {
	l := ObjectLock{Hold: LegalHold(d.Hold)}
	if d.LockMode != 0 {
		l.Retention = Retention{LockMode(d.LockMode), time.UnixMilli(d.LockUntil).UTC()}
	}
	return l
}
