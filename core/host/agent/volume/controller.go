package volume

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/diskfile"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/keylock"
	"github.com/aureole-cloud/aureole/hypervisor"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// ID is the key of the controllers of this package: the id of a volume.
type ID string

// Config holds the dependencies and settings of a Controller.
type Config struct {
	Host       string
	Compute    Services
	Hypervisor hypervisor.Driver
	Files      Files
	Workers    int // how many volumes are frozen, resized or deleted at a time
	// ScrubInterval is the time between two scrubs of a mirrored volume; 0 means only on request. ScrubRate is their
	// limit in bytes per second; 0 means none.
	ScrubInterval time.Duration
	ScrubRate     int64
	Logger        *slog.Logger
	Metrics       *controller.Metrics
}

// Controller reconciles the volumes of a host. Each volume is a key in several queues, so that it can be frozen again
// or resized while a snapshot is stored or its mirror is synchronized.
type Controller struct {
	cfg      Config
	log      *slog.Logger
	reporter reporter
	orphans  atomic.Pointer[[]string]

	locks      keylock.Locks             // keyed by volume (see Lock), and by instance while its guest agent is used
	syncing    keylock.Locks             // keyed by volume; held while its mirror is synchronized
	uploads    *controller.FairSemaphore // limits how many snapshots are stored at a time
	rbdUploads *controller.FairSemaphore // the same for volumes in Ceph, which must not hold up the others
	quiescing  *controller.FairSemaphore // limits how many guests are frozen at a time
	scrubbing  *controller.FairSemaphore // limits how many volumes are scrubbed at a time

	// For changes of backend.
	guests    keylock.Locks             // see LockGuest
	copies    *controller.FairSemaphore // limits how many volumes are copied at a time
	unsettled sync.Map                  // the *records.Volume of each attempt whose outcome is unknown, by ID
	failures  sync.Map                  // how many attempts in a row have failed, by volume ID

	scrubs                      *controller.Controller[ID]
	thaws                       *controller.Controller[guest]
	volumes, snapshots, mirrors *controller.Controller[ID]
	placement, departures       *controller.Controller[controller.Singleton]
}

// New returns a Controller that does nothing until Run is called.
func New(cfg Config) *Controller {
	c := &Controller{
		cfg: cfg, log: cfg.Logger, reporter: reporter{cfg.Host, cfg.Compute, cfg.Logger},
		uploads: diskfile.NewTransfers(), quiescing: controller.NewFairSemaphore(quiesceSlots, controller.SpareSlots),
		copies:     diskfile.NewTransfers(),
		rbdUploads: diskfile.NewTransfers(),
	}
	c.thaws = c.newThawQueue()
	c.volumes = c.newQueue("volume", c.reconcileVolume, c.accountOf)
	c.snapshots = c.newQueue("volume-snapshot", withoutWorkerSlot(c.reconcileSnapshots), nil)
	var stale, due []controller.Source[ID]
	if _, none := cfg.Files.(NoFiles); !none {
		stale = append(stale, controller.Resync(mirrorCheck, c.listStaleMirrors))
		due = append(due, controller.Resync(min(cmp.Or(cfg.ScrubInterval, scrubCheck), scrubCheck), c.listScrubs))
	}
	c.mirrors = c.newQueue("volume-mirror", withoutWorkerSlot(c.reconcileMirror), nil, stale...)
	c.scrubbing = controller.NewFairSemaphore(1, controller.SpareSlots)
	c.scrubs = c.newQueue("volume-scrub", withoutWorkerSlot(c.reconcileScrub), nil, due...)
	c.placement = c.newJob("volume-placement", c.enqueueMirrors)
	c.departures = c.newJob("volume-departure", c.removeDeparted)
	return c
}

// step makes the next change to a volume.
type step func(ctx context.Context, id string) error

func (c *Controller) newQueue(
	name string, f step, account func(context.Context, ID) (string, error), sources ...controller.Source[ID],
) *controller.Controller[ID] {
	return controller.New(controller.Config[ID]{
		Name: name, Workers: c.cfg.Workers, Account: account, Sources: sources, Logger: c.log, Metrics: c.cfg.Metrics,
		Reconcile: func(ctx context.Context, id ID) (controller.Result, error) {
			err := f(ctx, string(id))
			if errors.Is(err, ErrNotOnHost) { // the volume has moved to another host
				err = nil
			}
			return controller.Result{}, err
		},
	})
}

