package blobpool

import (
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// A run is a sequence of small blobs that a node writes to one partition, so that concurrent writes share the syncs of
// the same devices. With a partition for each blob, fewer writes would share a sync the more devices a cluster has.
const (
	maxRunBlob = 64 << 10 // larger blobs cost more than their sync
	runBlobs   = 128
	runBytes   = 1 << 20
	runTime    = time.Second
)

// run is the current run of a pool.
type run struct {
	mu           sync.Mutex
	partition    blobref.Partition
	begun        time.Time
	blobs, bytes int64

	near      []blobref.DeviceID // see nearDevices
	ssds      []blobref.DeviceID // see ssdsWithSpace
	measured  time.Time          // when near and ssds were set
	measuring bool
}

// ChoosePartition returns the partition for a new blob of size bytes. As a rule that is the partition of the name. In
// a cluster, small blobs that are written at the same time get the same partition instead. A blob that is too small for
// an erasure code gets an SSD partition, if the ring has them and their devices have space.
func (p *Pool) ChoosePartition(name []byte, size int64) blobref.Partition {
	v, r := p.view.Load(), &p.run
	_, classed := v.ring.SSDPartition(0)
	inRun := v.shared && size <= maxRunBlob
	if !inRun && (!classed || size >= blobref.MinCoded) {
		return v.ring.PartitionOf(name)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if !r.measuring && time.Since(r.measured) > runTime {
		r.measuring = true
		p.background.Go(p.measureDevices) // a disk that hangs must not delay the writes to other disks
	}
	if !inRun {
		return r.preferSSDs(v.ring, v.ring.PartitionOf(name))
	}
	if r.blobs >= runBlobs || r.bytes >= runBytes || time.Since(r.begun) > runTime {
		r.partition, r.begun, r.blobs, r.bytes = r.nearPartition(v.ring), time.Now(), 0, 0
	}
	r.blobs, r.bytes = r.blobs+1, r.bytes+size
	return r.partition
}

func (p *Pool) measureDevices() {
	r, usage := &p.run, p.Usage()
	ssds := ssdsWithSpace(usage)
	near := nearDevices(usage, p.Local())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.near, r.ssds, r.measured, r.measuring = near, ssds, time.Now(), false
}

// ssdsWithSpace returns the healthy SSDs of which a fifth is free, in ascending order. That space is left for rebuilds,
// and for the metadata store, which is often on the same disk.
func ssdsWithSpace(usage []DeviceUsage) (ids []blobref.DeviceID) {
	for _, u := range usage {
		if u.Device.Class == ring.SSD && u.Health == Healthy && u.Blob.Free >= u.Blob.Total/5 {
			ids = append(ids, u.Device.ID)
		}
	}
	return ids
}

// preferSSDs returns the SSD partition for a main partition if all its devices are SSDs with space, and otherwise the
// main partition.
func (r *run) preferSSDs(rg *ring.Ring, main blobref.Partition) blobref.Partition {
	p, ok := rg.SSDPartition(main)
	if !ok || slices.ContainsFunc(rg.Devices(p), func(id blobref.DeviceID) bool {
		_, found := slices.BinarySearch(r.ssds, id)
		return !found
	}) {
		return main
	}
	return p
}

// nearDevices returns the local devices that runs prefer, because a local replica needs no transfer. A device that has
// more than its share is not preferred, so a node that gets all requests does not fill up first.
func nearDevices(usage []DeviceUsage, local []blobref.DeviceID) (near []blobref.DeviceID) {
	const tolerance, lag = 1.02, 16 << 20 // the metrics of other nodes are some seconds old
	usage = slices.DeleteFunc(usage, func(u DeviceUsage) bool { return !u.Device.AcceptsData() || u.Health != Healthy })
	var bytes, weight [ring.SSD + 1]float64 // by class
	for _, u := range usage {
		bytes[u.Device.Class] += float64(u.Blob.Live)
		weight[u.Device.Class] += u.Device.Weight
	}
	for _, u := range usage {
		share := bytes[u.Device.Class] * u.Device.Weight / weight[u.Device.Class]
		if slices.Contains(local, u.Device.ID) && float64(u.Blob.Live) <= share*tolerance+lag {
			near = append(near, u.Device.ID)
		}
	}
	return near
}

// nearPartition returns a random partition, if possible with a replica on one of the near devices. Once it has
// found an SSD partition, it considers only those, so that a near HDD does not take blobs from the SSDs.
func (r *run) nearPartition(rg *ring.Ring) (p blobref.Partition) {
	onSSDs := false
	for range 256 {
		main := blobref.Partition(rand.N(rg.MainPartitions()))
		next := r.preferSSDs(rg, main)
		if onSSDs && next == main {
			continue
		}
		p, onSSDs = next, next != main
		if slices.ContainsFunc(r.near, func(id blobref.DeviceID) bool { return rg.IsPrimary(p, id) }) {
			break
		}
	}
	return p
}
