package ec2api

const (
	spotOf      = "LaunchSpecification.ImageId={image}"
	spotConfig  = "&SpotFleetRequestConfig."
	spotFleetOf = "SpotFleetRequestConfig.IamFleetRole=arn:aws:iam::{account}:role/fleet" +
		spotConfig + "LaunchSpecifications.1.ImageId={image}" + spotConfig + "TargetCapacity="
	toTarget    = "&TargetCapacitySpecification.TotalTargetCapacity="
	allHistory  = "&StartTime=2020-01-01T00:00:00Z"
	noSpotFleet = "sfr-01234567-89ab-cdef-0123-456789abcdef"
)

// pagedRefusals returns the table of an action that lists something in pages of any size.
func pagedRefusals(good string, more ...bad) refusals {
	return refusals{good: good, rows: append(more,
		bad{"NextToken=nonsense&" + good, "InvalidNextToken", ""},
		bad{"MaxResults=0&" + good, "InvalidParameterValue", ""})}
}

var fleetRefusals = map[string]refusals{
	"RequestSpotInstances": {good: spotOf, rows: append(badTags(spotOf, "spot-instances-request"), []bad{
		{spotOf + "&InstanceCount=0", "InvalidParameterValue", ""},
		{spotOf + "&InstanceCount=1001", "InvalidParameterValue", ""},
		{spotOf + "&SpotPrice=NaN", "InvalidParameterValue", "price"},
		{spotOf + "&SpotPrice=0.0001", "InvalidParameterValue", "price"},
		{spotOf + "&ValidUntil=2020-01-01T00:00:00Z", "InvalidParameterValue", "validUntil"},
		{spotOf + "&LaunchGroup=a", "UnsupportedOperation", "LaunchGroup"},
		{spotOf + "&InstanceInterruptionBehavior=stop", "InvalidParameterCombination", ""},
		{spotOf + "&LaunchSpecification.SubnetId={eve.subnet}", "InvalidSubnetID.NotFound", ""},
	}...)},
	"CancelSpotInstanceRequests":   {good: "SpotInstanceRequestId.1={sir}"},
	"DescribeSpotInstanceRequests": {good: "?SpotInstanceRequestId.1={sir}", rows: pagedRefusals("").rows},
	"DescribeSpotPriceHistory":     pagedRefusals("", bad{"AvailabilityZone=none", "InvalidParameterValue", ""}),

	"ModifyFleet": {good: "FleetId={fleet}", rows: []bad{
		{"FleetId={fleet}" + toTarget + "-1", "InvalidTargetCapacitySpecification", ""},
		{"FleetId={fleet}" + toTarget + "1001", "InvalidTargetCapacitySpecification", ""},
		{"FleetId={fleet}&LaunchTemplateConfig.1.Overrides.1.InstanceType=t3.nano", "MissingParameter", ""},
	}},
	"DescribeFleetInstances": pagedRefusals("FleetId={fleet}", bad{"FleetId={sfr}", "InvalidFleetId.Malformed", ""}),
	"DescribeFleetHistory":   pagedRefusals("FleetId={fleet}" + allHistory),

	"RequestSpotFleet": {good: spotFleetOf + "1", missing: map[string]string{
		"SpotFleetRequestConfig.LaunchSpecifications.1.ImageId": "InvalidSpotFleetRequestConfig",
	}, rows: []bad{
		{spotFleetOf + "1001", "InvalidSpotFleetRequestConfig", ""},
		{spotFleetOf + "1" + spotConfig + "Type=instant", "InvalidSpotFleetRequestConfig", ""},
		{spotFleetOf + "1" + spotConfig + "ExcessCapacityTerminationPolicy=some", "InvalidParameterValue", ""},
		{spotFleetOf + "1" + spotConfig + "LaunchSpecifications.1.WeightedCapacity=0", "InvalidParameterValue", ""},
	}},
	"ModifySpotFleetRequest": {good: "SpotFleetRequestId={sfr}", rows: []bad{
		{"SpotFleetRequestId={sfr}&OnDemandTargetCapacity=1", "InvalidSpotFleetRequestConfig", ""},
	}},
	"CancelSpotFleetRequests": {good: "SpotFleetRequestId.1={sfr}&TerminateInstances=true"},
	"DescribeSpotFleetRequests": pagedRefusals("",
		bad{"SpotFleetRequestId.1=" + noSpotFleet, "InvalidSpotFleetRequestId.NotFound", ""}),
	"DescribeSpotFleetInstances":      pagedRefusals("SpotFleetRequestId={sfr}"),
	"DescribeSpotFleetRequestHistory": pagedRefusals("SpotFleetRequestId={sfr}" + allHistory),

	"AttachNetworkInterface": {good: "NetworkInterfaceId={eni2}&InstanceId={running}&DeviceIndex=1", rows: []bad{
		{"NetworkInterfaceId={eni2}&InstanceId={running}&DeviceIndex=0", "InvalidParameterValue", "already has an interface"},
		{"NetworkInterfaceId={eni2}&InstanceId={running}&DeviceIndex=-1", "InvalidParameterValue", ""},
		{"NetworkInterfaceId={eni2}&InstanceId={gone}&DeviceIndex=1", "IncorrectInstanceState", ""},
		{"NetworkInterfaceId={attached}&InstanceId={stopped}&DeviceIndex=1", "InvalidNetworkInterface.InUse", ""},
		{"NetworkInterfaceId={eni2}&InstanceId={running}&DeviceIndex=1&NetworkCardIndex=1", "UnsupportedOperation", ""},
	}},
	"DetachNetworkInterface": {good: "AttachmentId={secondattachment}", rows: []bad{
		{"AttachmentId={attachment}&Force=true", "OperationNotPermitted", "device index 0"},
	}},
}
