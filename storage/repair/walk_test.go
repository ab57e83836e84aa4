package repair_test

import (
	"context"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
)

func TestScrubResumesAfterARestart(t *testing.T) {
	mc := newMachine(t, 1, 1)
	const blobs = 40
	for i := range blobs {
		mc.mustPut(body(uint64(i), 400_000))
	}
	mc.rcfg.AuditRate = 1 // the walk stands still after its first burst
	mc.stop()
	mc.start()
	ctx, cancel := context.WithCancel(mc.ctx)
	stopped := make(chan int64)
	go func() { res, _ := mc.rep.AuditOnce(ctx); stopped <- res.Blobs }()
	testutil.Eventually(t, "a verified blob", func() bool { return mc.rep.Counters().AuditedBlobs.Load() > 0 })
	cancel()
	first := <-stopped
	verified := func() bool { return !mc.m.Pool().Usage()[0].Blob.Verified.IsZero() }
	if first == blobs || verified() {
		t.Fatalf("an interrupted scrub has read %d blobs, and the device counts as verified: %v", first, verified())
	}

	mc.rcfg.AuditRate = 0
	mc.stop()
	mc.start()
	for range 2 { // the second run finds nothing due
		testutil.Must(t, mc.rep.AuditDue(mc.ctx))
	}
	if rest := mc.rep.Counters().AuditedBlobs.Load(); first+rest != blobs {
		t.Errorf("the scrub has read %d blobs before the restart and %d after it, want %d in all", first, rest, blobs)
	}
	mc.stop()
	mc.start()
	if !verified() {
		t.Error("the time of the scrub is lost in a restart")
	}
}

// Each half of the search alone finds too few orphans to hold them.
func TestResumedSearchCountsTheOrphansBeforeTheRestart(t *testing.T) {
	mc := newMachine(t, 1, 1)
	mc.fill(5)
	mc.withoutRecords(20)
	ctx, cancel := context.WithCancel(mc.ctx)
	mc.rcfg.OrphanGrace, mc.rcfg.CheckOrphanRemoval = 0, func() error {
		if mc.rep.Counters().OrphansChecked.Load() == 15 {
			cancel()
		}
		return nil
	}
	mc.stop()
	mc.start()
	if res, err := mc.rep.CollectOrphansOnce(ctx, time.Now()); err == nil {
		t.Fatalf("the search was not interrupted: %+v", res)
	}
	mc.stop()
	mc.start()
	testutil.Must(t, mc.rep.CollectOrphansIfDue(mc.ctx))
	if c := mc.rep.Counters(); c.OrphansHeld.Load() != 20 || c.OrphansChecked.Load() != 20 {
		t.Errorf("after the restart %d blobs were checked and %d are held, want the 20 without records",
			c.OrphansChecked.Load(), c.OrphansHeld.Load())
	}
}

func TestScrubEndsALossAlthoughDevicesAreDueAtDifferentTimes(t *testing.T) {
	mc := newMachine(t, 2, 2)
	mc.rcfg.AuditInterval = 24 * time.Hour
	mc.stop()
	mc.start()
	mc.rep.SetStarted(time.Now().Add(-time.Hour))
	for i, id := range mc.m.Pool().Local() {
		dev, release, _ := mc.m.Pool().Acquire(id)
		last := time.Now().Add(time.Duration(2*i-25) * time.Hour)
		testutil.Must(t, dev.(blobpool.Local).SaveProgress(blob.Scrub, blob.Progress{Completed: last}))
		release()
	}
	mc.rep.Counters().Lost.Store(1) // of an object that has been deleted since
	testutil.Must(t, mc.rep.AuditDue(mc.ctx))
	if lost := mc.rep.Counters().Lost.Load(); lost != 0 {
		t.Errorf("%d blobs count as lost after a scrub without damage", lost)
	}
}

func TestLargeDevicesAreScrubbedLessOften(t *testing.T) {
	const day = 24 * time.Hour
	mc := newMachine(t, 1, 1)
	mc.mustPut(body(1, 400_000))
	for _, c := range []struct {
		bytesPerDay int64
		age         time.Duration // of the last scrub; that of the last orphan scan is half as much
		due         bool
	}{
		{0, day + time.Hour, true}, {1 << 30, day - time.Hour, false}, {1 << 30, day + time.Hour, true},
		{40_000, 9 * day, false}, {40_000, 11 * day, true}, {1, 29 * day, false}, {1, 31 * day, true},
	} {
		mc.rcfg.AuditInterval, mc.rcfg.OrphanInterval, mc.rcfg.ScrubBytesPerDay = day, day/2, c.bytesPerDay
		mc.stop()
		mc.start()
		mc.rep.SetStarted(time.Now().Add(-time.Hour))
		dev, release, _ := mc.m.Pool().Acquire(mc.m.Pool().Local()[0])
		local, now := dev.(blobpool.Local), time.Now()
		testutil.Must(t, local.SaveProgress(blob.Scrub, blob.Progress{Completed: now.Add(-c.age)}))
		testutil.Must(t, local.SaveProgress(blob.OrphanSearch, blob.Progress{Completed: now.Add(-c.age / 2)}))
		testutil.Must(t, mc.rep.AuditDue(mc.ctx))
		testutil.Must(t, mc.rep.CollectOrphansIfDue(mc.ctx))
		for _, task := range []blob.Task{blob.Scrub, blob.OrphanSearch} {
			if ran := now.Sub(local.Progress(task).Completed) < time.Hour; ran != c.due {
				t.Errorf("400 KB, %d bytes a day, last scrub %v ago: task %v has run: %v, want %v", c.bytesPerDay,
					c.age, task, ran, c.due)
			}
		}
		release()
	}
}
