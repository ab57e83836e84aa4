package hosting

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/placement"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// lostHostInterval is the interval for rechecking a lost host that has nothing left to recover.
	lostHostInterval = 10 * time.Minute
	// While recovery waits for another host, the retry interval is at least this long per instance and volume of the
	// lost host. That bounds the CPU time spent on a lost host.
	intervalPerRecord = 50 * time.Millisecond
)

// ReconcileHost recovers the instances and volumes of a lost host, or migrates them off a draining one. The progress
// depends on many instances, volumes and other hosts, so the result includes the maximum delay before the next check.
func (s *Service) ReconcileHost(ctx context.Context, id string) (controller.Result, error) {
	h, err := s.Host(ctx, id)
	switch {
	case err != nil:
		return controller.Result{}, records.IgnoreNotFound(err)
	case h.Draining && h.State == records.HostUp:
		return controller.Result{AgainAfter: hostTick}, s.drain(ctx, h)
	case !h.Expired && h.State != records.HostLost:
		return controller.Result{}, nil
	}
	instances, err := s.AssignedTo(ctx, id)
	if h.Expired {
		err = errors.Join(err, s.reconcileLostHost(ctx, h, instances))
	}
	volumes, waiting, failed := s.rescueVolumes(ctx, id)
	if err = errors.Join(err, failed); err == nil && !waiting {
		return controller.Result{AgainAfter: lostHostInterval}, nil
	}
	return controller.Result{AgainAfter: max(hostTick, time.Duration(len(instances)+volumes)*intervalPerRecord)}, err
}

// hostReconciler returns the Reconcile function for hosts. An instance that cannot leave its host, for example for lack
// of capacity, is not treated as a failure: backing off would delay the host's other instances. Each new reason is
// logged once. The retry interval grows while the reason persists. The function is for a single worker, which paces the
// recovery of many hosts.
func (s *Service) hostReconciler() func(context.Context, string) (controller.Result, error) {
	type outcome struct {
		reason string
		since  time.Time
	}
	last := map[string]outcome{} // keyed by host
	return func(ctx context.Context, id string) (controller.Result, error) {
		result, err := s.ReconcileHost(ctx, id)
		if result.AgainAfter == 0 {
			delete(last, id)
			return result, err
		}
		if reason := fmt.Sprint(err); last[id].reason != reason {
			last[id] = (outcome{reason, time.Now()})
			if err != nil && ctx.Err() == nil {
				s.log.Warn("cannot move instances off a host yet; retrying", "host", id, "err", err)
			}
		}
		return controller.Result{AgainAfter: min(result.AgainAfter, max(hostTick, time.Since(last[id].since)))}, nil
	}
}

const (
	hostUnreachable = "The host of the instance does not respond"
	hostRemoved     = "The host of the instance was permanently lost"
)

// reconcileLostHost recovers the instances of a host whose lease has expired, and cancels the moves to it. It
// alternates between accounts, so that they share recovery time and spare capacity fairly.
func (s *Service) reconcileLostHost(ctx context.Context, h *records.HostUsage, all []*records.Instance) (err error) {
	if h.Removed { // a host that is only unreachable may still deliver its public addresses
		nets := s.store.Network()
		err = errors.Join(err, nets.DropClaims(ctx, h.ID, nets.Claims(h.ID)))
	}
	for _, i := range controller.RoundRobin(all, instanceAccount) {
		switch {
		// The instance was migrating to the lost host.
		case i.Host != h.ID:
			err = errors.Join(err, s.updateInstance(ctx, i, func(tx *records.Tx, i *records.Instance) (bool, error) {
				return true, placement.CancelMove(tx, i)
			}))
		case i.State == records.Stopped: // it changes its host when it is started
		// The guest is known to be off: fencing stops it before the lease expires, and a removed host is off
		// permanently.
		case i.Fenced || h.Removed:
			err = errors.Join(err, s.updateInstance(ctx, i, func(tx *records.Tx, i *records.Instance) (bool, error) {
				now, err := records.GetHost(tx.View, i.Host)
				if err != nil || !now.Expired {
					return false, err
				}
				now.RequireUnchanged(tx.Batch)
				return recoverInstance(tx, i, now)
			}))
		case i.State == records.Pending && i.Reason != records.NewReason(records.ReasonInternal, hostUnreachable):
			err = errors.Join(err, s.Delay(ctx, i.Account, i.ID, i.Boot, hostUnreachable))
		}
	}
	return err
}

