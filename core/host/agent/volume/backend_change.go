package volume

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"strings"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Moving a volume to another backend
//
// A VM switches from the source to the copy in one step (the pivot), and the record does so in another. The server or
// the host may die in between, and a commit may take effect although its caller saw an error.
//
// Invariants:
//
//  1. The data that the record names has every flushed write. So a start or a failover needs only the record.
//  2. To keep that true, the guest is paused from before the pivot until the record names the copy. Meanwhile both have
//     the same content. The instance's controller resumes no guest before LockGuest and SettleGuest have returned.
//  3. Each attempt has a number, which is part of the copy's name. The record can switch only to its current attempt,
//     and a change of the volume's host ends that attempt.
//  4. An attempt holds the volume's lock. Whoever gets the lock after an attempt with an unknown outcome first settles
//     it by a commit: the record switches if the VM has pivoted, and otherwise the attempt ends. So nothing writes to
//     the source while a switch may still take effect.
//
// An attempt yields to any caller that needs the volume, and the next one starts from the beginning.
//
// It would be simpler to pivot a running guest and to record that afterwards. But if the host died in between, no other
// host could tell which data has the last writes. Having QEMU write to both until the commit does not help either: it
// passes no flush on to the target, and acknowledges writes that have failed there.

const (
	// A change fails after changeTries attempts in a row have failed. The pause grows by changePause each time.
	changeTries = 4
	changePause = 2 * time.Second
	// progressEvery is the shortest interval between two reports of progress.
	progressEvery = 2 * time.Second
	// switchTimeout limits each step for which the guest is paused.
	switchTimeout = 20 * time.Second
)

// FindAttempts notes the attempts that an earlier agent may have left. Call it before any other method.
func (c *Controller) FindAttempts(ctx context.Context) error {
	all, err := c.cfg.Compute.Hosting.VolumesOn(ctx, c.cfg.Host)
	for id, v := range all {
		if !v.Change.IsZero() {
			c.unsettled.Store(id, v)
		}
	}
	return err
}

// LockGuest keeps volumes from pausing the guest of an instance to switch their backends.
func (c *Controller) LockGuest(ctx context.Context, instance string) (release func(), err error) {
	return c.guests.Acquire(ctx, nil, instance)
}

// SettleGuest returns nil once a paused guest may run, because its VM uses the data that the records of its volumes
// name. The caller holds LockGuest.
func (c *Controller) SettleGuest(ctx context.Context, instance string) error {
	for _, value := range c.unsettled.Range {
		if v := value.(*records.Volume); v.Instance == instance {
			release, err := c.acquire(ctx, nil, v.ID)
			if err != nil {
				return err
			}
			release()
		}
	}
	return nil
}

// acquire takes the locks of volumes, and settles their attempts.
func (c *Controller) acquire(ctx context.Context, yield func(), volumes ...string) (release func(), err error) {
	if release, err = c.locks.Acquire(ctx, yield, volumes...); err != nil {
		return nil, err
	}
	for _, id := range volumes {
		if err := c.settle(ctx, id); err != nil {
			release()
			return nil, err
		}
	}
	return release, nil
}

// settle ends the attempt of a volume, if its outcome is unknown. The caller holds the volume's lock.
func (c *Controller) settle(ctx context.Context, id string) error {
	value, ok := c.unsettled.Load(id)
	if !ok {
		return nil
	}
	if err := c.endAttempt(kv.AllowStale(ctx, false), value.(*records.Volume)); err != nil {
		return fmt.Errorf("end the copying of %s to another backend: %w", id, err)
	}
	c.unsettled.Delete(id)
	return nil
}

