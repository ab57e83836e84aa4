package ring

import (
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/storage/blobref"
)

// Device classes.
//
// A ring that has had both SSDs and other devices has twice the partitions. The first half, the main partitions, is
// placed on the other devices, and the second half, the SSD partitions, on the SSDs. A writer chooses an SSD partition
// for a small blob while its devices have space, and a main partition otherwise. The record of a blob names its
// partition, so a blob that has overflowed is where it belongs, and nothing has to find or move it later.
//
// Placing all replicas on SSDs would be simpler, but a full SSD would then leave blobs misplaced for good, and large
// blobs that are not erasure-coded would fill the SSDs.

// Class is the kind of a device.
type Class uint8

// The classes of devices. A device is an HDD unless the operator says otherwise.
const (
	HDD Class = iota
	SSD
)

// String returns the text that ParseClass takes.
func (c Class) String() string {
	if c == SSD {
		return "ssd"
	}
	return "hdd"
}

// ParseClass parses "hdd" or "ssd". The error is ErrInvalid.
func ParseClass(s string) (Class, error) {
	for _, c := range []Class{HDD, SSD} {
		if c.String() == s {
			return c, nil
		}
	}
	return 0, fmt.Errorf("%w: device class %.20q: want hdd or ssd", ErrInvalid, s)
}

// SetClass changes the class of a device.
func (b *Builder) SetClass(id blobref.DeviceID, c Class) error {
	return b.change(id, func(d *Device) { d.Class = c })
}

// MainPartitions returns the number of partitions that are not SSD partitions, 2^P. They come first.
func (r *Ring) MainPartitions() int { return 1 << r.power }

// SSDPartition returns the SSD partition that corresponds to a main partition; false if the ring has none.
func (r *Ring) SSDPartition(p blobref.Partition) (blobref.Partition, bool) {
	return p + blobref.Partition(r.MainPartitions()), r.classed
}

// classes returns the classes that have partitions, in the order of those.
func (r *Ring) classes() []Class {
	if r.classed {
		return []Class{HDD, SSD}
	}
	return []Class{HDD}
}

// mixed reports whether devices of both classes accept data.
func mixed(devices []Device) bool {
	accepts := func(c Class) bool {
		return slices.ContainsFunc(devices, func(d Device) bool { return d.Class == c && d.AcceptsData() })
	}
	return accepts(HDD) && accepts(SSD)
}

// preferring returns devices with a weight of 0 for those of the other class, as far as the rest is enough. If the
// class alone is not, nodes that lack it keep their other devices. If that is not enough either, all devices are used.
func preferring(devices []Device, c Class, enough func([]Device) bool) []Device {
	if !mixed(devices) {
		return devices
	}
	hasClass := make(map[string]bool)
	for _, d := range devices {
		hasClass[d.Node] = hasClass[d.Node] || d.Class == c && d.AcceptsData()
	}
	for _, everywhere := range []bool{true, false} {
		chosen := slices.Clone(devices)
		for i, d := range chosen {
			if d.Class != c && (everywhere || hasClass[d.Node]) {
				chosen[i].Weight = 0
			}
		}
		if enough(chosen) {
			return chosen
		}
	}
	return devices
}

// forReplicas returns the devices with the weights that they have for the replicas of a class's partitions. The
// replicas can be on as many devices, nodes and zones as without classes.
func forReplicas(devices []Device, c Class, replicas int) []Device {
	reach := func(devices []Device) [3]int {
		n, nodes, zones := 0, make(map[string]bool), make(map[string]bool)
		for _, d := range devices {
			if d.AcceptsData() {
				n, nodes[d.Node], zones[d.Zone] = n+1, true, true
			}
		}
		return [3]int{min(n, replicas), min(len(nodes), replicas), min(len(zones), replicas)}
	}
	return preferring(devices, c, func(chosen []Device) bool { return reach(chosen) == reach(devices) })
}

// forFragments returns the devices with the weights that they have for fragments, which avoid SSDs.
func (r *Ring) forFragments() []Device {
	return preferring(r.devices, HDD, func(chosen []Device) bool {
		return r.domains.capacity(chosen, int(r.code.Parity), false) >= r.code.Width()
	})
}
