package ec2api

import "strings"

// basicActions returns the actions for regions, zones, the account, tags, key pairs and instance types.
func (s *Server) basicActions() []action {
	return []action{
		handle("CreateKeyPair", s.createKeyPair),
		handle("CreateTags", s.createTags),
		handle("DeleteKeyPair", s.deleteKeyPair),
		handle("DeleteTags", s.deleteTags),
		handle("DescribeAccountAttributes", s.describeAccountAttributes),
		handle("DescribeInstanceTypeOfferings", s.describeInstanceTypeOfferings),
		handle("GetInstanceTypesFromInstanceRequirements", s.getInstanceTypesFromRequirements),
		handle("DescribeInstanceTypes", s.describeTypesInDialect),
		handle("DescribeKeyPairs", s.describeKeyPairs),
		handle("DescribeTags", s.describeTags),
		handle("ImportKeyPair", s.importKeyPair),
		handle("DescribeRegions", s.describeRegions),
		handle("DescribeAvailabilityZones", s.describeAvailabilityZones),
		retired("DescribeVpcClassicLink"),
		retired("DescribeVpcClassicLinkDnsSupport"),
	}
}

// retired returns the action table entry for an EC2-Classic action. AWS refuses these actions with this message, and
// tools look for it to continue without the action.
func retired(name string) action {
	return action{name: name, refusal: "The functionality you requested is not available in this region."}
}

// computeActions returns the actions for instances and images.
func (s *Server) computeActions() []action {
	return []action{
		handle("RunInstances", s.runInstances).authorizedByCore(),
		handle("DescribeInstances", s.describeInstances),
		handle("AttachNetworkInterface", s.attachNetworkInterface),
		handle("DetachNetworkInterface", s.detachNetworkInterface),
		handle("CreatePlacementGroup",
			s.createPlacementGroup).partly("cluster, spread and partition; a host counts as a rack"),
		handle("CancelCapacityReservation", s.cancelCapacityReservation),
		handle("CreateCapacityReservation", s.createCapacityReservation).partly("for immediate use, on shared hosts"),
		handle("DescribeCapacityReservations", s.describeCapacityReservations),
		handle("ModifyCapacityReservation", s.modifyCapacityReservation),
		handle("ModifyInstanceCapacityReservationAttributes", s.modifyInstanceCapacityReservationAttributes),
		handle("DeletePlacementGroup", s.deletePlacementGroup),
		handle("DescribePlacementGroups", s.describePlacementGroups),
		handle("ModifyInstancePlacement", s.modifyInstancePlacement).partly("no dedicated hosts"),
		handle("DescribeInstanceStatus", s.describeInstanceStatus),
		handle("StartInstances", s.startInstances),
		handle("StopInstances", s.stopInstances),
		handle("RebootInstances", s.rebootInstances),
		handle("TerminateInstances", s.terminateInstances),
		handle("MonitorInstances", s.monitorInstances),
		handle("UnmonitorInstances", s.unmonitorInstances),
		handle("AssociateIamInstanceProfile", s.associateIamInstanceProfile),
		handle("ReplaceIamInstanceProfileAssociation", s.replaceIamInstanceProfileAssociation),
		handle("DisassociateIamInstanceProfile", s.disassociateIamInstanceProfile),
		handle("DescribeIamInstanceProfileAssociations", s.describeIamInstanceProfileAssociations),
		handle("GetConsoleOutput", s.getConsoleOutput).partly("always the latest output"),
		handle("GetConsoleScreenshot", s.getConsoleScreenshot),
		handle("GetPasswordData", s.getPasswordData).partly("always empty: Windows guests are not supported"),
		handle("DescribeInstanceAttribute", s.describeInstanceAttribute),
		handle("ModifyInstanceAttribute", s.modifyInstanceAttribute),
		handle("ResetInstanceAttribute", s.resetInstanceAttribute),
		handle("DescribeInstanceCreditSpecifications", s.describeInstanceCreditSpecifications),
		handle("ModifyInstanceCreditSpecification", s.modifyInstanceCreditSpecification),
		handle("ModifyInstanceMetadataOptions", s.modifyInstanceMetadataOptions),
		handle("GetInstanceMetadataDefaults", s.getInstanceMetadataDefaults),
		handle("ModifyInstanceMetadataDefaults", s.modifyInstanceMetadataDefaults),
		handle("ModifyInstanceMaintenanceOptions", s.modifyInstanceMaintenanceOptions),
		handle("ModifyInstanceCpuOptions", s.modifyInstanceCPUOptions),
		handle("ModifyPrivateDnsNameOptions", s.modifyPrivateDNSNameOptions),

		handle("DescribeImages", s.describeImages),
		handle("RegisterImage", s.registerImage).partly("no TPM or UEFI data"),
		handle("DeregisterImage", s.deregisterImage),
		handle("DescribeImageAttribute", s.describeImageAttribute).partly("no lastLaunchedTime"),
		handle("ModifyImageAttribute", s.modifyImageAttribute),
		handle("ResetImageAttribute", s.resetImageAttribute),
		handle("ImportImage", s.importImage).partly("Linux, from S3"),
		handle("DescribeImportImageTasks", s.describeImportImageTasks),
		handle("CancelImportTask", s.cancelImportTask),
	}
}

