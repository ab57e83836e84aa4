package ec2api

import (
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/compute/records"
	"github.com/aureole-cloud/aureole/core/ec2/network"
	"github.com/aureole-cloud/aureole/ec2api/filter"
	"github.com/aureole-cloud/aureole/ec2api/model"
)

// instanceFilters are the filters of DescribeInstances. In an instanceView, core is the stored record and form returns
// its API representation.
var instanceFilters = filter.Set[instanceView]{
	Tags: (*instanceView).tags,
	Fields: mergeFields(map[string]func(*instanceView) []string{
		// A nil function accepts the filter name but matches nothing.
		"affinity": nil,
		"capacity-reservation-specification.capacity-reservation-target.capacity-reservation-resource-group-arn": nil,
		"host-id":                             nil,
		"metadata-options.http-protocol-ipv4": nil,
		"network-performance-options.bandwidth-weighting": nil, "operator.principal": nil, "outpost-arn": nil,
		"platform": nil, "product-code": nil, "product-code.type": nil, "requester-id": nil,
		"tpm-support": nil,

		"instance-lifecycle": func(i *instanceView) []string {
			return nonEmpty(opt.Value(i.form().InstanceLifecycle))
		},
		"spot-instance-request-id": func(i *instanceView) []string { return nonEmpty(i.core.SpotRequest) },

		"capacity-reservation-specification.capacity-reservation-preference": func(i *instanceView) []string {
			return nonEmpty(opt.Value(i.form().CapacityReservationSpecification.CapacityReservationPreference))
		},
		"capacity-reservation-specification.capacity-reservation-target.capacity-reservation-id": func(
			i *instanceView,
		) []string {
			return nonEmpty(i.core.Capacity.Target)
		},
		"capacity-reservation-id": func(i *instanceView) []string { return nonEmpty(i.core.ReservedBy) },
		"enclave-options.enabled": constant[instanceView]("false"),
		"hibernation-options.configured": func(i *instanceView) []string {
			return []string{strconv.FormatBool(i.core.CanHibernate)}
		},
		"availability-zone-id": func(i *instanceView) []string {
			return nonEmpty(i.call.srv.network.ZoneID(i.core.Zone))
		},
		"boot-mode": func(i *instanceView) []string { return nonEmpty(opt.Value(i.form().BootMode)) },

		"maintenance-options.auto-recovery": func(i *instanceView) []string { return []string{autoRecovery(i.core)} },
		"operator.managed":                  constant[instanceView]("false"),
		"private-dns-name-options.enable-resource-name-dns-aaaa-record": func(i *instanceView) []string {
			options := opt.Value(i.form().PrivateDnsNameOptions)
			return []string{strconv.FormatBool(opt.Value(options.EnableResourceNameDnsAAAARecord))}
		},
		"hypervisor":          constant[instanceView]("xen"),
		"ena-support":         constant[instanceView]("true"),
		"platform-details":    constant[instanceView]("Linux/UNIX"),
		"root-device-type":    constant[instanceView]("ebs"),
		"tenancy":             constant[instanceView]("default"),
		"usage-operation":     constant[instanceView]("RunInstances"),
		"virtualization-type": constant[instanceView]("hvm"),

		"kernel-id":  func(i *instanceView) []string { return nonEmpty(i.core.Source.KernelID()) },
		"ramdisk-id": func(i *instanceView) []string { return nonEmpty(i.core.Source.RAMDiskID()) },

		"placement-group-name": func(i *instanceView) []string { return nonEmpty(i.core.Placement.Name) },
		"placement-partition-number": func(i *instanceView) []string {
			if i.core.Placement.Partition == 0 {
				return nil
			}
			return []string{strconv.Itoa(i.core.Placement.Partition)}
		},
		"private-dns-name-options.enable-resource-name-dns-a-record": func(i *instanceView) []string {
			options := i.form().PrivateDnsNameOptions
			if options == nil {
				return nil
			}
			return []string{strconv.FormatBool(opt.Value(options.EnableResourceNameDnsARecord))}
		},
		"private-dns-name-options.hostname-type": func(i *instanceView) []string {
			options := i.form().PrivateDnsNameOptions
			if options == nil {
				return nil
			}
			return []string{opt.Value(options.HostnameType)}
		},
		"architecture":               func(i *instanceView) []string { return []string{i.core.Architecture} },
		"availability-zone":          func(i *instanceView) []string { return []string{i.core.Zone} },
		"client-token":               func(i *instanceView) []string { return nonEmpty(i.core.ClientToken) },
		"current-instance-boot-mode": func(i *instanceView) []string { return []string{bootMode(i.core)} },
		"dns-name": func(i *instanceView) []string {
			return nonEmpty(opt.Value(i.form().PublicDnsName))
		},
		"ebs-optimized": func(i *instanceView) []string {
			return []string{strconv.FormatBool(i.core.EBSOptimized)}
		},
		"image-id":    func(i *instanceView) []string { return []string{i.core.Image} },
		"instance-id": func(i *instanceView) []string { return []string{i.core.ID} },
		"instance-state-code": func(i *instanceView) []string {
			return []string{strconv.Itoa(int(i.core.State))}
		},
		"instance-state-name": func(i *instanceView) []string { return []string{i.core.State.String()} },
		"instance-type":       func(i *instanceView) []string { return []string{i.core.Type} },
		"instance.group-id":   func(i *instanceView) []string { return i.groupIDs() },
		"instance.group-name": func(i *instanceView) []string {
			return groupValues(i.form().SecurityGroups, true)
		},
		"ip-address": func(i *instanceView) []string {
			return nonEmpty(opt.Value(i.form().PublicIpAddress))
		},
		"iam-instance-profile.arn": func(i *instanceView) []string {
			return nonEmpty(opt.Value(i.core.ActiveProfile()).ARN)
		},
		"iam-instance-profile.id": func(i *instanceView) []string {
			return nonEmpty(opt.Value(i.core.ActiveProfile()).ID)
		},
		"key-name": func(i *instanceView) []string { return nonEmpty(i.core.KeyName) },
		"launch-index": func(i *instanceView) []string {
			return []string{strconv.Itoa(i.core.LaunchIndex)}
		},
		"launch-time": func(i *instanceView) []string {
			return []string{formatTime(records.Time(i.core.Launched))}
		},
		"monitoring-state": func(i *instanceView) []string { return []string{onOff(i.core.Monitoring)} },
		"owner-id":         func(i *instanceView) []string { return []string{i.core.Account} },
		"private-dns-name": func(i *instanceView) []string {
			return nonEmpty(opt.Value(i.form().PrivateDnsName))
		},
		"private-ip-address": func(i *instanceView) []string { return nonEmpty(i.privateIP()) },
		"reason":             func(i *instanceView) []string { return nonEmpty(i.core.TransitionReason) },
		"reservation-id":     func(i *instanceView) []string { return []string{i.core.Reservation} },
		"root-device-name":   func(i *instanceView) []string { return []string{i.core.RootName} },
		"source-dest-check": func(i *instanceView) []string {
			e := i.primaryInterface()
			if e == nil {
				return nil
			}
			return []string{strconv.FormatBool(e.SourceDestCheck)}
		},
		"state-reason-code":    func(i *instanceView) []string { return nonEmpty(i.core.Reason.Code) },
		"state-reason-message": func(i *instanceView) []string { return nonEmpty(i.core.Reason.Message) },
		"subnet-id":            func(i *instanceView) []string { return i.unlessTerminated(i.core.Subnet) },
		"usage-operation-update-time": func(i *instanceView) []string {
			return []string{formatTime(records.Time(i.core.Created))}
		},
		"vpc-id": func(i *instanceView) []string { return i.unlessTerminated(i.core.VPC) },

		"metadata-options.http-endpoint": func(i *instanceView) []string {
			return []string{i.core.Metadata.Endpoint}
		},
		"metadata-options.http-protocol-ipv6": func(i *instanceView) []string { return []string{i.core.Metadata.IPv6} },
		"metadata-options.http-put-response-hop-limit": func(i *instanceView) []string {
			return []string{strconv.Itoa(i.core.Metadata.HopLimit)}
		},
		"metadata-options.http-tokens": func(i *instanceView) []string {
			return []string{i.core.Metadata.Tokens}
		},
		"metadata-options.instance-metadata-tags": func(i *instanceView) []string {
			return []string{i.core.Metadata.Tags}
		},
		"metadata-options.state": func(i *instanceView) []string {
			return []string{opt.Value(i.form().MetadataOptions.State)}
		},

		"block-device-mapping.attach-time": ofDisks(func(d *model.InstanceBlockDeviceMapping) string {
			return formatTime(opt.Value(d.Ebs.AttachTime))
		}),
		"block-device-mapping.delete-on-termination": ofDisks(func(d *model.InstanceBlockDeviceMapping) string {
			return strconv.FormatBool(opt.Value(d.Ebs.DeleteOnTermination))
		}),
		"block-device-mapping.device-name": ofDisks(func(d *model.InstanceBlockDeviceMapping) string {
			return opt.Value(d.DeviceName)
		}),
		"block-device-mapping.status": ofDisks(func(d *model.InstanceBlockDeviceMapping) string {
			return opt.Value(d.Ebs.Status)
		}),
		"block-device-mapping.volume-id": ofDisks(func(d *model.InstanceBlockDeviceMapping) string {
			return opt.Value(d.Ebs.VolumeId)
		}),
	}, interfaceFilterFields()),
}

