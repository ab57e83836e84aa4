package ec2api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/fleet"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func (s *Server) requestSpotFleet(
	ctx context.Context, c *Call, in *model.RequestSpotFleetRequest,
) (*model.RequestSpotFleetResponse, error) {
	// The fleet acts as its caller and never assumes this role, but iam:PassRole is still checked, so that policies
	// which restrict Spot Fleets by role take effect.
	role := *in.SpotFleetRequestConfig.IamFleetRole
	if !strings.HasPrefix(role, "arn:aws:iam::"+c.Account()+":role/") {
		return nil, invalidSpotFleet("Parameter: SpotFleetRequestConfig.IamFleetRole is invalid.")
	}
	if err := s.cfg.Policy.PassRole(ctx, s.caller(c), role, "spotfleet.amazonaws.com", nil); err != nil {
		return nil, s.encodeDenial(c, err)
	}
	spec, err := decodeSpotFleet(c.params().Take("SpotFleetRequestConfig"))
	if err != nil {
		return nil, err
	}
	id, err := s.createPersistentFleet(ctx, c, ids.SpotFleet, spec)
	return &model.RequestSpotFleetResponse{SpotFleetRequestId: id}, err
}

func invalidSpotFleet(format string, args ...any) error {
	return queryerr.New("InvalidSpotFleetRequestConfig", format, args...)
}

// decodeSpotFleet checks the parameters of a SpotFleetRequestConfig, and returns the fleet that they describe.
func decodeSpotFleet(p launch.Parameters) (spec fleet.Spec, _ error) {
	// Take removes the tags from p, which is stored as the fleet's description.
	p.Take("TagSpecification")
	in, err := decodeParams[model.SpotFleetRequestConfigData](p)
	if err != nil {
		return spec, err
	}
	total, base := opt.Value(in.TargetCapacity), opt.Value(in.OnDemandTargetCapacity)
	switch {
	case base < 0 || base > total || total > launch.MaxCapacity:
		return spec, invalidSpotFleet("TargetCapacity must be between 0 and %d, and not below OnDemandTargetCapacity.",
			launch.MaxCapacity)
	case p["Type"] == instant:
		return spec, invalidSpotFleet("A Spot Fleet must have the type request or maintain.")
	case (len(in.LaunchSpecifications) == 0) == (len(in.LaunchTemplateConfigs) == 0):
		return spec, invalidSpotFleet("Specify either LaunchSpecifications or LaunchTemplateConfigs.")
	case in.FulfilledCapacity != nil && *in.FulfilledCapacity != 0, opt.Value(in.OnDemandFulfilledCapacity) != 0:
		return spec, invalidSpotFleet("FulfilledCapacity and OnDemandFulfilledCapacity cannot be set.")
	}
	spec = fleet.Spec{
		Description: maps.Clone(p), Maintain: cmp.Or(p["Type"], maintain) == maintain,
		ReplaceUnhealthy: opt.Value(in.ReplaceUnhealthyInstances), ValidFrom: opt.Value(in.ValidFrom),
		ValidUntil: opt.Value(in.ValidUntil), TerminateOnExpiry: opt.Value(in.TerminateInstancesWithExpiration),
	}
	switch policy := p["ExcessCapacityTerminationPolicy"]; strings.ToLower(policy) { // Terraform capitalizes the value
	case "", "default":
	case "notermination":
		spec.KeepExcess = true
	default:
		return spec, queryerr.Value("excessCapacityTerminationPolicy", policy)
	}
	spec.Templates, spec.OnDemand.Capacity, spec.Spot.Capacity = decodeFleetTemplates(p), base, total-base
	for _, l := range p.Take("LaunchSpecifications").Items() { // three lists have other names in RunInstances
		l.Put("NetworkInterface", l.Take("NetworkInterfaceSet"))
		l.Put("TagSpecification", l.Take("TagSpecificationSet"))
		for n, group := range l.Take("GroupSet").Items() {
			if id := group["GroupId"]; id != "" {
				l[fmt.Sprint("SecurityGroupId.", n+1)] = id
			} else {
				l[fmt.Sprint("SecurityGroup.", n+1)] = group["GroupName"]
			}
		}
		spec.Templates = append(spec.Templates, launch.FleetTemplate{Overrides: []launch.Parameters{l}})
	}
	if err := setStrategy(&spec.OnDemand, in.OnDemandAllocationStrategy, nil); err != nil {
		return spec, err
	}
	if err := setStrategy(&spec.Spot, in.AllocationStrategy, in.InstancePoolsToUseCount); err != nil {
		return spec, err
	}
	if err := launch.CheckPrices(p["SpotPrice"], p["SpotMaxTotalPrice"], p["OnDemandMaxTotalPrice"]); err != nil {
		return spec, err
	}
	return spec, launch.CheckInterruption(p["InstanceInterruptionBehavior"], spec.Maintain)
}

