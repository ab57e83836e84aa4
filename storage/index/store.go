// Package index decides whether an index shard is in the embedded store or in an external database, and copies shards
// between the two while they are written. The control shard is always embedded.
//
// # Guarantees
//
//   - A [Store] is linearizable before, during and after a move, whichever process is killed. Rows keep their
//     revisions.
//   - A node that cannot use the database of its cluster returns kv.ErrUnavailable, never kv.ErrNotFound or an empty
//     view. That includes a node without a database, and a database that is older than the last recorded heads (each
//     shard's last commit index).
//   - A cluster that was never configured with a database incurs no extra reads or commit conditions.
//
// # Dependencies
//
// The package knows neither SQL nor what rows mean. The keys of index shards must begin with a byte from 0x01 to 0xFE.
package index

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/storage/cluster"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Shards is the number of shards with an external database, including the control shard.
const Shards = 1 + 256

// Database is an external store with [Shards] shards, of which the control shard is unused. Every read and commit must
// fail with kv.ErrUnavailable unless Create has prepared the database for the same cluster.
type Database interface {
	kv.Store
	kv.Database
	// Create prepares an empty database. It can be repeated, and refuses the database of another cluster.
	Create(ctx context.Context) error
	// Health returns why the database cannot be read and written now.
	Health(ctx context.Context) error
	// Recount declares the rows that the database has now to be complete.
	Recount(ctx context.Context) error
	// Head returns the index of the last commit of a shard, linearizably.
	Head(ctx context.Context, s kv.Shard) (kv.Index, error)
	// Heads is Head for all shards at once. During a failover, the result may come from a deposed primary.
	Heads(ctx context.Context) ([]kv.Index, error)
	// Load is a commit in which b.Ops[i] gets revisions[i], and whose index is at least floor.
	Load(ctx context.Context, s kv.Shard, b *kv.Batch, revisions []kv.Index, floor kv.Index) error
}

// Config configures a Store.
type Config struct {
	Embedded *cluster.Store
	// Connect returns the database for a cluster, without I/O. It is nil if this node was given no database.
	Connect func(id string) (Database, error)
	Wrong   []error // errors of Database.Health that a wrong database or login causes
	Older   error   // Health's error for a database that has lost commits
	Partial error   // Health's error for a database that has all shards, but not all of their rows
	Logger  *slog.Logger
}

// unavailableError is a kv.ErrUnavailable with a text of its own.
type unavailableError string

func (e unavailableError) Error() string        { return string(e) }
func (e unavailableError) Is(target error) bool { return target == kv.ErrUnavailable }

// Reasons why a node cannot use the object index. Each is also a kv.ErrUnavailable.
const (
	// ErrNoDatabase means that Config.Connect is nil.
	ErrNoDatabase = unavailableError("the node was started without --index-store")
	// ErrOlder means that the database has lost commits. See [Store.AcceptLoss].
	ErrOlder = unavailableError("the database is an older copy, which lacks acknowledged commits")
	// ErrLocationLost means that a repair or a recovery has left a control shard from before a move.
	ErrLocationLost = unavailableError(
		"the index has moved, but the metadata store has lost the record of its database")

	errUnused = unavailableError("the shard is not used before the index is external")
)

// Store is the store for object rows. The methods that it inherits from cluster.Store cover only embedded shards.
type Store struct {
	*cluster.Store
	cfg  Config
	node atomic.Pointer[cluster.Node] // nil on a single server

	movable bool // shards may have moved, or may move while this process runs
	// locationLost means that shards have moved, but the control shard has no record of it.
	locationLost bool
	external     atomic.Bool         // all shards have moved
	moved        [Shards]atomic.Bool // as far as this node has seen
	verified     [Shards]atomic.Bool // the database has the recorded head of the shard

	connecting sync.Mutex
	db         atomic.Pointer[Database]

	pause  pause
	status atomic.Pointer[Status]
}

var _ kv.Shared = (*Store)(nil)

