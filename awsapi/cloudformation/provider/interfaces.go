package provider

import (
	"github.com/aureole-cloud/aureole/core/services/stack"
	"github.com/aureole-cloud/aureole/core/services/stack/template"
)

func interfaceTypes() resources {
	const modify = "ModifyNetworkInterfaceAttribute NetworkInterfaceId={id} "
	return resources{
		"AWS::EC2::EIP": ec2Resource("Address", "elastic-ip", resource{
			imported: "{AllocationId}", view: "Ref={PublicIp}", hints: "Domain",
			create: calls{"AllocateAddress * Domain=vpc > AllocationId"},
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
			service: "ec2", view: "EIP={PublicIp}",
			derive: func(_ *job, p object) { p["Address"] = either(p["AllocationId"], p["EIP"]) },
			find:   "DescribeAddresses AllocationIds={AllocationId} PublicIps={EIP} if={Address} > Addresses.AssociationId",
			create: calls{"AssociateAddress * PublicIp={EIP} retry=NotAttached > AssociationId"},
			read:   calls{"DescribeAddresses " + filter("association-id", "{id}") + " > Addresses.AssociationId={id}"},
			remove: calls{"DisassociateAddress AssociationId={id}"},
		},
		"AWS::EC2::NetworkInterface": ec2Resource("NetworkInterface", "network-interface", resource{
			refused: "PublicIpDnsNameOptions", volatile: "SecondaryPrivateIpAddresses PrimaryIpv6Address",
			replaces: "ConnectionTrackingSpecification", apply: applyAddresses, adjust: replaceForPrimaryAddress,
			handled: `PrivateIpAddresses SecondaryPrivateIpAddressCount Ipv4Prefixes Ipv4PrefixCount Ipv6Addresses
				Ipv6AddressCount Ipv6Prefixes Ipv6PrefixCount`,
			view: `Tags={TagSet} GroupSet={Groups.GroupId} PrimaryPrivateIpAddress={PrivateIpAddress}
				PrimaryIpv6Address={Ipv6Address|}
				SecondaryPrivateIpAddresses={PrivateIpAddresses.Primary=false.PrivateIpAddress|[]}`,
			update: calls{
				modify + "Description|", modify + "SourceDestCheck|true", modify + "EnablePrimaryIpv6|false",
				defaultGroup("{now.VpcId} unless={GroupSet}"), modify + "Groups={result} Groups={GroupSet}",
			},
		}),
		"AWS::EC2::NetworkInterfaceAttachment": {
			service: "ec2", state: "Status",
			find: "DescribeNetworkInterfaces NetworkInterfaceIds={NetworkInterfaceId} if={NetworkInterfaceId}" +
				" > NetworkInterfaces.Attachment.InstanceId={InstanceId}.AttachmentId",
			derive: func(_ *job, p object) {
				if len(p) > 0 {
					p["DeleteOnTermination"] = either(p["DeleteOnTermination"], true)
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

func replaceForPrimaryAddress(t *stack.Type) {
	const primary = "PrivateIpAddresses.Primary=true.PrivateIpAddress"
	usual := t.Replaces
	t.Replaces = func(property string, before, after *stack.Spec) bool {
		return usual(property, before, after) || property == propertyOf(primary) &&
			!template.Equal(get(before.Properties, primary), get(after.Properties, primary))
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
		have, wanted := get(j.now(), kind.path), get(j.given, kind.path)
		unnamed := without(without(have, wanted, ""), j.now()["PrivateIpAddress"], "")
		request := kind.action + " NetworkInterfaceId={id} if={item} "
		j.with(unnamed[min(max(count, 0), len(unnamed)):], "Unassign"+request+name+"={item}")
		j.with(without(wanted, have, ""), "Assign"+request+name+"={item}")
		if count > len(unnamed) {
			j.with(count-len(unnamed), "Assign"+request+kind.count+"={item}")
		}
	}
}
