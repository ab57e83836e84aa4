package ec2api

import (
	"context"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// importSnapshot starts a task that creates a snapshot from a disk image in S3.
func (s *Server) importSnapshot(
	ctx context.Context, c *Call, in *model.ImportSnapshotRequest,
) (*model.ImportSnapshotResult, error) {
	disk := opt.Value(in.DiskContainer)
	location, err := diskLocation(disk.UserBucket, disk.Url)
	if err != nil {
		return nil, err
	}
	tagged, err := tagsFor(in.TagSpecifications, "import-snapshot-task")
	if err != nil {
		return nil, err
	}
	task := image.ImportInput{
		Token: c.Token(), Description: opt.Value(in.Description), Location: location, Tags: tagged,
	}
	// The import reads from S3 as the named role, by default vmimport.
	who, err := s.importer(ctx, c, in.RoleName)
	if err != nil {
		return nil, err
	}
	task.Encryption = encryption(in.Encrypted, in.KmsKeyId)
	t, err := s.cfg.Images.ImportSnapshot(ctx, who, task)
	if err != nil {
		return nil, err
	}
	return new(model.ImportSnapshotResult(encodeSnapshotImport(t, tagged))), nil
}

func encodeSnapshotImport(t *records.Import, tagged tags.Set) model.ImportSnapshotTask {
	task := encodeImport(t, tagged)
	disk := &task.SnapshotDetails[0]
	detail := &model.SnapshotTaskDetail{
		Description: task.Description, Progress: task.Progress, Status: task.Status,
		StatusMessage: opt.NonZero(t.Message),
		DiskImageSize: disk.DiskImageSize, Format: disk.Format, UserBucket: disk.UserBucket,
		Encrypted: new(t.KeyARN != ""), KmsKeyId: opt.NonZero(t.KeyARN),
	}
	if t.Status == records.ImportCompleted {
		detail.SnapshotId = new(t.Snapshot)
	}
	return model.ImportSnapshotTask{
		Description: task.Description, ImportTaskId: task.ImportTaskId, SnapshotTaskDetail: detail, Tags: task.Tags,
	}
}

var snapshotImportFilters = filter.Set[model.ImportSnapshotTask]{
	Fields: filter.Fields[model.ImportSnapshotTask](filterNames("DescribeImportSnapshotTasks"),
		map[string]string{"task-state": "SnapshotTaskDetail.Status"}),
	Tags: func(t *model.ImportSnapshotTask) map[string]string { return tagMap(t.Tags) },
}

// describeImportSnapshotTasks lists the tasks of ImportSnapshot.
func (s *Server) describeImportSnapshotTasks(
	ctx context.Context, c *Call, in *model.DescribeImportSnapshotTasksRequest,
) (*model.DescribeImportSnapshotTasksResult, error) {
	all, tagged, err := s.cfg.Images.Imports(ctx, c.Account(), ids.ImportSnapshotTask)
	if err != nil {
		return nil, err
	}
	items := make([]model.ImportSnapshotTask, len(all))
	for n, t := range all {
		items[n] = encodeSnapshotImport(t, tagged[t.ID])
	}
	page, next, err := listing[model.ImportSnapshotTask]{
		items: items, id: func(t *model.ImportSnapshotTask) string { return *t.ImportTaskId },
		kind: ids.ImportSnapshotTask, asked: in.ImportTaskIds, filters: snapshotImportFilters,
	}.page(c)
	return &model.DescribeImportSnapshotTasksResult{ImportSnapshotTasks: page, NextToken: next}, err
}
