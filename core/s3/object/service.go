package object

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/compat"
	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/identity/kms"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/s3/object/bloblease"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/core/s3/object/lifecycle"
	"github.com/aureole-cloud/aureole/core/s3/object/notify"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/replication"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Service implements the requests on objects and their versions, and its fields implement the other requests.
// Everything is safe for concurrent use.
type Service struct {
	Buckets     *BucketService
	Configs     *ConfigService
	Uploads     *UploadService
	Annotations *AnnotationService
	Quotas      *QuotaService
	Imports     *ImportService
	Replication *ReplicationService

	Leases    *bloblease.Table
	Collector *collector.Collector
	Cold      *cold.Service
	Lifecycle *lifecycle.Worker
	Scrubber  *Scrubber

	kv           kv.Store
	kms          *kms.Service
	catalog      *catalog
	index        *index
	access       *authorizer
	keyring      *keyring
	bodies       *dataStore
	reader       *reader
	writer       *writer
	dialect      *compat.Dialect
	day          bucketconfig.Day
	restoreDelay time.Duration
	pages        sync.Pool // *pageBuffer
	prefixPages  prefixPages

	lifecycleStore *lifecycleStore
	notifier       *notify.Sender
	outbox         *outbox.Outbox
	outboxWorker   *outbox.Worker
	stop           context.CancelFunc
	done           sync.WaitGroup
}

// Open opens the object store with the metadata store and the blobs of cfg. It completes or undoes what a crash has
// interrupted, and starts the background work. The caller must call Close.
func Open(ctx context.Context, cfg Config) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	shards, newBucketID, err := loadShards(ctx, &cfg)
	if err != nil {
		return nil, fmt.Errorf("object: open: %w", err)
	}
	s := &Service{
		kv: cfg.Store, kms: cfg.Keys, dialect: &cfg.Dialect, restoreDelay: cfg.RestoreDelay,
		day: cmp.Or(bucketconfig.Day(cfg.LifecycleDay), bucketconfig.CalendarDay),
	}
	s.connectStorage(&cfg, shards)
	s.connectRequests(&cfg, shards, s.connectWorkers(&cfg, shards))
	s.Buckets.newID = newBucketID
	if err := s.Buckets.resumeIntents(ctx); errors.Is(err, kv.ErrUnavailable) {
		// A node must start even if its external object index is unavailable. The next change to such a bucket finishes
		// the interrupted one.
		cfg.Logger.Warn("cannot finish interrupted bucket changes yet", "err", err)
	} else if err != nil {
		return nil, fmt.Errorf("object: open: finish changes of buckets: %w", err)
	}
	if err := s.Leases.Renew(ctx); err != nil { // the other nodes must know this node before it writes a blob
		return nil, fmt.Errorf("object: open: blob leases: %w", err)
	}

	ctx, s.stop = context.WithCancel(context.WithoutCancel(ctx))
	s.done.Go(func() { controlstore.Invalidate(ctx, s.kv, cfg.Logger, s.catalog.clearCaches, s.catalog.rowChanged) })
	if cfg.Node != "" {
		s.done.Go(func() { s.Leases.Run(ctx) })
	}
	if cfg.Workers {
		s.done.Go(func() { s.outboxWorker.Run(ctx) })
		s.done.Go(func() {
			kv.Coordinate(ctx, s.kv, func(ctx context.Context) { s.Replication.Run(ctx, cfg.Controllers) })
		})
		s.done.Go(func() { s.Lifecycle.Run(ctx) })
		s.done.Go(func() { s.Cold.Run(ctx) })
	}
	return s, nil
}

// connectStorage creates the parts that requests and workers share. Each part uses only those that come before it.
func (s *Service) connectStorage(cfg *Config, shards *rows.ShardMap) {
	s.Leases = bloblease.New(bloblease.Config{
		Store: s.kv, Node: cfg.Node, Grace: cfg.Grace, Logger: cfg.Logger, Controllers: cfg.Controllers,
	})
	s.outbox = outbox.New(s.kv)
	s.catalog = &catalog{kv: s.kv, shards: shards, region: cfg.Region, closures: cfg.Closures}
	s.index = &index{kv: s.kv, catalog: s.catalog}
	s.access = &authorizer{iam: cfg.IAM, catalog: s.catalog, index: s.index, dialect: s.dialect}
	s.keyring = &keyring{kms: cfg.Keys, iam: cfg.IAM, defaultEncryption: cfg.DefaultEncryption, dialect: s.dialect}
	s.bodies = &dataStore{
		kv: s.kv, blobs: cfg.Blobs, leases: s.Leases, log: cfg.Logger,
		inlineLimit: cfg.InlineLimit, blobSize: cfg.BlobSize, maxUploads: cfg.MaxUploads,
	}
	s.Quotas = &QuotaService{kv: s.kv, catalog: s.catalog, access: s.access, accounts: cfg.Quotas, blobs: cfg.Blobs}
	s.Quotas.meterAccounts()
	s.reader = &reader{
		catalog: s.catalog, index: s.index, access: s.access, keyring: s.keyring, bodies: s.bodies, dialect: s.dialect,
	}
	s.writer = &writer{
		kv: s.kv, catalog: s.catalog, index: s.index, access: s.access, keyring: s.keyring, bodies: s.bodies,
		quotas: s.Quotas, leases: s.Leases, outbox: s.outbox,
		dialect: s.dialect, grace: cfg.Grace, minPartSize: cfg.MinPartSize,
		batches: controller.NewFairSemaphore(max(1, runtime.GOMAXPROCS(0)/2), controller.SpareSlots),
	}
	s.Imports = &ImportService{s.writer}
	s.Cold = cold.New(cold.Config{
		Access: cfg.Cold, Store: s.kv, Shards: shards, Objects: coldStore{s.writer}, Leases: s.Leases,
		Grace: cfg.Grace, Logger: cfg.Logger, Controllers: cfg.Controllers,
	})
	s.bodies.cold = s.Cold
}

