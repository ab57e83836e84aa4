package libvirt

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	lv "github.com/digitalocean/go-libvirt"
	lx "libvirt.org/go/libvirtxml"

	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/cgroup"
)

// powerButtonInterval is the interval at which Stop and Reboot press the power button again. A guest that is still
// booting misses the first presses, and one in suspend-to-idle only wakes up.
const powerButtonInterval = 5 * time.Second

// Start starts a VM, paused before its first instruction.
func (d *Driver) Start(ctx context.Context, name string) error {
	return d.withDomain(ctx, "start", name, func(l *lv.Libvirt, dom lv.Domain) error {
		m, err := readVM(l, dom)
		if err != nil || m.State.On() {
			return err
		}
		x, err := persistentXML(l, dom)
		if err != nil {
			return err
		}
		err = d.launch(x, "", func() error {
			_, err := l.DomainCreateWithFlags(dom, uint32(lv.DomainStartPaused))
			return startError(l, dom, err)
		})
		if err != nil || x.OS.NVRam == nil {
			return err
		}
		// Turn a UEFI guest off again if its variable store does not fit this host's firmware.
		return checkVariables(l, dom)
	})
}

// launch calls create, which starts a VM's emulator, after setting up the emulator's cgroup and its access to KVM and
// its files.
func (d *Driver) launch(x *lx.Domain, memoryFile string, create func() error) error {
	if d.host.ownUsers {
		if err := d.host.grantKVM(); err != nil { // reloading the KVM module recreates /dev/kvm
			return err
		}
	}
	partition := cmp.Or(x.Resource, &lx.DomainResource{}).Partition
	err := d.cfg.Cgroups.Use(partition, func() error { return d.withFiles(x, x.Devices.Disks, memoryFile, create) })
	if err != nil || partition == "" {
		return err
	}
	if pid, err := d.Process(x.Name); err == nil && !cgroup.Has(partition, pid) {
		d.ungrouped.Do(func() {
			d.cfg.Log.Warn("cannot share CPU time fairly among accounts", "why",
				"libvirt does not put emulators into a cgroup; see cgroup_controllers in its qemu.conf")
		})
	}
	return nil
}

// startError returns err, or nil if the VM is on because another call started it at the same time.
func startError(l *lv.Libvirt, dom lv.Domain, err error) error {
	if err != nil {
		if m, e := readVM(l, dom); e == nil && m.State.On() {
			return nil
		}
	}
	return err
}

// Resume resumes a paused VM.
func (d *Driver) Resume(ctx context.Context, name string) error {
	return d.switchTo(ctx, "resume", name, hypervisor.StateRunning, func(l *lv.Libvirt, dom lv.Domain) error {
		return l.DomainResume(dom)
	})
}

// Pause suspends a running VM.
func (d *Driver) Pause(ctx context.Context, name string) error {
	return d.switchTo(ctx, "pause", name, hypervisor.StatePaused, func(l *lv.Libvirt, dom lv.Domain) error {
		return l.DomainSuspend(dom)
	})
}

func (d *Driver) switchTo(
	ctx context.Context, op, name string, want hypervisor.State, fn func(*lv.Libvirt, lv.Domain) error,
) error {
	unlock, err := lockVM(ctx, &d.pausing, name)
	if err != nil {
		return err
	}
	defer unlock()
	return d.withDomain(ctx, op, name, func(l *lv.Libvirt, dom lv.Domain) error {
		m, err := readVM(l, dom)
		if err == nil && m.Reason == hypervisor.ReasonSuspendedToRAM { // libvirt can neither resume nor pause such a VM
			m.State = hypervisor.StateRunning
			err = l.DomainPmWakeup(dom, 0)
		}
		switch {
		case err != nil:
			return err
		case m.State == want:
			return nil
		case m.State != hypervisor.StateRunning && m.State != hypervisor.StatePaused:
			return fmt.Errorf("%w: the VM is %s", hypervisor.ErrState, m.State)
		}
		return fn(l, dom)
	})
}

// Destroy turns a VM off without asking the guest.
func (d *Driver) Destroy(ctx context.Context, name string) error {
	err := d.withDomain(ctx, "destroy", name, func(l *lv.Libvirt, dom lv.Domain) error {
		m, err := readVM(l, dom)
		if err != nil || !m.State.On() {
			return err
		}
		err = l.DomainDestroy(dom)
		if isCode(err, lv.ErrOperationInvalid) { // it has turned off meanwhile
			return nil
		}
		return err
	})
	if errors.Is(err, hypervisor.ErrNotFound) {
		return nil
	}
	return err
}

