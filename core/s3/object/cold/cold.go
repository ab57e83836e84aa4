// Package cold implements storage tiering. It moves the data of selected storage classes to remote tiers, which are
// buckets on other S3 servers. Metadata stays local. In this package, a tiered copy (type body) is the remote data of
// one object version. Each of its blobs becomes one encrypted remote object. ../DESIGN.md lists the rows and the steps.
//
// # Invariants
//
//   - A version switches to the remote copy only after all of it has been read back and given the version's Object Lock
//     settings (see renewal.go). The switch releases the local blobs, so a bad upload could not be repaired later.
//   - A tiered copy is recorded in a row before its upload starts, so that a crash leaves no untracked remote objects.
//   - An upload is either attached to its version or queued for deletion, never both, even if two nodes work on it.
//     Both commits are conditional on the same row, and delete it (see move.end).
//   - A tiered copy is not deleted while a version, a reader or a known backup needs it. Backups count because by
//     default they only refer to tiered data and do not contain it (see pins.go).
//
// The package needs the metadata store, a [Bucket] client and an implementation of [Objects]. It must not depend on
// requests, principals or server-side encryption keys.
package cold

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/s3/object/bloblease"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Object identifies a version of an object in a remote tier. Version is empty without versioning.
type Object struct{ Key, Version string }

// Lock is a version's Object Lock state. The zero value means unlocked.
type Lock struct {
	Until      int64 `json:",omitempty"` // the end of the retention, as a Unix time in seconds
	Compliance bool  `json:",omitempty"`
	Hold       bool  `json:",omitempty"`
}

// Bucket is a client for a remote tier's bucket. Every call has a timeout.
type Bucket interface {
	Put(ctx context.Context, key string, body io.Reader, size int64) (Object, error)
	// Get reads a range. The error for a missing object, or for a range beyond its end, is fs.ErrNotExist.
	Get(ctx context.Context, o Object, offset, length int64) (io.ReadCloser, error)
	// List returns all versions and delete markers below a prefix.
	List(ctx context.Context, prefix string) ([]Object, error)
	// Delete deletes a version for good. With force, it overrides a legal hold and a governance retention.
	Delete(ctx context.Context, o Object, force bool) error
	// Locks reports whether the bucket has Object Lock. A default retention is an error.
	Locks(ctx context.Context) (bool, error)
	// SetLock sets the legal hold of a version, and its retention if l has one.
	SetLock(ctx context.Context, o Object, l Lock) error
}

// Name identifies a version.
type Name struct {
	Bucket rows.BucketID
	Key    string
	ID     rows.VersionID
}

// Version is a snapshot of an object version whose data is stored in blobs.
type Version struct {
	Class uint8
	Lock  Lock           // excludes expired retention
	Body  rows.VersionID // ID of the tiered data; zero if the blobs are on local devices
	Blobs []blobref.Ref

	// Open reads a blob as it is stored, wherever it is.
	Open func(context.Context, blobref.Ref) io.ReadCloser
	// Switch points the version at tiered data and releases its previous data, and commits the given batch atomically
	// with that change. It returns ErrChanged if the version's data or lock has changed.
	Switch func(ctx context.Context, body rows.VersionID, with *kv.Batch) error
	// Recall is like Switch, but copies the tiered data back to local devices.
	Recall func(context.Context) error
}

// ErrChanged means that a version or a mapping has changed, so that the work for the version must restart.
var ErrChanged = errors.New("cold: the version has changed")

// Objects is the part of the object store that the workers need.
type Objects interface {
	// Version returns nil if the version does not exist, or has no blobs.
	Version(context.Context, Name) (*Version, error)
	// Owner returns the account of a bucket, or "" if the bucket does not exist.
	Owner(context.Context, rows.BucketID) (string, error)
}

// Access holds the dependencies for accessing remote tiers.
type Access struct {
	Sealer *iam.Sealer
	Bucket func(ctx context.Context, target string) (Bucket, error)
}

// Config configures a Service.
type Config struct {
	Access
	Store   kv.Store
	Shards  *rows.ShardMap
	Objects Objects
	Leases  *bloblease.Table
	Grace   time.Duration // how long tiered data is kept after its version is deleted

	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
}

// Service moves, reads and deletes tiered data. It is safe for concurrent use.
type Service struct {
	cfg     Config
	cached  atomic.Pointer[settings]
	cursors sync.Map // see walk
}

// New returns a Service, which moves and deletes nothing until Run is called.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Of returns a Service for reading the tiered data that a copy of the metadata store refers to.
func (s *Service) Of(saved kv.Store, shards *rows.ShardMap) *Service {
	return New(Config{Access: s.cfg.Access, Store: saved, Shards: shards})
}

func (s *Service) shardOf(n Name) kv.Shard { return s.cfg.Shards.Bucket(n.Bucket).Of(n.Key) }
