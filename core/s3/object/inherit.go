package object

import (
	"context"
	"maps"
	"slices"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/storageclass"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// allowValues checks that a principal may write an object with attributes such as tags or an ACL, as if the request
// headers had set them. conditions holds the attributes' condition keys, and further lists the actions that they need
// besides s3:PutObject.
func (az *authorizer) allowValues(
	ctx context.Context, who *iam.Principal, b *bucket, key string, conditions map[string][]string, further ...string,
) error {
	q := accessRequest{action: actPutObject, key: key, context: conditions}
	if err := az.allowed(ctx, who, b, q); err != nil {
		return err
	}
	for _, action := range further {
		q.action, q.owner = action, b.ownerOfNew(who)
		if err := az.allowed(ctx, who, b, q); err != nil {
			return err
		}
	}
	return nil
}

// mayKeep authorizes the attributes that a rename carries over from source, such as tags, ACL and encryption. The
// principal must be allowed to set them on the destination key.
func (tx *keyTx) mayKeep(who *iam.Principal, source string, r *record) error {
	// The source may have changed since the first check.
	if err := tx.writer.access.allow(tx.ctx, who, actGetObject, tx.b, source); err != nil {
		return err
	}
	return tx.writer.mayCarryOver(tx.ctx, who, tx.b, source, tx.key, r)
}

// mayCarryOver authorizes writing r, a version of source, to key with all of its attributes.
func (wr *writer) mayCarryOver(
	ctx context.Context, who *iam.Principal, b *bucket, source, key string, r *record,
) error {
	az := wr.access
	conditions := storageConditions(r)
	var further []string
	if len(r.Detail.Tags) > 0 {
		if err := az.allow(ctx, who, actGetObjectTagging, b, source); err != nil {
			return err
		}
		maps.Copy(conditions, requestTags(tagging.FromPairs(r.Detail.Tags)))
		further = append(further, actPutObjectTagging)
	}
	if len(r.Detail.ACL) > 0 && b.settings.ownership.aclsEnabled() {
		l, err := decodeGrants(r.Detail.ACL)
		if err == nil {
			err = b.settings.blockPublic(b.Name, l)
		}
		if err != nil {
			return err
		}
		owner, err := az.findOwner(ctx, b, r.Owner)
		if err != nil {
			return err
		}
		// As in PutObject, bucket-owner-full-control needs no s3:PutObjectAcl.
		if l.addConditions(conditions, owner, b.Owner) != cannedBucketOwnerFull {
			further = append(further, actPutObjectACL)
		}
	}
	err := az.allowValues(ctx, who, b, key, conditions, further...)
	if err != nil || r.AnnotationSet().Count == 0 {
		return err
	}
	return wr.index.eachAnnotation(ctx, b, source, r, "", func(name string, _ *annotation) error {
		q := accessRequest{action: actGetAnnotation, key: source, context: annotationContext(name)}
		if err := az.allowed(ctx, who, b, q); err != nil {
			return err
		}
		q.action, q.key, q.owner = actPutAnnotation, key, b.ownerOfNew(who)
		return az.allowed(ctx, who, b, q)
	})
}

// storageConditions returns the condition keys of a request that stores an object in the way that r is stored.
func storageConditions(r *record) map[string][]string {
	const sse = "s3:x-amz-server-side-encryption"
	c := map[string][]string{}
	set := func(key, value string) {
		if value != "" {
			c[key] = []string{value}
		}
	}
	// Class 0 is STANDARD, which needs no header.
	if r.Class != 0 {
		set("s3:x-amz-storage-class", storageclass.Name(r.Class))
	}
	set("s3:x-amz-website-redirect-location", r.Detail.WebsiteRedirect)
	switch EncryptionMethod(r.Detail.Enc) {
	case EncryptS3:
		set(sse, "AES256")
	case EncryptKMS:
		set(sse, "aws:kms")
	case EncryptKMSTwice:
		set(sse, "aws:kms:dsse")
	case EncryptCustomer:
		set(sse+"-customer-algorithm", "AES256")
	}
	if EncryptionMethod(r.Detail.Enc).usesKMS() {
		set(sse+"-aws-kms-key-id", r.Detail.EncID)
	}
	return c
}

var grantKeys = [...]string{
	PermRead: "s3:x-amz-grant-read", PermWrite: "s3:x-amz-grant-write", PermReadACP: "s3:x-amz-grant-read-acp",
	PermWriteACP: "s3:x-amz-grant-write-acp", PermFullControl: "s3:x-amz-grant-full-control",
}

// addConditions adds to c the condition keys for a request that sets this ACL. If the grants match a canned ACL, it
// adds and returns that ACL's name. Otherwise it adds the individual grants.
func (l grantList) addConditions(c map[string][]string, owner, bucketOwner Owner) (cannedName string) {
	for _, name := range [...]string{
		"public-read", "public-read-write", "authenticated-read", "log-delivery-write", "aws-exec-read",
		cannedBucketOwnerRead, cannedBucketOwnerFull,
	} {
		if same, _ := canned(name, owner, bucketOwner); same != nil && slices.Equal(l, same) {
			c["s3:x-amz-acl"] = []string{name}
			return name
		}
	}
	for _, g := range l {
		grantee := "id=" + g.CanonicalID
		if g.Group != NoGroup {
			grantee = "uri=" + g.Group.URI()
		}
		c[grantKeys[g.Permission]] = append(c[grantKeys[g.Permission]], grantee)
	}
	return ""
}
