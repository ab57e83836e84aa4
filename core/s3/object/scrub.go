package object

import (
	"context"
	"errors"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/s3/object/cold"
	"github.com/aureole-cloud/aureole/core/s3/object/collector"
	"github.com/aureole-cloud/aureole/storage/blobref"
	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/lock"
)

// Scrubber finds the objects whose data the devices or a remote tier have lost, and repairs them from a backup or the
// paired region. Package repair handles all damage that the redundancy of the devices covers.
//
// A loss is stored before its repair begins. Its row is deleted only when all of the item's data has been read, or the
// item no longer exists. Every step can be repeated, so any node may take it.
type Scrubber struct {
	cfg     ScrubConfig
	objects *Service
	kv      kv.Store
	log     *slog.Logger
	metrics *controller.Metrics

	reporting lock.Mutex
	blobLocks [256]lock.Mutex // by the last byte of a blob's ID
	repairing chan struct{}   // a lock, which limits the memory of repairs
	wake      chan struct{}
}

// ScrubConfig connects a Scrubber to the parts of the server that are opened after the object store.
type ScrubConfig struct {
	Interval time.Duration // between periodic checks of all records; 0 disables them
	Backups  Backups
	Peer     RepairPeer
	Report   func(LossCounts)
}

// LossCounts are numbers of objects in the whole region. They omit dismissed losses.
type LossCounts struct {
	Lost      int64 // their data is lost
	Keyless   int64 `json:",omitempty"` // their data exists, but their KMS key does not
	Unchecked int64 // their remote tier did not respond to the last check of all records
}

// Backups calls use for one backup after another, until use returns false.
type Backups func(ctx context.Context, use func(SavedBlobs) (more bool)) error

// ScrubResult counts versions, annotations and incomplete uploads.
type ScrubResult struct {
	Blobs       int64 // blobs checked
	Repaired    int64
	Lost        int64  // neither repaired nor dismissed
	Unreachable int64  // a device or a remote tier that may have the data does not respond
	Missing     []Loss `json:"-"` // the first lost and unreachable items

	unchecked int64 // the part of Unreachable that is in remote tiers
}

// maxListedLosses keeps a response within the client's size limit, even with long keys.
const maxListedLosses = 5000

func (r *ScrubResult) list(l Loss) {
	if len(r.Missing) < maxListedLosses {
		r.Missing = append(r.Missing, l)
	}
}

func newScrubber(s *Service, cfg *Config) *Scrubber {
	s.bodies.repairs = newReadRepairs()
	return &Scrubber{
		cfg:     ScrubConfig{Report: func(LossCounts) {}},
		objects: s, kv: s.kv, log: cfg.Logger, metrics: cfg.Controllers,
		repairing: make(chan struct{}, 1), wake: make(chan struct{}, 1),
	}
}

// Connect reports the stored losses. It must be called before Run and before the first request.
func (s *Scrubber) Connect(ctx context.Context, cfg ScrubConfig) error {
	s.cfg = cfg
	return s.report(ctx)
}

// Scrub checks that the data of every object exists, and tries to repair all losses.
func (s *Scrubber) Scrub(ctx context.Context) (res ScrubResult, _ error) {
	if err := s.checkAll(ctx, s.newProbe(ctx, false), &res); err != nil {
		return res, err
	}
	err := s.repairNow(ctx, nil, s.cfg.Backups, &res)
	return res, err
}

// probe checks one blob or data key. An error that neither isLoss nor lostKey recognizes means that its state is
// unknown.
type probe func(collector.Reference) error

func isLoss(err error) bool {
	return errors.Is(err, collector.ErrRowLost) || errs.KindOf(failed("", "", err)) == errs.Corrupt
}

// newProbe returns a probe for one pass. Unless deep is set, it leaves reading local blobs to the scrub of the devices.
func (s *Scrubber) newProbe(ctx context.Context, deep bool) probe {
	tiers := s.objects.Cold.NewChecker()
	return func(r collector.Reference) error {
		switch {
		case r.DataKey != nil:
			return s.objects.keyring.checkDataKey(ctx, r.DataKey)
		case r.Ref == blobref.Ref{}:
			return collector.ErrRowLost
		case r.Cold.IsZero():
			return s.objects.bodies.blobs.Check(ctx, r.Ref, deep)
		}
		return tiers.Check(ctx, cold.Name{Bucket: r.BucketID, Key: r.Key, ID: r.ID}, r.Cold, r.Ref, deep)
	}
}

