package ec2api

import (
	"cmp"
	"context"
	"strconv"

	"github.com/aureole-cloud/aureole/awshttp"
	"github.com/aureole-cloud/aureole/awshttp/query"
	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/awshttp/queryserver"
	"github.com/aureole-cloud/aureole/awshttp/queryxml"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/image"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// NewBootstrap returns the Eucalyptus service from which euca2ools gets the certificate for bundles. A certificate is
// public, so every principal of an account may ask for the account's certificate.
func NewBootstrap(c awshttp.Config, images *image.Service) (*queryserver.Server, error) {
	return queryserver.New(c, queryserver.Service{
		Name: "Bootstrap", Dialect: query.EC2, Version: "eucalyptus", Actions: []string{"DescribeServiceCertificates"},
		Run: func(ctx context.Context, r *queryserver.Request) (result, error) {
			if err := r.Decode(func(d *query.Decoder, n *query.Node) {
				d.Unsupported(n, "Format", "pem")
				d.Unsupported(n, "FingerprintDigest", "SHA-256")
			}); err != nil {
				return nil, err
			}
			certificate, err := images.BundleCertificate(ctx, r.Account())
			return encoder(func(w *queryxml.Writer) {
				w.Open("serviceCertificates")
				w.Open("item")
				w.Text("serviceType", "compute")
				w.Text("certificateUsage", "image-bundling")
				w.Text("certificateFormat", "pem")
				w.Text("certificate", certificate)
				w.Close("item")
				w.Close("serviceCertificates")
			}), err
		},
	})
}

// bundleInstance starts a task that writes the root volume of an instance to a bucket.
func (s *Server) bundleInstance(
	ctx context.Context, c *Call, in *model.BundleInstanceRequest,
) (*model.BundleInstanceResult, error) {
	id, to := opt.Value(in.InstanceId), opt.Value(in.Storage.S3)
	if err := ids.Require(ids.Instance, id); err != nil {
		return nil, err
	}
	// The same block access check as for an image export.
	if err := s.cfg.Policy.CheckNewBlocks(ctx, s.caller(c)); err != nil {
		return nil, s.encodeDenial(c, err)
	}
	t, err := s.cfg.Images.BundleInstance(ctx, c.Who, id, opt.Value(to.Bucket), opt.Value(to.Prefix))
	if err != nil {
		return nil, err
	}
	return &model.BundleInstanceResult{BundleTask: encodeBundleTask(t)}, nil
}

func encodeBundleTask(t *records.Export) *model.BundleTask {
	out := &model.BundleTask{
		BundleId: &t.ID, InstanceId: &t.Instance, State: new("bundling"), Progress: new(strconv.Itoa(t.Progress) + "%"),
		StartTime: new(records.Time(t.Created)), UpdateTime: new(records.Time(max(t.Created, t.Updated))),
		Storage: &model.Storage{S3: &model.S3Storage{Bucket: &t.Bucket, Prefix: &t.Prefix}},
	}
	// Exports share the status values of imports. ImportDeleted means failed or canceled.
	switch t.Status {
	case records.ImportCompleted:
		out.State = new("complete")
	case records.ImportDeleted:
		out.State = new("failed")
		out.BundleTaskError = &model.BundleTaskError{Code: new("Client.BundleFailed"), Message: &t.Message}
	}
	return out
}

var bundleFilters = filter.Set[model.BundleTask]{
	Fields: filter.Fields[model.BundleTask](filterNames("DescribeBundleTasks"), map[string]string{
		"error-code": "BundleTaskError.Code", "error-message": "BundleTaskError.Message",
		"s3-bucket": "Storage.S3.Bucket", "s3-prefix": "Storage.S3.Prefix",
	}),
}

// describeBundleTasks lists the tasks of BundleInstance.
func (s *Server) describeBundleTasks(
	ctx context.Context, c *Call, in *model.DescribeBundleTasksRequest,
) (*model.DescribeBundleTasksResult, error) {
	all, _, err := s.cfg.Images.Exports(ctx, c.Account(), ids.BundleTask)
	if err != nil {
		return nil, err
	}
	l := listing[model.BundleTask]{
		id: func(t *model.BundleTask) string { return *t.BundleId }, kind: ids.BundleTask, asked: in.BundleIds,
		filters: bundleFilters,
	}
	for _, t := range all {
		l.items = append(l.items, *encodeBundleTask(t))
	}
	page, _, err := l.page(c)
	return &model.DescribeBundleTasksResult{BundleTasks: page}, err
}

// cancelBundleTask cancels a task of BundleInstance. Parts that were uploaded stay.
func (s *Server) cancelBundleTask(
	ctx context.Context, c *Call, in *model.CancelBundleTaskRequest,
) (*model.CancelBundleTaskResult, error) {
	id := opt.Value(in.BundleId)
	if err := ids.Require(ids.BundleTask, id); err != nil {
		return nil, err
	}
	err := s.cfg.Images.CancelExport(ctx, c.Account(), id)
	found, absent := s.describeBundleTasks(ctx, c, &model.DescribeBundleTasksRequest{BundleIds: []string{id}})
	if err := cmp.Or(absent, err); err != nil {
		return nil, err
	}
	return &model.CancelBundleTaskResult{BundleTask: &found.BundleTasks[0]}, nil
}

// importVolume starts a task that creates a volume from a disk image that is uploaded in parts.
func (s *Server) importVolume(
	ctx context.Context, c *Call, in *model.ImportVolumeRequest,
) (*model.ImportVolumeResult, error) {
	zone, err := launch.ZoneName(s.network.Zones(), opt.Value(in.AvailabilityZone), opt.Value(in.AvailabilityZoneId))
	if err != nil || zone == "" {
		return nil, cmp.Or[error](err, queryerr.Missing("AvailabilityZone"))
	}
	t, err := s.cfg.Images.ImportVolume(ctx, c.Who, opt.Value(in.Description), records.VolumeImport{
		Zone: zone, SizeGiB: int(*in.Volume.Size), URL: *in.Image.ImportManifestUrl, Format: *in.Image.Format,
		Bytes: *in.Image.Bytes,
	})
	if err != nil {
		return nil, err
	}
	return &model.ImportVolumeResult{ConversionTask: encodeConversion(t)}, nil
}

func encodeConversion(t *records.Import) *model.ConversionTask {
	v, state := t.Volume, t.Status
	if state == records.ImportDeleted {
		state = "cancelled"
	}
	return &model.ConversionTask{
		ConversionTaskId: &t.ID, State: &state, StatusMessage: opt.NonZero(t.Message),
		ExpirationTime: new(formatTime(records.Time(t.Created).Add(image.UploadTimeout))),
		ImportVolume: &model.ImportVolumeTaskDetails{
			AvailabilityZone: &v.Zone, Description: opt.NonZero(t.Description),
			BytesConverted: new(v.Bytes * int64(t.Progress) / 100),
			Image:          &model.DiskImageDescription{Format: &v.Format, Size: &v.Bytes, ImportManifestUrl: &v.URL},
			Volume:         &model.DiskImageVolumeDescription{Id: opt.NonZero(v.ID), Size: new(int64(v.SizeGiB))},
		},
	}
}

// describeConversionTasks lists the tasks of ImportVolume.
func (s *Server) describeConversionTasks(
	ctx context.Context, c *Call, in *model.DescribeConversionTasksRequest,
) (*model.DescribeConversionTasksResult, error) {
	all, _, err := s.cfg.Images.Imports(ctx, c.Account(), ids.ImportVolumeTask)
	if err != nil {
		return nil, err
	}
	l := listing[model.ConversionTask]{
		id: func(t *model.ConversionTask) string { return *t.ConversionTaskId }, kind: ids.ImportVolumeTask,
		asked: in.ConversionTaskIds,
	}
	for _, t := range all {
		l.items = append(l.items, *encodeConversion(t))
	}
	page, _, err := l.page(c)
	return &model.DescribeConversionTasksResult{ConversionTasks: page}, err
}

// cancelConversionTask cancels a task of ImportVolume.
func (s *Server) cancelConversionTask(
	ctx context.Context, c *Call, in *model.CancelConversionRequest,
) (*model.Done, error) {
	id := opt.Value(in.ConversionTaskId)
	if err := ids.Require(ids.ImportVolumeTask, id); err != nil {
		return nil, err
	}
	before, _, err := s.cfg.Images.CancelImport(ctx, c.Account(), id, opt.Value(in.ReasonMessage))
	if before == records.ImportCompleted {
		err = queryerr.New("IncorrectState", "The task '%s' has ended.", id)
	}
	return &model.Done{}, err
}
