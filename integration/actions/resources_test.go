package actions

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/harness"
	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/integration/wire"
)

// cloud is a fixture with simulated instances, which makes the resources that requests need.
type cloud struct {
	*fixture
	key, zone string
	names     int
}

func newCloud(t *testing.T) *cloud {
	return newCloudOn(t, harness.Start(t, harness.Options{Args: []string{"--hypervisor", "test"}}))
}

func newCloudOn(t *testing.T, server *harness.Server) *cloud {
	c := &cloud{fixture: connect(t, server)}
	c.user, c.zone = c.newUser(c.root, "walker"), c.server.Region+"a"
	c.key = c.must(c.root, "kms:CreateKey", nil).field("Arn")
	c.must(c.root, "iam:CreateRole", object{"RoleName": "passed", "AssumeRolePolicyDocument": `{"Statement":{
		"Effect":"Allow","Action":"sts:AssumeRole",
		"Principal":{"Service":["autoscaling.amazonaws.com","cloudformation.amazonaws.com",
		"ec2.amazonaws.com","vmie.amazonaws.com"]}}}`})
	c.must(c.root, "iam:AttachRolePolicy",
		object{"RoleName": "passed", "PolicyArn": "arn:aws:iam::aws:policy/AdministratorAccess"})
	c.must(c.root, "iam:CreateInstanceProfile", object{"InstanceProfileName": "passed"})
	c.must(c.root, "iam:AddRoleToInstanceProfile", object{"InstanceProfileName": "passed", "RoleName": "passed"})
	for _, r := range []*wire.Request{{Path: "/disks"}, {Path: "/disks/raw", Body: make([]byte, 512)}} {
		r.Method = "PUT"
		if got := c.send(c.sign(c.root, "s3", r)); got.Status != 200 {
			t.Fatalf("PUT %s returned %d %s, want 200", r.Path, got.Status, got.Body)
		}
	}
	return c
}

func (c *cloud) name() string {
	c.names++
	return fmt.Sprint("name", c.names)
}

// await waits until the response to a call of the root contains a text.
func (c *cloud) await(action string, in object, text string) {
	c.t.Helper()
	testutil.Eventually(c.t, action+" shows "+text, func() bool {
		return strings.Contains(string(c.must(c.root, action, in).Body), text)
	})
}

func (c *cloud) awaitInstance(id, state string) {
	c.await("ec2:DescribeInstances", object{"InstanceIds": []any{id}}, "<name>"+state+"<")
}

// encrypted adds the parameters of encryption to a request, if on is set.
func (c *cloud) encrypted(on bool, in object) object {
	if on {
		in["Encrypted"], in["KmsKeyId"] = true, c.key
	}
	return in
}

func (c *cloud) snapshot(encrypted bool) string {
	in := object{"VolumeSize": 1}
	if encrypted {
		in["Encrypted"], in["KmsKeyArn"] = true, c.key
	}
	id := c.must(c.root, "ebs:StartSnapshot", in).field("SnapshotId")
	c.must(c.root, "ebs:CompleteSnapshot", object{"SnapshotId": id, "ChangedBlocksCount": 0})
	c.await("ec2:DescribeSnapshots", object{"SnapshotIds": []any{id}}, ">completed<")
	return id
}

func rootDisk(ebs object) []any { return []any{object{"DeviceName": "/dev/sda1", "Ebs": ebs}} }

func (c *cloud) image() string {
	return c.must(c.root, "ec2:RegisterImage", object{
		"Name": c.name(), "Architecture": "x86_64", "RootDeviceName": "/dev/sda1",
		"BlockDeviceMappings": rootDisk(object{"SnapshotId": c.snapshot(false)}),
	}).field("imageId")
}

func (c *cloud) volume(encrypted bool) string {
	id := c.must(c.root, "ec2:CreateVolume", c.encrypted(encrypted, object{"Size": 1, "AvailabilityZone": c.zone})).
		field("volumeId")
	c.await("ec2:DescribeVolumes", object{"VolumeIds": []any{id}}, ">available<")
	return id
}

// launch returns the input of RunInstances.
func (c *cloud) launch(encrypted bool) object {
	return object{
		"ImageId": c.image(), "InstanceType": "t3.nano", "MinCount": 1, "MaxCount": 1,
		"Placement":           object{"AvailabilityZone": c.zone},
		"BlockDeviceMappings": rootDisk(c.encrypted(encrypted, object{"VolumeSize": 1})),
	}
}

