package minio

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// action maps an S3 IAM action in the target to the action that MinIO checks for the same requests. The mapping follows
// the behaviour of MinIO's 2025-01-20 release.
type action struct {
	name     string
	asked    string // the action that MinIO checks instead
	onBucket bool
	// implied means that MinIO grants this action implicitly with the permission in asked. It is false for features
	// that MinIO lacks, where asked is only the closest permission.
	implied bool
}

// actions returns all S3 actions that the target checks.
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

// inMinIO reports whether any pattern matches the action under MinIO's rules.
func (l list) inMinIO(name string) bool {
	return slices.ContainsFunc(l, func(p string) bool {
		return policy.Matches(p, name) || p == "s3:GetObjectVersion" && name == "s3:GetObject"
	})
}

// inTarget reports whether any pattern matches the action under the target's rules.
func (l list) inTarget(name string) bool {
	name = strings.ToLower(name)
	return slices.ContainsFunc(l, func(p string) bool { return policy.Matches(strings.ToLower(p), name) })
}

// covers reports whether MinIO applies the statement when it checks the given action.
func (s *statement) covers(asked string) bool {
	return (len(s.Action) == 0 || s.Action.inMinIO(asked)) && !s.NotAction.inMinIO(asked)
}

// isObjectACL reports whether a is an object ACL action. MinIO authorizes these against the bucket.
func (a action) isObjectACL() bool { return !a.onBucket && strings.HasSuffix(a.name, "Acl") }

// needs reports whether the translated statement must include a. ofBucket is true for a bucket policy.
func (s *statement) needs(a action, ofBucket bool) bool {
	denies := s.Effect == deny
	switch {
	case ofBucket && a.isObjectACL():
		return s.covers(a.name)
	case ofBucket && strings.Contains(a.name, "Account") && !s.Action.inTarget(a.name):
		return false // not valid in a bucket policy
	case a.name == "s3:GetObjectVersionAttributes" && s.covers(a.name) != s.covers("s3:GetObjectVersion"):
		return denies // MinIO requires both actions
	case a.name == "s3:ListBucketVersions", // MinIO accepts either
		denies && (!a.implied || a.name == "s3:DeleteObjectVersion"): // MinIO checks no other version-specific Deny
		return s.covers(a.asked) || s.covers(a.name)
	}
	return s.covers(a.asked) && (a.implied || s.covers(a.name))
}

// shorthands are wildcard patterns that shorten long action lists to fit the policy size limit.
const shorthands = `s3:* s3:Get* s3:Put* s3:Delete* s3:List* s3:*Bucket* s3:*Configuration s3:*Annotation* s3:*Tagging
	s3:*Object*Tagging s3:*Object s3:*ObjectVersion s3:*Attributes s3:*Retention s3:*LegalHold s3:Replicate*
	s3:GetBucket* s3:PutBucket* s3:Get*Configuration s3:Put*Configuration`

// exactly returns patterns that match the actions in with and no other action in all. It reuses l's patterns where
// possible.
func (l list) exactly(with []string, all []action) (out list) {
	if len(with) > 20 {
		l = slices.Concat(l, strings.Fields(shorthands))
	}
	missing := slices.Clone(with)
	for _, p := range l {
		has := list{p}.inTarget
		// Use a pattern if it covers a missing action and matches no unwanted one.
		if strings.HasPrefix(p, "s3:") && slices.ContainsFunc(missing, has) &&
			!slices.ContainsFunc(all, func(a action) bool { return has(a.name) && !slices.Contains(with, a.name) }) {
			out, missing = append(out, p), slices.DeleteFunc(missing, has)
		}
	}
	return append(out, missing...)
}
