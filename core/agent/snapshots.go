package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/aureole-cloud/aureole/core/chunk"
	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/image"
)

// freeze gives the unfrozen snapshot of a volume its instant, together with the others of its group. off says that the
// guest was shut down for it.
func (a *Agent) freeze(ctx context.Context, v *compute.Volume, off bool) error {
	f := v.Unfrozen()
	if f == nil || f.WhenOff && !off && v.Instance != "" {
		return nil
	}
	release, err := a.locks.acquire(ctx, nil, f.Group...)
	if err != nil {
		return err
	}
	defer release()
	members, err := a.cfg.Compute.FreezeGroup(ctx, v)
	if err != nil {
		return err
	}
	layers := map[string]uint32{}
	disks := map[string][]hypervisor.Disk{} // by instance
	for _, m := range members {
		f := m.Unfrozen()
		d, err := a.prepareFreeze(ctx, m)
		if problem := compute.Problem(err); problem != "" {
			err = a.cfg.Compute.FailSnapshot(ctx, f.Snapshot, problem)
		}
		if err != nil {
			return err
		}
		if layers[m.ID] = f.Layer; d != nil {
			disks[m.Instance] = append(disks[m.Instance], *d)
		}
	}
	for instance, list := range disks {
		if err := a.hv.FreezeDisks(ctx, instance, list); err != nil {
			return err
		}
	}
	return a.cfg.Compute.VolumesFrozen(ctx, v.Account, layers)
}

// prepareFreeze makes the layer for the unfrozen snapshot of a volume. It returns the disk if a machine has to take it.
func (a *Agent) prepareFreeze(ctx context.Context, v *compute.Volume) (*hypervisor.Disk, error) {
	if !a.cfg.Disks || v.MultiAttach { // the latter stays detached until it is stored
		return nil, nil
	}
	s, err := a.openVolume(ctx, v.Account, v.ID)
	if err != nil {
		return nil, err
	}
	if err := a.addLayer(ctx, s, v.Unfrozen().Layer); err != nil {
		return nil, err
	}
	if used, err := a.inUse(ctx, s, 1); err != nil || !used {
		return nil, err
	}
	return s.disk(0), s.syncLayer(ctx, s.paths[1]) // or the guest would wait for all of that during the freeze
}

