package volume

import (
	"context"
	"iter"
	"math/big"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// An RBD snapshot fixes the point in time of an EBS snapshot until its blocks are in the chunk store. The newest RBD
// snapshot stays, because Ceph can list what was written since.

// rbdSnapshotPrefix is followed by the ID of the EBS snapshot. Snapshots with other names are the operator's.
const rbdSnapshotPrefix = "aureole-"

// atSnapshot returns the volume as a disk that names the RBD snapshot for f.
func (s *stack) atSnapshot(f records.Freeze) *hypervisor.Disk {
	d, source := s.disk(0), *s.rbd
	source.Snapshot, d.RBD = rbdSnapshotPrefix+f.Snapshot, &source
	return d
}

func (b *rbdBackend) prepareFreeze(ctx context.Context, v *records.Volume) (*hypervisor.Disk, error) {
	s, err := b.openVolume(ctx, v)
	if err != nil {
		return nil, err
	}
	d := s.atSnapshot(*v.Unfrozen())
	switch users, err := b.activeUsers(ctx, s.Volume); {
	case err != nil:
		return nil, err
	case len(users) > 0:
		return d, nil
	}
	c := clientFor(s.rbd)
	names, err := c.Snapshots(ctx, s.rbd.Image)
	// The guest may have run since an interrupted attempt, which may not have reached the other volumes of the group.
	if err == nil && slices.Contains(names, d.RBD.Snapshot) {
		err = c.RemoveSnapshot(ctx, s.rbd.Image, d.RBD.Snapshot)
	}
	if err != nil {
		return nil, err
	}
	return nil, c.CreateSnapshot(ctx, s.rbd.Image, d.RBD.Snapshot)
}

func (b *rbdBackend) mergeStep(ctx context.Context, s *stack) (bool, error) {
	c := clientFor(s.rbd)
	names, err := c.Snapshots(ctx, s.rbd.Image)
	if err != nil {
		return false, err
	}
	// Read the record after the list. If this host was suspended meanwhile, the list may have another host's snapshots.
	v, err := b.reporter.localVolume(ctx, s.Account, s.ID)
	if err != nil {
		return false, err
	}
	for _, name := range names {
		id, own := strings.CutPrefix(name, rbdSnapshotPrefix)
		if !own || id == v.LastSnapshot.Snapshot ||
			slices.ContainsFunc(v.PendingSnapshots, func(f records.Freeze) bool { return f.Snapshot == id }) {
			continue
		}
		// A command that is killed may keep the image's lock, so this step does not yield.
		if err := c.RemoveSnapshot(context.WithoutCancel(ctx), s.rbd.Image, name); err != nil {
			return false, err
		}
	}
	return true, nil
}

func (b *rbdBackend) storeSnapshot(ctx context.Context, s *stack, f records.Freeze) error {
	d := s.atSnapshot(f)
	d.ReadOnly = true
	names, err := clientFor(s.rbd).Snapshots(ctx, s.rbd.Image)
	if err != nil {
		return err
	}
	if !slices.Contains(names, d.RBD.Snapshot) {
		return b.cfg.Compute.Snapshots.FailSnapshot(ctx, f.Snapshot, "The RBD snapshot was removed too early")
	}
	parent := s.LastSnapshot.Snapshot
	if !slices.Contains(names, rbdSnapshotPrefix+parent) {
		parent = ""
	}
	return b.reporter.uploadSnapshot(ctx, f.Snapshot, parent, func(changed bool) (from chunk.Source, err error) {
		since := ""
		if changed {
			since = rbdSnapshotPrefix + parent
		}
		if from.List, err = changedBlocks(ctx, d, since, int64(s.SizeGiB)<<30); err == nil {
			from.Disk, err = image.Open(ctx, d)
		}
		return b.cfg.Compute.Snapshots.Charged(ctx, f.Snapshot, from), err
	})
}

// changedBlocks lists the blocks of an RBD snapshot that differ from an earlier one, or from zeros if since is empty.
// All of them have to be read, because a discard may cover only a part of a block.
func changedBlocks(ctx context.Context, d *hypervisor.Disk, since string, size int64) (iter.Seq2[int64, bool], error) {
	var blocks big.Int
	err := clientFor(d.RBD).Diff(ctx, d.RBD.Image, since, d.RBD.Snapshot, func(offset, length int64) {
		if d.Key != "" {
			offset -= image.RBDHeaderSize
		}
		for n := max(offset, 0) / chunk.Size; n*chunk.Size < min(offset+length, size); n++ {
			blocks.SetBit(&blocks, int(n), 1)
		}
	})
	return func(yield func(int64, bool) bool) {
		for n := range blocks.BitLen() {
			if blocks.Bit(n) == 1 && !yield(int64(n), true) {
				return
			}
		}
	}, err
}
