package network

import (
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// InterfaceSpec describes an interface to create.
type InterfaceSpec struct {
	Subnet      string       // empty means the default subnet of Zone
	Zone        string       // used if Subnet is empty; empty means the first zone with a default subnet
	Groups      []string     // ids; if both Groups and GroupNames are empty, the VPC's default group is used
	GroupNames  []string     // names of further groups in the VPC
	Private     netip.Addr   // the primary address; invalid means any free one
	Secondary   []netip.Addr // secondary addresses
	SecondaryN  int          // number of secondary addresses to choose
	Extra       ExtraAddresses
	PrimaryIPv6 bool
	Tracking    Tracking
	Description string
	Requester   string // the requester id; empty for the interfaces that a launch makes
	// AutoPublic indicates whether the interface gets a public address while its instance runs. Nil means that the
	// subnet's MapPublicIP decides. Without Attach the interface gets none.
	AutoPublic *bool
	NoSrcCheck bool    // turn off the source/destination check
	Attach     *Attach // nil leaves the interface unattached
	Tags       tags.Set
}

// Attach describes the attachment of an interface to an instance.
type Attach struct {
	State               string // Attaching if the host has yet to plug the interface into a running guest
	Mbps                int    // see Attachment
	Instance            string
	DeviceIndex         int
	NetworkCard         int
	DeleteOnTermination bool
	HostnameType        string // ip-name or resource-name; empty means that the subnet decides
	ResourceNameA       *bool  // nil means that the subnet decides
	ResourceNameAAAA    *bool  // nil means that the subnet decides
}

// ResourceName is the host name type for names that contain the instance id.
const ResourceName = "resource-name"

// DefaultSubnet returns the subnet for a launch that specifies none. An empty zone means the first that has one.
func (s *Service) DefaultSubnet(account, zone string) (*Subnet, error) {
	defer s.mu.RUnlock()
	if err := s.rlockLoaded(only(account)); err != nil {
		return nil, err
	}
	return s.defaultSubnet(account, zone)
}

// defaultSubnet is DefaultSubnet for a caller that holds s.mu.
func (s *Service) defaultSubnet(account, zone string) (*Subnet, error) {
	st := s.mu.state
	d := st.defaults.get(account)
	if d == nil || d.VPC == "" {
		return nil, errs.New(errs.Invalid, NoDefaultVPC, "No default VPC for this user")
	}
	if zone != "" && s.ZoneID(zone) == "" {
		return nil, invalid("Invalid availability zone: [%s]", zone)
	}
	for _, z := range s.conf.Zones {
		if zone != "" && z.Name != zone {
			continue
		}
		for id := range st.inVPC.subnets.ids(d.VPC) {
			if sub := st.subnets.get(id); sub != nil && sub.DefaultForZone && sub.Zone == z.Name {
				// a zone has at most one
				return sub, nil
			}
		}
	}
	if zone != "" {
		return nil, errs.New(errs.Invalid, NoDefaultSubnet, "No default subnet for availability zone: '%s'.", zone)
	}
	return nil, errs.New(errs.Invalid, NoDefaultSubnet,
		"No subnets found for the default VPC '%s'. Please specify a subnet.", d.VPC)
}

// subnet returns the subnet of a spec. The commit fails if the subnet is deleted meanwhile.
func (tx *Tx) subnet(id, zone string) (*Subnet, error) {
	if id == "" {
		sub, err := tx.s.defaultSubnet(tx.account, zone)
		if err != nil {
			return nil, err
		}
		id = sub.ID
	}
	if err := checkID(ids.Subnet, id); err != nil {
		return nil, err
	}
	sub := require(tx, tx.state().subnets, id)
	if sub == nil || sub.Account != tx.account {
		return nil, ids.NotFound(ids.Subnet, id)
	}
	if zone != "" && sub.Zone != zone {
		return nil, invalid("The availability zone '%s' does not match that of the subnet '%s'.", zone, id)
	}
	return sub, nil
}

// groupsFor returns the ids of the security groups for an interface in sub. The commit fails if one of them is deleted
// meanwhile.
func (tx *Tx) groupsFor(sub *Subnet, byID, byName []string) ([]string, error) {
	st := tx.state()
	var out []string
	for _, id := range byID {
		if err := checkID(ids.SecurityGroup, id); err != nil {
			return nil, err
		}
		g := require(tx, st.groups, id)
		if g == nil || g.Account != tx.account {
			return nil, ids.NotFound(ids.SecurityGroup, id)
		}
		if g.VPC != sub.VPC {
			return nil, errs.New(errs.Invalid, "InvalidParameter",
				"Security group %s and subnet %s belong to different networks.", id, sub.ID).On(id)
		}
		out = append(out, id)
	}
	for _, name := range byName {
		h := peek(tx, st.names, groupName(sub.VPC, name))
		if h == nil || require(tx, st.groups, h.ID) == nil {
			return nil, errs.New(errs.NotFound, "InvalidGroup.NotFound",
				"The security group '%s' does not exist in VPC '%s'", name, sub.VPC).On(name)
		}
		out = append(out, h.ID)
	}
	if len(out) == 0 {
		vpc := require(tx, st.vpcs, sub.VPC)
		if vpc == nil {
			return nil, ids.NotFound(ids.VPC, sub.VPC)
		}
		out = []string{vpc.DefaultGroup}
	}
	slices.Sort(out)
	out = slices.Compact(out)
	if len(out) > tx.s.limit.GroupsPerNIC {
		return nil, exceeded(LimitGroupsPerNIC, "The maximum number of security groups per interface has been reached.")
	}
	return out, nil
}
