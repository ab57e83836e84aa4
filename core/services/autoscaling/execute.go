package autoscaling

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/alarm"
)

const scalingInProgress = "ScalingActivityInProgress"

func cooldownError() error {
	return errs.New(errs.Conflict, scalingInProgress, "The group is in its cooldown after a scaling activity.")
}

// coolingDown reports whether the last change of the desired capacity, or a launch for that change, is too recent.
func (e *edit) coolingDown() bool {
	cooldown := seconds(e.Cooldown)
	return e.now.Sub(e.Scaled) < cooldown || slices.ContainsFunc(e.Members, func(m *Member) bool {
		after := m.Launched.Sub(e.Scaled)
		return after >= 0 && after < cooldown && (m.pending() || m.inService() && e.now.Sub(m.Since) < cooldown)
	})
}

// Execute runs a simple or step scaling policy. Step scaling needs breach: the metric's value less the threshold.
func (s *Service) Execute(ctx context.Context, ref Ref, name string, honorCooldown bool, breach *float64) error {
	return s.changePolicy(ctx, ref, name, func(e *edit, p *Policy) error {
		what := "a user request executed policy " + p.Name
		switch {
		case p.Type == TargetTracking || p.predicts() || p.Disabled:
			return Invalid("A disabled, predictive scaling or target tracking policy cannot be executed.")
		case (p.Type == StepScaling) != (breach != nil):
			return Invalid("MetricValue and BreachThreshold are required for StepScaling, and not supported otherwise.")
		case p.Type == StepScaling && honorCooldown:
			return Invalid("HonorCooldown is not supported for a StepScaling policy.")
		case p.Type == StepScaling:
			return e.scaleByStep(p, *breach, what)
		case honorCooldown && e.coolingDown():
			return cooldownError()
		}
		e.applySimpleScaling(p, what)
		return nil
	})
}

// onAlarm runs the policy that is the action of an alarm. The alarm repeats the action while its state lasts.
func (s *Service) onAlarm(ctx context.Context, t alarm.Trigger) error {
	ref := Ref{Account: t.Account, Name: GroupInARN(t.Action)}
	return s.changePolicy(ctx, ref, t.Action, func(e *edit, p *Policy) error { return s.trigger(e, p, t) })
}

func (s *Service) trigger(e *edit, p *Policy, t alarm.Trigger) (err error) {
	what := fmt.Sprintf("a monitor alarm %s in state %s triggered policy %s", t.Alarm, t.State, p.Name)
	before := e.Desired
	switch {
	// An alarm may deliver one evaluation twice, so ignore those that have already been applied.
	case p.Disabled || !e.runs(processAlarms) || !t.At.After(p.Triggered):
	case p.Type == SimpleScaling:
		if !e.coolingDown() {
			e.applySimpleScaling(p, what)
		}
	case len(t.Datapoints) == 0:
		return Invalid("The policy %s needs a datapoint of the alarm's metric.", p.Name)
	case p.Type == StepScaling:
		err = e.scaleByStep(p, p.aggregate(t.Datapoints)-t.Threshold, what)
	case !slices.Contains(opt.Value(p.Tracking).Alarms, t.Alarm):
		return Invalid("Only its own alarms can trigger the policy %s.", p.Name)
	default:
		// The policy's first alarm is the high one, which scales out.
		e.track(p, t.Datapoints[len(t.Datapoints)-1], t.Alarm == p.Tracking.Alarms[0], &s.proposals, what)
	}
	if e.Desired != before {
		find(e.Policies, p.Name).Triggered = t.At
	}
	return err
}

func (p *Policy) aggregate(values []float64) (average float64) {
	switch p.Aggregation {
	case "Minimum":
		return slices.Min(values)
	case "Maximum":
		return slices.Max(values)
	}
	for n, v := range values {
		average += (v - average) / float64(n+1)
	}
	return average
}

func (g *Group) clamp(n int) int { return min(max(n, g.Min, opt.Value(g.prediction()).Floor), g.Max) }

// adjust returns a capacity after an adjustment. A percentage is rounded towards zero, but changes at least 1.
func (p *Policy) adjust(capacity, by int) int {
	switch p.AdjustmentType {
	case exactCapacity:
		return by
	case percentChange:
		sign := cmp.Compare(by, 0)
		by = sign * max(sign*by*capacity/100, *cmp.Or(p.MinMagnitude, new(1)), 1)
	}
	return capacity + by
}

