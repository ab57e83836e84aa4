package instance

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/core/host/agent/volume"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// Migrating an instance
//
// An instance has to leave its host with its volumes and, if it runs, with its memory and its network connections.
// Either host may die at any point, any call may time out, and a commit may take effect although its caller saw an
// error. The guest must never run on both hosts, and must never continue from memory that is older than its disks.
//
// Invariants:
//
//  1. The guest may run only on the host that the record names. One commit, compute's FinishMove, changes the host of
//     the instance and of all its volumes. The transfer ends with both VMs paused, and the target resumes its VM only
//     when its own reconcile reads that the instance is there.
//  2. Each attempt has a number. The target accepts only calls with the number in the record, and FinishMove succeeds
//     only for that number. The source ends the attempt by a commit before it resumes its guest (abortMigration), so a
//     FinishMove that was still in flight can no longer take effect.
//  3. The source holds the locks of all volumes throughout an attempt, and begins none while a snapshot or a
//     modification is pending. So only the guest and the migration itself change the files.
//  4. Both ends write a marker file before any memory is transferred. If an instance with that marker is to be
//     started, its VM is discarded and the guest boots, because the other end may have written to the disks since
//     (dropMigrated).
//
// The steps of an attempt (tryMigration):
//
//  1. The target becomes the mirror host of each volume. Mirrored volumes are brought in sync, and from then on every
//     write reaches both hosts.
//  2. A volume without a mirror is frozen and sent while the guest runs, in rounds, until its top layer is small.
//  3. The hypervisor sends the memory, and leaves the guest paused. The tracked connections and the top layers follow.
//  4. The end of the console log is sent, and for a hibernated instance the saved memory.
//  5. FinishMove is committed. The target then resumes the guest, and the source removes what is left.
//
// An instance that does not run skips the rounds and the memory. After migrationTries failures the source reports the
// failure, and compute decides whether the instance is stopped, transferred and started again.
//
// It would be simpler to let the target resume the guest as soon as it has the memory, as hypervisors do by default.
// But if the last acknowledgement is lost, the source cannot tell whether the target runs. It would have to choose
// between risking two guests and risking none. The metadata store gives both hosts the same outcome.

// A migration that fails is tried migrationTries times, with migrationRetryPause after each attempt. That is long
// enough to see that the other host is gone.
const (
	migrationTries      = 3
	migrationRetryPause = 2 * time.Second
)

// migrate moves an instance from this host to i.MoveTo.
func (c *Controller) migrate(ctx context.Context, i *records.Instance, m *hypervisor.VM) error {
	for _, id := range volumesOf(i) {
		defer c.cfg.Volumes.Enqueue(volume.ID(id), false) // their mirrors may no longer be needed
	}
	switch {
	case on(m) && (!c.cfg.Files.migratesLive() || i.State != records.Running):
		return c.cfg.Hosting.FailMove(ctx, i, "the hypervisor cannot migrate it")
	case on(m) && m.State == hypervisor.StatePaused: // possibly paused by an interrupted migration
		_, err := c.abortMigration(ctx, i)
		return errors.Join(err, pause(ctx, pollEvery))
	case i.State == records.Running && (!on(m) || m.State != hypervisor.StateRunning):
		return c.checkRunning(ctx, i, m)
	case i.DevicesChanging():
		return c.changeDevices(ctx, i, on(m))
	}
	for try := 1; ; try++ {
		seen := i
		changed := func(now *records.Instance) bool { return !sameMigration(seen, now) }
		interrupted, failed := c.waitFor(ctx, seen, changed, func(ctx context.Context) error {
			// Limit concurrency, because a tenant can cause any number of migrations by starting instances that no
			// longer fit their host.
			return c.migrations.Do(ctx, func() error { return c.tryMigration(ctx, seen) })
		})
		// A snapshot or a modification is pending. That does not count as an attempt.
		if errors.Is(failed, volume.ErrBusy) {
			c.queue.Add(ID(i.ID))
			return pause(ctx, pollEvery)
		}
		var err error
		// Always end the attempt; after a success, i is nil. Retry only a failure of a migration that is still wanted.
		if i, err = c.abortMigration(ctx, i); err != nil || i == nil || failed == nil || interrupted ||
			!sameMigration(seen, i) {
			return err
		}
		c.log.Warn("instance migration failed", "instance", i.ID, "to", i.MoveTo, "try", try, "err", failed)
		if err := pause(ctx, migrationRetryPause); err != nil {
			return err
		}
		if try == migrationTries {
			return c.cfg.Hosting.FailMove(ctx, i, fmt.Sprintf("%.300s", failed))
		}
	}
}

