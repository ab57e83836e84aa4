package imagecache

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/host/agent/internal/hostfs"
	"github.com/aureole-cloud/aureole/hypervisor"
)

// ImageID is the key of the controller that warms images. A warm image is a saved, pre-booted VM from which instances
// launch quickly.
type ImageID string

// Files is the part of the cache that the Controller changes. [Store] and [NoFiles] implement it.
type Files interface {
	// copySnapshot makes the host's copy of a snapshot, unless the copy exists.
	copySnapshot(ctx context.Context, from *records.Content) error
	// listWarm returns the ids of the images that have files for a warm image, complete or not.
	listWarm() ([]string, error)
	// isWarm reports whether the warm image that img asks for is complete.
	isWarm(img *records.Image) bool
	warm(ctx context.Context, img *records.Image, root *records.Volume) error
	// removeWarm removes the VM and the files of a warm image.
	removeWarm(ctx context.Context, id string) error
	// list returns the names of the cached files.
	list() ([]string, error)
	// prune removes the given cached files that are not in needed, and returns the names of the removed files.
	prune(files []string, needed map[string]bool) ([]string, error)
}

// NoFiles is the cache of a host whose instances have no guests. It holds nothing.
type NoFiles struct{}

func (NoFiles) copySnapshot(context.Context, *records.Content) error { return nil }
func (NoFiles) listWarm() ([]string, error)                          { return nil, nil }
func (NoFiles) isWarm(*records.Image) bool                           { return false }
func (NoFiles) removeWarm(context.Context, string) error             { return nil }
func (NoFiles) list() ([]string, error)                              { return nil, nil }
func (NoFiles) prune([]string, map[string]bool) ([]string, error)    { return nil, nil }

func (NoFiles) warm(context.Context, *records.Image, *records.Volume) error {
	return errs.New(errs.Invalid, "", "Test instances have no guests")
}

// Config holds the dependencies and settings of a Controller.
type Config struct {
	Host         string
	Images       Images
	FastRestores FastRestores
	Files        Files
	// UserMessage returns the error message that is safe to show to an image's owner.
	UserMessage func(error) string
	Logger      *slog.Logger
	Metrics     *controller.Metrics
}

// Controller prepares the warm images and the fast restores that users have asked for.
type Controller struct {
	cfg          Config
	log          *slog.Logger
	warmImages   *controller.Controller[ImageID]
	fastRestores *controller.Controller[controller.Singleton] // enqueues accounts in copies
	copies       *controller.Controller[string]               // copies fast restore snapshots; keyed by account

	hasCopies atomic.Bool // the last listing had a fast restore on this host
	warming   sync.Map    // the ImageIDs whose records ask for a warm image
	failed    sync.Map    // ImageID -> failure
	deleted   atomic.Bool // a record was deleted, so kept may be stale
	kept      []string    // cached files that images or fast restores needed at the last Prune
}

// failure remembers why warming an image failed on this host. A compute-only host's report is accepted only while it
// serves the image's owner, and until then it must not boot the image repeatedly.
type failure struct {
	requestedAt int64
	problem     string
}

// New returns a Controller that does nothing until Run is called.
func New(cfg Config) *Controller {
	c := &Controller{cfg: cfg, log: cfg.Logger}
	c.warmImages = controller.New(controller.Config[ImageID]{
		Name: "warm-image", Logger: c.log, Metrics: cfg.Metrics,
		Reconcile: func(ctx context.Context, id ImageID) (controller.Result, error) {
			// A boot takes minutes, and must not delay the removal of other warm images.
			return controller.Result{}, controller.Idle(ctx, func() error { return c.reconcileWarm(ctx, string(id)) })
		},
	})
	c.fastRestores = controller.New(controller.Config[controller.Singleton]{
		Name: "fast-restore", Logger: c.log, Metrics: cfg.Metrics, Reconcile: controller.PacedJob(c.listFastRestores),
	})
	c.copies = controller.New(controller.Config[string]{
		Name: "fast-restore-copy", Logger: c.log, Metrics: cfg.Metrics, Reconcile: c.reconcileFastRestores,
		Account: func(_ context.Context, account string) (string, error) { return account, nil },
	})
	return c
}

// Run does the background work until ctx is done.
func (c *Controller) Run(ctx context.Context) {
	controller.RunTogether(ctx, c.warmImages, c.fastRestores, c.copies)
}

// Enqueue schedules a check of an image's warm (pre-booted) copy. An urgent call resets the backoff.
func (c *Controller) Enqueue(id ImageID, urgent bool) { c.warmImages.Enqueue(id, urgent) }

// Changed handles a changed image record. A host receives all images of the accounts that it serves, and most need no
// work.
func (c *Controller) Changed(id ImageID, record []byte) {
	var img records.Image
	if _, warming := c.warming.Load(id); warming || records.Schema.Decode(record, &img) != nil {
		c.Enqueue(id, true)
	} else if img.FastLaunch != nil {
		c.warming.Store(id, true) // so that the next change is not missed
		c.Enqueue(id, true)
	}
}

// FastRestoresChanged schedules a check of the local copies of snapshots with fast restore.
func (c *Controller) FastRestoresChanged() { c.fastRestores.AddNow(controller.Singleton{}) }

// RecordDeleted signals that an image or a fast restore was deleted.
func (c *Controller) RecordDeleted() { c.deleted.Store(true) }

