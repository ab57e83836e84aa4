package ec2api

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

type fastRestore = model.DescribeFastSnapshotRestoreSuccessItem

func (s *Server) encodeFastRestore(f *records.FastRestore) fastRestore {
	out := fastRestore{
		SnapshotId: new(f.From.Snapshot), OwnerId: new(f.From.Account), AvailabilityZone: new(f.Zone),
		AvailabilityZoneId: new(s.network.ZoneID(f.Zone)), State: new("enabling"),
		StateTransitionReason: new("Client.UserInitiated"), EnablingTime: timeOrNil(f.RequestedAt),
		EnabledTime: timeOrNil(f.Enabled),
	}
	if f.Enabled != 0 {
		out.State, out.StateTransitionReason = new("enabled"), new("Client.UserInitiated - Lifecycle state transition")
	}
	return out
}

// maxFastRestorePairs is the maximum of snapshots times zones in a request.
const maxFastRestorePairs = 100

// setFastRestores enables or disables fast restore of each snapshot in each zone. It calls refused for the pairs that
// fail.
func (s *Server) setFastRestores(
	ctx context.Context, c *Call, in *model.EnableFastSnapshotRestoresRequest, on bool,
	refused func(snapshot, zone, code, message string),
) (all []fastRestore, err error) {
	zones := in.AvailabilityZones
	for _, id := range in.AvailabilityZoneIds {
		zone, unknown := launch.ZoneName(s.network.Zones(), "", id)
		zones, err = append(zones, zone), cmp.Or(err, unknown)
	}
	switch err := cmp.Or(err, ids.Require(ids.Snapshot, in.SourceSnapshotIds...)); {
	case err != nil:
		return nil, err
	case len(zones) == 0:
		return nil, queryerr.Missing("AvailabilityZone")
	case len(zones)*len(in.SourceSnapshotIds) > maxFastRestorePairs:
		return nil, queryerr.New(queryerr.InvalidParameterValue,
			"The request names more than %d combinations of snapshot and zone.", maxFastRestorePairs)
	}
	for _, id := range in.SourceSnapshotIds {
		for _, zone := range zones {
			f, err := s.cfg.Snapshots.SetFastRestore(ctx, c.Account(), id, zone, on)
			switch {
			case err == nil:
				all = append(all, s.encodeFastRestore(f))
			// An error without an EC2 code, or the outcome of a dry run, applies to the whole request.
			case errs.ReasonOf(err) == "" || opt.Value(in.DryRun):
				return nil, err
			default:
				e := queryerr.From(err)
				refused(id, zone, e.Code, e.Message)
			}
		}
	}
	return all, nil
}

// enableFastSnapshotRestores lets hosts cache snapshots, so that volumes created from them need not be initialized.
func (s *Server) enableFastSnapshotRestores(
	ctx context.Context, c *Call, in *model.EnableFastSnapshotRestoresRequest,
) (*model.EnableFastSnapshotRestoresResult, error) {
	out := &model.EnableFastSnapshotRestoresResult{
		Successful:   []model.EnableFastSnapshotRestoreSuccessItem{},
		Unsuccessful: []model.EnableFastSnapshotRestoreErrorItem{},
	}
	all, err := s.setFastRestores(ctx, c, in, true, func(snapshot, zone, code, message string) {
		out.Unsuccessful = append(out.Unsuccessful, model.EnableFastSnapshotRestoreErrorItem{
			SnapshotId: &snapshot, FastSnapshotRestoreStateErrors: []model.EnableFastSnapshotRestoreStateErrorItem{
				{AvailabilityZone: &zone,
					Error: &model.EnableFastSnapshotRestoreStateError{Code: &code, Message: &message}},
			},
		})
	})
	for _, f := range all {
		out.Successful = append(out.Successful, model.EnableFastSnapshotRestoreSuccessItem(f))
	}
	return out, err
}

// disableFastSnapshotRestores turns fast restore off. A cached snapshot stays as long as volumes are layered on it.
func (s *Server) disableFastSnapshotRestores(
	ctx context.Context, c *Call, in *model.DisableFastSnapshotRestoresRequest,
) (*model.DisableFastSnapshotRestoresResult, error) {
	out := &model.DisableFastSnapshotRestoresResult{
		Successful:   []model.DisableFastSnapshotRestoreSuccessItem{},
		Unsuccessful: []model.DisableFastSnapshotRestoreErrorItem{},
	}
	all, err := s.setFastRestores(ctx, c, (*model.EnableFastSnapshotRestoresRequest)(in), false,
		func(snapshot, zone, code, message string) {
			out.Unsuccessful = append(out.Unsuccessful, model.DisableFastSnapshotRestoreErrorItem{
				SnapshotId: &snapshot, FastSnapshotRestoreStateErrors: []model.DisableFastSnapshotRestoreStateErrorItem{
					{AvailabilityZone: &zone,
						Error: &model.DisableFastSnapshotRestoreStateError{Code: &code, Message: &message}},
				},
			})
		})
	for _, f := range all {
		f.State, f.DisablingTime = new("disabling"), &c.Time
		out.Successful = append(out.Successful, model.DisableFastSnapshotRestoreSuccessItem(f))
	}
	return out, err
}

var fastRestoreFilters = filter.Set[fastRestore]{
	Fields: filter.Fields[fastRestore](filterNames("DescribeFastSnapshotRestores"), nil),
}

// describeFastSnapshotRestores lists the snapshots with fast restore, for each zone.
func (s *Server) describeFastSnapshotRestores(
	ctx context.Context, c *Call, in *model.DescribeFastSnapshotRestoresRequest,
) (*model.DescribeFastSnapshotRestoresResult, error) {
	all, err := s.cfg.Snapshots.FastRestores(ctx, c.Account())
	if err != nil {
		return nil, err
	}
	items := make([]fastRestore, len(all))
	for n, f := range all {
		items[n] = s.encodeFastRestore(f)
	}
	c.common.MaxResults = countOrNil(opt.Value(in.MaxResults)) // the model allows 0
	page, next, err := listing[fastRestore]{
		items: items, id: func(f *fastRestore) string { return *f.SnapshotId + *f.AvailabilityZone },
		filters: fastRestoreFilters,
	}.page(c)
	return &model.DescribeFastSnapshotRestoresResult{FastSnapshotRestores: page, NextToken: next}, err
}
