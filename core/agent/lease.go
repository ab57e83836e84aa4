package agent

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/hypervisor/fence"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// The guests that another host may take over are behind a fence: the kernel stops their emulators when the lease of this host
// ends. All other guests run on without the cluster. docs/hosts.md has the argument.

var errTaken = errors.New("agent: the instance may no longer run on this host")

// holdLease begins to renew the lease, now or when the server becomes a member of a cluster. It comes before all other work,
// because libvirt's calls hang while an emulator is stopped.
func (a *Agent) holdLease(ctx context.Context) error {
	h, err := a.cfg.Compute.Host(ctx, a.cfg.Host)
	if err != nil {
		return err
	}
	if h.Lease > 0 || !kv.Alone(a.cfg.Store) {
		if err := a.renew(ctx); err != nil {
			return err
		}
		if err := a.checkHost(ctx); err != nil {
			return err
		}
	}
	renewed := make(chan struct{}, 1)
	a.work.Go(func() {
		for pause := lookEvery; sleep(a.life, pause); {
			if pause = lookEvery; !a.leased.Load() && kv.Alone(a.cfg.Store) || a.renew(a.life) != nil {
				continue
			}
			pause = peer.UntilTick(a.cfg.Lease / 8) // all hosts at once, so that members store the renewals together
			select {
			case renewed <- struct{}{}:
			default:
			}
		}
		close(renewed)
	})
	a.work.Go(func() { // on its own, so that a slow hypervisor does not cost the lease
		for range renewed {
			if err := a.checkHost(a.life); err != nil && a.life.Err() == nil {
				a.log.Warn("the state of the host could not be checked", "err", err)
			}
		}
	})
	return nil
}

func (a *Agent) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, a.cfg.Lease/3)
	defer cancel()
	deadline := fence.Now() + a.cfg.Lease
	// Until this process has set the fence, that may have the deadline of an earlier one with a longer lease.
	if err := a.cfg.Compute.RenewLease(ctx, a.cfg.Host, a.cfg.Lease, a.leased.Load()); err != nil {
		return err
	}
	if err := a.fence.Extend(ctx, deadline); err != nil {
		return err
	}
	a.leased.Store(true)
	a.network.reached.Store(new(time.Now()))
	return nil
}

// checkHost continues or ends the guests that the fence has stopped, and then stores the state of the host.
func (a *Agent) checkHost(ctx context.Context) error {
	h, err := a.cfg.Compute.Host(ctx, a.cfg.Host)
	if err != nil {
		return err
	}
	if err := a.thaw(ctx); err != nil {
		return err
	}
	if err := a.storeAddresses(ctx, h.Host); err != nil {
		return err
	}
	problem := ""
	if a.hv.Down() != nil {
		problem = "its hypervisor does not answer"
	}
	if h.State == compute.HostLost || h.Problem != problem {
		return a.cfg.Compute.SetHostState(ctx, h, problem)
	}
	return a.checkFences(ctx)
}

// checkFences enqueues the instances that lack a fence. While no record changes it reads none, because the reads of a
// compute-only member are work for another one.
func (a *Agent) checkFences(ctx context.Context) error {
	if !a.cfg.Disks || !a.adopted.Load() || a.fencesChecked.Swap(true) {
		return nil
	}
	bound, err := a.cfg.Compute.Bound(ctx, a.cfg.Host)
	if err == nil {
		bound, err = a.cfg.Compute.NeedFence(ctx, slices.DeleteFunc(bound, func(i *compute.Instance) bool { return i.Fenced || i.State != compute.Running })...)
	}
	if err != nil || len(bound) > 0 {
		a.fencesChecked.Store(false)
	}
	for _, i := range bound { // their volumes got mirrors while they ran
		a.queue.add(i.ID)
	}
	return err
}

// thaw continues the stopped emulators whose instances are still here, and kills the others before they execute anything.
func (a *Agent) thaw(ctx context.Context) error {
	entries, failed := os.ReadDir(a.instancesDir())
	for _, e := range entries {
		id := e.Name()
		pid, err := a.hv.Process(id)
		if err != nil || !a.frozen(id) {
			continue
		}
		switch err = a.fence.Guard(ctx, pid, func() error { return a.mayRun(ctx, id) }); {
		case err == nil:
			a.log.Warn("a guest was paused while the host had no lease, and runs again", "instance", id)
			if a.adopted.Load() { // it may also wait for its disk
				a.queue.addNow(id)
			}
		case errors.Is(err, errTaken):
			a.log.Warn("an instance was taken from this host while it had no lease; its paused guest is ended", "instance", id)
			if now, _ := a.hv.Process(id); now == pid {
				_ = syscall.Kill(pid, syscall.SIGKILL) // Destroy would first wait for a SIGTERM to work
			}
			err = a.hv.Destroy(ctx, id)
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// frozen reports whether the fence has stopped the guest of an instance. It needs neither the store nor libvirtd.
func (a *Agent) frozen(id string) bool {
	pid, err := a.hv.Process(id)
	return err == nil && fence.Stopped(pid)
}

func (a *Agent) mayRun(ctx context.Context, id string) error {
	i, err := a.cfg.Compute.Get(ctx, a.cfg.Host, id)
	if err == nil && (i == nil || i.State == compute.Stopped) {
		return errTaken
	}
	return err
}

// guard puts the emulator of an instance behind the fence if it needs that, and only then tells the store.
func (a *Agent) guard(ctx context.Context, i *compute.Instance) error {
	if !a.cfg.Disks || !a.leased.Load() && !i.Fenced {
		return nil
	}
	if need, err := a.cfg.Compute.NeedFence(ctx, i); err != nil || len(need) == 0 {
		return err
	}
	pid, err := a.hv.Process(i.ID)
	if err == nil {
		err = a.fence.Guard(ctx, pid, func() error { return a.mayRun(ctx, i.ID) })
	}
	if err != nil {
		return fmt.Errorf("fence the guest: %w", err)
	}
	if i.Fenced {
		return nil
	}
	return a.report(ctx, i, compute.Observation{Seen: compute.SeenFenced})
}

// resume lets the guest of an instance run.
func (a *Agent) resume(ctx context.Context, i *compute.Instance) error {
	if err := a.guard(ctx, i); err != nil {
		return err
	}
	return a.hv.Resume(ctx, i.ID)
}

// DefaultLease is the length of a host's lease.
const DefaultLease = 20 * time.Second
