package object_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/bucketconfig"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

// interceptedStore counts the commits to index shards, and lets a test act before each of them.
type interceptedStore struct {
	kv.Store
	commits atomic.Int64
	before  func(*kv.Batch) error // may be nil; its own commits are neither counted nor intercepted
}

func (s *interceptedStore) wrap(c *object.Config) { s.Store, c.Store = c.Store, s }

func (s *interceptedStore) Database() kv.Database { return kv.DatabaseOf(s.Store) }

func (s *interceptedStore) Commit(ctx context.Context, shard kv.Shard, b *kv.Batch) (kv.Result, error) {
	if shard == kv.Control {
		return s.Store.Commit(ctx, shard, b)
	}
	counted := s.commits.Add(1)
	if before := s.before; before != nil {
		s.before = nil
		err := before(b)
		s.commits.Store(counted)
		s.before = before
		if err != nil {
			return kv.Result{}, err
		}
	}
	return s.Store.Commit(ctx, shard, b)
}

// putVersions writes n versions, which take turns among some keys, and returns the entries that delete them.
func (w *world) putVersions(n, keys int) []object.DeleteInput {
	entries := make([]object.DeleteInput, n)
	together(min(keys, 20), func(worker int) {
		for i := worker; i < n; i += min(keys, 20) {
			key := fmt.Sprintf("k%04d", i%keys)
			res, err := w.tryPut("bkt", key, body(i, 200), object.WriteConditions{})
			if err != nil {
				w.t.Error(err)
				return
			}
			entries[i] = object.DeleteInput{Key: key, VersionID: res.VersionID}
		}
	})
	return entries
}

func (w *world) deleteAll(entries []object.DeleteInput) []object.Deletion {
	w.t.Helper()
	outcomes := w.DeleteMany(ctx, alice, "bkt", entries)
	for i, d := range outcomes {
		if d.Err != nil {
			w.t.Fatalf("deleting %+v: %v", entries[i], d.Err)
		}
	}
	return outcomes
}

func (w *world) wantUsage(want object.Usage) {
	w.t.Helper()
	if got := testutil.MustGet(w.Quotas.UsageOf(ctx, alice, "bkt"))(w.t); got != want {
		w.t.Errorf("the usage is %+v, want %+v", got, want)
	}
}

func TestThousandDeletesShareThreeCommits(t *testing.T) {
	for name, c := range map[string]struct {
		versioned bool
		keys      int
		arrange   func([]object.DeleteInput)
	}{
		"objects":                  {false, 1000, func([]object.DeleteInput) {}},
		"only versions":            {true, 1000, func([]object.DeleteInput) {}},
		"one key, oldest first":    {true, 1, func([]object.DeleteInput) {}},
		"100 keys, latest first":   {true, 100, slices.Reverse[[]object.DeleteInput]},
		"one key, the latest last": {true, 1, func(e []object.DeleteInput) { slices.Reverse(e[:999]) }},
	} {
		t.Run(name, func(t *testing.T) {
			var store interceptedStore
			w := newWorld(t, store.wrap)
			if c.versioned {
				w.versioned("bkt")
			} else {
				w.bucket("bkt")
			}
			entries := w.putVersions(1000, c.keys)
			c.arrange(entries)
			store.commits.Store(0)
			w.deleteAll(entries)
			if got := store.commits.Load(); got != 3 {
				t.Errorf("deleting 1000 versions took %d commits, want 3", got)
			}
			wantList(t, w.versionsOf("bkt"))
			w.wantUsage(object.Usage{})
		})
	}
}

func TestContendedKeyCostsABatchFewCommits(t *testing.T) {
	var store interceptedStore
	w := newWorld(t, store.wrap)
	w.bucket("bkt")
	entries := w.putVersions(250, 250)
	entries[77].Conditions.IfMatch = "*"
	overwrites := 0
	// The key changes before every commit that would delete it together with another one.
	store.before = func(b *kv.Batch) error {
		deletes := func(key string) bool {
			return slices.ContainsFunc(b.Ops, func(o kv.Op) bool { return strings.HasSuffix(string(o.Key), key) })
		}
		if deletes("k0077") && (deletes("k0076") || deletes("k0078")) {
			overwrites++
			w.put("bkt", "k0077", body(overwrites, 300+overwrites))
		}
		return nil
	}
	store.commits.Store(0)
	w.deleteAll(entries)
	if got := store.commits.Load(); overwrites == 0 || got > 17 {
		t.Errorf("with %d conflicts, the deletes took %d commits, want at most 17", overwrites, got)
	}
	w.wantUsage(object.Usage{})
}

