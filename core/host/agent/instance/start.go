package instance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/hostnet"
	"github.com/aureole-cloud/aureole/core/host/agent/imagecache"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// start starts the VM of an instance and reports it as running. It skips the steps that an earlier try completed.
func (c *Controller) start(ctx context.Context, i *records.Instance, m *hypervisor.VM) error {
	if i.State == records.Pending {
		if dropped, err := c.cfg.Files.dropMigrated(ctx, i.ID); err != nil {
			return err
		} else if dropped {
			m = nil
		}
	}
	if m != nil && (m.State == hypervisor.StateRunning || m.State == hypervisor.StateShuttingDown) {
		if err := c.cfg.Files.dropMemory(i.ID); err != nil { // an administrator may have resumed it
			return err
		}
		return c.report(ctx, i, records.Observation{Kind: records.ObservedRunning})
	}
	if m != nil && (m.State == hypervisor.StateCrashed || c.cfg.Files.partlyRestored(i.ID)) {
		if err := c.cfg.Hypervisor.Destroy(ctx, i.ID); err != nil {
			return err
		}
		m.State = hypervisor.StateOff
	}
	off := m == nil || m.State == hypervisor.StateOff
	if off {
		now, err := c.acquireStartSlot(ctx, i)
		switch {
		case isPermanent(err):
			return c.failStart(ctx, i, err)
		case err != nil, now == nil:
			return err
		}
		i = now
	}
	began := time.Now()
	// waited uses wall clocks, so it is wrong after a clock change. The other durations are monotonic.
	waited := began.Sub(records.Time(i.Launched))
	took := steps{last: began, list: []slog.Attr{slog.Duration("waited", waited)}}
	if off {
		err := c.createVM(ctx, i, &took)
		switch {
		case err == nil:
		case isPermanent(err):
			return c.failStart(ctx, i, err)
		default:
			return err
		}
	}
	// From here on the VM exists and is paused.
	switch err := c.cfg.Network.Plug(ctx, i.ID); {
	case err == nil:
	case !errors.Is(err, hostnet.ErrNoTap):
		return err
	case i.State == records.Pending: // the next try makes a new tap
		return errors.Join(err, c.cfg.Hypervisor.Destroy(ctx, i.ID))
	default: // the guest has to run to get a new interface
		c.log.Warn("a paused instance has lost a tap device", "instance", i.ID, "err", err)
	}
	if err := errors.Join(c.cfg.Files.dropMemory(i.ID), hostfs.Remove(c.shutdownMarker(i.ID))); err != nil {
		return err
	}
	took.done("plug")
	if err := c.resume(ctx, i); err != nil {
		return err
	}
	took.done("resume")
	if err := c.report(ctx, i, records.Observation{Kind: records.ObservedRunning}); err != nil {
		return err
	}
	took.done("report")
	c.log.LogAttrs(ctx, slog.LevelDebug, "an instance runs", append(took.list, slog.String("instance", i.ID),
		slog.Duration("all", waited+took.last.Sub(began)))...)
	return nil
}

// acquireStartSlot downloads the files that an instance boots from and waits for one of the queue's slots for slow
// work. So neither large images nor slow VMs delay the work on other instances. It returns the instance as it is
// afterwards, or nil if it is no longer to be started; the change of its row then causes another call of reconcile.
func (c *Controller) acquireStartSlot(ctx context.Context, i *records.Instance) (*records.Instance, error) {
	source := i.Source
	var slow []string // the volumes that may take long to open
	for n, id := range volumesOf(i) {
		v, err := c.cfg.Hosting.Volume(kv.AllowStale(ctx, true), i.Account, id)
		if err != nil {
			return nil, err
		}
		if v.Host == c.cfg.Host && (v.Creating || v.Pool != "") {
			slow = append(slow, id)
		}
		if n == 0 && v.Pool != "" { // the root volume has no backing file
			source.Disk = records.Blob{}
		}
	}
	fetch := !c.cfg.Files.hasImage(&source)
	if fetch {
		if err := controller.Idle(ctx, func() error { return c.cfg.Files.fetchImage(ctx, &source) }); err != nil {
			return nil, err
		}
	}
	for _, id := range slow {
		fetch = true
		_, err := c.waitFor(ctx, i, func(now *records.Instance) bool { return now.Desired != records.Running },
			func(ctx context.Context) error { return c.cfg.Volumes.Create(ctx, i.Account, id) })
		if err != nil {
			return nil, err
		}
	}
	waited, err := controller.AcquireSlow(ctx)
	// If nothing had to wait, the record need not be read again.
	if err != nil || !waited && !fetch {
		return i, err
	}
	now, err := c.cfg.Hosting.InstanceOn(ctx, c.cfg.Host, i.ID)
	if err != nil || now == nil || now.Desired != records.Running || now.Boot != i.Boot {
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

// createVM creates the disks, the taps and the VM, and starts the VM paused.
func (c *Controller) createVM(ctx context.Context, i *records.Instance, took *steps) error {
	spec := vm.NewSpec(i, c.cfg.CPUOf)
	if err := c.cfg.Volumes.FreezeWhileOff(ctx, i); err != nil {
		return err
	}
	release, err := c.cfg.Volumes.Lock(ctx, volumesOf(i)...)
	if err != nil {
		return err
	}
	defer release()
	warm, err := c.cfg.Files.prepare(ctx, i, spec)
	if err != nil {
		return err
	}
	took.done("disks")
	queues := hypervisor.QueuesFor(spec.VCPUs)
	// Saved memory needs the NIC queue count that it was saved with.
	if i.Hibernated && c.cfg.Files.hasMemory(i.ID) {
		saved, err := c.cfg.Files.savedHardware(i.ID)
		if err != nil {
			return err
		}
		queues = saved.Queues
	}
	if err := c.cfg.Network.PrepareTaps(ctx, i.ID, spec, queues); err != nil {
		return err
	}
	took.done("network")
	if restored, err := c.cfg.Files.restore(ctx, i, spec, warm); restored || err != nil {
		took.done("restore")
		return err
	}
	if err := c.cfg.Hypervisor.Define(ctx, spec); err != nil {
		return fmt.Errorf("define the VM: %w", err)
	}
	took.done("define")
	if err := c.cfg.Hypervisor.Start(ctx, i.ID); err != nil {
		return fmt.Errorf("start the VM: %w", err)
	}
	took.done("start")
	return nil
}

// isPermanent reports whether another try would fail in the same way. The instance is then reported as failed at once.
func isPermanent(err error) bool {
	return errors.Is(err, hypervisor.ErrInvalid) || errors.Is(err, hypervisor.ErrNoCapacity) ||
		errors.Is(err, hypervisor.ErrForeign) ||
		errors.Is(err, imagecache.ErrUnusable) || records.Problem(err) != ""
}