func (c *Controller) endAttempt(ctx context.Context, seen *records.Volume) error {
	hv, serial := c.cfg.Hypervisor, vm.DiskSerial(seen.ID)
	open, err := openFiles(ctx, hv, seen.Instance, seen.ID)
	if len(open) > 0 {
		if err = hv.EndCopy(ctx, seen.Instance, serial); err == nil {
			open, err = openFiles(ctx, hv, seen.Instance, seen.ID)
		}
	}
	if err != nil {
		return err
	}
	v, err := c.cfg.Compute.Hosting.Volume(ctx, seen.Account, seen.ID)
	if err == nil && v.Host == c.cfg.Host && v.Change.Attempt != 0 {
		step := records.ChangeAbort
		if copyNumber(open) == v.Change.Attempt {
			step = records.ChangeSwitch
			// The guest's flushes have reached only the source.
			if err := hv.FlushDisk(ctx, seen.Instance, serial); err != nil {
				return err
			}
		}
		v, err = c.reportStep(ctx, v, step)
	}
	switch {
	case errs.KindOf(err) == errs.NotFound:
		return nil
	case err == nil && copyNumber(open) > v.Copy:
		c.log.Error("powering off a guest whose volume failed over while it switched to another backend",
			"instance", seen.Instance, "volume", v.ID)
		return hv.Destroy(ctx, seen.Instance)
	}
	return err
}

// copyNumber returns the number in the records.Volume.DataName of the first source, or 0 if there is none.
func copyNumber(sources []string) (n uint32) {
	if len(sources) > 0 {
		_, rest, _ := strings.Cut(path.Base(sources[0]), ".copy")
		_, _ = fmt.Sscanf(rest, "%d", &n)
	}
	return n
}

// reportStep reports a step, and returns the record from afterwards.
func (c *Controller) reportStep(
	ctx context.Context, v *records.Volume, step records.ChangeStep,
) (*records.Volume, error) {
	if err := c.cfg.Compute.Hosting.ChangeBackend(ctx, v, step, ""); err != nil {
		return nil, err
	}
	return c.cfg.Compute.Hosting.Volume(ctx, v.Account, v.ID)
}

// changeBackend takes the next step of a volume's move to another backend.
func (c *Controller) changeBackend(ctx context.Context, v *records.Volume) error {
	switch {
	case v.Change.Spare:
		return c.removeSpare(ctx, v)
	case !v.ReadyToCopy():
		return nil
	}
	copying, yield := context.WithCancel(ctx)
	defer yield()
	err := c.copies.Do(copying, func() error { return c.attempt(copying, yield, v) })
	switch {
	case err == nil, errors.Is(err, ErrNotOnHost):
		c.failures.Delete(v.ID)
		return nil
	case copying.Err() != nil, errors.Is(err, ErrBusy):
		controller.Sleep(ctx, time.Second)
		c.snapshots.Add(ID(v.ID))
		return nil
	}
	before, _ := c.failures.LoadOrStore(v.ID, 0)
	tries := before.(int) + 1
	c.log.Warn("cannot move a volume to another backend", "volume", v.ID, "to", v.Change.To, "try", tries, "err", err)
	if tries < changeTries {
		c.failures.Store(v.ID, tries)
		// The guest goes on meanwhile, and a partial copy may be filling the disk.
		err = errors.Join(err, c.removeSpare(ctx, v))
		controller.Sleep(ctx, time.Duration(tries)*changePause) // the commits would trigger an immediate retry
		return err
	}
	c.failures.Delete(v.ID)
	return c.cfg.Compute.Hosting.ChangeBackend(ctx, v, records.ChangeFail, changeProblem(err))
}

// changeProblem returns the reason for a failed change that the volume's owner gets to see.
func changeProblem(err error) string {
	switch {
	case errors.Is(err, syscall.ENOSPC):
		return "There is insufficient space for a copy of the volume"
	case errors.Is(err, hypervisor.ErrOutrun):
		return "The instance writes faster than the volume can be copied. Try again when it writes less"
	}
	return cmp.Or(records.Problem(err),
		"The volume could not be copied to its new storage. Ask the operator for the cause")
}

