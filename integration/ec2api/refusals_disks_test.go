package ec2api

import (
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/integration/wire"
)

// made sends a request that must succeed, and returns the text of an element of the response.
func (f *fixture) made(who *wire.Signer, form, element string) string {
	f.t.Helper()
	reply, a := f.ask(f.t, who, "Action="+f.fill(f.t, form))
	if a.Code != "" {
		f.t.Fatalf("%s returned %s, want success", form, reply.Body)
	}
	_, rest, _ := strings.Cut(string(reply.Body), "<"+element+">")
	text, _, _ := strings.Cut(rest, "<")
	return text
}

// shows waits until an element of the response has the wanted text.
func (f *fixture) shows(who *wire.Signer, form, element, want string) {
	f.t.Helper()
	for deadline := time.Now().Add(time.Minute); ; time.Sleep(20 * time.Millisecond) {
		got := f.made(who, form, element)
		if got == want {
			return
		}
		if time.Now().After(deadline) {
			f.t.Fatalf("%s: %s is %q, not %q", form, element, got, want)
		}
	}
}

func (f *fixture) volume(who *wire.Signer, name, form string) {
	f.t.Helper()
	f.names[name] = f.made(who, "CreateVolume&"+form, "volumeId")
	f.shows(who, "DescribeVolumes&VolumeId.1={"+name+"}", "status", "available")
}

func (f *fixture) snapshot(who *wire.Signer, name, volume string) {
	f.t.Helper()
	f.names[name] = f.made(who, "CreateSnapshot&VolumeId={"+volume+"}", "snapshotId")
	f.shows(who, "DescribeSnapshots&SnapshotId.1={"+name+"}", "status", "completed")
}

const (
	inZone   = "AvailabilityZone=us-east-1a"
	rootFrom = "BlockDeviceMapping.1.DeviceName=/dev/sda1&BlockDeviceMapping.1.Ebs.SnapshotId="
	toAll    = "&CreateVolumePermission.Add.1.Group=all"
)

// disks adds volumes and snapshots of each kind.
func (f *fixture) disks() {
	f.t.Helper()
	f.volume(f.owner, "data", inZone+"&Size=2&ClientToken=data")
	f.volume(f.owner, "far", "AvailabilityZone=us-east-1b&Size=1&Encrypted=true")
	f.volume(f.eve, "eve.volume", inZone+"&Size=1")
	f.snapshot(f.eve, "eve.snapshot", "eve.volume")
	f.snapshot(f.owner, "sealed", "far")
	for _, name := range []string{"snapshot", "locked", "archived", "used"} {
		f.snapshot(f.owner, name, "data")
	}
	f.made(f.owner, "LockSnapshot&SnapshotId={locked}&LockMode=compliance&LockDuration=5", "")
	f.made(f.owner, "ModifySnapshotTier&SnapshotId={archived}&StorageTier=archive", "")
	f.names["registered"] = f.made(f.owner, "RegisterImage&Name=registered&"+rootFrom+"{used}", "imageId")
	f.made(f.owner, "AttachVolume&VolumeId={data}&InstanceId={running}&Device=/dev/sdk", "")
	f.shows(f.owner, "DescribeVolumes&VolumeId.1={data}&Filter.1.Name=attachment.status&Filter.1.Value.1=attached",
		"volumeId", f.names["data"])
	f.made(f.owner, "ModifyVolume&VolumeId={far}&Size=2", "")
	f.shows(f.owner, "DescribeVolumesModifications", "modificationState", "completed")
	f.names["tomorrow"] = time.Now().UTC().Add(24 * time.Hour).Format(time.RFC3339)
}

const (
	exportTo      = "&DiskImageFormat=VMDK&S3ExportLocation.S3Bucket="
	restoreStored = "Bucket={bucket}&ObjectKey={stored}&Name=restored"
)

