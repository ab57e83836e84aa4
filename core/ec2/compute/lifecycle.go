package compute

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/identity/iam"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Start starts stopped instances in the caller's account. The caller must be allowed to use their volumes' KMS keys.
func (s *Service) Start(ctx context.Context, who iam.Principal, ids []string) ([]StateChange, error) {
	account := who.AccountID
	if err := s.store.AdmitStarts(ctx, account, len(ids)); err != nil {
		return nil, err
	}
	return s.changeAll(ctx, "compute.Start", account, ids, func(tx *records.Tx, i *records.Instance) (bool, error) {
		changed, err := i.Start(tx.Now)
		if err != nil || !changed {
			return false, err
		}
		if !i.HasRoot() {
			return false, records.NoRootVolumeError(i)
		}
		for _, disk := range i.Disks {
			d, _, err := records.GetVolume(tx.View, account, disk.Volume)
			if err == nil && !disk.Leaving() {
				err = s.keys.MayUse(ctx, who, &d.Key)
			}
			if err := records.IgnoreNotFound(err); err != nil {
				return false, err
			}
		}
		return true, s.allocateForStart(tx, i)
	})
}

// allocateForStart assigns a host, public addresses and bandwidth to a starting instance.
func (s *Service) allocateForStart(tx *records.Tx, i *records.Instance) error {
	if err := placement.PlaceStart(tx, i); err != nil {
		return err
	}
	if err := tx.Network().StartInstance(i.ID); err != nil {
		return err
	}
	return tx.Network().SetBandwidth(i.ID, s.bandwidthOf(i))
}

// Stop stops running instances. The guests are asked to shut down; with skipShutdown, they are powered off at once.
func (s *Service) Stop(ctx context.Context, account string, ids []string, skipShutdown bool) ([]StateChange, error) {
	return s.changeAll(ctx, "compute.Stop", account, ids, func(tx *records.Tx, i *records.Instance) (bool, error) {
		return i.Stop(tx.Now, skipShutdown)
	})
}

// ForceStop is like Stop, and also discards the memory of hibernated instances.
func (s *Service) ForceStop(ctx context.Context, account string, ids []string) ([]StateChange, error) {
	return s.changeAll(ctx, "compute.Stop", account, ids, func(tx *records.Tx, i *records.Instance) (bool, error) {
		return i.ForceStop(tx.Now)
	})
}

// Reboot asks the guests to reboot.
func (s *Service) Reboot(ctx context.Context, account string, ids []string) error {
	_, err := s.changeAll(ctx, "compute.Reboot", account, ids, func(_ *records.Tx, i *records.Instance) (bool, error) {
		return i.Reboot()
	})
	return err
}

// Terminate terminates instances.
func (s *Service) Terminate(ctx context.Context, account string, ids []string) ([]StateChange, error) {
	return s.terminateAll(ctx, account, ids, false)
}

// TerminateForced is like Terminate but does not ask the guests to shut down first.
func (s *Service) TerminateForced(ctx context.Context, account string, ids []string) ([]StateChange, error) {
	return s.terminateAll(ctx, account, ids, true)
}

func (s *Service) terminateAll(
	ctx context.Context, account string, ids []string, skipShutdown bool,
) ([]StateChange, error) {
	return s.changeAll(ctx, "compute.Terminate", account, ids, func(tx *records.Tx, i *records.Instance) (bool, error) {
		return i.Terminate(tx.Now, skipShutdown)
	})
}

// Monitor turns detailed monitoring on or off. With it, the host records metrics every minute instead of every five.
func (s *Service) Monitor(ctx context.Context, account string, ids []string, on bool) error {
	_, err := s.changeAll(ctx, "compute.Monitor", account, ids, func(_ *records.Tx, i *records.Instance) (bool, error) {
		if i.State == records.Terminated || i.State == records.ShuttingDown {
			return false, errs.New(errs.Conflict, records.InvalidState,
				"The instance '%s' is not in a state from which it can be monitored.", i.ID).On(i.ID)
		}
		changed := i.Monitoring != on
		i.Monitoring = on
		return changed, nil
	})
	return err
}

// StateChange is the change of state that a call made to one instance.
type StateChange struct {
	ID              string
	Previous, State records.State
}

// changeAll applies move to several instances of an account in one commit: to all of them, or to none.
func (s *Service) changeAll(
	ctx context.Context, op, account string, ids []string,
	move func(tx *records.Tx, i *records.Instance) (changed bool, err error),
) ([]StateChange, error) {
	if err := s.store.CheckHypervisor(); err != nil {
		return nil, err
	}
	return s.commitAll(ctx, op, account, ids, move)
}

// commitAll is like changeAll, but does not need a hypervisor at the moment.
func (s *Service) commitAll(
	ctx context.Context, op, account string, ids []string,
	move func(tx *records.Tx, i *records.Instance) (changed bool, err error),
) ([]StateChange, error) {
	var moves []StateChange
	err := s.store.Update(ctx, op, func(v kv.View, b *kv.Batch) error {
		moves = make([]StateChange, 0, len(ids))
		tx := s.store.Begin(v, b, account)
		found, err := records.FindInstances(v, account, ids)
		if err != nil {
			return err
		}
		touched := false
		for _, f := range found {
			before := *f.Instance
			changed, err := move(tx, f.Instance)
			if err != nil {
				return err
			}
			moves = append(moves, StateChange{ID: f.ID, Previous: before.State, State: f.State})
			if !changed {
				continue
			}
			touched = true
			if err := tx.PutInstance(&before, f.Revision, f.Instance); err != nil {
				return err
			}
		}
		if !touched {
			return nil
		}
		return tx.Finish()
	})
	return moves, err
}
