package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/notify"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// Notifications returns the notification configuration of a bucket.
func (s *ConfigService) Notifications(
	ctx context.Context, who iam.Principal, bucket string,
) (*bucketconfig.Notifications, error) {
	b, err := s.access.authorizeBucketConfig(ctx, &who, ConfigNotification.rule().get, bucket)
	if err != nil {
		return nil, failed("object.Notifications", bucket, err)
	}
	if b.settings.notify == nil {
		return &bucketconfig.Notifications{}, nil
	}
	return b.settings.notify, nil
}

// PutNotifications replaces the notification configuration of a bucket. Targets without an ID get one. Each target is
// sent a test message, unless unchecked is set.
func (s *ConfigService) PutNotifications(
	ctx context.Context, who iam.Principal, bucket string, n *bucketconfig.Notifications, unchecked bool,
) error {
	return failed("object.PutNotifications", bucket, s.putNotifications(ctx, who, bucket, n, unchecked))
}

func (s *ConfigService) putNotifications(
	ctx context.Context, who iam.Principal, bucket string, n *bucketconfig.Notifications, unchecked bool,
) error {
	b, err := s.access.authorizeBucket(ctx, &who, ConfigNotification.rule().put, bucket, "")
	if err != nil {
		return err
	}
	if err := n.Validate(); err != nil {
		return err
	}
	if !unchecked {
		var requestID, hostID string
		if o, ok := who.ContextKeys.(Origin); ok {
			_, requestID, hostID = o.Origin()
		}
		if err := s.notifier.TestTargets(ctx, s.catalog.toNotify(b), n, requestID, hostID); err != nil {
			return err
		}
	}
	if len(n.Targets) == 0 {
		// A nil document deletes the configuration.
		return s.catalog.writeBucketConfig(ctx, b, ConfigNotification, nil, nil)
	}
	return s.putJSON(ctx, who, bucket, ConfigNotification, n)
}

// notifyStore implements notify.Buckets.
type notifyStore struct{ catalog *catalog }

// BucketByID implements notify.Buckets.
func (s *notifyStore) BucketByID(ctx context.Context, id rows.BucketID) (*notify.Bucket, error) {
	b, err := s.catalog.bucketByID(ctx, id)
	if b == nil {
		return nil, err
	}
	return s.catalog.toNotify(b), nil
}

// toNotify returns the bucket in the form that package notify uses.
func (ct *catalog) toNotify(b *bucket) *notify.Bucket {
	out := &notify.Bucket{
		Name: b.Name, Region: ct.regionOf(b), Account: b.Owner.AccountID, CanonicalID: b.Owner.CanonicalID,
	}
	if n := b.settings.notify; n != nil {
		out.Targets = n.Targets
	}
	return out
}