// launchActions returns the actions for launch templates, fleets and warm images.
func (s *Server) launchActions() []action {
	return []action{
		handle("CreateLaunchTemplate", s.createLaunchTemplate),
		handle("CreateLaunchTemplateVersion", s.createLaunchTemplateVersion),
		handle("DeleteLaunchTemplate", s.deleteLaunchTemplate),
		handle("DeleteLaunchTemplateVersions", s.deleteLaunchTemplateVersions),
		handle("DescribeLaunchTemplateVersions", s.describeLaunchTemplateVersions),
		handle("DescribeLaunchTemplates", s.describeLaunchTemplates),
		handle("GetLaunchTemplateData", s.getLaunchTemplateData),
		handle("ModifyLaunchTemplate", s.modifyLaunchTemplate),
		handle("CreateFleet", s.createFleet),
		handle("DeleteFleets", s.deleteFleets),
		handle("DescribeFleets", s.describeFleets),
		handle("RequestSpotInstances", s.requestSpotInstances).partly("no launch groups or zone groups"),
		handle("DescribeSpotInstanceRequests", s.describeSpotInstanceRequests),
		handle("CancelSpotInstanceRequests", s.cancelSpotInstanceRequests),
		handle("DescribeSpotPriceHistory", s.describeSpotPriceHistory),
		handle("ModifyFleet", s.modifyFleet),
		handle("DescribeFleetHistory", s.describeFleetHistory),
		handle("DescribeFleetInstances", s.describeFleetInstances),
		handle("RequestSpotFleet", s.requestSpotFleet).partly("no load balancers"),
		handle("ModifySpotFleetRequest", s.modifySpotFleetRequest),
		handle("CancelSpotFleetRequests", s.cancelSpotFleetRequests),
		handle("DescribeSpotFleetRequests", s.describeSpotFleetRequests),
		handle("DescribeSpotFleetInstances", s.describeSpotFleetInstances),
		handle("DescribeSpotFleetRequestHistory", s.describeSpotFleetRequestHistory),
		handle("EnableFastLaunch",
			s.enableFastLaunch).partly("requires guest support; one saved VM serves any number of launches"),
		handle("DisableFastLaunch", s.disableFastLaunch),
		handle("DescribeFastLaunchImages", s.describeFastLaunchImages),
	}
}

