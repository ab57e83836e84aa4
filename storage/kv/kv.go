// Package kv defines the interface of the metadata store, which holds everything except large objects' data. It has
// ordered keys and values. It is split into shards, and each shard has atomic transactions in a total order.
//
// # Guarantees
//
//   - A transaction is a [Batch] of conditions, puts, deletes and additions for one shard. Either all of its changes
//     are applied or none, and only if all conditions hold at that moment.
//   - [Store.Commit] returns nil only after the changes are durable (synced on the write quorum).
//   - Reads are linearizable: [Store.Get] and [Store.View] include every commit that has returned before their call,
//     and never return data that a crash could undo. A caller can ask for less with [WithLocalReads].
//   - Every key has the index of the commit that wrote it last as its revision. With conditions on revisions a caller
//     can read, decide and commit without locks.
//   - Batches are applied deterministically. If a value depends on time or chance, the caller must compute it before it
//     builds the batch.
//
// # Dependencies
//
// The package is independent of buckets, objects and EC2 instances: keys and values are bytes. The package that owns a
// kind of row defines its keys with package keys.
//
// Package local implements Store with one Pebble. Package replicated implements it with a Raft group per shard.
// Package kvtest has tests that every engine must pass.
package kv

import (
	"context"
	"errors"
	"fmt"
)

// Shard is the number of a shard. Shard 0 is the control shard; 1 to N are the index shards with the object rows.
type Shard uint16

// Control is the control shard. It holds accounts, bucket names, the ring and everything of EC2.
const Control Shard = 0

// Index is the number of a commit in its shard. Numbers begin at 1 and have no gaps.
type Index uint64

// Limits of all engines. Commit returns ErrTooLarge for a batch that exceeds them.
const (
	MaxKeyLen    = 8 << 10  // bytes of a key
	MaxValueLen  = 8 << 20  // bytes of a value
	MaxBatchLen  = 32 << 20 // bytes of all keys and values of a batch
	MaxBatchSize = 64 << 10 // operations and conditions of a batch
)

// The errors of a store. Use errors.Is to test for them.
var (
	// ErrNotFound means that the key does not exist.
	ErrNotFound = errors.New("kv: not found")
	// ErrConditionFailed means that a condition did not hold, and that nothing was changed. The data that the condition
	// was compared with is durable.
	ErrConditionFailed = errors.New("kv: condition failed")
	// ErrUnknownOutcome means that the commit may or may not have succeeded, because the leader was lost, the store was
	// closed, or the wait was canceled. The caller must read the data again before it retries.
	ErrUnknownOutcome = errors.New("kv: outcome unknown")
	// ErrCompacted means that the events after a watch index are no longer available. The caller must read a new View
	// and watch from its index.
	ErrCompacted = errors.New("kv: watch index compacted")
	// ErrTooLarge means that a key, a value or a batch exceeds a limit.
	ErrTooLarge = errors.New("kv: too large")
	// ErrNoShard means that the shard does not exist.
	ErrNoShard = errors.New("kv: no such shard")
	// ErrNoSpace means that the device is full. Reads still work, and so do batches that delete something and put
	// little. See also [Reserve].
	ErrNoSpace = errors.New("kv: no space left on device")
	// ErrInvalid means that the batch is invalid, e.g. it has two operations on one key, or an addition to a value that
	// is not a counter. Nothing was changed. It is a bug of the caller.
	ErrInvalid = errors.New("kv: invalid batch")
	// ErrFailed means that the device has failed and the store refuses all commits. Nothing was changed. Durable data
	// can still be read, except for keys of commits with an unknown outcome. The process must be restarted.
	ErrFailed = errors.New("kv: store failed")
	// ErrUnavailable means that too few nodes of a cluster have responded in time. Nothing was changed.
	ErrUnavailable = errors.New("kv: no majority of the nodes responds")
	// ErrClosed means that the store was closed.
	ErrClosed = errors.New("kv: closed")
)

// ConditionError is an ErrConditionFailed that says which condition did not hold. Engines return it.
type ConditionError struct {
	Cond int // index of the condition in Batch.Conds, which has the order in which they were added
	Kind CondKind
	Key  []byte // key of the condition
}

// Error returns a description of the condition.
func (e *ConditionError) Error() string {
	return fmt.Sprintf("kv: condition %d failed (%s %q)", e.Cond, e.Kind, e.Key)
}

// Is reports whether target is ErrConditionFailed.
func (e *ConditionError) Is(target error) bool { return target == ErrConditionFailed }

// Value is the value of a key. The caller that received it owns Data.
type Value struct {
	Data     []byte
	Revision Index // commit that wrote it last
}

// Result is the result of a commit.
type Result struct {
	Index Index // index of the commit, which is the revision of all keys that it has put
}

