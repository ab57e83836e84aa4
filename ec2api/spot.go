package ec2api

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/fleet"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

const spotProduct = "Linux/UNIX"

func (s *Server) requestSpotInstances(
	ctx context.Context, c *Call, in *model.RequestSpotInstancesRequest,
) (*model.RequestSpotInstancesResult, error) {
	if in.LaunchSpecification == nil {
		return nil, queryerr.New(queryerr.MissingParameter,
			"The request must contain the parameter LaunchSpecification")
	}
	p := c.params()
	// Take removes the tags from p, which is stored as the request's description.
	p.Take("TagSpecification")
	r := fleet.Request{
		Caller: s.caller(c), Token: c.Token(), Kind: ids.SpotRequest, Count: *cmp.Or(in.InstanceCount, new(1)),
		Spec: fleet.Spec{
			Description: p, Maintain: p["Type"] == "persistent", ValidFrom: opt.Value(in.ValidFrom),
			ValidUntil: opt.Value(in.ValidUntil),
		},
	}
	// Each of the Count Spot requests is stored as a fleet of one instance.
	r.Spot.Capacity = 1
	r.Templates = []launch.FleetTemplate{{Overrides: []launch.Parameters{maps.Clone(p).Take("LaunchSpecification")}}}
	delete(p, "LaunchSpecification.UserData") // user data is never returned in descriptions
	if r.Count < 1 {
		return nil, queryerr.Low("instanceCount", r.Count, 1)
	} else if r.Count > launch.MaxCapacity {
		return nil, queryerr.High("instanceCount", r.Count, launch.MaxCapacity)
	}
	var err error
	r.Tags, err = tagsFor(in.TagSpecifications, "spot-instances-request")
	if err := cmp.Or(err, launch.CheckPrices(p["SpotPrice"]),
		launch.CheckInterruption(p["InstanceInterruptionBehavior"], r.Maintain)); err != nil {
		return nil, err
	}
	made, err := s.cfg.Fleets.Create(ctx, r)
	if err != nil {
		return nil, s.encodeDenial(c, err)
	}
	shown, err := s.spotRequests(ctx, c, made).named()
	return &model.RequestSpotInstancesResult{SpotInstanceRequests: shown}, err
}

var spotRequestFilters = filter.Set[model.SpotInstanceRequest]{
	Tags: func(r *model.SpotInstanceRequest) map[string]string { return tagMap(r.Tags) },
	Fields: filter.Fields[model.SpotInstanceRequest](filterNames("DescribeSpotInstanceRequests"), map[string]string{
		"fault-code": "Fault.Code", "fault-message": "Fault.Message", "status-code": "Status.Code",
		"status-message": "Status.Message", "launch": "LaunchSpecification", "addresses": "PrivateIpAddresses",
		"snapshot-id": "Ebs.SnapshotId", "volume-size": "Ebs.VolumeSize", "volume-type": "Ebs.VolumeType",
		"group-id": "SecurityGroups.GroupId", "group-name": "SecurityGroups.GroupName",

		"monitoring-enabled":         "Monitoring.Enabled",
		"network-interface":          "LaunchSpecification.NetworkInterfaces",
		"network-interface.group-id": "LaunchSpecification.NetworkInterfaces.Groups",

		"launch.block-device-mapping.delete-on-termination": "LaunchSpecification.BlockDeviceMappings." +
			"Ebs.DeleteOnTermination",
	}),
}

func (s *Server) spotRequests(ctx context.Context, c *Call, asked []string) listing[model.SpotInstanceRequest] {
	return listing[model.SpotInstanceRequest]{
		source: fleetSource(ctx, s, c, ids.SpotRequest, c.encodeSpotRequest), kind: ids.SpotRequest, asked: asked,
		filters: spotRequestFilters, id: func(r *model.SpotInstanceRequest) string { return *r.SpotInstanceRequestId },
	}
}

func (c *Call) encodeSpotRequest(f *fleet.Fleet) (model.SpotInstanceRequest, error) {
	p := f.Description
	out := model.SpotInstanceRequest{
		SpotInstanceRequestId: &f.ID, CreateTime: &f.Created, ProductDescription: new(spotProduct),
		Tags: encodeTagsNonNil(f.Tags), Type: new("one-time"), SpotPrice: opt.NonZero(p["SpotPrice"]),
		InstanceInterruptionBehavior: new(cmp.Or(p["InstanceInterruptionBehavior"], "terminate")),
	}
	if f.Maintain {
		*out.Type = "persistent"
	}
	if !f.ValidFrom.IsZero() {
		out.ValidFrom = &f.ValidFrom
	}
	if !f.ValidUntil.IsZero() {
		out.ValidUntil = &f.ValidUntil
	}
	if f.Problem != nil {
		out.Fault = &model.SpotInstanceStateFault{Code: &f.Problem.Code, Message: &f.Problem.Message}
	}
	var last fleet.Member
	if all := slices.Concat(f.Former, f.Members); len(all) > 0 {
		last = all[len(all)-1]
		out.InstanceId, out.LaunchedAvailabilityZone = &last.ID, &last.Zone
		out.LaunchedAvailabilityZoneId = opt.NonZero(c.srv.network.ZoneID(last.Zone))
	}
	state, code, message := spotStatus(f, last)
	out.State, out.Status = &state, &model.SpotInstanceStatus{Code: &code, Message: &message, UpdateTime: &f.Changed}

	asked, err := decodeParams[model.RequestSpotLaunchSpecification](p.Take("LaunchSpecification"))
	if err != nil {
		return out, err
	}
	groups := c.encodeGroups(asked.SecurityGroupIds)
	for _, name := range asked.SecurityGroups {
		groups = append(groups, model.GroupIdentifier{GroupName: &name})
	}
	// SecurityGroups has different types in the two structs, so exclude it from the copy.
	asked.SecurityGroups, out.LaunchSpecification = nil, new(model.LaunchSpecification)
	err = copyMembers(out.LaunchSpecification, asked)
	out.LaunchSpecification.SecurityGroups = groups
	return out, err
}

