package ec2api

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/snapshot"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

func encodeSnapshot(p *records.Snapshot, tagged tags.Set, now time.Time) model.Snapshot {
	out := model.Snapshot{
		SnapshotId: new(p.ID), VolumeId: new(cmp.Or(p.Volume, ec2policy.NoVolume)), State: new(p.State),
		StateMessage: opt.NonZero(p.Message), OwnerId: new(p.Account), StartTime: timeOrNil(p.Started),
		CompletionTime: timeOrNil(p.Completed), Progress: new(strconv.Itoa(p.Progress) + "%"),
		Description: new(p.Description), VolumeSize: new(p.SizeGiB), Encrypted: new(p.Key.Encrypted()),
		KmsKeyId: opt.NonZero(p.Key.ARN), Tags: encodeTags(tagged), StorageTier: new("standard"),
		TransferType: new("standard"), RestoreExpiryTime: timeOrNil(p.Tier.Restored),
	}
	if p.Completed != 0 {
		out.FullSnapshotSizeInBytes = new(p.Bytes)
	}
	if p.Tier.InArchive(now) {
		out.StorageTier, out.RestoreExpiryTime = new("archive"), nil
	}
	return out
}

var snapshotFilters = filter.Set[model.Snapshot]{
	Fields: filter.Fields[model.Snapshot](filterNames("DescribeSnapshots"), map[string]string{"status": "State"}),
	Tags:   func(p *model.Snapshot) map[string]string { return tagMap(p.Tags) },
}

// describeSnapshots lists the snapshots that the account can see.
func (s *Server) describeSnapshots(
	ctx context.Context, c *Call, in *model.DescribeSnapshotsRequest,
) (*model.DescribeSnapshotsResult, error) {
	for _, o := range slices.Concat(in.OwnerIds, in.RestorableByUserIds) {
		if !knownOwner(o) && o != "all" {
			return nil, queryerr.New("InvalidUserID.Malformed", "Invalid user id: \"%s\"", errs.Clip(o))
		}
	}
	c.common.MaxResults = countOrNil(opt.Value(in.MaxResults)) // the EBS CSI driver sends 0 for no limit
	// names reports whether asked includes one of accounts. An empty list matches everything.
	names := func(asked []string, accounts ...string) bool {
		return len(asked) == 0 || slices.ContainsFunc(asked, func(a string) bool {
			return slices.Contains(accounts, a) || a == "self" && slices.Contains(accounts, c.Account())
		})
	}
	// Non-matching snapshots are hidden rather than absent, so that requesting one by ID is not an error.
	unwanted := map[string]bool{}
	show := func(p *records.Snapshot, tagged tags.Set) (model.Snapshot, bool) {
		users := append(p.Shared, p.Account)
		if p.Public {
			users = append(users, "all")
		}
		if !names(in.OwnerIds, p.Account) || !names(in.RestorableByUserIds, users...) {
			unwanted[p.ID] = true
		}
		return encodeSnapshot(p, tagged, c.Time), true
	}
	snapshots := recordSource(ctx, c, in.OwnerIds, s.cfg.Snapshots.Each, show)
	snapshots.candidates, snapshots.selective = byID("snapshot-id"), s.selective(ctx, c, ids.Snapshot)
	page, next, err := listing[model.Snapshot]{
		source: snapshots,
		id:     func(p *model.Snapshot) string { return *p.SnapshotId }, kind: ids.Snapshot,
		asked: in.SnapshotIds, filters: snapshotFilters, hidden: func(p *model.Snapshot) bool {
			return unwanted[*p.SnapshotId]
		}, exclusive: "snapshotSet",
	}.page(c)
	return &model.DescribeSnapshotsResult{Snapshots: page, NextToken: next}, err
}

// createSnapshot creates a snapshot of a volume.
func (s *Server) createSnapshot(
	ctx context.Context, c *Call, in *model.CreateSnapshotRequest,
) (*model.Snapshot, error) {
	id := opt.Value(in.VolumeId)
	if err := ids.Require(ids.Volume, id); err != nil {
		return nil, err
	}
	tagged, err := tagsFor(in.TagSpecifications, "snapshot")
	if err != nil {
		return nil, err
	}
	all, _, err := s.cfg.Snapshots.CreateSnapshots(ctx, c.Who, &snapshot.CreateInput{
		Volume: id, Description: opt.Value(in.Description), Tags: tagged,
	})
	if err != nil {
		return nil, err
	}
	return new(encodeSnapshot(all[0], tagged, c.Time)), nil
}

