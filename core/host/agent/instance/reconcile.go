package instance

import (
	"context"
	"errors"
	"fmt"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/hostnet"
	"github.com/aureole-cloud/aureole/core/host/agent/imagecache"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/inventory"
	"github.com/aureole-cloud/aureole/core/host/agent/volume"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Reconciling an instance
//
// Starting or stopping an instance changes four things that share no transaction: the metadata store, the hypervisor,
// the kernel's network, and files. The agent may be killed between any two changes while the guests keep running.
// Meanwhile the owner may ask for something else, and a guest may shut down or crash by itself.
//
// Invariants:
//
//  1. The record holds the desired state, and the hypervisor reports the actual state. The queue only names instances
//     to check, so losing the queue loses nothing: an agent that starts enqueues every instance that is not as desired.
//  2. Every step can be repeated. Three facts that neither the record nor the hypervisor can tell are kept as marker
//     files: that a VM may have only part of its memory (restoringPath), that a VM was the source or target of a
//     migration (migratedPath), and that a guest was shut down with its host (shutdownMarker).
//  3. One goroutine at a time reconciles an instance. A change during a call causes another call.
//  4. A VM is created paused. It is resumed only after its taps are behind the firewall and, if another host could take
//     the instance over, its emulator is fenced, so that it stops if the host lease expires.
//  5. A state is reported only after it holds. The report that an instance is terminated releases its addresses and its
//     capacity, so that report comes after the VM, the taps and the files are gone.
//  6. A report names the boot that was observed, so a late report cannot be mistaken for one about a later start.
//
// Each call reads the record and the VM, and takes the first case of the switch in reconcile that applies. The steps of
// a start are: download the image; make the disks; apply the firewall and make the taps; define the VM and start it
// paused; move the taps behind the firewall; fence the emulator; resume the VM; report it as running. The steps of a
// termination are: stop the VM; delete or keep its volumes; save its console; remove its taps, its definition and its
// directory; report it as terminated. A call that waits for a guest gives up its worker slot, and is interrupted if the
// owner asks for something that makes the wait pointless (waitFor).
//
// It would be simpler to execute each request as a command: on StopInstances, stop the VM and report it. But a command
// that a crash interrupts is lost or half done, and no command arrives when a guest powers off or the host reboots.
// Each of those cases would need recovery code of its own, which would have to compare the record with the VM, as
// reconcile does.

// reconcileAndReport calls reconcile. If that fails for a pending instance, the owner sees the cause as the
// StateReason.
func (c *Controller) reconcileAndReport(ctx context.Context, key ID) (controller.Result, error) {
	id := string(key)
	err := c.reconcile(ctx, id)
	if err == nil || ctx.Err() != nil || !hostfs.IsInstanceID(id) {
		return controller.Result{}, err
	}
	i, reportErr := c.cfg.Hosting.InstanceOn(ctx, c.cfg.Host, id)
	if reportErr == nil && i != nil && i.State == records.Pending {
		reportErr = c.cfg.Hosting.Delay(ctx, i.Account, id, i.Boot, UserMessage(err)+"; it is tried again")
	}
	return controller.Result{}, errors.Join(err, reportErr)
}

// reconcile compares the desired with the actual state of an instance and makes the next change. It is called
// again after every change of either state.
func (c *Controller) reconcile(ctx context.Context, id string) error {
	release, err := c.cfg.Volumes.LockGuest(ctx, id)
	if err != nil {
		return err
	}
	defer release()
	ctx, i, m, err := c.read(ctx, id)
	if err != nil {
		return err
	}
	// Many steps below resume a paused guest. A forced stop does not, and must work whatever state the volumes are in.
	if i != nil && !i.Force && on(m) && m.State == hypervisor.StatePaused {
		if err := c.cfg.Volumes.SettleGuest(ctx, id); err != nil {
			return err
		}
	}
	if i != nil && i.Host == c.cfg.Host && i.Fenced && !i.Force && i.State != records.Stopped && on(m) &&
		m.State == hypervisor.StatePaused {
		// Fence it now: it may have just migrated here, and the driver resumes a guest to shut it down.
		if err := c.cfg.Fence.EnsureFenced(ctx, i); err != nil {
			return err
		}
	}
	// The VM of a pending instance may be left over from a failed migration.
	if i != nil && i.Host == c.cfg.Host && i.State != records.Pending && i.Desired != records.Terminated &&
		m != nil && !on(m) {
		if err := c.saveVariables(ctx, i, true); err != nil {
			return err
		}
	}
	switch {
	// No instance is assigned here, so whatever remains is a leftover.
	case i == nil:
		if err := c.cfg.Directories.keepVolumes(id); err != nil {
			return err
		}
		return c.clear(ctx, id, m)
	// The instance is migrating to this host.
	case i.Host != c.cfg.Host:
		return c.receive(ctx, i, m)
	case i.Desired == records.Terminated:
		return c.terminate(ctx, i, m)
	case i.MoveTo != "" && i.State != records.Stopping:
		return c.migrate(ctx, i, m)
	// CreateImage has asked for a reboot.
	case i.Imaging != "":
		return c.restartForImage(ctx, i, m)
	case i.DevicesChanging() && !on(m):
		return c.changeDevices(ctx, i, false)
	case i.Desired == records.Stopped:
		return c.stop(ctx, i, m)
	case i.State == records.Pending:
		return c.start(ctx, i, m)
	default:
		return c.checkRunning(ctx, i, m)
	}
}

// read returns an instance, its VM, and the context to use for them. It accepts a stale record in the two most frequent
// cases, the first start and a guest that runs as desired, because neither removes anything. Fencing always uses a
// consistent read.
func (c *Controller) read(ctx context.Context, id string) (context.Context, *records.Instance, *hypervisor.VM, error) {
	for stale := true; ; stale = false {
		ctx := kv.AllowStale(ctx, stale)
		i, err := c.cfg.Hosting.Assigned(ctx, c.cfg.Host, id)
		if err != nil {
			return ctx, nil, nil, err
		}
		if stale && (i == nil || i.Host != c.cfg.Host || i.Desired != records.Running || i.MoveTo != "") {
			continue
		}
		m, err := c.vmOf(ctx, id)
		if !stale || err != nil || m == nil && !i.HasRun ||
			m != nil && m.State == hypervisor.StateRunning && inventory.IsSettled(i) {
			return ctx, i, m, err
		}
	}
}

// vmOf returns the VM of an instance, or nil if there is none.
func (c *Controller) vmOf(ctx context.Context, id string) (*hypervisor.VM, error) {
	m, err := c.cfg.Hypervisor.Get(ctx, id)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &m, nil
}

func on(m *hypervisor.VM) bool { return m != nil && m.State.On() }

// checkRunning handles an instance that should be running and was reported so.
func (c *Controller) checkRunning(ctx context.Context, i *records.Instance, m *hypervisor.VM) error {
	if !on(m) || m.State == hypervisor.StateCrashed {
		return c.reportStopped(ctx, i, m)
	}
	if m.State == hypervisor.StatePaused {
		switch m.Reason {
		case hypervisor.ReasonUser: // the agent exited between start and resume, or an administrator suspended the VM
			return c.start(ctx, i, m)
		case hypervisor.ReasonSuspendedToRAM: // no API action could wake it later
			return c.resume(ctx, i)
		case hypervisor.ReasonIOError:
			err := controller.Idle(ctx, func() error {
				controller.Sleep(ctx, pollEvery) // avoid a busy loop if the error persists
				return c.resume(ctx, i)
			})
			return errors.Join(err, c.changeDevices(ctx, i, true))
		}
	}
	// More reboots were requested than performed.
	if i.Reboots > i.Rebooted {
		return c.reboot(ctx, i)
	}
	return errors.Join(c.cfg.Fence.EnsureFenced(ctx, i), c.changeDevices(ctx, i, true), c.replug(ctx, i))
}

// replug replaces a running guest's network interfaces whose tap devices were lost.
func (c *Controller) replug(ctx context.Context, i *records.Instance) error {
	if !c.cfg.Network.NeedsReplug(i.ID) {
		return nil
	}
	_, err := c.waitFor(ctx, i, func(now *records.Instance) bool { return now.Desired != records.Running },
		func(ctx context.Context) error { return c.cfg.Network.Replug(ctx, i.ID, c.cfg.Hypervisor) })
	return err
}

// reportStopped reports that a VM has stopped unexpectedly, or restarts it after a host reboot. What is left of the VM
// is removed by a later call of reconcile, once the metadata store indicates that the instance is to be stopped or
// terminated.
func (c *Controller) reportStopped(ctx context.Context, i *records.Instance, m *hypervisor.VM) error {
	if c.cfg.ShuttingDown(ctx) { // the host shutdown may have killed the VM; it restarts after the boot
		return nil
	}
	s := records.Observation{Kind: records.ObservedDestroyed}
	reason := hypervisor.ReasonDestroyed
	withHost := hostfs.Exists(c.shutdownMarker(i.ID))
	rebooted := withHost || c.rebooted.Load()
	restart := rebooted && i.State == records.Running && !i.NoRecovery
	if rebooted && i.NoRecovery {
		s.Text = "The host was restarted, and automatic recovery is disabled"
	}
	if m != nil {
		reason = m.Reason
		if m.State == hypervisor.StateCrashed {
			reason = hypervisor.ReasonCrashed
			if err := c.cfg.Hypervisor.Destroy(ctx, i.ID); err != nil { // a crashed VM still has its emulator
				return err
			}
		}
	}
	// The agent itself shut the guest down with the host, so ignore the hypervisor's reason.
	if withHost {
		m, reason = nil, hypervisor.ReasonDestroyed
	}
	switch reason {
	case hypervisor.ReasonGuest:
		if m.ByHost {
			s.Text = "The virtual machine was shut down from outside"
		} else {
			s.Kind = records.ObservedShutdown
		}
	case hypervisor.ReasonCrashed:
		s.Kind = records.ObservedCrashed
	case hypervisor.ReasonFailed:
		s.Kind, s.Text = records.ObservedFailed, "The emulator did not start"
	case hypervisor.ReasonNone, hypervisor.ReasonLost:
		if restart {
			return c.startAfterBoot(ctx, i, m)
		}
		if m != nil { // it exited while the agent was not watching, so nothing shows that it was destroyed on purpose
			s.Kind, s.Text = records.ObservedCrashed, "The host lost the virtual machine"
		}
	}
	if m == nil && restart {
		return c.startAfterBoot(ctx, i, m)
	}
	c.log.Info("an instance stopped without an API request", "instance", i.ID, "reason", reason)
	return c.report(ctx, i, s)
}

func (c *Controller) startAfterBoot(ctx context.Context, i *records.Instance, m *hypervisor.VM) error {
	c.log.Info("restarting an instance after a host reboot", "instance", i.ID)
	return c.start(ctx, i, m)
}

// resume lets the guest of an instance run.
func (c *Controller) resume(ctx context.Context, i *records.Instance) error {
	if err := c.cfg.MayGrow(volumesOf(i)...); err != nil {
		return err
	}
	if err := c.cfg.Files.registerClients(ctx, i); err != nil {
		return err
	}
	if err := c.cfg.Fence.EnsureFenced(ctx, i); err != nil {
		return err
	}
	// Migrated or restored memory may have frozen file systems.
	if i.GuestAgent && (i.State == records.Running || i.Hibernated) {
		c.cfg.Volumes.EnsureThawed(i.Account, i.ID)
	}
	return c.cfg.Hypervisor.Resume(ctx, i.ID)
}

// restartForImage shuts a guest down, freezes its volumes and starts it again. The instance's state stays "running"
// throughout.
func (c *Controller) restartForImage(ctx context.Context, i *records.Instance, m *hypervisor.VM) error {
	waits, err := c.cfg.Volumes.AwaitsShutdown(ctx, i)
	if err != nil {
		return err
	}
	defer c.queue.Add(ID(i.ID)) // for the next step
	switch {
	case on(m) && waits:
		return c.stopGracefully(ctx, i)
	case waits:
		return errors.Join(c.cfg.Network.Unplug(ctx, i.ID), c.cfg.Volumes.FreezeWhileOff(ctx, i))
	case i.Desired == records.Running && (m == nil || m.State != hypervisor.StateRunning):
		return c.start(ctx, i, m)
	}
	return c.report(ctx, i, records.Observation{Kind: records.ObservedImaged, Text: i.Imaging})
}

// pollEvery is how often waitFor checks whether the instance has changed.
const pollEvery = 500 * time.Millisecond

// waitFor runs f, which waits for a guest, and cancels it if the instance is gone or other returns true for it. It
// reports whether it cancelled f.
func (c *Controller) waitFor(
	ctx context.Context, i *records.Instance, other func(now *records.Instance) bool, f func(context.Context) error,
) (interrupted bool, err error) {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		for controller.Sleep(waiting, pollEvery) {
			now, err := c.cfg.Hosting.InstanceOn(waiting, c.cfg.Host, i.ID)
			if err == nil && (now == nil || other(now)) {
				cancel()
			}
		}
	}()
	err = controller.Idle(ctx, func() error { return f(waiting) })
	return err != nil && waiting.Err() != nil && ctx.Err() == nil, err
}

