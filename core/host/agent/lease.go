package agent

import (
	"context"
	"log/slog"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor/fence"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// DefaultLease is the length of a host's lease.
const DefaultLease = 20 * time.Second

// leaseRetry is the interval at which a host without a lease checks whether it needs one, or retries to renew it.
const leaseRetry = 500 * time.Millisecond

// hostLease holds the host lease, and keeps the host's state in the metadata store up to date. A node that is not in a
// cluster holds no lease.
type hostLease struct {
	cfg     *Config
	log     *slog.Logger
	fence   guestFence
	renewed func()      // is called after each renewal
	held    atomic.Bool // this process has renewed the lease
}

// acquire renews the lease if the host needs one. It comes before all other work, because libvirt's calls hang while an
// emulator is stopped.
func (l *hostLease) acquire(ctx context.Context) error {
	h, err := l.cfg.Hosting.Host(ctx, l.cfg.Host)
	if err != nil {
		return err
	}
	// A standalone host needs no lease unless its record already has one.
	if h.Lease == 0 && kv.Standalone(l.cfg.Store) {
		return nil
	}
	if err := l.renew(ctx); err != nil {
		return err
	}
	return l.checkHost(ctx)
}

// run renews the lease until ctx is done. A single node begins to renew when it becomes part of a cluster.
func (l *hostLease) run(ctx context.Context) {
	// Run the checks in their own goroutine, so that a slow hypervisor cannot delay lease renewal.
	checks := controller.New(controller.Config[controller.Singleton]{
		Name: "host-state", Logger: l.log, Metrics: l.cfg.Controllers,
		Reconcile: controller.Job(func(ctx context.Context) error {
			if err := l.checkHost(ctx); err != nil && ctx.Err() == nil {
				l.log.Warn("the state of the host could not be checked", "err", err)
			}
			return nil // no retry: a check may report the host as up, so it must follow a renewal
		}),
	})
	controller.RunAll(ctx, checks.Run, func(ctx context.Context) {
		for pause := leaseRetry; controller.Sleep(ctx, pause); {
			pause = leaseRetry
			if !l.held.Load() && kv.Standalone(l.cfg.Store) || l.renew(ctx) != nil {
				continue
			}
			pause = peer.UntilTick(l.cfg.Lease / 8) // hosts renew in step, so that the nodes can batch the commits
			checks.Add(controller.Singleton{})
		}
	})
}

func (l *hostLease) renew(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, l.cfg.Lease/3)
	defer cancel()
	// Compute the deadline before the commit, so that guests stop no later than the cluster sees the lease expire.
	deadline := fence.Now() + l.cfg.Lease
	// Do not shorten the lease until this process has set the fence deadline. An earlier process may have set a later
	// one.
	if err := l.cfg.Hosting.RenewLease(ctx, l.cfg.Host, l.cfg.Lease, l.held.Load()); err != nil {
		return err
	}
	if err := l.fence.extend(ctx, deadline); err != nil {
		return err
	}
	l.held.Store(true)
	l.renewed()
	return nil
}

// checkHost resumes or kills the guests that the fence has stopped, and then stores the state of the host.
func (l *hostLease) checkHost(ctx context.Context) (err error) {
	problem, h := "", new(records.HostUsage)
	if l.cfg.Hypervisor.Down() != nil {
		problem = "its hypervisor does not respond"
	}
	// A stale read is corrected by the next check.
	h.Host, err = l.cfg.Hosting.HostRecord(kv.AllowStale(ctx, true), l.cfg.Host)
	outdated := h.State == records.HostLost || h.Problem != problem
	if err == nil && outdated { // SetHostState needs the lease as it was before the thaw
		h, err = l.cfg.Hosting.Host(ctx, l.cfg.Host)
	}
	if err != nil {
		return err
	}
	if err := l.fence.thaw(ctx); err != nil {
		return err
	}
	if err := storeAddresses(ctx, l.cfg, h.Host); err != nil {
		return err
	}
	if outdated {
		return l.cfg.Hosting.SetHostState(ctx, h, problem)
	}
	return l.fence.enqueueUnfenced(kv.AllowStale(ctx, true))
}
