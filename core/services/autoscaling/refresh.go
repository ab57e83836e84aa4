package autoscaling

import (
	"cmp"
	"context"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
)

const (
	keptRefreshes = 20
	// refreshTimeout is how long, beyond a warmup, a refresh may go without progress.
	refreshTimeout = time.Hour
	// alarmInterval is how often a refresh looks at its alarms.
	alarmInterval = 5 * time.Second

	cancelling  = "Cancelling"
	baking      = "Baking"
	rollingBack = "RollbackInProgress"
)

// Preferences configures an instance refresh. Times are in seconds.
type Preferences struct {
	MinHealthy, MaxHealthy int // percent of the desired capacity
	Warmup                 *int
	Checkpoints            []int // percentages, ascending; the refresh ends at the last
	CheckpointDelay        int
	BakeTime               int
	SkipMatching           bool
	AutoRollback           bool
	Protected              string   // Refresh, Ignore or Wait
	Standby                string   // Terminate, Ignore or Wait
	Alarms                 []string // the refresh fails if one is in the state ALARM
}

// Progress is how far a refresh has come.
type Progress struct{ Percent, Remaining int }

// Refresh is an instance refresh, which replaces a group's members.
type Refresh struct {
	Preferences
	Progress
	ID             string
	Status, Reason string
	Start, End     time.Time // End is zero while the refresh is active
	Desired        *Launcher // becomes the group's launcher on success; nil if the group's own is used
	Rollback       *Rollback

	Total      int       // the members that were outdated at the start
	Passed     int       // number of checkpoints passed
	Resume     time.Time // the end of the pause at a checkpoint, or of the bake time
	Progressed time.Time
}

// Rollback describes when and why an instance refresh was rolled back.
type Rollback struct {
	Progress
	Reason string
	Start  time.Time
}

// refresh returns the active refresh, or nil.
func (g *Group) refresh() *Refresh {
	if len(g.Refreshes) > 0 && g.Refreshes[0].End.IsZero() {
		return g.Refreshes[0]
	}
	return nil
}

// launcher returns the launch settings currently in effect.
func (g *Group) launcher() *Launcher {
	if f := g.refresh(); f != nil && f.Desired != nil && f.Rollback == nil && f.Status != cancelling {
		return f.Desired
	}
	return &g.Launcher
}

// StartRefresh starts to replace the members of a group, and returns the ID of the refresh. If desired is not zero, the
// new members are launched from that source, which the caller must be allowed to launch.
func (s *Service) StartRefresh(
	ctx context.Context, caller ec2policy.Caller, ref Ref, desired Launcher, p Preferences,
) (id string, err error) {
	switch {
	case p.MaxHealthy-p.MinHealthy > 100:
		return "", Invalid("The difference between MaxHealthyPercentage and MinHealthyPercentage may be at most 100.")
	case !slices.Equal(p.Checkpoints, slices.Compact(slices.Sorted(slices.Values(p.Checkpoints)))):
		return "", Invalid("CheckpointPercentages must be unique and in ascending order.")
	case len(p.Alarms) > 10:
		return "", Invalid("AlarmSpecification may have at most 10 alarms.")
	}
	id = uuid.NewString()
	return id, s.change(ctx, ref, func(e *edit) error {
		if e.refresh() != nil {
			return errs.New(errs.Conflict, "InstanceRefreshInProgress",
				"An Instance Refresh is already in progress and blocks the execution of this Instance Refresh.")
		}
		f := &Refresh{Preferences: p, ID: id, Status: inProgress, Start: e.now}
		// Drop the last refresh's mixed instances policy, to keep the group's row small.
		if len(e.Refreshes) > 0 && e.Refreshes[0].Desired != nil {
			e.Refreshes[0].Desired.Mixed = nil
		}
		f.Warmup = cmp.Or(p.Warmup, new(e.replacementWarmup()))
		if desired.Source != (Source{}) {
			l, err := s.newLauncher(ctx, e, caller, desired)
			if err == nil {
				err = e.checkCombination(&l)
			}
			if err != nil {
				return err
			}
			f.Desired = &l
		}
		if err := e.checkReversible(f); err != nil && p.AutoRollback {
			return asInvalid("", err)
		}
		e.Refreshes = append([]*Refresh{f}, e.Refreshes[:min(len(e.Refreshes), keptRefreshes-1)]...)
		if name, err := s.refreshAlarm(ctx, e.Group); name != "" || err != nil {
			return cmp.Or(err, Invalid("The alarm %s does not exist or is in the state ALARM.", errs.Clip(name)))
		}
		wanted, err := s.choices(ctx, e.Account, e.launcher())
		e.markOutdated(f, func(m *Member) bool {
			return !p.SkipMatching || !slices.ContainsFunc(wanted, func(c choice) bool { return c.matches(m) })
		})
		return asInvalid("", err)
	})
}

