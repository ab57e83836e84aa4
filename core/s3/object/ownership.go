package object

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// Ownership is the Object Ownership setting of a bucket. It determines who owns new objects, and whether access control
// lists are enabled.
type Ownership uint8

// The settings. Their numbers are stored.
const (
	OwnerEnforced  Ownership = 0 // the bucket owner owns all objects; access control lists are disabled
	OwnerPreferred Ownership = 1 // the writer owns an object, unless it gives the bucket owner full control
	ObjectWriter   Ownership = 2 // the writer owns an object
	OwnershipUnset Ownership = 3 // the setting was deleted; it works like ObjectWriter
)

var ownershipNames = [...]string{
	OwnerEnforced: "BucketOwnerEnforced", OwnerPreferred: "BucketOwnerPreferred", ObjectWriter: "ObjectWriter",
}

// String returns the S3 name of o; "" if it is not set.
func (o Ownership) String() string {
	if int(o) < len(ownershipNames) {
		return ownershipNames[o]
	}
	return ""
}

// ParseOwnership returns the setting with an S3 name.
func ParseOwnership(s string) (Ownership, bool) {
	for o, name := range ownershipNames {
		if name == s {
			return Ownership(o), true
		}
	}
	return OwnerEnforced, false
}

// aclsEnabled reports whether access control lists are enabled.
func (o Ownership) aclsEnabled() bool { return o != OwnerEnforced }

// Ownership returns the Object Ownership setting of a bucket.
func (s *ConfigService) Ownership(ctx context.Context, who iam.Principal, bucket string) (Ownership, error) {
	b, err := s.access.authorizeBucketConfig(ctx, &who, actGetOwnership, bucket)
	if err == nil && b.settings.ownership == OwnershipUnset {
		r := ConfigOwnership.rule()
		err = errs.New(errs.NotFound, r.absent, "%s", r.message).On(bucket)
	}
	if err != nil {
		return 0, failed("object.Ownership", bucket, err)
	}
	return b.settings.ownership, nil
}

// PutOwnership changes the Object Ownership setting of a bucket. OwnershipUnset deletes the setting. ACLs can be
// disabled only if the bucket's ACL grants nothing to anyone but the owner. The ACLs of objects are kept, and apply
// again when ACLs are enabled again.
func (s *ConfigService) PutOwnership(ctx context.Context, who iam.Principal, bucket string, o Ownership) error {
	b, err := s.access.authorizeBucket(ctx, &who, actPutOwnership, bucket, "")
	if err == nil {
		err = s.catalog.writeBucketConfig(ctx, b, ConfigOwnership, encodeOwnership(o), func(st *bucketConfigs) error {
			if !o.aclsEnabled() && !st.acl.onlyOwner(b.Owner) {
				return aclWithOwnership()
			}
			return nil
		})
	}
	return failed("object.PutOwnership", bucket, err)
}

func aclWithOwnership() error {
	return errs.New(errs.Invalid, InvalidBucketACL,
		"Bucket cannot have ACLs set with ObjectOwnership's BucketOwnerEnforced setting")
}

func aclsOff() error {
	return errs.New(errs.Invalid, ACLNotSupported, "The bucket does not allow ACLs")
}

// encodeOwnership returns the document that is stored. A bucket without one has OwnerEnforced.
func encodeOwnership(o Ownership) []byte { return []byte{byte(o)} }

func parseOwnership(data []byte) (Ownership, error) {
	if len(data) != 1 || Ownership(data[0]) > OwnershipUnset {
		return OwnerEnforced, rows.ErrMalformed
	}
	return Ownership(data[0]), nil
}

// anonymousAccount is the owner of objects that anonymous requests have written.
const anonymousAccount = "anonymous"

// accountOf returns the account that owns objects that a principal writes.
func accountOf(who *iam.Principal) string {
	if who.Anonymous {
		return anonymousAccount
	}
	return who.AccountID
}

// ownerOf is like findOwner, for showing an owner. After an error the result has only the id of the account.
func (az *authorizer) ownerOf(ctx context.Context, b *bucket, account string) Owner {
	owner, _ := az.findOwner(ctx, b, account)
	return owner
}

// findOwner returns the owner of an object by its account; "" is the owner of the bucket.
func (az *authorizer) findOwner(ctx context.Context, b *bucket, account string) (Owner, error) {
	switch {
	case account == "" || account == b.Owner.AccountID || !b.settings.ownership.aclsEnabled():
		return b.Owner, nil
	case account == anonymousAccount:
		return Owner{AccountID: anonymousAccount, CanonicalID: iam.AnonymousCanonicalID}, nil
	}
	a, err := az.iam.Account(ctx, account)
	// An object can outlive its owner's account, so a missing account is not an error.
	if !errors.Is(err, iam.ErrUnreadable) {
		err = nil
	}
	return Owner{AccountID: account, CanonicalID: a.CanonicalID, DisplayName: a.DisplayName}, err
}

