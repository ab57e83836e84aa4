package object

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// aclRule describes which permission of an access control list allows an action.
type aclRule struct {
	permission Permission // permission that allows the action; 0 if none does
	object     bool       // the permission is looked up in the object's ACL, not in the bucket's
}

// aclRuleOf maps actions to permissions as the Amazon S3 User Guide does ("Mapping of ACL permissions and access policy
// permissions"). Actions on multipart uploads need the permission to write.
func aclRuleOf(action string) aclRule {
	switch action {
	case actListBucket, actListVersions, actListUploads:
		return aclRule{permission: PermRead}
	case actPutObject, actDeleteObject, actAbortUpload, actListParts:
		return aclRule{permission: PermWrite}
	case actGetBucketACL:
		return aclRule{permission: PermReadACP}
	case actPutBucketACL:
		return aclRule{permission: PermWriteACP}
	case actGetObject, actGetObjectVersion, replication.ActionReadVersion:
		return aclRule{PermRead, true}
	case actGetObjectACL, actGetVersionACL:
		return aclRule{PermReadACP, true}
	case actPutObjectACL, actPutVersionACL:
		return aclRule{PermWriteACP, true}
	case actGetObjectAttributes, actGetVersionAttributes:
		return aclRule{object: true}
	}
	return aclRule{} // tags and locks belong to the bucket owner, whoever owns the object
}

// allowedByACL authorizes a request in a bucket where access control lists are enabled. There, an object belongs to its
// owner. The bucket's policy can deny other principals access to the object, but cannot allow it. Neither can the
// bucket's owner.
func (az *authorizer) allowedByACL(
	ctx context.Context, who *iam.Principal, b *bucket, q *accessRequest, r *iam.Request,
) error {
	rule := aclRuleOf(q.action)
	list, owner := b.settings.acl, b.Owner
	// q.owner is set for an object that is being written, and names its future owner.
	if rule.object || q.owner != "" {
		var err error
		if list, owner, err = az.aclOf(ctx, b, q); err != nil {
			return err
		}
		r.ResourceAccount, r.PolicyAccount = owner.AccountID, b.Owner.AccountID
	}
	r.Policy = b.policyFor(who, q.action)
	if owner.AccountID != b.Owner.AccountID && r.Policy != nil {
		r.Policy = b.settings.denials
	}
	if err := az.completeContext(ctx, who, b, q, r); err != nil {
		return err
	}
	switch {
	case q.owner != "" && who.Anonymous:
		r.Granted = true // an anonymous request owns the object that it writes
	case rule.permission == PermWrite:
		var err error
		if r.Granted, err = az.writeGranted(ctx, who, b, q); err != nil {
			return err
		}
	case rule.permission != 0:
		// nil is the default ACL, which gives only the owner full control.
		if list == nil {
			r.Granted = ownerOnly(owner).allows(who, rule.permission, owner.AccountID, true)
		} else {
			r.Granted = list.allows(who, rule.permission, owner.AccountID, b.settings.access.IgnorePublicACLs)
		}
	}
	return az.decide(ctx, who, b, q, r)
}

// aclOf returns the access control list and the owner of the object that an access request is about. If the object does
// not exist, the owner is the bucket's owner.
func (az *authorizer) aclOf(ctx context.Context, b *bucket, q *accessRequest) (grantList, Owner, error) {
	if q.owner != "" {
		owner, err := az.findOwner(ctx, b, q.owner)
		return nil, owner, err
	}
	f, err := q.find(ctx, az.index, b)
	switch {
	case err != nil && (errs.KindOf(err) == errs.NotFound || errs.KindOf(err) == errs.Invalid):
		return nil, b.Owner, nil // the operation finds the same error after the decision
	case err != nil:
		return nil, Owner{}, err
	case f.Is(rows.FlagMarker):
		return nil, b.Owner, nil
	}
	l, err := decodeGrants(f.Detail.ACL)
	owner, unread := az.findOwner(ctx, b, f.Owner)
	return l, owner, cmp.Or(err, unread)
}

// writeGranted reports whether the bucket ACL lets a principal write. WRITE allows new objects only. Replacing or
// deleting an existing object needs the owner of the bucket or of that object, or a policy. Source: S3 API reference,
// CreateBucket, x-amz-grant-write: "Allows grantee to create new objects in the bucket. For the bucket and object
// owners of existing objects, also allows deletions and overwrites of those objects."
func (az *authorizer) writeGranted(ctx context.Context, who *iam.Principal, b *bucket, q *accessRequest) (bool, error) {
	if !b.settings.acl.explicit(b.Owner).allows(who, PermWrite, b.Owner.AccountID, b.settings.access.IgnorePublicACLs) {
		return false, nil
	}
	if b.ownedByRoot(who) || az.dialect.WriteGrantReplaces {
		return true, nil
	}
	// ends is the account whose object or upload would be replaced or deleted. If it is unknown, look up the current
	// version.
	ends := q.replacedOwner
	if ends == "" {
		if q.action == actAbortUpload || q.action == actListParts {
			return true, nil // the owner of the upload is checked when the upload is found
		}
		f, err := az.index.find(ctx, b, q.key, "")
		switch {
		case errs.KindOf(err) == errs.NotFound || errs.KindOf(err) == errs.Invalid:
			return true, nil
		case err != nil:
			return false, err
		case f.Is(rows.FlagMarker):
			return true, nil
		}
		ends = b.accountOwning(f.record)
	}
	// Users of the owning account get their permissions from policies.
	return ends == accountOf(who) && ends != b.Owner.AccountID, nil
}

// ownedByRoot reports whether the principal is the root user of the account that owns the bucket.
func (b *bucket) ownedByRoot(who *iam.Principal) bool {
	return who.Root && !who.Anonymous && who.AccountID == b.Owner.AccountID
}

// accountOwning returns the account that owns a version.
func (b *bucket) accountOwning(r *record) string {
	if r.Owner == "" {
		return b.Owner.AccountID
	}
	return r.Owner
}

// mayReplace checks that a principal may replace, hide or delete the version that the transaction found. The principal
// was authorized before its body was read, but for the object that was current then. A nil principal is the server
// itself.
func (tx *keyTx) mayReplace(who *iam.Principal, action string, r *record) error {
	if who == nil || r == nil || r.Is(rows.FlagMarker) || !tx.b.settings.ownership.aclsEnabled() ||
		tx.b.ownedByRoot(who) {
		return nil
	}
	return tx.writer.access.allowed(tx.ctx, who, tx.b, accessRequest{
		action: action, key: tx.key, replacedOwner: tx.b.accountOwning(r),
	})
}

// uploadFor returns an upload if the principal may do action to it. A principal that may write only because of the
// bucket's access control list finds only the uploads of its own account.
func (az *authorizer) uploadFor(
	ctx context.Context, who *iam.Principal, action string, b *bucket, key, id string,
) (*upload, error) {
	u, err := az.index.findUpload(ctx, b, key, id)
	if err != nil {
		return nil, err
	}
	return u, az.allowUpload(ctx, who, action, b, key, u)
}

// allowUpload performs uploadFor's access check on an upload that was already read.
func (az *authorizer) allowUpload(
	ctx context.Context, who *iam.Principal, action string, b *bucket, key string, u *upload,
) error {
	if !b.settings.ownership.aclsEnabled() || b.ownedByRoot(who) {
		return nil
	}
	initiator := u.Initiator
	if initiator == "" {
		initiator = anonymousAccount
	}
	return az.allowed(ctx, who, b, accessRequest{action: action, key: key, replacedOwner: initiator})
}
