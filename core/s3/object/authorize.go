package object

import (
	"context"
	"maps"
	"slices"
	"strconv"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// Actions, as policies name them.
const (
	actCreateBucket     = "s3:CreateBucket"
	actDeleteBucket     = "s3:DeleteBucket"
	actListAllMyBuckets = "s3:ListAllMyBuckets"
	actListBucket       = "s3:ListBucket"
	actListUploads      = "s3:ListBucketMultipartUploads"
	actGetBucketTagging = "s3:GetBucketTagging"
	actPutBucketTagging = "s3:PutBucketTagging"
	actGetVersioning    = "s3:GetBucketVersioning"
	actPutVersioning    = "s3:PutBucketVersioning"

	actGetPolicy       = "s3:GetBucketPolicy"
	actPutPolicy       = "s3:PutBucketPolicy"
	actDeletePolicy    = "s3:DeleteBucketPolicy"
	actGetPolicyStatus = "s3:GetBucketPolicyStatus"
	actGetCORS         = "s3:GetBucketCORS"
	actPutCORS         = "s3:PutBucketCORS"
	actGetPublicAccess = "s3:GetBucketPublicAccessBlock"
	actPutPublicAccess = "s3:PutBucketPublicAccessBlock"
	actGetLifecycle    = "s3:GetLifecycleConfiguration"
	actPutLifecycle    = "s3:PutLifecycleConfiguration"
	actRestoreObject   = "s3:RestoreObject"
	actGetBucketACL    = "s3:GetBucketAcl"
	actPutBucketACL    = "s3:PutBucketAcl"
	actGetOwnership    = "s3:GetBucketOwnershipControls"
	actPutOwnership    = "s3:PutBucketOwnershipControls"

	actGetObject            = "s3:GetObject"
	actGetObjectVersion     = "s3:GetObjectVersion"
	actGetObjectAttributes  = "s3:GetObjectAttributes"
	actGetVersionAttributes = "s3:GetObjectVersionAttributes"
	actPutObject            = "s3:PutObject"
	actDeleteObject         = "s3:DeleteObject"
	actDeleteObjectVersion  = "s3:DeleteObjectVersion"
	actAbortUpload          = "s3:AbortMultipartUpload"
	actGetIncompleteUpload  = "s3:GetIncompleteUpload"
	actListParts            = "s3:ListMultipartUploadParts"

	actGetObjectACL  = "s3:GetObjectAcl"
	actGetVersionACL = "s3:GetObjectVersionAcl"
	actPutObjectACL  = "s3:PutObjectAcl"
	actPutVersionACL = "s3:PutObjectVersionAcl"

	actGetAnnotation           = "s3:GetObjectAnnotation"
	actGetVersionAnnotation    = "s3:GetObjectVersionAnnotation"
	actListAnnotations         = "s3:ListObjectAnnotations"
	actListVersionAnnotations  = "s3:ListObjectVersionAnnotations"
	actPutAnnotation           = "s3:PutObjectAnnotation"
	actPutVersionAnnotation    = "s3:PutObjectVersionAnnotation"
	actDeleteAnnotation        = "s3:DeleteObjectAnnotation"
	actDeleteVersionAnnotation = "s3:DeleteObjectVersionAnnotation"

	actGetObjectTagging     = "s3:GetObjectTagging"
	actGetVersionTagging    = "s3:GetObjectVersionTagging"
	actPutObjectTagging     = "s3:PutObjectTagging"
	actPutVersionTagging    = "s3:PutObjectVersionTagging"
	actDeleteObjectTagging  = "s3:DeleteObjectTagging"
	actDeleteVersionTagging = "s3:DeleteObjectVersionTagging"
)

const arnPrefix = "arn:aws:s3:::"

// authorizer decides what a principal may do to buckets and objects. It determines who owns an object, and passes the
// bucket policy, the ACL grants and the condition keys to IAM.
//
// It maintains these invariants:
//
//   - A decision based on a version's ACL or tags is valid only for that version. Reads take no lock, so a private
//     object could replace a public one between the check and the read. authorizeObject detects that and starts over.
//   - If ACLs are enabled, an overwrite or delete is authorized again inside its transaction (keyTx.mayReplace),
//     because another account may have written the key since the first check.
//   - Reading a missing key returns AccessDenied unless the principal has s3:ListBucket (hideNotFound). Otherwise the
//     error would reveal which keys exist.
//   - A write that is conditional on an ETag, size or time also requires read permission (mayCompare), because its
//     outcome reveals that value.
type authorizer struct {
	iam     Authority
	catalog *catalog
	index   *index
	dialect *compat.Dialect
}

// accessRequest asks whether a principal may do something to a bucket or to a key in it.
type accessRequest struct {
	action, key   string
	version       string              // version of the key; "" if the request is not about a specific version
	owner         string              // account that owns the object, if it is known and is not the bucket's
	replacedOwner string              // owner of the object that the action would replace or delete, if known
	context       map[string][]string // condition keys that only the operation knows
	removesLock   bool                // see iam.Request.RemovesLock

	// readVersion is set if the decision depends on an object version's ACL or tags. versionChanged is set if two
	// lookups found different versions.
	readVersion, versionChanged bool
	observedVersion             rows.VersionID // the version that was read; zero if none existed
	forUser                     *accessRequest // the same request, with the condition keys for the policies of the user
}

// find returns the object version that the request refers to, and records it for appliesTo.
func (q *accessRequest) find(ctx context.Context, ix *index, b *bucket) (found, error) {
	f, err := ix.find(ctx, b, q.key, q.version)
	var id rows.VersionID
	if err == nil {
		id = f.ID
	}
	q.versionChanged = q.versionChanged || q.readVersion && q.observedVersion != id
	q.readVersion, q.observedVersion = true, id
	return f, err
}

// appliesTo reports whether the decision is valid for f: the decision depends on no version, or on f.
func (q *accessRequest) appliesTo(f found) bool {
	for ; q != nil; q = q.forUser {
		if q.readVersion && (q.versionChanged || q.observedVersion != f.ID) {
			return false
		}
	}
	return true
}

// allow checks that a principal may do action to a key of a bucket, or to the bucket itself if key is empty.
func (az *authorizer) allow(ctx context.Context, who *iam.Principal, action string, b *bucket, key string) error {
	return az.allowed(ctx, who, b, accessRequest{action: action, key: key})
}

// allowed returns nil if the principal may perform the request q. By default access control lists are disabled: then
// everything in a bucket belongs to its owner, and only policies decide.
func (az *authorizer) allowed(ctx context.Context, who *iam.Principal, b *bucket, q accessRequest) error {
	return az.evaluateAccess(ctx, who, b, &q)
}

// evaluateAccess is like allowed, and also records in q which version the decision depends on.
func (az *authorizer) evaluateAccess(ctx context.Context, who *iam.Principal, b *bucket, q *accessRequest) error {
	if err := az.catalog.checkOpen(b); err != nil {
		return err
	}
	r := iam.Request{Principal: *who, Action: q.action, ResourceAccount: b.Owner.AccountID, Named: b.settings.named}
	r.RemovesLock = q.removesLock
	if q.key == "" {
		r.Resource = arnPrefix + b.Name
	} else {
		r.Resource = arnPrefix + b.Name + "/" + q.key
	}
	if b.settings.ownership.aclsEnabled() {
		return az.allowedByACL(ctx, who, b, q, &r)
	}
	r.Policy = b.policyFor(who, q.action)
	if err := az.completeContext(ctx, who, b, q, &r); err != nil {
		return err
	}
	return az.decide(ctx, who, b, q, &r)
}

// allowVersion is allow for a version of the key. If version is "", it is the current one.
func (az *authorizer) allowVersion(
	ctx context.Context, who *iam.Principal, action string, b *bucket, key, version string,
) error {
	return az.allowed(ctx, who, b, accessRequest{action: action, key: key, version: version})
}

// allowNew checks that a principal may do action to an object that it writes. The principal's account may become the
// object's owner.
func (az *authorizer) allowNew(ctx context.Context, who *iam.Principal, action string, b *bucket, key string) error {
	return az.allowed(ctx, who, b, accessRequest{action: action, key: key, owner: b.ownerOfNew(who)})
}

// ownerOfNew returns the account that owns a new object that a principal writes, or "" if ACLs are disabled, in which
// case the bucket's owner owns it.
func (b *bucket) ownerOfNew(who *iam.Principal) string {
	if b.settings.ownership.aclsEnabled() {
		return accountOf(who)
	}
	return ""
}

// decide evaluates the request with the Authority. A principal that may list an object but not read it gets a not-found
// error if the object does not exist.
func (az *authorizer) decide(
	ctx context.Context, who *iam.Principal, b *bucket, q *accessRequest, r *iam.Request,
) error {
	err := az.iam.Authorize(ctx, *r)
	// Continue only for a denied read by a principal that may list the key.
	if err == nil || q.action != actGetObject && q.action != actGetObjectVersion ||
		az.mayList(ctx, who, b, q.key) != nil {
		return err
	}
	_, ferr := az.index.findObject(ctx, b, q.key, q.version)
	if errs.KindOf(ferr) == errs.NotFound || kindOf(ferr) == errs.Unavailable {
		return ferr
	}
	return err
}

// mayCompare checks that a principal may read a version, if the conditions of its write or delete compare the version
// with a value. The outcome would reveal the value.
func (az *authorizer) mayCompare(
	ctx context.Context, who *iam.Principal, b *bucket, key, version string, c WriteConditions,
) error {
	if c.IfMatch == "" && (c.IfNoneMatch == "" || c.IfNoneMatch == "*") && c.IfMatchSize == nil &&
		c.IfMatchLastModified.IsZero() {
		return nil
	}
	return az.allowVersion(ctx, who, byVersion(version, actGetObject, actGetObjectVersion), b, key, version)
}

// mayList checks that a principal may list a key, and so may learn whether it exists.
func (az *authorizer) mayList(ctx context.Context, who *iam.Principal, b *bucket, key string) error {
	return az.allowed(ctx, who, b, accessRequest{
		action: actListBucket, context: map[string][]string{"s3:prefix": {key}},
	})
}

// completeContext sets the condition keys of r that policies may look at. If no policy applies, it reads nothing.
func (az *authorizer) completeContext(
	ctx context.Context, who *iam.Principal, b *bucket, q *accessRequest, r *iam.Request,
) error {
	// The policies of a user or of a VPC endpoint may look at tags, too.
	user := !who.Root && !who.Anonymous || who.EndpointPolicy != nil
	if r.Policy != nil || user {
		q.context = b.withBucketTags(q.context)
		if q.version != "" {
			q.context = maps.Clone(q.context)
			if q.context == nil {
				q.context = map[string][]string{}
			}
			q.context["s3:versionid"] = []string{q.version}
		}
		switch {
		// s3:ExistingObjectTag does not apply to these requests.
		case q.key == "", slices.Contains(withoutExistingTags[:], q.action):
		// The bucket policy has conditions on the object's tags, so read them now.
		case r.Policy != nil && b.settings.tags:
			var err error
			if q.context, err = az.withTags(ctx, b, q); err != nil {
				return err
			}
		// Read the tags lazily, in case one of the principal's policies needs them.
		case user:
			requested := *q // a copy, so that only the requests of IAM users escape to the heap
			q.forUser = &requested
			r.Existing = func() (map[string][]string, error) { return az.withTags(ctx, b, &requested) }
		}
	}
	r.Context = q.context
	return nil
}

// allowList is allow for listings. It adds the parameters of the listing to the condition keys.
func (az *authorizer) allowList(
	ctx context.Context, who *iam.Principal, action string, b *bucket, prefix, delimiter string, max int,
) error {
	c := map[string][]string{"s3:prefix": {prefix}, "s3:max-keys": {strconv.Itoa(max)}}
	if delimiter != "" {
		c["s3:delimiter"] = []string{delimiter}
	}
	return az.allowed(ctx, who, b, accessRequest{action: action, context: c})
}

// authorizeBucket returns a bucket after checking that the principal may do action in it. Every operation on a bucket
// begins with it.
func (az *authorizer) authorizeBucket(
	ctx context.Context, who *iam.Principal, action, name, key string,
) (*bucket, error) {
	return az.authorizeBucketFor(ctx, who, name, accessRequest{action: action, key: key})
}

// authorizeBucketFor is authorizeBucket with all condition keys in q. A principal that would not be allowed to do the
// action in a bucket of its own does not learn whether the bucket exists. Anonymous requests do: they can have no
// bucket, and which names are taken is public.
func (az *authorizer) authorizeBucketFor(
	ctx context.Context, who *iam.Principal, name string, q accessRequest,
) (*bucket, error) {
	return az.authorizeAccess(ctx, who, name, &q)
}

// authorizeObject is authorizeBucketFor for operations on an object, which it also returns. It returns the object that
// was authorized, even if it is replaced at the same time by one that the principal may not use. requestErr is an error
// that the caller found in the request, or nil. It is returned only if the principal is allowed to make the request.
func (az *authorizer) authorizeObject(
	ctx context.Context, who *iam.Principal, name string, q accessRequest, requestErr error,
) (*bucket, found, error) {
	for range maxMoves {
		requested := q
		b, err := az.authorizeAccess(ctx, who, name, &requested)
		if err == nil {
			err = checkKey(q.key)
		}
		if err == nil {
			err = requestErr
		}
		if err != nil {
			return nil, found{}, err
		}
		f, err := az.index.findObject(ctx, b, q.key, q.version)
		if err != nil {
			return nil, found{}, az.hideNotFound(ctx, who, b, q.key, err)
		}
		if requested.appliesTo(f) {
			return b, f, nil
		}
	}
	return nil, found{}, errs.New(errs.Conflict, OperationAborted,
		"A conflicting conditional operation is currently in progress against this resource. Please try again.").
		On(q.key)
}

// authorizeAccess is like authorizeBucketFor, and also records in q which version the decision depends on.
func (az *authorizer) authorizeAccess(
	ctx context.Context, who *iam.Principal, name string, q *accessRequest,
) (*bucket, error) {
	b, err := az.catalog.bucket(ctx, name)
	if err != nil {
		return nil, az.hideMissingBucket(ctx, who, name, q, err)
	}
	if err := az.evaluateAccess(ctx, who, b, q); err != nil {
		return nil, err
	}
	return b, nil
}

// hideMissingBucket returns the error for a request whose bucket could not be looked up; see authorizeBucketFor.
func (az *authorizer) hideMissingBucket(
	ctx context.Context, who *iam.Principal, name string, q *accessRequest, lookup error,
) error {
	if errs.KindOf(lookup) != errs.NotFound || who.Anonymous {
		return lookup
	}
	r := iam.Request{Principal: *who, Action: q.action, Resource: arnPrefix + name, Context: q.context}
	if q.key != "" {
		r.Resource += "/" + q.key
	}
	if err := az.iam.Authorize(ctx, r); err != nil {
		return err
	}
	return lookup
}

// hideNotFound replaces a not-found error by AccessDenied for principals that may not list the bucket. They must not
// learn which keys exist.
func (az *authorizer) hideNotFound(
	ctx context.Context, who *iam.Principal, b *bucket, key string, absence error,
) error {
	if errs.KindOf(absence) != errs.NotFound {
		return absence
	}
	if err := az.mayList(ctx, who, b, key); err != nil {
		return err
	}
	return absence
}

// authorizeBucketConfig is authorizeBucket, but reads the settings from the metadata store. The cache may not have the
// latest change of another node yet, and requests for configurations are rare enough for a read.
func (az *authorizer) authorizeBucketConfig(
	ctx context.Context, who *iam.Principal, action, name string,
) (*bucket, error) {
	az.catalog.cache.drop(name)
	b, err := az.authorizeBucket(ctx, who, action, name, "")
	if err == nil {
		err = az.catalog.checkBucketExists(ctx, b)
	}
	return b, err
}

// withTags returns the condition keys of q with the tags of its object, for policies that have conditions on them.
func (az *authorizer) withTags(ctx context.Context, b *bucket, q *accessRequest) (map[string][]string, error) {
	f, err := q.find(ctx, az.index, b)
	switch {
	case err != nil && (errs.KindOf(err) == errs.NotFound || errs.KindOf(err) == errs.Invalid):
		return q.context, nil // there are no tags; the operation reports the error after the decision
	case err != nil:
		return nil, err
	}
	c := maps.Clone(q.context)
	if c == nil {
		c = map[string][]string{}
	}
	// Tags holds alternating keys and values.
	for i := 0; i+1 < len(f.Detail.Tags); i += 2 {
		iam.AddTagCondition(c, existingTag, f.Detail.Tags[i], f.Detail.Tags[i+1])
	}
	return c, nil
}
