package repair_test

import (
	"context"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/repair"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// hooked is a device that calls functions before it writes, and before it deletes a surplus.
type hooked struct {
	blobpool.Device
	create func(blobref.Ref)
	delete func()
}

func (d hooked) Create(ctx context.Context, ref blobref.Ref, back blobref.BackRef) (blobpool.DeviceWriter, error) {
	d.create(ref)
	return d.Device.Create(ctx, ref, back)
}

func (d hooked) DeleteSurplus(ctx context.Context, version uint64, refs ...blobref.Ref) error {
	d.delete()
	return d.Device.DeleteSurplus(ctx, version, refs...)
}

// otherRepairer returns a repairer like that of another node: it uses the same devices, and keeps the current ring.
func (mc *machine) otherRepairer(create func(blobref.Ref), delete func()) *repair.Repairer {
	devices := make(map[blobref.DeviceID]blobpool.Device)
	for _, id := range mc.m.Pool().Attached() {
		dev, release, _ := mc.m.Pool().Acquire(id)
		release()
		devices[id] = hooked{dev, create, delete}
	}
	pool := testutil.MustGet(blobpool.New(blobpool.DefaultConfig(), mc.m.Ring(), devices))(mc.t)
	return testutil.MustGet(repair.New(mc.rcfg, pool, nil, nil))(mc.t)
}

// One node has converted the blobs, and pauses before it deletes their replicas. Another node converts them back.
func TestOutdatedReplicatorDeletesNothing(t *testing.T) {
	mc := newMachine(t, 3, 3)
	want := mc.fillLarge(2)
	mc.setCoding("auto")
	slow := mc.otherRepairer(func(blobref.Ref) {}, sync.OnceFunc(func() {
		mc.setCoding("off")
		mc.settle()
	}))
	testutil.MustGet(slow.ReplicateOnce(mc.ctx))(t)
	mc.settle()
	mc.checkPlaced(want)
}

func TestLeastRedundantBlobsAreRebuiltFirst(t *testing.T) {
	mc := newCodedMachine(t, 6, "off")
	want := mc.fillLarge(6) // only to be converted
	mc.setCoding("auto")
	lost := make(map[blobref.ID]int)
	for range 2 { // so that partitions have blobs of several kinds
		for ref, data := range mc.fillLarge(6) {
			want[ref], lost[ref.ID] = data, 1+len(lost)%2
			mc.lose(blobpool.Placement(mc.m.Ring(), ref)[:lost[ref.ID]]...)
		}
	}
	var mu sync.Mutex
	var order []int
	r := mc.otherRepairer(func(ref blobref.Ref) {
		mu.Lock()
		defer mu.Unlock()
		order = append(order, lost[ref.ID])
	}, func() {})
	res := testutil.MustGet(r.ReplicateOnce(mc.ctx))(t)
	if order = slices.Compact(order); !slices.Equal(order, []int{2, 1, 0}) || !res.Clean() {
		t.Errorf("blobs that had lost %v fragments were written in that order, with the result %+v", order, res)
	}
	mc.checkPlaced(want)
}

func TestPassListsOnlyPartitionsWithWork(t *testing.T) {
	mc := newCodedMachine(t, 3, "auto")
	refs := slices.Concat(refsOf(mc.fillLarge(5)), refsOf(mc.fill(40)))
	mc.settle()
	mc.without(2, func() {
		if res := testutil.MustGet(mc.rep.ReplicateOnce(mc.ctx))(t); res.Short != 45 || res.Tolerates != 0 {
			t.Errorf("without a device the result is %+v, want 45 blobs, some of which tolerate no loss", res)
		}
	})
	listed := &mc.rep.Counters().ListedBlobs
	if listed.Load() != 0 {
		t.Errorf("passes with nothing to do have listed %d blobs", listed.Load())
	}
	mc.lose(blobpool.Placement(mc.m.Ring(), refs[0])[2])
	mc.settle()
	if got := listed.Load(); got == 0 || got > 12 || len(mc.replicas(refs[0])) != 3 {
		t.Errorf("the repair of one blob has listed %d, and left it on %v", got, mc.replicas(refs[0]))
	}
}

func TestReturningDeviceKeepsItsFragments(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mc := newQuietMachine(t, 4)
		mc.setCoding("auto")
		want := mc.fillLarge(12)
		mc.without(1, func() {
			time.Sleep(2 * time.Minute)
			mc.wantState(1, ring.Failed, "after two minutes without its disk")
			mc.checkPlaced(want)
			mc.rep.Counters().ReplicatedBlobs.Store(0)
		})
		time.Sleep(time.Minute)
		mc.wantState(1, ring.Active, "a minute after its return")
		mc.checkPlaced(want)
		if n := mc.rep.Counters().ReplicatedBlobs.Load(); n > 3 { // the ring may balance a few partitions differently
			t.Errorf("the return has copied %d fragments", n)
		}
	})
}

func TestRepairYieldsToClientsAndKnowsTheTimeLeft(t *testing.T) {
	for _, clients := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			const blobs, each = 72, 100 * time.Millisecond
			mc := newCodedMachine(t, 3, "auto")
			for ref := range mc.fillLarge(blobs) {
				mc.lose(blobpool.Placement(mc.m.Ring(), ref)[0])
			}
			mc.rcfg.ReplicateParallel, mc.rcfg.BusyShare = 1, 20
			r := mc.otherRepairer(func(blobref.Ref) { time.Sleep(each) }, func() {})
			r.Start()
			defer r.Stop()
			begun, want := time.Now(), blobs*each
			var predicted time.Duration
			for ; r.Status().Last == nil; time.Sleep(10 * time.Millisecond) {
				if clients {
					r.CountRequest()
					want = 5 * blobs * each
				}
				if p := r.Status().Progress; p.BlobsLeft == blobs/3 && p.Restoring {
					predicted = time.Since(begun) + time.Duration(p.SecondsLeft)*time.Second
				}
			}
			if took := time.Since(begun); took < want*7/10 || took > want+each || (predicted-took).Abs() > took/3 {
				t.Errorf("with clients: %t; repair took %v and predicted %v, want about %v", clients, took, predicted, want)
			}
		})
	}
}
