package object

import (
	"context"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
)

// ObjectACL returns the access control list of a version.
func (s *Service) ObjectACL(ctx context.Context, who iam.Principal, bucket, key, versionID string) (ACL, error) {
	acl, err := s.objectACL(ctx, &who, bucket, key, versionID)
	return acl, failed("object.ObjectACL", key, err)
}

func (s *Service) objectACL(ctx context.Context, who *iam.Principal, bucket, key, version string) (ACL, error) {
	b, f, err := s.access.authorizeObject(ctx, who, bucket, accessRequest{
		action: byVersion(version, actGetObjectACL, actGetVersionACL), key: key, version: version,
	}, nil)
	if err != nil {
		return ACL{}, err
	}
	var l grantList
	if b.settings.ownership.aclsEnabled() {
		if l, err = decodeGrants(f.Detail.ACL); err != nil {
			return ACL{}, err
		}
	}
	acl := s.access.toACL(ctx, l, s.access.ownerOf(ctx, b, f.Owner))
	acl.VersionID = f.versionID(b.Versioning)
	return acl, nil
}

// PutObjectACL replaces the access control list of a version and returns the version ID.
func (s *Service) PutObjectACL(
	ctx context.Context, who iam.Principal, bucket, key, versionID string, in *ACLInput,
) (string, error) {
	version, err := s.putObjectACL(ctx, &who, bucket, key, versionID, in)
	return version, failed("object.PutObjectACL", key, err)
}

func (s *Service) putObjectACL(
	ctx context.Context, who *iam.Principal, bucket, key, version string, in *ACLInput,
) (string, error) {
	q := accessRequest{action: byVersion(version, actPutObjectACL, actPutVersionACL), key: key, version: version}
	b, err := s.access.authorizeBucketFor(ctx, who, bucket, q)
	if err != nil {
		return "", err
	}
	if err := checkKey(key); err != nil {
		return "", err
	}
	if b.settings.ownership.aclsEnabled() {
		var changedVersion string
		// updateMetadata commits the changes that the callback makes to f.
		err = s.writer.updateMetadata(ctx, who, b, key, version, func(tx *keyTx, f found) error {
			if err := s.access.allowed(ctx, who, tx.b, q); err != nil {
				// the object may have changed since the first check
				return err
			}
			owner, err := s.access.findOwner(ctx, b, f.Owner)
			if err != nil {
				return err
			}
			l, err := s.access.grants(ctx, in, owner, b.Owner)
			if err != nil {
				return err
			}
			if err := b.settings.blockPublic(b.Name, l); err != nil {
				return err
			}
			changedVersion, f.Detail.ACL = f.versionID(tx.b.Versioning), l.encode()
			tx.emit(eventCause{bucketconfig.EventACL, who}, f.record)
			tx.replicateChange(f.record, &f.Detail.ACLChanged)
			return nil
		})
		return changedVersion, err
	}
	// ACLs are disabled, so the request is only validated and nothing is stored.
	f, err := s.index.findObject(ctx, b, key, version)
	if err != nil {
		return "", s.access.hideNotFound(ctx, who, b, key, err)
	}
	if err := s.access.checkACLsDisabled(ctx, b, in); err != nil {
		return "", err
	}
	return f.versionID(b.Versioning), nil
}
