package agent

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/diskspace"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/connect"
	"github.com/aureole-cloud/aureole/core/host/agent/balancing"
	"github.com/aureole-cloud/aureole/core/host/agent/hostnet"
	"github.com/aureole-cloud/aureole/core/host/agent/imagecache"
	"github.com/aureole-cloud/aureole/core/host/agent/instance"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/diskfile"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/core/host/agent/inventory"
	"github.com/aureole-cloud/aureole/core/host/agent/metadata"
	"github.com/aureole-cloud/aureole/core/host/agent/space"
	"github.com/aureole-cloud/aureole/core/host/agent/statuscheck"
	"github.com/aureole-cloud/aureole/core/host/agent/usage"
	"github.com/aureole-cloud/aureole/core/host/agent/volume"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/fence"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// Agent runs the instances of one host. Close it before the services that its Config names. The VMs keep running.
type Agent struct {
	lastEvent kv.Index // index of the last commit seen; used only by enqueueChanged

	cfg Config
	log *slog.Logger

	instances *instance.Controller
	volumes   *volume.Controller
	images    *imagecache.Controller
	network   *hostnet.Network
	balancers *balancing.Controller
	inventory *inventory.Inventory
	lease     *hostLease
	checks    *statuscheck.Monitor
	sessions  connect.Limiter
	keys      metadata.TemporaryKeys
	space     *space.Monitor // runs only if there are guests
	// The files that calls from other hosts work on. Both are nil with Config.NoGuests.
	instanceStore *instance.Store
	volumeStore   *volume.Store

	missed atomic.Bool // changes may have been missed; see watchGaps

	lifetime context.Context // done when the agent closes
	stop     context.CancelFunc
	work     sync.WaitGroup
	serving  lock.RWMutex // held for reading during calls from other hosts

	releaseDir func() error
	endStarts  func() // stops the controllers that start VMs, and waits for them
}

// Open registers the host, configures the network for the running VMs, and starts the agent.
func Open(ctx context.Context, cfg Config) (*Agent, error) {
	cfg.setDefaults()
	a := &Agent{cfg: cfg, log: cfg.Logger, inventory: inventory.New(cfg.Host)}
	release, err := claimDir(ctx, &cfg)
	if err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	a.releaseDir = sync.OnceValue(release)
	driver, err := a.openNetworkDriver(ctx)
	if err != nil {
		return nil, errors.Join(fmt.Errorf("agent: network: %w", err), release())
	}
	a.lifetime, a.stop = context.WithCancel(context.WithoutCancel(ctx))
	a.network = hostnet.New(a.lifetime, driver, hostnet.Config{
		Host: cfg.Host, Network: cfg.Network, Frozen: func(id string) bool { return frozen(cfg.Hypervisor, id) },
		Unplugged: func(id string) { a.enqueueVM(id, false) }, Logger: a.log, Metrics: cfg.Controllers,
		Region: cfg.Region, DeliverFlowLog: cfg.FlowLogs,
		Leaving: func(ctx context.Context) { a.balancers.Leaving(ctx) },
	})
	a.balancers = balancing.New(a.lifetime, balancing.Config{
		Host: cfg.Host, Region: cfg.Region, Store: cfg.Store, Network: cfg.Network, IAM: cfg.IAM,
		HostNetwork: a.network, Driver: driver, Deliver: cfg.FlowLogs, Recorder: cfg.Recorder, Logger: a.log,
		Metrics: cfg.Controllers, Group: cfg.GroupProxy, Egress: cfg.Egress,
	})
	if err = a.compose(ctx); err == nil {
		err = a.start(ctx)
	}
	if err != nil {
		return nil, errors.Join(fmt.Errorf("agent: %w", err), a.Close())
	}
	counters, _ := driver.(usage.Counters)
	// Collect starts metric collection now, and returns the function that stops it when the agent closes.
	context.AfterFunc(a.lifetime, cfg.Recorder.Collect(a.whileOpen(usage.New(usage.Config{
		Host: cfg.Host, Snapshot: a.inventory.Snapshot, Stats: cfg.Hypervisor.Stats, Counters: counters,
		InterfacesOf: cfg.Network.Hosts.InterfacesOf, Gateways: cfg.Network.Hosts.NATGateways,
		Record: cfg.Recorder.Record, Tally: cfg.Recorder.Usage(),
		Logger: a.log,
	}).Collect)))
	return a, nil
}