// diskActions returns the actions for volumes, snapshots, and the images that are made of them.
func (s *Server) diskActions() []action {
	return []action{
		handle("DeleteVolume", s.deleteVolume),
		handle("DescribeVolumeAttribute", s.describeVolumeAttribute),
		handle("DescribeVolumeStatus", s.describeVolumeStatus),
		handle("DescribeVolumes", s.describeVolumes),
		handle("CreateVolume", s.createVolume),
		handle("AttachVolume", s.attachVolume),
		handle("DetachVolume", s.detachVolume),
		handle("ModifyVolumeAttribute", s.modifyVolumeAttribute),
		handle("EnableVolumeIO", s.enableVolumeIO),
		handle("ModifyVolume", s.modifyVolume).partly("Multi-Attach cannot be changed"),
		handle("DescribeVolumesModifications", s.describeVolumesModifications),
		handle("DescribeSnapshots", s.describeSnapshots),
		handle("CreateSnapshot", s.createSnapshot).partly("a Multi-Attach volume must be detached"),
		handle("CreateSnapshots", s.createSnapshots),
		handle("CopySnapshot", s.copySnapshot),
		handle("ImportSnapshot", s.importSnapshot),
		handle("DescribeImportSnapshotTasks", s.describeImportSnapshotTasks),
		handle("DeleteSnapshot", s.deleteSnapshot),
		handle("DescribeSnapshotAttribute", s.describeSnapshotAttribute),
		handle("ModifySnapshotAttribute", s.modifySnapshotAttribute),
		handle("ResetSnapshotAttribute", s.resetSnapshotAttribute),
		handle("LockSnapshot", s.lockSnapshot),
		handle("UnlockSnapshot", s.unlockSnapshot),
		handle("DescribeLockedSnapshots", s.describeLockedSnapshots),
		handle("ModifySnapshotTier", s.modifySnapshotTier).partly("the blocks stay on the same devices"),
		handle("RestoreSnapshotTier", s.restoreSnapshotTier),
		handle("DescribeSnapshotTierStatus", s.describeSnapshotTierStatus),
		handle("GetEbsEncryptionByDefault", s.getEbsEncryptionByDefault),
		handle("EnableEbsEncryptionByDefault", s.enableEbsEncryptionByDefault),
		handle("DisableEbsEncryptionByDefault", s.disableEbsEncryptionByDefault),
		handle("GetEbsDefaultKmsKeyId", s.getEbsDefaultKmsKeyID),
		handle("ModifyEbsDefaultKmsKeyId", s.modifyEbsDefaultKmsKeyID),
		handle("ResetEbsDefaultKmsKeyId", s.resetEbsDefaultKmsKeyID),
		handle("GetSnapshotBlockPublicAccessState", s.getSnapshotBlockPublicAccessState),
		handle("EnableSnapshotBlockPublicAccess", s.enableSnapshotBlockPublicAccess),
		handle("DisableSnapshotBlockPublicAccess", s.disableSnapshotBlockPublicAccess),
		handle("GetImageBlockPublicAccessState", s.getImageBlockPublicAccessState),
		handle("EnableImageBlockPublicAccess", s.enableImageBlockPublicAccess),
		handle("DisableImageBlockPublicAccess", s.disableImageBlockPublicAccess),
		handle("EnableImage", s.enableImage),
		handle("DisableImage", s.disableImage),
		handle("EnableImageDeprecation", s.enableImageDeprecation),
		handle("DisableImageDeprecation", s.disableImageDeprecation),
		handle("EnableImageDeregistrationProtection", s.enableImageDeregistrationProtection),
		handle("DisableImageDeregistrationProtection", s.disableImageDeregistrationProtection),
		handle("EnableFastSnapshotRestores",
			s.enableFastSnapshotRestores).partly("only the account's own unencrypted snapshots"),
		handle("DisableFastSnapshotRestores", s.disableFastSnapshotRestores),
		handle("DescribeFastSnapshotRestores", s.describeFastSnapshotRestores),
		handle("ListImagesInRecycleBin", s.listImagesInRecycleBin),
		handle("RestoreImageFromRecycleBin", s.restoreImageFromRecycleBin),
		handle("ListSnapshotsInRecycleBin", s.listSnapshotsInRecycleBin),
		handle("RestoreSnapshotFromRecycleBin", s.restoreSnapshotFromRecycleBin),
		handle("ListVolumesInRecycleBin", s.listVolumesInRecycleBin),
		handle("RestoreVolumeFromRecycleBin", s.restoreVolumeFromRecycleBin),
		handle("BundleInstance", s.bundleInstance).partly(
			"writes with the caller's permissions instead of the upload policy"),
		handle("DescribeBundleTasks", s.describeBundleTasks),
		handle("CancelBundleTask", s.cancelBundleTask),
		handle("ImportVolume", s.importVolume).partly("from this server's S3"),
		handle("DescribeConversionTasks", s.describeConversionTasks),
		handle("CancelConversionTask", s.cancelConversionTask),
		handle("ExportImage", s.exportImage),
		handle("DescribeExportImageTasks", s.describeExportImageTasks),
		handle("CancelExportTask", s.cancelExportTask),
		handle("CreateStoreImageTask", s.createStoreImageTask),
		handle("DescribeStoreImageTasks", s.describeStoreImageTasks),
		handle("CreateRestoreImageTask",
			s.createRestoreImageTask).partly("cannot restore objects stored by AWS; no snapshot tags"),
		handle("CreateImage", s.createImage),
		handle("CopyImage", s.copyImage),
	}
}

