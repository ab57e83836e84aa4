// Package compat lists the differences between the responses of Amazon S3 and Ceph's RADOS Gateway, so that clients
// written for Ceph get the responses that they expect.
//
// It guarantees that the zero Dialect is Amazon S3 in every respect, and that each field is one difference. The comment
// of a field gives Amazon's response, Ceph's response and the source. Code that chooses a response checks only the
// field for that response; no other package knows the name of a dialect.
//
// A field never gives more access than Ceph gives for the same request. docs/reference/s3-compatibility.md lists the
// fields for operators ("The dialect of Ceph"); a test keeps the two lists the same.
//
// Ceph's sources are cited by their file below src/rgw and the function, as of version 20 (Tentacle).
package compat

import "fmt"

// Dialect lists the ways in which responses differ from Amazon's.
type Dialect struct {
	// Buckets, bucket configurations, permissions and listings.

	// RecreateComparesACL applies when an owner creates an existing bucket again. Amazon returns 409
	// BucketAlreadyOwnedByYou, except in us-east-1, where it returns 200 and gives the bucket the ACL of the request.
	// Ceph returns 200 and changes nothing, or 409 BucketAlreadyExists if the request's ACL differs from the bucket's.
	// Source: rgw_op.cc, RGWCreateBucket::execute; rgw_rest_s3.cc, RGWCreateBucket_ObjStore_S3::send_response.
	RecreateComparesACL bool

	// PolicyStatusOfACL applies to GetBucketPolicyStatus. Amazon evaluates only the policy, and returns 404
	// NoSuchBucketPolicy if there is none. Ceph always returns a status: the bucket is public if its policy or its ACL
	// makes it public. Source: rgw_op.cc, RGWGetBucketPolicyStatus::execute.
	PolicyStatusOfACL bool

	// InvalidExpiresDenied applies to an X-Amz-Expires that is not a number from 1 to 604800. Amazon returns 400
	// AuthorizationQueryParametersError, Ceph 403 AccessDenied. Source: rgw_auth_s3.cc, parse_v4_query_string.
	InvalidExpiresDenied bool

	// GrantsByGrantee applies to the order of grants in a returned ACL. Amazon keeps the order in which they were set.
	// Ceph sorts them by grantee ID; groups have no ID and come first. Source: rgw_acl.cc,
	// RGWAccessControlList::add_grant.
	GrantsByGrantee bool

	// GrantsByEmail applies to grantees that are named by e-mail address. Amazon has returned 405 MethodNotAllowed
	// since October 2025. Ceph grants to the user with that address, or returns 400 UnresolvableGrantByEmailAddress if
	// there is none. Source: rgw_acl_s3.cc, resolve_grant.
	GrantsByEmail bool

	// WriteGrantReplaces applies to WRITE in the ACL of a bucket. At Amazon, WRITE lets grantees create new objects; an
	// existing object can be replaced or deleted only by its owner, the bucket owner, or a principal that a policy
	// allows. In Ceph, WRITE also allows replacing and deleting. Source: rgw_op.cc, RGWPutObj::verify_permission and
	// RGWDeleteObj::verify_permission (RGW_PERM_WRITE of the bucket).
	WriteGrantReplaces bool

	// ExpectedOwnerAnyID applies to x-amz-expected-bucket-owner. Amazon returns 400 InvalidBucketOwnerAWSAccountID
	// unless the value has 12 digits. Ceph compares the value with the owner's ID, which can be any text, and returns
	// 403 AccessDenied if they differ. This server accepts both the account ID and the canonical ID, which responses
	// show as the owner. Source: ceph/ceph pull request 61215.
	ExpectedOwnerAnyID bool

	// ExcessTagsInvalid applies to a request with more tags than an object may have. Amazon returns 400 BadRequest,
	// Ceph 400 InvalidTag. Source: rgw_tag.cc, RGWObjTags::check_and_add_tag.
	ExcessTagsInvalid bool

	// EmptyTokenStarts applies to an empty continuation-token. Amazon returns 400 InvalidArgument. Ceph lists from the
	// start and echoes the empty token. Source: rgw_rest_s3.cc, RGWListBucket_ObjStore_S3v2::get_params and
	// send_response.
	EmptyTokenStarts bool

	// StartAfterWithToken applies to ListObjectsV2 with both start-after and continuation-token. Amazon returns
	// StartAfter only if there is no token, Ceph always. Source: rgw_rest_s3.cc,
	// RGWListBucket_ObjStore_S3v2::send_response.
	StartAfterWithToken bool

	// ListPrefixPlain applies to the Prefix of ListObjects and ListObjectsV2 with encoding-type=url. Amazon encodes the
	// prefix, Ceph does not. Source: rgw_rest_s3.cc, RGWListBucket_ObjStore_S3::send_common_response.
	ListPrefixPlain bool

	// NoTenantNamed applies to a bucket name of the form ":bucket" in a path or a copy source. Amazon has no such
	// names. In Ceph it names the bucket that belongs to no tenant, as all buckets of this server do; a tenant before
	// the colon has no buckets here. Source: rgw_common.cc, rgw_parse_url_bucket.
	NoTenantNamed bool

	// TenantPrincipals applies to principals in bucket policies. Amazon requires account IDs of 12 digits, and
	// otherwise returns 400 MalformedPolicy. Ceph accepts any tenant or account name, or none, in an ARN, and a bare
	// tenant name. This server has no tenants: it stores and returns such a principal, which matches nobody. Source:
	// rgw_iam_policy.cc, ParseState::parse_principal.
	TenantPrincipals bool

	// StatementsWithoutResource applies to a statement of a bucket policy that has neither Resource nor NotResource.
	// Amazon returns 400 MalformedPolicy. Ceph accepts the statement, which allows and denies nothing. Source:
	// rgw_iam_policy.cc, Statement::eval.
	StatementsWithoutResource bool

	// RepeatedSids applies to a bucket policy in which two statements have the same Sid. Amazon returns 400
	// MalformedPolicy, Ceph does not check. Source: rgw_iam_policy.cc, ParseState::do_string.
	RepeatedSids bool

	// PolicyNamesUnchecked applies to bucket policies with unknown condition keys, invalid services or canonical IDs,
	// object actions on a bucket or the reverse, or conditions that an action does not support. Amazon returns 400
	// MalformedPolicy. Ceph accepts these, and they have no effect; like Amazon, it refuses unknown actions. Source:
	// rgw_iam_policy.cc, ParseState::do_string ("is not a valid action"); for services ceph/s3-tests,
	// test_put_bucket_logging_permissions.
	PolicyNamesUnchecked bool

	// RetentionPeriodNamed applies to a default retention period that is zero, negative or too long. Amazon returns 400
	// InvalidArgument, Ceph 400 InvalidRetentionPeriod. Source: rgw_op.cc, RGWPutBucketObjectLock::execute.
	RetentionPeriodNamed bool

	// LoggingTargetAbsent applies to server access logging to a bucket that does not exist. Amazon returns 400
	// InvalidTargetBucketForLogging, Ceph 404 NoSuchKey. Source: rgw_rest_bucket_logging.cc,
	// RGWPutBucketLoggingOp::init_processing (-ENOENT).
	LoggingTargetAbsent bool

	// LoggingTargetPlain applies to the target bucket of access logs. Amazon accepts any bucket of the same owner and
	// region. Ceph returns 400 InvalidArgument if the target is the source itself, or has default encryption, logging
	// or Requester Pays. Source: rgw_bucket_logging.cc, verify_target_bucket_attributes; rgw_rest_bucket_logging.cc,
	// RGWPutBucketLoggingOp::execute.
	LoggingTargetPlain bool

	// LoggingByPolicy applies to the authorization of log delivery. Amazon requires that source and target have the
	// same owner, and checks the target's policy or ACL for the key of each log object when it is delivered. Ceph
	// checks only the policy, for PutObject on the prefix, when logging is configured (403 AccessDenied) and at every
	// delivery. The statement must name the logging service, the target may have any owner, and aws:SourceAccount is
	// the owner's ID as responses show it. Source: rgw_bucket_logging.cc, verify_target_bucket_policy.
	LoggingByPolicy bool

	// LoggingByOwner applies to who may configure logging. Amazon requires s3:PutBucketLogging. Ceph also requires that
	// the caller owns the bucket. Source: rgw_rest_bucket_logging.cc, RGWPutBucketLoggingOp::verify_permission.
	LoggingByOwner bool

	// LoggingShowsDefaults applies to GetBucketLogging. Amazon returns the key format only if one was set, and returns
	// the grants on log objects. Ceph returns the simple format if none was set, and does not store grants. Source:
	// rgw_bucket_logging.cc, configuration::decode_xml and dump_xml.
	LoggingShowsDefaults bool

	// Objects, parts, checksums and encryption keys.

	// AbsentPartInvalid applies to a read with a part number that the object does not have. Amazon returns 416
	// InvalidPartNumber. Ceph returns 400 InvalidPart, before it checks an SSE-C key. Source:
	// driver/rados/rgw_rados.cc, get_part_obj_state and RGWRados::Object::Read::prepare.
	AbsentPartInvalid bool

	// PartsKeepChecksums applies to a read by part number of an object with a full-object checksum. Amazon returns no
	// checksum, Ceph the checksum of the part. Source: driver/rados/rgw_rados.cc, get_part_obj_state (the attributes
	// are the part's); rgw_rest_s3.cc, RGWGetObj_ObjStore_S3::send_response_data.
	PartsKeepChecksums bool

	// MalformedChecksumDiffers applies to a body checksum that is not base64 of the right length. Amazon returns 400
	// InvalidRequest. Ceph compares it as text with the computed checksum, and so returns 400 BadDigest. Source:
	// rgw_cksum_pipe.cc, RGWPutObj_Cksum::verify; rgw_op.cc, RGWPutObj::execute.
	MalformedChecksumDiffers bool

	// ChecksumTypeImplied applies to a CompleteMultipartUpload with a full-object checksum but without
	// x-amz-checksum-type. Amazon treats the value as another type of checksum and returns 400 BadDigest. Ceph compares
	// it with the checksum that it computed. Source: rgw_op.cc, RGWCompleteMultipart::execute and try_sum_part_cksums.
	ChecksumTypeImplied bool

	// PartChecksumsOptional applies to an upload with a composite checksum. Amazon requires the completion to repeat
	// the checksums of all parts, and otherwise returns 400 InvalidRequest. Ceph uses the stored checksums. Source:
	// rgw_op.cc, try_sum_part_cksums.
	PartChecksumsOptional bool

	// AttributesCountParts applies to a composite checksum in GetObjectAttributes. Amazon omits the number of parts,
	// Ceph appends it as HeadObject does. Source: rgw_rest_s3.cc, RGWGetObjAttrs_ObjStore_S3::send_response.
	AttributesCountParts bool

	// AttributesListParts applies to ObjectParts in GetObjectAttributes. Amazon lists parts only for objects with a
	// composite checksum, Ceph for every multipart object. Source: rgw_rest_s3.cc,
	// RGWGetObjAttrs_ObjStore_S3::send_response; driver/rados/rgw_sal_rados.cc, RadosObject::list_parts.
	AttributesListParts bool

	// SmallChunks applies to uploads with aws-chunked framing. Amazon requires at least 8 KiB in every chunk but the
	// last, and otherwise returns 400 InvalidChunkSizeError. Ceph accepts any size. Source: rgw_auth_s3.cc,
	// AWSv4ComplMulti::ChunkMeta::create_next.
	SmallChunks bool

	// WriteConditionsByETag applies to If-None-Match with an ETag and to If-Match: * when an object is written or an
	// upload is completed. Amazon returns 501 NotImplemented for these, and 409 ConditionalRequestConflict for a
	// completion whose condition became true only after the upload began. Ceph evaluates every condition only against
	// the current version at the commit. Source: rgw_rest_s3.cc, RGWPutObj_ObjStore_S3::get_params and
	// RGWCompleteMultipart_ObjStore_S3::get_params; driver/rados/rgw_rados.cc, check_preconditions.
	WriteConditionsByETag bool

	// AnonymousUploads applies to anonymous multipart uploads that a policy or an ACL allows. Amazon returns 403
	// AccessDenied, Ceph checks only the policy and the ACL. Source: aws/aws-sdk-cpp issue 1575, with Amazon's reply;
	// rgw_op.cc, RGWInitMultipart::verify_permission.
	AnonymousUploads bool

	// PartsInAnyOrder applies to the list of parts that completes an upload. Amazon requires ascending numbers, and
	// otherwise returns 400 InvalidPartOrder. Ceph sorts the parts, and uses the last entry for a repeated number.
	// Source: rgw_multi.h, RGWMultiCompleteUpload (parts are a map); rgw_multi.cc.
	PartsInAnyOrder bool

	// EmptyCompletionMalformed applies to a CompleteMultipartUpload without a body. Amazon returns 400 InvalidRequest.
	// Ceph returns 400 MalformedXML, whether the upload exists or not. Source: rgw_op.cc,
	// RGWCompleteMultipart::execute.
	EmptyCompletionMalformed bool

	// CopyRangeUnsatisfied applies to an UploadPartCopy whose range ends or begins beyond the end of the source. Amazon
	// returns 400 InvalidArgument (InvalidRequest if the range begins there), Ceph 416 InvalidRange. Source: rgw_op.cc,
	// RGWPutObj::execute and get_data (-ERANGE).
	CopyRangeUnsatisfied bool

	// AbsenceTellsMarker applies to x-amz-delete-marker in a 404 response to GET or HEAD. Amazon sends the header only
	// if there is a delete marker. Ceph also sends it, with the value false, if there is none. Source: rgw_rest.cc,
	// RGWHandler_REST::read_permissions.
	AbsenceTellsMarker bool

	// OtherCustomerKeyInvalid applies to a read with the wrong SSE-C key. Amazon returns 403 AccessDenied, Ceph 400
	// InvalidArgument. Source: rgw_crypt.cc, rgw_s3_prepare_decrypt.
	OtherCustomerKeyInvalid bool

	// CompletionNeedsCustomerKey applies to the completion of an upload that was created with an SSE-C key. Amazon
	// requires the key only if the upload has a checksum algorithm. Ceph always requires the key, and identifies it in
	// the response. Source: rgw_op.cc, RGWCompleteMultipart::execute (ceph/ceph pull request 71241).
	CompletionNeedsCustomerKey bool

	// KMSKeyMustBeNamed applies to requests for aws:kms without a key ID. Amazon uses the account's default key, Ceph
	// returns 400 InvalidArgument. Source: rgw_crypt.cc, rgw_s3_prepare_encrypt.
	KMSKeyMustBeNamed bool
}

