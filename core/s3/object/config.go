package object

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/identity/iam/policy"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/core/s3/object/notify"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Authority authorizes principals and knows the accounts that can own objects and receive grants. *iam.Service
// implements it.
type Authority interface {
	replication.Authority
	Account(ctx context.Context, id string) (iam.Account, error)
	AccountByCanonicalID(ctx context.Context, canonical string) (iam.Account, error)
	Named(ctx context.Context, doc *policy.Document) (map[string]string, error)
	WithCurrentNames(document string, named map[string]string) (string, error)
}

// Config configures a Service.
type Config struct {
	Store  kv.Store       // all metadata, and inline objects
	Blobs  *blobpool.Pool // larger objects
	IAM    Authority      // authorizes every operation before it reads anything
	Keys   *kms.Service   // KMS; if nil, only SSE-C is available
	Quotas *quota.Service // the account quotas; if nil, only buckets have quotas

	Closures *closure.Set // closed accounts, whose buckets deny all access; may be nil
	Cold     cold.Access  // needed once a storage class is mapped to a remote tier

	// DefaultEncryption applies to buckets that configure none. It is EncryptNone or EncryptS3.
	DefaultEncryption EncryptionMethod

	// EmbeddedShards is the number of shards of Store that can be used before ExternalIndex reports true; 0 means all.
	EmbeddedShards int
	ExternalIndex  func() bool

	// InlineLimit is the size of the largest object that is kept in the metadata store instead of in blobs. 0 means
	// DefaultInlineLimit, and a negative value disables inlining.
	InlineLimit int
	BlobSize    int64 // maximum size of a blob of a larger object; 0 is DefaultBlobSize
	MaxUploads  int   // number of objects that may be written to blobs at once; 0 is DefaultMaxUploads
	// time that blobs are kept for running reads after their object was deleted; 0 is DefaultGrace
	Grace       time.Duration
	MinPartSize int64            // minimum size of every part but the last; 0 is MinPartSize, the S3 limit
	Workers     bool             // run the background work: lifecycle rules and the outbox
	Publisher   notify.Publisher // sends notifications; if nil, there are no targets for them
	// Replicator writes replicas to external S3 endpoints. If it is nil, those cannot be replication destinations.
	Replicator   replication.Replicator
	Peer         replication.Peer // the link to the paired region; may be nil
	LifecycleDay time.Duration    // length of a day for lifecycle rules; 0 is 24 hours
	// MinimumTransition is the default for lifecycle configurations that name none: bucketconfig.TransitionAll128K,
	// which is also used if it is empty, or bucketconfig.TransitionVaries.
	MinimumTransition string
	RestoreDelay      time.Duration // time that it takes to restore an archived version

	Ownership   Ownership // ownership of new buckets whose request specifies none
	BlockPublic bool      // enable all four settings of the public access block for new buckets

	Node   string // name of this node in a cluster; empty if no other node uses the metadata store
	Region string // region of buckets that were created without one; "" is us-east-1

	Dialect compat.Dialect // deviations from Amazon's responses; the zero value has none

	Logger      *slog.Logger        // nil discards all messages
	Controllers *controller.Metrics // counts the background work; may be nil
	Tally       *meter.Tally        // meters the requests of replication and lifecycle rules; may be nil
}

// Defaults of Config.
const (
	DefaultInlineLimit = 16 << 10
	DefaultBlobSize    = blobpool.MaxBlob
	DefaultMaxUploads  = 16384
	DefaultGrace       = 10 * time.Minute
)

// maxInlineLimit keeps inline objects well below the maximum size of a value in the metadata store.
const maxInlineLimit = 1 << 20

// withDefaults returns c with defaults for all fields that are zero.
func (c Config) withDefaults() Config {
	if c.InlineLimit == 0 {
		c.InlineLimit = DefaultInlineLimit
	}
	if c.BlobSize == 0 {
		c.BlobSize = DefaultBlobSize
	}
	if c.MaxUploads == 0 {
		c.MaxUploads = DefaultMaxUploads
	}
	if c.Grace == 0 {
		c.Grace = DefaultGrace
	}
	if c.MinPartSize == 0 {
		c.MinPartSize = MinPartSize
	}
	if c.Region == "" {
		c.Region = "us-east-1"
	}
	if c.MinimumTransition == "" {
		c.MinimumTransition = bucketconfig.TransitionAll128K
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Validate returns an error if the configuration cannot work.
func (c Config) Validate() error {
	c = c.withDefaults()
	switch {
	case c.Store == nil, c.Blobs == nil, c.IAM == nil:
		return errors.New("object: config: store, blobs and IAM are needed")
	case c.DefaultEncryption > EncryptS3, c.DefaultEncryption == EncryptS3 && c.Keys == nil:
		return errors.New("object: config: the default encryption must be none or use the server's own key")
	case c.InlineLimit > maxInlineLimit:
		return fmt.Errorf("object: config: inline limit %d is above %d", c.InlineLimit, maxInlineLimit)
	case c.BlobSize < 1<<10 || c.BlobSize > blobpool.MaxBlob:
		return fmt.Errorf("object: config: blob size %d is outside 1024 to %d", c.BlobSize, blobpool.MaxBlob)
	case c.MaxUploads < 0, c.Grace < 0, c.MinPartSize < 0, c.LifecycleDay < 0, c.RestoreDelay < 0:
		return errors.New("object: config: negative limit of uploads, grace, part size, day or delay")
	case c.Ownership > ObjectWriter:
		return fmt.Errorf("object: config: unknown ownership %d", c.Ownership)
	case c.MinimumTransition != bucketconfig.TransitionAll128K && c.MinimumTransition != bucketconfig.TransitionVaries:
		return fmt.Errorf("object: config: unknown minimum of transitions %q", c.MinimumTransition)
	case c.Store.Shards() < 2:
		return errors.New("object: config: the metadata store has no index shard")
	}
	return nil
}