// networkActions returns the actions for VPCs, subnets, security groups, network interfaces, gateways and addresses.
func (s *Server) networkActions() []action {
	return []action{
		handle("DescribeVpcs", s.describeVpcs),
		handle("CreateVpc", s.createVpc).partly("no IPAM; tenancy default"),
		handle("CreateDefaultVpc", s.createDefaultVpc),
		handle("DeleteVpc", s.deleteVpc),
		handle("DescribeVpcAttribute", s.describeVpcAttribute),
		handle("ModifyVpcAttribute", s.modifyVpcAttribute),
		handle("AssociateVpcCidrBlock", s.associateVpcCidrBlock).partly("no IPAM"),
		handle("DisassociateVpcCidrBlock", s.disassociateVpcCidrBlock),

		handle("DescribeSubnets", s.describeSubnets),
		handle("CreateSubnet", s.createSubnet).partly("no IPAM or IPv6-only subnets"),
		handle("CreateDefaultSubnet", s.createDefaultSubnet),
		handle("DeleteSubnet", s.deleteSubnet),
		handle("ModifySubnetAttribute", s.modifySubnetAttribute).partly("no Outposts"),

		handle("DescribeSecurityGroups", s.describeSecurityGroups),
		handle("CreateSecurityGroup", s.createSecurityGroup),
		handle("DeleteSecurityGroup", s.deleteSecurityGroup),
		handle("AuthorizeSecurityGroupIngress", s.authorizeSecurityGroupIngress),
		handle("AuthorizeSecurityGroupEgress", s.authorizeSecurityGroupEgress),
		handle("RevokeSecurityGroupIngress", s.revokeSecurityGroupIngress),
		handle("RevokeSecurityGroupEgress", s.revokeSecurityGroupEgress),
		handle("DescribeSecurityGroupRules", s.describeSecurityGroupRules),
		handle("ModifySecurityGroupRules", s.modifySecurityGroupRules),
		handle("UpdateSecurityGroupRuleDescriptionsIngress", s.updateSecurityGroupRuleDescriptionsIngress),
		handle("UpdateSecurityGroupRuleDescriptionsEgress", s.updateSecurityGroupRuleDescriptionsEgress),

		handle("DescribeNetworkInterfaces", s.describeNetworkInterfaces),
		handle("CreateNetworkInterface", s.createNetworkInterface).partly("no EFA or trunk interfaces"),
		handle("DeleteNetworkInterface", s.deleteNetworkInterface),
		handle("ModifyNetworkInterfaceAttribute", s.modifyNetworkInterfaceAttribute),
		handle("ResetNetworkInterfaceAttribute", s.resetNetworkInterfaceAttribute),
		handle("DescribeNetworkInterfaceAttribute", s.describeNetworkInterfaceAttribute),
		handle("AssignPrivateIpAddresses", s.assignPrivateIPAddresses),
		handle("UnassignPrivateIpAddresses", s.unassignPrivateIPAddresses),

		handle("DescribeInternetGateways", s.describeInternetGateways),
		handle("CreateInternetGateway", s.createInternetGateway),
		handle("DeleteInternetGateway", s.deleteInternetGateway),
		handle("AttachInternetGateway", s.attachInternetGateway),
		handle("DetachInternetGateway", s.detachInternetGateway),

		handle("AssignPrivateNatGatewayAddress", s.assignPrivateNatGatewayAddress),
		handle("AssociateNatGatewayAddress", s.associateNatGatewayAddress),
		handle("CreateNatGateway", s.createNatGateway).partly("zonal; no NAT64"),
		handle("DeleteNatGateway", s.deleteNatGateway),
		handle("DescribeNatGateways", s.describeNatGateways),
		handle("DisassociateNatGatewayAddress", s.disassociateNatGatewayAddress).partly("no draining"),
		handle("UnassignPrivateNatGatewayAddress", s.unassignPrivateNatGatewayAddress).partly("no draining"),

		handle("CreateEgressOnlyInternetGateway", s.createEgressOnlyInternetGateway),
		handle("DeleteEgressOnlyInternetGateway", s.deleteEgressOnlyInternetGateway),
		handle("DescribeEgressOnlyInternetGateways", s.describeEgressOnlyInternetGateways),

		handle("AcceptVpcPeeringConnection", s.acceptVpcPeeringConnection),
		handle("CreateVpcPeeringConnection", s.createVpcPeeringConnection).partly("within the region"),
		handle("DeleteVpcPeeringConnection", s.deleteVpcPeeringConnection),
		handle("DescribeSecurityGroupReferences", s.describeSecurityGroupReferences),
		handle("DescribeStaleSecurityGroups", s.describeStaleSecurityGroups),
		handle("DescribeVpcPeeringConnections", s.describeVpcPeeringConnections),
		handle("ModifyVpcPeeringConnectionOptions", s.modifyVpcPeeringConnectionOptions),
		handle("RejectVpcPeeringConnection", s.rejectVpcPeeringConnection),

		handle("CreateVpcEndpoint", s.createVpcEndpoint).
			partly("gateway endpoints for S3; interface endpoints with private DNS"),
		handle("DeleteVpcEndpoints", s.deleteVpcEndpoints),
		handle("DescribeVpcEndpointServices", s.describeVpcEndpointServices),
		handle("DescribeVpcEndpoints", s.describeVpcEndpoints),
		handle("ModifyVpcEndpoint", s.modifyVpcEndpoint),

		handle("CreateFlowLogs", s.createFlowLogs).partly("plain text to a bucket or a log group"),
		handle("DeleteFlowLogs", s.deleteFlowLogs),
		handle("DescribeFlowLogs", s.describeFlowLogs),
		handle("CreateNetworkInsightsPath", s.createNetworkInsightsPath),
		handle("DeleteNetworkInsightsPath", s.deleteNetworkInsightsPath),
		handle("DescribeNetworkInsightsPaths", s.describeNetworkInsightsPaths),
		handle("StartNetworkInsightsAnalysis", s.startNetworkInsightsAnalysis).partly("within one account"),
		handle("DeleteNetworkInsightsAnalysis", s.deleteNetworkInsightsAnalysis),
		handle("DescribeNetworkInsightsAnalyses", s.describeNetworkInsightsAnalyses),

		handle("CreateManagedPrefixList", s.createManagedPrefixList),
		handle("DeleteManagedPrefixList", s.deleteManagedPrefixList),
		handle("DescribeManagedPrefixLists", s.describeManagedPrefixLists),
		handle("DescribePrefixLists", s.describePrefixLists),
		handle("GetManagedPrefixListAssociations", s.getManagedPrefixListAssociations),
		handle("GetManagedPrefixListEntries", s.getManagedPrefixListEntries),
		handle("ModifyManagedPrefixList", s.modifyManagedPrefixList),
		handle("RestoreManagedPrefixListVersion", s.restoreManagedPrefixListVersion),

		handle("AssignIpv6Addresses", s.assignIPv6Addresses),
		handle("AssociateSubnetCidrBlock", s.associateSubnetCidrBlock),
		handle("CreateSubnetCidrReservation", s.createSubnetCidrReservation),
		handle("DeleteSubnetCidrReservation", s.deleteSubnetCidrReservation),
		handle("DisassociateSubnetCidrBlock", s.disassociateSubnetCidrBlock),
		handle("GetSubnetCidrReservations", s.getSubnetCidrReservations),
		handle("UnassignIpv6Addresses", s.unassignIPv6Addresses),

		handle("DescribeRouteTables", s.describeRouteTables),
		handle("CreateRouteTable", s.createRouteTable),
		handle("DeleteRouteTable", s.deleteRouteTable),
		handle("AssociateRouteTable", s.associateRouteTable).partly("subnets only"),
		handle("DisassociateRouteTable", s.disassociateRouteTable),
		handle("ReplaceRouteTableAssociation", s.replaceRouteTableAssociation),
		handle("CreateRoute", s.createRoute).partly("no VPN or transit gateways; a route for NAT64 is a blackhole"),
		handle("ReplaceRoute", s.replaceRoute).partly("cannot replace the local route"),
		handle("DeleteRoute", s.deleteRoute),

		handle("DescribeNetworkAcls", s.describeNetworkAcls),
		handle("CreateNetworkAcl", s.createNetworkACL),
		handle("DeleteNetworkAcl", s.deleteNetworkACL),
		handle("CreateNetworkAclEntry", s.createNetworkACLEntry),
		handle("ReplaceNetworkAclEntry", s.replaceNetworkACLEntry),
		handle("DeleteNetworkAclEntry", s.deleteNetworkACLEntry),
		handle("ReplaceNetworkAclAssociation", s.replaceNetworkACLAssociation),

		handle("DescribeDhcpOptions", s.describeDhcpOptions),
		handle("CreateDhcpOptions", s.createDhcpOptions),
		handle("DeleteDhcpOptions", s.deleteDhcpOptions),
		handle("AssociateDhcpOptions", s.associateDhcpOptions),

		handle("DescribeAddresses", s.describeAddresses),
		handle("DescribeAddressesAttribute", s.describeAddressesAttribute),
		handle("AllocateAddress", s.allocateAddress),
		handle("ReleaseAddress", s.releaseAddress),
		handle("AssociateAddress", s.associateAddress),
		handle("DisassociateAddress", s.disassociateAddress),
	}
}

