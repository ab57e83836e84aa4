package records

import (
	"bytes"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/schedule"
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
	Expired            bool          // the lease has expired, so the host's fenced guests have stopped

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

// Hosts is like GetHost for all hosts, sorted by id. Their lists are shared and must not be changed.
func (s *Store) Hosts(v kv.View) (all []HostUsage, _ error) {
	scan := func(prefix string, each func(rest []byte, it kv.Iterator) error) (err error) {
		it := v.Scan(PrefixRange(prefix))
		for ok := it.First(); ok && err == nil; ok = it.Next() {
			err = each(it.Key()[len(prefix):], it)
		}
		return errors.Join(err, it.Close())
	}
	at := map[string]int{}
	hosts := scan(HostPrefix, func(_ []byte, it kv.Iterator) error {
		h, err := s.decodeHost(it)
		if err == nil {
			at[h.ID], all = len(all), append(all, HostUsage{Host: *h, revision: it.Revision()})
		}
		return err
	})
	leases := scan(LeasePrefix, func(id []byte, it kv.Iterator) error {
		var l HostLease
		err := Schema.Decode(it.Value(), &l)
		if n, ok := at[string(id)]; ok {
			h := &all[n]
			h.LeaseRevision, h.Lease, h.Expired = it.Revision(), time.Duration(l.Millis)*time.Millisecond, l.Expired
		}
		return err
	})
	used := scan(UsedPrefix, func(rest []byte, it kv.Iterator) (err error) {
		id, counter, _ := bytes.Cut(rest, []byte("/"))
		if n, ok := at[string(id)]; ok && string(counter) == "vcpus" {
			all[n].UsedVCPUs, err = kv.DecodeCounter(it.Value())
		} else if ok && string(counter) == "memory" {
			all[n].UsedMiB, err = kv.DecodeCounter(it.Value())
		}
		return err
	})
	return all, errors.Join(hosts, leases, used)
}

// RequireUnchanged makes a commit fail if the host has changed or has renewed its lease.
func (h *HostUsage) RequireUnchanged(b *kv.Batch) {
	b.IfRevision(HostRow(h.ID), h.revision)
	b.IfRevision(LeaseRow(h.ID), h.LeaseRevision)
}

// Host returns a host and its free capacity in the view, minus this transaction's reservations. It returns nil if there
// is no such host. The result points into Hosts, and is valid until further hosts are loaded.
func (tx *Tx) Host(id string) (*schedule.Host, error) {
	if at, ok := tx.hostAt[id]; ok {
		return &tx.Hosts[at], nil
	}
	var h Host
	if _, err := Get(tx.View, HostRow(id), &h); err != nil {
		return nil, IgnoreNotFound(err)
	}
	return tx.loadHost(&h)
}

// loadHost adds a host to Hosts, unless it is there.
func (tx *Tx) loadHost(h *Host) (*schedule.Host, error) {
	if at, ok := tx.hostAt[h.ID]; ok {
		return &tx.Hosts[at], nil
	}
	vcpus, verr := GetCounter(tx.View, usedVCPUsRow(h.ID))
	mib, merr := GetCounter(tx.View, usedMemoryRow(h.ID))
	if err := errors.Join(verr, merr); err != nil {
		return nil, err
	}
	return tx.addHost(h.candidate(vcpus, mib)), nil
}

// addHost is like loadHost for a host whose reserved capacity is known.
func (tx *Tx) addHost(h schedule.Host) *schedule.Host {
	if tx.hostAt == nil {
		tx.hostAt = map[string]int{}
	}
	at, ok := tx.hostAt[h.ID]
	if !ok {
		at, h.Unresponsive = len(tx.Hosts), tx.store.unresponsive(h.ID)
		tx.hostAt[h.ID], tx.Hosts = at, append(tx.Hosts, h)
	}
	return &tx.Hosts[at]
}

func (s *Store) unresponsive(host string) bool {
	return s.cfg.Unresponsive != nil && s.cfg.Unresponsive(host)
}

// candidate returns the host as the scheduler sees it.
func (h *Host) candidate(usedVCPUs, usedMiB int64) schedule.Host {
	return schedule.Host{
		ID: h.ID, Zones: h.Zones, Architecture: h.Architecture, Up: h.State == HostUp && !h.Removed, VCPUs: h.VCPUs,
		MemoryMiB: h.MemoryMiB, UsedVCPUs: usedVCPUs, UsedMiB: usedMiB, Hypervisor: h.Hypervisor, Cordoned: h.Cordoned,
		Draining: h.Draining, Disk: schedule.Disk(h.Disk), Domain: h.Domain, NoMirrors: h.NoMirrors,
	}
}

// LoadHosts adds all hosts of the region to Hosts.
func (tx *Tx) LoadHosts() error {
	tx.allHosts = true
	if tx.store.capacity.isLarge() {
		return tx.fromIndex(tx.addAll)
	}
	return tx.store.EachHost(tx.View, func(h *Host) error {
		_, err := tx.loadHost(h)
		return err
	})
}

// FindPair calls accept for each host, starting at a position determined by seed, until two are accepted. In a small
// region it visits all hosts regardless. It reports whether all were visited. accept must not modify them.
func (tx *Tx) FindPair(seed string, accept func(*Host) (bool, error)) (all bool, err error) {
	it := tx.View.Scan(PrefixRange(HostPrefix))
	defer func() { err = errors.Join(err, it.Close()) }()
	// Count just enough rows to tell whether the region has more than fewHosts.
	for n, ok := 1, !tx.manyHosts && it.First(); ok && !tx.manyHosts; n, ok = n+1, it.Next() {
		tx.manyHosts = n > fewHosts
	}
	// In a small region missing never reaches 0, so all hosts are visited.
	start, missing := []byte(HostPrefix), fewHosts+1
	if tx.manyHosts {
		start, missing = HostRow(placeOf(seed)), 2
	}
	visit := func() (more bool) {
		var h *Host
		accepted := false
		if h, err = tx.store.decodeHost(it); err == nil {
			accepted, err = accept(h)
		}
		if accepted {
			missing--
		}
		return err == nil && missing > 0
	}
	for ok := it.SeekGE(start); ok; ok = it.Next() {
		if !visit() {
			return false, err
		}
	}
	for ok := it.First(); ok && bytes.Compare(it.Key(), start) < 0; ok = it.Next() {
		if !visit() {
			return false, err
		}
	}
	return true, nil
}
