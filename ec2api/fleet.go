package ec2api

import (
	"cmp"
	"context"
	"maps"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/fleet"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// The purchasing options (markets), and two of the fleet types.
const (
	onDemand = "on-demand"
	spot     = "spot"
	instant  = "instant"
	maintain = "maintain"
)

var fleetTagKinds = []string{"fleet", "instance", "volume", "network-interface"}

// createFleet launches an instant fleet, or stores a fleet of another type.
func (s *Server) createFleet(
	ctx context.Context, c *Call, in *model.CreateFleetRequest,
) (*model.CreateFleetResult, error) {
	spec, err := decodeFleet(c.params())
	if err != nil {
		return nil, err
	}
	if opt.Value(in.Type) != instant {
		id, err := s.createPersistentFleet(ctx, c, ids.Fleet, spec, fleetTagKinds...)
		return &model.CreateFleetResult{FleetId: id}, err
	}
	launched, err := s.cfg.Fleets.RunInstant(ctx, launch.FleetRequest{
		Plan: spec.Plan, Caller: s.caller(c), Token: c.Token(), RequestID: c.RequestID, Time: c.Time,
		Record: s.cfg.Fleets.RecordSpot,
	})
	if err != nil {
		return nil, s.encodeDenial(c, err)
	}
	out := &model.CreateFleetResult{
		FleetId: &launched.ID, Errors: []model.CreateFleetError{}, Instances: []model.CreateFleetInstance{},
	}
	for _, attempt := range launched.Attempts {
		choice, err := encodeFleetChoice(attempt.Choice)
		if err != nil {
			return nil, err
		}
		if attempt.Err == nil {
			out.Instances = append(out.Instances, c.encodeFleetInstances(choice, attempt.Instances))
			continue
		}
		e := queryerr.From(s.encodeDenial(c, attempt.Err))
		out.Errors = append(out.Errors, model.CreateFleetError{
			LaunchTemplateAndOverrides: choice, Lifecycle: lifecycle(attempt.Spot), ErrorCode: &e.Code,
			ErrorMessage: &e.Message,
		})
	}
	return out, s.storeFleet(ctx, c, in, out)
}

func lifecycle(isSpot bool) *string {
	if isSpot {
		return new(spot)
	}
	return new(onDemand)
}

// decodeFleet checks the parameters of CreateFleet, and returns the fleet that they describe.
func decodeFleet(p launch.Parameters) (spec fleet.Spec, _ error) {
	in, err := decodeParams[model.CreateFleetRequest](p)
	if err != nil {
		return spec, err
	}
	spec = fleet.Spec{
		Description: maps.Clone(p), Maintain: cmp.Or(p["Type"], maintain) == maintain,
		ReplaceUnhealthy: opt.Value(in.ReplaceUnhealthyInstances), ValidFrom: opt.Value(in.ValidFrom),
		ValidUntil: opt.Value(in.ValidUntil), TerminateOnExpiry: opt.Value(in.TerminateInstancesWithExpiration),
		KeepExcess: p["ExcessCapacityTerminationPolicy"] == "no-termination",
	}
	spec.Templates, spec.Common = decodeFleetTemplates(p), launch.Parameters{}
	for _, kind := range fleetTagKinds {
		if _, err := tagsFor(in.TagSpecifications, kind, fleetTagKinds...); err != nil {
			return spec, err
		}
	}
	// All tags but the fleet's own are passed on to each launch.
	for i, tagged := range p.Take("TagSpecification").Items() {
		if tagged["ResourceType"] != "fleet" {
			spec.Common.Put("TagSpecification."+strconv.Itoa(i+1), tagged)
		}
	}
	od, sp := opt.Value(in.OnDemandOptions), opt.Value(in.SpotOptions)
	spec.OnDemand.Minimum, spec.OnDemand.SingleLaunch =
		opt.Value(od.MinTargetCapacity), opt.Value(od.SingleInstanceType)
	spec.Spot.Minimum, spec.Spot.SingleLaunch = opt.Value(sp.MinTargetCapacity), opt.Value(sp.SingleInstanceType)
	switch isInstant := p["Type"] == instant; {
	case isInstant && (spec.ReplaceUnhealthy || spec.TerminateOnExpiry || in.ValidFrom != nil || in.ValidUntil != nil):
		return spec, queryerr.Combination("A fleet of the type instant cannot have ValidFrom, ValidUntil, " +
			"TerminateInstancesWithExpiration or ReplaceUnhealthyInstances.")
	// So far, only Minimum and SingleLaunch have been set in the targets.
	case !isInstant && cmp.Or(spec.OnDemand, spec.Spot) != launch.Target{}:
		return spec, queryerr.Combination("MinTargetCapacity and SingleInstanceType need a fleet of the type instant.")
	}
	spec.OnDemand.ReservationsFirst = opt.Value(od.CapacityReservationOptions).UsageStrategy != nil
	if err := setCapacity(&spec, opt.Value(in.TargetCapacitySpecification)); err != nil {
		return spec, err
	}
	if err := setStrategy(&spec.OnDemand, od.AllocationStrategy, nil); err != nil {
		return spec, err
	}
	if err := setStrategy(&spec.Spot, sp.AllocationStrategy, sp.InstancePoolsToUseCount); err != nil {
		return spec, err
	}
	if err := launch.CheckPrices(opt.Value(od.MaxTotalPrice), opt.Value(sp.MaxTotalPrice)); err != nil {
		return spec, err
	}
	return spec, launch.CheckInterruption(opt.Value(sp.InstanceInterruptionBehavior), spec.Maintain)
}

func decodeFleetTemplates(p launch.Parameters) (all []launch.FleetTemplate) {
	for _, config := range p.Take("LaunchTemplateConfigs").Items() {
		t := launch.FleetTemplate{Specification: launch.Parameters{}, Overrides: config.Take("Overrides").Items()}
		maps.Copy(t.Specification, config.Take("LaunchTemplateSpecification"))
		all = append(all, t)
	}
	return all
}

// setCapacity divides the total capacity between On-Demand and Spot.
func setCapacity(spec *fleet.Spec, t model.TargetCapacitySpecificationRequest) error {
	spec.OnDemand.Capacity, spec.Spot.Capacity = opt.Value(t.OnDemandTargetCapacity), opt.Value(t.SpotTargetCapacity)
	total := opt.Value(t.TotalTargetCapacity)
	switch rest := total - spec.OnDemand.Capacity - spec.Spot.Capacity; {
	case min(rest, spec.OnDemand.Capacity, spec.Spot.Capacity) < 0, total > launch.MaxCapacity,
		total == 0 && !spec.Maintain:
		return queryerr.New("InvalidTargetCapacitySpecification", "The total target capacity must be at most %d, "+
			"and not below the sum of its parts. Only a fleet of the type maintain can have none.",
			launch.MaxCapacity)
	case opt.Value(t.DefaultTargetCapacityType) == spot:
		spec.Spot.Capacity += rest
	case cmp.Or(opt.Value(t.DefaultTargetCapacityType), onDemand) == onDemand:
		spec.OnDemand.Capacity += rest
	default:
		return queryerr.Unsupported("The value %s of the parameter DefaultTargetCapacityType is not supported.",
			*t.DefaultTargetCapacityType)
	}
	return nil
}

// setStrategy applies an allocation strategy. EC2 takes both lowest-price and lowestPrice, which Terraform sends.
func setStrategy(t *launch.Target, strategy *string, pools *int) error {
	if t.Pools = opt.Value(pools); t.Pools < 0 {
		return queryerr.Low("instancePoolsToUseCount", t.Pools, 1)
	}
	switch strings.ToLower(strings.ReplaceAll(opt.Value(strategy), "-", "")) {
	case "", "prioritized", "capacityoptimizedprioritized":
	case "lowestprice", "pricecapacityoptimized", "capacityoptimized": // the hosts have most capacity for small types
		t.SmallestFirst = true
	case "diversified":
		t.Pools = launch.MaxChoices
	default:
		return queryerr.Value("allocationStrategy", *strategy)
	}
	return nil
}

func encodeFleetChoice(choice launch.Choice) (*model.LaunchTemplateAndOverridesResponse, error) {
	overrides, err := decodeParams[model.FleetLaunchTemplateOverridesRequest](choice.Overrides)
	if err != nil {
		return nil, err
	}
	template := &model.FleetLaunchTemplateSpecification{LaunchTemplateId: &choice.TemplateID, Version: &choice.Version}
	out := &model.LaunchTemplateAndOverridesResponse{LaunchTemplateSpecification: template}
	return out, copyMembers(&out.Overrides, overrides)
}

// encodeFleetInstances returns the entry for the instances of one launch.
func (c *Call) encodeFleetInstances(
	choice *model.LaunchTemplateAndOverridesResponse, made []*records.Instance,
) model.CreateFleetInstance {
	first, o := c.encodeInstance(made[0], nil), choice.Overrides
	o.InstanceType, o.ImageId = first.InstanceType, first.ImageId
	o.SubnetId, o.AvailabilityZone = first.SubnetId, first.Placement.AvailabilityZone
	out := model.CreateFleetInstance{
		LaunchTemplateAndOverrides: choice, Lifecycle: lifecycle(made[0].SpotRequest != ""),
		InstanceType: first.InstanceType,
	}
	for _, i := range made {
		out.InstanceIds = append(out.InstanceIds, i.ID)
	}
	return out
}
