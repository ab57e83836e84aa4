// Package local implements the metadata store with a single Pebble database.
//
// # Guarantees
//
// It has the guarantees of package kv and of the state machine in package fsm. In particular:
//
//   - Commit returns nil only after its log record is synced. Concurrent commits share syncs.
//   - No data is visible before it is durable. This applies to Get, to views, to watchers, and to the conditions of
//     batches.
//   - After an error of a write or sync of the log or the manifest, the store refuses all commits and changes no files,
//     because the state of the data in the kernel is unknown. [Store.Err] returns the cause. Durable data can still be
//     read. The process must be restarted; the store never exits it.
//   - A full device is not a failure. Commits that need space are refused early with kv.ErrNoSpace. If a write of the
//     log finds the device full, it waits until there is space.
//
// # Commits
//
// While the shard is locked, a commit checks the conditions, takes the next index, and passes the batch to Pebble,
// which adds it to its log and its memtable. Then it unlocks the shard, waits for the sync, and updates the shard's
// durable index. Readers compare the revision of what they have found with that index, and wait if the commit is not
// durable yet.
//
// # Lock order
//
// shard.mu, then the locks of the row cache, removals, tail and progress. Of these, only one is held at a time.
package local

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/sstable"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

var (
	// ErrLocked means that the directory is open, in this process or in another one.
	ErrLocked = errors.New("local: store is in use by another process")
	// ErrDamaged means that a file of the store has lost durable data. The error is a *pebbledb.DamageError. Nothing
	// was changed.
	ErrDamaged = pebbledb.ErrDamaged
	// ErrEmpty means that there is no store, but Config.MustExist requires one.
	ErrEmpty = errors.New("local: the metadata store is missing")
	// ErrNewerFormat means that a newer release has written the store.
	ErrNewerFormat = fsm.ErrNewerFormat
	// ErrShardMismatch means that the number of shards differs from Config.Shards.
	ErrShardMismatch = fsm.ErrShardMismatch
)

// pebbleStore is the implementation of Store.
type pebbleStore struct {
	cfg    Config
	log    *slog.Logger
	db     *pebble.DB
	lock   *pebble.Lock
	guard  *pebbledb.Guard
	mark   *pebbledb.MarkedFS // used by the guard
	shards []*shard
	rows   *rowCache
	cache  *pebbledb.Cache

	compactions  *pebbledb.Scheduler
	tableOptions sstable.WriterOptions // for the tables of an Import

	gate     gate          // counts running operations and open views
	closed   chan struct{} // closed when Close begins
	closing  sync.Once
	closeErr error
	tasks    sync.WaitGroup

	derived  derivedState
	damage   damageLog
	onDamage atomic.Pointer[func(error) error]
	space    spaceState
	pressure pressure
	sparse   sparseRanges
	stalls   atomic.Uint64
	commits  atomic.Uint64
	conflict atomic.Uint64
	refused  atomic.Uint64
	views    atomic.Int64
	watchers atomic.Int64
}

// Open opens the store in cfg.Dir. If there is none, it creates one, unless cfg.MustExist is set. The caller must call
// Close.
func Open(cfg Config) (*Store, error) {
	if err := cfg.Validate(); err != nil {
		return nil, err
	}
	cfg = cfg.withDefaults()
	st := &pebbleStore{cfg: cfg, log: cfg.Logger, closed: make(chan struct{})}
	st.gate.init()
	st.pressure.init()
	if err := st.open(); err != nil {
		st.abandon()
		return nil, fmt.Errorf("local: open %s: %w", cfg.Dir, readError(err))
	}
	st.tasks.Add(3)
	go st.reclaim()
	go st.watchSpace()
	go st.watchPressure()
	return &Store{st}, nil
}