// Open returns a Store. It needs a majority of the nodes, but not the database. The caller must call Run and Close.
func Open(ctx context.Context, cfg Config) (*Store, error) {
	s := &Store{Store: cfg.Embedded, cfg: cfg}
	moved, err := s.countMoved(ctx) // before the location, because a move may begin in between
	if err != nil {
		return nil, err
	}
	l, err := s.location(ctx)
	if err != nil {
		return nil, err
	}
	s.locationLost = moved > 0 && l.State == cluster.IndexEmbedded
	s.movable = cfg.Connect != nil || l.ID != "" || s.locationLost
	s.status.Store(&Status{State: l.State})
	s.Check(ctx)
	return s, nil
}

// Unused returns the Store of a compute-only node, which may read no index shard and has no database.
func Unused(embedded *cluster.Store) *Store {
	s := &Store{Store: embedded}
	s.status.Store(new(Status))
	return s
}

// Close disconnects from the database. The embedded store stays open.
func (s *Store) Close() error {
	if db := s.db.Load(); db != nil {
		return (*db).Close()
	}
	return nil
}

// Shards implements kv.Store. The shards that the embedded store lacks are empty and take no commits until External
// reports true.
func (s *Store) Shards() int {
	if s.cfg.Connect != nil {
		return Shards
	}
	return s.Store.Shards()
}

// External reports whether this node knows that all index shards are in the database.
func (s *Store) External() bool { return s.external.Load() }

// Database returns the database once all index shards are there, and nil before. See kv.DatabaseOf.
func (s *Store) Database() kv.Database {
	if s.External() {
		return lazyDatabase{s}
	}
	return nil
}

// lazyDatabase implements kv.Database by connecting on demand. Its methods fail on a node without a database, so that
// such a node is assigned no background work.
type lazyDatabase struct{ store *Store }

func (v lazyDatabase) Occupied(ctx context.Context, shards []kv.Shard, o kv.ScanOptions) ([]kv.Shard, error) {
	db, err := v.store.database(ctx)
	if err != nil {
		return nil, err
	}
	return db.Occupied(ctx, shards, o)
}

func (v lazyDatabase) CountRows(ctx context.Context, shards []kv.Shard, o kv.ScanOptions) (int64, error) {
	db, err := v.store.database(ctx)
	if err != nil {
		return 0, err
	}
	return db.CountRows(ctx, shards, o)
}

func (s *Store) location(ctx context.Context) (cluster.IndexLocation, error) {
	l, err := cluster.ReadIndexLocation(ctx, s.Store)
	if err == nil && l.State == cluster.IndexExternal {
		s.external.Store(true)
	}
	return l, err
}

// database returns the database. The cluster must have an id for it.
func (s *Store) database(ctx context.Context) (Database, error) {
	switch db := s.db.Load(); {
	case db != nil:
		return *db, nil
	case s.locationLost:
		return nil, ErrLocationLost
	case s.cfg.Connect == nil:
		return nil, ErrNoDatabase
	}
	l, err := s.location(ctx)
	if err != nil {
		return nil, err
	}
	s.connecting.Lock()
	defer s.connecting.Unlock()
	if s.db.Load() == nil {
		db, err := s.cfg.Connect(l.ID)
		if err != nil {
			return nil, unavailableError(err.Error())
		}
		s.db.Store(&db)
	}
	return *s.db.Load(), nil
}

// route returns the database if a shard is known to be there, and nil if the embedded shard must be asked. The error is
// errUnused for a shard that is in neither.
func (s *Store) route(ctx context.Context, shard kv.Shard) (Database, error) {
	switch {
	case int(shard) >= s.Shards():
		return nil, fmt.Errorf("%w: %d of %d", kv.ErrNoShard, shard, s.Shards())
	// Use the database, below.
	case s.External() || s.moved[shard].Load() || s.locationLost:
	case int(shard) < s.Store.Shards():
		return nil, nil
	default:
		// The shard can exist only in the database. location refreshes s.external.
		if _, err := s.location(ctx); err != nil {
			return nil, err
		} else if !s.External() {
			return nil, errUnused
		}
	}
	db, err := s.database(ctx)
	if err == nil && !s.verified[shard].Load() {
		err = s.verify(ctx, db, shard)
	}
	return db, err
}

