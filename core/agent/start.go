package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// start starts the machine of an instance and reports it as running. It skips the steps that an earlier try completed.
func (a *Agent) start(ctx context.Context, i *compute.Instance, m *hypervisor.Machine) error {
	if i.State == compute.Pending {
		if dropped, err := a.dropMigrated(ctx, i.ID); err != nil {
			return err
		} else if dropped {
			m = nil
		}
	}
	if m != nil && (m.State == hypervisor.StateRunning || m.State == hypervisor.StateShuttingDown) {
		if err := a.dropMemory(i.ID); err != nil { // an administrator may have resumed it
			return err
		}
		return a.report(ctx, i, compute.Observation{Seen: compute.SeenRunning})
	}
	if m != nil && (m.State == hypervisor.StateCrashed || exists(a.restoringPath(i.ID))) {
		if err := a.hv.Destroy(ctx, i.ID); err != nil {
			return err
		}
		m.State = hypervisor.StateOff
	}
	off := m == nil || m.State == hypervisor.StateOff
	if off {
		now, err := a.acquireStartSlot(ctx, i)
		switch {
		case isPermanent(err):
			return a.refuse(ctx, i, err)
		case err != nil, now == nil:
			return err
		}
		i = now
	}
	began := time.Now()
	waited := began.Sub(compute.Time(i.Launched)) // from wall clocks, so wrong if the clock was set; other durations are monotonic
	took := steps{last: began, list: []slog.Attr{slog.Duration("waited", waited)}}
	if off {
		err := a.createMachine(ctx, i, &took)
		switch {
		case err == nil:
		case isPermanent(err):
			return a.refuse(ctx, i, err)
		default:
			return err
		}
	}
	// From here on the machine exists and is paused.
	if err := a.plug(ctx, i.ID); err != nil {
		return err
	}
	if err := a.dropMemory(i.ID); err != nil {
		return err
	}
	took.done("plug")
	if err := a.resume(ctx, i); err != nil {
		return err
	}
	took.done("resume")
	if err := a.report(ctx, i, compute.Observation{Seen: compute.SeenRunning}); err != nil {
		return err
	}
	took.done("report")
	a.log.LogAttrs(ctx, slog.LevelDebug, "an instance runs", append(took.list, slog.String("instance", i.ID),
		slog.Duration("all", waited+took.last.Sub(began)))...)
	return nil
}

