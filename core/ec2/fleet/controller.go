package fleet

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"log/slog"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/storage/kv"
)

const (
	// retention is how long a fleet is shown after it has ended and its last instance is terminated.
	retention = time.Hour
	// minHealthyLifetime is the age below which an instance that shuts down unexpectedly counts as a failed launch.
	minHealthyLifetime = time.Minute
	// An instance is unhealthy when a status check has failed for unhealthyAfter. Fleets check every healthInterval.
	unhealthyAfter = 2 * time.Minute
	healthInterval = 30 * time.Second
)

// Run keeps the fleets at their targets until ctx is done. In a cluster, only one node does this work.
func (s *Service) Run(ctx context.Context, log *slog.Logger, metrics *controller.Metrics) {
	// A key is an account followed by the ID of a fleet.
	kv.Coordinate(ctx, s.cfg.Store, controller.New(controller.Config[string]{
		Name: "fleets", Logger: log, Metrics: metrics, Workers: 4, Reconcile: s.reconcile, RateLimited: true,
		Account: func(_ context.Context, key string) (string, error) { return key[:records.AccountIDLength], nil },
		Sources: []controller.Source[string]{controller.Watch(s.cfg.Store, s.listKeys, changedKeys)},
	}).Run)
}

func (s *Service) listKeys(ctx context.Context, add func(string)) error {
	return s.cfg.Records.View(ctx, func(v kv.View) error {
		it := v.Scan(records.PrefixRange(rowPrefix))
		for ok := it.First(); ok; ok = it.Next() {
			add(string(it.Key()[len(rowPrefix):]))
		}
		return it.Close()
	})
}

// changedKeys enqueues each fleet whose row or instances a commit has written.
func changedKeys(commit kv.Event, add func(string)) {
	for _, put := range commit.Puts {
		if key, ok := bytes.CutPrefix(put.Key, []byte(rowPrefix)); ok {
			add(string(key))
		}
		// Skip decoding unless the record may contain the field Fleet ("fl") or SpotRequest ("sr"). Most have neither.
		if !bytes.HasPrefix(put.Key, []byte(records.InstancePrefix)) ||
			!bytes.Contains(put.Value, []byte("fl")) && !bytes.Contains(put.Value, []byte("sr")) {
			continue
		}
		var i records.Instance
		if records.Schema.Decode(put.Value, &i) != nil { // a corrupt instance record is reported by its readers
			continue
		}
		for _, id := range []string{i.Fleet, i.SpotRequest} {
			if _, ok := ids.KindOf(id); ok { // skip instances owned by Auto Scaling groups
				add(i.Account + id)
			}
		}
	}
}

// reconcile makes at most one commit for a fleet. That commit triggers the next call.
func (s *Service) reconcile(ctx context.Context, key string) (controller.Result, error) {
	account, id := key[:records.AccountIDLength], key[records.AccountIDLength:]
	var f *Fleet
	var doubtful, suspended bool
	reserved := kv.WithReserve(ctx, kv.ReserveHalf) // review must be able to terminate instances on a full disk
	err := s.change(reserved, account, []string{id}, func(tx *records.Tx, read *Fleet) error {
		// The present counts as not yet passed when the clock is untrusted.
		f, doubtful = read, !tx.Clock.Passed(tx.Now)
		// End is empty while the fleet is active. Its work can be suspended during compromise recovery.
		suspended = f.End == "" && controller.Suspended(ctx, account, f.workName())
		if suspended {
			return nil
		}
		return s.review(ctx, tx, f)
	})
	if errs.KindOf(err) == errs.NotFound {
		return controller.Result{}, nil
	} else if err != nil || f.dirty {
		return controller.Result{}, err
	}
	if suspended {
		return controller.Result{AgainAfter: controller.SuspendedPoll}, nil
	}
	// The argument of Missing selects the market: false for On-Demand, true for Spot.
	if f.mayAct() && (f.Missing(false) > 0 || f.Missing(true) > 0) {
		return controller.Result{}, s.grow(ctx, f)
	}
	wait := f.nextReview()
	// Expiration of the fleet or its record is paused during clock skew, so check again soon.
	ends := f.End != "" && len(f.Members) == 0 || f.End == "" && !f.ValidUntil.IsZero()
	if ends && doubtful && (wait == 0 || wait > controller.ClockSkewRetry) {
		wait = controller.ClockSkewRetry
	}
	return controller.Result{AgainAfter: wait}, nil
}

