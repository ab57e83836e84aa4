package instance

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// stop stops the VM of an instance, removes it from the hypervisor and reports it as stopped.
func (c *Controller) stop(ctx context.Context, i *records.Instance, m *hypervisor.VM) error {
	if on(m) {
		var err error
		// A fenced instance that is already Stopped was stopped while this host was unreachable.
		if i.Force || m.State == hypervisor.StateCrashed || i.Fenced && i.State == records.Stopped {
			err = c.cfg.Hypervisor.Destroy(ctx, i.ID)
		} else if i.Hibernated {
			err = c.hibernate(ctx, i)
		} else {
			err = c.stopGracefully(ctx, i)
		}
		if err != nil {
			return err
		}
		if err := c.saveVariables(ctx, i, true); err != nil {
			return err
		}
	}
	if err := c.cfg.Network.Unplug(ctx, i.ID); err != nil {
		return err
	}
	if m != nil {
		if err := c.cfg.Hypervisor.Undefine(ctx, i.ID); err != nil {
			return err
		}
	}
	if err := c.cfg.Files.forgetKeys(ctx, i.Account, volumesOf(i)...); err != nil {
		return err
	}
	// Hibernated is only the request. It has succeeded if the memory was saved.
	if i.Hibernated && c.cfg.Files.hasMemory(i.ID) {
		return c.report(ctx, i, records.Observation{Kind: records.ObservedHibernated})
	}
	// On a failed disk every removal fails. The instance must still stop, so that it can start on its mirrors.
	if err := c.cfg.Files.dropMemory(i.ID); err != nil && c.cfg.Files.hasMemory(i.ID) {
		return err
	}
	return c.report(ctx, i, records.Observation{Kind: records.ObservedStopped})
}

// stopGracefully asks the guest to shut down, and tells the owner if the VM had to be powered off. Only SkipOsShutdown
// cuts the wait short. A termination does not, because volumes may outlive the instance.
func (c *Controller) stopGracefully(ctx context.Context, i *records.Instance) error {
	skipped, err := c.waitFor(ctx, i, func(now *records.Instance) bool { return now.Force },
		func(ctx context.Context) error { return c.cfg.Hypervisor.Stop(ctx, i.ID, c.cfg.ShutdownTimeout) })
	if skipped {
		return c.cfg.Hypervisor.Destroy(ctx, i.ID)
	}
	if err != nil {
		return err
	}
	m, err := c.vmOf(ctx, i.ID)
	if m != nil && m.Reason == hypervisor.ReasonDestroyed && i.HasRun {
		c.reportForcedPowerOff(ctx, i)
	}
	return err
}

// reportForcedPowerOff reports a forced power-off. A failure is only logged, because repeating the step would reset a
// guest once more.
func (c *Controller) reportForcedPowerOff(ctx context.Context, i *records.Instance) {
	c.log.Info("a guest did not shut down in time and was powered off", "instance", i.ID)
	if err := c.report(ctx, i, records.Observation{Kind: records.ObservedForcedPowerOff}); err != nil {
		c.log.Warn("cannot record that a guest was powered off", "instance", i.ID, "err", err)
	}
}

// hibernate saves the memory of an instance and turns its VM off. If the memory cannot be saved or is no longer
// wanted, the guest is shut down, as in EC2.
func (c *Controller) hibernate(ctx context.Context, i *records.Instance) error {
	dropped, err := c.waitFor(ctx, i,
		func(now *records.Instance) bool { return !now.Hibernated || now.Desired == records.Terminated },
		func(ctx context.Context) error { return c.cfg.Files.saveMemory(ctx, i) })
	switch {
	case dropped:
	// Do not shut down after a success or a transient error, or once the memory is saved.
	case err == nil, ctx.Err() != nil, errors.Is(err, hypervisor.ErrUnavailable), errs.KindOf(err) == errs.Unavailable,
		c.cfg.Files.hasMemory(i.ID):
		return err
	default:
		c.log.Error("cannot hibernate an instance; shutting it down instead", "instance", i.ID, "err", err)
	}
	if err := c.cfg.Files.dropMemory(i.ID); err != nil {
		return err
	}
	// A guest may run to shut down even on a full disk.
	if err := c.resume(ctx, i); err != nil && !errors.Is(err, diskspace.ErrFull) {
		return err
	}
	return c.stopGracefully(ctx, i)
}

// terminate removes all of an instance's resources from the host and then reports it as terminated.
func (c *Controller) terminate(ctx context.Context, i *records.Instance, m *hypervisor.VM) error {
	if on(m) {
		var err error
		if !i.Force && m.State != hypervisor.StateCrashed {
			err = c.stopGracefully(ctx, i)
		} else {
			err = c.cfg.Hypervisor.Destroy(ctx, i.ID)
		}
		if err != nil {
			return err
		}
	}
	if err := c.cfg.Files.releaseVolumes(ctx, i); err != nil {
		return err
	}
	// An error here must not prevent the termination. The disk may be full, and the termination frees space.
	if err := c.cfg.Directories.saveConsole(i.ID); err != nil {
		c.log.Warn("cannot save the console output of a terminating instance", "instance", i.ID, "err", err)
	}
	stale := kv.AllowStale(ctx, true) // safe: a termination is irreversible, and the report is conditional
	if err := c.clear(stale, i.ID, m); err != nil {
		return err
	}
	if err := c.report(stale, i, records.Observation{Kind: records.ObservedGone}); err != nil {
		return err
	}
	for _, d := range i.Disks { // a volume kept for a pending snapshot may have lost its record meanwhile
		if _, err := c.cfg.Hosting.Volume(ctx, i.Account, d.Volume); errs.ReasonOf(err) == records.VolumeNotFound {
			if err := c.cfg.Volumes.Remove(ctx, d.Volume); err != nil {
				return err
			}
		}
	}
	return nil
}

// clear removes an instance's VM, network devices and directory from the host, but not its volumes.
func (c *Controller) clear(ctx context.Context, id string, m *hypervisor.VM) error {
	if _, err := c.cfg.Files.dropMigrated(ctx, id); err != nil {
		return err
	}
	if on(m) {
		if err := c.cfg.Hypervisor.Destroy(ctx, id); err != nil {
			return err
		}
	}
	if err := c.cfg.Network.Unplug(ctx, id); err != nil {
		return err
	}
	// Undefine even if m is nil, because a power failure may have left a partial definition.
	if err := c.cfg.Hypervisor.Undefine(ctx, id); err != nil {
		return err
	}
	return c.cfg.Directories.remove(id)
}
