package ring

import (
	"fmt"
	"iter"
	"slices"
	"time"

	"github.com/zeebo/xxh3"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Limits of a ring. They also limit how much memory an input can make the decoder allocate.
const (
	MaxPower    = 20   // 2^20 partitions
	MaxReplicas = 16   // replicas of a partition
	MaxDevices  = 4096 // devices in the ring at one time
	MaxNameLen  = 255  // bytes of a zone, node, name or hint

	// A weight is 0 or within these bounds, so that the arithmetic of shares stays exact enough.
	MinWeight = 1e-3
	MaxWeight = 1e9
)

// DefaultPower suits a single node: 4,096 partitions balance some dozens of disks to well under a percent, and the
// whole ring takes a few KiB.
const DefaultPower = 12

// State indicates whether a device accepts data.
type State uint8

// The states of a device.
const (
	Active   State = iota // takes its share
	Draining              // healthy, but its replicas move to other devices step by step
	Failed                // lost; its replicas are assigned to other devices at once
)

// String returns the name that admin commands show.
func (s State) String() string {
	switch s {
	case Active:
		return "active"
	case Draining:
		return "draining"
	case Failed:
		return "failed"
	}
	return fmt.Sprintf("state(%d)", uint8(s))
}

// Device is one disk of one node.
type Device struct {
	ID     blobref.DeviceID // from 1, never reused within a ring
	Zone   string           // failure domain above the node, such as a rack
	Node   string           // the node that has the disk
	Name   string           // name for operators
	Hint   string           // path at which the node finds the device
	Weight float64          // share of the data it should hold, relative to the others; usually its size in GiB
	State  State
	Class  Class
	// Absent is set for a failed device that has only stopped responding, and is to become active again when it is
	// back.
	Absent bool
}

// AcceptsData reports whether replicas may be placed on the device.
func (d *Device) AcceptsData() bool { return d.State == Active && d.Weight > 0 }

// Ring is one version of the placement. It is immutable and safe for concurrent use.
type Ring struct {
	version  uint64
	power    uint8
	replicas int
	width    int
	salt     uint64
	overload float64
	window   time.Duration
	nextID   uint32
	devices  []Device           // sorted by ID
	table    []blobref.DeviceID // partition p: table[p*width : (p+1)*width]
	moved    []uint32           // minute (Unix time / 60) of the partition's last move, 0 = free to move

	paused  bool
	classed bool // the ring has SSD partitions; see classes.go

	coding    Coding
	code      blobref.Code
	fragments []blobref.DeviceID // like table, with code.Width() devices for each main partition
	domains   domains            // derived from devices
}

// Version returns the ring version. The versions of a cluster's rings start at 1 and have no gaps.
func (r *Ring) Version() uint64 { return r.version }

// Paused reports whether rebalancing is paused, so that fully redundant blobs stay where they are. New blobs still
// follow the ring.
func (r *Ring) Paused() bool { return r.paused }

// Partitions returns the number of partitions: 2^P, or twice as many with SSD partitions. It never falls.
func (r *Ring) Partitions() int { return len(r.classes()) << r.power }

// Replicas returns the configured number of replicas R, which may exceed the number of devices.
func (r *Ring) Replicas() int { return r.replicas }

// Width returns the number of replicas that each partition has: min(R, devices that accept data).
func (r *Ring) Width() int { return r.width }

// Quorum returns the number of synced replicas that make a write durable: the majority of min(R, devices). Failed and
// draining devices count until they are removed, so that the loss of devices never weakens the guarantee of a write.
func (r *Ring) Quorum() int { return min(r.replicas, len(r.devices))/2 + 1 }

// Overload returns the fraction by which a device may exceed its weight's share to improve dispersion.
func (r *Ring) Overload() float64 { return r.overload }

// All returns the devices, sorted by ID. The caller must not modify the slice.
func (r *Ring) All() []Device { return r.devices }

// Device finds a device by its ID.
func (r *Ring) Device(id blobref.DeviceID) (Device, bool) {
	i, ok := r.find(id)
	if !ok {
		return Device{}, false
	}
	return r.devices[i], true
}

func (r *Ring) find(id blobref.DeviceID) (int, bool) {
	return slices.BinarySearchFunc(r.devices, id, func(d Device, id blobref.DeviceID) int {
		return int(d.ID) - int(id)
	})
}

// PartitionOf returns the main partition for the hash of the parts of a name. Their order and boundaries matter:
// ("ab", "c") differs from ("a", "bc").
func (r *Ring) PartitionOf(parts ...[]byte) blobref.Partition {
	h := r.salt
	for _, p := range parts {
		h = xxh3.HashSeed(p, h)
	}
	return blobref.Partition(h >> (64 - r.power))
}

// PartitionOfStrings is PartitionOf for strings and gives the same partitions.
func (r *Ring) PartitionOfStrings(parts ...string) blobref.Partition {
	h := r.salt
	for _, p := range parts {
		h = xxh3.HashStringSeed(p, h)
	}
	return blobref.Partition(h >> (64 - r.power))
}

// Devices returns the primaries of a partition, which all have the same rank. The caller must not modify the slice. A
// partition outside the ring has no primaries.
func (r *Ring) Devices(p blobref.Partition) []blobref.DeviceID {
	i := int(p) * r.width
	if i+r.width > len(r.table) {
		return nil
	}
	return r.table[i : i+r.width : i+r.width]
}

// IsPrimary reports whether the ring places partition p on device id.
func (r *Ring) IsPrimary(p blobref.Partition, id blobref.DeviceID) bool {
	return slices.Contains(r.Devices(p), id)
}

// Handoffs yields the devices that replace the primaries of p while those are down, best first: devices in zones that
// no primary uses, then devices on nodes that no primary uses, then the others. Within each class the order is fixed
// for the partition, and spreads the load of a lost device over all other devices.
func (r *Ring) Handoffs(p blobref.Partition) iter.Seq[blobref.DeviceID] {
	return func(yield func(blobref.DeviceID) bool) {
		primaries := r.Devices(p)
		type candidate struct {
			id    blobref.DeviceID
			class int
			rank  uint64
		}
		var cs []candidate
		for i := range r.devices {
			d := &r.devices[i]
			if !d.AcceptsData() || slices.Contains(primaries, d.ID) {
				continue
			}
			class := 0
			for _, id := range primaries {
				j, _ := r.find(id)
				switch q := &r.devices[j]; {
				case q.Zone == d.Zone && q.Node == d.Node:
					class = max(class, 2)
				case q.Zone == d.Zone:
					class = max(class, 1)
				}
			}
			cs = append(cs, candidate{d.ID, class, mix(uint64(p)<<16 | uint64(d.ID))})
		}
		slices.SortFunc(cs, func(a, b candidate) int {
			if a.class != b.class {
				return a.class - b.class
			}
			if a.rank < b.rank {
				return -1
			}
			return 1
		})
		for _, c := range cs {
			if !yield(c.id) {
				return
			}
		}
	}
}

// mix is the finalizer of splitmix64.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

// NodesOf returns the number of different nodes that have the devices.
func (r *Ring) NodesOf(ids []blobref.DeviceID) (nodes int) {
	node := func(id blobref.DeviceID) string { d, _ := r.Device(id); return d.Node }
	for i, id := range ids {
		if !slices.ContainsFunc(ids[:i], func(earlier blobref.DeviceID) bool { return node(earlier) == node(id) }) {
			nodes++
		}
	}
	return nodes
}

// OnOneNode reports whether all replicas of a partition are on one node. This can happen in a ring with several nodes:
// before the last step of a change, or if one node has devices in several zones.
func (r *Ring) OnOneNode(p blobref.Partition) bool {
	ids := r.Devices(p)
	node := func(id blobref.DeviceID) string { d, _ := r.Device(id); return d.Node }
	return !slices.ContainsFunc(ids, func(id blobref.DeviceID) bool { return node(id) != node(ids[0]) })
}
