package compute

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// changeVolume changes a volume for its owner.
func (s *Service) changeVolume(
	ctx context.Context, op, account, id string, f func(*records.Tx, *records.Volume) error,
) (d *records.Volume, err error) {
	if err := s.store.CheckHypervisor(); err != nil {
		return nil, err
	}
	err = s.store.Update(ctx, op, func(v kv.View, b *kv.Batch) (err error) {
		var rev kv.Index
		if d, rev, err = records.FindVolume(v, account, id); err != nil {
			return err
		}
		tx := s.store.Begin(v, b, account)
		if err := f(tx, d); err != nil {
			return err
		}
		tx.PutVolume(d, rev)
		return tx.Finish()
	})
	return d, err
}

// Volume returns a volume of an account, even if the volume is in the Recycle Bin.
func (s *Service) Volume(ctx context.Context, account, id string) (*records.Volume, error) {
	return s.store.Volume(ctx, account, id)
}

// VolumeDescription is a volume and its attachments.
type VolumeDescription struct {
	*records.Volume
	Disks map[string]*records.Disk // by instance
	Tags  tags.Set
}

// Volumes returns all volumes of an account, from one snapshot.
func (s *Service) Volumes(ctx context.Context, account string) ([]VolumeDescription, error) {
	var all []VolumeDescription
	err := s.store.View(ctx, func(v kv.View) error {
		all = nil
		disks := map[string]map[string]*records.Disk{} // by volume
		err := records.Scan(v, records.InstancePrefix+account, func(_ []byte, i *records.Instance) error {
			for n := range i.Disks {
				if d := &i.Disks[n]; i.State != records.Terminated {
					if disks[d.Volume] == nil {
						disks[d.Volume] = map[string]*records.Disk{}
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
		return records.Scan(v, records.VolumePrefix+account, func(_ []byte, d *records.Volume) error {
			if !d.Recycled {
				all = append(all, VolumeDescription{d, disks[d.ID], tagged[d.ID]})
			}
			return nil
		})
	})
	return all, controlstore.Failed("compute.Volumes", err)
}

// DeleteVolume marks a volume for deletion. Its host completes its snapshots and then deletes the files. It fails if
// the volume is attached.
func (s *Service) DeleteVolume(ctx context.Context, account, id string) error {
	_, err := s.changeVolume(ctx, "compute.DeleteVolume", account, id, func(tx *records.Tx, d *records.Volume) error {
		switch {
		case d.Instance != "":
			return errs.New(errs.Conflict, records.VolumeInUse,
				"Volume %s is currently attached to %s", id, d.Instance).On(id)
		case d.Deleting:
			return records.VolumeNotFoundError(id)
		}
		return tx.DeleteVolume(d)
	})
	return err
}

// adoptBatch is the maximum number of disks that one commit of adoptDisks converts.
const adoptBatch = 500

// adoptDisks makes volumes of those disks of instances that have no row of their own yet, as older stores hold them.
func (s *Service) adoptDisks(ctx context.Context) error {
	for {
		n := 0
		err := s.store.Update(ctx, "compute.adoptDisks", func(v kv.View, b *kv.Batch) error {
			n = 0
			have := map[string]bool{}
			err := records.Scan(v, records.VolumePrefix, func(_ []byte, d *records.Volume) error {
				have[d.ID] = true
				return nil
			})
			counts := map[string]int64{}
			err = errors.Join(err, records.Scan(v, records.InstancePrefix, func(_ []byte, i *records.Instance) error {
				for at := range i.Disks {
					if d := &i.Disks[at]; i.State != records.Terminated && !have[d.Volume] && n < adoptBatch {
						n++
						counts[i.Account]++
						row := records.VolumeRow(i.Account, d.Volume)
						b.IfAbsent(row)
						b.Put(row, records.Schema.Encode(volumeOf(i, d)))
					}
				}
				return nil
			}))
			for account, more := range counts {
				b.Add(records.VolumeCountRow(account), more)
			}
			return err
		})
		if err != nil || n < adoptBatch {
			return err
		}
	}
}

// volumeOf returns the volume for a root disk.
func volumeOf(i *records.Instance, d *records.Disk) *records.Volume {
	v := &records.Volume{ID: d.Volume, Account: i.Account, Zone: i.Zone, Host: i.Host, SizeGiB: d.SizeGiB, Type: d.Type,
		Created: i.Created,
		Origin:  records.Origin{Image: i.Image, Base: i.Source.Disk}, Instance: i.ID}
	setPerformance(v, &DiskRequest{})
	return v
}
