package replication

import (
	"context"
	"errors"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/core/base/checksum"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// ErrRefused means that a destination refuses a replica, and that trying again will not help.
var ErrRefused = errors.New("replication: the destination refuses replicas")

// Replicator writes to buckets on external S3 servers, which are identified by operator-configured target names.
type Replicator interface {
	// CanUse reports whether a destination exists and the account may use it.
	CanUse(ctx context.Context, to RemoteBucket) (bool, error)
	// PutReplica stores an object, and returns its version ID, if the target has versions. Like the other methods, it
	// returns ErrRefused if trying again will not help.
	PutReplica(ctx context.Context, to RemoteBucket, r *Replica) (string, error)
	// StatReplica returns nil if the version does not exist.
	StatReplica(ctx context.Context, v RemoteVersion) (*RemoteState, error)
	// TagReplica replaces the tags of a version.
	TagReplica(ctx context.Context, v RemoteVersion, tags []tagging.Tag) error
	// LockReplica sets the legal hold of a version, and makes its retention at least as strict as that of l.
	LockReplica(ctx context.Context, v RemoteVersion, l Lock) error
	// AnnotateReplica adds an annotation to an object.
	AnnotateReplica(ctx context.Context, to RemoteBucket, key, annotation string, payload io.Reader, size int64) error
	// DeleteReplica creates a delete marker, or deletes the object if the bucket is not versioned.
	DeleteReplica(ctx context.Context, to RemoteBucket, key string) error
}

// RemoteBucket is the part of an external bucket that belongs to one account. No account can see or change the replicas
// of another one there.
type RemoteBucket struct {
	Name    string // as configured by the operator
	Account string // account whose objects are replicated
}

// Replica is an object to be stored on an external S3 server.
type Replica struct {
	Key          string
	Body         io.ReadCloser
	Size         int64
	Headers      rows.Headers
	Metadata     map[string]string
	Tags         []tagging.Tag
	StorageClass string
	Encryption   Encryption
	Lock         Lock
	MD5          []byte // set unless the object is multipart
	Sums         []checksum.Value
	Parts        []Part // nil unless the original is a multipart object
}

// Encryption is the encryption that a replica needs. With the zero value, the destination decides.
type Encryption struct {
	S3        bool   // the original uses SSE-S3
	KMS       bool   // the original is encrypted with a KMS key
	DualLayer bool   // the original uses DSSE-KMS
	KeyID     string // KMS key for the replica
}

// RemoteVersion identifies a version on an external S3 server.
type RemoteVersion struct {
	RemoteBucket
	Key string
	ID  string // "" is the current version
}

// RemoteState describes a version on an external S3 server.
type RemoteState struct {
	ID, ETag string
	Marker   bool
	Size     int64
	Tags     map[string]string
	Lock     Lock
}

// Lock is the protection of a version. The zero value is none.
type Lock struct {
	Until      time.Time // end of a retention that is in effect
	Compliance bool
	Hold       bool
	Lifted     bool // the legal hold was set to OFF
}

// Retains reports whether the retention of l is at least as strict as that of other.
func (l Lock) Retains(other Lock) bool {
	return !l.Until.Before(other.Until) && (l.Compliance || !other.Compliance)
}
