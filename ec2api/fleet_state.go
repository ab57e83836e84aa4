package ec2api

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/fleet"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

const (
	maxFleetsDeleted = 25
	fleetTerminating = "deleted_terminating"
)

var fleetFilters = filter.Set[model.FleetData]{
	Fields: filter.Fields[model.FleetData](filterNames("DescribeFleets"), nil),
}

// storeFleet stores an instant fleet that has launched its instances.
func (s *Server) storeFleet(
	ctx context.Context, c *Call, in *model.CreateFleetRequest, out *model.CreateFleetResult,
) (err error) {
	f := fleet.Instant{ID: *out.FleetId, Created: c.Time.UTC().Truncate(time.Second)}
	for _, launched := range out.Instances {
		f.Instances = append(f.Instances, launched.InstanceIds...)
	}
	var shown model.FleetData
	// Build the description from the like-named fields of the request and the response.
	if err := errors.Join(copyMembers(&shown, in), copyMembers(&shown, out)); err != nil {
		return err
	}
	target := shown.TargetCapacitySpecification
	target.DefaultTargetCapacityType = cmp.Or(target.DefaultTargetCapacityType, new(onDemand))
	if f.Description, err = json.Marshal(shown); err != nil {
		return err
	}
	if f.Tags, err = newTags(ctx, in.TagSpecifications, "fleet", fleetTagKinds...); err != nil {
		return err
	}
	return s.cfg.Fleets.PutInstant(ctx, c.Account(), f)
}

// fleet returns a fleet and those of its instances that are not terminated.
func (s *Server) fleet(ctx context.Context, c *Call, id string) (out model.FleetData, alive []string, _ error) {
	if err := ids.Require(ids.Fleet, id); err != nil {
		return out, nil, err
	}
	// Get finds only persistent fleets. Instant fleets are stored separately.
	if lasting, err := s.cfg.Fleets.Get(ctx, c.Account(), id); err == nil {
		for _, m := range lasting.Members {
			alive = append(alive, m.ID)
		}
		out, err = encodePersistentFleet(lasting)
		return out, alive, err
	} else if errs.KindOf(err) != errs.NotFound {
		return out, nil, err
	}
	f, err := s.cfg.Fleets.GetInstant(ctx, c.Account(), id)
	if err != nil {
		return out, nil, err
	}
	err = s.cfg.Compute.EachOf(ctx, c.Account(), f.Instances, func(i *records.Instance, _ tags.Set) bool {
		if i.State != records.Terminated {
			alive = append(alive, i.ID)
		}
		return true
	})
	if err := errors.Join(err, json.Unmarshal(f.Description, &out)); err != nil {
		return out, nil, err
	}
	state, activity, capacity := "active", "fulfilled", map[string]float64{}
	for _, launched := range out.Instances {
		weight := cmp.Or(launched.LaunchTemplateAndOverrides.Overrides.WeightedCapacity, new(1.0))
		capacity[*launched.Lifecycle] += *weight * float64(len(launched.InstanceIds))
	}
	total := capacity[onDemand] + capacity[spot]
	switch {
	case f.Deleted && len(alive) > 0:
		state, activity = fleetTerminating, "pending_termination"
	case f.Deleted:
		state = "deleted"
	case total < float64(*out.TargetCapacitySpecification.TotalTargetCapacity):
		activity = "error"
	}
	out.FleetState, out.ActivityStatus, out.FulfilledCapacity, out.FulfilledOnDemandCapacity =
		&state, &activity, &total, new(capacity[onDemand])
	out.CreateTime, out.Tags, out.ReplaceUnhealthyInstances, out.TerminateInstancesWithExpiration =
		&f.Created, encodeTags(f.Tags), new(false), new(false)
	return out, alive, nil
}

