package object

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Attribute-based access control (ABAC): while it is enabled for a bucket, policies see the bucket's tags as
// aws:ResourceTag/KEY and s3:BucketTag/KEY, for requests to the bucket and to its objects. The tags can then be changed
// only through S3 Control, whose actions need their own permissions. Source: S3 User Guide, "Enabling ABAC in general
// purpose buckets".

// ABAC reports whether attribute-based access control is enabled for a bucket.
func (s *BucketService) ABAC(ctx context.Context, who iam.Principal, bucket string) (bool, error) {
	b, err := s.access.authorizeBucketConfig(ctx, &who, ConfigABAC.rule().get, bucket)
	if err != nil {
		return false, failed("object.ABAC", bucket, err)
	}
	return b.settings.abac, nil
}

// SetABAC enables or disables attribute-based access control for a bucket.
func (s *BucketService) SetABAC(ctx context.Context, who iam.Principal, bucket string, on bool) error {
	b, err := s.access.authorizeBucket(ctx, &who, ConfigABAC.rule().put, bucket, "")
	if err == nil {
		// nil deletes the configuration, which disables ABAC.
		var data []byte
		if on {
			data = []byte("Enabled")
		}
		err = s.catalog.writeBucketConfig(ctx, b, ConfigABAC, data, nil)
	}
	return failed("object.SetABAC", bucket, err)
}

// requireABACOff returns an error if ABAC is enabled for the bucket. Otherwise it adds the condition to the batch that
// this does not change before the commit. It guards PutBucketTagging and DeleteBucketTagging, which ABAC forbids.
func (s *BucketService) requireABACOff(ctx context.Context, b *bucket, removal bool, batch *kv.Batch) error {
	now, _, err := s.catalog.readBucketByName(ctx, b.Name)
	if err != nil {
		return err
	}
	if now.settings.abac {
		add := "To add tags to this bucket, initiate a TagResource request. "
		if removal {
			add = ""
		}
		return errs.New(errs.Invalid, BadRequest,
			"This S3 general purpose bucket has attribute-based access control (ABAC) enabled. "+
				add+"To delete tags from this bucket, initiate an UntagResource request.").On(b.Name)
	}
	batch.IfAbsent(configKey(b.Name, ConfigABAC))
	return nil
}

// withBucketTags adds the tags of the bucket to the condition keys of a request, if policies may look at them.
// Condition keys are not case-sensitive, but tags are. Of two tags that differ only in case the older one counts, so
// that adding a tag never changes another.
func (b *bucket) withBucketTags(c map[string][]string) map[string][]string {
	if !b.settings.abac || len(b.Tags) == 0 {
		return c
	}
	all := make(map[string][]string, len(c)+2*len(b.Tags))
	maps.Copy(all, c)
	for _, t := range slices.Backward(b.Tags) {
		key, value := strings.ToLower(t.Key), []string{t.Value}
		all["aws:resourcetag/"+key], all["s3:buckettag/"+key] = value, value
	}
	return all
}
