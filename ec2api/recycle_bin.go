package ec2api

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/recyclebin"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// listBin returns a page of the resources of one kind in the Recycle Bin.
func (s *Server) listBin(
	ctx context.Context, c *Call, kind ids.Kind, asked []string,
) ([]recyclebin.Item, *string, error) {
	all, err := s.cfg.RecycleBin.List(ctx, c.Account(), kind)
	if err != nil {
		return nil, nil, err
	}
	return listing[recyclebin.Item]{
		items: all, id: func(x *recyclebin.Item) string { return x.ID }, kind: kind, asked: asked,
	}.page(c)
}

func (s *Server) restoreFromBin(ctx context.Context, c *Call, kind ids.Kind, id *string) (recyclebin.Item, error) {
	if err := ids.Require(kind, opt.Value(id)); err != nil {
		return recyclebin.Item{}, err
	}
	return s.cfg.RecycleBin.Restore(ctx, c.Account(), *id)
}

func (s *Server) listImagesInRecycleBin(
	ctx context.Context, c *Call, in *model.ListImagesInRecycleBinRequest,
) (*model.ListImagesInRecycleBinResult, error) {
	page, next, err := s.listBin(ctx, c, ids.Image, in.ImageIds)
	out := &model.ListImagesInRecycleBinResult{Images: []model.ImageRecycleBinInfo{}, NextToken: next}
	for _, x := range page {
		out.Images = append(out.Images, model.ImageRecycleBinInfo{
			ImageId: &x.ID, RecycleBinEnterTime: timeOrNil(x.Entered), RecycleBinExitTime: timeOrNil(x.Exits),
			Name: &x.Image.Name, Description: opt.NonZero(x.Image.Description),
		})
	}
	return out, err
}

func (s *Server) restoreImageFromRecycleBin(
	ctx context.Context, c *Call, in *model.RestoreImageFromRecycleBinRequest,
) (*model.RestoreImageFromRecycleBinResult, error) {
	_, err := s.restoreFromBin(ctx, c, ids.Image, in.ImageId)
	return &model.RestoreImageFromRecycleBinResult{Return: new(true)}, err
}

func (s *Server) listVolumesInRecycleBin(
	ctx context.Context, c *Call, in *model.ListVolumesInRecycleBinRequest,
) (*model.ListVolumesInRecycleBinResult, error) {
	page, next, err := s.listBin(ctx, c, ids.Volume, in.VolumeIds)
	out := &model.ListVolumesInRecycleBinResult{Volumes: []model.VolumeRecycleBinInfo{}, NextToken: next}
	for _, x := range page {
		v := s.encodeVolume(&compute.VolumeDescription{Volume: x.Volume})
		out.Volumes = append(out.Volumes, model.VolumeRecycleBinInfo{
			VolumeId: &x.ID, RecycleBinEnterTime: timeOrNil(x.Entered), RecycleBinExitTime: timeOrNil(x.Exits),
			VolumeType: v.VolumeType, State: v.State, Size: v.Size, Iops: v.Iops, Throughput: v.Throughput,
			SnapshotId: v.SnapshotId, AvailabilityZone: v.AvailabilityZone, AvailabilityZoneId: v.AvailabilityZoneId,
			CreateTime: v.CreateTime, Operator: v.Operator,
		})
	}
	return out, err
}

func (s *Server) restoreVolumeFromRecycleBin(
	ctx context.Context, c *Call, in *model.RestoreVolumeFromRecycleBinRequest,
) (*model.RestoreVolumeFromRecycleBinResult, error) {
	_, err := s.restoreFromBin(ctx, c, ids.Volume, in.VolumeId)
	return &model.RestoreVolumeFromRecycleBinResult{Return: new(true)}, err
}

func (s *Server) listSnapshotsInRecycleBin(
	ctx context.Context, c *Call, in *model.ListSnapshotsInRecycleBinRequest,
) (*model.ListSnapshotsInRecycleBinResult, error) {
	page, next, err := s.listBin(ctx, c, ids.Snapshot, in.SnapshotIds)
	out := &model.ListSnapshotsInRecycleBinResult{Snapshots: []model.SnapshotRecycleBinInfo{}, NextToken: next}
	for _, x := range page {
		out.Snapshots = append(out.Snapshots, model.SnapshotRecycleBinInfo{
			SnapshotId: &x.ID, RecycleBinEnterTime: timeOrNil(x.Entered), RecycleBinExitTime: timeOrNil(x.Exits),
			Description: &x.Snapshot.Description, VolumeId: new(cmp.Or(x.Snapshot.Volume, ec2policy.NoVolume)),
		})
	}
	return out, err
}

func (s *Server) restoreSnapshotFromRecycleBin(
	ctx context.Context, c *Call, in *model.RestoreSnapshotFromRecycleBinRequest,
) (*model.RestoreSnapshotFromRecycleBinResult, error) {
	x, err := s.restoreFromBin(ctx, c, ids.Snapshot, in.SnapshotId)
	if err != nil {
		return nil, err
	}
	p := encodeSnapshot(x.Snapshot, nil, c.Time)
	return &model.RestoreSnapshotFromRecycleBinResult{
		SnapshotId: p.SnapshotId, Description: p.Description, Encrypted: p.Encrypted, OwnerId: p.OwnerId,
		Progress: p.Progress, StartTime: p.StartTime, State: p.State, VolumeId: p.VolumeId, VolumeSize: p.VolumeSize,
	}, nil
}
