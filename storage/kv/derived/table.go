// Package derived holds tables that a node computes from the control shard rows, such as a secondary index.
//
// A small [Table] is only in memory, and is computed at each start. A large Table is on the node's own [Disk], with the
// index of the last commit that it includes. After a restart, only the rows that have changed since then are read.
//
// # Guarantees
//
//   - The memory of a Table that has a Disk is bounded while that Disk takes writes.
//   - After [Table.Load], the owner has been told the current state of each row that has changed, even if the previous
//     process crashed.
//   - A Table is recomputed if it was built by a different binary or with different settings, or if changes may have
//     been missed. Its encoding can therefore change freely, without a new cluster version.
//
// # Dependencies
//
// The package knows neither what rows mean nor how a Disk stores entries.
package derived

import (
	"errors"
	"iter"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Disk is the storage for one Table, next to a replica. After a crash it has the writes up to some moment, and the
// replica has at least the commits that were visible at that moment.
type Disk interface {
	// Limit returns how many bytes of changes the Table should collect for one Write.
	Limit() int
	// Saved returns the last commit that the entries include. It returns 0 if there are no complete entries that this
	// binary has written with these settings.
	Saved() kv.Index
	// Get returns the value of an entry, or nil.
	Get(key string) ([]byte, error)
	// Scan calls f with the entries that have a prefix, from the key prefix+from on, until f returns false.
	Scan(prefix, from string, f func(key, value []byte) bool) error
	// Write stores the changes atomically together with saved, which Saved returns from then on. A nil value deletes an
	// entry. If replace is true, all earlier entries are deleted. Write returns ErrBusy instead of waiting for
	// compactions.
	Write(changes iter.Seq2[string, []byte], saved kv.Index, replace bool) error
	// Changed calls f with the row keys that the commits in (after, upTo] have put or deleted. It returns
	// kv.ErrCompacted if it does not know all of these commits. Unless end is nil, a commit has deleted the rows in
	// [key, end), which were too many to name.
	Changed(after, upTo kv.Index, f func(key, end []byte, index kv.Index)) error
	// Close lets another Table use the Disk.
	Close()
}

// ErrBusy means that a Disk cannot accept a write now, and the caller should retry later.
var ErrBusy = errors.New("derived: the disk is busy")

// entryOverhead is an entry's approximate memory use besides its key and its value.
const entryOverhead = 64

// Table is a sorted map. Get, Scan and Err may be called concurrently with each other; other calls need exclusive use.
//
// After a failed read, reads may find nothing, and Err returns the cause until the next Load. So the owner must call
// Err before it acts on what it has read.
type Table struct {
	disk    Disk // may be nil
	spilled bool // some entries are on disk; the ones in changes take precedence
	changes changeMap
	bytes   int      // total size of changes
	index   kv.Index // the last commit that the entries include; 0 while they are incomplete
	saved   kv.Index // the last commit that the entries on disk include
	failure atomic.Pointer[error]
	failed  chan struct{} // gets a value when failure is set
}

// Open returns the named Table, which the caller must load and close. settings must describe everything besides the
// rows and the binary on which the entries depend. The Table stays in memory if the metadata store has no Disk for it.
func Open(store kv.Store, name, settings string) *Table {
	t := &Table{changes: newChangeMap(), failed: make(chan struct{}, 1)}
	if replica, ok := store.(interface {
		Derived(name, settings string) Disk
	}); ok && kv.ShareOf(store) == nil {
		t.disk = replica.Derived(name, settings)
	}
	if t.disk != nil {
		t.saved = t.disk.Saved()
		t.index, t.spilled = t.saved, t.saved != 0
	}
	return t
}

// Close releases the Disk. Nothing needs to be written.
func (t *Table) Close() {
	if t.disk != nil {
		t.disk.Close()
	}
}

// Err returns the first error since the last Load began.
func (t *Table) Err() error {
	if err := t.failure.Load(); err != nil {
		return *err
	}
	return nil
}

// Fail makes Err return err, unless err is nil.
func (t *Table) Fail(err error) {
	if err != nil && t.failure.CompareAndSwap(nil, new(err)) {
		select {
		case t.failed <- struct{}{}:
		default:
		}
	}
}

// Get returns the value of an entry, which must not be modified, or nil.
func (t *Table) Get(key string) []byte {
	_, value, changed := t.changes.Get(key)
	if changed || !t.spilled {
		return value
	}
	value, err := t.disk.Get(key)
	t.Fail(err)
	return value
}

// Set replaces an entry, or deletes it if value is nil. The Table keeps value.
func (t *Table) Set(key string, value []byte) {
	var old []byte
	var had bool
	// Once entries are on disk, a deletion must stay in changes as a nil tombstone.
	if value == nil && !t.spilled {
		_, old, had = t.changes.Delete(key)
	} else {
		_, old, had = t.changes.ReplaceOrInsert(key, value)
		t.bytes += entryOverhead + len(key) + len(value)
	}
	if had {
		t.bytes -= entryOverhead + len(key) + len(old)
	}
}

// Scan returns the entries with the given prefix in order, from the key prefix+from on. Keys come without the prefix,
// and are valid like their values until the next entry. The Table must not be changed meanwhile.
func (t *Table) Scan(prefix, from string) iter.Seq2[[]byte, []byte] {
	return func(yield func(rest, value []byte) bool) {
		// Merge the in-memory changes with the entries on disk. next is "" when no change is left.
		next, changed := t.changes.first(prefix, prefix+from)
		var buf []byte
		more := true
		yieldChange := func() {
			buf = append(buf[:0], next[len(prefix):]...)
			// A nil value is a tombstone, which is skipped.
			if more = changed == nil || yield(buf, changed); more {
				next, changed = t.changes.first(prefix, next+"\x00")
			}
		}
		if t.spilled {
			t.Fail(t.disk.Scan(prefix, from, func(key, value []byte) bool {
				replaced := false
				for more && next != "" && next <= string(key) {
					replaced = next == string(key)
					yieldChange()
				}
				more = more && (replaced || yield(key[len(prefix):], value))
				return more
			}))
		}
		for more && next != "" {
			yieldChange()
		}
	}
}
