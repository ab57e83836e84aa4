// Package replicated implements the metadata store with one Raft group per shard (hashicorp/raft). Each node has a
// replica of every shard; some of the nodes vote.
//
// # Guarantees
//
// The store has the guarantees of package kv on every node. In particular:
//
//   - Commit returns nil only after a majority of the shard's voters has synced the batch.
//   - A commit is applied at most once. It is proposed again only when it is known to have failed.
//   - Reads are linearizable and write nothing. They use leases, so the clocks of the nodes must run at the same rate
//     within 10 %. They need not show the same time.
//   - After an error of its disk a node stops replicating and voting, and [Store.Err] says why. The store never exits
//     the process.
//
// # Requirements
//
// A node needs two stores of package local, one for the state and one for the logs. A node that has lost either store
// must call [Refill] before it starts, or rejoin under a new id.
// storage/DESIGN.md has the reasoning.
//
// # Dependencies
//
// The package does not handle node admission. The caller supplies the membership through [Store.SetNodes].
package replicated

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// ErrMismatch means that the state and the log of a node do not belong together: one was lost, or replaced by an older
// copy.
var ErrMismatch = errors.New("replicated: the state does not fit the log")

// Config configures a node. The caller closes State, Log and Node after the store.
type Config struct {
	State *local.Store
	Log   *local.Store // with as many shards as State, and without a reserve of space
	Node  *peer.Node

	Election time.Duration // how long a leader may be silent before another is elected
	Timeout  time.Duration // how long a read or a commit waits for a majority

	// Log retention limits; see retention.go. A node that needs more gets a snapshot.
	Kept      uint64        // entries of each shard that are always kept
	KeptBytes uint64        // bytes of each shard for an unreachable node, or the size of the shard if that is more
	KeptTime  time.Duration // how long entries are kept for an unreachable node

	Copied bool // State and Log are copies, so they may lack entries that this node has acknowledged

	// Compress makes large entries of the control shard's log smaller.
	Compress bool

	// Refillable reports whether the caller can replace damaged stores; see Refill. If so, the node stops as soon as it
	// finds damage, and reads get kv.ErrUnavailable. If not, or if Refillable is nil, the node serves what it can read.
	Refillable func() bool

	Logger *slog.Logger // nil discards all messages
}

// Default returns the settings for nodes that are at most some milliseconds apart.
func Default() Config {
	return Config{
		Election: 500 * time.Millisecond, Timeout: 10 * time.Second,
		Kept: 2048, KeptBytes: 64 << 20, KeptTime: 24 * time.Hour,
	}
}

// Store implements kv.Store on one node.
type Store struct {
	encodings sync.Pool // holds *peer.Message; see encoding

	cfg    Config
	id     string
	groups []*group
	nodes  atomic.Pointer[[]NodeInfo]

	opened     chan struct{} // closed when groups is complete
	recalling  sync.Mutex
	marked     bool // the log has keyOutdated; guarded by recalling
	heartbeats heartbeats
	followers  followers
	batches    sync.Pool // holds *kv.Batch, for entries while they are applied

	lifetime context.Context // ends when the store fails or is closed
	end      context.CancelCauseFunc
	tasks    sync.WaitGroup
}

var _ kv.Store = (*Store)(nil)

