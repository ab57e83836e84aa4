package repair

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/aureole-cloud/aureole/storage/blob"
	"github.com/aureole-cloud/aureole/storage/blobpool"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/ring"
)

// Forecast estimates the data movement and disk usage needed to bring the existing blobs in line with a ring. Its sizes
// are estimates, in bytes on the disks. The JSON names are those of the admin API.
type Forecast struct {
	Bytes   int64            `json:"bytes"` // bytes to be written, including those pending from earlier changes
	Devices []DeviceForecast `json:"devices"`
	Fits    bool             `json:"fits"`              // every device that grows has the space
	Refusal string           `json:"refusal,omitempty"` // why the change is refused, and what to do
}

// DeviceForecast is the part of a Forecast for a device that responds or is new.
type DeviceForecast struct {
	ID     blobref.DeviceID `json:"id"`
	Now    int64            `json:"nowBytes"`
	After  int64            `json:"afterBytes"`
	Usable int64            `json:"usableBytes"` // excludes the 10% that a conversion keeps free; 0 if unknown
}

// load returns the part of its usable space that a device fills afterwards, or 0 if the device does not grow.
func (d DeviceForecast) load() float64 {
	if d.Usable == 0 || d.After <= d.Now {
		return 0
	}
	return float64(d.After) / float64(d.Usable)
}

// fullest returns the device with the highest load.
func (f Forecast) fullest() (most DeviceForecast) {
	for _, d := range f.Devices {
		if d.load() > most.load() {
			most = d
		}
	}
	return most
}

const (
	blobOverhead     = 2304 // header and trailer, and half a page
	inventoryTimeout = 30 * time.Second
)

// deviceInventory is an inventory of the blobs on all devices, built from their per-partition digests.
type deviceInventory struct {
	held  map[blobref.DeviceID]blob.Digests // keyed by the devices that have responded
	blobs blob.Digests                      // digests of each partition, small and large
	codes map[blobref.Code]int64            // bytes of large blobs by erasure code; the zero code means replicas
	usage []blobpool.DeviceUsage
}

func (m *Manager) takeInventory(ctx context.Context, rg *ring.Ring) deviceInventory {
	ctx, cancel := context.WithTimeout(ctx, inventoryTimeout)
	defer cancel()
	c := deviceInventory{
		held: make(map[blobref.DeviceID]blob.Digests), blobs: make(blob.Digests), codes: make(map[blobref.Code]int64),
	}
	var mu sync.Mutex
	var asking errgroup.Group
	asking.SetLimit(16)
	for _, u := range m.pool.Usage() {
		asking.Go(func() error {
			dev, release, ok := m.pool.Acquire(u.Device.ID)
			if !ok {
				return nil
			}
			defer release()
			if !u.Works && u.Blob.Total > 0 { // Total is 0 until this node has first polled the device
				return nil
			}
			digests, err := dev.Digests(ctx, rg.Version())
			// Wait up to two seconds for a remote device's first usage report.
			for i := 0; i < 40 && len(digests) > 0 && dev.Usage().Total+dev.Usage().Blobs == 0; i++ {
				sleep(ctx, 50*time.Millisecond)
			}
			mu.Lock()
			defer mu.Unlock()
			if err == nil {
				c.held[u.Device.ID] = digests
			}
			return nil
		})
	}
	_ = asking.Wait() // the calls return no errors
	c.usage = m.pool.Usage()
	c.count(rg)
	return c
}

