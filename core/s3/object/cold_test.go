package object_test

import (
	"bytes"
	"context"
	"io"
	"io/fs"
	"maps"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/incarnation"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
)

// coldBucket is a bucket without versioning, in memory.
type coldBucket struct {
	mu      sync.Mutex
	objects map[string][]byte
	locks   map[string]cold.Lock // nil without Object Lock
	corrupt atomic.Bool          // uploads are stored with a wrong byte
}

func (b *coldBucket) Locks(context.Context) (bool, error) { return b.locks != nil, nil }

func (b *coldBucket) SetLock(_ context.Context, o cold.Object, l cold.Lock) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if old := b.locks[o.Key]; old.Compliance && l.Until < old.Until {
		return fs.ErrPermission
	}
	b.locks[o.Key] = l
	return nil
}

func (b *coldBucket) Put(_ context.Context, key string, body io.Reader, _ int64) (cold.Object, error) {
	data, err := io.ReadAll(body)
	if err == nil && b.corrupt.Load() {
		data[len(data)-1]++
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	b.objects[key] = data
	return cold.Object{Key: key}, err
}

func (b *coldBucket) Get(_ context.Context, o cold.Object, off, n int64) (io.ReadCloser, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.objects[o.Key] == nil {
		return nil, fs.ErrNotExist
	}
	return io.NopCloser(bytes.NewReader(b.objects[o.Key][off : off+n])), nil
}

func (b *coldBucket) List(_ context.Context, prefix string) (all []cold.Object, _ error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for key := range b.objects {
		if strings.HasPrefix(key, prefix) {
			all = append(all, cold.Object{Key: key})
		}
	}
	return all, nil
}

func (b *coldBucket) Delete(_ context.Context, o cold.Object, force bool) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if !force && b.locks[o.Key] != (cold.Lock{}) {
		return fs.ErrPermission
	}
	delete(b.objects, o.Key)
	return nil
}

// coldWorld has GLACIER_IR in the target "a". The target "b" has no class.
type coldWorld struct {
	*world
	targets map[string]*coldBucket
}

func withColdStores(t *testing.T, test func(*testing.T, coldWorld), options ...func(*testing.T, *object.Config)) {
	synctest.Test(t, func(t *testing.T) {
		targets := map[string]*coldBucket{"a": {objects: map[string][]byte{}}, "b": {objects: map[string][]byte{}}}
		w := newWorld(t, oddBlobs, func(c *object.Config) {
			c.Workers, c.Grace, c.MinPartSize = true, 10*time.Second, 1
			c.Cold.Sealer = testutil.MustGet(iam.NewSealer(body(1, iam.KeySize)))(t)
			c.Cold.Bucket = func(_ context.Context, name string) (cold.Bucket, error) { return targets[name], nil }
			for _, option := range options {
				option(t, c)
			}
		})
		testutil.Must(t, w.Cold.Map(ctx, "GLACIER_IR", "a"))
		test(t, coldWorld{w, targets})
	})
}

// wantBlobs lets the workers finish, and compares the number of blobs on the device and in the two targets.
func (w coldWorld) wantBlobs(local, a, b int) {
	w.t.Helper()
	time.Sleep(2 * time.Minute)
	w.collectEntries()
	got := []int{w.countBlobs()}
	for _, name := range []string{"a", "b"} {
		all, _ := w.targets[name].List(ctx, "")
		all = slices.DeleteFunc(all, func(o cold.Object) bool { return strings.HasSuffix(o.Key, "README") })
		got = append(got, len(all))
	}
	if want := []int{local, a, b}; !slices.Equal(got, want) {
		w.t.Fatalf("the device and the targets have %v blobs, want %v", got, want)
	}
}

func (w coldWorld) putCold(key string, data []byte, enc object.Encryption) string {
	return testutil.MustGet(w.Put(ctx, alice, &object.PutInput{
		Bucket: "bkt", Key: key, Body: bytes.NewReader(data), Size: int64(len(data)), StorageClass: "GLACIER_IR",
		Encryption: enc,
	}))(w.t).VersionID
}

