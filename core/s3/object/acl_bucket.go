package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// BucketACL returns the access control list of a bucket.
func (s *ConfigService) BucketACL(ctx context.Context, who iam.Principal, bucket string) (ACL, error) {
	b, err := s.access.authorizeBucketConfig(ctx, &who, actGetBucketACL, bucket)
	if err != nil {
		return ACL{}, failed("object.BucketACL", bucket, err)
	}
	l := b.settings.acl
	if !b.settings.ownership.aclsEnabled() {
		// With ACLs disabled, report the default ACL: full control for the owner.
		l = nil
	}
	return s.access.toACL(ctx, l, b.Owner), nil
}

// PutBucketACL replaces the access control list of a bucket.
func (s *ConfigService) PutBucketACL(ctx context.Context, who iam.Principal, bucket string, in *ACLInput) error {
	return failed("object.PutBucketACL", bucket, s.putBucketACL(ctx, &who, bucket, in))
}

func (s *ConfigService) putBucketACL(ctx context.Context, who *iam.Principal, bucket string, in *ACLInput) error {
	b, err := s.access.authorizeBucket(ctx, who, actPutBucketACL, bucket, "")
	if err != nil {
		return err
	}
	if !b.settings.ownership.aclsEnabled() {
		return s.access.checkACLsDisabled(ctx, b, in)
	}
	l, err := s.access.grants(ctx, in, b.Owner, b.Owner)
	if err != nil {
		return err
	}
	// The callback checks the settings that are current at commit time; b may be stale.
	return s.catalog.writeBucketConfig(ctx, b, ConfigACL, l.encode(), func(st *bucketConfigs) error {
		if !st.ownership.aclsEnabled() {
			return aclsOff()
		}
		return st.blockPublic(b.Name, l)
	})
}
