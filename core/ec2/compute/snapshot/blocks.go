package snapshot

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/storage/keys"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The methods of this file read and write snapshots block by block, for the EBS direct APIs.

// Limits of StartSnapshot.
const (
	maxSnapshotGiB         = 64 << 10
	minTimeout, maxTimeout = 10, 4320 // minutes
)

// StartInput holds the parameters of StartSnapshot.
type StartInput struct {
	Token       idempotency.Token
	SizeGiB     int
	Parent      string
	Description string
	Timeout     int // minutes
	Encryption  volumekey.Encryption
	Tags        tags.Set
}

// StartSnapshot creates a pending snapshot to which blocks can be written. It starts with its parent's blocks. If they
// have to be copied, the call counts as a copy and waits for a concurrency slot.
func (s *Service) StartSnapshot(
	ctx context.Context, who iam.Principal, in *StartInput,
) (p *records.Snapshot, err error) {
	switch {
	case in.SizeGiB < 1 || in.SizeGiB > maxSnapshotGiB:
		return nil, errs.New(errs.Invalid, records.InvalidSize,
			"The volume size must be between 1 and %d GiB.", maxSnapshotGiB)
	case in.Timeout < minTimeout || in.Timeout > maxTimeout:
		return nil, records.InvalidValuef("The timeout must be between %d and %d minutes.", minTimeout, maxTimeout)
	}
	// p stays nil if findOrStart had to remove an unfinished earlier attempt.
	for p == nil {
		err = s.store.Update(ctx, "compute.StartSnapshot", func(v kv.View, b *kv.Batch) (err error) {
			tx := s.store.Begin(v, b, who.AccountID)
			if p, err = s.findOrStart(ctx, tx, who, in); err != nil {
				return err
			}
			return tx.Finish()
		})
		if err != nil {
			return nil, err
		}
	}
	if p.Written != 0 { // an earlier request with this token has succeeded
		return p, nil
	}
	key, err := s.keys.ChunkKey(ctx, p.Content())
	if err == nil {
		err = s.copyBlocks(ctx, p, key)
	}
	if err == nil {
		err = s.UpdatePending(ctx, p.ID, func(tx *records.Tx, p *records.Snapshot) error {
			tx.Batch.Add(records.BlockBytesRow(p.Account, p.ID), p.Bytes) // the bytes inherited from the parent
			// A non-zero Written opens the snapshot for PutBlock. The source is no longer needed.
			p.Written, p.From, p.Disk = records.Millis(tx.Clock.Latest), records.Content{}, records.Blob{}
			return nil
		})
	}
	if errors.Is(err, ErrEnded) || errors.Is(err, chunk.ErrNoMap) {
		return nil, errs.New(errs.Unavailable, "", "The snapshot or its parent was deleted, or another request with "+
			"this client token has taken over. Repeat the request.")
	}
	if err != nil {
		s.abandonStart(context.WithoutCancel(ctx), p.ID)
	}
	return p, blockError(p.ID, err)
}

// findOrStart returns the snapshot of an earlier request with the same token, or else adds a snapshot.
//
// If the earlier request has not finished, findOrStart removes its snapshot and returns nil, and the caller starts
// over. No client has been told that snapshot's ID. Resuming it would be unsafe, because the earlier request may still
// be copying the parent's blocks, and could overwrite those that the client puts.
func (s *Service) findOrStart(
	ctx context.Context, tx *records.Tx, who iam.Principal, in *StartInput,
) (*records.Snapshot, error) {
	createdIDs, repeated, err := in.Token.Lookup(tx.View)
	if err != nil {
		return nil, err
	}
	if !repeated {
		p, err := s.startSnapshot(ctx, tx, who, in)
		if err == nil {
			in.Token.Record(tx.Batch, p.ID)
		}
		return p, err
	}
	p, revision, err := s.store.FindSnapshot(tx.View, who.AccountID, createdIDs[0])
	if err != nil || p.Written != 0 {
		return p, err
	}
	in.Token.Forget(tx.Batch)
	return nil, Remove(tx, p, revision)
}

// abandonStart fails a snapshot that can never take blocks, so that it does not count as a copy until its timeout. If a
// commit with an unknown outcome has completed the start after all, the snapshot stays for the client's retry.
func (s *Service) abandonStart(ctx context.Context, id string) {
	err := s.UpdatePending(ctx, id, func(_ *records.Tx, p *records.Snapshot) error {
		if p.Written == 0 {
			p.State, p.Message = records.SnapshotError, "The snapshot could not be started."
		}
		return nil
	})
	if err != nil && !errors.Is(err, ErrEnded) {
		s.log.Warn("a snapshot that could not be started stays pending", "snapshot", id, "err", err)
	}
}