// attempt copies a volume, and switches to the copy.
func (c *Controller) attempt(ctx context.Context, yield func(), v *records.Volume) (err error) {
	release, err := c.acquire(ctx, yield, v.ID)
	if err != nil {
		return err
	}
	defer release()
	if v, err = c.reportStep(ctx, v, records.ChangeBegin); err != nil {
		return err
	}
	if v.Host != c.cfg.Host || v.Change.Attempt == 0 {
		return ErrBusy
	}
	live, step, err := c.cfg.Files.copyData(ctx, v, c.progressOf(ctx, *v))
	if err == nil && live {
		var unlock func()
		if unlock, err = c.LockGuest(ctx, v.Instance); err == nil {
			defer unlock()
			return c.pivot(context.WithoutCancel(ctx), v)
		}
	}
	c.unsettled.Store(v.ID, v)
	if err == nil {
		err = c.cfg.Compute.Hosting.ChangeBackend(ctx, v, step, "")
	}
	return errors.Join(err, c.settle(ctx, v.ID))
}

func (c *Controller) progressOf(ctx context.Context, v records.Volume) func(percent int) {
	reported := time.Now()
	return func(percent int) {
		if percent <= v.Change.Percent || time.Since(reported) < progressEvery {
			return
		}
		reported, v.Change.Percent = time.Now(), percent
		if err := c.cfg.Compute.Hosting.ChangeBackend(ctx, &v, records.ChangeProgress, ""); err != nil {
			c.log.Debug("cannot report the progress of a volume's modification", "volume", v.ID, "err", err)
		}
	}
}

// pivot switches a VM and the record to the copy. If the outcome is unknown, it leaves the guest paused for the
// instance's controller. The caller holds the volume's lock and LockGuest.
func (c *Controller) pivot(ctx context.Context, v *records.Volume) error {
	c.unsettled.Store(v.ID, v)
	ctx, cancel := context.WithTimeout(ctx, 3*switchTimeout)
	defer cancel()
	hv := c.cfg.Hypervisor
	// Do not pause the guest for a commit that cannot succeed, nor resume one that was paused for another reason.
	_, unread := c.reporter.localVolume(ctx, v.Account, v.ID)
	if m, err := hv.Get(ctx, v.Instance); unread != nil || err != nil || m.State != hypervisor.StateRunning {
		return cmp.Or(c.settle(ctx, v.ID), ErrBusy)
	}
	began := time.Now()
	failed := hv.Pause(ctx, v.Instance)
	if failed == nil {
		pivoting, cancel := context.WithTimeout(ctx, switchTimeout)
		defer cancel()
		failed = hv.PivotDisk(pivoting, v.Instance, vm.DiskSerial(v.ID))
	}
	if err := c.settle(ctx, v.ID); err != nil {
		return errors.Join(failed, err)
	}
	if err := errors.Join(failed, hv.Resume(ctx, v.Instance)); err != nil {
		return err
	}
	c.log.Info("a volume in use has moved to another backend", "volume", v.ID, "to", v.Change.To,
		"paused", time.Since(began))
	return nil
}

// removeSpare removes what an attempt has left: the source after a switch, and otherwise the copy.
func (c *Controller) removeSpare(ctx context.Context, v *records.Volume) error {
	release, err := c.acquire(ctx, nil, v.ID)
	if err != nil {
		return err
	}
	defer release()
	if v, err = c.reporter.localVolume(ctx, v.Account, v.ID); err != nil || !v.Change.Spare {
		return err
	}
	if v.Change.Attempt != 0 { // the commit that began it has taken effect after an error
		c.unsettled.Store(v.ID, v)
		return c.settle(ctx, v.ID)
	}
	if err := c.cfg.Files.removeSpare(ctx, v); err != nil {
		return err
	}
	return c.cfg.Compute.Hosting.ChangeBackend(ctx, v, records.ChangeCleaned, "")
}
