package ec2api

import (
	"cmp"
	"context"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// linuxPlatform is the platform of all instances, since none is billed for a license.
const linuxPlatform = "Linux/UNIX"

func (c *Call) encodeCapacityReservation(r *records.CapacityReservation, t tags.Set) *model.CapacityReservation {
	out := &model.CapacityReservation{
		CapacityReservationArn: new(c.srv.cfg.Policy.ARN(c.Account(), "capacity-reservation", r.ID)),
		CapacityReservationId:  &r.ID, OwnerId: new(c.Account()), State: &r.State, Tags: encodeTagsNonNil(t),
		AvailabilityZone: &r.Zone, AvailabilityZoneId: new(c.srv.network.ZoneID(r.Zone)), InstanceType: &r.Type,
		InstancePlatform: new(linuxPlatform), Tenancy: new("default"), ReservationType: new("default"),
		TotalInstanceCount: &r.Count, AvailableInstanceCount: new(len(r.Free)), InstanceMatchCriteria: new("open"),
		EbsOptimized: &r.EBSOptimized, EphemeralStorage: new(false),
		CreateDate: &r.Created, StartDate: &r.Created, EndDateType: new("unlimited"),
	}
	if r.Targeted {
		out.InstanceMatchCriteria = new("targeted")
	}
	if !r.End.IsZero() {
		out.EndDateType, out.EndDate = new("limited"), &r.End
	}
	return out
}

func encodeCapacityChoice(c records.CapacityChoice) *model.CapacityReservationSpecificationResponse {
	out := &model.CapacityReservationSpecificationResponse{CapacityReservationPreference: opt.NonZero(c.Preference)}
	if c.Target != "" {
		out.CapacityReservationTarget = &model.CapacityReservationTargetResponse{CapacityReservationId: &c.Target}
	}
	return out
}

var capacityReservationFilters = filter.Set[model.CapacityReservation]{
	Fields: filter.Fields[model.CapacityReservation](filterNames("DescribeCapacityReservations"), nil),
	Tags:   func(r *model.CapacityReservation) map[string]string { return tagMap(r.Tags) },
}

func reservationChange(count *int, criteria, endType *string, end *time.Time) (compute.ReservationChange, error) {
	change := compute.ReservationChange{Count: count, End: end}
	if endType != nil && (*endType == "limited") != (end != nil) {
		return change, queryerr.Combination("The EndDateType limited needs an EndDate, and unlimited allows none.")
	}
	if opt.Value(endType) == "unlimited" {
		// The zero time removes the end date, whereas nil would keep it.
		change.End = new(time.Time)
	}
	if criteria != nil {
		change.Targeted = new(*criteria == "targeted")
	}
	return change, nil
}

func (s *Server) createCapacityReservation(
	ctx context.Context, c *Call, in *model.CreateCapacityReservationRequest,
) (*model.CreateCapacityReservationResult, error) {
	zone, zoneErr := launch.ZoneName(s.network.Zones(), opt.Value(in.AvailabilityZone),
		opt.Value(in.AvailabilityZoneId))
	change, changeErr := reservationChange(in.InstanceCount, in.InstanceMatchCriteria, in.EndDateType, in.EndDate)
	tagged, err := newTags(ctx, in.TagSpecifications, "capacity-reservation")
	switch err := cmp.Or(zoneErr, changeErr, err); {
	case err != nil:
		return nil, err
	case zone == "":
		return nil, queryerr.Missing("AvailabilityZone")
	}
	spec := records.CapacityReservation{Type: *in.InstanceType, Zone: zone, EBSOptimized: opt.Value(in.EbsOptimized)}
	r, err := s.cfg.Compute.CreateReservation(ctx, c.Account(), spec, change, tagged, c.Token())
	if err != nil {
		return nil, err
	}
	return &model.CreateCapacityReservationResult{CapacityReservation: c.encodeCapacityReservation(r, tagged)}, nil
}

func (s *Server) modifyCapacityReservation(
	ctx context.Context, c *Call, in *model.ModifyCapacityReservationRequest,
) (*model.ModifyCapacityReservationResult, error) {
	change, err := reservationChange(in.InstanceCount, in.InstanceMatchCriteria, in.EndDateType, in.EndDate)
	if err := cmp.Or(ids.Require(ids.CapacityReservation, *in.CapacityReservationId), err); err != nil {
		return nil, err
	}
	err = s.cfg.Compute.ModifyReservation(ctx, c.Account(), *in.CapacityReservationId, change)
	return &model.ModifyCapacityReservationResult{Return: new(true)}, err
}

func (s *Server) cancelCapacityReservation(
	ctx context.Context, c *Call, in *model.CancelCapacityReservationRequest,
) (*model.CancelCapacityReservationResult, error) {
	if err := ids.Require(ids.CapacityReservation, *in.CapacityReservationId); err != nil {
		return nil, err
	}
	err := s.cfg.Compute.CancelReservation(ctx, c.Account(), *in.CapacityReservationId)
	return &model.CancelCapacityReservationResult{Return: new(true)}, err
}

func (s *Server) describeCapacityReservations(
	ctx context.Context, c *Call, in *model.DescribeCapacityReservationsRequest,
) (*model.DescribeCapacityReservationsResult, error) {
	tagged, err := s.tagsOf(ctx, c, ids.CapacityReservation)
	if err != nil {
		return nil, err
	}
	all, err := s.cfg.Compute.Reservations(ctx, c.Account())
	if err != nil {
		return nil, err
	}
	l := listing[model.CapacityReservation]{
		kind: ids.CapacityReservation, asked: in.CapacityReservationIds, filters: capacityReservationFilters,
		id: func(r *model.CapacityReservation) string { return *r.CapacityReservationId },
	}
	for _, r := range all {
		l.items = append(l.items, *c.encodeCapacityReservation(r, tagged[r.ID]))
	}
	page, next, err := l.page(c)
	return &model.DescribeCapacityReservationsResult{CapacityReservations: page, NextToken: next}, err
}

func (s *Server) modifyInstanceCapacityReservationAttributes(
	ctx context.Context, c *Call, in *model.ModifyInstanceCapacityReservationAttributesRequest,
) (*model.ModifyInstanceCapacityReservationAttributesResult, error) {
	spec := opt.Value(in.CapacityReservationSpecification)
	choice, err := launch.CapacityChoice(opt.Value(spec.CapacityReservationPreference),
		opt.Value(opt.Value(spec.CapacityReservationTarget).CapacityReservationId))
	if err := cmp.Or(ids.Require(ids.Instance, *in.InstanceId), err); err != nil {
		return nil, err
	}
	err = s.cfg.Compute.ModifyCapacityChoice(ctx, c.Account(), *in.InstanceId, choice)
	return &model.ModifyInstanceCapacityReservationAttributesResult{Return: new(true)}, err
}