func TestBatchRespectsWhatChangesBeforeItsCommit(t *testing.T) {
	var store interceptedStore
	w := newWorld(t, store.wrap)
	testutil.MustGet(w.Buckets.CreateBucket(ctx, alice, object.CreateBucketInput{Name: "bkt", ObjectLock: true}))(t)
	entries := w.putVersions(6, 2)
	held := []int{0, 5} // a noncurrent version and a current one
	store.before = func(*kv.Batch) error {
		if len(held) > 0 {
			in := entries[held[0]]
			testutil.Must(t, w.PutLegalHold(ctx, alice, "bkt", in.Key, in.VersionID, object.HoldOn))
			held = held[1:]
		}
		return nil
	}
	for i, d := range w.DeleteMany(ctx, alice, "bkt", entries) {
		if i == 0 || i == 5 {
			wantErr(t, d.Err, errs.Denied, object.AccessDenied)
		} else if d.Err != nil {
			t.Errorf("entry %d: %v", i, d.Err)
		}
	}
	wantList(t, w.versionsOf("bkt"), "k0000 latest", "k0001 latest")

	// Versioning is enabled between the decision and the commit.
	store.before = nil
	w.bucket("late")
	w.put("late", "a", nil)
	w.put("late", "b", nil)
	enable := sync.OnceValue(func() error {
		return w.Configs.SetVersioning(ctx, alice, "late", object.VersioningEnabled, object.MFADeleteUnset)
	})
	store.before = func(*kv.Batch) error { return enable() }
	w.DeleteMany(ctx, alice, "late", []object.DeleteInput{{Key: "a"}, {Key: "b"}})
	wantList(t, w.versionsOf("late"), "a marker latest", "a", "b marker latest", "b")
}

func TestEachEntryOfABatchIsAuthorizedAndChecked(t *testing.T) {
	w := newWorld(t)
	w.versioned("bkt")
	entries := w.putVersions(4, 4)
	w.rules.set("s3:DeleteObjectVersion")
	entries[1].VersionID = ""
	entries[2].VersionID, entries[2].Conditions.IfMatch = "", etagOf(nil)
	entries[3] = object.DeleteInput{Key: strings.Repeat("k", object.MaxKeyLen+1)}
	got := w.DeleteMany(ctx, alice, "bkt", entries)
	wantErr(t, got[0].Err, errs.Denied, object.AccessDenied)
	wantErr(t, got[2].Err, errs.Precondition, object.PreconditionFailed)
	wantErr(t, got[3].Err, errs.Invalid, object.KeyTooLong)
	wantList(t, w.versionsOf("bkt"), "k0000 latest", "k0001 marker latest", "k0001", "k0002 latest", "k0003 latest")

	got = w.DeleteMany(ctx, alice, "missing", entries)
	wantErr(t, got[0].Err, errs.Denied, object.AccessDenied)
	wantErr(t, got[1].Err, errs.NotFound, object.NoSuchBucket)
}

// A delete marker needs space, but the deletion of a version must pass, whatever shares its request.
func TestBatchDeletesVersionsOnAFullDisk(t *testing.T) {
	var tight *localtest.LowSpace
	w := newWorld(t, func(c *object.Config) {
		tight = localtest.NewLowSpace(t, c.Store)
		c.Store = tight
	})
	w.versioned("bkt")
	entries := w.putVersions(3, 3)
	for i := range 200 {
		entries = append(entries, object.DeleteInput{Key: fmt.Sprint("marker", i, strings.Repeat("x", 1000))})
	}
	tight.Short.Store(true)
	got := w.DeleteMany(ctx, alice, "bkt", entries)
	if got[0].Err != nil || got[1].Err != nil || got[2].Err != nil || errs.KindOf(got[202].Err) != errs.NoSpace {
		t.Errorf("the outcomes are %+v and %+v, want three deletions and no space for the marker", got[:3], got[202])
	}
	for _, d := range w.DeleteMany(kv.WithReserve(ctx, kv.ReserveHalf), alice, "bkt", entries[3:]) {
		testutil.Must(t, d.Err)
	}
	tight.Short.Store(false)
}

