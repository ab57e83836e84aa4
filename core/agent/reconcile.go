package agent

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// settle calls reconcile. If it fails for a pending instance, the owner sees the reason as the StateReason.
func (a *Agent) settle(ctx context.Context, id string) error {
	err := a.reconcile(ctx, id)
	if errors.Is(err, errElsewhere) && !validID(id) { // the work has left with the volume
		return nil
	}
	if err == nil || ctx.Err() != nil || !validID(id) {
		return err
	}
	i, lost := a.cfg.Compute.Get(ctx, a.cfg.Host, id)
	if lost == nil && i != nil && i.State == compute.Pending {
		lost = a.cfg.Compute.Delay(ctx, i.Account, id, i.Boot, userMessage(err)+"; it is tried again")
	}
	return errors.Join(err, lost)
}

// reconcile compares the desired with the actual state of an instance or a volume and makes the next change. It is called
// again after every change of either state.
func (a *Agent) reconcile(ctx context.Context, id string) error {
	if id == fastRestores {
		return a.queue.idle(id, func() error { return a.copySnapshots(ctx) })
	}
	if id == allCopies {
		return a.enqueueCopies(ctx)
	}
	if id == leftVolumes {
		return a.removeLeft(ctx)
	}
	if volume, ok := strings.CutSuffix(id, copySuffix); ok {
		return a.queue.idle(id, func() error { return a.reconcileCopy(ctx, volume) })
	}
	if isImage(id) {
		return a.queue.idle(id, func() error { return a.reconcileImage(ctx, id) })
	}
	if isVolume(id) {
		return a.reconcileVolume(ctx, id)
	}
	if volume, ok := strings.CutSuffix(id, uploadSuffix); ok {
		return a.queue.idle(id, func() error { return a.upload(ctx, volume) })
	}
	i, err := a.cfg.Compute.Assigned(ctx, a.cfg.Host, id)
	if err != nil {
		return err
	}
	m, err := a.machine(ctx, id)
	if err != nil {
		return err
	}
	if i != nil && i.Host == a.cfg.Host && i.Fenced && !i.Force && i.State != compute.Stopped && on(m) && m.State == hypervisor.StatePaused {
		if err := a.guard(ctx, i); err != nil { // it may have just arrived, and the driver resumes a guest to shut it down
			return err
		}
	}
	switch {
	case i == nil:
		return a.clear(ctx, id, m)
	case i.Host != a.cfg.Host:
		return a.receive(ctx, i, m)
	case i.Desired == compute.Terminated:
		return a.terminate(ctx, i, m)
	case i.MoveTo != "" && i.State != compute.Stopping:
		return a.move(ctx, i, m)
	case i.Imaging != "":
		return a.restartForImage(ctx, i, m)
	case hasDiskWork(i) && !on(m):
		return a.changeDisks(ctx, i, false)
	case i.Desired == compute.Stopped:
		return a.stopMachine(ctx, i, m)
	case i.State == compute.Pending:
		return a.start(ctx, i, m)
	default:
		return a.checkRunning(ctx, i, m)
	}
}

// machine returns the machine of an instance, or nil if there is none.
func (a *Agent) machine(ctx context.Context, id string) (*hypervisor.Machine, error) {
	m, err := a.hv.Get(ctx, id)
	switch {
	case errors.Is(err, hypervisor.ErrNotFound):
		return nil, nil
	case err != nil:
		return nil, err
	}
	return &m, nil
}

func on(m *hypervisor.Machine) bool { return m != nil && m.State.On() }

// checkRunning handles an instance that should be running and was reported so.
func (a *Agent) checkRunning(ctx context.Context, i *compute.Instance, m *hypervisor.Machine) error {
	if !on(m) || m.State == hypervisor.StateCrashed {
		return a.reportStopped(ctx, i, m)
	}
	if m.State == hypervisor.StatePaused {
		switch m.Reason {
		case hypervisor.ReasonUser: // the server ended between start and resume, or an administrator suspended the machine
			return a.start(ctx, i, m)
		case hypervisor.ReasonIOError:
			err := a.queue.idle(i.ID, func() error {
				sleep(ctx, lookEvery) // the error may stay
				return a.resume(ctx, i)
			})
			return errors.Join(err, a.changeDisks(ctx, i, true))
		}
	}
	if i.Reboots > i.Rebooted {
		return a.reboot(ctx, i)
	}
	return errors.Join(a.guard(ctx, i), a.changeDisks(ctx, i, true))
}

