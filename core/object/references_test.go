package object_test

import (
	"maps"
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/core/object"
	"github.com/aureole-cloud/aureole/core/object/collector"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// TestReferencesNameEveryBlobInUse checks that after garbage collection the device has exactly the blobs that the
// records of objects refer to.
func TestReferencesNameEveryBlobInUse(t *testing.T) {
	w := newWorld(t, smallBlobs)
	w.versioned("bkt")
	w.put("bkt", "inline", body(1, 5))
	w.put("bkt", "versions", body(2, 3*blobSize))
	w.put("bkt", "versions", body(3, 20*blobSize)) // stored with a manifest
	w.put("bkt", "versions", body(4, 2*blobSize))
	id := w.begin("done", nil)
	in := &object.CompleteInput{Bucket: "bkt", Key: "done", UploadID: id}
	for n := 1; n <= 6; n++ {
		res, err := w.part("done", id, n, body(n, blobSize+n))
		testutil.Must(t, err)
		in.Parts = append(in.Parts, object.CompletePart{Number: n, ETag: res.ETag})
	}
	_, err := w.Uploads.CompleteUpload(ctx, alice, in)
	testutil.Must(t, err)
	_, err = w.part("open", w.begin("open", nil), 3, body(9, 2*blobSize))
	testutil.Must(t, err)

	stored, named := map[blobref.ID]bool{}, map[blobref.ID]bool{}
	testutil.Must(t, w.dev.Each(ctx, 0, 0, func(i blob.Info) error { stored[i.Ref.ID] = true; return nil }))
	keys := map[string]int{}
	for shard := 1; shard < w.store.Shards(); shard++ {
		v, err := w.store.View(ctx, kv.Shard(shard))
		testutil.Must(t, err)
		testutil.Must(t, collector.References(ctx, v, func(r collector.Reference) error {
			named[r.Ref.ID] = true
			keys[r.Bucket+"/"+r.Key]++
			return nil
		}))
		testutil.Must(t, v.Close())
	}
	if len(stored) < 20 || !maps.Equal(stored, named) {
		t.Errorf("%d blobs are stored, %d are referenced", len(stored), len(named))
	}
	if got := slices.Sorted(maps.Keys(keys)); !slices.Equal(got, []string{"bkt/done", "bkt/open", "bkt/versions"}) {
		t.Errorf("blobs are referenced by %q, want bkt/done, bkt/open and bkt/versions", got)
	}
}