// accountOf returns the account of a volume, or "" if the host has no work on the volume.
func (c *Controller) accountOf(ctx context.Context, id ID) (string, error) {
	return c.cfg.Compute.Hosting.VolumeAccount(ctx, c.cfg.Host, string(id))
}

func (c *Controller) newJob(name string, f func(context.Context) error) *controller.Controller[controller.Singleton] {
	return controller.New(controller.Config[controller.Singleton]{
		Name: name, Logger: c.log, Metrics: c.cfg.Metrics, Reconcile: controller.Job(f),
	})
}

// withoutWorkerSlot exempts f from the limit on workers. It is for transfers, which have their own concurrency limits.
func withoutWorkerSlot(f step) step {
	return func(ctx context.Context, id string) error {
		return controller.Idle(ctx, func() error { return f(ctx, id) })
	}
}

// Run does the background work until ctx is done.
func (c *Controller) Run(ctx context.Context) {
	controller.RunTogether(ctx, c.volumes, c.snapshots, c.mirrors, c.scrubs, c.placement, c.departures, c.thaws)
}

// Enqueue schedules a reconcile of a volume, its snapshots and its mirror. An urgent call cancels the backoff.
func (c *Controller) Enqueue(id ID, urgent bool) {
	c.volumes.Enqueue(id, urgent)
	c.snapshots.Enqueue(id, urgent)
	c.mirrors.Enqueue(id, urgent)
	c.scrubs.Enqueue(id, urgent)
}

// EnqueueAll enqueues every volume that has work on this host.
func (c *Controller) EnqueueAll(ctx context.Context, urgent bool) error {
	c.departures.Enqueue(controller.Singleton{}, urgent)
	all, err := c.cfg.Compute.Hosting.VolumesWithWork(ctx, c.cfg.Host)
	for _, id := range all {
		c.Enqueue(ID(id), urgent)
	}
	return err
}

// HostsChanged schedules a placement check for all mirrors.
func (c *Controller) HostsChanged() { c.placement.AddNow(controller.Singleton{}) }

// VolumeDeparted schedules the removal of the files of the volumes and mirrors that have left this host.
func (c *Controller) VolumeDeparted() { c.departures.AddNow(controller.Singleton{}) }

// Lock acquires the volumes' locks, which are required to change their files or which VM has them open. A layer merge,
// a fill from a snapshot or a transfer that holds one of them is interrupted, and resumes later.
func (c *Controller) Lock(ctx context.Context, volumes ...string) (release func(), err error) {
	return c.acquire(ctx, nil, volumes...)
}

// withWork returns a volume, or nil if the host has no work on it. The record may be stale, as any record may be by the
// time that it is used. Its next change triggers another reconcile of each step.
func (c *Controller) withWork(ctx context.Context, id string) (*records.Volume, error) {
	return c.cfg.Compute.Hosting.VolumeWithWork(kv.AllowStale(ctx, true), c.cfg.Host, id)
}

// reconcileVolume makes the next change to a volume. Each report triggers another reconcile if there is more to do.
func (c *Controller) reconcileVolume(ctx context.Context, id string) error {
	v, err := c.withWork(ctx, id)
	if err != nil || v == nil {
		return err
	}
	// A slow Ceph must not occupy the workers. A snapshot of several volumes may include one in Ceph.
	if f := v.Unfrozen(); v.Pool != "" || f != nil && len(f.Group) > 1 {
		return controller.Idle(ctx, func() error { return c.changeVolume(ctx, v) })
	}
	return c.changeVolume(ctx, v)
}

func (c *Controller) changeVolume(ctx context.Context, v *records.Volume) error {
	id := v.ID
	switch {
	case v.Deleting && len(v.PendingSnapshots) == 0:
		if err := c.Remove(ctx, id); err != nil {
			return err
		}
		return c.cfg.Compute.Hosting.VolumeDeleted(ctx, c.cfg.Host, id)
	case v.Creating:
		ctx := kv.AllowStale(ctx, true)
		return controller.Idle(ctx, func() error { return c.createUnlessDeleted(ctx, v) })
	// A new snapshot is waiting for its point in time to be fixed.
	case v.LayerState() == records.LayersFreezing:
		return c.freeze(ctx, v, false)
	case v.Modifying():
		return c.withVolume(ctx, v.Account, id, func(s *stack) error { return c.modify(ctx, s) })
	}
	return nil
}

// createUnlessDeleted creates the files of a volume, which may take hours, and stops if the volume is deleted
// meanwhile.
func (c *Controller) createUnlessDeleted(ctx context.Context, v *records.Volume) error {
	wanted := func(ctx context.Context) (bool, error) {
		now, err := c.cfg.Compute.Hosting.VolumeWithWork(ctx, c.cfg.Host, v.ID)
		return now == nil || !now.Deleting, err
	}
	return controller.While(ctx, wanted, func(ctx context.Context) error { return c.Create(ctx, v.Account, v.ID) })
}

