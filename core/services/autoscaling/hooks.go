package autoscaling

import (
	"cmp"
	"context"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
)

// The transitions that a hook can hold up.
const (
	OnLaunch    = "autoscaling:EC2_INSTANCE_LAUNCHING"
	OnTerminate = "autoscaling:EC2_INSTANCE_TERMINATING"
)

const (
	resultContinue = "CONTINUE"
	resultAbandon  = "ABANDON"
	maxHooks       = 50
	// maxWaits limits the size of a group times its hooks, because each pair may have a deadline.
	maxWaits = 10_000
)

// Hook is a lifecycle hook. Zero fields get their defaults, or keep their values.
type Hook struct {
	Name, Transition string
	Metadata         string
	Timeout          *int // seconds after the last heartbeat
	DefaultResult    string
	// Target is the ARN of the topic or the queue to which Role sends a message. An empty one removes the target.
	Target *string `json:",omitempty"`
	Role   string  `json:",omitempty"`
}

// GlobalTimeout returns the seconds after which heartbeats do not keep a member waiting.
func (h *Hook) GlobalTimeout() int { return min(100**h.Timeout, 48*3600) }

// PutHook creates or changes a hook.
func (s *Service) PutHook(ctx context.Context, caller ec2policy.Caller, ref Ref, h Hook) error {
	return s.change(ctx, ref, func(e *edit) error {
		if err := e.putHook(h); err != nil {
			return err
		}
		return s.admitTarget(ctx, e, caller, find(e.Hooks, h.Name))
	})
}

// admitTarget returns an error unless the caller may pass the role of a hook, and the role can reach the target.
func (s *Service) admitTarget(ctx context.Context, e *edit, caller ec2policy.Caller, h *Hook) error {
	if h.Target == nil {
		return nil
	}
	if err := s.cfg.Policy.PassRole(ctx, caller, h.Role, ServiceName, nil); err != nil {
		return err
	}
	return s.sendTest(ctx, e.Group, *h.Target, h.Role)
}

func (e *edit) putHook(h Hook) error {
	old := cmp.Or(find(e.Hooks, h.Name), &Hook{Timeout: new(3600), DefaultResult: resultAbandon})
	h = Hook{h.Name, cmp.Or(h.Transition, old.Transition), cmp.Or(h.Metadata, old.Metadata),
		cmp.Or(h.Timeout, old.Timeout), cmp.Or(h.DefaultResult, old.DefaultResult),
		// A nil Target keeps the old one, and an empty one becomes nil.
		opt.NonZero(opt.Value(cmp.Or(h.Target, old.Target))), h.Role}
	if h.Target != nil {
		h.Role = cmp.Or(h.Role, old.Role)
	}
	if (h.Target == nil) != (h.Role == "") {
		return Invalid("'NotificationTargetARN' and 'RoleARN' must be specified together.")
	}
	if *h.Timeout < 30 || *h.Timeout > 7200 {
		return Invalid("'HeartbeatTimeout' must be between 30 and 7200 seconds.")
	}
	e.Hooks = put(e.Hooks, h)
	return cmp.Or(checkAmong("LifecycleTransition", []string{OnLaunch, OnTerminate}, h.Transition),
		checkAmong("DefaultResult", []string{resultContinue, resultAbandon}, h.DefaultResult),
		checkCount("lifecycle hooks", len(e.Hooks), maxHooks), e.checkWaits(max(e.Max/e.unit(), len(e.Members))))
}

func (g *Group) checkWaits(size int) error {
	if size*len(g.Hooks) > maxWaits {
		return errs.New(errs.Limit, "LimitExceeded",
			"The size of a group times the number of its lifecycle hooks may be at most %d.", maxWaits)
	}
	return nil
}