// reboot asks the guest to reboot. It gives up if the instance is to be stopped or terminated meanwhile.
func (c *Controller) reboot(ctx context.Context, i *records.Instance) error {
	dropped, err := c.waitFor(ctx, i, func(now *records.Instance) bool { return now.Desired != records.Running },
		func(ctx context.Context) error {
			reset, err := c.cfg.Hypervisor.Reboot(ctx, i.ID, c.cfg.ShutdownTimeout)
			if reset && err == nil {
				c.reportForcedPowerOff(ctx, i)
			}
			return err
		})
	if dropped {
		return nil // the change of the row triggers another reconcile
	}
	if err != nil {
		return err
	}
	return c.report(ctx, i, records.Observation{Kind: records.ObservedRebooted, Reboots: i.Reboots})
}

func (c *Controller) report(ctx context.Context, i *records.Instance, s records.Observation) error {
	s.Boot, s.Host = i.Boot, c.cfg.Host
	return c.cfg.Hosting.Report(ctx, i.Account, i.ID, s)
}

// failStart reports that an instance cannot be started. It is for errors that another try would not resolve.
func (c *Controller) failStart(ctx context.Context, i *records.Instance, err error) error {
	c.log.Error("an instance cannot be started", "instance", i.ID, "err", err)
	if err := c.cfg.Hypervisor.Destroy(ctx, i.ID); err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return err
	}
	why := errs.ReasonOf(err)
	return c.report(ctx, i, records.Observation{
		Kind: records.ObservedFailed, Text: UserMessage(err),
		ByKey: why == records.KeyState || why == records.KeyNotFound || why == records.KeyDenied,
	})
}

