package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// BucketVersioning returns a bucket's versioning state.
func (s *ConfigService) BucketVersioning(
	ctx context.Context, who iam.Principal, bucket string,
) (Versioning, MFADelete, error) {
	b, err := s.access.authorizeBucket(ctx, &who, actGetVersioning, bucket, "")
	if err == nil {
		// the cache may not have the latest change of another node yet
		b, err = s.catalog.readBucketState(ctx, b.Bucket, b.settings)
	}
	if err != nil {
		return VersioningOff, MFADeleteUnset, failed("object.BucketVersioning", bucket, err)
	}
	return b.Versioning, b.MFADelete, nil
}

// SetVersioning enables or suspends versioning. The state is in the row that all writes are conditioned on, so it
// applies to every write that commits after this. MFADeleteUnset leaves MFA delete as it is.
func (s *ConfigService) SetVersioning(
	ctx context.Context, who iam.Principal, bucket string, v Versioning, mfa MFADelete,
) error {
	return failed("object.SetVersioning", bucket, s.setVersioning(ctx, &who, bucket, v, mfa))
}

func (s *ConfigService) setVersioning(
	ctx context.Context, who *iam.Principal, name string, v Versioning, mfa MFADelete,
) error {
	b, err := s.access.authorizeBucketConfig(ctx, who, actPutVersioning, name)
	if err != nil {
		return err
	}
	if v != VersioningEnabled && v != VersioningSuspended {
		return invalidArgument("The versioning state must be Enabled or Suspended")
	}
	// Replication needs versioning, and would stop without notice.
	if v == VersioningSuspended && b.settings.docs[ConfigReplication] != nil {
		return errs.New(errs.Conflict, InvalidBucketState,
			"A replication configuration is present on this bucket, so you cannot change "+
				"the versioning state. To change the versioning state, first delete the replication configuration.").
			On(name)
	}
	err = s.catalog.commitToBucket(ctx, b, b.shards.Home(), func(b *bucket, batch *kv.Batch) error {
		if b.Lock.Enabled && v != VersioningEnabled {
			return errs.New(errs.Conflict, InvalidBucketState,
				"An Object Lock configuration is present on this bucket, so the versioning state cannot be changed.").
				On(name)
		}
		p := b.stateRecord()
		p.Versioning = uint8(v)
		if err := b.planMFADelete(who, p, mfa); err != nil {
			return err
		}
		stampState(p, settingVersioning)
		batch.Put(b.stateRow, rows.Encode(p))
		return nil
	})
	s.catalog.stateChanged(ctx, b)
	return err
}
