package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	actGetDefaultClass = "s3:GetBucketDefaultStorageClass"
	actPutDefaultClass = "s3:PutBucketDefaultStorageClass"
)

// DefaultStorageClass returns the storage class of new objects in a bucket when the request specifies none.
func (s *ConfigService) DefaultStorageClass(ctx context.Context, who iam.Principal, bucket string) (string, error) {
	b, err := s.access.authorizeBucket(ctx, &who, actGetDefaultClass, bucket, "")
	if err == nil {
		// the cache may not have the latest change of another node yet
		b, err = s.catalog.readBucketState(ctx, b.Bucket, b.settings)
	}
	if err != nil {
		return "", failed("object.DefaultStorageClass", bucket, err)
	}
	return storageclass.Name(b.class), nil
}

// PutDefaultStorageClass sets the default storage class to STANDARD or INTELLIGENT_TIERING. Existing objects do not
// change.
func (s *ConfigService) PutDefaultStorageClass(ctx context.Context, who iam.Principal, bucket, class string) error {
	return failed("object.PutDefaultStorageClass", bucket, s.putDefaultStorageClass(ctx, &who, bucket, class))
}

func (s *ConfigService) putDefaultStorageClass(ctx context.Context, who *iam.Principal, name, class string) error {
	b, err := s.access.authorizeBucket(ctx, who, actPutDefaultClass, name, "")
	if err != nil {
		return err
	}
	if class != "STANDARD" && class != "INTELLIGENT_TIERING" {
		return bucketconfig.Malformed()
	}
	number, err := storageclass.Parse(class)
	if err != nil {
		return err
	}
	err = s.catalog.commitToBucket(ctx, b, b.shards.Home(), func(b *bucket, batch *kv.Batch) error {
		p := b.stateRecord()
		p.Class = number
		batch.Put(b.stateRow, rows.Encode(p))
		return nil
	})
	s.catalog.cache.drop(name)
	return err
}
