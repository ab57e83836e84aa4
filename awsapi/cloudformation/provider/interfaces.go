package provider

import (
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

// interfaceTypes declares the Elastic IP and network interface resource types, in the call notation of doc.go.
func interfaceTypes() resources {
	const modify = "ModifyNetworkInterfaceAttribute NetworkInterfaceId={id} "
	return resources{
		"AWS::EC2::EIP": ec2Resource("Address", "elastic-ip", resource{
			imported: "{AllocationId}", view: "Ref={PublicIp}", hints: "Domain",
			defaults: "PublicIpv4Pool=amazon NetworkBorderGroup={region}",
			create:   calls{"AllocateAddress * Domain=vpc > AllocationId"},
			update: calls{
				"DisassociateAddress AssociationId={now.AssociationId} removed=InstanceId have={now.InstanceId}",
				"AssociateAddress AllocationId={id} InstanceId added=InstanceId have={now.InstanceId} retry=NotAttached",
			},
			read: calls{"DescribeAddresses AllocationIds={id} > Addresses"},
			remove: calls{
				"DisassociateAddress AssociationId={now.AssociationId} if={now.InstanceId}",
				"ReleaseAddress AllocationId={id}",
			},
		}),
		"AWS::EC2::EIPAssociation": {
			service: "ec2", view: "EIP={PublicIp}", unique: "{Address}",
			derive: func(_ *job, p object) { p["Address"] = firstNonEmpty(p["AllocationId"], p["EIP"]) },
			find:   "DescribeAddresses AllocationIds={AllocationId} PublicIps={EIP} if={Address} > Addresses.AssociationId",
			create: calls{"AssociateAddress * PublicIp={EIP} retry=NotAttached > AssociationId"},
			read:   calls{"DescribeAddresses " + filter("association-id", "{id}") + " > Addresses.AssociationId={id}"},
			remove: calls{"DisassociateAddress AssociationId={id}"},
		},
		"AWS::EC2::NetworkInterface": ec2Resource("NetworkInterface", "network-interface", resource{
			refused: "PublicIpDnsNameOptions", volatile: "SecondaryPrivateIpAddresses PrimaryIpv6Address",
			apply: applyInterface, updating: checkPrimaryAddress,
			replaceIf: conditions{
				"PrivateIpAddresses": primaryAddressDiffers,
				"EnablePrimaryIpv6":  nil, "ConnectionTrackingSpecification": nil,
			},
			handled: `PrivateIpAddresses SecondaryPrivateIpAddressCount Ipv4Prefixes Ipv4PrefixCount Ipv6Addresses
				Ipv6AddressCount Ipv6Prefixes Ipv6PrefixCount EnablePrimaryIpv6`,
			view: `Tags={TagSet} GroupSet={Groups.GroupId} PrimaryPrivateIpAddress={PrivateIpAddress}
				PrimaryIpv6Address={Ipv6Address|}
				SecondaryPrivateIpAddresses={PrivateIpAddresses.Primary=false.PrivateIpAddress|[]}`,
			update: calls{
				modify + "Description|", modify + "SourceDestCheck|true",
				modify + withNoun("ConnectionTrackingSpecification",
					`%.TcpEstablishedTimeout={%.TcpEstablishedTimeout|432000}
					%.UdpStreamTimeout={%.UdpStreamTimeout|180} %.UdpTimeout={%.UdpTimeout|30}`)[0],
				defaultGroup("{now.VpcId} unless={GroupSet}"), modify + "Groups={result} Groups={GroupSet}",
			},
		}),
		"AWS::EC2::NetworkInterfaceAttachment": {
			service: "ec2", state: "Status", unique: "{NetworkInterfaceId}",
			find: "DescribeNetworkInterfaces NetworkInterfaceIds={NetworkInterfaceId} if={NetworkInterfaceId}" +
				" > NetworkInterfaces.Attachment.InstanceId={InstanceId}.AttachmentId",
			derive: func(_ *job, p object) {
				// On creation the old properties are empty. Leaving them so makes the default count as a change, which
				// update then applies.
				if len(p) > 0 {
					p["DeleteOnTermination"] = firstNonEmpty(p["DeleteOnTermination"], true)
				}
			},
			create: calls{"AttachNetworkInterface * > AttachmentId"},
			update: calls{`ModifyNetworkInterfaceAttribute NetworkInterfaceId Attachment.AttachmentId={id}
				Attachment.DeleteOnTermination`},
			read: calls{"DescribeNetworkInterfaces " + filter("attachment.attachment-id", "{id}") +
				" > NetworkInterfaces.Attachment.AttachmentId={id}"},
			remove: calls{"DetachNetworkInterface AttachmentId={id}"},
		},
	}
}

// primaryAddress returns the primary private IP address in a network interface's normalized properties, or nil.
func primaryAddress(p object) any {
	return firstNonEmpty(get(p, "PrivateIpAddresses.Primary=true.0.PrivateIpAddress"), p["PrivateIpAddress"])
}

func primaryAddressDiffers(before, after object) bool {
	old, want := primaryAddress(before), primaryAddress(after)
	return old != nil && want != nil && !template.Equal(old, want)
}

// checkPrimaryAddress fails an update that specifies a primary address other than the interface's current one.
func checkPrimaryAddress(j *job) {
	have := text(j.describeExisting()["PrivateIpAddress"])
	if want := primaryAddress(j.kind.canonical(j.given)); want != nil && text(want) != have {
		j.fail("The primary address %s cannot be changed. Set PrivateIpAddress to replace the network interface.", have)
	}
}

func applyInterface(j *job) {
	applyAddresses(j)
	// A primary IPv6 address cannot be disabled, so a rollback leaves it.
	if j.Previous != nil && j.changed("EnablePrimaryIpv6") && !j.RollingBack {
		j.do("ModifyNetworkInterfaceAttribute NetworkInterfaceId={id} EnablePrimaryIpv6|false")
	}
}

// applyAddresses changes the secondary addresses and prefixes of an interface, which are given as lists or as counts.
func applyAddresses(j *job) {
	for _, kind := range []struct{ action, path, count string }{
		{"PrivateIpAddresses", "PrivateIpAddresses.PrivateIpAddress", "SecondaryPrivateIpAddressCount"},
		{"PrivateIpAddresses", "Ipv4Prefixes.Ipv4Prefix", "Ipv4PrefixCount"},
		{"Ipv6Addresses", "Ipv6Addresses.Ipv6Address", "Ipv6AddressCount"},
		{"Ipv6Addresses", "Ipv6Prefixes.Ipv6Prefix", "Ipv6PrefixCount"},
	} {
		name, count := propertyOf(kind.path), number(j.given[kind.count])
		if j.Previous == nil || !j.changed(name, kind.count) {
			continue
		}
		have, wanted := get(j.describeExisting(), kind.path), get(j.given, kind.path)
		// unnamed holds the secondary addresses that the template does not list; count of them are kept.
		unnamed := without(without(have, wanted, ""), j.describeExisting()["PrivateIpAddress"], "")
		request := kind.action + " NetworkInterfaceId={id} if={item} "
		j.with(unnamed[min(max(count, 0), len(unnamed)):], "Unassign"+request+name+"={item}")
		j.with(without(wanted, have, ""), "Assign"+request+name+"={item}")
		if count > len(unnamed) {
			j.with(count-len(unnamed), "Assign"+request+kind.count+"={item}")
		}
	}
}