// count estimates the number and size of distinct blobs from the digests of their replicas and fragments, which may be
// spread over old and new locations.
func (c *deviceInventory) count(rg *ring.Ring) {
	larger := func(a, b blob.Digest) blob.Digest {
		return blob.Digest{Blobs: max(a.Blobs, b.Blobs), Bytes: max(a.Bytes, b.Bytes)}
	}
	sum := func(a, b blob.Digest) blob.Digest {
		return blob.Digest{Blobs: a.Blobs + b.Blobs, Bytes: a.Bytes + b.Bytes}
	}
	// The estimate is the larger of the most on any one device, and the total divided by the number of copies.
	most, all := make(blob.Digests), make(blob.Digests)
	for id, digests := range c.held {
		device, _ := rg.Device(id)
		for g, d := range digests {
			g.Fragment.Index = 0
			most[g] = larger(most[g], d)
			if device.State != ring.Failed {
				all[g] = sum(all[g], d)
			}
		}
	}
	for g, d := range most {
		width := int64(cmp.Or(g.Fragment.Code.Width(), rg.Replicas()))
		d = larger(d, blob.Digest{Blobs: all[g].Blobs / width, Bytes: all[g].Bytes / width})
		if g.Large {
			c.codes[g.Fragment.Code] += d.Bytes
		}
		g.Fragment = blobref.Fragment{}
		c.blobs[g] = sum(c.blobs[g], d)
	}
}

// hasLarge reports whether there may be blobs to which an erasure code applies.
func (c *deviceInventory) hasLarge(rg *ring.Ring) bool {
	// If no writable device has responded, assume that there are some.
	return len(c.codes) > 0 || !slices.ContainsFunc(rg.All(), func(d ring.Device) bool {
		_, responds := c.held[d.ID]
		return responds && d.AcceptsData()
	})
}

// conversion reports whether some large blobs must be converted to rg's erasure code or to replicas, and whether any
// would then take more space.
func (c *deviceInventory) conversion(rg *ring.Ring) (pending, grows bool) {
	for code := range c.codes {
		pending, grows = pending || code != rg.Code(), grows || expansion(rg, code) < expansion(rg, rg.Code())
	}
	return pending, grows
}

func storedSize(g blob.Group, d blob.Digest) int64 {
	return d.Bytes/int64(max(g.Fragment.Code.Data, 1)) + d.Blobs*blobOverhead
}

// forecast returns the forecast for a fully rebalanced ring. spaceOf returns the free space of a new device.
func (c *deviceInventory) forecast(rg *ring.Ring, spaceOf func(ring.Device) int64) (f Forecast) {
	after := make(map[blobref.DeviceID]int64)
	for g, d := range c.blobs {
		// A synthetic blob of the group's size class stands for all of its blobs.
		ref := blobref.Ref{Partition: g.Partition}
		if g.Large {
			ref.Size = blobref.MinCoded
		}
		for _, l := range blobpool.Placement(rg, ref) {
			g.Fragment = blobref.Fragment{Code: l.Ref.Fragment.Code, Index: l.Ref.Fragment.Index}
			if device, _ := rg.Device(l.Device); device.AcceptsData() {
				after[l.Device] += storedSize(g, d)
				f.Bytes += max(0, storedSize(g, d)-storedSize(g, c.held[l.Device][g]))
			}
		}
	}
	_, grows := c.conversion(rg)
	for _, device := range rg.All() {
		d := DeviceForecast{ID: device.ID, After: after[device.ID]}
		held, responds := c.held[d.ID]
		var total int64
		switch i := slices.IndexFunc(c.usage, func(u blobpool.DeviceUsage) bool { return u.Device.ID == d.ID }); {
		// The device is new, and not in the pool yet.
		case i < 0:
			total = spaceOf(device)
			d.Usable = total - blob.DefaultReserve
		case !responds:
			continue
		default:
			total, d.Usable = c.usage[i].Blob.Total, c.usage[i].Space().Usable
		}
		if grows {
			d.Usable -= total / 10
		}
		// A full device gets 1, because 0 means unknown.
		d.Usable = max(d.Usable, 1)
		if total == 0 {
			d.Usable = 0
		}
		for g, digest := range held {
			d.Now += storedSize(g, digest)
		}
		f.Devices = append(f.Devices, d)
	}
	f.Fits = f.fullest().load() <= 1
	return f
}
