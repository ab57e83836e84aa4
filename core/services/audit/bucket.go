package audit

import (
	"bytes"
	"context"
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// Buckets looks up the owner of a bucket.
type Buckets interface {
	Owner(ctx context.Context, bucket string) (object.Owner, error)
}

// Objects stores objects.
type Objects interface {
	Put(context.Context, iam.Principal, *object.PutInput) (*object.PutResult, error)
}

// ToBucket returns a Put that stores records at a location, which is BUCKET or BUCKET/PREFIX. The bucket must belong to
// the account of root. Otherwise anybody could take its name and read the calls of all accounts.
func ToBucket(buckets Buckets, objects Objects, root iam.Principal, location string) Put {
	return func(ctx context.Context, key string, body []byte) error {
		bucket, key, _ := strings.Cut(strings.TrimSuffix(location, "/")+"/"+key, "/")
		owner, err := buckets.Owner(ctx, bucket)
		if err != nil {
			return err
		}
		if owner.AccountID != root.AccountID {
			return fmt.Errorf("the bucket %s does not belong to the root account", bucket)
		}
		_, err = objects.Put(ctx, root, &object.PutInput{
			Bucket: bucket, Key: key, Body: bytes.NewReader(body), Size: int64(len(body)),
			Headers: object.Headers{ContentType: "application/json", ContentEncoding: "gzip"},
		})
		return err
	}
}