// connectWorkers creates the background workers. It returns the replication worker, which also checks configurations.
func (s *Service) connectWorkers(cfg *Config, shards *rows.ShardMap) *replication.Worker {
	s.Collector = collector.New(s.kv, shards, s.Leases, cfg.Grace)
	s.Scrubber = newScrubber(s, cfg)
	s.lifecycleStore = &lifecycleStore{catalog: s.catalog, writer: s.writer}
	s.Lifecycle = lifecycle.New(lifecycle.Config{
		Store: s.kv, Shards: shards, Objects: s.lifecycleStore, Day: s.day, Tally: cfg.Tally,
		Logger: cfg.Logger, Controllers: cfg.Controllers,
	})
	now := func() kv.Time { return kv.TimeOf(s.kv) }
	s.notifier = notify.New(&notifyStore{s.catalog}, cfg.Publisher, now, cfg.Logger)
	replicas := &replicaStore{
		kv: s.kv, catalog: s.catalog, index: s.index, access: s.access, keyring: s.keyring, bodies: s.bodies,
		reader: s.reader, writer: s.writer,
	}
	replicator := replication.New(replication.Config{
		Objects: replicas, IAM: cfg.IAM, Remote: cfg.Replicator, Peer: cfg.Peer, Logger: cfg.Logger, Tally: cfg.Tally,
		ReplicaKey: s.keyring.replicaKey,
	})
	s.Replication = &ReplicationService{replicator, replicas}
	s.outboxWorker = outbox.NewWorker(s.outbox, outbox.WorkerConfig{
		Handlers: map[outbox.Kind]outbox.Handler{outbox.Notify: s.notifier, outbox.Replicate: replicator},
		Ordered:  replicator,
		Owner:    coldStore{s.writer}.Owner,
		Paused:   s.catalog.paused,
		Logger:   cfg.Logger, Controllers: cfg.Controllers,
	})
	return replicator
}

// connectRequests creates the services for the requests that Service does not implement itself.
func (s *Service) connectRequests(cfg *Config, shards *rows.ShardMap, replicator *replication.Worker) {
	s.Buckets = &BucketService{
		kv: s.kv, shards: shards, catalog: s.catalog, access: s.access, iam: cfg.IAM, leases: s.Leases,
		log: cfg.Logger, dialect: s.dialect, region: cfg.Region, grace: cfg.Grace,
		quotas: cfg.Quotas, ownership: cfg.Ownership, blockPublic: cfg.BlockPublic,
	}
	s.Configs = &ConfigService{
		kv: s.kv, catalog: s.catalog, access: s.access, iam: cfg.IAM, kms: cfg.Keys,
		notifier: s.notifier, replication: replicator, quotas: s.Quotas,
		dialect: s.dialect, defaultEncryption: cfg.DefaultEncryption, minimumTransition: cfg.MinimumTransition,
	}
	s.Uploads = &UploadService{
		kv: s.kv, catalog: s.catalog, index: s.index, access: s.access, keyring: s.keyring, bodies: s.bodies,
		reader: s.reader, writer: s.writer, quotas: s.Quotas, leases: s.Leases, dialect: s.dialect,
	}
	s.Annotations = &AnnotationService{
		index: s.index, access: s.access, keyring: s.keyring, bodies: s.bodies, writer: s.writer,
	}
}

// Close stops the background work and waits for it. All requests must have ended.
func (s *Service) Close() error {
	s.stop()
	s.done.Wait()
	return nil
}

// Background holds statistics about background work.
type Background struct {
	Waiting   int64 // notifications and replicas in the outbox
	GivenUp   int64 // notifications that were discarded, and replicas that were refused
	Failures  int64 // failed attempts to notify or to replicate
	Lifecycle lifecycle.Result

	Replication replication.Totals
}

// Background returns statistics about background work. Except for Waiting, they are totals since startup.
func (s *Service) Background() Background {
	replicas := s.Replication.Totals()
	return Background{
		Waiting: s.outbox.Waiting(), GivenUp: s.outbox.Discarded() + s.notifier.Expired() + replicas.Refusals,
		Failures: s.outboxWorker.Failures() + replicas.Refusals, Lifecycle: s.Lifecycle.Totals(),
		Replication: replicas,
	}
}