func (s *Service) startSnapshot(
	ctx context.Context, tx *records.Tx, who iam.Principal, in *StartInput,
) (p *records.Snapshot, err error) {
	p = &records.Snapshot{ID: ids.New(ids.Snapshot), Description: in.Description, SizeGiB: in.SizeGiB,
		Parent: in.Parent, Timeout: in.Timeout}
	if in.Parent != "" {
		from, err := tx.SourceSnapshot(in.Parent, nil)
		if err == nil {
			err = checkOwnedOrShared(from, tx.Account)
		}
		if err != nil {
			return nil, err
		}
		if from.SizeGiB > in.SizeGiB {
			return nil, errs.New(errs.Invalid, records.InvalidSize,
				"The volume size must be at least that of the parent snapshot, %d GiB.", from.SizeGiB)
		}
		p.Ancestor = from.Lineage()
		p.Disk = from.Disk
		if !from.IsImportedDisk() {
			p.From, p.Bytes = *from.Content(), from.Bytes
		}
	}
	if p.Key, err = s.keys.NewKey(ctx, tx.View, who, p.ID, in.Encryption, &p.From); err != nil {
		return nil, err
	}
	// With the same KMS key and owner, reuse the parent's data key, so that the two share chunks.
	if p.Key.ID == p.From.Key.ID && p.From.Account == tx.Account {
		p.Key = p.From.Key
	}
	return p, tx.AddSnapshot(p, in.Tags)
}

// blockError maps a chunk store error to an errs kind.
func blockError(id string, err error) error {
	switch {
	case errors.Is(err, chunk.ErrNoMap), errors.Is(err, ErrEnded):
		return errs.New(errs.Conflict, records.WrongState,
			"The snapshot '%s' was completed or deleted meanwhile.", id).On(id)
	case errors.Is(err, chunk.ErrDamaged):
		return &errs.E{Kind: errs.Corrupt, Resource: id, Msg: records.Problem(err) + ".", Err: err}
	}
	return controlstore.Failed("compute: blocks of "+id, err)
}

// writable returns the snapshot if the account may write blocks to it.
func (s *Service) writable(ctx context.Context, account, id string) (*records.Snapshot, error) {
	p, err := s.Snapshot(ctx, account, id)
	if err == nil && (p.Account != account || p.State != records.SnapshotPending || p.Written == 0) {
		err = errs.New(errs.Conflict, records.WrongState,
			"The snapshot '%s' is not a pending snapshot that StartSnapshot made for this account.", id).On(id)
	}
	return p, err
}

// readable returns a snapshot whose blocks an account may list.
func (s *Service) readable(ctx context.Context, account, id string) (*records.Snapshot, error) {
	p, err := s.Snapshot(ctx, account, id)
	switch {
	case err != nil:
		return nil, err
	case p.IsImportedDisk():
		return nil, errs.New(errs.Conflict, records.WrongState,
			"The snapshot '%s' is the disk of an imported image. Copy it to read its blocks.", id).On(id)
	}
	return p, cmp.Or(checkOwnedOrShared(p, account), p.CheckReadable(time.Now()))
}

// checkOwnedOrShared rejects a snapshot that an account sees only because it is public, as the EBS direct APIs do.
func checkOwnedOrShared(p *records.Snapshot, account string) error {
	if p.Account == account || slices.Contains(p.Shared, account) {
		return nil
	}
	return errs.New(errs.Conflict, records.WrongState, "Public snapshots are not supported.").On(p.ID)
}

// blockKey returns a snapshot's chunk key, after checking that index is in range and that the caller may decrypt with
// its KMS key.
func (s *Service) blockKey(
	ctx context.Context, who iam.Principal, p *records.Snapshot, index int64,
) (chunk.Key, error) {
	if blocks := blocksOf(p); index < 0 || index >= blocks {
		return chunk.Key{}, errs.New(errs.Invalid, records.InvalidBlock,
			"The block index must be between 0 and %d.", blocks-1)
	}
	if err := s.keys.MayDecrypt(ctx, who, &p.Key); err != nil {
		return chunk.Key{}, err
	}
	return s.keys.ChunkKey(ctx, p.Content())
}

func blockSumRow(id string, index int64) []byte {
	return keys.AppendUint64([]byte(records.BlockSumPrefix+id), uint64(index))
}

