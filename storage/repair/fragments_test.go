package repair_test

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"math/bits"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/cockroachdb/pebble/v2/vfs"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

func (mc *machine) setCoding(text string) {
	mc.change(func(b *ring.Builder) error { return b.SetCoding(testutil.MustGet(ring.ParseCoding(text))(mc.t)) })
}

func newCodedMachine(t *testing.T, devices int, coding string) *machine {
	mc := newMachine(t, devices, 3)
	mc.setCoding(coding)
	return mc
}

func (mc *machine) fillLarge(n int) map[blobref.Ref][]byte {
	want := make(map[blobref.Ref][]byte)
	for i := range n {
		data := body(uint64(i), blobref.MinCoded+i%4*65_537)
		want[mc.mustPut(data)] = data
	}
	mc.quiet()
	return want
}

func (mc *machine) lose(ls ...blobpool.Location) {
	for _, l := range ls {
		testutil.Must(mc.t, mc.m.Pool().DeleteSurplus(mc.ctx, l.Device, mc.m.Ring().Version(), l.Ref))
	}
}

// damage changes bytes in the second block of a fragment.
func (mc *machine) damage(l blobpool.Location) { mc.damageAt(l, 70_000) }

func (mc *machine) damageAt(l blobpool.Location, offset int64) {
	dev, release, _ := mc.m.Pool().Acquire(l.Device)
	defer release()
	in := testutil.MustGet(dev.Stat(mc.ctx, l.Ref))(mc.t)
	mc.segments(l.Device, func(path string, file vfs.File) {
		if strings.HasSuffix(path, fmt.Sprintf("%08d.seg", in.Segment)) {
			testutil.MustGet(file.WriteAt([]byte("bit rot"), in.Offset+offset))(mc.t)
		}
	})
}

// without calls f while the disk of a device is unplugged.
func (mc *machine) without(id blobref.DeviceID, f func()) {
	d, _ := mc.m.Ring().Device(id)
	disk := mc.disks[d.Hint]
	mc.pull(d)
	f()
	mc.disks[d.Hint] = disk
	testutil.Must(mc.t, mc.m.Reopen(mc.ctx, id))
}

// checkRanges reads a blob whole and in ranges.
func (mc *machine) checkRanges(ref blobref.Ref, data []byte, when string) {
	mc.t.Helper()
	for _, r := range [][2]int64{{0, ref.Size}, {ref.Size - 1, 1}, {131_071, 70_000}, {262_000, 262_200}} {
		reader, err := mc.m.Pool().OpenRange(mc.ctx, ref, r[0], r[1])
		var got bytes.Buffer
		if err == nil {
			_, err = reader.WriteRange(mc.ctx, &got, r[0], r[1])
			reader.Close()
		}
		if err != nil || !bytes.Equal(got.Bytes(), data[r[0]:][:r[1]]) {
			mc.t.Fatalf("%s the range %v differs, or: %v", when, r, err)
		}
	}
}

func TestEverySetOfLostOrDamagedFragmentsIsReadAndRebuilt(t *testing.T) {
	for _, devices := range []int{3, 6} {
		mc := newCodedMachine(t, devices, "auto")
		data := body(1, 700_001)
		ref := mc.mustPut(data)
		mc.quiet()
		all, code := blobpool.Placement(mc.m.Ring(), ref), mc.m.Ring().Code()
		for sets := range uint(1) << (2 * devices) { // later sets read what earlier sets have rebuilt
			lost, damaged := sets>>devices, sets%(1<<devices)
			if lost&damaged != 0 || bits.OnesCount(sets) > int(code.Parity) {
				continue
			}
			for i, l := range all {
				if lost>>i&1 == 1 {
					mc.lose(l)
				} else if damaged>>i&1 == 1 {
					mc.damage(l)
				}
			}
			mc.checkRanges(ref, data, fmt.Sprintf("with %v, %b lost and %b damaged", code, lost, damaged))
			mc.settle()
			if res := testutil.MustGet(mc.rep.AuditOnce(mc.ctx))(t); res.Repaired != int64(bits.OnesCount(damaged)) {
				t.Fatalf("with %v and %b damaged, the audit has the result %+v", code, damaged, res)
			}
			mc.checkPlaced(map[blobref.Ref][]byte{ref: data})
		}

		mc.lose(all[1:][:code.Parity]...)
		mc.damage(all[0])
		if got, err := mc.get(ref); !errors.Is(err, blobpool.ErrCorrupt) || !bytes.HasPrefix(data, got) {
			t.Errorf("beyond the parity of %v, a read gave wrong bytes, or not ErrCorrupt: %v", code, err)
		}
		if res := testutil.MustGet(mc.rep.AuditOnce(mc.ctx))(t); res.Unrepairable != 1 {
			t.Errorf("beyond the parity of %v, the audit has the result %+v", code, res)
		}
		mc.lose(all[0])
		res := testutil.MustGet(mc.rep.ReplicateOnce(mc.ctx))(t)
		if _, err := mc.m.Pool().Open(mc.ctx, ref); !errors.Is(err, blobpool.ErrNotFound) || res.Tolerates != -1 {
			t.Errorf("with too few fragments of %v, Open gave %v and a pass %+v", code, err, res)
		}
	}
}

