package ec2api

import (
	"cmp"
	"context"
	"strconv"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/compute"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/launch"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

const onDemand = "on-demand"

var fleetTagKinds = []string{"fleet", "instance", "volume", "network-interface"}

// createFleet launches an instant fleet. The decoder refuses spot capacity, so spot options apply to no instance.
func (s *Server) createFleet(
	ctx context.Context, c *Call, in *model.CreateFleetRequest,
) (*model.CreateFleetResult, error) {
	if err := checkFleet(in); err != nil {
		return nil, err
	}
	fleet, err := s.cfg.Launch.RunFleet(ctx, s.decodeFleet(c, in))
	if err != nil {
		return nil, s.encodeDenial(c, err)
	}
	out := &model.CreateFleetResult{
		FleetId: &fleet.ID, Errors: []model.CreateFleetError{}, Instances: []model.CreateFleetInstance{},
	}
	for _, attempt := range fleet.Attempts {
		choice, err := encodeFleetChoice(attempt.Choice)
		if err != nil {
			return nil, err
		}
		if attempt.Err == nil {
			out.Instances = append(out.Instances, s.encodeFleetInstances(choice, attempt.Instances))
			continue
		}
		e := queryerr.From(s.encodeDenial(c, attempt.Err))
		out.Errors = append(out.Errors, model.CreateFleetError{
			LaunchTemplateAndOverrides: choice, Lifecycle: new(onDemand), ErrorCode: &e.Code, ErrorMessage: &e.Message,
		})
	}
	return out, s.storeFleet(ctx, c, in, out)
}

func checkFleet(in *model.CreateFleetRequest) error {
	target := model.Val(in.TargetCapacitySpecification)
	switch n := model.Val(target.TotalTargetCapacity); {
	case model.Val(in.Type) != "instant":
		return queryerr.Unsupported("Only fleets of the type instant are built.")
	case n < 1 || n > compute.MaxRun || *cmp.Or(target.OnDemandTargetCapacity, &n) > n:
		return queryerr.New("InvalidTargetCapacitySpecification",
			"The total target capacity must be between 1 and %d, and not below that on demand.", compute.MaxRun)
	}
	for _, kind := range fleetTagKinds {
		if _, err := tagsFor(in.TagSpecifications, kind, fleetTagKinds...); err != nil {
			return err
		}
	}
	return nil
}

func (s *Server) decodeFleet(c *Call, in *model.CreateFleetRequest) launch.FleetRequest {
	p, options := c.params(), model.Val(in.OnDemandOptions)
	r := launch.FleetRequest{
		Caller: s.caller(c), Token: c.Token(), RequestID: c.RequestID, Time: c.Time, Common: launch.Parameters{},
		Target: *in.TargetCapacitySpecification.TotalTargetCapacity, Minimum: model.Val(options.MinTargetCapacity),
		SingleLaunch: model.Val(options.SingleInstanceType),
	}
	for i, spec := range p.Take("TagSpecification").Items() {
		if spec["ResourceType"] != "fleet" {
			r.Common.Put("TagSpecification."+strconv.Itoa(i+1), spec)
		}
	}
	for _, config := range p.Take("LaunchTemplateConfigs").Items() {
		r.Templates = append(r.Templates, launch.FleetTemplate{
			Specification: config.Take("LaunchTemplateSpecification"), Overrides: config.Take("Overrides").Items(),
		})
	}
	return r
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
func (s *Server) encodeFleetInstances(
	choice *model.LaunchTemplateAndOverridesResponse, made []*records.Instance,
) model.CreateFleetInstance {
	first, o := s.encodeInstance(made[0], nil), choice.Overrides
	o.InstanceType, o.ImageId = first.InstanceType, first.ImageId
	o.SubnetId, o.AvailabilityZone = first.SubnetId, first.Placement.AvailabilityZone
	out := model.CreateFleetInstance{
		LaunchTemplateAndOverrides: choice, Lifecycle: new(onDemand), InstanceType: first.InstanceType,
	}
	for _, i := range made {
		out.InstanceIds = append(out.InstanceIds, i.ID)
	}
	return out
}
