package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"io"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The Bytes of a pending snapshot are its allowance: they are charged to its account, and no block is stored beyond
// them. The allowance is raised in steps, so that few blocks need a change of the snapshot's row. Completing the
// snapshot replaces the allowance with the size of its blocks.

// maxStep limits how far a quota allowance may run ahead of the blocks actually stored.
const maxStep = 64 << 20

// Allow raises the allowance of a pending snapshot to need bytes or more, or returns the error of a quota.
func (s *Service) Allow(ctx context.Context, id string, need int64) (allowed int64, err error) {
	// Ask for headroom first. If that exceeds the quota, ask for exactly what is needed.
	for _, want := range []int64{need + min(need, maxStep), need} {
		err = s.UpdatePending(ctx, id, func(_ *records.Tx, p *records.Snapshot) error {
			if p.Bytes < need {
				p.Bytes = want
			}
			allowed = p.Bytes
			return nil
		})
		if errs.KindOf(err) != errs.Limit {
			break
		}
	}
	return allowed, err
}

// Charged returns a source for the upload of a pending snapshot. Each block with data is charged to the snapshot's
// account when it is read, and so before it is stored. Reading fails if a quota would be exceeded.
func (s *Service) Charged(ctx context.Context, id string, from chunk.Source) chunk.Source {
	return ChargeBy(from, func(need int64) (int64, error) { return s.Allow(ctx, id, need) })
}

// ChargeBy is like [Service.Charged], with a function in place of [Service.Allow].
func ChargeBy(from chunk.Source, allow func(need int64) (allowed int64, err error)) chunk.Source {
	// Every pending snapshot is already charged for one block.
	from.Disk = &chargedDisk{disk: from.Disk, allowed: chunk.Size, allow: allow}
	return from
}

type disk interface {
	io.ReaderAt
	io.Closer
}

type chargedDisk struct {
	disk
	allow         func(need int64) (allowed int64, err error)
	read, allowed int64
}

// ReadAt reads one block.
func (d *chargedDisk) ReadAt(p []byte, offset int64) (int, error) {
	n, err := d.disk.ReadAt(p, offset)
	// Blocks of zeros are not stored, so they are free.
	if bytes.Count(p[:n], []byte{0}) == n {
		return n, err
	}
	if d.read += chunk.Size; d.read > d.allowed {
		allowed, err := d.allow(d.read)
		if err != nil {
			return 0, err
		}
		d.allowed = allowed
	}
	return n, err
}

// chargeBlock counts a block that is about to be put against the allowance of its snapshot, unless the block replaces
// one that was put before. The count is a counter beside the snapshot's row, so that writers seldom conflict.
func (s *Service) chargeBlock(ctx context.Context, id string, index int64) error {
	for {
		var need int64 // the allowance required, if the current one is too small
		err := s.store.Update(ctx, "compute.PutBlock", func(v kv.View, b *kv.Batch) error {
			need = 0
			p, rev, err := records.GetSnapshot(v, id)
			if err != nil || p.State != records.SnapshotPending {
				return cmp.Or(records.IgnoreNotFound(err), ErrEnded)
			}
			if _, err := v.Get(blockSumRow(id, index)); err == nil || records.IgnoreNotFound(err) != nil {
				return err
			}
			row := records.BlockBytesRow(p.Account, id)
			have, err := records.GetCounter(v, row)
			if have+chunk.Size > p.Bytes {
				need = have + chunk.Size
				return err
			}
			b.IfRevision(records.SnapshotRow(id), rev)
			b.IfCounterAtMost(row, p.Bytes)
			b.Add(row, chunk.Size)
			return err
		})
		if err != nil || need == 0 {
			return err
		}
		// One writer raises the allowance for all. Otherwise each would reserve the step, and together they could
		// exceed the quota.
		_, err, _ = s.raising.Do(id, func() (any, error) { return s.Allow(context.WithoutCancel(ctx), id, need) })
		if err := cmp.Or(err, ctx.Err()); err != nil {
			return err
		}
	}
}