// Amazon is the dialect of Amazon S3, the default.
func Amazon() Dialect { return Dialect{} }

// Ceph is the dialect of Ceph's RADOS Gateway.
func Ceph() Dialect {
	return Dialect{
		RecreateComparesACL:  true,
		PolicyStatusOfACL:    true,
		InvalidExpiresDenied: true,
		GrantsByGrantee:      true,
		GrantsByEmail:        true,
		WriteGrantReplaces:   true,
		ExpectedOwnerAnyID:   true,
		ExcessTagsInvalid:    true,
		EmptyTokenStarts:     true,
		StartAfterWithToken:  true,
		ListPrefixPlain:      true,

		NoTenantNamed:             true,
		TenantPrincipals:          true,
		StatementsWithoutResource: true,
		RepeatedSids:              true,
		PolicyNamesUnchecked:      true,
		RetentionPeriodNamed:      true,

		LoggingTargetAbsent:  true,
		LoggingTargetPlain:   true,
		LoggingByPolicy:      true,
		LoggingByOwner:       true,
		LoggingShowsDefaults: true,

		AbsentPartInvalid:          true,
		PartsKeepChecksums:         true,
		MalformedChecksumDiffers:   true,
		ChecksumTypeImplied:        true,
		PartChecksumsOptional:      true,
		AttributesCountParts:       true,
		AttributesListParts:        true,
		SmallChunks:                true,
		WriteConditionsByETag:      true,
		AnonymousUploads:           true,
		PartsInAnyOrder:            true,
		EmptyCompletionMalformed:   true,
		CopyRangeUnsatisfied:       true,
		AbsenceTellsMarker:         true,
		OtherCustomerKeyInvalid:    true,
		CompletionNeedsCustomerKey: true,
		KMSKeyMustBeNamed:          true,
	}
}

// Names of dialects, as operators write them.
const (
	NameAmazon = "aws"
	NameCeph   = "ceph"
)

// Names returns the names of all dialects, the default first.
func Names() []string { return []string{NameAmazon, NameCeph} }

// Parse returns the dialect of a name.
func Parse(name string) (Dialect, error) {
	switch name {
	case NameAmazon:
		return Amazon(), nil
	case NameCeph:
		return Ceph(), nil
	}
	return Dialect{}, fmt.Errorf("compat: %q is neither %s nor %s", name, NameAmazon, NameCeph)
}
