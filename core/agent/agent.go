package agent

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/iam"
	"github.com/aureole-cloud/aureole/core/network"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/hypervisor/fence"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/replica"
)

// Objects opens objects of the system's bucket, which holds the images.
type Objects interface {
	Get(ctx context.Context, key string) (body io.ReadCloser, size int64, err error)
}

// HostNetwork configures the network of the host. *netfw.Host implements it and documents the methods.
type HostNetwork interface {
	Apply(ctx context.Context, n netfw.Network) error
	Remove(ctx context.Context, network string) error
	PrepareTap(ctx context.Context, network, iface string) (string, error)
	Plug(ctx context.Context, network, iface string) error
	ApplyCluster(ctx context.Context, c netfw.Cluster) error
	Connections(ctx context.Context, network, iface string) ([]netfw.Connection, error)
	Track(ctx context.Context, network, iface string, all []netfw.Connection) error
	Sweep(ctx context.Context) ([]netfw.Leftover, error)
	Close() error
}

// Config holds what an Agent needs.
type Config struct {
	IAM          *iam.Service  // for instances with a profile
	RoleRotation time.Duration // after which an instance gets new credentials

	Host       string   // its id
	Zones      []string // the availability zones of the host
	Region     string
	Folder     string // absolute path of the folder for disks, consoles and cached images
	Store      kv.Store
	Compute    *compute.Service
	Network    *network.Service
	Hypervisor hypervisor.Driver
	// Net opens the host's network. It is nil if machines have no network, as test instances.
	Net     func(metadata Metadata) (HostNetwork, error)
	Disks   bool // whether machines have disks; test instances have none
	Objects Objects
	Logger  *slog.Logger
	// Call begins a call of [Agent.ServeCopy], [Agent.ServeFolder] or [Agent.ServeMigration] on another host.
	Call func(ctx context.Context, host string, m peer.Method, request []byte) (*peer.Conn, error)
	// Kind is the name of the hypervisor: libvirt or test.
	Kind string
	// VCPUs and MemoryMiB set the capacity that instances may use. 0 means what the host has; its vCPUs are multiplied by
	// Overcommit.
	VCPUs, MemoryMiB int64
	Overcommit       float64
	// Parallel is how many instances are started at a time, and also how many are processed otherwise at a time.
	Parallel int
	// StopGrace is how long a guest may take to shut down, RebootGrace how long to reboot, and TerminateGrace how long to
	// shut down before its instance is terminated.
	StopGrace, RebootGrace, TerminateGrace time.Duration
	// SweepEvery is the interval at which unused files, machines and network devices are looked for.
	SweepEvery time.Duration

	// Address returns the IP address by which other hosts reach this one; "" while the server is alone.
	Address func() string
	// Lease is how long fenced guests run on without the cluster, and Keeper the command that calls fence.Keep.
	Lease  time.Duration
	Keeper []string
}

func (c *Config) setDefaults() {
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Address == nil {
		c.Address = func() string { return "" }
	}
	if c.Lease == 0 {
		c.Lease = DefaultLease
	}
	if c.Overcommit == 0 {
		c.Overcommit = 16
	}
	if c.Parallel == 0 {
		c.Parallel = 8
	}
	if c.StopGrace == 0 {
		c.StopGrace = 2 * time.Minute
	}
	if c.RebootGrace == 0 {
		c.RebootGrace = 2 * time.Minute
	}
	if c.TerminateGrace == 0 {
		c.TerminateGrace = 10 * time.Second
	}
	if c.SweepEvery == 0 {
		c.SweepEvery = time.Minute
	}
}

// maxCopies is how many volumes are filled at a time, and how many are stored. Each takes some 20 MiB of memory.
const maxCopies = 4

// Agent runs the instances of one host. Close it before the services that its Config names. The machines keep running.
type Agent struct {
	credentials roleCredentials

	cfg     Config
	log     *slog.Logger
	hv      hypervisor.Driver
	net     HostNetwork // nil if machines have no network
	cache   *cache
	queue   *queue
	network hostNetwork
	locks   locks
	copies  copies
	socket  string // at which snapshots are exported; empty if they are not

	// These limit how many empty files are made, snapshots restored, and snapshots stored at a time.
	creates, restores, uploads *semaphore.Weighted
	// One image is warmed at a time, and one picture taken: either may need much memory.
	warming, screenshots *semaphore.Weighted
	// The warmStamp with which each warm image has last matched its checksums.
	verified sync.Map

	fence   *fence.Fence
	leased  atomic.Bool // this process has renewed the lease
	adopted atomic.Bool // the queue may be given work

	rebooted atomic.Bool // the host was rebooted, and has yet to start machines again

	fencesChecked atomic.Bool     // no instance lacked a fence, and no record of an instance or a volume has changed since
	life          context.Context // done when the agent closes; for work that several callers wait for
	stop          context.CancelFunc
	work          sync.WaitGroup
}

