package hostedzone

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
)

// Zone is a hosted zone without its records.
type Zone struct {
	ID, Reference string // Reference is the CallerReference, unique in the account
	Name          Name
	Comment       string `json:",omitempty"`
	Created       time.Time
	VPCs          []string `json:",omitempty"` // a private zone has at least one
	NameServers   []string
	DelegationSet string            `json:",omitempty"`
	Count         int64             // number of record sets
	Tags          map[string]string `json:",omitempty"`
}

// DelegationSet is a list of name servers for several zones.
type DelegationSet struct {
	ID, Reference string
	NameServers   []string
}

// binding is an index entry that maps a zone name to its zone, within one VPC or for public queries.
type binding struct {
	Account, VPC, Zone string
	Name               Name
	// creation time of the zone; zero if a development build has created it
	Created time.Time `json:",omitzero"`
}

const (
	public  = "public" // in place of a VPC
	maxVPCs = 300      // per zone
)

func bindingPrefix(vpc string, name Name) string { return vpc + " " + string(name) + " " }

// bindingName returns a binding's row name. It allows one zone per name in a VPC, and sorts public zones with the same
// name by age.
func (z *Zone) bindingName(vpc string) string {
	if vpc != public {
		return bindingPrefix(vpc, z.Name)
	}
	return fmt.Sprintf("%s%020d%s", bindingPrefix(vpc, z.Name), z.Created.UnixNano(), z.ID)
}

func (z *Zone) bind(tx table.Tx, vpc string) error {
	if err := bindings.Put(tx, z.bindingName(vpc), &binding{tx.Account, vpc, z.ID, z.Name, z.Created}); err != nil {
		return err
	}
	return Zones.Put(tx, z.ID, z)
}

// Private reports whether the zone is for VPCs.
func (z *Zone) Private() bool { return len(z.VPCs) > 0 }

// Create stores a new zone with its NS and SOA records. vpc is empty for a public zone.
func (s *Service) Create(tx table.Tx, z *Zone, vpc string) error {
	if other, err := references.Load(tx, z.Reference); err != nil {
		return err
	} else if other != nil {
		return Refuse("HostedZoneAlreadyExists", "A hosted zone has already been created with the specified caller "+
			"reference.")
	}
	if strings.HasPrefix(string(z.Name), wildcard) {
		return Refuse("InvalidDomainName", "The name of a zone cannot begin with an asterisk.")
	}
	// The count starts with the NS and SOA record sets.
	z.ID, z.Created, z.Count = NewID("Z"), time.Now(), 2
	if err := references.Put(tx, z.Reference, &z.ID); err != nil {
		return err
	}
	servers := opt.Map(z.NameServers, dns.Fqdn)
	soa := servers[0] + " hostmaster." + string(Name(servers[0]).parent()) + " 1 7200 900 1209600 86400"
	for _, r := range []*RecordSet{
		{Name: z.Name, Type: "NS", TTL: new(int64(172800)), Values: servers},
		{Name: z.Name, Type: "SOA", TTL: new(int64(900)), Values: []string{soa}},
	} {
		if err := recordSets.Put(tx, r.rowName(z.ID), r); err != nil {
			return err
		}
	}
	if vpc != "" {
		return s.Associate(tx, z, vpc)
	}
	return z.bind(tx, public)
}

// Associate associates a zone with one of the account's VPCs.
func (s *Service) Associate(tx table.Tx, z *Zone, vpc string) error {
	found, err := s.Network.AnyVPC(vpc)
	if err != nil {
		return err
	} else if found == nil || found.Account != tx.Account {
		return Refuse("InvalidVPCId", "The VPC ID is invalid.")
	}
	switch other, err := bindings.Load(tx, z.bindingName(vpc)); {
	case err != nil:
		return err
	case other != nil:
		return Refuse("ConflictingDomainExists", "The VPC %s in region %s has already been associated with the "+
			"hosted zone %s with the same domain name.", vpc, s.Region, other.Zone)
	case len(z.VPCs) == maxVPCs:
		return Refuse("LimitsExceeded", "A hosted zone can have at most %d VPCs.", maxVPCs)
	}
	z.VPCs = append(z.VPCs, vpc)
	return z.bind(tx, vpc)
}

// Disassociate removes a zone's association with a VPC, which may have been deleted.
func (z *Zone) Disassociate(tx table.Tx, vpc string) error {
	i := slices.Index(z.VPCs, vpc)
	if i < 0 {
		return Refuse("VPCAssociationNotFound", "The VPC %s is not associated with the hosted zone %s.", vpc, z.ID)
	} else if len(z.VPCs) == 1 {
		return Refuse("LastVPCAssociation", "Cannot remove last VPC association for the private zone.")
	}
	z.VPCs = slices.Delete(z.VPCs, i, i+1)
	tx.Batch.Delete(bindings.Key(tx.Account, z.bindingName(vpc)))
	return Zones.Put(tx, z.ID, z)
}

// Delete deletes a zone that has only its NS and SOA records.
func (z *Zone) Delete(tx table.Tx) error {
	if z.Count > 2 {
		return Refuse("HostedZoneNotEmpty", "The specified hosted zone contains non-required resource record sets "+
			"and so cannot be deleted.")
	}
	for _, kind := range []string{"NS", "SOA"} {
		tx.Batch.Delete(recordSets.Key(tx.Account, setsOf(z.ID, z.Name, kind)))
	}
	for _, vpc := range append(z.VPCs, public) {
		tx.Batch.Delete(bindings.Key(tx.Account, z.bindingName(vpc)))
	}
	tx.Batch.Delete(references.Key(tx.Account, z.Reference))
	return Zones.Delete(tx, z.ID)
}
