package blobpool_test

import (
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/ring"
)

func TestCapacityIsThatOfReplicasWhileTheCodeLacksADisk(t *testing.T) {
	b := testutil.MustGet(ring.New(ring.Config{Power: 5, Replicas: 3}))(t)
	for range 3 {
		testutil.MustGet(b.Add(ring.Device{Node: "n", Weight: 1}))(t)
	}
	testutil.Must(t, b.SetCoding(testutil.MustGet(ring.ParseCoding("2+1"))(t)))
	rg, _, err := b.Build(time.Unix(0, 0), 1)
	testutil.Must(t, err)
	for working, want := range map[int]int64{3: 200, 2: 100, 0: 0} {
		var all []blobpool.DeviceUsage
		for i, d := range rg.All() {
			all = append(all, blobpool.DeviceUsage{Device: d, Works: i < working, Blob: blob.Usage{Free: 100}})
		}
		if c := blobpool.CapacityOf(rg, all); c.Available != want || c.Left != c.Free {
			t.Errorf("%d disks work: got %+v, want %d available, which fill the disks", working, c, want)
		}
	}
}
