package object_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestUploadsAndBucketsAreDeletedOnAFullDisk(t *testing.T) {
	var tight *localtest.LowSpace
	w := newWorld(t, func(c *object.Config) {
		tight = localtest.NewLowSpace(t, c.Store)
		c.Store, c.BlobSize = tight, 1<<10
	})
	w.bucket("bkt")
	id := w.begin("k", nil)
	testutil.MustGet(w.part("k", id, 1, body(1, 1<<20)))(t)
	tight.Short.Store(true)
	defer tight.Short.Store(false)
	if err := w.Uploads.AbortUpload(ctx, alice, "bkt", "k", id); err != nil {
		t.Errorf("aborting an upload of 1024 blobs: %v", err)
	}
	if err := w.Buckets.DeleteBucket(ctx, alice, "bkt"); err != nil {
		t.Errorf("deleting the bucket: %v", err)
	}
}

func TestColdBodiesAreDeletedOnAFullDisk(t *testing.T) {
	var tight *localtest.LowSpace
	withColdStores(t, func(_ *testing.T, w coldWorld) {
		w.bucket("bkt")
		w.putCold("k", body(1, 50<<10), object.Encryption{})
		w.wantBlobs(0, 1, 0)
		tight.Short.Store(true)
		defer tight.Short.Store(false)
		w.deleteKey("k", "")
		w.wantBlobs(0, 0, 0)
	}, func(t *testing.T, c *object.Config) {
		tight = localtest.NewLowSpace(t, c.Store)
		c.Store = tight
	})
}
