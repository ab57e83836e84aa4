package records

import (
	"cmp"
	"fmt"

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

// Unprotected reports whether the volume has data that would be lost with its host.
func (d *Volume) Unprotected() bool {
	return d.Usable() && (d.Redundancy() == SingleCopy || d.Redundancy() == Degraded)
}

// EachUnprotected calls f with the unprotected volumes of all accounts that have one of the given redundancies, until f
// returns false or an error. It begins behind after, which is an account followed by a volume ID. It reads no row, and
// may be ahead of v.
func (s *Store) EachUnprotected(
	v kv.View, kinds []Redundancy, after string, f func(account, id string) (bool, error),
) error {
	var terms []string
	for _, kind := range kinds {
		terms = append(terms, unprotected+string(kind))
	}
	return s.index.Each(v, terms, after, func(rest string) (bool, error) {
		return f(rest[:AccountIDLength], rest[AccountIDLength:])
	})
}
