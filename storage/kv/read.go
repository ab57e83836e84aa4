package kv

import (
	"context"
	"time"
)

// ReadBudget is the time after which a long scan should stop and continue in a new View. An external database aborts a
// View after 30 seconds.
const ReadBudget = 5 * time.Second

// Read calls read with a View of a shard, and closes the View. If closing fails, Read returns that error instead of the
// result of read: the View may have come from a deposed primary, so even a "not found" result is unreliable.
//
// The function read may only collect data, for use after Read has returned nil. A View can hold one of a few
// connections, so read must not wait for a client or a device, nor use an index shard by other means than its View.
func Read(ctx context.Context, s Store, shard Shard, read func(View) error) (err error) {
	view, err := s.View(ctx, shard)
	if err != nil {
		return err
	}
	defer func() {
		if unconfirmed := view.Close(); unconfirmed != nil {
			err = unconfirmed
		}
	}()
	return read(view)
}

// Database is an external database with index shards. There every read is a round trip, so a Database can look at
// many shards at once. The results are hints for work that is repeated: they may be stale, and may leave out shards
// that are unavailable. The list of shards must not be empty.
type Database interface {
	// Occupied returns the given shards that have a key within the bounds, in ascending order.
	Occupied(ctx context.Context, shards []Shard, o ScanOptions) ([]Shard, error)
	// CountRows returns the number of keys within the bounds in all of the shards together.
	CountRows(ctx context.Context, shards []Shard, o ScanOptions) (int64, error)
}

// DatabaseOf returns the database that has the index shards of a store now; nil if they are embedded.
func DatabaseOf(s Store) Database {
	if external, ok := s.(interface{ Database() Database }); ok {
		return external.Database()
	}
	return nil
}

// Occupied filters the given index shards down to those that may have keys within the bounds. With embedded shards,
// where a View is cheap, these are all of them.
func Occupied(ctx context.Context, s Store, shards []Shard, o ScanOptions) ([]Shard, error) {
	if db := DatabaseOf(s); db != nil && len(shards) > 0 {
		return db.Occupied(ctx, shards, o)
	}
	return shards, nil
}

// CountRows returns the approximate number of keys within the bounds in all index shards.
func CountRows(ctx context.Context, s Store, o ScanOptions) (n int64, _ error) {
	if db := DatabaseOf(s); db != nil {
		return db.CountRows(ctx, IndexShards(s), o)
	}
	for _, shard := range IndexShards(s) {
		err := Read(ctx, s, shard, func(view View) error {
			it := view.Scan(o)
			for ok := it.First(); ok && ctx.Err() == nil; ok = it.Next() {
				n++
			}
			return it.Close()
		})
		if err != nil {
			return 0, err
		}
	}
	return n, ctx.Err()
}

// IndexShards returns all shards of a store except the control shard, in ascending order.
func IndexShards(s Store) []Shard {
	shards := make([]Shard, s.Shards()-1)
	for i := range shards {
		shards[i] = Shard(i + 1)
	}
	return shards
}

type localKey struct{}

// WithLocalReads returns a context whose reads of index shards may come from this node's replica as it is, which saves
// a follower the round trip to the leader. It does not affect the control shard; for that, see [AllowStale].
//
// A local read returns only committed data, and includes everything that this node has read or committed in the shard
// before. So it is safe in two cases: if a commit is conditioned on what was read, or if the same request has already
// made a linearizable read of the shard. Nothing that was read this way may enter a cache.
func WithLocalReads(ctx context.Context) context.Context {
	return context.WithValue(ctx, localKey{}, true)
}

// ReadsLocally reports whether [WithLocalReads] applies to a read of a shard.
func ReadsLocally(ctx context.Context, s Shard) bool {
	return s != Control && ctx.Value(localKey{}) != nil
}
