package rows

//go:generate go run github.com/tinylib/msgp@v1.6.5 -file records.go -o zz_generated_records.go -io=false -tests=false

//msgp:limit arrays:65536 maps:1024

// The records below are stored as MessagePack maps with short names. Releases that do not know a new field skip it. If
// they must not do that, the change needs a new schema byte, which is in front of the record.

// Detail is the part of a version's record that listings do not need.
type Detail struct {
	Headers `msg:",flatten"`

	Meta  []string `msg:"m,omitempty"` // name, value, name, value …
	Tags  []string `msg:"t,omitempty"` // key, value, key, value …
	Blobs []byte   `msg:"b,omitempty"` // blob references of an object with few blobs
	Body  []byte   `msg:"y,omitempty"` // tiny object data, with FlagInRecord

	LockMode  uint8 `msg:"lm,omitempty"` // a LockMode
	LockUntil int64 `msg:"lu,omitempty"` // Unix time in milliseconds
	Hold      uint8 `msg:"lh,omitempty"` // a LegalHold

	RestoreAt    int64 `msg:"ra,omitempty"` // Unix time in milliseconds at which an archived object becomes readable
	RestoreUntil int64 `msg:"ru,omitempty"` // Unix time in milliseconds at which it stops being readable
	// encoded grants; empty if the owner has full control and nobody else has access
	ACL         []byte `msg:"ac,omitempty"`
	OriginalKey string `msg:"h,omitempty"`  // the key that the blobs were written for, if the object was renamed since
	Renamed     string `msg:"rn,omitempty"` // token and source of the rename

	Enc          uint8  `msg:"e,omitempty"`  // an EncryptionMethod
	EncKey       []byte `msg:"ek,omitempty"` // encrypted data key
	EncID        string `msg:"ei,omitempty"` // ARN of the key that encrypts the data key
	EncContext   string `msg:"ec,omitempty"`
	EncBucketKey bool   `msg:"eb,omitempty"` // as requested; it has no effect here
	// DataMAC authenticates the plaintext of an SSE-KMS replica, whose ETag only the original's data key can verify.
	DataMAC []byte `msg:"em,omitempty"`

	Replication     uint8  `msg:"rs,omitempty"` // a ReplicationStatus
	ReplicationLeft uint32 `msg:"rl,omitempty"` // number of outbox entries without a result

	// Destinations that refused the version; each has a FamFailure row.
	RefusedBy      []string          `msg:"rf,omitempty"`
	TargetVersions map[string]string `msg:"rv,omitempty"` // IDs of the replicas, by the name of their target
	Expired        bool              `msg:"rx,omitempty"` // a lifecycle rule's delete marker; never replicated
	Ordered        bool              `msg:"ro,omitempty"` // it must not overtake earlier writes; see outbox.Ordered

	// Unix times in nanoseconds of the last changes, by which two copies of a version are merged; 0 if there was none.
	TagsChanged int64 `msg:"tt,omitempty"`
	ACLChanged  int64 `msg:"ta,omitempty"`
	HoldChanged int64 `msg:"th,omitempty"`

	Annotations *AnnotationSet `msg:"an,omitempty"` // nil if the version never had annotations
}

// Headers holds the content headers of an object.
type Headers struct {
	ContentType        string `msg:"ct,omitempty"`
	CacheControl       string `msg:"cc,omitempty"`
	ContentDisposition string `msg:"cd,omitempty"`
	ContentEncoding    string `msg:"ce,omitempty"` // without aws-chunked
	ContentLanguage    string `msg:"cl,omitempty"`
	Expires            string `msg:"ex,omitempty"`
	WebsiteRedirect    string `msg:"wr,omitempty"`
}

// AnnotationSet describes the annotations of a version.
type AnnotationSet struct {
	ID    []byte `msg:"i"`           // version ID in the keys of their rows
	Key   string `msg:"k,omitempty"` // object key in the keys of their rows, if the object was renamed since
	Count int    `msg:"n"`
	Bytes int64  `msg:"b"` // their size for quota purposes
}

// Bucket is the record of a bucket in the control shard.
type Bucket struct {
	ID          uint64   `msg:"i"`
	Region      string   `msg:"r,omitempty"`
	Account     string   `msg:"a"`
	CanonicalID string   `msg:"c,omitempty"`
	DisplayName string   `msg:"d,omitempty"`
	Created     int64    `msg:"t"` // Unix time in milliseconds
	Tags        []string `msg:"g,omitempty"`
}

