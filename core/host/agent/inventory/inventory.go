// Package inventory caches a summary of a host's instances and volumes for its periodic work, so that this work reads
// and decodes no records.
//
// It guarantees that a [Snapshot] includes all commits that were applied before, and that a row is decoded at most once
// for each change. It needs the commits of the control shard, and a listing whenever some may have been missed. It is
// independent of VMs and files.
package inventory

import (
	"bytes"
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Instance is a summary of a records.Instance, which documents the fields of the same names.
type Instance struct {
	ID             string
	Boot, Rebooted uint32
	Running        bool
	Settled        bool // see IsSettled
	// Fenceable indicates that the instance runs without a fence, and needs one if all of its volumes have mirrors.
	Fenceable  bool
	Monitoring bool
	// The results of the status checks as the API shows them while the host is up.
	GuestPassed, GuestFailed, VolumesFailed bool

	Checks         records.StatusChecks
	Account, Fleet string
	Volumes        []string // ids
	Launched       int64
	VCPUs          int // the guest's vCPU count
}

// IsSettled reports whether an instance runs, and nothing is to be done for it while its VM runs.
func IsSettled(i *records.Instance) bool {
	return i.State == records.Running && i.Desired == records.Running && i.Reboots == i.Rebooted && i.Imaging == "" &&
		i.MoveTo == "" && !i.DevicesChanging()
}

// summarize returns the summary of an instance.
func summarize(i *records.Instance) *Instance {
	running := i.State == records.Running
	_, guest, volumes := i.Status(&records.Host{State: records.HostUp}, time.Time{})
	s := &Instance{
		ID: i.ID, Boot: i.Boot, Rebooted: i.Rebooted, Running: running, Monitoring: i.Monitoring,
		Settled: IsSettled(i), Fenceable: running && !i.Fenced && !i.NoRecovery,
		GuestPassed: guest.Status == records.CheckPassed, GuestFailed: guest.Status == records.CheckFailed,
		VolumesFailed: volumes.Status == records.CheckFailed, Checks: i.Checks, Account: i.Account, Fleet: i.Fleet,
		Launched: i.Launched, VCPUs: cmp.Or(i.CPU.Cores*i.CPU.ThreadsPerCore, i.VCPUs),
	}
	for _, d := range i.Disks {
		s.Volumes = append(s.Volumes, d.Volume)
	}
	return s
}

// volume is a summary of a volume that has work or has failed.
type volume struct {
	failed, mirrored, work bool
	inSyncOn               string // the mirror host, if the only work is maintaining an in-sync mirror
}

// Snapshot is the state of a host's records. It is shared and must not be changed.
type Snapshot struct {
	Instances []*Instance // instances that are assigned to the host, sorted by id

	// The following fields hold ids.
	FailedVolumes []string
	// BusyVolumes have work on this host, other than maintaining an in-sync mirror on the right host.
	BusyVolumes []string
	// Unfenced are the instances that are Fenceable and have a mirrored volume.
	Unfenced []string
}

// Inventory watches the records of one host. It is safe for concurrent use.
type Inventory struct {
	host string

	mu        sync.Mutex
	instances []*Instance       // sorted by id
	volumes   map[string]volume // keyed by id
	changed   map[string][]byte // values by key that are not decoded yet; nil for a row that has gone
	snapshot  *Snapshot         // nil after a change
}

// New returns an empty Inventory.
func New(host string) *Inventory { return &Inventory{host: host, volumes: map[string]volume{}} }

// Reset replaces the content with a listing. It must not run at the same time as Apply.
func (v *Inventory) Reset(instances []*records.Instance, volumes map[string]*records.Volume) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.instances, v.volumes, v.changed, v.snapshot = nil, map[string]volume{}, nil, nil
	for _, i := range instances {
		v.setInstance(i.ID, i)
	}
	for id, d := range volumes {
		v.setVolume(id, d)
	}
}

// Apply records a commit, and reports whether it may concern the host. The rows are held until the next Snapshot.
func (v *Inventory) Apply(ev kv.Event) (changed bool) {
	v.mu.Lock()
	defer v.mu.Unlock()
	for _, key := range ev.Deletes {
		changed = v.record(key, nil) || changed
	}
	for n, p := range ev.Puts {
		if ev.Revision(n) == 0 { // the summary of another host's row
			p.Value = nil
		}
		changed = v.record(p.Key, p.Value) || changed
	}
	return changed
}