func TestWriteSurvivesOneMoreLoss(t *testing.T) {
	for _, devices := range []int{3, 4, 6} {
		for _, when := range []string{"before", "during"} {
			t.Run(fmt.Sprint(devices, " devices, ", when), func(t *testing.T) {
				mc := newCodedMachine(t, devices, "auto")
				bad, _ := mc.m.Ring().Device(mc.m.Ring().FragmentDevices(0)[1])
				mc.setFaulty(bad.Hint, when == "before")
				data := body(1, 900_000)
				w := testutil.MustGet(mc.m.Pool().Create(mc.ctx, 0, 900_000, blobref.BackRef("owner of it")))(t)
				testutil.MustGet(w.Write(data))(t)
				mc.setFaulty(bad.Hint, true)
				testutil.Must(t, w.Commit(mc.ctx))
				mc.quiet()
				mc.setFaulty(bad.Hint, false)
				want := map[blobref.Ref][]byte{w.Ref(): data}
				mc.without(bad.ID, func() {
					for ref, data := range mc.fillLarge(3) {
						want[ref] = data
						if handoff := mc.verified(ref).Count(blobref.Code{}) == 0; handoff != (devices == 4) {
							t.Errorf("without a device, a blob is written to %v", mc.verified(ref))
						}
					}
					for _, id := range mc.m.Pool().Attached() {
						mc.without(id, func() {
							for ref, data := range want {
								mc.checkRanges(ref, data, fmt.Sprint("without the devices ", bad.ID, id))
							}
						})
					}
				})
				mc.settle()
				mc.checkPlaced(want)
			})
		}
	}
}

func TestBlobsFollowTheCodeOfTheRing(t *testing.T) {
	mc := newMachine(t, 3, 3)
	want := mc.fillLarge(8)
	add := func(names ...string) {
		for _, name := range names {
			_, _, err := mc.m.AddDevice(mc.ctx, mc.newDisk(name))
			testutil.Must(t, err)
		}
	}
	for _, step := range []struct {
		space     float64
		tolerates int
		change    func()
	}{
		{3, 2, func() {}},
		{3.0 / 2, 1, func() { mc.setCoding("auto") }},
		{5.0 / 3, 2, func() { add("d", "e"); mc.setCoding("auto") }},
		{6.0 / 4, 2, func() { add("f", "g"); mc.setCoding("auto") }},
		{6.0 / 4, 2, func() { mc.change(func(b *ring.Builder) error { return b.Drain(1) }) }},
		{6.0 / 3, 3, func() { mc.setCoding("3+3") }},
		{3, 2, func() { mc.setCoding("off") }},
	} {
		step.change()
		var size, stored float64
		for ref, data := range want {
			mc.checkRanges(ref, data, "before the conversion")
			size += float64(ref.Size)
		}
		mc.settle()
		mc.checkPlaced(want)
		for _, u := range mc.m.Pool().Usage() {
			stored += float64(u.Blob.Live)
		}
		if got := mc.rep.Status().Last.Tolerates; stored/size < step.space || stored/size > step.space+0.05 ||
			got != step.tolerates {
			t.Errorf("code %q takes %.3f times the size and tolerates %d, want %+v", mc.m.Ring().Code(), stored/size,
				got, step)
		}
	}
}

func TestFragmentsSurviveCompactionAndTheLossOfTheIndex(t *testing.T) {
	mc := newCodedMachine(t, 3, "auto")
	want := mc.fillLarge(12)
	mc.stop()
	for path, disk := range mc.disks {
		testutil.Must(t, disk.RemoveAll(filepath.Join(mc.dir(path), "index")))
	}
	mc.start()
	mc.live.dead = make(map[blobref.ID]bool)
	for _, ref := range refsOf(want)[:10] {
		mc.live.dead[ref.ID] = true
		delete(want, ref)
	}
	if res := testutil.MustGet(mc.rep.CollectOrphansOnce(mc.ctx, time.Now().Add(48*time.Hour)))(t); res.Checked != 12 {
		t.Errorf("the search for orphans has the result %+v, want each of 12 blobs checked once", res)
	}
	testutil.Must(t, mc.rep.CompactOnce(mc.ctx))
	mc.checkPlaced(want)
	if u := mc.m.Pool().Usage()[0].Blob; u.Blobs != 2 || mc.rep.Counters().CompactReclaimed.Load() == 0 {
		t.Errorf("a device has %+v, want two fragments after a compaction", u)
	}
}

