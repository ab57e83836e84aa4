package rows

import (
	"bytes"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/storage/keys"
)

// The families of rows in an index shard. The rows of a family are contiguous and sorted by bucket, then by key. So all
// rows of a (bucket, key) are in one shard, and a listing is one scan. DESIGN.md lists the families.
const (
	// (bucket, key, set, 0, name) -> annotation; (bucket, key, set, 1, version ID) -> its payload or blobs
	FamAnnotation  = 'A'
	FamBody        = 'B' // (bucket, key, version ID[, chunk]) -> inline data, or a chunk of the manifest
	FamCounter     = 'C' // (bucket, counter) -> counter
	FamDone        = 'D' // (bucket, key, upload) -> version ID of the completed object
	FamEpoch       = 'E' // (bucket, key, upload) -> changes with every new part
	FamFailure     = 'F' // (bucket, queue, key, version ID) -> Outbox that a destination has refused
	FamGarbage     = 'G' // (due, ID) -> blobs to delete
	FamAlias       = 'I' // (bucket, key, version ID in a migration source) -> version ID
	FamMarker      = 'K' // (bucket, key) -> record of the current version, if that is a delete marker
	FamLoss        = 'L' // (kind, ...) -> a corrupt blob, or an object whose data is lost
	FamOutbox      = 'N' // (bucket, queue, ID) -> Outbox
	FamObject      = 'O' // (bucket, key) -> record of the current version; see current.go
	FamPart        = 'P' // (bucket, key, upload, number) -> part
	FamMoved       = 'M' // (bucket, key, upload or ID of the write) -> current key of the renamed object
	FamRecovery    = 'R' // (bucket, direction, bucket in the paired region) -> recovery point or comparison, as JSON
	FamShared      = 'S' // (bucket, key, upload or version ID, kind) -> see SharedBody
	FamUpload      = 'U' // (bucket, key, upload) -> upload
	FamVersion     = 'V' // (bucket, key, version ID descending) -> record of a noncurrent version
	FamBucketState = 'X' // (bucket) -> bucket state, which every write is conditioned on
)

// The counters of a bucket.
const (
	CntVersions    = 'v' // versions and delete markers
	CntMarkers     = 'm' // delete markers
	CntBytes       = 'b' // bytes of all versions
	CntUploads     = 'u' // uploads that are not completed
	CntUploadBytes = 'p' // bytes of their parts
	CntUnqueued    = 'q' // grows when a version that a rule selects for the paired region is not queued
)

// Key prefixes of S3's rows in the control shard. They all begin with "s3.", because other services share that shard.
// Package quota owns the rows "s3.q".
const (
	CtlName       = "s3.n" // name -> Bucket
	CtlAccount    = "s3.a" // (account, name) -> Bucket, for ListBuckets
	CtlAccess     = "s3.b" // account -> public access block for all its buckets, as JSON
	ctlCount      = "s3.c" // account -> number of its buckets
	CtlIntent     = "s3.i" // name -> intent of a creation or deletion that is not completed
	CtlLeases     = "s3.r" // node -> leases of its readers and writers
	CtlShards     = "s3.m" // -> ShardMap
	CtlSpread     = "s3.w" // -> Spread, once a node was given an external index
	CtlConfig     = "s3.s" // (name, BucketConfig) -> bucket ID, document
	CtlConfigList = "s3.o" // (name, ConfigList, ID) -> bucket ID, document
	CtlLifecycle  = "s3.l" // name -> Lifecycle, if the bucket has lifecycle rules
)

func NameKey(name string) []byte { return append([]byte(CtlName), name...) }

func AccountKey(account, name string) []byte {
	k := keys.AppendString([]byte(CtlAccount), account)
	return append(k, name...)
}

func AccountPrefix(account string) []byte { return keys.AppendString([]byte(CtlAccount), account) }

func AccountCountKey(account string) []byte { return append([]byte(ctlCount), account...) }

func IntentKey(name string) []byte { return append([]byte(CtlIntent), name...) }

func ConfigPrefix(name string) []byte { return keys.AppendString([]byte(CtlConfig), name) }

func LifecycleKey(name string) []byte { return append([]byte(CtlLifecycle), name...) }

