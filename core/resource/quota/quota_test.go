package quota_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const alice, bob = "111111111111", "222222222222"

func open(t *testing.T, store kv.Store, defaults quota.Limits) *quota.Service {
	t.Helper()
	s := testutil.MustGet(quota.Open(t.Context(), quota.Config{Store: store, Defaults: defaults}))(t)
	t.Cleanup(func() { s.Close() })
	return s
}

func TestOwnLimitsReplaceDefaultsAndSurviveARestart(t *testing.T) {
	store, ctx := localtest.Open(t, vfs.NewMem()), t.Context()
	defaults := quota.Limits{quota.VolumeBytes: 100}
	s := open(t, store, defaults)
	testutil.Must(t, s.Set(ctx, alice, quota.Limits{quota.VolumeBytes: quota.Unlimited, quota.Images: 0}))
	testutil.Must(t, s.Set(ctx, alice, quota.Limits{quota.Bytes: 7, quota.Volumes: 1}))
	testutil.Must(t, s.Set(ctx, alice, nil, quota.Volumes))
	for _, s := range []*quota.Service{s, open(t, store, defaults)} {
		for account, want := range map[string]quota.Limits{
			alice: {quota.VolumeBytes: quota.Unlimited, quota.Images: 0, quota.Bytes: 7, quota.Volumes: 20_000},
			bob:   {quota.VolumeBytes: 100, quota.Images: 50_000, quota.Bytes: quota.Unlimited},

			quota.SystemAccount: {quota.VolumeBytes: quota.Unlimited},
		} {
			for name, limit := range want {
				if got := s.Limit(account, name); got != limit {
					t.Errorf("the limit %s of %s is %d, want %d", name, account, got, limit)
				}
			}
		}
	}
	if n := testing.AllocsPerRun(10, func() { _, _ = s.Reserve(ctx, bob, quota.Bytes, 1) }); n != 0 {
		t.Errorf("Reserve without a limit allocates %v times, want 0", n)
	}
	for _, bad := range []quota.Limits{{quota.Images: -1}, {quota.Bytes: 0}} {
		if err := s.Set(ctx, alice, bad); errs.KindOf(err) != errs.Invalid {
			t.Errorf("setting %v returned %v, want an invalid argument", bad, err)
		}
	}
}

func TestLimitsOfS3KeepTheRowOfTheFirstVersion(t *testing.T) {
	store, ctx := localtest.Open(t, vfs.NewMem()), t.Context()
	const record = "\x01\x82\xa1b\x09\xa1o\x07" // 9 bytes, 7 objects
	var b kv.Batch
	b.Put([]byte("s3.q"+alice), []byte(record))
	b.Put([]byte("s3.qbucket\x00\x01a"), []byte("a configuration of an older store"))
	testutil.MustGet(store.Commit(ctx, kv.Control, &b))(t)
	s := open(t, store, nil)
	if bytes, objects := s.Limit(alice, quota.Bytes), s.Limit(alice, quota.Objects); bytes != 9 || objects != 7 {
		t.Errorf("an old row was read as %d bytes and %d objects, want 9 and 7", bytes, objects)
	}
	testutil.Must(t, s.Set(ctx, bob, quota.Limits{quota.Bytes: 9, quota.Objects: 7}))
	if got := testutil.MustGet(store.Get(ctx, kv.Control, []byte("s3.q"+bob)))(t).Data; string(got) != record {
		t.Errorf("the row is %q, want %q", got, record)
	}
}

// images keeps one row for each image of alice.
type images struct {
	store kv.Store
	last  atomic.Int32
}

// add writes a row. A nil service stands for an older node, which does not count the row.
func (r *images) add(ctx context.Context, s *quota.Service) error {
	row := []byte{'i', byte(r.last.Add(1))}
	return controlstore.UpdateView(ctx, r.store, "add", func(v kv.View, b *kv.Batch) error {
		b.Put(row, nil)
		return s.Charge(v, b, alice, quota.Images, 1)
	})
}

func (*images) count(v kv.View, add func(string, quota.Name, int64)) error {
	it := v.Scan(kv.ScanOptions{Lower: []byte("i"), Upper: []byte("j")})
	for ok := it.First(); ok; ok = it.Next() {
		add(alice, quota.Images, 1)
	}
	return it.Close()
}

var imagesOnly = []quota.Name{quota.Images}

