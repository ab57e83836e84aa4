package records

import (
	"bytes"
	"crypto/sha256"
	"errors"
	"fmt"
	"math/rand/v2"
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

// Hosts is like GetHost for all hosts, in the order of their ids. Their lists are shared and must not be changed.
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

// A choice among hosts reads all of them while the region has at most fewHosts. In a larger region it reads some pairs
// of neighbors in the order of the ids, which are random.
const (
	fewHosts       = 32
	candidatePairs = 4
	// An account has candidatePairs further pairs for each instancesPerPool of its instances. So its instances are on
	// few hosts, and a host needs the networks of few accounts.
	instancesPerPool = 128
)

// Host returns a host and its free capacity: that of the view, less what this change reserves. It returns nil if there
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
	if tx.hostAt == nil {
		tx.hostAt = map[string]int{}
	}
	tx.hostAt[h.ID] = len(tx.Hosts)
	tx.Hosts = append(tx.Hosts, schedule.Host{
		ID: h.ID, Zones: h.Zones, Architecture: h.Architecture, Up: h.State == HostUp && !h.Removed, VCPUs: h.VCPUs,
		MemoryMiB: h.MemoryMiB, UsedVCPUs: vcpus, UsedMiB: mib, Hypervisor: h.Hypervisor, Cordoned: h.Cordoned,
		Draining: h.Draining, Disk: schedule.Disk(h.Disk),
		Unresponsive: tx.store.cfg.Unresponsive != nil && tx.store.cfg.Unresponsive(h.ID),
	})
	return &tx.Hosts[len(tx.Hosts)-1], nil
}

// LoadHosts adds all hosts of the region to Hosts.
func (tx *Tx) LoadHosts() error {
	return tx.store.EachHost(tx.View, func(h *Host) error {
		_, err := tx.loadHost(h)
		return err
	})
}

// LoadCandidates adds hosts to Hosts until enough of them are good for a choice, or all are there. The work grows with
// the share of the hosts that are not good, but not with their number.
func (tx *Tx) LoadCandidates(good func(*schedule.Host) bool) error {
	if tx.allHosts {
		return nil
	}
	row := instanceCountRow(tx.Account)
	missing := 2 * candidatePairs * (1 + max(tx.deltas[string(row)], 0)/instancesPerPool)
	for n := range tx.Hosts {
		if good(&tx.Hosts[n]) {
			missing--
		}
	}
	if missing <= 0 {
		return nil
	}
	instances, err := GetCounter(tx.View, row)
	pool := candidatePairs * (1 + max(instances+tx.deltas[string(row)], 0)/instancesPerPool)
	for pair := rand.N(pool); err == nil && missing > 0 && !tx.allHosts; pair, missing = (pair+1)%pool, missing-2 {
		err = tx.LoadPair(pair, good)
	}
	return err
}

// LoadPair adds hosts to Hosts until two further ones are good. An account gets the same hosts for the same number, as
// long as they stay good.
func (tx *Tx) LoadPair(number int64, good func(*schedule.Host) bool) (err error) {
	tx.allHosts, err = tx.FindPair(fmt.Sprint(tx.Account, "/", number), func(h *Host) (bool, error) {
		_, known := tx.hostAt[h.ID]
		loaded, err := tx.loadHost(h)
		return err == nil && !known && good(loaded), err
	})
	return err
}

// FindPair calls accept with one host after the other, from a place that depends only on seed, until two are accepted.
// In a small region it does not stop. It reports whether accept has got all hosts, which accept must not change.
func (tx *Tx) FindPair(seed string, accept func(*Host) (bool, error)) (all bool, err error) {
	it := tx.View.Scan(PrefixRange(HostPrefix))
	defer func() { err = errors.Join(err, it.Close()) }()
	for n, ok := 1, !tx.manyHosts && it.First(); ok && !tx.manyHosts; n, ok = n+1, it.Next() {
		tx.manyHosts = n > fewHosts
	}
	start, missing := []byte(HostPrefix), fewHosts+1
	if tx.manyHosts {
		start, missing = fmt.Appendf(start, "%.4x", sha256.Sum256([]byte(seed))), 2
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
