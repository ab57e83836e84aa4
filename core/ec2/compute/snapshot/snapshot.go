package snapshot

import (
	"context"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Snapshot returns a snapshot if the account may see it.
func (s *Service) Snapshot(ctx context.Context, account, id string) (p *records.Snapshot, err error) {
	err = s.store.View(ctx, func(v kv.View) (err error) {
		p, _, err = s.store.FindSnapshot(v, account, id)
		return err
	})
	return p, controlstore.Failed("compute.Snapshot", err)
}

// Each calls f with snapshots that an account may see, as [records.Store.EachSnapshot] describes.
func (s *Service) Each(ctx context.Context, sel records.Selection, f func(*records.Snapshot, tags.Set) bool) error {
	return s.store.EachSnapshot(ctx, sel, f)
}

// checkUnused returns an error if an image uses the snapshot. It ignores images for which counts returns false.
func checkUnused(tx *records.Tx, id string, counts func(*records.Image) bool) error {
	return tx.EachImageUsing(id, func(img *records.Image) error {
		if counts(img) {
			return records.SnapshotInUseError(id, img.ID)
		}
		return nil
	})
}

// changeSnapshot changes a snapshot of an account.
func (s *Service) changeSnapshot(
	ctx context.Context, op, account, id string, f func(*records.Tx, *records.Snapshot) error,
) (p *records.Snapshot, err error) {
	err = s.store.Update(ctx, op, func(v kv.View, b *kv.Batch) (err error) {
		tx := s.store.Begin(v, b, account)
		var rev kv.Index
		if p, rev, err = tx.OwnSnapshot(id); err != nil {
			return err
		}
		if err := f(tx, p); err != nil {
			return err
		}
		tx.PutSnapshot(p, rev)
		return nil
	})
	return p, err
}

// DeleteSnapshot deletes a snapshot, also a pending one. Its chunks are freed in the background.
func (s *Service) DeleteSnapshot(ctx context.Context, account, id string) error {
	return s.store.Update(ctx, "compute.DeleteSnapshot", func(v kv.View, b *kv.Batch) error {
		tx := s.store.Begin(v, b, account)
		if err := Drop(tx, id, ""); err != nil {
			return err
		}
		return tx.Finish()
	})
}

// Drop deletes a snapshot, or moves it to the Recycle Bin. It fails if the snapshot is locked or an image uses it.
// image, if not empty, is exempt from that check because the same commit removes it.
func Drop(tx *records.Tx, id, image string) error {
	p, rev, err := tx.OwnSnapshot(id)
	if err != nil {
		return err
	}
	if p.Lock.Protects(tx.Clock) {
		return snapshotLocked(p)
	}
	if err := checkUnused(tx, id, func(img *records.Image) bool { return img.ID != image }); err != nil {
		return err
	}
	dropFastRestores(tx, id)
	if p.State == records.SnapshotCompleted {
		if p.Recycled, err = tx.Recycle(id); p.Recycled || err != nil {
			tx.PutSnapshot(p, rev)
			return err
		}
	}
	return Remove(tx, p, rev)
}

// Remove removes a snapshot permanently.
func Remove(tx *records.Tx, p *records.Snapshot, rev kv.Index) error {
	id := p.ID
	tx.Batch.IfRevision(records.SnapshotRow(id), rev)
	tx.Batch.Delete(records.SnapshotRow(id))
	tags.Delete(tx.Batch, tx.Account, id)
	tx.AddToCounter(string(records.SnapshotCountRow(tx.Account)), -1, 0)
	// Writing this row triggers garbage collection of chunks.
	tx.PutOnce([]byte(records.FreeChunksRow), nil)
	return leavePending(tx, p)
}

// leavePending removes the pending-work records of a snapshot that has completed, failed or been deleted.
func leavePending(tx *records.Tx, p *records.Snapshot) error {
	tx.Batch.Delete(records.CopyRow(p.ID))
	// Only snapshots written through the EBS direct APIs have a Timeout.
	if p.Timeout > 0 {
		sums := records.PrefixRange(records.BlockSumPrefix + p.ID)
		tx.Batch.DeleteRange(sums.Lower, sums.Upper)
		tx.Batch.Delete(records.BlockBytesRow(p.Account, p.ID))
	}
	d, rev, err := records.GetVolume(tx.View, p.Account, p.Volume)
	if err != nil {
		return records.IgnoreNotFound(err)
	}
	if d.EndSnapshot(p.ID, p.State == records.SnapshotCompleted) {
		tx.PutVolume(d, rev)
	}
	return nil
}
