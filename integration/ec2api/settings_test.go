package ec2api

import (
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/wire"
)

// Options, defaults and protections have their effect, and policies see them in every form of a request.
func TestSettingsHaveTheirEffect(t *testing.T) {
	s := startTest(t)
	f := &fixture{t: t, s: s, names: map[string]string{}}
	f.owner = &wire.Signer{Access: s.AccessKey, Secret: s.SecretKey, Region: s.Region, Service: "ec2"}
	f.names["account"] = accountOf(t, f.owner, s)
	f.eve, f.nobody = f.user("eve", ""), f.user("nobody", f.names["account"])
	f.image()
	f.object()
	for name, test := range map[string]func(*fixture){
		"lists": onlyMemberOfAListNeedsNoNumber, "options": optionsOfAnInstanceChange,
		"metadata": launchesGetTheMetadataDefaults, "protection": protectedImageStays,
		"organization": imageIsSharedWithTheOrganization, "template": templateDataCopiesAnInstance,
		"fleet": fleetOnDemandTakesSpotOptions, "alias": templateShowsTheImageOfItsParameter,
		"import": importIsEncryptedOnRequest,
	} {
		t.Run(name, func(t *testing.T) {
			own := *f
			own.t = t
			test(&own)
		})
	}
}

const launchOne = "RunInstances&ImageId={image}&MinCount=1&MaxCount=1&InstanceType=m5.xlarge"

// returns checks the elements of a response. Each of want is "element=text", where no text means no element.
func (f *fixture) returns(who *wire.Signer, form string, want ...string) {
	f.t.Helper()
	reply, a := f.ask(f.t, who, "Action="+f.fill(f.t, form))
	for _, pair := range want {
		element, text, _ := strings.Cut(f.fill(f.t, pair), "=")
		_, rest, _ := strings.Cut(string(reply.Body), "<"+element+">")
		if got, _, _ := strings.Cut(rest, "<"); got != text {
			f.t.Errorf("%s: %s is %q, want %q", form, element, got, text)
		}
	}
	if a.Code != "" {
		f.t.Fatalf("%s returned %s, want success", form, reply.Body)
	}
}

func (f *fixture) failsWith(who *wire.Signer, form, code string) {
	f.t.Helper()
	action, rest, _ := strings.Cut(f.fill(f.t, form), "&")
	f.refuses(f.t, who, action, rest, 0, bad{code: code})
}

func onlyMemberOfAListNeedsNoNumber(f *fixture) {
	f.names["sg"] = f.made(f.owner, "CreateSecurityGroup&GroupName=lists&GroupDescription=lists", "groupId")
	f.returns(f.owner, "CreateTags&ResourceId={sg}&Tag.Key=team&Tag.Value=finance")
	f.returns(f.owner, "DescribeTags&Filter.1.Name=resource-id&Filter.1.Value={sg}", "value=finance")
	f.returns(f.owner, "DescribeImages&Owner=self&ImageId={image}", "imageId={image}")
	f.returns(f.owner, "DescribeImages&Owner=123456789012", "imageId=")

	f.policy(f.t, allow("ec2:*", "*"), deny("ec2:DeleteTags", "ARN:security-group/<sg>"),
		deny("ec2:CreateTags", "*", `"StringEquals": {"aws:RequestTag/team": "dev"}`))
	f.returns(f.nobody, "CreateTags&ResourceId={sg}&Tag.Key=colour&Tag.Value=dev")
	for form, code := range map[string]string{
		"DeleteTags&ResourceId={sg}":                                          "UnauthorizedOperation",
		"DeleteTags&ResourceId={sg}&ResourceId.1={image}":                     "UnknownParameter",
		"CreateTags&ResourceId={sg}&Tag.Key=team&Tag.Value=dev":               "UnauthorizedOperation",
		"CreateTags&ResourceId={sg}&Tag.Key=team&Tag.Value=dev&Tag.1.Key=a":   "UnknownParameter",
		"CreateTags&ResourceId={sg}&Tag.1.Key=team&Tag.Value=dev":             "UnknownParameter",
		"CreateTags&ResourceId={sg}&Tag.Key=team&Tag.Value=dev&Tag.Key=other": "MalformedQueryString",
	} {
		f.failsWith(f.nobody, form, code)
	}
}

