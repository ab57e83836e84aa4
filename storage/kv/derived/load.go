package derived

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A Table on a Disk is written at least once in saveEvery commits. A Disk must know the changes of the last JournalLen
// commits, which leaves room for those that a node applies before its tables are loaded.
const saveEvery, JournalLen = 2048, 32 << 10

// A Table that is computed from more than manyRows rows moves to its Disk even if it has few entries.
const manyRows = 16 << 10

// Source describes what a Table is computed from.
type Source struct {
	// Ranges holds the row keys. Ranges must not overlap. A nil bound is the beginning or the end of the shard.
	Ranges []kv.ScanOptions
	// Set updates the entries for one row. The revision 0 means that the row does not exist. Set may get the same state
	// again, and must not keep its arguments. If Ranges is sorted, the rows of one Load are too.
	Set func(key []byte, v kv.Value)
}

// Prefix returns the range of the keys with the given prefix.
func Prefix(p string) kv.ScanOptions {
	return kv.ScanOptions{Lower: []byte(p), Upper: keys.PrefixEnd([]byte(p))}
}

// overlaps reports whether the Source's ranges contain key or, if end is not nil, any key in [key, end).
func (s Source) overlaps(key, end []byte) bool {
	return slices.ContainsFunc(s.Ranges, func(r kv.ScanOptions) bool {
		return (bytes.Compare(key, r.Lower) >= 0 || bytes.Compare(end, r.Lower) > 0) &&
			(r.Upper == nil || bytes.Compare(key, r.Upper) < 0)
	})
}

// Subscribe runs a subscription whose List calls Load. A second after a failed read, the subscription restarts.
func (t *Table) Subscribe(ctx context.Context, sub *kv.Subscription) {
	for {
		run, stop := context.WithCancel(ctx)
		ended := make(chan struct{})
		go func() {
			defer close(ended)
			sub.Run(run)
		}()
		err := t.awaitFailure(ended)
		stop()
		<-ended
		if err == nil || ctx.Err() != nil || errors.Is(err, kv.ErrClosed) {
			return
		}
		sub.Logger.Warn("a derived table is unreadable; rebuilding it", "err", err)
		select {
		case <-ctx.Done():
			return
		case <-time.After(time.Second):
		}
	}
}

// awaitFailure returns the next error that Load has not recovered from, or nil once ended is closed.
func (t *Table) awaitFailure(ended <-chan struct{}) (err error) {
	for err == nil {
		select {
		case <-ended:
			return nil
		case <-t.failed:
			err = t.Err()
		}
	}
	return err
}

// Load brings the Table to the commit of a snapshot: by [Table.Resume] if possible, and otherwise by deleting all
// entries and reading all rows.
func (t *Table) Load(ctx context.Context, v kv.View, s Source) error {
	if err := t.Resume(ctx, v, s); err == nil || ctx.Err() != nil {
		return err
	}
	t.changes.Clear(false)
	// Clearing spilled hides the entries on disk, and makes the next save replace them.
	t.spilled, t.bytes, t.index = false, 0, 0
	t.failure.Store(nil)
	rows := 0
	for _, r := range s.Ranges {
		it := v.Scan(r)
		for ok := it.First(); ok && ctx.Err() == nil && t.Err() == nil; ok = it.Next() {
			s.Set(it.Key(), kv.Value{Data: it.Value(), Revision: it.Revision()})
			if rows++; t.due() || rows > manyRows && t.disk != nil && !t.spilled {
				t.saveOrSlowDown()
			}
		}
		t.Fail(cmp.Or(it.Close(), ctx.Err()))
	}
	return t.finish(v)
}

// Resume is like Load, but reads only the rows that have changed. If it cannot know those rows, it changes nothing and
// returns kv.ErrCompacted.
func (t *Table) Resume(ctx context.Context, v kv.View, s Source) error {
	// unnamed is set by a range deletion whose individual keys are unknown.
	changed, unnamed := map[string]bool{}, false
	// Index 0 means that the entries are incomplete.
	if t.Err() != nil || t.index == 0 || t.Changed(t.index, v.Index(), func(key, end []byte, _ kv.Index) {
		if s.overlaps(key, end) {
			changed[string(key)], unnamed = true, unnamed || end != nil
		}
	}) != nil || unnamed {
		return kv.ErrCompacted
	}
	for _, key := range slices.Sorted(maps.Keys(changed)) {
		value, err := v.Get([]byte(key))
		if err = cmp.Or(ctx.Err(), t.Err(), err); err != nil && !errors.Is(err, kv.ErrNotFound) {
			t.failure.Store(&err) // the entries do not match any commit
			return err
		}
		s.Set([]byte(key), value)
		if t.due() {
			t.saveOrSlowDown() // with the old index, so that the same rows are read again after a crash
		}
	}
	return t.finish(v)
}

func (t *Table) finish(v kv.View) error {
	t.index = v.Index()
	if t.spilled {
		t.saveOrSlowDown()
	}
	return t.Err()
}

// Changed behaves like [Disk.Changed].
func (t *Table) Changed(after, upTo kv.Index, f func(key, end []byte, index kv.Index)) error {
	if t.disk == nil {
		return kv.ErrCompacted
	}
	return t.disk.Changed(after, upTo, f)
}

// Advance records that the entries reflect all commits up to index, and saves them if that is due. The owner calls
// Advance after each commit.
func (t *Table) Advance(index kv.Index) {
	t.index = index
	if t.due() {
		// After a failure the changes stay in memory, and the next call retries.
		_ = t.save()
	}
}

// due reports whether the unsaved changes are too large, or the entries on disk too many commits behind.
func (t *Table) due() bool {
	return t.disk != nil && (t.bytes > t.disk.Limit() || t.spilled && t.index >= t.saved+saveEvery)
}

func (t *Table) saveOrSlowDown() {
	if errors.Is(t.save(), ErrBusy) {
		time.Sleep(10 * time.Millisecond)
	}
}

// save moves the changes to the Disk. After an error, they stay in memory.
func (t *Table) save() error {
	if err := t.Err(); err != nil {
		return err
	}
	err := t.disk.Write(t.changes.all(), t.index, !t.spilled)
	if err == nil {
		t.changes.Clear(false)
		t.spilled, t.bytes, t.saved = true, 0, t.index
	}
	return err
}
