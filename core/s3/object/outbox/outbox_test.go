package outbox_test

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/outbox"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/kv/kvtest"
	"github.com/aureole-cloud/aureole/storage/kv/local/localtest"
)

const bucket, throttledBucket rows.BucketID = 7, 8

var errDown = errors.New("the receiver is down")

// receiver is a Handler that records the keys it has delivered and fails for the keys in refuse.
type receiver struct {
	mu        sync.Mutex
	refuse    map[string]error
	delivered []string
}

func (r *receiver) Deliver(ctx context.Context, e *outbox.Entry) error {
	if strings.HasPrefix(e.Key, "slow") && !controller.Sleep(ctx, time.Minute) {
		return ctx.Err()
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if err := r.refuse[e.Key+e.VersionID]; err != nil {
		return err
	}
	r.delivered = append(r.delivered, e.Key+e.VersionID)
	return nil
}

type fixture struct {
	receiver
	t       *testing.T
	kind    outbox.Kind
	store   *kvtest.External
	outbox  *outbox.Outbox
	worker  *outbox.Worker
	metrics controller.Metrics
	bucket  rows.BucketID
	rate    atomic.Int64 // of the owner of throttledBucket
}

// run runs a test on a fake clock, with a worker whose receiver fails for the keys in refuse.
func run(t *testing.T, refuse map[string]error, test func(*testing.T, *fixture)) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixture{receiver: receiver{refuse: refuse}, t: t, kind: outbox.Notify, bucket: bucket}
		f.store = &kvtest.External{Store: localtest.OpenShards(t, vfs.NewMem(), 2)}
		f.outbox = outbox.New(f.store)
		f.worker = outbox.NewWorker(f.outbox, outbox.WorkerConfig{
			Owner:       func(_ context.Context, id rows.BucketID) (string, error) { return fmt.Sprint(id), nil },
			Controllers: &f.metrics,
			Handlers:    map[outbox.Kind]outbox.Handler{outbox.Notify: &f.receiver, outbox.Replicate: &f.receiver},
			Logger:      slog.New(slog.DiscardHandler),
		})
		gate := controller.Gate{Rates: controller.NewRates(func(account string) int64 {
			if account == fmt.Sprint(throttledBucket) {
				return f.rate.Load()
			}
			return math.MaxInt64
		})}
		var running sync.WaitGroup
		running.Go(func() { f.worker.Run(controller.WithGate(t.Context(), gate)) })
		t.Cleanup(running.Wait)
		synctest.Wait()
		test(t, f)
	})
}

// enqueue commits an entry for each key, which may end with @ and a version.
func (f *fixture) enqueue(receiver string, keys ...string) {
	f.t.Helper()
	var b kv.Batch
	for _, key := range keys {
		key, version, _ := strings.Cut(key, "@")
		f.outbox.Enqueue(&b, outbox.Queue{Bucket: f.bucket, Kind: f.kind, Receiver: receiver},
			&rows.Outbox{Key: key, VersionID: version})
	}
	testutil.MustGet(f.store.Commit(f.t.Context(), 1, &b))(f.t)
	f.outbox.Committed(len(keys))
}

// wantAfter lets time pass and compares the delivered keys and the number of waiting entries.
func (f *fixture) wantAfter(d time.Duration, waiting int64, delivered ...string) {
	f.t.Helper()
	time.Sleep(d)
	synctest.Wait()
	f.mu.Lock()
	defer f.mu.Unlock()
	if got := f.outbox.Waiting(); got != waiting || !slices.Equal(f.delivered, delivered) {
		f.t.Errorf("after %v: delivered %q with %d waiting, want %q with %d", d, f.delivered, got, delivered, waiting)
	}
}

func TestEntriesKeepTheirOrderWhileTheClockStandsStill(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		var keys []string
		for i := range 200 {
			keys = append(keys, strconv.Itoa(i))
		}
		f.enqueue("a", keys...)
		f.wantAfter(time.Second, 0, keys...)
	})
}

func TestFailingQueueBacksOffAndDelaysNoOtherQueue(t *testing.T) {
	run(t, map[string]error{"a1": errDown}, func(t *testing.T, f *fixture) {
		f.enqueue("a", "a1", "a2")
		f.enqueue("b", "b1")
		f.wantAfter(time.Minute, 2, "b1")
		if got := f.worker.Failures(); got != 6 {
			t.Errorf("%d failed attempts in a minute, want 6: after 0, 1, 3, 7, 15 and 31 seconds", got)
		}
		f.mu.Lock()
		f.refuse = nil
		f.mu.Unlock()
		f.wantAfter(time.Minute, 0, "b1", "a1", "a2")
	})
}

func TestFailingReplicaIsKeptAndHoldsUpOnlyItsKey(t *testing.T) {
	run(t, map[string]error{"stuck1": errDown}, func(t *testing.T, f *fixture) {
		f.kind = outbox.Replicate
		f.enqueue("a", "stuck@1", "stuck@2", "other@1", "other@2")
		f.wantAfter(4*time.Hour, 2, "other1", "other2")
		f.mu.Lock()
		f.refuse = nil
		f.mu.Unlock()
		f.wantAfter(16*time.Second, 0, "other1", "other2", "stuck1", "stuck2")
	})
}

