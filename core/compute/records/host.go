package records

import (
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/schedule"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The states of a host.
const (
	HostUp   = "up"
	HostDown = "down"
	HostLost = "lost" // its lease has ended, and it has not cleaned up since
)

// HostUsage is a host with its lease and the capacity that is reserved.
type HostUsage struct {
	Host
	UsedVCPUs, UsedMiB int64
	Lease              time.Duration // 0 if it never had one
	Expired            bool          // its fenced guests do not run

	revision, LeaseRevision kv.Index
}

// GetHost reads a host with its lease and its reserved capacity. It returns kv.ErrNotFound if there is none.
func GetHost(r Reader, id string) (h *HostUsage, err error) {
	h = new(HostUsage)
	if h.revision, err = Get(r, HostRow(id), &h.Host); err != nil {
		return nil, fmt.Errorf("host %s: %w", id, err)
	}
	var l HostLease
	h.LeaseRevision, err = Get(r, LeaseRow(id), &l)
	vcpus, verr := GetCounter(r, usedVCPUsRow(id))
	mib, merr := GetCounter(r, usedMemoryRow(id))
	h.UsedVCPUs, h.UsedMiB, h.Lease, h.Expired = vcpus, mib, time.Duration(l.Millis)*time.Millisecond, l.Expired
	return h, errors.Join(IgnoreNotFound(err), verr, merr)
}

// RequireUnchanged makes a commit fail if the host has changed or has renewed its lease.
func (h *HostUsage) RequireUnchanged(b *kv.Batch) {
	b.IfRevision(HostRow(h.ID), h.revision)
	b.IfRevision(LeaseRow(h.ID), h.LeaseRevision)
}

// Host returns a host and its free capacity: that of the view, less what this change reserves. It returns nil if there
// is no such host. The hosts must be loaded.
func (tx *Tx) Host(id string) *schedule.Host {
	for i := range tx.Hosts {
		if tx.Hosts[i].ID == id {
			return &tx.Hosts[i]
		}
	}
	return nil
}

// LoadHosts fills Hosts, unless an earlier call has.
func (tx *Tx) LoadHosts() error {
	if tx.Hosts != nil {
		return nil
	}
	hosts := make([]schedule.Host, 0, tx.store.hostCache.len())
	err := tx.store.eachHost(tx.View, func(h *Host) error {
		vcpus, err := GetCounter(tx.View, usedVCPUsRow(h.ID))
		mib, err2 := GetCounter(tx.View, usedMemoryRow(h.ID))
		hosts = append(hosts, schedule.Host{
			ID: h.ID, Zones: h.Zones, Architecture: h.Architecture, Up: h.State == HostUp && !h.Removed, VCPUs: h.VCPUs,
			MemoryMiB: h.MemoryMiB,
			UsedVCPUs: vcpus, UsedMiB: mib, Hypervisor: h.Hypervisor, Cordoned: h.Cordoned, Draining: h.Draining,
			Disk:         schedule.Disk(h.Disk),
			Unresponsive: tx.store.cfg.Unresponsive != nil && tx.store.cfg.Unresponsive(h.ID),
		})
		return errors.Join(err, err2)
	})
	if err == nil {
		tx.Hosts = hosts
	}
	return err
}
