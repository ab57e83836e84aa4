package records

import (
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/resource/quota"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// DefaultVolumeType is what EC2 uses if a mapping names no type.
const DefaultVolumeType = "gp2"

// GetVolume reads a volume of an account. It returns kv.ErrNotFound if there is none.
func GetVolume(r Reader, account, id string) (*Volume, kv.Index, error) {
	v, err := r.Get(VolumeRow(account, id))
	if err != nil {
		return nil, 0, err
	}
	d := new(Volume)
	return d, v.Revision, Schema.Decode(v.Data, d)
}

// FindVolume is like GetVolume, but returns EC2's not-found error, including for a volume in the Recycle Bin.
func FindVolume(r Reader, account, id string) (*Volume, kv.Index, error) {
	d, rev, err := GetVolume(r, account, id)
	if errors.Is(err, kv.ErrNotFound) || err == nil && d.Recycled {
		err = VolumeNotFoundError(id)
	}
	return d, rev, err
}

// State returns EC2's state of the volume.
func (d *Volume) State() string {
	switch {
	case d.Deleting:
		return "deleting"
	case d.Error != "":
		return "error"
	case d.Creating:
		return "creating"
	case d.Instance != "":
		return "in-use"
	}
	return "available"
}

// Usable reports whether the volume is available or in use.
func (d *Volume) Usable() bool { return !d.Deleting && d.Error == "" && !d.Creating }

// WrittenInFull reports whether the volume takes all of its size on its host from the start. An encrypted raw file
// cannot have holes, because they would decrypt to noise.
func (d *Volume) WrittenInFull() bool { return d.MultiAttach && d.Key.Encrypted() && d.Pool == "" }

// Modifying reports whether the host has yet to put a modification in effect.
func (d *Volume) Modifying() bool { return d.Modification.Number > 0 && d.Modification.Ended == 0 }

// ModificationState returns EC2's state of the last modification. The size and the limits apply from optimizing on.
func (d *Volume) ModificationState() string {
	switch {
	case d.Modifying():
		return "modifying"
	case !d.Change.IsZero():
		return "optimizing"
	case d.Modification.Error != "":
		return "failed"
	}
	return "completed"
}

// Copying reports whether the host is copying blocks to or from the volume, so that its deletion has to wait.
func (d *Volume) Copying() bool { return d.Creating || len(d.PendingSnapshots) > 0 || d.Change.Spare }

// Instances returns the instances that the volume is attached to.
func (d *Volume) Instances() []string {
	if d.Instance == "" {
		return nil
	}
	return append([]string{d.Instance}, d.OtherInstances...)
}

// SetInstances replaces the instances that the volume is attached to.
func (d *Volume) SetInstances(all []string) {
	d.Instance, d.OtherInstances = "", nil
	if len(all) > 0 {
		d.Instance, d.OtherInstances = all[0], all[1:]
	}
}

// AttachedTo reports whether the volume is attached to the instance.
func (d *Volume) AttachedTo(instance string) bool { return slices.Contains(d.Instances(), instance) }

// Detach removes an instance from those that the volume is attached to.
func (d *Volume) Detach(instance string) {
	d.SetInstances(slices.DeleteFunc(d.Instances(), func(id string) bool { return id == instance }))
}

// VolumesOf reads the volumes of an instance.
func (tx *Tx) VolumesOf(i *Instance) (all []*Volume, err error) {
	for _, disk := range i.Disks {
		d, _, err := GetVolume(tx.View, i.Account, disk.Volume)
		if err != nil {
			return nil, err
		}
		all = append(all, d)
	}
	return all, nil
}

// DeleteVolume marks a volume for deletion, or as recycled.
func (tx *Tx) DeleteVolume(d *Volume) (err error) {
	d.Recycled, err = tx.Recycle(d.ID)
	d.Deleting = !d.Recycled
	return err
}

// AddVolume writes a new volume.
func (tx *Tx) AddVolume(d *Volume, tagged tags.Set) {
	tx.PutVolume(d, 0)
	tags.Put(tx.Batch, d.Account, d.ID, tagged)
	tx.AddToCounter(string(VolumeCountRow(d.Account)), 1, tx.limit(quota.Volumes))
}

// PutVolume writes a volume, and tells its host if there is work.
func (tx *Tx) PutVolume(d *Volume, rev kv.Index) {
	tx.endAttemptOfFormerHost(d)
	row := VolumeRow(d.Account, d.ID)
	tx.Batch.IfRevision(row, rev)
	tx.Batch.Put(row, Schema.Encode(d))
	// rev is 0 for a new volume.
	if rev != 0 {
		tx.updatePreviousHosts(d, d.Host, d.MirrorHost)
		tx.scheduleCephWork(d, false)
	}
	switch {
	case d.HasWork():
		tx.Batch.Put(VolumeWorkRow(d.Host, d.ID), Schema.Encode(&Assignment{Account: d.Account}))
	case rev != 0:
		tx.Batch.Delete(VolumeWorkRow(d.Host, d.ID))
	}
}

// RemoveVolume removes the rows of a volume.
func (tx *Tx) RemoveVolume(d *Volume, rev kv.Index) {
	tx.Batch.IfRevision(VolumeRow(d.Account, d.ID), rev)
	tx.Batch.Delete(VolumeRow(d.Account, d.ID))
	tx.Batch.Delete(VolumeWorkRow(d.Host, d.ID))
	tx.updatePreviousHosts(d)
	tx.scheduleCephWork(d, true)
	tags.Delete(tx.Batch, d.Account, d.ID)
	tx.AddToCounter(string(VolumeCountRow(d.Account)), -1, 0)
	if d.From.Snapshot != "" {
		// Trigger garbage collection, since the source snapshot's chunks may now be unused.
		tx.PutOnce([]byte(FreeChunksRow), nil)
	}
}

// ReleaseVolumes detaches the volumes of a terminated instance. Those with DeleteOnTermination are deleted, the others
// become available.
func (tx *Tx) ReleaseVolumes(i *Instance) error {
	for n := range i.Disks {
		id := i.Disks[n].Volume
		d, rev, err := GetVolume(tx.View, i.Account, id)
		if errors.Is(err, kv.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		d.Detach(i.ID)
		if i.Disks[n].Delete && d.Instance == "" {
			if err := tx.DeleteVolume(d); err != nil {
				return err
			}
		}
		if d.Deleting && !d.Copying() {
			tx.RemoveVolume(d, rev)
			continue
		}
		tx.PutVolume(d, rev)
	}
	return nil
}

// NotifyHost triggers a reconcile of an instance on its host. The instance may be nil.
func (tx *Tx) NotifyHost(i *Instance) {
	if i != nil {
		tx.Batch.Put(AssignmentRow(i.Host, i.ID), Schema.Encode(&Assignment{Account: i.Account, Boot: i.Boot}))
	}
}

// updatePreviousHosts writes the derived rows when a volume's set of hosts changes to now.
func (tx *Tx) updatePreviousHosts(d *Volume, now ...string) {
	if d.PlacementEpoch == 0 { // it never had another host
		return
	}
	before, _, err := GetVolume(tx.View, d.Account, d.ID)
	if err != nil { // the caller has read it from the same view
		return
	}
	if before.Host != d.Host {
		tx.Batch.Delete(VolumeWorkRow(before.Host, d.ID))
	}
	had := []string{before.Host, before.MirrorHost}
	for _, host := range had {
		if host != "" && !slices.Contains(now, host) {
			tx.Batch.Put(ObsoleteVolumeRow(host, d.ID), nil)
		}
	}
	for _, host := range now {
		if host != "" && !slices.Contains(had, host) {
			tx.Batch.Delete(ObsoleteVolumeRow(host, d.ID))
		}
	}
}

// InstanceOf returns the instance of a volume, or nil. The commit fails if that changes.
func (tx *Tx) InstanceOf(d *Volume) (*Instance, error) {
	if d.Instance == "" {
		return nil, nil
	}
	i, rev, err := GetInstance(tx.View, d.Account, d.Instance)
	tx.Batch.IfRevision(InstanceRow(d.Account, d.Instance), rev)
	return i, err
}