// interfaceFilterFields returns the filters for the network interfaces of an instance.
func interfaceFilterFields() map[string]func(*instanceView) []string {
	f := map[string]func(*instanceView) []string{}
	for _, name := range []string{"addresses.association.carrier-ip", "addresses.association.customer-owned-ip",
		"association.carrier-ip", "association.customer-owned-ip", "deny-all-igw-traffic", "ipv6-native",
		"operator.managed", "operator.principal", "outpost-arn", "tag-key", "tag-value"} {
		f["network-interface."+name] = nil
	}
	// eni registers a filter that collects values from every interface, given its record and its API representation.
	eni := func(name string, values func(e *network.Interface, shown *model.InstanceNetworkInterface) []string) {
		f["network-interface."+name] = func(i *instanceView) (all []string) {
			enis := i.form().NetworkInterfaces
			for n := range enis {
				all = append(all, values(i.interfaces()[n], &enis[n])...)
			}
			return all
		}
	}
	for name, values := range filter.Fields[model.InstanceNetworkInterface]([]string{
		"ipv4-prefixes.ipv4-prefix", "ipv6-prefixes.ipv6-prefix", "ipv6-addresses.ipv6-address",
		"ipv6-addresses.is-primary-ipv6",
	}, nil) {
		eni(name, func(_ *network.Interface, shown *model.InstanceNetworkInterface) []string { return values(shown) })
	}
	f["ipv6-address"] = f["network-interface.ipv6-addresses.ipv6-address"]
	f["network-interface.ipv6-address"] = f["ipv6-address"]
	// address registers a filter over all addresses. An association filter also gets a variant for the primary address
	// alone.
	address := func(name string, value func(e *network.Interface, n int) string) {
		eni("addresses."+name, func(e *network.Interface, _ *model.InstanceNetworkInterface) (all []string) {
			for n := range e.Addresses {
				all = append(all, nonEmpty(value(e, n))...)
			}
			return all
		})
		if rest, ok := strings.CutPrefix(name, "association."); ok {
			eni("association."+rest, func(e *network.Interface, _ *model.InstanceNetworkInterface) []string {
				return nonEmpty(value(e, 0))
			})
		}
	}
	public := func(a netip.Addr, s string) string {
		if !a.IsValid() {
			return ""
		}
		return s
	}
	address("association.allocation-id", func(e *network.Interface, n int) string { return e.Addresses[n].Allocation })
	address("association.association-id", func(e *network.Interface, n int) string {
		return e.Addresses[n].Association
	})
	address("association.ip-owner-id", func(e *network.Interface, n int) string {
		// Without an Elastic IP allocation, any public address was auto-assigned.
		if e.Addresses[n].Allocation == "" {
			return public(e.Addresses[n].Public, "amazon")
		}
		return e.Account
	})
	address("association.public-ip", func(e *network.Interface, n int) string {
		return public(e.Addresses[n].Public, e.Addresses[n].Public.String())
	})
	address("primary", func(_ *network.Interface, n int) string { return strconv.FormatBool(n == 0) })
	address("private-ip-address", func(e *network.Interface, n int) string { return e.Addresses[n].Private.String() })
	eni("addresses.private-dns-name", func(_ *network.Interface, s *model.InstanceNetworkInterface) (all []string) {
		for n := range s.PrivateIpAddresses {
			all = append(all, opt.Value(s.PrivateIpAddresses[n].PrivateDnsName))
		}
		return all
	})
	publicName := func(_ *network.Interface, s *model.InstanceNetworkInterface) (all []string) {
		for n := range s.PrivateIpAddresses {
			if a := s.PrivateIpAddresses[n].Association; a != nil {
				all = append(all, nonEmpty(opt.Value(a.PublicDnsName))...)
			}
		}
		return all
	}
	for _, name := range []string{
		"addresses.association.public-dns-name", "association.public-dns-name", "public-dns-name",
	} {
		eni(name, publicName)
	}
	attached := func(name string, value func(at *network.Attachment, s *model.InstanceNetworkInterface) string) {
		eni("attachment."+name, func(e *network.Interface, s *model.InstanceNetworkInterface) []string {
			if e.Attachment == nil {
				return nil
			}
			return nonEmpty(value(e.Attachment, s))
		})
	}
	attached("attach-time", func(at *network.Attachment, _ *model.InstanceNetworkInterface) string {
		return formatTime(at.Time)
	})
	attached("attachment-id", func(at *network.Attachment, _ *model.InstanceNetworkInterface) string { return at.ID })
	attached("delete-on-termination", func(at *network.Attachment, _ *model.InstanceNetworkInterface) string {
		return strconv.FormatBool(at.DeleteOnTermination)
	})
	attached("device-index", func(at *network.Attachment, _ *model.InstanceNetworkInterface) string {
		return strconv.Itoa(at.DeviceIndex)
	})
	attached("instance-id", func(at *network.Attachment, _ *model.InstanceNetworkInterface) string {
		return at.Instance
	})
	attached("instance-owner-id", func(at *network.Attachment, _ *model.InstanceNetworkInterface) string {
		return at.InstanceAccount
	})
	attached("network-card-index", func(at *network.Attachment, _ *model.InstanceNetworkInterface) string {
		return strconv.Itoa(at.NetworkCard)
	})
	attached("status", func(_ *network.Attachment, s *model.InstanceNetworkInterface) string {
		return opt.Value(s.Attachment.Status)
	})

	eni("availability-zone", func(e *network.Interface, _ *model.InstanceNetworkInterface) []string {
		return []string{e.Zone}
	})
	eni("description", func(e *network.Interface, _ *model.InstanceNetworkInterface) []string {
		return nonEmpty(e.Description)
	})
	eni("group-id", func(_ *network.Interface, s *model.InstanceNetworkInterface) []string {
		return groupValues(s.Groups, false)
	})
	eni("group-name", func(_ *network.Interface, s *model.InstanceNetworkInterface) []string {
		return groupValues(s.Groups, true)
	})
	eni("mac-address", func(e *network.Interface, _ *model.InstanceNetworkInterface) []string {
		return []string{e.MAC}
	})
	eni("network-interface-id", func(e *network.Interface, _ *model.InstanceNetworkInterface) []string {
		return []string{e.ID}
	})
	eni("owner-id", func(e *network.Interface, _ *model.InstanceNetworkInterface) []string {
		return []string{e.Account}
	})
	eni("private-dns-name", func(_ *network.Interface, s *model.InstanceNetworkInterface) []string {
		return nonEmpty(opt.Value(s.PrivateDnsName))
	})
	eni("private-ip-address", func(_ *network.Interface, s *model.InstanceNetworkInterface) []string {
		return nonEmpty(opt.Value(s.PrivateIpAddress))
	})
	eni("requester-id", func(e *network.Interface, _ *model.InstanceNetworkInterface) []string {
		return nonEmpty(e.Requester)
	})
	eni("requester-managed", func(e *network.Interface, _ *model.InstanceNetworkInterface) []string {
		return []string{strconv.FormatBool(e.RequesterManaged)}
	})
	eni("source-dest-check", func(e *network.Interface, _ *model.InstanceNetworkInterface) []string {
		return []string{strconv.FormatBool(e.SourceDestCheck)}
	})
	eni("status", func(_ *network.Interface, s *model.InstanceNetworkInterface) []string {
		return nonEmpty(opt.Value(s.Status))
	})
	eni("subnet-id", func(e *network.Interface, _ *model.InstanceNetworkInterface) []string {
		return []string{e.Subnet}
	})
	eni("vpc-id", func(e *network.Interface, _ *model.InstanceNetworkInterface) []string { return []string{e.VPC} })
	return f
}

