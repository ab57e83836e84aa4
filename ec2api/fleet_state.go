package ec2api

import (
	"context"
	"encoding/json"
	"errors"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/compute/records"
	"github.com/aureole-cloud/aureole/core/errs"
	"github.com/aureole-cloud/aureole/core/ids"
	"github.com/aureole-cloud/aureole/core/launchtemplate"
	"github.com/aureole-cloud/aureole/core/tags"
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

// storeFleet stores a fleet that has launched its instances.
func (s *Server) storeFleet(
	ctx context.Context, c *Call, in *model.CreateFleetRequest, out *model.CreateFleetResult,
) (err error) {
	f := launchtemplate.Fleet{ID: *out.FleetId, Created: c.Time.UTC().Truncate(time.Second)}
	for _, launched := range out.Instances {
		f.Instances = append(f.Instances, launched.InstanceIds...)
	}
	var shown model.FleetData
	if err := errors.Join(copyMembers(&shown, in), copyMembers(&shown, out)); err != nil {
		return err
	}
	// the decoder accepts no other value, and drops this one
	shown.TargetCapacitySpecification.DefaultTargetCapacityType = new(onDemand)
	if f.Description, err = json.Marshal(shown); err != nil {
		return err
	}
	if f.Tags, err = tagsFor(in.TagSpecifications, "fleet", fleetTagKinds...); err != nil {
		return err
	}
	return s.cfg.Templates.PutFleet(ctx, c.Account(), f)
}

// fleet returns a fleet and those of its instances that are not terminated.
func (s *Server) fleet(ctx context.Context, c *Call, id string) (out model.FleetData, alive []string, _ error) {
	if err := ids.Require(ids.Fleet, id); err != nil {
		return out, nil, err
	}
	f, err := s.cfg.Templates.Fleet(ctx, c.Account(), id)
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
	state, activity, capacity := "active", "fulfilled", float64(len(f.Instances))
	switch {
	case f.Deleted && len(alive) > 0:
		state, activity = fleetTerminating, "pending_termination"
	case f.Deleted:
		state = "deleted"
	case len(f.Instances) < *out.TargetCapacitySpecification.TotalTargetCapacity:
		activity = "error"
	}
	out.FleetState, out.ActivityStatus, out.FulfilledCapacity, out.FulfilledOnDemandCapacity =
		&state, &activity, &capacity, &capacity
	out.CreateTime, out.Tags, out.ReplaceUnhealthyInstances, out.TerminateInstancesWithExpiration =
		&f.Created, encodeTags(f.Tags), new(false), new(false)
	return out, alive, nil
}

// describeFleets returns the fleets that a request names. As at AWS, instant fleets are not listed otherwise.
func (s *Server) describeFleets(
	ctx context.Context, c *Call, in *model.DescribeFleetsRequest,
) (*model.DescribeFleetsResult, error) {
	l := listing[model.FleetData]{
		items: []model.FleetData{}, filters: fleetFilters, id: func(f *model.FleetData) string { return *f.FleetId },
	}
	for _, id := range slices.Compact(slices.Sorted(slices.Values(in.FleetIds))) {
		f, _, err := s.fleet(ctx, c, id)
		if err != nil {
			return nil, err
		}
		l.items = append(l.items, f)
	}
	page, next, err := l.page(c)
	return &model.DescribeFleetsResult{Fleets: page, NextToken: next}, err
}

// deleteFleets terminates the instances of fleets. The caller also needs permission to terminate them. The codes are
// those of the EC2 User Guide, "Troubleshoot when a fleet fails to delete".
func (s *Server) deleteFleets(
	ctx context.Context, c *Call, in *model.DeleteFleetsRequest,
) (*model.DeleteFleetsResult, error) {
	out := &model.DeleteFleetsResult{
		SuccessfulFleetDeletions:   []model.DeleteFleetSuccessItem{},
		UnsuccessfulFleetDeletions: []model.DeleteFleetErrorItem{},
	}
	var instances []string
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
		case !model.Val(in.TerminateInstances):
			fail("NoTerminateInstancesNotSupported", "NoTerminateInstances option is not supported for instant fleet")
		default:
			item := model.DeleteFleetSuccessItem{
				FleetId: &id, PreviousFleetState: f.FleetState, CurrentFleetState: new(fleetTerminating),
			}
			if len(alive) == 0 {
				item.CurrentFleetState = new("deleted")
			}
			out.SuccessfulFleetDeletions, instances =
				append(out.SuccessfulFleetDeletions, item), append(instances, alive...)
		}
	}
	if err := s.terminateFor(ctx, c, slices.Compact(slices.Sorted(slices.Values(instances)))); err != nil {
		return nil, err
	}
	for _, item := range out.SuccessfulFleetDeletions {
		if err := s.cfg.Templates.DeleteFleet(ctx, c.Account(), *item.FleetId); err != nil {
			return nil, err
		}
	}
	return out, nil
}

// terminateFor terminates instances, all or none, as part of another action, if the caller is allowed to terminate
// them.
func (s *Server) terminateFor(ctx context.Context, c *Call, instances []string) error {
	if len(instances) == 0 {
		return nil
	}
	for _, id := range instances {
		if err := s.mayAlso(ctx, c, "TerminateInstances", "instance", id); err != nil {
			return err
		}
	}
	_, err := s.terminateInstances(ctx, c, &model.TerminateInstancesRequest{InstanceIds: instances})
	return err
}
