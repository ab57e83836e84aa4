package object_test

import (
	"bytes"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/lifecycle"
	"github.com/aureole-cloud/aureole/core/s3/object/tagging"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// testDay is the length of a day for tests that start lifecycle passes themselves. It ends almost immediately.
const testDay = time.Millisecond

func lifecycleWorld(t *testing.T) *world {
	return newWorld(t, func(c *object.Config) { c.LifecycleDay = testDay })
}

func ptr[T any](v T) *T { return &v }

func (w *world) putRules(bucket string, rules ...bucketconfig.LifecycleRule) {
	w.t.Helper()
	for i := range rules {
		rules[i].Enabled = true
		if rules[i].Filter == nil {
			rules[i].Filter = &bucketconfig.Filter{}
		}
	}
	testutil.Must(w.t, w.Configs.PutLifecycle(ctx, alice, bucket, &bucketconfig.Lifecycle{Rules: rules}))
}

// pass waits for a few days and runs a lifecycle pass.
func (w *world) pass() lifecycle.Result {
	w.t.Helper()
	time.Sleep(10 * testDay)
	r := testutil.MustGet(w.Lifecycle.RunOnce(ctx))(w.t)
	return r
}

func (w *world) versionsOf(bucket string) (out []string) {
	w.t.Helper()
	page, err := w.ListVersions(ctx, alice, &object.ListVersionsInput{Bucket: bucket, MaxKeys: 1000})
	testutil.Must(w.t, err)
	for _, e := range page.Entries {
		s := e.Key
		if e.DeleteMarker {
			s += " marker"
		}
		if e.IsLatest {
			s += " latest"
		}
		out = append(out, s)
	}
	return out
}

func wantList(t *testing.T, got []string, want ...string) {
	t.Helper()
	if fmt.Sprint(got) != fmt.Sprint(want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func (w *world) versioned(name string) {
	w.t.Helper()
	w.bucket(name)
	testutil.Must(w.t, w.Configs.SetVersioning(ctx, alice, name, object.VersioningEnabled, object.MFADeleteUnset))
}

func TestLifecycleExpiresOnlyMatchingObjects(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.bucket("bkt")
		past := time.Date(1990, 1, 1, 0, 0, 0, 0, time.UTC)
		put := func(key string, size int, tags ...tagging.Tag) {
			_, err := w.Put(ctx, alice, &object.PutInput{
				Bucket: "bkt", Key: key, Body: bytes.NewReader(make([]byte, size)), Size: int64(size), Tags: tags,
			})
			testutil.Must(t, err)
		}
		put("a/old", 1)
		put("b/small", 10)
		put("b/edge", 20)
		put("b/large", 21)
		put("c/plain", 1)
		put("c/tagged", 1, tagging.Tag{Key: "k", Value: "v"})
		put("c/other", 1, tagging.Tag{Key: "k", Value: "w"})
		put("c/both", 1, tagging.Tag{Key: "x", Value: "y"}, tagging.Tag{Key: "k", Value: "v"})
		put("keep", 1)
		expire := &bucketconfig.Expiration{Date: &past}
		w.putRules("bkt",
			bucketconfig.LifecycleRule{
				Prefix: nil, Filter: &bucketconfig.Filter{Prefix: ptr("a/")}, Expiration: expire,
			},
			bucketconfig.LifecycleRule{
				Filter:     &bucketconfig.Filter{And: true, Prefix: ptr("b/"), GreaterThan: ptr(int64(20))},
				Expiration: expire,
			},
			bucketconfig.LifecycleRule{
				Filter:     &bucketconfig.Filter{And: true, Prefix: ptr("b/"), LessThan: ptr(int64(20))},
				Expiration: expire,
			},
			bucketconfig.LifecycleRule{
				Filter: &bucketconfig.Filter{
					And: true, Prefix: ptr("c/"), Tags: []tagging.Tag{{Key: "k", Value: "v"}},
				}, Expiration: expire,
			},
		)
		if r := w.pass(); r.Expired != 5 || r.Versions != 8 {
			t.Errorf("lifecycle pass = %+v, want 5 expired of the 8 versions with the rules' prefixes", r)
		}
		wantList(t, w.versionsOf("bkt"), "b/edge latest", "c/other latest", "c/plain latest", "keep latest")
		if r := w.pass(); r.Expired != 0 {
			t.Errorf("second lifecycle pass = %+v, want nothing expired", r)
		}
	})
}

func TestLifecycleExpiresNoncurrentVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := lifecycleWorld(t)
		w.versioned("bkt")
		for i := range 4 {
			w.put("bkt", "k", body(i, 100))
			w.put("bkt", "big", body(i, 30<<10))
			time.Sleep(testDay)
		}
		w.putRules("bkt", bucketconfig.LifecycleRule{Expiration: &bucketconfig.Expiration{Days: ptr(1)},
			Noncurrent: &bucketconfig.NoncurrentExpiration{Days: 1, Keep: ptr(2)}})
		if r := w.pass(); r.Noncurrent != 2 || r.Expired != 2 {
			t.Errorf("lifecycle pass = %+v, want Noncurrent 2 and Expired 2", r)
		}
		wantList(t, w.versionsOf("bkt"), "big marker latest", "big", "big", "big", "k marker latest", "k", "k", "k")
		w.putRules("bkt", bucketconfig.LifecycleRule{Expiration: &bucketconfig.Expiration{Markers: ptr(true)},
			Noncurrent: &bucketconfig.NoncurrentExpiration{Days: 1}})
		if r := w.pass(); r.Noncurrent != 6 || r.Expired != 2 {
			t.Errorf("lifecycle pass = %+v, want Noncurrent 6 and Expired 2", r)
		}
		wantList(t, w.versionsOf("bkt"))
		if left := w.collect(time.Hour); left != 0 {
			t.Errorf("%d blobs left, want 0", left)
		}
		u := testutil.MustGet(w.Quotas.UsageOf(ctx, alice, "bkt"))(t)
		if u != (object.Usage{}) {
			t.Errorf("usage = %+v, want zero", u)
		}
	})
}

