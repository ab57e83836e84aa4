package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The host of a volume sends the volume's files to the mirror host, which stores them unchanged. A volume without a
// mirror has a mirror host only while it is transferred to that host.

// mirrorCheck is the interval between liveness checks of mirrors.
const mirrorCheck = 2 * time.Second

func (c *Controller) listStaleMirrors(_ context.Context, add func(ID)) error {
	for _, id := range c.cfg.Files.staleMirrors() {
		add(ID(id))
	}
	return nil
}

// enqueueMirrors schedules a placement check for all mirrors, after the state of a host has changed.
func (c *Controller) enqueueMirrors(ctx context.Context) error {
	all, err := c.cfg.Compute.Hosting.VolumesWithWork(kv.AllowStale(ctx, true), c.cfg.Host)
	for _, id := range all {
		c.mirrors.AddNow(ID(id))
	}
	return err
}

// reconcileMirror brings the mirror of a volume in sync, or hands over a volume that is not in use.
func (c *Controller) reconcileMirror(ctx context.Context, id string) error {
	v, err := c.withWork(ctx, id)
	if err != nil || v == nil || v.MirrorState() == records.MirrorNone || v.Creating || v.Deleting || v.Error != "" {
		return err
	}
	ctx = controller.ForAccount(ctx, v.Account)
	switch {
	case v.MirrorHost == "" && v.Change.Spare && v.LayerState() == records.LayersIdle:
		return nil // do not mirror files that are about to be removed
	case !v.HasFiles:
		return c.Create(ctx, v.Account, id) // its report triggers another reconcile
	case c.cfg.Files.backend(v).check(v) != nil:
		return c.checkFiles(ctx, v.Account, id, v.Instance)
	}
	stale := kv.AllowStale(ctx, true) // a mirror is recorded as in sync only if its placement has not changed
	if v, err = c.cfg.Compute.Hosting.PlaceVolume(stale, v); err != nil || v.MirrorHost == "" {
		return err
	}
	if v.Mirrored {
		err = c.SyncMirror(stale, v)
	}
	if err == nil && v.Moving && len(v.PendingSnapshots) == 0 {
		err = c.handOver(ctx, v)
	}
	if err != nil {
		controller.Sleep(ctx, time.Second) // this call's own commits would trigger an immediate retry
	}
	return err
}

// SyncMirror brings the mirror of a volume in sync, unless it is in sync already.
func (c *Controller) SyncMirror(ctx context.Context, v *records.Volume) error {
	release, err := c.syncing.Acquire(ctx, nil, v.ID)
	if err != nil {
		return err
	}
	defer release()
	if v, err = c.reporter.localVolume(ctx, v.Account, v.ID); err != nil || !v.Mirrored {
		return err
	}
	return c.cfg.Files.syncMirror(ctx, v)
}

// handOver transfers a volume that no VM has open to its mirror host. It yields to any caller that needs the volume,
// and is then retried.
func (c *Controller) handOver(ctx context.Context, v *records.Volume) error {
	if open, err := openFiles(ctx, c.cfg.Hypervisor, v.Instance, v.ID); err != nil || len(open) > 0 {
		return cmp.Or(err, fmt.Errorf("%s is still in use", v.ID))
	}
	ctx, yield := context.WithCancel(ctx)
	defer yield()
	release, err := c.acquire(ctx, yield, v.ID)
	if err != nil {
		return err
	}
	defer release()
	if !v.Mirrored {
		if err := c.cfg.Files.backend(v).sendDetached(ctx, v); err != nil {
			return err
		}
	}
	return c.cfg.Compute.Hosting.VolumeMoved(ctx, v)
}

// CheckIdle returns ErrBusy if a volume has work that must end before its instance migrates.
func (c *Controller) CheckIdle(ctx context.Context, account, id string) error {
	v, err := c.reporter.localVolume(ctx, account, id)
	if errors.Is(err, ErrNotOnHost) || err == nil && (len(v.PendingSnapshots) > 0 || v.Modifying()) {
		return ErrBusy
	}
	return err
}

// PrepareMigration makes sure that a volume has its files, and selects its mirror host again. For the volume of a
// migrating instance the choice is the target, if the volume can go there. The caller holds the volume's lock.
func (c *Controller) PrepareMigration(ctx context.Context, account, id string) (*records.Volume, error) {
	v, err := c.reporter.localVolume(ctx, account, id)
	if err != nil {
		return nil, err
	}
	if !v.HasFiles || c.cfg.Files.backend(v).check(v) != nil {
		if _, err := c.cfg.Files.open(ctx, account, id); err != nil {
			return nil, err
		}
	}
	return c.cfg.Compute.Hosting.PlaceVolume(ctx, v)
}

// SendFinal sends volumes without a mirror, which nothing writes to any more, to their mirror hosts, and records them
// as in sync. The files named in sent are there already. The caller holds the volumes' locks.
func (c *Controller) SendFinal(ctx context.Context, volumes []*records.Volume, sent []string) error {
	for _, v := range volumes {
		if err := c.cfg.Files.backend(v).sendFinal(ctx, v, sent); err != nil {
			return err
		}
	}
	return nil
}

// CanExport reports whether the path of a directory is short enough for the socket that mirrored volumes need.
func CanExport(dir hostfs.Dir) bool { return len(dir.ExportSocket()+hostfs.Partial) <= maxSocketPath }