// idAt is where the id begins in the key of an instance or a volume.
const idAt = len(records.InstancePrefix) + records.AccountIDLength

// record queues a changed row for decoding if it may concern this host, and reports whether it did. value is nil for a
// deleted row.
func (v *Inventory) record(key, value []byte) bool {
	if len(key) < idAt || !records.IsInstanceOrVolume(key) {
		return false
	}
	if !bytes.Contains(value, []byte(v.host)) { // cheaper than decoding the rows of all other hosts
		_, isInstance := v.find(string(key[idAt:]))
		_, isVolume := v.volumes[string(key[idAt:])]
		// The row does not name this host. If it did before, treat it as deleted.
		value = nil
		if !isInstance && !isVolume && v.changed[string(key)] == nil {
			return false
		}
	}
	if v.changed == nil {
		v.changed = map[string][]byte{}
	}
	v.changed[string(key)], v.snapshot = value, nil
	return true
}

func (v *Inventory) find(id string) (at int, found bool) {
	return slices.BinarySearchFunc(v.instances, id, func(i *Instance, id string) int {
		return strings.Compare(i.ID, id)
	})
}

func (v *Inventory) setInstance(id string, i *records.Instance) {
	at, found := v.find(id)
	if found {
		v.instances = slices.Delete(v.instances, at, at+1)
	}
	if i.Host == v.host && i.State != records.Terminated {
		v.instances = slices.Insert(v.instances, at, summarize(i))
	}
}

func (v *Inventory) setVolume(id string, d *records.Volume) {
	s := volume{failed: d.Error != "" || d.FillError != "", mirrored: d.Mirrored, work: d.Host == v.host && d.HasWork()}
	delete(v.volumes, id)
	if d.Host != v.host && d.MirrorHost != v.host || !s.failed && !s.work {
		return
	}
	if d.Protected() && !d.Moving && !d.Creating && !d.Deleting && !d.Modifying() && d.Change.IsZero() &&
		d.FillState() == records.FillNone && d.LayerState() == records.LayersIdle {
		s.inSyncOn = d.MirrorHost
	}
	v.volumes[id] = s
}

// Snapshot returns the current state, which is the same pointer while nothing changes. It fails while a row of the host
// cannot be decoded.
func (v *Inventory) Snapshot() (*Snapshot, error) {
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.snapshot != nil {
		return v.snapshot, nil
	}
	for key, value := range v.changed {
		if err := v.decode(key, value); err != nil {
			return nil, fmt.Errorf("row %q: %w", key, err)
		}
	}
	// resting marks the volumes whose only work is an in-sync mirror on the right host.
	s, resting := &Snapshot{Instances: slices.Clone(v.instances)}, map[string]bool{}
	for _, i := range s.Instances {
		first := slices.IndexFunc(i.Volumes, func(id string) bool { return v.volumes[id].mirrored })
		if first < 0 {
			continue
		}
		if i.Fenceable {
			s.Unfenced = append(s.Unfenced, i.ID)
		}
		for _, id := range i.Volumes { // the mirrors of an instance belong on one host
			on := v.volumes[id].inSyncOn
			resting[id] = i.Settled && on != "" && on == v.volumes[i.Volumes[first]].inSyncOn
		}
	}
	for id, d := range v.volumes {
		if d.failed {
			s.FailedVolumes = append(s.FailedVolumes, id)
		}
		if d.work && !resting[id] {
			s.BusyVolumes = append(s.BusyVolumes, id)
		}
	}
	v.changed, v.snapshot = nil, s
	return s, nil
}

// decode applies a row. A deleted row counts as a record without a host.
func (v *Inventory) decode(key string, value []byte) (err error) {
	if strings.HasPrefix(key, records.InstancePrefix) {
		var i records.Instance
		if value != nil {
			err = records.Schema.Decode(value, &i)
		}
		v.setInstance(key[idAt:], &i)
		return err
	}
	var d records.Volume
	if value != nil {
		err = records.Schema.Decode(value, &d)
	}
	v.setVolume(key[idAt:], &d)
	return err
}
