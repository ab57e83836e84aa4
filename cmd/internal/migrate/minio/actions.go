package minio

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
)

// action is an action of the target, with the actions that MinIO asks for in its place. The source is MinIO's
// behaviour in its release of 2025-01-20.
type action struct {
	name     string
	asked    string // decides the same requests in MinIO
	onBucket bool
	// implied says that whoever has asked gets the action without naming it. That does not hold for features that MinIO
	// lacks, where asked is only the nearest right.
	implied bool
}

// actions returns all actions of S3 that the target asks for.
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
	add("GetObject", false, `GetObjectAcl GetObjectVersionAcl GetObjectAnnotation GetObjectVersionAnnotation
		ListObjectAnnotations ListObjectVersionAnnotations GetIncompleteUpload GetObjectVersionForReplication
		GetObjectVersionAnnotationForReplication`)
	add("PutObject", false, `PutObjectAcl PutObjectVersionAcl PutObjectAnnotation PutObjectVersionAnnotation
		DeleteObjectAnnotation DeleteObjectVersionAnnotation UpdateObjectEncryption ReplicateObject ReplicateTags
		ReplicateObjectAnnotation`)
	add("DeleteObject", false, "ReplicateDelete")

	onBucket = true
	same(`CreateBucket DeleteBucket DeleteBucketPolicy GetBucketLocation GetBucketPolicyStatus ListAllMyBuckets
		ListBucket ListBucketMultipartUploads`)
	add("ListBucket", true, "ListBucketVersions")
	for _, verb := range []string{"Get", "Put"} {
		for setting := range strings.FieldsSeq(`BucketCors BucketNotification BucketObjectLockConfiguration BucketPolicy
			BucketTagging BucketVersioning EncryptionConfiguration LifecycleConfiguration ReplicationConfiguration`) {
			same(verb + setting)
		}
		for setting := range strings.FieldsSeq(`AccelerateConfiguration AccountPublicAccessBlock AnalyticsConfiguration
			BucketAbac BucketAcl BucketDefaultStorageClass BucketLogging BucketMetadataTableConfiguration
			BucketOwnershipControls BucketPublicAccessBlock BucketRequestPayment BucketWebsite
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

// needs reports whether the translation of the statement must have an action.
func (s *statement) needs(a action) bool {
	switch {
	case s.Effect == deny && len(s.NotAction) > 0 && a.implied && a.name != "s3:DeleteObjectVersion":
		return s.covers(a.asked) // MinIO looks for a Deny of no other action on versions
	case s.Effect == deny:
		return s.covers(a.asked) || s.covers(a.name)
	case a.name == "s3:ListBucketVersions" && s.covers(a.name): // MinIO accepts either
		return true
	}
	return s.covers(a.asked) && (a.implied || s.Action.inTarget(a.name))
}

// translateActions makes the actions of a statement mean in the target what they meant in MinIO. It returns the
// patterns that are gone without a replacement, and whether the statement is about buckets.
func (s *statement) translateActions(all []action) (dropped []string, onBuckets bool) {
	var with, without []string
	for _, a := range all {
		if s.needs(a) {
			with, onBuckets = append(with, a.name), onBuckets || a.onBucket
		} else {
			without = append(without, a.name)
		}
	}
	for _, p := range s.Action {
		if !slices.ContainsFunc(with, list{p}.inTarget) {
			dropped = append(dropped, p)
		}
	}
	switch {
	case len(without) == 0:
		s.Action, s.NotAction = list{"s3:*"}, nil
	case len(s.Action) == 0:
		s.NotAction = s.NotAction.exactly(without, with)
	default:
		s.Action, s.NotAction = s.Action.exactly(with, without), nil
	}
	return dropped, onBuckets
}

// exactly returns patterns of S3 that match all actions of with and none of without. It keeps the patterns that fit.
func (l list) exactly(with, without []string) list {
	l = slices.DeleteFunc(slices.Clone(l), func(p string) bool {
		has := list{p}.inTarget
		return !strings.HasPrefix(p, "s3:") || !slices.ContainsFunc(with, has) || slices.ContainsFunc(without, has)
	})
	for _, name := range with {
		if !l.inTarget(name) {
			l = append(l, name)
		}
	}
	return l
}
