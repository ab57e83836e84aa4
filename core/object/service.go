package object

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Usage is what a bucket holds.
type Usage struct {
	Objects     int64 // versions without delete markers
	Versions    int64 // versions and delete markers
	Bytes       int64 // of all versions
	Uploads     int64 // multipart uploads that are not completed
	UploadBytes int64 // of their parts
}

// Service implements buckets and objects. All methods are safe for concurrent use.
type Service struct {
	cfg    Config
	kv     kv.Store
	blobs  *blobpool.Pool
	log    *slog.Logger
	shards *rows.ShardMap

	buckets bucketCache
	names   stripes // serialize the creation and deletion of buckets with the same name on this node
	keys    stripes // locks for writers of one key, used after conflicts
	leases  localLeases
	orphans orphanCandidates
	bodies  bodyPools
	pages   sync.Pool // *pageBuffer
	folders prefixPages
	records sync.Pool // *record
	quotas  accountQuotas
	life    lifecycleWorker
	outbox  outbox

	stop context.CancelFunc
	done sync.WaitGroup
}

// Open opens the object store with the store and the blobs of cfg. It completes or undoes what a crash has interrupted, and
// starts the background work. The caller must call Close.
func Open(ctx context.Context, cfg Config) (*Service, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	shards, err := loadShardMap(ctx, cfg.Store)
	if err != nil {
		return nil, fmt.Errorf("object: open: %w", err)
	}
	s := &Service{cfg: cfg, kv: cfg.Store, blobs: cfg.Blobs, log: cfg.Logger, shards: shards}
	s.quotas.any.Store(true) // until the quotas have been read
	if err := s.resumeIntents(ctx); err != nil {
		return nil, fmt.Errorf("object: open: finish changes of buckets: %w", err)
	}
	s.leases.holders = make(map[lease]int)
	if s.shared() { // the other nodes must know this one before it writes a blob
		if err := s.renewLeases(ctx); err != nil {
			return nil, fmt.Errorf("object: open: leases: %w", err)
		}
	}
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	s.stop = stop
	s.done.Go(func() { controlstore.Invalidate(background, s.kv, s.log, s.forget, s.rowChanged) })
	if s.life.days = bucketconfig.CalendarDay; cfg.LifecycleDay > 0 {
		s.life.days = bucketconfig.Day(cfg.LifecycleDay)
	}
	s.outbox.wake = make(chan struct{}, 1)
	s.outbox.mu.queues = map[queueID]*queueState{}
	if cfg.Node != "" {
		s.done.Go(func() { s.runLeases(background) })
	}
	if cfg.Workers {
		s.done.Go(func() { kv.Coordinate(background, s.kv, s.runOutbox) })
		s.done.Go(func() { s.recountOutbox(background) })
		s.done.Go(func() { kv.Coordinate(background, s.kv, s.runLifecycle) })
	}
	return s, nil
}

// Close stops the background work and waits for it. All requests must have ended.
func (s *Service) Close() error {
	s.stop()
	s.done.Wait()
	return nil
}

// Leases returns the number of leases that requests on this node hold.
func (s *Service) Leases() int { return len(s.leases.all()) }

// now returns the time for version IDs and modification times.
func (s *Service) now() time.Time { return time.Now() }

// stripes is a fixed set of locks. The hash of a name selects one of them.
type stripes [64]sync.Mutex

func (l *stripes) of(bucket rows.BucketID, key string) *sync.Mutex {
	h := uint64(bucket) ^ 0xcbf29ce484222325
	for i := range len(key) {
		h = (h ^ uint64(key[i])) * 0x100000001b3
	}
	return &l[(h^h>>32)%uint64(len(l))]
}

// loadShardMap reads the shard map. If the store is new, it creates one.
func loadShardMap(ctx context.Context, store kv.Store) (*rows.ShardMap, error) {
	key := []byte(rows.CtlShards)
	for {
		v, err := store.Get(ctx, kv.Control, key)
		if err == nil {
			m := &rows.ShardMap{}
			if err := rows.Decode(v.Data, m); err != nil {
				return nil, fmt.Errorf("shard map: %w", err)
			}
			return m, m.Validate(store.Shards())
		}
		if !errors.Is(err, kv.ErrNotFound) {
			return nil, err
		}
		var b kv.Batch
		b.IfAbsent(key)
		b.Put(key, rows.Encode(rows.NewShardMap(store.Shards())))
		if _, err := store.Commit(ctx, kv.Control, &b); err != nil && !errors.Is(err, kv.ErrConditionFailed) {
			return nil, err
		}
	}
}
