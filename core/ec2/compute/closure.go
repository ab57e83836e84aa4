package compute

import (
	"context"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/closure"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// closeGrace is the time that the guests of a closed account get to shut down.
	closeGrace = 5 * time.Second
	// closeBatch is the number of instances or volumes of a closed account that one commit changes.
	closeBatch = 50
)

// AccountHooks returns the hooks that stop, start and remove the instances and volumes of a closed account.
func (s *Service) AccountHooks() closure.Hooks {
	return closure.Hooks{Name: "instances and volumes", Suspend: s.suspend, Resume: s.resume, Remove: s.removeAccount}
}

// instancesWhere returns the ids of those instances of an account for which match returns true.
func (s *Service) instancesWhere(
	ctx context.Context, account string, match func(*records.Instance) bool,
) (ids []string, err error) {
	err = s.store.View(ctx, func(v kv.View) error {
		return records.Scan(v, records.InstancePrefix+account, func(_ []byte, i *records.Instance) error {
			if match(i) {
				ids = append(ids, i.ID)
			}
			return nil
		})
	})
	return ids, err
}

// changeWhere applies move to the instances that match, in commits of size instances. done is true if no instance
// matched.
func (s *Service) changeWhere(
	ctx context.Context, account string, size int, match func(*records.Instance) bool,
	move func(*records.Tx, *records.Instance) (changed bool, err error),
) (done bool, _ error) {
	ids, failures := s.instancesWhere(ctx, account, match)
	for some := range slices.Chunk(ids, size) {
		_, err := s.commitAll(ctx, "compute.CloseAccount", account, some, move)
		if failures == nil {
			failures = err
		}
	}
	return len(ids) == 0, failures
}

func (s *Service) suspend(ctx context.Context, account string) (bool, error) {
	return s.changeWhere(ctx, account, closeBatch, (*records.Instance).Active,
		func(tx *records.Tx, i *records.Instance) (bool, error) { return i.Suspend(tx.Now, closeGrace), nil })
}

// resume starts the instances that suspend has stopped. Each has a commit of its own, because it may find no capacity.
func (s *Service) resume(ctx context.Context, account string) (bool, error) {
	suspended := func(i *records.Instance) bool { return i.Reason.Code == records.ReasonAccountClosed && i.HasRoot() }
	return s.changeWhere(ctx, account, 1, suspended, func(tx *records.Tx, i *records.Instance) (bool, error) {
		if !suspended(i) || i.State != records.Stopped {
			return false, nil
		}
		_, _ = i.Start(tx.Now) // a stopped instance can always start
		return true, s.allocateForStart(tx, i)
	})
}

// removeAccount tells the hosts to remove an account's instances and volumes, regardless of their protection.
func (s *Service) removeAccount(ctx context.Context, account string) (done bool, _ error) {
	done, err := s.changeWhere(ctx, account, closeBatch, func(i *records.Instance) bool {
		return i.State != records.Terminated
	}, func(tx *records.Tx, i *records.Instance) (bool, error) {
		i.NoTerminate, i.NoStop = false, false
		return i.Terminate(tx.Now, true)
	})
	if !done || err != nil {
		return false, err
	}
	if err := s.cancelReservations(ctx, account); err != nil {
		return false, err
	}
	if err := s.forgetInstances(ctx, account); err != nil {
		return false, err
	}
	return s.deleteVolumes(ctx, account)
}

// forgetInstances removes the rows of an account's instances, all of which are terminated.
func (s *Service) forgetInstances(ctx context.Context, account string) error {
	ids, err := s.instancesWhere(ctx, account, func(*records.Instance) bool { return true })
	if err != nil {
		return err
	}
	for some := range slices.Chunk(ids, closeBatch) {
		err := s.store.Update(ctx, "compute.RemoveAccount", func(v kv.View, b *kv.Batch) error {
			found, err := records.FindInstances(v, account, some)
			for _, i := range found {
				forget(b, records.TerminatedRow(i.Changed, account, i.ID), account, i.ID)
			}
			b.Add(records.StateRow(records.Terminated), -int64(len(found)))
			return err
		})
		if err != nil {
			return err
		}
		for _, id := range some {
			s.store.EvictInstance(records.InstanceRow(account, id))
		}
	}
	return nil
}

// deleteVolumes marks all volumes for deletion, including those in the Recycle Bin. done reports that the hosts have
// removed all of them.
func (s *Service) deleteVolumes(ctx context.Context, account string) (done bool, _ error) {
	var ids []string
	done = true
	err := s.store.View(ctx, func(v kv.View) error {
		return records.Scan(v, records.VolumePrefix+account, func(_ []byte, d *records.Volume) error {
			done = false
			if !d.Deleting {
				ids = append(ids, d.ID)
			}
			return nil
		})
	})
	if err != nil {
		return false, err
	}
	for some := range slices.Chunk(ids, closeBatch) {
		err := s.store.Update(ctx, "compute.RemoveAccount", func(v kv.View, b *kv.Batch) error {
			tx := s.store.Begin(v, b, account)
			for _, id := range some {
				d, rev, err := records.GetVolume(v, account, id)
				if err != nil {
					return err
				}
				d.Deleting, d.Recycled = true, false
				tx.PutVolume(d, rev)
			}
			return tx.Finish()
		})
		if err != nil {
			return false, err
		}
	}
	return done, nil
}