// refreshAlarm returns the name of an alarm of the active refresh that is deleted or in the state ALARM, or "".
func (s *Service) refreshAlarm(ctx context.Context, g *Group) (string, error) {
	if f := g.refresh(); f != nil && f.Rollback == nil {
		for _, name := range f.Alarms {
			a, err := s.cfg.Alarms.Get(ctx, g.Account, name)
			if a == nil || a.State == "ALARM" {
				return name, ec2policy.StoreFailure(err)
			}
		}
	}
	return "", nil
}

func (e *edit) markOutdated(f *Refresh, outdated func(*Member) bool) {
	for _, m := range e.Members {
		m.Outdated = outdated(m)
	}
	f.Total, f.Progressed, f.Resume = e.count(f.replaces), e.now, time.Time{}
	f.Progress, e.Retry.NotBefore = Progress{Remaining: f.Total}, time.Time{}
}

// replaces reports whether the refresh has yet to terminate a member.
func (f *Refresh) replaces(m *Member) bool {
	return m.Outdated && (m.active() || m.standby() && f.Standby != "Ignore") &&
		(!m.Protected || f.Protected != "Ignore")
}

// waitsFor reports whether the refresh must wait for the user to remove m's scale-in protection or take it out of
// standby.
func (f *Refresh) waitsFor(m *Member) bool {
	return m.Protected && f.Protected == "Wait" || m.standby() && f.Standby == "Wait"
}

func (g *Group) checkReversible(f *Refresh) error {
	if f.Desired == nil || f.Rollback != nil ||
		slices.ContainsFunc(g.Launcher.templates(), (*Launcher).usesVersionAlias) {
		return errs.New(errs.Conflict, "IrreversibleInstanceRefresh",
			"An instance refresh can be rolled back once, if "+
				"it has a desired configuration and the group does not use the version $Latest or $Default.")
	}
	return nil
}

// CancelRefresh cancels the active refresh of a group, and returns its ID. With wait, the refresh stays active until no
// member is pending or draining.
func (s *Service) CancelRefresh(ctx context.Context, ref Ref, wait bool) (string, error) {
	return s.changeRefresh(ctx, ref, func(e *edit, f *Refresh) error {
		f.Status, f.Reason = cancelling, "Cancelled due to user request."
		if !wait {
			e.endRefresh(f, cancelled, f.Reason)
		}
		return nil
	})
}

// RollBackRefresh makes the active refresh of a group replace the members that it has launched, and returns its ID.
func (s *Service) RollBackRefresh(ctx context.Context, ref Ref) (string, error) {
	return s.changeRefresh(ctx, ref, func(e *edit, f *Refresh) error {
		err := e.checkReversible(f)
		e.rollBack(f, "Rollback due to user request.")
		return err
	})
}

func (s *Service) changeRefresh(ctx context.Context, ref Ref, apply func(*edit, *Refresh) error) (id string,
	err error) {
	err = s.change(ctx, ref, func(e *edit) error {
		f := e.refresh()
		if f == nil {
			return errs.New(errs.Conflict, "ActiveInstanceRefreshNotFound",
				"No in progress or pending Instance Refresh found for Auto Scaling group %s", e.Name)
		}
		id = f.ID
		return apply(e, f)
	})
	return id, err
}

func (e *edit) rollBack(f *Refresh, reason string) {
	f.Status, f.Rollback = rollingBack, &Rollback{f.Progress, reason, e.now}
	// Replace the members launched since the refresh began, unless they are known to match the old launch settings.
	e.markOutdated(f, func(m *Member) bool {
		mixed := cmp.Or(e.Launcher.Mixed, opt.Value(f.Desired).Mixed) != nil
		return !m.Launched.Before(f.Start) && (mixed || m.Source != e.Launcher.Source)
	})
}

func (e *edit) endRefresh(f *Refresh, status, reason string) {
	if f.Rollback != nil && status != cancelled {
		status = "Rollback" + status
	}
	if f.Desired != nil {
		if status == successful {
			e.Launcher = *f.Desired
		}
		f.Desired = &Launcher{Source: f.Desired.Source, Mixed: f.Desired.Mixed}
	}
	f.Status, f.Reason, f.End = status, reason, e.now
	for _, m := range e.Members {
		m.Outdated = false
	}
}