// localOnly makes a probe skip tiered blobs.
func (p probe) localOnly(r collector.Reference) error {
	if !r.Cold.IsZero() {
		return nil
	}
	return p(r)
}

// check stores the losses that a probe finds in a scope.
func (s *Scrubber) check(ctx context.Context, in *collector.Scope, p probe, res *ScrubResult) error {
	return s.objects.Collector.FindMissing(ctx, in, func(r collector.Reference) error {
		if r.DataKey == nil {
			res.Blobs++
		}
		return p(r)
	}, func(r collector.Reference, why error) error {
		if isLoss(why) || lostKey(why) != "" {
			return s.recordLoss(ctx, r, why)
		}
		res.Unreachable++
		if !r.Cold.IsZero() {
			res.unchecked++
		}
		l := lossOf(r, why)
		l.Unreachable = true
		res.list(l)
		return nil
	})
}

func (s *Scrubber) checkAll(ctx context.Context, p probe, res *ScrubResult) error {
	devices := s.objects.bodies.blobs.LiveDevices()
	if err := s.check(ctx, nil, p, res); err != nil {
		return err
	}
	return s.updateSummary(ctx, func(sum *scrubSummary) {
		sum.Checked, sum.Devices = time.Now().UTC(), devices
		sum.Incomplete, sum.Unchecked = res.Unreachable > 0, res.unchecked
	})
}

// Run checks and repairs in the background until ctx is done.
func (s *Scrubber) Run(ctx context.Context) {
	type key = controller.Singleton
	job := func(
		name string, source controller.Source[key], reconcile func(context.Context, key) (controller.Result, error),
	) *controller.Controller[key] {
		return controller.New(controller.Config[key]{
			Name: name, Logger: s.log, Metrics: s.metrics, Reconcile: reconcile,
			Sources: []controller.Source[key]{source}, MinBackoff: time.Second, MaxBackoff: time.Minute,
		})
	}
	var jobs sync.WaitGroup
	defer jobs.Wait()
	repairs := job("object-repair", controller.Every(time.Hour), s.repairDue)
	jobs.Go(func() { repairs.Run(ctx) })
	jobs.Go(func() { job("object-losses", controller.OnPut(s.kv, summaryRow), controller.Job(s.report)).Run(ctx) })
	jobs.Go(func() {
		s.objects.bodies.repairs.run(ctx, func(a *readRepair) {
			if err := s.repairAfterRead(ctx, a); err != nil && ctx.Err() == nil {
				s.log.Warn("cannot repair an object after a failed read", "key", a.item.Key, "err", err)
			}
		})
	})
	if s.cfg.Interval > 0 {
		checks := job("object-scrub", controller.Every(min(s.cfg.Interval, time.Minute)), controller.Job(s.checkIfDue))
		jobs.Go(func() { kv.Coordinate(ctx, s.kv, checks.Run) })
	}
	for {
		select {
		case <-ctx.Done():
			return
		case <-s.wake:
			repairs.Add(key{})
		}
	}
}

func (s *Scrubber) requestRepair() {
	select {
	case s.wake <- struct{}{}:
	default:
	}
}

// checkIfDue checks all records once in each interval, and as soon as the ring has lost a device.
func (s *Scrubber) checkIfDue(ctx context.Context) error {
	sum, _, err := s.summary(ctx)
	if err != nil {
		return err
	}
	interval, live := s.cfg.Interval, s.objects.bodies.blobs.LiveDevices()
	if sum.Incomplete {
		interval = min(interval, time.Hour)
	}
	gone := func(id blobref.DeviceID) bool { return !slices.Contains(live, id) }
	if time.Since(sum.Checked).Abs() < interval && !slices.ContainsFunc(sum.Devices, gone) {
		return nil
	}
	defer s.requestRepair()
	check, resumed := s.newProbe(ctx, false), time.Now()
	return s.checkAll(ctx, func(r collector.Reference) error {
		if time.Since(resumed) > 50*time.Millisecond && r.Cold.IsZero() { // leave most of the time to clients
			controller.Sleep(ctx, 150*time.Millisecond)
			resumed = time.Now()
		}
		return check(r)
	}, new(ScrubResult))
}