// EnqueueAll enqueues the fast restores, and the images that are warm or are to be warmed. Only an urgent call, which
// is for changes that may have been missed, lists the images of the region.
func (c *Controller) EnqueueAll(ctx context.Context, urgent bool) error {
	if urgent || c.hasCopies.Load() {
		c.fastRestores.Enqueue(controller.Singleton{}, urgent)
	}
	present, err := c.cfg.Files.listWarm()
	if err != nil {
		return err
	}
	for _, id := range present {
		c.Enqueue(ImageID(id), urgent)
	}
	if !urgent {
		for id := range c.warming.Range {
			c.Enqueue(id.(ImageID), false)
		}
		return nil
	}
	c.RecordDeleted()
	all, err := c.cfg.Images.ImagesWith(ctx, records.FastLaunchTrait)
	for _, img := range all {
		c.Enqueue(ImageID(img.ID), urgent)
	}
	return err
}

// reconcileWarm warms an image, or removes its cached warm files. Instances that run keep their mapping of a removed
// file.
func (c *Controller) reconcileWarm(ctx context.Context, id string) error {
	img, root, err := c.cfg.Images.WarmImage(ctx, id)
	if err != nil {
		return err
	}
	// img is nil if no warm image is wanted.
	if img == nil {
		c.warming.Delete(ImageID(id))
		c.failed.Delete(ImageID(id))
	} else {
		c.warming.Store(ImageID(id), true)
	}
	if img == nil || !c.cfg.Files.isWarm(img) {
		if err := c.cfg.Files.removeWarm(ctx, id); err != nil || img == nil {
			return err
		}
		if f, ok := c.failed.Load(ImageID(id)); ok && f.(failure).requestedAt == img.FastLaunch.RequestedAt {
			return c.cfg.Images.ImageWarmed(ctx, img, f.(failure).problem)
		}
		if err := c.cfg.Files.warm(ctx, img, root); ctx.Err() != nil || errors.Is(err, hypervisor.ErrUnavailable) {
			return err
		} else if err != nil {
			c.log.Warn("cannot prepare an image for fast launch", "image", id, "err", err)
			f := failure{img.FastLaunch.RequestedAt, c.cfg.UserMessage(err)}
			c.failed.Store(ImageID(id), f)
			return c.cfg.Images.ImageWarmed(ctx, img, f.problem) // the report triggers another reconcile
		}
	}
	if img.FastLaunch.State == records.FastEnabled {
		return nil
	}
	// An empty problem reports success.
	return c.cfg.Images.ImageWarmed(ctx, img, "")
}

// listFastRestores enqueues the accounts that have fast restores on this host.
func (c *Controller) listFastRestores(ctx context.Context) error {
	// An empty account lists all accounts.
	all, err := c.cfg.FastRestores.FastRestores(ctx, "")
	c.hasCopies.Store(false)
	for _, f := range all {
		if f.Host == c.cfg.Host {
			c.hasCopies.Store(true)
			c.copies.Add(f.From.Account)
		}
	}
	return err
}

// reconcileFastRestores caches local copies of an account's snapshots with fast restore.
func (c *Controller) reconcileFastRestores(ctx context.Context, account string) (controller.Result, error) {
	all, failed := c.cfg.FastRestores.FastRestores(ctx, account)
	for _, f := range all {
		if f.Host != c.cfg.Host {
			continue
		}
		err := c.cfg.Files.copySnapshot(ctx, &f.From)
		// Problem is non-empty for errors that a retry would not fix.
		if records.Problem(err) != "" {
			c.log.Error("fast restore is disabled: the snapshot cannot be read", "snapshot", f.From.Snapshot,
				"err", err)
			err = c.cfg.FastRestores.DisableFastRestore(ctx, f)
		} else if err == nil && f.Enabled == 0 {
			err = c.cfg.FastRestores.FastRestoreEnabled(ctx, *f)
		}
		failed = errors.Join(failed, err)
	}
	return controller.Result{}, failed
}

// Prune removes the cached files that are needed neither by the given instances and volumes of this host, nor by an
// image that can be launched, nor by a fast restore. Calls must not overlap.
func (c *Controller) Prune(
	ctx context.Context, instances []*records.Instance, volumes map[string]*records.Volume,
) error {
	needed := map[string]bool{}
	for _, i := range instances {
		for _, b := range bootFiles(&i.Source) {
			needed[b.SHA256] = true
		}
	}
	for _, v := range volumes {
		needed[v.Base.SHA256] = true
		// The volume is backed by the cached copy of its snapshot.
		if v.Overlay {
			needed[v.From.Snapshot] = true
		}
	}
	if c.deleted.Swap(false) {
		c.kept = nil
	}
	others, err := c.cfg.Files.list()
	others = slices.DeleteFunc(others, func(name string) bool { return needed[name] })
	// Skip the region-wide lookups if only files known to be needed remain.
	if err != nil || len(others) == 0 || slices.Equal(others, c.kept) {
		return err
	}
	var names []string
	for _, file := range others {
		names = append(names, strings.TrimSuffix(file, hostfs.Partial))
	}
	all, err := c.cfg.Images.ImagesWith(ctx, names...)
	if err != nil {
		return err
	}
	for _, img := range all {
		for _, m := range img.Disks {
			needed[m.Snapshot] = true
		}
		for _, b := range bootFiles(&img.Source) {
			needed[b.SHA256] = true
		}
	}
	fast, err := c.cfg.FastRestores.FastRestores(ctx, "")
	if err != nil {
		return err
	}
	for _, f := range fast {
		needed[f.From.Snapshot] = true
	}
	c.kept = slices.DeleteFunc(slices.Clone(others), func(name string) bool { return !needed[name] })
	removed, err := c.cfg.Files.prune(others, needed)
	for _, name := range removed {
		c.log.Info("removed an unused cached image", "file", name)
	}
	return err
}
