// Package mysql implements kv.Store in one table of a MySQL server or of a Vitess keyspace.
//
// # Guarantees
//
// The store has the guarantees of package kv, with three differences. A key has at most [MaxKeyLen] bytes. A view may
// fail after 30 seconds. What was read from a view is linearizable only if the view's Close returns nil.
//
// Every transaction reads the head row of its shard, which has the index of the last commit and the ID of the cluster.
// So a database that is empty or belongs to another cluster gives kv.ErrUnavailable, and never kv.ErrNotFound.
//
// A primary that Vitess has replaced may still serve reads, but cannot commit, because no replica acknowledges its
// writes. So a transaction that changes no key updates a fence row, and its result counts only after COMMIT.
//
// # Dependencies
//
// The package needs MySQL 8.4, directly or behind Vitess 24. It imports nothing of Vitess, and does not know what the
// keys mean. Any number of processes may use the same database.
package mysql

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// viewLifetime is Vitess's default limit for a transaction.
const viewLifetime = 30 * time.Second

// Store is a kv.Store in a SQL database.
type Store struct {
	dialer     *dialer
	identity   string // cluster ID, shard count and format; the prefix of every head row's value
	timeout    time.Duration
	keptEvents kv.Index
	shards     []shard
	endpoints  []endpoint
	current    atomic.Int64 // index in endpoints

	ctx     context.Context // ends with Close
	cancel  context.CancelFunc
	closing sync.RWMutex // held for reading while a worker is started
	workers sync.WaitGroup

	commits, conflicts atomic.Uint64
	views, watchers    atomic.Int64
}

// shard is a Store's in-memory state for one shard.
type shard struct {
	store   *Store
	number  kv.Shard
	commits queue[batch, kv.Index]
	reads   queue[string, readResult]

	seen         atomic.Uint64             // highest confirmed index
	checkedAt    atomic.Pointer[time.Time] // when the settings of the shard's server were found safe
	counted      atomic.Pointer[error]     // the verdict of compareKeys; nil if the keys must be counted
	failingSince atomic.Pointer[time.Time]
}

var _ kv.Store = (*Store)(nil)

// Open returns a store without connecting to the database, so that a node can start while the database is down. The
// error is about c or the files that c names. A new database needs [Store.Create].
func Open(c Config) (*Store, error) {
	if err := c.Validate(); err != nil {
		return nil, err
	}
	d := &dialer{defaultPassword: c.Password, timeout: cmp.Or(c.Timeout, defaultTimeout)}
	d.location, _ = parseURL(c.URL) // validated above
	_, err := d.password("")
	if err == nil {
		d.security, err = d.tlsConfig()
	}
	if err != nil {
		return nil, fmt.Errorf("index store: %w", err)
	}
	s := &Store{
		dialer: d, timeout: d.timeout, shards: make([]shard, cmp.Or(c.Shards, DefaultShards)),
		keptEvents: cmp.Or(c.KeptEvents, defaultKeptEvents),
	}
	for _, a := range d.addresses {
		s.endpoints = append(s.endpoints, endpoint{d.pool(a, d.timeout), d.pool(a, max(viewLifetime, d.timeout))})
	}
	s.identity = fmt.Sprintf("cluster %s, %d shards, %s", c.Cluster, len(s.shards), format)
	s.ctx, s.cancel = context.WithCancel(context.Background())
	for i := range s.shards {
		sh := &s.shards[i]
		sh.store, sh.number = s, kv.Shard(i)
		sh.commits.store, sh.commits.serve = s, sh.commitGroup
		sh.reads.store, sh.reads.serve = s, sh.readGroup
	}
	return s, nil
}

// Shards implements kv.Store.
func (s *Store) Shards() int { return len(s.shards) }

// Usage implements kv.Store. Only Commits, Conflicts, Views and Watchers are set, and count the calls of this Store.
func (s *Store) Usage() kv.Usage {
	if s.ctx.Err() != nil {
		return kv.Usage{}
	}
	return kv.Usage{
		Commits: s.commits.Load(), Conflicts: s.conflicts.Load(),
		Views: int(s.views.Load()), Watchers: int(s.watchers.Load()),
	}
}

// Close implements kv.Store.
func (s *Store) Close() error {
	s.closing.Lock()
	s.cancel()
	s.closing.Unlock()
	s.workers.Wait()
	// An error would only say that the database has closed a connection first.
	for _, e := range s.endpoints {
		_, _ = e.pool.Close(), e.viewPool.Close()
	}
	return nil
}

// interrupted returns kv.ErrClosed, the error from ctx, or nil.
func (s *Store) interrupted(ctx context.Context) error {
	if s.ctx.Err() != nil {
		return kv.ErrClosed
	}
	return ctx.Err()
}

func (s *Store) shard(ctx context.Context, n kv.Shard) (*shard, error) {
	if int(n) >= len(s.shards) {
		return nil, fmt.Errorf("%w: %d", kv.ErrNoShard, n)
	}
	return &s.shards[n], s.interrupted(ctx)
}

// withTimeout calls f with the store's timeout, and classifies the error.
func (s *Store) withTimeout(ctx context.Context, f func(context.Context) error) error {
	limit, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	err := classify(f(limit))
	if err == nil || errors.Is(err, kv.ErrUnknownOutcome) {
		return err
	}
	return cmp.Or(s.interrupted(ctx), err)
}

// retry repeats try after transient errors, so that callers do not notice a short failover. Once the shard has been
// failing for longer than the timeout, each call makes a single attempt, so that requests do not pile up.
func (sh *shard) retry(ctx context.Context, try func(context.Context, endpoint) error) error {
	return sh.store.withTimeout(ctx, func(limit context.Context) error {
		var previous error
		for pause := 5 * time.Millisecond; ; pause = min(2*pause, 250*time.Millisecond) {
			start := time.Now()
			err := sh.store.attempt(limit, try)
			if err == nil {
				sh.failingSince.Store(nil)
				return nil
			}
			// The next attempt may reach another server, so check the settings again.
			sh.checkedAt.Store(nil)
			if !errors.Is(err, ErrPartial) && ctx.Err() == nil {
				sh.counted.Store(nil) // the database may come back from a dump
			}
			if !transient(err) || sh.store.interrupted(ctx) != nil {
				return err
			}
			sh.failingSince.CompareAndSwap(nil, &start)
			if limit.Err() != nil {
				return cmp.Or(previous, err) // the previous error is more informative than a timeout
			}
			if since := sh.failingSince.Load(); since != nil && time.Since(*since) > sh.store.timeout {
				return err
			}
			previous = err
			select {
			case <-limit.Done():
				return err
			case <-time.After(pause/2 + rand.N(pause)):
			}
		}
	})
}

// observe records that the shard has durably reached an index.
func (sh *shard) observe(index kv.Index) {
	for {
		if old := sh.seen.Load(); old >= uint64(index) || sh.seen.CompareAndSwap(old, uint64(index)) {
			return
		}
	}
}
