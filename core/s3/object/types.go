package object

import (
	"io"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// Limits of S3, from the Amazon S3 User Guide.
const (
	MaxKeyLen       = 1024     // bytes of UTF-8
	MaxObjectSize   = 50 << 40 // bytes of an object that was uploaded in parts (50 TiB since Dec 2025)
	MaxPutSize      = 5 << 30  // bytes of one PutObject, UploadPart or CopyObject
	MinPartSize     = 5 << 20  // bytes of every part but the last, checked at completion
	MaxParts        = 10000    // part numbers run from 1 to MaxParts
	MaxListKeys     = 1000     // entries of one listing page
	MaxDeleteKeys   = 1000     // keys of one DeleteObjects
	MaxUserMetadata = 2 << 10  // bytes of names and values of user metadata
	MaxListBuckets  = 10000    // buckets of one ListBuckets page
)

// Meta is one entry of user metadata; Name is lower case and without the x-amz-meta- prefix.
type Meta struct{ Name, Value string }

// Owner is the owner of a bucket or an object.
type Owner struct {
	AccountID   string // 12 digits
	CanonicalID string // 64 hex digits; the ID of an owner in S3 responses
	DisplayName string
}

// Versioning is a bucket's versioning state.
type Versioning uint8

// The versioning states. After a change a bucket never returns to VersioningOff.
const (
	VersioningOff Versioning = iota
	VersioningEnabled
	VersioningSuspended
)

// Bucket describes a bucket.
type Bucket struct {
	Name       string
	ID         rows.BucketID // internal, never reused
	Region     string        // as requested at creation; "" is the default region of the server
	Owner      Owner
	Created    time.Time
	Versioning Versioning
	MFADelete  MFADelete
	Lock       LockConfig
	Encryption BucketEncryption
	Quota      Quota
	Tags       []tagging.Tag
}

// Headers holds the content headers of an object. They are returned exactly as the client sent them.
type Headers = rows.Headers

// Checksum is a stored or computed checksum. Value is in base64; if the checksum is composite, "-" and the number of
// parts follow.
type Checksum struct {
	Algorithm checksum.Algorithm
	Type      checksum.Type // full object or composite
	Value     string
}

// ChecksumSpec describes which checksum of a body to compute, and its expected value if known.
type ChecksumSpec struct {
	Algorithm checksum.Algorithm
	Value     string // base64; "" if it follows in a trailer, or if the checksum is only to be computed
	// returns the value in the trailer, after the end of the body; nil if there is none
	Trailer func() (string, error)
}

// WriteConditions are the conditions of a write or a delete. The zero value has none. ETags are without quotes.
type WriteConditions struct {
	IfMatch             string    // ETag, or "*" for any
	IfNoneMatch         string    // only "*" is allowed by S3 for writes
	IfMatchSize         *int64    // DeleteObject only
	IfMatchLastModified time.Time // DeleteObject only; zero is unset
}

// ReadConditions are the conditions of a read. ETags are without quotes; if there are several, one of them must match.
type ReadConditions struct {
	IfMatch           []string
	IfNoneMatch       []string
	IfModifiedSince   time.Time
	IfUnmodifiedSince time.Time
}

// Info describes one version of an object.
type Info struct {
	Bucket       string
	Key          string
	VersionID    string // "" if the bucket was never versioned; "null" for null versions of a versioned bucket
	IsLatest     bool
	DeleteMarker bool
	Size         int64
	ETag         string // without quotes
	LastModified time.Time
	Owner        Owner
	StorageClass string // never empty
	Headers      Headers
	Metadata     []Meta
	Tags         []tagging.Tag
	Checksums    []Checksum
	PartsCount   int        // number of parts it was uploaded in; 0 if it was not uploaded in parts
	Multipart    bool       // created by CompleteMultipartUpload
	Lock         ObjectLock // without the fields that the caller may not see
	// expiration by lifecycle rules; only for a read of the current version without a version ID
	Expires     *bucketconfig.Expiry
	Replication ReplicationStatus
	Restore     *Restore // state of the restore of an archived version
	Encryption  EncryptionInfo
}

// PutInput is the input of Put.
type PutInput struct {
	Bucket, Key  string
	Body         io.Reader
	Size         int64 // size of Body; -1 if unknown, as in POST forms
	MaxSize      int64 // maximum size if Size is -1
	Form         bool  // the request is a POST form
	Headers      Headers
	Metadata     []Meta
	Tags         []tagging.Tag
	StorageClass string
	Lock         ObjectLock
	ACL          ACLInput
	ContentMD5   []byte         // expected MD5 (16 bytes), or nil
	Checksums    []ChecksumSpec // if empty, CRC64NVME is computed and stored, as in S3
	Conditions   WriteConditions
	Encryption   Encryption
	Replica      bool // the request comes from a replication rule of another server
}

// PutResult is the result of storing an object, of uploading a part, and of completing an upload.
type PutResult struct {
	ETag         string
	VersionID    string
	Size         int64
	LastModified time.Time
	Checksums    []Checksum
	Expires      *bucketconfig.Expiry // expiration by lifecycle rules
	Encryption   EncryptionInfo
}

// RangeKind is the form of a range.
type RangeKind uint8

// The forms of a Range header that S3 supports.
const (
	RangeNone   RangeKind = iota
	RangeFrom             // bytes=First-
	RangeFromTo           // bytes=First-Last
	RangeSuffix           // bytes=-Last
)

// Range is a parsed Range header. It was not compared with the size of an object yet.
type Range struct {
	Kind        RangeKind
	First, Last int64
}

// GetInput is the input of Get and Head.
type GetInput struct {
	Bucket, Key string
	VersionID   string // "" is the current version
	Range       Range
	PartNumber  int // 0 is none; must not be combined with Range
	Conditions  ReadConditions
	Customer    *CustomerKey // for an object with SSE-C

	// forReplica reads do not wait for a repair. If both regions have lost the data, each would wait for the other.
	forReplica bool
}

// GetResult is the result of Get and Head.
type GetResult struct {
	Info
	Offset, Length int64 // range that Body returns; without a range, Length is Size
	Partial        bool  // the request has a range or part number, so the status is 206
	Body           Body  // nil for Head; the caller must close it
}

// Body reads the verified bytes of an object. The caller must always close it, but need not read it to the end.
type Body interface {
	io.ReadCloser
	io.WriterTo
}

// DeleteInput is the input of Delete.
type DeleteInput struct {
	Bucket, Key string
	VersionID   string
	Conditions  WriteConditions

	BypassGovernance bool // delete a version with governance retention; needs a permission of its own
	Replica          bool // the request comes from a replication rule of another server
}

// DeleteResult is the result of Delete.
type DeleteResult struct {
	VersionID    string // version ID of the deleted version, or of the new delete marker
	DeleteMarker bool
}

// CopyInput is the input of Copy and UploadPartCopy.
type CopyInput struct {
	SrcBucket, SrcKey, SrcVersionID string
	// the copy is a replica: the source is authorized, may be archived, and may have any size
	forReplica    bool
	SrcConditions ReadConditions
	SrcRange      Range // UploadPartCopy only
	SrcCustomer   *CustomerKey

	Bucket, Key       string
	UploadID          string // UploadPartCopy only
	PartNumber        int    // UploadPartCopy only
	ReplaceMetadata   bool   // use Headers and Metadata instead of those of the source
	ReplaceTags       bool
	NoAnnotations     bool // do not copy annotations
	Headers           Headers
	Metadata          []Meta
	Tags              []tagging.Tag
	StorageClass      string
	Lock              ObjectLock         // never copied from the source
	ACL               ACLInput           // never copied from the source
	ChecksumAlgorithm checksum.Algorithm // checksum.None: use the algorithm of the source
	Conditions        WriteConditions
	// the source's encryption is never used; for UploadPartCopy, only the customer's key counts
	Encryption Encryption
}

// CopyResult is the result of a copy.
type CopyResult struct {
	PutResult
	SrcVersionID string
	SrcSize      int64
}

// ListInput is the input of List. It serves both versions of the API.
type ListInput struct {
	Bucket     string
	Prefix     string
	Delimiter  string
	StartAfter string // list keys after this one; may be a marker or a common prefix, whose keys are skipped
	MaxKeys    int    // 0 returns an empty page; values above MaxListKeys are reduced to it
	Restores   bool   // include the restore status of archived objects
}

// ListEntry is an object in a listing.
type ListEntry struct {
	Key          string
	Size         int64
	ETag         string
	LastModified time.Time
	StorageClass string
	Owner        *Owner // shared with other entries
	Checksums    []checksum.Algorithm
	ChecksumType checksum.Type
	Imported     bool // LastModified is from a migration source
	Restore      *Restore
}

// ListPage is a page of a listing of objects.
type ListPage struct {
	Entries        []ListEntry
	CommonPrefixes []string // may be shared, so it must not be modified
	Truncated      bool
	Next           string // StartAfter for the next page: the last key or common prefix on this one
	Region         string // region of the bucket; "" is the default region of the server

	buffer *pageBuffer // memory of Entries; see Release
}

// ListBucketsInput is the input of ListBuckets.
type ListBucketsInput struct {
	Prefix string
	Region string // list only buckets of this region; "" lists all
	After  string // list names after this one
	Max    int    // 0 is MaxListBuckets
}

// ListBucketsPage is a page of the caller's buckets, sorted by name.
type ListBucketsPage struct {
	Buckets []Bucket
	Next    string // After for the next page; "" on the last page
}

// CreateBucketInput is the input of CreateBucket.
type CreateBucketInput struct {
	Name   string
	Region string
	Tags   []tagging.Tag

	ObjectLock bool // enable versioning and Object Lock

	ACL       ACLInput
	Ownership *Ownership // nil is Config.Ownership
}

// CreateUploadInput is the input of CreateUpload.
type CreateUploadInput struct {
	Bucket, Key       string
	Headers           Headers
	Metadata          []Meta
	Tags              []tagging.Tag
	StorageClass      string
	Lock              ObjectLock
	ACL               ACLInput
	ChecksumAlgorithm checksum.Algorithm // checksum.None: store a full-object CRC64NVME
	ChecksumType      checksum.Type
	Encryption        Encryption
	Replica           bool // the request comes from a replication rule of another server
}

// Upload describes a multipart upload that is not completed.
type Upload struct {
	Bucket, Key       string
	UploadID          string
	Initiated         time.Time
	Owner             Owner
	Initiator         Owner
	StorageClass      string
	ChecksumAlgorithm checksum.Algorithm
	ChecksumType      checksum.Type
	Aborts            *bucketconfig.Expiry // when lifecycle rules abort it
	Encryption        EncryptionInfo
}

// PartInput is the input of UploadPart.
type PartInput struct {
	Bucket, Key, UploadID string
	PartNumber            int
	Body                  io.Reader
	Size                  int64
	ContentMD5            []byte
	Checksums             []ChecksumSpec
	Customer              *CustomerKey // for an upload with SSE-C
}

// Part describes an uploaded part.
type Part struct {
	Number       int
	Size         int64
	ETag         string
	LastModified time.Time
	Checksums    []Checksum
}

// CompletePart is an entry in the list of parts with which a client completes an upload.
type CompletePart struct {
	Number    int
	ETag      string // without quotes
	Checksums []Checksum
}

// CompleteInput is the input of CompleteUpload.
type CompleteInput struct {
	Bucket, Key, UploadID string
	Parts                 []CompletePart
	Checksum              *Checksum // checksum of the whole object, if the client sent one
	ObjectSize            *int64    // x-amz-mp-object-size
	Customer              *CustomerKey
	Conditions            WriteConditions
}

// ListPartsInput is the input of ListParts.
type ListPartsInput struct {
	Bucket, Key, UploadID string
	After                 int
	Max                   int
}

// ListPartsPage is a page of parts.
type ListPartsPage struct {
	Upload
	Parts     []Part
	Truncated bool
	Next      int
}

// ListUploadsInput is the input of ListUploads.
type ListUploadsInput struct {
	Bucket, Prefix, Delimiter string
	KeyMarker, UploadIDMarker string
	Max                       int
}

// ListUploadsPage is a page of uploads.
type ListUploadsPage struct {
	Uploads            []Upload
	CommonPrefixes     []string
	Truncated          bool
	NextKeyMarker      string
	NextUploadIDMarker string
}

// AttributesResult is the result of Attributes.
type AttributesResult struct {
	Info
	Parts     []Part // only if the object was uploaded in parts
	Truncated bool
	NextPart  int
}