// Open registers the host, puts the network of the running machines in force, and starts the agent.
func Open(ctx context.Context, c Config) (_ *Agent, err error) {
	c.setDefaults()
	a := &Agent{cfg: c, log: c.Logger, hv: c.Hypervisor}
	a.creates, a.restores, a.uploads = semaphore.NewWeighted(int64(c.Parallel)), semaphore.NewWeighted(maxCopies), semaphore.NewWeighted(maxCopies)
	a.copies = copies{slots: semaphore.NewWeighted(maxCopies), sets: map[string]*replica.Set{}, arriving: map[string]*compute.Volume{}}
	a.warming, a.screenshots = semaphore.NewWeighted(1), semaphore.NewWeighted(1)
	a.network.on = map[string]bool{}
	a.network.applied = map[string]*appliedVPC{}
	for _, dir := range []string{a.instancesDir(), a.volumesDir(), a.imagesDir(), a.warmDir()} {
		if err := os.MkdirAll(dir, 0o711); err != nil {
			return nil, fmt.Errorf("agent: %w", err)
		}
		if err := a.hv.Prepare(ctx, dir); err != nil {
			return nil, fmt.Errorf("agent: folder for machines: %w", err)
		}
	}
	if err := os.MkdirAll(a.consolesDir(), 0o700); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	a.cache = newCache(a.imagesDir(), c.Objects, a.hv.Share)
	if err := errors.Join(a.cache.removePartial(), removePartial(a.volumesDir())); err != nil {
		return nil, fmt.Errorf("agent: files that a crash cut off: %w", err)
	}
	if err := a.closeFiles(ctx); err != nil {
		return nil, fmt.Errorf("agent: files that other users may read: %w", err)
	}
	if c.Net != nil {
		if a.net, err = c.Net(a.metadata); err != nil {
			return nil, fmt.Errorf("agent: network: %w", err)
		}
		defer func() {
			if err != nil {
				err = errors.Join(err, a.net.Close())
			}
		}()
	}
	if err := a.registerHost(ctx); err != nil {
		return nil, err
	}
	background, stop := context.WithCancel(context.WithoutCancel(ctx))
	a.life, a.stop = background, stop
	a.queue = newQueue(background, c.Parallel, a.settle, a.log)
	defer func() {
		if err != nil { // before the network is closed
			a.end()
		}
	}()
	a.fence = fence.New(filepath.Join(c.Folder, "fence"), c.Keeper...)
	if err := a.holdLease(ctx); err != nil {
		return nil, fmt.Errorf("agent: lease of the host: %w", err)
	}
	if a.net != nil {
		if a.network.locations, err = compute.FollowLocations(ctx, c.Store, a.log); err != nil {
			return nil, fmt.Errorf("agent: %w", err)
		}
	}
	if err := a.exportSnapshots(background); err != nil {
		return nil, fmt.Errorf("agent: socket for snapshots: %w", err)
	}
	sub := kv.Subscription{Store: c.Store, Logger: a.log, List: a.adopt, Apply: a.enqueueChanged}
	if err := sub.Start(ctx); err != nil {
		return nil, err
	}
	a.adopted.Store(true)
	sub.List = func(ctx context.Context) error { return a.enqueueAll(ctx, a.queue.addNow) } // machines are adopted only once
	a.work.Go(func() { sub.Run(background) })
	a.work.Go(func() { a.followMachines(background) })
	a.work.Go(func() { a.followNetwork(background) })
	a.work.Go(func() { a.sweepPeriodically(background) })
	a.work.Go(func() { a.watchMirrors(background) })
	a.work.Go(func() { a.finishBoot(background) })
	return a, nil
}

// Close cancels the work that is under way and waits until it has ended. The machines and their network stay as they are.
func (a *Agent) Close() error {
	a.end()
	if a.net != nil {
		return a.net.Close()
	}
	return nil
}

// end cancels the work and waits for it. It waits for the queue first, because work of the queue starts goroutines in
// a.work.
func (a *Agent) end() {
	a.stop()
	a.copies.serving.Lock()
	defer a.copies.serving.Unlock()
	a.queue.wait()
	a.work.Wait()
	if a.network.locations != nil {
		a.network.locations.Close()
	}
	for id := range a.copies.all() {
		a.closeMirror(id)
	}
}

// registerHost stores the capacity of the host.
func (a *Agent) registerHost(ctx context.Context) error {
	have, err := a.hv.Capacity(ctx)
	if err != nil {
		return fmt.Errorf("agent: capacity of the host: %w", err)
	}
	h := compute.Host{
		ID: a.cfg.Host, Zones: a.cfg.Zones, Architecture: architecture(have.Arch), Hypervisor: a.cfg.Kind, State: compute.HostUp,
		VCPUs: a.cfg.VCPUs, MemoryMiB: a.cfg.MemoryMiB, BootID: bootID(), Address: a.cfg.Address(), Further: a.furtherAddresses(),
	}
	if h.VCPUs == 0 {
		h.VCPUs = int64(float64(have.VCPUs) * a.cfg.Overcommit)
	}
	if h.MemoryMiB == 0 {
		h.MemoryMiB = have.Memory >> 20
	}
	before, err := a.cfg.Compute.SetHost(ctx, h)
	if err != nil {
		return fmt.Errorf("agent: %w", err)
	}
	a.rebooted.Store(before.BootID != "" && before.BootID != h.BootID)
	a.log.Info("host", "id", h.ID, "hypervisor", have.Version, "execution", have.Accel, "vcpus", h.VCPUs, "memory_mib", h.MemoryMiB)
	return nil
}

