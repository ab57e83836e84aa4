"""Rules of the Recycle Bin and what they retain."""
import boto3
from botocore.exceptions import ClientError

ec2, rbin = boto3.client("ec2"), boto3.client("rbin")
SOON = {"Delay": 0.1, "MaxAttempts": 600}
KEEP = [{"Key": "keep", "Value": "yes"}]


def refused(code, call, **args):
    try:
        call(**args)
    except ClientError as e:
        assert e.response["Error"]["Code"] == code, e
    else:
        raise AssertionError(f"{call.__name__} {args} succeeded")


def days(n):
    return {"RetentionPeriodValue": n, "RetentionPeriodUnit": "DAYS"}


def lock(n):
    return {"UnlockDelay": {"UnlockDelayValue": n, "UnlockDelayUnit": "DAYS"}}


rules = [rbin.create_rule(ResourceType=t, RetentionPeriod=days(1), ResourceTags=[{"ResourceTagKey": "keep"}], Tags=KEEP)
         for t in ("EBS_SNAPSHOT", "EBS_VOLUME", "EC2_IMAGE")]
rule, arn = rules[0]["Identifier"], rules[0]["RuleArn"]
rbin.update_rule(Identifier=rule, RetentionPeriod=days(3))
rbin.tag_resource(ResourceArn=arn, Tags=[{"Key": "a", "Value": "b"}])
rbin.untag_resource(ResourceArn=arn, TagKeys=["none", "keep"])
assert rbin.list_tags_for_resource(ResourceArn=arn)["Tags"] == [{"Key": "a", "Value": "b"}]
assert [r["Identifier"] for r in rbin.list_rules(ResourceType="EBS_SNAPSHOT")["Rules"]] == [rule]
refused("ValidationException", rbin.create_rule, ResourceType="EBS_VOLUME", RetentionPeriod=days(8))
refused("ValidationException", rbin.lock_rule, Identifier=rule, LockConfiguration=lock(7))

volume = ec2.create_volume(AvailabilityZone="us-east-1a", Size=1)["VolumeId"]
ec2.get_waiter("volume_available").wait(VolumeIds=[volume], WaiterConfig=SOON)
snapshot, untagged = (ec2.create_snapshot(VolumeId=volume)["SnapshotId"] for _ in range(2))
ec2.get_waiter("snapshot_completed").wait(SnapshotIds=[snapshot, untagged], WaiterConfig=SOON)
image = ec2.register_image(Name="recycled", BlockDeviceMappings=[{"DeviceName": "/dev/sda1", "Ebs": {"SnapshotId": snapshot}}])["ImageId"]
ec2.create_tags(Resources=[volume, snapshot, image], Tags=KEEP)
ec2.delete_snapshot(SnapshotId=untagged)
ec2.delete_volume(VolumeId=volume)
ec2.deregister_image(ImageId=image, DeleteAssociatedSnapshots=True)

(kept,) = ec2.list_snapshots_in_recycle_bin()["Snapshots"]
assert kept["SnapshotId"] == snapshot and (kept["RecycleBinExitTime"] - kept["RecycleBinEnterTime"]).days == 3, kept
assert [i["ImageId"] for i in ec2.list_images_in_recycle_bin()["Images"]] == [image]
assert [v["VolumeId"] for v in ec2.list_volumes_in_recycle_bin()["Volumes"]] == [volume]
refused("InvalidVolume.NotFound", ec2.describe_volumes, VolumeIds=[volume])
refused("InvalidVolume.NotFound", ec2.create_snapshot, VolumeId=volume)
refused("InvalidSnapshot.NotFound", ec2.delete_snapshot, SnapshotId=snapshot)
refused("InvalidAMIID.NotFound", ec2.deregister_image, ImageId=image)
refused("InvalidSnapshot.NotFound", ec2.restore_image_from_recycle_bin, ImageId=image)
ec2.restore_snapshot_from_recycle_bin(SnapshotId=snapshot)
ec2.restore_image_from_recycle_bin(ImageId=image)
ec2.restore_volume_from_recycle_bin(VolumeId=volume)
assert ec2.describe_images(ImageIds=[image])["Images"][0]["Tags"] == KEEP
refused("InvalidSnapshot.InUse", ec2.delete_snapshot, SnapshotId=snapshot)

snapshot = ec2.create_snapshot(VolumeId=volume, TagSpecifications=[{"ResourceType": "snapshot", "Tags": KEEP}])["SnapshotId"]
ec2.get_waiter("snapshot_completed").wait(SnapshotIds=[snapshot], WaiterConfig=SOON)
ec2.delete_snapshot(SnapshotId=snapshot)
ec2.delete_volume(VolumeId=volume)
ec2.deregister_image(ImageId=image)
for r in rules:
    rbin.delete_rule(Identifier=r["Identifier"])
refused("ResourceNotFoundException", rbin.get_rule, Identifier=rule)

rule = rbin.create_rule(ResourceType="EC2_IMAGE", RetentionPeriod=days(2), LockConfiguration=lock(30))["Identifier"]
refused("ConflictException", rbin.update_rule, Identifier=rule, RetentionPeriod=days(1))
assert rbin.unlock_rule(Identifier=rule)["LockState"] == "pending_unlock"
refused("ConflictException", rbin.delete_rule, Identifier=rule)
refused("ConflictException", rbin.lock_rule, Identifier=rule, LockConfiguration=lock(7))
