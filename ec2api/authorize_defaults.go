package ec2api

import (
	"cmp"
	"context"
	"slices"

	"github.com/aureole-cloud/aureole/core/ec2/ec2policy"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// impliedResources adds the resources that a call affects without naming them. Leaving a parameter out must not get a
// call past a policy.
func (s *Server) impliedResources(ctx context.Context, c *Call, add func(kind, id string)) error {
	switch c.Action {
	case "CreateSnapshots":
		return s.snapshotVolumes(ctx, c, add)
	case "CreateSecurityGroup":
		if id := s.requestedVPC(c); id != "" {
			add("vpc", id)
		}
	case "CreateNetworkInterface":
		if c.first("SecurityGroupId.*") == "" {
			c.addDefaultGroup(s.requestedSubnet(c), add)
		}
	case "DetachVolume":
		if c.first("InstanceId") != "" || c.first("VolumeId") == "" {
			return nil
		}
		// The request names no instance, so authorize all instances that the volume is attached to.
		v, err := s.cfg.Compute.Volume(ctx, c.Account(), c.first("VolumeId"))
		if err != nil {
			return ignoreNotFound(err)
		}
		for _, id := range append(nonEmpty(v.Instance), v.OtherInstances...) {
			add("instance", id)
		}
	}
	return nil
}

// relatedResources adds the other resources that AWS's Service Authorization Reference lists for an action. They need
// no Allow, but an explicit Deny applies.
func (s *Server) relatedResources(ctx context.Context, c *Call, add func(kind, id string)) {
	addAll := func(kind, param string) {
		for _, id := range c.Input().Values(param) {
			add(kind, id)
		}
	}
	association := c.first("AssociationId")
	switch c.Action {
	case "DisassociateRouteTable", "ReplaceRouteTableAssociation":
		for _, sub := range c.nets.Subnets() {
			if association != "" && sub.RouteAssociate == association {
				add("subnet", sub.ID)
			}
		}
	case "DisassociateAddress":
		_, allocation := s.resolve(ctx, c, "elastic-ip", c.first("AssociationId", "PublicIp"))
		for _, e := range c.nets.ElasticIPs() {
			if e.Allocation == allocation && e.Interface != "" {
				add("network-interface", e.Interface)
			}
		}
	case "ModifyNetworkInterfaceAttribute":
		if nic := c.nets.Interface(c.first("NetworkInterfaceId")); nic != nil && nic.Attachment != nil {
			add("instance", nic.Attachment.Instance)
		}
	case "ModifyInstanceAttribute":
		if i, err := s.cfg.Compute.Instance(ctx, c.Account(), c.first("InstanceId")); c.found(err) {
			for _, d := range i.Disks {
				if slices.Contains(c.Input().Values("BlockDeviceMapping.*.DeviceName"), d.Device) {
					add("volume", d.Volume)
				}
			}
		}
	case "AuthorizeSecurityGroupIngress", "AuthorizeSecurityGroupEgress":
		if len(c.common.TagSpecifications) > 0 { // as in AWS, the rule resource is authorized only if it is tagged
			add("security-group-rule", ec2policy.Any)
		}
	case "ModifySecurityGroupRules":
		addAll("prefix-list", "SecurityGroupRule.*.SecurityGroupRule.PrefixListId")
	case "ImportImage":
		addAll("snapshot", "DiskContainer.*.SnapshotId")
	}
}

// first returns the first value of the parameters that is not empty. * stands for any list index.
func (c *Call) first(params ...string) string {
	for _, p := range params {
		if v := cmp.Or(c.Input().Values(p)...); v != "" {
			return v
		}
	}
	return ""
}

func (c *Call) addDefaultGroup(sub *network.Subnet, add func(kind, id string)) {
	if sub == nil {
		return
	}
	if vpc := c.nets.VPC(sub.VPC); vpc != nil {
		add("security-group", vpc.DefaultGroup)
	}
}

// requestedSubnet returns the account's subnet that the request names, or nil.
func (s *Server) requestedSubnet(c *Call) *network.Subnet {
	if sub := c.nets.Subnet(c.first("SubnetId")); sub != nil {
		return sub
	}
	return nil
}

// requestedZone returns the Availability Zone that a request specifies by name or by ID, or the default of
// CreateSubnet.
func (s *Server) requestedZone(c *Call) string {
	name, id := c.first("AvailabilityZone"), c.first("AvailabilityZoneId")
	if name == "" && id == "" && c.Action != "CreateSubnet" {
		return ""
	}
	z, _ := s.network.Zone(name, id) // the handler reports the error
	return cmp.Or(z.Name, name)
}

// requestedVPC returns the VPC in which the request creates a resource, or "".
func (s *Server) requestedVPC(c *Call) string {
	id := c.first("VpcId")
	if v := c.nets.DefaultVPC(); id == "" && v != nil && c.Action == "CreateSecurityGroup" {
		return v.ID
	}
	return id
}
