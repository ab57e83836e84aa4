package ec2api

import (
	"fmt"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// actionResources lists the resources that each action affects, for authorization. It follows the table "Actions
// defined by Amazon EC2" in AWS's Service Authorization Reference; a test compares it with testdata/authorization.txt.
// "type=Parameter" means resources that a parameter of the request specifies, with * for any list index. "+type" means
// resources that the action creates. Actions that are not in the table are authorized for the resource "*", except
// RunInstances, which package launch authorizes.
var actionResources = map[string]string{
	"StartInstances":                    "instance=InstanceId.*",
	"StopInstances":                     "instance=InstanceId.*",
	"RebootInstances":                   "instance=InstanceId.*",
	"TerminateInstances":                "instance=InstanceId.*",
	"MonitorInstances":                  "instance=InstanceId.*",
	"UnmonitorInstances":                "instance=InstanceId.*",
	"GetConsoleOutput":                  "instance=InstanceId",
	"GetConsoleScreenshot":              "instance=InstanceId",
	"GetPasswordData":                   "instance=InstanceId",
	"DescribeInstanceAttribute":         "instance=InstanceId",
	"ModifyInstanceAttribute":           "instance=InstanceId security-group=GroupId.*",
	"ResetInstanceAttribute":            "instance=InstanceId",
	"ModifyInstanceCreditSpecification": "instance=InstanceCreditSpecification.*.InstanceId",
	"ModifyInstanceMetadataOptions":     "instance=InstanceId",
	"ModifyInstanceMaintenanceOptions":  "instance=InstanceId",
	"ModifyInstanceCpuOptions":          "instance=InstanceId",
	"ModifyPrivateDnsNameOptions":       "instance=InstanceId",

	"DeleteVolume":            "volume=VolumeId",
	"DescribeVolumeAttribute": "volume=VolumeId",

	"CreateVolume":   "+volume snapshot=SnapshotId",
	"AttachVolume":   "volume=VolumeId instance=InstanceId",
	"DetachVolume":   "volume=VolumeId instance=InstanceId",
	"CreateSnapshot": "+snapshot volume=VolumeId",
	"CreateSnapshots": "+snapshot instance=InstanceSpecification.InstanceId " +
		"volume=InstanceSpecification.ExcludeDataVolumeId.*",
	"CopySnapshot": "+snapshot snapshot=SourceSnapshotId",
	"CreateImage": "+image +snapshot instance=InstanceId " +
		"snapshot=BlockDeviceMapping.*.Ebs.SnapshotId",
	"CopyImage":                     "+image +snapshot image=SourceImageId",
	"ModifyVolume":                  "volume=VolumeId",
	"ModifyVolumeAttribute":         "volume=VolumeId",
	"EnableVolumeIO":                "volume=VolumeId",
	"DeleteSnapshot":                "snapshot=SnapshotId",
	"ModifySnapshotAttribute":       "snapshot=SnapshotId",
	"ResetSnapshotAttribute":        "snapshot=SnapshotId",
	"LockSnapshot":                  "snapshot=SnapshotId",
	"UnlockSnapshot":                "snapshot=SnapshotId",
	"ModifySnapshotTier":            "snapshot=SnapshotId",
	"RestoreSnapshotTier":           "snapshot=SnapshotId",
	"EnableImage":                   "image=ImageId",
	"DisableImage":                  "image=ImageId",
	"EnableImageDeprecation":        "image=ImageId",
	"DisableImageDeprecation":       "image=ImageId",
	"EnableFastSnapshotRestores":    "snapshot=SourceSnapshotId.*",
	"DisableFastSnapshotRestores":   "snapshot=SourceSnapshotId.*",
	"RestoreImageFromRecycleBin":    "image=ImageId",
	"RestoreSnapshotFromRecycleBin": "snapshot=SnapshotId",
	"RestoreVolumeFromRecycleBin":   "volume=VolumeId",
	"ExportImage":                   "+export-image-task image=ImageId",
	"CancelExportTask":              "export-image-task=ExportTaskId",
	"BundleInstance":                "instance=InstanceId",
	"CreateStoreImageTask":          "image=ImageId",
	"CreateRestoreImageTask":        "+image",

	"RegisterImage":        "+image snapshot=BlockDeviceMapping.*.Ebs.SnapshotId",
	"DeregisterImage":      "image=ImageId",
	"ModifyImageAttribute": "image=ImageId",
	"ResetImageAttribute":  "image=ImageId",
	"ImportImage":          "+image +import-image-task",
	"ImportVolume":         "+volume",
	"ImportSnapshot":       "+snapshot +import-snapshot-task",
	"CancelImportTask":     "import-image-task=ImportTaskId",

	"EnableImageDeregistrationProtection":  "image=ImageId",
	"DisableImageDeregistrationProtection": "image=ImageId",

	"DescribeImageAttribute":    "image=ImageId",
	"DescribeSnapshotAttribute": "snapshot=SnapshotId",

	"AssociateIamInstanceProfile":          "instance=InstanceId",
	"ReplaceIamInstanceProfileAssociation": "instance=AssociationId",
	"DisassociateIamInstanceProfile":       "instance=AssociationId",

	"CreateLaunchTemplate":         "+launch-template",
	"CreateLaunchTemplateVersion":  templates,
	"ModifyLaunchTemplate":         templates,
	"DeleteFleets":                 "fleet=FleetId.*",
	"DeleteLaunchTemplate":         templates,
	"DeleteLaunchTemplateVersions": templates,
	"EnableFastLaunch": "image=ImageId launch-template=LaunchTemplate.LaunchTemplateId " +
		"launch-template=LaunchTemplate.LaunchTemplateName",
	"DisableFastLaunch":     "image=ImageId",
	"GetLaunchTemplateData": "instance=InstanceId",
	"CreateFleet": "+fleet +instance " +
		"launch-template=LaunchTemplateConfigs.*.LaunchTemplateSpecification.LaunchTemplateId " +
		"launch-template=LaunchTemplateConfigs.*.LaunchTemplateSpecification.LaunchTemplateName " +
		"image=LaunchTemplateConfigs.*.Overrides.*.ImageId subnet=LaunchTemplateConfigs.*.Overrides.*.SubnetId",

	"RequestSpotInstances":            "+spot-instances-request",
	"CancelSpotInstanceRequests":      "spot-instances-request=SpotInstanceRequestId.*",
	"ModifyFleet":                     "fleet=FleetId",
	"DescribeFleetHistory":            "fleet=FleetId",
	"DescribeFleetInstances":          "fleet=FleetId",
	"RequestSpotFleet":                "+spot-fleet-request",
	"CancelSpotFleetRequests":         "spot-fleet-request=SpotFleetRequestId.*",
	"ModifySpotFleetRequest":          "spot-fleet-request=SpotFleetRequestId",
	"DescribeSpotFleetInstances":      "spot-fleet-request=SpotFleetRequestId",
	"DescribeSpotFleetRequestHistory": "spot-fleet-request=SpotFleetRequestId",
	"AttachNetworkInterface":          "instance=InstanceId network-interface=NetworkInterfaceId",
	"DetachNetworkInterface":          "instance=AttachmentId network-interface=AttachmentId",

	"CreateCapacityReservation": "+capacity-reservation",
	"ModifyCapacityReservation": "capacity-reservation=CapacityReservationId",
	"CancelCapacityReservation": "capacity-reservation=CapacityReservationId",
	"ModifyInstanceCapacityReservationAttributes": "instance=InstanceId " +
		"capacity-reservation=CapacityReservationSpecification.CapacityReservationTarget.CapacityReservationId",

	"CreatePlacementGroup":    "placement-group=GroupName",
	"DeletePlacementGroup":    "placement-group=GroupName",
	"ModifyInstancePlacement": "instance=InstanceId placement-group=GroupName placement-group=GroupId",

	"CreateKeyPair": "key-pair=KeyName",
	"ImportKeyPair": "key-pair=KeyName",
	"DeleteKeyPair": "key-pair=KeyName key-pair=KeyPairId",
	"CreateTags":    "any=ResourceId.*",
	"DeleteTags":    "any=ResourceId.*",

	"CreateVpc":                "+vpc",
	"DeleteVpc":                "vpc=VpcId",
	"DescribeVpcAttribute":     "vpc=VpcId",
	"ModifyVpcAttribute":       "vpc=VpcId",
	"AssociateVpcCidrBlock":    "vpc=VpcId",
	"DisassociateVpcCidrBlock": "vpc=AssociationId",
	"CreateSubnet":             "+subnet vpc=VpcId",
	"DeleteSubnet":             "subnet=SubnetId",
	"ModifySubnetAttribute":    "subnet=SubnetId",

	"CreateSubnetCidrReservation": "subnet=SubnetId",

	"CreateSecurityGroup":           "+security-group vpc=VpcId",
	"DeleteSecurityGroup":           groups,
	"AuthorizeSecurityGroupIngress": groups,
	"AuthorizeSecurityGroupEgress":  groups,
	"RevokeSecurityGroupIngress":    groups,
	"RevokeSecurityGroupEgress":     groups,
	"ModifySecurityGroupRules": groups +
		" security-group-rule=SecurityGroupRule.*.SecurityGroupRuleId",
	"UpdateSecurityGroupRuleDescriptionsIngress": groups,
	"UpdateSecurityGroupRuleDescriptionsEgress":  groups,

	"CreateNetworkInterface":          "+network-interface subnet=SubnetId security-group=SecurityGroupId.*",
	"DeleteNetworkInterface":          "network-interface=NetworkInterfaceId",
	"ModifyNetworkInterfaceAttribute": "network-interface=NetworkInterfaceId security-group=SecurityGroupId.*",
	"ResetNetworkInterfaceAttribute":  "network-interface=NetworkInterfaceId",
	"AssignPrivateIpAddresses":        "network-interface=NetworkInterfaceId",
	"UnassignPrivateIpAddresses":      "network-interface=NetworkInterfaceId",

	"CreateInternetGateway": "+internet-gateway",
	"DeleteInternetGateway": "internet-gateway=InternetGatewayId",
	"AttachInternetGateway": "internet-gateway=InternetGatewayId vpc=VpcId",
	"DetachInternetGateway": "internet-gateway=InternetGatewayId vpc=VpcId",

	"CreateEgressOnlyInternetGateway": "+egress-only-internet-gateway vpc=VpcId",
	"DeleteEgressOnlyInternetGateway": "egress-only-internet-gateway=EgressOnlyInternetGatewayId",
	"AssociateSubnetCidrBlock":        "subnet=SubnetId",
	"DisassociateSubnetCidrBlock":     "subnet=AssociationId",
	"AssignIpv6Addresses":             "network-interface=NetworkInterfaceId",
	"UnassignIpv6Addresses":           "network-interface=NetworkInterfaceId",

	"CreateNatGateway": "+natgateway subnet=SubnetId elastic-ip=AllocationId elastic-ip=SecondaryAllocationId.*",
	"DeleteNatGateway": "natgateway=NatGatewayId",

	"AssignPrivateNatGatewayAddress":   "natgateway=NatGatewayId",
	"UnassignPrivateNatGatewayAddress": "natgateway=NatGatewayId",
	"AssociateNatGatewayAddress":       "natgateway=NatGatewayId elastic-ip=AllocationId.*",
	"DisassociateNatGatewayAddress": "natgateway=NatGatewayId elastic-ip=AssociationId.* " +
		"network-interface=NatGatewayId",

	"CreateVpcPeeringConnection":        "+vpc-peering-connection vpc=VpcId",
	"AcceptVpcPeeringConnection":        "vpc-peering-connection=VpcPeeringConnectionId vpc=VpcPeeringConnectionId",
	"DeleteVpcPeeringConnection":        "vpc-peering-connection=VpcPeeringConnectionId",
	"ModifyVpcPeeringConnectionOptions": "vpc-peering-connection=VpcPeeringConnectionId",
	"RejectVpcPeeringConnection":        "vpc-peering-connection=VpcPeeringConnectionId",
	"DescribeSecurityGroupReferences":   "security-group=GroupId.*",

	"CreateVpcEndpoint": "+vpc-endpoint vpc=VpcId route-table=RouteTableId.* subnet=SubnetId.* " +
		"security-group=SecurityGroupId.*",
	"ModifyVpcEndpoint": "vpc-endpoint=VpcEndpointId route-table=AddRouteTableId.* route-table=RemoveRouteTableId.* " +
		"subnet=AddSubnetId.* subnet=RemoveSubnetId.* subnet=SubnetConfiguration.*.SubnetId " +
		"security-group=AddSecurityGroupId.* security-group=RemoveSecurityGroupId.*",
	"DeleteVpcEndpoints": "vpc-endpoint=VpcEndpointId.*",

	"CreateFlowLogs": "+vpc-flow-log any=ResourceId.*",
	"DeleteFlowLogs": "vpc-flow-log=FlowLogId.*",

	"CreateNetworkInsightsPath":     "+network-insights-path any=Source any=Destination",
	"DeleteNetworkInsightsPath":     "network-insights-path=NetworkInsightsPathId",
	"StartNetworkInsightsAnalysis":  "+network-insights-analysis network-insights-path=NetworkInsightsPathId",
	"DeleteNetworkInsightsAnalysis": "network-insights-analysis=NetworkInsightsAnalysisId",

	"CreateManagedPrefixList":          "+prefix-list",
	"DeleteManagedPrefixList":          "prefix-list=PrefixListId",
	"GetManagedPrefixListAssociations": "prefix-list=PrefixListId",
	"GetManagedPrefixListEntries":      "prefix-list=PrefixListId",
	"ModifyManagedPrefixList":          "prefix-list=PrefixListId",
	"RestoreManagedPrefixListVersion":  "prefix-list=PrefixListId",

	"CreateRouteTable":             "+route-table vpc=VpcId",
	"DeleteRouteTable":             "route-table=RouteTableId",
	"AssociateRouteTable":          "route-table=RouteTableId subnet=SubnetId",
	"DisassociateRouteTable":       "route-table=AssociationId",
	"ReplaceRouteTableAssociation": "route-table=RouteTableId",
	"CreateRoute":                  "route-table=RouteTableId",
	"ReplaceRoute":                 "route-table=RouteTableId",
	"DeleteRoute":                  "route-table=RouteTableId",

	"CreateNetworkAcl":             "+network-acl vpc=VpcId",
	"DeleteNetworkAcl":             "network-acl=NetworkAclId",
	"CreateNetworkAclEntry":        "network-acl=NetworkAclId",
	"ReplaceNetworkAclEntry":       "network-acl=NetworkAclId",
	"DeleteNetworkAclEntry":        "network-acl=NetworkAclId",
	"ReplaceNetworkAclAssociation": "network-acl=NetworkAclId subnet=AssociationId",

	"CreateDhcpOptions":    "+dhcp-options",
	"DeleteDhcpOptions":    "dhcp-options=DhcpOptionsId",
	"AssociateDhcpOptions": "dhcp-options=DhcpOptionsId vpc=VpcId",

	"AllocateAddress": "+elastic-ip",
	"ReleaseAddress":  "elastic-ip=AllocationId elastic-ip=PublicIp",
	"AssociateAddress": "elastic-ip=AllocationId elastic-ip=PublicIp instance=InstanceId " +
		"network-interface=NetworkInterfaceId",
	"DisassociateAddress": "elastic-ip=AssociationId elastic-ip=PublicIp",
}

// groups are the parameters that specify a security group.
const groups = "security-group=GroupId security-group=GroupName"

// templates are the parameters that specify a launch template.
const templates = "launch-template=LaunchTemplateId launch-template=LaunchTemplateName"

// anyType means that the prefix of an ID determines the type of the resource.
const anyType = "any"

// permission is a parsed entry of actionResources.
type permission struct {
	named []namedResource
	// made lists the resource types that the action creates.
	made []string
}

type namedResource struct{ kind, param string }

// readPermissions parses actionResources.
func readPermissions() (map[string]*permission, error) {
	actions := map[string]bool{}
	for _, a := range model.Actions() {
		actions[a] = true
	}
	out := make(map[string]*permission, len(actionResources))
	for action, line := range actionResources {
		p := new(permission)
		for _, word := range strings.Fields(line) {
			kind, param, named := strings.Cut(word, "=")
			kind, made := strings.CutPrefix(kind, "+")
			switch {
			// A word must have exactly one of the forms "type=Parameter" and "+type".
			case !actions[action] || kind != anyType && !ids.IsType(kind) || named == made:
				return nil, fmt.Errorf("ec2api: permissions: %s: %q", action, word)
			case made:
				p.made = append(p.made, kind)
			default:
				p.named = append(p.named, namedResource{kind, param})
			}
		}
		out[action] = p
	}
	return out, nil
}
