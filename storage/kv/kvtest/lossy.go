package kvtest

import (
	"context"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Lossy wraps a store to inject read failures into views, as when a compute-only node loses its server. No view fails
// until LoseAfter is called.
type Lossy struct {
	kv.Store
	left atomic.Int64 // reads up to and including the one that fails
}

// LoseAfter lets the given number of view reads succeed. The next one fails with kv.ErrUnavailable, and so do all later
// ones of its view.
func (l *Lossy) LoseAfter(reads int) { l.left.Store(int64(reads) + 1) }

// Lost reports whether a read has failed as LoseAfter arranged. If none has, the failure is canceled.
func (l *Lossy) Lost() bool { return l.left.Swap(0) <= 0 }

// View implements kv.Store.
func (l *Lossy) View(ctx context.Context, s kv.Shard) (kv.View, error) {
	v, err := l.Store.View(ctx, s)
	if err != nil {
		return nil, err
	}
	return &lossyView{View: v, store: l}, nil
}

type lossyView struct {
	kv.View
	store *Lossy
	lost  atomic.Bool
}

func (v *lossyView) read() bool {
	// While no failure is armed, left only grows more negative.
	if v.store.left.Add(-1) == 0 {
		v.lost.Store(true)
	}
	return !v.lost.Load()
}

func (v *lossyView) Get(key []byte) (kv.Value, error) {
	if !v.read() {
		return kv.Value{}, kv.ErrUnavailable
	}
	return v.View.Get(key)
}

func (v *lossyView) Scan(o kv.ScanOptions) kv.Iterator { return lossyIterator{v.View.Scan(o), v} }

type lossyIterator struct {
	kv.Iterator
	view *lossyView
}

func (it lossyIterator) First() bool            { return it.view.read() && it.Iterator.First() }
func (it lossyIterator) Next() bool             { return it.view.read() && it.Iterator.Next() }
func (it lossyIterator) SeekGE(key []byte) bool { return it.view.read() && it.Iterator.SeekGE(key) }

func (it lossyIterator) Close() error {
	if err := it.Iterator.Close(); err != nil || !it.view.lost.Load() {
		return err
	}
	return kv.ErrUnavailable
}