func sameMigration(a, b *records.Instance) bool {
	return a.MoveTo == b.MoveTo && a.Boot == b.Boot && a.State == b.State && a.Hibernated == b.Hibernated &&
		slices.Equal(a.Disks, b.Disks) && slices.Equal(a.InterfaceChanges, b.InterfaceChanges)
}

// pause waits without holding a worker slot.
func pause(ctx context.Context, d time.Duration) error {
	return controller.Idle(ctx, func() error {
		controller.Sleep(ctx, d)
		return ctx.Err()
	})
}

// abortMigration aborts the current migration attempt and resumes the guest. If the instance has already moved, it
// returns nil without resuming.
func (c *Controller) abortMigration(ctx context.Context, seen *records.Instance) (*records.Instance, error) {
	if err := c.cfg.Hosting.RetryMove(ctx, seen); err != nil {
		return nil, err
	}
	i, err := c.cfg.Hosting.InstanceOn(ctx, c.cfg.Host, seen.ID)
	if err != nil || i == nil || seen.State != records.Running || i.Boot != seen.Boot {
		return i, err
	}
	return i, c.resume(ctx, i)
}

// tryMigration copies the volumes of an instance, and its memory if it runs, and hands it over.
func (c *Controller) tryMigration(ctx context.Context, i *records.Instance) error {
	for _, id := range volumesOf(i) { // no snapshot begins during a migration
		if err := c.cfg.Volumes.CheckIdle(ctx, i.Account, id); err != nil {
			return err
		}
	}
	release, err := c.cfg.Volumes.Lock(ctx, volumesOf(i)...)
	if err != nil {
		return err
	}
	defer release()
	var unmirrored []*records.Volume
	for _, id := range volumesOf(i) {
		v, err := c.prepareVolume(ctx, i, id)
		if err != nil {
			return err
		}
		if !v.Mirrored {
			unmirrored = append(unmirrored, v)
		}
	}
	if i.State == records.Running {
		if err = c.saveVariables(ctx, i, false); err == nil {
			err = c.cfg.Files.sendVM(ctx, i, unmirrored)
		}
	} else {
		err = c.cfg.Volumes.SendFinal(ctx, unmirrored, nil)
	}
	if err == nil {
		err = c.cfg.Files.sendDirectory(ctx, i)
	}
	if err != nil {
		return err
	}
	return c.cfg.Hosting.FinishMove(ctx, i)
}

// prepareVolume makes a migration target the mirror host of a volume, and syncs the mirror.
func (c *Controller) prepareVolume(ctx context.Context, i *records.Instance, id string) (*records.Volume, error) {
	if i.State != records.Running {
		if err := c.cfg.Files.keepVolume(i.ID, id); err != nil {
			return nil, err
		}
	}
	v, err := c.cfg.Volumes.PrepareMigration(ctx, i.Account, id)
	switch {
	case err != nil:
	case v.MirrorHost != i.MoveTo:
		err = fmt.Errorf("the volume %s cannot leave its host", id)
	case i.State == records.Running && (v.MultiAttach || c.cfg.Files.holdsVolume(i.ID, id)):
		err = fmt.Errorf("the volume %s cannot move while it is in use", id)
	case v.Mirrored:
		err = c.cfg.Volumes.SyncMirror(ctx, v)
	}
	return v, err
}

// receive handles an instance that migrates to this host. The source host does the work; a VM from a failed migration
// is removed.
func (c *Controller) receive(ctx context.Context, i *records.Instance, m *hypervisor.VM) error {
	if m == nil || i.State == records.Running {
		return nil
	}
	// Keep the instance's directory, which may already have been transferred.
	return errors.Join(vm.Remove(ctx, c.cfg.Hypervisor, i.ID), c.cfg.Network.Unplug(ctx, i.ID))
}
