package network

import (
	"context"
	"net/netip"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// SubnetSpec holds the parameters of CreateSubnet.
type SubnetSpec struct {
	VPC    string
	Zone   string // empty means the zone with ZoneID, or the first zone
	ZoneID string
	CIDR   netip.Prefix
	IPv6   netip.Prefix // optional
	Tags   tags.Set
}

// Zone returns the zone of a new subnet, given by name or id.
func (s *Service) Zone(name, id string) (Zone, error) {
	var names []string
	for _, z := range s.conf.Zones {
		// An empty name or id matches any zone.
		if name == z.Name && (id == "" || id == z.ID) || name == "" && (id == "" || id == z.ID) {
			return z, nil
		}
		names = append(names, z.Name)
	}
	param, value := "availabilityZone", name
	if name == "" {
		param, value = "availabilityZoneId", id
	}
	return Zone{}, invalid("Value (%s) for parameter %s is invalid. Subnets can currently only be created in the "+
		"following availability zones: %s.",
		value, param, strings.Join(names, ", "))
}

// CreateSubnet creates a subnet.
func (s *Service) CreateSubnet(ctx context.Context, account string, spec SubnetSpec) (*Subnet, error) {
	var sub *Subnet
	err := s.change(ctx, "network.CreateSubnet", account, func(tx *Tx) error {
		vpc, err := tx.ownVPC(spec.VPC)
		if err != nil {
			return err
		}
		zone, err := s.Zone(spec.Zone, spec.ZoneID)
		if err != nil {
			return err
		}
		if err := tx.checkSubnetRange(vpc, spec.CIDR); err != nil {
			return err
		}
		if err := tx.checkSubnetQuota(vpc); err != nil {
			return err
		}
		sub = tx.createSubnetRows(vpc, zone.Name, spec.CIDR, false)
		tx.tag(sub.ID, spec.Tags)
		update(tx, tx.state().vpcs, vpc.ID, vpc) // writing the VPC makes concurrent creations of subnets conflict
		if spec.IPv6.IsValid() {
			sub.IPv6, err = tx.newSubnetBlock(vpc, spec.IPv6)
			return err
		}
		return nil
	})
	return sub, err
}

// checkSubnetQuota returns an error if the VPC has reached its subnet quota; createSubnetRows counts the new one.
func (tx *Tx) checkSubnetQuota(vpc *VPC) error {
	st := tx.state()
	if st.inVPC.subnets.count(vpc.ID) >= tx.s.limit.SubnetsPerVPC {
		return exceeded(LimitSubnets, "The maximum number of subnets has been reached.").On(vpc.ID)
	}
	tx.limit(quotaOf(vpc.ID, quotaSubnets), tx.s.limit.SubnetsPerVPC)
	return nil
}

// checkSubnetRange validates the range of a new subnet.
func (tx *Tx) checkSubnetRange(vpc *VPC, cidr netip.Prefix) error {
	inside := false
	for _, c := range vpc.CIDRs {
		inside = inside || c.CIDR.Overlaps(cidr) && cidr.Bits() >= c.CIDR.Bits()
	}
	// largest and smallest are the prefix lengths of the largest and smallest allowed ranges.
	if !inside || cidr.Bits() < largest || cidr.Bits() > smallest {
		return errs.New(errs.Invalid, SubnetRange, "The CIDR '%s' is invalid.", cidr).On(cidr.String())
	}
	st := tx.state()
	for _, other := range pick(st.subnets, st.inVPC.subnets.ids(vpc.ID)) {
		if other.CIDR.Overlaps(cidr) {
			return fail(SubnetConflict, "The CIDR '%s' conflicts with another subnet", cidr).On(cidr.String())
		}
	}
	return nil
}

// CreateDefaultSubnet creates a new default subnet in a zone after the old one was deleted.
func (s *Service) CreateDefaultSubnet(ctx context.Context, account, zone string) (*Subnet, error) {
	var sub *Subnet
	err := s.change(ctx, "network.CreateDefaultSubnet", account, func(tx *Tx) error {
		st := tx.state()
		d := st.defaults.get(account)
		if d.VPC == "" {
			return errs.New(errs.NotFound, "DefaultVpcDoesNotExist",
				"No default VPC exists for this account in this region.")
		}
		vpc, err := tx.ownVPC(d.VPC)
		if err != nil {
			return err
		}
		if _, err := s.Zone(zone, ""); zone == "" || err != nil {
			return invalid("Value (%s) for parameter availabilityZone is invalid.", zone)
		}
		for _, have := range pick(st.subnets, st.inVPC.subnets.ids(vpc.ID)) {
			if have.DefaultForZone && have.Zone == zone {
				return errs.New(errs.Exists, DefaultSubnetExists, "'%s' is already the default subnet in %s.", have.ID,
					zone).On(have.ID)
			}
		}
		for i := range maxZones {
			// Try each /20 (4,096 addresses) of the VPC's primary range.
			cidr := netip.PrefixFrom(nth(vpc.CIDRs[0].CIDR, i<<12), 20)
			if tx.checkSubnetRange(vpc, cidr) == nil {
				if err := tx.checkSubnetQuota(vpc); err != nil {
					return err
				}
				sub = tx.createSubnetRows(vpc, zone, cidr, true)
				// Rewriting the VPC makes concurrent subnet creations conflict.
				update(tx, st.vpcs, vpc.ID, vpc)
				return nil
			}
		}
		return fail(SubnetConflict, "There is no free /20 range left in the default VPC.").On(vpc.ID)
	})
	return sub, err
}

// DeleteSubnet deletes a subnet. It fails if the subnet has interfaces or is the destination of a route.
func (s *Service) DeleteSubnet(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeleteSubnet", account, func(tx *Tx) error {
		st := tx.state()
		sub, err := getOwned(tx, st.subnets, id, read)
		if err != nil {
			return err
		}
		if st.nics.inSubnet.count(id) > 0 || tx.hasRouteInto(sub.VPC, sub.CIDR, sub.ipv6Block()) {
			return dependency(id, "subnet")
		}
		tx.requireUnused(id)
		drop(tx, st.subnets, id)
		tx.dropFlowLogsOf(id)
		if sub.IPv6 != nil {
			tx.requireUnused(sub.IPv6.ID)
		}
		for reservation := range st.reservedIn.ids(id) {
			drop(tx, st.reservations, reservation)
			tx.untag(reservation)
		}
		// Decrement the reference counts that kept these resources from being deleted.
		tx.use(sub.VPC, -1)
		tx.use(sub.ACL, -1)
		if sub.RouteTable != "" {
			tx.use(sub.RouteTable, -1)
		}
		tx.count(quotaOf(sub.VPC, quotaSubnets), -1)
		tx.untag(id)
		return nil
	})
}

// SubnetChange describes which attributes of a subnet to change. Nil fields are left unchanged.
type SubnetChange struct {
	MapPublicIP      *bool
	ResourceNameA    *bool
	HostnameType     *string
	AssignIPv6       *bool
	ResourceNameAAAA *bool
	DNS64            *bool
}

// ModifySubnet changes attributes of a subnet.
func (s *Service) ModifySubnet(ctx context.Context, account, id string, c SubnetChange) error {
	return s.change(ctx, "network.ModifySubnet", account, func(tx *Tx) error {
		sub, err := getOwned(tx, tx.state().subnets, id, read)
		if err != nil {
			return err
		}
		v := *sub
		set(&v.MapPublicIP, c.MapPublicIP)
		set(&v.ResourceNameA, c.ResourceNameA)
		set(&v.HostnameType, c.HostnameType)
		set(&v.AssignIPv6, c.AssignIPv6)
		set(&v.ResourceNameAAAA, c.ResourceNameAAAA)
		set(&v.DNS64, c.DNS64)
		if (v.AssignIPv6 || v.ResourceNameAAAA || v.DNS64) && v.IPv6 == nil {
			return noIPv6Block(id)
		}
		update(tx, tx.state().subnets, id, &v)
		return nil
	})
}
