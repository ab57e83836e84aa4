package balancer

import (
	"cmp"
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// SetSubnets replaces the subnets of a load balancer, and finds their zones. The first subnets decide the load
// balancer's VPC.
func (tx *Tx) SetSubnets(b *Balancer, subnets []Subnet) error {
	var all []Subnet
	for _, s := range subnets {
		stored := tx.nets.Subnet(s.ID)
		if stored == nil {
			return Refuse("SubnetNotFound", "The subnet ID '%s' is not valid", s.ID)
		}
		s.Zone, b.VPC = stored.Zone, cmp.Or(b.VPC, stored.VPC)
		// chosen means that the request specifies an address in this subnet.
		chosen := s.Address.IsValid() || s.IPv6.IsValid() || s.Allocation != ""
		old := first(b.Subnets, func(old Subnet) bool { return old.ID == s.ID })
		switch other := first(all, func(other Subnet) bool { return other.Zone == s.Zone }); {
		// Ignore a subnet that is listed twice.
		case other.ID == s.ID && !chosen:
		case other.ID != "":
			return Refuse(InvalidConfiguration,
				"A load balancer cannot be attached to multiple subnets in the same Availability Zone")
		case stored.VPC != b.VPC:
			return Refuse(InvalidConfiguration, "The subnet '%s' is not in the VPC '%s'", s.ID, b.VPC)
		case s.Allocation != "" && (b.Type != Network || b.Internal):
			return Invalid("Elastic IPs are supported only for internet-facing network load balancers")
		case s.Address.IsValid() && (b.Type != Network || !b.Internal):
			return Invalid("Private addresses can be specified only for internal network load balancers")
		case s.IPv6.IsValid() && (b.Type != Network || !b.Dualstack):
			return Invalid("IPv6 addresses can be specified only for dualstack network load balancers")
		case chosen && old.ID != "" && old != s:
			return Invalid("The addresses of the load balancer in the subnet '%s' cannot be changed", s.ID)
		default:
			// A subnet that is already attached keeps its addresses.
			all = append(all, cmp.Or(old, s))
		}
	}
	switch {
	case len(all) == 0:
		return Invalid("At least one subnet must be specified")
	case b.Type == Application && len(all) < min(2, len(tx.cfg.Network.Zones())):
		return Invalid("At least two subnets in two different Availability Zones must be specified")
	}
	slices.SortFunc(all, func(a, b Subnet) int { return cmp.Compare(a.Zone, b.Zone) })
	b.Subnets = all
	return nil
}

// EnsureDefaultVPC creates the default VPC of an account that has not called EC2 yet.
func (s *Service) EnsureDefaultVPC(ctx context.Context, account string) error {
	return s.cfg.Network.Ensure(ctx, account)
}

// DefaultSubnets returns the subnets of the default VPC in some zones.
func (tx *Tx) DefaultSubnets(zones []string) (all []Subnet, _ error) {
	for _, zone := range zones {
		s, err := tx.cfg.Network.DefaultSubnet(tx.account, zone)
		if err != nil || zone == "" {
			return nil, Invalid("The Availability Zone '%s' does not exist, or has no default subnet", zone)
		}
		all = append(all, Subnet{ID: s.ID})
	}
	return all, nil
}

// DefaultSecurityGroups returns, for IAM condition keys, the security group that a load balancer in the given subnets
// gets if the request names none. A group that has yet to be created has no id, so its name is returned.
func (tx *Tx) DefaultSecurityGroups(t Type, subnets []string) []string {
	for _, id := range subnets {
		if s := tx.nets.Subnet(id); s != nil && t != Network {
			return []string{cmp.Or(tx.defaultSecurityGroup(t, s.VPC), network.ClassicGroupName)}
		}
	}
	return nil
}

// defaultSecurityGroup returns the security group for a load balancer whose request names none. It returns "" if a load
// balancer needs no group, or if planInterfaces has to create the group.
func (tx *Tx) defaultSecurityGroup(t Type, vpcID string) string {
	switch vpc := tx.nets.VPC(vpcID); {
	case vpc == nil || t == Network:
		return ""
	case vpc.Default && t == Classic:
		return tx.nets.ClassicGroup(vpcID)
	default:
		return vpc.DefaultGroup
	}
}

// SetSecurityGroups replaces the security groups of a load balancer whose subnets are already set.
func (tx *Tx) SetSecurityGroups(b *Balancer, ids []string) error {
	b.Groups = slices.Compact(slices.Sorted(slices.Values(ids)))
	for _, id := range b.Groups {
		if g := tx.nets.Group(id); g == nil || g.VPC != b.VPC {
			return Refuse("InvalidSecurityGroup", "The security group '%s' does not exist in the VPC '%s'", id, b.VPC)
		}
	}
	return checkCount(InvalidConfiguration, "security groups per load balancer", len(b.Groups), MaxSecurityGroups)
}

// SecurityGroupName returns the name of a load balancer's first security group, or "".
func (tx *Tx) SecurityGroupName(b *Balancer) string {
	for _, id := range b.Groups {
		if g := tx.nets.Group(id); g != nil {
			return g.Name
		}
	}
	return ""
}

// planInterfaces adds the changes of a load balancer's interfaces to the commit. An absent load balancer is the zero
// value.
func (tx *Tx) planInterfaces(old, b *Balancer) error {
	// The IDs are equal for an update, and differ for a creation or deletion.
	switch both := old.ID == b.ID; {
	case equal(old.frontend(), b.frontend()):
		return nil
	case both && len(old.Groups) > 0 && len(b.Groups) == 0:
		return Invalid("At least one security group must be specified")
	case both && len(old.Groups) == 0 && len(b.Groups) > 0:
		return Refuse(InvalidConfiguration,
			"You cannot set security groups on a network load balancer which was created without any security groups")
	}
	nets := tx.cfg.Network.Begin(tx.batch, tx.account)
	defer nets.Flush()
	if b.ID == "" {
		return nets.DeleteFrontend(old.ID)
	}
	if b.Type == Classic && len(b.Groups) == 0 {
		group, err := nets.EnsureClassicGroup(b.VPC, opt.Map(b.Listeners, func(l *Listener) int { return l.Port }))
		if err != nil {
			return fromNetwork(err)
		}
		b.Groups = []string{group}
	}
	_, err := nets.PutFrontend(b.frontend())
	return fromNetwork(err)
}

// frontend describes the load balancer's interfaces to package network.
func (b *Balancer) frontend() network.FrontendSpec {
	spec := network.FrontendSpec{ID: b.ID, Description: "ELB " + b.Dimension(), Internal: b.Internal, Groups: b.Groups,
		Dualstack: b.Dualstack, ZoneAffinity: b.Attributes.ZoneAffinity}
	for _, s := range b.Subnets {
		spec.Subnets = append(spec.Subnets,
			network.FrontendSubnet{ID: s.ID, Address: s.Address, IPv6: s.IPv6, Allocation: s.Allocation})
	}
	return spec
}

// ElasticIP returns the address of the Elastic IP that a load balancer has in a subnet, or "".
func (tx *Tx) ElasticIP(s Subnet) string {
	if s.Allocation == "" {
		return ""
	}
	for _, e := range tx.nets.ElasticIPs() {
		if e.Allocation == s.Allocation {
			return e.Public.String()
		}
	}
	return ""
}

// fromNetwork translates an EC2 error code from package network to the Elastic Load Balancing code.
func fromNetwork(err error) error {
	e, ok := errors.AsType[*errs.E](err)
	if !ok || e.Reason == "" {
		return err
	}
	reason := InvalidConfiguration
	switch code, _, _ := strings.Cut(string(e.Reason), "."); code {
	case "InvalidAllocationID":
		reason = "AllocationIdNotFound"
	case "InsufficientFreeAddressesInSubnet", "Gateway":
		reason = "InvalidSubnet"
	case "Resource", "InvalidIPAddress":
		reason = "ResourceInUse"
	}
	return errs.New(errs.Invalid, reason, "%s", e.Msg)
}
