package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/agent/instance"
	"github.com/aureole-cloud/aureole/core/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/fence"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// guestFence stops the guests that another host may take over when the host lease ends. All other guests keep running
// without the cluster. docs/reference/hosts.md has the argument why no instance runs twice.
type guestFence interface {
	instance.Fence
	// extend moves the end of the lease to deadline, on the clock of fence.Now.
	extend(ctx context.Context, deadline time.Duration) error
	// thaw continues or ends the guests that the fence has stopped.
	thaw(ctx context.Context) error
	// enqueueUnfenced enqueues the running instances that need the fence and are not behind it.
	enqueueUnfenced(ctx context.Context) error
	// recordsChanged says that the record of an instance or a volume may have changed.
	recordsChanged()
}

// noFence is the fence of a host without guests. It never records an instance as fenced, so no other host takes one
// over.
type noFence struct{}

func (noFence) EnsureFenced(context.Context, *records.Instance) error { return nil }
func (noFence) extend(context.Context, time.Duration) error           { return nil }
func (noFence) thaw(context.Context) error                            { return nil }
func (noFence) enqueueUnfenced(context.Context) error                 { return nil }
func (noFence) recordsChanged()                                       {}

// kernelFence has the kernel stop the emulators; see hypervisor/fence.
type kernelFence struct {
	cfg     *Config
	log     *slog.Logger
	fence   *fence.Fence
	enqueue func(instance string, urgent bool)

	leased    atomic.Bool // this process has set the deadline
	allFenced atomic.Bool // no instance lacked a fence, and no record of an instance or a volume has changed since
}

func newKernelFence(cfg *Config, enqueue func(instance string, urgent bool)) *kernelFence {
	k := &kernelFence{cfg: cfg, log: cfg.Logger, fence: fence.New(hostfs.Dir(cfg.Dir).Fence(), cfg.Keeper...),
		enqueue: enqueue}
	k.allFenced.Store(true) // the agent calls recordsChanged once it has begun to watch the records
	return k
}

func (k *kernelFence) extend(ctx context.Context, deadline time.Duration) error {
	if err := k.fence.Extend(ctx, deadline); err != nil {
		return err
	}
	k.leased.Store(true)
	return nil
}

func (k *kernelFence) recordsChanged() { k.allFenced.Store(false) }

// EnsureFenced fences the emulator of an instance if it needs fencing, and only then records that in the store.
func (k *kernelFence) EnsureFenced(ctx context.Context, i *records.Instance) error {
	if !k.leased.Load() && !i.Fenced {
		return nil
	}
	if need, err := k.cfg.Compute.Hosting.NeedFence(ctx, i); err != nil || len(need) == 0 {
		return err
	}
	pid, err := k.cfg.Hypervisor.Process(i.ID)
	if err == nil {
		err = k.fence.Guard(ctx, pid, func() error { return k.mayRun(ctx, i.ID) })
	}
	if err != nil {
		return fmt.Errorf("fence the guest: %w", err)
	}
	if i.Fenced {
		return nil
	}
	return k.cfg.Compute.Hosting.Report(ctx, i.Account, i.ID,
		records.Observation{Kind: records.ObservedFenced, Boot: i.Boot, Host: k.cfg.Host})
}

// enqueueUnfenced enqueues the instances that lack a fence. While no record changes it reads none, because the reads of
// a compute-only node are work for another one.
func (k *kernelFence) enqueueUnfenced(ctx context.Context) error {
	if k.allFenced.Swap(true) {
		return nil
	}
	bound, err := k.cfg.Compute.Hosting.InstancesOn(ctx, k.cfg.Host)
	if err == nil {
		bound = slices.DeleteFunc(bound, func(i *records.Instance) bool {
			return i.Fenced || i.State != records.Running
		})
		bound, err = k.cfg.Compute.Hosting.NeedFence(ctx, bound...)
	}
	if err != nil || len(bound) > 0 {
		k.allFenced.Store(false)
	}
	for _, i := range bound { // their volumes got mirrors while they ran
		k.enqueue(i.ID, false)
	}
	return err
}

// thaw continues the stopped emulators whose instances are still here, and kills the others before they execute
// anything.
func (k *kernelFence) thaw(ctx context.Context) error {
	entries, failed := os.ReadDir(hostfs.Dir(k.cfg.Dir).Instances())
	for _, e := range entries {
		id := e.Name()
		pid, err := k.cfg.Hypervisor.Process(id)
		if err != nil || !frozen(k.cfg.Hypervisor, id) {
			continue
		}
		switch err = k.fence.Guard(ctx, pid, func() error { return k.mayRun(ctx, id) }); {
		case err == nil:
			k.log.Warn("a guest was paused while the host had no lease, and runs again", "instance", id)
			k.enqueue(id, true) // it may also wait for its disk
		case errors.Is(err, errTaken):
			k.log.Warn("an instance was taken from this host while it had no lease; its paused guest is ended",
				"instance", id)
			if now, _ := k.cfg.Hypervisor.Process(id); now == pid {
				_ = syscall.Kill(pid, syscall.SIGKILL) // Destroy would first wait for a SIGTERM to work
			}
			err = k.cfg.Hypervisor.Destroy(ctx, id)
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// frozen reports whether the fence has stopped the guest of an instance. It needs neither the store nor libvirtd.
func frozen(hv hypervisor.Driver, id string) bool {
	pid, err := hv.Process(id)
	return err == nil && fence.Stopped(pid)
}

var errTaken = errors.New("agent: the instance may no longer run on this host")

func (k *kernelFence) mayRun(ctx context.Context, id string) error {
	i, err := k.cfg.Compute.Hosting.InstanceOn(kv.AllowStale(ctx, false), k.cfg.Host, id)
	if err == nil && (i == nil || i.State == records.Stopped) {
		return errTaken
	}
	return err
}
