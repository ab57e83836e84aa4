package provider

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
)

// needsStop are the properties that only a stopped instance can change.
const needsStop = "InstanceType,UserData,EbsOptimized,PrivateDnsNameOptions"

func instanceTypes() resources {
	const (
		modify    = "ModifyInstanceAttribute InstanceId={id} "
		attribute = "DescribeInstanceAttribute InstanceId={id} Attribute="
	)
	return resources{
		"AWS::EC2::Instance": ec2Resource("Instance", "instance", resource{
			state: "State.Name", attributes: "AvailabilityZone", live: "PublicIp PublicDnsName",
			volatile: "PublicIp PublicDnsName PrivateDnsName", hints: "AdditionalInfo",
			replaces: "BlockDeviceMappings KernelId RamdiskId", refused: "Tenancy=default Affinity=default " +
				"ElasticInferenceAccelerators LicenseSpecifications",
			handled: "IamInstanceProfile Volumes PropagateTagsToVolumeOnCreation",
			prepare: findNamedGroups, derive: deriveInstance, apply: applyInstance, settle: settleVolumes,
			create: calls{`RunInstances * -AdditionalInfo MinCount=1 MaxCount=1 ClientToken={token}
				IamInstanceProfile={Profile} Placement.AvailabilityZone Placement.AvailabilityZoneId
				Placement.GroupName={PlacementGroupName} Monitoring.Enabled={Monitoring} > Instances.InstanceId`},
			update: calls{
				"StopInstances InstanceIds={id} until=stopped uses=" + needsStop,
				modify + "InstanceType|m1.small", modify + "UserData|", modify + "EbsOptimized|false",
				`ModifyPrivateDnsNameOptions InstanceId={id} EnableResourceNameDnsARecord=false
					EnableResourceNameDnsAAAARecord=false *=PrivateDnsNameOptions
					PrivateDnsHostnameType={PrivateDnsNameOptions.HostnameType|ip-name}`,
				modify + "DisableApiTermination|false", modify + "InstanceInitiatedShutdownBehavior|stop",
				"ModifyNetworkInterfaceAttribute NetworkInterfaceId={now.NetworkInterfaces.0.NetworkInterfaceId} " +
					"SourceDestCheck|true",
				defaultGroup("{now.VpcId} unless={SecurityGroupIds}"),
				modify + "Groups={result} Groups={SecurityGroupIds}",
				"MonitorInstances InstanceIds={id} if={Monitoring}",
				"UnmonitorInstances InstanceIds={id} unless={Monitoring}",
				`ModifyInstanceCreditSpecification InstanceCreditSpecifications.InstanceId={id}
					InstanceCreditSpecifications.CpuCredits={CreditSpecification.CPUCredits|standard}`,
				"ModifyInstanceMetadataOptions InstanceId={id} *=MetadataOptions",
			},
			read: calls{"DescribeInstances InstanceIds={id} > Reservations.Instances"},
			details: calls{
				attribute + "userData as=UserData > UserData.Value",
				attribute + "disableApiTermination as=DisableApiTermination > DisableApiTermination.Value",
				attribute + "instanceInitiatedShutdownBehavior as=InstanceInitiatedShutdownBehavior" +
					" > InstanceInitiatedShutdownBehavior.Value",
			},
			view: `AvailabilityZone={Placement.AvailabilityZone} PrivateIp={PrivateIpAddress} PublicIp={PublicIpAddress|}
				PublicDnsName| SecurityGroupIds={SecurityGroups.GroupId} -SecurityGroups -NetworkInterfaces
				-BlockDeviceMappings -ImageId`,
			observe: func(j *job, d object) {
				d["Monitoring"] = get(d, "Monitoring.State") == "enabled"
				if d["IamInstanceProfile"] = get(d, "IamInstanceProfile.Arn"); get(j.given, "Profile.Name") != nil {
					d["IamInstanceProfile"] = after(d["IamInstanceProfile"], "/")
				}
			},
			remove: calls{"TerminateInstances InstanceIds={id}"},
		}),
		"AWS::EC2::LaunchTemplate": ec2Resource("LaunchTemplate", "launch-template", resource{
			name: "LaunchTemplateName", volatile: "LatestVersionNumber", adjust: restoreVersion,
			derive: func(_ *job, p object) { p["LaunchTemplateData"] = sortGroups(copyOf(p["LaunchTemplateData"])) },
			update: calls{
				"CreateLaunchTemplateVersion LaunchTemplateId={id} ClientToken={step} LaunchTemplateData VersionDescription",
			},
			details: calls{"DescribeLaunchTemplateVersions LaunchTemplateId={id} Versions=$Latest as=LaunchTemplateData" +
				" > LaunchTemplateVersions.0.LaunchTemplateData"},
		}),
		"AWS::EC2::PlacementGroup": ec2Resource("Group", "placement-group", resource{
			name: "GroupName", id: "{GroupName}", refused: "ParentGroupId",
			create: calls{"CreatePlacementGroup * Strategy|cluster"},
			read:   calls{"DescribePlacementGroups GroupNames={id} > PlacementGroups"},
			remove: calls{"DeletePlacementGroup GroupName={id}"},
		}),
		"AWS::EC2::KeyPair": ec2Resource("KeyPair", "key-pair", resource{
			name: "KeyName", id: "{KeyName}", apply: storePrivateKey,
			derive: func(_ *job, p object) { p["PublicKeyMaterial"] = encode(p["PublicKeyMaterial"]) },
			create: calls{
				"ImportKeyPair * if={PublicKeyMaterial}", "CreateKeyPair * unless={PublicKeyMaterial} > KeyMaterial",
			},
			created: func(j *job) { j.Memo[memoSecret] = text(j.result) },
			read:    calls{"DescribeKeyPairs KeyNames={id} > KeyPairs"},
			remove: calls{
				"ssm:DeleteParameter Name=/ec2/keypair/{now.KeyPairId} unless={PublicKeyMaterial}",
				"DeleteKeyPair KeyName={id}",
			},
		}),
	}
}