func optionsOfAnInstanceChange(f *fixture) {
	f.names["i"] = f.made(f.owner, launchOne+"&CpuOptions.CoreCount=2&CpuOptions.ThreadsPerCore=1", "instanceId")
	const describe, where = "DescribeInstances&InstanceId.1={i}", "&Filter.1.Name="
	f.shows(f.owner, describe, "name", "running")
	f.returns(f.owner, describe, "coreCount=2", "threadsPerCore=1")
	f.returns(f.owner, describe+where+"availability-zone-id&Filter.1.Value.1=use1-*", "instanceId={i}")

	f.returns(f.owner, "ModifyInstanceMaintenanceOptions&InstanceId={i}&AutoRecovery=disabled", "autoRecovery=disabled")
	f.returns(f.owner, describe+where+"maintenance-options.auto-recovery&Filter.1.Value.1=disabled", "instanceId={i}")
	const names = "ModifyPrivateDnsNameOptions&InstanceId={i}&PrivateDnsHostnameType="
	f.returns(f.owner, names+"ip-name&EnableResourceNameDnsARecord=true")
	f.returns(f.owner, describe, "enableResourceNameDnsARecord=true", "hostnameType=ip-name")

	f.returns(f.owner, "StopInstances&InstanceId.1={i}")
	f.shows(f.owner, describe, "name", "stopped")
	f.returns(f.owner, names+"resource-name")
	f.returns(f.owner, "ModifyInstanceCpuOptions&InstanceId={i}&CoreCount=2&ThreadsPerCore=2", "threadsPerCore=2")
	f.returns(f.owner, "ModifyInstanceAttribute&InstanceId={i}&InstanceType.Value=m5.2xlarge")
	f.returns(f.owner, describe+where+"private-dns-name&Filter.1.Value.1={i}.ec2.internal",
		"hostnameType=resource-name", "enableResourceNameDnsARecord=true", "coreCount=2")
	f.returns(f.owner, "ModifyInstanceAttribute&InstanceId={i}&InstanceType.Value=m5.large")
	f.returns(f.owner, describe, "coreCount=1")
}

func launchesGetTheMetadataDefaults(f *fixture) {
	const set, get = "ModifyInstanceMetadataDefaults&", "GetInstanceMetadataDefaults"
	const optional = "&MetadataOptions.HttpTokens=optional"
	defer func() {
		f.returns(f.owner, set+"HttpTokens=no-preference&HttpPutResponseHopLimit=-1&HttpEndpoint=no-preference"+
			"&InstanceMetadataTags=no-preference&HttpTokensEnforced=no-preference")
		f.returns(f.owner, get, "httpTokens=", "httpPutResponseHopLimit=", "managedBy=")
		f.returns(f.owner, launchOne, "httpTokens=optional", "httpPutResponseHopLimit=1")
	}()
	f.returns(f.owner, set+"HttpTokens=required&HttpPutResponseHopLimit=3")
	f.returns(f.owner, set+"InstanceMetadataTags=enabled&HttpEndpoint=disabled")
	defaults := []string{
		"httpTokens=required", "httpPutResponseHopLimit=3", "instanceMetadataTags=enabled", "httpEndpoint=disabled",
	}
	f.returns(f.owner, get, defaults...)
	f.returns(f.eve, get, "httpTokens=")
	f.returns(f.owner, launchOne, defaults...)
	f.returns(f.owner, launchOne+optional, "httpTokens=optional", "httpPutResponseHopLimit=3")

	f.policy(f.t, allow("ec2:*", "*"),
		deny("ec2:RunInstances", "*", `"StringEquals": {"ec2:InstanceMetadataTags": "enabled"}`),
		deny("ec2:ModifyInstanceMetadataDefaults", "*", `"StringEquals": {"ec2:Attribute/HttpTokens": "optional"}`))
	f.failsWith(f.nobody, launchOne, "UnauthorizedOperation")
	f.failsWith(f.nobody, set+"HttpTokens=optional", "UnauthorizedOperation")

	f.returns(f.nobody, set+"HttpTokensEnforced=enabled")
	f.failsWith(f.owner, launchOne+optional, "UnsupportedOperation")
	f.names["i"] = f.made(f.owner, launchOne, "instanceId")
	f.failsWith(f.owner, "ModifyInstanceMetadataOptions&InstanceId={i}&HttpTokens=optional", "UnsupportedOperation")
}