// owners caches results of ownerOf for listings, whose entries mostly have the same few owners.
type owners struct {
	access  *authorizer
	ctx     context.Context
	b       *bucket
	account string
	owner   *Owner // owner of account, if that is not empty
}

func (o *owners) of(account string) *Owner {
	if account == "" {
		return &o.b.Owner
	}
	return o.other(account)
}

func (o *owners) other(account string) *Owner {
	if account != o.account {
		owner := o.access.ownerOf(o.ctx, o.b, account)
		o.account, o.owner = account, &owner
	}
	return o.owner
}

// newObject holds the owner and the access control list of a new object.
type newObject struct {
	owner string // account; "" is the owner of the bucket
	acl   []byte // encoded; nil grants full control to the owner and nothing to others
}

// resolveOwnerAndACL returns the owner and the access control list of an object that a principal writes.
func (az *authorizer) resolveOwnerAndACL(
	ctx context.Context, who *iam.Principal, b *bucket, key string, in *ACLInput,
) (newObject, error) {
	if !b.settings.ownership.aclsEnabled() {
		if in.Canned == "private" && accountOf(who) == b.Owner.AccountID {
			return newObject{}, nil // for the bucket's own account it means the same as bucket-owner-full-control
		}
		return newObject{}, az.checkACLsDisabled(ctx, b, in)
	}
	account := accountOf(who)
	if account == b.Owner.AccountID || b.settings.ownership == OwnerPreferred && in.Canned == cannedBucketOwnerFull {
		account = ""
	}
	if in.IsZero() {
		return newObject{owner: account}, nil
	}
	owner, err := az.findOwner(ctx, b, account)
	if err != nil {
		return newObject{}, err
	}
	if in.Canned != cannedBucketOwnerFull {
		q := accessRequest{action: actPutObjectACL, key: key, owner: owner.AccountID}
		if err := az.allowed(ctx, who, b, q); err != nil {
			return newObject{}, err
		}
	}
	l, err := az.grants(ctx, in, owner, b.Owner)
	if err != nil {
		return newObject{}, err
	}
	if err := b.settings.blockPublic(b.Name, l); err != nil {
		return newObject{}, err
	}
	return newObject{owner: account, acl: l.encode()}, nil
}

// checkACLsDisabled returns an error if a request sets an access control list in a bucket where they are disabled.
func (az *authorizer) checkACLsDisabled(ctx context.Context, b *bucket, in *ACLInput) error {
	if err := az.checkGrants(ctx, in); err != nil {
		return err
	}
	if !b.isNoopACL(in) {
		return aclsOff()
	}
	return nil
}

// isNoopACL reports whether the ACL in a request has no effect, because access control lists are disabled and it
// grants what is granted anyway. All other ACLs must be refused.
func (b *bucket) isNoopACL(in *ACLInput) bool {
	switch {
	case in.Given:
		return sameAsOwner(in, b.Owner)
	case in.Canned == "private", in.Canned == "aws-exec-read":
		// Amazon refuses "private" here. But clients from before 2023 send it with every request, and create buckets
		// without an ownership setting. So "private" is accepted unless BucketOwnerEnforced was set explicitly. So
		// is the ACL with which such clients upload bundles: EC2 reads a bundle with its caller's permissions.
		return b.settings.docs[ConfigOwnership] == nil
	}
	return in.Canned == "" || in.Canned == cannedBucketOwnerFull
}

// sameAsOwner reports whether a document grants full control to the owner and nothing else. Clients that read an ACL
// and write it back send that.
func sameAsOwner(in *ACLInput, owner Owner) bool {
	// ByName marks grants that came from x-amz-grant headers instead of a document.
	return in.Given && !in.ByName && (in.Owner == "" || in.Owner == owner.CanonicalID) && len(in.Grants) == 1 &&
		in.Grants[0].Group == NoGroup && in.Grants[0].CanonicalID == owner.CanonicalID &&
		in.Grants[0].Permission == PermFullControl
}

// blockPublic returns an error if an ACL is public and the bucket blocks public ACLs.
func (st *bucketConfigs) blockPublic(bucket string, l grantList) error {
	if st.access.BlockPublicACLs && l.public() {
		return errs.New(errs.Denied, iam.AccessDenied, "Access Denied").On(bucket)
	}
	return nil
}