// sortGroups is like sortGroup for the groups of a launch.
func sortGroups(p object) object {
	all := slices.Concat(list(p["SecurityGroupIds"]), list(p["SecurityGroups"]))
	p["SecurityGroups"] = slices.DeleteFunc(slices.Clone(all), isGroupID)
	p["SecurityGroupIds"] = without(all, p["SecurityGroups"], "")
	return compact(p)
}

// findNamedGroups looks up the groups that an instance with a SubnetId has by name, because RunInstances then takes
// only ids. The Ref of a group without a VpcId is such a name.
func findNamedGroups(j *job) {
	if j.given["SubnetId"] == nil || j.given["SecurityGroups"] == nil {
		return
	}
	all := j.do("DescribeSubnets SubnetIds={SubnetId} > Subnets.VpcId",
		"DescribeSecurityGroups "+filter("vpc-id", "{result}")+" > SecurityGroups")
	for _, name := range texts(j.given["SecurityGroups"]) {
		id := text(walk(all, []string{"GroupName=" + name, "0", "GroupId"}))
		if j.Memo[memoGroup+name] = id; id == "" {
			j.fail("The security group '%s' does not exist in the VPC of the subnet.", name)
		}
	}
}

func deriveInstance(j *job, p object) {
	j.reset(p, naming("MetadataOptions", `%.HttpTokens=optional %.HttpPutResponseHopLimit=1 %.HttpEndpoint=enabled
		%.HttpProtocolIpv6=disabled %.InstanceMetadataTags=disabled`)[0])
	p["SecurityGroups"] = opt.Map(list(sortGroups(p)["SecurityGroups"]), func(name any) any {
		return either(j.Memo[memoGroup+text(name)], name)
	})
	sortGroups(p)
	if profile := p["IamInstanceProfile"]; strings.HasPrefix(text(profile), "arn:") {
		set(p, "Profile.Arn", profile)
	} else {
		set(p, "Profile.Name", profile)
	}
	if isSet(p["PropagateTagsToVolumeOnCreation"]) && p["Tags"] != nil {
		p["TagSpecifications"] = append(list(p["TagSpecifications"]),
			object{"ResourceType": "volume", "Tags": p["Tags"]})
	}
}

func applyInstance(j *job) {
	have, wanted := get(j.now(), "IamInstanceProfile.Arn"), j.given["IamInstanceProfile"]
	if j.Previous != nil && j.changed("Profile") && after(have, "/") != after(wanted, "/") {
		current := j.do("DescribeIamInstanceProfileAssociations " + filter("instance-id", "{id}") +
			" > IamInstanceProfileAssociations.State=associated.0.AssociationId")
		if current == nil {
			j.do("AssociateIamInstanceProfile InstanceId={id} IamInstanceProfile={Profile} if={Profile}")
		} else if j.given["Profile"] == nil {
			j.with(current, "DisassociateIamInstanceProfile AssociationId={item}")
		} else {
			j.with(current, "ReplaceIamInstanceProfileAssociation AssociationId={item} IamInstanceProfile={Profile}")
		}
	}
	if j.Previous != nil && j.changed(words(needsStop)...) {
		j.do("StartInstances InstanceIds={id}")
	}
}

// settleVolumes attaches and detaches the volumes of the property Volumes. It is no update, because waiting in an
// update would stop the instance again.
func settleVolumes(j *job) {
	status := func(volume any) any {
		return walk(j.now(), []string{"BlockDeviceMappings", "DeviceName=" + text(get(volume, "Device")), "Ebs",
			"VolumeId=" + text(get(volume, "VolumeId")), "0", "Status"})
	}
	for _, volume := range without(j.old["Volumes"], j.given["Volumes"], "") {
		if status(volume) == "attached" {
			j.with(volume, "DetachVolume InstanceId={id} *=item")
		}
		if status(volume) != nil {
			j.wait("a volume")
		}
	}
	for _, volume := range without(j.given["Volumes"], j.old["Volumes"], "") {
		if status(volume) == nil {
			j.with(volume, "AttachVolume InstanceId={id} *=item")
		}
		if status(volume) != "attached" {
			j.wait("a volume")
		}
	}
}

// storePrivateKey puts the key of a new pair in Parameter Store, as AWS does. If the key was lost with the response,
// the pair is made again: nothing uses it yet.
func storePrivateKey(j *job) {
	if j.Previous != nil || j.given["PublicKeyMaterial"] != nil {
		return
	}
	const name = " Name=/ec2/keypair/{now.KeyPairId}"
	if j.Memo[memoSecret] == "" {
		j.do("ssm:DeleteParameter ignore=NotFound"+name, "DeleteKeyPair KeyName={id}")
		j.create()
	}
	j.with(j.Memo[memoSecret], "ssm:PutParameter Type=SecureString Value={item} ignore=AlreadyExists"+name)
	if j.err == nil {
		delete(j.Memo, memoSecret)
	}
}
