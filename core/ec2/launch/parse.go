package launch

import (
	"cmp"
	"encoding/base64"
	"math"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// parse fills a launch from its merged parameters. After an error, the launch holds all that could be read.
func (s *Service) parse(l *Launch) error {
	r, in := newReader(l.Parameters), &l.Input
	r.has("ClientToken", "DryRun") // mark as read; compute gets them through the token and the context
	refuseUnsupported(r)
	in.Image, in.Type, in.Key = r.text("ImageId"), r.text("InstanceType"), r.text("KeyName")
	if r.has("InstanceRequirements") && in.Type == "" {
		r.fail(invalidCombination("A launch template with InstanceRequirements needs an InstanceType in the request, " +
			"or an Auto Scaling group with a MixedInstancesPolicy."))
	}
	in.CPU = readCPUOptions(r.member("CpuOptions"))
	r.fail(requireOptionalID(ids.Image, in.Image))
	in.Min, in.Max = r.int("MinCount"), r.int("MaxCount")
	in.ShutdownBehavior = r.text("InstanceInitiatedShutdownBehavior")
	in.NoTerminate, in.NoStop = r.bool("DisableApiTermination"), r.bool("DisableApiStop")
	in.EBSOptimized, in.Monitoring = r.bool("EbsOptimized"), r.member("Monitoring").bool("Enabled")
	in.CanHibernate = r.member("HibernationOptions").bool("Configured")
	in.CPUCredits = r.member("CreditSpecification").text("CpuCredits")
	in.NoRecovery = r.member("MaintenanceOptions").text("AutoRecovery") == "disabled"
	dns := r.member("PrivateDnsNameOptions")
	in.HostnameType, in.ResourceNameA = dns.text("HostnameType"), dns.optionalBool("EnableResourceNameDnsARecord")
	in.ResourceNameAAAA = dns.optionalBool("EnableResourceNameDnsAAAARecord")

	var err error
	placement := r.member("Placement")
	in.Placement, err = Placement(placement.text("GroupId"), placement.text("GroupName"),
		placement.int("PartitionNumber"))
	r.fail(err)
	capacity := r.member("CapacityReservationSpecification")
	in.Capacity, err = CapacityChoice(capacity.text("CapacityReservationPreference"),
		capacity.member("CapacityReservationTarget").text("CapacityReservationId"))
	r.fail(err)
	zones := s.cfg.Network.Zones()
	in.Zone, err = ZoneName(zones, placement.text("AvailabilityZone"), placement.text("AvailabilityZoneId"))
	r.fail(err)
	in.Metadata = readMetadataOptions(r.member("MetadataOptions"))
	profile := r.member("IamInstanceProfile")
	l.Profile = ec2policy.ProfileRef{Name: profile.text("Name"), ARN: profile.text("Arn")}
	in.UserData, err = DecodeUserData(r.text("UserData"))
	r.fail(err)
	in.Disks, l.describesEBS = readDisks(r)
	in.Interfaces, l.listsInterfaces = readInterfaces(r)
	r.fail(s.shareSubnet(l.Request.Caller.AccountID, in.Interfaces))
	if addressing := r.text("AddressingType"); addressing != "" { // for compatibility with Eucalyptus
		first := &in.Interfaces[0]
		if len(in.Interfaces) > 1 || first.Existing != "" || first.AutoPublic != nil {
			r.fail(invalidCombination(
				"The parameter addressingType needs a single new network interface without associatePublicIPAddress"))
		}
		first.AutoPublic = new(addressing == "public")
	}

	l.tags = readTags(r)
	readMarket(r.member("InstanceMarketOptions"), l)
	taggable := []string{"instance", "volume", "network-interface"}
	if in.Spot != nil || l.fromTemplate != nil { // a fleet uses one template for Spot and On-Demand
		l.Spot.Tags, err = l.tags.For(spotRequestType, taggable...)
		r.fail(err)
		taggable = append(taggable, spotRequestType)
	}
	for _, t := range []struct {
		resourceType string
		set          *tags.Set
	}{{"instance", &in.InstanceTags}, {"volume", &in.VolumeTags}, {"network-interface", &in.InterfaceTags}} {
		*t.set, err = l.tags.For(t.resourceType, taggable...)
		r.fail(err)
	}
	r.refuseUnread()
	return *r.err
}

// shareSubnet puts the new interfaces that name no subnet into the subnet of the first device that has one. Only a
// launch that names no subnet at all gets the default VPC.
func (s *Service) shareSubnet(account string, all []compute.InterfaceRequest) error {
	nets, err := s.cfg.Network.Account(account)
	if err != nil {
		return err
	}
	defer nets.Release()
	subnet, device := "", math.MaxInt
	for _, n := range all {
		if e := nets.Interface(n.Existing); e != nil {
			n.Subnet = e.Subnet
		}
		if n.Subnet != "" && n.DeviceIndex < device {
			subnet, device = n.Subnet, n.DeviceIndex
		}
	}
	for i := range all {
		if n := &all[i]; n.Existing == "" && n.Subnet == "" {
			n.Subnet = subnet
		}
	}
	return nil
}

func requireOptionalID(kind ids.Kind, id string) error {
	if id == "" {
		return nil
	}
	return ids.Require(kind, id)
}

// refuseUnsupported records an error for the EC2 options that this server lacks.
func refuseUnsupported(r *reader) {
	refuse := func(requested bool, format string, args ...any) {
		if requested {
			r.fail(unsupported(format, args...))
		}
	}
	placement := r.member("Placement")
	tenancy := cmp.Or(placement.text("Tenancy"), "default")
	refuse(tenancy != "default", "The tenancy %s is not supported; hosts are shared.", errs.Clip(tenancy))
	refuse(placement.has("HostId", "Affinity", "HostResourceGroupArn", "SpreadDomain"),
		"Dedicated hosts are not supported.")
	refuse(r.has("KernelId", "RamdiskId"), "Kernels and RAM disks other than the image's are not supported.")
	refuse(r.has("ElasticGpuSpecification", "ElasticInferenceAccelerator"), "Accelerators are not supported.")
	refuse(r.has("LicenseSpecification"), "License configurations are not supported.")
	refuse(r.member("EnclaveOptions").bool("Enabled"), "Enclaves are not supported.")
	refuse(r.has("AdditionalInfo"), "AdditionalInfo is reserved.")
	r.member("NetworkPerformanceOptions").allow("BandwidthWeighting", "default")
}

func readCPUOptions(r *reader) compute.CPUChange {
	r.allow("AmdSevSnp", "disabled")
	c := compute.CPUChange{Cores: r.optionalInt("CoreCount"), ThreadsPerCore: r.optionalInt("ThreadsPerCore")}
	switch nested := strings.ToLower(r.text("NestedVirtualization")); nested {
	case "":
	case "enabled", "disabled":
		c.Nested = new(nested == "enabled")
	default:
		r.fail(r.member("NestedVirtualization").invalid("Expected enabled or disabled."))
	}
	return c
}

// Placement validates and returns a placement in the placement group with the given ID or name.
func Placement(id, name string, partition int) (records.Placement, error) {
	p := records.Placement{Group: id, Name: name, Partition: partition}
	if id != "" && name != "" {
		return p, invalidCombination("The parameter groupId cannot be used with the parameter groupName")
	}
	return p, requireOptionalID(ids.PlacementGroup, id)
}

// CapacityChoice validates and converts a CapacityReservationSpecification. Either argument may be empty.
func CapacityChoice(preference, target string) (records.CapacityChoice, error) {
	c := records.CapacityChoice{Preference: preference, Target: target}
	if target != "" && preference == "none" {
		return c, invalidCombination("A CapacityReservationTarget cannot be used with the preference none")
	}
	if preference == "open" {
		c.Preference = ""
	}
	return c, requireOptionalID(ids.CapacityReservation, target)
}

// ZoneName returns the name of an Availability Zone that is given by its name or by its ID, or "" if neither is given.
func ZoneName(zones []network.Zone, name, id string) (string, error) {
	if id == "" {
		return name, nil
	}
	if name != "" {
		return name, invalidCombination(
			"The parameter availabilityZoneId cannot be used with the parameter availabilityZone")
	}
	for _, z := range zones {
		if z.ID == id {
			return z.Name, nil
		}
	}
	return "", invalidValue("Invalid availability zone-id: [%s]", errs.Clip(id))
}

func readMetadataOptions(r *reader) records.MetadataOptions {
	m := records.MetadataOptions{
		Tokens: r.text("HttpTokens"), Endpoint: r.text("HttpEndpoint"), IPv6: r.text("HttpProtocolIpv6"),
		Tags: r.text("InstanceMetadataTags"),
	}
	if hops := r.optionalInt("HttpPutResponseHopLimit"); hops != nil {
		m.HopLimit = *hops
		r.fail(CheckHopLimit(*hops))
	}
	return m
}

// CheckHopLimit rejects a requested hop limit below 1, because compute treats 0 as the default.
func CheckHopLimit(hops int) error {
	if hops < 1 {
		return invalidValue(
			"Value ( %d ) for parameter httpPutResponseHopLimit is invalid. Expecting a value greater than 1.", hops)
	}
	return nil
}

// DecodeUserData decodes user data from base64 and checks its size.
func DecodeUserData(text string) ([]byte, error) {
	if text == "" {
		return nil, nil
	}
	for _, encoding := range []*base64.Encoding{base64.StdEncoding, base64.RawStdEncoding, base64.URLEncoding} {
		if data, err := encoding.DecodeString(text); err == nil {
			if len(data) > compute.MaxUserData {
				return nil, invalidValue("User data is limited to %d bytes", compute.MaxUserData)
			}
			return data, nil
		}
	}
	return nil, errs.New(errs.Invalid, "InvalidUserData.Malformed", "Invalid BASE64 encoding of user data.")
}

func readTags(r *reader) (specs tags.Specifications) {
	for _, item := range r.list("TagSpecification") {
		spec := tags.Specification{ResourceType: item.text("ResourceType")}
		for _, tag := range item.list("Tag") {
			spec.Tags = append(spec.Tags, tags.Tag{Key: tag.text("Key"), Value: tag.text("Value")})
		}
		specs = append(specs, spec)
	}
	return specs
}
