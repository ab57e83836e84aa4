package s3api

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/sigv4"
	"github.com/aureole-cloud/aureole/core/s3/object"
)

// permissions is a row of the permission table: the IAM actions that an operation requires, and the parts of the
// request that it uses. Policies and the audit log see only those parts, so a header that has no effect cannot satisfy
// a policy condition. The handler gets no other query parameters, so it cannot act on one that they did not see.
//
// Package object authorizes most actions itself, because it knows owners, tags and versions. Table-driven tests check
// that each operation requires exactly the actions in its row.
type permissions struct {
	action string // always needed; "" for operations that are open to everybody
	// Needed instead of action if the request names a version; "" if action applies to versions too.
	onVersion    string
	extraActions []extraAction // needed in addition
	headers      []string      // the headers with a condition key, in lower case
	// Query parameters other than those that select the operation; a trailing * matches any suffix.
	params  []string
	creates string // value of s3:ObjectCreationOperation; "" if the operation does not have the key
}

// extraAction is an action that an operation needs in addition to its own.
type extraAction struct {
	action string
	with   string // the header that makes the action necessary; "" if it always is
}

// The headers that have condition keys, beside those of encryption and Object Lock.
const (
	hdrACL                 = "x-amz-acl"
	hdrTagging             = "x-amz-tagging"
	hdrCopySource          = "x-amz-copy-source"
	hdrIfMatch             = "if-match"
	hdrIfNoneMatch         = "if-none-match"
	hdrObjectIfMatch       = "x-amz-object-if-match"
	hdrAnnotationDirective = "x-amz-object-annotation-directive"
	hdrCustomerAlgorithm   = customerPrefix + "algorithm"
)

