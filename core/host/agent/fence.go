package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/instance"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/inventory"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/fence"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// guestFence stops the guests that another host may take over when the host lease expires. All other guests keep
// running without the cluster. docs/reference/hosts.md explains why no instance runs twice.
type guestFence interface {
	instance.Fence
	// extend extends the lease until deadline, on the clock of fence.Now.
	extend(ctx context.Context, deadline time.Duration) error
	// thaw resumes or kills the guests that the fence has stopped.
	thaw(ctx context.Context) error
	// enqueueUnfenced enqueues the running instances that need fencing but are not yet fenced.
	enqueueUnfenced(ctx context.Context) error
}

// noFence is the fence of a host without guests. It never records an instance as fenced, so no other host takes one
// over.
type noFence struct{}

func (noFence) EnsureFenced(context.Context, *records.Instance) error { return nil }
func (noFence) extend(context.Context, time.Duration) error           { return nil }
func (noFence) thaw(context.Context) error                            { return nil }
func (noFence) enqueueUnfenced(context.Context) error                 { return nil }

// Fence stops guests at a deadline, even if the agent has died. It is like [fence.Fence], but takes VM names instead of
// process IDs.
type Fence interface {
	Extend(ctx context.Context, deadline time.Duration) error
	Guard(ctx context.Context, vm string, check func() error) error
	// Stopped returns the VMs whose guests the fence has stopped. The result is valid even with an error.
	Stopped() ([]string, error)
	// Kill terminates a stopped guest before it executes anything.
	Kill(vm string)
}

// kernelFence is a Fence that relies on the kernel to stop the emulator processes.
type kernelFence struct {
	*fence.Fence
	cfg *Config
}

func (k kernelFence) Guard(ctx context.Context, vm string, check func() error) error {
	pid, err := k.cfg.Hypervisor.Process(vm)
	if err != nil {
		return err
	}
	return k.Fence.Guard(ctx, pid, check)
}

func (k kernelFence) Stopped() (vms []string, err error) {
	entries, err := os.ReadDir(hostfs.Dir(k.cfg.Dir).Instances())
	for _, e := range entries {
		if frozen(k.cfg.Hypervisor, e.Name()) {
			vms = append(vms, e.Name())
		}
	}
	return vms, err
}

func (k kernelFence) Kill(vm string) {
	if pid, err := k.cfg.Hypervisor.Process(vm); err == nil && fence.Stopped(pid) {
		_ = syscall.Kill(pid, syscall.SIGKILL)
	}
}

// leaseFence implements guestFence. It decides which guests need fencing, and which stopped guests may resume.
type leaseFence struct {
	cfg       *Config
	log       *slog.Logger
	fence     Fence
	inventory *inventory.Inventory
	enqueue   func(instance string, urgent bool)

	leased    atomic.Bool                        // this process has set the deadline
	allFenced atomic.Pointer[inventory.Snapshot] // the last inventory in which no instance still needed fencing
}

func (a *Agent) newFence(f Fence) *leaseFence {
	return &leaseFence{cfg: &a.cfg, log: a.log, fence: f, inventory: a.inventory, enqueue: a.enqueueVM}
}

func (k *leaseFence) extend(ctx context.Context, deadline time.Duration) error {
	if err := k.fence.Extend(ctx, deadline); err != nil {
		return err
	}
	k.leased.Store(true)
	return nil
}

// EnsureFenced fences the emulator of an instance if it needs fencing, and only then records that in the metadata
// store.
func (k *leaseFence) EnsureFenced(ctx context.Context, i *records.Instance) error {
	// A host that has never held a lease, such as a standalone node, has no deadline to enforce.
	if !k.leased.Load() && !i.Fenced {
		return nil
	}
	if need, err := k.cfg.Hosting.NeedFence(kv.AllowStale(ctx, true), i); err != nil || len(need) == 0 {
		return err
	}
	if err := k.fence.Guard(ctx, i.ID, func() error { return k.mayRun(ctx, i.ID) }); err != nil {
		return fmt.Errorf("fence the guest: %w", err)
	}
	if i.Fenced {
		return nil
	}
	return k.cfg.Hosting.Report(ctx, i.Account, i.ID,
		records.Observation{Kind: records.ObservedFenced, Boot: i.Boot, Host: k.cfg.Host})
}

// enqueueUnfenced enqueues the instances that lack a fence. Once all are fenced, it reads no records until the
// inventory changes.
func (k *leaseFence) enqueueUnfenced(ctx context.Context) error {
	own, err := k.inventory.Snapshot()
	if err != nil || len(own.Unfenced) == 0 || k.allFenced.Load() == own {
		return err
	}
	var bound []*records.Instance
	for _, id := range own.Unfenced {
		if i, err := k.cfg.Hosting.InstanceOn(ctx, k.cfg.Host, id); err != nil {
			return err
		} else if i != nil {
			bound = append(bound, i)
		}
	}
	if bound, err = k.cfg.Hosting.NeedFence(ctx, bound...); err == nil && len(bound) == 0 {
		k.allFenced.Store(own)
	}
	for _, i := range bound { // their volumes got mirrors while they ran
		k.enqueue(i.ID, false)
	}
	return err
}

// thaw resumes the stopped emulators whose instances are still here, and kills the others before they execute anything.
func (k *leaseFence) thaw(ctx context.Context) error {
	stopped, failed := k.fence.Stopped()
	for _, id := range stopped {
		err := k.fence.Guard(ctx, id, func() error { return k.mayRun(ctx, id) })
		switch {
		case err == nil:
			k.log.Warn("resumed a guest that was paused while the host had no lease", "instance", id)
			k.enqueue(id, true) // it may also wait for its disk
		case errors.Is(err, errTaken):
			k.log.Warn("an instance was reassigned while this host had no lease; powering off its paused guest",
				"instance", id)
			k.fence.Kill(id) // Destroy would first wait for a SIGTERM to work
			err = k.cfg.Hypervisor.Destroy(ctx, id)
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// frozen reports whether the fence has stopped the guest of an instance. It needs neither the metadata store nor
// libvirtd.
func frozen(hv hypervisor.Driver, id string) bool {
	pid, err := hv.Process(id)
	return err == nil && fence.Stopped(pid)
}

var errTaken = errors.New("agent: the instance may no longer run on this host")

// mayRun returns errTaken if a consistent read shows that the instance was stopped or has left this host.
func (k *leaseFence) mayRun(ctx context.Context, id string) error {
	i, err := k.cfg.Hosting.InstanceOn(kv.AllowStale(ctx, false), k.cfg.Host, id)
	if err == nil && (i == nil || i.State == records.Stopped) {
		return errTaken
	}
	return err
}
