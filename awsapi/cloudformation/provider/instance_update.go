package provider

import (
	"cmp"
	"encoding/base64"
	"slices"
	"strings"
	"sync"

	"github.com/aureole-cloud/aureole/core/base/opt"
	ec2 "github.com/aureole-cloud/aureole/ec2api/model"
)

// instanceUpdate changes an instance in place.
//
// A property that the template omits has the value that a launch would give it, which may come from the launch
// template, the account, the image or the subnet. Constant defaults would be wrong: a rollback could then turn off
// IMDSv2 although the launch template requires it.
type instanceUpdate struct {
	*job
	old, want *instanceProperties

	// These are read only when a default is needed.
	inherited func() ec2.ResponseLaunchTemplateData
	image     func() *ec2.Image // nil if it is gone or hidden
}

// unreadableCodes are the error codes to tolerate when looking up defaults, so that they cannot block a rollback.
const unreadableCodes = "NotFound,Unauthorized,InvalidAMIID"

// updateInstance applies the changed properties, stopping and restarting the instance if a change requires it.
func updateInstance(j *job, old, want *instanceProperties) {
	u := instanceUpdate{job: j, old: old, want: want}
	u.inherited = sync.OnceValue(func() (data ec2.ResponseLaunchTemplateData) {
		if want.LaunchTemplate != nil {
			j.try("NotFound", func() { data = launchData(j, want.LaunchTemplate) })
		}
		return data
	})
	u.image = sync.OnceValue(func() (image *ec2.Image) {
		request := &ec2.DescribeImagesRequest{ImageIds: []string{opt.Value(u.instance().ImageId)}}
		j.try(unreadableCodes, func() { image = head(fetch[ec2.DescribeImagesResult](j, request).Images) })
		return image
	})
	offline := u.offlineRequests()
	u.updateDeleteOnTermination()
	if len(offline) > 0 {
		j.call(&ec2.StopInstancesRequest{InstanceIds: []string{j.ID}})
		if opt.Value(opt.Value(u.instance().State).Name) != "stopped" {
			// wait sets j.err, so the calls below are skipped until the step runs again.
			j.wait("the instance to stop")
		}
	}
	for _, request := range offline {
		j.call(request)
	}
	u.updateAttributes()
	u.updateSecurityGroups()
	u.updateMetadataOptions()
	u.updateProfile()
	u.updateCredits() // last, because it tolerates an unreadable launch template
	updateSourceDestCheck(j, old.SourceDestCheck, want.SourceDestCheck)
	updateEC2Tags(j, old.Tags, want.Tags)
	if len(offline) > 0 {
		j.call(&ec2.StartInstancesRequest{InstanceIds: []string{j.ID}})
	}
}

func (u *instanceUpdate) instance() *ec2.Instance { return current[ec2.Instance](u.job) }

// newValue returns the value to set, or nil if the template has not changed the property.
func newValue[T any](old, want *T, byDefault func() T) *T {
	switch {
	case !differs(old, want):
		return nil
	case want == nil:
		return new(byDefault())
	}
	return want
}

// newEffectiveValue is like newValue, but also returns nil if the template only spells out or omits the default.
func newEffectiveValue[T comparable](old, want *T, byDefault func() T) *T {
	if (old == nil) != (want == nil) && *cmp.Or(old, want) == byDefault() {
		return nil
	}
	return newValue(old, want, byDefault)
}