// permissionTable returns the permissions of all operations that have a handler, by name. Source: Amazon S3 User Guide,
// "Required permissions for Amazon S3 API operations", and the Service Authorization Reference.
func permissionTable() map[string]permissions {
	var (
		version  = []string{"versionId"}
		listing  = []string{"prefix", "delimiter", "encoding-type"}
		pages    = []string{"marker", "start-after", "continuation-token", "max-keys"}
		reading  = []string{"versionId", "partNumber", "response-*"}
		named    = []string{"versionId", "annotationName"}
		customer = []string{hdrCustomerAlgorithm}
		ifs      = []string{hdrIfMatch, hdrIfNoneMatch}
		source   = []string{hdrCopySource}
		acl      = []string{
			hdrACL, "x-amz-grant-full-control", "x-amz-grant-read", "x-amz-grant-read-acp", "x-amz-grant-write",
			"x-amz-grant-write-acp",
		}
		stored = []string{
			hdrSSE, hdrSSEKey, hdrCustomerAlgorithm, hdrLockMode, hdrLockUntil, hdrLockHold, hdrEventHold, hdrTagging,
			"x-amz-storage-class", "x-amz-website-redirect-location",
		}

		// A write with If-Match reveals the object's ETag, so it also needs read permission.
		compares  = []extraAction{{"s3:GetObject", hdrIfMatch}}
		copies    = []extraAction{{"s3:GetObject", ""}}
		bypasses  = []extraAction{{"s3:BypassGovernanceRetention", "x-amz-bypass-governance-retention"}}
		describes = []extraAction{
			{"s3:PutObjectAcl", hdrACL}, {"s3:PutObjectTagging", hdrTagging}, {"s3:PutObjectRetention", hdrLockMode},
			{"s3:PutObjectLegalHold", hdrLockHold},
		}

		replicates = []extraAction{{"s3:ReplicateObject", hdrReplication}}
	)
	t := map[string]permissions{
		"ListBuckets": {action: "s3:ListAllMyBuckets",
			params: []string{"prefix", "bucket-region", "max-buckets", "continuation-token"}},
		"ListTagsForResource": {action: "s3:ListTagsForResource"},
		"TagResource":         {action: "s3:TagResource"},
		"UntagResource":       {action: "s3:UntagResource", params: []string{"tagKeys"}},

		"CreateBucket": {action: "s3:CreateBucket",
			headers: slices.Concat(acl, []string{"x-amz-object-ownership", "x-amz-bucket-namespace"}),
			extraActions: []extraAction{
				{"s3:PutBucketAcl", hdrACL}, {"s3:PutBucketOwnershipControls", "x-amz-object-ownership"},
				{"s3:PutBucketObjectLockConfiguration", "x-amz-bucket-object-lock-enabled"},
				{"s3:PutBucketVersioning", "x-amz-bucket-object-lock-enabled"},
			}},
		"DeleteBucket":          {action: "s3:DeleteBucket"},
		"HeadBucket":            {action: "s3:ListBucket"},
		"GetBucketLocation":     {action: "s3:GetBucketLocation"},
		"GetBucketPolicyStatus": {action: "s3:GetBucketPolicyStatus"},
		"CreateSession":         {action: "s3:ListBucket"}, // it only reveals that the bucket is not a directory bucket
		"PreflightBucket":       {},
		"PreflightObject":       {},

		"ListObjects": {action: "s3:ListBucket", params: slices.Concat(listing, pages)},
		"ListObjectsV2": {action: "s3:ListBucket",
			params: slices.Concat(listing, pages, []string{"fetch-owner", "metadata"})},
		"ListObjectVersions": {action: "s3:ListBucketVersions",
			params: slices.Concat(listing, []string{"max-keys", "key-marker", "version-id-marker", "metadata"})},
		"ListMultipartUploads": {action: "s3:ListBucketMultipartUploads",
			params: slices.Concat(listing, []string{"max-uploads", "key-marker", "upload-id-marker"})},

		"PutObject": {action: "s3:PutObject", extraActions: slices.Concat(describes, compares, replicates),
			creates: "true",
			headers: slices.Concat(acl, stored, ifs)},
		// Forms accept only a canned ACL, which is acl[0].
		"PostObject": {action: "s3:PutObject", extraActions: describes, creates: "true",
			headers: slices.Concat(acl[:1], stored)},
		"CopyObject": {action: "s3:PutObject", extraActions: slices.Concat(copies, describes, compares),
			creates: "true",
			headers: slices.Concat(acl, stored, ifs, source,
				[]string{"x-amz-metadata-directive", hdrAnnotationDirective}),
			params: []string{hdrAnnotationDirective}},
		"RenameObject": {action: "s3:PutObject", creates: "true", headers: ifs,
			extraActions: slices.Concat(copies, []extraAction{{"s3:DeleteObject", ""}}, compares)},
		"DeleteObject": {action: "s3:DeleteObject", onVersion: "s3:DeleteObjectVersion", params: version,
			extraActions: slices.Concat(compares, bypasses, []extraAction{{"s3:ReplicateDelete", hdrReplication}}),
			headers:      ifs[:1]},
		"DeleteObjects": {action: "s3:DeleteObject", onVersion: "s3:DeleteObjectVersion", extraActions: bypasses},

		"GetObject":  {action: "s3:GetObject", onVersion: "s3:GetObjectVersion", headers: customer, params: reading},
		"HeadObject": {action: "s3:GetObject", onVersion: "s3:GetObjectVersion", headers: customer, params: reading},
		"SelectObjectContent": {action: "s3:GetObject", onVersion: "s3:GetObjectVersion", headers: customer,
			params: []string{"versionId", "select-type"}},
		"GetObjectAttributes": {action: "s3:GetObjectAttributes", onVersion: "s3:GetObjectVersionAttributes",
			extraActions: copies, headers: customer, params: version},
		"GetObjectTorrent":       {action: "s3:GetObject"},
		"RestoreObject":          {action: "s3:RestoreObject", params: version},
		"UpdateObjectEncryption": {action: "s3:UpdateObjectEncryption", params: version},
		"GetObjectRetention":     {action: "s3:GetObjectRetention", params: version},
		"PutObjectRetention":     {action: "s3:PutObjectRetention", extraActions: bypasses, params: version},
		"GetObjectLegalHold":     {action: "s3:GetObjectLegalHold", params: version},
		"PutObjectLegalHold":     {action: "s3:PutObjectLegalHold", params: version},

		"GetBucketAcl": {action: "s3:GetBucketAcl"},
		"PutBucketAcl": {action: "s3:PutBucketAcl", headers: acl},
		"GetObjectAcl": {action: "s3:GetObjectAcl", onVersion: "s3:GetObjectVersionAcl", params: version},
		"PutObjectAcl": {
			action: "s3:PutObjectAcl", onVersion: "s3:PutObjectVersionAcl", params: version, headers: acl,
		},
		"GetObjectTagging": {
			action: "s3:GetObjectTagging", onVersion: "s3:GetObjectVersionTagging", params: version,
		},
		"PutObjectTagging": {
			action: "s3:PutObjectTagging", onVersion: "s3:PutObjectVersionTagging", params: version,
		},
		"DeleteObjectTagging": {
			action: "s3:DeleteObjectTagging", onVersion: "s3:DeleteObjectVersionTagging", params: version,
		},

		"GetObjectAnnotation": {action: "s3:GetObjectAnnotation", onVersion: "s3:GetObjectVersionAnnotation",
			params: named},
		"PutObjectAnnotation": {action: "s3:PutObjectAnnotation", onVersion: "s3:PutObjectVersionAnnotation",
			params: named, headers: []string{hdrObjectIfMatch}},
		"DeleteObjectAnnotation": {action: "s3:DeleteObjectAnnotation", onVersion: "s3:DeleteObjectVersionAnnotation",
			params: named, headers: []string{hdrObjectIfMatch}},
		"ListObjectAnnotations": {action: "s3:ListObjectAnnotations", onVersion: "s3:ListObjectVersionAnnotations",
			params: []string{"versionId", "annotation-prefix", "max-annotation-results", "continuation-token"}},

		// Package object adds the condition keys of CreateMultipartUpload to the requests that write to the upload.
		"CreateMultipartUpload": {action: "s3:PutObject", extraActions: slices.Concat(describes, replicates),
			creates: "false", headers: slices.Concat(acl, stored)},
		"UploadPart": {action: "s3:PutObject", creates: "false", headers: customer},
		"UploadPartCopy": {action: "s3:PutObject", extraActions: copies, creates: "false",
			headers: slices.Concat(customer, source)},
		"CompleteMultipartUpload": {action: "s3:PutObject", extraActions: compares, creates: "true",
			headers: slices.Concat(customer, ifs)},
		"AbortMultipartUpload": {action: "s3:AbortMultipartUpload"},
		"ListParts": {action: "s3:ListMultipartUploadParts",
			params: []string{"max-parts", "part-number-marker", "encoding-type"}},
		"GetPart": {action: "s3:GetObject", extraActions: []extraAction{{"s3:GetIncompleteUpload", ""}},
			params: []string{"uploadId", "partNumber"}},

		"PutBucketReplication": {action: "s3:PutReplicationConfiguration",
			extraActions: []extraAction{{"iam:PassRole", ""}}},
		"DeleteBucketPolicy":    {action: "s3:DeleteBucketPolicy"},
		"DeleteBucketWebsite":   {action: "s3:DeleteBucketWebsite"},
		"DeleteBucketLifecycle": {action: "s3:PutLifecycleConfiguration"},

		"DeleteBucketMetadataConfiguration":      {action: "s3:DeleteBucketMetadataTableConfiguration"},
		"DeleteBucketMetadataTableConfiguration": {action: "s3:DeleteBucketMetadataTableConfiguration"},
	}
	addConfigurationPermissions(t)
	return t
}

