package collector

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ErrRowLost is reported by FindMissing if the row with an object's inline data or blob list is missing.
var ErrRowLost = errors.New("the metadata store has lost a row that locates the object data")

// FindMissing checks the records of all versions, annotations and parts of uploads against their data, while the server
// is running. probe returns an error if a blob cannot be read. found is called once for each version, annotation or
// upload that lacks some of its data, with the first error. FindMissing returns the number of blobs that it has probed.
func (c *Collector) FindMissing(
	ctx context.Context, probe func(context.Context, blobref.Ref) error, found func(Reference, error),
) (blobs int64, err error) {
	var last Reference // the last object that was reported; the blobs of an object are visited sequentially
	report := func(r Reference, why error) {
		last = r.body()
		found(r, why)
	}
	for _, shard := range kv.IndexShards(c.store) {
		err := c.eachReference(ctx, shard, func(r Reference) error {
			// Report each object once. A reference without a blob, which equals its body(), marks a lost row.
			if r.body() == last {
				return nil
			} else if r == r.body() {
				report(r, ErrRowLost)
				return nil
			}
			blobs++
			why := probe(ctx, r.Ref)
			if why == nil {
				return nil
			}
			// The object may have been deleted since its row was read, and its blobs collected.
			still, err := c.stillRefers(ctx, shard, r)
			if still && err == nil {
				report(r, why)
			}
			return err
		})
		if err != nil {
			return blobs, fmt.Errorf("collector: check the object data of shard %d: %w", shard, err)
		}
	}
	return blobs, nil
}

// eachReference calls fn for the references in a shard. A reference without a blob stands for a lost row. The shard is
// read in chunks, each from a new View, and no View is open while fn runs.
func (c *Collector) eachReference(ctx context.Context, shard kv.Shard, fn func(Reference) error) error {
	const chunkReferences = 4096
	var chunk []Reference
	keep := func(r Reference) error { chunk = append(chunk, r); return nil }
	w := references{ctx: ctx, fn: keep, lost: keep}
	for _, f := range w.families() {
		for next := []byte{f.family}; next != nil; chunk = chunk[:0] {
			err := kv.Read(ctx, c.store, shard, func(view kv.View) (err error) {
				started := time.Now()
				it := view.Scan(kv.ScanOptions{Lower: next, Upper: []byte{f.family + 1}})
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

// stillRefers reports whether a record of the key of r refers to its blob now.
func (c *Collector) stillRefers(ctx context.Context, shard kv.Shard, r Reference) (still bool, err error) {
	err = kv.Read(ctx, c.store, shard, func(view kv.View) error {
		w := references{
			ctx: ctx, view: view, lost: func(Reference) error { return nil },
			fn: func(now Reference) error { still = still || now.Ref.ID == r.Ref.ID; return nil },
		}
		return w.ofKey(r.bucket, r.Key)
	})
	return still, err
}

// body returns the part that all blob references of one version, annotation or upload share.
func (r Reference) body() Reference {
	r.Ref = blobref.Ref{}
	return r
}
