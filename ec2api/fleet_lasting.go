package ec2api

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/fleet"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// This file implements persistent EC2 Fleets (types request and maintain), and the code that they share with Spot
// Fleets.

func (s *Server) createPersistentFleet(
	ctx context.Context, c *Call, kind ids.Kind, spec fleet.Spec, taggable ...string,
) (*string, error) {
	set, err := newTags(ctx, c.common.TagSpecifications, kind.Names().Type, taggable...)
	if err != nil {
		return nil, err
	}
	made, err := s.cfg.Fleets.Create(ctx,
		fleet.Request{Spec: spec, Caller: s.caller(c), Token: c.Token(), Kind: kind, Count: 1, Tags: set})
	if err != nil {
		return nil, s.encodeDenial(c, err)
	}
	return &made[0], nil
}

// persistentFleet returns a persistent fleet (type request or maintain). It returns an error for an instant fleet.
func (s *Server) persistentFleet(ctx context.Context, c *Call, kind ids.Kind, id string) (*fleet.Fleet, error) {
	if err := ids.Require(kind, id); err != nil {
		return nil, err
	}
	f, err := s.cfg.Fleets.Get(ctx, c.Account(), id)
	// Tags.Check finds fleets of every type, so this one must be an instant fleet.
	if errs.KindOf(err) == errs.NotFound && s.cfg.Tags.Check(ctx, c.Account(), id) == nil {
		err = queryerr.Unsupported("%s does not support fleets of the type instant. Use DescribeFleets.", c.Action)
	}
	return f, err
}

// fleetSource returns a listing source for the account's fleets of one kind, each converted by encode.
func fleetSource[T any](
	ctx context.Context, s *Server, c *Call, kind ids.Kind, encode func(*fleet.Fleet) (T, error),
) *source[T] {
	return &source[T]{
		walk: func(after string, yield func(T) bool) error {
			return s.cfg.Fleets.Each(ctx, c.Account(), kind, after, func(f *fleet.Fleet) (bool, error) {
				item, err := encode(f)
				return err == nil && yield(item), err
			})
		},
		find: findEach(func(id string) (item T, _ error) {
			f, err := s.cfg.Fleets.Get(ctx, c.Account(), id)
			if err != nil {
				return item, err
			}
			return encode(f)
		}),
	}
}

// findEach builds a source.find function from a function that reads one item.
func findEach[T any](get func(id string) (T, error)) func([]string, func(T) bool) error {
	return func(list []string, yield func(T) bool) error {
		for _, id := range list {
			// Skip unknown IDs. Stop at any other error, or when yield returns false.
			if item, err := get(id); errs.KindOf(err) != errs.NotFound && (err != nil || !yield(item)) {
				return err
			}
		}
		return nil
	}
}

// fleetStatus returns a fleet's state and activity status. ended is the API's name for the final state: "deleted" for
// EC2 Fleets or "cancelled" for Spot Fleets.
func fleetStatus(f *fleet.Fleet, ended string) (state, activity *string) {
	state, activity = new("active"), new("fulfilled")
	// End is empty while the fleet is active.
	if f.End != "" {
		*state = endedState(ended, len(f.Members) > 0, f.Terminating)
	}
	switch {
	case f.End == "" && f.Problem != nil:
		*activity = "error"
	// The argument selects On-Demand (false) or Spot (true) capacity.
	case f.End == "" && (f.Missing(false) > 0 || f.Missing(true) > 0):
		*activity = "pending_fulfillment"
	case slices.ContainsFunc(f.Members, func(m fleet.Member) bool { return m.Leaving }):
		*activity = "pending_termination"
	}
	return state, activity
}

func endedState(ended string, hasInstances, terminating bool) string {
	switch {
	case !hasInstances:
		return ended
	case terminating:
		return ended + "_terminating"
	}
	return ended + "_running"
}

func encodePersistentFleet(f *fleet.Fleet) (out model.FleetData, _ error) {
	// Description holds the parameters of the original request. Lay them over EC2's defaults.
	in, err := decodeParams[model.CreateFleetRequest](launch.Parameters{
		"Type": maintain, "ExcessCapacityTerminationPolicy": "termination", "ReplaceUnhealthyInstances": "false",
		"TerminateInstancesWithExpiration": "false", "TargetCapacitySpecification.DefaultTargetCapacityType": onDemand,
		onDemandTarget: "0", spotTarget: "0",
	}.Override(f.Description))
	if err := errors.Join(err, copyMembers(&out, in)); err != nil {
		return out, err
	}
	out.FleetId, out.CreateTime, out.Tags = &f.ID, &f.Created, encodeTags(f.Tags)
	out.FleetState, out.ActivityStatus = fleetStatus(f, "deleted")
	out.FulfilledCapacity = new(f.Fulfilled(false) + f.Fulfilled(true))
	out.FulfilledOnDemandCapacity = new(f.Fulfilled(false))
	return out, nil
}

// The request parameters for a fleet's On-Demand and Spot capacity.
const (
	onDemandTarget = "TargetCapacitySpecification.OnDemandTargetCapacity"
	spotTarget     = "TargetCapacitySpecification.SpotTargetCapacity"
)

