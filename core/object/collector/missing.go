package collector

import (
	"context"
	"errors"
	"fmt"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ErrRowLost is the reason that FindMissing gives if the store lacks the row with a body, or with the list of its
// blobs.
var ErrRowLost = errors.New("the store has lost a row of the body")

// FindMissing checks the records of all versions, annotations and parts of uploads against their bodies, while the
// server serves. probe returns an error if a blob cannot be read. found is called once for each version, annotation or
// upload that lacks some of its body, with the first error. FindMissing returns the number of blobs that it has probed.
func (c *Collector) FindMissing(
	ctx context.Context, probe func(context.Context, blobref.Ref) error, found func(Reference, error),
) (blobs int64, err error) {
	var last Reference // the last body that was reported; the blobs of a body are visited one after the other
	report := func(r Reference, why error) {
		last = r.body()
		found(r, why)
	}
	for shard := kv.Control + 1; int(shard) < c.store.Shards(); shard++ {
		view, err := c.store.View(ctx, shard)
		if err != nil {
			return blobs, fmt.Errorf("collector: check the bodies of shard %d: %w", shard, err)
		}
		w := references{ctx: ctx, view: view, lost: func(r Reference) error { report(r, ErrRowLost); return nil }}
		w.fn = func(r Reference) error {
			if r.body() == last {
				return nil
			}
			blobs++
			why := probe(ctx, r.Ref)
			if why == nil {
				return nil
			}
			// The view is old: the object may have been deleted since, and its blobs collected.
			still, err := c.stillRefers(ctx, shard, r)
			if still && err == nil {
				report(r, why)
			}
			return err
		}
		if err := errors.Join(w.all(), view.Close()); err != nil {
			return blobs, fmt.Errorf("collector: check the bodies of shard %d: %w", shard, err)
		}
	}
	return blobs, nil
}

// stillRefers reports whether a record of the key of r refers to its blob now.
func (c *Collector) stillRefers(ctx context.Context, shard kv.Shard, r Reference) (still bool, err error) {
	view, err := c.store.View(ctx, shard)
	if err != nil {
		return false, err
	}
	w := references{
		ctx: ctx, view: view, lost: func(Reference) error { return nil },
		fn: func(now Reference) error { still = still || now.Ref.ID == r.Ref.ID; return nil },
	}
	err = errors.Join(w.ofKey(r.bucket, r.Key), view.Close())
	return still, err
}

// body returns what all references of one version, annotation or upload have in common.
func (r Reference) body() Reference {
	r.Ref = blobref.Ref{}
	return r
}
