package object_test

import (
	"context"
	"testing"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
)

// smallRanges is a database that cannot delete a range of more than ten rows in time.
type smallRanges struct{ *kvtest.External }

func (db smallRanges) Commit(ctx context.Context, s kv.Shard, b *kv.Batch) (kv.Result, error) {
	for _, o := range b.Ops {
		if o.Kind != kv.OpDeleteRange {
			continue
		}
		if n, _ := db.CountRows(ctx, []kv.Shard{s}, kv.ScanOptions{Lower: o.Key, Upper: o.Value}); n > 10 {
			return kv.Result{}, kv.ErrUnavailable
		}
	}
	return db.External.Commit(ctx, s, b)
}

func TestBucketWithManyUploadsIsDeletedInPages(t *testing.T) {
	w := newWorld(t, func(c *object.Config) { c.Store = smallRanges{&kvtest.External{Store: c.Store}} })
	w.bucket("bkt")
	for range 11 {
		w.begin("k", nil)
	}
	testutil.Must(t, w.Buckets.DeleteBucket(ctx, alice, "bkt"))
	w.bucket("bkt")
}
