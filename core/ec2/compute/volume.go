package compute

import (
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// changeVolume applies f to one of an account's volumes in a transaction.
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
	Disks map[string]*records.Disk // keyed by instance
	Tags  tags.Set
}

// EachVolume calls f with the selected volumes of an account and their tags, sorted by id, until f returns false. All
// volumes come from one snapshot. f must not change the disks: they are shared.
func (s *Service) EachVolume(
	ctx context.Context, sel records.Selection, f func(*VolumeDescription, tags.Set) bool,
) error {
	return s.store.EachVolume(ctx, sel, func(v kv.View, d *records.Volume, tagged tags.Set) (bool, error) {
		described := &VolumeDescription{Volume: d, Tags: tagged}
		for _, id := range d.Instances() {
			disk, err := s.attachedDisk(v, d, id)
			if err != nil {
				return false, err
			}
			if disk != nil {
				if described.Disks == nil {
					described.Disks = map[string]*records.Disk{}
				}
				described.Disks[id] = disk
			}
		}
		return f(described, tagged), nil
	})
}

// attachedDisk returns the instance's attachment record for volume d, or nil.
func (s *Service) attachedDisk(v kv.View, d *records.Volume, instance string) (*records.Disk, error) {
	row := records.InstanceRow(d.Account, instance)
	value, err := v.Get(row)
	if err != nil {
		return nil, records.IgnoreNotFound(err)
	}
	i, err := s.store.DecodeInstance(row, value.Data, value.Revision)
	if err != nil || i.State == records.Terminated {
		return nil, err
	}
	for n := range i.Disks {
		if i.Disks[n].Volume == d.ID {
			return &i.Disks[n], nil
		}
	}
	return nil, nil
}

// Volumes returns an account's volumes with the given IDs, or all of them if no ID is given, from one consistent view.
func (s *Service) Volumes(ctx context.Context, account string, ids ...string) (all []VolumeDescription, err error) {
	sel := records.Selection{Account: account, IDs: slices.Sorted(slices.Values(ids))}
	err = s.EachVolume(ctx, sel, func(d *VolumeDescription, _ tags.Set) bool {
		all = append(all, *d)
		return true
	})
	return all, err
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