// recoverInstance handles an instance whose guest is known to have stopped.
func recoverInstance(tx *records.Tx, i *records.Instance, h *records.HostUsage) (changed bool, err error) {
	switch {
	case i.Desired == records.Terminated:
		if changed, err = observe(tx, i, records.Observation{Kind: records.ObservedGone}); err == nil && !h.Removed {
			orderRemovals(tx, i)
		}
		return changed, err
	case i.Desired == records.Stopped && !i.Restart:
		return observe(tx, i, records.Observation{Kind: records.ObservedStopped, Boot: i.Boot})
	}
	if i.Recoverable() {
		if changed, err = placement.TakeOver(tx, i); changed || err != nil {
			i.Enter(records.Stopped, tx.Now)
			_, _ = i.Start(tx.Now) // a stopped instance can always start
			i.Fenced = true
			i.Reason = records.NewReason(records.ReasonInternal,
				hostUnreachable+"; the instance is recovered on another one")
			i.TransitionReason = "Recovered from a failure of its host (" +
				tx.Now.UTC().Format("2006-01-02 15:04:05") + " GMT)"
			return true, err
		}
	}
	if !h.Removed {
		return false, nil
	}
	i.Restart, i.MoveTo = false, ""
	return observe(tx, i, records.Observation{Kind: records.ObservedCrashed, Boot: i.Boot, Text: hostRemoved})
}

// restartAfterFailover orders the guest of a volume that has just failed over to be powered off and started again. It
// must never continue: the mirror may lack writes that the guest has not flushed.
func restartAfterFailover(tx *records.Tx, d *records.Volume) error {
	i, err := tx.InstanceOf(d)
	if err != nil || i == nil || i.Host != d.MirrorHost || !i.Active() {
		return err
	}
	if disk := i.Attachment(d.ID); disk == nil || disk.State == records.Attaching {
		return nil
	}
	return tx.UpdateInstance(i.ID, func(i *records.Instance) error {
		i.Force = true
		if i.Desired != records.Running {
			return nil
		}
		i.Desired, i.Restart, i.MoveTo = records.Stopped, !i.NoRecovery || i.State == records.Pending, ""
		i.Enter(records.Stopping, tx.Now)
		i.Reason = records.NewReason(records.ReasonInternal, "A volume of the instance has failed over to its mirror")
		i.TransitionReason = i.Reason.Code
		return nil
	})
}

// orderRemovals tells the lost host of an instance to remove the files of the volumes whose records tx deletes. The
// host would otherwise keep them as orphans.
func orderRemovals(tx *records.Tx, i *records.Instance) {
	has := func(kind kv.OpKind, key []byte) bool {
		return slices.ContainsFunc(tx.Batch.Ops, func(o kv.Op) bool {
			return o.Kind == kind && bytes.Equal(o.Key, key)
		})
	}
	for _, d := range i.Disks {
		order := records.ObsoleteVolumeRow(i.Host, d.Volume)
		if has(kv.OpDelete, records.VolumeRow(i.Account, d.Volume)) && !has(kv.OpPut, order) {
			tx.Batch.Put(order, nil)
		}
	}
}

// RecoveryHosts returns where the instances of one host would start if it were lost now, by id. Those that would find
// no capacity are omitted.
func (s *Service) RecoveryHosts(ctx context.Context, instances []*records.Instance) (map[string]string, error) {
	hosts := map[string]string{}
	return hosts, s.store.View(ctx, func(v kv.View) error {
		tx := s.store.Begin(v, new(kv.Batch), "")
		for _, i := range controller.RoundRobin(instances, instanceAccount) { // as reconcileLostHost does
			if !i.Recoverable() && i.State != records.Stopped {
				continue
			}
			to, err := placement.RecoveryHost(tx, i)
			if records.IgnoreNotFound(err) != nil {
				return err
			}
			free := *i
			free.Placement = records.Placement{} // recovery ignores placement groups
			// Capacity is needed only if the instance should run and no move has already reserved it there.
			if to != "" &&
				(i.Desired != records.Running || i.MoveTo == to || placement.Reserve(tx, &free, to, nil) == nil) {
				hosts[i.ID] = to
			}
		}
		return nil
	})
}