func TestBatchWithAnUnknownOutcomeReportsOnlyWhatHappened(t *testing.T) {
	w := newWorld(t)
	w.versioned("bkt")
	cfg := w.cfg
	cfg.Store = unsureStore{w.store, rand.New(rand.NewPCG(1, 2))}
	s := testutil.MustGet(object.Open(ctx, cfg))(t)
	defer s.Close()
	var created, failed int64
	for range 60 {
		for _, d := range s.DeleteMany(ctx, alice, "bkt", []object.DeleteInput{{Key: "a"}, {Key: "b"}, {Key: "a"}}) {
			if d.Err == nil {
				created++
			} else if errs.KindOf(d.Err) == errs.Unavailable {
				failed++
			} else {
				t.Fatalf("got %v, want success or an error of kind Unavailable", d.Err)
			}
		}
	}
	if failed == 0 {
		t.Error("no commit was lost")
	}
	w.wantUsage(object.Usage{Versions: created})
}

func TestBatchSendsAnEventForEachEntry(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, p := notifyWorld(t)
		w.versioned("bkt")
		version := w.put("bkt", "k", nil).VersionID
		testutil.Must(t, w.Configs.PutNotifications(ctx, alice, "bkt", &bucketconfig.Notifications{
			Targets: []bucketconfig.NotificationTarget{target("all", "s3:ObjectRemoved:*")},
		}, false))
		w.deleteAll([]object.DeleteInput{
			{Key: "k"}, {Key: "k", VersionID: version}, {Key: "k", VersionID: version}, {Key: "k"},
		})
		time.Sleep(time.Minute)
		wantList(t, p.wait(t, 0), "s3:TestEvent", "all ObjectRemoved:DeleteMarkerCreated k version",
			"all ObjectRemoved:Delete k version", "all ObjectRemoved:DeleteMarkerCreated k version")
	})
}

func TestBatchReplicatesEachDeleteMarker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := twoWayPair(t)
		a.put("src", "k", []byte("data"))
		marker := a.deleteAndSettle("")
		a.DeleteMany(ctx, alice, "src", []object.DeleteInput{
			{Key: "l"}, {Key: "k", VersionID: marker}, {Key: "m"}, {Key: "l"},
		})
		time.Sleep(time.Minute)
		wantList(t, b.versionsOf("src"), "k latest", "l marker latest", "l marker", "m marker latest")
	})
}

// Batches, single deletes and puts race on a few keys. The counters must agree with the rows in the end.
func TestRacingBatchesKeepTheCountersExact(t *testing.T) {
	w := newWorld(t, smallBlobs, jitter)
	w.versioned("bkt")
	seed := testutil.Seed(t, 0)
	together(6, func(worker int) {
		random := rand.New(rand.NewPCG(seed, uint64(worker)))
		for range 20 {
			key := func() string { return fmt.Sprint("k", random.IntN(4)) }
			_, err := w.tryPut("bkt", key(), body(worker, 100), object.WriteConditions{})
			page, unlisted := w.ListVersions(ctx, alice, &object.ListVersionsInput{Bucket: "bkt", MaxKeys: 1000})
			if err != nil || unlisted != nil {
				t.Error(err, unlisted)
				return
			}
			entries := []object.DeleteInput{{Key: key()}}
			for _, e := range page.Entries {
				if random.IntN(3) == 0 {
					entries = append(entries, object.DeleteInput{Key: e.Key, VersionID: e.VersionID})
				}
			}
			for i, d := range w.DeleteMany(ctx, alice, "bkt", entries) {
				if in := entries[i]; d.Err != nil {
					t.Errorf("deleting %+v: %v", in, d.Err)
				} else if in.VersionID != "" {
					_, _, err := w.get("bkt", in.Key, in.VersionID)
					wantErr(t, err, errs.NotFound, object.NoSuchVersion)
				}
			}
		}
	})
	var want object.Usage
	for _, v := range w.versionsOf("bkt") {
		want.Versions++
		if !strings.Contains(v, "marker") {
			want.Objects, want.Bytes = want.Objects+1, want.Bytes+100
		}
	}
	w.wantUsage(want)
}