// UserMessage returns the message that the owner of the instance sees. It reveals nothing of the host.
func UserMessage(err error) string {
	if e, ok := errors.AsType[*errs.E](err); ok && e.Reason == records.NoVolumeCapacity {
		return e.Msg
	}
	switch {
	case records.Problem(err) != "":
		return records.Problem(err)
	case errors.Is(err, hypervisor.ErrNoCapacity):
		return "The host has insufficient capacity for the virtual machine"
	case errors.Is(err, volume.ErrNotOnHost):
		return "A volume is being transferred from another host"
	case errors.Is(err, imagecache.ErrUnusable):
		return "The image cannot be read"
	case errors.Is(err, hypervisor.ErrNoNesting):
		return "The host does not allow nested virtualization"
	case errors.Is(err, hypervisor.ErrInvalid):
		return "The virtual machine cannot be run on this host"
	case errors.Is(err, hypervisor.ErrUnavailable):
		return "The hypervisor of the host does not respond"
	case errors.Is(err, hostnet.ErrFailed):
		return "The network of the virtual machine could not be set up"
	case errors.Is(err, syscall.ENOSPC):
		return "The host has insufficient space for the disks of the virtual machine"
	}
	return "The virtual machine could not be started"
}

var errName = errors.New("agent: not the name of an instance")

func checkName(id string) error {
	if !hostfs.IsInstanceID(id) {
		return fmt.Errorf("%w: %q", errName, id)
	}
	return nil
}