// offlineRequests returns the changes for which the instance must stop.
func (u *instanceUpdate) offlineRequests() (requests []any) {
	modify := func(request ec2.ModifyInstanceAttributeRequest) {
		request.InstanceId = &u.ID
		requests = append(requests, &request)
	}
	size := newEffectiveValue(u.old.InstanceType, u.want.InstanceType,
		func() string { return opt.Or(u.inherited().InstanceType, "m1.small") })
	if size != nil {
		modify(ec2.ModifyInstanceAttributeRequest{InstanceType: &ec2.AttributeValue{Value: size}})
	}
	userData := newEffectiveValue(u.old.UserData, u.want.UserData, func() string {
		return opt.Value(u.inherited().UserData)
	})
	if userData != nil {
		data, err := base64.StdEncoding.DecodeString(*userData)
		if err != nil {
			u.fail("The value of UserData is not valid base64. Use Fn::Base64.")
		}
		modify(ec2.ModifyInstanceAttributeRequest{UserData: &ec2.SecureBlobAttributeValue{Value: data}})
	}
	optimized := newEffectiveValue(u.old.EbsOptimized, u.want.EbsOptimized,
		func() bool { return opt.Value(u.inherited().EbsOptimized) })
	if optimized != nil {
		modify(ec2.ModifyInstanceAttributeRequest{EbsOptimized: booleanAttribute(*optimized)})
	}
	if request := u.hostnameRequest(); request != nil {
		requests = append(requests, request)
	}
	return requests
}

func (u *instanceUpdate) hostnameRequest() *ec2.ModifyPrivateDnsNameOptionsRequest {
	if !differs(u.old.PrivateDNSNameOptions, u.want.PrivateDNSNameOptions) {
		return nil
	}
	var subnet ec2.PrivateDnsNameOptionsOnLaunch
	request := &ec2.DescribeSubnetsRequest{SubnetIds: []string{opt.Value(u.instance().SubnetId)}}
	u.try(unreadableCodes, func() {
		found := head(fetch[ec2.DescribeSubnetsResult](u.job, request).Subnets)
		subnet = opt.Value(opt.Value(found).PrivateDnsNameOptionsOnLaunch)
	})
	inherited := opt.Value(u.inherited().PrivateDnsNameOptions)
	complete := func(o ec2.PrivateDnsNameOptionsRequest) *ec2.ModifyPrivateDnsNameOptionsRequest {
		return &ec2.ModifyPrivateDnsNameOptionsRequest{
			InstanceId:             &u.ID,
			PrivateDnsHostnameType: cmp.Or(o.HostnameType, inherited.HostnameType, subnet.HostnameType, new("ip-name")),
			EnableResourceNameDnsARecord: cmp.Or(o.EnableResourceNameDnsARecord,
				inherited.EnableResourceNameDnsARecord, subnet.EnableResourceNameDnsARecord, new(false)),
			EnableResourceNameDnsAAAARecord: cmp.Or(o.EnableResourceNameDnsAAAARecord,
				inherited.EnableResourceNameDnsAAAARecord, subnet.EnableResourceNameDnsAAAARecord, new(false)),
		}
	}
	if want := complete(u.want.PrivateDNSNameOptions); differs(complete(u.old.PrivateDNSNameOptions), want) {
		return want
	}
	return nil
}

func (u *instanceUpdate) updateAttributes() {
	protected := newValue(u.old.DisableAPITermination, u.want.DisableAPITermination,
		func() bool { return opt.Value(u.inherited().DisableApiTermination) })
	if protected != nil {
		u.call(&ec2.ModifyInstanceAttributeRequest{
			InstanceId: &u.ID, DisableApiTermination: booleanAttribute(*protected),
		})
	}
	behavior := newValue(u.old.InstanceInitiatedShutdownBehavior, u.want.InstanceInitiatedShutdownBehavior,
		func() string { return opt.Or(u.inherited().InstanceInitiatedShutdownBehavior, "stop") })
	if behavior != nil {
		u.call(&ec2.ModifyInstanceAttributeRequest{
			InstanceId: &u.ID, InstanceInitiatedShutdownBehavior: &ec2.AttributeValue{Value: behavior},
		})
	}
	monitored := newValue(u.old.Monitoring, u.want.Monitoring,
		func() bool { return opt.Value(opt.Value(u.inherited().Monitoring).Enabled) })
	switch {
	case monitored == nil:
	case *monitored:
		u.call(&ec2.MonitorInstancesRequest{InstanceIds: []string{u.ID}})
	default:
		u.call(&ec2.UnmonitorInstancesRequest{InstanceIds: []string{u.ID}})
	}
}