// mayAct reports whether the fleet could launch and terminate instances at the time of its review.
func (f *Fleet) mayAct() bool {
	return f.End == "" && !f.reviewed.Before(f.ValidFrom) && !f.reviewed.Before(f.NotBefore)
}

// nextReview returns the time from the last review to the fleet's next timed event, or 0 if there is none.
func (f *Fleet) nextReview() (wait time.Duration) {
	times := []time.Time{f.ValidFrom, f.ValidUntil, f.NotBefore}
	if f.End != "" {
		times = []time.Time{f.Changed.Add(retention)}
	} else if f.ReplaceUnhealthy {
		times = append(times, f.reviewed.Add(healthInterval))
	}
	for _, t := range times {
		if d := t.Sub(f.reviewed); d > 0 && (wait == 0 || d < wait) {
			wait = d
		}
	}
	return wait
}

// review adds all pending changes except launches to tx: it refreshes the members, terminates unwanted ones, and
// expires or removes the fleet.
func (s *Service) review(ctx context.Context, tx *records.Tx, f *Fleet) error {
	f.reviewed = tx.Now
	if err := f.observe(tx); err != nil {
		return err
	}
	switch {
	case f.End != "":
		if len(f.Members) == 0 && !f.dirty && tx.Clock.Passed(f.Changed.Add(retention)) {
			return remove(tx, f)
		}
	case f.kind() == ids.SpotRequest && !f.Maintain && len(f.Members)+len(f.Former) > 0:
		// A fulfilled one-time Spot request no longer expires.
		if f.Fulfilled(true) == 0 {
			f.end(Closed)
		}
	case !f.ValidUntil.IsZero() && tx.Clock.Passed(f.ValidUntil):
		f.end(Expired)
		if f.TerminateOnExpiry {
			err := s.shrink(ctx, tx, f, func(*Member) string { return "The fleet has expired." })
			f.Terminating = f.Fulfilled(false)+f.Fulfilled(true) == 0
			return err
		}
	case f.Maintain && f.mayAct():
		return s.shrink(ctx, tx, f, f.terminationReason())
	}
	return nil
}

// terminationReason returns a function that gives the reason to terminate a member, or "".
func (f *Fleet) terminationReason() func(*Member) string {
	hasExcess := !f.KeepExcess && min(f.Missing(false), f.Missing(true)) < 0
	return func(m *Member) string {
		switch {
		case m.Unhealthy:
			return "The instance is unhealthy."
		// Terminate a member only if its market stays at or above the target without it.
		case hasExcess && -f.Missing(m.isSpot()) >= m.Weight:
			return "The fleet is above its target capacity."
		}
		return ""
	}
}

// observe brings the members up to date with the records of their instances.
func (f *Fleet) observe(tx *records.Tx) error {
	var left []Member
	for _, m := range f.Members {
		i, _, err := records.GetInstance(tx.View, f.Account, m.ID)
		if errors.Is(err, kv.ErrNotFound) { // terminated long ago
			i = &records.Instance{State: records.Terminated, Desired: records.Terminated, HasRun: true}
		} else if err != nil {
			return err
		}
		if err := f.observeMember(tx, &m, i); err != nil {
			return err
		}
		if i.State != records.Terminated {
			left = append(left, m)
			continue
		}
		f.dirty = true
		if !f.Maintain {
			f.Former = append(f.Former, m)
		} else if !m.Failed && f.NotBefore.After(tx.Now) {
			// its replacement may have failed for lack of the resources that are now free
			f.NotBefore = tx.Now
		}
	}
	f.Members = left
	return nil
}

