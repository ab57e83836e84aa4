package records

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// The built-in backends of volumes. Any other backend is the name of a Ceph pool.
const (
	BackendLocal  = "local"  // files on one host
	BackendMirror = "mirror" // files on two hosts
	// BackendAuto occurs only in VolumeTypes. It means a mirror wherever one could take over, and otherwise local.
	BackendAuto = "auto"
)

// OtherTypes is the key in VolumeTypes for the types that have no entry.
const OtherTypes = "default"

// PoolOfBackend returns the Ceph pool that a backend names, or "" for a built-in backend.
func PoolOfBackend(backend string) string {
	if backend == BackendLocal || backend == BackendMirror || backend == BackendAuto {
		return ""
	}
	return backend
}

// GetVolumeTypes reads the mapping of volume types. The revision is 0 in a region that is older than the mapping, until
// its operator makes a choice.
func GetVolumeTypes(r Reader) (VolumeTypes, kv.Index, error) {
	all := VolumeTypes{Backends: map[string]string{}}
	rev, err := Get(r, []byte(VolumeTypesRow), &all)
	return all, rev, IgnoreNotFound(err)
}

// Backend returns the backend of a volume type.
func (t VolumeTypes) Backend(volumeType string) string {
	return cmp.Or(t.Backends[volumeType], t.Backends[OtherTypes], BackendLocal)
}

// planVolumeTypes makes volumes redundant by default in a region that has never had a host. An upgrade must not do so:
// the region's disks were sized for one copy.
func planVolumeTypes(v kv.View, b *kv.Batch) error {
	it := v.Scan(PrefixRange(HostPrefix))
	if !it.First() {
		b.Put([]byte(VolumeTypesRow), Schema.Encode(&VolumeTypes{map[string]string{OtherTypes: BackendAuto}}))
	}
	return it.Close()
}

// Expendable reports whether the metadata store survives the loss of a host.
func (tx *Tx) Expendable(host string) bool {
	return tx.store.cfg.Expendable != nil && tx.store.cfg.Expendable(host)
}

// Backend returns the backend that has the volume's data.
func (d *Volume) Backend() string {
	if d.Mirrored {
		return BackendMirror
	}
	return cmp.Or(d.Pool, BackendLocal)
}

// SetBackend sets the fields that Backend reads.
func (d *Volume) SetBackend(backend string) {
	d.Pool, d.Mirrored = PoolOfBackend(backend), backend == BackendMirror
}

// DataName returns the name of the volume's RBD image or lowest layer. No two copies have the same name, so a host that
// was frozen while it removed spare data cannot remove a later copy.
func (d *Volume) DataName() string {
	if d.Copy == 0 {
		return d.ID
	}
	return fmt.Sprintf("%s.copy%d", d.ID, d.Copy)
}

// Exported reports whether a VM opens files of the volume through the host's NBD server.
func (d *Volume) Exported() bool {
	return d.Mirrored || d.Change.Attempt != 0 && d.Change.To == BackendMirror
}

// ChangeStep is a step of a BackendChange, which the volume's host reports.
type ChangeStep int

// The steps of a change of backend.
const (
	ChangeBegin         ChangeStep = iota + 1 // an attempt begins
	ChangeProgress                            // Percent has risen
	ChangeSwitch                              // the copy durably has all data, and nothing writes to the source
	ChangeSwitchInPlace                       // the volume keeps its files, which no VM has open
	ChangeAbort                               // the attempt ends without a switch
	ChangeCleaned                             // the spare files are gone
	ChangeFail                                // the volume stays on its backend
)

// ReadyToCopy reports whether the volume is to change its backend, and has no work that comes first.
func (d *Volume) ReadyToCopy() bool {
	leaving := d.Moving || d.MirrorHost != "" && !d.Mirrored
	return d.Change.To != "" && !d.Change.Spare && d.Usable() && !d.Modifying() && !d.Diverged && !leaving &&
		d.LayerState() == LayersIdle && d.FillState() == FillNone
}

// Switched returns the record that the volume will have once it has switched to the target of the active attempt.
func (d *Volume) Switched() *Volume {
	next, n := *d, d.Change.Attempt
	next.SetMirrorHost("", false)
	next.DiscardMirror()
	next.SetBackend(d.Change.To)
	next.Copy, next.Top, next.Bottom = n, n, n
	// The copy has no backing file, and no record of what has changed since the last snapshot.
	next.Base, next.From, next.Overlay = Blob{}, Content{}, false
	next.LastSnapshot, next.Unmerged = Freeze{}, false
	next.Change = BackendChange{Spare: true, Percent: d.Change.Percent}
	return &next
}

// endAttemptOfFormerHost keeps a volume that changes its host from ever switching to what the former host has copied.
func (tx *Tx) endAttemptOfFormerHost(d *Volume) {
	if d.Change.Attempt == 0 {
		return
	}
	if before, _, err := GetVolume(tx.View, d.Account, d.ID); err != nil || before.Host != d.Host {
		d.Change.Attempt = 0
	}
}

// Redundancy says whether a volume would outlive its host.
type Redundancy string

// The values of Redundancy, as tenants and operators see them.
const (
	SingleCopy Redundancy = "single-copy" // the volume is meant to have one copy
	Degraded   Redundancy = "degraded"    // it is meant to have a mirror, but has only one good copy now
	TwoCopies  Redundancy = "mirrored"
	InCephPool Redundancy = "ceph" // the pool's settings decide the number of copies
)

// Redundancy returns the current redundancy of the volume.
func (d *Volume) Redundancy() Redundancy {
	switch {
	case d.Pool != "":
		return InCephPool
	case !d.Mirrored:
		return SingleCopy
	case !d.Protected() || d.Diverged:
		return Degraded
	}
	return TwoCopies
}

// redundancyTerms returns the names under which the index lists a volume in files.
func (d *Volume) redundancyTerms() []string {
	switch r := d.Redundancy(); {
	case !d.Usable() || r == InCephPool:
		return nil
	case r == TwoCopies:
		return []string{string(r), mirroredOn(d.Host), mirroredOn(d.MirrorHost)}
	default:
		return []string{string(r)}
	}
}

func mirroredOn(host string) string { return "on-" + host }

// EachByRedundancy calls f with the usable volumes of all accounts that have one of the given redundancies, until f
// returns false or an error. It begins behind after, which is an account followed by a volume ID. It reads no volume,
// and may be ahead of v.
//
// Degraded includes the volumes with a copy on a host that has failed. Their records say so only after a write.
func (s *Store) EachByRedundancy(
	v kv.View, after string, f func(account, id string) (bool, error), kinds ...Redundancy,
) error {
	var names []string
	for _, kind := range kinds {
		names = append(names, string(kind))
	}
	if slices.Contains(kinds, Degraded) {
		err := s.EachHost(v, func(h *Host) error {
			if h.State != HostUp || h.Disk.Failed || s.unresponsive(h.ID) {
				names = append(names, mirroredOn(h.ID))
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return s.index.Each(v, termsOf(redundancies, names), after, func(rest string) (bool, error) {
		return f(rest[:AccountIDLength], rest[AccountIDLength:])
	})
}
