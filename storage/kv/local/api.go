package local

import (
	"context"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/derived"
	"github.com/aureole-cloud/aureole/storage/pebbledb"
)

// Store implements kv.Store with Pebble.
type Store struct{ methods }

// methods is the method set of Store; pebbleStore implements and documents them. The interface exists to reduce build
// time: every package that can reach a Pebble type through fields, even unexported ones, compiles Pebble's generic code
// again, which takes more than a second each time.
type methods interface {
	kv.Store
	derivedDisk(name, settings string) derived.Disk
	Checkpoint(dir string) error

	// Replication.
	Apply(ctx context.Context, s kv.Shard, b *kv.Batch, position uint64) (kv.Index, error)
	Position(s kv.Shard) uint64
	Index(s kv.Shard) kv.Index
	Sync() error
	Export(s kv.Shard, begin func(position uint64) error, row func(key, value []byte) error) error
	Import(ctx context.Context, s kv.Shard, position uint64, next func() (key, value []byte, err error)) error
	ImportFrom(ctx context.Context, from *Store, s kv.Shard, position uint64) error

	// Incremental copies.
	Snapshot(ctx context.Context, read func(Snapshot) error) error
	TrimChangeLog(ctx context.Context, copied []kv.Index) error

	// Disk space.
	Admit(ctx context.Context, b *kv.Batch) error
	Usage() kv.Usage
	Size(s kv.Shard, lower, upper []byte) uint64
	Free() (uint64, bool)
	Full() bool
	Freed(s kv.Shard, bytes uint64)
	Compact(ctx context.Context) (freed uint64, err error)

	// Failures and corruption.
	Err() error
	Fail(cause error)
	Verify(ctx context.Context) (files, damaged int, err error)
	Damaged() []*pebbledb.DamageError
	OnDamage(f func(error) error)
}
