package balancer

import (
	"context"
	"strings"
)

// onGroup returns a transaction function that calls f with the target group that ref names: see [Service.Lookup].
func onGroup(ref string, f func(*Tx, *TargetGroup) error) func(*Tx) error {
	return func(tx *Tx) (err error) {
		var r Resource
		if strings.HasPrefix(ref, "arn:") {
			r, err = tx.Find(KindGroup, ref)
		} else {
			r, err = tx.Classic(ref)
		}
		if err != nil {
			return err
		}
		return f(tx, r.Group)
	}
}

// Lookup returns a target group. ref is its ARN, or the name of a classic load balancer. The error has the kind
// errs.NotFound if there is no such group, and errs.Invalid for a malformed ARN or one of another account.
func (s *Service) Lookup(ctx context.Context, account, ref string) (found *TargetGroup, err error) {
	err = s.View(ctx, account, onGroup(ref, func(_ *Tx, g *TargetGroup) error {
		found = g
		return nil
	}))
	return found, err
}

// RegisterInstances registers instances with a target group, on its default port. It omits instances that are not in
// the group's VPC, such as terminated ones. It is idempotent.
func (s *Service) RegisterInstances(ctx context.Context, account, ref string, instances []string) error {
	return s.Update(ctx, account, onGroup(ref, func(tx *Tx, g *TargetGroup) error {
		var targets []TargetID
		for _, id := range instances {
			if zone, err := tx.Zone(g, id); err != nil {
				return err
			} else if zone != "" {
				targets = append(targets, TargetID{id, g.Port})
			}
		}
		return tx.Register(g, targets)
	}))
}

// DeregisterInstances starts draining instances from a target group's default port. It is idempotent.
func (s *Service) DeregisterInstances(ctx context.Context, account, ref string, instances []string) error {
	return s.Update(ctx, account, onGroup(ref, func(tx *Tx, g *TargetGroup) error {
		var targets []TargetID
		for _, id := range instances {
			targets = append(targets, TargetID{id, g.Port})
		}
		return tx.Deregister(g, targets)
	}))
}

// InstanceHealth returns the states of the targets on a target group's default port, by instance. Drained targets are
// absent.
func (s *Service) InstanceHealth(ctx context.Context, account, ref string) (map[string]string, error) {
	states := map[string]string{}
	return states, s.View(ctx, account, onGroup(ref, func(tx *Tx, g *TargetGroup) error {
		// nil selects all targets.
		all, err := tx.Health(g, nil)
		for _, h := range all {
			if h.Port == g.Port {
				states[h.ID] = h.State
			}
		}
		return err
	}))
}
