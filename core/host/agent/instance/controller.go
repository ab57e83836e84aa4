package instance

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/hostnet"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/diskfile"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/vm"
	"github.com/aureole-cloud/aureole/core/host/agent/volume"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// ID is the key of the controller: the id of an instance, which is also the name of its VM.
type ID string

// Network connects instances to their VPCs. *hostnet.Network implements it and documents the methods.
type Network interface {
	Join(ctx context.Context, instances ...string) error
	PrepareTaps(ctx context.Context, instance string, spec *hypervisor.Spec, queues int) error
	Plug(ctx context.Context, instance string) error
	Unplug(ctx context.Context, instance string) error
	NeedsReplug(instance string) bool
	Replug(ctx context.Context, instance string, vms hostnet.Interfaces) error
	ChangeInterface(ctx context.Context, instance string, change records.InterfaceChange, vms hostnet.Interfaces) error
	InterfaceCount(ctx context.Context, instance string) (int, error)
	ExportFlows(ctx context.Context, instance string) ([]byte, error)
	ImportFlows(ctx context.Context, instance string, flows []byte) error
}

// Volumes is the interface to the host's volumes that instances need. *volume.Controller implements it and documents
// the methods.
type Volumes interface {
	Enqueue(id volume.ID, urgent bool)
	Lock(ctx context.Context, volumes ...string) (release func(), err error)
	LockGuest(ctx context.Context, instance string) (release func(), err error)
	SettleGuest(ctx context.Context, instance string) error
	Create(ctx context.Context, account, id string) error
	Remove(ctx context.Context, id string) error
	AwaitsShutdown(ctx context.Context, i *records.Instance) (bool, error)
	FreezeWhileOff(ctx context.Context, i *records.Instance) error
	EnsureThawed(account, instance string)
	CheckIdle(ctx context.Context, account, id string) error
	PrepareMigration(ctx context.Context, account, id string) (*records.Volume, error)
	SyncMirror(ctx context.Context, v *records.Volume) error
	SendFinal(ctx context.Context, volumes []*records.Volume, sent []string) error
}

// Fence stops the guests that another host may take over when the host lease expires.
type Fence interface {
	// EnsureFenced fences an instance's emulator if the instance needs fencing, and then records that.
	EnsureFenced(ctx context.Context, i *records.Instance) error
}

// Config holds the dependencies and settings of a Controller.
type Config struct {
	Host        string
	Hosting     Hosting
	Hypervisor  hypervisor.Driver
	Network     Network
	Volumes     Volumes
	Directories Directories
	Files       Files
	Fence       Fence
	CPUOf       vm.CPUOf
	// MayGrow returns an error for volumes whose guests have to stay paused, because the disk is short of space.
	MayGrow func(volumes ...string) error

	// BootID identifies this boot of the host. Rebooted indicates that the instances were last started in another boot.
	BootID   string
	Rebooted bool
	// ShuttingDown reports whether the host is shutting down.
	ShuttingDown func(context.Context) bool
	// Workers limits concurrent instance starts, and separately all other concurrent instance work. Accounts are served
	// round-robin.
	Workers int
	// ShutdownTimeout is how long a guest may take to shut down for a stop, a reboot or a termination.
	ShutdownTimeout time.Duration

	Logger  *slog.Logger
	Metrics *controller.Metrics
}

// Controller reconciles the instances of a host.
type Controller struct {
	cfg         Config
	log         *slog.Logger
	queue       *controller.Controller[ID]
	rebooted    atomic.Bool               // the host was rebooted, and has yet to start its VMs again
	screenshots *semaphore.Weighted       // one at a time, because a screenshot may need much memory
	migrations  *controller.FairSemaphore // limits how many instances are sent to other hosts at a time
}

// New returns a Controller that does nothing until Run is called.
func New(cfg Config) *Controller {
	c := &Controller{cfg: cfg, log: cfg.Logger, screenshots: semaphore.NewWeighted(1),
		migrations: diskfile.NewTransfers()}
	c.rebooted.Store(cfg.Rebooted)
	c.queue = controller.New(controller.Config[ID]{
		Name: "instance", Reconcile: c.reconcileAndReport, Workers: cfg.Workers, Logger: c.log, Metrics: cfg.Metrics,
		Account: func(ctx context.Context, id ID) (string, error) {
			return cfg.Hosting.InstanceAccount(ctx, cfg.Host, string(id))
		},
	})
	return c
}

// Run does the background work until ctx is done.
func (c *Controller) Run(ctx context.Context) {
	boot := controller.New(controller.Config[controller.Singleton]{
		Name: "host-boot", Reconcile: c.finishBoot, MaxBackoff: time.Second, Logger: c.log, Metrics: c.cfg.Metrics,
	})
	if c.rebooted.Load() {
		boot.Add(controller.Singleton{})
	}
	controller.RunTogether(ctx, c.queue, boot)
}