func TestLifecycleWithSuspendedVersioning(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := lifecycleWorld(t)
		w.bucket("bkt")
		w.put("bkt", "null", []byte("1"))
		testutil.Must(t, w.Configs.SetVersioning(ctx, alice, "bkt", object.VersioningEnabled, object.MFADeleteUnset))
		w.put("bkt", "real", []byte("2"))
		testutil.Must(t, w.Configs.SetVersioning(ctx, alice, "bkt", object.VersioningSuspended, object.MFADeleteUnset))
		w.putRules("bkt", bucketconfig.LifecycleRule{Expiration: &bucketconfig.Expiration{Days: ptr(1)}})
		w.pass()
		// The null version of "null" was replaced by a null marker. The version of "real" remains below the new marker.
		wantList(t, w.versionsOf("bkt"), "null marker latest", "real marker latest", "real")
	})
}

func TestLifecycleKeepsLockedVersions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := lifecycleWorld(t)
		_, err := w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{Name: "bkt", ObjectLock: true})
		testutil.Must(t, err)
		for i, l := range []object.ObjectLock{
			{Hold: object.HoldOn},
			{Retention: object.Retention{Mode: object.LockGovernance, Until: time.Now().Add(time.Hour)}},
			{Retention: object.Retention{Mode: object.LockCompliance, Until: time.Now().Add(time.Hour)}},
			{},
		} {
			_, err := w.Put(ctx, alice, &object.PutInput{
				Bucket: "bkt", Key: fmt.Sprint(i), Body: bytes.NewReader(nil), Lock: l,
			})
			testutil.Must(t, err)
			w.put("bkt", fmt.Sprint(i), nil)
		}
		w.putRules("bkt", bucketconfig.LifecycleRule{Noncurrent: &bucketconfig.NoncurrentExpiration{Days: 1}})
		if r := w.pass(); r.Noncurrent != 1 || r.Kept != 3 {
			t.Errorf("lifecycle pass = %+v, want Noncurrent 1 and Kept 3", r)
		}
		wantList(t, w.versionsOf("bkt"), "0 latest", "0", "1 latest", "1", "2 latest", "2", "3 latest")
	})
}

func TestLifecycleAbortsIncompleteUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := lifecycleWorld(t)
		w.bucket("bkt")
		for _, key := range []string{"a/1", "a/2", "b/1"} {
			u, err := w.Uploads.CreateUpload(ctx, alice, &object.CreateUploadInput{Bucket: "bkt", Key: key})
			testutil.Must(t, err)
			_, err = w.Uploads.UploadPart(ctx, alice,
				&object.PartInput{Bucket: "bkt", Key: key, UploadID: u.UploadID, PartNumber: 1,
					Body: bytes.NewReader(make([]byte, 20<<10)), Size: 20 << 10})
			testutil.Must(t, err)
		}
		w.putRules("bkt", bucketconfig.LifecycleRule{
			Filter: &bucketconfig.Filter{Prefix: ptr("a/")}, AbortDays: ptr(1),
		})
		if r := w.pass(); r.Aborted != 2 {
			t.Errorf("lifecycle pass = %+v, want 2 aborted uploads", r)
		}
		page, err := w.Uploads.ListUploads(ctx, alice, &object.ListUploadsInput{Bucket: "bkt", Max: 10})
		testutil.Must(t, err)
		if len(page.Uploads) != 1 || page.Uploads[0].Key != "b/1" {
			t.Errorf("remaining uploads = %+v, want only b/1", page.Uploads)
		}
		if left := w.collect(time.Hour); left != 1 {
			t.Errorf("%d blobs left, want 1", left)
		}
	})
}