func primaryInterface(i *ec2.Instance) *string {
	for _, n := range i.NetworkInterfaces {
		if opt.Value(opt.Value(n.Attachment).DeviceIndex) == 0 {
			return n.NetworkInterfaceId
		}
	}
	return nil
}

func updateSourceDestCheck(j *job, old, want *bool) {
	if differs(old, want) {
		j.call(&ec2.ModifyNetworkInterfaceAttributeRequest{
			NetworkInterfaceId: primaryInterface(current[ec2.Instance](j)),
			SourceDestCheck:    booleanAttribute(opt.Or(want, true)),
		})
	}
}

func (u *instanceUpdate) updateSecurityGroups() {
	groups := u.want.groups()
	if slices.Equal(u.old.groups(), groups) {
		return
	}
	if len(u.want.NetworkInterfaces) > 0 { // a launch rejects this too
		if len(groups) > 0 && !u.RollingBack {
			u.fail("An instance with NetworkInterfaces cannot have SecurityGroupIds. Use the GroupSet of the interface.")
		}
		return
	}
	if len(groups) == 0 {
		data := u.inherited()
		groups = slices.Concat(data.SecurityGroupIds, data.SecurityGroups)
		for _, n := range data.NetworkInterfaces {
			if opt.Value(n.DeviceIndex) == 0 {
				groups = append(groups, n.Groups...)
			}
		}
	}
	if len(groups) == 0 {
		groups = []string{"default"}
	}
	i := u.instance()
	ids := requireGroupIDs(u.job, i.VpcId, groups)
	if len(i.NetworkInterfaces) > 1 { // ModifyInstanceAttribute rejects such an instance
		u.call(&ec2.ModifyNetworkInterfaceAttributeRequest{NetworkInterfaceId: primaryInterface(i), Groups: ids})
	} else {
		u.call(&ec2.ModifyInstanceAttributeRequest{InstanceId: &u.ID, Groups: ids})
	}
}

func (u *instanceUpdate) updateCredits() {
	old, want := u.old.CreditSpecification.CpuCredits, u.want.CreditSpecification.CpuCredits
	if !differs(old, want) && !differs(u.old.InstanceType, u.want.InstanceType) { // a new type resets the option
		return
	}
	family, _, _ := strings.Cut(opt.Value(u.instance().InstanceType), ".")
	byFamily := map[string]string{"t2": "standard", "t3": "unlimited", "t3a": "unlimited", "t4g": "unlimited"}[family]
	if byFamily == "" && (want == nil || !differs(old, want) || u.RollingBack) { // not burstable
		return
	}
	credits := want
	if credits == nil {
		u.try("Unauthorized", func() { credits = opt.Value(u.inherited().CreditSpecification).CpuCredits })
	}
	if credits == nil && old == nil {
		return
	}
	credits = cmp.Or(credits, &byFamily)
	result := fetch[ec2.ModifyInstanceCreditSpecificationResult](u.job, &ec2.ModifyInstanceCreditSpecificationRequest{
		InstanceCreditSpecifications: []ec2.InstanceCreditSpecificationRequest{
			{InstanceId: &u.ID, CpuCredits: credits},
		},
	})
	for _, failed := range result.UnsuccessfulInstanceCreditSpecifications {
		e := opt.Value(failed.Error)
		u.fail("%s (ModifyInstanceCreditSpecification: %s)", opt.Value(e.Message), opt.Value(e.Code))
	}
}