// whileOpen returns a collector that Close cancels and waits for.
func (a *Agent) whileOpen(collect metric.Collector) metric.Collector {
	return func(ctx context.Context, minute time.Time) {
		a.serving.RLock()
		defer a.serving.RUnlock()
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		defer context.AfterFunc(a.lifetime, cancel)()
		if a.lifetime.Err() == nil {
			collect(ctx, minute)
		}
	}
}

// openNetworkDriver returns nil if VMs have no network.
func (a *Agent) openNetworkDriver(ctx context.Context) (hostnet.Driver, error) {
	if a.cfg.Net == nil {
		return nil, nil
	}
	vms, err := a.cfg.Hypervisor.List(ctx)
	if err != nil {
		return nil, err
	}
	return a.cfg.Net(metadata.New(metadata.Config{
		Host: a.cfg.Host, Region: a.cfg.Region, Store: a.cfg.Store, Instances: a.cfg.Hosting,
		Network: a.cfg.Network, IAM: a.cfg.IAM, RoleRotation: a.cfg.RoleRotation, Delegate: a.cfg.Roles, Keys: &a.keys,
	}).Instance, slices.ContainsFunc(vms, func(m hypervisor.VM) bool { return m.State.On() }))
}

// parts holds the components that differ between hosts with and without guests.
type parts struct {
	images    imagecache.Files
	instances instance.Files
	fence     guestFence
}

// compose opens the files, registers the host, and creates the controllers.
func (a *Agent) compose(ctx context.Context) error {
	cfg, open := &a.cfg, a.openFiles
	if cfg.NoGuests {
		open = a.openWithoutFiles
	}
	dirs, err := instance.OpenDirectories(ctx, cfg.Hypervisor, hostfs.Dir(cfg.Dir))
	if err != nil {
		return err
	}
	a.space = space.New(space.Config{
		Host: cfg.Host, Disk: diskspace.Disk{Dir: hostfs.Dir(cfg.Dir).Volumes(), Measure: cfg.MeasureDisk},
		Records: cfg.Hosting, Pause: cfg.Hypervisor.Pause, Logger: a.log, Metrics: cfg.Controllers,
		EndMirror: func(ctx context.Context, id string) error { return a.volumeStore.EndMirror(ctx, id) },
		Probe:     func() error { return space.WriteProbe(hostfs.Dir(cfg.Dir).Probe()) },
		Released:  func(id string) { a.instances.Enqueue(instance.ID(id), true) },
	})
	p, err := open(ctx, dirs)
	if err != nil {
		return err
	}
	rebooted, err := registerHost(ctx, cfg)
	if err != nil {
		return err
	}
	a.lease = &hostLease{cfg: cfg, log: a.log, fence: p.fence, renewed: a.network.LeaseRenewed}
	probe := a.network.Probe
	if cfg.NoGuests {
		probe = nil
	}
	a.checks = statuscheck.New(statuscheck.Config{
		Host: cfg.Host, Inventory: a.inventory.Snapshot, Report: cfg.Hosting.ReportStatus, VMs: cfg.Hypervisor,
		Probe: probe, Interval: cfg.CheckEvery, Logger: a.log, Metrics: cfg.Controllers,
	})
	a.images = imagecache.New(imagecache.Config{
		Host: cfg.Host, Images: cfg.Images, FastRestores: cfg.Snapshots, Files: p.images,
		UserMessage: instance.UserMessage, Logger: a.log, Metrics: cfg.Controllers,
	})
	a.instances = instance.New(instance.Config{
		Host: cfg.Host, Hosting: cfg.Hosting, Hypervisor: cfg.Hypervisor, Network: a.network,
		Volumes: a.volumes, Directories: dirs, Files: p.instances, Fence: p.fence, BootID: bootID(),
		CPUOf:    cfg.Compute.Instances.CPUOf,
		Rebooted: rebooted, Workers: cfg.Parallel, ShutdownTimeout: cfg.ShutdownTimeout,
		MayGrow: a.space.Check, ShuttingDown: cfg.ShuttingDown, Logger: a.log,
		Metrics: cfg.Controllers,
	})
	return nil
}

