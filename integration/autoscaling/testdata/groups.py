"""Runs a group from a launch configuration by boto3. The argument is the ID of an image."""
import base64
import sys
import time

import boto3

scaling, ec2 = boto3.client("autoscaling"), boto3.client("ec2")
web = {"AutoScalingGroupName": "web"}

settings = dict(
    LaunchConfigurationName="c", ImageId=sys.argv[1], InstanceType="t3.nano", SecurityGroups=["default"],
    AssociatePublicIpAddress=False, SpotPrice="0.5", MetadataOptions={"HttpTokens": "required"},
    BlockDeviceMappings=[{"DeviceName": "/dev/sdf", "Ebs": {"VolumeSize": 3}}, {"DeviceName": "/dev/sdg", "NoDevice": True}],
)
scaling.create_launch_configuration(UserData="hello", **settings)
[shown] = scaling.describe_launch_configurations()["LaunchConfigurations"]
assert {name: shown[name] for name in settings} == settings, shown
try:
    scaling.create_launch_configuration(**settings)
    sys.exit("a name was accepted twice")
except scaling.exceptions.AlreadyExistsFault:
    pass

scaling.create_auto_scaling_group(LaunchConfigurationName="c", MinSize=1, MaxSize=2, AvailabilityZones=["us-east-1b"], **web)
while [m["LifecycleState"] for m in scaling.describe_auto_scaling_instances()["AutoScalingInstances"]] != ["InService"]:
    time.sleep(0.1)
[instance] = ec2.describe_instances()["Reservations"][0]["Instances"]
assert instance["InstanceLifecycle"] == "spot" and instance["MetadataOptions"]["HttpTokens"] == "required", instance
assert instance["Placement"]["AvailabilityZone"] == "us-east-1b" and "PublicIpAddress" not in instance, instance
assert instance["BlockDeviceMappings"][-1]["DeviceName"] == "/dev/sdf", instance
data = ec2.describe_instance_attribute(InstanceId=instance["InstanceId"], Attribute="userData")["UserData"]["Value"]
assert data == shown["UserData"] and base64.b64decode(data) == b"hello", data

failed = scaling.batch_put_scheduled_update_group_action(ScheduledUpdateGroupActions=[
    {"ScheduledActionName": "good", "Recurrence": "0 8 * * MON-FRI", "MinSize": 2},
    {"ScheduledActionName": "bad", "Recurrence": "often", "MinSize": 2},
], **web)["FailedScheduledUpdateGroupActions"]
assert [f["ScheduledActionName"] for f in failed] == ["bad"], failed
failed = scaling.batch_delete_scheduled_action(ScheduledActionNames=["good", "bad"], **web)["FailedScheduledActions"]
assert [f["ScheduledActionName"] for f in failed] == ["bad"], failed

scaling.delete_auto_scaling_group(ForceDelete=True, **web)
scaling.delete_launch_configuration(LaunchConfigurationName="c")
