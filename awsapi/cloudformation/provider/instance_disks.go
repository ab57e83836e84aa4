package provider

import (
	"slices"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
)

// disksDiffer reports whether block device mappings differ in more than DeleteOnTermination. A mapping that has only
// that flag describes no new volume: it is the usual way to protect the image's root volume.
func disksDiffer(before, after object) bool {
	disks := func(p object) any {
		return mapItems(p["BlockDeviceMappings"], func(mapping object) any {
			ebs := copyOf(mapping["Ebs"])
			delete(ebs, "DeleteOnTermination")
			if ebs["VolumeType"] == "gp3" {
				ebs["Iops"], ebs["Throughput"] = firstNonEmpty(ebs["Iops"], "3000"),
					firstNonEmpty(ebs["Throughput"], "125")
			}
			if len(ebs) == 0 && mapping["NoDevice"] == nil && mapping["VirtualName"] == nil {
				return nil
			}
			mapping["Ebs"] = ebs
			return mapping
		})
	}
	return !template.Equal(disks(before), disks(after))
}

func disksByDevice(mappings []ec2.BlockDeviceMapping) map[string]ec2.EbsBlockDevice {
	disks := map[string]ec2.EbsBlockDevice{}
	for _, m := range mappings {
		disks[opt.Value(m.DeviceName)] = opt.Value(m.Ebs)
	}
	return disks
}

// attachedDisk returns the volume that the instance has at a device, or nil.
func attachedDisk(j *job, device string) *ec2.EbsInstanceBlockDevice {
	for _, m := range current[ec2.Instance](j).BlockDeviceMappings {
		if opt.Value(m.DeviceName) == device {
			return m.Ebs
		}
	}
	return nil
}

// checkLaunchDefaults rejects an update that sets a launch-only property to its usual default when the instance got
// another value from its image or launch template. Such an update triggers no replacement, so it would otherwise
// succeed without taking effect.
func checkLaunchDefaults(j *job) {
	const advice = " Restore the template's value, or give the instance a new logical ID to replace it."
	old, want := stored[instanceProperties](j, j.old), desired[instanceProperties](j)
	hibernates := opt.Value(opt.Value(current[ec2.Instance](j).HibernationOptions).Configured)
	// outstanding is non-nil if the template changes a value to one that the resource does not have.
	if outstanding(old.HibernationOptions.Configured, want.HibernationOptions.Configured, &hibernates) != nil {
		j.fail("The HibernationOptions of an instance cannot be changed." + advice)
	}
	before := disksByDevice(old.BlockDeviceMappings)
	for device, disk := range disksByDevice(want.BlockDeviceMappings) {
		was := before[device]
		// Exclude these two fields from the comparison.
		was.DeleteOnTermination, was.Encrypted = disk.DeleteOnTermination, disk.Encrypted
		if attached := attachedDisk(j, device); attached != nil && differs(was, disk) {
			have := opt.Value(describeVolume(j, opt.Value(attached.VolumeId)))
			if outstanding(was.VolumeType, disk.VolumeType, have.VolumeType) != nil ||
				outstanding(was.Iops, disk.Iops, have.Iops) != nil ||
				outstanding(was.Throughput, disk.Throughput, have.Throughput) != nil {
				j.fail("The type and performance of the volume at %s cannot be changed."+advice, device)
			}
		}
	}
}

// updateDeleteOnTermination applies changes to the volumes' DeleteOnTermination flags. It first saves which flags are
// off, so that a rollback does not remove protection set outside the stack.
func (u *instanceUpdate) updateDeleteOnTermination() {
	if !differs(u.old.BlockDeviceMappings, u.want.BlockDeviceMappings) {
		return
	}
	var kept []string
	for _, m := range u.instance().BlockDeviceMappings {
		if !opt.Value(opt.Value(m.Ebs).DeleteOnTermination) {
			kept = append(kept, opt.Value(m.DeviceName))
		}
	}
	u.checkpoint(kept, memoStable)
	// Without a checkpoint, the update being rolled back never changed the flags.
	if _, begun := u.checkpointed(memoStable); !begun {
		return
	}
	old, want := disksByDevice(u.old.BlockDeviceMappings), disksByDevice(u.want.BlockDeviceMappings)
	var changes []ec2.InstanceBlockDeviceMappingSpecification
	for _, device := range template.Names(old, want) {
		flag := newValue(old[device].DeleteOnTermination, want[device].DeleteOnTermination,
			func() bool { return u.deletedByDefault(device) })
		// During a rollback, stableState lists the devices whose flag was off before the update.
		if flag != nil && slices.Contains(u.stableState(), device) {
			flag = new(false)
		}
		switch {
		case flag == nil:
		case attachedDisk(u.job, device) != nil:
			changes = append(changes, ec2.InstanceBlockDeviceMappingSpecification{
				DeviceName: &device, Ebs: &ec2.EbsInstanceBlockDeviceSpecification{DeleteOnTermination: flag},
			})
		case want[device].DeleteOnTermination != nil && !u.RollingBack:
			u.fail("DeleteOnTermination cannot be set for %s, because the instance has no volume at that device.", device)
		}
	}
	if changes != nil {
		u.call(&ec2.ModifyInstanceAttributeRequest{InstanceId: &u.ID, BlockDeviceMappings: changes})
	}
}

// deletedByDefault returns the DeleteOnTermination of a device for which the template gives none.
func (u *instanceUpdate) deletedByDefault(device string) bool {
	own := disksByDevice(u.want.BlockDeviceMappings)[device]
	launched := own.VolumeSize != nil || own.SnapshotId != nil // a volume that was attached later is kept
	for _, m := range u.inherited().BlockDeviceMappings {
		if opt.Value(m.DeviceName) != device || m.Ebs == nil {
			continue
		}
		if m.Ebs.DeleteOnTermination != nil {
			return *m.Ebs.DeleteOnTermination
		}
		launched = true
	}
	if u.image() == nil { // the default is unknown, so keep the current setting
		return opt.Value(opt.Value(attachedDisk(u.job, device)).DeleteOnTermination)
	}
	return opt.Or(disksByDevice(u.image().BlockDeviceMappings)[device].DeleteOnTermination, launched)
}

// instanceVolume is an item of the property Volumes.
type instanceVolume struct{ Device, VolumeID string }

// settleVolumes attaches and detaches the volumes of the property Volumes. It is not part of the update, because each
// wait there would stop the instance again.
func settleVolumes(j *job) {
	old, want := stored[instanceProperties](j, j.old).Volumes, desired[instanceProperties](j).Volumes
	status := func(v instanceVolume) string {
		if disk := opt.Value(attachedDisk(j, v.Device)); opt.Value(disk.VolumeId) == v.VolumeID {
			return opt.Value(disk.Status)
		}
		return ""
	}
	// Detach the volumes removed from the template, then attach the added ones.
	for _, v := range missingFrom(want, old, itself) {
		if status(v) == "attached" {
			j.call(&ec2.DetachVolumeRequest{InstanceId: &j.ID, Device: &v.Device, VolumeId: &v.VolumeID})
		}
		if status(v) != "" {
			j.wait("a volume")
		}
	}
	for _, v := range missingFrom(old, want, itself) {
		if status(v) == "" {
			j.call(&ec2.AttachVolumeRequest{InstanceId: &j.ID, Device: &v.Device, VolumeId: &v.VolumeID})
		}
		if status(v) != "attached" {
			j.wait("a volume")
		}
	}
}