// instance returns a running instance whose volume has the tag team=finance.
func (c *cloud) instance(encrypted bool) string {
	in := c.launch(encrypted)
	in["TagSpecifications"] = []any{object{"ResourceType": "volume", "Tags": financeTag()}}
	id := c.must(c.root, "ec2:RunInstances", in).field("instanceId")
	c.awaitInstance(id, "running")
	return id
}

func financeTag() []any { return []any{object{"Key": "team", "Value": "finance"}} }

// fleet returns the input of CreateFleet.
func (c *cloud) fleet(overrides object) object {
	name := c.name()
	c.must(c.root, "ec2:CreateLaunchTemplate",
		object{"LaunchTemplateName": name, "LaunchTemplateData": object{"ImageId": c.image()}})
	overrides["InstanceType"] = "t3.nano"
	return object{
		"Type":                        "instant",
		"TargetCapacitySpecification": object{"TotalTargetCapacity": 1, "DefaultTargetCapacityType": "on-demand"},
		"LaunchTemplateConfigs": []any{object{
			"LaunchTemplateSpecification": object{"LaunchTemplateName": name, "Version": "1"},
			"Overrides":                   []any{overrides},
		}},
	}
}

// stored waits for the end of the task that stores an image, and reports whether the task has succeeded.
func (c *cloud) stored(image any) (ok bool) {
	testutil.Eventually(c.t, "the end of the task", func() bool {
		state := c.must(c.root, "ec2:DescribeStoreImageTasks", object{"ImageIds": []any{image}}).field("storeTaskState")
		ok = state == "Completed"
		return state != "InProgress"
	})
	return ok
}

