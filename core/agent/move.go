package agent

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// A move that fails is tried moveTries times, with movePause after each. That is long enough to see that the other host is gone.
const (
	moveTries = 3
	movePause = 2 * time.Second
)

// errBusy means that a move has to wait for a volume.
var errBusy = errors.New("agent: a volume has other work")

// move brings an instance of this host to i.MoveTo.
func (a *Agent) move(ctx context.Context, i *compute.Instance, m *hypervisor.Machine) error {
	for _, id := range volumesOf(i) {
		defer addVolume(a.queue.add, id) // their copies may no longer be needed
	}
	switch {
	case on(m) && (!a.cfg.Disks || i.State != compute.Running):
		return a.cfg.Compute.FailMove(ctx, i, "the hypervisor cannot migrate it")
	case on(m) && m.State == hypervisor.StatePaused: // perhaps by a migration that was cut off
		_, err := a.takeBack(ctx, i)
		return errors.Join(err, a.pause(ctx, i.ID, lookEvery))
	case i.State == compute.Running && (!on(m) || m.State != hypervisor.StateRunning):
		return a.checkRunning(ctx, i, m)
	case hasDiskWork(i):
		return a.changeDisks(ctx, i, on(m))
	}
	for try := 1; ; try++ {
		seen := i
		brokenOff, failed := a.waitFor(ctx, seen, func(now *compute.Instance) bool { return !sameMove(seen, now) },
			func(ctx context.Context) error { return a.tryMove(ctx, seen) })
		if errors.Is(failed, errBusy) {
			a.queue.add(i.ID)
			return a.pause(ctx, i.ID, lookEvery)
		}
		var err error
		if i, err = a.takeBack(ctx, i); err != nil || i == nil || failed == nil || brokenOff || !sameMove(seen, i) {
			return err
		}
		a.log.Warn("an instance has not moved", "instance", i.ID, "to", i.MoveTo, "try", try, "err", failed)
		if err := a.pause(ctx, i.ID, movePause); err != nil {
			return err
		}
		if try == moveTries {
			return a.cfg.Compute.FailMove(ctx, i, fmt.Sprintf("%.300s", failed))
		}
	}
}

func sameMove(a, b *compute.Instance) bool {
	return a.MoveTo == b.MoveTo && a.Boot == b.Boot && a.State == b.State && a.Hibernated == b.Hibernated && slices.Equal(a.Disks, b.Disks)
}

// pause waits without a slot of the queue.
func (a *Agent) pause(ctx context.Context, key string, d time.Duration) error {
	return a.queue.idle(key, func() error {
		sleep(ctx, d)
		return ctx.Err()
	})
}

// takeBack settles whether an instance has left, and returns nil if so. Only otherwise does it let the guest run on.
func (a *Agent) takeBack(ctx context.Context, seen *compute.Instance) (*compute.Instance, error) {
	if err := a.cfg.Compute.RetryMove(ctx, seen); err != nil {
		return nil, err
	}
	i, err := a.cfg.Compute.Get(ctx, a.cfg.Host, seen.ID)
	if err != nil || i == nil || seen.State != compute.Running || i.Boot != seen.Boot {
		return i, err
	}
	return i, a.resume(ctx, i)
}

// tryMove copies the volumes of an instance, and its memory if it runs, and hands it over.
func (a *Agent) tryMove(ctx context.Context, i *compute.Instance) error {
	for _, id := range volumesOf(i) { // no snapshot begins during a move
		v, err := a.ownVolume(ctx, i.Account, id)
		if errors.Is(err, errElsewhere) || err == nil && (len(v.Pending) > 0 || v.Modifying()) {
			return errBusy
		} else if err != nil {
			return err
		}
	}
	release, err := a.locks.acquire(ctx, nil, volumesOf(i)...)
	if err != nil {
		return err
	}
	defer release()
	var plain []*compute.Volume // those without a mirror
	for _, id := range volumesOf(i) {
		v, err := a.prepareMove(ctx, i, id)
		if err != nil {
			return err
		}
		if !v.Mirrored {
			plain = append(plain, v)
		}
	}
	if i.State == compute.Running {
		err = a.migrate(ctx, i, plain)
	} else {
		err = a.sendLast(ctx, plain, nil)
	}
	if err == nil {
		err = a.sendFolder(ctx, i)
	}
	if err != nil {
		return err
	}
	return a.cfg.Compute.FinishMove(ctx, i)
}

// prepareMove makes the host that an instance moves to the second host of a volume, and brings its mirror there.
func (a *Agent) prepareMove(ctx context.Context, i *compute.Instance, id string) (*compute.Volume, error) {
	if i.State != compute.Running {
		if err := a.keepVolume(i.ID, id); err != nil {
			return nil, err
		}
	}
	v, err := a.ownVolume(ctx, i.Account, id)
	if err != nil {
		return nil, err
	}
	if !v.Made || a.hasFiles(v) != nil {
		if _, err := a.openVolume(ctx, i.Account, id); err != nil {
			return nil, err
		}
	}
	switch v, err = a.cfg.Compute.PlaceVolume(ctx, v); {
	case err != nil:
	case v.Second != i.MoveTo:
		err = fmt.Errorf("the volume %s cannot leave its host", id)
	case i.State == compute.Running && (v.MultiAttach || exists(a.oldVolumePath(i.ID, id))):
		err = fmt.Errorf("the volume %s cannot move while it is in use", id)
	case v.Mirrored:
		err = a.syncMirror(ctx, v)
	}
	return v, err
}

// sendLast brings the copies of volumes that nothing writes to in sync. The files named in equal are there already.
func (a *Agent) sendLast(ctx context.Context, all []*compute.Volume, equal []string) error {
	for _, v := range all {
		if err := a.sendFiles(ctx, v, equal, true); err != nil {
			return err
		}
	}
	return nil
}

// receive handles an instance that moves to this host. Its host does the work; a machine from a failed migration is removed.
func (a *Agent) receive(ctx context.Context, i *compute.Instance, m *hypervisor.Machine) error {
	if m == nil || i.State == compute.Running {
		return nil
	}
	return errors.Join(a.removeMachine(ctx, i.ID), a.unplug(ctx, i.ID)) // its folder may have arrived
}
