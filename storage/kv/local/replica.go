package local

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"

	"github.com/cockroachdb/pebble/v2"
	"github.com/cockroachdb/pebble/v2/objstorage/objstorageprovider"
	"github.com/cockroachdb/pebble/v2/sstable"
	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
)

// The methods in this file let a store serve as the state machine of a replicated log. They must not be mixed with
// Commit.

// Apply applies the entry at a position of a shard's log; a nil batch only moves the position. The entry is durable in
// the log, so its changes are visible at once and are not synced. Watchers share the keys and values of b, so nobody
// may change them afterwards. The errors are those of [fsm.Machine.Apply].
func (st *pebbleStore) Apply(ctx context.Context, s kv.Shard, b *kv.Batch, position uint64) (kv.Index, error) {
	sh, err := st.enter(s)
	if err != nil {
		return 0, err
	}
	defer st.leave()
	if err := errors.Join(st.Err(), st.throttleCommit(ctx, s)); err != nil {
		return 0, err
	}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	pb := st.db.NewBatch()
	defer pb.Close()
	if b == nil {
		if err := sh.mu.machine.Skip(pb, position); err != nil {
			return 0, err
		}
		return 0, st.db.Apply(pb, pebble.NoSync)
	}
	event, err := sh.event(b, slices.Clip)
	if err != nil {
		return 0, st.readError(err)
	}
	index, refusal := sh.mu.machine.Apply(pb, &sh.rows, b, position)
	if refusal != nil && !errors.Is(refusal, kv.ErrConditionFailed) && !errors.Is(refusal, kv.ErrInvalid) {
		return 0, st.readError(refusal)
	}
	if refusal == nil {
		sh.journal(pb, index, b, event)
		sh.logChanges(pb, index, b)
		sh.sampleDeletes(b)
	}
	// pb is applied even after a refusal, because it advances the log position.
	if err := sh.rows.write(b, func() error { return st.db.Apply(pb, pebble.NoSync) }); err != nil {
		return 0, st.guard.Fail("apply", "store", err)
	}
	if refusal != nil {
		st.conflict.Add(1)
		return 0, refusal
	}
	sh.rows.keepCounters(b, index, sh.mu.machine.Counters())
	sh.addCounters(&event, b)
	sh.publish(index, event)
	sh.renewFilter()
	st.commits.Add(1)
	return index, nil
}

// publish shows the commits up to index to readers and watchers. The caller must hold the shard's lock.
func (sh *shard) publish(index kv.Index, event heldEvent) {
	sh.tail.append(index, event)
	sh.durable.advance(index)
}

// Position returns the position of the last log entry that was applied to a shard, which must exist.
func (st *pebbleStore) Position(s kv.Shard) uint64 {
	sh := st.shards[s]
	sh.mu.Lock()
	defer sh.mu.Unlock()
	return sh.mu.machine.Record().Position
}

// Index returns the index of the last commit that readers of a shard can see. The shard must exist.
func (st *pebbleStore) Index(s kv.Shard) kv.Index { return kv.Index(st.shards[s].durable.index.Load()) }

// Sync makes everything durable that was applied.
func (st *pebbleStore) Sync() error {
	if !st.gate.enter() {
		return kv.ErrClosed
	}
	defer st.leave()
	return errors.Join(st.db.LogData(nil, pebble.Sync), st.Err())
}

// Export calls begin with the log position of a snapshot of a shard, and then row with each of its keys and values as
// they are stored, in order.
func (st *pebbleStore) Export(s kv.Shard, begin func(position uint64) error, row func(key, value []byte) error) error {
	if _, err := st.enter(s); err != nil {
		return err
	}
	defer st.leave()
	snap := st.db.NewSnapshot()
	defer snap.Close()
	rec, err := fsm.ReadRecord(snap, s)
	if err == nil {
		err = begin(rec.Position)
	}
	if err != nil {
		return st.readError(err)
	}
	lower, upper := fsm.Span(s)
	it, err := snap.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	if err != nil {
		return err
	}
	for ok := it.First(); ok && err == nil; ok = it.Next() {
		var value []byte
		if value, err = it.ValueAndErr(); err == nil {
			err = row(it.Key(), value)
		}
	}
	return st.readError(errors.Join(err, it.Close()))
}