func TestLifecycleTransitions(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := lifecycleWorld(t)
		w.versioned("bkt")
		w.put("bkt", "small", make([]byte, 1000))
		w.put("bkt", "large", make([]byte, 200<<10))
		w.put("bkt", "large", make([]byte, 200<<10))
		to := func(class string) []bucketconfig.Transition {
			return []bucketconfig.Transition{{Days: ptr(0), Class: class}}
		}
		w.putRules("bkt", bucketconfig.LifecycleRule{Transitions: to("GLACIER_IR"),
			NoncurrentTransitions: []bucketconfig.NoncurrentTransition{{Days: 0, Class: "DEEP_ARCHIVE"}}})
		if r := w.pass(); r.Transitioned != 2 {
			t.Errorf("lifecycle pass = %+v, want 2 transitions", r)
		}
		classes := func() (out []string) {
			page, err := w.ListVersions(ctx, alice, &object.ListVersionsInput{Bucket: "bkt", MaxKeys: 10})
			testutil.Must(t, err)
			for _, e := range page.Entries {
				out = append(out, e.Key+" "+e.StorageClass)
			}
			return out
		}
		wantList(t, classes(), "large GLACIER_IR", "large DEEP_ARCHIVE", "small STANDARD")
		// If a rule filters by size, the default minimum size does not apply. Objects never move to a warmer class.
		w.putRules("bkt", bucketconfig.LifecycleRule{
			Filter: &bucketconfig.Filter{GreaterThan: ptr(int64(1))}, Transitions: to("INTELLIGENT_TIERING"),
		})
		if r := w.pass(); r.Transitioned != 1 {
			t.Errorf("lifecycle pass = %+v, want 1 transition", r)
		}
		wantList(t, classes(), "large GLACIER_IR", "large DEEP_ARCHIVE", "small INTELLIGENT_TIERING")
		w.wantBody("bkt", "large", "", make([]byte, 200<<10))
		if r := w.pass(); r.Transitioned != 0 {
			t.Errorf("repeated lifecycle pass = %+v, want no transitions", r)
		}
	})
}

// TestLifecycleKeepsObjectsChangedDuringAPass checks that a pass does not delete an object that was overwritten or
// changed after the pass had read it.
func TestLifecycleKeepsObjectsChangedDuringAPass(t *testing.T) {
	w := lifecycleWorld(t)
	w.bucket("bkt")
	w.putRules("bkt",
		bucketconfig.LifecycleRule{Filter: &bucketconfig.Filter{Tags: []tagging.Tag{{Key: "old", Value: "y"}}},
			Expiration: &bucketconfig.Expiration{Days: ptr(1)}})
	var writers sync.WaitGroup
	for g := range 4 {
		writers.Go(func() {
			for i := range 50 {
				key := fmt.Sprint(g, "-", i%5)
				_, err := w.Put(ctx, alice, &object.PutInput{
					Bucket: "bkt", Key: key, Body: bytes.NewReader(nil), Tags: []tagging.Tag{{Key: "old", Value: "y"}},
				})
				check(t, err)
				time.Sleep(testDay)
				w.put("bkt", key, []byte{1}) // without the tag
				if _, _, err := w.get("bkt", key, ""); err != nil {
					t.Errorf("Get(%s) = %v, want the untagged object to survive", key, err)
				}
			}
		})
	}
	stop := make(chan struct{})
	var passes sync.WaitGroup
	passes.Go(func() {
		for {
			select {
			case <-stop:
				return
			default:
				_, err := w.Lifecycle.RunOnce(ctx)
				check(t, err)
			}
		}
	})
	writers.Wait()
	close(stop)
	passes.Wait()
	if n := len(w.versionsOf("bkt")); n != 20 {
		t.Errorf("%d objects remain, want 20", n)
	}
}