// addConfigurationPermissions adds the rows that t lacks for the configurations of buckets and accounts. They follow a
// pattern: GetX needs s3:GetY, and both PutX and DeleteX need s3:PutY.
func addConfigurationPermissions(t map[string]permissions) {
	add := func(x, y string, params ...string) {
		for verb, needs := range map[string]string{"Get": "s3:Get", "Put": "s3:Put", "Delete": "s3:Put"} {
			if _, ok := t[verb+x]; !ok {
				t[verb+x] = permissions{action: needs + y, params: params}
			}
		}
	}
	for x, y := range map[string]string{
		"AccountPublicAccessBlock":         "AccountPublicAccessBlock",
		"PublicAccessBlock":                "BucketPublicAccessBlock",
		"ObjectLockConfiguration":          "BucketObjectLockConfiguration",
		"BucketAbac":                       "BucketAbac",
		"BucketAccelerateConfiguration":    "AccelerateConfiguration",
		"BucketCors":                       "BucketCORS",
		"BucketDefaultStorageClass":        "BucketDefaultStorageClass",
		"BucketEncryption":                 "EncryptionConfiguration",
		"BucketLifecycleConfiguration":     "LifecycleConfiguration",
		"BucketLogging":                    "BucketLogging",
		"BucketMetadataConfiguration":      "BucketMetadataTableConfiguration",
		"BucketMetadataTableConfiguration": "BucketMetadataTableConfiguration",
		"BucketNotificationConfiguration":  "BucketNotification",
		"BucketOwnershipControls":          "BucketOwnershipControls",
		"BucketPolicy":                     "BucketPolicy",
		"BucketReplication":                "ReplicationConfiguration",
		"BucketRequestPayment":             "BucketRequestPayment",
		"BucketTagging":                    "BucketTagging",
		"BucketVersioning":                 "BucketVersioning",
		"BucketWebsite":                    "BucketWebsite",
	} {
		add(x, y)
	}
	for _, kind := range []string{"Analytics", "IntelligentTiering", "Inventory", "Metrics"} {
		y := kind + "Configuration"
		add("Bucket"+y, y, "id")
		t["ListBucket"+y+"s"] = permissions{action: "s3:Get" + y, params: []string{"continuation-token"}}
	}
}

// usesParam reports whether the operation reads a query parameter.
func (o *operation) usesParam(name string) bool {
	return name != "" && (name == o.sub || name == o.query) || slices.ContainsFunc(o.params, func(p string) bool {
		prefix, open := strings.CutSuffix(p, "*")
		return name == p || open && strings.HasPrefix(name, prefix)
	})
}

// authorize checks permission for the operation's action, and returns the bucket. It is for handlers that call nothing
// in package object that would do this check.
func (r *request) authorize() (object.Bucket, error) {
	return r.srv.objects.Buckets.Authorize(r.ctx, r.who, r.op.action, r.bucket, r.key)
}

// dropUnusedParams removes the query parameters that the operation does not read. The signature must be verified.
func (r *request) dropUnusedParams() {
	r.query = slices.DeleteFunc(r.query, func(p sigv4.Param) bool { return !r.op.usesParam(p.Name) })
}