// input makes the resources for a row of the second table in docs/reference/permissions.md, and returns a request that
// succeeds with the rights of that row. when is the second cell of the row.
func (c *cloud) input(action, when string) object {
	c.t.Helper()
	if name, ok := strings.CutPrefix(action, "cloudformation:"); ok {
		return c.stackInput(name)
	}
	role, key, source := when == "with a role", when == "with a key", when == "from an encrypted snapshot"
	encrypted, tagged := when == "with an encrypted volume", when == "with the tags of the source"
	profile, disk := object{"Name": "passed"}, object{"UserBucket": object{"S3Bucket": "disks", "S3Key": "raw"}}
	with := func(on bool, name string, value any, in object) object {
		if on {
			in[name] = value
		}
		return in
	}
	switch action {
	case "iam:AddRoleToInstanceProfile":
		name := c.name()
		c.must(c.root, "iam:CreateInstanceProfile", object{"InstanceProfileName": name})
		return object{"InstanceProfileName": name, "RoleName": "passed"}
	case "ec2:RunInstances":
		return with(role, "IamInstanceProfile", profile, c.launch(key))
	case "ec2:AssociateIamInstanceProfile":
		return object{"InstanceId": c.instance(false), "IamInstanceProfile": profile}
	case "ec2:ReplaceIamInstanceProfileAssociation":
		const associate = "ec2:AssociateIamInstanceProfile"
		id := c.must(c.root, associate, c.input(associate, when)).field("associationId")
		return object{"AssociationId": id, "IamInstanceProfile": profile}
	case "ec2:ImportImage":
		return with(role, "RoleName", "passed", object{"DiskContainers": []any{disk}})
	case "ec2:ImportSnapshot":
		return with(role, "RoleName", "passed", object{"DiskContainer": disk})
	case "ec2:RegisterImage":
		return object{"Name": c.name(), "ImageLocation": "disks/raw"}
	case "ec2:ExportImage":
		return with(role, "RoleName", "passed",
			object{"ImageId": c.image(), "DiskImageFormat": "RAW", "S3ExportLocation": object{"S3Bucket": "disks"}})
	case "ec2:CreateFlowLogs":
		return object{
			"ResourceType": "VPC", "ResourceIds": []any{c.must(c.root, "ec2:DescribeVpcs", object{}).field("vpcId")},
			"TrafficType": "ALL", "LogGroupName": "flows",
			"DeliverLogsPermissionArn": "arn:aws:iam::" + c.account + ":role/passed",
		}
	case "ec2:BundleInstance":
		return object{"InstanceId": c.instance(false),
			"Storage": object{"S3": object{"Bucket": "disks", "Prefix": "a"}}}
	case "ec2:CreateStoreImageTask":
		return object{"ImageId": c.image(), "Bucket": "disks"}
	case "ec2:CreateRestoreImageTask":
		in := c.input("ec2:CreateStoreImageTask", when)
		stored := c.must(c.root, "ec2:CreateStoreImageTask", in).field("objectKey")
		c.stored(in["ImageId"])
		return object{"Bucket": "disks", "ObjectKey": stored, "Name": c.name()}
	case "ec2:CreateFleet":
		return c.fleet(with(role, "IamInstanceProfile", profile, object{}))
	case "ec2:DeleteFleets":
		id := c.must(c.root, "ec2:CreateFleet", c.fleet(object{})).field("fleetId")
		return object{"FleetIds": []any{id}, "TerminateInstances": true}
	case "ec2:ModifyFleet":
		in := c.input("ec2:CreateFleet", when)
		in["Type"] = "maintain"
		return object{"FleetId": c.must(c.root, "ec2:CreateFleet", in).field("fleetId")}
	case "ec2:RequestSpotInstances":
		return object{"LaunchSpecification": with(role, "IamInstanceProfile", profile, object{"ImageId": c.image()})}
	case "ec2:RequestSpotFleet":
		return object{"SpotFleetRequestConfig": object{
			"IamFleetRole":   c.must(c.root, "iam:GetRole", object{"RoleName": "passed"}).field("Arn"),
			"TargetCapacity": 1, "LaunchSpecifications": []any{object{"ImageId": c.image()}},
		}}
	case "ec2:ModifySpotFleetRequest", "ec2:CancelSpotFleetRequests":
		id := c.must(c.root, "ec2:RequestSpotFleet", c.input("ec2:RequestSpotFleet", when)).field("spotFleetRequestId")
		c.await("ec2:DescribeSpotFleetInstances", object{"SpotFleetRequestId": id}, "<instanceId>")
		if action == "ec2:ModifySpotFleetRequest" {
			return object{"SpotFleetRequestId": id}
		}
		return object{"SpotFleetRequestIds": []any{id}, "TerminateInstances": true}
	case "autoscaling:CreateLaunchConfiguration":
		return object{"LaunchConfigurationName": c.name(), "ImageId": c.image(), "InstanceType": "t3.nano",
			"IamInstanceProfile": "passed"}
	case "autoscaling:CreateAutoScalingGroup":
		name := c.name()
		c.must(c.root, "ec2:CreateLaunchTemplate", object{"LaunchTemplateName": name,
			"LaunchTemplateData": object{"ImageId": c.image(), "IamInstanceProfile": profile}})
		return object{"AutoScalingGroupName": name, "LaunchTemplate": object{"LaunchTemplateName": name},
			"MinSize": 0, "MaxSize": 1, "AvailabilityZones": []any{c.zone}}
	case "autoscaling:UpdateAutoScalingGroup":
		in := c.input("autoscaling:CreateAutoScalingGroup", when)
		c.must(c.root, "autoscaling:CreateAutoScalingGroup", in)
		return in
	case "autoscaling:StartInstanceRefresh":
		group := c.input("autoscaling:UpdateAutoScalingGroup", when)
		return object{"AutoScalingGroupName": group["AutoScalingGroupName"],
			"DesiredConfiguration": object{"LaunchTemplate": group["LaunchTemplate"]}}
	case "autoscaling:PutLifecycleHook":
		return object{
			"AutoScalingGroupName": c.input("autoscaling:UpdateAutoScalingGroup", when)["AutoScalingGroupName"],
			"LifecycleHookName":    "h", "LifecycleTransition": "autoscaling:EC2_INSTANCE_LAUNCHING",
			"NotificationTargetARN": c.must(c.root, "sns:CreateTopic", object{"Name": "t"}).field("TopicArn"),
			"RoleARN":               c.must(c.root, "iam:GetRole", object{"RoleName": "passed"}).field("Arn"),
		}
	case "autoscaling:AttachInstances":
		group := c.input("autoscaling:UpdateAutoScalingGroup", when)
		return object{"AutoScalingGroupName": group["AutoScalingGroupName"], "InstanceIds": []any{c.instance(false)}}
	case "dlm:CreateLifecyclePolicy":
		return object{
			"ExecutionRoleArn": c.must(c.root, "iam:GetRole", object{"RoleName": "passed"}).field("Arn"),
			"Description":      "d", "State": "DISABLED", "PolicyDetails": object{
				"ResourceTypes": []any{"VOLUME"}, "TargetTags": financeTag(), "Schedules": []any{object{
					"CreateRule": object{"Interval": 1, "IntervalUnit": "HOURS"}, "RetainRule": object{"Count": 1},
				}},
			},
		}
	case "dlm:UpdateLifecyclePolicy":
		const create = "dlm:CreateLifecyclePolicy"
		return object{"PolicyId": c.must(c.root, create, c.input(create, when)).field("PolicyId")}
	case "ec2:EnableFastLaunch":
		return object{"ImageId": c.image()}
	case "ec2:DeregisterImage":
		return object{"ImageId": c.image(), "DeleteAssociatedSnapshots": true}
	case "ec2:CopyImage":
		id := c.image()
		c.must(c.root, "ec2:CreateTags", object{"Resources": []any{id}, "Tags": financeTag()})
		return c.encrypted(key,
			object{"SourceImageId": id, "SourceRegion": c.server.Region, "Name": c.name(), "CopyImageTags": tagged})
	case "ec2:CreateSnapshots":
		return with(tagged, "CopyTagsFromSource", "volume",
			object{"InstanceSpecification": object{"InstanceId": c.instance(encrypted)}})
	case "ec2:CreateVolume":
		return c.encrypted(key, object{"SnapshotId": c.snapshot(source), "AvailabilityZone": c.zone})
	case "ec2:CopySnapshot":
		return c.encrypted(key, object{"SourceSnapshotId": c.snapshot(source), "SourceRegion": c.server.Region})
	case "ebs:StartSnapshot":
		return object{"VolumeSize": 1, "Encrypted": true, "KmsKeyArn": c.key}
	case "ec2:AttachVolume":
		return object{"InstanceId": c.instance(false), "VolumeId": c.volume(encrypted), "Device": "/dev/sdf"}
	case "ec2:StartInstances":
		id := c.instance(encrypted)
		c.must(c.root, "ec2:StopInstances", object{"InstanceIds": []any{id}, "Force": true})
		c.awaitInstance(id, "stopped")
		return object{"InstanceIds": []any{id}}
	case "ec2:CreateSnapshot":
		return object{"VolumeId": c.volume(encrypted)}
	case "ec2:CreateImage":
		return object{"InstanceId": c.instance(encrypted), "Name": c.name(), "NoReboot": true}
	}
	c.t.Fatalf("docs/reference/permissions.md lists %s %s, but cloud.input has no request for that", action, when)
	return nil
}

