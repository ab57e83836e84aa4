package agent

import (
	"context"
	"errors"
	"time"

	"github.com/aureole-cloud/aureole/core/agent/imagecache"
	"github.com/aureole-cloud/aureole/core/agent/instance"
	"github.com/aureole-cloud/aureole/core/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/agent/volume"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/controller"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// enqueueChanged passes each row of a commit to the controller that the row concerns.
func (a *Agent) enqueueChanged(_ context.Context, ev kv.Event) error {
	a.balancers.Changed(ev)
	for _, row := range ev.Deletes {
		if id, ok := records.AssignmentOn(a.cfg.Host, row); ok {
			if a.checks.RecordsChanged(); a.lease.held.Load() { // the instance may have gone to another host
				a.instances.Enqueue(instance.ID(id), true)
			}
		}
	}
	for n, p := range ev.Puts {
		if ev.Revision(n) == 0 { // the summary of another host's instance
			continue
		}
		if records.IsInstanceOrVolume(p.Key) {
			a.lease.fence.recordsChanged()
			a.checks.RecordsChanged()
		} else if id, ok := records.AssignmentOn(a.cfg.Host, p.Key); ok {
			a.instances.Enqueue(instance.ID(id), true)
		} else if id, ok := records.VolumeWorkOn(a.cfg.Host, p.Key); ok {
			a.volumes.Enqueue(volume.ID(id), true)
		} else if _, ok := records.ObsoleteVolumeOn(a.cfg.Host, p.Key); ok {
			a.volumes.VolumeDeparted()
		} else if records.IsHost(p.Key) {
			a.volumes.HostsChanged()
		} else if records.IsFastRestore(p.Key) {
			a.images.FastRestoresChanged()
		} else if id, ok := records.ImageOf(p.Key); ok {
			a.images.Enqueue(imagecache.ImageID(id), true)
		}
	}
	return nil
}

// enqueueAll enqueues all that may need work, including the VMs that belong to no instance. An urgent call ends
// backoffs.
func (a *Agent) enqueueAll(ctx context.Context, urgent bool) error {
	a.lease.fence.recordsChanged()
	a.checks.RecordsChanged()
	a.balancers.EnqueueAll(urgent)
	otherVMs, err := a.instances.EnqueueAll(ctx, urgent)
	if err != nil {
		return err
	}
	for _, name := range otherVMs {
		a.enqueueVM(name, urgent)
	}
	return errors.Join(a.volumes.EnqueueAll(ctx, urgent), a.images.EnqueueAll(ctx, urgent))
}

// enqueueVM enqueues what a VM is named after: an image that is being warmed, or an instance.
func (a *Agent) enqueueVM(name string, urgent bool) {
	if hostfs.IsImageID(name) {
		a.images.Enqueue(imagecache.ImageID(name), urgent)
	} else {
		a.instances.Enqueue(instance.ID(name), urgent)
	}
}

// followVMs passes the events of the hypervisor on until ctx is done. The first event has everything enqueued.
func (a *Agent) followVMs(ctx context.Context) {
	for ev := range a.cfg.Hypervisor.Watch(ctx) {
		switch ev.Kind {
		case hypervisor.EventResync:
			for ctx.Err() == nil {
				// This is urgent, because earlier failures may have been due to the connection to the hypervisor.
				err := a.enqueueAll(ctx, true)
				if err == nil {
					break
				}
				a.log.Warn("the VMs cannot be listed", "err", err)
				controller.Sleep(ctx, time.Second)
			}
		case hypervisor.EventState, hypervisor.EventUndefined:
			a.enqueueVM(ev.VM, false)
		}
	}
}
