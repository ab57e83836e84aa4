package hostedzone

import (
	"context"
	"slices"
	"strings"
	"time"

	"github.com/miekg/dns"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/opt"
	"github.com/aureole-cloud/aureole/core/resource/table"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// Domain records that the operator has assigned a domain and its subdomains to an account.
type Domain struct {
	Name    Name   `json:"name"`
	Account string `json:"account"`
}

// Assign assigns a domain to an account. An empty account removes the assignment.
func (s *Service) Assign(ctx context.Context, text, account string) error {
	name, ok := ParseName(text)
	if !ok || strings.Contains(string(name), wildcard) {
		return errs.New(errs.Invalid, "", "%q is not a domain", errs.Clip(text))
	}
	// Domain rows are global, so they are stored under the empty account.
	return s.Tables.Update(ctx, "", func(tx table.Tx) error {
		switch old, err := domains.Load(tx, string(name)); {
		case err != nil:
			return err
		case account == "" && old == nil:
			return errs.New(errs.NotFound, "", "no account has the domain %s", name)
		case account == "":
			return domains.Delete(tx, string(name))
		case old != nil && old.Account != account:
			return errs.New(errs.Exists, "", "the account %s has the domain %s; revoke it first", old.Account, name)
		case name.within(Name(s.PublicDomain + ".")):
			return errs.New(errs.Invalid, "", "%s is within --public-domain, whose names are the server's", name)
		}
		return domains.Put(tx, string(name), &Domain{name, account})
	})
}

// Domains returns the domains of all accounts.
func (s *Service) Domains(ctx context.Context) (all []*Domain, err error) {
	err = s.Tables.View(ctx, func(v kv.View) (err error) {
		all, err = All(&domains, v, "", "")
		return err
	})
	return append([]*Domain{}, all...), err
}

// ownerOf returns the account that is assigned the closest domain enclosing name, or "".
func ownerOf(v kv.View, name Name) (string, error) {
	for ; name != ""; name = name.parent() {
		if d, err := domains.Get(v, "", string(name)); d != nil || err != nil {
			return opt.Value(d).Account, err
		}
	}
	return "", nil
}

// Served reports whether DNS queries are resolved from z. Private zones always are; for public zones, see servedZone.
func (z *Zone) Served(v kv.View, account string) (bool, error) {
	if z.Private() {
		return true, nil
	}
	b, err := publicZone(v, z.Name)
	return b != nil && b.Account == account && b.Zone == z.ID, err
}

// publicZone returns the zone that is authoritative for a name, or nil.
func publicZone(v kv.View, name Name) (*binding, error) {
	account, err := ownerOf(v, name)
	if account == "" {
		return nil, err
	}
	b, _, err := servedZone(v, account, name)
	return b, err
}

// servedZone returns the closest public zone of an account that is served for a name, or nil.
//
// All zones share their name servers, so creating a zone must not take names from a zone that is served already. A zone
// below any older served zone is therefore served only if its parent delegates to it, as in AWS. A zone that has only
// younger zones above it stays served. oldest is the earliest creation time among the result and its served ancestors.
func servedZone(v kv.View, account string, name Name) (_ *binding, oldest time.Time, _ error) {
	// Public zones are indexed under the pseudo-VPC named public.
	b, err := closestZone(v, account, public, name)
	if b == nil {
		return nil, oldest, err
	}
	if owner, err := ownerOf(v, b.Name); owner != account {
		return nil, oldest, err
	}
	parent, oldest, err := servedZone(v, account, b.Name.parent())
	if err != nil {
		return nil, oldest, err
	}
	if parent == nil || !b.Created.After(oldest) {
		return b, b.Created, nil
	}
	delegated, err := parent.delegatesTo(v, b)
	if err != nil {
		return nil, oldest, err
	}
	if !delegated {
		return parent, oldest, nil
	}
	return b, oldest, nil
}

// delegatesTo reports whether a zone has an NS record with one of the name servers that a child zone was assigned.
func (b *binding) delegatesTo(v kv.View, child *binding) (bool, error) {
	set, err := recordSets.Get(v, b.Account, setsOf(b.Zone, child.Name, "NS"))
	if set == nil {
		return false, err
	}
	zone, err := Zones.Get(v, child.Account, child.Zone)
	if zone == nil {
		return false, err
	}
	assigned := opt.Map(zone.NameServers, dns.CanonicalName)
	return slices.ContainsFunc(set.Values, func(server string) bool {
		return slices.Contains(assigned, dns.CanonicalName(server))
	}), nil
}

// closestZone returns the zone with the longest name that contains a name, and of several such zones the oldest.
func closestZone(v kv.View, account, vpc string, name Name) (*binding, error) {
	for ; name != ""; name = name.parent() {
		// Bindings map zone names to zones, and sort oldest first.
		for row, err := range bindings.List(v, account, table.Range{Prefix: bindingPrefix(vpc, name)}) {
			return row.Record, err
		}
	}
	return nil, nil
}
