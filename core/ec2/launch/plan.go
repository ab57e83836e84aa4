package launch

import (
	"cmp"
	"context"
	"maps"
	"math"
	"slices"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

const (
	// MaxChoices limits the total number of overrides across a fleet's templates.
	MaxChoices = 1000
	// MaxCapacity limits a fleet's combined Spot and On-Demand capacity. No weight is below 1, so the instances of a
	// fleet fit into one commit.
	MaxCapacity = compute.MaxRun
)

// Plan describes how much capacity a fleet is to have, and in which ways the fleet may launch it. Plans are stored as
// JSON.
type Plan struct {
	Templates []FleetTemplate
	// Common are parameters of all launches, such as tags. They override the templates.
	Common         Parameters
	OnDemand, Spot Target
}

// FleetTemplate is a template with alternative overrides.
type FleetTemplate struct {
	// Specification has LaunchTemplateId or LaunchTemplateName, and Version. If it is nil, each of the overrides
	// describes a whole launch.
	Specification Parameters
	Overrides     []Parameters
	// ID is the template ID that the name in Specification resolved to when the plan was validated. The name may later
	// refer to another template.
	ID string `json:",omitempty"`
}

// Name returns the name by which the template was requested, or "".
func (t FleetTemplate) Name() string { return t.Specification["LaunchTemplateName"] }

// SingleLaunch converts the parameters of one launch to a FleetTemplate.
func SingleLaunch(p Parameters) FleetTemplate {
	p = maps.Clone(p)
	return FleetTemplate{Specification: p.Take("LaunchTemplate"), Overrides: []Parameters{p}}
}

// AsFleetTemplate returns a FleetTemplate that repeats the launch, with the same launch template.
func (l *Launch) AsFleetTemplate() FleetTemplate {
	t := SingleLaunch(l.Request.Parameters)
	if t.Name() != "" {
		t.ID = l.templates[0]
	}
	return t
}

// Pin sets the ID of a template that has only a name. Unless checked is zero, Pin returns an error of kind
// errs.NotFound if the template with that name was created after checked.
func (s *Service) Pin(ctx context.Context, account string, t *FleetTemplate, checked time.Time) error {
	if t.ID != "" || t.Name() == "" {
		return nil
	}
	ref, err := t.Specification.TemplateRef(account)
	if err != nil {
		return err
	}
	found, _, err := s.cfg.Templates.Get(ctx, ref, "$Default")
	if err == nil && !checked.IsZero() && found.Created.After(checked) {
		return errs.New(errs.NotFound, "InvalidLaunchTemplateName.NotFoundException",
			"The launch template that had the name %s does not exist any more.", found.Name)
	}
	t.ID = found.ID
	return err
}

// Target is a fleet's target capacity in one market (Spot or On-Demand). Choices are preferred by their priorities,
// then by size if SmallestFirst is set, and then in the order of the request.
type Target struct {
	Capacity      int // the sum of the instances' weights
	SmallestFirst bool
	Pools         int // number of preferred choices to spread the capacity over; 0 means 1
	// ReservationsFirst puts the choices that have free slots in open capacity reservations before all others.
	ReservationsFirst bool `json:",omitempty"`

	// For instant fleets.
	Minimum      int  // the capacity that the first successful launch must reach
	SingleLaunch bool // stop after that launch, so that all instances have the same type
}

// Target returns the target of one market.
func (p *Plan) Target(spot bool) Target {
	if spot {
		return p.Spot
	}
	return p.OnDemand
}

// Choice is one way to launch a fleet's instances: a launch template version combined with one override.
type Choice struct {
	TemplateID, Version string // empty without a template
	// Overrides are as the request gave them: parameters of a launch, Priority, WeightedCapacity, a maximum price, and
	// the zone outside of Placement.
	Overrides Parameters
	Pool      int     // index among the plan's choices
	Weight    float64 // the capacity of one instance

	common          Parameters
	instanceType    string
	priority, price float64 // the lowest is tried first
	reserved        int     // free slots of capacity reservations
}

// Choices expands a plan into one Choice per template and override. It resolves $Latest and $Default on each call.
func (s *Service) Choices(ctx context.Context, who iam.Principal, plan Plan) (all []Choice, _ error) {
	account := who.AccountID
	for _, t := range plan.Templates {
		base := Choice{common: plan.Common}
		var template Parameters
		if t.ID != "" {
			t.Specification = Parameters{"LaunchTemplateId": t.ID, "Version": t.Specification["Version"]}
		}
		if t.Specification != nil {
			id, version, err := s.TemplateVersion(ctx, account, t.Specification)
			if err != nil {
				return nil, err
			}
			base.TemplateID, base.Version = id, strconv.FormatInt(version.Number, 10)
			template, base.instanceType = version.Parameters, version.Parameters["InstanceType"]
		}
		if len(t.Overrides) == 0 {
			t.Overrides = []Parameters{{}}
		}
		if n := len(all) + len(t.Overrides); n > MaxChoices {
			return nil, invalidValue(
				"Value ( %d ) for parameter overrides is invalid. Expecting a value less than %d.", n, MaxChoices)
		}
		typed, err := s.selectTypes(ctx, who, template, t.Overrides, MaxChoices-len(all))
		if err != nil {
			return nil, err
		}
		for _, overrides := range typed {
			base.Pool = len(all)
			c, err := s.withOverrides(base, overrides)
			if err != nil {
				return nil, err
			}
			all = append(all, c)
		}
	}
	if plan.OnDemand.ReservationsFirst {
		return all, s.countReserved(ctx, account, all)
	}
	return all, nil
}

// countReserved assigns the free slots of each open reservation to the first choice of its type whose overrides name no
// other zone.
func (s *Service) countReserved(ctx context.Context, account string, choices []Choice) error {
	nets, err := s.cfg.Network.Account(account)
	if err != nil {
		return err
	}
	defer nets.Release()
	reservations, err := s.cfg.Compute.Reservations(ctx, account)
	for _, r := range reservations {
		n := slices.IndexFunc(choices, func(c Choice) bool {
			sub, id := nets.Subnet(c.Overrides["SubnetId"]), s.cfg.Network.ZoneID(r.Zone)
			zone := cmp.Or(c.Overrides["AvailabilityZone"], c.Overrides["AvailabilityZoneId"], id)
			return c.instanceType == r.Type && (sub == nil || sub.Zone == r.Zone) && (zone == r.Zone || zone == id)
		})
		if n >= 0 && !r.Targeted {
			choices[n].reserved += len(r.Free)
		}
	}
	return err
}

func (s *Service) withOverrides(c Choice, p Parameters) (_ Choice, err error) {
	c.Overrides, c.instanceType = p, cmp.Or(p["InstanceType"], c.instanceType, compute.DefaultType)
	t, _ := s.cfg.Types.Get(c.instanceType) // the launch reports a type that does not exist
	c.price = t.Price()
	if c.priority, err = strconv.ParseFloat(p["Priority"], 64); err != nil {
		c.priority = math.MaxFloat64
	}
	weight := cmp.Or(p["WeightedCapacity"], "1")
	if c.Weight, err = strconv.ParseFloat(weight, 64); err != nil || c.Weight < 1 || c.Weight > MaxCapacity {
		return c, invalidValue("Value (%s) for parameter weightedCapacity is invalid. Expecting 1 to %d.",
			errs.Clip(weight), MaxCapacity)
	}
	return c, CheckPrices(p["MaxPrice"], p["SpotPrice"])
}

// Next returns the choice to try next, and for how many instances. choices are those that have not failed, and must not
// be empty; Next sorts them. inPool is the current capacity by Choice.Pool, and wanted is the capacity that is missing.
func (t Target) Next(choices []Choice, inPool map[int]float64, wanted float64) (_ Choice, count int) {
	slices.SortFunc(choices, func(a, b Choice) int {
		if !t.SmallestFirst {
			// Ignore the price. a and b are copies.
			a.price = b.price
		}
		return cmp.Or(cmp.Compare(a.priority, b.priority), cmp.Compare(a.price, b.price), a.Pool-b.Pool)
	})
	if n := slices.IndexFunc(choices, func(c Choice) bool { return c.reserved > 0 }); n >= 0 && t.ReservationsFirst {
		count = choices[n].count(wanted)
		if !t.SingleLaunch {
			count = min(count, choices[n].reserved)
		}
		// A choice is preferred for its reservations only once.
		choices[n].reserved = 0
		return choices[n], count
	}
	if t.SingleLaunch || t.Pools < 1 {
		t.Pools = 1
	}
	// Top up the emptiest of the preferred choices to an even share of their total.
	pools, total := choices[:min(t.Pools, len(choices))], wanted
	for _, c := range pools {
		total += inPool[c.Pool]
	}
	emptiest := slices.MinFunc(pools, func(a, b Choice) int { return cmp.Compare(inPool[a.Pool], inPool[b.Pool]) })
	share := math.Floor(total/float64(len(pools))) - inPool[emptiest.Pool]
	return emptiest, emptiest.count(min(wanted, share))
}

// count returns the number of instances needed to provide capacity, at least 1.
func (c Choice) count(capacity float64) int { return max(1, int(math.Ceil(capacity/c.Weight))) }

// RemoveFrom removes the choice from a list, in place.
func (c Choice) RemoveFrom(list []Choice) []Choice {
	return slices.DeleteFunc(list, func(other Choice) bool { return other.Pool == c.Pool })
}

// Request builds a Spot or On-Demand launch request for the choice, overriding the template's market options.
func (c Choice) Request(caller ec2policy.Caller, spot bool, minCount, maxCount int) Request {
	p, market := Parameters{}, Parameters{}
	maps.Copy(p, c.Overrides)
	if c.TemplateID != "" {
		p.Put("LaunchTemplate", Parameters{"LaunchTemplateId": c.TemplateID, "Version": c.Version})
	}
	if spot {
		market = Parameters{"MarketType": "spot", "SpotOptions.MaxPrice": cmp.Or(p["MaxPrice"], p["SpotPrice"])}
	}
	for _, name := range []string{"Priority", "WeightedCapacity", "MaxPrice", "SpotPrice"} {
		delete(p, name)
	}
	p.Put("Placement.AvailabilityZone", p.Take("AvailabilityZone"))
	p.Put("Placement.AvailabilityZoneId", p.Take("AvailabilityZoneId"))
	p["MinCount"], p["MaxCount"] = strconv.Itoa(minCount), strconv.Itoa(maxCount)
	return Request{Caller: caller, Parameters: c.common.Override(p), Market: market}
}
