package ec2api

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/queryerr"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/ec2/launch"
	"github.com/aureole-cloud/aureole/core/resource/tags"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// encodeVolume converts a volume to its API representation.
func (s *Server) encodeVolume(v *compute.VolumeDescription) model.Volume {
	out := model.Volume{
		VolumeId: new(v.ID), Size: new(v.SizeGiB), SnapshotId: new(v.Snapshot), AvailabilityZone: new(v.Zone),
		AvailabilityZoneId: new(s.network.ZoneID(v.Zone)), State: new(v.State()), Operator: ownOperator(),
		CreateTime: new(records.Time(v.Created)), VolumeType: new(v.Type), Encrypted: new(v.Key.Encrypted()),
		KmsKeyId: opt.NonZero(v.Key.ARN), MultiAttachEnabled: new(v.MultiAttach), Tags: encodeTags(v.Tags),
		Attachments: []model.VolumeAttachment{}, VolumeInitializationRate: countOrNil(v.FillRate),
	}
	if v.IOPS != 0 {
		out.Iops = new(v.IOPS)
	}
	if v.Throughput != 0 {
		out.Throughput = new(v.Throughput)
	}
	if v.FastRestored {
		out.FastRestored = new(true)
	}
	for _, instance := range slices.Sorted(maps.Keys(v.Disks)) {
		out.Attachments = append(out.Attachments, *encodeAttachedVolume(instance, v.Disks[instance]))
	}
	return out
}

var volumeFilters = filter.Set[model.Volume]{
	Fields: mergeFields(filter.Fields[model.Volume](filterNames("DescribeVolumes"),
		map[string]string{"status": "State"}), map[string]func(*model.Volume) []string{
		// unlike most filters, it can match an empty value
		"snapshot-id": func(v *model.Volume) []string { return []string{opt.Value(v.SnapshotId)} },
	}),
	Tags: func(x *model.Volume) map[string]string { return tagMap(x.Tags) },
}

// deleteVolume deletes a volume that is not attached to an instance.
func (s *Server) deleteVolume(ctx context.Context, c *Call, in *model.DeleteVolumeRequest) (*model.Done, error) {
	id := opt.Value(in.VolumeId)
	if err := ids.Require(ids.Volume, id); err != nil {
		return nil, err
	}
	return &model.Done{}, s.cfg.Compute.DeleteVolume(ctx, c.Account(), id)
}

