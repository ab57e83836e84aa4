package balancer

import "slices"

import ()

// networkListeners returns how many listeners of a network load balancer forward to a group, and 0 for other types.
func (b *Balancer) networkListeners(group string) (n int) {
	named := func(w WeightedGroup) bool { return w.Group == group }
	for _, l := range b.Listeners {
		if b.Type == Network && slices.ContainsFunc(l.DefaultRule().Action.Forward, named) {
			n++
		}
	}
	return n
}

// countedTargets returns a target group's usage of the target quota. The group may be nil. Targets need a quota because
// an IP target requires no instance, but still costs the load balancer's host health checks and per-listener kernel
// rules.
func (g *TargetGroup) countedTargets() int64 {
	if g == nil {
		return 0
	}
	return int64(len(g.Targets) * max(g.Listeners, 1))
}
