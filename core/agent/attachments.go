package agent

import (
	"context"
	"errors"
	"path/filepath"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// detachGrace is how long a guest may keep a volume before the attachment is shown as busy.
const detachGrace = 20 * time.Second

// forceGrace is how long it may keep one whose detachment is forced.
const forceGrace = 5 * time.Second

func volumesOf(i *compute.Instance) (all []string) {
	for _, d := range i.Disks {
		all = append(all, d.Volume)
	}
	return all
}

func hasDiskWork(i *compute.Instance) bool {
	return slices.ContainsFunc(i.Disks, func(d compute.Disk) bool { return d.State != "" })
}

// changeDisks attaches and detaches the volumes of an instance. running says whether its machine is on.
func (a *Agent) changeDisks(ctx context.Context, i *compute.Instance, running bool) (err error) {
	running = running && a.cfg.Disks
	for _, d := range i.Disks {
		if d.State == compute.Attaching {
			err = errors.Join(err, a.attach(ctx, i, d, running))
		}
	}
	for _, d := range i.Disks {
		if d.Leaving() {
			err = errors.Join(err, a.detach(ctx, i, d, running))
		}
	}
	return err
}

func (a *Agent) attach(ctx context.Context, i *compute.Instance, d compute.Disk, running bool) error {
	if !running {
		return a.cfg.Compute.ReportAttachment(ctx, i.Account, i.ID, d, true)
	}
	have, err := a.hv.Disks(ctx, i.ID)
	if err != nil {
		return err
	}
	if have[serialOf(d.Volume)] == nil {
		err = a.withVolume(ctx, i.Account, d.Volume, func(s *stack) error { return a.hv.AttachDisk(ctx, i.ID, s.disk(0)) })
	}
	if errors.Is(err, errElsewhere) { // its arrival causes another call
		return nil
	}
	if compute.Problem(err) != "" || errors.Is(err, hypervisor.ErrNoCapacity) {
		a.log.Error("a volume cannot be attached", "volume", d.Volume, "instance", i.ID, "err", err)
	} else if err != nil {
		return err
	}
	return a.cfg.Compute.ReportAttachment(ctx, i.Account, i.ID, d, err == nil)
}

func (a *Agent) detach(ctx context.Context, i *compute.Instance, d compute.Disk, running bool) error {
	other := func(now *compute.Instance) bool { return now.Desired != i.Desired }
	brokenOff, err := a.waitFor(ctx, i, other, func(ctx context.Context) error {
		release, err := a.locks.acquire(ctx, nil, d.Volume)
		if err != nil {
			return err
		}
		defer release()
		if running {
			if err := a.unplugDisk(ctx, i.ID, d); err != nil {
				return err
			}
		}
		return errors.Join(a.forgetKeys(ctx, i.Account, d.Volume), a.keepVolume(i.ID, d.Volume))
	})
	switch {
	case brokenOff:
		return nil
	case err == nil, errors.Is(err, context.DeadlineExceeded) && d.State != compute.Busy:
		return a.cfg.Compute.ReportAttachment(ctx, i.Account, i.ID, d, err != nil)
	}
	return err
}

// unplugDisk asks a guest to release a volume, and takes it away if that is forced.
func (a *Agent) unplugDisk(ctx context.Context, instance string, d compute.Disk) error {
	within := func(limit time.Duration, f func(ctx context.Context, name, serial string) error) error {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		return f(ctx, instance, serialOf(d.Volume))
	}
	if !d.Force {
		return within(detachGrace, a.hv.DetachDisk)
	}
	if err := within(forceGrace, a.hv.DetachDisk); !errors.Is(err, context.DeadlineExceeded) {
		return err
	}
	return within(detachGrace, a.hv.EjectDisk)
}

// forgetKeys takes the keys of volumes that no machine has from the hypervisor.
func (a *Agent) forgetKeys(ctx context.Context, account string, volumes ...string) error {
	if !a.cfg.Disks {
		return nil
	}
	for _, id := range volumes {
		v, err := a.cfg.Compute.Volume(ctx, account, id)
		if err == nil && v.Key.Encrypted() {
			err = a.hv.ForgetKey(ctx, serialOf(id))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// keepVolume moves a volume out of its instance's folder. No machine may have it.
func (a *Agent) keepVolume(instance, volume string) error {
	if former := a.oldVolumePath(instance, volume); exists(former) {
		return renameDurably(former, filepath.Join(a.volumesDir(), volume+diskSuffix))
	}
	return nil
}

// releaseVolumes deletes the volumes with DeleteOnTermination, except those whose deletion has to wait, and keeps the
// others. The machine must be off.
func (a *Agent) releaseVolumes(ctx context.Context, i *compute.Instance) error {
	if !a.cfg.Disks {
		return nil
	}
	for _, d := range i.Disks {
		v, err := a.cfg.Compute.Volume(ctx, i.Account, d.Volume)
		keep := !d.Delete
		if err == nil && !keep {
			keep, err = a.cfg.Compute.Outlives(ctx, v)
		}
		switch {
		case err != nil, v.Host != a.cfg.Host:
		case !keep:
			err = a.removeVolume(ctx, d.Volume)
		default:
			err = a.keepVolume(i.ID, d.Volume)
		}
		if err != nil {
			return err
		}
	}
	return a.forgetKeys(ctx, i.Account, volumesOf(i)...)
}