// freezeOff freezes the volumes of an instance whose machine is off, as far as snapshots wait for that.
func (a *Agent) freezeOff(ctx context.Context, i *compute.Instance) error {
	for _, d := range i.Disks {
		v, err := a.cfg.Compute.VolumeWithWork(ctx, a.cfg.Host, d.Volume)
		if err == nil && v != nil {
			err = a.freeze(ctx, v, true)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// restartForImage shuts a guest down, freezes its volumes and starts it again. The instance stays running all the while.
func (a *Agent) restartForImage(ctx context.Context, i *compute.Instance, m *hypervisor.Machine) error {
	waits := false
	for _, d := range i.Disks {
		v, err := a.cfg.Compute.VolumeWithWork(ctx, a.cfg.Host, d.Volume)
		if err != nil {
			return err
		}
		waits = waits || v != nil && v.Unfrozen() != nil && v.Unfrozen().WhenOff
	}
	defer a.queue.add(i.ID) // for the next step
	switch {
	case on(m) && waits:
		return a.stopGently(ctx, i)
	case waits:
		return errors.Join(a.unplug(ctx, i.ID), a.freezeOff(ctx, i))
	case i.Desired == compute.Running && (m == nil || m.State != hypervisor.StateRunning):
		return a.start(ctx, i, m)
	}
	return a.report(ctx, i, compute.Observation{Seen: compute.SeenImaged, Text: i.Imaging})
}

// upload merges the layers of a volume that no snapshot needs, and stores its oldest pending snapshot. If there is none, it
// fills the volume.
func (a *Agent) upload(ctx context.Context, id string) error {
	v, err := a.cfg.Compute.VolumeWithWork(ctx, a.cfg.Host, id)
	if err != nil || v == nil || v.Unfrozen() != nil || len(v.Pending) == 0 && (v.Deleting || v.Moving) {
		return err
	}
	if len(v.Pending) == 0 && !v.Unmerged {
		return a.fill(ctx, v)
	}
	if err := a.uploads.Acquire(ctx, 1); err != nil {
		return err
	}
	defer a.uploads.Release(1)
	var s *stack
	if a.cfg.Disks {
		s, err = a.merge(ctx, v)
	}
	problem := compute.Problem(err)
	switch {
	case err != nil && problem == "":
		return err
	case len(v.Pending) == 0: // after a problem the layers stay until the next snapshot
		return a.cfg.Compute.VolumeMerged(ctx, v)
	case problem != "":
		return a.cfg.Compute.FailSnapshot(ctx, v.Pending[0].Snapshot, problem)
	case s == nil:
		return a.cfg.Compute.StoreSnapshot(ctx, v.Pending[0].Snapshot, "", nil)
	}
	return a.store(ctx, s, v.Pending[0])
}

// store stores the layers below a freeze. It needs no lock: only upload changes frozen layers.
func (a *Agent) store(ctx context.Context, s *stack, f compute.Freeze) error {
	d := s.disk(0)
	switch {
	case s.MultiAttach:
	case f.Layer > s.Bottom && slices.Contains(s.numbers, f.Layer):
		d = s.disk(s.from(f.Layer))
	default:
		return a.cfg.Compute.FailSnapshot(ctx, f.Snapshot, errLost.Msg)
	}
	d.ReadOnly = true
	// Layers are merged from the bottom up. So if the one that the last snapshot began is there, the layers from that one
	// on hold all that was written since.
	parent := ""
	if s.Last.Layer > s.Bottom && slices.Contains(s.numbers, s.Last.Layer) {
		parent = s.Last.Snapshot
	}
	err := a.cfg.Compute.StoreSnapshot(ctx, f.Snapshot, parent, func(changed bool) (b compute.Blocks, err error) {
		layers := 0
		if changed {
			layers = s.from(s.Last.Layer) - s.from(f.Layer)
		}
		if b.List, err = image.Blocks(ctx, d, chunk.Size, layers); err == nil {
			b.Disk, err = s.openFrozen(ctx, d)
		}
		if err == nil && s.Instance != "" {
			b.List = throttle(ctx, b.List, func() (int64, error) { return a.hv.DiskRequests(ctx, s.Instance) })
		}
		return b, err
	})
	if errors.Is(err, syscall.EIO) && s.Stalled != "" {
		return a.cfg.Compute.FailSnapshot(ctx, f.Snapshot, s.Stalled)
	}
	return err
}

// merge merges the frozen layers that no pending snapshot needs into the lowest, and returns what is left. It gives way to
// whoever needs the volume, and is then tried again.
func (a *Agent) merge(ctx context.Context, v *compute.Volume) (*stack, error) {
	ctx, yield := context.WithCancel(ctx)
	defer yield()
	release, err := a.locks.acquire(ctx, yield, v.ID)
	if err != nil {
		return nil, err
	}
	defer release()
	for {
		s, err := a.openVolume(ctx, v.Account, v.ID)
		if err != nil {
			return nil, err
		}
		if filled, err := a.reportPulled(ctx, s); err != nil {
			return nil, err
		} else if filled {
			continue
		}
		for _, path := range s.unused {
			if err := s.removeLayer(ctx, path); err != nil {
				return nil, err
			}
		}
		at := len(s.numbers) - 2
		if at < 1 || s.Unfrozen() != nil || len(s.Pending) > 0 && s.numbers[at] >= s.Last.Layer {
			return s, nil
		}
		used, err := a.inUse(ctx, s, 0)
		switch {
		case err != nil:
		case used:
			err = a.hv.MergeLayer(ctx, s.Instance, serialOf(s.ID), s.paths[at])
		default:
			err = image.MergeLayer(ctx, s.disk(0))
		}
		if err == nil {
			err = s.syncLayer(ctx, s.paths[at+1])
		}
		if err == nil { // durably: a layer that came back after the next one was merged would hide newer blocks
			err = errors.Join(s.removeLayer(ctx, s.paths[at]), syncPath(a.volumesDir()))
		}
		if err != nil {
			return nil, fmt.Errorf("merge %s: %w", s.paths[at], err)
		}
	}
}
