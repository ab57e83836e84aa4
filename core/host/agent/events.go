package agent

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/imagecache"
	"github.com/aureole-cloud/aureole/core/host/agent/instance"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/volume"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// enqueueChanged passes each row of a commit to the controller that the row concerns.
func (a *Agent) enqueueChanged(_ context.Context, ev kv.Event) error {
	a.balancers.Changed(ev)
	if a.inventory.Apply(ev) {
		a.checks.RecordsChanged()
	}
	for _, row := range ev.Deletes {
		if id, ok := records.AssignmentOn(a.cfg.Host, row); ok {
			if a.lease.held.Load() { // the instance may have gone to another host
				a.instances.Enqueue(instance.ID(id), true)
			}
		} else if _, ok := records.ImageOf(row); ok || records.IsFastRestore(row) {
			// Deleted, or no longer replicated to this host.
			a.images.RecordDeleted()
		}
	}
	for n, p := range ev.Puts {
		if ev.Revision(n) == 0 { // the summary of another host's instance
			continue
		}
		if id, ok := records.AssignmentOn(a.cfg.Host, p.Key); ok {
			a.instances.Enqueue(instance.ID(id), true)
		} else if id, ok := records.VolumeWorkOn(a.cfg.Host, p.Key); ok {
			a.volumes.Enqueue(volume.ID(id), true)
		} else if _, ok := records.ObsoleteVolumeOn(a.cfg.Host, p.Key); ok {
			a.volumes.VolumeDeparted()
		} else if records.IsHost(p.Key) && ev.Revision(n) > a.lastEvent || string(p.Key) == records.HostsChangedRow {
			a.volumes.HostsChanged() // skipped for an old host record that was only just replicated here
		} else if records.IsFastRestore(p.Key) {
			a.images.FastRestoresChanged()
		} else if id, ok := records.ImageOf(p.Key); ok {
			a.images.Changed(imagecache.ImageID(id), p.Value)
		}
	}
	a.lastEvent = ev.Index
	return nil
}

// watchGaps watches for gaps in the commit stream, during which changes to rows that are not replicated to this host
// may be missed. It leaves listing those rows to the next sweep, because otherwise all hosts connected to a restarted
// node would list them at once.
func (a *Agent) watchGaps(ctx context.Context) error {
	sub := kv.Subscription{
		Store: a.cfg.Store, Logger: a.log, List: func(context.Context) error { return nil },
		Apply: func(context.Context, kv.Event) error { return nil },
	}
	if err := sub.Start(ctx); err != nil {
		return err
	}
	// Start has made the initial listing, so any further call of List signals a gap.
	sub.List = func(context.Context) error {
		a.balancers.EnqueueAll(true)
		a.missed.Store(true)
		return nil
	}
	a.work.Go(func() { sub.Run(a.lifetime) })
	return nil
}

// listRecords fills the inventory.
func (a *Agent) listRecords(ctx context.Context) error {
	instances, err := a.cfg.Hosting.InstancesOn(ctx, a.cfg.Host)
	if err != nil {
		return err
	}
	volumes, err := a.cfg.Hosting.VolumesOn(ctx, a.cfg.Host)
	if err == nil {
		a.inventory.Reset(instances, volumes)
		a.checks.RecordsChanged()
	}
	return err
}

// enqueueAll enqueues everything that may need work, including the VMs that belong to no instance. An urgent call is
// for changes that may have been missed, and resets backoffs. On an idle host, other calls do not read the metadata
// store.
func (a *Agent) enqueueAll(ctx context.Context, urgent bool) error {
	a.balancers.EnqueueAll(urgent)
	own, err := a.inventory.Snapshot()
	if err != nil {
		return err
	}
	vms, err := a.cfg.Hypervisor.List(ctx)
	if err != nil {
		return fmt.Errorf("list the VMs of the host: %w", err)
	}
	for _, i := range own.Instances { // both lists are sorted
		for ; len(vms) > 0 && vms[0].Name < i.ID; vms = vms[1:] {
			a.enqueueVM(vms[0].Name, urgent)
		}
		// A settled instance whose VM is running needs no work.
		if i.Settled && len(vms) > 0 && vms[0].Name == i.ID && vms[0].State == hypervisor.StateRunning {
			vms = vms[1:]
		} else {
			a.enqueueVM(i.ID, urgent)
		}
	}
	for _, m := range vms {
		a.enqueueVM(m.Name, urgent)
	}
	if urgent {
		err = a.volumes.EnqueueAll(ctx, true)
	}
	for _, id := range own.BusyVolumes {
		a.volumes.Enqueue(volume.ID(id), urgent)
	}
	return errors.Join(err, a.images.EnqueueAll(ctx, urgent))
}

// enqueueVM enqueues the resource that a VM belongs to: an image that is being warmed, or an instance.
func (a *Agent) enqueueVM(name string, urgent bool) {
	if hostfs.IsImageID(name) {
		a.images.Enqueue(imagecache.ImageID(name), urgent)
	} else {
		a.instances.Enqueue(instance.ID(name), urgent)
	}
}

// watchVMs forwards hypervisor events to the controllers until ctx is done. The first event is a resync, which
// enqueues everything.
func (a *Agent) watchVMs(ctx context.Context) {
	for ev := range a.cfg.Hypervisor.Watch(ctx) {
		switch ev.Kind {
		case hypervisor.EventResync:
			for ctx.Err() == nil {
				// This is urgent, because earlier failures may have been due to the connection to the hypervisor.
				err := a.enqueueAll(ctx, true)
				if err == nil {
					break
				}
				a.log.Warn("cannot list the VMs", "err", err)
				controller.Sleep(ctx, time.Second)
			}
		case hypervisor.EventState, hypervisor.EventUndefined:
			a.enqueueVM(ev.VM, false)
		}
	}
}