func TestColdBodiesAreReadWhereverTheyMove(t *testing.T) {
	withColdStores(t, func(t *testing.T, w coldWorld) {
		w.bucket("bkt")
		data, all := body(1, 550<<10), maps.Clone(methods)
		all["plain"] = object.Encryption{}
		for key, enc := range all {
			w.putCold("first", data, enc)
			testutil.Must(t, w.Rename(ctx, alice, &object.RenameInput{Bucket: "bkt", Source: "first", Key: key}))
		}
		read := func() {
			t.Helper()
			for key, enc := range all {
				for _, r := range [][2]int64{{0, 550<<10 - 1}, {65535, 65536}, {99_000, 310_000}, {563_199, 563_199}} {
					got, _, err := w.getIn(&object.GetInput{Bucket: "bkt", Key: key, Customer: enc.Customer,
						Range: object.Range{Kind: object.RangeFromTo, First: r[0], Last: r[1]}})
					if err != nil || !bytes.Equal(got, data[r[0]:r[1]+1]) {
						t.Errorf("%s, range %v: %d bytes that differ, %v", key, r, len(got), err)
					}
				}
			}
		}
		w.wantBlobs(0, 30, 0)
		read()
		wantErr(t, w.Cold.Remove(ctx, "a"), errs.Conflict, "")
		testutil.Must(t, w.Cold.Map(ctx, "GLACIER_IR", "b"))
		w.wantBlobs(0, 0, 30)
		testutil.Must(t, w.Cold.Remove(ctx, "a"))
		read()
		testutil.Must(t, w.Cold.Map(ctx, "GLACIER_IR", ""))
		w.wantBlobs(30, 0, 0)
		w.collect(time.Nanosecond) // the new blobs must not look like orphans
		read()
	})
}

func TestColdCopyLeavesASharedBodyToItsSource(t *testing.T) {
	withColdStores(t, func(t *testing.T, w coldWorld) {
		w.bucket("bkt")
		data, in := body(1, 150<<10), copyOf("source", "cold")
		w.putInParts("source", data)
		in.StorageClass = "GLACIER_IR"
		for range 2 { // the second copy deletes the first
			testutil.MustGet(w.Copy(ctx, alice, in))(t)
			w.wantBlobs(3, 3, 0)
		}
		w.wantBody("bkt", "source", "", data)
		w.deleteKey("source", "")
		w.wantBlobs(0, 3, 0)
		testutil.MustGet(w.Copy(ctx, alice, copyOf("cold", "warm")))(t)

		reading := testutil.MustGet(w.Get(ctx, alice, &object.GetInput{Bucket: "bkt", Key: "cold"}))(t)
		w.deleteKey("cold", "")
		w.wantBlobs(2, 3, 0)
		if text(reading.Body) != string(data) {
			t.Error("a reader has lost the body of a deleted version")
		}
		w.wantBlobs(2, 0, 0)
		w.wantBody("bkt", "warm", "", data)
	})
}

func TestBodyStaysUntilItsColdCopyIsVerified(t *testing.T) {
	withColdStores(t, func(t *testing.T, w coldWorld) {
		w.bucket("bkt")
		data := body(1, 50<<10)
		w.targets["a"].corrupt.Store(true)
		w.putCold("stays", data, object.Encryption{})
		w.putCold("goes", data, object.Encryption{})
		w.wantBlobs(2, 2, 0)
		w.wantBody("bkt", "stays", "", data)
		w.deleteKey("goes", "")
		w.targets["a"].corrupt.Store(false)
		w.wantBlobs(0, 1, 0)
		w.wantBody("bkt", "stays", "", data)
		testutil.MustGet(w.AccountHooks().Remove(ctx, alice.AccountID))(t)
		w.wantBlobs(0, 0, 0)
	})
}

func TestLockedVersionIsInNoStoreWithoutLocks(t *testing.T) {
	withColdStores(t, func(t *testing.T, w coldWorld) {
		testutil.MustGet(w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{Name: "bkt", ObjectLock: true}))(t)
		data := body(1, 50<<10)
		version := w.putCold("k", data, object.Encryption{})
		w.put("bkt", "k", nil)
		w.wantBlobs(0, 1, 0)
		testutil.Must(t, w.PutLegalHold(ctx, alice, "bkt", "k", version, object.HoldOn))
		w.wantBlobs(1, 0, 0)
		w.wantBody("bkt", "k", version, data)
		testutil.Must(t, w.PutLegalHold(ctx, alice, "bkt", "k", version, object.HoldOff))
		w.wantBlobs(0, 1, 0)
	})
}

