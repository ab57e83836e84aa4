// Package replication is the worker that copies versions and annotations to the destinations of replication rules, in
// this store or in another. It decides which rule applies, where its destination is, and whether the configuration's
// role may read the original and write the replica.
//
// It guarantees that nothing is replicated without the permissions that the role has at that time, that a replica never
// goes to a bucket that has changed its owner since the rule was put, and that every entry of the outbox ends with a
// recorded result, unless its version is gone.
//
// It needs [Objects], IAM and, for other stores, a [Replicator]. It may not know how bodies are stored or encrypted, or
// by which protocol another store is reached.
package replication

import (
	"context"
	"io"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// Objects is the part of the object store that the worker needs. Its methods check no permissions on buckets
// and objects. The principals that they take are for the keys of the key service.
type Objects interface {
	// Bucket returns a bucket, or an error of kind errs.NotFound.
	Bucket(ctx context.Context, name string) (*Bucket, error)
	// BucketByID returns nil if the bucket no longer exists.
	BucketByID(ctx context.Context, id rows.BucketID) (*Bucket, error)
	// Find returns a version or a delete marker, or an error of kind errs.NotFound.
	Find(ctx context.Context, b *Bucket, key string, id rows.VersionID) (*Version, error)

	// WriteReplica writes a replica with the ID of v to a bucket of this store. If the replica exists, only its tags
	// are updated.
	WriteReplica(ctx context.Context, b *Bucket, v *Version, to *LocalDestination) error
	// WriteAnnotation adds an annotation of v to the replica of v. It returns outbox.ErrDrop if the annotation is gone.
	WriteAnnotation(ctx context.Context, b *Bucket, v *Version, name string, to *LocalDestination) error

	// Open describes v for another store, without tags and key ID. The caller must close the body.
	Open(ctx context.Context, who *iam.Principal, b *Bucket, v *Version) (*Replica, error)
	// OpenAnnotation returns a payload and its size. It returns outbox.ErrDrop if the annotation is gone.
	OpenAnnotation(
		ctx context.Context, who *iam.Principal, b *Bucket, v *Version, name string,
	) (io.ReadCloser, int64, error)

	// RecordResult stores in the version or annotation of e whether the destination has the replica. The same commit
	// deletes e, so that each entry counts once.
	RecordResult(ctx context.Context, b *Bucket, e *outbox.Entry, replicated bool) error
}

// Authority is the part of IAM that the worker needs. *iam.Service implements it.
type Authority interface {
	Authorize(ctx context.Context, r iam.Request) error
	Principal(ctx context.Context, ref iam.PrincipalRef) (iam.Principal, error)
	Principals(ctx context.Context, account string) ([]iam.Principal, error)
	PassRole(ctx context.Context, who iam.Principal, role, service string, keys map[string][]string) error
	AssumeServiceRole(ctx context.Context, a iam.ServiceRole) (iam.Credential, error)
}

// Bucket is what the worker needs to know about a bucket of this store.
type Bucket struct {
	Name      string
	ID        rows.BucketID
	Owner     iam.Principal // the root user of the owning account
	Versioned bool          // versioning is enabled, not suspended
	HasPolicy bool
	Config    *StoredConfig // nil if the bucket has none

	// Authorize returns nil if a principal is allowed an Access to this bucket.
	Authorize func(ctx context.Context, who *iam.Principal, a Access) error
}

// Version is a version or a delete marker.
type Version struct {
	bucketconfig.Version
	ID     rows.VersionID
	Latest bool
}

// Access is an action on a bucket, a key or a version. Key and Version may be empty.
type Access struct {
	Action, Key, Version string
}

// LocalDestination says where in this store, and how, a replica is written.
type LocalDestination struct {
	Bucket       *Bucket
	Reader       iam.Principal // decrypts the original
	Writer       iam.Principal // encrypts the replica
	StorageClass string        // "" keeps the class of the original
	KMSKey       string        // for replicas of originals that are encrypted with a key of the key service
	Tags         []string      // keys and values, alternating
	SetTags      bool          // false if the role may not replicate tags
}
