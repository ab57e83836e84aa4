package provider

import (
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
)

type instanceProperties struct {
	// Only a launch can set these.
	ImageID, KernelID, RamdiskID, KeyName                    *string
	AvailabilityZone, AvailabilityZoneID, PlacementGroupName *string
	SubnetID, PrivateIPAddress                               *string
	IPv6AddressCount                                         *int
	IPv6Addresses                                            []ec2.InstanceIpv6Address
	NetworkInterfaces                                        []ec2.InstanceNetworkInterfaceSpecification
	LaunchTemplate                                           *ec2.LaunchTemplateSpecification
	CPUOptions                                               *ec2.CpuOptionsRequest
	EnclaveOptions                                           *ec2.EnclaveOptionsRequest
	HibernationOptions                                       ec2.HibernationOptionsRequest
	PropagateTagsToVolumeOnCreation                          bool

	// Only a stopped instance can change these.
	InstanceType, UserData *string
	EbsOptimized           *bool
	PrivateDNSNameOptions  ec2.PrivateDnsNameOptionsRequest

	BlockDeviceMappings                                   []ec2.BlockDeviceMapping
	Volumes                                               []instanceVolume
	SecurityGroupIDs, SecurityGroups                      []string
	IamInstanceProfile, InstanceInitiatedShutdownBehavior *string
	DisableAPITermination, Monitoring, SourceDestCheck    *bool
	CreditSpecification                                   ec2.CreditSpecificationRequest
	MetadataOptions                                       ec2.InstanceMetadataOptionsRequest
	Tags                                                  []tag
}

// groups returns the instance's security groups, as ids or names. Either property may have both, because the Ref of a
// group without a VpcId is its name.
func (p *instanceProperties) groups() []string {
	return slices.Concat(p.SecurityGroupIDs, p.SecurityGroups)
}

func instanceResource() *resource {
	// AWS replaces an instance for these only if its root device is an instance store, or if it is outside of a VPC.
	replaceIf := inPlace("AdditionalInfo EbsOptimized InstanceType KernelId PrivateDnsNameOptions RamdiskId " +
		"SecurityGroupIds UserData")
	replaceIf["BlockDeviceMappings"] = disksDiffer
	replaceIf["NetworkInterfaces"] = interfacesDiffer
	return typed[instanceProperties, ec2.Instance]{
		create: launchInstance, update: updateInstance, view: viewInstance,
		complete: func(j *job, want *instanceProperties) { updateSourceDestCheck(j, nil, want.SourceDestCheck) },
		remove: func(j *job, _ *instanceProperties) {
			j.try("NotFound", func() { j.call(&ec2.TerminateInstancesRequest{InstanceIds: []string{j.ID}}) })
		},
		describe: func(j *job) *ec2.Instance {
			return head(describeInstances(j, &ec2.DescribeInstancesRequest{InstanceIds: []string{j.ID}}))
		},
		search: func(j *job, filters []ec2.Filter) []string {
			found := describeInstances(j, &ec2.DescribeInstancesRequest{Filters: filters})
			return opt.Map(found, func(i ec2.Instance) string { return opt.Value(i.InstanceId) })
		},
	}.resource(resource{
		service: "ec2", tagged: "instance", state: "State.Name", attributes: "AvailabilityZone",
		live: "PublicIp PublicDnsName", volatile: "PublicIp PublicDnsName PrivateDnsName",
		hints: "AdditionalInfo", refused: "Tenancy=default Affinity=default", immutable: "KernelId RamdiskId",
		defaults: `EnclaveOptions.Enabled=false HibernationOptions.Configured=false
			NetworkInterfaces.AssociateCarrierIpAddress=false NetworkInterfaces.SecondaryPrivateIpAddressCount=0
			NetworkInterfaces.PrivateIpAddresses.Primary=false
			BlockDeviceMappings.Ebs.Encrypted=false BlockDeviceMappings.Ebs.VolumeType=` + defaultVolumeType,
		replaceIf: replaceIf, updating: checkLaunchDefaults, settle: settleVolumes, observe: observeInstance,
	})
}

// interfacesDiffer reports whether the NetworkInterfaces property has changed. It accounts for DeleteOnTermination
// defaulting to true only for a new network interface.
func interfacesDiffer(before, after object) bool {
	interfaces := func(p object) object {
		byIndex := object{}
		for _, item := range list(p["NetworkInterfaces"]) {
			n := copyOf(item)
			n["DeleteOnTermination"] = firstNonEmpty(n["DeleteOnTermination"], n["NetworkInterfaceId"] == nil)
			index := text(n["DeviceIndex"])
			byIndex[index] = append(list(byIndex[index]), n)
		}
		return byIndex
	}
	return !template.Equal(interfaces(before), interfaces(after))
}

func describeInstances(j *job, request *ec2.DescribeInstancesRequest) (all []ec2.Instance) {
	for _, r := range fetch[ec2.DescribeInstancesResult](j, request).Reservations {
		all = append(all, r.Instances...)
	}
	return all
}

