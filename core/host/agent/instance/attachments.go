package instance

import (
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/volume"
	"github.com/aureole-cloud/aureole/hypervisor"
)

func volumesOf(i *records.Instance) (all []string) {
	for _, d := range i.Disks {
		all = append(all, d.Volume)
	}
	return all
}

// changeInterface applies an instance's first pending network interface change. Reporting it triggers the next one.
func (c *Controller) changeInterface(ctx context.Context, i *records.Instance, running bool) error {
	change := i.InterfaceChanges[0]
	if !running { // the next start defines the VM again
		return c.cfg.Hosting.ReportInterface(ctx, i, change, !change.Remove)
	}
	other := func(now *records.Instance) bool {
		return now.Desired != i.Desired || !slices.Contains(now.InterfaceChanges, change)
	}
	interrupted, err := c.waitFor(ctx, i, other, func(ctx context.Context) error {
		return c.cfg.Network.ChangeInterface(ctx, i.ID, change, c.cfg.Hypervisor)
	})
	switch {
	case interrupted:
		return nil
	case errors.Is(err, hypervisor.ErrNoCapacity) && !change.Remove:
		c.log.Error("a network interface cannot be attached",
			"interface", change.Interface, "instance", i.ID, "err", err)
	case change.Remove && errors.Is(err, context.DeadlineExceeded):
		return heldByGuest(err)
	case err != nil:
		return err
	}
	// The last argument says whether the instance now has the interface.
	return c.cfg.Hosting.ReportInterface(ctx, i, change, !change.Remove && err == nil)
}

// changeDevices attaches and detaches the volumes and the network interfaces of an instance. running says whether its
// VM is on.
func (c *Controller) changeDevices(ctx context.Context, i *records.Instance, running bool) (err error) {
	if len(i.InterfaceChanges) > 0 {
		err = c.changeInterface(ctx, i, running)
	}
	for _, d := range i.Disks {
		if d.State == records.Attaching {
			err = errors.Join(err, c.attach(ctx, i, d, running))
		}
	}
	for _, d := range i.Disks {
		if d.Leaving() {
			err = errors.Join(err, c.detach(ctx, i, d, running))
		}
	}
	return err
}

func (c *Controller) attach(ctx context.Context, i *records.Instance, d records.Disk, running bool) error {
	if !running {
		return c.cfg.Hosting.ReportAttachment(ctx, i.Account, i.ID, d, true)
	}
	err := controller.Idle(ctx, func() error { return c.cfg.Files.plugDisk(ctx, i, d) }) // it may wait for Ceph
	if err == nil {
		if err := c.cfg.Files.registerClients(ctx, i); err != nil {
			return err
		}
	}
	if errors.Is(err, volume.ErrNotOnHost) { // the volume's arrival triggers another reconcile
		return nil
	}
	// A permanent failure is reported as not attached. Other errors are retried.
	if records.Problem(err) != "" || errors.Is(err, hypervisor.ErrNoCapacity) {
		c.log.Error("a volume cannot be attached", "volume", d.Volume, "instance", i.ID, "err", err)
	} else if err != nil {
		return err
	}
	return c.cfg.Hosting.ReportAttachment(ctx, i.Account, i.ID, d, err == nil)
}

func (c *Controller) detach(ctx context.Context, i *records.Instance, d records.Disk, running bool) error {
	other := func(now *records.Instance) bool { return now.Desired != i.Desired }
	interrupted, err := c.waitFor(ctx, i, other, func(ctx context.Context) error {
		release, err := c.cfg.Volumes.Lock(ctx, d.Volume)
		if err != nil {
			return err
		}
		defer release()
		if running {
			if err := c.cfg.Files.unplugDisk(ctx, i.ID, d); err != nil {
				return err
			}
		}
		return errors.Join(c.cfg.Files.forgetKeys(ctx, i.Account, d.Volume), c.cfg.Files.keepVolume(i.ID, d.Volume))
	})
	switch {
	case interrupted:
		return nil
	// The first timeout reports the volume as still attached, which makes the attachment busy.
	case err == nil, errors.Is(err, context.DeadlineExceeded) && d.State != records.Busy:
		return c.cfg.Hosting.ReportAttachment(ctx, i.Account, i.ID, d, err != nil)
	case errors.Is(err, context.DeadlineExceeded):
		return heldByGuest(err)
	}
	return err
}

// heldByGuest wraps a detach timeout as a conflict, because the guest caused it and not the server.
func heldByGuest(err error) error {
	return &errs.E{Kind: errs.Conflict, Msg: "the guest does not release the device", Err: err}
}