func (a *Agent) volumeServices() volume.Services {
	c := &a.cfg
	return volume.Services{
		Hosting: c.Hosting, Snapshots: c.Snapshots, Chunks: c.Compute.Chunks, VolumeKeys: c.Compute.VolumeKeys,
		Pools: c.Pools,
	}
}

func (a *Agent) composeVolumes(files volume.Files) {
	a.volumes = volume.New(volume.Config{
		Host: a.cfg.Host, Compute: a.volumeServices(), Hypervisor: a.cfg.Hypervisor, Files: files,
		ScrubInterval: a.cfg.ScrubInterval, ScrubRate: a.cfg.ScrubRate,
		Workers: a.cfg.Parallel, Logger: a.log, Metrics: a.cfg.Controllers,
	})
}

func (a *Agent) openWithoutFiles(context.Context, instance.Directories) (parts, error) {
	a.composeVolumes(volume.NewNoFiles(a.cfg.Host, a.volumeServices(), a.log))
	p := parts{imagecache.NoFiles{}, instance.NoFiles{Hypervisor: a.cfg.Hypervisor}, noFence{}}
	if a.cfg.Fence != nil {
		p.fence = a.newFence(a.cfg.Fence)
	}
	return p, nil
}

func (a *Agent) openFiles(ctx context.Context, dirs instance.Directories) (parts, error) {
	cfg, dir := &a.cfg, hostfs.Dir(a.cfg.Dir)
	disk := diskspace.Disk{Dir: cfg.Dir, Measure: cfg.MeasureDisk}
	creator := diskfile.NewCreator(cfg.Snapshots, disk, cfg.Parallel)
	images, err := imagecache.OpenStore(ctx, imagecache.StoreConfig{
		Dir: dir, Objects: cfg.Objects, Images: cfg.Images, Volumes: cfg.Hosting,
		Hypervisor: cfg.Hypervisor, Creator: creator, Disk: disk, ShareWarm: cfg.ShareWarm, Logger: a.log,
		Discarded: func(id imagecache.ImageID) { a.images.Enqueue(id, false) }, CPUOf: cfg.Compute.Instances.CPUOf,
	})
	if err != nil {
		return parts{}, err
	}
	a.volumeStore, err = volume.OpenStore(ctx, a.lifetime, volume.StoreConfig{
		Host: cfg.Host, Dir: dir, Compute: a.volumeServices(), Hypervisor: cfg.Hypervisor, Images: images,
		Creator: creator, MayGrow: a.space.Check, Call: cfg.Call, Logger: a.log,
	})
	if err != nil {
		return parts{}, err
	}
	a.composeVolumes(a.volumeStore)
	a.instanceStore = instance.NewStore(a.lifetime, instance.StoreConfig{
		Host: cfg.Host, Dir: dir, Hosting: cfg.Hosting, Hypervisor: cfg.Hypervisor, Network: a.network,
		Volumes: a.volumes, Directories: dirs, VolumeFiles: a.volumeStore, Images: images, Call: cfg.Call,
		Disk: disk, Logger: a.log, CPUOf: cfg.Compute.Instances.CPUOf,
	})
	return parts{images, a.instanceStore, a.newFence(kernelFence{fence.New(dir.Fence(), cfg.Keeper...), cfg})}, nil
}