// BucketState is the row in a bucket's own shard that every write is conditioned on. It holds the settings that
// determine how objects are written, so a write can never succeed with outdated settings.
type BucketState struct {
	Name       string `msg:"n"`
	Versioning uint8  `msg:"v,omitempty"`
	MFADelete  uint8  `msg:"m,omitempty"`

	Lock      bool   `msg:"l,omitempty"` // Object Lock is enabled, which is permanent
	LockMode  uint8  `msg:"lm,omitempty"`
	LockDays  uint32 `msg:"ld,omitempty"`
	LockYears uint32 `msg:"ly,omitempty"`

	Enc          uint8  `msg:"e,omitempty"` // EncryptionMethod of new objects
	EncID        string `msg:"ei,omitempty"`
	EncBucketKey bool   `msg:"eb,omitempty"`
	EncBlocked   bool   `msg:"ex,omitempty"` // SSE-C is refused

	Class uint8 `msg:"c,omitempty"` // storage class of new objects when the request specifies none

	QuotaObjects int64 `msg:"qo,omitempty"`
	QuotaBytes   int64 `msg:"qb,omitempty"`

	Changed [3]int64 `msg:"ch"` // the region.Stamp of versioning, of Object Lock and of the encryption
}

// Intent records that a bucket is being created or deleted, which takes commits to several shards.
type Intent struct {
	Kind    uint8  `msg:"k"` // intentCreate or intentDelete
	Bucket  Bucket `msg:"b"`
	Started int64  `msg:"t"` // Unix time in milliseconds
}

// Upload is the record of a multipart upload that is not completed.
type Upload struct {
	Detail        Detail `msg:"d"`
	Class         uint8  `msg:"s,omitempty"`
	Algorithm     uint8  `msg:"a,omitempty"` // algorithm of the object's checksum
	Type          uint8  `msg:"y,omitempty"`
	Requested     bool   `msg:"k,omitempty"` // the client asked for the algorithm, it is not the default
	KeyExisted    bool   `msg:"v,omitempty"` // an object with the key existed when the upload was created
	Owner         string `msg:"o,omitempty"` // account; "" is the owner of the bucket
	Initiator     string `msg:"i,omitempty"` // account
	InitiatorID   string `msg:"ic,omitempty"`
	InitiatorName string `msg:"in,omitempty"`
	// condition keys of the request that created the upload: key, value, key, value …
	Conditions []string `msg:"ck,omitempty"`
}

// CompletedUpload remembers the result of a completed upload, so that clients can repeat the request.
type CompletedUpload struct {
	ID    []byte `msg:"i"`
	Parts []byte `msg:"p"` // SHA-256 of the list of parts in the request

	Conditions []string `msg:"ck,omitempty"` // copied from the Upload
}

// Outbox is a change of a version that has to be reported or replicated.
type Outbox struct {
	Event     uint8  `msg:"e"`
	Key       string `msg:"k"`
	ID        []byte `msg:"i"`
	VersionID string `msg:"v,omitempty"`
	Size      int64  `msg:"s,omitempty"`
	ETag      string `msg:"t,omitempty"`
	Time      int64  `msg:"m"` // Unix time in milliseconds
	Class     uint8  `msg:"c,omitempty"`
	Until     int64  `msg:"u,omitempty"` // end of a restore, Unix time in milliseconds
	Principal string `msg:"p,omitempty"`
	Address   string `msg:"a,omitempty"`
	Request   string `msg:"r,omitempty"`
	Host      string `msg:"h,omitempty"`

	Annotation string `msg:"an,omitempty"` // name of the annotation that was changed
	Rule       string `msg:"ru,omitempty"` // ID of the replication rule
	Refusal    string `msg:"rf,omitempty"` // in FamFailure: why the destination has refused the version
}

// Lifecycle stores the progress of a bucket's lifecycle rules. It exists while the bucket has rules.
type Lifecycle struct {
	Bucket uint64 `msg:"b"`
	// start of the last pass, Unix time in milliseconds; 0 if there was none with these rules
	Started int64  `msg:"s,omitempty"`
	Ended   int64  `msg:"e,omitempty"` // 0 during a pass
	Phase   uint8  `msg:"p,omitempty"`
	Row     []byte `msg:"r,omitempty"` // the pass has processed all rows of the current phase before this one
}

// ShardMap maps ranges of (bucket, key) to index shards. It is fixed when the metadata store is created.
type ShardMap struct {
	Version uint64       `msg:"v"`
	Ranges  []ShardRange `msg:"r"`
}

// ShardRange is the range of keys from From up to the next ShardRange. From is a bucket ID in 8 bytes, which a key may
// follow.
type ShardRange struct {
	From  []byte `msg:"f"`
	Shard uint16 `msg:"s"`
}
