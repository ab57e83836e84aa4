package object_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
)

// expiringWorld has a bucket "lck" whose versions are locked for a day, and expire after a day, as its uploads do.
func expiringWorld(t *testing.T) (*world, *kvtest.Clocked) {
	clock := new(kvtest.Clocked)
	w := newWorld(t, func(c *object.Config) { clock.Store, c.Store = c.Store, clock })
	testutil.MustGet(w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{Name: "lck", ObjectLock: true}))(t)
	testutil.Must(t, w.Configs.PutLockConfig(ctx, alice, "lck",
		object.LockConfig{Enabled: true, Mode: object.LockCompliance, Days: 1}))
	w.putRules("lck", bucketconfig.LifecycleRule{Expiration: &bucketconfig.Expiration{Days: ptr(1)}, AbortDays: ptr(1)})
	return w, clock
}

func TestNothingEndsByAClockInDoubt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, clock := expiringWorld(t)
		wantKept := func(when, version string) {
			t.Helper()
			if r := w.pass(); r.Expired+r.Aborted > 0 {
				t.Errorf("%s, the rules have done %+v", when, r)
			}
			wantErr(t, w.deleteVersion("key", version, true), errs.Denied, object.AccessDenied)
			wantErr(t, w.retain("key", version, object.LockNone, time.Time{}, true), errs.Denied, object.AccessDenied)
		}
		const year = int64(365 * 24 * time.Hour)
		clock.Ahead.Store(year) // time.Now was set back
		clock.Untrusted.Store(true)
		version := w.put("lck", "key", nil).VersionID
		testutil.MustGet(w.Uploads.CreateUpload(ctx, alice, &object.CreateUploadInput{Bucket: "lck", Key: "key"}))(t)
		clock.Untrusted.Store(false)
		wantKept("after writes under a clock that was behind", version)

		clock.Ahead.Add(year)
		clock.Untrusted.Store(true)
		wantKept("under a clock that is ahead", version)
		w.bucket("plain")
		w.put("plain", "key", body(1, 100_000))
		w.put("plain", "key", nil)
		if due := testutil.MustGet(w.Collector.Due(ctx, time.Now().Add(time.Second), 9))(t); len(due) != 1 {
			t.Errorf("%d bodies are due for the collector, want the body that a request has replaced", len(due))
		}

		clock.Untrusted.Store(false)
		if r := w.pass(); r.Expired != 1 || r.Aborted != 1 {
			t.Errorf("under a trusted clock the rules have done %+v, want one expiry and one abort", r)
		}
		testutil.Must(t, w.deleteVersion("key", version, false))
	})
}
