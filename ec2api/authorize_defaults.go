package ec2api

import (
	"cmp"
	"context"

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
		v, err := s.cfg.Compute.Volume(ctx, c.Account(), c.first("VolumeId"))
		if err != nil {
			return unlessAbsent(err)
		}
		for _, id := range append(nonEmpty(v.Instance), v.OtherInstances...) {
			add("instance", id)
		}
	}
	return nil
}

// first returns the first value of the parameters that is not empty. * stands for the numbers of a list.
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