// reportStopped reports that a machine that should run does not, or starts it again after a reboot of the host. What is
// left of the machine is removed by a later call of reconcile, once the store says that the instance is to be stopped or
// terminated.
func (a *Agent) reportStopped(ctx context.Context, i *compute.Instance, m *hypervisor.Machine) error {
	s := compute.Observation{Seen: compute.SeenDestroyed}
	reason := hypervisor.ReasonDestroyed
	restart := a.rebooted.Load() && i.State == compute.Running && !i.NoRecovery
	if a.rebooted.Load() && i.NoRecovery {
		s.Text = "The host was restarted, and automatic recovery is disabled"
	}
	if m != nil {
		reason = m.Reason
		if m.State == hypervisor.StateCrashed {
			reason = hypervisor.ReasonCrashed
			if err := a.hv.Destroy(ctx, i.ID); err != nil { // a crashed machine still has its emulator
				return err
			}
		}
	}
	switch reason {
	case hypervisor.ReasonGuest:
		s.Seen = compute.SeenShutdown
	case hypervisor.ReasonCrashed:
		s.Seen = compute.SeenCrashed
	case hypervisor.ReasonFailed:
		s.Seen, s.Text = compute.SeenFailed, "The emulator did not come up"
	case hypervisor.ReasonNone, hypervisor.ReasonLost:
		if restart {
			a.log.Info("starting an instance again after the host was restarted", "instance", i.ID)
			return a.start(ctx, i, m)
		}
		if m != nil { // it ended while the agent did not watch, so nothing shows that it was destroyed on purpose
			s.Seen, s.Text = compute.SeenCrashed, "The host lost the virtual machine"
		}
	}
	if m == nil && restart {
		return a.start(ctx, i, m)
	}
	a.log.Info("an instance ended by itself", "instance", i.ID, "reason", reason)
	return a.report(ctx, i, s)
}

// stopMachine stops the machine of an instance, removes it from the hypervisor and reports it as stopped.
func (a *Agent) stopMachine(ctx context.Context, i *compute.Instance, m *hypervisor.Machine) error {
	if on(m) {
		var err error
		if i.Force || m.State == hypervisor.StateCrashed || i.Fenced && i.State == compute.Stopped { // stopped while this host was lost
			err = a.hv.Destroy(ctx, i.ID)
		} else if i.Hibernated && a.cfg.Disks {
			err = a.hibernate(ctx, i)
		} else {
			err = a.stopGently(ctx, i)
		}
		if err != nil {
			return err
		}
	}
	if err := a.unplug(ctx, i.ID); err != nil {
		return err
	}
	if m != nil {
		if err := a.hv.Undefine(ctx, i.ID); err != nil {
			return err
		}
	}
	if err := a.forgetKeys(ctx, i.Account, volumesOf(i)...); err != nil {
		return err
	}
	if i.Hibernated && (!a.cfg.Disks || exists(a.memoryPath(i.ID))) {
		return a.report(ctx, i, compute.Observation{Seen: compute.SeenHibernated})
	}
	if err := a.dropMemory(i.ID); err != nil {
		return err
	}
	return a.report(ctx, i, compute.Observation{Seen: compute.SeenStopped})
}

// lookEvery is how often waitFor checks whether the instance has changed.
const lookEvery = 500 * time.Millisecond

// waitFor runs f, which waits for a guest, and cancels it if the instance is gone or other returns true for it. It reports
// whether it cancelled f.
func (a *Agent) waitFor(ctx context.Context, i *compute.Instance, other func(now *compute.Instance) bool, f func(context.Context) error) (brokenOff bool, err error) {
	waiting, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		for sleep(waiting, lookEvery) {
			now, err := a.cfg.Compute.Get(waiting, a.cfg.Host, i.ID)
			if err == nil && (now == nil || other(now)) {
				cancel()
			}
		}
	}()
	err = a.queue.idle(i.ID, func() error { return f(waiting) })
	return err != nil && waiting.Err() != nil && ctx.Err() == nil, err
}

// stopGently asks the guest to shut down. It destroys the machine if a forced stop or a termination is requested
// meanwhile.
func (a *Agent) stopGently(ctx context.Context, i *compute.Instance) error {
	forced, err := a.waitFor(ctx, i, func(now *compute.Instance) bool { return now.Force || now.Desired == compute.Terminated },
		func(ctx context.Context) error { return a.hv.Stop(ctx, i.ID, a.cfg.StopGrace) })
	if forced {
		return a.hv.Destroy(ctx, i.ID)
	}
	return err
}