// TestLifecyclePassSurvivesRestart checks that a restart during a pass loses nothing and has no visible effect.
func TestLifecyclePassSurvivesRestart(t *testing.T) {
	w := lifecycleWorld(t)
	w.versioned("bkt")
	const keys = 700
	for i := range keys {
		w.put("bkt", fmt.Sprintf("k%05d", i), nil)
		if i%3 == 0 {
			w.put("bkt", fmt.Sprintf("k%05d", i), nil)
		}
	}
	for range 300 {
		w.put("bkt", "many", nil)
	}
	w.putRules("bkt", bucketconfig.LifecycleRule{
		Expiration: &bucketconfig.Expiration{Days: ptr(1)},
		Noncurrent: &bucketconfig.NoncurrentExpiration{Days: 1, Keep: ptr(7)},
	})
	w.cfg.Workers = true
	for range 20 {
		time.Sleep(2 * testDay)
		testutil.Must(t, w.Service.Close())
		var err error
		w.Service, err = object.Open(ctx, w.cfg)
		testutil.Must(t, err)
	}
	w.pass()
	w.putRules("bkt", bucketconfig.LifecycleRule{
		Expiration: &bucketconfig.Expiration{Markers: ptr(true)},
		Noncurrent: &bucketconfig.NoncurrentExpiration{Days: 1, Keep: ptr(7)},
	})
	w.pass()
	page, err := w.ListVersions(ctx, alice, &object.ListVersionsInput{Bucket: "bkt", Prefix: "many", MaxKeys: 1000})
	testutil.Must(t, err)
	if len(page.Entries) != 8 {
		t.Errorf("%d versions of the key with many", len(page.Entries))
	}
	if page, err = w.ListVersions(ctx, alice,
		&object.ListVersionsInput{Bucket: "bkt", Prefix: "k00001", MaxKeys: 1000}); err != nil ||
		len(page.Entries) != 2 {
		t.Errorf("ListVersions = %+v %v, want 2 entries", page, err)
	}
	testutil.Must(t, w.Configs.DeleteBucketConfig(ctx, alice, "bkt", object.ConfigLifecycle))
	if r := w.pass(); r.Buckets != 0 {
		t.Errorf("lifecycle pass without rules = %+v, want no buckets", r)
	}
}

func TestInvalidLifecycleRequestsAreRefused(t *testing.T) {
	w := newWorld(t)
	w.bucket("bkt")
	wantErr(t, w.Configs.PutLifecycle(ctx, alice, "bkt", &bucketconfig.Lifecycle{}), errs.Invalid,
		bucketconfig.MalformedDocument)
	wantErr(t, w.Configs.PutLifecycle(ctx, bob, "bkt", &bucketconfig.Lifecycle{}), errs.Denied, "AccessDenied")
	_, err := w.Configs.Lifecycle(ctx, alice, "bkt")
	wantErr(t, err, errs.NotFound, object.NoSuchLifecycle)
}

func TestArchivedObjectIsReadableOnlyAfterRestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		// long enough for all requests that must come before the end of the restore
		w := newWorld(t, func(c *object.Config) { c.RestoreDelay = 2 * time.Second })
		w.bucket("bkt")
		for _, class := range []string{"", "DEEP_ARCHIVE"} {
			_, err := w.Put(ctx, alice, &object.PutInput{
				Bucket: "bkt", Key: "k" + class, Body: bytes.NewReader([]byte("x")), Size: 1, StorageClass: class,
			})
			testutil.Must(t, err)
		}
		in := &object.RestoreInput{Bucket: "bkt", Key: "kDEEP_ARCHIVE", Days: 2}
		_, _, err := w.get("bkt", in.Key, "")
		wantErr(t, err, errs.Conflict, object.InvalidObjectState)
		_, err = w.Copy(ctx, alice, &object.CopyInput{SrcBucket: "bkt", SrcKey: in.Key, Bucket: "bkt", Key: "copy"})
		wantErr(t, err, errs.Conflict, object.InvalidObjectState)
		_, err = w.RestoreObject(ctx, alice, &object.RestoreInput{Bucket: "bkt", Key: "k", Days: 1})
		wantErr(t, err, errs.Conflict, object.InvalidObjectState)
		_, err = w.RestoreObject(ctx, bob, in)
		wantErr(t, err, errs.Denied, "AccessDenied")
		res, err := w.RestoreObject(ctx, alice, in)
		if err != nil || res.Already {
			t.Fatalf("first RestoreObject = %+v %v, want a new restore", res, err)
		}
		_, err = w.RestoreObject(ctx, alice, in)
		wantErr(t, err, errs.Conflict, object.RestoreInProgress)
		if h, err := w.Head(ctx, alice, &object.GetInput{Bucket: "bkt", Key: in.Key}); err != nil || h.Restore == nil ||
			!h.Restore.Ongoing {
			t.Errorf("Head = %+v %v, want an ongoing restore", h, err)
		}
		_, _, err = w.get("bkt", in.Key, "")
		wantErr(t, err, errs.Conflict, object.InvalidObjectState)
		time.Sleep(2100 * time.Millisecond)
		h := w.wantBody("bkt", in.Key, "", []byte("x"))
		if h.Restore == nil || h.Restore.Until.Before(time.Now().Add(48*time.Hour)) ||
			h.Restore.Until != h.Restore.Until.Truncate(24*time.Hour) {
			t.Errorf("restore state = %+v, want expiry at a midnight at least 48 hours from now", h.Restore)
		}
		if res, err := w.RestoreObject(ctx, alice, in); err != nil || !res.Already {
			t.Errorf("repeated RestoreObject = %+v %v, want Already", res, err)
		}
		_, err = w.Copy(ctx, alice, &object.CopyInput{SrcBucket: "bkt", SrcKey: in.Key, Bucket: "bkt", Key: "copy"})
		testutil.Must(t, err)
		w.wantBody("bkt", "copy", "", []byte("x"))
	})
}