func (s *Server) modifyFleet(
	ctx context.Context, c *Call, in *model.ModifyFleetRequest,
) (*model.ModifyFleetResult, error) {
	err := s.modifyPersistentFleet(ctx, c, ids.Fleet, *in.FleetId, func(p launch.Parameters) (fleet.Spec, error) {
		// Shrink the On-Demand and Spot capacities that the request omits to fit the new total.
		if t := in.TargetCapacitySpecification; t != nil {
			rest := *t.TotalTargetCapacity - opt.Value(t.OnDemandTargetCapacity) - opt.Value(t.SpotTargetCapacity)
			for _, name := range []string{onDemandTarget, spotTarget} {
				if part, err := strconv.Atoi(p[name]); err == nil && c.first(name) == "" {
					p[name], rest = strconv.Itoa(max(0, min(part, rest))), rest-part
				}
			}
		}
		return decodeFleet(p)
	})
	return &model.ModifyFleetResult{Return: new(true)}, err
}

// modifyPersistentFleet merges the parameters of a call over those that a fleet was requested with.
func (s *Server) modifyPersistentFleet(
	ctx context.Context, c *Call, kind ids.Kind, id string, decode func(launch.Parameters) (fleet.Spec, error),
) error {
	if _, err := s.persistentFleet(ctx, c, kind, id); err != nil {
		return err
	}
	change := c.params()
	// The Modify actions name this list in the singular, and the stored request in the plural.
	change.Put("LaunchTemplateConfigs", change.Take("LaunchTemplateConfig"))
	return s.encodeDenial(c, s.cfg.Fleets.Modify(ctx, s.caller(c), id, func(old fleet.Spec) (fleet.Spec, error) {
		return decode(old.Description.Override(change))
	}))
}

var fleetInstanceFilters = filter.Set[model.ActiveInstance]{
	Fields: filter.Fields[model.ActiveInstance](filterNames("DescribeFleetInstances"), nil),
}

func (s *Server) describeFleetInstances(
	ctx context.Context, c *Call, in *model.DescribeFleetInstancesRequest,
) (*model.DescribeFleetInstancesResult, error) {
	page, next, err := s.activeInstances(ctx, c, ids.Fleet, *in.FleetId)
	return &model.DescribeFleetInstancesResult{FleetId: in.FleetId, ActiveInstances: page, NextToken: next}, err
}

// activeInstances returns a page of the instances of a fleet that are not terminated.
func (s *Server) activeInstances(
	ctx context.Context, c *Call, kind ids.Kind, id string,
) ([]model.ActiveInstance, *string, error) {
	f, err := s.persistentFleet(ctx, c, kind, id)
	if err != nil {
		return nil, nil, err
	}
	items := []model.ActiveInstance{}
	for _, m := range f.Members {
		item := model.ActiveInstance{
			InstanceId: &m.ID, InstanceType: &m.Type, SpotInstanceRequestId: opt.NonZero(m.SpotRequest),
		}
		if m.Unhealthy {
			item.InstanceHealth = new("unhealthy")
		} else if f.ReplaceUnhealthy {
			item.InstanceHealth = new("healthy")
		}
		items = append(items, item)
	}
	return listing[model.ActiveInstance]{
		items: items, filters: fleetInstanceFilters, id: func(i *model.ActiveInstance) string { return *i.InstanceId },
	}.page(c)
}

// fleetEventTypes maps the event types to their names for EC2 Fleets.
var fleetEventTypes = map[string]string{
	fleet.FleetChange: "fleet-change", fleet.InstanceChange: "instance-change", fleet.Failure: "service-error",
}

func (s *Server) describeFleetHistory(
	ctx context.Context, c *Call, in *model.DescribeFleetHistoryRequest,
) (*model.DescribeFleetHistoryResult, error) {
	page, next, err := s.fleetHistory(ctx, c, ids.Fleet, *in.FleetId, *in.StartTime)
	out := &model.DescribeFleetHistoryResult{FleetId: in.FleetId, StartTime: in.StartTime, NextToken: next}
	if next == nil {
		out.LastEvaluatedTime = &c.Time
	}
	if err != nil {
		return out, err
	}
	return out, copyMembers(&out.HistoryRecords, page)
}

// fleetHistory returns a page of the events of a fleet since start, of the call's EventType if it has one.
func (s *Server) fleetHistory(
	ctx context.Context, c *Call, kind ids.Kind, id string, start time.Time,
) ([]model.HistoryRecord, *string, error) {
	f, err := s.persistentFleet(ctx, c, kind, id)
	if err != nil {
		return nil, nil, err
	}
	// Zero padding makes the events sort by number.
	l := listing[fleet.Event]{id: func(e *fleet.Event) string { return fmt.Sprintf("%012d", e.Number) }}
	for _, e := range f.History {
		if kind == ids.Fleet {
			e.Type, e.SubType = fleetEventTypes[e.Type], strings.Replace(e.SubType, "cancelled", "deleted", 1)
		}
		if !e.Time.Before(start) && cmp.Or(c.first("EventType"), e.Type) == e.Type {
			l.items = append(l.items, e)
		}
	}
	page, next, err := l.page(c)
	out := make([]model.HistoryRecord, len(page))
	for n, e := range page {
		out[n] = model.HistoryRecord{EventType: &e.Type, Timestamp: &e.Time, EventInformation: &model.EventInformation{
			EventSubType: &e.SubType, InstanceId: opt.NonZero(e.Instance), EventDescription: opt.NonZero(e.Message),
		}}
	}
	return out, next, err
}