func launchInstance(j *job, p *instanceProperties) string {
	request := &ec2.RunInstancesRequest{
		MinCount: new(1), MaxCount: new(1), ClientToken: &j.Token, LaunchTemplate: p.LaunchTemplate,
		ImageId: p.ImageID, KernelId: p.KernelID, RamdiskId: p.RamdiskID, KeyName: p.KeyName, UserData: p.UserData,
		InstanceType: p.InstanceType, CpuOptions: p.CPUOptions, CreditSpecification: &p.CreditSpecification,
		EnclaveOptions: p.EnclaveOptions, HibernationOptions: &p.HibernationOptions,
		BlockDeviceMappings: p.BlockDeviceMappings, EbsOptimized: p.EbsOptimized,
		SubnetId: p.SubnetID, PrivateIpAddress: p.PrivateIPAddress, NetworkInterfaces: p.NetworkInterfaces,
		Ipv6AddressCount: p.IPv6AddressCount, Ipv6Addresses: p.IPv6Addresses,
		PrivateDnsNameOptions: &p.PrivateDNSNameOptions, MetadataOptions: &p.MetadataOptions,
		IamInstanceProfile: profileSpecification(p.IamInstanceProfile), DisableApiTermination: p.DisableAPITermination,
		InstanceInitiatedShutdownBehavior: p.InstanceInitiatedShutdownBehavior,
		Monitoring:                        &ec2.RunInstancesMonitoringEnabled{Enabled: p.Monitoring},
		TagSpecifications:                 tagSpecifications("instance", p.Tags),
		Placement: &ec2.Placement{
			AvailabilityZone: p.AvailabilityZone, AvailabilityZoneId: p.AvailabilityZoneID,
			GroupName: p.PlacementGroupName,
		},
	}
	if p.PropagateTagsToVolumeOnCreation {
		request.TagSpecifications = append(request.TagSpecifications, tagSpecifications("volume", p.Tags)...)
	}
	request.SecurityGroupIds, request.SecurityGroups = splitGroups(p.groups())
	if p.SubnetID != nil && request.SecurityGroups != nil { // with a subnet, RunInstances takes only ids
		found := fetch[ec2.DescribeSubnetsResult](j, &ec2.DescribeSubnetsRequest{SubnetIds: []string{*p.SubnetID}})
		request.SecurityGroupIds = requireGroupIDs(j, opt.Value(head(found.Subnets)).VpcId, p.groups())
		request.SecurityGroups = nil
	}
	return opt.Value(opt.Value(head(fetch[ec2.Reservation](j, request).Instances)).InstanceId)
}

func profileSpecification(profile *string) *ec2.IamInstanceProfileSpecification {
	if strings.HasPrefix(opt.Value(profile), "arn:") {
		return &ec2.IamInstanceProfileSpecification{Arn: profile}
	}
	return &ec2.IamInstanceProfileSpecification{Name: profile}
}

func viewInstance(_ *job, i *ec2.Instance) object {
	return object{
		"InstanceId": i.InstanceId, "State": i.State, "StateReason": i.StateReason, "VpcId": i.VpcId,
		"AvailabilityZone": opt.Value(i.Placement).AvailabilityZone, "SubnetId": i.SubnetId,
		"PrivateIp": i.PrivateIpAddress, "PrivateIpAddress": i.PrivateIpAddress, "PrivateDnsName": i.PrivateDnsName,
		"PublicIp": opt.Value(i.PublicIpAddress), "PublicDnsName": opt.Value(i.PublicDnsName),
		"InstanceType": i.InstanceType, "KeyName": i.KeyName, "KernelId": i.KernelId, "RamdiskId": i.RamdiskId,
		"EbsOptimized": i.EbsOptimized, "SourceDestCheck": i.SourceDestCheck, "Tags": i.Tags,
		"CpuOptions": i.CpuOptions, "EnclaveOptions": i.EnclaveOptions, "HibernationOptions": i.HibernationOptions,
		"MetadataOptions": i.MetadataOptions, "PrivateDnsNameOptions": i.PrivateDnsNameOptions,
		"Monitoring": opt.Value(opt.Value(i.Monitoring).State) == "enabled",
	}
}

// observeInstance completes the description d for drift detection. It identifies the instance profile and security
// groups the way the template does: by name, or by ARN or id.
func observeInstance(j *job, d object) {
	i, p := current[ec2.Instance](j), stored[instanceProperties](j, j.given)
	j.detail(d, "IamInstanceProfile", func() any {
		arn := opt.Value(i.IamInstanceProfile).Arn
		if profileSpecification(p.IamInstanceProfile).Name != nil {
			return after(opt.Value(arn), "/")
		}
		return arn
	})
	j.detail(d, "SecurityGroupIds", func() any {
		groups := opt.Map(i.SecurityGroups, func(g ec2.GroupIdentifier) string {
			if name := opt.Value(g.GroupName); slices.Contains(p.groups(), name) {
				return name
			}
			return opt.Value(g.GroupId)
		})
		// Omit the groups that the template lists only under SecurityGroups.
		return except(groups, except(p.SecurityGroups, p.SecurityGroupIDs))
	})
	attribute := func(name string) *ec2.InstanceAttribute {
		request := &ec2.DescribeInstanceAttributeRequest{InstanceId: &j.ID, Attribute: &name}
		return fetch[ec2.InstanceAttribute](j, request)
	}
	j.detail(d, "UserData", func() any { return opt.Value(attribute("userData").UserData).Value })
	j.detail(d, "DisableApiTermination", func() any {
		return opt.Value(attribute("disableApiTermination").DisableApiTermination).Value
	})
	j.detail(d, "InstanceInitiatedShutdownBehavior", func() any {
		return opt.Value(attribute("instanceInitiatedShutdownBehavior").InstanceInitiatedShutdownBehavior).Value
	})
}