// PutBlock writes a block whose SHA-256 hash is sum to a snapshot created by StartSnapshot. progress is in percent.
func (s *Service) PutBlock(
	ctx context.Context, who iam.Principal, id string, block chunk.Block, sum []byte, progress int,
) error {
	if len(block.Data) != chunk.Size {
		return errs.New(errs.Invalid, records.InvalidBlock,
			"A block must have %d bytes, not %d.", chunk.Size, len(block.Data))
	}
	if have := sha256.Sum256(block.Data); !bytes.Equal(have[:], sum) {
		return errs.New(errs.Invalid, records.InvalidBlock, "The checksum does not match the data of the block.")
	}
	p, err := s.writable(ctx, who.AccountID, id)
	if err != nil {
		return err
	}
	key, err := s.blockKey(ctx, who, p, block.Index)
	if err != nil {
		return err
	}
	if err := s.chargeBlock(ctx, id, block.Index); err != nil {
		return blockError(id, err)
	}
	if err := s.chunks.Write(ctx, id, key, block); err != nil {
		return blockError(id, err)
	}
	return blockError(id, s.store.Update(ctx, "compute.PutBlock", func(v kv.View, b *kv.Batch) error {
		p, rev, err := records.GetSnapshot(v, id)
		if err != nil || p.State != records.SnapshotPending {
			return cmp.Or(records.IgnoreNotFound(err), ErrEnded)
		}
		b.IfRevision(records.SnapshotRow(id), rev)
		b.Put(blockSumRow(id, block.Index), sum)
		// Rewrite the snapshot's row only occasionally, so that concurrent writers rarely conflict.
		if progress > p.Progress || time.Since(records.Time(p.Written)).Abs() > time.Minute {
			p.Progress, p.Written = max(p.Progress, progress), records.Millis(s.store.Time().Latest)
			b.Put(records.SnapshotRow(id), records.Schema.Encode(p))
		}
		return nil
	}))
}

// CompleteSnapshot completes a snapshot created by StartSnapshot. count must be the number of distinct blocks written.
// sum, unless nil, must be the SHA-256 of the blocks' hashes in index order. It does nothing if the snapshot is already
// completed.
func (s *Service) CompleteSnapshot(ctx context.Context, account, id string, count int, sum []byte) error {
	if p, err := s.writable(ctx, account, id); err != nil {
		// Only snapshots created by StartSnapshot have a Timeout.
		if p != nil && p.Account == account && p.Timeout > 0 && p.State == records.SnapshotCompleted {
			return nil
		}
		return err
	}
	have, all := 0, sha256.New()
	err := s.store.View(ctx, func(v kv.View) error {
		it := v.Scan(records.PrefixRange(records.BlockSumPrefix + id))
		for ok := it.First(); ok; ok = it.Next() {
			have++
			all.Write(it.Value())
		}
		return it.Close()
	})
	switch {
	case err != nil:
		return blockError(id, err)
	case have != count:
		return records.InvalidValuef("%d blocks were written to the snapshot, not %d.", have, count)
	case sum != nil && !bytes.Equal(sum, all.Sum(nil)):
		return records.InvalidValuef("The checksum does not match the blocks that were written.")
	}
	return blockError(id, s.completeSnapshot(ctx, id))
}

// ListBlocks returns the record of snapshot second, and up to limit blocks in which it differs from snapshot first,
// starting at index from. If first is empty, it compares with an all-zero disk.
func (s *Service) ListBlocks(
	ctx context.Context, account, first, second string, from int64, limit int,
) (*records.Snapshot, []chunk.Change, error) {
	p, err := s.readable(ctx, account, second)
	if err != nil {
		return nil, nil, err
	}
	if first != "" {
		other, err := s.readable(ctx, account, first)
		if err != nil {
			return nil, nil, err
		}
		// Block hashes are comparable only under the same owner and data key, which Key.For identifies.
		if other.Account != p.Account || other.Key.For != p.Key.For {
			return nil, nil, errs.New(errs.Invalid, records.UnrelatedSnapshots,
				"The snapshots '%s' and '%s' have different owners or data keys.", first, second)
		}
	}
	var all []chunk.Change
	for c, err := range s.chunks.Diff(ctx, first, second, from) {
		if err != nil {
			return nil, nil, blockError(second, err)
		}
		if all = append(all, c); len(all) == limit {
			break
		}
	}
	return p, all, nil
}

// GetBlock returns a block of a snapshot.
func (s *Service) GetBlock(ctx context.Context, who iam.Principal, id string, index int64) ([]byte, error) {
	p, err := s.readable(ctx, who.AccountID, id)
	if err != nil {
		return nil, err
	}
	key, err := s.blockKey(ctx, who, p, index)
	if err != nil {
		return nil, err
	}
	data, err := s.chunks.Read(ctx, id, key, index)
	return data, blockError(id, err)
}