func (e *edit) applySimpleScaling(p *Policy, what string) {
	e.setDesired(e.clamp(p.adjust(e.Desired, *p.Adjustment)), *cmp.Or(p.Cooldown, &e.DefaultCooldown), what)
}

// warmedCapacity returns the capacity that has finished instance warmup, and whether other members are still warming
// up. The warmup lasts at least atLeast seconds.
func (e *edit) warmedCapacity(p *Policy, atLeast int) (capacity int, warming bool) {
	warmup := seconds(max(*cmp.Or(p.Warmup, e.DefaultWarmup, &e.DefaultCooldown), atLeast))
	n := e.capacity(func(m *Member) bool { return m.inService() && e.now.Sub(m.Since) >= warmup })
	return min(n, e.Desired), n < e.capacity((*Member).active)
}

// scaleByStep applies step scaling. A scale-out is relative to the members that have finished warmup, so a repeated
// alarm does not add capacity twice.
func (e *edit) scaleByStep(p *Policy, breach float64, what string) error {
	var step *Step
	for _, s := range p.Steps {
		// A bound belongs to the step that is farther from the threshold.
		lower, upper := s.bounds()
		if lower <= breach && breach <= upper && (step == nil || (breach == lower) == (breach >= 0)) {
			step = &s
		}
	}
	if step == nil {
		return Invalid("No step adjustment found for a metric value that differs by %g from the threshold.", breach)
	}
	capacity, warming := e.warmedCapacity(p, 0)
	if n := p.adjust(e.Desired, step.Adjustment); n > e.Desired {
		e.setDesired(e.clamp(max(p.adjust(capacity, step.Adjustment), e.Desired)), 0, what)
	} else if !warming {
		e.setDesired(e.clamp(n), 0, what)
	}
	return nil
}

// track applies a target tracking policy. It sets the capacity at which a metric would be at its target, if load is
// shared evenly.
func (e *edit) track(p *Policy, value float64, high bool, others *proposals, what string) {
	settle := 2 * p.Tracking.Period // long enough for one complete datapoint after a capacity change
	capacity, warming := e.warmedCapacity(p, settle)
	// Scaling is proportional, so an empty group could otherwise never grow.
	if e.Desired == 0 {
		capacity = 1
	}
	n := e.clamp(int(math.Ceil(min(max(float64(capacity)*value/p.Tracking.Target, 0), float64(e.Max)))))
	if high {
		e.setDesired(max(n, e.Desired), 0, what)
	} else if n < e.Desired && !warming && e.now.Sub(e.Scaled) >= seconds(settle) {
		e.setDesired(others.agree(e, p, n), 0, what)
	}
}

// proposalTTL is how long a scale-in proposal stays valid. It exceeds the interval at which an alarm repeats its
// action.
const proposalTTL = 90 * time.Second

// proposals holds the capacity that each target tracking policy would scale in to. It is kept in memory only; a new
// coordinator rebuilds it from the next alarm actions.
type proposals struct {
	mu       sync.Mutex
	byPolicy map[string]proposal
}

type proposal struct {
	capacity int
	at       time.Time
}

// agree records a proposal, and returns the lowest capacity that all target tracking policies of the group accept.
func (all *proposals) agree(e *edit, p *Policy, capacity int) int {
	all.mu.Lock()
	defer all.mu.Unlock()
	if all.byPolicy == nil {
		all.byPolicy = map[string]proposal{}
	}
	maps.DeleteFunc(all.byPolicy, func(_ string, p proposal) bool { return e.now.Sub(p.at) > proposalTTL })
	all.byPolicy[p.ARN] = proposal{capacity, e.now}
	for _, other := range e.Policies {
		if other.Tracking == nil || other.Tracking.NoScaleIn || other.Disabled {
			continue
		}
		last := all.byPolicy[other.ARN]
		// Do not scale in until every policy has proposed it since the last capacity change.
		if !last.at.After(e.Scaled) {
			return e.Desired
		}
		capacity = max(capacity, last.capacity)
	}
	return min(capacity, e.Desired)
}