func TestConcurrentChargesOfTwoNodesFillAQuotaExactly(t *testing.T) {
	store, ctx := localtest.Open(t, vfs.NewMem()), t.Context()
	rows, limits := &images{store: store}, quota.Limits{quota.Images: 10}
	nodes := []*quota.Service{open(t, store, limits), open(t, store, limits)}
	testutil.MustGet(nodes[0].Recount(ctx, imagesOnly, rows.count))(t)
	var admitted atomic.Int32
	var all sync.WaitGroup
	for n := range 40 {
		all.Go(func() {
			if err := rows.add(ctx, nodes[n%2]); err == nil {
				admitted.Add(1)
			} else if errs.ReasonOf(err) != "ResourceLimitExceeded" {
				t.Errorf("adding an image returned %v, want nil or ResourceLimitExceeded", err)
			}
		})
	}
	all.Wait()
	if used := testutil.MustGet(nodes[1].Used(ctx, alice, quota.Images))(t); admitted.Load() != 10 || used != 10 {
		t.Errorf("%d images were admitted and %d are counted, want 10", admitted.Load(), used)
	}
}

func TestRecountFindsUncountedRowsWhileOthersCommit(t *testing.T) {
	store, ctx := localtest.Open(t, vfs.NewMem()), t.Context()
	rows, s := &images{store: store}, open(t, store, quota.Limits{quota.Images: 1})
	for _, node := range []*quota.Service{nil, nil, s, s} { // a counter that may be wrong refuses nothing
		testutil.Must(t, rows.add(ctx, node))
	}
	var once sync.Once
	testutil.MustGet(s.Recount(ctx, imagesOnly, func(v kv.View, add func(string, quota.Name, int64)) error {
		once.Do(func() { // after this recount has taken its snapshot: a request, and the recount of another node
			testutil.Must(t, rows.add(ctx, s))
			testutil.MustGet(s.Recount(ctx, imagesOnly, rows.count))(t)
		})
		return rows.count(v, add)
	}))(t)
	if used := testutil.MustGet(s.Used(ctx, alice, quota.Images))(t); used != 5 {
		t.Errorf("after the recount %d images are counted, want 5", used)
	}
	if err := rows.add(ctx, s); errs.KindOf(err) != errs.Limit {
		t.Errorf("adding an image beyond the quota returned %v, want a refusal", err)
	}
}

func TestLimitsAndReservationsHoldBeyondTheCache(t *testing.T) {
	store, ctx := localtest.Open(t, vfs.NewMem()), t.Context()
	account := func(n int64) string { return fmt.Sprintf("%012d", n+1) }
	for round := range int64(2) { // the limits outgrow the cache, and then are too many at the start
		s := testutil.MustGet(quota.Open(ctx, quota.Config{Store: store, Cached: 2}))(t)
		defer s.Close()
		for n := range int64(10) {
			s.Limit(account(n), quota.Bytes) // caches the old limit
			testutil.Must(t, s.Set(ctx, account(n), quota.Limits{quota.Bytes: n + round + 1}))
			done := testutil.MustGet(s.Reserve(ctx, account(n), quota.Bytes, n+round+1))(t)
			if n%2 == 0 {
				done(false)
			}
		}
		for n := range int64(10) {
			_, err := s.Reserve(ctx, account(n), quota.Bytes, 1)
			if limit := s.Limit(account(n), quota.Bytes); limit != n+round+1 || (err == nil) != (n%2 == 0) {
				t.Errorf("account %d has the limit %d and growth returns %v, want %d and a refusal if it is odd", n,
					limit, err, n+round+1)
			}
		}
		if all := testutil.MustGet(s.Accounts(ctx))(t); len(all) != 10 {
			t.Errorf("the accounts with limits are %q, want 10", all)
		}
	}
}

// unreadable is a store whose point reads fail.
type unreadable struct{ kv.Store }

func (unreadable) Get(context.Context, kv.Shard, []byte) (kv.Value, error) {
	return kv.Value{}, kv.ErrUnavailable
}

func TestUnreadableLimitsAdmitNothing(t *testing.T) {
	store, ctx := localtest.Open(t, vfs.NewMem()), t.Context()
	s := testutil.MustGet(quota.Open(ctx, quota.Config{Store: store, Replica: unreadable{store}, Cached: 1}))(t)
	defer s.Close()
	for _, account := range []string{alice, bob} {
		testutil.Must(t, s.Set(ctx, account, quota.Limits{quota.Bytes: 1}))
	}
	limit, err := s.Limit(alice, quota.Bytes), s.Exceeded(alice, quota.Bytes)
	if limit != 0 || errs.KindOf(err) != errs.Unavailable {
		t.Errorf("the limit is %d and the refusal is %v, want 0 and unavailable", limit, err)
	}
}
