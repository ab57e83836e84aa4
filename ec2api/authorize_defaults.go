package ec2api

import (
	"cmp"
	"context"

	"github.com/aureole-cloud/aureole/core/network"
)

// impliedResources adds the resources that a call affects without naming them. Leaving a parameter out must not get a call
// past a policy.
func (s *Server) impliedResources(ctx context.Context, c *Call, add func(kind, id string)) error {
	switch c.Action {
	case "RunInstances":
		s.launchDefaults(c, add)
	case "CreateSnapshots":
		return s.snapshotVolumes(ctx, c, add)
	case "CreateSecurityGroup":
		s.ofVPC(c, func(id string) { add("vpc", id) })
	case "CreateNetworkInterface":
		if c.first("SecurityGroupId.*") == "" {
			s.addDefaultGroup(s.requestedSubnet(c, ""), add)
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
		if v := cmp.Or(c.form.Values(p)...); v != "" {
			return v
		}
	}
	return ""
}

// launchDefaults adds the subnet of each new interface of a launch, and the default security group of those without one.
func (s *Server) launchDefaults(c *Call, add func(kind, id string)) {
	prefixes := memberPrefixes(c, "NetworkInterface.")
	if len(prefixes) == 0 {
		prefixes = []string{""}
	}
	for _, prefix := range prefixes {
		sub := s.requestedSubnet(c, prefix)
		if sub == nil || c.first(prefix+"NetworkInterfaceId") != "" {
			continue
		}
		add("subnet", sub.ID)
		if c.first(prefix+"SecurityGroupId.*", "SecurityGroupId.*", "SecurityGroup.*") == "" {
			s.addDefaultGroup(sub, add)
		}
	}
}

func (s *Server) addDefaultGroup(sub *network.Subnet, add func(kind, id string)) {
	if sub == nil {
		return
	}
	if vpc := s.network.VPC(sub.VPC); vpc != nil {
		add("security-group", vpc.DefaultGroup)
	}
}

// requestedSubnet returns the account's subnet for the interface whose parameters begin with prefix, or nil.
func (s *Server) requestedSubnet(c *Call, prefix string) *network.Subnet {
	id := c.first(prefix+"SubnetId", "SubnetId")
	if n := s.network.Interface(c.first(prefix + "NetworkInterfaceId")); n != nil {
		id = n.Subnet
	}
	if sub := s.network.Subnet(id); sub != nil && sub.Account == c.Account() {
		return sub
	}
	if id != "" || c.Action != "RunInstances" {
		return nil
	}
	sub, _ := s.network.DefaultSubnet(c.Account(), s.requestedZone(c)) // the launch reports the error
	return sub
}

// requestedZone returns the Availability Zone that a request specifies by name or by ID, or gets without a subnet, or "".
func (s *Server) requestedZone(c *Call) string {
	name, id := c.first("Placement.AvailabilityZone", "AvailabilityZone"), c.first("Placement.AvailabilityZoneId", "AvailabilityZoneId")
	if name == "" && id == "" && c.Action != "CreateSubnet" {
		return c.zone
	}
	z, _ := s.network.Zone(name, id) // the handler reports the error
	return cmp.Or(z.Name, name)
}

// placementZone returns the Availability Zone in which a request creates resources, or "".
func (s *Server) placementZone(c *Call) string {
	if sub := s.requestedSubnet(c, "NetworkInterface.*."); sub != nil {
		return sub.Zone
	}
	return s.requestedZone(c)
}

// ofVPC calls vpc with the VPC in which the request creates a resource.
func (s *Server) ofVPC(c *Call, vpc func(string)) {
	if id := c.first("VpcId"); id != "" {
		vpc(id)
	} else if v := s.network.DefaultVPC(c.Account()); v != nil && c.Action == "CreateSecurityGroup" {
		vpc(v.ID)
	}
}
