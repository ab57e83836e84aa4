package local

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
)

// The change log lists the keys of each commit, and is written in the commit's own Pebble batch. So unlike a watcher,
// an incremental copy resumes after a crash, or on another replica.
const (
	maxLoggedCommits = 1 << 20 // for each shard; a copy that falls further behind must start again
	minTrimmed       = 1024    // commits; every trim leaves a range tombstone, which slows reads
	sortedChanges    = 1 << 16 // keys that are read in one ordered pass
)

// RowWriter receives rows as they are stored; see package fsm. Its arguments are valid only during a call.
type RowWriter interface {
	Put(key, value []byte) error
	// Delete removes the keys in [key, end), or only key if end is empty.
	Delete(key, end []byte) error
}

// Snapshot is the durable state of all shards at one moment.
type Snapshot interface {
	// Indexes returns the last commit of each shard.
	Indexes() []kv.Index
	// Changes writes what turns an earlier snapshot with the given Indexes into this one. If the change log lacks a
	// commit, the error is kv.ErrCompacted.
	Changes(since []kv.Index, to RowWriter) error
	// Rows writes about limit bytes of rows, beginning at a stored key. It returns the key at which to continue, or nil
	// at the end.
	Rows(from []byte, limit int, to RowWriter) (next []byte, err error)
}

const changeKeyLen = len(fsm.ChangeLogPrefix) + 2 + 8

func appendChangeKey(to []byte, s kv.Shard, index kv.Index) []byte {
	to = binary.BigEndian.AppendUint16(append(to, fsm.ChangeLogPrefix...), uint16(s))
	return binary.BigEndian.AppendUint64(to, uint64(index))
}

// changesLen estimates the size of a batch's entry in the change log.
func changesLen(b *kv.Batch) (n int) {
	for i := range b.Ops {
		n += len(b.Ops[i].Key) + 3
	}
	return n
}

// logChanges adds the entry for b to pb. The caller must hold the shard's lock.
func (sh *shard) logChanges(pb *pebble.Batch, index kv.Index, b *kv.Batch) {
	if !sh.st.cfg.ChangeLog {
		return
	}
	entry := appendChangeKey(sh.mu.changes[:0], sh.id, index)
	for i := range b.Ops {
		if o := &b.Ops[i]; o.Kind == kv.OpDeleteRange {
			entry = appendChange(entry, o.Key, o.Value)
		} else {
			entry = appendChange(entry, o.Key, nil)
		}
	}
	_ = pb.Set(entry[:changeKeyLen], entry[changeKeyLen:], nil) // only an indexed batch can fail
	if cap(entry) <= kv.MaxKeyLen {
		sh.mu.changes = entry
	}
}

// TrimChangeLog removes the entries up to the given index of each shard, and those beyond the log's limit. copied may
// be nil.
func (st *pebbleStore) TrimChangeLog(ctx context.Context, copied []kv.Index) error {
	if !st.gate.enter() {
		return kv.ErrClosed
	}
	defer st.leave()
	for s, sh := range st.shards {
		last, from := st.Index(sh.id), kv.Index(sh.trimmed.Load())
		to := last - min(last, maxLoggedCommits)
		if !st.cfg.ChangeLog {
			to = last
		} else if s < len(copied) {
			to = max(to, min(copied[s], last))
		}
		if to < from+minTrimmed || st.guard.WaitsForSpace() {
			continue
		}
		if err := errors.Join(st.Err(), st.throttle(ctx)); err != nil {
			return err
		}
		err := st.db.DeleteRange(appendChangeKey(nil, sh.id, from), appendChangeKey(nil, sh.id, to+1), pebble.NoSync)
		if err != nil {
			return fmt.Errorf("local: trim the change log: %w", err)
		}
		sh.trimmed.Store(uint64(to))
	}
	return nil
}

type snapshot struct {
	ctx     context.Context
	rows    *pebble.Iterator // over all shards
	log     *pebble.Iterator
	indexes []kv.Index
}