// describeVolumes lists volumes.
func (s *Server) describeVolumes(
	ctx context.Context, c *Call, in *model.DescribeVolumesRequest,
) (*model.DescribeVolumesResult, error) {
	show := func(v *compute.VolumeDescription, _ tags.Set) (model.Volume, bool) { return s.encodeVolume(v), true }
	volumes := recordSource(ctx, c, nil, s.cfg.Compute.EachVolume, show)
	volumes.candidates, volumes.selective = byID("volume-id"), s.selective(ctx, c, ids.Volume)
	page, next, err := listing[model.Volume]{
		source: volumes,
		id:     func(v *model.Volume) string { return *v.VolumeId }, kind: ids.Volume, asked: in.VolumeIds,
		filters:   volumeFilters,
		exclusive: "volumeSet",
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeVolumesResult{Volumes: page, NextToken: next}, nil
}

// describeVolumeAttribute returns one attribute of a volume.
func (s *Server) describeVolumeAttribute(
	ctx context.Context, c *Call, in *model.DescribeVolumeAttributeRequest,
) (*model.DescribeVolumeAttributeResult, error) {
	id := opt.Value(in.VolumeId)
	if err := ids.Require(ids.Volume, id); err != nil {
		return nil, err
	}
	v, err := s.cfg.Compute.Volume(ctx, c.Account(), id)
	if err != nil {
		return nil, err
	}
	out := &model.DescribeVolumeAttributeResult{VolumeId: in.VolumeId}
	switch opt.Value(in.Attribute) {
	case model.VolumeAttributeNameAutoEnableIO:
		out.AutoEnableIO = &model.AttributeBooleanValue{Value: new(v.AutoIO)}
	case model.VolumeAttributeNameProductCodes:
		out.ProductCodes = []model.ProductCode{}
	}
	return out, nil
}

var volumeStatusFilters = filter.Set[model.VolumeStatusItem]{Fields: filter.Fields[model.VolumeStatusItem](filterNames(
	"DescribeVolumeStatus"), map[string]string{
	"volume-status.details-name":   "VolumeStatus.Details.Name",
	"volume-status.details-status": "VolumeStatus.Details.Status",
})}

// encodeVolumeStatus returns the status of a volume. It is impaired if it is in the error state, or if it cannot read
// its snapshot.
func (s *Server) encodeVolumeStatus(v *records.Volume) model.VolumeStatusItem {
	out := model.VolumeStatusItem{
		VolumeId: new(v.ID), AvailabilityZone: new(v.Zone), AvailabilityZoneId: new(s.network.ZoneID(v.Zone)),
		Actions: []model.VolumeStatusAction{}, Events: []model.VolumeStatusEvent{},
	}
	status, check, initialization := "ok", "passed", "completed"
	if problem := cmp.Or(v.Error, v.FillError); problem != "" {
		status, check = "impaired", "failed"
		out.Events = append(out.Events, model.VolumeStatusEvent{
			EventType: new("potential-data-inconsistency"), Description: &problem,
		})
	}
	// Filling means that the volume is still loading data from its snapshot.
	if v.Filling || v.Creating {
		initialization = "initializing"
		out.InitializationStatusDetails = &model.InitializationStatusDetails{
			InitializationType: new("default"), Progress: new(int64(v.FilledPercent)),
		}
		if v.FillRate > 0 {
			out.InitializationStatusDetails.InitializationType = new("provisioned-rate")
		}
	}
	out.VolumeStatus = &model.VolumeStatusInfo{Status: &status, Details: []model.VolumeStatusDetails{
		{Name: new("io-enabled"), Status: &check}, {Name: new("initialization-state"), Status: &initialization},
	}}
	// Mirroring, an Aureole extension, replicates the volume to another host.
	if v.Mirrored {
		mirror := "in-sync"
		switch {
		case !v.Protected():
			mirror = "stale"
		case v.Diverged:
			mirror = "diverged"
		}
		if mirror != "in-sync" && status == "ok" {
			out.VolumeStatus.Status = new("warning")
		}
		out.VolumeStatus.Details = append(out.VolumeStatus.Details,
			model.VolumeStatusDetails{Name: new("mirror"), Status: &mirror})
	}
	// The detail redundancy is an extension too.
	out.VolumeStatus.Details = append(out.VolumeStatus.Details,
		model.VolumeStatusDetails{Name: new("redundancy"), Status: new(string(v.Redundancy()))})
	return out
}

// describeVolumeStatus returns the status of volumes.
func (s *Server) describeVolumeStatus(
	ctx context.Context, c *Call, in *model.DescribeVolumeStatusRequest,
) (*model.DescribeVolumeStatusResult, error) {
	show := func(v *compute.VolumeDescription, _ tags.Set) (model.VolumeStatusItem, bool) {
		return s.encodeVolumeStatus(v.Volume), true
	}
	page, next, err := listing[model.VolumeStatusItem]{
		source: recordSource(ctx, c, nil, s.cfg.Compute.EachVolume, show),
		id:     func(v *model.VolumeStatusItem) string { return *v.VolumeId }, kind: ids.Volume,
		asked: in.VolumeIds, filters: volumeStatusFilters, exclusive: "volumeSet",
	}.page(c)
	if err != nil {
		return nil, err
	}
	return &model.DescribeVolumeStatusResult{VolumeStatuses: page, NextToken: next}, nil
}

// createVolume creates an empty volume, or a volume with the content of a snapshot.
func (s *Server) createVolume(ctx context.Context, c *Call, in *model.CreateVolumeRequest) (*model.Volume, error) {
	if in.AvailabilityZone == nil && in.AvailabilityZoneId == nil {
		return nil, queryerr.Missing("AvailabilityZone")
	}
	zone, err := launch.ZoneName(s.network.Zones(), opt.Value(in.AvailabilityZone), opt.Value(in.AvailabilityZoneId))
	if err != nil {
		return nil, err
	}
	if err := ids.Require(ids.Snapshot, nonEmpty(opt.Value(in.SnapshotId))...); err != nil {
		return nil, err
	}
	tagged, err := newTags(ctx, in.TagSpecifications, "volume")
	if err != nil {
		return nil, err
	}
	v, err := s.cfg.Compute.CreateVolume(ctx, c.Who,
		&compute.VolumeInput{Token: c.Token(), Zone: zone, Tags: tagged, Disk: compute.DiskRequest{
			SizeGiB: in.Size, Type: opt.Value(in.VolumeType), IOPS: in.Iops, Throughput: in.Throughput,
			Snapshot: opt.Value(in.SnapshotId), Encryption: encryption(in.Encrypted, in.KmsKeyId),
			Rate: in.VolumeInitializationRate,
		}, MultiAttach: opt.Value(in.MultiAttachEnabled)})
	if err != nil {
		return nil, err
	}
	return new(s.encodeVolume(&compute.VolumeDescription{Volume: v, Tags: tagged})), nil
}

func encryption(on *bool, key *string) volumekey.Encryption {
	return volumekey.Encryption{On: opt.Value(on), Key: opt.Value(key)}
}

func encodeAttachedVolume(instance string, d *records.Disk) *model.VolumeAttachment {
	return &model.VolumeAttachment{
		AttachTime: new(records.Time(d.Attached)), Device: new(d.Device), InstanceId: new(instance),
		VolumeId: new(d.Volume), State: new(cmp.Or(d.State, model.VolumeAttachmentStateAttached)),
		DeleteOnTermination: new(d.Delete), EbsCardIndex: new(0),
	}
}

// attachVolume attaches a volume to a running or stopped instance.
func (s *Server) attachVolume(
	ctx context.Context, c *Call, in *model.AttachVolumeRequest,
) (*model.VolumeAttachment, error) {
	id := opt.Value(in.VolumeId)
	if err := ids.Require(ids.Volume, id); err != nil {
		return nil, err
	}
	instance := opt.Value(in.InstanceId)
	if err := ids.Require(ids.Instance, instance); err != nil {
		return nil, err
	}
	disk, err := s.cfg.Compute.AttachVolume(ctx, c.Who, id, instance, opt.Value(in.Device))
	return encodeAttachedVolume(instance, &disk), err
}

// detachVolume detaches a volume. Force detaches it even if the guest does not respond.
func (s *Server) detachVolume(
	ctx context.Context, c *Call, in *model.DetachVolumeRequest,
) (*model.VolumeAttachment, error) {
	id := opt.Value(in.VolumeId)
	if err := ids.Require(ids.Volume, id); err != nil {
		return nil, err
	}
	instance := opt.Value(in.InstanceId)
	if err := ids.Require(ids.Instance, nonEmpty(instance)...); err != nil {
		return nil, err
	}
	instance, disk, err := s.cfg.Compute.DetachVolume(ctx, c.Account(), id, instance, opt.Value(in.Device),
		opt.Value(in.Force))
	if err != nil {
		return nil, err
	}
	return encodeAttachedVolume(instance, &disk), nil
}

// modifyVolumeAttribute sets AutoEnableIO.
func (s *Server) modifyVolumeAttribute(
	ctx context.Context, c *Call, in *model.ModifyVolumeAttributeRequest,
) (*model.Done, error) {
	id := opt.Value(in.VolumeId)
	if err := ids.Require(ids.Volume, id); err != nil {
		return nil, err
	}
	if in.AutoEnableIO == nil || in.AutoEnableIO.Value == nil {
		return nil, queryerr.Combination("No attributes specified.")
	}
	return done(s.cfg.Compute.SetAutoEnableIO(ctx, c.Account(), id, *in.AutoEnableIO.Value))
}

// enableVolumeIO changes nothing: a working volume needs no action, and the call cannot repair an impaired volume.
func (s *Server) enableVolumeIO(ctx context.Context, c *Call, in *model.EnableVolumeIORequest) (*model.Done, error) {
	id := opt.Value(in.VolumeId)
	if err := ids.Require(ids.Volume, id); err != nil {
		return nil, err
	}
	v, err := s.cfg.Compute.Volume(ctx, c.Account(), id)
	if err == nil && v.Error != "" {
		err = queryerr.New("IncorrectState", "Volume '%s' is in the 'error' state: %s", id, v.Error)
	}
	return done(err)
}

func encodeModification(v *records.Volume) model.VolumeModification {
	// m holds the settings before the modification; v already has the target ones.
	m := &v.Modification
	out := model.VolumeModification{
		VolumeId: new(v.ID), ModificationState: new(v.ModificationState()), Progress: new(int64(100)),
		StartTime: timeOrNil(m.Started), EndTime: timeOrNil(m.Ended), OriginalSize: new(m.SizeGiB),
		OriginalVolumeType: new(m.Type), OriginalIops: countOrNil(m.IOPS), OriginalThroughput: countOrNil(m.Throughput),
		TargetSize: new(v.SizeGiB), TargetVolumeType: new(v.Type), TargetIops: countOrNil(v.IOPS),
		TargetThroughput: countOrNil(v.Throughput), OriginalMultiAttachEnabled: new(v.MultiAttach),
		TargetMultiAttachEnabled: new(v.MultiAttach),
	}
	switch v.ModificationState() {
	case "modifying", "optimizing":
		out.Progress, out.EndTime = new(int64(v.Change.Percent)), nil
	case "failed":
		out.Progress, out.StatusMessage = new(int64(0)), new(m.Error)
	}
	return out
}

func countOrNil(n int) *int {
	if n == 0 {
		return nil
	}
	return &n
}

func timeOrNil(ms int64) *time.Time {
	if ms == 0 {
		return nil
	}
	return new(records.Time(ms))
}

// modifyVolume grows a volume or changes its type or limits, even while it is in use.
func (s *Server) modifyVolume(
	ctx context.Context, c *Call, in *model.ModifyVolumeRequest,
) (*model.ModifyVolumeResult, error) {
	id := opt.Value(in.VolumeId)
	if err := ids.Require(ids.Volume, id); err != nil {
		return nil, err
	}
	v, err := s.cfg.Compute.ModifyVolume(ctx, c.Account(), id, compute.DiskRequest{
		SizeGiB: in.Size, Type: opt.Value(in.VolumeType), IOPS: in.Iops, Throughput: in.Throughput,
	}, in.MultiAttachEnabled)
	if err != nil {
		return nil, err
	}
	return &model.ModifyVolumeResult{VolumeModification: new(encodeModification(v))}, nil
}

var modificationFilters = filter.Set[model.VolumeModification]{
	Fields: filter.Fields[model.VolumeModification](filterNames("DescribeVolumesModifications"), nil),
}

// describeVolumesModifications lists the last modification of each volume.
func (s *Server) describeVolumesModifications(
	ctx context.Context, c *Call, in *model.DescribeVolumesModificationsRequest,
) (*model.DescribeVolumesModificationsResult, error) {
	show := func(v *compute.VolumeDescription, _ tags.Set) (m model.VolumeModification, modified bool) {
		if modified = v.Modification.Number > 0; modified {
			m = encodeModification(v.Volume)
		}
		return m, modified
	}
	page, next, err := listing[model.VolumeModification]{
		source: recordSource(ctx, c, nil, s.cfg.Compute.EachVolume, show),
		id:     func(m *model.VolumeModification) string { return *m.VolumeId }, kind: ids.Volume,
		asked: in.VolumeIds, filters: modificationFilters,
		absent: func(id string) error {
			return queryerr.New("InvalidVolumeModification.NotFound", "Modification for volume '%s' does not exist.",
				id)
		},
	}.page(c)
	return &model.DescribeVolumesModificationsResult{VolumesModifications: page, NextToken: next}, err
}