func TestBackupsKeepOnlyTheColdBodiesOfTheirTime(t *testing.T) {
	withColdStores(t, func(t *testing.T, w coldWorld) {
		w.bucket("bkt")
		pin := func() int64 { return testutil.MustGet(w.Cold.Pin(ctx, "/mnt", func() error { return nil }))(t) }
		replace := func(want int) {
			t.Helper()
			w.putCold("k", body(1, 50<<10), object.Encryption{})
			w.wantBlobs(0, want, 0)
		}
		replace(1)
		pin()
		replace(2)
		replace(2)
		second := pin()
		replace(3)
		testutil.Must(t, w.Cold.Advance(ctx, "/mnt", second))
		w.wantBlobs(0, 2, 0)

		testutil.Must(t, incarnation.MarkRestored(ctx, w.store))
		testutil.Must(t, w.Cold.Unpin(ctx, "/mnt"))
		w.putCold("k", body(1, 50<<10), object.Encryption{})
		w.wantBlobs(1, 2, 0)
		testutil.MustGet(incarnation.Confirm(ctx, w.store))(t)
		w.wantBlobs(0, 1, 0)
	})
}

func TestRemoteComplianceLockIsExtendedInStepsAndNeverShortened(t *testing.T) {
	const day = 24 * time.Hour
	clock := new(kvtest.Clocked)
	withColdStores(t, func(t *testing.T, w coldWorld) {
		remote, start := w.targets["b"], time.Now()
		remote.locks = map[string]cold.Lock{}
		testutil.Must(t, w.Cold.Map(ctx, "GLACIER_IR", "b"))
		testutil.MustGet(w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{Name: "bkt", ObjectLock: true}))(t)
		testutil.Must(t, w.Configs.PutLockConfig(ctx, alice, "bkt",
			object.LockConfig{Enabled: true, Mode: object.LockCompliance, Days: 1000}))
		version := w.putCold("k", body(1, 50<<10), object.Encryption{})
		wantLock := func(today, until time.Duration, hold bool) {
			t.Helper()
			clock.Ahead.Store(int64(today * day))
			time.Sleep(70 * time.Minute)
			remote.mu.Lock()
			defer remote.mu.Unlock()
			var got cold.Lock
			for _, l := range remote.locks {
				if l.Compliance {
					got = l
				}
			}
			if end := time.Unix(got.Until, 0).Sub(start) / day; end != until || got.Hold != hold {
				t.Fatalf("on day %d the remote lock is %+v and ends on day %d, want day %d", today, got, end, until)
			}
		}
		wantLock(0, 360, false)
		wantLock(179, 360, false)
		wantLock(181, 541, false)
		wantLock(400, 760, false)
		wantLock(700, 1000, false)

		// Back on day 0, the remote lock is longer than a step, like those that older releases have set.
		clock.Ahead.Store(0)
		testutil.Must(t, w.PutLegalHold(ctx, alice, "bkt", "k", version, object.HoldOn))
		wantLock(0, 1000, true)
	}, func(_ *testing.T, c *object.Config) { clock.Store, c.Store = c.Store, clock })
}

func TestTieringWaitsForTheRateLimitButNotForAClosedAccount(t *testing.T) {
	withColdStores(t, func(t *testing.T, w coldWorld) {
		var rate atomic.Int64
		gate := controller.Gate{
			Rates: controller.NewRates(func(string) int64 { return rate.Load() }), Pauses: new(controller.Pauses),
		}
		gate.Pauses.Set([]string{alice.AccountID})
		testutil.Must(t, w.Service.Close())
		w.Service = testutil.MustGet(object.Open(controller.WithGate(ctx, gate), w.cfg))(t)
		w.bucket("bkt")
		w.putCold("k", body(1, 550<<10), object.Encryption{})
		w.wantBlobs(w.countBlobs(), 0, 0)
		blobs := w.countBlobs()
		rate.Store(1)
		w.wantBlobs(0, blobs, 0)
	})
}
