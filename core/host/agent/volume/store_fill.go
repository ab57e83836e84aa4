package volume

import (
	"context"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/chunk"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// A volume from a snapshot begins as an empty layer whose backing file is an export of the snapshot. If no VM has the
// volume open, the agent writes the missing blocks into the lowest layer. Otherwise the VM pulls them into the top
// layer, which then becomes the lowest. Neither changes what the volume reads, so either can be interrupted and
// followed by the other.

func (st *Store) fill(ctx context.Context, v *records.Volume) error {
	return st.cfg.Creator.AsRestore(ctx, func(ctx context.Context) error { return st.copyMissingBlocks(ctx, v) })
}

func (st *Store) copyMissingBlocks(ctx context.Context, v *records.Volume) error {
	s, err := st.open(ctx, v.Account, v.ID)
	if err != nil || !s.Filling || s.Deleting || s.LayerState() != records.LayersIdle {
		return err
	}
	reported := time.Now()
	progress := func(percent int) {
		if time.Since(reported) < time.Second {
			return
		}
		reported = time.Now()
		if err := st.cfg.Compute.Hosting.VolumeFilling(ctx, v, min(percent, 99), ""); err != nil {
			st.log.Debug("cannot report a volume's initialization progress", "volume", v.ID, "err", err)
		}
	}
	switch used, err := st.inUse(ctx, s, 0); {
	case err != nil:
		return err
	case used:
		return st.pull(ctx, s, progress)
	}
	r, err := st.cfg.Compute.Snapshots.OpenContent(ctx, &s.From)
	if err != nil {
		return err
	}
	data, next := make([]byte, chunk.Size), time.Now()
	err = image.Fill(ctx, s.disk(len(s.paths)-1), chunk.Size, r.Blocks(ctx, 0), func(block int64) ([]byte, error) {
		// FillRate is in MiB/s; 0 means unlimited.
		if s.FillRate > 0 {
			next = next.Add(time.Second * chunk.Size / time.Duration(s.FillRate<<20))
			controller.Sleep(ctx, time.Until(next))
		}
		progress(int(100 * block * chunk.Size / r.Size()))
		return data, r.Read(ctx, data, block*chunk.Size)
	})
	if err != nil {
		return err
	}
	// Ignore cancellation, so that the result is recorded before the lock is released.
	return st.cfg.Compute.Hosting.VolumeFilled(context.WithoutCancel(ctx), v, s.numbers[0], s.Bottom)
}

// pull has the VM copy in a volume's data, and then freezes the filled layer, which is the only way to make qemu sync
// it.
func (st *Store) pull(ctx context.Context, s *stack, progress func(percent int)) error {
	if filled, err := st.reportPulled(ctx, s); filled || err != nil {
		return err
	}
	err := st.cfg.Hypervisor.PullDisk(ctx, s.Instance, vm.DiskSerial(s.ID), s.FillRate, func(percent int) {
		// Sync during the pull. A guest read also copies blocks, and if that needs a new qcow2 table, qemu syncs the
		// layer. The guest would then wait for all unsynced data.
		if err := hostfs.Sync(s.paths[0]); err != nil {
			st.log.Warn("cannot sync a volume that is being initialized", "volume", s.ID, "err", err)
		}
		progress(percent)
	})
	if err != nil {
		return err
	}
	n, err := st.cfg.Compute.Hosting.NextLayer(ctx, s.Volume)
	// 0 means that no layer can be added now.
	if err != nil || n == 0 {
		return err
	}
	if err := st.addLayer(ctx, s, n); err != nil {
		return err
	}
	_, err = st.reportPulled(ctx, s)
	return err
}

// reportPulled reports a volume as filled if its VM has a frozen layer with nothing below it.
func (st *Store) reportPulled(ctx context.Context, s *stack) (filled bool, err error) {
	if s.FillState() == records.FillNone || s.LayerState() == records.LayersFreezing {
		return false, nil
	}
	if used, err := st.inUse(ctx, s, 0); !used || err != nil {
		return false, err
	}
	open, err := openFiles(ctx, st.cfg.Hypervisor, s.Instance, s.ID)
	if err != nil || len(open) < 2 {
		return false, err
	}
	bottom := slices.Index(s.paths, open[len(open)-1])
	if bottom < 0 { // the VM still has the snapshot export as its backing file
		return false, nil
	}
	return true, st.cfg.Compute.Hosting.VolumeFilled(context.WithoutCancel(ctx), s.Volume, s.numbers[0],
		s.numbers[bottom])
}
