package replication

import (
	"context"
	"errors"
	"io"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
)

// ErrRefused means that a destination refuses a replica, and that trying again will not help.
var ErrRefused = errors.New("replication: the destination refuses replicas")

// Replicator writes to buckets of other stores. It knows them by names that the operator has configured.
type Replicator interface {
	// Knows reports whether a destination exists and the account may use it.
	Knows(ctx context.Context, to RemoteBucket) (bool, error)
	// PutReplica stores an object. It returns ErrRefused if trying again will not help.
	PutReplica(ctx context.Context, to RemoteBucket, r *Replica) error
	// TagReplica replaces the tags of an object.
	TagReplica(ctx context.Context, to RemoteBucket, key string, tags []tagging.Tag) error
	// AnnotateReplica adds an annotation to an object.
	AnnotateReplica(ctx context.Context, to RemoteBucket, key, annotation string, payload io.Reader, size int64) error
	// DeleteReplica creates a delete marker, or deletes the object if the bucket is not versioned.
	DeleteReplica(ctx context.Context, to RemoteBucket, key string) error
}

// RemoteBucket is the part of a bucket in another store that belongs to one account. No account can see or change the
// replicas of another one there.
type RemoteBucket struct {
	Name    string // as configured by the operator
	Account string // account whose objects are replicated
}

// Replica is an object to be stored in another store.
type Replica struct {
	Key          string
	Body         io.ReadCloser
	Size         int64
	Headers      rows.Headers
	Metadata     map[string]string
	Tags         []tagging.Tag
	StorageClass string
	Encryption   Encryption
	Parts        []int64 // sizes of the parts that the original was uploaded in; nil if it was put at once
}

// Encryption is the encryption that a replica needs. With the zero value, the destination decides.
type Encryption struct {
	KMS       bool   // the original is encrypted with a key of the key service
	DualLayer bool   // and in two layers (DSSE-KMS)
	KeyID     string // of the key for the replica
}
