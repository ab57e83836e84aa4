package object

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// BucketTagging returns the tags of a bucket. If it has none, it returns a NoSuchTagSet error.
func (s *BucketService) BucketTagging(ctx context.Context, who iam.Principal, bucket string) ([]tagging.Tag, error) {
	b, err := s.access.authorizeBucket(ctx, &who, actGetBucketTagging, bucket, "")
	if err == nil {
		// The cache may not have the latest change of another node yet, and these requests are rare.
		s.catalog.cache.drop(bucket)
		b, err = s.catalog.bucket(ctx, bucket)
	}
	if err == nil && len(b.Tags) == 0 {
		err = errs.New(errs.NotFound, NoSuchTagSet, "The TagSet does not exist").On(bucket)
	}
	if err != nil {
		return nil, failed("object.BucketTagging", bucket, err)
	}
	return b.Tags, nil
}

// PutBucketTagging replaces the tags of a bucket. If ABAC is enabled, it fails: only TagResource and UntagResource can
// change them then.
func (s *BucketService) PutBucketTagging(
	ctx context.Context, who iam.Principal, bucket string, tags []tagging.Tag,
) error {
	return failed("object.PutBucketTagging", bucket, s.setBucketTags(ctx, &who, bucket, tags, false))
}

// DeleteBucketTagging removes the tags of a bucket.
func (s *BucketService) DeleteBucketTagging(ctx context.Context, who iam.Principal, bucket string) error {
	return failed("object.DeleteBucketTagging", bucket, s.setBucketTags(ctx, &who, bucket, nil, true))
}

func (s *BucketService) setBucketTags(
	ctx context.Context, who *iam.Principal, name string, tags []tagging.Tag, removal bool,
) error {
	b, err := s.access.authorizeBucket(ctx, who, actPutBucketTagging, name, "")
	if err != nil {
		return err
	}
	// Reserved tags, such as CloudFormation's, are preserved. A client may send them back unchanged.
	system := slices.DeleteFunc(slices.Clone(b.Tags), func(t tagging.Tag) bool { return !isSystemTag(t) })
	tags = slices.DeleteFunc(slices.Clone(tags), func(t tagging.Tag) bool { return slices.Contains(system, t) })
	if err := checkTags(s.dialect, tags, tagging.MaxOfBucket); err != nil {
		return err
	}
	return s.catalog.changeBucketRecord(ctx, b, func(rec *rows.Bucket, batch *kv.Batch) error {
		rec.Tags = tagging.Pairs(slices.Concat(tags, system))
		return s.requireABACOff(ctx, b, removal, batch)
	})
}

// The actions of S3 Control on the tags of a bucket.
const (
	actListResourceTags = "s3:ListTagsForResource"
	actTagResource      = "s3:TagResource"
	actUntagResource    = "s3:UntagResource"
)

// ResourceTags returns the tags of a bucket as S3 Control does: it is not an error if there are none.
func (s *BucketService) ResourceTags(ctx context.Context, who iam.Principal, bucket string) ([]tagging.Tag, error) {
	b, err := s.access.authorizeBucket(ctx, &who, actListResourceTags, bucket, "")
	if err == nil {
		// Reload the bucket, because the cache may lack another node's latest change.
		s.catalog.cache.drop(bucket)
		b, err = s.catalog.bucket(ctx, bucket)
	}
	if err != nil {
		return nil, failed("object.ResourceTags", bucket, err)
	}
	return b.Tags, nil
}

// TagResource adds tags to a bucket. Tags with the same key are replaced.
func (s *BucketService) TagResource(ctx context.Context, who iam.Principal, bucket string, tags []tagging.Tag) error {
	q := accessRequest{action: actTagResource, context: tagContext(tags, nil)}
	err := s.updateBucketTags(ctx, &who, bucket, q, func(now []tagging.Tag) ([]tagging.Tag, error) {
		if err := checkTags(s.dialect, tags, tagging.MaxOfBucket); err != nil {
			return nil, err
		}
		for _, t := range tags {
			i := slices.IndexFunc(now, func(u tagging.Tag) bool { return u.Key == t.Key })
			if i < 0 {
				now = append(now, t)
			} else {
				now[i] = t
			}
		}
		return now, checkTags(s.dialect, slices.DeleteFunc(slices.Clone(now), isSystemTag), tagging.MaxOfBucket)
	})
	return failed("object.TagResource", bucket, err)
}

// UntagResource removes tags of a bucket by key. Keys that the bucket does not have are ignored.
func (s *BucketService) UntagResource(ctx context.Context, who iam.Principal, bucket string, names []string) error {
	q := accessRequest{action: actUntagResource, context: tagContext(nil, names)}
	err := s.updateBucketTags(ctx, &who, bucket, q, func(now []tagging.Tag) ([]tagging.Tag, error) {
		return slices.DeleteFunc(now, func(t tagging.Tag) bool {
			return slices.Contains(names, t.Key) && !isSystemTag(t)
		}), nil
	})
	return failed("object.UntagResource", bucket, err)
}

func (s *BucketService) updateBucketTags(
	ctx context.Context, who *iam.Principal, name string, q accessRequest,
	fn func([]tagging.Tag) ([]tagging.Tag, error),
) error {
	b, err := s.access.authorizeBucketFor(ctx, who, name, q)
	if err != nil {
		return err
	}
	return s.catalog.changeBucketRecord(ctx, b, func(rec *rows.Bucket, _ *kv.Batch) error {
		tags, err := fn(tagging.FromPairs(rec.Tags))
		if err == nil {
			rec.Tags = tagging.Pairs(tags)
		}
		return err
	})
}

// tagContext returns the condition keys for a change of tags.
func tagContext(tags []tagging.Tag, names []string) map[string][]string {
	c := map[string][]string{}
	for _, t := range tags {
		iam.AddTagCondition(c, "aws:requesttag/", t.Key, t.Value)
		names = append(names, t.Key)
	}
	c["aws:tagkeys"] = names
	return c
}

func isSystemTag(t tagging.Tag) bool { return tags.IsReserved(t.Key) }