func (u *instanceUpdate) updateMetadataOptions() {
	old, want, defaults := u.old.MetadataOptions, u.want.MetadataOptions, sync.OnceValue(u.metadataDefaults)
	if !differs(old, want) {
		return
	}
	u.call(&ec2.ModifyInstanceMetadataOptionsRequest{
		InstanceId:   &u.ID,
		HttpTokens:   newValue(old.HttpTokens, want.HttpTokens, func() string { return *defaults().HttpTokens }),
		HttpEndpoint: newValue(old.HttpEndpoint, want.HttpEndpoint, func() string { return *defaults().HttpEndpoint }),
		HttpPutResponseHopLimit: newValue(old.HttpPutResponseHopLimit, want.HttpPutResponseHopLimit,
			func() int { return *defaults().HttpPutResponseHopLimit }),
		HttpProtocolIpv6: newValue(old.HttpProtocolIpv6, want.HttpProtocolIpv6,
			func() string { return *defaults().HttpProtocolIpv6 }),
		InstanceMetadataTags: newValue(old.InstanceMetadataTags, want.InstanceMetadataTags,
			func() string { return *defaults().InstanceMetadataTags }),
	})
}

// metadataDefaults returns all options, by EC2's precedence: the launch template, the account, the image.
func (u *instanceUpdate) metadataDefaults() ec2.InstanceMetadataOptionsRequest {
	var account ec2.InstanceMetadataDefaultsResponse
	unknown := u.try(unreadableCodes, func() {
		request := &ec2.GetInstanceMetadataDefaultsRequest{}
		account = opt.Value(fetch[ec2.GetInstanceMetadataDefaultsResult](u.job, request).AccountLevel)
	})
	tokens, hops := "optional", 1
	if opt.Value(opt.Value(u.image()).ImdsSupport) == "v2.0" {
		tokens, hops = "required", 2
	} else if unknown || u.image() == nil { // the default is unknown, so do not risk enabling IMDSv1
		tokens = opt.Value(opt.Value(u.instance().MetadataOptions).HttpTokens)
	}
	inherited := opt.Value(u.inherited().MetadataOptions)
	return ec2.InstanceMetadataOptionsRequest{
		HttpTokens:              cmp.Or(inherited.HttpTokens, account.HttpTokens, &tokens),
		HttpPutResponseHopLimit: cmp.Or(inherited.HttpPutResponseHopLimit, account.HttpPutResponseHopLimit, &hops),
		HttpEndpoint:            cmp.Or(inherited.HttpEndpoint, account.HttpEndpoint, new("enabled")),
		HttpProtocolIpv6:        cmp.Or(inherited.HttpProtocolIpv6, new("disabled")),
		InstanceMetadataTags:    cmp.Or(inherited.InstanceMetadataTags, account.InstanceMetadataTags, new("disabled")),
	}
}

func (u *instanceUpdate) updateProfile() {
	want := newValue(u.old.IamInstanceProfile, u.want.IamInstanceProfile, func() string {
		inherited := opt.Value(u.inherited().IamInstanceProfile)
		return opt.Value(cmp.Or(inherited.Arn, inherited.Name))
	})
	// Compare by name, since the template may give a name or an ARN. An empty *want means no profile.
	if want == nil || after(*want, "/") == after(opt.Value(opt.Value(u.instance().IamInstanceProfile).Arn), "/") {
		return
	}
	filters := slices.Concat(where("instance-id", u.ID), where("state", "associated"))
	have := head(fetch[ec2.DescribeIamInstanceProfileAssociationsResult](u.job,
		&ec2.DescribeIamInstanceProfileAssociationsRequest{Filters: filters}).IamInstanceProfileAssociations)
	profile := profileSpecification(want)
	switch {
	case have != nil && *want == "":
		u.call(&ec2.DisassociateIamInstanceProfileRequest{AssociationId: have.AssociationId})
	case have != nil:
		u.call(&ec2.ReplaceIamInstanceProfileAssociationRequest{
			AssociationId: have.AssociationId, IamInstanceProfile: profile,
		})
	case *want != "":
		u.call(&ec2.AssociateIamInstanceProfileRequest{InstanceId: &u.ID, IamInstanceProfile: profile})
	}
}