// observeMember updates a member's state and health from its instance record.
func (f *Fleet) observeMember(tx *records.Tx, m *Member, i *records.Instance) error {
	before := *m
	m.Leaving, m.Stopped = i.Desired == records.Terminated, i.State == records.Stopped
	m.Unhealthy = f.ReplaceUnhealthy && m.Stopped
	if f.ReplaceUnhealthy && i.State == records.Running {
		host, err := records.GetHost(tx.View, i.Host)
		if err != nil {
			return err
		}
		system, guest, _ := i.Status(&host.Host, tx.Now)
		m.Unhealthy = slices.ContainsFunc([]records.Check{system, guest}, func(c records.Check) bool {
			return c.Status == records.CheckFailed && tx.Now.Sub(records.Time(c.Since)) >= unhealthyAfter
		})
	}
	if m.Leaving && !before.Leaving {
		f.log(Event{Type: InstanceChange, SubType: "terminated", Instance: m.ID, Message: i.Reason.Message})
	}
	early := !i.HasRun || f.Maintain && tx.Now.Sub(records.Time(i.Created)) < minHealthyLifetime
	if (m.Leaving || m.Unhealthy) && early && !m.Failed && i.Reason.Code != records.ReasonUserShutdown {
		m.Failed = true
		f.fail(Problem{i.Reason.Code, "The instance " + m.ID + " ended at its launch. " + i.Reason.Message})
	}
	f.dirty = f.dirty || *m != before
	return nil
}

// shrink terminates the members for which why returns a reason, the newest first.
func (s *Service) shrink(ctx context.Context, tx *records.Tx, f *Fleet, why func(*Member) string) error {
	var refusal error
	for n := range slices.Backward(f.Members) {
		m := &f.Members[n]
		if m.Leaving || why(m) == "" {
			continue
		}
		caller, err := s.callerOf(ctx, f)
		if err == nil {
			err = s.terminate(ctx, tx, caller, f, m, why(m))
		}
		if ec2policy.StoreFailure(err) != nil {
			return err
		}
		refusal = cmp.Or(refusal, err)
	}
	switch {
	case f.End == "" && (f.Missing(false) > 0 || f.Missing(true) > 0): // a backoff would hold up the launches
	case refusal != nil:
		f.fail(problemOf(refusal))
	case f.Problem != nil:
		f.Problem, f.dirty = nil, true
	}
	return nil
}

// terminate adds the termination of a member to a commit, if the caller is allowed to terminate the instance.
func (s *Service) terminate(
	ctx context.Context, tx *records.Tx, caller ec2policy.Caller, f *Fleet, m *Member, why string,
) error {
	if m.Leaving {
		return nil
	}
	instance := []ec2policy.Resource{{Type: "instance", ID: m.ID}}
	if err := s.cfg.Policy.Describe(ctx, f.Account, instance); err != nil {
		return err
	}
	if err := s.cfg.Policy.Authorize(ctx, caller, "TerminateInstances", instance...); err != nil {
		ec2policy.RecordCall(ctx, caller, "TerminateInstances", m.ID, err)
		return err
	}
	err := tx.UpdateInstance(m.ID, func(i *records.Instance) error {
		_, err := i.Terminate(tx.Now, false)
		return err
	})
	if err == nil {
		m.Leaving = true
		id := m.ID
		tx.AfterCommit(func(ctx context.Context) { ec2policy.RecordCall(ctx, caller, "TerminateInstances", id, nil) })
		f.log(Event{Type: InstanceChange, SubType: "terminated", Instance: m.ID, Message: why})
	}
	return err
}

// callerOf returns the principal who last configured a fleet, with its current permissions.
func (s *Service) callerOf(ctx context.Context, f *Fleet) (ec2policy.Caller, error) {
	return s.cfg.Policy.Resume(ctx, f.Author)
}
