//go:build linux

package netfw

import (
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"regexp"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// validID matches resource ids: a word, a dash and hex digits.
var validID = regexp.MustCompile(`^[a-z]+-[0-9a-f]{1,32}$`)

var validPrefix = regexp.MustCompile(`^[a-z][a-z0-9]{1,2}$`)

const maxMTU = 9500

// check returns an error if the settings that all parts of the network depend on are invalid.
func (n *Network) check() error {
	if n.MTU != 0 && (n.MTU < 576 || n.MTU > maxMTU) {
		return fmt.Errorf("%w: %s: MTU %d", ErrInvalid, n.ID, n.MTU)
	}
	if !slices.ContainsFunc(n.CIDRs, func(p netip.Prefix) bool { return p.Addr().Is4() }) {
		return fmt.Errorf("%w: %s has no IPv4 block", ErrInvalid, n.ID)
	}
	for _, p := range n.CIDRs {
		if !p.IsValid() || p.Addr().Is4In6() || p.Bits() == 0 {
			return fmt.Errorf("%w: %s: block %s", ErrInvalid, n.ID, p)
		}
	}
	if n.VNI < 0 || n.VNI > MaxVNI || n.VNI == 0 && len(n.Remote) > 0 {
		return fmt.Errorf("%w: %s: VNI %d", ErrInvalid, n.ID, n.VNI)
	}
	return nil
}

// dropInvalid removes the invalid remote interfaces, subnets and peerings from n, makes invalid ACLs and route tables
// drop everything, and returns their errors. It does not write to the caller's slices and maps.
func (n *Network) dropInvalid() error {
	var errs []error
	badRemote := func(r Remote) bool {
		return !r.Host.Is4() || slices.ContainsFunc(r.Addresses, func(a Address) bool { return !n.contains(a.IP) })
	}
	if k := slices.IndexFunc(n.Remote, badRemote); k >= 0 {
		r := n.Remote[k]
		errs = append(errs, fmt.Errorf("%w: %s: addresses of interface %s on host %s", ErrInvalid, n.ID, r.ID, r.Host))
		n.Remote = slices.DeleteFunc(slices.Clone(n.Remote), badRemote)
	}
	seen := map[string]bool{}
	subnets := make([]Subnet, 0, len(n.Subnets))
	for _, s := range n.Subnets {
		if !validID.MatchString(s.ID) || seen[s.ID] {
			errs = append(errs, fmt.Errorf("%w: %s: subnet id %q", ErrInvalid, n.ID, s.ID))
			continue
		}
		if !s.CIDR.Addr().Is4() || s.CIDR.Bits() > 30 || !n.contains(s.CIDR.Addr()) {
			errs = append(errs, fmt.Errorf("%w: %s: subnet %s has block %s", ErrInvalid, n.ID, s.ID, s.CIDR))
			continue
		}
		seen[s.ID], subnets = true, append(subnets, s)
	}
	n.Subnets = subnets
	for id, acl := range n.ACLs {
		if err := acl.Validate(); err != nil {
			errs = append(errs, fmt.Errorf("%w: %s: ACL %s: %w", ErrInvalid, n.ID, id, err))
			n.ACLs = maps.Clone(n.ACLs)
			n.ACLs[id] = ACL{}
		}
	}
	for id, table := range n.Routes {
		if err := table.validate(); err != nil {
			errs = append(errs, fmt.Errorf("%w: %s: route of %s: %w", ErrInvalid, n.ID, id, err))
			n.Routes = maps.Clone(n.Routes)
			n.Routes[id] = nil
		}
	}
	n.Peerings = slices.DeleteFunc(slices.Clone(n.Peerings), func(p Peering) bool {
		valid := n.validPeering(p)
		if !valid {
			errs = append(errs, fmt.Errorf("%w: %s: peering %q", ErrInvalid, n.ID, p.ID))
		}
		return !valid
	})
	return errors.Join(errs...)
}

// dropIPv6 removes the IPv6 blocks and addresses from n. It does not write to the caller's slices.
func (n *Network) dropIPv6() {
	only4 := func(all []Address) []Address {
		return slices.DeleteFunc(slices.Clone(all), func(a Address) bool { return a.IP.Is6() })
	}
	remote := func(r *Remote) { r.Addresses = only4(r.Addresses) }
	n.CIDRs = slices.DeleteFunc(slices.Clone(n.CIDRs), func(p netip.Prefix) bool { return p.Addr().Is6() })
	n.Subnets = edited(n.Subnets, func(s *Subnet) { s.IPv6 = netip.Prefix{} })
	n.Interfaces = edited(n.Interfaces, func(i *Interface) { i.Addresses = only4(i.Addresses) })
	n.Remote = edited(n.Remote, remote)
	n.Peerings = edited(n.Peerings, func(p *Peering) { p.Interfaces = edited(p.Interfaces, remote) })
}

// edited returns a copy of a slice, after it has called edit with each element of the copy.
func edited[T any](all []T, edit func(*T)) []T {
	all = slices.Clone(all)
	for k := range all {
		edit(&all[k])
	}
	return all
}

func (n *Network) contains(a netip.Addr) bool {
	return slices.ContainsFunc(n.CIDRs, func(p netip.Prefix) bool { return p.Contains(a) })
}

// checkInterface returns an error if an interface is invalid. The firewall makes further checks.
func (n *Network) checkInterface(i *Interface, subnets map[string]Subnet) error {
	if !validID.MatchString(i.ID) {
		return fmt.Errorf("%w: %s: interface id %q", ErrInvalid, n.ID, i.ID)
	}
	s, ok := subnets[i.Subnet]
	if !ok {
		return fmt.Errorf("%w: %s: subnet %q is not there", ErrInvalid, i.ID, i.Subnet)
	}
	if len(i.Addresses) == 0 || !i.Addresses[0].IP.Is4() {
		return fmt.Errorf("%w: %s: the first address has to be IPv4", ErrInvalid, i.ID)
	}
	for _, a := range i.Addresses {
		inside := s.CIDR.Contains(a.IP) || s.IPv6.IsValid() && s.IPv6.Contains(a.IP)
		if !inside || a.IP == gateway(s.CIDR) {
			return fmt.Errorf("%w: %s: address %s is not a guest address in subnet %s", ErrInvalid, i.ID, a.IP, s.CIDR)
		}
		// IPv6 is not translated, so a public IPv6 address equals the private one.
		if !a.Public.IsValid() || a.IP.Is6() && a.Public == a.IP {
			continue
		}
		if err := constraint.PublicAddress(a.Public, n.CIDRs); err != nil {
			return fmt.Errorf("%w: %s: %w", ErrInvalid, i.ID, err)
		}
	}
	if !printable(i.Hostname) {
		return fmt.Errorf("%w: %s: host name %q", ErrInvalid, i.ID, i.Hostname)
	}
	return nil
}

// printable reports whether s is empty or can be a host name or a domain name.
func printable(s string) bool {
	if len(s) > 253 {
		return false
	}
	for i := range len(s) {
		if c := s[i]; c <= ' ' || c > '~' {
			return false
		}
	}
	return true
}

// gateway returns the router's address in a subnet.
func gateway(p netip.Prefix) netip.Addr { return p.Masked().Addr().Next() }

// resolver returns the address of the network's DNS resolver: the base address plus two.
func (n *Network) resolver() netip.Addr {
	for _, p := range n.CIDRs {
		if p.Addr().Is4() {
			return p.Masked().Addr().Next().Next()
		}
	}
	return netip.Addr{}
}
