package ec2api

import (
	"fmt"
	"strings"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	"github.com/aws/aws-sdk-go-v2/service/ec2"
	"github.com/aws/aws-sdk-go-v2/service/ec2/types"
)

// policy replaces the policy of the user who otherwise has no permissions.
func (f *fixture) policy(t *testing.T, statements ...string) {
	t.Helper()
	text := `{"Version": "2012-10-17", "Statement": [` + f.fillPolicy(strings.Join(statements, ", ")) + `]}`
	if _, err := f.s.IAM("PutUserPolicy", "UserName", "nobody", "PolicyName", "test", "PolicyDocument",
		text); err != nil {
		t.Fatal(err, text)
	}
}

// fillPolicy replaces each <name> in a policy by that resource's id, and ARN by the prefix of the account's ARNs.
func (f *fixture) fillPolicy(text string) string {
	text = strings.ReplaceAll(text, "ARN:", "arn:aws:ec2:us-east-1:"+f.names["account"]+":")
	for name, value := range f.names {
		text = strings.ReplaceAll(text, "<"+name+">", value)
	}
	return text
}

func allow(action, resource string, conditions ...string) string {
	return statement("Allow", action, resource, conditions...)
}

func deny(action, resource string, conditions ...string) string {
	return statement("Deny", action, resource, conditions...)
}

func statement(effect, action, resource string, conditions ...string) string {
	list := func(s string) string { return `["` + strings.Join(strings.Fields(s), `", "`) + `"]` }
	s := fmt.Sprintf(`{"Effect": %q, "Action": %s, "Resource": %s`, effect, list(action), list(resource))
	if len(conditions) > 0 {
		s += `, "Condition": {` + strings.Join(conditions, ", ") + `}`
	}
	return s + "}"
}

// launchRights are the permissions that a launch needs on resources other than the instance.
var launchRights = allow("ec2:RunInstances", "ARN:subnet/* ARN:security-group/* ARN:network-interface/* ARN:volume/* "+
	"ARN:key-pair/* arn:aws:ec2:us-east-1::image/*")