// architecture returns EC2's name of an architecture.
func architecture(name string) string {
	if name == "aarch64" {
		return "arm64"
	}
	return name
}

func (a *Agent) instancesDir() string { return filepath.Join(a.cfg.Folder, "instances") }
func (a *Agent) volumesDir() string   { return filepath.Join(a.cfg.Folder, "volumes") }
func (a *Agent) imagesDir() string    { return filepath.Join(a.cfg.Folder, "images") }
func (a *Agent) consolesDir() string  { return filepath.Join(a.cfg.Folder, "consoles") }

// dir returns the folder of an instance.
func (a *Agent) dir(id string) string         { return filepath.Join(a.instancesDir(), id) }
func (a *Agent) consolePath(id string) string { return filepath.Join(a.dir(id), "console.log") }

// enqueueChanged enqueues the instances and volumes whose assignments a commit has written.
func (a *Agent) enqueueChanged(_ context.Context, ev kv.Event) error {
	for _, row := range ev.Deletes {
		if id, ok := compute.BoundTo(a.cfg.Host, row); ok && a.leased.Load() { // it may have gone to another host
			a.queue.addNow(id)
		}
	}
	for _, p := range ev.Puts {
		if compute.IsInstanceOrVolume(p.Key) {
			a.fencesChecked.Store(false)
		} else if id, ok := compute.BoundTo(a.cfg.Host, p.Key); ok {
			a.queue.addNow(id)
		} else if id, ok := compute.VolumeWorkOn(a.cfg.Host, p.Key); ok {
			addVolume(a.queue.addNow, id)
		} else if _, ok := compute.LeftOn(a.cfg.Host, p.Key); ok {
			a.queue.addNow(leftVolumes)
		} else if compute.IsHost(p.Key) {
			a.queue.addNow(allCopies)
		} else if compute.IsFastRestore(p.Key) {
			a.queue.addNow(fastRestores)
		} else if id, ok := compute.ImageOf(p.Key); ok {
			a.queue.addNow(id)
		}
	}
	return nil
}

// enqueueAll calls add for the instances of this host, for machines without an instance, and for volumes with
// work. It leaves out instances that are as desired.
func (a *Agent) enqueueAll(ctx context.Context, add func(id string)) error {
	a.fencesChecked.Store(false)
	bound, err := a.cfg.Compute.Bound(ctx, a.cfg.Host)
	if err != nil {
		return err
	}
	machines, err := a.hv.List(ctx)
	if err != nil {
		return err
	}
	volumes, err := a.cfg.Compute.VolumesWithWork(ctx, a.cfg.Host)
	if err != nil {
		return err
	}
	add(fastRestores)
	add(leftVolumes)
	for _, id := range volumes {
		addVolume(add, id)
	}
	at := make(map[string]hypervisor.State, len(machines)) // machines without an instance, once the loop below is done
	for _, m := range machines {
		at[m.Name] = m.State
	}
	for _, i := range bound {
		state, ok := at[i.ID]
		if !ok || !isAsDesired(i, state) {
			add(i.ID)
		}
		delete(at, i.ID)
	}
	for id := range at {
		add(id)
	}
	return a.enqueueImages(ctx, add)
}

// isAsDesired reports whether there is nothing to do for an instance. A closer look at each instance would find no more:
// later changes are reported by the watches of the store and of the hypervisor.
func isAsDesired(i *compute.Instance, m hypervisor.State) bool {
	return i.State == compute.Running && i.Desired == compute.Running && i.Reboots == i.Rebooted && m == hypervisor.StateRunning &&
		i.Imaging == "" && i.MoveTo == "" && !hasDiskWork(i)
}

// followMachines enqueues the instances whose machines change.
func (a *Agent) followMachines(ctx context.Context) {
	for ev := range a.hv.Watch(ctx) {
		switch ev.Kind {
		case hypervisor.EventResync:
			for ctx.Err() == nil {
				err := a.enqueueAll(ctx, a.queue.addNow) // now: a failure may have been due to the connection to the hypervisor
				if err == nil {
					break
				}
				a.log.Warn("machines cannot be listed", "err", err)
				sleep(ctx, time.Second)
			}
		case hypervisor.EventState, hypervisor.EventUndefined:
			a.queue.add(ev.Machine)
		}
	}
}

// sleep waits for d. It returns false if ctx is done before.
func sleep(ctx context.Context, d time.Duration) bool {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-t.C:
		return true
	}
}
