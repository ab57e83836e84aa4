package object_test

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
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
	w.annotate("bkt", "versions", "", "large", strings.Repeat("x", 2*blobSize))
	w.annotate("bkt", "versions", "", "tiny", "x")
	id := w.begin("done", nil)
	in := &object.CompleteInput{Bucket: "bkt", Key: "done", UploadID: id}
	for n := 1; n <= 6; n++ {
		res := testutil.MustGet(w.part("done", id, n, body(n, blobSize+n)))(t)
		in.Parts = append(in.Parts, object.CompletePart{Number: n, ETag: res.ETag})
	}
	testutil.MustGet(w.Uploads.CompleteUpload(ctx, alice, in))(t)
	testutil.MustGet(w.part("open", w.begin("open", nil), 3, body(9, 2*blobSize)))(t)

	stored, named := map[blobref.ID]bool{}, map[blobref.ID]bool{}
	testutil.Must(t, w.dev.Each(ctx, 0, 0, func(i blob.Info) error { stored[i.Ref.ID] = true; return nil }))
	keys := map[string]int{}
	for shard := 1; shard < w.store.Shards(); shard++ {
		v := testutil.MustGet(w.store.View(ctx, kv.Shard(shard)))(t)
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

func TestFindMissingNamesEveryBodyThatIsGone(t *testing.T) {
	w := newWorld(t, smallBlobs)
	w.versioned("bkt")
	w.bucket("plain")
	for size := 1; size < 40*blobSize; size *= 3 {
		w.put("bkt", fmt.Sprint("whole", size), body(1, size))
		w.annotate("bkt", "whole1", "", fmt.Sprint("whole", size), strings.Repeat("x", min(size, 3*blobSize)))
	}
	gone := map[blobref.ID]bool{}
	losing := func(write func()) {
		before := map[blobref.ID]bool{}
		testutil.Must(t, w.dev.Each(ctx, 0, 0, func(i blob.Info) error { before[i.Ref.ID] = true; return nil }))
		write()
		testutil.Must(t, w.dev.Each(ctx, 0, 0, func(i blob.Info) error {
			gone[i.Ref.ID] = gone[i.Ref.ID] || !before[i.Ref.ID]
			return nil
		}))
	}
	var old, upload string
	losing(func() {
		old = w.put("bkt", "versions", body(2, 20*blobSize)).VersionID
		upload = w.begin("open", nil)
		testutil.MustGet(w.part("open", upload, 3, body(9, 2*blobSize)))(t)
		w.put("plain", "null", body(3, 2*blobSize))
		w.put("plain", "replaced", body(3, 2*blobSize))
	})
	current := w.put("bkt", "versions", body(4, 2*blobSize)).VersionID
	losing(func() { w.annotate("bkt", "versions", "", "note", strings.Repeat("x", 2*blobSize)) })

	var got []string
	err := w.Collector.FindMissing(ctx, nil, func(r collector.Reference) error {
		if !gone[r.Ref.ID] {
			return nil
		}
		w.put("plain", "replaced", nil) // after the check has read the old record, or before
		return blob.ErrNotFound
	}, func(r collector.Reference, _ error) error {
		got = append(got, r.Bucket+"/"+r.Key+" "+r.Version+r.Upload+" "+r.Annotation)
		return nil
	})
	want := []string{
		"bkt/open " + upload + " ", "bkt/versions " + old + " ", "bkt/versions " + current + " note",
		"plain/null null ",
	}
	slices.Sort(got)
	if err != nil || !slices.Equal(got, want) {
		t.Errorf("FindMissing found %q, %v; want %q", got, err, want)
	}
}