func mergeFields[T any](a, b map[string]func(*T) []string) map[string]func(*T) []string {
	maps.Copy(a, b)
	return a
}

func constant[T any](value string) func(*T) []string {
	values := []string{value}
	return func(*T) []string { return slices.Clone(values) }
}

// nonEmpty returns the values of an attribute that may be empty. An empty attribute has no values.
func nonEmpty(s string) []string {
	if s == "" {
		return nil
	}
	return []string{s}
}

// unlessTerminated returns value as a filter value, or nothing if the instance is terminated.
func (i *instanceView) unlessTerminated(value string) []string {
	if i.core.State == records.Terminated {
		return nil
	}
	return nonEmpty(value)
}

// privateIP returns the private address of the instance, as in responses.
func (i *instanceView) privateIP() string {
	switch e := i.primaryInterface(); {
	case i.core.State == records.Terminated:
		return ""
	case e == nil:
		return i.core.PrivateIP
	default:
		return e.Addresses[0].Private.String()
	}
}

// groupIDs returns the IDs of the security groups of the primary network interface.
func (i *instanceView) groupIDs() (all []string) {
	if e := i.primaryInterface(); e != nil {
		for _, id := range e.Groups {
			if i.call.nets.Group(id) != nil {
				all = append(all, id)
			}
		}
	}
	return all
}

// groupValues returns the names of security groups if names is set, and otherwise their IDs.
func groupValues(groups []model.GroupIdentifier, names bool) []string {
	all := make([]string, 0, len(groups))
	for i := range groups {
		if names {
			all = append(all, opt.Value(groups[i].GroupName))
		} else {
			all = append(all, opt.Value(groups[i].GroupId))
		}
	}
	return all
}

func ofDisks(value func(*model.InstanceBlockDeviceMapping) string) func(*instanceView) []string {
	return func(i *instanceView) (all []string) {
		disks := i.form().BlockDeviceMappings
		for n := range disks {
			all = append(all, value(&disks[n]))
		}
		return all
	}
}
