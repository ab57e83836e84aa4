package object

import (
	"context"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Payer returns who pays for requests to a bucket: "BucketOwner" or "Requester".
func (s *ConfigService) Payer(ctx context.Context, who iam.Principal, bucket string) (string, error) {
	b, err := s.access.authorizeBucketConfig(ctx, &who, ConfigPayment.rule().get, bucket)
	if err != nil {
		return "", failed("object.Payer", bucket, err)
	}
	if b.settings.docs[ConfigPayment] != nil {
		return string(b.settings.docs[ConfigPayment]), nil
	}
	return "BucketOwner", nil
}

// RequesterPays reports whether requests by other accounts than the owner must confirm that the requester pays. It
// returns the owner's account, too. It does not authorize, and reads nothing from the metadata store if the bucket is
// cached.
func (s *ConfigService) RequesterPays(ctx context.Context, bucket string) (owner string, pays bool) {
	b, err := s.catalog.named(ctx, bucket)
	if err != nil || !b.settings.requester {
		return "", false
	}
	return b.Owner.AccountID, true
}

// Acceleration returns the state of transfer acceleration: "Enabled", "Suspended", or "" if it was never set.
func (s *ConfigService) Acceleration(ctx context.Context, who iam.Principal, bucket string) (string, error) {
	b, err := s.access.authorizeBucketConfig(ctx, &who, ConfigAcceleration.rule().get, bucket)
	if err != nil {
		return "", failed("object.Acceleration", bucket, err)
	}
	return string(b.settings.docs[ConfigAcceleration]), nil
}

// PutAcceleration sets the state of transfer acceleration. It does not make requests faster; neither does it at Amazon
// for clients that use the usual endpoint.
func (s *ConfigService) PutAcceleration(ctx context.Context, who iam.Principal, bucket, status string) error {
	if _, err := s.access.authorizeBucket(ctx, &who, ConfigAcceleration.rule().put, bucket, ""); err != nil {
		return failed("object.PutAcceleration", bucket, err)
	}
	if strings.Contains(bucket, ".") {
		return failed("object.PutAcceleration", bucket,
			invalidRequest("S3 Transfer Acceleration is not supported for buckets with periods (.) in their names"))
	}
	return s.PutBucketConfig(ctx, who, bucket, ConfigAcceleration, []byte(status))
}
