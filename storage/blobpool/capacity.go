package blobpool

import (
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Space describes device capacity, in raw disk bytes. The JSON names are those of the admin API.
type Space struct {
	Usable      int64 `json:"usableBytes"`      // sum of the fields below; excludes the reserve and other files
	Used        int64 `json:"usedBytes"`        // space occupied by blobs
	Reclaimable int64 `json:"reclaimableBytes"` // space of deleted blobs that is not yet returned to the file system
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
	// Available is how many more bytes of large objects can be stored, allowing for redundancy, before the first device
	// is full.
	Available int64 `json:"availableBytes"`
	// Left is the raw disk space that storing Available bytes would consume.
	Left int64 `json:"-"`
}

// CapacityOf returns the capacity of a ring with the given devices.
func CapacityOf(rg *ring.Ring, devices []DeviceUsage) (c Capacity) {
	free, domains := make(map[blobref.DeviceID]int64), make(map[int]bool)
	for _, u := range devices {
		s := u.Space()
		if u.Works && u.Device.State != ring.Failed {
			c.Space = Space{c.Usable + s.Usable, c.Used + s.Used, c.Reclaimable + s.Reclaimable, c.Free + s.Free}
			if _, inRing := rg.Device(u.Device.ID); inRing {
				free[u.Device.ID], domains[rg.Domain(u.Device.ID)] = s.Free, true
			}
		}
	}
	if len(free) == 0 {
		return c
	}
	// Without a failure domain for each fragment, uploads get replicas.
	// Each byte of an object takes width/data bytes of disk.
	devicesOf, data, width := rg.Devices, 1.0, float64(min(rg.Width(), len(free)))
	if code := rg.Code(); !code.IsZero() && len(domains) >= code.Width() {
		devicesOf, data, width = rg.FragmentDevices, float64(code.Data), float64(code.Width())
	}
	slots := make(map[blobref.DeviceID]float64)
	for p := range blobref.Partition(rg.MainPartitions()) {
		for _, id := range devicesOf(p) {
			slots[id]++
		}
	}
	available := float64(c.Free) * data / width // the share of a missing device goes to the others
	for id, bytes := range free {
		if n := slots[id]; n > 0 {
			// The device holds 1/data of each object in n of the partitions.
			available = min(available, float64(bytes)*data*float64(rg.MainPartitions())/n)
		}
	}
	c.Available, c.Left = int64(available), int64(available*width/data)
	return c
}
