package autoscaling

import (
	"cmp"
	"context"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
)

// The states of the instances in a warm pool.
const poolRunning, poolStopped, poolHibernated = "Running", "Stopped", "Hibernated"

// WarmPool configures a pool of pre-initialized instances for faster scale-out.
type WarmPool struct {
	Min         int
	MaxPrepared *int   // MaxGroupPreparedCapacity: pool size plus desired capacity; nil or -1 means the group's maximum
	State       string // Running, Stopped or Hibernated
	Reuse       *bool  // scale-in returns members to the pool
	Deleting    bool
}

// checkLaunch returns an error if the instances of a launch could not enter the pool, which may be nil.
func (p *WarmPool) checkLaunch(l *launch.Launch) error {
	switch {
	case p == nil:
	case l.Input.Spot != nil:
		return Invalid("A warm pool cannot have Spot Instances.")
	case p.State == poolHibernated && !l.Input.CanHibernate:
		return Invalid("The PoolState Hibernated needs a launch template that configures hibernation.")
	}
	return nil
}

// PutPool creates or changes the warm pool of a group. Instances that are in the pool keep their state.
func (s *Service) PutPool(ctx context.Context, caller ec2policy.Caller, ref Ref, set func(*WarmPool)) error {
	return s.change(ctx, ref, func(e *edit) error {
		// Clearing NotBefore cancels the backoff after failed launches.
		e.Pool, e.Retry.NotBefore = cmp.Or(e.Pool, &WarmPool{State: poolStopped}), time.Time{}
		if e.Pool.Deleting {
			return Invalid("The warm pool of the group %s is being deleted.", e.Name)
		}
		set(e.Pool)
		size := max(e.Pool.Min, opt.Value(e.Pool.MaxPrepared))
		err := cmp.Or(checkCount("instances in its warm pool", size, MaxCapacity), e.checkWaits(size),
			e.checkCombination(&e.Launcher), e.checkCombination(e.launcher()))
		if err != nil || e.poolSize() == 0 { // emptying a pool must work even if the launch template is no longer valid
			return err
		}
		return asInvalid("", s.checkPool(ctx, e.Group, caller))
	})
}

func (s *Service) checkPool(ctx context.Context, g *Group, caller ec2policy.Caller) error {
	all, err := s.choices(ctx, g.Account, g.launcher())
	if err != nil {
		return err
	}
	r, err := s.request(ctx, g, caller, all[0], g.Subnets[0])
	if err != nil {
		return err
	}
	l, _ := s.cfg.Launch.Resolve(ctx, r) // the launch reports other faults
	return g.Pool.checkLaunch(l)
}

// DeletePool deletes the warm pool of a group. A pool with instances needs force, and stays until they are terminated.
func (s *Service) DeletePool(ctx context.Context, ref Ref, force bool) error {
	return s.change(ctx, ref, func(e *edit) error {
		switch {
		case e.Pool == nil:
			return notFound("No warm pool found for the group %s.", e.Name)
		case !force && e.count((*Member).pooled) > 0:
			return errs.New(errs.Conflict, "ResourceInUse", "You cannot delete a warm pool that has instances.")
		}
		e.Pool.Deleting = true
		return nil
	})
}

// IsWarm reports whether the member is listed with the warm pool instead of the group.
func (m *Member) IsWarm() bool { return m.Warm != "" }

// pooled reports whether the member counts toward the size of the warm pool.
func (m *Member) pooled() bool { return m.IsWarm() && (!m.terminating() || m.Reused) }

// LifecycleState returns the state as the API names it.
func (m *Member) LifecycleState() string {
	switch {
	case !m.IsWarm():
		return string(m.State)
	case m.State == InPool:
		return "Warmed:" + m.Warm
	case m.State == EnteringPool:
		return "Warmed:Pending:Proceed"
	// A member returning to the pool passes through the Terminating states, which the API shows as Pending.
	case m.Reused:
		return "Warmed:Pending" + strings.TrimPrefix(string(m.State), string(Terminating))
	}
	return "Warmed:" + string(m.State)
}

// poolSize returns how many instances the warm pool is to have.
func (g *Group) poolSize() int {
	if g.Pool == nil || g.Pool.Deleting {
		return 0
	}
	prepared := opt.Or(g.Pool.MaxPrepared, -1)
	if prepared < 0 {
		prepared = g.Max
	}
	return max(g.Pool.Min, prepared-g.Desired)
}

