package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"
	"strconv"
	"strings"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/tags"
)

// The DHCP options that can be stored.
const (
	optDomain  = "domain-name"
	optServers = "domain-name-servers"
	optNTP     = "ntp-servers"
	optWINS    = "netbios-name-servers"
	optNode    = "netbios-node-type"
	optLease   = "ipv6-address-preferred-lease-time" // seconds

	// ProvidedDNS is the value of domain-name-servers that means the DNS resolver of the VPC.
	ProvidedDNS = "AmazonProvidedDNS"
)

// CreateDHCPOptions creates a DHCP option set.
func (s *Service) CreateDHCPOptions(
	ctx context.Context, account string, options []DHCPOption, tagged tags.Set,
) (*DHCPOptions, error) {
	if len(options) == 0 {
		return nil, errs.New(errs.Invalid, MissingParameter, "The request must contain the parameter dhcpConfiguration")
	}
	seen := map[string]bool{}
	for _, o := range options {
		if err := checkOption(o); err != nil {
			return nil, err
		}
		if seen[o.Key] {
			return nil, invalid("Value (%s) for parameter name is invalid. DHCP option specified twice", o.Key)
		}
		seen[o.Key] = true
	}
	options = slices.SortedFunc(slices.Values(options), func(a, b DHCPOption) int { return cmp.Compare(a.Key, b.Key) })
	var set *DHCPOptions
	err := s.change(ctx, "network.CreateDHCPOptions", account, func(tx *Tx) error {
		st := tx.state()
		if err := tx.quota(account, quotaDHCP, st.countCustomDHCP(account), s.limit.DHCPOptions,
			"DhcpOptionsLimitExceeded",
			"The maximum number of DHCP option sets has been reached."); err != nil {
			return err
		}
		set = &DHCPOptions{ID: ids.New(ids.DHCPOptions), Account: account, Options: options, Created: tx.now}
		create(tx, st.dhcps, set.ID, set)
		tx.tag(set.ID, tagged)
		return nil
	})
	return set, err
}

func (st *state) countCustomDHCP(account string) int {
	n := 0
	for _, o := range recordsOf(st.dhcps, account) {
		if !o.Default {
			n++
		}
	}
	return n
}

func checkOption(o DHCPOption) error {
	bad := func() error {
		return invalid("Value (%.64s) for parameter %s is invalid.", strings.Join(o.Values, ","), o.Key)
	}
	if len(o.Values) == 0 {
		return bad()
	}
	switch o.Key {
	case optDomain:
		if len(o.Values) != 1 || !validDomain(o.Values[0]) {
			return bad()
		}
	case optServers, optNTP, optWINS:
		const most = 4 // per address family
		ipv6 := countFunc(o.Values, func(v string) bool { return strings.Contains(v, ":") })
		if ipv6 > most || len(o.Values)-ipv6 > most || ipv6 > 0 && o.Key == optWINS {
			return bad()
		}
		for _, v := range o.Values {
			if o.Key == optServers && v == ProvidedDNS {
				continue
			}
			if a, err := netip.ParseAddr(v); err != nil || a.Is4In6() || a.Zone() != "" {
				return bad()
			}
		}
	case optLease:
		if n, err := strconv.ParseUint(o.Values[0], 10, 31); err != nil || n < 140 || len(o.Values) != 1 {
			return bad()
		}
	case optNode:
		if len(o.Values) != 1 || !slices.Contains([]string{"1", "2", "4", "8"}, o.Values[0]) {
			return bad()
		}
	default:
		return invalid("Value (%.64s) for parameter name is invalid. Unknown DHCP option", o.Key)
	}
	return nil
}

// validDomain reports whether s is a domain name, or several separated by spaces, which some guests accept.
func validDomain(s string) bool {
	return s != "" && len(s) <= 253 && strings.IndexFunc(s, func(r rune) bool {
		return (r < '0' || r > '9') && (r < 'a' || r > 'z') && (r < 'A' || r > 'Z') && !strings.ContainsRune(".-_ ", r)
	}) < 0
}

// DeleteDHCPOptions deletes a DHCP option set. It fails if a VPC uses the set.
func (s *Service) DeleteDHCPOptions(ctx context.Context, account, id string) error {
	return s.change(ctx, "network.DeleteDHCPOptions", account, func(tx *Tx) error {
		st := tx.state()
		o, err := getOwned(tx, st.dhcps, id, read[DHCPOptions])
		if err != nil {
			return err
		}
		if st.withDHCP.count(id) > 0 {
			return dependency(id, "dhcpOptions")
		}
		// Repeat the check at commit time, against the reference count that tx.use maintains.
		tx.requireUnused(id)
		drop(tx, st.dhcps, id)
		if !o.Default {
			tx.count(quotaOf(account, quotaDHCP), -1)
		}
		tx.untag(id)
		return nil
	})
}

// AssociateDHCPOptions associates a VPC with a DHCP option set. The id "default" removes the association.
func (s *Service) AssociateDHCPOptions(ctx context.Context, account, id, vpc string) error {
	return s.change(ctx, "network.AssociateDHCPOptions", account, func(tx *Tx) error {
		st := tx.state()
		v, err := tx.ownVPC(vpc)
		if err != nil {
			return err
		}
		c := *v
		c.DHCPOptions = ""
		if id != "default" {
			if _, err := getOwned(tx, st.dhcps, id, require[DHCPOptions]); err != nil {
				return err
			}
			c.DHCPOptions = id
			tx.use(id, 1)
		}
		if v.DHCPOptions != "" {
			tx.use(v.DHCPOptions, -1)
		}
		update(tx, st.vpcs, vpc, &c)
		return nil
	})
}
