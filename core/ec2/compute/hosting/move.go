package hosting

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// A move (an instance migration) begins when a commit sets MoveTo and reserves capacity there. The host that has the
// instance copies it, and calls FinishMove or FailMove. The guest may run only on Host, so never on both.

// maxMoves is how many instances leave a draining host at a time. If one account has all of these moves, an instance of
// another account need not wait for them.
const maxMoves = 2

func instanceAccount(i *records.Instance) string { return i.Account }

func volumeAccount(d *records.Volume) string { return d.Account }

// updateInstance applies f to the instance's current record in a transaction, unless the instance was started or moved
// after observed was read.
func (s *Service) updateInstance(
	ctx context.Context, observed *records.Instance, f func(*records.Tx, *records.Instance) (changed bool, err error),
) error {
	ctx = withReserve(ctx)
	return s.store.Update(ctx, "compute.Move", func(v kv.View, b *kv.Batch) error {
		i, rev, err := records.GetInstance(v, observed.Account, observed.ID)
		if err != nil || i.Host != observed.Host || i.Boot != observed.Boot || i.MoveTo != observed.MoveTo ||
			i.MoveNumber != observed.MoveNumber {
			return records.IgnoreNotFound(err)
		}
		before, tx := *i, s.store.Begin(v, b, i.Account)
		if changed, err := f(tx, i); err != nil || !changed {
			return err
		}
		if err := tx.PutInstance(&before, rev, i); err != nil {
			return err
		}
		return tx.Finish()
	})
}

// drain starts the next migrations off a host, round-robin across accounts.
func (s *Service) drain(ctx context.Context, h *records.HostUsage) error {
	all, err := s.InstancesOn(ctx, h.ID)
	var moving, staying []*records.Instance
	accounts := map[string]bool{} // only those that have a move
	for _, i := range all {
		if i.MoveTo != "" {
			moving, accounts[i.Account] = append(moving, i), true
		} else {
			staying = append(staying, i)
		}
	}
	for _, i := range controller.RoundRobin(slices.Concat(moving, staying), instanceAccount) {
		free := len(moving) < maxMoves || len(accounts) < maxMoves && !accounts[i.Account]
		// A matching FailedDrain means that the instance already failed to move during this drain.
		if !free || i.MoveTo != "" || i.FailedDrain == h.DrainedAt {
			continue
		}
		err = errors.Join(err, s.updateInstance(ctx, i, func(tx *records.Tx, i *records.Instance) (bool, error) {
			if i.State != records.Running && i.State != records.Stopped || i.Imaging != "" || i.DevicesChanging() {
				return false, nil
			}
			// why is the reason that the instance must stay, or "" if the move has begun.
			why, err := placement.BeginMove(tx, i)
			if why == "" {
				moving, accounts[i.Account] = append(moving, i), true
			}
			changed := why == "" || why != i.MoveError
			i.MoveError = why
			return changed, err
		}))
	}
	ctx = withReserve(ctx)
	return errors.Join(err, s.store.Update(ctx, "compute.Drain", func(v kv.View, b *kv.Batch) error {
		return s.drainVolumes(s.store.Begin(v, b, ""), h.ID)
	}))
}

// FindInstance returns an instance of any account that is assigned to a host.
func (s *Service) FindInstance(ctx context.Context, id string) (i *records.Instance, err error) {
	err = s.store.View(ctx, func(v kv.View) error {
		return s.store.EachHost(v, func(h *records.Host) error {
			var bound records.Assignment
			_, err := records.Get(v, records.AssignmentRow(h.ID, id), &bound)
			if err == nil {
				i, _, err = records.GetInstance(v, bound.Account, id)
			}
			return records.IgnoreNotFound(err)
		})
	})
	if err == nil && i == nil {
		err = errs.New(errs.NotFound, "", "no host has the instance %q", errs.Clip(id))
	}
	return i, err
}

// Migrate begins to move an instance to a host, unless it is there or on its way. A running instance migrates live,
// and keeps running on its host if that fails.
func (s *Service) Migrate(ctx context.Context, account, id, to string) error {
	return s.store.Update(ctx, "compute.Migrate", func(v kv.View, b *kv.Batch) error {
		i, rev, err := records.GetInstance(v, account, id)
		if err != nil || cmp.Or(i.MoveTo, i.Host) == to {
			return err
		}
		before, tx := *i, s.store.Begin(v, b, account)
		why, err := whyNotNow(tx, i)
		if why == "" && err == nil {
			why, err = placement.BeginMoveTo(tx, i, to)
		}
		if err != nil {
			return err
		} else if why != "" {
			return errs.New(errs.Conflict, "", "%s cannot migrate: %s", id, why)
		}
		i.MoveError = ""
		if err := tx.PutInstance(&before, rev, i); err != nil {
			return err
		}
		return tx.Finish()
	})
}

