package object_test

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
)

func externalWorld(t *testing.T, workers bool) (*world, *kvtest.External) {
	db := new(kvtest.External)
	return newWorld(t, func(c *object.Config) { db.Store, c.Store, c.Workers = c.Store, db, workers }), db
}

func errorOf[T any](_ T, err error) error { return err }

func (w *world) scrub() error {
	return w.Collector.FindMissing(ctx, nil, func(collector.Reference) error { return nil },
		func(r collector.Reference, why error) error {
			w.t.Errorf("the scrub reports %q: %v", r.Key, why)
			return nil
		})
}

var expireAll = bucketconfig.LifecycleRule{
	Expiration: &bucketconfig.Expiration{Date: new(time.Date(1990, 1, 1, 0, 0, 0, 0, time.UTC))},
}

// TestNoResultRestsOnAFailedRead fails the first read of each operation, then the second, and so on. The names are the
// longest that rows can have.
func TestNoResultRestsOnAFailedRead(t *testing.T) {
	w, db := externalWorld(t, false)
	key, name := strings.Repeat("\x00", object.MaxKeyLen), strings.Repeat("n", object.MaxAnnotationName)
	w.bucket("bkt")
	w.bucket("empty")
	w.versioned("bkt")
	w.put("bkt", key, body(1, 30<<10))
	latest := w.put("bkt", key, body(2, 1000))
	w.annotate("bkt", key, "", name, words(30<<10))
	upload, aborted := w.begin(key, nil), w.begin(key, nil)
	part := testutil.MustGet(w.part(key, upload, 1, body(3, 100)))(t)

	each := func(op string, do func() error) {
		t.Helper()
		for n := int64(1); ; n++ {
			db.FailAt.Store(0)
			testutil.Must(t, w.Quotas.SetBucketQuota(ctx, "bkt", object.Quota{Objects: 100})) // empties the cache
			db.FailAt.Store(db.Reads.Load() + n)
			err := do()
			if db.Reads.Load() < db.FailAt.Swap(0) {
				if nested := db.Nested.Swap(0); err != nil || n == 1 || nested > 0 {
					t.Errorf("%s: %v after %d reads, %d calls within a View; want success", op, err, n-1, nested)
				}
				return
			}
			if !errors.Is(err, kv.ErrUnavailable) || errs.KindOf(err) == errs.NotFound {
				t.Fatalf("%s with a failure of read %d: %v, want %v", op, n, err, kv.ErrUnavailable)
			}
		}
	}
	each("Get", func() error { _, _, err := w.get("bkt", key, ""); return err })
	each("Put", func() error { return errorOf(w.tryPut("bkt", "new", nil, object.WriteConditions{})) })
	each("ListVersions", func() error {
		return errorOf(w.ListVersions(ctx, alice, &object.ListVersionsInput{Bucket: "bkt", MaxKeys: 9}))
	})
	each("List", func() error { return errorOf(w.List(ctx, alice, &object.ListInput{Bucket: "bkt", MaxKeys: 9})) })
	each("ListUploads", func() error {
		return errorOf(w.Uploads.ListUploads(ctx, alice, &object.ListUploadsInput{Bucket: "bkt", Max: 9}))
	})
	each("ListParts", func() error {
		in := &object.ListPartsInput{Bucket: "bkt", Key: key, UploadID: upload, Max: 9}
		return errorOf(w.Uploads.ListParts(ctx, alice, in))
	})
	each("GetPart", func() error {
		in := &object.GetPartInput{Bucket: "bkt", Key: key, UploadID: upload, PartNumber: 1}
		res, err := w.Uploads.GetPart(ctx, alice, in)
		if err != nil {
			return err
		}
		return res.Body.Close()
	})
	each("ListAnnotations", func() error {
		in := &object.ListAnnotationsInput{Bucket: "bkt", Key: key, Max: 9}
		return errorOf(w.Annotations.ListAnnotations(ctx, alice, in))
	})
	each("AccountUsage", func() error {
		defer db.Nested.Store(0) // the shards are read side by side
		return errorOf(w.Quotas.AccountUsage(ctx, alice.AccountID))
	})
	each("scrub", w.scrub)
	testutil.Must(t, w.dev.Each(ctx, 0, 0, func(in blob.Info) error {
		each("Live", func() error { return errorOf(w.Collector.Live(ctx, backRefOf(t, w, in.Ref), in.Ref)) })
		return nil
	}))
	each("Copy", func() error {
		return errorOf(w.Copy(ctx, alice, &object.CopyInput{SrcBucket: "bkt", SrcKey: key, Bucket: "bkt", Key: "copy"}))
	})
	each("Delete", func() error {
		return errorOf(w.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt", Key: key, VersionID: latest.VersionID}))
	})
	w.wantBody("bkt", key, "", body(1, 30<<10))
	each("UploadPart", func() error { return errorOf(w.part(key, aborted, 1, body(4, 100))) })
	each("AbortUpload", func() error { return w.Uploads.AbortUpload(ctx, alice, "bkt", key, aborted) })
	each("CompleteUpload", func() error {
		return errorOf(w.Uploads.CompleteUpload(ctx, alice, &object.CompleteInput{
			Bucket: "bkt", Key: key, UploadID: upload, Parts: []object.CompletePart{{Number: 1, ETag: part.ETag}},
		}))
	})
	each("Due", func() error { return errorOf(w.Collector.Due(ctx, time.Now().Add(time.Hour), 9)) })
	w.putRules("bkt", expireAll)
	each("lifecycle", func() error { return errorOf(w.Lifecycle.RunOnce(ctx)) })
	each("DeleteBucket", func() error {
		if err := w.Buckets.DeleteBucket(ctx, alice, "bkt"); errs.ReasonOf(err) != object.BucketNotEmpty {
			return err
		}
		return nil
	})
}

func TestLongScansOutliveAView(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, db := externalWorld(t, false)
		w.bucket("bkt")
		w.versioned("bkt")
		for i := range 600 {
			testutil.MustGet(w.Delete(ctx, alice, &object.DeleteInput{Bucket: "bkt", Key: fmt.Sprint("m", i)}))(t)
		}
		w.put("bkt", "a", nil)
		w.put("bkt", "z", nil)
		w.storeMarkersAmongObjects("bkt")
		db.RowDelay = 100 * time.Millisecond
		if page := w.list(object.ListInput{Bucket: "bkt", MaxKeys: 9}); len(page.Entries) != 2 || page.Truncated {
			t.Errorf("the listing is %+v, want the two objects around the delete markers", page)
		}
		testutil.Must(t, w.scrub())
		w.putRules("bkt", bucketconfig.LifecycleRule{
			Transitions: []bucketconfig.Transition{{Days: new(1), Class: "GLACIER"}},
		})
		if r := w.pass(); r.Versions != 602 {
			t.Errorf("a lifecycle pass has examined %d versions, want 602", r.Versions)
		}
	})
}

