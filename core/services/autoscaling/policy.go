package autoscaling

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/alarm"
	"github.com/aureole-cloud/aureole/core/services/metric"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// The types of policies.
const (
	SimpleScaling  = "SimpleScaling"
	StepScaling    = "StepScaling"
	TargetTracking = "TargetTrackingScaling"
	Predictive     = "PredictiveScaling"
)

const (
	changeInCapacity = "ChangeInCapacity"
	exactCapacity    = "ExactCapacity"
	percentChange    = "PercentChangeInCapacity"

	maxPolicies = 50
	maxSteps    = 20
	maxTracking = 16 << 10 // bytes of Tracking.Description
)

// AdjustmentTypes returns the ways in which a policy can change the desired capacity.
func AdjustmentTypes() []string { return []string{changeInCapacity, exactCapacity, percentChange} }

// Policy is a scaling policy. Times are seconds; nil means the group's default.
type Policy struct {
	Name, ARN, Type string
	Disabled        bool

	AdjustmentType string
	MinMagnitude   *int // minimum size of a change by percent
	Adjustment     *int // simple scaling
	Cooldown       *int // simple scaling
	Steps          []Step
	Aggregation    string // step scaling
	Warmup         *int   // step scaling and target tracking
	Tracking       *Tracking
	Prediction     *Prediction `json:",omitempty"`

	// Triggered is the time of the last evaluation of an alarm that has changed the capacity. An alarm may repeat an
	// action after a crash.
	Triggered time.Time `json:",omitzero"`
}

// Step is the adjustment for a range of differences between a metric and the threshold of its alarm.
type Step struct {
	Lower, Upper *float64 // nil means no bound
	Adjustment   int
}

func (s Step) bounds() (lower, upper float64) {
	return *cmp.Or(s.Lower, new(math.Inf(-1))), *cmp.Or(s.Upper, new(math.Inf(1)))
}

// Tracking configures a target tracking policy.
type Tracking struct {
	Target      float64
	NoScaleIn   bool
	Period      int             // seconds
	Queries     []metric.Query  `json:"-"` // only the alarms store them
	Description json.RawMessage // for the front end
	Alarms      []string        // set by PutPolicy: the alarm for scale-out, and any for scale-in
}

func (p *Policy) check() error {
	err := cmp.Or(checkName("PolicyName", p.Name),
		checkAmong("PolicyType", []string{SimpleScaling, StepScaling, TargetTracking, Predictive}, p.Type))
	simple, step, tracking := p.Type == SimpleScaling, p.Type == StepScaling, p.Type == TargetTracking
	for _, member := range []struct {
		name                     string
		given, allowed, required bool
	}{
		{"AdjustmentType", p.AdjustmentType != "", simple || step, simple || step},
		{"ScalingAdjustment", p.Adjustment != nil, simple, simple},
		{"Cooldown", p.Cooldown != nil, simple, false},
		{"StepAdjustments", p.Steps != nil, step, step},
		{"MetricAggregationType", p.Aggregation != "", step, false},
		{"EstimatedInstanceWarmup", p.Warmup != nil, !simple, false},
		{"TargetTrackingConfiguration", p.Tracking != nil, tracking, tracking},
		{"PredictiveScalingConfiguration", p.predicts(), p.Type == Predictive, p.Type == Predictive},
	} {
		if member.given && !member.allowed {
			err = cmp.Or(err, Invalid("%s is not supported for a %s policy.", member.name, p.Type))
		} else if !member.given && member.required {
			err = cmp.Or(err, Invalid("%s must be specified for a %s policy.", member.name, p.Type))
		}
	}
	negative := p.Adjustment != nil && *p.Adjustment < 0 ||
		slices.ContainsFunc(p.Steps, func(s Step) bool { return s.Adjustment < 0 })
	switch {
	case err != nil:
		return err
	case p.MinMagnitude != nil && p.AdjustmentType != percentChange:
		return Invalid("MinAdjustmentMagnitude is not supported by the specified adjustment type")
	case negative && p.AdjustmentType == exactCapacity:
		return Invalid("ScalingAdjustment may not be negative with the adjustment type ExactCapacity.")
	case p.predicts():
		return p.Prediction.check()
	case !tracking:
		return cmp.Or(checkAmong("AdjustmentType", AdjustmentTypes(), p.AdjustmentType), checkSteps(p.Steps),
			checkAmong("MetricAggregationType", []string{"Average", "Minimum", "Maximum"},
				cmp.Or(p.Aggregation, "Average")))
	case p.Tracking.Target <= 0:
		return Invalid("TargetValue must be greater than 0.")
	case len(p.Tracking.Description) > maxTracking:
		return Invalid("TargetTrackingConfiguration may take at most %d bytes.", maxTracking)
	}
	return nil
}

