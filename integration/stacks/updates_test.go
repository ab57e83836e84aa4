package stacks

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/tenant"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const (
	smallInstance = "Server EC2::Instance: ImageId: %image%, InstanceType: t3.nano"
	vpcWithSubnet = "Vpc EC2::VPC: CidrBlock: 10.0.0.0/16\nSubnet EC2::Subnet: VpcId: $Vpc, CidrBlock: 10.0.0.0/24\n"
	dnsEgress     = "[{IpProtocol: udp, FromPort: 53, ToPort: 53, CidrIp: 10.0.0.0/8}]"
)

// updateInPlace fails if an update changes a physical ID.
func (a *account) updateInPlace(stack, body string, params ...string) {
	a.t.Helper()
	before := a.ids(stack)
	a.must(a.operation("UpdateStack", stack, body, params...))
	a.await(stack, "UPDATE_COMPLETE")
	if after := a.ids(stack); !maps.Equal(after, before) {
		a.t.Fatalf("after the update the stack has %v, want %v", after, before)
	}
}

func TestUpdatesReplaceNothingThatCanStay(t *testing.T) {
	t.Parallel()
	// shows updates to version 2. An action of EC2 must then return a text some number of times.
	shows := func(text, action, part string, times int) func(*account) {
		return func(a *account) {
			all := parse(text)
			a.updateInPlace(a.create(all.template(1), "CREATE_COMPLETE"), all.template(2))
			if got := string(a.query("ec2", action)); strings.Count(got, part) != times {
				a.t.Errorf("got %s, want %s %d times", got, part, times)
			}
		}
	}
	together(t, map[string]func(*account){
		"data volume": shows(smallInstance+`, BlockDeviceMappings: [{DeviceName: /dev/sdf,
  Ebs: {VolumeSize: 1, DeleteOnTermination: <true|false>}}]`, "DescribeVolumes", "<deleteOnTermination>false", 1),
		"root volume": shows(smallInstance+`,
  BlockDeviceMappings: <|[{DeviceName: %root%, Ebs: {DeleteOnTermination: false}}]>`,
			"DescribeVolumes", "<deleteOnTermination>false", 1),
		"tenancy": shows(strings.Replace(vpcWithSubnet, "/16", "/16, InstanceTenancy: <|default>", 1)+smallInstance+
			", SubnetId: $Subnet", "DescribeInstances", "<name>running", 1),
		"connection tracking": shows(vpcWithSubnet+`Interface EC2::NetworkInterface: SubnetId: $Subnet,
  ConnectionTrackingSpecification: {TcpEstablishedTimeout: <600|900>}
`+smallInstance+", NetworkInterfaces: [{DeviceIndex: 0, NetworkInterfaceId: $Interface}]",
			"DescribeNetworkInterfaces", "<tcpEstablishedTimeout>900", 1),
		"NAT addresses": shows(vpcWithSubnet+`Nat EC2::NatGateway: SubnetId: $Subnet, ConnectivityType: private,
  SecondaryPrivateIpAddressCount: <1|3>`, "DescribeNatGateways", "<isPrimary>false", 3),
		"placement group tags": shows("Group EC2::PlacementGroup: Strategy: spread, %tags%\n"+smallInstance+
			", PlacementGroupName: $Group", "DescribePlacementGroups", "<value>z", 1),
		"launch template": launchTemplateKeepsItsVersion, "object lock": objectLockIsEnabledLater,
		"records": recordsChangeInOneBatch, "large record group": recordGroupExceedsABatch,
		"grown volume": rollbackLeavesAVolumeGrown,
	})
}

func launchTemplateKeepsItsVersion(a *account) {
	all := parse(`Launch EC2::LaunchTemplate: LaunchTemplateData: {ImageId: %image%, InstanceType: t3.<nano|micro>}
Server EC2::Instance: LaunchTemplate: {LaunchTemplateId: $Launch, Version: $Launch.LatestVersionNumber}`)
	stack := a.create(all.template(1), "CREATE_COMPLETE")
	a.update(stack, all.failing().template(2), "UPDATE_ROLLBACK_COMPLETE")
	a.updateInPlace(stack, all.template(1), "Tags.member.1.Key", "team", "Tags.member.1.Value", "blue")
	a.update(stack, all.template(2), "UPDATE_COMPLETE")
	a.wantIn(string(a.query("ec2", "DescribeInstances", "InstanceId.1", a.ids(stack)["Server"])), "t3.micro")
}

