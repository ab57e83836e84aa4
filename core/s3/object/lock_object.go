package object

import (
	"context"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
)

// RetentionInput is the input of PutRetention. The zero Retention removes the retention.
type RetentionInput struct {
	Bucket, Key, VersionID string
	Retention              Retention
	BypassGovernance       bool // shorten or remove a governance retention; needs a permission of its own
}

// PutRetention changes the retention of a version. It can always be extended. Only a governance retention can be
// shortened, removed or changed in its mode, and only if the caller may bypass it.
func (s *Service) PutRetention(ctx context.Context, who iam.Principal, in *RetentionInput) error {
	return failed("object.PutRetention", in.Key, s.putRetention(ctx, &who, in))
}

func (s *Service) putRetention(ctx context.Context, who *iam.Principal, in *RetentionInput) error {
	b, err := s.authorizeLockBucket(ctx, who, accessRequest{
		action: actPutRetention, key: in.Key, version: in.VersionID, context: s.retentionContext(in.Retention),
	}, in.Bucket)
	if err != nil {
		return err
	}
	next := in.Retention
	if next != (Retention{}) {
		if err := s.writer.checkRetention(next); err != nil {
			return err
		}
		next.Until = next.Until.Truncate(time.Millisecond)
	}
	// updateMetadata commits the changes that the callback makes to f.
	return s.writer.updateMetadata(ctx, who, b, in.Key, in.VersionID, func(tx *keyTx, f found) error {
		if in.BypassGovernance {
			tx.bypass = who
		}
		l := lockOf(&f.Detail)
		longer := next.Mode == l.Retention.Mode && !next.Until.Before(l.Retention.Until)
		if l.Retention.active(tx.now) && !longer {
			if err := tx.checkBypassRetention(l.Retention); err != nil {
				return err
			}
		}
		if err := s.Quotas.checkRetention(b, l.Retention, next); err != nil {
			return err
		}
		l.Retention = next
		setLock(&f.Detail, l)
		tx.emit(eventCause{bucketconfig.EventRetained, who}, f.record)
		// Retention needs no change timestamp: between replicas the stricter one wins, not the later.
		tx.replicateChange(f.record, nil)
		return nil
	})
}

// Retention returns the retention of a version.
func (s *Service) Retention(ctx context.Context, who iam.Principal, bucket, key, versionID string) (Retention, error) {
	l, err := s.lockOf(ctx, &who, actGetRetention, bucket, key, versionID)
	if err == nil && l.Retention.Mode == LockNone {
		err = noLock()
	}
	return l.Retention, failed("object.Retention", key, err)
}

// PutLegalHold sets or removes the legal hold of a version.
func (s *Service) PutLegalHold(
	ctx context.Context, who iam.Principal, bucket, key, versionID string, hold LegalHold,
) error {
	return failed("object.PutLegalHold", key, s.putLegalHold(ctx, &who, bucket, key, versionID, hold))
}

func (s *Service) putLegalHold(
	ctx context.Context, who *iam.Principal, bucket, key, version string, hold LegalHold,
) error {
	q := accessRequest{action: actPutLegalHold, key: key, version: version, removesLock: hold == HoldOff}
	if hold == HoldOn || hold == HoldOff {
		q.context = map[string][]string{
			"s3:object-lock-legal-hold": {map[LegalHold]string{HoldOn: "ON", HoldOff: "OFF"}[hold]},
		}
	}
	b, err := s.authorizeLockBucket(ctx, who, q, bucket)
	if err != nil {
		return err
	}
	if hold != HoldOn && hold != HoldOff {
		return invalidArgument("Legal Hold must be either of 'ON' or 'OFF'")
	}
	return s.writer.updateMetadata(ctx, who, b, key, version, func(tx *keyTx, f found) error {
		f.Detail.Hold = uint8(hold)
		tx.replicateChange(f.record, &f.Detail.HoldChanged)
		return nil
	})
}

// LegalHold returns the legal hold of a version.
func (s *Service) LegalHold(ctx context.Context, who iam.Principal, bucket, key, versionID string) (LegalHold, error) {
	l, err := s.lockOf(ctx, &who, actGetLegalHold, bucket, key, versionID)
	if err == nil && l.Hold == HoldUnset {
		err = noLock()
	}
	return l.Hold, failed("object.LegalHold", key, err)
}

func noLock() error {
	return errs.New(errs.NotFound, NoSuchObjectLock, "The specified object does not have a ObjectLock configuration")
}

// authorizeLockBucket is authorizeBucketFor for operations that need a bucket with Object Lock. It also checks the key.
func (s *Service) authorizeLockBucket(
	ctx context.Context, who *iam.Principal, q accessRequest, name string,
) (*bucket, error) {
	b, err := s.access.authorizeBucketFor(ctx, who, name, q)
	if err != nil {
		return nil, err
	}
	if !b.Lock.Enabled { // the cache may not have the latest change of another node yet
		if b, err = s.catalog.readBucketState(ctx, b.Bucket, b.settings); err != nil {
			return nil, err
		}
		if !b.Lock.Enabled {
			return nil, lockMissing()
		}
	}
	return b, checkKey(q.key)
}

// retentionContext returns the condition keys for a request that sets a retention.
func (s *Service) retentionContext(r Retention) map[string][]string {
	if r == (Retention{}) {
		return nil
	}
	c := map[string][]string{
		"s3:object-lock-retain-until-date":        {r.Until.UTC().Format(time.RFC3339)},
		"s3:object-lock-remaining-retention-days": {strconv.FormatInt(int64(time.Until(r.Until)/(24*time.Hour)), 10)},
	}
	switch r.Mode {
	case LockGovernance:
		c["s3:object-lock-mode"] = []string{"GOVERNANCE"}
	case LockCompliance:
		c["s3:object-lock-mode"] = []string{"COMPLIANCE"}
	}
	return c
}

func (s *Service) lockOf(
	ctx context.Context, who *iam.Principal, action, bucket, key, version string,
) (ObjectLock, error) {
	b, err := s.authorizeLockBucket(ctx, who, accessRequest{action: action, key: key, version: version}, bucket)
	if err != nil {
		return ObjectLock{}, err
	}
	f, err := s.index.findObject(ctx, b, key, version)
	if err != nil {
		return ObjectLock{}, s.access.hideNotFound(ctx, who, b, key, err)
	}
	return lockOf(&f.Detail), nil
}

// visibleLock returns the part of a version's lock that the principal may see.
func (s *Service) visibleLock(ctx context.Context, who *iam.Principal, b *bucket, key string, r *record) ObjectLock {
	l := lockOf(&r.Detail)
	if l.Retention.Mode != LockNone && s.access.allow(ctx, who, actGetRetention, b, key) != nil {
		l.Retention = Retention{}
	}
	if l.Hold != HoldUnset && s.access.allow(ctx, who, actGetLegalHold, b, key) != nil {
		l.Hold = HoldUnset
	}
	return l
}