// spotStatus returns the state and the status of a Spot request, whose latest instance is last. The codes are from the
// EC2 User Guide, "Get the status of a Spot Instance request".
func spotStatus(f *fleet.Fleet, last fleet.Member) (state, code, message string) {
	// last is zero if there is no instance. f.End is empty until the request ends.
	alive := last.ID != "" && !last.Leaving
	switch {
	case f.End == fleet.Closed && last.Failed:
		return "closed", "system-error", "The instance could not be started."
	case f.End != "" && alive:
		return "cancelled", "request-canceled-and-instance-running", "The request has ended, and its instance remains."
	case f.End == fleet.Expired:
		return "cancelled", "schedule-expired", "The request has expired."
	// The request has ended, and launched an instance at some point.
	case f.End != "" && slices.ContainsFunc(f.History, func(e fleet.Event) bool { return e.Instance != "" }):
		return string(f.End), "instance-terminated-by-user", "The instance was terminated."
	case f.End != "":
		return "cancelled", "canceled-before-fulfillment", "The request was cancelled before it was fulfilled."
	case alive && last.Stopped:
		return "disabled", "instance-stopped-by-user", "The instance is stopped."
	case alive:
		return "active", "fulfilled", "Your Spot request is fulfilled."
	case f.ValidFrom.After(time.Now()):
		return "open", "not-scheduled-yet", "The request is not valid yet."
	case f.Problem == nil:
		return "open", "pending-fulfillment", "The instance is about to be launched."
	case f.Problem.Code == "InsufficientInstanceCapacity":
		return "open", "capacity-not-available", f.Problem.Message
	}
	return "open", "constraint-not-fulfillable", f.Problem.Message
}

func (s *Server) describeSpotInstanceRequests(
	ctx context.Context, c *Call, in *model.DescribeSpotInstanceRequestsRequest,
) (*model.DescribeSpotInstanceRequestsResult, error) {
	page, next, err := s.spotRequests(ctx, c, in.SpotInstanceRequestIds).page(c)
	return &model.DescribeSpotInstanceRequestsResult{SpotInstanceRequests: page, NextToken: next}, err
}

// cancelSpotInstanceRequests cancels Spot requests without terminating their instances.
func (s *Server) cancelSpotInstanceRequests(
	ctx context.Context, c *Call, in *model.CancelSpotInstanceRequestsRequest,
) (*model.CancelSpotInstanceRequestsResult, error) {
	if err := ids.Require(ids.SpotRequest, in.SpotInstanceRequestIds...); err != nil {
		return nil, err
	}
	if err := s.cfg.Fleets.Cancel(ctx, s.caller(c), false, in.SpotInstanceRequestIds...); err != nil {
		return nil, err
	}
	shown, err := s.spotRequests(ctx, c, in.SpotInstanceRequestIds).named()
	out := new(model.CancelSpotInstanceRequestsResult)
	if err != nil {
		return out, err
	}
	return out, copyMembers(&out.CancelledSpotInstanceRequests, shown)
}

var spotPriceFilters = filter.Set[model.SpotPrice]{
	Fields: filter.Fields[model.SpotPrice](filterNames("DescribeSpotPriceHistory"), nil),
}

// describeSpotPriceHistory returns the nominal price of each type in each zone. Prices never change, so each has one
// entry, from the beginning of the day on which the requested period begins.
func (s *Server) describeSpotPriceHistory(
	_ context.Context, c *Call, in *model.DescribeSpotPriceHistoryRequest,
) (*model.DescribeSpotPriceHistoryResult, error) {
	zone, err := launch.ZoneName(s.network.Zones(), opt.Value(in.AvailabilityZone), opt.Value(in.AvailabilityZoneId))
	switch {
	case err != nil:
		return nil, err
	case zone != "" && s.network.ZoneID(zone) == "":
		return nil, queryerr.Value("availabilityZone", zone)
	case in.StartTime != nil && in.EndTime != nil && in.EndTime.Before(*in.StartTime):
		return nil, queryerr.Combination("The parameter endTime must not be before startTime")
	}
	since := cmp.Or(in.StartTime, in.EndTime, &c.Time).Truncate(24 * time.Hour)
	wanted := func(list []string, name string) bool { return len(list) == 0 || slices.Contains(list, name) }
	linux := wanted(in.ProductDescriptions, spotProduct) || wanted(in.ProductDescriptions, spotProduct+" (Amazon VPC)")
	items := []model.SpotPrice{}
	for _, t := range s.cfg.Types.All() {
		for _, z := range s.network.Zones() {
			if linux && wanted(in.InstanceTypes, t.Name) && cmp.Or(zone, z.Name) == z.Name {
				items = append(items, model.SpotPrice{
					AvailabilityZone: &z.Name, AvailabilityZoneId: &z.ID, InstanceType: &t.Name, Timestamp: &since,
					ProductDescription: new(spotProduct), SpotPrice: new(fmt.Sprintf("%.9f", t.Price())),
				})
			}
		}
	}
	page, next, err := listing[model.SpotPrice]{
		items: items, filters: spotPriceFilters,
		id: func(p *model.SpotPrice) string { return *p.InstanceType + " " + *p.AvailabilityZone },
	}.page(c)
	return &model.DescribeSpotPriceHistoryResult{SpotPriceHistory: page, NextToken: next}, err
}
