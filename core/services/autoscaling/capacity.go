package autoscaling

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/core/base/opt"
)

// extraTimeout is how long after its warmup an instance launched for zone rebalancing may take to become ready.
const extraTimeout = 15 * time.Minute

// maxMembers returns the limit on a group's instances, including those that are in standby, terminating, or added by an
// instance refresh.
func (g *Group) maxMembers() int { return 2 * min(MaxCapacity, maxWaits/max(1, len(g.Hooks))) }

// TerminationPolicies returns the names of the rules that choose which member a group terminates.
func TerminationPolicies() []string {
	return []string{"AllocationStrategy", "ClosestToNextInstanceHour", "Default", "NewestInstance", "OldestInstance",
		"OldestLaunchConfiguration", "OldestLaunchTemplate"}
}

// scale terminates excess members, or plans a launch if there are too few.
func (r *review) scale() {
	const difference = "an instance was %s in response to a difference between desired and actual capacity, %s the " +
		"capacity from %d to %d"
	// surge is the capacity above Desired that lets replacements launch before the old members terminate.
	surge := r.advanceRefresh()
	surge += r.maintain()
	target := r.Desired + surge
	extra := r.awaitExtra()
	switch have := r.capacity((*Member).active); {
	case have < target:
		if r.runs(processLaunch) && r.due(r.Retry.NotBefore) {
			cause := r.Cause + "  " + r.because(difference, "started", "increasing", have, target)
			r.growth = growth{count: r.takeFromPool(target-have, cause), cause: cause}
		}
	case surge > 0 && have-extra-target < r.largestWeight(): // the excess is part of a replacement
	case have-extra > target:
		if r.runs(processTerminate) {
			cause := r.Cause + "  " + r.because(difference, "taken out of service", "shrinking", have, target)
			r.shrink(have-extra-target, cause)
		}
	case extra == 0 && r.refresh() == nil:
		r.Cause = ""
		r.rebalance()
	}
	r.scalePool()
}

// shrink removes up to the given capacity from service.
func (r *review) shrink(excess int, cause string) {
	// vacant is the room left in the warm pool.
	vacant := r.poolSize() - r.count((*Member).pooled)
	for _, m := range r.choose(r.members((*Member).canScaleIn), excess) {
		// Keep a member whose weight would take the group below its target.
		if excess -= m.capacity(); excess < 0 {
			return
		}
		reuse := vacant > 0 && opt.Value(r.Pool.Reuse) && m.inService() && m.Unhealthy == "" && !m.Outdated && !m.Spot
		if !reuse {
			r.terminate(m, cause)
			continue
		}
		r.move(m, Terminating, "Returning EC2 instance to the warm pool: ", cause)
		m.Warm, m.Reused, vacant = r.Pool.State, true, vacant-1
	}
}

func (m *Member) canScaleIn() bool { return m.active() && !m.Protected && !m.Extra }

// replacementWarmup returns the seconds for which a new member must be in service before it replaces another.
func (g *Group) replacementWarmup() int { return *cmp.Or(g.DefaultWarmup, &g.GracePeriod) }

// awaitExtra returns the capacity of the members that were launched to balance the zones and are not ready yet.
func (r *review) awaitExtra() (n int) {
	warmup := r.replacementWarmup()
	for _, m := range r.members(func(m *Member) bool { return m.Extra }) {
		switch {
		case r.Desired == 0:
			m.Extra = false
		case r.ready(m, warmup):
			m.Extra, r.Cause = false, r.because("the instance %s, which balances the group's zones, was ready", m.ID)
		case m.inService() && r.due(m.Since.Add(seconds(warmup)+extraTimeout)):
			r.abandon(m, failed, "")
			r.RebalanceAfter = r.now.Add(rebalancePause)
		default:
			n += m.capacity()
		}
	}
	return n
}