func encodeSpotFleet(f *fleet.Fleet) (out model.SpotFleetRequestConfig, _ error) {
	// f.Description holds the parameters of the request. Fill in defaults for those that it omitted.
	config, err := decodeParams[model.SpotFleetRequestConfigData](launch.Parameters{
		"Type": maintain, "ExcessCapacityTerminationPolicy": "default", "ReplaceUnhealthyInstances": "false",
		"TerminateInstancesWithExpiration": "false", "InstanceInterruptionBehavior": "terminate",
		"OnDemandTargetCapacity": "0",
	}.Override(f.Description))
	if err != nil {
		return out, err
	}
	for n := range config.LaunchSpecifications { // Terraform's provider needs the empty price that it has sent
		l := &config.LaunchSpecifications[n]
		l.SpotPrice = cmp.Or(l.SpotPrice, new(""))
	}
	// The argument selects Spot (true) or On-Demand (false) capacity.
	config.FulfilledCapacity = new(f.Fulfilled(false) + f.Fulfilled(true))
	config.OnDemandFulfilledCapacity = new(f.Fulfilled(false))
	out = model.SpotFleetRequestConfig{
		SpotFleetRequestId: &f.ID, CreateTime: &f.Created, Tags: encodeTags(f.Tags), SpotFleetRequestConfig: config,
	}
	out.SpotFleetRequestState, out.ActivityStatus = fleetStatus(f, "cancelled")
	return out, nil
}

func (s *Server) describeSpotFleetRequests(
	ctx context.Context, c *Call, in *model.DescribeSpotFleetRequestsRequest,
) (*model.DescribeSpotFleetRequestsResponse, error) {
	page, next, err := listing[model.SpotFleetRequestConfig]{
		source: fleetSource(ctx, s, c, ids.SpotFleet, encodeSpotFleet), kind: ids.SpotFleet,
		asked: in.SpotFleetRequestIds,
		id:    func(f *model.SpotFleetRequestConfig) string { return *f.SpotFleetRequestId },
	}.page(c)
	return &model.DescribeSpotFleetRequestsResponse{SpotFleetRequestConfigs: page, NextToken: next}, err
}

func (s *Server) modifySpotFleetRequest(
	ctx context.Context, c *Call, in *model.ModifySpotFleetRequestRequest,
) (*model.ModifySpotFleetRequestResponse, error) {
	err := s.modifyPersistentFleet(ctx, c, ids.SpotFleet, *in.SpotFleetRequestId, decodeSpotFleet)
	return &model.ModifySpotFleetRequestResponse{Return: new(true)}, err
}

func (s *Server) cancelSpotFleetRequests(
	ctx context.Context, c *Call, in *model.CancelSpotFleetRequestsRequest,
) (*model.CancelSpotFleetRequestsResponse, error) {
	if n := len(in.SpotFleetRequestIds); n > maxFleetsDeleted {
		return nil, queryerr.High("spotFleetRequestId", n, maxFleetsDeleted)
	}
	out := &model.CancelSpotFleetRequestsResponse{
		SuccessfulFleetRequests:   []model.CancelSpotFleetRequestsSuccessItem{},
		UnsuccessfulFleetRequests: []model.CancelSpotFleetRequestsErrorItem{},
	}
	var found []string
	for _, id := range in.SpotFleetRequestIds {
		f, err := s.persistentFleet(ctx, c, ids.SpotFleet, id)
		fail := func(code string) {
			why := &model.CancelSpotFleetRequestsError{Code: &code, Message: &queryerr.From(err).Message}
			out.UnsuccessfulFleetRequests = append(out.UnsuccessfulFleetRequests,
				model.CancelSpotFleetRequestsErrorItem{SpotFleetRequestId: new(errs.Clip(id)), Error: why})
		}
		switch {
		case ids.Check(ids.SpotFleet, id) != nil:
			fail("fleetRequestIdMalformed")
		case errs.KindOf(err) == errs.NotFound:
			fail("fleetRequestIdDoesNotExist")
		case err != nil:
			return nil, err
		default:
			previous, _ := fleetStatus(f, "cancelled")
			current := endedState("cancelled", len(f.Members) > 0, f.Terminating || *in.TerminateInstances)
			found = append(found, id)
			out.SuccessfulFleetRequests = append(out.SuccessfulFleetRequests, model.CancelSpotFleetRequestsSuccessItem{
				SpotFleetRequestId: &id, PreviousSpotFleetRequestState: previous,
				CurrentSpotFleetRequestState: &current,
			})
		}
	}
	return out, s.encodeDenial(c, s.cfg.Fleets.Cancel(ctx, s.caller(c), *in.TerminateInstances, found...))
}

func (s *Server) describeSpotFleetInstances(
	ctx context.Context, c *Call, in *model.DescribeSpotFleetInstancesRequest,
) (*model.DescribeSpotFleetInstancesResponse, error) {
	page, next, err := s.activeInstances(ctx, c, ids.SpotFleet, *in.SpotFleetRequestId)
	return &model.DescribeSpotFleetInstancesResponse{
		SpotFleetRequestId: in.SpotFleetRequestId, ActiveInstances: page, NextToken: next,
	}, err
}

func (s *Server) describeSpotFleetRequestHistory(
	ctx context.Context, c *Call, in *model.DescribeSpotFleetRequestHistoryRequest,
) (*model.DescribeSpotFleetRequestHistoryResponse, error) {
	page, next, err := s.fleetHistory(ctx, c, ids.SpotFleet, *in.SpotFleetRequestId, *in.StartTime)
	out := &model.DescribeSpotFleetRequestHistoryResponse{
		SpotFleetRequestId: in.SpotFleetRequestId, StartTime: in.StartTime, HistoryRecords: page, NextToken: next,
	}
	if next == nil {
		out.LastEvaluatedTime = &c.Time
	}
	return out, err
}
