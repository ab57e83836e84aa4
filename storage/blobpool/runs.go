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
	measured  time.Time          // when near was set
	measuring bool
}

// ChoosePartition returns the partition for a new blob of size bytes. As a rule that is the partition of the name. In
// a cluster, small blobs that are written at the same time get the same partition instead.
func (p *Pool) ChoosePartition(name []byte, size int64) blobref.Partition {
	v, r := p.view.Load(), &p.run
	if !v.shared || size > maxRunBlob {
		return v.ring.PartitionOf(name)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.blobs >= runBlobs || r.bytes >= runBytes || time.Since(r.begun) > runTime {
		if !r.measuring && time.Since(r.measured) > runTime {
			r.measuring = true
			p.background.Go(p.measureNear) // a disk that hangs must not delay the writes to other disks
		}
		r.partition, r.begun, r.blobs, r.bytes = partitionOn(v.ring, r.near), time.Now(), 0, 0
	}
	r.blobs, r.bytes = r.blobs+1, r.bytes+size
	return r.partition
}

func (p *Pool) measureNear() {
	r, near := &p.run, nearDevices(p.Usage(), p.Local())
	r.mu.Lock()
	defer r.mu.Unlock()
	r.near, r.measured, r.measuring = near, time.Now(), false
}

// nearDevices returns the local devices that runs prefer, because a local replica needs no transfer. A device that has
// more than its share is not preferred, so a node that gets all requests does not fill up first.
func nearDevices(usage []DeviceUsage, local []blobref.DeviceID) (near []blobref.DeviceID) {
	const tolerance, lag = 1.02, 16 << 20 // the metrics of other nodes are some seconds old
	usage = slices.DeleteFunc(usage, func(u DeviceUsage) bool { return !u.Device.AcceptsData() || u.Health != Healthy })
	var bytes, weight float64
	for _, u := range usage {
		bytes, weight = bytes+float64(u.Blob.Live), weight+u.Device.Weight
	}
	for _, u := range usage {
		share := bytes * u.Device.Weight / weight
		if slices.Contains(local, u.Device.ID) && float64(u.Blob.Live) <= share*tolerance+lag {
			near = append(near, u.Device.ID)
		}
	}
	return near
}

// partitionOn returns a random partition, if possible with a replica on one of the devices.
func partitionOn(rg *ring.Ring, devices []blobref.DeviceID) (p blobref.Partition) {
	for range 256 {
		p = blobref.Partition(rand.N(rg.Partitions()))
		if slices.ContainsFunc(devices, func(id blobref.DeviceID) bool { return rg.IsPrimary(p, id) }) {
			break
		}
	}
	return p
}
