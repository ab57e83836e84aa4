package minio

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// action is an IAM action on the target, with the actions that MinIO requires instead. The source is MinIO's behaviour
// in its release of 2025-01-20.
type action struct {
	name     string
	asked    string // decides the same requests in MinIO
	onBucket bool
	// implied means that MinIO grants this action implicitly with the permission in asked. It is false for features
	// that MinIO lacks, where asked is only the closest permission.
	implied bool
}

// actions returns all S3 actions that the target asks for.
func actions() (all []action) {
	onBucket := false
	add := func(asked string, implied bool, names string) {
		for name := range strings.FieldsSeq(names) {
			all = append(all, action{"s3:" + name, "s3:" + asked, onBucket, implied})
		}
	}
	same := func(names string) {
		for name := range strings.FieldsSeq(names) {
			add(name, true, name)
		}
	}
	same(`AbortMultipartUpload BypassGovernanceRetention GetObjectAttributes GetObjectVersionAttributes PutObject
		GetObjectLegalHold PutObjectLegalHold GetObjectRetention PutObjectRetention ListMultipartUploadParts
		RestoreObject`)
	for _, name := range strings.Fields("GetObject DeleteObject GetObjectTagging PutObjectTagging DeleteObjectTagging") {
		add(name, true, name+" "+strings.Replace(name, "Object", "ObjectVersion", 1))
	}
	add("GetObject", false, `GetObjectAnnotation GetObjectVersionAnnotation
		ListObjectAnnotations ListObjectVersionAnnotations GetIncompleteUpload GetObjectVersionForReplication
		GetObjectVersionAnnotationForReplication`)
	add("PutObject", false, `PutObjectAnnotation PutObjectVersionAnnotation
		DeleteObjectAnnotation DeleteObjectVersionAnnotation UpdateObjectEncryption ReplicateObject ReplicateTags
		ReplicateObjectAnnotation`)
	add("DeleteObject", false, "ReplicateDelete")
	add("GetBucketPolicy", true, "GetObjectAcl GetObjectVersionAcl")
	add("PutBucketPolicy", true, "PutObjectAcl PutObjectVersionAcl")

	onBucket = true
	same(`CreateBucket DeleteBucket DeleteBucketPolicy GetBucketLocation GetBucketPolicyStatus ListAllMyBuckets
		ListBucket ListBucketMultipartUploads`)
	add("ListBucket", true, "ListBucketVersions")
	for _, verb := range []string{"Get", "Put"} {
		for setting := range strings.FieldsSeq(`BucketCors BucketNotification BucketObjectLockConfiguration BucketPolicy
			BucketTagging BucketVersioning EncryptionConfiguration LifecycleConfiguration ReplicationConfiguration`) {
			same(verb + setting)
		}
		add(verb+"BucketPolicy", true, verb+"BucketAcl")
		for setting := range strings.FieldsSeq(`AccelerateConfiguration BucketLogging BucketRequestPayment
			BucketWebsite`) {
			add(verb+"BucketPolicy", verb == "Get", verb+setting)
		}
		for setting := range strings.FieldsSeq(`AccountPublicAccessBlock AnalyticsConfiguration BucketAbac
			BucketDefaultStorageClass BucketMetadataTableConfiguration BucketOwnershipControls BucketPublicAccessBlock
			IntelligentTieringConfiguration InventoryConfiguration MetricsConfiguration`) {
			add(verb+"BucketPolicy", false, verb+setting)
		}
	}
	add("PutBucketPolicy", false, "DeleteBucketWebsite DeleteBucketMetadataTableConfiguration")
	add("GetBucketTagging", false, "ListTagsForResource")
	add("PutBucketTagging", false, "TagResource UntagResource")
	return all
}

// inMinIO reports whether patterns have an action as MinIO reads them.
func (l list) inMinIO(name string) bool {
	return slices.ContainsFunc(l, func(p string) bool {
		return policy.Matches(p, name) || p == "s3:GetObjectVersion" && name == "s3:GetObject"
	})
}

// inTarget reports whether patterns have an action as the target reads them.
func (l list) inTarget(name string) bool {
	name = strings.ToLower(name)
	return slices.ContainsFunc(l, func(p string) bool { return policy.Matches(strings.ToLower(p), name) })
}

// covers reports whether MinIO applies the statement when it asks for an action.
func (s *statement) covers(asked string) bool {
	return (len(s.Action) == 0 || s.Action.inMinIO(asked)) && !s.NotAction.inMinIO(asked)
}

// isObjectACL reports whether the action is about the ACL of an object, for which MinIO asks about the bucket.
func (a action) isObjectACL() bool { return !a.onBucket && strings.HasSuffix(a.name, "Acl") }

// needs reports whether the translation of the statement must have an action.
func (s *statement) needs(a action, ofBucket bool) bool {
	denies := s.Effect == deny
	switch {
	case ofBucket && a.isObjectACL():
		return s.covers(a.name)
	case ofBucket && strings.Contains(a.name, "Account") && !s.Action.inTarget(a.name):
		return false // the policy of a bucket may not name it
	case a.name == "s3:GetObjectVersionAttributes" && s.covers(a.name) != s.covers("s3:GetObjectVersion"):
		return denies // MinIO asks for both
	case a.name == "s3:ListBucketVersions", // MinIO accepts either
		denies && (!a.implied || a.name == "s3:DeleteObjectVersion"): // and looks for no other Deny on versions
		return s.covers(a.asked) || s.covers(a.name)
	}
	return s.covers(a.asked) && (a.implied || s.covers(a.name))
}

// shorthands keep long lists of actions within the size of a policy.
const shorthands = `s3:* s3:Get* s3:Put* s3:Delete* s3:List* s3:*Bucket* s3:*Configuration s3:*Annotation* s3:*Tagging
	s3:*Object*Tagging s3:*Object s3:*ObjectVersion s3:*Attributes s3:*Retention s3:*LegalHold s3:Replicate*
	s3:GetBucket* s3:PutBucket* s3:Get*Configuration s3:Put*Configuration`

// exactly returns patterns of S3 that match the actions of with and no others of all. It keeps the patterns that fit.
func (l list) exactly(with []string, all []action) (out list) {
	if len(with) > 20 {
		l = slices.Concat(l, strings.Fields(shorthands))
	}
	missing := slices.Clone(with)
	for _, p := range l {
		has := list{p}.inTarget
		if strings.HasPrefix(p, "s3:") && slices.ContainsFunc(missing, has) &&
			!slices.ContainsFunc(all, func(a action) bool { return has(a.name) && !slices.Contains(with, a.name) }) {
			out, missing = append(out, p), slices.DeleteFunc(missing, has)
		}
	}
	return append(out, missing...)
}