// copyOfImage makes an image of the owner with a name.
func (f *fixture) copyOfImage(name string) {
	f.t.Helper()
	f.names[name] = f.made(f.owner, "CopyImage&SourceRegion=us-east-1&SourceImageId={image}&Name="+name, "imageId")
	f.shows(f.owner, "DescribeImages&ImageId.1={"+name+"}", "imageState", "available")
}

func protectedImageStays(f *fixture) {
	f.copyOfImage("kept")
	const image = "&ImageId={kept}"
	f.returns(f.owner, "EnableImageDeregistrationProtection"+image, "return=enabled-without-cooldown")
	f.returns(f.owner, "DescribeImages"+image, "deregistrationProtection=enabled-without-cooldown")
	f.returns(f.owner, "DescribeImageAttribute&Attribute=deregistrationProtection"+image,
		"value=enabled-without-cooldown")
	f.failsWith(f.owner, "DeregisterImage"+image, "OperationNotPermitted")
	f.failsWith(f.owner, "DeregisterImage&DeleteAssociatedSnapshots=true"+image, "OperationNotPermitted")
	f.returns(f.owner, "DisableImageDeregistrationProtection"+image, "return=disabled")
	f.returns(f.owner, "DeregisterImage"+image)

	f.copyOfImage("kept")
	f.returns(f.owner, "EnableImageDeregistrationProtection&WithCooldown=true"+image, "return=enabled-with-cooldown")
}

func imageIsSharedWithTheOrganization(f *fixture) {
	f.copyOfImage("shared")
	f.names["organization"] = f.fill(f.t, "arn:aws:organizations::{account}:organization/o-{account}")
	const modify = "ModifyImageAttribute&ImageId={shared}&"
	f.policy(f.t, allow("ec2:*", "*"), deny("ec2:*", "*", `"StringEquals": {"ec2:Attribute": "OrganizationArn"}`))
	f.returns(f.nobody, modify+"OperationType=add&OrganizationArn.1={organization}") // decided as LaunchPermission
	const describe = "DescribeImageAttribute&ImageId={shared}&Attribute=launchPermission"
	f.returns(f.owner, describe, "organizationArn={organization}", "userId=")
	f.returns(f.owner, "DescribeImages&ExecutableBy.1={organization}", "imageId={shared}")
	f.failsWith(f.eve, "DescribeImages&ImageId.1={shared}", "InvalidAMIID.NotFound")
	f.returns(f.owner, modify+"LaunchPermission.Remove.1.OrganizationArn={organization}")
	f.returns(f.owner, describe, "organizationArn=")
}

func templateDataCopiesAnInstance(f *fixture) {
	f.returns(f.owner, "CreateLaunchTemplate&LaunchTemplateName=original&LaunchTemplateData.EbsOptimized=true")
	const disk = "&BlockDeviceMapping.1."
	f.names["i"] = f.made(f.owner, launchOne+"&LaunchTemplate.LaunchTemplateName=original"+
		"&TagSpecification.1.ResourceType=instance&TagSpecification.1.Tag.1.Key=team&TagSpecification.1.Tag.1.Value=dev"+
		"&CpuOptions.CoreCount=1&CpuOptions.ThreadsPerCore=1&MaintenanceOptions.AutoRecovery=disabled"+
		"&PrivateDnsNameOptions.HostnameType=resource-name"+disk+"DeviceName=/dev/sdf"+disk+"Ebs.VolumeType=io1"+
		disk+"Ebs.VolumeSize=10"+disk+"Ebs.Iops=400", "instanceId")
	// The instance's first tags are those with the prefix aws:.
	f.returns(f.owner, "GetLaunchTemplateData&InstanceId={i}", "resourceType=instance", "key=team", "value=dev",
		"coreCount=1", "autoRecovery=disabled", "hostnameType=resource-name", "iops=400")
}

