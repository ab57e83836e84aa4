package agent

import (
	"context"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/chunk"
	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// A volume from a snapshot begins as an empty layer whose backing file is an export of the snapshot. If no machine has it,
// the agent writes the missing blocks into its lowest layer. Otherwise the machine pulls them into the top layer, which then
// becomes the lowest. Neither changes what the volume reads, so either can be interrupted and followed by the other.

// fill copies the blocks that a volume lacks from its snapshot. It gives way to whoever needs the volume.
func (a *Agent) fill(ctx context.Context, v *compute.Volume) error {
	if !v.Filling || v.Error != "" {
		return nil
	}
	filling, yield := context.WithCancel(ctx)
	defer yield()
	release, err := a.locks.acquire(ctx, yield, v.ID)
	if err != nil {
		return err
	}
	if err = a.restores.Acquire(filling, 1); err == nil {
		err = a.fillLocked(filling, v)
		a.restores.Release(1)
	}
	release()
	if filling.Err() != nil {
		sleep(ctx, firstRetry) // for the other to take the lock
		a.queue.add(v.ID + uploadSuffix)
		return nil
	}
	return a.reportStall(ctx, v, err)
}

func (a *Agent) fillLocked(ctx context.Context, v *compute.Volume) error {
	s, err := a.openVolume(ctx, v.Account, v.ID)
	if err != nil || s.Deleting || s.Unmerged || len(s.Pending) > 0 {
		return err
	}
	told := time.Now()
	progress := func(percent int) {
		if time.Since(told) < time.Second {
			return
		}
		told = time.Now()
		if err := a.cfg.Compute.VolumeFilling(ctx, v, min(percent, 99), ""); err != nil {
			a.log.Debug("the progress of a volume is not shown", "volume", v.ID, "err", err)
		}
	}
	switch used, err := a.inUse(ctx, s, 0); {
	case err != nil:
		return err
	case used:
		return a.pull(ctx, s, progress)
	}
	r, err := a.cfg.Compute.OpenContent(ctx, &s.From)
	if err != nil {
		return err
	}
	data, next := make([]byte, chunk.Size), time.Now()
	err = image.Fill(ctx, s.disk(len(s.paths)-1), chunk.Size, r.Blocks(ctx, 0), func(block int64) ([]byte, error) {
		if s.Rate > 0 {
			next = next.Add(time.Second * chunk.Size / time.Duration(s.Rate<<20))
			sleep(ctx, time.Until(next))
		}
		progress(int(100 * block * chunk.Size / r.Size()))
		return data, r.Read(ctx, data, block*chunk.Size)
	})
	if err != nil {
		return err
	}
	return a.cfg.Compute.VolumeFilled(context.WithoutCancel(ctx), v, s.numbers[0], s.Bottom) // known before the lock is released
}

// pull lets the machine fill a volume, and freezes the layer that has it all: nothing else makes qemu sync it.
func (a *Agent) pull(ctx context.Context, s *stack, progress func(percent int)) error {
	if filled, err := a.reportPulled(ctx, s); filled || err != nil {
		return err
	}
	err := a.hv.PullDisk(ctx, s.Instance, serialOf(s.ID), s.Rate, func(percent int) {
		// What the guest reads is copied too. Where that needs a new table, qemu syncs the layer, and the guest would wait for
		// all that was pulled until then.
		if err := syncPath(s.paths[0]); err != nil {
			a.log.Warn("a volume that is being filled was not synced", "volume", s.ID, "err", err)
		}
		progress(percent)
	})
	if err != nil {
		return err
	}
	n, err := a.cfg.Compute.NextLayer(ctx, s.Volume)
	if err != nil || n == 0 {
		return err
	}
	if err := a.addLayer(ctx, s, n); err != nil {
		return err
	}
	_, err = a.reportPulled(ctx, s)
	return err
}

// reportPulled reports a volume as filled if its machine has a frozen layer with nothing below it.
func (a *Agent) reportPulled(ctx context.Context, s *stack) (filled bool, err error) {
	if !s.Filling || s.Unfrozen() != nil {
		return false, nil
	}
	if used, err := a.inUse(ctx, s, 0); !used || err != nil {
		return false, err
	}
	open, err := a.openFiles(ctx, s.Instance, s.ID)
	if err != nil || len(open) < 2 {
		return false, err
	}
	bottom := slices.Index(s.paths, open[len(open)-1])
	if bottom < 0 { // the export
		return false, nil
	}
	return true, a.cfg.Compute.VolumeFilled(context.WithoutCancel(ctx), s.Volume, s.numbers[0], s.numbers[bottom])
}
