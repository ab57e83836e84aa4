package provider

import (
	"crypto/rand"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/services/stack"
)

func volumeTypes() resources {
	return resources{
		"AWS::EC2::Volume": ec2Resource("Volume", "volume", resource{
			state: "State", view: "-KmsKeyId", deleting: takeSnapshot, apply: modifyVolume,
			handled: "Size VolumeType Iops Throughput MultiAttachEnabled", hints: "VolumeInitializationRate",
			adjust: func(t *stack.Type) { t.Snapshots = true },
			create: calls{"CreateVolume * > VolumeId"},
			update: calls{"ModifyVolumeAttribute VolumeId={id} AutoEnableIO|false"},
			details: calls{
				"DescribeVolumeAttribute VolumeId={id} Attribute=autoEnableIO as=AutoEnableIO > AutoEnableIO.Value",
			},
		}),
		"AWS::EC2::VolumeAttachment": {
			service: "ec2", id: "{VolumeId}|{InstanceId}", state: "State", adjust: deleteFirst,
			create: calls{"AttachVolume *"},
			read:   calls{"DescribeVolumes VolumeIds={1} if={1} > Volumes.Attachments.InstanceId={2}"},
			remove: calls{"DetachVolume VolumeId={1} InstanceId={2}"},
		},
		"AWS::EC2::SnapshotBlockPublicAccess": {
			service: "ec2", id: "{account}", view: "AccountId={account}",
			create: calls{"EnableSnapshotBlockPublicAccess *"},
			update: calls{"EnableSnapshotBlockPublicAccess *"},
			remove: calls{"DisableSnapshotBlockPublicAccess"},
			describe: func(j *job) any {
				return without(j.do("GetSnapshotBlockPublicAccessState"), object{"State": "unblocked"}, "State")
			},
		},
		"AWS::DLM::LifecyclePolicy": {
			service: "dlm", newID: func() string { return ids.New("policy") }, view: "Arn={PolicyArn} -DefaultPolicy",
			refused: "PolicyDetails.CrossRegionCopyConfiguration",
			derive: func(j *job, p object) {
				j.reset(p, "CreateInterval=1 RetainInterval=7 CopyTags=false ExtendDeletion=false "+
					"Exclusions.ExcludeBootVolumes=false Exclusions.ExcludeTags=[] Exclusions.ExcludeVolumeTypes=[]")
			},
			create: calls{"CreateLifecyclePolicy *"},
			update: append(tagCalls("TagResource", "UntagResource", "ResourceArn={now.PolicyArn}"),
				"UpdateLifecyclePolicy * PolicyId={id}",
				"UpdateLifecyclePolicy PolicyId={id} CrossRegionCopyTargets|[] unless={CrossRegionCopyTargets}"),
			read:   calls{"GetLifecyclePolicy PolicyId={id} > Policy"},
			remove: calls{"DeleteLifecyclePolicy PolicyId={id}"},
		},
		"AWS::Rbin::Rule": {
			service: "rbin", newID: func() string { return rand.Text()[:11] }, refused: "Status=available",
			view:     "Arn={RuleArn} Ref={RuleArn} LockState|unlocked LockConfiguration={LockConfiguration.UnlockDelay}",
			volatile: "LockState",
			create:   calls{"CreateRule * -LockConfiguration LockConfiguration.UnlockDelay={LockConfiguration}"},
			update: append(tagCalls("TagResource", "UntagResource", "ResourceArn={now.RuleArn}"),
				"UpdateRule Identifier={now.Identifier} RetentionPeriod Description| ResourceTags|[] ExcludeResourceTags|[]",
				"LockRule Identifier={now.Identifier} LockConfiguration.UnlockDelay={LockConfiguration} "+
					"if={LockConfiguration}",
				"UnlockRule Identifier={now.Identifier} if={now.LockState=locked} unless={LockConfiguration}"),
			describe: func(j *job) any { return j.with(after(j.value("{id}"), "/"), "GetRule Identifier={item}") },
			details:  calls{"ListTagsForResource ResourceArn={now.RuleArn} as=Tags > Tags"},
			remove:   calls{"DeleteRule Identifier={now.Identifier}"},
		},
	}
}

// modifyVolume sends only what differs. A volume cannot shrink, so a rollback leaves its size.
func modifyVolume(j *job) {
	if j.Previous == nil {
		return
	}
	wanted, change := copyOf(j.given), object{}
	if j.reset(wanted, "VolumeType=gp2 MultiAttachEnabled=false"); wanted["VolumeType"] == "gp3" {
		j.reset(wanted, "Iops=3000 Throughput=125")
	}
	for _, name := range words(j.kind.handled) {
		if j.changed(name) && !stack.Covers(wanted[name], j.now()[name]) && !(name == "Size" && j.RollingBack) {
			set(change, name, wanted[name])
		}
	}
	if len(change) > 0 {
		j.with(change, "ModifyVolume VolumeId={id} *=item")
	}
}

// takeSnapshot makes the snapshot of the policy Snapshot, which it knows again by its description.
func takeSnapshot(j *job) {
	if !j.Snapshot || j.state(j.now()) == "deleting" {
		return
	}
	if !isEmpty(j.now()["Attachments"]) && j.Elapsed < inUseTime { // the snapshot must have the last write
		j.wait("the volume")
	}
	description := "Final snapshot of " + j.LogicalID + " (" + j.StepID + ")"
	snapshot := j.with(description, "DescribeSnapshots "+filter("volume-id", "{id}")+
		" > Snapshots.Description={item}.0")
	if snapshot == nil {
		snapshot = j.with(description, "CreateSnapshot VolumeId={id} Description={item}")
	}
	switch get(snapshot, "State") {
	case "completed":
		j.Notes = append(j.Notes, "Created the snapshot "+text(get(snapshot, "SnapshotId")))
	case "error":
		j.fail("The snapshot %s has failed.", get(snapshot, "SnapshotId"))
	default:
		j.wait("the snapshot")
	}
}