// createSnapshots creates snapshots of an instance's volumes at the same point in time.
func (s *Server) createSnapshots(
	ctx context.Context, c *Call, in *model.CreateSnapshotsRequest,
) (*model.CreateSnapshotsResult, error) {
	of := opt.Value(in.InstanceSpecification)
	if err := cmp.Or(ids.Require(ids.Instance, opt.Value(of.InstanceId)),
		ids.Require(ids.Volume, of.ExcludeDataVolumeIds...)); err != nil {
		return nil, err
	}
	given, err := tagsFor(in.TagSpecifications, "snapshot")
	if err != nil {
		return nil, err
	}
	all, tagged, err := s.cfg.Snapshots.CreateSnapshots(ctx, c.Who, &snapshot.CreateInput{
		Instance: *of.InstanceId, NoRoot: opt.Value(of.ExcludeBootVolume), Exclude: of.ExcludeDataVolumeIds,
		Description: opt.Value(in.Description), Tags: given,
		CopyTags: s.copiedTags(ctx, c, in.CopyTagsFromSource != nil, "snapshot"),
	})
	if err != nil {
		return nil, s.encodeDenial(c, err)
	}
	out := &model.CreateSnapshotsResult{}
	for _, made := range all {
		p := encodeSnapshot(made, tagged[made.ID], c.Time)
		out.Snapshots = append(out.Snapshots, model.SnapshotInfo{
			SnapshotId: p.SnapshotId, VolumeId: p.VolumeId, State: p.State, OwnerId: p.OwnerId, StartTime: p.StartTime,
			Progress: p.Progress, Description: p.Description, VolumeSize: p.VolumeSize, Encrypted: p.Encrypted,
			Tags: p.Tags,
		})
	}
	return out, nil
}

// copySnapshot copies a snapshot. SDKs add PresignedUrl and DestinationRegion by themselves; neither is needed.
func (s *Server) copySnapshot(
	ctx context.Context, c *Call, in *model.CopySnapshotRequest,
) (*model.CopySnapshotResult, error) {
	id := opt.Value(in.SourceSnapshotId)
	if err := ids.Require(ids.Snapshot, id); err != nil {
		return nil, err
	}
	tagged, err := tagsFor(in.TagSpecifications, "snapshot")
	if err != nil {
		return nil, err
	}
	input := &snapshot.CopyInput{
		Source: id, Description: opt.Value(in.Description), Encryption: encryption(in.Encrypted, in.KmsKeyId),
		Tags: tagged,
	}
	remote, err := s.remoteSource(ctx, c, tagged)
	// For a cross-region copy, first ask the source region to authorize it and describe the snapshot.
	if remote != nil {
		input.Offered, err = s.cfg.Snapshots.RequestOffer(ctx, remote, id, "")
	}
	if err != nil {
		return nil, sourceDenial(err)
	}
	p, err := s.cfg.Snapshots.CopySnapshot(ctx, c.Who, input)
	if err != nil {
		return nil, err
	}
	return &model.CopySnapshotResult{SnapshotId: new(p.ID), Tags: encodeTags(tagged)}, nil
}

// sourceDenial converts a denial by the source region to UnauthorizedOperation, keeping its message. It returns other
// errors, and nil, unchanged.
func sourceDenial(err error) error {
	e, ok := errors.AsType[*errs.E](err)
	if ok && e.Kind == errs.Invalid && e.Reason == queryerr.UnauthorizedOperation {
		return queryerr.New(queryerr.UnauthorizedOperation, "%s", e.Msg)
	}
	return err
}

// copiesFromPeer reports whether a call copies from the paired region. The result is cached on the call, so that
// authorization and the handler agree on the source.
func (s *Server) copiesFromPeer(ctx context.Context, c *Call) (bool, error) {
	if c.Action != "CopySnapshot" && c.Action != "CopyImage" {
		return false, nil
	}
	if c.fromPeer == nil {
		peer, err := s.cfg.Snapshots.PeerOf(ctx, c.Account())
		if err != nil {
			return false, err
		}
		c.fromPeer = new(peer != "" && peer == c.Input().Get("SourceRegion"))
	}
	return *c.fromPeer, nil
}

// remoteSource returns the source of a copy from the paired region, or nil for a local copy. given holds the request's
// tags. Any other SourceRegion is treated as this region, unless StrictRegion is set.
func (s *Server) remoteSource(ctx context.Context, c *Call, given tags.Set) (*snapshot.Remote, error) {
	region := c.Input().Get("SourceRegion")
	switch remote, err := s.copiesFromPeer(ctx, c); {
	case err != nil:
		return nil, err
	case remote:
		caller := s.caller(c)
		tags.AddRequest(caller.Keys, given...)
		return &snapshot.Remote{Region: region, Author: caller.Author()}, nil
	case s.cfg.StrictRegion && region != s.cfg.Region:
		return nil, queryerr.Value("sourceRegion", region)
	}
	return nil, nil
}

// deleteSnapshot deletes a snapshot that is not locked and that no image uses.
func (s *Server) deleteSnapshot(ctx context.Context, c *Call, in *model.DeleteSnapshotRequest) (*model.Done, error) {
	id := opt.Value(in.SnapshotId)
	if err := ids.Require(ids.Snapshot, id); err != nil {
		return nil, err
	}
	return done(s.cfg.Snapshots.DeleteSnapshot(ctx, c.Account(), id))
}
