package kvtest

import (
	"context"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Counting is a store that counts the rows that are read from it.
type Counting struct {
	kv.Store
	Rows atomic.Int64 // calls of Get, and of an iterator's Next
}

// Get implements kv.Store.
func (c *Counting) Get(ctx context.Context, s kv.Shard, key []byte) (kv.Value, error) {
	c.Rows.Add(1)
	return c.Store.Get(ctx, s, key)
}

// View implements kv.Store.
func (c *Counting) View(ctx context.Context, s kv.Shard) (kv.View, error) {
	v, err := c.Store.View(ctx, s)
	if err != nil {
		return nil, err
	}
	return countingView{v, &c.Rows}, nil
}

type countingView struct {
	kv.View
	rows *atomic.Int64
}

func (v countingView) Get(key []byte) (kv.Value, error) {
	v.rows.Add(1)
	return v.View.Get(key)
}

func (v countingView) Scan(o kv.ScanOptions) kv.Iterator {
	return countingIterator{v.View.Scan(o), v.rows}
}

type countingIterator struct {
	kv.Iterator
	rows *atomic.Int64
}

func (it countingIterator) Next() bool {
	it.rows.Add(1)
	return it.Iterator.Next()
}