// describeFleets lists fleets. As in AWS, instant fleets are shown only if the request names them.
func (s *Server) describeFleets(
	ctx context.Context, c *Call, in *model.DescribeFleetsRequest,
) (*model.DescribeFleetsResult, error) {
	l := listing[model.FleetData]{
		source: fleetSource(ctx, s, c, ids.Fleet, encodePersistentFleet), kind: ids.Fleet, asked: in.FleetIds,
		filters: fleetFilters, id: func(f *model.FleetData) string { return *f.FleetId },
	}
	l.source.find = findEach(func(id string) (model.FleetData, error) {
		f, _, err := s.fleet(ctx, c, id)
		return f, err
	})
	page, next, err := l.page(c)
	return &model.DescribeFleetsResult{Fleets: page, NextToken: next}, err
}

// deleteFleets deletes fleets. To terminate their instances, the caller also needs permission for that. The codes are
// from the EC2 User Guide, "Troubleshoot when a fleet fails to delete".
func (s *Server) deleteFleets(
	ctx context.Context, c *Call, in *model.DeleteFleetsRequest,
) (*model.DeleteFleetsResult, error) {
	out := &model.DeleteFleetsResult{
		SuccessfulFleetDeletions:   []model.DeleteFleetSuccessItem{},
		UnsuccessfulFleetDeletions: []model.DeleteFleetErrorItem{},
	}
	var instances, instants, lasting []string
	for _, id := range in.FleetIds {
		fail := func(code, message string) {
			out.UnsuccessfulFleetDeletions = append(out.UnsuccessfulFleetDeletions,
				model.DeleteFleetErrorItem{
					FleetId: new(errs.Clip(id)), Error: &model.DeleteFleetError{Code: &code, Message: &message},
				})
		}
		if len(in.FleetIds) > maxFleetsDeleted {
			fail("ExceededInstantFleetNumForDeletion", "Can't delete more than 25 instant fleets in a single request.")
			continue
		}
		switch f, alive, err := s.fleet(ctx, c, id); {
		case ids.Check(ids.Fleet, id) != nil:
			fail("fleetIdMalformed", queryerr.From(err).Message)
		case errs.KindOf(err) == errs.NotFound:
			fail("fleetIdDoesNotExist", queryerr.From(err).Message)
		case err != nil:
			return nil, err
		case *f.Type != instant:
			state := endedState("deleted", len(alive) > 0, *in.TerminateInstances || *f.FleetState == fleetTerminating)
			lasting = append(lasting, id)
			out.SuccessfulFleetDeletions = append(out.SuccessfulFleetDeletions,
				model.DeleteFleetSuccessItem{FleetId: &id, PreviousFleetState: f.FleetState, CurrentFleetState: &state})
		case !opt.Value(in.TerminateInstances):
			fail("NoTerminateInstancesNotSupported", "NoTerminateInstances option is not supported for instant fleet")
		default:
			state := endedState("deleted", len(alive) > 0, true)
			instants, instances = append(instants, id), append(instances, alive...)
			out.SuccessfulFleetDeletions = append(out.SuccessfulFleetDeletions,
				model.DeleteFleetSuccessItem{FleetId: &id, PreviousFleetState: f.FleetState, CurrentFleetState: &state})
		}
	}
	cancel := func(ctx context.Context) error {
		return s.encodeDenial(c, s.cfg.Fleets.Cancel(ctx, s.caller(c), *in.TerminateInstances, lasting...))
	}
	if err := cancel(controlstore.WithDryRun(ctx)); err != nil && !controlstore.IsDryRun(err) {
		return nil, err // before any instant fleet is changed
	}
	if err := s.terminateFor(ctx, c, slices.Compact(slices.Sorted(slices.Values(instances)))); err != nil {
		return nil, err
	}
	for _, id := range instants {
		if err := s.cfg.Fleets.DeleteInstant(ctx, c.Account(), id); err != nil {
			return nil, err
		}
	}
	return out, cancel(ctx)
}

// terminateFor terminates instances, all or none, as part of another action, if the caller is allowed to terminate
// them.
func (s *Server) terminateFor(ctx context.Context, c *Call, instances []string) error {
	if len(instances) == 0 {
		return nil
	}
	for _, id := range instances {
		if err := s.authorizeAlso(ctx, c, "TerminateInstances", "instance", id); err != nil {
			return err
		}
	}
	_, err := s.terminateInstances(ctx, c, &model.TerminateInstancesRequest{InstanceIds: instances})
	return err
}