// Commit implements kv.Store.
func (s *Store) Commit(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	if !s.movable || shard == kv.Control {
		return s.Store.Commit(ctx, shard, b)
	}
	for {
		db, err := s.route(ctx, shard)
		if err != nil {
			return kv.Result{}, err
		} else if db != nil {
			s.pause.wait(ctx)
			return db.Commit(ctx, shard, b)
		}
		// errMarked means that the shard is being moved or has moved. Wait, then route again.
		if res, err := s.commitEmbedded(ctx, shard, b); !errors.Is(err, errMarked) {
			return res, err
		}
		if err := s.awaitCutover(ctx, shard); err != nil {
			return kv.Result{}, err
		}
	}
}

// Get implements kv.Store.
func (s *Store) Get(ctx context.Context, shard kv.Shard, key []byte) (kv.Value, error) {
	if !s.movable || shard == kv.Control {
		return s.Store.Get(ctx, shard, key)
	}
	switch db, err := s.route(ctx, shard); {
	case errors.Is(err, errUnused):
		return kv.Value{}, kv.ErrNotFound
	case err != nil:
		return kv.Value{}, err
	case db != nil:
		return db.Get(ctx, shard, key)
	}
	v, err := s.Store.Get(ctx, shard, key)
	if !errors.Is(err, kv.ErrNotFound) { // a shard that has moved has no rows
		return v, err
	}
	if m, err := s.readMarker(ctx, shard); err != nil {
		return kv.Value{}, err
	} else if m.moved {
		return s.Get(ctx, shard, key)
	}
	return v, err
}

// View implements kv.Store.
func (s *Store) View(ctx context.Context, shard kv.Shard) (kv.View, error) {
	if !s.movable || shard == kv.Control {
		return s.Store.View(ctx, shard)
	}
	switch db, err := s.route(ctx, shard); {
	case errors.Is(err, errUnused):
		return empty{}, nil
	case err != nil:
		return nil, err
	case db != nil:
		return db.View(ctx, shard)
	}
	view, err := s.Store.View(ctx, shard)
	if err != nil {
		return nil, err
	}
	// Read the migration marker from the view itself, since the shard may just have moved.
	m, err := markerOf(view.Get([]byte(ownRow)))
	if err == nil && !m.moved {
		return view, nil
	}
	if err := errors.Join(err, view.Close()); err != nil {
		return nil, err
	}
	s.markMoved(shard)
	return s.View(ctx, shard)
}

// Watch implements kv.Store for the control shard. A watcher could not follow an index shard that moves.
func (s *Store) Watch(ctx context.Context, shard kv.Shard, from kv.Index) (kv.Watcher, error) {
	if shard != kv.Control {
		return nil, fmt.Errorf("index: watch of shard %d: %w", shard, errors.ErrUnsupported)
	}
	return s.Store.Watch(ctx, shard, from)
}

// empty is the view of a shard without rows, and its iterator.
type empty struct{}

func (empty) Index() kv.Index                 { return 0 }
func (empty) Get([]byte) (kv.Value, error)    { return kv.Value{}, kv.ErrNotFound }
func (empty) Scan(kv.ScanOptions) kv.Iterator { return empty{} }
func (empty) First() bool                     { return false }
func (empty) Last() bool                      { return false }
func (empty) Next() bool                      { return false }
func (empty) Prev() bool                      { return false }
func (empty) SeekGE([]byte) bool              { return false }
func (empty) SeekLT([]byte) bool              { return false }
func (empty) Valid() bool                     { return false }
func (empty) Key() []byte                     { return nil }
func (empty) Value() []byte                   { return nil }
func (empty) Revision() kv.Index              { return 0 }
func (empty) Close() error                    { return nil }