// Import replaces a shard with the rows of an Export, atomically and durably, unless the shard has reached their
// position by then. next returns io.EOF after the last row. Open views keep what they show; watchers get
// kv.ErrCompacted. A shard must have only one Import at a time.
func (st *pebbleStore) Import(
	ctx context.Context, s kv.Shard, position uint64, next func() (key, value []byte, err error),
) error {
	sh, err := st.enter(s)
	if err != nil {
		return err
	}
	defer st.leave()
	// Inside the store's directory, so that mirrorfs replicates the tables.
	dir := st.cfg.FS.PathJoin(st.cfg.Dir, fmt.Sprint("import-", s))
	if err := errors.Join(st.cfg.FS.RemoveAll(dir), st.cfg.FS.MkdirAll(dir, 0o700)); err != nil {
		return fmt.Errorf("local: import shard %d: %w", s, err)
	}
	defer st.cfg.FS.RemoveAll(dir)
	var tables []string
	for from, end := fsm.Span(s); !bytes.Equal(from, end); {
		name := st.cfg.FS.PathJoin(dir, fmt.Sprint(len(tables)))
		if from, err = st.writeTable(name, from, end, next); err != nil {
			return fmt.Errorf("local: import shard %d: %w", s, err)
		}
		tables = append(tables, name)
	}
	sh.mu.Lock()
	defer sh.mu.Unlock()
	if err := st.Err(); err != nil || position <= sh.mu.machine.Record().Position {
		return err
	}
	// A nil batch invalidates all of the shard's cached rows.
	if err := errors.Join(sh.rows.write(nil, func() error { return st.db.Ingest(ctx, tables) }), st.Err()); err != nil {
		return fmt.Errorf("local: import shard %d: %w", s, err)
	}
	m, err := fsm.NewMachine(st.db, s)
	if err != nil {
		return st.guard.Fail("import", "store", err)
	}
	sh.mu.machine = m
	// A lost event makes watchers fail with kv.ErrCompacted.
	sh.publish(m.Record().Index, heldEvent{lost: true})
	return nil
}

// ImportFrom is an Import of the same shard of another store.
func (st *pebbleStore) ImportFrom(ctx context.Context, from *Store, s kv.Shard, position uint64) error {
	var failure error
	next, stop := iter.Pull2(func(yield func(key, value []byte) bool) {
		failure = from.Export(s, func(uint64) error { return nil }, func(key, value []byte) error {
			if !yield(key, value) {
				return context.Canceled
			}
			return ctx.Err()
		})
	})
	defer stop()
	return st.Import(ctx, s, position, func() ([]byte, []byte, error) {
		key, value, ok := next()
		if !ok {
			return nil, nil, cmp.Or(failure, io.EOF)
		}
		return key, value, nil
	})
}

// writeTable writes rows to a table until it has the size of a memtable, and returns the key at which the next one
// begins. The table deletes all older rows of its range. Unlike an excise, that takes nothing away from open snapshots.
func (st *pebbleStore) writeTable(
	name string, from, end []byte, next func() (key, value []byte, err error),
) (_ []byte, err error) {
	f, err := st.cfg.FS.Create(name, vfs.WriteCategoryUnspecified)
	if err != nil {
		return nil, err
	}
	w := sstable.NewWriter(objstorageprovider.NewFileWritable(f), st.tableOptions)
	defer func() { err = errors.Join(err, w.Close()) }()
	for size := uint64(0); ; {
		key, value, err := next()
		switch {
		case err == io.EOF:
			return end, w.DeleteRange(from, end)
		case err != nil:
			return nil, err
		case bytes.Compare(key, from) < 0 || bytes.Compare(key, end) >= 0:
			return nil, fmt.Errorf("%w: key %q is out of place", fsm.ErrCorrupt, key)
		}
		if err := w.Set(key, value); err != nil {
			return nil, err
		}
		if size += uint64(len(key) + len(value)); size >= st.cfg.MemTableBytes {
			end = append(bytes.Clone(key), 0)
			return end, w.DeleteRange(from, end)
		}
	}
}

// Fail makes the store refuse all further changes, as after an error of its device.
func (st *pebbleStore) Fail(cause error) { _ = st.guard.Fail("stop", "store", cause) }