func BucketPrefix(fam byte, b BucketID) []byte {
	return keys.AppendUint64(keys.AppendByte(make([]byte, 0, 64), fam), uint64(b))
}

func BucketStateKey(b BucketID) []byte { return BucketPrefix(FamBucketState, b) }

func CounterKey(b BucketID, counter byte) []byte {
	return keys.AppendByte(BucketPrefix(FamCounter, b), counter)
}

// ObjectKey returns the key of the current version's row. The object key is at the end and needs no terminator, so rows
// are sorted like the keys in a listing.
func ObjectKey(b BucketID, key string) []byte {
	k := make([]byte, 0, 9+len(key))
	k = keys.AppendUint64(keys.AppendByte(k, FamObject), uint64(b))
	return append(k, key...)
}

// KeyPrefix returns the prefix of an object key's rows in a family, with capacity for spare more bytes.
func KeyPrefix(fam byte, b BucketID, key string, spare int) []byte {
	k := make([]byte, 0, 9+len(key)+2+spare)
	k = keys.AppendUint64(keys.AppendByte(k, fam), uint64(b))
	return keys.AppendString(k, key)
}

func KeyWithID(fam byte, b BucketID, key string, id VersionID) []byte {
	return keys.AppendBytesFixed(KeyPrefix(fam, b, key, len(id)+4), id[:])
}

func BodyKey(b BucketID, key string, id VersionID) []byte { return KeyWithID(FamBody, b, key, id) }

func ChunkKey(b BucketID, key string, id VersionID, chunk uint32) []byte {
	return keys.AppendUint32(BodyKey(b, key, id), chunk)
}

// annotationsKey returns the prefix of all rows of a version's annotations.
func annotationsKey(b BucketID, key string, set VersionID) []byte {
	return KeyWithID(FamAnnotation, b, key, set)
}

// The kinds of rows of an annotation.
const (
	annotationRecord  = 0
	annotationPayload = 1
)

func PayloadKey(b BucketID, key string, set, id VersionID) []byte {
	return append(append(annotationsKey(b, key, set), annotationPayload), id[:]...)
}

func MovedKey(b BucketID, key string, id VersionID) []byte { return KeyWithID(FamMoved, b, key, id) }

func VersionKey(b BucketID, key string, id VersionID) []byte {
	return KeyWithID(FamVersion, b, key, id.descending())
}

func UploadKey(b BucketID, key string, id VersionID) []byte {
	return KeyWithID(FamUpload, b, key, id)
}

func EpochKey(b BucketID, key string, id VersionID) []byte { return KeyWithID(FamEpoch, b, key, id) }

func DoneKey(b BucketID, key string, id VersionID) []byte { return KeyWithID(FamDone, b, key, id) }

func PartKey(b BucketID, key string, id VersionID, number int) []byte {
	return keys.AppendUint16(KeyWithID(FamPart, b, key, id), uint16(number))
}

func GarbageKey(due time.Time, id VersionID) []byte {
	k := make([]byte, 0, 1+8+len(id))
	k = keys.AppendUint64(keys.AppendByte(k, FamGarbage), uint64(max(due.UnixMilli(), 0)))
	return append(k, id[:]...)
}

// DecodeKeyed decodes the key of a row of the form (family, bucket, key, 16 bytes, rest).
func DecodeKeyed(row []byte) (b BucketID, key string, id VersionID, rest []byte, err error) {
	d := keys.Decode(row)
	fam := d.Byte()
	b = BucketID(d.Uint64())
	key = d.String()
	copy(id[:], d.BytesFixed(len(id)))
	rest = d.Rest()
	if err := d.Err(); err != nil {
		return 0, "", id, nil, fmt.Errorf("object: row of family %q: %w", fam, err)
	}
	return b, key, id, rest, nil
}

// BucketID identifies a bucket. It is random, so that buckets spread over the shards, and is never reused.
type BucketID uint64

// String returns the ID in hex.
func (id BucketID) String() string { return fmt.Sprintf("%016x", uint64(id)) }

// KeyEnd returns a row key that sorts after all rows of a family that belong to one object key.
func KeyEnd(fam byte, b BucketID, key string) []byte {
	return append(KeyPrefix(fam, b, key, 0), bytes.Repeat([]byte{0xFF}, len(VersionID{})+1)...)
}