// takeFromPool moves up to n instances from the warm pool into the group, emptiest zone first, and returns how many
// more are needed.
func (r *review) takeFromPool(n int, cause string) int {
	zones, counts := r.Zones(), r.perZone()
	ready := r.members(func(m *Member) bool { return m.State == InPool && m.fitsPool(zones) })
	for taken := 0; n > 0 && len(ready) > 0 && taken < maxLaunch; n, taken = n-1, taken+1 {
		m := slices.MinFunc(ready, func(a, b *Member) int { return counts[a.Zone] - counts[b.Zone] })
		ready = slices.DeleteFunc(ready, func(other *Member) bool { return other == m })
		r.move(m, Pending, launching+" from warm pool: ", cause)
		m.FromPool = true
		m.Warm, m.Starting, m.Launched, m.Protected = "", true, r.now, r.ProtectNew
		counts[m.Zone]++
	}
	return n
}

func (m *Member) fitsPool(zones []string) bool {
	return !m.Outdated && m.Unhealthy == "" && slices.Contains(zones, m.Zone)
}

// scalePool terminates excess warm pool instances, or plans a launch if there are too few. Launches for the group
// itself take priority.
func (r *review) scalePool() {
	if r.Pool == nil {
		return
	}
	zones, lack := r.Zones(), r.poolSize()
	cause := r.because("the warm pool was adjusted to a size of %d", lack)
	awaited := max(0, r.Desired-r.count((*Member).active)) // instances that the group will still take from the pool
	for _, m := range r.members((*Member).pooled) {
		// Keep a member that is needed and usable, or any member while terminations are suspended.
		if !r.Pool.Deleting && (lack+awaited > 0 && m.fitsPool(zones) || !r.runs(processTerminate)) {
			lack--
		} else {
			r.terminate(m, cause)
		}
	}
	if r.Pool.Deleting && r.count((*Member).IsWarm) == 0 {
		r.Pool = nil
	} else if lack > 0 && r.growth.count == 0 && r.runs(processLaunch) && r.due(r.Retry.NotBefore) {
		r.growth = growth{count: lack, warm: true, cause: cause}
	}
}

// advanceWarm is like advance for a member that is in the warm pool, or on its way there.
func (r *review) advanceWarm(m *Member, i *records.Instance) (err error) {
	var finding string
	// A deliberately stopped instance would fail the health check.
	if m.pending() || m.Warm == poolRunning || i.Desired == records.Terminated {
		if finding, err = r.checkHealth(m, i); err != nil {
			return err
		}
	}
	switch {
	case m.State == InPool:
		m.Unhealthy = cmp.Or(m.Unhealthy, finding)
	case finding != "":
		r.abandon(m, failed, "The instance could not enter the warm pool: "+cmp.Or(i.Reason.Message, finding))
	// Wait for the instance to run, and then for its lifecycle hooks (Waits).
	case m.State == Pending && (i.State != records.Running || r.startHooks(m, OnLaunch, PendingWait)):
	case len(m.Waits) > 0:
	case m.pending():
		r.enter(m, EnteringPool)
	case m.Warm == poolRunning || i.State == records.Stopped:
		r.enter(m, InPool)
		r.report(m, successful, "")
	case i.NoStop: // stop protection applies only to EC2 API calls
		return r.tx.UpdateInstance(m.ID, func(i *records.Instance) error {
			i.NoStop = false
			return nil
		})
	case i.State == records.Running:
		// switchPower stops or hibernates it.
		r.switching = append(r.switching, m)
	}
	return nil
}

// switchPower starts the instances that leave the warm pool, and stops those that enter it. It may be repeated, since a
// member keeps its state until its instance shows the result. A member whose instance cannot be started or stopped is
// replaced.
func (s *Service) switchPower(ctx context.Context, g *Group, members []*Member) error {
	for _, m := range members[:min(len(members), maxLaunch)] {
		failure := s.switchOne(ctx, g, m)
		if failure == nil {
			continue
		} else if ec2policy.StoreFailure(failure) != nil && errs.ReasonOf(failure) != records.NoCapacity {
			return failure
		}
		_, message := launch.Explain(failure, roleSubject)
		return cmp.Or(s.update(ctx, g.Account, func(tx *records.Tx) error {
			return s.editUnchanged(tx, g, func(e *edit) error {
				e.abandon(e.members(func(other *Member) bool { return other.ID == m.ID })[0], failed, message)
				return nil
			})
		}), errChanged)
	}
	return nil
}

func (s *Service) switchOne(ctx context.Context, g *Group, m *Member) error {
	role, err := s.linkedRole(ctx, g.Account, g.RoleSuffix)
	if err != nil {
		return err
	}
	action, ids := "StopInstances", []string{m.ID}
	switch m.Warm {
	case poolStopped:
		_, err = s.cfg.Compute.Stop(ctx, g.Account, ids, false)
	case poolHibernated:
		_, err = s.cfg.Compute.Hibernate(ctx, g.Account, ids)
	default:
		// Warm is empty: the member is leaving the pool.
		action = "StartInstances"
		_, err = s.cfg.Compute.Start(ctx, role.Principal, ids)
	}
	ec2policy.RecordCall(ctx, role, action, m.ID, err)
	return err
}
