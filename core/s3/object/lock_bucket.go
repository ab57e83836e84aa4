package object

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// LockConfig returns the Object Lock configuration of a bucket.
func (s *ConfigService) LockConfig(ctx context.Context, who iam.Principal, bucket string) (LockConfig, error) {
	b, err := s.access.authorizeBucket(ctx, &who, actGetLockConfig, bucket, "")
	if err == nil {
		// the cache may not have the latest change of another node yet
		b, err = s.catalog.readBucketState(ctx, b.Bucket, b.settings)
	}
	if err == nil && !b.Lock.Enabled {
		err = errs.New(errs.NotFound, LockConfigNotFound, "Object Lock configuration does not exist for this bucket")
	}
	if err != nil {
		return LockConfig{}, failed("object.LockConfig", bucket, err)
	}
	return b.Lock, nil
}

// PutLockConfig enables Object Lock for a versioned bucket and sets its default retention. Object Lock cannot be
// disabled again. Existing versions do not change.
func (s *ConfigService) PutLockConfig(ctx context.Context, who iam.Principal, bucket string, c LockConfig) error {
	return failed("object.PutLockConfig", bucket, s.putLockConfig(ctx, &who, bucket, c))
}

func (s *ConfigService) putLockConfig(ctx context.Context, who *iam.Principal, name string, c LockConfig) error {
	b, err := s.access.authorizeBucket(ctx, who, actPutLockConfig, name, "")
	if err != nil {
		return err
	}
	if err := c.validate(s.dialect); err != nil {
		return err
	}
	// The account's retention-days quota limits compliance retention, including a default one.
	if err := s.quotas.checkRetention(b, Retention{}, c.retention(time.Now())); err != nil {
		return err
	}
	err = s.catalog.commitToBucket(ctx, b, b.shards.Home(), func(b *bucket, batch *kv.Batch) error {
		if b.Versioning != VersioningEnabled {
			return errs.New(errs.Conflict, InvalidBucketState,
				"Versioning must be 'Enabled' on the bucket to apply a Object Lock configuration").On(name)
		}
		p := b.stateRecord()
		setLockConfig(p, c)
		stampState(p, settingLock)
		batch.Put(b.stateRow, rows.Encode(p))
		return nil
	})
	s.catalog.stateChanged(ctx, b)
	return err
}

func (c LockConfig) validate(d *compat.Dialect) error {
	switch {
	case !c.Enabled:
		return invalidArgument("Object lock can only be enabled")
	case c.Mode == LockNone && c.Days == 0 && c.Years == 0:
		return nil
	case c.Mode != LockGovernance && c.Mode != LockCompliance:
		return invalidArgument("Unknown wormMode directive.")
	case c.Days != 0 && c.Years != 0:
		return invalidArgument("Default retention must be specified either in days or in years")
	case c.Days < 0, c.Years < 0, c.Days == 0 && c.Years == 0:
		return c.badPeriod(d, "Default retention period must be a positive integer value.")
	case c.Days > MaxRetentionDays, c.Years > MaxRetentionYears:
		return c.badPeriod(d, "Default retention period too large.")
	}
	return nil
}

// badPeriod returns the error for an invalid retention period, with the name that Amazon uses (versity/versitygw#1738).
func (c LockConfig) badPeriod(d *compat.Dialect, msg string) error {
	if d.RetentionPeriodNamed {
		return errs.New(errs.Invalid, InvalidRetentionPeriod, "%s", msg)
	}
	e := errs.New(errs.Invalid, InvalidArgument, "%s", msg)
	e.Detail = map[string]string{"ArgumentName": "Days"}
	if c.Years != 0 {
		e.Detail["ArgumentName"] = "Years"
	}
	return e
}

// stateRecord returns the bucket state that b was read from. The caller may modify it and write it again.
func (b *bucket) stateRecord() *rows.BucketState {
	p := &rows.BucketState{Name: b.Name, Versioning: uint8(b.Versioning), MFADelete: uint8(b.MFADelete), Class: b.class}
	setLockConfig(p, b.Lock)
	setBucketEncryption(p, b.Encryption)
	p.QuotaObjects, p.QuotaBytes, p.Changed = b.Quota.Objects, b.Quota.Bytes, b.changed
	return p
}

func setLockConfig(p *rows.BucketState, c LockConfig) {
	p.Lock, p.LockMode, p.LockDays, p.LockYears = c.Enabled, uint8(c.Mode), uint32(c.Days), uint32(c.Years)
}

func lockConfigOf(p *rows.BucketState) LockConfig {
	return LockConfig{Enabled: p.Lock, Mode: LockMode(p.LockMode), Days: int(p.LockDays), Years: int(p.LockYears)}
}
