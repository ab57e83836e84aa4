package ec2api

import (
	"cmp"
	"context"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// exportImage starts a task that writes the disk of an image to a bucket.
func (s *Server) exportImage(
	ctx context.Context, c *Call, in *model.ExportImageRequest,
) (*model.ExportImageResult, error) {
	to := opt.Value(in.S3ExportLocation)
	t := &records.Export{
		Image: opt.Value(in.ImageId), Description: opt.Value(in.Description),
		Format: strings.ToLower(opt.Value(in.DiskImageFormat)), Bucket: opt.Value(to.S3Bucket),
		Prefix: opt.Value(to.S3Prefix),
	}
	tagged, err := tagsFor(in.TagSpecifications, "export-image-task")
	if err := cmp.Or(ids.Require(ids.Image, t.Image), err); err != nil {
		return nil, err
	}
	// The export writes to S3 as the named role, by default vmimport.
	who, err := s.importer(ctx, c, in.RoleName)
	if err != nil {
		return nil, err
	}
	// In AWS, an export needs no EBS permission. But it must not expose blocks to a caller who is explicitly denied
	// them.
	if err := s.cfg.Policy.AuthorizeBlocks(ctx, s.caller(c), t.Image, true); err != nil {
		return nil, s.encodeDenial(c, err)
	}
	if err := s.cfg.Images.Export(ctx, who, t, c.Token(), tagged); err != nil {
		return nil, err
	}
	x := encodeExport(t, tagged)
	return &model.ExportImageResult{
		Description: x.Description, DiskImageFormat: in.DiskImageFormat, ExportImageTaskId: x.ExportImageTaskId,
		ImageId: x.ImageId, RoleName: in.RoleName, Progress: x.Progress, S3ExportLocation: x.S3ExportLocation,
		Status: x.Status, StatusMessage: x.StatusMessage, Tags: x.Tags,
	}, nil
}

func encodeExport(t *records.Export, tagged tags.Set) model.ExportImageTask {
	out := model.ExportImageTask{
		Description: opt.NonZero(t.Description), ExportImageTaskId: new(t.ID), ImageId: new(t.Image),
		Status:           new(t.Status),
		StatusMessage:    opt.NonZero(t.Message),
		S3ExportLocation: &model.ExportTaskS3Location{S3Bucket: new(t.Bucket), S3Prefix: opt.NonZero(t.Prefix)},
		Tags:             encodeTags(tagged),
	}
	// Exports share the status values of imports.
	if t.Status == records.ImportActive {
		out.Progress, out.StatusMessage = new(strconv.Itoa(t.Progress)), new("converting")
	}
	return out
}

var exportFilters = filter.Set[model.ExportImageTask]{
	Fields: filter.Fields[model.ExportImageTask](filterNames("DescribeExportImageTasks"),
		map[string]string{"task-state": "Status"}),
	Tags: func(t *model.ExportImageTask) map[string]string { return tagMap(t.Tags) },
}

// describeExportImageTasks lists the tasks of ExportImage.
func (s *Server) describeExportImageTasks(
	ctx context.Context, c *Call, in *model.DescribeExportImageTasksRequest,
) (*model.DescribeExportImageTasksResult, error) {
	all, tagged, err := s.cfg.Images.Exports(ctx, c.Account(), ids.ExportImageTask)
	if err != nil {
		return nil, err
	}
	items := make([]model.ExportImageTask, len(all))
	for n, t := range all {
		items[n] = encodeExport(t, tagged[t.ID])
	}
	page, next, err := listing[model.ExportImageTask]{
		items: items, id: func(t *model.ExportImageTask) string { return *t.ExportImageTaskId },
		kind: ids.ExportImageTask, asked: in.ExportImageTaskIds, filters: exportFilters,
	}.page(c)
	return &model.DescribeExportImageTasksResult{ExportImageTasks: page, NextToken: next}, err
}

// cancelExportTask cancels a task of ExportImage.
func (s *Server) cancelExportTask(
	ctx context.Context, c *Call, in *model.CancelExportTaskRequest,
) (*model.Done, error) {
	id := opt.Value(in.ExportTaskId)
	if err := ids.Require(ids.ExportImageTask, id); err != nil {
		return nil, err
	}
	return done(s.cfg.Images.CancelExport(ctx, c.Account(), id))
}

// createStoreImageTask starts a task that writes a whole image to one object.
func (s *Server) createStoreImageTask(
	ctx context.Context, c *Call, in *model.CreateStoreImageTaskRequest,
) (*model.CreateStoreImageTaskResult, error) {
	t := &records.Export{Image: opt.Value(in.ImageId), Bucket: opt.Value(in.Bucket)}
	var given []tags.Tag
	for _, tag := range in.S3ObjectTags {
		given = append(given, tags.Tag{Key: opt.Value(tag.Key), Value: opt.Value(tag.Value)})
	}
	valid, err := tags.New(given)
	if err := cmp.Or(ids.Require(ids.Image, t.Image), err); err != nil {
		return nil, err
	}
	for _, tag := range valid {
		t.ObjectTags = append(t.ObjectTags, records.Tag(tag))
	}
	// Unlike ExportImage, this needs an Allow for reading the snapshots' blocks.
	if err := s.cfg.Policy.AuthorizeBlocks(ctx, s.caller(c), t.Image, false); err != nil {
		return nil, s.encodeDenial(c, err)
	}
	err = s.cfg.Images.Export(ctx, c.Who, t, c.Token(), nil)
	return &model.CreateStoreImageTaskResult{ObjectKey: new(t.Key())}, err
}

var storeFilters = filter.Set[model.StoreImageTaskResult]{
	Fields: filter.Fields[model.StoreImageTaskResult](filterNames("DescribeStoreImageTasks"),
		map[string]string{"task-state": "StoreTaskState"}),
}

// describeStoreImageTasks lists the last task that stored each image.
func (s *Server) describeStoreImageTasks(
	ctx context.Context, c *Call, in *model.DescribeStoreImageTasksRequest,
) (*model.DescribeStoreImageTasksResult, error) {
	all, _, err := s.cfg.Images.Exports(ctx, c.Account(), ids.Image)
	if err := cmp.Or(ids.Require(ids.Image, in.ImageIds...), err); err != nil {
		return nil, err
	}
	states := map[string]string{
		records.ImportActive: "InProgress", records.ImportCompleted: "Completed", records.ImportDeleted: "Failed",
	}
	items := []model.StoreImageTaskResult{}
	for _, t := range all {
		if len(in.ImageIds) == 0 || slices.Contains(in.ImageIds, t.Image) {
			items = append(items, model.StoreImageTaskResult{
				AmiId: &t.Image, TaskStartTime: timeOrNil(t.Created), Bucket: &t.Bucket, S3objectKey: new(t.Key()),
				ProgressPercentage: &t.Progress, StoreTaskState: new(states[t.Status]),
				StoreTaskFailureReason: &t.Message,
			})
		}
	}
	page, next, err := listing[model.StoreImageTaskResult]{
		items: items, id: func(t *model.StoreImageTaskResult) string { return *t.AmiId }, filters: storeFilters,
	}.page(c)
	return &model.DescribeStoreImageTasksResult{StoreImageTaskResults: page, NextToken: next}, err
}

// createRestoreImageTask creates an image from an object that CreateStoreImageTask has written.
func (s *Server) createRestoreImageTask(
	ctx context.Context, c *Call, in *model.CreateRestoreImageTaskRequest,
) (*model.CreateRestoreImageTaskResult, error) {
	tagged, err := tagsFor(in.TagSpecifications, "image")
	if err != nil {
		return nil, err
	}
	img, err := s.cfg.Images.RestoreImage(ctx, c.Who,
		records.Location{Bucket: opt.Value(in.Bucket), Key: opt.Value(in.ObjectKey)}, opt.Value(in.Name), tagged)
	if err != nil {
		return nil, err
	}
	return &model.CreateRestoreImageTaskResult{ImageId: &img.ID}, nil
}
