package provider

import (
	"cmp"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/stack"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
)

type volumeProperties struct {
	AvailabilityZone, AvailabilityZoneID, KmsKeyID, SnapshotID, VolumeType *string
	AutoEnableIO, Encrypted, MultiAttachEnabled                            *bool
	Size, Iops, Throughput, VolumeInitializationRate                       *int
	Tags                                                                   []tag
}

const defaultVolumeType = "gp2"

func volumeResource() *resource {
	return typed[volumeProperties, ec2.Volume]{
		create: createVolume, update: updateVolume, remove: deleteVolume,
		complete: func(j *job, want *volumeProperties) { updateAutoEnableIO(j, nil, want.AutoEnableIO) },
		describe: func(j *job) *ec2.Volume { return describeVolume(j, j.ID) },
		search: func(j *job, filters []ec2.Filter) []string {
			found := fetch[ec2.DescribeVolumesResult](j, &ec2.DescribeVolumesRequest{Filters: filters}).Volumes
			return opt.Map(found, func(v ec2.Volume) string { return opt.Value(v.VolumeId) })
		},
		view: func(_ *job, v *ec2.Volume) object {
			return object{
				"VolumeId": v.VolumeId, "State": v.State, "AvailabilityZone": v.AvailabilityZone, "Size": v.Size,
				"AvailabilityZoneId": v.AvailabilityZoneId, "SnapshotId": v.SnapshotId, "Encrypted": v.Encrypted,
				"VolumeType": v.VolumeType, "Iops": v.Iops, "Throughput": v.Throughput, "Tags": v.Tags,
				"MultiAttachEnabled": v.MultiAttachEnabled,
			}
		},
	}.resource(resource{
		service: "ec2", tagged: "volume", state: "State", hints: "VolumeInitializationRate",
		immutable: "AvailabilityZone AvailabilityZoneId Encrypted KmsKeyId SnapshotId", defaults: "Encrypted=false",
		adjust: func(t *stack.Type) { t.Snapshots = true },
		observe: func(j *job, d object) {
			j.detail(d, "AutoEnableIO", func() any {
				request := &ec2.DescribeVolumeAttributeRequest{VolumeId: &j.ID, Attribute: new("autoEnableIO")}
				return opt.Value(fetch[ec2.DescribeVolumeAttributeResult](j, request).AutoEnableIO).Value
			})
		},
	})
}

func describeVolume(j *job, id string) *ec2.Volume {
	return head(fetch[ec2.DescribeVolumesResult](j, &ec2.DescribeVolumesRequest{VolumeIds: []string{id}}).Volumes)
}

func createVolume(j *job, p *volumeProperties) string {
	return opt.Value(fetch[ec2.Volume](j, &ec2.CreateVolumeRequest{
		AvailabilityZone: p.AvailabilityZone, AvailabilityZoneId: p.AvailabilityZoneID, SnapshotId: p.SnapshotID,
		Encrypted: p.Encrypted, KmsKeyId: p.KmsKeyID, Size: p.Size, VolumeType: p.VolumeType, Iops: p.Iops,
		Throughput: p.Throughput, MultiAttachEnabled: p.MultiAttachEnabled,
		VolumeInitializationRate: p.VolumeInitializationRate, TagSpecifications: tagSpecifications("volume", p.Tags),
	}).VolumeId)
}

func (p volumeProperties) withDefaults() *volumeProperties {
	p.VolumeType = cmp.Or(p.VolumeType, new(defaultVolumeType))
	p.MultiAttachEnabled = cmp.Or(p.MultiAttachEnabled, new(false))
	if *p.VolumeType == "gp3" {
		p.Iops = cmp.Or(p.Iops, new(3000))
		p.Throughput = cmp.Or(p.Throughput, new(125))
	}
	return &p
}

// outstanding returns want if the template changed the property and the resource does not have that value yet.
// Otherwise it returns nil.
func outstanding[T any](old, want, have *T) *T {
	if differs(old, want) && differs(have, want) {
		return want
	}
	return nil
}

func updateVolume(j *job, old, want *volumeProperties) {
	updateAutoEnableIO(j, old.AutoEnableIO, want.AutoEnableIO)
	updateEC2Tags(j, old.Tags, want.Tags)
	old, want = old.withDefaults(), want.withDefaults()
	have := current[ec2.Volume](j)
	change := ec2.ModifyVolumeRequest{
		VolumeType:         outstanding(old.VolumeType, want.VolumeType, have.VolumeType),
		Iops:               outstanding(old.Iops, want.Iops, have.Iops),
		Throughput:         outstanding(old.Throughput, want.Throughput, have.Throughput),
		MultiAttachEnabled: outstanding(old.MultiAttachEnabled, want.MultiAttachEnabled, have.MultiAttachEnabled),
	}
	if change.VolumeType != nil { // otherwise EC2 would choose the performance of the new type
		change.Iops, change.Throughput = want.Iops, want.Throughput
	}
	if !j.RollingBack { // a volume cannot shrink
		change.Size = outstanding(old.Size, want.Size, have.Size)
	}
	if differs(change, ec2.ModifyVolumeRequest{}) {
		change.VolumeId = &j.ID
		j.call(&change)
	}
}

func updateAutoEnableIO(j *job, old, want *bool) {
	if differs(old, want) {
		j.call(&ec2.ModifyVolumeAttributeRequest{VolumeId: &j.ID, AutoEnableIO: booleanAttribute(opt.Value(want))})
	}
}

func booleanAttribute(v bool) *ec2.AttributeBooleanValue {
	return &ec2.AttributeBooleanValue{Value: &v}
}

func deleteVolume(j *job, _ *volumeProperties) {
	if j.Snapshot && opt.Value(current[ec2.Volume](j).State) != "deleting" {
		takeFinalSnapshot(j)
	}
	j.try("NotFound", func() { j.call(&ec2.DeleteVolumeRequest{VolumeId: &j.ID}) })
}

// takeFinalSnapshot takes the snapshot that a deletion policy of Snapshot requires, and waits for it. A retried step
// finds the snapshot by its description.
func takeFinalSnapshot(j *job) {
	if len(current[ec2.Volume](j).Attachments) > 0 && j.Elapsed < inUseTime { // the snapshot must have the last write
		// wait sets j.err, so the calls below are skipped until the step runs again.
		j.wait("the volume")
	}
	description := "Final snapshot of " + j.LogicalID + " (" + j.StepID + ")"
	filters := slices.Concat(where("volume-id", j.ID), where("description", "*("+j.StepID+")"))
	snapshot := head(fetch[ec2.DescribeSnapshotsResult](j, &ec2.DescribeSnapshotsRequest{Filters: filters}).Snapshots)
	if snapshot == nil {
		snapshot = fetch[ec2.Snapshot](j, &ec2.CreateSnapshotRequest{VolumeId: &j.ID, Description: &description})
	}
	switch opt.Value(snapshot.State) {
	case "completed":
		j.note("Created the snapshot %s", opt.Value(snapshot.SnapshotId))
	case "error":
		j.fail("The snapshot %s has failed.", opt.Value(snapshot.SnapshotId))
	default:
		j.wait("the snapshot")
	}
}