// Usage holds statistics about an engine.
type Usage struct {
	DiskBytes     uint64 // size of the files of the store
	FreeBytes     uint64 // free space of the device; 0 if unknown
	MemTableBytes uint64
	CacheBytes    uint64
	CacheHits     uint64
	CacheMisses   uint64
	LogBytes      uint64 // bytes written to the write-ahead log since the start
	Commits       uint64 // number since the start
	Conflicts     uint64 // batches whose conditions did not hold
	Refused       uint64 // batches refused for lack of space
	Stalls        uint64 // number of times that commits had to wait for flushes or compactions
	Watchers      int
	Views         int
	ReadAmp       int    // maximum number of tables that a read has to search
	CompactDebt   uint64 // bytes that compactions have to rewrite
	Damaged       int    // damaged files found since the start
}

// Store is the interface of the store. All methods are safe for concurrent use.
type Store interface {
	// Commit applies b to a shard if all conditions hold, and returns when the changes are durable. b must not be
	// modified before Commit has returned. If ctx is canceled after the batch was applied, the error is
	// ErrUnknownOutcome.
	Commit(ctx context.Context, s Shard, b *Batch) (Result, error)

	// Get returns the value of a key. If the key does not exist, the error is ErrNotFound. For a single read it is
	// faster than a View.
	Get(ctx context.Context, s Shard, key []byte) (Value, error)

	// View returns a consistent and linearizable snapshot of a shard. The caller must close it.
	View(ctx context.Context, s Shard) (View, error)

	// Watch returns a watcher for the batches committed after index from, which is usually that of a View. The error is
	// ErrCompacted if the events since then are not available. Engines may keep events of a shard only after the first
	// call, so even the first call may fail with it. Then the caller must read a new View and watch from its index.
	Watch(ctx context.Context, s Shard, from Index) (Watcher, error)

	// Shards returns the number of shards, including the control shard. It never changes after the store was created.
	Shards() int

	// Usage returns the engine's statistics.
	Usage() Usage

	// Close closes the store. Commits that are waiting return their result or ErrUnknownOutcome.
	Close() error
}

// View is a snapshot of a shard. It is safe for concurrent use, but its iterators are not.
type View interface {
	// Index returns the index of the last commit in the snapshot.
	Index() Index
	// Get returns the value of a key. If the key does not exist, the error is ErrNotFound.
	Get(key []byte) (Value, error)
	// Scan returns an iterator over the keys in [Lower, Upper) in byte order.
	Scan(o ScanOptions) Iterator
	// Close releases the snapshot. All iterators must be closed before.
	Close() error
}

// ScanOptions are the bounds of a scan.
type ScanOptions struct {
	Lower []byte // inclusive; nil is the beginning of the shard
	Upper []byte // exclusive; nil is the end of the shard
	// Expect is the number of consecutive rows that the caller expects to read; 0 if unknown. It limits nothing. An
	// engine that reads in pages uses it to save round trips.
	Expect int
}

// Iterator iterates over keys in byte order. Key and Value are valid until the next move, so a caller that keeps them
// must copy them.
//
//	for ok := it.First(); ok; ok = it.Next() { … }
//	if err := it.Close(); err != nil { … }
type Iterator interface {
	First() bool
	Last() bool
	Next() bool
	Prev() bool
	// SeekGE moves to the first key >= key, and SeekLT to the last key < key. Keys are complete, not relative to Lower.
	SeekGE(key []byte) bool
	SeekLT(key []byte) bool
	Valid() bool
	Key() []byte
	// Value returns the data of the current key, without its revision.
	Value() []byte
	Revision() Index
	// Close closes the iterator and returns the first error that has occurred.
	Close() error
}

// Event is a committed batch as watchers see it. It may be empty. All watchers share its slices, which must not be
// modified.
type Event struct {
	Index   Index
	Puts    []KV     // in the order of the batch
	Deletes [][]byte // deleted keys, including those of ranges; a deleted key need not have existed
	// Counters holds the new encoded values of the counters that the batch has added to. Package remote leaves it
	// empty.
	Counters []KV
	// Revisions holds the revision of each of Puts if the event stands for several commits; see Share.
	Revisions []Index
}

// Revision returns the revision of the row Puts[n].
func (e Event) Revision(n int) Index {
	if e.Revisions == nil {
		return e.Index
	}
	return e.Revisions[n]
}

// KV is a key and its value.
type KV struct{ Key, Value []byte }

// Watcher returns the events of a shard in the order of their indexes, without gaps. But see [Share].
type Watcher interface {
	// Next waits for the next event. The error is ctx.Err() if ctx is done, ErrCompacted if the watcher was too slow
	// and events were lost, or ErrClosed if the store was closed.
	Next(ctx context.Context) (Event, error)
	Close()
}