func checkSteps(steps []Step) error {
	steps = slices.SortedFunc(slices.Values(steps), func(a, b Step) int {
		x, _ := a.bounds()
		y, _ := b.bounds()
		return cmp.Compare(x, y)
	})
	var previous float64
	for n, s := range steps {
		lower, upper := s.bounds()
		switch {
		case s.Lower == nil && s.Upper == nil:
			return Invalid("Both lower and upper bounds of a StepAdjustment cannot be left unspecified")
		case lower >= upper:
			return Invalid("LowerBound must be less than the UpperBound for StepAdjustment")
		case n > 0 && lower != previous:
			return Invalid("StepAdjustment intervals cannot overlap or have gaps between them")
		case n == 0 && s.Lower != nil && lower < 0:
			return Invalid("There must be a StepAdjustment with an unspecified lower bound when one is negative")
		case n == len(steps)-1 && s.Upper != nil && upper > 0:
			return Invalid("There must be a StepAdjustment with an unspecified upper bound when one is positive")
		}
		previous = upper
	}
	return checkCount("step adjustments in a policy", len(steps), maxSteps)
}

// PutPolicy creates or replaces a policy, and sets its ARN. Target tracking gets its alarms in the same commit.
func (s *Service) PutPolicy(ctx context.Context, ref Ref, p *Policy) error {
	if err := p.check(); err != nil {
		return err
	}
	return s.change(ctx, ref, func(e *edit) error {
		old := cmp.Or(find(e.Policies, p.Name), &Policy{
			ARN: s.ARN(e.Account, "scalingPolicy", uuid.NewString(),
				"autoScalingGroupName/"+e.Name+":policyName/"+p.Name),
		})
		// other belongs to the policy that already has the mode ForecastAndScale, if any.
		if other := e.prediction(); other != nil && other != old.Prediction && opt.Value(p.Prediction).Scales {
			return Invalid("Only one predictive scaling policy of a group can have the mode ForecastAndScale.")
		}
		p.ARN = old.ARN
		err := s.deleteAlarms(e, old)
		if err == nil {
			err = s.createAlarms(e, p)
		}
		e.Policies = put(e.Policies, *p)
		return cmp.Or(err, checkCount("scaling policies", len(e.Policies), maxPolicies))
	})
}

// createAlarms adds the alarms of target tracking. Like AWS's, they scale out soon and scale in late.
func (s *Service) createAlarms(e *edit, p *Policy) error {
	t := p.Tracking
	if t == nil {
		return nil
	}
	alarms := []alarm.Definition{
		{Name: "High", Comparison: "GreaterThanThreshold", Threshold: t.Target, EvaluationPeriods: 3},
		{Name: "Low", Comparison: "LessThanThreshold", Threshold: t.Target / 10 * 7, EvaluationPeriods: 15},
	}
	t.Alarms = nil
	if t.NoScaleIn {
		alarms = alarms[:1]
	}
	for _, a := range alarms {
		a.Name = fmt.Sprintf("TargetTracking-%.190s-Alarm%s-%s", e.Name, a.Name, uuid.NewString())
		a.Description = "DO NOT EDIT OR DELETE. For TargetTrackingScaling policy " + p.ARN + "."
		a.Queries, a.AlarmActions, t.Alarms = t.Queries, []string{p.ARN}, append(t.Alarms, a.Name)
		if err := alarm.PutManaged(e.tx.Tables(), a); errs.KindOf(err) == errs.Limit {
			return err
		} else if err != nil {
			return asInvalid("", err)
		}
	}
	return nil
}

func (s *Service) deleteAlarms(e *edit, p *Policy) error {
	for _, name := range opt.Value(p.Tracking).Alarms {
		a, err := alarm.Load(e.tx.Tables(), name)
		if a != nil && err == nil {
			err = a.Delete(e.tx.Tables())
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// AlarmsByPolicy returns the names of an account's alarms, by the ARNs of their actions.
func (s *Service) AlarmsByPolicy(ctx context.Context, account string) (names map[string][]string, err error) {
	err = s.view(ctx, func(v kv.View) error {
		names, err = alarm.ByAction(v, account)
		return err
	})
	return names, err
}

// GroupInARN returns the name of the group in the ARN of a policy, or "".
func GroupInARN(arn string) string {
	_, rest, _ := strings.Cut(arn, ":autoScalingGroupName/")
	name, _, _ := strings.Cut(rest, ":")
	return name
}

// changePolicy is like change, for the policy with a name or an ARN.
func (s *Service) changePolicy(ctx context.Context, ref Ref, name string, f func(*edit, *Policy) error) error {
	return s.change(ctx, ref, func(e *edit) error {
		for _, p := range e.Policies {
			if p.Name == name || p.ARN == name {
				return f(e, &p)
			}
		}
		return notFound("Policy '%s' not found", errs.Clip(name))
	})
}

// DeletePolicy deletes the policy with a name or an ARN, and the alarms that the policy has created.
func (s *Service) DeletePolicy(ctx context.Context, ref Ref, name string) error {
	return s.changePolicy(ctx, ref, name, func(e *edit, p *Policy) error {
		e.Policies = without(e.Policies, p.Name)
		return s.deleteAlarms(e, p)
	})
}
