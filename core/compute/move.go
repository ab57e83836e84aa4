package compute

import (
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/schedule"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A move begins when a commit sets MoveTo and reserves room there. The host that has the instance copies it, and calls
// FinishMove or FailMove. The guest may run only on Host, so never on both.

// maxMoves is how many instances leave a draining host at a time.
const maxMoves = 2

// changeInstance calls f with an instance as it is now, unless it was started or moved since it was seen.
func (s *Service) changeInstance(ctx context.Context, seen *Instance, f func(*change, *Instance) (changed bool, err error)) error {
	return s.transact(ctx, "compute.Move", func(v kv.View, b *kv.Batch) error {
		i, rev, err := getInstance(v, seen.Account, seen.ID)
		if err != nil || i.Host != seen.Host || i.Boot != seen.Boot || i.MoveTo != seen.MoveTo || i.MoveNumber != seen.MoveNumber {
			return ignoreAbsent(err)
		}
		before, c := *i, s.begin(v, b, i.Account)
		if changed, err := f(c, i); err != nil || !changed {
			return err
		}
		if err := c.put(&before, rev, i); err != nil {
			return err
		}
		return c.finish()
	})
}

// drain begins the next moves from a host.
func (s *Service) drain(ctx context.Context, h *HostUse) error {
	all, err := s.Bound(ctx, h.ID)
	staying := slices.DeleteFunc(slices.Clone(all), func(i *Instance) bool { return i.MoveTo != "" })
	moving := len(all) - len(staying)
	for _, i := range staying {
		if moving >= maxMoves || i.FailedDrain == h.Drained {
			continue
		}
		err = errors.Join(err, s.changeInstance(ctx, i, func(c *change, i *Instance) (bool, error) {
			if i.State != Running && i.State != Stopped || i.Imaging != "" || slices.ContainsFunc(i.Disks, func(d Disk) bool { return d.State != "" }) {
				return false, nil
			}
			why, err := c.beginMove(i)
			if why == "" {
				moving++
			}
			changed := why == "" || why != i.MoveError
			i.MoveError = why
			return changed, err
		}))
	}
	return errors.Join(err, s.transact(ctx, "compute.Drain", func(v kv.View, b *kv.Batch) error {
		return s.begin(v, b, "").drainVolumes(h.ID)
	}))
}

// beginMove chooses another host for an instance, or says why it has to stay.
func (c *change) beginMove(i *Instance) (why string, err error) {
	if why, err := c.immovable(i); why != "" || err != nil {
		return why, err
	}
	r, err := c.requirements(i)
	if err != nil {
		return "", err
	}
	r.Leaving, r.Hypervisor = i.Host, c.host(i.Host).Hypervisor
	if r.Prefer, err = c.recoveryHost(i); err != nil {
		return "", err
	}
	if !i.active() {
		r.VCPUs, r.MemoryMiB = 0, 0
	}
	n, err := schedule.Pick(c.hosts, r)
	if err != nil {
		return "no other host fits: " + err.Error(), nil
	}
	c.hosts[n].Take(r)
	i.MoveTo = c.hosts[n].ID
	i.MoveNumber++
	return "", nil
}

// FinishMove gives an instance to the host that it moves to. It does nothing if the move was cancelled since the instance was
// seen, and cancels it if the instance has other volumes by now.
func (s *Service) FinishMove(ctx context.Context, seen *Instance) error {
	return s.changeInstance(ctx, seen, func(c *change, i *Instance) (bool, error) {
		if i.MoveTo == "" {
			return false, nil
		}
		if !slices.EqualFunc(i.Disks, seen.Disks, func(a, b Disk) bool { return a.Volume == b.Volume }) {
			return true, c.cancelMove(i)
		}
		from := i.Host
		i.Host, i.MoveTo, i.MoveError = i.MoveTo, "", ""
		return true, c.moveVolumes(i, from, i.Host, false)
	})
}

// FailMove says that an instance cannot move as it is. A running one is stopped, moved and started, and keeps its addresses.
// Another one stays where it is until its host is drained again.
func (s *Service) FailMove(ctx context.Context, seen *Instance, why string) error {
	return s.changeInstance(ctx, seen, func(c *change, i *Instance) (bool, error) {
		from, err := getHost(c.v, i.Host)
		if err != nil || i.MoveTo == "" {
			return false, err
		}
		if err := c.loadHosts(); err != nil {
			return false, err
		}
		i.MoveError = why
		if to := c.host(i.MoveTo); to == nil || !to.Up || to.Silent { // no reason to stop a guest
			return true, c.cancelMove(i)
		}
		if i.State != Running || !from.Draining {
			i.FailedDrain = from.Drained
			return true, c.cancelMove(i)
		}
		i.enter(Stopping, c.now)
		i.Desired, i.Restart = Stopped, true
		i.MoveNumber++
		i.Reason, i.TransText = reason(ReasonScheduledStop, "Stopped for maintenance of its host; it starts again on another one"), ReasonScheduledStop
		return true, nil
	})
}

// cancelMove leaves an instance on its host. A pending one is stopped if it cannot start there.
func (c *change) cancelMove(i *Instance) error {
	if i.MoveTo = ""; i.State != Pending {
		return nil
	}
	r, err := c.requirements(i)
	if err == nil {
		err = c.reserve(i, i.Host, r.Apart)
	}
	if errs.ReasonOf(err) != NoCapacity {
		return err
	}
	i.markStopped(c.now, reason(ReasonNoCapacity, "Insufficient capacity to satisfy instance request"))
	return c.network().StopInstance(i.ID)
}
