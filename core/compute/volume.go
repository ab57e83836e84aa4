package compute

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

func volumeNotFound(id string) error {
	return errs.New(errs.NotFound, VolumeNotFound, "The volume '%s' does not exist.", id).On(id)
}

// getVolume reads a volume of an account. It returns kv.ErrNotFound if there is none.
func getVolume(r reader, account, id string) (*Volume, kv.Index, error) {
	v, err := r.Get(volumeRow(account, id))
	if err != nil {
		return nil, 0, err
	}
	d := new(Volume)
	return d, v.Revision, schema.Decode(v.Data, d)
}

// findVolume is like getVolume, with the error for a client.
func findVolume(r reader, account, id string) (*Volume, kv.Index, error) {
	d, rev, err := getVolume(r, account, id)
	if errors.Is(err, kv.ErrNotFound) || err == nil && d.Recycled {
		err = volumeNotFound(id)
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

func (d *Volume) usable() bool { return !d.Deleting && d.Error == "" && !d.Creating }

func incorrectVolume(d *Volume) error {
	return errs.New(errs.Conflict, WrongState, "Volume '%s' is in the '%s' state.", d.ID, d.State()).On(d.ID)
}

// Modifying reports whether the host has yet to put a modification in force.
func (d *Volume) Modifying() bool { return d.Change.Number > 0 && d.Change.Ended == 0 }

// Unfrozen returns the snapshot whose instant is yet to come, or nil.
func (d *Volume) Unfrozen() *Freeze {
	if n := len(d.Pending); n > 0 && len(d.Pending[n-1].Group) > 0 {
		return &d.Pending[n-1]
	}
	return nil
}

// Copying reports whether the host is copying blocks to or from the volume, so that its deletion has to wait.
func (d *Volume) Copying() bool { return d.Creating || len(d.Pending) > 0 }

// addVolume writes a new volume.
func (c *change) addVolume(d *Volume, tagged tags.Set) {
	c.putVolume(d, 0)
	tags.Put(c.b, d.Account, d.ID, tagged)
	c.add(string(volumesRow(d.Account)), 1, c.s.cfg.Quotas.Volumes)
}

// putVolume writes a volume, and tells its host if there is work.
func (c *change) putVolume(d *Volume, rev kv.Index) {
	row := volumeRow(d.Account, d.ID)
	c.b.IfRevision(row, rev)
	c.b.Put(row, schema.Encode(d))
	c.tellFormerHosts(d, d.Host, d.Second)
	switch {
	case d.Mirrored || d.Second != "", d.Copying() || d.Deleting || d.Modifying() || d.Unmerged || d.Filling:
		c.b.Put(volumeWorkRow(d.Host, d.ID), schema.Encode(&assignment{Account: d.Account}))
	case rev != 0:
		c.b.Delete(volumeWorkRow(d.Host, d.ID))
	}
}

// dropVolume removes the rows of a volume.
func (c *change) dropVolume(d *Volume, rev kv.Index) {
	c.b.IfRevision(volumeRow(d.Account, d.ID), rev)
	c.b.Delete(volumeRow(d.Account, d.ID))
	c.b.Delete(volumeWorkRow(d.Host, d.ID))
	c.tellFormerHosts(d)
	tags.Delete(c.b, d.Account, d.ID)
	c.add(string(volumesRow(d.Account)), -1, 0)
	if d.From.Snapshot != "" {
		c.putOnce([]byte(rowFree), nil)
	}
}

// changeVolume changes a volume for its owner.
func (s *Service) changeVolume(ctx context.Context, op, account, id string, f func(*change, *Volume) error) (d *Volume, err error) {
	if err := s.checkHypervisor(); err != nil {
		return nil, err
	}
	err = s.transact(ctx, op, func(v kv.View, b *kv.Batch) (err error) {
		var rev kv.Index
		if d, rev, err = findVolume(v, account, id); err != nil {
			return err
		}
		c := s.begin(v, b, account)
		if err := f(c, d); err != nil {
			return err
		}
		c.putVolume(d, rev)
		return c.finish()
	})
	return d, err
}

// Volume returns a volume of an account, also one in the Recycle Bin.
func (s *Service) Volume(ctx context.Context, account, id string) (d *Volume, err error) {
	err = s.view(ctx, func(v kv.View) (err error) {
		if d, _, err = getVolume(v, account, id); errors.Is(err, kv.ErrNotFound) {
			err = volumeNotFound(id)
		}
		return err
	})
	return d, controlstore.Failed("compute.Volume", err)
}

// releaseVolumes detaches the volumes of a terminated instance. Those with DeleteOnTermination are deleted, the others
// become available.
func (c *change) releaseVolumes(i *Instance) error {
	for n := range i.Disks {
		id := i.Disks[n].Volume
		d, rev, err := getVolume(c.v, i.Account, id)
		if errors.Is(err, kv.ErrNotFound) {
			continue
		}
		if err != nil {
			return err
		}
		d.detach(i.ID)
		if i.Disks[n].Delete && d.Instance == "" {
			if err := c.deleteVolume(d); err != nil {
				return err
			}
		}
		if d.Deleting && !d.Copying() {
			c.dropVolume(d, rev)
			continue
		}
		c.putVolume(d, rev)
	}
	return nil
}

// VolumeShown is a volume and its attachments.
type VolumeShown struct {
	*Volume
	Disks map[string]*Disk // by instance
	Tags  tags.Set
}

// Volumes returns all volumes of an account, from one snapshot.
func (s *Service) Volumes(ctx context.Context, account string) ([]VolumeShown, error) {
	var all []VolumeShown
	err := s.view(ctx, func(v kv.View) error {
		all = nil
		disks := map[string]map[string]*Disk{} // by volume
		err := scan(v, rowInstance+account, func(_ []byte, i *Instance) error {
			for n := range i.Disks {
				if d := &i.Disks[n]; i.State != Terminated {
					if disks[d.Volume] == nil {
						disks[d.Volume] = map[string]*Disk{}
					}
					disks[d.Volume][i.ID] = d
				}
			}
			return nil
		})
		if err != nil {
			return err
		}
		tagged, err := tags.All(v, account, "vol-")
		if err != nil {
			return err
		}
		return scan(v, rowVolume+account, func(_ []byte, d *Volume) error {
			if !d.Recycled {
				all = append(all, VolumeShown{d, disks[d.ID], tagged[d.ID]})
			}
			return nil
		})
	})
	return all, controlstore.Failed("compute.Volumes", err)
}

// DeleteVolume marks a volume for deletion. Its host completes its snapshots and then deletes the files. It fails if the
// volume is attached.
func (s *Service) DeleteVolume(ctx context.Context, account, id string) error {
	_, err := s.changeVolume(ctx, "compute.DeleteVolume", account, id, func(c *change, d *Volume) error {
		switch {
		case d.Instance != "":
			return errs.New(errs.Conflict, VolumeInUse, "Volume %s is currently attached to %s", id, d.Instance).On(id)
		case d.Deleting:
			return volumeNotFound(id)
		}
		return c.deleteVolume(d)
	})
	return err
}

// adoptBatch is the maximum number of disks that one commit of adoptDisks converts.
const adoptBatch = 500

// adoptDisks makes volumes of those disks of instances that have no row of their own yet, as older stores hold them.
func (s *Service) adoptDisks(ctx context.Context) error {
	for {
		n := 0
		err := s.transact(ctx, "compute.adoptDisks", func(v kv.View, b *kv.Batch) error {
			n = 0
			have := map[string]bool{}
			err := scan(v, rowVolume, func(_ []byte, d *Volume) error {
				have[d.ID] = true
				return nil
			})
			counts := map[string]int64{}
			err = errors.Join(err, scan(v, rowInstance, func(_ []byte, i *Instance) error {
				for at := range i.Disks {
					if d := &i.Disks[at]; i.State != Terminated && !have[d.Volume] && n < adoptBatch {
						n++
						counts[i.Account]++
						row := volumeRow(i.Account, d.Volume)
						b.IfAbsent(row)
						b.Put(row, schema.Encode(volumeOf(i, d)))
					}
				}
				return nil
			}))
			for account, more := range counts {
				b.Add(volumesRow(account), more)
			}
			return err
		})
		if err != nil || n < adoptBatch {
			return err
		}
	}
}

// volumeOf returns the volume for a root disk.
func volumeOf(i *Instance, d *Disk) *Volume {
	v := &Volume{ID: d.Volume, Account: i.Account, Zone: i.Zone, Host: i.Host, SizeGiB: d.SizeGiB, Type: d.Type, Created: i.Created,
		Image: i.Image, Base: i.Source.Disk, Instance: i.ID}
	v.perform(&DiskRequest{})
	return v
}