func TestDrainDuringAFailureKeepsTheRedundancy(t *testing.T) {
	mc := newCodedMachine(t, 4, "auto")
	want := mc.fillLarge(8)
	mc.without(1, func() {
		mc.change(func(b *ring.Builder) error { return b.Fail(1) })
		mc.settle()
		mc.change(func(b *ring.Builder) error { return b.Drain(2) })
		testutil.MustGet(mc.rep.ReplicateOnce(mc.ctx))(t)
		mc.without(3, func() {
			for ref, data := range want {
				mc.checkRanges(ref, data, "after a second loss")
			}
		})
	})
	testutil.MustGet(mc.m.RemoveDevice(mc.ctx, 1, false))(t)
	mc.settle()
	mc.checkPlaced(want)
}

func TestFragmentOfAnInterruptedWriteHoldsUpNoDrain(t *testing.T) {
	mc := newCodedMachine(t, 4, "auto")
	ref := refsOf(mc.fillLarge(1))[0]
	all := blobpool.Placement(mc.m.Ring(), ref)
	mc.lose(all[1:]...)
	mc.live.unconfirmed = map[blobref.ID]bool{ref.ID: true}
	mc.change(func(b *ring.Builder) error { return b.Drain(all[0].Device) })
	mc.settle()
	if on, last := mc.replicas(ref), mc.rep.Status().Last; len(on) != 1 || slices.Contains(on, all[0].Device) ||
		last.Short != 0 {
		t.Errorf("the fragment of device %d is on %v after the pass %+v", all[0].Device, on, last)
	}
}

// The first pass sees what it would see between the commits of an upload's fragments.
func TestUnreadableBlobIsSoonCountedAgain(t *testing.T) {
	mc := newCodedMachine(t, 3, "auto")
	mc.stop()
	mc.rcfg.ReplicateInterval = time.Hour
	mc.start()
	all := blobpool.Placement(mc.m.Ring(), refsOf(mc.fillLarge(1))[0])
	mc.lose(all[1:]...)
	mc.rep.Start()
	testutil.Eventually(t, "three passes", func() bool { return mc.rep.Counters().ReplicatePasses.Load() >= 3 })
	mc.lose(all[0])
	testutil.Eventually(t, "a new count", func() bool { return mc.rep.Status().Last.Short == 0 })
}

func TestUploadsBeyondTheLimitOfFragmentsAreEncodedLater(t *testing.T) {
	mc := newCodedMachine(t, 6, "auto")
	mc.stop()
	mc.cfg.Pool.MaxFragments = 6
	mc.start()
	stalled := testutil.MustGet(mc.m.Pool().Create(mc.ctx, 0, blobref.MinCoded, nil))(t)
	data := body(1, blobref.MinCoded)
	ref := mc.mustPut(data)
	stalled.Abort()
	mc.quiet()
	if mc.verified(ref).Count(blobref.Code{}) != 3 || mc.rep.Counters().DamageReports.Load() == 0 {
		t.Errorf("the second upload is on %v, want three replicas and a report", mc.verified(ref))
	}
	mc.settle()
	mc.checkPlaced(map[blobref.Ref][]byte{ref: data})
}

// sizedDisk is a disk of 100 GiB, of which a test chooses the free percentage.
type sizedDisk struct {
	vfs.FS
	free *atomic.Uint64
}

func (d sizedDisk) GetDiskUsage(string) (vfs.DiskUsage, error) {
	return vfs.DiskUsage{AvailBytes: d.free.Load() << 30, TotalBytes: 100 << 30}, nil
}

func TestConversionLeavesATenthOfEachDiskFree(t *testing.T) {
	mc := newMachine(t, 3, 3)
	var free atomic.Uint64
	free.Store(9)
	mc.stop()
	mc.disks["disk0"] = sizedDisk{mc.disks["disk0"], &free}
	mc.start()
	want := mc.fillLarge(4)
	mc.setCoding("auto") // saves space
	mc.settle()
	mc.checkPlaced(want)

	wantWaiting := func(n int64, when string) {
		if res := testutil.MustGet(mc.rep.ReplicateOnce(mc.ctx))(t); res.NeedSpace != n || res.Clean() {
			t.Errorf("%s, a pass has the result %+v, want %d blobs that wait for space", when, res, n)
		}
	}
	mc.setCoding("off")
	wantWaiting(4, "with all fragments")
	mc.without(3, func() { wantWaiting(4, "during an outage") })
	mc.lose(mc.verified(slices.Collect(maps.Keys(want))[0])[0])
	wantWaiting(3, "after the loss of a fragment")
	free.Store(11)
	mc.settle()
	mc.checkPlaced(want)
}

func TestReadReportsDamageBeyondTheParity(t *testing.T) {
	mc := newCodedMachine(t, 3, "auto")
	for ref := range mc.fillLarge(1) {
		for _, l := range mc.verified(ref)[:2] {
			mc.damage(l)
		}
		if _, err := mc.get(ref); err == nil {
			t.Fatal("a blob with two damaged fragments of three was read")
		}
	}
	mc.rep.Start()
	testutil.Must(t, testutil.Poll(time.Minute, func() error {
		if mc.rep.Counters().Lost.Load() == 0 {
			return errors.New("the blob does not count as lost")
		}
		return nil
	}))
}
