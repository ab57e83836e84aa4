package balancer

import (
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/quota"
)

// networkListeners returns how many listeners of a network load balancer forward to a group, and 0 for other types.
func (b *Balancer) networkListeners(group string) (n int) {
	for _, l := range b.Listeners {
		if b.Type == Network && l.DefaultRule().Action.Forward[0].Group == group {
			n++
		}
	}
	return n
}

// countedTargets returns what a group, which may be nil, counts for in the quota of targets. An address needs no
// instance to be a target, yet costs its host health checks, and rules in the kernel for each listener.
func (g *TargetGroup) countedTargets() int64 {
	if g == nil {
		return 0
	}
	return int64(len(g.Targets) * max(g.Listeners, 1))
}

// chargeTargets counts the change of all groups for the quota of targets. Only growth can be refused.
func (tx *Tx) chargeTargets() error {
	key, limit := tx.counterRow(quota.BalancerTargets), tx.Limit(quota.BalancerTargets)
	if tx.batch.Add(key, tx.addedTargets); tx.addedTargets <= 0 {
		return nil
	}
	used, err := controlstore.Counter(tx.view, key)
	if used+tx.addedTargets > limit {
		return tx.cfg.Quotas.Exceeded(tx.account, quota.BalancerTargets)
	}
	tx.batch.IfCounterAtMost(key, limit)
	return err
}