func check(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Error(err)
	}
}

// TestLifecycleDefaultMinimum checks that the configuration determines the minimum size for transitions, or else the
// setting of the server.
func TestLifecycleDefaultMinimum(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for name, c := range map[string]struct{ server, config, class, want string }{
			"of its own":             {"", "", "GLACIER", "STANDARD"},
			"varies":                 {bucketconfig.TransitionVaries, "", "GLACIER", "GLACIER"},
			"varies, not an archive": {bucketconfig.TransitionVaries, "", "GLACIER_IR", "STANDARD"},
			"chosen over it": {bucketconfig.TransitionVaries, bucketconfig.TransitionAll128K, "GLACIER",
				"STANDARD"},
		} {
			w := newWorld(t, func(cfg *object.Config) { cfg.LifecycleDay, cfg.MinimumTransition = testDay, c.server })
			w.bucket("bkt")
			w.put("bkt", "small", []byte("x"))
			conf := &bucketconfig.Lifecycle{MinimumSize: c.config,
				Rules: []bucketconfig.LifecycleRule{{Enabled: true, Filter: &bucketconfig.Filter{},
					Transitions: []bucketconfig.Transition{{Days: ptr(1), Class: c.class}}}}}
			testutil.Must(t, w.Configs.PutLifecycle(ctx, alice, "bkt", conf))
			w.pass()
			res := testutil.MustGet(w.Head(ctx, alice, &object.GetInput{Bucket: "bkt", Key: "small"}))(t)
			if res.StorageClass != c.want {
				t.Errorf("%s: %q, want %q", name, res.StorageClass, c.want)
			}
		}
	})
}

func TestLifecycleReadsOnlyWhatItsRulesConcern(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorld(t)
		w.versioned("bkt")
		// The prefix "b\x00" has more due versions than fit into a chunk.
		for prefix, keys := range map[string]int{"a": 5, "b": 7, "b\x00": 300, "c": 11, "d": 13} {
			for i := range keys {
				w.put("bkt", fmt.Sprint(prefix, i), nil)
				w.put("bkt", fmt.Sprint(prefix, i), nil)
			}
			w.begin(prefix, nil)
		}
		time.Sleep(72 * time.Hour)
		under := func(prefix string, r bucketconfig.LifecycleRule) bucketconfig.LifecycleRule {
			r.Filter = &bucketconfig.Filter{Prefix: &prefix}
			return r
		}
		abort := bucketconfig.LifecycleRule{AbortDays: new(1)}
		prune := bucketconfig.LifecycleRule{Noncurrent: &bucketconfig.NoncurrentExpiration{Days: 1}}
		for _, c := range []struct {
			rules []bucketconfig.LifecycleRule
			want  lifecycle.Result
		}{
			{[]bucketconfig.LifecycleRule{under("tmp/", expireAll)}, lifecycle.Result{}},
			{[]bucketconfig.LifecycleRule{under("b", abort)}, lifecycle.Result{Versions: 2, Aborted: 2}},
			{[]bucketconfig.LifecycleRule{abort}, lifecycle.Result{Versions: 3, Aborted: 3}},
			{
				[]bucketconfig.LifecycleRule{
					under("d", prune), under("d1", prune), under("b\x00", prune), under("a", prune),
					under("c", expireAll),
				},
				lifecycle.Result{Versions: 5 + 300 + 13 + 11, Noncurrent: 5 + 300 + 13, Expired: 11},
			},
		} {
			w.putRules("bkt", c.rules...)
			c.want.Buckets = 1
			if got := w.pass(); got != c.want {
				t.Errorf("a pass with %d rules has the result %+v, want %+v", len(c.rules), got, c.want)
			}
		}
	})
}