// start acquires the host lease, adopts the VMs already running on the host, and starts the controllers.
func (a *Agent) start(ctx context.Context) error {
	if err := a.lease.acquire(ctx); err != nil {
		return fmt.Errorf("host lease: %w", err)
	}
	a.work.Go(func() { a.lease.run(a.lifetime) })
	if err := a.network.WatchLocations(ctx, a.cfg.Store); err != nil {
		return err
	}
	if a.volumeStore != nil {
		if err := a.volumeStore.StartExports(); err != nil {
			return fmt.Errorf("socket for exports: %w", err)
		}
		a.work.Go(func() { a.space.Run(a.lifetime) })
	}
	if err := a.volumes.FindAttempts(ctx); err != nil {
		return err
	}
	// One subscription serves all controllers, because on a compute-only node each subscription is work for another
	// node.
	sub := kv.Subscription{Store: a.cfg.Store, Logger: a.log, List: a.adopt, Apply: a.enqueueChanged}
	// A compute-only node replicates only a share of the rows.
	if kv.ShareOf(a.cfg.Store) != nil {
		sub.Prefix = records.InstancePrefix // this watch survives reconnects and covers all rows replicated here
		if err := a.watchGaps(ctx); err != nil {
			return err
		}
	}
	if err := sub.Start(ctx); err != nil {
		return err
	}
	sub.List = func(ctx context.Context) error { // VMs are adopted only once
		if err := a.listRecords(ctx); err != nil {
			return err
		}
		return a.enqueueAll(ctx, true)
	}
	a.work.Go(func() {
		defer a.newSweeper().Start(a.lifetime)()
		controller.RunAll(a.lifetime, a.volumes.Run, a.network.Run, a.checks.Run, a.balancers.Run, sub.Run, a.watchVMs)
	})
	starts, cancel := context.WithCancel(a.lifetime)
	ended := make(chan struct{})
	a.work.Go(func() {
		defer close(ended)
		controller.RunAll(starts, a.instances.Run, a.images.Run)
	})
	a.endStarts = func() { cancel(); <-ended }
	return nil
}

// ShutDownGuests shuts the guests down before a host shutdown. Meanwhile the agent serves their volumes and their
// network, and holds the lease. It starts no VM afterwards, and has to be closed. The next agent starts the instances
// again.
func (a *Agent) ShutDownGuests(ctx context.Context) error {
	a.endStarts()
	if err := a.instances.ShutDownGuests(ctx); err != nil {
		return fmt.Errorf("agent: shut down the guests: %w", err)
	}
	return nil
}

// Close cancels the work that is under way and waits until it has ended. The VMs and their network are left unchanged.
func (a *Agent) Close() error {
	a.stop()
	// Wait for calls from other hosts and for metric collection.
	a.serving.Lock()
	defer a.serving.Unlock()
	a.work.Wait()
	if a.volumeStore != nil {
		a.volumeStore.Close()
	}
	return errors.Join(a.network.Close(), a.releaseDir())
}

// Warnings returns messages for the operator about what the host cannot do.
func (a *Agent) Warnings() []string {
	if a.cfg.NoGuests {
		return nil
	}
	return slices.Concat(a.space.Warnings(), a.network.Warnings(), a.orphanWarnings())
}

// Console returns the tail of an instance's serial console output, limited to most bytes. It also works for terminated
// instances.
func (a *Agent) Console(_ context.Context, id string, most int) (compute.Console, error) {
	return a.instances.Console(id, most)
}

// Screenshot returns a JPEG picture of an instance's display, or nothing if the instance has no display.
func (a *Agent) Screenshot(ctx context.Context, id string, wake bool) ([]byte, error) {
	return a.instances.Screenshot(ctx, id, wake)
}