func percentOf(n, percent int) int { return (n*percent + 99) / 100 }

// advanceRefresh takes a step of the active refresh, and returns how much capacity the group may have beyond its
// desired capacity.
func (r *review) advanceRefresh() (surge int) {
	f := r.refresh()
	if f == nil {
		return 0
	}
	if len(f.Alarms) > 0 {
		// Schedule the next review.
		r.due(r.now.Add(alarmInterval))
	}
	least, most := r.bounds(Maintenance{f.MinHealthy, f.MaxHealthy})
	// present is the surge that already exists. Returning it holds the capacity steady.
	present := max(0, min(r.capacity((*Member).active), most)-r.Desired)
	switch {
	case f.Status == cancelling:
		if r.count(func(m *Member) bool { return m.pending() || m.draining() }) == 0 {
			r.endRefresh(f, cancelled, f.Reason)
		}
		return present
	case r.alarm != "":
		r.failRefresh(f, "The alarm "+r.alarm+" is in the state ALARM or was deleted.")
		return present
	case !r.runs(processRefresh, processLaunch, processTerminate):
		f.Reason = "Paused, because a process of the group is suspended."
		return present
	case !r.due(f.Resume):
		return 0
	}
	old := r.members(f.replaces)
	available := r.capacity(func(m *Member) bool { return m.Outdated && m.inService() || r.ready(m, *f.Warmup) })
	todo := len(old) - f.spared()
	// Count the outdated members, plus the replacements that are not ready yet.
	remaining := min(f.Total, len(old)+max(0, r.Desired-available+r.largestWeight()-1)/r.largestWeight())
	if remaining < f.Remaining {
		f.Progress, f.Progressed = Progress{100 * (f.Total - remaining) / f.Total, remaining}, r.now
	}
	leaving := r.count(func(m *Member) bool { return m.Outdated && (m.terminating() && !m.Ending || m.pooled()) })
	if todo <= 0 && available >= r.Desired {
		f.Reason = "Waiting for the replaced instances to drain and terminate."
		if leaving == 0 {
			r.finishStage(f)
		}
		return 0
	}
	old = slices.DeleteFunc(old, f.waitsFor)
	f.Reason = "Waiting for instances to warm up and pass their health checks."
	if todo > 0 && len(old) == 0 {
		f.Reason = "Waiting for instances that are protected from scale-in or in standby."
	}
	if r.due(f.Progressed.Add(refreshTimeout + seconds(*f.Warmup))) {
		r.failRefresh(f, "The instance refresh made no progress for an hour. "+f.Reason)
		return present
	}
	if old = r.choose(old, todo); len(old) > 0 {
		r.Cause = "At " + f.Start.Format(time.RFC3339) + " a user request started the instance refresh " + f.ID + "."
	}
	return min(r.replace(old, available-least, "an instance refresh"), most-r.Desired)
}

// spared returns how many outdated members remain at the next checkpoint.
func (f *Refresh) spared() int {
	if len(f.Checkpoints) == 0 || f.Rollback != nil {
		return 0
	}
	return f.Total - percentOf(f.Total, f.Checkpoints[f.Passed])
}

// finishStage pauses a refresh at a checkpoint, starts its bake time, or completes it.
func (r *review) finishStage(f *Refresh) {
	switch forward := f.Rollback == nil; {
	case forward && f.Passed+1 < len(f.Checkpoints) && f.spared() > 0:
		for reached := f.spared(); f.Passed+1 < len(f.Checkpoints) && f.spared() == reached; {
			f.Passed++ // a small group passes several checkpoints with one instance
		}
		f.Reason, f.Resume = "Waiting at a checkpoint.", r.now.Add(seconds(f.CheckpointDelay))
	case forward && f.BakeTime > 0 && f.Status != baking:
		f.Status, f.Reason, f.Resume = baking, "Waiting for the bake time.", r.now.Add(seconds(f.BakeTime))
	default:
		if f.Remaining == 0 {
			f.Percent = 100
		}
		r.endRefresh(f, successful, "")
	}
	f.Progressed = f.Resume
}

func (r *review) failRefresh(f *Refresh, reason string) {
	if f.AutoRollback && f.Rollback == nil {
		r.rollBack(f, reason)
	} else {
		r.endRefresh(f, failed, reason)
	}
}
