package blobpool

import (
	"cmp"
	"math"

	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Space is the space of devices, in bytes on the disks. The JSON names are those of the admin API.
type Space struct {
	Usable      int64 `json:"usableBytes"`      // the sum of the others; without the reserve and other files
	Used        int64 `json:"usedBytes"`        // by blobs
	Reclaimable int64 `json:"reclaimableBytes"` // of deleted blobs, and not yet returned to the file system
	Free        int64 `json:"freeBytes"`
}

// Space returns the space of the device.
func (u DeviceUsage) Space() Space {
	b := u.Blob
	return Space{Usable: b.Disk + b.Free, Used: b.Disk - b.Dead, Reclaimable: b.Dead, Free: b.Free}
}

// Capacity is the space of the working devices of a region.
type Capacity struct {
	Space
	// Available is the size of the further large objects that fit, with their redundancy, until the first device is
	// full.
	Available int64 `json:"availableBytes"`
}

// CapacityOf returns the capacity of a ring with the given devices.
func CapacityOf(rg *ring.Ring, devices []DeviceUsage) (c Capacity) {
	slots, devicesOf := make(map[blobref.DeviceID]float64), rg.FragmentDevices
	if rg.Code().IsZero() {
		devicesOf = rg.Devices
	}
	var allSlots float64
	for p := range blobref.Partition(rg.Partitions()) {
		for _, id := range devicesOf(p) {
			slots[id]++
			allSlots++
		}
	}
	available, dataSlots := math.Inf(1), float64(rg.Partitions())*float64(cmp.Or(rg.Code().Data, 1))
	for _, u := range devices {
		if s := u.Space(); u.Works && u.Device.State != ring.Failed {
			c.Space = Space{c.Usable + s.Usable, c.Used + s.Used, c.Reclaimable + s.Reclaimable, c.Free + s.Free}
			if n := slots[u.Device.ID]; n > 0 {
				available = min(available, float64(s.Free)*dataSlots/n)
			}
		}
	}
	if !math.IsInf(available, 1) {
		// What a missing device lacks must be rebuilt somewhere.
		c.Available = int64(min(available, float64(c.Free)*dataSlots/allSlots))
	}
	return c
}