// emptyActions returns the actions that describe resources which this server does not have. Inventory tools, Terraform
// and Ansible call them and get empty lists. When such a resource is implemented, remove its action from this list.
func (s *Server) emptyActions() []action {
	all := []action{
		always("DescribeInstanceEventNotificationAttributes",
			"<instanceTagAttribute><includeAllTagsOfInstance>false</includeAllTagsOfInstance><instanceTagKeySet/></instanceTagAttribute>"),
		always("DescribeVpcBlockPublicAccessOptions",
			"<vpcBlockPublicAccessOptions><awsAccountId>{account}</awsAccountId><awsRegion>{region}</awsRegion><exclusionsAllowed>allowed</exclusionsAllowed>"+
				"<internetGatewayBlockMode>off</internetGatewayBlockMode><managedBy>account</managedBy><state>default-state</state></vpcBlockPublicAccessOptions>"),
		always("GetAllowedImagesSettings", "<imageCriterionSet/><managedBy>account</managedBy><state>disabled</state>"),
		always("GetCapacityManagerAttributes",
			"<capacityManagerStatus>disabled</capacityManagerStatus><dataExportCount>0</dataExportCount><organizationsAccess>false</organizationsAccess>"),
		always("GetEnabledIpamPolicy", "<ipamPolicyEnabled>false</ipamPolicyEnabled>"),
		always("GetManagedResourceVisibility",
			"<visibility><defaultVisibility>visible</defaultVisibility></visibility>"),
		always("GetSerialConsoleAccessStatus",
			"<managedBy>account</managedBy><serialConsoleAccessEnabled>true</serialConsoleAccessEnabled>"),
		never("DescribeSpotDatafeedSubscription", "InvalidSpotDatafeed.NotFound",
			"Spot datafeed subscription does not exist."),
	}
	for _, name := range strings.Fields(emptyActionNames) {
		all = append(all, empty(name))
	}
	return all
}