// DeleteHook deletes a hook. Launches that wait for the hook are abandoned, and terminations continue.
func (s *Service) DeleteHook(ctx context.Context, ref Ref, name string) error {
	return s.change(ctx, ref, func(e *edit) error {
		if find(e.Hooks, name) == nil {
			return notFound("No Lifecycle Hook found with name '%s' for group '%s'", name, e.Name)
		}
		e.Hooks = without(e.Hooks, name)
		for _, m := range e.members(func(m *Member) bool { return !m.Waits[name].IsZero() }) {
			delete(m.Waits, name)
			if m.pending() {
				e.complete(m, name, resultAbandon, "Lifecycle Hook Deleted")
			}
		}
		return nil
	})
}

// Action identifies a pending lifecycle action, by the instance, by the token of its message, or by both.
type Action struct{ Hook, Instance, Token string }

// CompleteAction completes a lifecycle action with the result CONTINUE or ABANDON.
func (s *Service) CompleteAction(ctx context.Context, ref Ref, a Action, result string) error {
	if err := checkAmong("LifecycleActionResult", []string{resultContinue, resultAbandon}, result); err != nil {
		return err
	}
	return s.changeAction(ctx, ref, a, func(e *edit, m *Member) {
		e.complete(m, a.Hook, result, "Lifecycle Action Completed with ABANDON Result")
	})
}

// Heartbeat extends the timeout of a pending lifecycle action.
func (s *Service) Heartbeat(ctx context.Context, ref Ref, a Action) error {
	return s.changeAction(ctx, ref, a, func(e *edit, m *Member) {
		h := find(e.Hooks, a.Hook)
		m.Waits[a.Hook] = m.Since.Add(min(e.now.Sub(m.Since)+seconds(*h.Timeout), seconds(h.GlobalTimeout())))
	})
}

func (s *Service) changeAction(ctx context.Context, ref Ref, a Action, f func(*edit, *Member)) error {
	return s.change(ctx, ref, func(e *edit) error {
		waiting := e.members(func(m *Member) bool {
			return !m.Waits[a.Hook].IsZero() && (m.ID == a.Instance || a.Instance == "" && a.Token != "") &&
				(a.Token == "" || a.Token == e.actionToken(m, a.Hook))
		})
		if len(waiting) == 0 && a.Token != "" {
			return Invalid("No active Lifecycle Action found with token %s", errs.Clip(a.Token))
		}
		if len(waiting) == 0 {
			return Invalid("No active Lifecycle Action found with instance ID %s", errs.Clip(a.Instance))
		}
		f(e, waiting[0])
		return nil
	})
}

// complete applies a lifecycle action's result. CONTINUE ends the wait for that hook. ABANDON fails a pending launch,
// or lets a termination skip its remaining hooks.
func (e *edit) complete(m *Member, hook, result, whyAbandoned string) {
	switch {
	case result == resultContinue:
		delete(m.Waits, hook)
	case m.pending():
		e.abandon(m, cancelled, "Instance failed to complete user's Lifecycle Action: Lifecycle Action of the hook "+
			hook+" was abandoned: "+whyAbandoned)
	default:
		// Clearing Reused terminates the instance instead of returning it to the warm pool.
		m.Waits, m.Reused = nil, false
	}
}

// startHooks puts a member into a waiting state, and reports whether the transition has any hook.
func (e *edit) startHooks(m *Member, transition string, waiting State) bool {
	waits := map[string]time.Time{}
	for _, h := range e.Hooks {
		if h.Transition == transition {
			waits[h.Name] = e.now.Add(seconds(*h.Timeout))
		}
	}
	if len(waits) > 0 {
		e.enter(m, waiting)
		e.report(m, "MidLifecycleAction", "")
		m.Waits = waits
	}
	for _, h := range e.Hooks {
		if h.Transition == transition && h.Target != nil {
			e.announceAction(m, h)
		}
	}
	return len(waits) > 0
}

func (r *review) expireHooks(m *Member) {
	for _, h := range r.Hooks {
		if deadline, waits := m.Waits[h.Name]; waits && r.due(deadline) {
			r.complete(m, h.Name, h.DefaultResult, "Heartbeat Timeout")
		}
	}
}
