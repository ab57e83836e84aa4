package object

import "github.com/aureole-cloud/aureole/core/base/errs"

// The reasons for errors, in addition to their kinds. Front ends translate them into error codes. Most have the name of
// their S3 code.
const (
	NoSuchBucket        errs.Reason = "NoSuchBucket"
	NoSuchKey           errs.Reason = "NoSuchKey"
	NoSuchVersion       errs.Reason = "NoSuchVersion"
	NoSuchUpload        errs.Reason = "NoSuchUpload"
	NoSuchPart          errs.Reason = "NoSuchPart"
	NoSuchTagSet        errs.Reason = "NoSuchTagSet"
	BucketExists        errs.Reason = "BucketAlreadyExists"     // another account owns it
	BucketOwned         errs.Reason = "BucketAlreadyOwnedByYou" // the caller's account owns it
	BucketNotEmpty      errs.Reason = "BucketNotEmpty"
	InvalidBucketName   errs.Reason = "InvalidBucketName"
	TooManyBuckets      errs.Reason = "TooManyBuckets"
	KeyTooLong          errs.Reason = "KeyTooLongError"
	InvalidArgument     errs.Reason = "InvalidArgument"
	InvalidRequest      errs.Reason = "InvalidRequest"
	InvalidRange        errs.Reason = "InvalidRange"
	InvalidPartNumber   errs.Reason = "InvalidPartNumber"
	InvalidPart         errs.Reason = "InvalidPart"
	InvalidPartOrder    errs.Reason = "InvalidPartOrder"
	EntityTooSmall      errs.Reason = "EntityTooSmall"
	EntityTooLarge      errs.Reason = "EntityTooLarge"
	MetadataTooLarge    errs.Reason = "MetadataTooLarge"
	BadRequest          errs.Reason = "BadRequest" // for example, PutBucketTagging while ABAC is enabled
	BadDigest           errs.Reason = "BadDigest"  // Content-MD5 or a checksum does not match the body
	IncompleteBody      errs.Reason = "IncompleteBody"
	PreconditionFailed  errs.Reason = "PreconditionFailed"
	ConditionalConflict errs.Reason = "ConditionalRequestConflict"
	OperationAborted    errs.Reason = "OperationAborted"
	MethodNotAllowed    errs.Reason = "MethodNotAllowed" // the request names a delete marker by its version ID
	// only the owner of a bucket may use its policy, regardless of what the policy allows
	PolicyOfOthers      errs.Reason = "PolicyOfOthers"
	NotImplemented      errs.Reason = "NotImplemented"
	IdempotencyMismatch errs.Reason = "IdempotencyParameterMismatch"
	QuotaExceeded       errs.Reason = "QuotaExceeded"
	NoSuchEncryption    errs.Reason = "ServerSideEncryptionConfigurationNotFoundError"

	NoSuchLifecycle       errs.Reason = "NoSuchLifecycleConfiguration"
	CrossLocationLogging  errs.Reason = "CrossLocationLoggingProhibitted"
	InvalidLogTarget      errs.Reason = "InvalidTargetBucketForLogging"
	NoSuchReplication     errs.Reason = "ReplicationConfigurationNotFoundError"
	NoSuchWebsite         errs.Reason = "NoSuchWebsiteConfiguration"
	NoSuchConfiguration   errs.Reason = "NoSuchConfiguration"
	TooManyConfigurations errs.Reason = "TooManyConfigurations"
	InvalidObjectState    errs.Reason = "InvalidObjectState" // the version is archived
	RestoreInProgress     errs.Reason = "RestoreAlreadyInProgress"

	InvalidRetentionPeriod errs.Reason = "InvalidRetentionPeriod"
	AllAccessDisabled      errs.Reason = "AllAccessDisabled" // the account of the bucket is closed
	AccessDenied           errs.Reason = "AccessDenied"      // the version is locked
	InvalidBucketState     errs.Reason = "InvalidBucketState"
	NoSuchObjectLock       errs.Reason = "NoSuchObjectLockConfiguration"
	LockConfigNotFound     errs.Reason = "ObjectLockConfigurationNotFoundError"
	// the current version is a delete marker: 404 with the headers of a delete marker
	MarkerNotFound errs.Reason = "DeleteMarker"

	NoSuchAnnotation      errs.Reason = "NoSuchAnnotation"
	AnnotationNameMissing errs.Reason = "UserAnnotationNameMustBeSpecified"
	AnnotationNameTooLong errs.Reason = "AnnotationNameTooLong"
	InvalidAnnotationName errs.Reason = "InvalidAnnotationName"
	InvalidPrefix         errs.Reason = "InvalidPrefix" // invalid prefix of the name of an annotation
	TooManyAnnotations    errs.Reason = "AnnotationLimitExceeded"
	UnsupportedMediaType  errs.Reason = "UnsupportedMediaType" // the payload of an annotation is not text

	MalformedACL     errs.Reason = "MalformedACLError"
	InvalidBucketACL errs.Reason = "InvalidBucketAclWithObjectOwnership"
	// a new bucket must not have a public ACL
	InvalidPublicACL        errs.Reason = "InvalidBucketAclWithBlockPublicAccessError"
	ACLNotSupported         errs.Reason = "AccessControlListNotSupported"
	NoSuchOwnership         errs.Reason = "OwnershipControlsNotFoundError"
	MalformedPolicy         errs.Reason = "MalformedPolicy"
	NoSuchBucketPolicy      errs.Reason = "NoSuchBucketPolicy"
	NoSuchCORSConfiguration errs.Reason = "NoSuchCORSConfiguration"
	NoSuchPublicAccessBlock errs.Reason = "NoSuchPublicAccessBlockConfiguration"
)