func rollbackLeavesAVolumeGrown(a *account) {
	all := parse("Data EC2::Volume: AvailabilityZone: us-east-1a, Size: <1|2>, Encrypted: <|false>")
	stack := a.create(all.template(1), "CREATE_COMPLETE")
	a.update(stack, all.failing().template(2), "UPDATE_ROLLBACK_COMPLETE")
	a.wantIn(string(a.query("ec2", "DescribeVolumes")), "<size>2<")
	a.updateInPlace(stack, all.template(2))
}

func objectLockIsEnabledLater(a *account) {
	all := parse(`Bucket S3::Bucket: VersioningConfiguration: {Status: Enabled}, ObjectLockEnabled: <|true>,
  ObjectLockConfiguration: <|{ObjectLockEnabled: Enabled, Rule: {DefaultRetention: {Mode: GOVERNANCE, Days: 1}}}>
Plain S3::Bucket: VersioningConfiguration: <|{Status: Enabled}>, ObjectLockEnabled: <|true>`)
	stack := a.create(all.template(1), "CREATE_COMPLETE")
	lock := func(name string) tenant.Body {
		return a.must(tenant.REST("s3", "GET", "/"+a.ids(stack)[name]+"?object-lock", nil))
	}
	a.update(stack, all.failing().template(2), "UPDATE_ROLLBACK_COMPLETE")
	if got := lock("Bucket"); got.Text("Mode") != "" {
		a.t.Errorf("after the rollback the bucket has %s, want no default retention", got)
	}
	a.updateInPlace(stack, all.template(2))
	a.update(stack, all.template(1), "UPDATE_ROLLBACK_COMPLETE")
	a.wantEvents(stack, "Object Lock cannot be disabled")
	a.wantIn(string(lock("Bucket")), "GOVERNANCE")
	a.wantIn(lock("Plain").Text("ObjectLockEnabled"), "Enabled")
}

// recordGroup returns a zone with a group of records that differ only in their names.
func recordGroup(count int, properties string) string {
	text := "Zone Route53::HostedZone: Name: shop.test\nRecords Route53::RecordSetGroup: HostedZoneId: $Zone, RecordSets: ["
	for n := range count {
		text += fmt.Sprintf("{Name: r%d.shop.test, %s},", n, properties)
	}
	return text + "]\n"
}

func (a *account) records(zone string) string {
	return string(a.must(tenant.REST("route53", "GET", "/2013-04-01/hostedzone/"+zone+"/rrset", nil)))
}

func recordsChangeInOneBatch(a *account) {
	const data = "TTL: 60, Type: <A|CNAME>, ResourceRecords: [<192.0.2.1|a.test>]"
	all := parse(recordGroup(20, data) + "Record Route53::RecordSet: HostedZoneId: $Zone, Name: w.shop.test, " + data)
	stack := a.create(all.template(1), "CREATE_COMPLETE")
	a.update(stack, all.template(2), "UPDATE_COMPLETE")
	got := a.records(a.ids(stack)["Zone"])
	if strings.Count(got, "<Type>CNAME") != 21 || strings.Contains(got, "<Type>A<") {
		a.t.Errorf("got %s, want 21 CNAME records and no A record", got)
	}
	events := func(action string) int {
		return strings.Count(string(a.must(tenant.JSON("cloudtrail", "CloudTrail_20131101.LookupEvents",
			`{"LookupAttributes":[{"AttributeKey":"EventName","AttributeValue":%q}]}`, action))), `"EventId"`)
	}
	a.query("sns", "CreateTopic", "Name", "last")
	testutil.Eventually(a.t, "the last call in the audit log", func() bool { return events("CreateTopic") > 0 })
	if got := events("ChangeResourceRecordSets"); got != 4 {
		a.t.Errorf("creating and updating two resources took %d batches, want 4", got)
	}
}

func recordGroupExceedsABatch(a *account) {
	all := parse(recordGroup(135, `Type: TXT, TTL: <1|2>, ResourceRecords: ['"`+strings.Repeat("x", 240)+`"']`))
	stack := a.create(all.template(1), "CREATE_COMPLETE")
	a.update(stack, all.template(2), "UPDATE_COMPLETE")
	if got := strings.Count(a.records(a.ids(stack)["Zone"]), "<TTL>2<"); got != 135 {
		a.t.Errorf("%d records have the new TTL, want 135", got)
	}
	a.delete(stack)
}

