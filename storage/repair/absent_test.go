package repair_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// newQuietMachine returns a machine whose workers run, for a test in simulated time.
func newQuietMachine(t *testing.T, devices int) *machine {
	mc := newMachine(t, devices, 3)
	mc.stop()
	mc.rcfg.CollectInterval, mc.rcfg.FailAfter = 5*time.Second, time.Minute
	mc.start()
	mc.rep.Start()
	return mc
}

func (mc *machine) wantState(id blobref.DeviceID, want ring.State, when string) {
	mc.t.Helper()
	if d, _ := mc.m.Ring().Device(id); d.State != want {
		mc.t.Fatalf("%s device %d is %v, want %v", when, id, d.State, want)
	}
}

func TestAbsentDeviceReturnsWithItsReplicasAndLearnsTheDeletions(t *testing.T) {
	for _, devices := range []int{3, 5} {
		t.Run(fmt.Sprint(devices, " devices"), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				mc := newQuietMachine(t, devices)
				want := mc.fill(60)
				d, _ := mc.m.Ring().Device(1)
				disk := mc.disks[d.Hint]
				mc.pull(d)
				deleted := make(map[blobref.ID]bool)
				for _, ref := range refsOf(want)[:30] {
					mc.src.add(ref)
					deleted[ref.ID] = true
					delete(want, ref)
				}
				mc.live.mu.Lock()
				mc.live.unconfirmed = deleted
				mc.live.mu.Unlock()
				time.Sleep(4 * time.Minute)
				mc.wantState(1, ring.Failed, "after four minutes without its disk")

				before := mc.rep.Counters().ReplicatedBlobs.Load()
				mc.mu.Lock()
				mc.disks[d.Hint] = disk
				mc.mu.Unlock()
				testutil.Must(t, mc.m.Reopen(mc.ctx, 1))
				time.Sleep(time.Minute)
				mc.wantState(1, ring.Active, "a minute after its return")
				mc.checkPlaced(want)
				// With more devices than replicas the ring may balance a few partitions differently than before.
				if copied, most := mc.rep.Counters().ReplicatedBlobs.Load()-before,
					int64(3*(devices-3)); copied > most {
					t.Errorf("the return has copied %d replicas, want at most %d", copied, most)
				}

				mc.live.mu.Lock()
				mc.live.dead = deleted
				mc.live.mu.Unlock()
				time.Sleep(2 * time.Minute)
				var replicas int64
				for _, u := range mc.m.Pool().Usage() {
					replicas += u.Blob.Blobs
				}
				if replicas != int64(3*len(want)) {
					t.Errorf("after the grace period there are %d replicas, want 3 of each of %d blobs", replicas,
						len(want))
				}
			})
		})
	}
}

func TestDeviceThatTheOperatorHasFailedStaysFailed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mc := newQuietMachine(t, 4)
		mc.change(func(b *ring.Builder) error { return b.Fail(1) })
		time.Sleep(2 * time.Minute)
		mc.wantState(1, ring.Failed, "two minutes after ring fail")
	})
}

// The only replica of a blob that is in use looks the same as the replica of a deleted blob.
func TestLastReplicaOfALiveBlobIsCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mc := newQuietMachine(t, 3)
		want := mc.fill(5)
		time.Sleep(2 * time.Minute)
		for id := range blobref.DeviceID(2) {
			testutil.Must(t, mc.m.Pool().DeleteSurplus(mc.ctx, id+1, mc.m.Ring().Version(), refsOf(want)...))
		}
		mc.settle()
		mc.checkPlaced(want)
	})
}
