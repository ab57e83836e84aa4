package ec2api

import (
	"context"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

const volumePermission = "createVolumePermission"

// describeSnapshotAttribute returns one attribute of a snapshot.
func (s *Server) describeSnapshotAttribute(
	ctx context.Context, c *Call, in *model.DescribeSnapshotAttributeRequest,
) (*model.DescribeSnapshotAttributeResult, error) {
	id := opt.Value(in.SnapshotId)
	if err := ids.Require(ids.Snapshot, id); err != nil {
		return nil, err
	}
	p, err := s.cfg.Snapshots.Snapshot(ctx, c.Account(), id)
	if err != nil {
		return nil, err
	}
	if p.Account != c.Account() {
		return nil, queryerr.New("AuthFailure", "Not authorized for snapshot:%s", id)
	}
	// The only other attribute is productCodes, which is always empty.
	if opt.Value(in.Attribute) != volumePermission {
		return &model.DescribeSnapshotAttributeResult{SnapshotId: &id, ProductCodes: []model.ProductCode{}}, nil
	}
	list := []model.CreateVolumePermission{}
	if p.Public {
		list = append(list, model.CreateVolumePermission{Group: new("all")})
	}
	for _, account := range p.Shared {
		list = append(list, model.CreateVolumePermission{UserId: new(account)})
	}
	return &model.DescribeSnapshotAttributeResult{SnapshotId: &id, CreateVolumePermissions: list}, nil
}

// modifySnapshotAttribute changes who may use a snapshot. Requests specify that in the same two ways as for images.
func (s *Server) modifySnapshotAttribute(
	ctx context.Context, c *Call, in *model.ModifySnapshotAttributeRequest,
) (*model.Done, error) {
	id := opt.Value(in.SnapshotId)
	if err := ids.Require(ids.Snapshot, id); err != nil {
		return nil, err
	}
	if a := opt.Value(in.Attribute); a != "" && a != volumePermission {
		return nil, queryerr.Value("attribute", a)
	}
	convert := func(list []model.CreateVolumePermission) (out []model.LaunchPermission) {
		for _, p := range list {
			out = append(out, model.LaunchPermission{UserId: p.UserId, Group: p.Group})
		}
		return out
	}
	// Reuse the parser of ModifyImageAttribute by recasting the request as launch permissions.
	var to image.Change
	asked := opt.Value(in.CreateVolumePermission)
	err := s.readSharing(&to, &model.ModifyImageAttributeRequest{
		LaunchPermission: &model.LaunchPermissionModifications{Add: convert(asked.Add), Remove: convert(asked.Remove)},
		OperationType:    in.OperationType, UserIds: in.UserIds, UserGroups: in.GroupNames,
	})
	if err != nil {
		return nil, err
	}
	if to.Public == nil && len(to.Share)+len(to.Unshare) == 0 {
		return nil, queryerr.Combination("No attributes specified.")
	}
	return done(s.cfg.Snapshots.ShareSnapshot(ctx, c.Account(), id,
		snapshot.Sharing{Public: to.Public, Share: to.Share, Unshare: to.Unshare}))
}

// resetSnapshotAttribute makes a snapshot private.
func (s *Server) resetSnapshotAttribute(
	ctx context.Context, c *Call, in *model.ResetSnapshotAttributeRequest,
) (*model.Done, error) {
	id := opt.Value(in.SnapshotId)
	if err := ids.Require(ids.Snapshot, id); err != nil {
		return nil, err
	}
	if a := opt.Value(in.Attribute); a != volumePermission {
		return nil, queryerr.Value("attribute", a)
	}
	return done(s.cfg.Snapshots.ShareSnapshot(ctx, c.Account(), id, snapshot.Sharing{Reset: true}))
}

func encodeLock(p *records.Snapshot, now time.Time) model.LockedSnapshotsInfo {
	l := &p.Lock
	out := model.LockedSnapshotsInfo{
		OwnerId: new(p.Account), SnapshotId: new(p.ID), LockState: new(l.State(now)), LockDuration: countOrNil(l.Days),
		LockCreatedOn: timeOrNil(l.Created), LockDurationStartTime: timeOrNil(l.Start),
		LockExpiresOn: timeOrNil(l.Expires),
	}
	if l.CoolOff > 0 {
		out.CoolOffPeriod, out.CoolOffPeriodExpiresOn = new(l.CoolOff), new(l.CoolOffEnds())
	}
	return out
}

// lockSnapshot keeps a snapshot from being deleted for a time.
func (s *Server) lockSnapshot(
	ctx context.Context, c *Call, in *model.LockSnapshotRequest,
) (*model.LockSnapshotResult, error) {
	id := opt.Value(in.SnapshotId)
	if err := ids.Require(ids.Snapshot, id); err != nil {
		return nil, err
	}
	asked := records.Lock{
		Mode: opt.Value(in.LockMode), Days: opt.Value(in.LockDuration), CoolOff: opt.Value(in.CoolOffPeriod),
	}
	if in.ExpirationDate != nil {
		asked.Expires = in.ExpirationDate.UnixMilli()
	}
	p, err := s.cfg.Snapshots.LockSnapshot(ctx, c.Account(), id, asked, s.cfg.IAM.Guarded(&c.Who))
	if err != nil {
		return nil, err
	}
	l := encodeLock(p, c.Time)
	return &model.LockSnapshotResult{
		SnapshotId: &id, LockState: l.LockState, LockDuration: l.LockDuration, CoolOffPeriod: l.CoolOffPeriod,
		CoolOffPeriodExpiresOn: l.CoolOffPeriodExpiresOn, LockCreatedOn: l.LockCreatedOn,
		LockExpiresOn: l.LockExpiresOn, LockDurationStartTime: l.LockDurationStartTime,
	}, nil
}

// unlockSnapshot removes the lock of a snapshot.
func (s *Server) unlockSnapshot(
	ctx context.Context, c *Call, in *model.UnlockSnapshotRequest,
) (*model.UnlockSnapshotResult, error) {
	id := opt.Value(in.SnapshotId)
	if err := ids.Require(ids.Snapshot, id); err != nil {
		return nil, err
	}
	return &model.UnlockSnapshotResult{SnapshotId: &id}, s.cfg.Snapshots.UnlockSnapshot(ctx, c.Account(), id)
}

var lockFilters = filter.Set[model.LockedSnapshotsInfo]{
	Fields: filter.Fields[model.LockedSnapshotsInfo](filterNames("DescribeLockedSnapshots"), nil),
}

// describeLockedSnapshots lists the locks of the account's snapshots.
func (s *Server) describeLockedSnapshots(
	ctx context.Context, c *Call, in *model.DescribeLockedSnapshotsRequest,
) (*model.DescribeLockedSnapshotsResult, error) {
	show := func(p *records.Snapshot, _ tags.Set) (model.LockedSnapshotsInfo, bool) {
		return encodeLock(p, c.Time), true
	}
	page, next, err := listing[model.LockedSnapshotsInfo]{
		source: recordSource(ctx, c, []string{"self"}, s.cfg.Snapshots.Each, show),
		id:     func(l *model.LockedSnapshotsInfo) string { return *l.SnapshotId }, kind: ids.Snapshot,
		asked: in.SnapshotIds, filters: lockFilters,
		hidden: func(l *model.LockedSnapshotsInfo) bool { return l.LockCreatedOn == nil || *l.OwnerId != c.Account() },
	}.page(c)
	return &model.DescribeLockedSnapshotsResult{Snapshots: page, NextToken: next}, err
}

// modifySnapshotTier archives a snapshot.
func (s *Server) modifySnapshotTier(
	ctx context.Context, c *Call, in *model.ModifySnapshotTierRequest,
) (*model.ModifySnapshotTierResult, error) {
	id := opt.Value(in.SnapshotId)
	if err := ids.Require(ids.Snapshot, id); err != nil {
		return nil, err
	}
	p, err := s.cfg.Snapshots.ArchiveSnapshot(ctx, c.Account(), id)
	if err != nil {
		return nil, err
	}
	return &model.ModifySnapshotTierResult{SnapshotId: &id, TieringStartTime: timeOrNil(p.Tier.Changed)}, nil
}

// restoreSnapshotTier makes an archived snapshot usable.
func (s *Server) restoreSnapshotTier(
	ctx context.Context, c *Call, in *model.RestoreSnapshotTierRequest,
) (*model.RestoreSnapshotTierResult, error) {
	id := opt.Value(in.SnapshotId)
	if err := ids.Require(ids.Snapshot, id); err != nil {
		return nil, err
	}
	permanent := opt.Value(in.PermanentRestore)
	if permanent == (in.TemporaryRestoreDays != nil) {
		return nil, queryerr.Combination("Specify either TemporaryRestoreDays or PermanentRestore.")
	}
	p, err := s.cfg.Snapshots.RestoreSnapshot(ctx, c.Account(), id, in.TemporaryRestoreDays)
	if err != nil {
		return nil, err
	}
	return &model.RestoreSnapshotTierResult{
		SnapshotId: &id, RestoreStartTime: timeOrNil(p.Tier.Changed), RestoreDuration: in.TemporaryRestoreDays,
		IsPermanentRestore: &permanent,
	}, nil
}

var tierFilters = filter.Set[model.SnapshotTierStatus]{Fields: filter.Fields[model.SnapshotTierStatus](filterNames(
	"DescribeSnapshotTierStatus"),
	map[string]string{"last-tiering-operation": "LastTieringOperationStatus"})}

// describeSnapshotTierStatus lists the tiers of the account's snapshots.
func (s *Server) describeSnapshotTierStatus(
	ctx context.Context, c *Call, _ *model.DescribeSnapshotTierStatusRequest,
) (*model.DescribeSnapshotTierStatusResult, error) {
	show := func(p *records.Snapshot, tagged tags.Set) (model.SnapshotTierStatus, bool) {
		shown := encodeSnapshot(p, tagged, c.Time)
		status := model.SnapshotTierStatus{
			SnapshotId: shown.SnapshotId, VolumeId: shown.VolumeId, Status: shown.State, OwnerId: shown.OwnerId,
			Tags: shown.Tags, StorageTier: shown.StorageTier, RestoreExpiryTime: shown.RestoreExpiryTime,
			LastTieringStartTime: timeOrNil(p.Tier.Changed), ArchivalCompleteTime: timeOrNil(p.Tier.Archived),
		}
		last := "archival-completed"
		switch {
		// The snapshot has never been archived.
		case p.Tier.Changed == 0:
			return status, true
		// A permanent restore clears the archive time.
		case p.Tier.Archived == 0:
			last = "permanent-restore-completed"
		case p.Tier.Restored != 0:
			last = "temporary-restore-completed"
		}
		status.LastTieringOperationStatus, status.LastTieringProgress = &last, new(100)
		return status, true
	}
	page, next, err := listing[model.SnapshotTierStatus]{
		source: recordSource(ctx, c, []string{"self"}, s.cfg.Snapshots.Each, show),
		id:     func(t *model.SnapshotTierStatus) string { return *t.SnapshotId }, filters: tierFilters,
	}.page(c)
	return &model.DescribeSnapshotTierStatusResult{SnapshotTierStatuses: page, NextToken: next}, err
}
