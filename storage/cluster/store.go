// Package cluster makes a server a cluster node: it keeps the list of nodes (the roster), admits new nodes, and
// switches the metadata store from the local engine to the replicated engine while the server runs. A compute-only node
// uses the replicas of the other nodes.
//
// # Guarantees
//
//   - Until a second node joins, a [Store] is the local engine: no log, no listener, no goroutine.
//   - The switch keeps all rows, revisions, views and watches. A crash during the switch leaves a single server or a
//     cluster of one node.
//   - A token admits one node, until the token expires or is revoked. Only its hash is stored.
//   - Only an admission adds a node to the roster. A node is recognized by its own key, which the roster lists: the
//     cluster secret admits nobody, and the key of a removed node is of no use.
//   - After [Store.CatchUp], the caches of this node include all that was acknowledged by any node.
//   - [Store.Version] is never above the version of a node, and never falls. A binary that does not know the version
//     neither starts, joins nor commits.
//
// # Dependencies
//
// The package is independent of directories, devices and AWS protocols.
package cluster

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/clock"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/kv/remote"
	"github.com/aureole-cloud/aureole/storage/kv/replicated"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Store is a server's metadata store, standalone or in a cluster. The methods that it gets from the embedded local
// store concern only this node's state.
type Store struct {
	*local.Store

	guard atomic.Pointer[Guard]
	clock atomic.Pointer[clock.Guard]
	pause atomic.Pointer[error] // see PauseExpiration

	switching sync.RWMutex // commits to the local engine hold a read lock
	engine    atomic.Pointer[replicated.Store]
	remote    atomic.Pointer[remote.Store] // instead of engine on a compute-only node
	journal   atomic.Pointer[func(*kv.Batch) *kv.Batch]
	joint     atomic.Pointer[remote.Committer] // batches the commits of Delegations

	binaryVersion kv.Version   // kv.BinaryVersion, except in tests
	version       atomic.Int64 // version of the cluster, as far as this node knows

	self    atomic.Pointer[NodeInfo] // set before the server leaves standalone mode
	lastJob atomic.Pointer[jobCall]  // the last call of Assigned

	mu                sync.Mutex
	caches            atomic.Pointer[[]*kv.Subscription]
	overdue           atomic.Uint64   // last commit index for which a standalone CatchUp timed out
	coordinating      context.Context // done while this server is not the coordinator
	stopCoordinating  context.CancelFunc
	becameCoordinator chan struct{} // closed and replaced when it becomes the coordinator
}

var _ kv.Shared = (*Store)(nil)

// NewStore returns the metadata store in standalone mode; a [Node] may later switch it to cluster mode. state may be
// nil on a compute-only node, which then must not call the methods of the embedded store.
func NewStore(state *local.Store) *Store {
	s := &Store{Store: state, binaryVersion: kv.BinaryVersion, becameCoordinator: make(chan struct{})}
	s.caches.Store(new([]*kv.Subscription))
	s.coordinating, s.stopCoordinating = context.WithCancel(context.Background())
	return s
}

// Engine returns the replicated engine; nil while the server is standalone, and on a compute-only node.
func (s *Store) Engine() *replicated.Store { return s.engine.Load() }

// current returns the engine that is in use.
func (s *Store) current() kv.Store {
	if e := s.Engine(); e != nil {
		return e
	}
	if r := s.remote.Load(); r != nil {
		return r
	}
	return s.Store
}

// Standalone implements kv.Shared.
func (s *Store) Standalone() bool { return s.Engine() == nil && s.remote.Load() == nil }

// Guard decides whether a batch may be committed. It either returns an error, or calls commit and returns the result.
type Guard func(ctx context.Context, b *kv.Batch, commit func() (kv.Result, error)) (kv.Result, error)

// SetGuard routes this node's subsequent control shard commits through g.
func (s *Store) SetGuard(g Guard) { s.guard.Store(&g) }

// SetJournal makes this node commit the result of extend instead of each later batch for the control shard. extend may
// only add operations, and must not modify its argument.
func (s *Store) SetJournal(extend func(*kv.Batch) *kv.Batch) { s.journal.Store(&extend) }

// Commit implements kv.Store.
func (s *Store) Commit(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	if extend := s.journal.Load(); shard == kv.Control && extend != nil {
		b = (*extend)(b)
	}
	// A commit made under a Delegation takes that path instead of this node's guard.
	if d, ok := ctx.Value(delegationKey{}).(*Delegation); ok && shard == kv.Control {
		return d.commit(ctx, s, b)
	}
	if guard := s.guard.Load(); shard == kv.Control && guard != nil {
		return (*guard)(ctx, b, func() (kv.Result, error) { return s.commit(ctx, shard, b) })
	}
	return s.commit(ctx, shard, b)
}

func (s *Store) commit(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	if err := s.checkVersion(); err != nil {
		return kv.Result{}, fmt.Errorf("%w: %w", kv.ErrFailed, err)
	}
	s.switching.RLock()
	if !s.Standalone() {
		s.switching.RUnlock()
		return s.current().Commit(ctx, shard, b)
	}
	defer s.switching.RUnlock()
	return s.Store.Commit(ctx, shard, b)
}