// Open starts a node. A node with empty stores waits until the leaders add it; see [Bootstrap] for the first node.
func Open(cfg Config) (*Store, error) {
	if cfg.State == nil || cfg.Log == nil || cfg.Node == nil || cfg.Log.Shards() != cfg.State.Shards() ||
		cfg.Timeout <= 0 {
		return nil, errors.New("replicated: a node, a timeout, and two stores with the same shards are needed")
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	st := &Store{cfg: cfg, id: cfg.Node.ID(), opened: make(chan struct{})}
	st.heartbeats.next, st.heartbeats.last = make(map[string]*heartbeatBatch), make(map[string]*heartbeatBatch)
	st.nodes.Store(new([]NodeInfo))
	st.batches.New = func() any { return new(kv.Batch) }
	st.lifetime, st.end = context.WithCancelCause(context.Background())
	cfg.State.OnDamage(st.onDamage)
	cfg.Log.OnDamage(st.onDamage)
	for s := range kv.Shard(cfg.State.Shards()) {
		g, err := openGroup(st, s)
		if err != nil { // if an earlier read has stopped the node, err is only a canceled context
			return nil, errors.Join(cmp.Or(st.Err(), fmt.Errorf("replicated: shard %d: %w", s, err)), st.Close())
		}
		st.groups = append(st.groups, g)
		st.tasks.Go(g.run)
	}
	if err := st.loadOutdated(); err != nil {
		return nil, errors.Join(cmp.Or(st.Err(), fmt.Errorf("replicated: %w", err)), st.Close())
	}
	close(st.opened)
	cfg.Node.Handle(Method, st.serve)
	st.tasks.Go(st.watchLeaders)
	st.tasks.Go(st.witness)
	st.tasks.Go(st.trimLogs)
	st.tasks.Go(st.groups[kv.Control].followCommits)
	return st, nil
}

// Err returns nil while the node works. Otherwise it returns kv.ErrClosed, or a kv.ErrFailed with the cause.
func (st *Store) Err() error {
	if st.lifetime.Err() == nil {
		return nil
	}
	return context.Cause(st.lifetime)
}

// fail stops the node in all groups: from then on the node neither sends, responds nor applies entries.
func (st *Store) fail(err error) {
	if st.Err() == nil {
		st.cfg.Logger.Error("this node's replica has failed and has stopped replicating and voting", "err", err)
		st.end(fmt.Errorf("%w: %w", kv.ErrFailed, err))
	}
}

func (st *Store) group(ctx context.Context, s kv.Shard) (*group, error) {
	if err := st.Err(); err != nil {
		return nil, err
	}
	if int(s) >= len(st.groups) {
		return nil, fmt.Errorf("%w: %d of %d", kv.ErrNoShard, s, len(st.groups))
	}
	return st.groups[s], ctx.Err()
}

// CatchUp returns once this node's state includes every commit of a shard that anybody has seen before the call.
func (st *Store) CatchUp(ctx context.Context, s kv.Shard) error {
	g, err := st.group(ctx, s)
	if err != nil {
		return err
	}
	return g.catchUp(ctx)
}

// beforeRead is CatchUp, unless the caller accepts a local read.
func (st *Store) beforeRead(ctx context.Context, s kv.Shard) error {
	g, err := st.group(ctx, s)
	if err != nil || kv.ReadsLocally(ctx, s) {
		return err
	}
	return g.catchUp(ctx)
}

// Get implements kv.Store.
func (st *Store) Get(ctx context.Context, s kv.Shard, key []byte) (kv.Value, error) {
	if err := st.beforeRead(ctx, s); err != nil {
		return kv.Value{}, err
	}
	return st.cfg.State.Get(ctx, s, key)
}

// View implements kv.Store.
func (st *Store) View(ctx context.Context, s kv.Shard) (kv.View, error) {
	if err := st.beforeRead(ctx, s); err != nil {
		return nil, err
	}
	return st.cfg.State.View(ctx, s)
}

// Watch implements kv.Store. Except in the control shard, a commit through another node may arrive up to twice
// Config.Election later, unless this node reads the shard in the meantime.
func (st *Store) Watch(ctx context.Context, s kv.Shard, from kv.Index) (kv.Watcher, error) {
	if _, err := st.group(ctx, s); err != nil {
		return nil, err
	}
	return st.cfg.State.Watch(ctx, s, from)
}

// Shards implements kv.Store.
func (st *Store) Shards() int { return len(st.groups) }

// Usage implements kv.Store. The metrics are those of this node.
func (st *Store) Usage() kv.Usage {
	u, log := st.cfg.State.Usage(), st.cfg.Log.Usage()
	u.DiskBytes += log.DiskBytes
	u.LogBytes += log.LogBytes
	u.MemTableBytes += log.MemTableBytes
	u.Damaged += log.Damaged
	return u
}

// Close implements kv.Store.
func (st *Store) Close() error {
	st.end(kv.ErrClosed)
	st.tasks.Wait()
	return nil
}

// signal wakes all goroutines that wait for a change. They must call wait before they check their condition.
type signal struct{ c atomic.Pointer[chan struct{}] }

func (s *signal) wait() <-chan struct{} {
	for {
		if c := s.c.Load(); c != nil {
			return *c
		}
		c := make(chan struct{})
		if s.c.CompareAndSwap(nil, &c) {
			return c
		}
	}
}

func (s *signal) notify() {
	if c := s.c.Swap(nil); c != nil {
		close(*c)
	}
}

// contextMutex is a mutex whose wait ends with a context. It has a capacity of 1.
type contextMutex chan struct{}

func (t contextMutex) lock(ctx context.Context) error {
	select {
	case t <- struct{}{}:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (t contextMutex) tryLock() bool {
	select {
	case t <- struct{}{}:
		return true
	default:
		return false
	}
}

func (t contextMutex) unlock() { <-t }