// Policies apply to single resources, their tags and the parameters of a request, as in AWS's Service Authorization
// Reference. Allowed calls are dry runs, so that every case starts from the same state.
func TestPoliciesApplyToResourcesAndTags(t *testing.T) {
	f := newFixture(t)
	c := root(f.s)
	ok[ec2.CreateTagsOutput](t)(c.CreateTags(t.Context(), &ec2.CreateTagsInput{
		Resources: []string{f.names["running"], f.names["vpc"], f.names["key"]}, Tags: []types.Tag{tag("Team", "blue")},
	}))
	ok[ec2.CreateTagsOutput](t)(c.CreateTags(t.Context(), &ec2.CreateTagsInput{
		Resources: []string{f.names["stopped"]}, Tags: []types.Tag{{Key: aws.String("Team"), Value: aws.String("red")}},
	}))
	const run = "RunInstances&ImageId={image}&MinCount=1&MaxCount=1&InstanceType=t3.nano&SubnetId={subnet2}&SecurityGroupId.1={sg}"
	const tagged = "&TagSpecification.1.ResourceType=instance&TagSpecification.1.Tag.1.Key=Team&TagSpecification.1.Tag.1.Value="
	const allowed, denied = "DryRunOperation", "UnauthorizedOperation"
	const modifyRule = "ModifySecurityGroupRules&GroupId={sg}&SecurityGroupRule.1.SecurityGroupRuleId={rule}&SecurityGroupRule.1.SecurityGroupRule.IpProtocol=-1&SecurityGroupRule.1.SecurityGroupRule.CidrIpv4=10.0.0.0/8"
	for _, a := range ok[ec2.DescribeNetworkAclsOutput](t)(
		c.DescribeNetworkAcls(t.Context(),
			&ec2.DescribeNetworkAclsInput{NetworkAclIds: []string{f.names["acldefault"]}})).
		NetworkAcls[0].Associations {
		f.names["aclassoc of "+*a.SubnetId] = *a.NetworkAclAssociationId
	}
	f.names["aclassoc1"], f.names["aclassoc2"] =
		f.names["aclassoc of "+f.names["subnet"]], f.names["aclassoc of "+f.names["subnet2"]]
	const rootDisk = "&BlockDeviceMapping.1.DeviceName=/dev/sda1&BlockDeviceMapping.1.Ebs.VolumeSize="
	const dataDisk = "&BlockDeviceMapping.2.DeviceName=/dev/sdf&BlockDeviceMapping.2.Ebs.VolumeSize="
	const share = "ModifySnapshotAttribute&SnapshotId=snap-0123456789abcdef0"
	const plain = "RunInstances&ImageId={image}&MinCount=1&MaxCount=1&InstanceType=t3.nano"
	const modify = "ModifyInstanceAttribute&InstanceId={running}"
	const tagVPC = "CreateTags&ResourceId.1={vpc}&Tag.1.Key="
	all := allow("ec2:*", "*")
	blue := `"StringEquals": {"ec2:ResourceTag/Team": "blue"}`
	for _, tc := range []struct {
		name       string
		statements []string
		calls      map[string]string
	}{
		{"one instance", []string{
			allow("ec2:StopInstances ec2:TerminateInstances", "ARN:instance/<running>"),
		}, map[string]string{
			"StopInstances&InstanceId.1={running}":                     allowed,
			"TerminateInstances&InstanceId.1={running}":                allowed,
			"StopInstances&InstanceId.1={kept}":                        denied,
			"StopInstances&InstanceId.1={running}&InstanceId.2={kept}": denied, // all or none
			// denied rather than NotFound
			"StopInstances&InstanceId.1=i-0123456789abcdef0":                       denied,
			"RebootInstances&InstanceId.1={running}":                               denied,
			"DescribeInstances":                                                    denied,
			"ModifyInstanceAttribute&InstanceId={running}&EbsOptimized.Value=true": denied,
		}},
		{"instances with a tag", []string{allow("ec2:*", "*", blue)}, map[string]string{
			"RebootInstances&InstanceId.1={running}": allowed,
			"StartInstances&InstanceId.1={stopped}":  denied,
			// this action has no resource, and so no tags
			"DescribeInstances": denied,
			"ModifyVpcAttribute&VpcId={vpc2}&EnableDnsHostnames.Value=true":          denied,
			"DeleteKeyPair&KeyPairId={key}":                                          allowed,
			"DeleteKeyPair&KeyName=there":                                            allowed,
			"ModifyInstanceMetadataOptions&InstanceId={running}&HttpTokens=required": allowed,
		}},
		{"all but instances with a tag", []string{
			allow("ec2:*", "*"),
			deny("ec2:TerminateInstances", "*", `"StringEquals": {"aws:ResourceTag/Team": "blue"}`),
		}, map[string]string{
			"TerminateInstances&InstanceId.1={running}": denied,
			"TerminateInstances&InstanceId.1={stopped}": allowed,
			"DescribeInstances":                         allowed,
		}},
		{"implied resources", []string{
			all, deny("ec2:*", "ARN:instance/* ARN:vpc/*"), deny("ec2:CreateNetworkInterface", "ARN:security-group/*"),
		}, map[string]string{
			"DetachVolume&VolumeId={volume}":                       denied,
			"CreateSecurityGroup&GroupName=new&GroupDescription=d": denied,
			"CreateNetworkInterface&SubnetId={subnet}":             denied,
		}},
		{"the default zone", []string{
			all, deny("ec2:*", "ARN:instance/* ARN:subnet/*", `"StringEquals": {"ec2:AvailabilityZone": "us-east-1a"}`),
		}, map[string]string{
			plain: denied,
			plain + "&Placement.AvailabilityZone=us-east-1b":   allowed,
			"CreateSubnet&VpcId={vpc}&CidrBlock=10.0.200.0/24": denied,
		}},
		{"default values", []string{all, deny("ec2:*", "*", `"StringEquals": {"ec2:MetadataHttpTokens": "optional"}`),
			deny("ec2:*", "*", `"StringEquals": {"ec2:KeyPairType": "rsa"}`)}, map[string]string{
			plain: denied,
			plain + "&MetadataOptions.HttpTokens=required": allowed,
			"CreateKeyPair&KeyName=new":                    denied,
			"CreateKeyPair&KeyName=new&KeyType=ed25519":    allowed,
		}},
		{"the organization", []string{
			allow("ec2:*", "*", `"ForAnyValue:StringLike": {"aws:PrincipalOrgPaths": "o-*/r-*/"}`),
		}, map[string]string{plain: allowed}},
		{"launches of a type", []string{
			launchRights, allow("ec2:RunInstances", "ARN:instance/*", `"StringLike": {"ec2:InstanceType": "t3.*"}`),
		}, map[string]string{
			run:                    allowed,
			run + "&KeyName=there": allowed,
			strings.Replace(run, "t3.nano", "m5.large", 1): denied,
			run + tagged + "blue":                          denied, // no CreateTags
			"StopInstances&InstanceId.1={running}":         denied,
		}},
		{"launches into a VPC",
			[]string{allow("ec2:RunInstances", "ARN:instance/* ARN:network-interface/* ARN:volume/* "+
				"ARN:security-group/* arn:aws:ec2:us-east-1::image/<image>"),
				allow("ec2:RunInstances", "ARN:subnet/*", `"ArnEquals": {"ec2:Vpc": "ARN:vpc/<vpc>"}`)},
			map[string]string{
				run: allowed,
				strings.Replace(run, "&SubnetId={subnet2}&SecurityGroupId.1={sg}", "&SubnetId={subnet3}", 1): denied,
				// would use the default VPC's subnet and group
				strings.Replace(run, "&SubnetId={subnet2}&SecurityGroupId.1={sg}", "", 1): denied,
				run + "&KeyName=there": denied,
			}},
		{"launches with tags", []string{launchRights,
			allow("ec2:RunInstances", "ARN:instance/*", `"StringEquals": {"aws:RequestTag/Team": "blue"}`),
			allow("ec2:CreateTags", "ARN:*/*", `"StringEquals": {"ec2:CreateAction": "RunInstances"}`)},
			map[string]string{
				run:                   denied,
				run + tagged + "red":  denied,
				run + tagged + "blue": allowed,
				"CreateTags&ResourceId.1={running}&Tag.1.Key=Team&Tag.1.Value=blue": denied,
			}},
		{"no disks above a size", []string{
			launchRights, allow("ec2:RunInstances", "ARN:instance/*"),
			deny("ec2:RunInstances", "ARN:volume/*", `"NumericGreaterThan": {"ec2:VolumeSize": "10"}`),
		}, map[string]string{
			run: allowed,
			run + "&BlockDeviceMapping.1.DeviceName=/dev/sda1&BlockDeviceMapping.1.Ebs.VolumeSize=10": allowed,
			run + "&BlockDeviceMapping.1.DeviceName=/dev/sda1&BlockDeviceMapping.1.Ebs.VolumeSize=11": denied,
		}},
		{"each volume counts",
			[]string{strings.Replace(launchRights, "volume/", "instance/", 1), allow("ec2:*", "ARN:volume/*",
				`"NumericLessThanEquals": {"ec2:VolumeSize": "10"}`, `"StringEquals": {"ec2:VolumeType": "gp2"}`,
				`"StringLike": {"ec2:AvailabilityZoneId": "use1-*"}`)}, map[string]string{
				run:                                     allowed,
				run + rootDisk + "10" + dataDisk + "10": allowed,
				run + rootDisk + "10" + dataDisk + "11": denied,
				run + rootDisk + "10" + dataDisk + "10&BlockDeviceMapping.2.Ebs.VolumeType=gp3": denied,
				"CreateVolume&AvailabilityZone=us-east-1a&Size=10":                              allowed,
				"CreateVolume&AvailabilityZone=us-east-1a&Size=11":                              denied,
			}},
		{"no public addresses", []string{
			allow("ec2:*", "*"),
			deny("ec2:RunInstances", "*", `"StringEquals": {"ec2:AssociatePublicIpAddress": "true"}`),
		}, map[string]string{
			run:                                allowed,
			strings.Split(run, "&SubnetId")[0]: denied, // default subnets give one
			strings.Split(run, "&SubnetId")[0] +
				"&NetworkInterface.1.DeviceIndex=0&NetworkInterface.1.SubnetId={subnet2}&NetworkInterface.1.AssociatePublicIpAddress=TRUE": denied,
		}},
		{"tables of a VPC, and one address", []string{
			allow("ec2:*", "*", `"ArnEquals": {"ec2:Vpc": "ARN:vpc/<vpc>"}`),
			allow("ec2:*", "*", `"StringEquals": {"ec2:PublicIpAddress": "<public2>"}`),
		}, map[string]string{
			"DeleteRoute&RouteTableId={rtb}&DestinationCidrBlock=0.0.0.0/0":        allowed,
			"DeleteNetworkAclEntry&NetworkAclId={acl}&Egress=false&RuleNumber=100": allowed,
			"ReleaseAddress&AllocationId={eipalloc2}":                              allowed,
			"ReleaseAddress&AllocationId={eipalloc1}":                              denied,
		}},
		{"values of attributes", []string{
			allow("ec2:*", "*"), deny("ec2:*", "*", `"StringEquals": {"ec2:Attribute": "InstanceType"}`,
				`"StringNotLike": {"ec2:Attribute/InstanceType": "t3.*"}`),
		}, map[string]string{
			"ModifyInstanceAttribute&InstanceId={stopped}&InstanceType.Value=t3.micro":           allowed,
			"ModifyInstanceAttribute&InstanceId={stopped}&Attribute=instanceType&Value=t3.micro": allowed,
			"ModifyInstanceAttribute&InstanceId={stopped}&InstanceType.Value=m5.large":           denied,
			"ModifyInstanceAttribute&InstanceId={stopped}&Attribute=instanceType&Value=m5.large": denied,
		}},
		{"sharing with one account", []string{
			allow("ec2:*", "*", `"StringEquals": {"ec2:Add/userId": "111122223333"}`),
		}, map[string]string{
			share + "&CreateVolumePermission.Add.1.UserId=111122223333": "InvalidSnapshot.NotFound",

			share + "&Attribute=createVolumePermission&OperationType=add&UserId.1=111122223333":                       "InvalidSnapshot.NotFound",
			share + "&Attribute=createVolumePermission&OperationType=add&UserId.1=444455556666&UserId.2=111122223333": denied,
		}},
		{"metadata with tokens only",
			[]string{allow("ec2:*", "*"),
				deny("ec2:RunInstances", "ARN:instance/*", `"StringNotEquals": {"ec2:MetadataHttpTokens": "required"}`),
				deny("ec2:ModifyInstanceMetadataOptions", "*")}, map[string]string{
				run: denied,
				run + "&MetadataOptions.HttpTokens=required":                             allowed,
				"ModifyInstanceMetadataOptions&InstanceId={running}&HttpTokens=optional": denied,
			}},
		{"some keys of tags", []string{
			allow("ec2:CreateTags ec2:DeleteTags", "ARN:instance/*",
				`"ForAllValues:StringEquals": {"aws:TagKeys": ["Team", "Stage"]}`),
		}, map[string]string{
			"CreateTags&ResourceId.1={running}&Tag.1.Key=Stage&Tag.1.Value=a":                    allowed,
			"CreateTags&ResourceId.1={running}&Tag.1.Key=Stage&Tag.2.Key=Name":                   denied,
			"CreateTags&ResourceId.1={vpc}&Tag.1.Key=Stage&Tag.1.Value=a":                        denied,
			"CreateTags&ResourceId.1={running}&ResourceId.2={vpc}&Tag.1.Key=Stage&Tag.1.Value=a": denied,
			"DeleteTags&ResourceId.1={running}&Tag.1.Key=Team":                                   allowed,
			"DeleteTags&ResourceId.1={running}&Tag.1.Key=Name":                                   denied,
		}},
		{"a protected key of tags", []string{
			allow("ec2:DeleteTags", "*"),
			deny("ec2:DeleteTags", "*", `"ForAnyValue:StringEquals": {"aws:TagKeys": "Team"}`),
		}, map[string]string{
			"DeleteTags&ResourceId.1={running}&Tag.1.Key=Name": allowed,
			"DeleteTags&ResourceId.1={running}&Tag.1.Key=Team": denied,
			"DeleteTags&ResourceId.1={running}&Tag.1.Key=":     denied,
			"DeleteTags&ResourceId.1={running}":                denied,
			"DeleteTags&ResourceId.1={vpc2}":                   allowed,
		}},
		{"groups of a VPC", []string{
			allow("ec2:*SecurityGroup*", "ARN:security-group/*", `"ArnEquals": {"ec2:Vpc": "ARN:vpc/<vpc>"}`),
			allow("ec2:CreateSecurityGroup", "ARN:vpc/<vpc>"),
		}, map[string]string{
			"AuthorizeSecurityGroupIngress&GroupId={sg}" + port23: allowed,
			"RevokeSecurityGroupIngress&GroupId={sg}" + port22:    allowed,
			"RevokeSecurityGroupIngress&GroupId={sg3}&IpPermissions.1.IpProtocol=tcp&IpPermissions.1.FromPort=22&IpPermissions.1.ToPort=22&IpPermissions.1.IpRanges.1.CidrIp=10.0.1.0/24": denied,
			"DeleteSecurityGroup&GroupId={sg2}":                                                allowed,
			"DeleteSecurityGroup&GroupName=default":                                            denied,
			"CreateSecurityGroup&GroupName=a&GroupDescription=a&VpcId={vpc}":                   allowed,
			"CreateSecurityGroup&GroupName=a&GroupDescription=a&VpcId={vpc2}":                  denied,
			"ModifyNetworkInterfaceAttribute&NetworkInterfaceId={eni}&SecurityGroupId.1={sg2}": denied,
		}},
		{"parts of the network",
			[]string{allow("ec2:CreateSubnet", "ARN:subnet/* ARN:vpc/<vpc>"),
				allow("ec2:*Route*", "ARN:route-table/<rtb>"), allow("ec2:*Address*", "ARN:elastic-ip/<eipalloc1>"),
				allow("ec2:*NetworkAcl*", "ARN:network-acl/<acl>"),
				allow("ec2:CreateNetworkInterface", "ARN:*/*", `"ArnLike": {"ec2:Subnet": "ARN:subnet/<subnet>"}`),
				allow("ec2:CreateNetworkInterface", "ARN:subnet/* ARN:security-group/*")}, map[string]string{
				"CreateSubnet&VpcId={vpc}&CidrBlock=10.50.9.0/24":                                allowed,
				"CreateSubnet&VpcId={vpc2}&CidrBlock=10.51.9.0/24":                               denied,
				"DeleteRoute&RouteTableId={rtb}&DestinationCidrBlock=0.0.0.0/0":                  allowed,
				"DisassociateRouteTable&AssociationId={rtbassoc}":                                allowed,
				"CreateRoute&RouteTableId={rtb2}&DestinationCidrBlock=0.0.0.0/0&GatewayId={igw}": denied,
				"DisassociateAddress&AssociationId={eipassoc}":                                   allowed,
				// the permission check has passed
				"DisassociateAddress&PublicIp={public1}":                               "InvalidParameterValue",
				"ReleaseAddress&AllocationId={eipalloc2}":                              denied,
				"ReleaseAddress&PublicIp={public2}":                                    denied,
				"DeleteNetworkAclEntry&NetworkAclId={acl}&Egress=false&RuleNumber=100": allowed,
				"DeleteNetworkAcl&NetworkAclId={acl2}":                                 denied,
				"CreateNetworkInterface&SubnetId={subnet}":                             allowed,
				"CreateNetworkInterface&SubnetId={subnet3}":                            denied,
			}},
		{"one key pair", []string{allow("ec2:*KeyPair", "ARN:key-pair/there ARN:key-pair/mine-*")}, map[string]string{
			"DeleteKeyPair&KeyName=there":                  allowed,
			"DeleteKeyPair&KeyPairId={key}":                allowed,
			"CreateKeyPair&KeyName=mine-1&KeyType=ed25519": allowed,
			"CreateKeyPair&KeyName=other&KeyType=ed25519":  denied,
			"CreateKeyPair&KeyName={key}&KeyType=ed25519":  denied,
		}},
		{"images", []string{
			allow("ec2:ModifyImageAttribute", "arn:aws:ec2:us-east-1::image/<image>"),
			allow("ec2:DeregisterImage", "*", `"StringNotEquals": {"ec2:Owner": "<account>"}`),
		}, map[string]string{
			"ModifyImageAttribute&ImageId={image}&Description.Value=a": allowed,
			"DeregisterImage&ImageId={image}":                          denied,
		}},
		{"what more than one resource is needed for",
			[]string{allow("ec2:ModifySecurityGroupRules", "ARN:security-group/* ARN:security-group-rule/<rule>"),
				allow("ec2:ReplaceNetworkAclAssociation", "ARN:network-acl/* ARN:subnet/<subnet2>"),
				allow("ec2:ImportImage", "ARN:import-image-task/*"),
				allow("ec2:DescribeImageAttribute", "arn:aws:ec2:us-east-1::image/<image>")}, map[string]string{
				modifyRule: allowed,
				strings.Replace(modifyRule, "{rule}", "sgr-0123456789abcdef0", 1):            denied,
				"ReplaceNetworkAclAssociation&AssociationId={aclassoc2}&NetworkAclId={acl}":  allowed,
				"ReplaceNetworkAclAssociation&AssociationId={aclassoc1}&NetworkAclId={acl}":  denied,
				"ImportImage&DiskContainer.1.Url=s3://{disk}":                                denied, // no image
				"DescribeImageAttribute&ImageId={image}&Attribute=description":               allowed,
				"DescribeImageAttribute&ImageId=ami-0123456789abcdef0&Attribute=description": denied,
			}},
		{"one attribute", []string{
			allow("ec2:ModifyInstanceAttribute", "*", `"StringEquals": {"ec2:Attribute": "DisableApiStop"}`),
		}, map[string]string{
			"ModifyInstanceAttribute&InstanceId={running}&DisableApiStop.Value=true":        allowed,
			"ModifyInstanceAttribute&InstanceId={running}&DisableApiTermination.Value=true": denied,

			modify + "&Attribute=disableApiStop&Value=true":            allowed,
			modify + "&UserData.Value=aGk%3D&DisableApiStop=":          denied,
			modify + "&UserData.Value=aGk%3D&Attribute=disableApiStop": denied,
			modify + "&GroupId.1={sg2}&Attribute=disableApiStop":       denied,
		}},
		{"a protected tag", []string{
			all, deny("ec2:CreateTags", "*", `"ForAnyValue:StringEquals": {"aws:TagKeys": "team"}`),
		}, map[string]string{
			tagVPC + "other": allowed,
			tagVPC + "team&Tag.1.Value=dev&Tag.1.Key=": denied,
		}},
		{"one value of a tag", []string{
			allow("ec2:CreateTags", "*", `"StringEquals": {"aws:RequestTag/team": "dev"}`),
		}, map[string]string{
			tagVPC + "team&Tag.1.Value=dev&Tag.2.Key=Team&Tag.2.Value=dev":     allowed,
			tagVPC + "team&Tag.1.Value=finance&Tag.2.Key=Team&Tag.2.Value=dev": denied,
		}},
		{"sharing in the older form", []string{
			all, deny("ec2:*", "*", `"StringEquals": {"ec2:Attribute": "CreateVolumePermission"}`),
		}, map[string]string{share + "&OperationType=add&UserId.1=111122223333": denied}},
		{"another region", []string{
			allow("ec2:*", "*", `"StringEquals": {"ec2:Region": "eu-west-1"}`),
		}, map[string]string{"DescribeInstances": denied, run: denied}},
		{"this region, from here", []string{
			allow("ec2:*", "*", `"StringEquals": {"aws:RequestedRegion": "us-east-1"}`,
				`"IpAddress": {"aws:SourceIp": "127.0.0.0/8"}`, `"Bool": {"aws:SecureTransport": "false"}`),
		},
			map[string]string{"DescribeInstances": allowed, run: allowed}},
		{"reading", []string{allow("ec2:Describe* ec2:Get*", "*")}, map[string]string{
			"DescribeInstances": allowed, "DescribeInstanceAttribute&InstanceId={running}&Attribute=userData": allowed,
			"GetConsoleOutput&InstanceId={running}": allowed, "CreateVpc&CidrBlock=10.9.0.0/16": denied,
			"AllocateAddress": denied, "CreateInternetGateway": denied,
		}},
	} {
		t.Run(tc.name, func(t *testing.T) {
			f.policy(t, tc.statements...)
			for form, want := range tc.calls {
				reply, a := f.ask(t, f.nobody, f.fill(t, "Action="+form+"&DryRun=true"))
				if strings.Contains(form, "ModifyVpcAttribute") { // this action has no DryRun
					reply, a = f.ask(t, f.nobody, f.fill(t, "Action="+form))
				}
				if a.Code != want {
					t.Errorf("%s: %d %s (%s), want %s", form, reply.Status, a.Code, a.Message, want)
				}
			}
		})
	}
	// A placement group can put a launch into a zone that the request does not name.
	f.policy(t, all)
	for _, form := range []string{
		"CreatePlacementGroup&GroupName=near&Strategy=cluster",
		plain + "&Placement.GroupName=near&Placement.AvailabilityZone=us-east-1b",
	} {
		if _, a := f.ask(t, f.nobody, f.fill(t, "Action="+form)); a.Code != "" {
			t.Fatalf("%s returned %+v, want success", form, a)
		}
	}
	f.policy(t, all, deny("ec2:*", "ARN:subnet/*", `"StringEquals": {"ec2:AvailabilityZone": "us-east-1b"}`))
	if _, a := f.ask(t, f.nobody, f.fill(t, "Action="+plain+"&Placement.GroupName=near")); a.Code != denied {
		t.Errorf("a launch into a zone that is denied: %+v", a)
	}
	// The error message names the caller, the action, the resource and the reason.
	f.policy(t, allow("ec2:StopInstances", "ARN:instance/<running>"))
	for _, tc := range []struct{ form, says string }{
		{"StopInstances&InstanceId.1={kept}", "You are not authorized to perform this operation. User: " +
			"arn:aws:iam::<account>:user/nobody is not authorized to perform: ec2:StopInstances on resource: " +
			"ARN:instance/<kept> because no identity-based policy allows the ec2:StopInstances action"},
		{"CreateSecurityGroup&GroupName=a&GroupDescription=a&VpcId={vpc}", "is not authorized to perform: " +
			"ec2:CreateSecurityGroup on resource: ARN:security-group/* because no identity-based policy allows the " +
			"ec2:CreateSecurityGroup action. Encoded authorization failure message: "},
		{"DescribeVpcs", "User: arn:aws:iam::<account>:user/nobody is not authorized to perform: " +
			"ec2:DescribeVpcs because no identity-based policy allows the ec2:DescribeVpcs action"},
	} {
		if _, a := f.ask(t, f.nobody, f.fill(t, "Action="+tc.form)); !strings.Contains(a.Message,
			f.fillPolicy(tc.says)) {
			t.Errorf("%s was refused with %q, which lacks the expected explanation", tc.form, a.Message)
		}
	}
	f.policy(t, allow("ec2:*", "*"), deny("ec2:StopInstances", "*"))
	if _, a := f.ask(t, f.nobody, f.fill(t, "Action=StopInstances&InstanceId.1={kept}")); !strings.Contains(a.Message,
		"instance/"+f.names["kept"]+
			" with an explicit deny in an identity-based policy. Encoded authorization failure message: ") {
		t.Error(a.Message)
	}
}