// emptyActionNames lists the actions whose result is empty until their resources are implemented.
const emptyActionNames = `
	DescribeAddressTransfers DescribeApplicationStatus DescribeApplicationStatusCheckAssociations DescribeApplicationStatusChecks
	DescribeAwsNetworkPerformanceMetricSubscriptions DescribeByoipCidrs DescribeCapacityBlockExtensionHistory
	DescribeCapacityBlockExtensionOfferings DescribeCapacityBlockOfferings DescribeCapacityBlockStatus DescribeCapacityBlocks
	DescribeCapacityManagerDataExports DescribeCapacityReservationBillingRequests DescribeCapacityReservationCancellationQuotes
	DescribeCapacityReservationDateChangeQuotes DescribeCapacityReservationFleets DescribeCapacityReservationTopology
	DescribeCarrierGateways DescribeClassicLinkInstances DescribeClientVpnAuthorizationRules
	DescribeClientVpnConnections DescribeClientVpnEndpoints DescribeClientVpnRoutes DescribeClientVpnTargetNetworks
	DescribeCoipPools DescribeCustomerGateways DescribeDeclarativePoliciesReports
	DescribeElasticGpus DescribeExportTasks
	DescribeFpgaImageAttribute DescribeFpgaImages DescribeHostReservationOfferings DescribeHostReservations DescribeHosts
	DescribeImageUsageReportEntries DescribeImageUsageReports
	DescribeInstanceConnectEndpoints DescribeInstanceEventWindows DescribeInstanceSqlHaHistoryStates DescribeInstanceSqlHaStates
	DescribeInstanceTopology DescribeIpamByoasn DescribeIpamExternalResourceVerificationTokens
	DescribeIpamInternetRegistryAssociations DescribeIpamPolicies DescribeIpamPoolAllocations DescribeIpamPools
	DescribeIpamPrefixListResolverTargets DescribeIpamPrefixListResolvers DescribeIpamResourceDiscoveries
	DescribeIpamResourceDiscoveryAssociations DescribeIpamScopes DescribeIpams DescribeIpv6Pools
	DescribeLocalGatewayRouteTableVirtualInterfaceGroupAssociations
	DescribeLocalGatewayRouteTableVpcAssociations DescribeLocalGatewayRouteTables DescribeLocalGatewayVirtualInterfaceGroups
	DescribeLocalGatewayVirtualInterfaces DescribeLocalGateways DescribeMacHosts
	DescribeMacModificationTasks DescribeMovingAddresses
	DescribeNetworkInsightsAccessScopeAnalyses DescribeNetworkInsightsAccessScopes
	DescribeNetworkInterfacePermissions DescribeNetworkingFlexCostAllocationPolicies
	DescribeNetworkingFlexCostAllocationPolicyAssociations DescribeOutpostLags
	DescribePublicIpv4Pools DescribeReplaceRootVolumeTasks DescribeReservedInstances DescribeReservedInstancesListings
	DescribeReservedInstancesModifications DescribeReservedInstancesOfferings DescribeRouteServerEndpoints
	DescribeRouteServerPeers DescribeRouteServers DescribeScheduledInstanceAvailability DescribeScheduledInstances
	DescribeSecondaryInterfaces DescribeSecondaryNetworkAclAssociations DescribeSecondaryNetworkAclEntries
	DescribeSecondaryNetworkAcls DescribeSecondaryNetworks DescribeSecondarySubnets
	DescribeSecurityGroupVpcAssociations DescribeServiceLinkVirtualInterfaces
	DescribeTrafficMirrorFilterRules DescribeTrafficMirrorFilters DescribeTrafficMirrorSessions
	DescribeTrafficMirrorTargets DescribeTransitGatewayAttachments DescribeTransitGatewayConnectPeers
	DescribeTransitGatewayConnects DescribeTransitGatewayMeteringPolicies DescribeTransitGatewayMulticastDomains
	DescribeTransitGatewayNetworkFunctionAttachments DescribeTransitGatewayPeeringAttachments DescribeTransitGatewayPolicyTables
	DescribeTransitGatewayRouteTableAnnouncements DescribeTransitGatewayRouteTables DescribeTransitGatewayVpcAttachments
	DescribeTransitGateways DescribeTrunkInterfaceAssociations DescribeVerifiedAccessEndpoints DescribeVerifiedAccessGroups
	DescribeVerifiedAccessInstanceLoggingConfigurations DescribeVerifiedAccessInstances DescribeVerifiedAccessTrustProviders
	DescribeVirtualEdgeNetworkGatewayAllowedAdvertisements DescribeVirtualEdgeNetworkGatewayRouteTableAssociations
	DescribeVirtualEdgeNetworkGatewayRouteTableFib DescribeVirtualEdgeNetworkGatewayRouteTableRib
	DescribeVirtualEdgeNetworkGatewayRouteTables DescribeVirtualEdgeNetworkGatewayRoutes DescribeVirtualEdgeNetworkGateways
	DescribeVirtualEdgeNetworkRouteServerPeers DescribeVpcBlockPublicAccessExclusions
	DescribeVpcEncryptionControls DescribeVpcEndpointAssociations DescribeVpcEndpointConnectionNotifications
	DescribeVpcEndpointConnections DescribeVpcEndpointServiceConfigurations DescribeVpcEndpointServicePermissions
	DescribeVpnConcentrators DescribeVpnConnections
	DescribeVpnGateways GetActiveVpnTunnelStatus GetAssociatedIpv6PoolCidrs GetCapacityManagerMonitoredTagKeys
	GetClientVpnEndpointAuthorizationPolicy GetCoipPoolUsage GetDeclarativePoliciesReportSummary
	GetFlowLogsIntegrationTemplate GetHostReservationPurchasePreview GetImageFindings
	GetIpamAddressHistory GetIpamDiscoveredAccounts GetIpamDiscoveredPublicAddresses GetIpamDiscoveredResourceCidrs
	GetIpamDiscoveredRoutes GetIpamInternetRegistryAssociationAsns GetIpamInternetRegistryAssociationCidrs
	GetIpamPolicyAllocationRules GetIpamPolicyOrganizationTargets GetIpamPoolAllocations GetIpamPoolCidrs
	GetIpamPrefixListResolverRules GetIpamPrefixListResolverVersionEntries GetIpamPrefixListResolverVersions GetIpamResourceCidrs
	GetIpamRouteOriginAuthorizations GetIpamRouteProtectionFindings GetIpamRoutingPolicyRegistrationDeltas
	GetIpamRoutingPolicyRegistrations
	GetNetworkInsightsAccessScopeAnalysisFindings GetNetworkInsightsAccessScopeContent
	GetNetworkingFlexCostAllocationPolicyVersions GetReservedInstancesExchangeQuote GetRouteServerAssociations
	GetRouteServerPropagations GetRouteServerRoutingDatabase GetTransitGatewayAttachmentNatConfiguration
	GetTransitGatewayAttachmentPropagations GetTransitGatewayMeteringPolicyEntries GetTransitGatewayMulticastDomainAssociations
	GetTransitGatewayPolicyTableAssociations GetTransitGatewayPolicyTableEntries GetTransitGatewayPrefixListReferences
	GetTransitGatewayRouteTableAssociations GetTransitGatewayRouteTablePropagations GetVerifiedAccessEndpointPolicy
	GetVerifiedAccessEndpointTargets GetVerifiedAccessGroupPolicy GetVpnConnectionDeviceSampleConfiguration
	GetVpnTunnelReplacementStatus
	SearchLocalGatewayRoutes SearchTransitGatewayMulticastGroups SearchTransitGatewayRoutes
`