// finishBoot stores the boot ID once the instances run again. If the agent exits before that, the next agent continues
// starting the instances instead of reporting them as crashed.
func (c *Controller) finishBoot(ctx context.Context, _ controller.Singleton) (controller.Result, error) {
	bound, err := c.cfg.Hosting.InstancesOn(ctx, c.cfg.Host)
	if err != nil {
		return controller.Result{}, err
	}
	for _, i := range bound {
		if m, _ := c.vmOf(ctx, i.ID); i.State == records.Running && (m == nil || m.State != hypervisor.StateRunning) {
			return controller.Result{AgainAfter: time.Second}, nil
		}
	}
	if err := c.cfg.Hosting.HostBooted(ctx, c.cfg.Host, c.cfg.BootID); err != nil {
		return controller.Result{}, err
	}
	c.rebooted.Store(false)
	return controller.Result{}, nil
}

// Enqueue schedules a reconcile of an instance. An urgent call cancels the backoff.
func (c *Controller) Enqueue(id ID, urgent bool) { c.queue.Enqueue(id, urgent) }

// list returns the instances that are bound to this host, and the states of the host's VMs by name.
func (c *Controller) list(ctx context.Context) ([]*records.Instance, map[string]hypervisor.State, error) {
	bound, err := c.cfg.Hosting.InstancesOn(ctx, c.cfg.Host)
	if err != nil {
		return nil, nil, fmt.Errorf("list the instances of the host: %w", err)
	}
	all, err := c.cfg.Hypervisor.List(ctx)
	if err != nil {
		return nil, nil, fmt.Errorf("list the VMs of the host: %w", err)
	}
	states := make(map[string]hypervisor.State, len(all))
	for _, m := range all {
		states[m.Name] = m.State
	}
	return bound, states, nil
}

// Adopt configures the network for the instances that are running or should be. The VMs themselves are checked later,
// one by one.
func (c *Controller) Adopt(ctx context.Context) error {
	bound, states, err := c.list(ctx)
	if err != nil {
		return err
	}
	var connected []string
	for _, i := range bound {
		if state, ok := states[i.ID]; ok && state.On() || i.Desired == records.Running {
			connected = append(connected, i.ID)
		}
		// The previous agent may have exited while the guest's file systems were frozen for a snapshot.
		if i.GuestAgent {
			c.cfg.Volumes.EnsureThawed(i.Account, i.ID)
		}
	}
	if err := c.cfg.Network.Join(ctx, connected...); err != nil {
		// If one instance cannot be connected to its network, the others still need the agent.
		c.log.Error("cannot apply part of the network configuration", "err", err)
	}
	return nil
}

// Sweep schedules the removal of directories that belong to no instance, and removes the saved consoles of instances
// that are no longer visible. It also saves the UEFI variables of running guests, in case the host is lost.
func (c *Controller) Sweep(ctx context.Context) error {
	// The files are listed before the records, so that the file of a new instance is not taken for an unused one.
	directories, consoles, err := c.cfg.Directories.list()
	if err != nil || len(directories)+len(consoles) == 0 {
		return err
	}
	bound, err := c.cfg.Hosting.InstancesOn(ctx, c.cfg.Host)
	if err != nil {
		return err
	}
	// Read this after bound, so that a terminating instance is in at least one of the two lists.
	visible, err := c.cfg.Hosting.VisibleTerminated(ctx, c.cfg.Host)
	if err != nil {
		return err
	}
	isBound := map[string]bool{}
	for _, i := range bound {
		isBound[i.ID] = true
		if i.State == records.Running && i.Host == c.cfg.Host && i.Imaging == "" {
			// false: the VM is not off; a failure must not hold up the sweep.
			if err := c.saveVariables(ctx, i, false); err != nil {
				c.log.Warn("the UEFI variables of an instance cannot be saved", "instance", i.ID, "err", err)
			}
		}
	}
	for _, id := range directories {
		if !isBound[id] {
			c.log.Info("removing an instance directory, unless the instance is migrating to this host", "instance", id)
			// Move any volumes out of the directory now, or their backing files would be pruned.
			err = errors.Join(err, c.cfg.Directories.keepVolumes(id))
			c.queue.Add(ID(id))
		}
	}
	for _, id := range consoles {
		if !isBound[id] && !visible[id] {
			err = errors.Join(err, c.cfg.Directories.removeSavedConsole(id))
		}
	}
	return err
}

// Console returns the tail of an instance's serial console output, limited to most bytes. It also works for terminated
// instances.
func (c *Controller) Console(id string, most int) (compute.Console, error) {
	if err := checkName(id); err != nil {
		return compute.Console{}, err
	}
	return c.cfg.Directories.console(id, most)
}

// Screenshot returns a JPEG picture of an instance's display, or nothing if it has none.
func (c *Controller) Screenshot(ctx context.Context, id string, wake bool) ([]byte, error) {
	if err := c.screenshots.Acquire(ctx, 1); err != nil {
		return nil, err
	}
	defer c.screenshots.Release(1)
	picture, err := c.cfg.Hypervisor.Screenshot(ctx, id, wake)
	if errors.Is(err, hypervisor.ErrUnsupported) {
		return nil, nil
	}
	return picture, err
}
