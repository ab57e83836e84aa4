package blobpool_test

import (
	"fmt"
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
