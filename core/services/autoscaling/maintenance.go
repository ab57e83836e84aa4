package autoscaling

import (
	"cmp"
	"time"

	"github.com/aureole-cloud/aureole/core/base/opt"
)

// Maintenance bounds the capacity while members are replaced, in percent of the desired capacity.
type Maintenance struct{ MinHealthy, MaxHealthy int }

// MaintenanceOrDefault returns the maintenance policy, or the percentages that apply without one.
func (s *Settings) MaintenanceOrDefault() Maintenance {
	return opt.Or(s.Maintenance, Maintenance{90, 100})
}

func (s *Settings) checkMaintenance() error {
	const day = 86400
	switch m := s.MaintenanceOrDefault(); {
	case m.MinHealthy < 0 || m.MaxHealthy < 100 || m.MaxHealthy-m.MinHealthy > 100:
		return Invalid("An InstanceMaintenancePolicy needs a MinHealthyPercentage of 0 to 100 and a " +
			"MaxHealthyPercentage of 100 to 200, which differ by at most 100.")
	case s.MaxLifetime != 0 && (s.MaxLifetime < day || s.MaxLifetime > 365*day):
		return Invalid("MaxInstanceLifetime must be 0, or between %d and %d seconds.", day, 365*day)
	}
	return nil
}

// bounds returns how much capacity must stay available, and how much may be active. They differ by at least a member.
func (g *Group) bounds(p Maintenance) (least, most int) {
	least, most = percentOf(g.Desired, p.MinHealthy), g.Desired*p.MaxHealthy/100
	// Rounding left no room, and the policy forbids exceeding the desired capacity, so terminate first.
	if least >= most && p.MinHealthy < 100 && p.MaxHealthy == 100 {
		least--
	}
	if g.Desired > 0 {
		most = max(most, least+g.largestWeight())
	}
	return least, most
}

// hasExpired reports whether a member has certainly reached the maximum lifetime.
func (r *review) hasExpired(m *Member) bool {
	end := m.Launched.Add(seconds(r.MaxLifetime))
	// due also schedules another review if the time is still ahead.
	if r.MaxLifetime == 0 || m.Protected || !r.due(end) {
		return false
	}
	// earliest is a lower bound on the true time. The clock may be fast, so check again in a minute.
	if r.earliest.Before(end) {
		r.due(r.now.Add(time.Minute))
		return false
	}
	return true
}

// maintain replaces members that are too old or unhealthy, and returns the capacity that the group may have beyond its
// desired capacity. It does nothing during an instance refresh.
func (r *review) maintain() (surge int) {
	if r.refresh() != nil {
		return 0
	}
	for _, m := range r.Members {
		// Unhealthy holds the failed check, if any. runs reports that a scaling process is not suspended.
		m.Outdated = m.inService() && (m.Unhealthy != "" && r.runs(processReplace) || r.hasExpired(m))
	}
	old := r.members(func(m *Member) bool { return m.Outdated })
	if len(old) == 0 || !r.runs(processLaunch, processTerminate) {
		return 0
	}
	least, most := r.bounds(r.MaintenanceOrDefault())
	available := r.capacity(func(m *Member) bool { return m.Outdated || r.ready(m, r.replacementWarmup()) })
	staying := r.replace(r.choose(old, len(old)), available-least, "its maximum instance lifetime")
	return min(staying, most-r.Desired)
}

// replace terminates the members in old, but takes at most spare capacity units out of service. It returns the capacity
// of the members that have to stay for now.
func (r *review) replace(old []*Member, spare int, reason string) (staying int) {
	for _, m := range old {
		if m.inService() {
			if spare -= m.capacity(); spare < 0 {
				staying += m.capacity()
				continue
			}
		}
		r.terminate(m, r.because("an instance was taken out of service in response to %s", cmp.Or(m.Unhealthy, reason)))
	}
	return staying
}
