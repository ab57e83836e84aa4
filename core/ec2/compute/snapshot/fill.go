package snapshot

import (
	"cmp"
	"context"
	"errors"
	"io"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/diskfile"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ErrEnded means that a snapshot was deleted or has failed while it was being stored.
var ErrEnded = errors.New("compute: the snapshot is no longer pending")

// BeginUpload returns the key with which the blocks of a snapshot are written to the chunk store. pending is false if
// the snapshot needs no blocks any more. Otherwise the caller writes the blocks, as a rule with [chunk.Store.Upload]
// and [Service.Charged],
// and passes the result to [Service.FinishUpload].
func (s *Service) BeginUpload(ctx context.Context, id string) (key chunk.Key, pending bool, err error) {
	p, key, err := s.beginUpload(ctx, id)
	return key, p != nil, err
}

// beginUpload returns a pending snapshot and its key, or nil. It records the failure if the key cannot be used.
func (s *Service) beginUpload(ctx context.Context, id string) (p *records.Snapshot, key chunk.Key, err error) {
	err = s.store.View(ctx, func(v kv.View) (err error) {
		p, _, err = records.GetSnapshot(v, id)
		return err
	})
	if err != nil || p.State != records.SnapshotPending {
		return nil, key, records.IgnoreNotFound(err)
	}
	if key, err = s.keys.ChunkKey(ctx, p.Content()); err != nil {
		return nil, key, s.FinishUpload(ctx, id, err)
	}
	return p, key, nil
}

// UploadProgress returns a function that records the progress of an upload, at most once a second. The function returns
// an error if the snapshot is no longer pending.
func (s *Service) UploadProgress(ctx context.Context, id string) func(percent int) error {
	return EverySecond(func(percent int) error { return s.SetProgress(ctx, id, percent) })
}

// EverySecond returns a function that calls record at most once a second.
func EverySecond(record func(percent int) error) func(percent int) error {
	recorded := time.Now()
	return func(percent int) error {
		if time.Since(recorded) < time.Second {
			return nil
		}
		recorded = time.Now()
		return record(percent)
	}
}

// SetProgress records the progress of a pending snapshot, or returns ErrEnded.
func (s *Service) SetProgress(ctx context.Context, id string, percent int) error {
	return s.UpdatePending(ctx, id, func(_ *records.Tx, p *records.Snapshot) error {
		p.Progress = min(max(percent, 0), 99)
		return nil
	})
}

// FinishUpload records the result of an upload, which ended with the error err or nil. It completes the snapshot, or
// marks it as failed if another attempt would not help. If FinishUpload returns an error, begin the upload again.
func (s *Service) FinishUpload(ctx context.Context, id string, err error) error {
	if err == nil || errors.Is(err, chunk.ErrSealed) { // sealed: an earlier attempt wrote all blocks
		err = s.completeSnapshot(ctx, id)
	}
	if problem := UploadProblem(err); problem != "" {
		if errs.KindOf(err) != errs.Limit {
			s.log.Error("a snapshot has failed", "snapshot", id, "err", err)
		}
		return s.FailSnapshot(ctx, id, problem)
	}
	if errors.Is(err, ErrEnded) { // run garbage collection again, for blocks written after its last pass
		return s.store.Update(ctx, "compute.FinishUpload", func(_ kv.View, b *kv.Batch) error {
			b.Put([]byte(records.FreeChunksRow), nil)
			return nil
		})
	}
	return err
}

// UploadProblem returns the user-facing message for an upload error, or "" if another attempt may help.
func UploadProblem(err error) string {
	if e, ok := errors.AsType[*errs.E](err); ok && e.Kind == errs.Limit {
		return e.Msg
	}
	return records.Problem(err)
}

// Fill calls fill, which writes the blocks of a pending snapshot to the chunk store, and records the result.
func (s *Service) Fill(ctx context.Context, id string, fill func(*records.Snapshot, chunk.Key) error) error {
	p, key, err := s.beginUpload(ctx, id)
	if p == nil {
		return err
	}
	return s.FinishUpload(ctx, id, fill(p, key))
}

// UpdatePending changes a pending snapshot, or returns ErrEnded. If f completes or fails the snapshot, the same commit
// releases its source and updates its volume and image.
func (s *Service) UpdatePending(ctx context.Context, id string, f func(*records.Tx, *records.Snapshot) error) error {
	return s.store.Update(ctx, "compute.changePending", func(v kv.View, b *kv.Batch) error {
		p, rev, err := records.GetSnapshot(v, id)
		if errors.Is(err, kv.ErrNotFound) || err == nil && p.State != records.SnapshotPending {
			return ErrEnded
		}
		if err != nil {
			return err
		}
		tx := s.store.Begin(v, b, p.Account)
		if err := f(tx, p); err != nil {
			return err
		}
		if p.State != records.SnapshotPending {
			// Trigger garbage collection. A failed snapshot's chunks are unused, and a finished copy may have been the
			// last user of a deleted source.
			if p.State == records.SnapshotError || p.From.Snapshot != "" {
				tx.PutOnce([]byte(records.FreeChunksRow), nil)
			}
			p.From, p.Disk = records.Content{}, records.Blob{}
			if p.Remote != nil {
				p.Remote.Claim = ""
			}
			err = errors.Join(leavePending(tx, p), updateImageState(tx, p))
		}
		tx.PutSnapshot(p, rev)
		return err
	})
}

func (s *Service) completeSnapshot(ctx context.Context, id string) error {
	size, err := s.chunks.Seal(ctx, id)
	if err != nil {
		return err
	}
	return s.UpdatePending(ctx, id, func(tx *records.Tx, p *records.Snapshot) error {
		p.State, p.Progress, p.Completed, p.Bytes = records.SnapshotCompleted, 100, records.Millis(tx.Now), size
		// Apply the EBS snapshot lock that a lifecycle policy requested for a cross-region copy, if any.
		lockCopy(p, tx.Clock)
		return nil
	})
}

// FailSnapshot records that a snapshot cannot be completed, if it is pending.
func (s *Service) FailSnapshot(ctx context.Context, id, problem string) error {
	err := s.UpdatePending(ctx, id, func(_ *records.Tx, p *records.Snapshot) error {
		p.State, p.Message = records.SnapshotError, problem
		return nil
	})
	if errors.Is(err, ErrEnded) {
		return nil
	}
	return err
}

// accountOfCopy returns the account of a pending copy, or "" if the copy has ended.
func (s *Service) accountOfCopy(ctx context.Context, id string) (string, error) {
	var work records.Assignment
	_, err := records.Get(s.store.Latest(ctx), records.CopyRow(id), &work)
	return work.Account, records.IgnoreNotFound(err)
}

// reconcileCopy writes the blocks of a snapshot that is a pending copy, until the copy has ended or is deleted.
func (s *Service) reconcileCopy(ctx context.Context, id string) (controller.Result, error) {
	pending := func(ctx context.Context) (bool, error) {
		account, err := s.accountOfCopy(ctx, id)
		return account != "", err
	}
	account, err := s.accountOfCopy(ctx, id)
	if account == "" { // the copy's row is deleted once the snapshot is no longer pending
		return controller.Result{}, err
	}
	if controller.Suspended(ctx, account, records.CopyWork(id)) {
		return controller.Result{AgainAfter: controller.SuspendedPoll}, nil
	}
	// Run the copy, and cancel it if the snapshot stops being pending.
	return controller.Result{}, controller.While(ctx, pending, func(ctx context.Context) error {
		return s.Fill(ctx, id, func(p *records.Snapshot, key chunk.Key) error { return s.copyBlocks(ctx, p, key) })
	})
}

// copyBlocks copies the source's blocks into a pending snapshot. If that moves data, it waits for a concurrency slot.
func (s *Service) copyBlocks(ctx context.Context, p *records.Snapshot, key chunk.Key) error {
	if p.Remote != nil {
		return s.fetch(ctx, p, key)
	}
	if !p.MovesData() {
		return s.copyNow(ctx, p, key)
	}
	return s.copying.Do(controller.ForAccount(ctx, p.Account), func() error {
		now, _, err := records.GetSnapshot(s.store.Latest(ctx), p.ID)
		if err != nil || now.State != records.SnapshotPending { // it completed or failed during the wait
			return cmp.Or(records.IgnoreNotFound(err), ErrEnded)
		}
		return s.copyNow(ctx, p, key)
	})
}

func (s *Service) copyNow(ctx context.Context, p *records.Snapshot, key chunk.Key) error {
	switch {
	case p.From.Snapshot != "":
		fromKey, err := s.keys.ChunkKey(ctx, &p.From)
		if err != nil {
			return err
		}
		return s.chunks.Copy(ctx, p.ID, key, p.From.Snapshot, fromKey)
	case p.Disk.Key == "": // the image consists only of a kernel
		return s.chunks.Create(ctx, p.ID, "")
	}
	return s.scratch.Use(ctx, p.Account, func(ctx context.Context, files *diskfile.Workspace) error {
		body, _, err := s.objects.Get(ctx, p.Disk.Key)
		if err != nil {
			return err
		}
		path, err := files.WriteTemp(ctx, "disk", body)
		if err := errors.Join(err, body.Close()); err != nil {
			return err
		}
		return s.ImportFile(ctx, p.ID, key, path)
	})
}

// ImportFile fills a snapshot's blocks from a local raw or qcow2 disk image.
func (s *Service) ImportFile(ctx context.Context, id string, key chunk.Key, path string) error {
	return s.chunks.Upload(ctx, id, "", key, s.UploadProgress(ctx, id), func(bool) (chunk.Source, error) {
		blocks, err := s.inspector.Open(ctx, path)
		if err != nil && ctx.Err() == nil {
			err = diskfile.BadDiskError("read", err)
		}
		return s.Charged(ctx, id, blocks), err
	})
}

// updateImageState updates the image that a finished snapshot belongs to. The image fails if the snapshot failed, and
// becomes available once no other snapshot is pending.
func updateImageState(tx *records.Tx, p *records.Snapshot) error {
	img, rev, err := records.GetImage(tx.View, p.Image)
	if err != nil || img.State != records.ImagePending {
		return records.IgnoreNotFound(err)
	}
	img.State = records.ImageAvailable
	for _, m := range img.Disks {
		if m.Snapshot == "" || m.Snapshot == p.ID {
			continue
		}
		other, _, err := records.GetSnapshot(tx.View, m.Snapshot)
		if err != nil {
			return err
		}
		if other.State == records.SnapshotPending {
			img.State = records.ImagePending
		}
	}
	if p.State == records.SnapshotError {
		img.State, img.Reason = records.ImageFailed, records.NewReason(records.ReasonInternal, p.Message)
	}
	// Write the image even if it is unchanged. If two of its snapshots finish concurrently, one commit then conflicts,
	// retries, and sees the other.
	tx.Batch.IfRevision(records.ImageRow(img.ID), rev)
	tx.Batch.Put(records.ImageRow(img.ID), records.Schema.Encode(img))
	return nil
}

// Restore writes the content of a snapshot to a disk of zeros. See [records.Problem] for its errors.
func (s *Service) Restore(ctx context.Context, c *records.Content, disk io.WriterAt) error {
	key, err := s.keys.ChunkKey(ctx, c)
	if err != nil {
		return err
	}
	return s.chunks.Export(ctx, c.Snapshot, key, disk)
}

// OpenContent opens the content of a snapshot. See [records.Problem] for its errors.
func (s *Service) OpenContent(ctx context.Context, c *records.Content) (*chunk.Reader, error) {
	key, err := s.keys.ChunkKey(ctx, c)
	return s.chunks.NewReader(c.Snapshot, key, int64(c.SizeGiB)<<30), err
}

// DiscardBlocks removes the blocks that an earlier call of [Service.Fill] has written for a pending snapshot.
func (s *Service) DiscardBlocks(ctx context.Context, id string) error {
	return s.chunks.Delete(ctx, id)
}