// Get implements kv.Store.
func (s *Store) Get(ctx context.Context, shard kv.Shard, key []byte) (kv.Value, error) {
	return s.current().Get(ctx, shard, key)
}

// View implements kv.Store.
func (s *Store) View(ctx context.Context, shard kv.Shard) (kv.View, error) {
	return s.current().View(ctx, shard)
}

// Watch implements kv.Store.
func (s *Store) Watch(ctx context.Context, shard kv.Shard, from kv.Index) (kv.Watcher, error) {
	if r := s.remote.Load(); r != nil {
		return r.Watch(ctx, shard, from)
	}
	return s.Store.Watch(ctx, shard, from)
}

// Share implements kv.ShareOf.
func (s *Store) Share() kv.Share { return kv.ShareOf(s.current()) }

// Shards implements kv.Store.
func (s *Store) Shards() int {
	// A compute-only node may have no local store.
	if s.Store == nil {
		return local.Default("").Shards
	}
	return s.Store.Shards()
}

// Usage implements kv.Store.
func (s *Store) Usage() kv.Usage { return s.current().Usage() }

// latest returns an index that includes every commit of a shard before the call. The server must not be standalone.
func (s *Store) latest(ctx context.Context, shard kv.Shard) (kv.Index, error) {
	if r := s.remote.Load(); r != nil {
		return r.Index(ctx, shard)
	}
	err := s.Engine().CatchUp(ctx, shard)
	return s.Index(shard), err
}

// Err returns nil while this node's part of the metadata store works.
func (s *Store) Err() error {
	if err := s.checkVersion(); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrFailed, err)
	}
	if e := s.Engine(); e != nil {
		return e.Err()
	} else if s.Store == nil {
		return nil
	}
	return s.Store.Err()
}

// Track implements kv.Shared.
func (s *Store) Track(sub *kv.Subscription, on bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	all := slices.DeleteFunc(slices.Clone(*s.caches.Load()), func(o *kv.Subscription) bool { return o == sub })
	if on {
		all = append(all, sub)
	}
	s.caches.Store(&all)
}

// CatchUp returns once the caches include every control shard commit before the call. Every request begins with
// CatchUp, so that an access key that was deleted through another node is refused here. A single server waits too, or a
// client that has seen an instance terminated could still find that instance's interface.
func (s *Store) CatchUp(ctx context.Context) error {
	if s.Standalone() {
		// A stuck cache delays only the first requests. Writers have waited for their caches in any case.
		if s.Store != nil && s.awaitCaches(ctx, kv.Index(s.overdue.Load()), 0) {
			if index := s.Index(kv.Control); !s.awaitCaches(ctx, index, time.Second) && ctx.Err() == nil {
				s.overdue.Store(uint64(index))
			}
		}
		return nil
	}
	index, err := s.latest(ctx, kv.Control)
	if err != nil {
		return err
	}
	if !s.awaitCaches(ctx, index, 9*time.Second) {
		return fmt.Errorf("%w: a cache of this node is behind", kv.ErrUnavailable)
	}
	return s.checkVersion()
}

// awaitCaches reports whether each cache includes the commit index within about a timeout.
func (s *Store) awaitCaches(ctx context.Context, index kv.Index, timeout time.Duration) bool {
	for _, sub := range *s.caches.Load() {
		if sub.Applied() < index {
			runtime.Gosched() // as a rule the cache is only waiting for a thread
		}
		for pause := 50 * time.Microsecond; sub.Applied() < index; pause += pause / 2 {
			// Pauses grow by half, so those so far add up to about twice the next one.
			if pause > timeout/3 || !peer.Sleep(ctx, pause) {
				return false
			}
		}
	}
	return true
}

// Coordinate implements kv.Shared. The coordinator is the leader of the control shard.
func (s *Store) Coordinate(ctx context.Context, work func(context.Context)) {
	for ctx.Err() == nil {
		s.mu.Lock()
		coordinating, becameCoordinator := s.coordinating, s.becameCoordinator
		s.mu.Unlock()
		if coordinating.Err() == nil {
			run, cancel := context.WithCancel(ctx)
			stop := context.AfterFunc(coordinating, cancel)
			work(run)
			stop()
			cancel()
		}
		select {
		case <-becameCoordinator:
		case <-ctx.Done():
		}
	}
}

// Coordinates implements kv.Shared.
func (s *Store) Coordinates(ctx context.Context) bool {
	e := s.Engine()
	// Leadership may be lost during CatchUp, so check it again.
	return s.Standalone() || e != nil && e.Leads(kv.Control) && s.CatchUp(ctx) == nil && e.Leads(kv.Control)
}

func (s *Store) setCoordinator(is bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if !is {
		s.stopCoordinating()
	} else if s.coordinating.Err() != nil {
		s.coordinating, s.stopCoordinating = context.WithCancel(context.Background())
		close(s.becameCoordinator)
		s.becameCoordinator = make(chan struct{})
	}
}
