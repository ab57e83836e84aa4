package provider

import (
	"crypto/rand"

	"github.com/aureole-cloud/aureole/core/base/ids"
)

// volumeTypes declares the EBS, DLM and Recycle Bin resource types, in the call notation of doc.go.
func volumeTypes() resources {
	return resources{
		"AWS::EC2::Volume": volumeResource(),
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
				// The unblocked state counts as a resource that does not exist.
				return without(j.do("GetSnapshotBlockPublicAccessState"), object{"State": "unblocked"}, "State")
			},
		},
		"AWS::DLM::LifecyclePolicy": {
			service: "dlm", newID: func(*job) string { return ids.New("policy") },
			view:    "Arn={PolicyArn} -DefaultPolicy",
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
			service: "rbin", newID: func(*job) string { return rand.Text()[:11] }, refused: "Status=available",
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
