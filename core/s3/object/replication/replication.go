// Package replication is the worker that copies versions and annotations to the destinations of replication rules, in
// this region, in the paired region or at an external target. It decides which rule applies, where its destination is,
// and whether the configuration's role may read the original and write the replica. It also accepts replicas from the
// paired region, compares buckets with their destinations, and measures the backlog.
//
// It guarantees that nothing is replicated without the permissions that the role has at that time, that a replica never
// goes to a bucket that has changed its owner since the rule was put, and that every entry of the outbox ends with a
// recorded result, unless its version is gone. In the paired region, deletions and overwrites do not overtake earlier
// writes (ordered.go), and each bucket has a recovery point (recovery_point.go).
//
// It needs [Objects], IAM and, for remote destinations, a [Replicator] and a [Peer]. It must not depend on how objects
// are stored or encrypted, or by which protocol a destination is reached.
package replication

import (
	"context"
	"io"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
)

// Objects is the part of the object store that the worker needs. Its methods check no permissions on buckets and
// objects. The principals that they take are used only to authorize KMS keys.
type Objects interface {
	// Bucket returns a bucket, or an error of kind errs.NotFound.
	Bucket(ctx context.Context, name string) (*Bucket, error)
	// BucketByID returns nil if the bucket no longer exists.
	BucketByID(ctx context.Context, id rows.BucketID) (*Bucket, error)
	// Find returns a version or a delete marker, or an error of kind errs.NotFound.
	Find(ctx context.Context, b *Bucket, key string, id rows.VersionID) (*Version, error)

	// Versions returns about limit versions, by key and newest first, and the position of the rest. The versions of a
	// key begin with the current one, even if the position is within the key.
	Versions(ctx context.Context, b *Bucket, from Position, limit int) ([][]*Version, *Position, error)

	// Accept applies an Offer (a request to store or update a replica) to a local bucket.
	Accept(ctx context.Context, a *Acceptance, body io.Reader) (*Receipt, error)

	// Open returns v's data and metadata for sending, without its tags, lock and KMS key ID. The caller must close the
	// body.
	Open(ctx context.Context, who *iam.Principal, b *Bucket, v *Version) (*Replica, error)
	// OpenAnnotation returns a payload. It returns outbox.ErrDrop if the annotation is gone.
	OpenAnnotation(
		ctx context.Context, who *iam.Principal, b *Bucket, v *Version, name string,
	) (io.ReadCloser, Annotation, error)

	// RecordResult stores in the version or annotation of e whether the destination has the replica. The same commit
	// deletes e, so that each entry counts once.
	RecordResult(ctx context.Context, b *Bucket, e *outbox.Entry, r Result) error
	// Enqueue adds entries for v to the queue of a destination.
	Enqueue(ctx context.Context, b *Bucket, v *Version, destination string, what Resend) error
	// ForgetRefusals clears v's replication failures at the destinations for which no rule selects v any more.
	ForgetRefusals(ctx context.Context, b *Bucket, v *Version) error
	// Survey reads the queues of a scope.
	Survey(ctx context.Context, scope Scope, visitor outbox.Visitor) error

	// EachBucket visits the buckets of an account.
	EachBucket(ctx context.Context, account string, visit func(*Bucket) error) error
	// Paused reports whether the replication of a bucket is to wait.
	Paused(ctx context.Context, b *Bucket) bool
	// FirstFailure returns the position of the oldest version that a destination has refused, or the zero time.
	FirstFailure(ctx context.Context, b *Bucket, destination string) (time.Time, error)
	// Watermark returns a time such that all queued writes that were acknowledged before it have been delivered, or the
	// zero time after clock skew. unqueued changes whenever a version for the paired region bypasses the queues.
	Watermark(ctx context.Context, b *Bucket, destination string) (delivered time.Time, unqueued int64, _ error)
	// RequestComparison changes the counter that Watermark returns.
	RequestComparison(ctx context.Context, b *Bucket) error
	// FenceWrites makes the writes in progress read the bucket's rules again before they commit.
	FenceWrites(ctx context.Context, b *Bucket) error
	// PutNote stores a value as JSON beside the versions of a bucket. It is deleted with the bucket.
	PutNote(ctx context.Context, b *Bucket, name string, note any) error
	// Notes returns the notes whose names have a prefix.
	Notes(ctx context.Context, b *Bucket, prefix string) (map[string][]byte, error)
}

// EventChanged is the event of an outbox entry that carries the tags, the ACL and the lock of a version.
const EventChanged = bucketconfig.EventTagged

// EventMarkerRemoved is the event of an outbox entry that carries the removal of a delete marker.
const EventMarkerRemoved = bucketconfig.EventDelete

// Result is the final outcome of an outbox entry.
type Result struct {
	Refusal       string // why the destination lacks the replica; "" after a success
	TargetVersion string // ID of the replica at a target
}

// Resend describes what is sent again besides the tags, the ACL and the lock.
type Resend struct {
	Body, Annotations bool
	Replaces          bool   // the key has an older version
	TargetVersion     string // ID of the replica that a comparison has found at a target
}

// Authority is the part of IAM that the worker needs. *iam.Service implements it.
type Authority interface {
	Authorize(ctx context.Context, r iam.Request) error
	Principal(ctx context.Context, ref iam.PrincipalRef) (iam.Principal, error)
	Principals(ctx context.Context, account string) ([]iam.Principal, error)
	PassRole(ctx context.Context, who iam.Principal, role, service string, keys map[string][]string) error
	AssumeServiceRole(ctx context.Context, a iam.ServiceRole) (iam.Credential, error)
}

// Bucket holds the worker's view of a local bucket.
type Bucket struct {
	Name      string
	ID        rows.BucketID
	Owner     iam.Principal // the root user of the owning account
	Versioned bool          // versioning is enabled, not suspended
	HasPolicy bool
	Locks     bool          // Object Lock is enabled
	ACLs      bool          // ACLs are enabled
	Config    *StoredConfig // nil if the bucket has none

	// Settings identifies the settings of a bucket that is linked to the paired region. Otherwise it returns "".
	Settings func() string
	// Authorize returns nil if a principal is allowed an Access to this bucket.
	Authorize func(ctx context.Context, who *iam.Principal, a Access) error
}

// Version is a version or a delete marker.
type Version struct {
	bucketconfig.Version
	ID     rows.VersionID
	Latest bool
	Stored rows.Version
	Lock   Lock

	Replica          bool
	Untracked        bool // it has no replication status
	Pending          bool // it has entries in the outbox
	Failed           bool
	AnnotationFailed bool // set only by Objects.Versions
}

// failedAt reports whether a destination has refused the version. Older releases did not record which one.
func (v *Version) failedAt(destination string) bool {
	refused := v.Stored.Detail.RefusedBy
	return slices.Contains(refused, destination) || v.Failed && len(refused) == 0
}

// Access is an action on a bucket, a key or a version. Key and Version may be empty.
type Access struct {
	Action, Key, Version string
	Offer                *Offer // what is to be written, or nil
}

// Acceptance is an Offer that has been authorized for a local bucket.
type Acceptance struct {
	*Offer
	To       *Bucket
	Writer   iam.Principal // encrypts the replica
	FromPeer bool          // the offer comes from the paired region, and its content is not validated yet
	KeepHold bool          // no legal hold may be lifted
}
