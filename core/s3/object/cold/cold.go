// Package cold keeps the bodies of some storage classes in buckets of other S3 servers, the cold stores. Each blob of a
// body becomes one encrypted object there. DESIGN.md of package object has the rows and the steps.
//
// It guarantees that a version refers to a cold body only after all of that body was read back and locked (see
// renewal.go), that a row names every body before any of it is uploaded, and that no body is deleted while a
// version, a reader or a known backup needs it.
//
// It needs the rows of the store, a client for [Bucket], and an implementation of [Objects]. It may not know requests,
// principals or the keys of objects' own encryption.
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

// Object names a version of an object in a cold store. Version is empty without versioning.
type Object struct{ Key, Version string }

// Lock is the protection of a version. The zero value is none.
type Lock struct {
	Until      int64 `json:",omitempty"` // the end of the retention, as a Unix time in seconds
	Compliance bool  `json:",omitempty"`
	Hold       bool  `json:",omitempty"`
}

// Bucket is a bucket of another server. All calls end in limited time.
type Bucket interface {
	Put(ctx context.Context, key string, body io.Reader, size int64) (Object, error)
	// Get reads a range. The error for a missing object is fs.ErrNotExist.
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

// Version is a version whose body is in blobs, as it was at one moment.
type Version struct {
	Class uint8
	Lock  Lock           // without a retention that has ended
	Body  rows.VersionID // the cold body; zero if the blobs are on the devices
	Blobs []blobref.Ref

	// Open reads a blob as it is stored, wherever it is.
	Open func(context.Context, blobref.Ref) io.ReadCloser
	// Switch makes the version refer to a cold body, and releases the former body. The commit also has the conditions
	// and changes of with. If the version's body or lock has changed, the error is ErrChanged.
	Switch func(ctx context.Context, body rows.VersionID, with *kv.Batch) error
	// Recall copies the cold body to the devices, and is like Switch otherwise.
	Recall func(context.Context) error
}

// ErrChanged means that a version or a mapping has changed, so that the work for the version must begin again.
var ErrChanged = errors.New("cold: the version has changed")

// Objects is the part of the object store that the workers need.
type Objects interface {
	// Version returns nil if the version does not exist, or has no blobs.
	Version(context.Context, Name) (*Version, error)
	// Owner returns the account of a bucket, or "" if the bucket does not exist.
	Owner(context.Context, rows.BucketID) (string, error)
}

// Access is what it takes to use cold stores.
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
	Grace   time.Duration // how long a body stays after its version has ended

	Logger      *slog.Logger
	Controllers *controller.Metrics // may be nil
}

// Service moves, reads and deletes cold bodies. It is safe for concurrent use.
type Service struct {
	cfg     Config
	cached  atomic.Pointer[settings]
	cursors sync.Map // see walk
}

// New returns a Service, which moves and deletes nothing until Run is called.
func New(cfg Config) *Service { return &Service{cfg: cfg} }

// Of returns a Service for reading the cold bodies that a copy of the store refers to.
func (s *Service) Of(saved kv.Store, shards *rows.ShardMap) *Service {
	return New(Config{Access: s.cfg.Access, Store: saved, Shards: shards})
}

func (s *Service) shardOf(n Name) kv.Shard { return s.cfg.Shards.Bucket(n.Bucket).Of(n.Key) }
