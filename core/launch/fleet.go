package launch

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/google/uuid"

	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/controlstore"
	"github.com/aureole-cloud/aureole/core/ec2policy"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/idempotency"
	"github.com/aureole-cloud/aureole/core/launchtemplate"
	"github.com/aureole-cloud/aureole/core/tags"
)

const (
	// maxFleetChoices limits the overrides of all templates of a fleet together.
	maxFleetChoices = 1000
	// fleetRetention is how long a fleet is kept at least. After that it stays while one of its instances is listed.
	fleetRetention = time.Hour
)

// FleetRequest asks for an instant fleet: a number of instances, by whichever of several launches succeed.
type FleetRequest struct {
	Caller ec2policy.Caller
	Token  idempotency.Token
	// RequestID gives the fleet its ID if there is no client token.
	RequestID string
	Time      time.Time
	Templates []FleetTemplate
	// Common are parameters of all launches, such as tags. They override the templates.
	Common Parameters
	// Target is the number of instances wanted. The first launch that succeeds must make at least Minimum.
	Target, Minimum int
	// SingleLaunch stops after the first launch that succeeds, so that all instances have the same type.
	SingleLaunch bool
}

// FleetTemplate is a template with alternative overrides.
type FleetTemplate struct {
	Specification Parameters // LaunchTemplateId or LaunchTemplateName, and Version
	Overrides     []Parameters
}

// Choice is one way to launch the instances of a fleet.
type Choice struct {
	TemplateID, Version string
	// Overrides are as the request gave them: parameters of a launch, Priority, and the zone outside of Placement.
	Overrides Parameters

	priority float64 // the lowest is tried first
}

// Attempt is the outcome of trying a choice.
type Attempt struct {
	Choice
	Result
	Err error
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
	choices, err := s.fleetChoices(ctx, account, r.Templates)
	if err != nil {
		return nil, err
	}
	fleet := &Fleet{ID: "fleet-" + uuid.NewSHA1(uuid.Nil, []byte(account+cmp.Or(r.Token.Token, r.RequestID))).String()}
	if err := s.pruneFleets(ctx, account, fleet.ID, r.Time); err != nil && !controlstore.IsDryRun(err) {
		return nil, err
	}
	launches, wanted, minimum := 0, r.Target, min(r.Target, max(1, r.Minimum))
	for _, choice := range choices {
		if wanted <= 0 || launches > 0 && r.SingleLaunch {
			break
		}
		p, token := r.Common.Override(choice.parameters()), r.Token
		p["MinCount"], p["MaxCount"] = strconv.Itoa(minimum), strconv.Itoa(wanted)
		// a retry finds the same launches, whichever choices fail then
		token.Action = fmt.Sprint(token.Action, launches)
		result, err := s.Run(ctx, Request{
			Caller: r.Caller, Parameters: p, Token: token,
			SystemTags: []tags.Tag{{Key: "aws:ec2:fleet-id", Value: fleet.ID}},
		})
		if err == nil {
			launches, wanted, minimum = launches+1, wanted-len(result.Instances), 1
		} else if launches == 0 && endsFleet(err) {
			return nil, err
		}
		fleet.Attempts = append(fleet.Attempts, Attempt{choice, result, err})
	}
	return fleet, nil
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

// fleetChoices returns each template with each of its overrides. There are no prices, so the choices are in the order
// of their priorities, and otherwise in the order of the request.
func (s *Service) fleetChoices(ctx context.Context, account string, templates []FleetTemplate) (all []Choice, _ error) {
	for _, t := range templates {
		id, version, err := s.TemplateVersion(ctx, account, t.Specification)
		if err != nil {
			return nil, err
		}
		if len(t.Overrides) == 0 {
			t.Overrides = []Parameters{{}}
		}
		if n := len(all) + len(t.Overrides); n > maxFleetChoices {
			return nil, invalidValue(
				"Value ( %d ) for parameter overrides is invalid. Expecting a value less than %d.", n, maxFleetChoices)
		}
		for _, overrides := range t.Overrides {
			priority, err := strconv.ParseFloat(overrides["Priority"], 64)
			if err != nil {
				priority = math.MaxFloat64
			}
			all = append(all, Choice{id, strconv.FormatInt(version.Number, 10), overrides, priority})
		}
	}
	slices.SortStableFunc(all, func(a, b Choice) int { return cmp.Compare(a.priority, b.priority) })
	return all, nil
}

// parameters returns the parameters of the choice's launch.
func (c Choice) parameters() Parameters {
	p := Parameters{"LaunchTemplate.LaunchTemplateId": c.TemplateID, "LaunchTemplate.Version": c.Version}
	maps.Copy(p, c.Overrides)
	delete(p, "Priority")
	delete(p, "WeightedCapacity")
	delete(p, "MaxPrice") // applies only to spot instances
	p.Put("Placement.AvailabilityZone", p.Take("AvailabilityZone"))
	p.Put("Placement.AvailabilityZoneId", p.Take("AvailabilityZoneId"))
	return p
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
