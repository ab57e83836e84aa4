package volume

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// freeze fixes the point in time of a volume's unfrozen snapshot, together with the other snapshots of its group. off
// indicates that the guest was shut down for the snapshot.
func (c *Controller) freeze(ctx context.Context, v *records.Volume, off bool) error {
	f := v.Unfrozen()
	if f == nil || f.WhenOff && !off && v.Instance != "" {
		return nil
	}
	release, err := c.acquire(ctx, nil, f.Group...)
	if err != nil {
		return err
	}
	defer release()
	members, err := c.cfg.Compute.Hosting.FreezeGroup(ctx, v)
	if err != nil {
		return err
	}
	layers := map[string]uint32{}
	disks := map[string][]hypervisor.Disk{} // keyed by instance
	for _, m := range members {
		f := m.Unfrozen()
		d, err := c.cfg.Files.backend(m).prepareFreeze(ctx, m)
		if problem := records.Problem(err); problem != "" {
			err = c.cfg.Compute.Snapshots.FailSnapshot(ctx, f.Snapshot, problem)
		}
		if err != nil {
			return err
		}
		layers[m.ID] = f.Layer
		if d != nil {
			disks[m.Instance] = append(disks[m.Instance], *d)
		}
	}
	quiesced := false
	for instance, list := range disks {
		if f.Quiesce && c.quiesce(ctx, guest{v.Account, instance}, list) {
			// The group counts as quiesced only if this one guest has all of its volumes.
			quiesced = len(list) == len(members)
			continue
		}
		if err := c.cfg.Hypervisor.FreezeDisks(ctx, instance, list); err != nil {
			return err
		}
	}
	return c.cfg.Compute.Hosting.VolumesFrozen(ctx, c.cfg.Host, v.Account, layers, quiesced)
}

// FreezeWhileOff performs the pending snapshot freezes for the volumes of an instance whose VM is off.
func (c *Controller) FreezeWhileOff(ctx context.Context, i *records.Instance) error {
	for _, d := range i.Disks {
		v, err := c.cfg.Compute.Hosting.VolumeWithWork(ctx, c.cfg.Host, d.Volume)
		if err == nil && v != nil {
			err = c.freeze(ctx, v, true)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// AwaitsShutdown reports whether a snapshot of one of an instance's volumes waits for the guest to shut down.
func (c *Controller) AwaitsShutdown(ctx context.Context, i *records.Instance) (bool, error) {
	for _, d := range i.Disks {
		v, err := c.cfg.Compute.Hosting.VolumeWithWork(ctx, c.cfg.Host, d.Volume)
		if err != nil || v != nil && v.Unfrozen() != nil && v.Unfrozen().WhenOff {
			return err == nil, err
		}
	}
	return false, nil
}

// reconcileSnapshots merges the layers of a volume that no snapshot needs, and stores its oldest pending snapshot. If
// there is none, it fills the volume, or moves it to another backend.
func (c *Controller) reconcileSnapshots(ctx context.Context, id string) error {
	v, err := c.withWork(ctx, id)
	// A pending freeze comes first. A volume that is leaving needs only its pending snapshots stored.
	if err != nil || v == nil || v.Unfrozen() != nil || len(v.PendingSnapshots) == 0 && (v.Deleting || v.Moving) {
		return err
	}
	ctx = controller.ForAccount(ctx, v.Account)
	if v.LayerState() == records.LayersIdle && v.FillState() == records.FillNone {
		return c.changeBackend(ctx, v)
	} else if v.LayerState() == records.LayersIdle {
		return c.fill(ctx, v)
	}
	uploads := c.uploads
	if v.Pool != "" {
		uploads = c.rbdUploads
	}
	return uploads.Do(ctx, func() error { return c.mergeAndStore(ctx, v) })
}

// errNotMerged means that a layer could not be copied into the layer below. The files read as they did before.
var errNotMerged = errors.New("cannot merge a volume layer")

// maxUnmerged is the layer count at which a failing merge starts to block snapshots. libvirt opens at most 200 layers.
const maxUnmerged = 100

// mergeAndStore merges unneeded layers, and then stores the oldest pending snapshot, if there is one.
func (c *Controller) mergeAndStore(ctx context.Context, v *records.Volume) error {
	s, err := c.merge(ctx, v)
	// problem is empty unless the error is permanent.
	problem := records.Problem(err)
	switch {
	case errors.Is(err, context.Canceled): // the merge has yielded, which is not a failure
		controller.Sleep(ctx, yieldPause)
		c.snapshots.Add(ID(v.ID))
		return nil
	case errors.Is(err, errNotMerged) && problem == "" && len(v.PendingSnapshots) > 0 && len(s.paths) < maxUnmerged:
		// The merge is repeated when no snapshot waits, and its failures then show in the status.
		c.log.Warn("storing a snapshot without merging older layers", "volume", v.ID, "err", err)
	case err != nil && problem == "":
		return err
	case v.LayerState() == records.LayersMerging: // after a problem the layers stay until the next snapshot
		return c.cfg.Compute.Hosting.VolumeMerged(ctx, v)
	case problem != "":
		return c.cfg.Compute.Snapshots.FailSnapshot(ctx, v.PendingSnapshots[0].Snapshot, problem)
	}
	return c.cfg.Files.backend(s.Volume).storeSnapshot(ctx, s, v.PendingSnapshots[0])
}

// merge merges the frozen layers that no pending snapshot needs into the lowest layer, and returns what is left. It
// yields to any caller that needs the volume, and is then retried.
func (c *Controller) merge(ctx context.Context, v *records.Volume) (*stack, error) {
	ctx, yield := context.WithCancel(ctx)
	defer yield()
	release, err := c.acquire(ctx, yield, v.ID)
	if err != nil {
		return nil, err
	}
	defer release()
	for {
		s, err := c.cfg.Files.open(ctx, v.Account, v.ID)
		if err != nil {
			return nil, err
		}
		if done, err := c.cfg.Files.backend(s.Volume).mergeStep(ctx, s); done || err != nil {
			return s, err
		}
	}
}

// yieldPause is how long an interrupted merge or fill leaves the lock of its volume to the caller that asked for it.
const yieldPause = 200 * time.Millisecond

// fill copies the blocks that a volume lacks from its snapshot. It yields to any caller that needs the volume.
func (c *Controller) fill(ctx context.Context, v *records.Volume) error {
	if v.FillState() == records.FillNone || v.Error != "" {
		return nil
	}
	filling, yield := context.WithCancel(ctx)
	defer yield()
	release, err := c.acquire(ctx, yield, v.ID)
	if err != nil {
		return err
	}
	err = c.cfg.Files.fill(filling, v)
	release()
	if filling.Err() != nil {
		controller.Sleep(ctx, yieldPause)
		c.snapshots.Add(ID(v.ID))
		return nil
	}
	return c.reporter.reportStall(ctx, v, err)
}
