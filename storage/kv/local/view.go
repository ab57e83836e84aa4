package local

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync/atomic"

	"github.com/cockroachdb/pebble/v2"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/fsm"
)

// view is a Pebble snapshot of a shard in which everything is durable.
type view struct {
	st     *pebbleStore
	shard  kv.Shard
	rows   *cachedReader
	snap   *pebble.Snapshot
	filter *keyFilter // may be nil
	index  kv.Index
	closed atomic.Bool
}

// View takes a snapshot and waits until all of it is durable.
func (st *pebbleStore) View(ctx context.Context, s kv.Shard) (kv.View, error) {
	// The matching leave is in view.Close, so an open view delays the store's Close.
	sh, err := st.enter(s)
	if err != nil {
		return nil, err
	}
	filter := sh.rows.filter.Load()
	ready := filter != nil && filter.ready.Load()
	v := &view{st: st, shard: s, rows: &sh.rows, snap: st.db.NewSnapshot()}
	if ready && filter == sh.rows.filter.Load() {
		// Use only a filter that was complete before the snapshot. A later one may lack keys that have been deleted
		// since.
		v.filter = filter
	}
	st.views.Add(1)
	rec, err := fsm.ReadRecord(v.snap, s) // the record in the snapshot has the right index, so no lock is needed
	if err == nil {
		err = sh.await(ctx, rec.Index)
	}
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		_ = v.Close()
		return nil, st.readError(err)
	}
	v.index = rec.Index
	return v, nil
}

func (v *view) Index() kv.Index { return v.index }

func (v *view) Get(key []byte) (kv.Value, error) {
	if v.closed.Load() {
		return kv.Value{}, kv.ErrClosed
	}
	stored := fsm.AppendKey(make([]byte, 0, 128), v.shard, key)
	if v.filter.lacks(stored) {
		return kv.Value{}, kv.ErrNotFound
	}
	// A cached row is valid for the snapshot if it was written no later than v.index.
	if value, ok := v.rows.unchangedSince(v.index, stored); ok {
		return value, nil
	}
	value, err := get(v.snap, v.shard, key)
	if err != nil && !errors.Is(err, kv.ErrNotFound) {
		err = v.st.readError(err)
	}
	return value, err
}

func (v *view) Scan(o kv.ScanOptions) kv.Iterator {
	if v.closed.Load() {
		return &iterator{err: kv.ErrClosed}
	}
	if o.Upper != nil && bytes.Compare(o.Lower, o.Upper) > 0 {
		o.Upper = o.Lower
	}
	lower, upper := fsm.UserBounds(v.shard, o.Lower, o.Upper)
	it := &iterator{st: v.st, shard: v.shard, upper: upper}
	it.it, it.err = v.snap.NewIter(&pebble.IterOptions{LowerBound: lower, UpperBound: upper})
	return it
}

// Close releases the snapshot. It may be called several times.
func (v *view) Close() error {
	if !v.closed.CompareAndSwap(false, true) {
		return nil
	}
	err := v.snap.Close()
	v.st.views.Add(-1)
	v.st.leave()
	return err
}

// iterator iterates over the user's keys of a shard.
type iterator struct {
	st *pebbleStore
	// it is nil after Close, or if the iterator could not be opened.
	it    *pebble.Iterator
	shard kv.Shard
	upper []byte // the upper bound, as a Pebble key
	seek  []byte // scratch: a Pebble key
	value []byte // value of the current key, with its revision; nil until it is read
	err   error
}

func (i *iterator) First() bool { return i.it != nil && i.moved(i.it.First()) }
func (i *iterator) Last() bool  { return i.it != nil && i.moved(i.it.Last()) }
func (i *iterator) Next() bool  { return i.it != nil && i.moved(i.it.Next()) }
func (i *iterator) Prev() bool  { return i.it != nil && i.moved(i.it.Prev()) }

func (i *iterator) SeekGE(key []byte) bool {
	if i.it == nil {
		return false
	}
	i.seek = fsm.AppendKey(i.seek[:0], i.shard, key)
	return i.moved(i.it.SeekGE(i.seek))
}

func (i *iterator) SeekLT(key []byte) bool {
	if i.it == nil {
		return false
	}
	i.seek = fsm.AppendKey(i.seek[:0], i.shard, key)
	return i.moved(i.it.SeekLT(i.seek))
}

func (i *iterator) moved(ok bool) bool {
	i.value = nil
	if !ok && i.err == nil {
		i.err = i.it.Error() // Pebble drops its error at the next seek
	}
	return ok && i.err == nil
}

func (i *iterator) Valid() bool { return i.it != nil && i.err == nil && i.it.Valid() }

func (i *iterator) Key() []byte { return i.it.Key()[fsm.PrefixLen:] }

// stored returns the current value with its revision. It reads the value only when it is called, so a listing that
// needs only keys does not read the blocks with values.
func (i *iterator) stored() []byte {
	if i.value != nil {
		return i.value
	}
	v, err := i.it.ValueAndErr()
	if err == nil && len(v) < fsm.RevisionLen {
		err = fmt.Errorf("%w: key %q", fsm.ErrCorrupt, i.Key())
	}
	if err != nil {
		if i.err == nil {
			i.err = err
		}
		// Return an empty value with revision 0; Close reports the error.
		v = make([]byte, fsm.RevisionLen)
	}
	i.value = v
	return v
}

func (i *iterator) Value() []byte { return i.stored()[fsm.RevisionLen:] }

func (i *iterator) Revision() kv.Index {
	rev, _, _ := fsm.Split(i.stored())
	return rev
}

func (i *iterator) Close() error {
	if i.it == nil {
		return i.err
	}
	i.err = i.st.readError(cmp.Or(i.err, i.it.Close()))
	i.it = nil
	return i.err
}