// Create creates the files of a volume, unless the volume has had files before.
func (c *Controller) Create(ctx context.Context, account, id string) error {
	return c.withVolume(ctx, account, id, func(*stack) error { return nil })
}

// withVolume creates the files of a volume if it has none yet, and calls f under the volume's lock.
func (c *Controller) withVolume(ctx context.Context, account, id string, f func(*stack) error) error {
	release, err := c.acquire(ctx, nil, id)
	if err != nil {
		return err
	}
	defer release()
	s, err := c.cfg.Files.open(ctx, account, id)
	if err != nil {
		return err
	}
	return f(s)
}

// modify applies a volume's new size and I/O limits.
func (c *Controller) modify(ctx context.Context, s *stack) error {
	if s.LayerState() == records.LayersFreezing { // the freeze comes first
		return nil
	}
	if err := c.cfg.Files.backend(s.Volume).resize(ctx, s); err != nil {
		return err
	}
	return c.cfg.Compute.Hosting.VolumeModified(ctx, s.Volume)
}

// Remove deletes the files of a volume that no VM has open.
func (c *Controller) Remove(ctx context.Context, id string) error {
	release, err := c.acquire(ctx, nil, id)
	if err != nil {
		return err
	}
	defer release()
	return c.cfg.Files.remove(id)
}

// removeDeparted removes the files of the volumes and mirrors that have left this host.
func (c *Controller) removeDeparted(ctx context.Context) error {
	all, failed := c.cfg.Compute.Hosting.ObsoleteVolumes(ctx, c.cfg.Host)
	for id, token := range all {
		err := c.cfg.Files.removeUnless(ctx, id, func() (bool, error) {
			now, err := c.cfg.Compute.Hosting.ObsoleteVolumes(ctx, c.cfg.Host)
			// A different token means that the volume has returned since, so its files may be needed.
			return now[id] != token, err
		})
		if err == nil {
			err = c.cfg.Compute.Hosting.ObsoleteVolumeRemoved(ctx, c.cfg.Host, id, token)
		}
		failed = errors.Join(failed, err)
	}
	return failed
}

// Sweep looks for orphans, and reports the volumes that have lost their files or have them again.
// It returns the volumes and mirrors on this host, by id.
func (c *Controller) Sweep(ctx context.Context) (map[string]*records.Volume, error) {
	// Stale is fine: each finding is rechecked.
	volumes, err := c.cfg.Compute.Hosting.VolumesOn(kv.AllowStale(ctx, true), c.cfg.Host)
	if err != nil {
		return nil, err
	}
	orphans, err := c.findOrphans(ctx, volumes)
	if err == nil {
		c.orphans.Store(&orphans)
	}
	for _, v := range volumes {
		if v.Host == c.cfg.Host && v.HasFiles && !v.Deleting && c.cfg.Files.needsCheck(v) {
			err = errors.Join(err, c.checkFiles(ctx, v.Account, v.ID, v.Instance))
		}
	}
	return volumes, err
}

// checkFiles reports a volume that has lost its files or has them again.
func (c *Controller) checkFiles(ctx context.Context, account, id, instance string) error {
	release, err := c.acquire(ctx, nil, id)
	if err != nil {
		return err
	}
	defer release()
	// A termination and a deletion both remove the files before the record.
	if instance != "" {
		i, err := c.cfg.Compute.Hosting.InstanceOn(ctx, c.cfg.Host, instance)
		if err != nil || i != nil && i.Desired == records.Terminated {
			return err
		}
	}
	v, err := c.reporter.localVolume(ctx, account, id)
	if errs.KindOf(err) == errs.NotFound || errors.Is(err, ErrNotOnHost) || err == nil && v.Deleting {
		return nil
	} else if err != nil {
		return err
	}
	switch err = c.cfg.Files.backend(v).check(v); {
	case err == nil && v.Error != "":
		// The files are back. VolumeCreated with an empty problem clears the error.
		return c.cfg.Compute.Hosting.VolumeCreated(ctx, v, "")
	case !errors.Is(err, errLost):
		return err
	case v.Error == "":
		c.log.Warn("the files of a volume are missing or unusable", "volume", id, "err", err)
		return c.cfg.Compute.Hosting.VolumeCreated(ctx, v, errLost.Msg)
	}
	return nil
}