func TestInvalidUpdatesFailAndReplaceNothing(t *testing.T) {
	t.Parallel()
	fails := func(text, reason string) func(*account) {
		return func(a *account) {
			all := parse(text)
			stack := a.create(all.template(1), "CREATE_COMPLETE")
			a.update(stack, all.template(2), "UPDATE_ROLLBACK_COMPLETE")
			a.wantEvents(stack, reason)
			a.wantInSync(stack)
			if strings.Contains(reason, "boolean") {
				a.wantEvents(a.create(all.template(2), "ROLLBACK_COMPLETE"), reason)
			}
		}
	}
	together(t, map[string]func(*account){
		"kernel": fails(smallInstance+", KernelId: <|aki-00000000>", "cannot be changed"),
		"private zone": fails(`Vpc EC2::VPC: CidrBlock: 10.0.0.0/16
Zone Route53::HostedZone: Name: a.test, VPCs: <[{VPCId: $Vpc, VPCRegion: us-east-1}]|>`, "LastVPCAssociation"),
		"primary address": fails(vpcWithSubnet+`Other EC2::NetworkInterface: SubnetId: $Subnet, PrivateIpAddress: 10.0.0.9
Interface EC2::NetworkInterface after=Other: SubnetId: $Subnet,
  PrivateIpAddresses: <|[{Primary: true, PrivateIpAddress: 10.0.0.9}]>`, "The primary address"),
		"key":      fails(`Key KMS::Key: Enabled: <false|"nope">`, "'nope' of Enabled is not a boolean"),
		"rotation": fails(`Key KMS::Key: EnableKeyRotation: <false|"off">`, "EnableKeyRotation is not a boolean"),
		"list":     fails(smallInstance+", Monitoring: <false|[false]>", "Monitoring is not a boolean"),
		"member": fails("Bucket S3::Bucket: PublicAccessBlockConfiguration: {BlockPublicAcls: <true|0>}",
			"PublicAccessBlockConfiguration.BlockPublicAcls is not a boolean"),
	})
}

