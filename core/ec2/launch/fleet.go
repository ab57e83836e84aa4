package launch

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/launchtemplate"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// fleetRetention is how long a fleet is kept at least. After that it stays while one of its instances is listed.
const fleetRetention = time.Hour

// FleetRequest asks for an instant fleet: some capacity, by whichever of several launches succeed.
type FleetRequest struct {
	Plan
	Caller ec2policy.Caller
	Token  idempotency.Token
	// RequestID gives the fleet its ID if there is no client token.
	RequestID string
	Time      time.Time
	Record    Recorder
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

// RunFleet tries one choice after the other until the fleet has enough instances. Each launch is authorized like any
// other. A launch that fails is recorded in its attempt. RunFleet itself fails only if nothing was launched yet and the
// failure is a refusal by policies, or one that no other choice would avoid. The caller stores the fleet.
func (s *Service) RunFleet(ctx context.Context, r FleetRequest) (*Fleet, error) {
	account := r.Caller.AccountID
	choices, err := s.Choices(ctx, r.Caller.Principal, r.Plan)
	if err != nil {
		return nil, err
	}
	fleet := &Fleet{ID: "fleet-" + uuid.NewSHA1(uuid.Nil, []byte(account+cmp.Or(r.Token.Token, r.RequestID))).String()}
	if err := s.pruneFleets(ctx, account, fleet.ID, r.Time); err != nil && !controlstore.IsDryRun(err) {
		return nil, err
	}
	for _, spot := range []bool{false, true} {
		if err := s.fill(ctx, r, fleet, choices, spot); err != nil {
			return nil, err
		}
	}
	return fleet, nil
}

// fill launches the capacity of one market, and adds the attempts to the fleet.
func (s *Service) fill(ctx context.Context, r FleetRequest, fleet *Fleet, choices []Choice, spot bool) error {
	target := r.Target(spot)
	wanted, minimum := float64(target.Capacity), float64(min(target.Capacity, target.Minimum))
	left, inPool := slices.Clone(choices), map[int]float64{}
	if spot {
		r.Token.Action += "Spot"
	}
	for launches := 0; wanted > 0 && len(left) > 0 && (launches == 0 || !target.SingleLaunch); {
		choice, count := target.Next(left, inPool, wanted)
		request := choice.Request(r.Caller, spot, choice.count(minimum), max(count, choice.count(minimum)))
		request.SystemTags = []tags.Tag{{Key: "aws:ec2:fleet-id", Value: fleet.ID}}
		request.Token, request.Record = r.Token, r.Record
		// a retry finds the same launches, whichever choices fail then
		request.Token.Action = fmt.Sprint(r.Token.Action, launches)
		result, err := s.Run(ctx, request)
		switch {
		case err == nil:
			ofType := func(c Choice) bool { return c.instanceType == result.Instances[0].Type }
			if n := slices.IndexFunc(choices, ofType); n >= 0 && !ofType(choice) { // found by a retry
				choice = choices[n]
			}
			made := choice.Weight * float64(len(result.Instances))
			launches, wanted, minimum = launches+1, wanted-made, 0
			inPool[choice.Pool] += made
		case endsFleet(err) && !slices.ContainsFunc(fleet.Attempts, func(a Attempt) bool { return a.Err == nil }):
			return err
		default:
			left = choice.RemoveFrom(left)
		}
		fleet.Attempts = append(fleet.Attempts, Attempt{choice, result, spot, err})
	}
	return nil
}

// endsFleet reports whether an error concerns the whole request and not one choice.
func endsFleet(err error) bool {
	switch reason := errs.ReasonOf(err); reason {
	case "AccessDenied", "UnauthorizedOperation", "InternalError", "Unavailable", "IdempotentParameterMismatch":
		return true
	default:
		general := errs.KindOf(err) == errs.Denied || ec2policy.StoreFailure(err) != nil
		return controlstore.IsDryRun(err) || reason == "" && general
	}
}

// pruneFleets removes some expired fleets, so that the fleet with the given ID does not add to their number.
func (s *Service) pruneFleets(ctx context.Context, account, id string, now time.Time) error {
	return s.cfg.Templates.PruneFleets(ctx, account, id, func(f *launchtemplate.Fleet) (bool, error) {
		expired := now.Sub(f.Created) > fleetRetention
		err := s.cfg.Compute.EachOf(ctx, account, f.Instances, func(*records.Instance, tags.Set) bool {
			expired = false
			return false
		})
		return expired, err
	})
}
