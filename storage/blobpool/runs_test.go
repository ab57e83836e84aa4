package blobpool_test

import (
	"fmt"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// countedDevice only reports its usage.
type countedDevice struct {
	blobpool.Device
	id   blobref.DeviceID
	live *atomic.Int64
}

func (d countedDevice) ID() blobref.DeviceID { return d.id }
func (d countedDevice) Usage() blob.Usage    { return blob.Usage{Live: d.live.Load()} }

type countedRemote struct{ countedDevice }

func (countedRemote) Up() bool { return true }

// One node of nine gets all requests.
func TestSmallBlobsShareNearDevicesAndStayBalanced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const size, blobs = 64 << 10, 200_000
		var live [10]atomic.Int64
		b := testutil.MustGet(ring.New(ring.Config{Power: 10, Replicas: 3}))(t)
		devices := make(map[blobref.DeviceID]blobpool.Device)
		for i := range 9 {
			id := testutil.MustGet(b.Add(ring.Device{Node: fmt.Sprint(i), Name: fmt.Sprint(i), Weight: 1}))(t)
			d := countedDevice{id: id, live: &live[id]}
			devices[id] = d
			if id != 1 {
				devices[id] = countedRemote{d}
			}
		}
		rg, _, err := b.Build(time.Now(), 1)
		pool := testutil.MustGet(blobpool.New(blobpool.DefaultConfig(), testutil.MustGet(rg, err)(t), devices))(t)
		defer pool.Close()
		changes, last := 0, blobref.Partition(0)
		for n := range blobs {
			p := pool.ChoosePartition(fmt.Append(nil, n), size)
			if p != last {
				changes, last = changes+1, p
			}
			if n%16 == 0 {
				time.Sleep(50 * time.Millisecond)
			}
			for _, id := range rg.Devices(p) {
				live[id].Add(size)
			}
			if local := live[1].Load() / size; n == 255 && local < 240 {
				t.Errorf("%d of the first 256 blobs have a local replica, want all after the first run", local)
			}
		}
		if changes > blobs/10 {
			t.Errorf("the partition has changed %d times for %d blobs", changes, blobs)
		}
		for id := range devices {
			if share := float64(live[id].Load()) / (size * blobs / 3.0); share < 0.9 || share > 1.1 {
				t.Errorf("device %d has %.2f times its share", id, share)
			}
		}
	})
}

// sizedDevice has 1,000 bytes, of which live are used.
type sizedDevice struct{ countedDevice }

func (d sizedDevice) Usage() blob.Usage { return blob.Usage{Total: 1000, Free: 1000 - d.live.Load()} }

func TestSmallBlobsGoToSSDsAndOverflowToHDDs(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		synctest.Test(t, func(t *testing.T) {
			var live [7]atomic.Int64
			b := testutil.MustGet(ring.New(ring.Config{Power: 6, Replicas: 3}))(t)
			devices := make(map[blobref.DeviceID]blobpool.Device)
			for i := range 6 { // 4 to 6 are SSDs
				d := ring.Device{Node: fmt.Sprint(i % nodes), Weight: 1, Class: ring.Class(i / 3)}
				id := testutil.MustGet(b.Add(d))(t)
				devices[id] = sizedDevice{countedDevice{id: id, live: &live[id]}}
			}
			rg, _, err := b.Build(time.Now(), 1)
			pool := testutil.MustGet(blobpool.New(blobpool.DefaultConfig(), testutil.MustGet(rg, err)(t), devices))(t)
			defer pool.Close()
			check := func(size int64, want ...blobref.DeviceID) {
				t.Helper()
				for n := range 50 {
					time.Sleep(2 * time.Second)
					got := slices.Sorted(slices.Values(rg.Devices(pool.ChoosePartition(fmt.Append(nil, n), size))))
					if n > 0 && !slices.Equal(got, want) { // the first blob begins a measurement
						t.Fatalf("%d nodes: a blob of %d bytes goes to %v, want %v", nodes, size, got, want)
					}
				}
			}
			check(20<<10, 4, 5, 6)
			check(blobref.MinCoded-1, 4, 5, 6)
			check(blobref.MinCoded, 1, 2, 3)
			live[5].Store(801)
			check(20<<10, 1, 2, 3)
			check(100<<10, 1, 2, 3)
			live[5].Store(700)
			check(100<<10, 4, 5, 6)
		})
	}
}

// A rebuild reads the journal before it knows the ring.
func TestBlobIsReadWithARingThatLacksItsPartition(t *testing.T) {
	s := newSetup(t, 3, 3)
	w := testutil.MustGet(s.pool.Create(t.Context(), 63, 1, nil))(t)
	testutil.MustGet(w.Write([]byte("x")))(t)
	testutil.Must(t, w.Commit(t.Context()))
	b := testutil.MustGet(ring.New(ring.Config{Power: 2, Replicas: 1}))(t)
	testutil.MustGet(b.Add(ring.Device{Weight: 1}))(t)
	small, _, err := b.Build(time.Now(), 1)
	devices := make(map[blobref.DeviceID]blobpool.Device)
	for id, d := range s.disks {
		devices[id] = blobpool.Local{Device: d.dev}
	}
	pool := testutil.MustGet(blobpool.New(blobpool.DefaultConfig(), testutil.MustGet(small, err)(t), devices))(t)
	defer pool.Close()
	r := testutil.MustGet(pool.Open(t.Context(), w.Ref()))(t)
	defer r.Close()
	if n, err := r.WriteRange(t.Context(), io.Discard, 0, 1); n != 1 {
		t.Errorf("read %d bytes: %v", n, err)
	}
}
