package kv

import "context"

// Peeker is a store that can return a value without copying it.
type Peeker interface {
	Peek(ctx context.Context, s Shard, key []byte) (Value, error)
}

// Peek is like Get, but the caller must not modify the data. In return, a cached value need not be copied.
func Peek(ctx context.Context, store Store, s Shard, key []byte) (Value, error) {
	if p, ok := store.(Peeker); ok {
		return p.Peek(ctx, s, key)
	}
	return store.Get(ctx, s, key)
}