var diskRefusals = map[string]refusals{
	"CreateVolume": {good: inZone + "&SnapshotId={snapshot}", rows: rows(badTags(inZone+"&Size=1", "volume"), []bad{
		{"AvailabilityZone=moon-1a&Size=1", "InvalidZone.NotFound", ""},
		{inZone + "&Size=0", "InvalidParameterValue", ""},
		{inZone + "&Size=16385", "InvalidParameterValue", "too large"},
		{inZone + "&Size=1&SnapshotId={snapshot}", "InvalidParameterValue", "smaller than snapshot"},
		{inZone + "&SnapshotId={archived}", "IncorrectState", "archived"},
		{inZone + "&Size=4&VolumeType=io1", "InvalidParameterCombination", "iops must be specified"},
		{inZone + "&Size=4&MultiAttachEnabled=true", "InvalidParameterCombination", "gp2"},
		{inZone + "&Size=4&VolumeInitializationRate=100", "InvalidParameterCombination", ""},
		{inZone + "&SnapshotId={snapshot}&VolumeInitializationRate=99", "InvalidParameterValue", ""},
		{inZone + "&Size=1&KmsKeyId=alias/aws/ebs", "InvalidParameterDependency", ""},
		{inZone + "&Size=1&Encrypted=true&KmsKeyId=alias/none", "InvalidKMSKey.NotFound", ""},
		{inZone + "&Size=1&ClientToken=data", "IdempotentParameterMismatch", ""},
	})},
	"AttachVolume": {good: "VolumeId={free}&InstanceId={running}&Device=/dev/sdf", rows: []bad{
		{"VolumeId={free}&InstanceId={running}&Device=sdk", "InvalidParameterValue", "already in use"},
		{"VolumeId={free}&InstanceId={running}&Device=/dev/null", "InvalidParameterValue",
			"not a valid EBS device name"},
		{"VolumeId={free}&InstanceId={gone}&Device=/dev/sdf", "IncorrectState", ""},
		{"VolumeId={data}&InstanceId={stopped}&Device=/dev/sdf", "VolumeInUse", ""},
		{"VolumeId={far}&InstanceId={running}&Device=/dev/sdf", "InvalidVolume.ZoneMismatch", ""},
	}},
	"DetachVolume": {good: "VolumeId={data}&?InstanceId={running}", rows: []bad{
		{"VolumeId={free}", "IncorrectState", "is in the 'available' state"},
		{"VolumeId={volume}", "IncorrectState", "Unable to detach root volume"},
		{"VolumeId={data}&InstanceId={stopped}", "InvalidAttachment.NotFound", ""},
		{"VolumeId={data}&Device=/dev/sdf", "InvalidAttachment.NotFound", ""},
	}},
	"ModifyVolume": {good: "VolumeId={data}&Size=3", missing: map[string]string{"Size": "InvalidParameterValue"},
		rows: []bad{
			{"VolumeId={data}&Size=1", "InvalidParameterValue", "cannot be smaller"},
			{"VolumeId={data}&MultiAttachEnabled=true", "UnsupportedOperation", ""},
			{"VolumeId={data}&Iops=3000", "InvalidParameterCombination", ""},
			{"VolumeId={volume}&VolumeType=sc1&Size=125", "InvalidParameterValue", "root volume"},
			{"VolumeId={data}&VolumeType=st1", "InvalidParameterValue", ""},
		}},
	"DescribeVolumesModifications": {
		good: "?VolumeId.1={far}", absent: map[string]string{"*": "InvalidVolumeModification.NotFound"},
		rows: badPages("0", "-1"),
	},
	"ModifyVolumeAttribute": {
		good:    "VolumeId={data}&AutoEnableIO.Value=true",
		missing: map[string]string{"AutoEnableIO.Value": "InvalidParameterCombination"},
	},
	"EnableVolumeIO": {good: "VolumeId={data}"},

	"CreateSnapshot": {good: "VolumeId={data}", rows: rows(badTags("VolumeId={data}", "snapshot"), []bad{
		{"VolumeId={data}&Description=" + strings.Repeat("d", 256), "InvalidParameterValue", ""},
	})},
	"CreateSnapshots": {good: "InstanceSpecification.InstanceId={running}",
		rows: rows(badTags("InstanceSpecification.InstanceId={running}", "snapshot"), []bad{
			{"InstanceSpecification.InstanceId={gone}", "IncorrectInstanceState", ""},
			{"InstanceSpecification.InstanceId={stopped}&InstanceSpecification.ExcludeBootVolume=true",
				"InvalidParameterValue", ""},
			{"InstanceSpecification.InstanceId={running}&InstanceSpecification.ExcludeDataVolumeId.1={volume}",
				"InvalidParameterValue", ""},
		})},
	"CopySnapshot": {good: "SourceSnapshotId={snapshot}&SourceRegion=us-east-1",
		rows: rows(badTags("SourceSnapshotId={snapshot}&SourceRegion=us-east-1", "snapshot"), []bad{
			{"SourceSnapshotId={archived}&SourceRegion=us-east-1", "IncorrectState", ""},
		})},
	"ImportSnapshot": {good: "DiskContainer.Url=s3://{disk}",
		rows: rows(badTags("DiskContainer.Url=s3://{disk}", "import-snapshot-task"), []bad{
			{"DiskContainer.Url=https://example.com/disk.raw", "UnsupportedOperation", ""},
			{"DiskContainer.Url=s3://no-such-bucket/key", "InvalidParameter", ""},
		})},
	"DescribeImportSnapshotTasks": {
		rows: append(badPages("0", "-1"), bad{
			"ImportTaskId.1=import-snap-0123456789abcdef0", "InvalidConversionTaskId.Malformed", "",
		}),
	},
	"DeleteSnapshot": {good: "SnapshotId={snapshot}", rows: []bad{
		{"SnapshotId={used}", "InvalidSnapshot.InUse", "is currently in use by ami-"},
		{"SnapshotId={locked}", "SnapshotLocked", ""},
	}},
	"DescribeSnapshots": {
		good: "?SnapshotId.1={snapshot}",
		rows: append(badPages("-2", "-1"), bad{"Owner.1=me", "InvalidUserID.Malformed", ""}),
	},
	"DescribeSnapshotAttribute": {good: "SnapshotId={snapshot}&Attribute=createVolumePermission", rows: []bad{
		{"SnapshotId={snapshot}&Attribute=colour", "InvalidParameterValue", ""},
	}},
	"ModifySnapshotAttribute": {good: "SnapshotId={snapshot}" + toAll, missing: map[string]string{
		"CreateVolumePermission.Add.1.Group": "InvalidParameterCombination",
	}, rows: []bad{
		{"SnapshotId={snapshot}&Attribute=productCodes" + toAll, "InvalidParameterValue", ""},
		{"SnapshotId={sealed}" + toAll, "OperationNotPermitted", ""},
		{"SnapshotId={sealed}&OperationType=add&UserId.1=123456789012", "OperationNotPermitted", "default key"},
		{"SnapshotId={snapshot}&OperationType=add&UserId.1=me", "InvalidAMIAttributeItemValue", ""},
	}},
	"ResetSnapshotAttribute": {good: "SnapshotId={snapshot}&Attribute=createVolumePermission", rows: []bad{
		{"SnapshotId={snapshot}&Attribute=colour", "InvalidParameterValue", ""},
	}},
	"LockSnapshot": {good: "SnapshotId={locked}&LockMode=compliance&LockDuration=6",
		missing: map[string]string{"LockDuration": "InvalidParameterCombination"}, rows: []bad{
			{"SnapshotId={locked}&LockMode=compliance&LockDuration=4", "SnapshotLocked", ""},
			{"SnapshotId={locked}&LockMode=governance&LockDuration=6", "SnapshotLocked", ""},
			{"SnapshotId={locked}&LockMode=compliance&LockDuration=6&CoolOffPeriod=1", "SnapshotLocked", ""},
			{"SnapshotId={snapshot}&LockMode=governance&ExpirationDate=2020-01-01T00:00:00Z", "InvalidParameterValue",
				""},
		}},
	"UnlockSnapshot": {
		good: "SnapshotId={snapshot}", rows: []bad{{"SnapshotId={locked}", "SnapshotLocked", ""}},
	},
	"DescribeLockedSnapshots": {good: "?SnapshotId.1={locked}", rows: badPages("0", "-1")},
	"ModifySnapshotTier": {
		good: "SnapshotId={snapshot}", rows: []bad{{"SnapshotId={used}", "InvalidSnapshot.InUse", ""}},
	},
	"RestoreSnapshotTier": {good: "SnapshotId={archived}&PermanentRestore=true",
		missing: map[string]string{"PermanentRestore": "InvalidParameterCombination"}, rows: []bad{
			{"SnapshotId={snapshot}&PermanentRestore=true", "IncorrectState", ""},
			{"SnapshotId={archived}&TemporaryRestoreDays=181", "InvalidParameterValue", ""},
		}},
	"DescribeSnapshotTierStatus": {rows: badPages("0", "-1")},
	"EnableFastSnapshotRestores": {
		good: "SourceSnapshotId.1={snapshot}&AvailabilityZone.1=us-east-1a", absent: map[string]string{"*": ""},
	},
	"DisableFastSnapshotRestores": {
		good: "SourceSnapshotId.1={snapshot}&AvailabilityZone.1=us-east-1a", absent: map[string]string{"*": ""},
	},
	"DescribeFastSnapshotRestores": {rows: badPages("-1", "201")},

	"CreateImage": {good: "InstanceId={running}&Name=made",
		rows: rows(badTags("InstanceId={running}&Name=made", "image"), []bad{
			{"InstanceId={gone}&Name=made", "InvalidParameterValue", "Instance is not in state"},
			{"InstanceId={running}&Name=registered", "InvalidAMIName.Duplicate", ""},
			{"InstanceId={running}&Name=a*b", "InvalidAMIName.Malformed", ""},
			{"InstanceId={running}&Name=made&" + rootFrom + "{snapshot}", "InvalidBlockDeviceMapping", ""},
			{"InstanceId={running}&Name=made&BlockDeviceMapping.1.DeviceName=/dev/sdk&BlockDeviceMapping.1.Ebs.VolumeSize=1", "InvalidBlockDeviceMapping", "smaller"},
			{"InstanceId={running}&Name=made&BlockDeviceMapping.1.DeviceName=/dev/sdf&BlockDeviceMapping.1.Ebs.SnapshotId={eve.snapshot}", "InvalidSnapshot.NotFound", ""},
		})},
	"CopyImage": {good: "SourceImageId={image}&SourceRegion=us-east-1&Name=copy",
		rows: rows(badTags("SourceImageId={image}&SourceRegion=us-east-1&Name=copy", "image"), []bad{
			{"SourceImageId={image}&SourceRegion=us-east-1&Name=registered", "InvalidAMIName.Duplicate", ""},
		})},
	"ExportImage": {good: "ImageId={registered}" + exportTo + "{bucket}",
		rows: rows(badTags("ImageId={registered}"+exportTo+"{bucket}", "export-image-task"), []bad{
			{"ImageId={registered}" + exportTo + "no-such-bucket", "InvalidParameter", ""},
			{"ImageId={secret}" + exportTo + "{bucket}", "NotExportable", ""},
		})},
	"BundleInstance": {good: "InstanceId={running}&?Storage.S3.Bucket={bucket}&?Storage.S3.Prefix=a", rows: []bad{
		{"InstanceId={running}", "MissingParameter", ""},
		{"InstanceId={running}&Storage.S3.Bucket=no-such-bucket&Storage.S3.Prefix=a", "InvalidParameter", ""},
		{"InstanceId={running}&Storage.S3.Bucket={bucket}&Storage.S3.Prefix=a/", "InvalidParameterValue", ""},
	}},
	"DescribeBundleTasks": {rows: []bad{{"BundleId.1=bun-12345678", "InvalidBundleID.NotFound", ""}}},
	"CancelBundleTask":    {good: "BundleId=bun-12345678", dry: "InvalidBundleID.NotFound"},
	"ImportVolume": {good: "AvailabilityZone=us-east-1a&Volume.Size=1" + importFrom, rows: []bad{
		{"AvailabilityZone=us-east-1a&Volume.Size=0" + importFrom, "InvalidParameterValue", ""},
		{"AvailabilityZone=nowhere&Volume.Size=1" + importFrom, "InvalidZone.NotFound", ""},
	}},
	"DescribeConversionTasks": {rows: []bad{{"ConversionTaskId.1=a", "InvalidConversionTaskId.Malformed", ""}}},
	"CancelConversionTask": {good: "ConversionTaskId=import-vol-12345678",
		dry: "InvalidConversionTaskId.Malformed"},
	"DescribeExportImageTasks": {rows: badPages("0", "501")},
	"CancelExportTask": {good: "ExportTaskId=export-ami-0123456789abcdef0", rows: []bad{
		{"ExportTaskId=export-ami-0123456789abcdef0", "InvalidExportTaskID.NotFound", ""},
		{"ExportTaskId={registered}", "InvalidExportTaskID.Malformed", ""},
	}},
	"CreateStoreImageTask": {good: "ImageId={secret}&Bucket={bucket}"},
	"DescribeStoreImageTasks": {
		good: "?ImageId.1={registered}", absent: map[string]string{"*": ""}, rows: badPages("0", "201"),
	},
	"CreateRestoreImageTask": {good: restoreStored, missing: map[string]string{"Name": "InvalidAMIName.Duplicate"},
		rows: rows(badTags(restoreStored, "image"), []bad{
			{"Bucket={bucket}&ObjectKey=none", "InvalidParameter", ""},
		})},
	"EnableImage":  {good: "ImageId={image}"},
	"DisableImage": {good: "ImageId={image}"},
	"EnableImageDeprecation": {good: "ImageId={image}&DeprecateAt={tomorrow}", rows: []bad{
		{"ImageId={image}&DeprecateAt=2020-01-01T00:00:00Z", "InvalidParameterValue", ""},
	}},
	"DisableImageDeprecation": {good: "ImageId={image}"},

	"ListImagesInRecycleBin":        {good: "?ImageId.1={recycledimage}", rows: badPages("0", "-1")},
	"RestoreImageFromRecycleBin":    {good: "ImageId={recycledimage}"},
	"ListSnapshotsInRecycleBin":     {good: "?SnapshotId.1={recycledsnapshot}", rows: badPages("0", "-1")},
	"RestoreSnapshotFromRecycleBin": {good: "SnapshotId={recycledsnapshot}"},
	"ListVolumesInRecycleBin":       {good: "?VolumeId.1={recycledvolume}", rows: badPages("0", "-1")},
	"RestoreVolumeFromRecycleBin":   {good: "VolumeId={recycledvolume}"},

	"GetEbsEncryptionByDefault":     {},
	"EnableEbsEncryptionByDefault":  {},
	"DisableEbsEncryptionByDefault": {},
	"GetEbsDefaultKmsKeyId":         {},
	"ModifyEbsDefaultKmsKeyId": {
		good: "KmsKeyId=alias/aws/ebs", rows: []bad{{"KmsKeyId=alias/none", "InvalidKMSKey.NotFound", ""}},
	},
	"ResetEbsDefaultKmsKeyId":           {},
	"GetSnapshotBlockPublicAccessState": {},
	"EnableSnapshotBlockPublicAccess": {
		good: "State=block-all-sharing", rows: []bad{{"State=unblocked", "InvalidParameterValue", ""}},
	},
	"DisableSnapshotBlockPublicAccess": {},
	"GetImageBlockPublicAccessState":   {},
	"EnableImageBlockPublicAccess":     {good: "ImageBlockPublicAccessState=block-new-sharing"},
	"DisableImageBlockPublicAccess":    {},
}

type diskStep struct {
	who        *wire.Signer
	form, want string // want is an error code, or element=text
}

func (f *fixture) steps(all []diskStep) {
	t := f.t
	t.Helper()
	for _, step := range all {
		if element, text, ok := strings.Cut(f.fill(t, step.want), "="); ok {
			f.shows(step.who, step.form, element, text)
		} else if _, a := f.ask(t, step.who, "Action="+f.fill(t, step.form)); a.Code != step.want {
			t.Fatalf("%s: %q (%s), want %q", step.form, a.Code, a.Message, step.want)
		}
	}
}

const importFrom = "&Image.Format=RAW&Image.Bytes=512&Image.ImportManifestUrl=http://localhost/disks/manifest"