// rebalance plans a launch in the emptiest zone, if the next termination would then improve the balance.
func (r *review) rebalance() {
	if !r.runs(processRebalance, processLaunch, processTerminate) || r.capacity(r.serving) != r.Desired {
		return
	}
	zones, counts := r.Zones(), r.perZone()
	emptiest := slices.MinFunc(zones, func(a, b string) int { return counts[a] - counts[b] })
	misplaced := r.members(func(m *Member) bool {
		return m.canScaleIn() && (counts[m.Zone] > counts[emptiest]+1 || !slices.Contains(zones, m.Zone))
	})
	if len(misplaced) > 0 && r.due(r.RebalanceAfter) && r.due(r.Retry.NotBefore) {
		r.growth = growth{count: 1, zone: emptiest, spot: misplaced[0].Spot,
			cause: r.because("an instance was launched to aid in balancing the group's zones")}
	}
}

// choose returns up to n of the candidates, in the order in which they are to be terminated: members that are not
// serving, are due for a refresh, are in removed zones, use the overrepresented market (Spot or On-Demand), or are in
// the fullest zone. The termination policy breaks ties.
func (r *review) choose(candidates []*Member, n int) (chosen []*Member) {
	zones, counts, serving := r.Zones(), r.perZone(), map[*Member]bool{}
	policies := append(slices.Clone(r.TerminationPolicies), "Default")
	mixed, onDemand := r.launcher().Mixed, r.capacity(func(m *Member) bool { return m.active() && !m.Spot })
	surplus := func(m *Member) bool { return mixed != nil && m.Spot == (onDemand <= mixed.onDemand(r.Desired)) }
	order := func(a, b *Member) int {
		order := cmp.Or(trueFirst(!serving[a], !serving[b]), trueFirst(a.Outdated, b.Outdated),
			trueFirst(!slices.Contains(zones, a.Zone), !slices.Contains(zones, b.Zone)),
			trueFirst(surplus(a), surplus(b)), counts[b.Zone]-counts[a.Zone])
		for k := 0; order == 0 && k < len(policies); k++ {
			order = r.compare(policies[k], a, b)
		}
		return order
	}
	for _, m := range candidates {
		serving[m] = r.serving(m)
	}
	type class struct { // the order within a class does not depend on earlier choices
		zone string
		spot bool
	}
	queues := map[class][]*Member{}
	for _, m := range slices.SortedStableFunc(slices.Values(candidates), order) {
		c := class{m.Zone, m.Spot}
		queues[c] = append(queues[c], m)
	}
	for range min(n, len(candidates)) {
		var next *Member
		for _, queue := range queues {
			if len(queue) > 0 && (next == nil || order(queue[0], next) < 0) {
				next = queue[0]
			}
		}
		c := class{next.Zone, next.Spot}
		chosen, queues[c] = append(chosen, next), queues[c][1:]
		counts[next.Zone]--
		if !next.Spot {
			onDemand -= next.capacity()
		}
	}
	return chosen
}

// trueFirst sorts true before false.
func trueFirst(a, b bool) int {
	switch {
	case a == b:
		return 0
	case a:
		return -1
	}
	return 1
}

// compare is negative if a termination policy prefers to terminate a.
func (r *review) compare(policy string, a, b *Member) int {
	switch policy {
	case "AllocationStrategy":
		return cmp.Compare(r.rank(r.types, b.Type, b.Spot), r.rank(r.types, a.Type, a.Spot))
	case "OldestInstance":
		return a.Launched.Compare(b.Launched)
	case "NewestInstance":
		return b.Launched.Compare(a.Launched)
	case "ClosestToNextInstanceHour":
		return cmp.Compare(r.now.Sub(b.Launched)%time.Hour, r.now.Sub(a.Launched)%time.Hour)
	case "OldestLaunchConfiguration":
		return trueFirst(a.Configuration != r.current.Configuration, b.Configuration != r.current.Configuration)
	case "OldestLaunchTemplate":
		return cmp.Or(trueFirst(a.TemplateID != r.current.TemplateID, b.TemplateID != r.current.TemplateID),
			// Versions are decimal strings, so comparing lengths first orders them numerically.
			trueFirst(a.Source != r.current, b.Source != r.current), len(a.Version)-len(b.Version),
			strings.Compare(a.Version, b.Version))
	}
	// This is the Default policy.
	return cmp.Or(r.compare("OldestLaunchConfiguration", a, b), r.compare("OldestLaunchTemplate", a, b),
		r.compare("ClosestToNextInstanceHour", a, b))
}