// whyNotNow returns why the state of an instance or of its host rules out a migration, or "".
func whyNotNow(tx *records.Tx, i *records.Instance) (string, error) {
	switch from, err := tx.Host(i.Host); {
	case from == nil || !from.Up || from.Unresponsive:
		return "its host is not up", err
	case i.MoveTo != "":
		return "it is migrating to another host; wait until that has ended", nil
	case i.State != records.Running && i.State != records.Stopped:
		return "it is " + i.State.String() + "; it must be running or stopped", nil
	case i.Imaging != "":
		return "an image of it is being created; try again later", nil
	case i.DevicesChanging():
		return "a volume or a network interface is being attached or detached; try again later", nil
	}
	return "", nil
}

// FinishMove assigns an instance to its destination host. It does nothing if the move was cancelled since the instance
// was seen, and cancels it if the instance has other volumes by now.
func (s *Service) FinishMove(ctx context.Context, observed *records.Instance) error {
	return s.updateInstance(ctx, observed, func(tx *records.Tx, i *records.Instance) (bool, error) {
		if i.MoveTo == "" {
			return false, nil
		}
		if !slices.EqualFunc(i.Disks, observed.Disks, func(a, b records.Disk) bool { return a.Volume == b.Volume }) {
			return true, placement.CancelMove(tx, i)
		}
		from := i.Host
		i.Host, i.MoveTo, i.MoveError = i.MoveTo, "", ""
		return true, placement.MoveVolumes(tx, i, from, i.Host, false)
	})
}

// FailMove records that an instance cannot move in its current state. A drain stops, moves and starts a running
// instance, which keeps its addresses. Any other instance stays where it is until its host is drained again.
func (s *Service) FailMove(ctx context.Context, observed *records.Instance, why string) error {
	if err := s.store.Network().CatchUp(ctx); err != nil {
		return err
	}
	return s.updateInstance(ctx, observed, func(tx *records.Tx, i *records.Instance) (bool, error) {
		from, err := records.GetHost(tx.View, i.Host)
		if err != nil || i.MoveTo == "" {
			return false, err
		}
		to, err := tx.Host(i.MoveTo)
		if err != nil {
			return false, err
		}
		i.MoveError = why
		if to == nil || !to.Up || to.Unresponsive { // the destination is at fault, so do not stop the guest
			return true, placement.CancelMove(tx, i)
		}
		if i.State != records.Running || !from.Draining || i.MoveByHand {
			i.FailedDrain = from.DrainedAt
			return true, placement.CancelMove(tx, i)
		}
		i.Enter(records.Stopping, tx.Now)
		i.Desired, i.Restart = records.Stopped, true
		// Invalidate the live migration attempt, so that a late FinishMove has no effect.
		i.MoveNumber++
		i.Reason, i.TransitionReason = records.NewReason(records.ReasonScheduledStop,
			"Stopped for host maintenance; it will restart on another host"), records.ReasonScheduledStop
		return true, nil
	})
}

// drainBatch is the approximate maximum number of rows that one call of drainVolumes writes.
const drainBatch = 300

// RetryMove invalidates the observed move attempt, so that a late FinishMove for it has no effect.
func (s *Service) RetryMove(ctx context.Context, observed *records.Instance) error {
	return s.updateInstance(ctx, observed, func(_ *records.Tx, i *records.Instance) (bool, error) {
		i.MoveNumber++
		return true, nil
	})
}

// drainVolumes moves the detached volumes of a host to other hosts. The host of a mirrored volume hands that volume
// over by itself.
func (s *Service) drainVolumes(tx *records.Tx, host string) error {
	all, err := s.store.VolumesOn(tx.View, host)
	all = slices.DeleteFunc(all, func(d *records.Volume) bool {
		return d.Host != host || d.Instance != "" || d.Mirrored || d.Moving
	})
	if err != nil {
		return err
	}
	for _, d := range controller.RoundRobin(all, volumeAccount) {
		if len(tx.Batch.Ops) > drainBatch {
			break
		}
		_, rev, err := records.GetVolume(tx.View, d.Account, d.ID)
		if err := errors.Join(err, placement.PlaceVolume(tx, d, nil)); err != nil {
			return err
		}
		if d.Moving {
			tx.PutVolume(d, rev)
		}
	}
	return nil
}
