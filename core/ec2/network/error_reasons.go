package network

import "github.com/aureole-cloud/aureole/core/base/errs"

// Error reasons: EC2's error codes. The codes for ids, such as InvalidVpcID.NotFound, are made by notFound and checkID.
const (
	DependencyViolation errs.Reason = "DependencyViolation" // the resource is in use
	// The resource is a default security group, a main route table or a default ACL.
	CannotDelete    errs.Reason = "CannotDelete"
	OperationDenied errs.Reason = "OperationNotPermitted"
	IncorrectState  errs.Reason = "IncorrectState"
	Unsupported     errs.Reason = "UnsupportedOperation"

	InvalidValue       errs.Reason = "InvalidParameterValue"
	InvalidCombination errs.Reason = "InvalidParameterCombination"
	MissingParameter   errs.Reason = "MissingParameter"

	VPCRange            errs.Reason = "InvalidVpc.Range"
	SubnetRange         errs.Reason = "InvalidSubnet.Range"
	SubnetConflict      errs.Reason = "InvalidSubnet.Conflict"
	DefaultVPCExists    errs.Reason = "DefaultVpcAlreadyExists"
	DefaultSubnetExists errs.Reason = "DefaultSubnetAlreadyExistsInAvailabilityZone"
	NoDefaultVPC        errs.Reason = "VPCIdNotSpecified" // the request names no VPC, and there is no default VPC
	// the request names no subnet, and there is no default subnet
	NoDefaultSubnet       errs.Reason = "MissingInput"
	AlreadyAssociated     errs.Reason = "Resource.AlreadyAssociated"
	GatewayNotAttached    errs.Reason = "Gateway.NotAttached"
	RouteExists           errs.Reason = "RouteAlreadyExists"
	RouteNotFound         errs.Reason = "InvalidRoute.NotFound"
	ACLEntryExists        errs.Reason = "NetworkAclEntryAlreadyExists"
	ACLEntryNotFound      errs.Reason = "InvalidNetworkAclEntry.NotFound"
	GroupDuplicate        errs.Reason = "InvalidGroup.Duplicate"
	GroupReserved         errs.Reason = "InvalidGroup.Reserved"
	PermissionDuplicate   errs.Reason = "InvalidPermission.Duplicate"
	PermissionNotFound    errs.Reason = "InvalidPermission.NotFound"
	AddressInUse          errs.Reason = "InvalidIPAddress.InUse"
	InterfaceInUse        errs.Reason = "InvalidNetworkInterface.InUse"
	NoFreeAddress         errs.Reason = "InsufficientFreeAddressesInSubnet"
	NoPublicAddress       errs.Reason = "InsufficientAddressCapacity"
	LimitVPCs             errs.Reason = "VpcLimitExceeded"
	LimitSubnets          errs.Reason = "SubnetLimitExceeded"
	LimitGroups           errs.Reason = "SecurityGroupLimitExceeded"
	LimitRules            errs.Reason = "RulesPerSecurityGroupLimitExceeded"
	LimitGroupsPerNIC     errs.Reason = "SecurityGroupsPerInterfaceLimitExceeded"
	LimitGateways         errs.Reason = "InternetGatewayLimitExceeded"
	LimitRouteTables      errs.Reason = "RouteTableLimitExceeded"
	LimitRoutes           errs.Reason = "RouteLimitExceeded"
	LimitACLs             errs.Reason = "NetworkAclLimitExceeded"
	LimitACLEntries       errs.Reason = "NetworkAclEntryLimitExceeded"
	LimitInterfaces       errs.Reason = "NetworkInterfaceLimitExceeded"
	LimitPrivateAddresses errs.Reason = "PrivateIpAddressLimitExceeded"
	LimitAddresses        errs.Reason = "AddressLimitExceeded"
)
