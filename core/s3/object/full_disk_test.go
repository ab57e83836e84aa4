package object_test

import (
	"testing"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

func TestUploadsAndBucketsAreDeletedOnAFullDisk(t *testing.T) {
	var tight *localtest.Tight
	w := newWorld(t, func(c *object.Config) {
		tight = localtest.NewTight(t, c.Store)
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
