package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Lifecycle returns the lifecycle configuration of a bucket.
func (s *ConfigService) Lifecycle(
	ctx context.Context, who iam.Principal, bucket string,
) (*bucketconfig.Lifecycle, error) {
	return readConfig(ctx, s, who, bucket, ConfigLifecycle, bucketconfig.ParseLifecycle)
}

// PutLifecycle replaces the lifecycle configuration of a bucket. Rules without an ID get one. The worker begins to
// apply the rules shortly after.
func (s *ConfigService) PutLifecycle(
	ctx context.Context, who iam.Principal, bucket string, c *bucketconfig.Lifecycle,
) error {
	b, err := s.access.authorizeBucket(ctx, &who, actPutLifecycle, bucket, "")
	if err == nil {
		err = c.Validate(s.minimumTransition)
	}
	if err == nil && b.MFADelete == MFADeleteEnabled {
		err = errs.New(errs.Conflict, InvalidBucketState,
			"Cannot put lifecycle configuration on a bucket that has MFA enabled").On(bucket)
	}
	if err != nil {
		return failed("object.PutLifecycle", bucket, err)
	}
	return s.putJSON(ctx, who, bucket, ConfigLifecycle, c)
}

// resetLifecyclePass adds to a batch the row that makes the worker apply the rules of a bucket from the beginning. If
// there are no rules any more, it deletes the row.
func resetLifecyclePass(batch *kv.Batch, b *bucket, rules bool) {
	if rules {
		batch.Put(rows.LifecycleKey(b.Name), rows.Encode(&rows.Lifecycle{Bucket: uint64(b.ID)}))
	} else {
		batch.Delete(rows.LifecycleKey(b.Name))
	}
}
