package collector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ErrRowLost is reported by FindMissing if the row with an object's inline data or blob list is missing.
var ErrRowLost = errors.New("the metadata store has lost a row that locates the object data")

// Scope selects the keys of a bucket from From to just before To. An empty To is the bucket's end. A nil Scope selects
// all buckets.
type Scope struct {
	Bucket   rows.BucketID
	From, To string
}

// KeyScope selects one key.
func KeyScope(bucket rows.BucketID, key string) *Scope { return &Scope{bucket, key, key + "\x00"} }

// Span returns the selected rows of a family.
func (s *Scope) Span(family byte) kv.ScanOptions {
	if s == nil {
		return kv.ScanOptions{Lower: []byte{family}, Upper: []byte{family + 1}}
	}
	span := rows.Span(family, s.Bucket, nil)
	if family == rows.FamBucketState {
		return span
	}
	first := func(key string) []byte {
		if family == rows.FamObject {
			return rows.ObjectKey(s.Bucket, key)
		}
		return rows.KeyPrefix(family, s.Bucket, key, 0)
	}
	span.Lower = first(s.From)
	if s.To != "" {
		span.Upper = first(s.To)
	}
	return span
}

// Shards returns the index shards that have the rows of a scope.
func (c *Collector) Shards(s *Scope) []kv.Shard {
	if s == nil {
		return kv.IndexShards(c.store)
	}
	return c.shards.Bucket(s.Bucket).All()
}

// FindMissing checks the records of versions, annotations and parts of uploads against their data, while the server
// is running. probe returns an error if a blob or a data key cannot be read. found is called once for each item that
// lacks some of its data, with the first error.
func (c *Collector) FindMissing(
	ctx context.Context, in *Scope, probe func(Reference) error, found func(Reference, error) error,
) error {
	var last Item // the last one that was reported; the blobs of an item are visited sequentially
	for _, shard := range c.Shards(in) {
		err := c.eachReference(ctx, shard, in, func(r Reference) error {
			if r.Item == last {
				return nil
			}
			why := ErrRowLost
			if r.Ref != (blobref.Ref{}) || r.DataKey != nil {
				why = probe(r)
			}
			if why == nil || ctx.Err() != nil {
				return ctx.Err()
			}
			// The object may have been deleted or moved since its row was read, and its blobs collected.
			now, err := c.Blobs(ctx, r.Item)
			if !slices.ContainsFunc(now, r.same) {
				return err
			}
			last = r.Item
			return found(r, why)
		})
		if err != nil {
			return fmt.Errorf("collector: check the object data of shard %d: %w", shard, err)
		}
	}
	return nil
}

// eachReference calls fn for the references in a shard. One with neither a blob nor a data key stands for a lost row.
// The shard is read in chunks, each from a new View, and no View is open while fn runs.
func (c *Collector) eachReference(ctx context.Context, shard kv.Shard, in *Scope, fn func(Reference) error) error {
	const chunkReferences = 4096
	var chunk []Reference
	keep := func(r Reference) error { chunk = append(chunk, r); return nil }
	w := references{ctx: ctx, fn: keep, lost: keep}
	for _, f := range w.families() {
		span := in.Span(f.family)
		for next := span.Lower; next != nil; chunk = chunk[:0] {
			err := kv.Read(ctx, c.store, shard, func(view kv.View) (err error) {
				started := time.Now()
				it := view.Scan(kv.ScanOptions{Lower: next, Upper: span.Upper})
				w.view, next = view, nil
				for ok := it.First(); ok && err == nil && next == nil; ok = it.Next() {
					err = cmp.Or(f.row(it.Key(), it.Value()), ctx.Err())
					if len(chunk) >= chunkReferences || time.Since(started) > kv.ReadBudget {
						next = keys.Next(it.Key())
					}
				}
				return errors.Join(err, it.Close())
			})
			for i := 0; i < len(chunk) && err == nil; i++ {
				err = fn(chunk[i])
			}
			if err != nil {
				return err
			}
		}
	}
	return nil
}

// Blobs returns the current references of an item, in the order of its data. A deleted item has none.
func (c *Collector) Blobs(ctx context.Context, of Item) (all []Reference, err error) {
	keep := func(r Reference) error {
		if r.Item == of {
			all = append(all, r)
		}
		return nil
	}
	err = kv.Read(ctx, c.store, c.shards.Bucket(of.BucketID).Of(of.Key), func(view kv.View) error {
		w := references{ctx: ctx, view: view, fn: keep, lost: keep}
		current, noncurrent := rows.ObjectKey(of.BucketID, of.Key), rows.VersionKey(of.BucketID, of.Key, of.ID)
		parts := rows.KeyWithID(rows.FamPart, of.BucketID, of.Key, of.ID)
		return errors.Join(
			w.each(current, keys.Next(current), w.object),
			w.each(noncurrent, keys.Next(noncurrent), w.version),
			w.each(parts, keys.PrefixEnd(parts), w.part),
		)
	})
	return all, err
}