// reboot asks the guest to reboot. It gives up if the instance is to be stopped or terminated meanwhile.
func (a *Agent) reboot(ctx context.Context, i *compute.Instance) error {
	dropped, err := a.waitFor(ctx, i, func(now *compute.Instance) bool { return now.Desired != compute.Running },
		func(ctx context.Context) error { return a.hv.Reboot(ctx, i.ID, a.cfg.RebootGrace) })
	if dropped {
		return nil // the change of the row causes another call of reconcile
	}
	if err != nil {
		return err
	}
	return a.report(ctx, i, compute.Observation{Seen: compute.SeenRebooted, Reboots: i.Reboots})
}

// terminate removes everything of an instance from the host and then reports it as terminated.
func (a *Agent) terminate(ctx context.Context, i *compute.Instance, m *hypervisor.Machine) error {
	if on(m) {
		var err error
		if !i.Force && (m.State == hypervisor.StateRunning || m.State == hypervisor.StateShuttingDown) {
			err = a.queue.idle(i.ID, func() error { return a.hv.Stop(ctx, i.ID, a.cfg.TerminateGrace) })
		} else {
			err = a.hv.Destroy(ctx, i.ID)
		}
		if err != nil {
			return err
		}
	}
	if err := a.releaseVolumes(ctx, i); err != nil {
		return err
	}
	// An error here must not prevent the termination. The disk may be full, and the termination frees space.
	if err := a.saveConsole(i.ID); err != nil {
		a.log.Warn("the console of an instance that ends is lost", "instance", i.ID, "err", err)
	}
	if err := a.clear(ctx, i.ID, m); err != nil {
		return err
	}
	if err := a.report(ctx, i, compute.Observation{Seen: compute.SeenGone}); err != nil {
		return err
	}
	for _, d := range i.Disks { // a snapshot for which a volume was kept may have ended before the report
		if _, err := a.cfg.Compute.Volume(ctx, i.Account, d.Volume); a.cfg.Disks && errs.ReasonOf(err) == compute.VolumeNotFound {
			if err := a.removeVolume(ctx, d.Volume); err != nil {
				return err
			}
		}
	}
	return nil
}

// clear removes everything of an instance from the host except its volumes.
func (a *Agent) clear(ctx context.Context, id string, m *hypervisor.Machine) error {
	if _, err := a.dropMigrated(ctx, id); err != nil {
		return err
	}
	if on(m) {
		if err := a.hv.Destroy(ctx, id); err != nil {
			return err
		}
	}
	if err := a.unplug(ctx, id); err != nil {
		return err
	}
	if err := a.hv.Undefine(ctx, id); err != nil { // also without a machine: a power cut may have left a part of one
		return err
	}
	return a.removeFiles(id)
}

func (a *Agent) report(ctx context.Context, i *compute.Instance, s compute.Observation) error {
	s.Boot, s.Host = i.Boot, a.cfg.Host
	return a.cfg.Compute.Report(ctx, i.Account, i.ID, s)
}

// refuse reports that an instance cannot be started. It is for errors that another try would not resolve.
func (a *Agent) refuse(ctx context.Context, i *compute.Instance, err error) error {
	a.log.Error("an instance cannot be started", "instance", i.ID, "err", err)
	if err := a.hv.Destroy(ctx, i.ID); err != nil && !errors.Is(err, hypervisor.ErrNotFound) {
		return err
	}
	return a.report(ctx, i, compute.Observation{Seen: compute.SeenFailed, Text: userMessage(err)})
}

// userMessage returns the message that the owner of the instance sees. It reveals nothing of the host.
func userMessage(err error) string {
	switch {
	case compute.Problem(err) != "":
		return compute.Problem(err)
	case errors.Is(err, hypervisor.ErrNoCapacity):
		return "The host has no room for the virtual machine"
	case errors.Is(err, errElsewhere):
		return "A volume is on its way from another host"
	case errors.Is(err, errImage):
		return "The image cannot be read"
	case errors.Is(err, hypervisor.ErrInvalid):
		return "The virtual machine cannot be run on this host"
	case errors.Is(err, hypervisor.ErrUnavailable):
		return "The hypervisor of the host does not answer"
	case errors.Is(err, errNetwork):
		return "The network of the virtual machine could not be set up"
	case errors.Is(err, syscall.ENOSPC):
		return "The host has no room for the disks of the virtual machine"
	}
	return "The virtual machine could not be started"
}

// validID reports whether a name is an instance id. Names of files and machines on the host are checked with it before
// they become part of a path.
func validID(id string) bool { return strings.HasPrefix(id, "i-") && !strings.ContainsAny(id, "/.") }

var errName = errors.New("agent: not the name of an instance")

func checkName(id string) error {
	if !validID(id) {
		return fmt.Errorf("%w: %q", errName, id)
	}
	return nil
}
