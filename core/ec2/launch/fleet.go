package launch

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// FleetRequest is a request for an instant fleet, which reaches a target capacity by trying several launch options.
type FleetRequest struct {
	Plan
	Caller ec2policy.Caller
	Token  idempotency.Token
	// RequestID determines the fleet ID if there is no client token.
	RequestID string
	Time      time.Time
	Record    Recorder
}

// FleetID returns the ID of the requested fleet. A retry with the same client token gets the same ID.
func (r FleetRequest) FleetID() string {
	return "fleet-" + uuid.NewSHA1(uuid.Nil, []byte(r.Caller.AccountID+cmp.Or(r.Token.Token, r.RequestID))).String()
}

// Attempt is the outcome of trying a choice.
type Attempt struct {
	Choice
	Result
	Spot bool
	Err  error
}

// Fleet is the result of RunFleet.
type Fleet struct {
	ID       string
	Attempts []Attempt
}

// RunFleet tries the choices in turn until the fleet reaches its target capacity. Each launch is authorized like any
// other, and a failure is recorded in its Attempt. RunFleet itself fails only if nothing has launched yet and the error
// is a policy denial or would affect every choice. The caller stores the fleet.
func (s *Service) RunFleet(ctx context.Context, r FleetRequest, choices []Choice) (*Fleet, error) {
	fleet := &Fleet{ID: r.FleetID()}
	for _, spot := range []bool{false, true} {
		if err := s.fill(ctx, r, fleet, choices, spot); err != nil {
			return nil, err
		}
	}
	return fleet, nil
}

// fill launches the Spot or On-Demand target capacity, and adds the attempts to the fleet.
func (s *Service) fill(ctx context.Context, r FleetRequest, fleet *Fleet, choices []Choice, spot bool) error {
	target := r.Target(spot)
	wanted, minimum := float64(target.Capacity), float64(min(target.Capacity, target.Minimum))
	left, inPool := slices.Clone(choices), map[int]float64{}
	if spot {
		// Keep the idempotency tokens of Spot and On-Demand launches distinct.
		r.Token.Action += "Spot"
	}
	for launches := 0; wanted > 0 && len(left) > 0 && (launches == 0 || !target.SingleLaunch); {
		choice, count := target.Next(left, inPool, wanted)
		request := choice.Request(r.Caller, spot, choice.count(minimum), max(count, choice.count(minimum)))
		request.SystemTags = []tags.Tag{{Key: "aws:ec2:fleet-id", Value: fleet.ID}}
		request.Token, request.Record = r.Token, r.Record
		// Number the tokens by successful launch, so that a retry finds the same launches even if different choices
		// fail.
		request.Token.Action = fmt.Sprint(r.Token.Action, launches)
		result, err := s.Run(ctx, request)
		switch {
		case err == nil:
			ofType := func(c Choice) bool { return c.instanceType == result.Instances[0].Type }
			// A retry returned an earlier launch of another type.
			if n := slices.IndexFunc(choices, ofType); n >= 0 && !ofType(choice) {
				choice = choices[n]
			}
			made := choice.Weight * float64(len(result.Instances))
			launches, wanted, minimum = launches+1, wanted-made, 0
			inPool[choice.Pool] += made
		case failsWholeFleet(err) && !slices.ContainsFunc(fleet.Attempts, func(a Attempt) bool { return a.Err == nil }):
			return err
		default:
			left = choice.RemoveFrom(left)
		}
		fleet.Attempts = append(fleet.Attempts, Attempt{choice, result, spot, err})
	}
	return nil
}

// failsWholeFleet reports whether an error concerns the whole request and not one choice.
func failsWholeFleet(err error) bool {
	switch reason := errs.ReasonOf(err); reason {
	case "AccessDenied", "UnauthorizedOperation", "InternalError", "Unavailable", "IdempotentParameterMismatch":
		return true
	default:
		general := errs.KindOf(err) == errs.Denied || ec2policy.StoreFailure(err) != nil
		return controlstore.IsDryRun(err) || reason == "" && general
	}
}
