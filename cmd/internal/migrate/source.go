// Package migrate copies buckets, versions and identities from a [Source] into a server, and keeps the progress and the
// report of any migration in a [Run].
//
// A migration has no state of its own: each run compares the source with the target, so a run after a kill and a run
// for the latest changes are the same. A run replaces and deletes only what came from the same source. The package
// needs the server's socket, and does not know the protocol or the format of any source.
package migrate

import (
	"context"
	"errors"
	"io"
	"net/http"
	"time"
)

// Source is an object store to migrate from. Its methods are called concurrently, and are read-only.
type Source interface {
	// Buckets returns all buckets. An error ends the migration.
	Buckets(ctx context.Context) ([]Bucket, error)
	// Settings returns the settings of a bucket, and reports to run any findings about the bucket. An error skips the
	// bucket. The copy of one bucket ends before Settings is called for the next.
	Settings(ctx context.Context, run *Run, b Bucket) (Settings, error)
	// List calls emit once for each key, in any order, and returns the first error of emit. emit is safe for concurrent
	// use, and blocks while about 500 keys or 32 MiB of them wait. After an error of List, no key of the bucket counts
	// as deleted.
	List(ctx context.Context, b Bucket, emit func(Key) error) error
}

// Counter is a Source that can estimate the size of a bucket at a lower cost than that of a second List.
type Counter interface {
	// Count returns the number of versions, and their bytes or 0.
	Count(ctx context.Context, b Bucket) (versions, bytes int64, err error)
}

// Prober is a Source whose listings may lack versions that exist.
type Prober interface {
	// Exists is called before a version that was not listed is deleted from the target.
	Exists(ctx context.Context, b Bucket, key, versionID string) (bool, error)
}

// IdentitySource is a Source with users.
type IdentitySource interface {
	// Identities returns the identities, and reports to run any findings about them.
	Identities(ctx context.Context, run *Run) (*Identities, error)
}

// Errors that sources wrap. Any other error skips a version at once.
var (
	ErrTransient = errors.New("the source has failed") // the version is retried
	ErrChanged   = errors.New("changed or deleted during the run; run the migration again")
)

// Bucket identifies a bucket.
type Bucket struct {
	Name       string // in the target
	SourceName string // in the source, if that name differs; the report then says so
}

// Settings are the settings of a bucket.
type Settings struct {
	// Documents holds the bodies of S3's PUT requests by subresource: versioning, object-lock, encryption,
	// ownershipControls, publicAccessBlock, policy, cors, lifecycle, tagging and website. Any other name is reported as
	// skipped. A nil document is a setting that could not be read, which is left unchanged in the target. Before List
	// returns, List may still change the document lifecycle.
	Documents    map[string][]byte
	QuotaBytes   int64 // 0 means no limit
	QuotaObjects int64
}

// Key is a key with all its versions.
type Key struct {
	Name     string
	Versions []Version // newest first
	// Err explains why some or all versions are missing. The report has the error, and the target keeps its versions.
	Err error
}

// Version is a version of an object, or a delete marker.
type Version struct {
	ID       string // "" or "null" for the null version; any other needs the setting versioning
	Modified time.Time
	Marker   bool
	Size     int64 // only for progress reporting; Object.Size is authoritative
	// Open reads the version, with Object.Body only if body is true. Open may be called several times, even after List
	// has returned, but never for a delete marker.
	Open func(ctx context.Context, body bool) (*Object, error)
}

// Object is the content of a version. The version is copied again if Size, ETag or Version.Modified have changed.
type Object struct {
	Size int64
	ETag string // without quotes; "" means to use the MD5
	// Header holds the headers of S3's response to GetObject, with canonical names: Content-Type and the like,
	// X-Amz-Meta-*, X-Amz-Checksum-*, X-Amz-Object-Lock-*, X-Amz-Storage-Class and X-Amz-Server-Side-Encryption. Others
	// are ignored.
	Header http.Header
	Tags   map[string]string
	Parts  []Part // parts of a multipart upload; needed only with Body
	// OpaqueETag indicates that ETag need not be what S3 computes from Body and Parts. Otherwise a mismatch skips the
	// version.
	OpaqueETag bool
	// Verified indicates that reading Body fails unless its bytes match checksums of the source.
	Verified bool
	Notes    []string // for the report: how the copy differs; the same with and without Body
	Body     io.ReadCloser
}

// Part is a part of a multipart upload.
type Part struct {
	Number int
	Size   int64
}

// Identities are users, groups and policies in the terms of IAM.
type Identities struct {
	Policies map[string]string   // documents of managed policies by name
	Groups   map[string][]string // names of policies by group
	Users    []User
	Skipped  []string // names of users whose permissions cannot be translated
	// Partial indicates that something could not be read, so that nothing counts as deleted.
	Partial bool
}

// User is a user with one access key.
type User struct {
	Name                 string
	AccessKey, SecretKey string
	Disabled             bool
	Groups, Policies     []string
	Inline               map[string]string // documents by name
	Boundary             string            // name of the policy that is the permissions boundary, or ""
}
