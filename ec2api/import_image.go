package ec2api

import (
	"context"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// importImage starts a task that creates an image from a disk image in S3.
func (s *Server) importImage(
	ctx context.Context, c *Call, in *model.ImportImageRequest,
) (*model.ImportImageResult, error) {
	var refused queryerr.Refusals
	system := opt.Or(in.Platform, "Linux")
	refused.Add(!strings.EqualFold(system, "Linux"), "The platform %s is not supported.", errs.Clip(system))
	refused.Add(opt.Or(in.LicenseType, "BYOL") != "BYOL" || len(in.LicenseSpecifications) > 0,
		"Licenses are not supported.")
	switch {
	case len(in.DiskContainers) == 0:
		return nil, queryerr.New(queryerr.InvalidParameterValue, "At least one disk container must be specified.")
	case len(refused) > 0:
		return nil, refused.Err()
	}
	var locations []string
	for _, d := range in.DiskContainers {
		if d.SnapshotId != nil {
			if _, err := s.cfg.Snapshots.Snapshot(ctx, c.Account(), errs.Clip(*d.SnapshotId)); err != nil {
				return nil, err
			}
			return nil, queryerr.Unsupported(
				"Importing a snapshot is not supported; use RegisterImage to create an image from it.")
		}
		location, err := diskLocation(d.UserBucket, d.Url)
		if err != nil {
			return nil, err
		}
		locations = append(locations, location)
	}
	var err error
	task := image.ImportInput{
		Token: c.Token(), Description: opt.Value(in.Description), Architecture: opt.Value(in.Architecture),
		Platform: "Linux", BootMode: opt.Value(in.BootMode), Location: locations[0], OtherLocations: locations[1:],
		Encryption: encryption(in.Encrypted, in.KmsKeyId),
	}
	if task.Tags, err = tagsFor(in.TagSpecifications, "import-image-task"); err != nil {
		return nil, err
	}
	// The import reads from S3 as the named role, by default vmimport.
	who, err := s.importer(ctx, c, in.RoleName)
	if err != nil {
		return nil, err
	}
	t, err := s.cfg.Images.Import(ctx, who, task)
	if err != nil {
		return nil, err
	}
	shown := encodeImport(t, task.Tags)
	return &model.ImportImageResult{
		Architecture: shown.Architecture, Description: shown.Description, ImportTaskId: shown.ImportTaskId,
		Platform: shown.Platform, Progress: shown.Progress, SnapshotDetails: shown.SnapshotDetails,
		Status: shown.Status, StatusMessage: shown.StatusMessage, Tags: shown.Tags,
		Encrypted: shown.Encrypted, KmsKeyId: shown.KmsKeyId,
	}, nil
}

// diskLocation returns the object that a disk container names.
func diskLocation(bucket *model.UserBucket, address *string) (string, error) {
	switch {
	case bucket != nil:
		return opt.Value(bucket.S3Bucket) + "/" + opt.Value(bucket.S3Key), nil
	case address == nil:
		return "", queryerr.Missing("DiskContainer.UserBucket")
	case !strings.HasPrefix(*address, "s3://"):
		return "", queryerr.Unsupported(
			"Only s3:// URLs are supported. To import from another location, use aureole image import.")
	}
	return *address, nil
}

// importStep returns the status message of an import, in EC2's wording (VM Import/Export User Guide, "Monitor the
// progress of the import").
func importStep(percent int) string {
	switch {
	case percent == 0:
		return "pending"
	case percent < image.ImportFetched:
		return "validating"
	case percent < image.ImportConverted:
		return "converting"
	}
	return "preparing ami"
}

// encodeImport converts an import task to its API representation.
func encodeImport(t *records.Import, tagged tags.Set) model.ImportImageTask {
	out := model.ImportImageTask{
		Architecture: opt.NonZero(t.Architecture), Description: opt.NonZero(t.Description), ImportTaskId: new(t.ID),
		Platform: opt.NonZero(t.Platform), LicenseType: new("BYOL"), Status: new(t.Status),
		StatusMessage: opt.NonZero(t.Message),
		Tags:          encodeTags(tagged), UsageOperation: new("RunInstances"),
	}
	if t.KeyARN != "" {
		out.Encrypted, out.KmsKeyId = new(true), &t.KeyARN
	}
	for _, l := range t.Locations() {
		out.SnapshotDetails = append(out.SnapshotDetails, model.SnapshotDetail{
			DiskImageSize: new(float64(l.Size)), Status: new(t.Status),
			UserBucket: &model.UserBucketDetails{S3Bucket: &l.Bucket, S3Key: &l.Key},
		})
	}
	out.SnapshotDetails[0].Format = opt.NonZero(strings.ToUpper(t.Format))
	switch t.Status {
	case records.ImportActive:
		out.Progress = new(strconv.Itoa(t.Progress))
		if t.Message == "" {
			out.StatusMessage = new(importStep(t.Progress))
		}
	case records.ImportCompleted:
		out.ImageId = new(t.Image)
	}
	return out
}

// cancelImportTask cancels an active task of ImportImage or ImportSnapshot.
func (s *Server) cancelImportTask(
	ctx context.Context, c *Call, in *model.CancelImportTaskRequest,
) (*model.CancelImportTaskResult, error) {
	id := opt.Value(in.ImportTaskId)
	if id == "" {
		return nil, queryerr.Missing("ImportTaskId")
	}
	if err := ids.Require(ids.ImportImageTask, id); err != nil && ids.Check(ids.ImportSnapshotTask, id) != nil {
		return nil, err
	}
	before, after, err := s.cfg.Images.CancelImport(ctx, c.Account(), id, opt.Value(in.CancelReason))
	if err != nil {
		return nil, err
	}
	return &model.CancelImportTaskResult{ImportTaskId: new(id), PreviousState: new(before), State: new(after)}, nil
}

var importFilters = filter.Set[model.ImportImageTask]{
	Fields: filter.Fields[model.ImportImageTask](filterNames("DescribeImportImageTasks"),
		map[string]string{"task-state": "Status"}),
	Tags: func(x *model.ImportImageTask) map[string]string { return tagMap(x.Tags) },
}

// describeImportImageTasks lists the tasks of ImportImage.
func (s *Server) describeImportImageTasks(
	ctx context.Context, c *Call, in *model.DescribeImportImageTasksRequest,
) (*model.DescribeImportImageTasksResult, error) {
	all, tagged, err := s.cfg.Images.Imports(ctx, c.Account(), ids.ImportImageTask)
	if err != nil {
		return nil, err
	}
	items := make([]model.ImportImageTask, len(all))
	for n, t := range all {
		items[n] = encodeImport(t, tagged[t.ID])
	}
	page, next, err := listing[model.ImportImageTask]{
		items: items, id: func(t *model.ImportImageTask) string { return opt.Value(t.ImportTaskId) },
		kind: ids.ImportImageTask, asked: in.ImportTaskIds, filters: importFilters,
	}.page(c)
	return &model.DescribeImportImageTasksResult{ImportImageTasks: page, NextToken: next}, err
}
