// Package inventory writes S3 Inventory reports, which list a bucket's objects in files in another bucket.
//
// A report is written one file at a time, with a checkpoint after each file. So memory use does not depend on the
// bucket's size, accounts share the workers fairly, and another process can resume after a crash. The manifests are
// written last. Every version that existed throughout the run is listed exactly once. A crash may leave a data file
// that no manifest refers to.
//
// The package needs the control shard and the objects. It writes as the service principal s3.amazonaws.com, which has
// only the permissions granted by the destination's bucket policy and key policy. It knows no protocol.
package inventory

import (
	"context"
	"errors"
	"log/slog"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/meter"
	"github.com/aureole-cloud/aureole/core/s3/object"
	"github.com/aureole-cloud/aureole/core/s3/object/rows"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Service writes the reports and tracks their status. It is safe for concurrent use.
type Service struct {
	Store   kv.Store
	Objects *object.Service
	Region  string
	Tally   *meter.Tally // may be nil
	// FileBytes is the uncompressed size at which a report starts a new data file. 0 means 32 MiB.
	FileBytes int
}

// Run writes the reports that are due, on the coordinator, until ctx is done.
func (s *Service) Run(ctx context.Context, log *slog.Logger, metrics *controller.Metrics) {
	type name = object.InventoryName
	list := func(ctx context.Context, add func(name)) error { return s.each(ctx, []byte(rows.CtlConfigList), add) }
	changed := func(commit kv.Event, add func(name)) {
		for _, put := range commit.Puts {
			if n, ok := object.InventoryOfRow(put.Key); ok {
				add(n)
			}
		}
		for _, row := range commit.Deletes { // so that the controller stops scheduling a deleted configuration
			if n, ok := object.InventoryOfRow(row); ok {
				add(n)
			}
		}
	}
	kv.Coordinate(ctx, s.Store, controller.New(controller.Config[name]{
		Name: "s3-inventory", Logger: log, Metrics: metrics, MinBackoff: time.Second, MaxBackoff: time.Hour,
		RateLimited: true,
		Sources:     []controller.Source[name]{controller.Watch(s.Store, list, changed)}, Reconcile: s.reconcile,
		Account: func(ctx context.Context, n name) (string, error) {
			owner, err := s.Objects.Buckets.Owner(ctx, n.Bucket)
			if errs.KindOf(err) == errs.NotFound {
				err = nil
			}
			return owner.AccountID, err
		},
	}).Run)
}

// reconcile runs one step of a report. After a failure that only the tenant can fix, it backs off in proportion to the
// time that the attempt took.
func (s *Service) reconcile(ctx context.Context, n object.InventoryName) (controller.Result, error) {
	if controller.Suspended(ctx, controller.AccountOf(ctx), n.Work()) {
		return controller.Result{AgainAfter: controller.SuspendedPoll}, nil
	}
	began := time.Now()
	result, err := s.Step(ctx, n)
	if err != nil && !errs.OfServer(err) {
		// An attempt of 6 ms adds a minute, so broken configurations take little worker time.
		return controller.Result{AgainAfter: min(time.Minute+10_000*time.Since(began), time.Hour)}, nil
	}
	return result, err
}

// Step writes the next data file or the manifests of a report, if one is due.
func (s *Service) Step(ctx context.Context, n object.InventoryName) (controller.Result, error) {
	c, err := s.Objects.Inventory(ctx, n)
	if errs.ReasonOf(err) == object.NoSuchConfiguration {
		return controller.Result{}, nil
	} else if err != nil || !c.Enabled {
		return controller.Result{}, err
	}
	before, err := s.readState(ctx, n)
	if err != nil {
		return controller.Result{}, err
	}
	r := report{Service: s, name: n, config: c, state: before}
	// No report is in progress.
	if r.Started.IsZero() {
		if wait := time.Until(due(c.Frequency, r.Last, time.Now())); wait > 0 {
			return controller.Result{AgainAfter: min(wait, time.Hour)}, nil // the clock may be set meanwhile
		}
		r.Started = time.Now().UTC()
	}
	var batch kv.Batch
	failure := r.advance(ctx, &batch)
	r.Failure = ""
	if failure != nil {
		// Discard the step's progress. Commit only the failure message, and only if it is new.
		r.state = before
		if r.Failure = explain(failure); r.Failure == before.Failure || ctx.Err() != nil {
			return controller.Result{}, failure
		}
	}
	if err = r.commit(ctx, &batch); errors.Is(err, kv.ErrConditionFailed) {
		err = nil // the configuration has changed, or another node has taken the step
	}
	return controller.Result{AgainAfter: time.Millisecond}, errors.Join(failure, err)
}

// due returns the time of the report that follows one that began at last: the next midnight or the next Sunday, in UTC.
func due(frequency string, last, now time.Time) time.Time {
	const day = 24 * time.Hour
	if last.IsZero() || last.After(now.Add(day)) { // a wrong clock must not stop the reports for years
		return now
	}
	days := 1
	if frequency == "Weekly" {
		days = 7 - int(last.UTC().Weekday())
	}
	return last.UTC().Truncate(day).AddDate(0, 0, days)
}

// explain returns the failure message that is safe to show to the bucket owner.
func explain(err error) string {
	switch e, ok := errors.AsType[*errs.E](err); {
	case !ok || errs.OfServer(err) || e.Msg == "":
		return "The server could not write the report."
	// These messages may describe the policies and the keys of another account.
	case e.Kind == errs.Denied, strings.HasPrefix(string(e.Reason), "KMS."):
		return "Access denied. The policies of the destination bucket, and of the KMS key if one is used, must allow " +
			servicePrincipal + " to write. The key must exist and be enabled."
	case e.Reason == object.NoSuchBucket:
		return "The destination bucket does not exist."
	default:
		return e.Msg
	}
}
