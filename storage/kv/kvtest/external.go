package kvtest

import (
	"context"
	"errors"
	"slices"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// External wraps a store so that its index shards simulate the limits and failures of an external database. Keys are
// limited to 3,070 bytes, and a View expires after 30 seconds.
type External struct {
	kv.Store
	RowDelay time.Duration // time that a step of an iterator takes

	Unassigned atomic.Bool  // all index shards are assigned to other nodes
	Reads      atomic.Int64 // calls of Get and View for index shards
	Commits    atomic.Int64 // calls of Commit for index shards
	Nested     atomic.Int64 // reads and commits made while a View was open
	// FailAt injects a failure into the read that brings Reads to this value. A Get fails at once. A View acts as if it
	// came from a deposed primary: it has no rows, and only Close fails.
	FailAt atomic.Int64

	views atomic.Int64
}

// Assigned implements kv.Assigned.
func (e *External) Assigned(_ context.Context, outer kv.Store) ([]kv.Shard, error) {
	if e.Unassigned.Load() {
		return nil, nil
	}
	return kv.IndexShards(outer), nil
}

// Database implements kv.DatabaseOf.
func (e *External) Database() kv.Database { return e }

// Occupied implements kv.Database.
func (e *External) Occupied(ctx context.Context, shards []kv.Shard, o kv.ScanOptions) (some []kv.Shard, err error) {
	for i := 0; i < len(shards) && err == nil; i++ {
		var n int64
		if n, err = e.CountRows(ctx, shards[i:i+1], o); n > 0 {
			some = append(some, shards[i])
		}
	}
	return some, err
}

// CountRows implements kv.Database.
func (e *External) CountRows(ctx context.Context, shards []kv.Shard, o kv.ScanOptions) (n int64, err error) {
	for i := 0; i < len(shards) && err == nil; i++ {
		err = kv.Read(ctx, e.Store, shards[i], func(v kv.View) error {
			rows, err := scan(v, o, false)
			n += int64(len(rows))
			return err
		})
	}
	return n, err
}

func (e *External) readFails() bool {
	e.Nested.Add(min(e.views.Load(), 1))
	return e.Reads.Add(1) == e.FailAt.Load()
}

// Commit implements kv.Store.
func (e *External) Commit(ctx context.Context, s kv.Shard, b *kv.Batch) (kv.Result, error) {
	if s != kv.Control {
		e.Commits.Add(1)
		e.Nested.Add(min(e.views.Load(), 1))
		if slices.ContainsFunc(b.Ops, func(o kv.Op) bool { return len(o.Key) >= 3070 }) {
			return kv.Result{}, kv.ErrTooLarge
		}
	}
	return e.Store.Commit(ctx, s, b)
}

// Get implements kv.Store.
func (e *External) Get(ctx context.Context, s kv.Shard, key []byte) (kv.Value, error) {
	if s != kv.Control && e.readFails() {
		return kv.Value{}, kv.ErrUnavailable
	}
	return e.Store.Get(ctx, s, key)
}

// View implements kv.Store.
func (e *External) View(ctx context.Context, s kv.Shard) (kv.View, error) {
	v, err := e.Store.View(ctx, s)
	if err != nil || s == kv.Control {
		return v, err
	}
	// Deferred so that readFails does not count this view as nested in itself.
	defer e.views.Add(1)
	return &externalView{v, e, time.Now(), e.readFails()}, nil
}

type externalView struct {
	kv.View
	store  *External
	opened time.Time
	stale  bool
}

func (v *externalView) Get(key []byte) (kv.Value, error) {
	if v.stale {
		return kv.Value{}, kv.ErrNotFound
	}
	return v.View.Get(key)
}

func (v *externalView) Scan(o kv.ScanOptions) kv.Iterator {
	if v.stale {
		o.Upper = o.Lower
	}
	return slowIterator{v.View.Scan(o), v.store.RowDelay}
}

func (v *externalView) Close() error {
	v.store.views.Add(-1)
	if v.stale || time.Since(v.opened) > 30*time.Second {
		return errors.Join(kv.ErrUnavailable, v.View.Close())
	}
	return v.View.Close()
}

type slowIterator struct {
	kv.Iterator
	delay time.Duration
}

func (it slowIterator) Next() bool {
	time.Sleep(it.delay)
	return it.Iterator.Next()
}
