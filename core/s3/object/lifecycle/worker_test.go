package lifecycle_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/core/s3/object/lifecycle"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const bucketID rows.BucketID = 7

// objects implements lifecycle.Objects for one bucket whose objects expire after a day. It changes no rows, so a pass
// that started again from the beginning would hand it the same keys again.
type objects struct {
	bucket  lifecycle.Bucket
	applied []string
	onApply func() error // may be nil
}

func (o *objects) Bucket(context.Context, string) (*lifecycle.Bucket, error) { return &o.bucket, nil }

func (o *objects) Apply(_ context.Context, _ *lifecycle.Bucket, items []lifecycle.Item) (lifecycle.Result, error) {
	if o.onApply != nil {
		if err := o.onApply(); err != nil {
			return lifecycle.Result{}, err
		}
	}
	for _, item := range items {
		o.applied = append(o.applied, item.Key)
	}
	return lifecycle.Result{Expired: int64(len(items))}, nil
}

func (o *objects) AbortUpload(context.Context, *lifecycle.Bucket, lifecycle.Item) (lifecycle.Result, error) {
	return lifecycle.Result{}, errors.New("the bucket has no uploads")
}

// newBucket stores n objects that were written now, and returns the configuration of a worker for their bucket.
func newBucket(t *testing.T, n int) (lifecycle.Config, *objects) {
	store, days := localtest.OpenShards(t, vfs.NewMem(), 2), 1
	o := &objects{bucket: lifecycle.Bucket{
		Name: "bucket", Account: "a", ID: bucketID, Shards: rows.NewShardMap(store.Shards()).Bucket(bucketID),
		Rules: &bucketconfig.Lifecycle{Rules: []bucketconfig.LifecycleRule{
			{Enabled: true, Expiration: &bucketconfig.Expiration{Days: &days}},
		}},
	}}
	var index, control kv.Batch
	for i := range n {
		v := rows.Version{ID: rows.NewVersionID(time.Now(), rows.VersionID{}), Modified: time.Now().UnixMilli()}
		index.Put(rows.ObjectKey(bucketID, fmt.Sprintf("k%04d", i)), v.Encode())
	}
	control.Put(rows.LifecycleKey("bucket"), rows.Encode(&rows.Lifecycle{Bucket: uint64(bucketID)}))
	testutil.MustGet(store.Commit(t.Context(), o.bucket.Shards.Home(), &index))(t)
	testutil.MustGet(store.Commit(t.Context(), kv.Control, &control))(t)
	return lifecycle.Config{
		Store: store, Shards: rows.NewShardMap(store.Shards()), Objects: o, Day: bucketconfig.CalendarDay,
		Logger: slog.New(slog.DiscardHandler),
	}, o
}

func TestWorkerMakesOnePassAfterEachMidnight(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(12 * time.Hour) // the fake clock starts at midnight
		cfg, _ := newBucket(t, 1)
		w := lifecycle.New(cfg)
		var running sync.WaitGroup
		running.Go(func() { w.Run(t.Context()) })
		t.Cleanup(running.Wait)
		for day, want := range []lifecycle.Result{
			{Buckets: 2, Versions: 2}, // one pass for the new rules, and one at midnight
			{Buckets: 3, Versions: 3, Expired: 1},
		} {
			time.Sleep(24 * time.Hour)
			synctest.Wait()
			if got := w.Totals(); got != want {
				t.Errorf("totals after %d days: %+v, want %+v", day+1, got, want)
			}
		}
	})
}

func TestInterruptedPassContinuesFromItsSavedProgress(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const total = 700
		cfg, o := newBucket(t, total)
		time.Sleep(48 * time.Hour)
		errCrash := errors.New("the server stops")
		o.onApply = func() error {
			time.Sleep(time.Second) // slow enough for the progress to be saved after each chunk
			if len(o.applied) > total/2 {
				return errCrash
			}
			return nil
		}
		if _, err := lifecycle.New(cfg).RunOnce(t.Context()); !errors.Is(err, errCrash) {
			t.Fatalf("first pass: %v, want %v", err, errCrash)
		}
		before := o.applied
		o.applied, o.onApply = nil, nil
		testutil.MustGet(lifecycle.New(cfg).RunOnce(t.Context()))(t)
		if len(o.applied) == total {
			t.Error("the second worker started from the beginning, want it to continue the pass")
		}
		if got := len(slices.Compact(slices.Sorted(slices.Values(append(before, o.applied...))))); got != total {
			t.Errorf("both workers together applied the rules to %d keys, want %d", got, total)
		}
	})
}

func TestLongPassEndsOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		cfg, o := newBucket(t, 300)
		time.Sleep(48 * time.Hour)
		tight := localtest.NewLowSpace(t, cfg.Store)
		tight.Short.Store(true)
		cfg.Store, o.onApply = tight, func() error { time.Sleep(time.Second); return nil }
		if res, err := lifecycle.New(cfg).RunOnce(t.Context()); err != nil || res.Expired != 300 {
			t.Errorf("the pass has expired %d objects, with the error %v; want 300", res.Expired, err)
		}
	})
}

func TestRateLimitSlowsAPassWithoutRepeatingWork(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const total = 2000
		cfg, _ := newBucket(t, total)
		time.Sleep(48 * time.Hour)
		w := lifecycle.New(cfg)
		gate := controller.Gate{Rates: controller.NewRates(func(string) int64 { return 1 })}
		var running sync.WaitGroup
		running.Go(func() { w.Run(controller.WithGate(t.Context(), gate)) })
		t.Cleanup(running.Wait)
		time.Sleep(30 * time.Second)
		if got := w.Totals().Expired; got == 0 || got > total/2 {
			t.Errorf("%d objects have expired after 30 calls, want about 700", got)
		}
		time.Sleep(2 * time.Minute)
		if got, want := w.Totals(), (lifecycle.Result{Buckets: 1, Versions: total, Expired: total}); got != want {
			t.Errorf("the totals are %+v, want %+v", got, want)
		}
	})
}