// Snapshot calls read with a snapshot, which is valid during the call.
func (st *pebbleStore) Snapshot(ctx context.Context, read func(Snapshot) error) (err error) {
	if !st.gate.enter() {
		return kv.ErrClosed
	}
	defer st.leave()
	snap, s := st.db.NewSnapshot(), &snapshot{ctx: ctx}
	defer snap.Close()
	for _, sh := range st.shards {
		rec, err := fsm.ReadRecord(snap, sh.id)
		if err == nil {
			err = sh.await(ctx, rec.Index)
		}
		if err != nil {
			return st.readError(err)
		}
		s.indexes = append(s.indexes, rec.Index)
	}
	_, end := fsm.Span(kv.Shard(len(st.shards) - 1))
	if s.rows, err = snap.NewIter(&pebble.IterOptions{UpperBound: end}); err != nil {
		return st.readError(err)
	}
	defer s.rows.Close()
	if s.log, err = snap.NewIter(&pebble.IterOptions{LowerBound: []byte(fsm.ChangeLogPrefix)}); err != nil {
		return st.readError(err)
	}
	defer s.log.Close()
	err = read(s)
	if failure := cmp.Or(s.rows.Error(), s.log.Error()); failure != nil {
		return st.readError(failure)
	}
	return err
}

func (s *snapshot) Indexes() []kv.Index { return s.indexes }

func (s *snapshot) Changes(since []kv.Index, to RowWriter) error {
	for shard, last := range s.indexes {
		if shard >= len(since) || since[shard] > last {
			return fmt.Errorf("%w: shard %d has another history", kv.ErrCompacted, shard)
		}
		for index := since[shard] + 1; index <= last; {
			next, err := s.copyCommits(kv.Shard(shard), index, to)
			if err = cmp.Or(err, s.ctx.Err()); err != nil {
				return err
			}
			index = next
		}
	}
	return nil
}

// copyCommits copies the rows of some commits from index on, and returns the next index.
func (s *snapshot) copyCommits(shard kv.Shard, index kv.Index, to RowWriter) (kv.Index, error) {
	keys, want := make(map[string]bool), appendChangeKey(nil, shard, index)
	err := s.copy(fsm.RecordKey(shard), nil, to)
	for ok := s.log.SeekGE(want); err == nil && index <= s.indexes[shard] && len(keys) < sortedChanges; index++ {
		want = appendChangeKey(want[:0], shard, index)
		if !ok || !bytes.Equal(s.log.Key(), want) {
			return 0, cmp.Or(s.log.Error(), fmt.Errorf("%w: commit %d of shard %d", kv.ErrCompacted, index, shard))
		}
		for rest := derived.Fields(s.log.Value()); len(rest) > 0 && err == nil; {
			if key, end := rest.Next(), rest.Next(); len(end) > 0 {
				err = s.copy(fsm.AppendKey(nil, shard, key), fsm.AppendKey(nil, shard, end), to)
			} else if !keys[string(key)] { // saves an allocation for each counter
				keys[string(key)] = true
			}
		}
		ok = s.log.Next()
	}
	prefix := fsm.AppendKey(make([]byte, 0, fsm.PrefixLen+kv.MaxKeyLen+1), shard, nil)
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if err == nil {
			err = s.copy(append(prefix, key...), nil, to)
		}
	}
	return index, cmp.Or(err, s.log.Error())
}

// copy writes the current state of a stored key, or of the range [key, end). So the order of the commits does not
// matter.
func (s *snapshot) copy(key, end []byte, to RowWriter) error {
	// Without a limit, each seek for a deleted key would step over all the tombstones behind it.
	limit := end
	if len(limit) == 0 {
		limit = append(key, 0)
	}
	found := s.rows.SeekGEWithLimit(key, limit) == pebble.IterValid && bytes.Compare(s.rows.Key(), limit) < 0
	if found && len(end) == 0 {
		return s.put(to)
	}
	err := cmp.Or(s.rows.Error(), to.Delete(key, end))
	for found && err == nil {
		err = s.put(to)
		found = s.rows.NextWithLimit(limit) == pebble.IterValid && bytes.Compare(s.rows.Key(), limit) < 0
	}
	return cmp.Or(err, s.rows.Error())
}

func (s *snapshot) put(to RowWriter) error {
	value, err := s.rows.ValueAndErr()
	if err != nil {
		return err
	}
	return to.Put(s.rows.Key(), value)
}

func (s *snapshot) Rows(from []byte, limit int, to RowWriter) ([]byte, error) {
	for ok := s.rows.SeekGE(from); ok; ok = s.rows.Next() {
		if limit <= 0 {
			return bytes.Clone(s.rows.Key()), nil
		}
		if err := s.put(to); err != nil {
			return nil, err
		}
		limit -= len(s.rows.Key()) + len(s.rows.Value())
	}
	return nil, s.rows.Error()
}