func TestJobsReadOnlyAssignedShardsWithWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, db := externalWorld(t, true)
		w.bucket("bkt")
		w.put("bkt", "k", body(1, 30<<10))
		run := func() (reads int64, due int) {
			db.Reads.Store(0)
			time.Sleep(2 * time.Minute)
			due = len(testutil.MustGet(w.Collector.Due(ctx, time.Now(), 9))(t))
			return db.Reads.Load(), due
		}
		if reads, _ := run(); reads != 0 {
			t.Errorf("without work, the jobs made %d reads, want none", reads)
		}
		db.Unassigned.Store(true)
		w.put("bkt", "k", body(2, 30<<10))
		w.putRules("bkt", expireAll)
		if reads, due := run(); reads != 0 || due != 0 {
			t.Errorf("without shards, the jobs made %d reads and found %d entries, want none", reads, due)
		}
		db.Unassigned.Store(false)
		if _, due := run(); due != 2 {
			t.Errorf("%d collector entries are due, want those of the replaced and of the expired object", due)
		}
	})
}

func TestRequestsNeedFewTransactionsOfADatabase(t *testing.T) { synctest.Test(t, countTransactions) }

func countTransactions(t *testing.T) {
	w, db := externalWorld(t, false)
	w.bucket("bkt")
	synctest.Wait() // for the cache of buckets to follow the creation
	testutil.Must(t, w.Quotas.SetBucketQuota(ctx, "bkt", object.Quota{Objects: 1}))
	w.put("bkt", "first", nil)
	w.put("bkt", "first", nil) // a new key would exceed the quota
	testutil.Must(t, w.Quotas.SetBucketQuota(ctx, "bkt", object.Quota{}))
	w.put("bkt", "second", nil)
	data := body(1, 30<<10)
	for _, c := range []struct {
		request string
		want    int64
		do      func()
	}{
		{"PUT of a new key", 1, func() { w.put("bkt", "k", nil) }},
		{"first overwrite", 3, func() { w.put("bkt", "k", nil) }},
		{"next overwrite", 2, func() { w.put("bkt", "k", data) }},
		{"GET", 1, func() { w.wantBody("bkt", "k", "", data) }},
		{"LIST", 1, func() { w.list(object.ListInput{Bucket: "bkt", MaxKeys: 9}) }},
	} {
		before := db.Reads.Load() + db.Commits.Load()
		c.do()
		if got := db.Reads.Load() + db.Commits.Load() - before; got != c.want {
			t.Errorf("%s: %d transactions, want %d", c.request, got, c.want)
		}
	}
}
