package launch

import (
	"cmp"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/ec2/compute"
	"github.com/aureole-cloud/aureole/core/ec2/compute/volumekey"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// Disks returns the block device mappings among the parameters. Requests that make images have them too.
func (p Parameters) Disks() ([]compute.DiskRequest, error) {
	r := newReader(p)
	disks, _ := readDisks(r)
	return disks, *r.err
}

// readDisks parses the block device mappings, and reports for each mapping whether it describes an EBS volume.
func readDisks(r *reader) (disks []compute.DiskRequest, describesEBS []bool) {
	for _, m := range r.list("BlockDeviceMapping") {
		m.has("NoDevice") // mark as read; only its presence matters
		ebs := m.member("Ebs")
		ebs.allow("EbsCardIndex", "0")
		d := compute.DiskRequest{
			Device: m.text("DeviceName"), NoDevice: m.member("NoDevice").hasValue, Virtual: m.text("VirtualName"),
			SizeGiB: ebs.optionalInt("VolumeSize"), Type: ebs.text("VolumeType"), IOPS: ebs.optionalInt("Iops"),
			Throughput: ebs.optionalInt("Throughput"), Snapshot: ebs.text("SnapshotId"),
			Delete:     ebs.optionalBool("DeleteOnTermination"),
			Rate:       ebs.optionalInt("VolumeInitializationRate"),
			Encryption: volumekey.Encryption{On: ebs.bool("Encrypted"), Key: ebs.text("KmsKeyId")},
		}
		// Some clients send "0" or "1" together with Ebs.
		d.NoDevice = d.NoDevice && (ebs.members == nil || m.member("NoDevice").value == "")
		// AWS ignores VirtualName for an EBS volume, and Dask sends one.
		if ebs.members != nil {
			d.Virtual = ""
		}
		switch onOutpost := ebs.has("OutpostArn"); {
		case d.Encryption.Key != "" && !d.Encryption.On:
			r.fail(errs.New(errs.Invalid, "InvalidParameterDependency",
				"The parameter KmsKeyId requires the parameter Encrypted to be set."))
		case onOutpost:
			r.fail(unsupported("Outposts are not supported."))
		}
		r.fail(requireOptionalID(ids.Snapshot, d.Snapshot))
		disks, describesEBS = append(disks, d), append(describesEBS, ebs.members != nil)
	}
	return disks, describesEBS
}

// readInterfaces returns the network interfaces of a launch. A request either lists them, or describes its only
// interface by parameters of the instance.
func readInterfaces(r *reader) (all []compute.InterfaceRequest, listed bool) {
	only := network.InterfaceSpec{
		Subnet: r.text("SubnetId"), Groups: r.texts("SecurityGroupId"), GroupNames: r.texts("SecurityGroup"),
	}
	r.fail(cmp.Or(ids.Require(ids.SecurityGroup, only.Groups...), requireOptionalID(ids.Subnet, only.Subnet)))
	only.Extra, only.PrimaryIPv6 = readExtraAddresses(r, "Ipv6Address"), r.bool("EnablePrimaryIpv6")
	items := r.list("NetworkInterface")
	if len(items) == 0 {
		if len(only.GroupNames) > 0 && only.Subnet != "" {
			r.fail(invalidCombination("The parameter groupName cannot be used with the parameter subnet"))
		}
		only.Private = r.address("PrivateIpAddress", "PrivateIpAddress")
		return []compute.InterfaceRequest{{InterfaceSpec: only}}, false
	}
	const both = "Network interfaces and an instance-level %s may not be specified on the same request"
	switch hasAddress := r.has("PrivateIpAddress"); {
	case only.Subnet != "":
		r.fail(invalidCombination(both, "subnet ID"))
	case len(only.Groups)+len(only.GroupNames) > 0:
		r.fail(invalidCombination(both, "security groups"))
	case !only.Extra.Empty():
		r.fail(invalidCombination(both, "IPv6 address"))
	case hasAddress:
		r.fail(invalidCombination(both, "private IP address"))
	}
	for _, item := range items {
		all = append(all, readInterface(item, len(items)))
	}
	all[0].PrimaryIPv6 = all[0].PrimaryIPv6 || only.PrimaryIPv6
	if only.PrimaryIPv6 && all[0].Existing != "" {
		r.fail(invalidCombination(both, "primary IPv6 address"))
	}
	return all, true
}

func readInterface(r *reader, total int) compute.InterfaceRequest {
	if r.optionalInt("DeviceIndex") == nil {
		r.fail(missing("NetworkInterface.DeviceIndex"))
	}
	refuseUnsupportedInterface(r)
	deleteOnTermination := r.optionalBool("DeleteOnTermination")
	n := compute.InterfaceRequest{
		Existing: r.text("NetworkInterfaceId"), DeviceIndex: r.int("DeviceIndex"),
		Keep: deleteOnTermination != nil && !*deleteOnTermination,
		InterfaceSpec: network.InterfaceSpec{
			Subnet: r.text("SubnetId"), Groups: r.texts("SecurityGroupId"), Description: r.text("Description"),
			AutoPublic: r.optionalBool("AssociatePublicIpAddress"), SecondaryN: r.int("SecondaryPrivateIpAddressCount"),
			Extra: readExtraAddresses(r, "Ipv6Addresses"), PrimaryIPv6: r.bool("PrimaryIpv6"),
			Tracking: readTracking(r.member("ConnectionTrackingSpecification")),
		},
	}
	if n.AutoPublic != nil && (n.Existing != "" || total > 1) {
		r.fail(invalidCombination("The associatePublicIPAddress parameter cannot be specified when launching with " +
			"multiple network interfaces or an existing one."))
	}
	if n.Existing != "" {
		if r.has("PrivateIpAddress", "PrivateIpAddresses") || n.Subnet != "" || len(n.Groups) > 0 ||
			!n.Extra.Empty() || n.PrimaryIPv6 || !n.Tracking.IsZero() {
			r.fail(invalidCombination(
				"A network interface may not specify both a network interface ID and a subnet, a group or an address"))
		}
		if r.bool("DeleteOnTermination") {
			r.fail(invalidCombination(
				"A network interface may not specify a network interface ID and delete on termination as true"))
		}
		r.fail(ids.Require(ids.NetworkInterface, n.Existing))
		return n
	}
	r.fail(cmp.Or(requireOptionalID(ids.Subnet, n.Subnet), ids.Require(ids.SecurityGroup, n.Groups...)))
	n.Private = r.address("PrivateIpAddress", "PrivateIpAddress")
	for _, item := range r.list("PrivateIpAddresses") {
		a := item.address("PrivateIpAddress", "PrivateIpAddresses.PrivateIpAddress")
		switch {
		case !item.bool("Primary"):
			n.Secondary = append(n.Secondary, a)
		case n.Private.IsValid():
			r.fail(invalidCombination("Only one primary private IP address can be specified."))
		default:
			n.Private = a
		}
	}
	return n
}

// readExtraAddresses reads IPv6 addresses, whose list has the given name, and delegated prefixes.
func readExtraAddresses(r *reader, addresses string) network.ExtraAddresses {
	texts := func(list, member string) (all []string) {
		for _, item := range r.list(list) {
			item.allow("IsPrimaryIpv6", "false")
			all = append(all, item.text(member))
		}
		return all
	}
	x, err := network.ParseExtraAddresses(texts(addresses, "Ipv6Address"), texts("Ipv4Prefix", "Ipv4Prefix"),
		texts("Ipv6Prefix", "Ipv6Prefix"))
	r.fail(err)
	x.IPv6Count = r.optionalInt("Ipv6AddressCount")
	x.IPv4PrefixCount, x.IPv6PrefixCount = r.int("Ipv4PrefixCount"), r.int("Ipv6PrefixCount")
	return x
}

func readTracking(r *reader) network.Tracking {
	t, err := network.NewTracking(r.optionalInt("TcpEstablishedTimeout"), r.optionalInt("UdpTimeout"),
		r.optionalInt("UdpStreamTimeout"))
	r.fail(err)
	return t
}

func refuseUnsupportedInterface(r *reader) {
	r.allow("NetworkCardIndex", "0")
	r.allow("AssociateCarrierIpAddress", "false")
	express := r.member("EnaSrdSpecification")
	express.allow("EnaSrdEnabled", "false")
	express.member("EnaSrdUdpSpecification").allow("EnaSrdUdpEnabled", "false")
	if kind := cmp.Or(r.text("InterfaceType"), "interface"); kind != "interface" {
		r.fail(unsupported("Interfaces of type %s are not supported.", errs.Clip(kind)))
	}
}