func fleetOnDemandTakesSpotOptions(f *fixture) {
	f.names["lt"] = f.made(f.owner, "CreateLaunchTemplate&LaunchTemplateName=fleet&LaunchTemplateData.ImageId={image}",
		"launchTemplateId")
	f.names["fleet"] = f.made(f.owner, "CreateFleet&Type=instant&"+fleetOf+"1&SpotOptions.AllocationStrategy="+
		"lowest-price&LaunchTemplateConfigs.1.Overrides.1.MaxPrice=0.1", "fleetId")
	f.returns(f.owner, "DescribeFleets&FleetId.1={fleet}", "activityStatus=fulfilled",
		"allocationStrategy=lowest-price")
}

func TestPublishingAnImageNeedsItsOwnRight(t *testing.T) {
	f := newLaunchFixture(t)
	const copied = "CopyImage&SourceRegion=us-east-1&SourceImageId={image}"
	for _, call := range []string{
		"CreateTags&ResourceId.1={image}&Tag.1.Key=/aws/service/linux",
		"ModifyImageAttribute&ImageId={image}&LaunchPermission.Add.1.Group=all",
		copied + "&Name=inherits&CopyImageTags=true",
		copied + "&Name=tagged&TagSpecification.1.ResourceType=image&TagSpecification.1.Tag.1.Key=/aws/service/a",
		"DisableImage&ImageId={image}", "EnableImage&ImageId={image}", "DeleteTags&ResourceId.1={image}",
	} {
		f.policy(t, allow("*", "*"))
		f.failsWith(f.nobody, call, "UnauthorizedOperation")
		f.policy(t, allow("*", "*"), allow("aureole:PublishImage", "*"))
		f.returns(f.nobody, call)
	}
	f.policy(t, allow("*", "*"))
	f.returns(f.nobody, "CreateTags&ResourceId.1={image}&Tag.1.Key=Name")
}

func templateShowsTheImageOfItsParameter(f *fixture) {
	f.copyOfImage("published")
	f.returns(f.owner, "ModifyImageAttribute&ImageId={published}&LaunchPermission.Add.1.Group=all")
	f.returns(f.owner, "CreateTags&ResourceId.1={published}&Tag.1.Key=/aws/service/linux")
	const template, alias = "&LaunchTemplateName=alias", "resolve:ssm:/aws/service/linux"
	f.returns(f.owner, "CreateLaunchTemplate&LaunchTemplateData.ImageId="+alias+template)
	f.returns(f.owner, "DescribeLaunchTemplateVersions&ResolveAlias=true"+template, "imageId={published}")
	f.returns(f.owner, "DescribeLaunchTemplateVersions"+template, "imageId="+alias)
}

func importIsEncryptedOnRequest(f *fixture) {
	key := f.succeeds("kms", "TrentService.CreateKey", "POST", "/", "{}")
	_, rest, _ := strings.Cut(string(key), `"Arn":"`)
	f.names["kms"], _, _ = strings.Cut(rest, `"`)
	f.names["import"] = f.made(f.owner, "ImportImage&DiskContainer.1.Url=s3://{disk}&Encrypted=true&KmsKeyId={kms}",
		"importTaskId")
	const task = "DescribeImportImageTasks&ImportTaskId.1={import}"
	f.shows(f.owner, task+"&Filters.1.Name=task-state&Filters.1.Value=completed", "importTaskId", f.names["import"])
	snapshot := f.made(f.owner, "DescribeImages&ImageId.1="+f.made(f.owner, task, "imageId"), "snapshotId")
	f.returns(f.owner, "DescribeSnapshots&SnapshotId.1="+snapshot, "encrypted=true", "kmsKeyId={kms}")
}