// acquireStartSlot downloads the files that an instance boots from and waits for a slow slot of the queue. So neither
// large images nor slow machines delay the work on other instances. It returns the instance as it is afterwards, or nil if
// it is no longer to be started; the change of its row then causes another call of reconcile.
func (a *Agent) acquireStartSlot(ctx context.Context, i *compute.Instance) (*compute.Instance, error) {
	fetch := a.cfg.Disks && !a.cache.has(i.Source.Disk, i.Source.Kernel, i.Source.Initrd)
	if fetch {
		err := a.queue.idle(i.ID, func() error {
			for _, b := range []compute.Blob{i.Source.Disk, i.Source.Kernel, i.Source.Initrd} {
				if b.Key == "" {
					continue
				}
				if _, err := a.cache.file(ctx, b); err != nil {
					return err
				}
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	for _, id := range volumesOf(i) {
		v, err := a.cfg.Compute.VolumeWithWork(ctx, a.cfg.Host, id)
		if err == nil && v != nil && v.Creating {
			fetch = true
			_, err = a.waitFor(ctx, i, func(now *compute.Instance) bool { return now.Desired != compute.Running },
				func(ctx context.Context) error { return a.withVolume(ctx, i.Account, id, nil) })
		}
		if err != nil {
			return nil, err
		}
	}
	waited, err := a.queue.acquireSlow(i.ID)
	if err != nil || !waited && !fetch {
		return i, err
	}
	now, err := a.cfg.Compute.Get(ctx, a.cfg.Host, i.ID)
	if err != nil || now == nil || now.Desired != compute.Running || now.Boot != i.Boot {
		return nil, err
	}
	return now, nil
}

// steps records how long the steps of a start took.
type steps struct {
	last time.Time
	list []slog.Attr
}

func (s *steps) done(what string) {
	now := time.Now()
	s.list = append(s.list, slog.Duration(what, now.Sub(s.last)))
	s.last = now
}

// newSpec returns the machine of an instance, without its files and interfaces.
func newSpec(i *compute.Instance) *hypervisor.Spec {
	return &hypervisor.Spec{
		Name: i.ID, UUID: hypervisor.UUIDFor("ec2", i.ID), VCPUs: i.VCPUs, Memory: int64(i.MemoryMiB) << 20, AllPorts: i.HasAllPorts(),
		Identity: hypervisor.Identity{Manufacturer: "Amazon EC2", Product: i.Type, Asset: i.ID}, Display: i.Architecture == "x86_64",
	}
}

// createMachine makes the disks, the taps and the machine, and starts the machine paused.
func (a *Agent) createMachine(ctx context.Context, i *compute.Instance, took *steps) error {
	spec, warm := newSpec(i), ""
	if err := a.freezeOff(ctx, i); err != nil {
		return err
	}
	if a.cfg.Disks {
		release, err := a.locks.acquire(ctx, nil, volumesOf(i)...)
		if err != nil {
			return err
		}
		defer release()
		if warm, err = a.copyWarmDisk(ctx, i); err != nil {
			return err
		}
		if err := a.makeDisks(ctx, i, spec); err != nil {
			return err
		}
	}
	took.done("disks")
	if a.net != nil {
		if err := a.prepareTaps(ctx, i.ID, spec); err != nil {
			return err
		}
	}
	took.done("network")
	if restored, err := a.restore(ctx, i, spec, warm); restored || err != nil {
		took.done("restore")
		return err
	}
	if err := a.hv.Define(ctx, spec); err != nil {
		return fmt.Errorf("define the machine: %w", err)
	}
	took.done("define")
	if err := a.hv.Start(ctx, i.ID); err != nil {
		return fmt.Errorf("start the machine: %w", err)
	}
	took.done("start")
	return nil
}

// makeDisks downloads the files that the machine boots from, if the cache lacks them, and makes the disks.
func (a *Agent) makeDisks(ctx context.Context, i *compute.Instance, spec *hypervisor.Spec) error {
	if err := a.makeDir(i.ID); err != nil {
		return err
	}
	spec.ConsoleLog = a.consolePath(i.ID)
	if err := a.setBoot(ctx, &i.Source, spec); err != nil {
		return err
	}
	for _, d := range i.Disks {
		s, err := a.openVolume(ctx, i.Account, d.Volume)
		if err != nil {
			return err
		}
		spec.Disks = append(spec.Disks, *s.disk(0))
	}
	return nil
}

func (a *Agent) setBoot(ctx context.Context, src *compute.Source, spec *hypervisor.Spec) (err error) {
	if src.Kernel.Key != "" {
		if spec.Boot.Kernel, err = a.cache.file(ctx, src.Kernel); err != nil {
			return err
		}
		if src.Initrd.Key != "" {
			if spec.Boot.Initrd, err = a.cache.file(ctx, src.Initrd); err != nil {
				return err
			}
		}
		spec.Boot.Cmdline = src.Cmdline
	}
	spec.Boot.UEFI = src.UEFI
	return nil
}

// isPermanent reports whether another try would fail in the same way. The instance is then reported as failed at once.
func isPermanent(err error) bool {
	return errors.Is(err, hypervisor.ErrInvalid) || errors.Is(err, hypervisor.ErrNoCapacity) || errors.Is(err, hypervisor.ErrForeign) ||
		errors.Is(err, errImage) || compute.Problem(err) != ""
}