func TestReplicasOfKeysGoInParallelAndEachKeyInOrder(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.kind = outbox.Replicate
		for i := range 200 {
			f.enqueue("a", fmt.Sprintf("slow%d-@%d", i/2, i%2))
		}
		f.wantAfter(time.Second, 200)
		f.enqueue("a", "quick")
		f.wantAfter(time.Second, 200, "quick")
		time.Sleep(2 * time.Minute)
		f.mu.Lock()
		defer f.mu.Unlock()
		second := slices.IndexFunc(f.delivered, func(entry string) bool { return strings.HasSuffix(entry, "-1") })
		if len(f.delivered) != 201 || second != 101 {
			t.Errorf("delivered %q, want all first versions and then all second ones", f.delivered)
		}
	})
}

func TestObsoleteEntryIsDroppedWithoutRetry(t *testing.T) {
	run(t, map[string]error{"obsolete": outbox.ErrDrop}, func(t *testing.T, f *fixture) {
		f.enqueue("a", "obsolete", "next")
		f.wantAfter(time.Second, 0, "next")
		if got := f.worker.Failures(); got != 0 {
			t.Errorf("%d failed attempts, want 0", got)
		}
	})
}

func TestDeliveryEndsWhenTheShardGoesToAnotherNode(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.enqueue("a", "slow", "next")
		f.wantAfter(time.Second, 2)
		f.store.Unassigned.Store(true)
		f.wantAfter(5*time.Minute, 2)
		f.store.Unassigned.Store(false)
		f.wantAfter(2*time.Minute, 0, "slow", "next")
	})
}

func TestQueueThatAgesIsATroubleUnlessItsOwnerIsAtFault(t *testing.T) {
	run(t, map[string]error{"a1": errDown, "b1": errs.New(errs.Limit, "", "quota")}, func(t *testing.T, f *fixture) {
		f.enqueue("a", "a1")
		f.enqueue("b", "b1")
		f.wantAfter(time.Hour, 2)
		if got := f.metrics.Troubles(); len(got) != 2 || got[0].Count+got[1].Count != 2 {
			t.Errorf("the troubles are %v, want one queue that fails and ages", got)
		}
		f.mu.Lock()
		delete(f.refuse, "a1")
		f.mu.Unlock()
		f.wantAfter(6*time.Minute, 1, "a1")
		if got := f.metrics.Troubles(); len(got) != 0 {
			t.Errorf("after the delivery the troubles are %v, want none", got)
		}
	})
}

func numbers(n int) (keys []string) {
	for i := range n {
		keys = append(keys, strconv.Itoa(i))
	}
	return keys
}

func TestRateLimitDelaysOnlyTheQueuesOfItsAccount(t *testing.T) {
	for _, kind := range []outbox.Kind{outbox.Notify, outbox.Replicate} {
		run(t, nil, func(t *testing.T, f *fixture) {
			f.kind, f.bucket = kind, throttledBucket
			f.enqueue("a", numbers(1000)...)
			f.bucket = bucket
			f.enqueue("a", "other")
			f.wantAfter(time.Minute, 1000, "other")
			f.rate.Store(1)
			time.Sleep(700 * time.Second)
			if got, troubles := f.outbox.Waiting(), f.metrics.Troubles(); got < 230 || got > 310 || troubles != nil {
				t.Errorf("%s: %d entries wait, with the troubles %v; want about 300 and none", kind, got, troubles)
			}
			time.Sleep(310 * time.Second)
			f.mu.Lock()
			defer f.mu.Unlock()
			if len(f.delivered) != 1001 {
				t.Errorf("%s: delivered %d entries, want 1,001", kind, len(f.delivered))
			}
		})
	}
}

func TestFullOutboxDiscardsOnlyForQueuesWithABacklog(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.bucket = throttledBucket
		f.enqueue("a", numbers(1000)...)
		f.outbox.Committed(1_000_000)
		time.Sleep(time.Minute)
		for id, want := range map[rows.BucketID]bool{bucket: true, throttledBucket: false} {
			q := outbox.Queue{Bucket: id, Kind: outbox.Notify, Receiver: "a"}
			if got := f.outbox.Enqueue(new(kv.Batch), q, new(rows.Outbox)); got != want {
				t.Errorf("a notification of bucket %d is accepted: %t, want %t", id, got, want)
			}
		}
	})
}

func TestManyQueuesOfAnAccountShareALimitOfParallelKeys(t *testing.T) {
	run(t, nil, func(t *testing.T, f *fixture) {
		f.kind = outbox.Replicate
		slow := numbers(128)
		for i := range slow {
			slow[i] = "slow" + slow[i]
		}
		for _, receiver := range numbers(16) {
			f.enqueue(receiver, slow...)
		}
		time.Sleep(90 * time.Second)
		if left := f.outbox.Waiting(); left < 900 || left > 1024 {
			t.Errorf("%d of 2,048 entries are left after the first round, want about half", left)
		}
		time.Sleep(3 * time.Minute)
		if left := f.outbox.Waiting(); left != 0 {
			t.Errorf("%d entries are never delivered", left)
		}
	})
}
