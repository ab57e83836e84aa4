package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// Tagging returns the tags of an object and the version they belong to.
func (s *Service) Tagging(
	ctx context.Context, who iam.Principal, bucket, key, versionID string,
) ([]tagging.Tag, string, error) {
	tags, version, err := s.tagging(ctx, &who, bucket, key, versionID)
	return tags, version, failed("object.Tagging", key, err)
}

func (s *Service) tagging(
	ctx context.Context, who *iam.Principal, bucket, key, version string,
) ([]tagging.Tag, string, error) {
	b, f, err := s.access.authorizeObject(ctx, who, bucket, accessRequest{
		action: byVersion(version, actGetObjectTagging, actGetVersionTagging), key: key, version: version,
	}, nil)
	if err != nil {
		return nil, "", err
	}
	return tagging.FromPairs(f.Detail.Tags), f.versionID(b.Versioning), nil
}

// PutTagging replaces the tags of an object and returns the version they belong to.
func (s *Service) PutTagging(
	ctx context.Context, who iam.Principal, bucket, key, versionID string, tags []tagging.Tag,
) (string, error) {
	action := byVersion(versionID, actPutObjectTagging, actPutVersionTagging)
	version, err := s.setTags(ctx, &who, action, bucket, key, versionID, tags)
	return version, failed("object.PutTagging", key, err)
}

// DeleteTagging removes the tags of an object and returns the version they belonged to.
func (s *Service) DeleteTagging(ctx context.Context, who iam.Principal, bucket, key, versionID string) (string, error) {
	action := byVersion(versionID, actDeleteObjectTagging, actDeleteVersionTagging)
	version, err := s.setTags(ctx, &who, action, bucket, key, versionID, nil)
	return version, failed("object.DeleteTagging", key, err)
}

func byVersion(version, current, noncurrent string) string {
	if version == "" {
		return current
	}
	return noncurrent
}

// setTags replaces the tags of a version. The version ID and the modification time do not change.
func (s *Service) setTags(
	ctx context.Context, who *iam.Principal, action, bucket, key, version string, tags []tagging.Tag,
) (string, error) {
	q := accessRequest{action: action, key: key, version: version, context: requestTags(tags)}
	b, err := s.access.authorizeBucketFor(ctx, who, bucket, q)
	if err != nil {
		return "", err
	}
	if err := checkKey(key); err != nil {
		return "", err
	}
	if err := checkTags(s.dialect, tags, tagging.MaxOfObject); err != nil {
		return "", err
	}
	changedVersion := ""
	err = s.writer.updateMetadata(ctx, who, b, key, version, func(tx *keyTx, f found) error {
		if err := s.access.allowed(ctx, who, tx.b, q); err != nil { // the tags may have changed since the first check
			return err
		}
		changedVersion = f.versionID(tx.b.Versioning)
		f.Detail.Tags = tagging.Pairs(tags)
		why := eventCause{bucketconfig.EventTagged, who}
		if tags == nil {
			why.event = bucketconfig.EventUntagged
		}
		tx.emit(why, f.record)
		tx.replicateChange(f.record, &f.Detail.TagsChanged)
		return nil
	})
	return changedVersion, err
}