// Stop asks the guest to shut down. It turns the VM off if that takes longer than grace.
func (d *Driver) Stop(ctx context.Context, name string, grace time.Duration) error {
	watch, cancel := context.WithCancel(ctx)
	defer cancel()
	events := d.hub.watch(watch, name)
	deadline := time.NewTimer(max(grace, 0))
	defer deadline.Stop()
	ask := time.NewTicker(powerButtonInterval)
	defer ask.Stop()
	for {
		m, err := d.wakeAndGet(ctx, name)
		switch {
		case errors.Is(err, hypervisor.ErrNotFound):
			return nil
		case err != nil:
			return err
		case !m.State.On():
			return nil
		case grace <= 0 || m.State == hypervisor.StatePaused || m.State == hypervisor.StateCrashed:
			return d.Destroy(ctx, name) // no guest could react to a request
		case m.State == hypervisor.StateRunning:
			err := d.withDomain(ctx, "stop", name, func(l *lv.Libvirt, dom lv.Domain) error {
				return l.DomainShutdownFlags(dom, lv.DomainShutdownAcpiPowerBtn)
			})
			if err != nil && !errors.Is(err, hypervisor.ErrState) && !errors.Is(err, hypervisor.ErrNotFound) {
				return err
			}
		}
		// off means only that the VM may be off. The outer loop checks.
		off := false
		for !off {
			select {
			case e, ok := <-events:
				if !ok {
					return ctx.Err()
				}
				off = e.VM == name && e.Kind == hypervisor.EventState && !e.State.On() ||
					e.Kind == hypervisor.EventResync
			case <-deadline.C:
				return d.Destroy(ctx, name)
			case <-ask.C:
				off = true // leave the inner loop: check the state and ask again
			case <-ctx.Done():
				return fmt.Errorf("stop %s: %w", name, ctx.Err())
			}
		}
	}
}

// Reboot asks the guest to reboot. It resets the VM if that takes longer than grace. The emulator keeps running, and
// so the VM keeps its network interfaces.
func (d *Driver) Reboot(ctx context.Context, name string, grace time.Duration) (reset bool, err error) {
	m, err := d.wakeAndGet(ctx, name)
	if err != nil {
		return false, err
	}
	if m.State != hypervisor.StateRunning && m.State != hypervisor.StatePaused {
		return false, fmt.Errorf("reboot %s: %w: the VM is %s", name, hypervisor.ErrState, m.State)
	}
	if m.State == hypervisor.StatePaused || grace <= 0 {
		return true, d.reset(ctx, name)
	}
	watch, cancel := context.WithCancel(ctx)
	defer cancel()
	events := d.hub.watch(watch, name)
	<-events // the first event means that the subscription is active
	press := func(l *lv.Libvirt, dom lv.Domain) error { return l.DomainReboot(dom, lv.DomainRebootAcpiPowerBtn) }
	if err := d.withDomain(ctx, "reboot", name, press); err != nil {
		return false, err
	}
	deadline := time.NewTimer(grace)
	defer deadline.Stop()
	ask := time.NewTicker(powerButtonInterval)
	defer ask.Stop()
	for {
		select {
		case e, ok := <-events:
			switch {
			case !ok:
				return false, ctx.Err()
			case e.Kind == hypervisor.EventResync:
				ask.Stop() // the guest may have rebooted unseen
			case e.VM != name:
			case e.Kind == hypervisor.EventReboot:
				return false, nil
			case e.Kind == hypervisor.EventState && !e.State.On():
				return false, fmt.Errorf("reboot %s: %w: the VM went off", name, hypervisor.ErrState)
			}
		case <-ask.C:
			if err := d.withDomain(ctx, "reboot", name, press); err != nil && !errors.Is(err, hypervisor.ErrState) {
				return false, err
			}
		case <-deadline.C:
			return true, d.reset(ctx, name)
		case <-ctx.Done():
			return false, fmt.Errorf("reboot %s: %w", name, ctx.Err())
		}
	}
}

// wakeAndGet is like Get, but first wakes a guest that has suspended itself.
func (d *Driver) wakeAndGet(ctx context.Context, name string) (hypervisor.VM, error) {
	m, err := d.Get(ctx, name)
	if err != nil || m.Reason != hypervisor.ReasonSuspendedToRAM {
		return m, err
	}
	m.State, m.Reason = hypervisor.StateRunning, hypervisor.ReasonNone // libvirt learns that a moment later
	return m, d.Resume(ctx, name)
}

func (d *Driver) reset(ctx context.Context, name string) error {
	return d.withDomain(ctx, "reset", name, func(l *lv.Libvirt, dom lv.Domain) error {
		if err := l.DomainReset(dom, 0); err != nil {
			return err
		}
		if m, err := readVM(l, dom); err == nil && m.State == hypervisor.StatePaused {
			return l.DomainResume(dom)
		}
		return nil
	})
}
