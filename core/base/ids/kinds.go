package ids

import (
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
)

// Names holds EC2's names for a resource kind. They differ in spelling, and clients compare error codes exactly.
type Names struct {
	Type      string      // in ARNs, tag specifications and filters; empty if resources of this kind cannot have tags
	Malformed errs.Reason // error code for malformed IDs; empty if EC2 reports them as not found
	Absent    errs.Reason // error code for IDs that do not exist
	Noun      string      // in messages: "The vpc ID 'vpc-1' does not exist"
}

// kinds has a row for each kind.
var kinds = map[Kind]Names{
	Instance:    {"instance", "InvalidInstanceID.Malformed", "InvalidInstanceID.NotFound", "instance ID"},
	Reservation: {},
	Image:       {"image", "InvalidAMIID.Malformed", "InvalidAMIID.NotFound", "image id"},
	Kernel:      {"image", "InvalidKernelId.Malformed", "InvalidAMIID.NotFound", "image id"},
	RAMDisk:     {"image", "InvalidRamDiskId.Malformed", "InvalidAMIID.NotFound", "image id"},
	ExportImageTask: {"export-image-task", "InvalidExportTaskID.Malformed", "InvalidExportTaskID.NotFound",
		"export task ID"},
	// For import tasks, EC2 uses the same code for malformed and unknown IDs.
	ImportImageTask: {"import-image-task", "InvalidConversionTaskId.Malformed", "InvalidConversionTaskId.Malformed",
		"import task ID"},
	ImportSnapshotTask: {"import-snapshot-task", "InvalidConversionTaskId.Malformed",
		"InvalidConversionTaskId.Malformed", "import task ID"},
	ImportVolumeTask: {"", "InvalidConversionTaskId.Malformed", "InvalidConversionTaskId.Malformed", "import task ID"},
	BundleTask:       {"", "", "InvalidBundleID.NotFound", "bundle task ID"},
	KeyPair:          {"key-pair", "InvalidKeyPair.Malformed", "InvalidKeyPair.NotFound", "key pair"},
	Fleet:            {"fleet", "InvalidFleetId.Malformed", "InvalidFleetId.NotFound", "fleet ID"},
	SpotFleet: {"spot-fleet-request", "InvalidSpotFleetRequestId.Malformed", "InvalidSpotFleetRequestId.NotFound",
		"spot fleet request ID"},
	SpotRequest: {"spot-instances-request", "InvalidSpotInstanceRequestID.Malformed",
		"InvalidSpotInstanceRequestID.NotFound", "spot instance request ID"},
	LaunchTemplate: {"launch-template", "InvalidLaunchTemplateId.Malformed", "InvalidLaunchTemplateId.NotFound",
		"launch template ID"},
	CapacityReservation: {"capacity-reservation", "InvalidCapacityReservationId.Malformed",
		"InvalidCapacityReservationId.NotFound", "capacity reservation ID"},
	PlacementGroup: {"placement-group", "InvalidParameterValue", "InvalidPlacementGroup.Unknown",
		"placement group"},
	Volume:                {"volume", "InvalidParameterValue", "InvalidVolume.NotFound", "volume"},
	Snapshot:              {"snapshot", "InvalidSnapshotID.Malformed", "InvalidSnapshot.NotFound", "snapshot"},
	IAMProfileAssociation: {"", "InvalidAssociationId.Malformed", "InvalidAssociationID.NotFound", "association ID"},

	VPC: {"vpc", "", "InvalidVpcID.NotFound", "vpc ID"},
	VPCCIDRAssociation: {"", "InvalidVpcCidrBlockAssociationId.Malformed",
		"InvalidVpcCidrBlockAssociationID.NotFound", "vpc cidr block association ID"},
	Subnet: {"subnet", "", "InvalidSubnetID.NotFound", "subnet ID"},
	SubnetCIDRAssociation: {"", "InvalidSubnetCidrBlockAssociationId.Malformed",
		"InvalidSubnetCidrBlockAssociationID.NotFound", "subnet cidr block association ID"},
	CIDRReservation: {"subnet-cidr-reservation", "InvalidSubnetCidrReservationID.Malformed",
		"InvalidSubnetCidrReservationID.NotFound", "subnet cidr reservation ID"},
	SecurityGroup: {"security-group", "InvalidGroupId.Malformed", "InvalidGroup.NotFound", "security group"},
	SecurityGroupRule: {"security-group-rule", "InvalidSecurityGroupRuleId.Malformed",
		"InvalidSecurityGroupRuleId.NotFound", "security group rule ID"},
	NetworkInterface: {"network-interface", "InvalidNetworkInterfaceId.Malformed",
		"InvalidNetworkInterfaceID.NotFound", "networkInterface ID"},
	InterfaceAttachment: {"", "InvalidNetworkInterfaceAttachmentId.Malformed", "InvalidAttachmentID.NotFound",
		"attachment ID"},
	RouteTable: {"route-table", "InvalidRouteTableId.Malformed", "InvalidRouteTableID.NotFound",
		"routeTable ID"},
	RouteTableAssociation: {"", "InvalidAssociationId.Malformed", "InvalidAssociationID.NotFound", "association ID"},
	InternetGateway: {"internet-gateway", "InvalidInternetGatewayId.Malformed",
		"InvalidInternetGatewayID.NotFound", "internetGateway ID"},
	EgressOnlyGateway: {"egress-only-internet-gateway", "InvalidEgressOnlyInternetGatewayId.Malformed",
		"InvalidGatewayID.NotFound", "eigw ID"},
	Peering: {"vpc-peering-connection", "InvalidVpcPeeringConnectionId.Malformed",
		"InvalidVpcPeeringConnectionID.NotFound", "vpcPeeringConnection ID"},
	VPCEndpoint: {"vpc-endpoint", "InvalidVpcEndpointId.Malformed", "InvalidVpcEndpointId.NotFound", "Vpc Endpoint Id"},
	NATGateway:  {"natgateway", "NatGatewayMalformed", "NatGatewayNotFound", "NAT gateway"},
	NetworkACL: {"network-acl", "InvalidNetworkAclId.Malformed", "InvalidNetworkAclID.NotFound",
		"networkAcl ID"},
	NetworkACLAssociation: {"", "InvalidAssociationId.Malformed", "InvalidAssociationID.NotFound", "association ID"},
	DHCPOptions: {"dhcp-options", "InvalidDhcpOptionsId.Malformed", "InvalidDhcpOptionID.NotFound",
		"dhcpOption ID"},
	Allocation: {"elastic-ip", "InvalidAllocationID.Malformed", "InvalidAllocationID.NotFound",
		"allocation ID"},
	AddressAssociation: {"", "InvalidAssociationId.Malformed", "InvalidAssociationID.NotFound", "association ID"},
	PrefixList: {"prefix-list", "InvalidPrefixListID.Malformed", "InvalidPrefixListID.NotFound",
		"prefix list ID"},
	FlowLog: {"vpc-flow-log", "", "InvalidFlowLogId.NotFound", "flow log ID"},
	InsightsPath: {"network-insights-path", "InvalidParameterValue", "InvalidNetworkInsightsPathId.NotFound",
		"network insights path ID"},
	InsightsAnalysis: {"network-insights-analysis", "InvalidParameterValue",
		"InvalidNetworkInsightsAnalysisId.NotFound", "network insights analysis ID"},
}

// Names returns EC2's names for the kind.
func (k Kind) Names() Names { return kinds[k] }

// IsType reports whether name is the Type of a kind.
func IsType(name string) bool {
	for _, names := range kinds {
		if name != "" && names.Type == name {
			return true
		}
	}
	return false
}

// NotFound returns the error for IDs of kind k that do not exist.
func NotFound(k Kind, list ...string) error {
	names := kinds[k]
	noun, verb, text := names.Noun, "does", strings.Join(list, ", ")
	if len(list) > 1 {
		noun, verb = noun+"s", "do"
	}
	// EC2 puts image IDs in brackets in this message.
	if k == Image {
		text = "[" + text + "]"
	}
	return errs.New(errs.NotFound, names.Absent, "The %s '%s' %s not exist", noun, text, verb).On(list[0])
}