// stackInput returns a request with a role, for a stack whose status allows the action.
func (c *cloud) stackInput(action string) object {
	name := c.name()
	body := func(value string) string {
		return "Resources: {P: {Type: 'AWS::SSM::Parameter', Properties: {Type: String, Name: " + name + ", Value: " +
			value + "}}}"
	}
	in := object{"StackName": name, "RoleARN": "arn:aws:iam::" + c.account + ":role/passed"}
	await := func(status string) { c.await("cloudformation:DescribeStacks", object{"StackName": name}, status) }
	if action != "CreateStack" {
		c.must(c.root, "cloudformation:CreateStack", object{"StackName": name, "TemplateBody": body("a")})
		await("CREATE_COMPLETE")
	}
	switch action {
	case "CreateStack", "UpdateStack":
		in["TemplateBody"] = body("b")
	case "CreateChangeSet":
		in["TemplateBody"], in["ChangeSetName"] = body("b"), name
	case "RollbackStack", "ContinueUpdateRollback": // a parameter that is gone fails the update and its rollback
		c.must(c.root, "ssm:DeleteParameter", object{"Name": name})
		c.must(c.root, "cloudformation:UpdateStack", object{
			"StackName": name, "TemplateBody": body("a, Tags: {a: b}"), "DisableRollback": action == "RollbackStack",
		})
		await("_FAILED<")
	}
	return in
}
