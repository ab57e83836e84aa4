package recyclebin

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Item is a resource in the Recycle Bin: one of Volume, Snapshot and Image.
type Item struct {
	records.Recycled
	Volume   *records.Volume
	Snapshot *records.Snapshot
	Image    *records.Image
	rev      kv.Index
}

func (x *Item) read(r records.Reader) (err error) {
	switch kind, _ := ids.KindOf(x.ID); kind {
	case ids.Volume:
		x.Volume, x.rev, err = records.GetVolume(r, x.Account, x.ID)
	case ids.Snapshot:
		x.Snapshot, x.rev, err = records.GetSnapshot(r, x.ID)
	default:
		x.Image, x.rev, err = records.GetImage(r, x.ID)
	}
	return err
}

// List returns the resources of one kind that an account has in the Recycle Bin.
func (s *Service) List(ctx context.Context, account string, kind ids.Kind) (all []Item, err error) {
	err = s.store.View(ctx, func(v kv.View) error {
		return records.Scan(v, records.RecycledPrefix+account+string(kind), func(
			_ []byte, stay *records.Recycled,
		) error {
			all = append(all, Item{Recycled: *stay})
			return all[len(all)-1].read(v)
		})
	})
	return all, controlstore.Failed("compute.RecycleBin", err)
}

// leaveBin takes a resource out of the Recycle Bin; f restores or removes it.
func (s *Service) leaveBin(
	ctx context.Context, account, id string, f func(*records.Tx, *Item) error,
) (x Item, err error) {
	err = s.store.Update(ctx, "compute.leaveBin", func(v kv.View, b *kv.Batch) error {
		row := records.RecycledRow(account, id)
		val, err := v.Get(row)
		kind, _ := ids.KindOf(id)
		if errors.Is(err, kv.ErrNotFound) {
			return errs.New(errs.NotFound, kind.Names().Absent, "'%s' is not in the Recycle Bin.", id).On(id)
		}
		if err != nil {
			return err
		}
		if err := records.Schema.Decode(val.Data, &x.Recycled); err != nil {
			return err
		}
		if err := x.read(v); err != nil {
			return err
		}
		b.IfRevision(row, val.Revision)
		b.Delete(row)
		tx := s.store.Begin(v, b, account)
		if err := f(tx, &x); err != nil {
			return err
		}
		return tx.Finish()
	})
	return x, err
}

// Restore restores a resource as it was when it was deleted. An image can be restored only if its name is still free
// and its snapshots exist.
func (s *Service) Restore(ctx context.Context, account, id string) (Item, error) {
	return s.leaveBin(ctx, account, id, func(tx *records.Tx, x *Item) error {
		switch {
		case x.Volume != nil:
			x.Volume.Recycled = false
			tx.PutVolume(x.Volume, x.rev)
		case x.Snapshot != nil:
			x.Snapshot.Recycled = false
			tx.PutSnapshot(x.Snapshot, x.rev)
		default:
			return restoreImage(tx, x.Image, x.rev)
		}
		return nil
	})
}

func restoreImage(tx *records.Tx, img *records.Image, rev kv.Index) error {
	for _, m := range img.Disks {
		if m.Snapshot == "" {
			continue
		}
		p, rev, err := tx.OwnSnapshot(m.Snapshot)
		if err != nil {
			return err
		}
		tx.HoldSnapshot(p, rev)
	}
	img.Recycled = false
	tx.Batch.IfRevision(records.ImageRow(img.ID), rev)
	tx.Batch.Put(records.ImageRow(img.ID), records.Schema.Encode(img))
	return image.ReserveName(tx.View, tx.Batch, img)
}

// DeleteExpired deletes the resources whose retention period has ended by now.
func (s *Service) DeleteExpired(ctx context.Context, now time.Time) error {
	var over []*records.Recycled
	failed := s.store.View(ctx, func(v kv.View) error {
		return s.store.EachDue(v, records.RecycledPrefix, now, func(row []byte) (bool, error) {
			stay := new(records.Recycled)
			_, err := records.Get(v, row, stay)
			if err == nil && stay.Exits <= records.Millis(now) && !s.pauses.Paused(stay.Account) {
				over = append(over, stay)
			}
			return true, records.IgnoreNotFound(err)
		})
	})
	for _, stay := range over {
		_, err := s.leaveBin(ctx, stay.Account, stay.ID, func(tx *records.Tx, x *Item) error {
			switch {
			case x.Recycled != *stay:
				return errs.New(errs.NotFound, "", "restored and deleted again")
			case x.Snapshot != nil:
				return snapshot.Remove(tx, x.Snapshot, x.rev)
			case x.Image != nil:
				return s.images.Remove(tx.View, tx.Batch, x.Image)
			}
			x.Volume.Deleting = true
			tx.PutVolume(x.Volume, x.rev)
			return nil
		})
		if errs.KindOf(err) != errs.NotFound {
			failed = errors.Join(failed, err)
		}
	}
	return failed
}