func TestUpdatesAndRollbacksDoNotWidenAccess(t *testing.T) {
	t.Parallel()
	wantEgress := func(a *account, stack string, want ...string) {
		a.t.Helper()
		got := elements(a.query("ec2", "DescribeSecurityGroups", "GroupId.1", a.ids(stack)["Group"]), "cidrIp")
		if !slices.Equal(got, want) {
			a.t.Errorf("the group allows traffic to %v, want %v", got, want)
		}
	}
	keyState := func(a *account, key string) string {
		return a.must(tenant.JSON("kms", "TrentService.DescribeKey", `{"KeyId":%q}`, key)).Text("KeyState")
	}
	const group = "Group EC2::SecurityGroup: GroupDescription: d, SecurityGroupEgress: <|" + dnsEgress + ">"
	together(t, map[string]func(*account){
		"last egress rule": func(a *account) {
			stack := a.create(parse(group).template(1), "CREATE_COMPLETE")
			a.update(stack, parse(group).failing().template(2), "UPDATE_ROLLBACK_COMPLETE")
			wantEgress(a, stack, "0.0.0.0/0")
			a.updateInPlace(stack, parse(group).template(2))
			wantEgress(a, stack, "10.0.0.0/8")
			a.updateInPlace(stack, parse(group).template(1))
			wantEgress(a, stack)
			a.update(stack, parse(group).failing().template(2), "UPDATE_ROLLBACK_COMPLETE")
			wantEgress(a, stack)
		},
		"separate egress rule": func(a *account) {
			all := parse(group + "\nOut EC2::SecurityGroupEgress: GroupId: $Group.GroupId, IpProtocol: -1, CidrIp: 10.1.0.0/16")
			stack := a.create(all.template(1), "CREATE_COMPLETE")
			a.update(stack, all.failing().template(2), "UPDATE_ROLLBACK_COMPLETE")
			wantEgress(a, stack, "10.1.0.0/16")
		},
		"there and back": func(a *account) {
			all := parse(group + "\nSecret SecretsManager::Secret: Name: s, GenerateSecretString: {PasswordLength: <20|30>}")
			read := tenant.JSON("secretsmanager", "secretsmanager.GetSecretValue", `{"SecretId":"s"}`)
			stack := a.create(all.template(1), "CREATE_COMPLETE")
			original := a.must(read).Text("VersionId")
			for _, version := range []int{2, 1} {
				a.must(a.operation("UpdateStack", stack, all.failing().template(version), "DisableRollback", "true"))
				a.await(stack, "UPDATE_FAILED")
			}
			a.must(a.operation("RollbackStack", stack, ""))
			a.await(stack, "UPDATE_ROLLBACK_COMPLETE")
			wantEgress(a, stack, "0.0.0.0/0")
			a.wantIn(a.must(read).Text("VersionId"), original)
		},
		"inherited settings": func(a *account) {
			all := parse(`Group EC2::SecurityGroup: GroupDescription: d
Launch EC2::LaunchTemplate: LaunchTemplateData: {SecurityGroupIds: [$Group.GroupId], MetadataOptions: {HttpTokens: required}}
` + smallInstance + `, LaunchTemplate: {LaunchTemplateId: $Launch, Version: 1},
  SecurityGroupIds: <|[$Group.GroupId]>, MetadataOptions: <|{HttpTokens: required}>`)
			stack := a.create(all.template(1), "CREATE_COMPLETE")
			a.update(stack, all.failing().template(2), "UPDATE_ROLLBACK_COMPLETE")
			a.wantIn(string(a.query("ec2", "DescribeInstances")), "<httpTokens>required", a.ids(stack)["Group"])
		},
		"protected by hand": func(a *account) {
			all := parse("Key KMS::Key: Enabled: <|false>\n" + smallInstance +
				", BlockDeviceMappings: <|[{DeviceName: %root%, Ebs: {DeleteOnTermination: false}}]>")
			stack := a.create(all.template(1), "CREATE_COMPLETE")
			ids := a.ids(stack)
			a.must(tenant.JSON("kms", "TrentService.DisableKey", `{"KeyId":%q}`, ids["Key"]))
			a.query("ec2", "ModifyInstanceAttribute", "InstanceId", ids["Server"],
				"BlockDeviceMapping.1.DeviceName", a.values.Replace("%root%"),
				"BlockDeviceMapping.1.Ebs.DeleteOnTermination", "false")
			a.update(stack, all.failing().template(2), "UPDATE_ROLLBACK_COMPLETE")
			a.wantIn(string(a.query("ec2", "DescribeVolumes")), "<deleteOnTermination>false")
			a.wantIn(keyState(a, ids["Key"]), "Disabled")
		},
		"disabled key": func(a *account) {
			all := parse("Key KMS::Key: EnableKeyRotation: <false|true>")
			stack := a.create(all.template(1), "CREATE_COMPLETE")
			key := a.ids(stack)["Key"]
			a.must(tenant.JSON("kms", "TrentService.DisableKey", `{"KeyId":%q}`, key))
			a.update(stack, all.template(2), "UPDATE_ROLLBACK_COMPLETE")
			a.wantIn(keyState(a, key), "Disabled")
		},
	})
}

func TestRollbackRestoresPublicAccessBlock(t *testing.T) {
	t.Parallel()
	restores := func(initial string) func(*account) {
		return func(a *account) {
			all := parse("Site S3::Bucket: PublicAccessBlockConfiguration: <|{BlockPublicAcls: true}>")
			stack := a.create(all.template(1), "CREATE_COMPLETE")
			path := "/" + a.ids(stack)["Site"] + "?publicAccessBlock"
			if initial != "" {
				a.must(tenant.REST("s3", "PUT", path, []byte(initial)))
			}
			a.update(stack, all.failing().template(2), "UPDATE_ROLLBACK_COMPLETE")
			got, err := a.Do(tenant.REST("s3", "GET", path, nil))
			if initial == "" {
				a.wantIn(fmt.Sprint(err), "NoSuchPublicAccessBlockConfiguration")
			} else if strings.Count(string(got), ">true<") != 1 || got.Text("IgnorePublicAcls") != "true" {
				a.t.Errorf("after the rollback the bucket has %s (%v), want only IgnorePublicAcls", got, err)
			}
		}
	}
	together(t, map[string]func(*account){
		"none": restores(""),
		"set directly": restores("<PublicAccessBlockConfiguration><IgnorePublicAcls>true</IgnorePublicAcls>" +
			"</PublicAccessBlockConfiguration>"),
	})
}
