package object

import (
	"cmp"
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// loadShards returns the shard map, and a function that generates IDs for new buckets.
//
// The map does not change while a node runs. A node that can use an external object index overlays a rows.Spread at
// startup: a range of unused bucket IDs that is distributed over all shards. That happens before any bucket can get an
// ID in the range.
func loadShards(ctx context.Context, cfg *Config) (_ *rows.ShardMap, newID func() rows.BucketID, err error) {
	embedded := cmp.Or(cfg.EmbeddedShards, cfg.Store.Shards())
	m, err := loadShardMap(ctx, cfg.Store, embedded)
	// If all shards are embedded, there is no external index and no spread is needed.
	if err != nil || embedded == cfg.Store.Shards() {
		return m, rows.NewBucketID, err
	}
	data, err := loadOrCreate(ctx, cfg.Store, rows.CtlSpread, func() ([]byte, error) {
		used, err := usedBucketIDs(ctx, cfg.Store)
		if len(used) > 0 && cfg.ExternalIndex() { // a new spread would map existing buckets to the wrong shards
			return nil, errors.New(
				"the metadata store has lost the row that assigns buckets to shards; restore a backup")
		}
		return rows.NewSpread(used, cfg.Store.Shards()).Encode(), err
	})
	if err != nil {
		return nil, nil, err
	}
	spread, err := rows.DecodeSpread(data)
	if err != nil {
		return nil, nil, err
	}
	m.Overlay(spread, func(s kv.Shard) kv.Shard { return s })
	return m, func() rows.BucketID {
		if cfg.ExternalIndex() {
			return spread.NewBucketID()
		}
		return rows.NewBucketID()
	}, m.Validate(cfg.Store.Shards())
}

// loadShardMap reads the shard map. If the metadata store is new, it creates a map for a number of shards.
func loadShardMap(ctx context.Context, store kv.Store, shards int) (*rows.ShardMap, error) {
	m := new(rows.ShardMap)
	data, err := loadOrCreate(ctx, store, rows.CtlShards, func() ([]byte, error) {
		return rows.Encode(rows.NewShardMap(shards)), nil
	})
	if err == nil {
		err = rows.Decode(data, m)
	}
	return m, cmp.Or(err, m.Validate(shards))
}

// loadOrCreate returns a control shard row that is written once.
func loadOrCreate(ctx context.Context, store kv.Store, row string, create func() ([]byte, error)) ([]byte, error) {
	var v kv.Value
	err := controlstore.Update(ctx, store, "shard map", func(b *kv.Batch) (err error) {
		if v, err = store.Get(ctx, kv.Control, []byte(row)); errors.Is(err, kv.ErrNotFound) {
			v.Data, err = create()
			b.IfAbsent([]byte(row))
			b.Put([]byte(row), v.Data)
		}
		return err
	})
	return v.Data, err
}

// usedBucketIDs returns the IDs of the buckets that exist, or are being created or deleted.
func usedBucketIDs(ctx context.Context, store kv.Store) (ids []rows.BucketID, err error) {
	view, err := store.View(ctx, kv.Control)
	if err != nil {
		return nil, err
	}
	for _, prefix := range []string{rows.CtlName, rows.CtlIntent} {
		it := view.Scan(kv.ScanOptions{Lower: []byte(prefix), Upper: keys.PrefixEnd([]byte(prefix))})
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			var in rows.Intent
			if prefix == rows.CtlName {
				err = rows.Decode(it.Value(), &in.Bucket)
			} else {
				err = rows.Decode(it.Value(), &in)
			}
			ids = append(ids, rows.BucketID(in.Bucket.ID))
		}
		err = errors.Join(err, it.Close())
	}
	return ids, errors.Join(err, view.Close())
}

// FoldShards updates the shard map after an external object index was copied into store. fold maps each old shard to
// the shard that received its rows. No Service may be using the metadata store.
func FoldShards(ctx context.Context, store kv.Store, fold func(kv.Shard) kv.Shard) error {
	m, err := loadShardMap(ctx, store, store.Shards())
	if err != nil {
		return err
	}
	return controlstore.Update(ctx, store, "shard map", func(b *kv.Batch) error {
		v, err := store.Get(ctx, kv.Control, []byte(rows.CtlSpread))
		if err != nil {
			return err
		}
		spread, err := rows.DecodeSpread(v.Data)
		if err != nil {
			return err
		}
		m.Overlay(spread, fold)
		b.Put([]byte(rows.CtlShards), rows.Encode(m))
		b.Delete([]byte(rows.CtlSpread))
		return m.Validate(store.Shards())
	})
}