func (st *pebbleStore) open() error {
	cfg := &st.cfg
	if err := pebbledb.MakeDir(cfg.FS, cfg.Dir); err != nil {
		return err
	}
	lock, err := pebble.LockDirectory(cfg.Dir, cfg.FS)
	if err != nil {
		if pe := (*fs.PathError)(nil); errors.As(err, &pe) {
			return err // the lock file could not be created
		}
		return fmt.Errorf("%w: %w", ErrLocked, err)
	}
	st.lock = lock
	if err := pebbledb.CheckFormat(cfg.FS, cfg.Dir); err != nil {
		return err
	}
	if err := pebbledb.SyncFiles(cfg.FS, cfg.Dir); err != nil {
		return err
	}
	// The marked file system records what has been synced, so that a loss of durable data is detected.
	if st.mark, err = pebbledb.OpenMarked(cfg.FS, cfg.Dir,
		pebbledb.MarkOptions{Copy: true, Logger: st.log}); err != nil {
		return err
	}
	if cfg.MustExist && !st.mark.Exists() {
		return fmt.Errorf("%w: %s", ErrEmpty, cfg.Dir)
	}
	st.guard = pebbledb.NewGuard(st.mark, cfg.Dir, st.log)
	opts, cache := pebbleOptions(cfg, st.guard, st.pressure.notify, &st.damage)
	defer cache.Unref()
	opts.Lock = lock
	if err := pebbledb.SetOptionsAside(cfg.FS, cfg.Dir, opts, st.log); err != nil {
		return err
	}
	st.compactions = pebbledb.NewScheduler()
	opts.Experimental.CompactionScheduler = st.compactions
	if st.db, err = pebble.Open(cfg.Dir, opts); err != nil {
		return err
	}
	st.cache = cache
	st.compactions.Start(st.db, cache)
	opts.EnsureDefaults()
	st.tableOptions = opts.MakeWriterOptions(0, st.db.TableFormat())
	if err := st.mark.Opened(); err != nil {
		return err
	}
	format, err := fsm.EnsureFormat(st.db, fsm.Format{Version: fsm.FormatVersion, Shards: cfg.Shards}, fsm.Migrations())
	if err != nil {
		return err
	}
	st.shards = make([]*shard, format.Shards)
	st.rows = newRowCache(cfg.CacheBytes)
	for i := range st.shards {
		if st.shards[i], err = newShard(st, kv.Shard(i), st.rows); err != nil {
			return err
		}
	}
	st.openDerived()
	st.measureSpace()
	return st.guard.Err()
}

// abandon releases everything after an error of Open.
func (st *pebbleStore) abandon() {
	if st.guard != nil {
		st.guard.Release()
	}
	if st.db != nil {
		_ = st.db.Close()
	}
	if st.mark != nil {
		_ = st.mark.Close()
	}
	if st.lock != nil {
		_ = st.lock.Close()
	}
}

// enter starts an operation on a shard. Unless it returns an error, the caller must call leave. Close waits for that.
func (st *pebbleStore) enter(s kv.Shard) (*shard, error) {
	if !st.gate.enter() {
		return nil, kv.ErrClosed
	}
	if int(s) >= len(st.shards) {
		st.gate.leave()
		return nil, fmt.Errorf("%w: %d of %d", kv.ErrNoShard, s, len(st.shards))
	}
	return st.shards[s], nil
}

func (st *pebbleStore) leave() { st.gate.leave() }

// Shards returns the number of shards.
func (st *pebbleStore) Shards() int { return len(st.shards) }

// Err returns nil while the store accepts commits. After a failure it returns the cause, which is a kv.ErrFailed.
func (st *pebbleStore) Err() error {
	if err := st.guard.Err(); err != nil {
		return fmt.Errorf("%w: %w", kv.ErrFailed, err)
	}
	return nil
}

// Close closes the store. It waits up to Config.CloseTimeout for running operations and open views. If some remain, it
// returns an error and does not close the files, because they are still in use; the caller can then call it again.
func (st *pebbleStore) Close() error {
	if st.gate.shut() {
		close(st.closed)
		st.guard.Release() // a log write that waits for space returns an error
		st.tasks.Wait()
	}
	timeout := time.NewTimer(st.cfg.CloseTimeout)
	defer timeout.Stop()
	select {
	case <-st.gate.idle:
	case <-timeout.C:
		return fmt.Errorf("local: close %s: %d operations or views still open", st.cfg.Dir, st.gate.count())
	}
	st.closing.Do(func() { st.closeErr = st.closeFiles() })
	return st.closeErr
}

// flushLongLog flushes the memtable if the WAL is large, so that the next start need not replay it. If the flush fails
// or takes long, the log still has everything.
func (st *pebbleStore) flushLongLog() {
	const longLog = 512 << 10
	if st.guard.Err() != nil || st.space.low.Load() || st.db.Metrics().WAL.Size < longLog {
		return
	}
	if flushed, err := st.db.AsyncFlush(); err == nil {
		select {
		case <-flushed:
		case <-time.After(time.Second):
		}
	}
}

func (st *pebbleStore) closeFiles() error {
	st.compactions.Unregister() // otherwise Pebble's Close would wait for the compactions that the flush triggers
	st.flushLongLog()
	failed := st.guard.Err() != nil
	err := st.db.Close()
	if failed {
		err = nil // the error was already reported
	}
	for _, c := range []io.Closer{st.mark, st.lock} {
		cerr := c.Close()
		if err == nil {
			err = cerr
		}
	}
	if err != nil {
		return fmt.Errorf("local: close %s: %w", st.cfg.Dir, err)
	}
	return nil
}
