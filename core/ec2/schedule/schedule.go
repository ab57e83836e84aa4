// Package schedule chooses the host of an instance. It is pure: given the hosts and the requirements of an instance, it
// returns the best host, or the reasons why none fits. The caller binds the instance to the host on condition that the
// capacity is still free.
package schedule

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// Host is a candidate host for an instance.
type Host struct {
	ID           string
	Zones        []string // Availability Zones that it serves
	Architecture string
	Hypervisor   string
	Domain       string // its failure domain; may be empty
	NoMirrors    bool
	Up           bool
	Unresponsive bool  // the host is up, but does not respond at the moment
	Cordoned     bool  // the host accepts no further instances
	Draining     bool  // the host accepts no new volumes either
	VCPUs        int64 // allocatable capacity
	MemoryMiB    int64
	UsedVCPUs    int64
	UsedMiB      int64
	Disk         Disk
}

// Disk is the space for volumes on a host. The zero value means that the host has not reported its space, and is
// treated as unlimited.
type Disk struct {
	SizeMiB, FreeMiB int64
	Full             bool // the host can make no further volume
	Failed           bool // the disk is dead, read-only or hung; Full is set too
}

// Holds reports whether the disk has space for mib MiB of volumes when they are fully written.
func (d Disk) Holds(mib int64) bool { return d.SizeMiB == 0 || mib <= d.FreeMiB }

// Request holds the requirements of an instance.
type Request struct {
	Zone         string
	Architecture string
	VCPUs        int64
	MemoryMiB    int64
	DiskMiB      int64 // the size of the volumes that come to the host with the instance

	Near, Avoid []string // hosts that its placement group prefers, and forbids

	// The fields below are set for a migration.
	Leaving    string // the current host of the instance
	Hypervisor string // hypervisor of that host
	Prefer     string // a host that already has the instance's disks
}

// Refusal explains why no host fits.
type Refusal struct {
	Hosts   int            // how many there are
	Because map[string]int // reason -> how many hosts it ruled out
}

// Error lists the reasons, most frequent first.
func (r *Refusal) Error() string {
	if r.Hosts == 0 {
		return "there is no host"
	}
	reasons := make([]string, 0, len(r.Because))
	for why := range r.Because {
		reasons = append(reasons, why)
	}
	slices.SortFunc(reasons, func(a, b string) int {
		return cmp.Or(cmp.Compare(r.Because[b], r.Because[a]), cmp.Compare(a, b))
	})
	for i, why := range reasons {
		reasons[i] = fmt.Sprintf("%s (%d of %d)", why, r.Because[why], r.Hosts)
	}
	return strings.Join(reasons, ", ")
}

// RejectionReason returns the most informative reason why a host cannot take an instance, or "" if it can.
func (h *Host) RejectionReason(r *Request) string {
	switch {
	case r.Zone != "" && !slices.Contains(h.Zones, r.Zone):
		return "another zone"
	case h.Architecture != r.Architecture:
		return "another architecture"
	case !h.Up:
		return "not up"
	case h.Disk.Failed:
		return "a failed disk"
	case h.Cordoned || r.Leaving != "" && h.ID == r.Leaving:
		return "cordoned or draining"
	case r.Leaving != "" && h.Unresponsive:
		return "not responding"
	case r.Hypervisor != "" && h.Hypervisor != r.Hypervisor:
		return "another hypervisor"
	case slices.Contains(r.Avoid, h.ID):
		return "in use by the placement group"
	case h.UsedVCPUs+r.VCPUs > h.VCPUs:
		return "too few free vCPUs"
	case h.UsedMiB+r.MemoryMiB > h.MemoryMiB:
		return "too little free memory"
	case r.DiskMiB > 0 && h.Disk.Full && h.ID != r.Prefer:
		return "too little free disk space"
	}
	return ""
}

// IsPreferred reports whether the host fits r, and has none of the drawbacks for which Pick prefers other hosts.
func (h *Host) IsPreferred(r *Request) bool {
	return h.RejectionReason(r) == "" && !h.Unresponsive && h.Disk.Holds(r.DiskMiB)
}

// Pick returns the index of the best host for r, or a *Refusal. Among the hosts that fit, it prefers, in this order:
// hosts that respond, Near, Prefer, hosts whose disk holds the volumes in full, and the host with the largest free
// share of its scarcest resource, which spreads instances. Ties are broken by id, so that every node makes the same
// choice.
func Pick(hosts []Host, r Request) (int, error) {
	best := -1
	var bestLeft float64
	for i := range hosts {
		h := &hosts[i]
		if h.RejectionReason(&r) != "" {
			continue
		}
		left := min(fraction(h.VCPUs-h.UsedVCPUs-r.VCPUs, h.VCPUs),
			fraction(h.MemoryMiB-h.UsedMiB-r.MemoryMiB, h.MemoryMiB))
		switch { // left is at most 1, so these adjustments dominate it
		case h.Unresponsive:
			left -= 2
		case slices.Contains(r.Near, h.ID):
			left += 4
		case r.Prefer != "" && h.ID == r.Prefer:
			left += 2
		case !h.Disk.Holds(r.DiskMiB): // volumes take space only as they are written, so the host still fits
			left--
		}
		if best < 0 || left > bestLeft || left == bestLeft && h.ID < hosts[best].ID {
			best, bestLeft = i, left
		}
	}
	if best >= 0 {
		return best, nil
	}
	refusal := &Refusal{Hosts: len(hosts), Because: map[string]int{}}
	for i := range hosts {
		refusal.Because[hosts[i].RejectionReason(&r)]++
	}
	return 0, refusal
}

// Free returns the free share of the host's scarcest resource, which is at most 1.
func (h *Host) Free() float64 {
	return min(fraction(h.VCPUs-h.UsedVCPUs, h.VCPUs), fraction(h.MemoryMiB-h.UsedMiB, h.MemoryMiB))
}

// Take records that r was placed on the host.
func (h *Host) Take(r Request) {
	h.UsedVCPUs += r.VCPUs
	h.UsedMiB += r.MemoryMiB
}

func fraction(left, all int64) float64 {
	if all <= 0 {
		return 0
	}
	return float64(left) / float64(all)
}

// Count returns how many more instances like r fit on the hosts, and how many would fit if the hosts ran none.
func Count(hosts []Host, r Request) (free, most int64) {
	count := func(h *Host) int64 {
		if h.RejectionReason(&r) != "" {
			return 0
		}
		return min((h.VCPUs-h.UsedVCPUs)/r.VCPUs, (h.MemoryMiB-h.UsedMiB)/r.MemoryMiB)
	}
	for _, h := range hosts {
		free += count(&h)
		h.UsedVCPUs, h.UsedMiB = 0, 0
		most += count(&h)
	}
	return free, most
}
