package network

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/base/ids"
)

// The prefix lengths of a VPC's IPv6 block, and of the smallest block of a subnet.
const (
	vpcIPv6Bits    = 56
	subnetIPv6Bits = 64
)

func anywhere6() netip.Prefix { return netip.PrefixFrom(netip.IPv6Unspecified(), 0) }

// ipv6Services returns the range of the metadata service and the resolver.
func ipv6Services() netip.Prefix { return netip.MustParsePrefix("fd00:ec2::/32") }

// CheckIPv6Pool returns an error unless VPCs can get their blocks from p.
func CheckIPv6Pool(p netip.Prefix) error {
	unicast := covers(netip.MustParsePrefix("2000::/3"), p) || covers(netip.MustParsePrefix("fc00::/7"), p)
	if !unicast || p != p.Masked() || p.Bits() < 16 || p.Bits() > vpcIPv6Bits || p.Overlaps(ipv6Services()) {
		return fmt.Errorf("the IPv6 pool must be a global or unique local range of /16 to /56 outside %s",
			ipv6Services())
	}
	return nil
}

// ParseIPv6CIDR is like ParseCIDR, for an IPv6 range.
func ParseIPv6CIDR(param, text string) (netip.Prefix, error) {
	p, err := ruleCIDR(text, true)
	if err != nil {
		return p, invalid("Value (%s) for parameter %s is invalid. This is not a valid IPv6 CIDR block.",
			errs.Clip(text), param)
	}
	return p, nil
}

// pickBlock returns a block with prefix length bits inside r for which free returns true. It tries all candidates in
// random order if there are at most 4,096. Otherwise it tries only 256, because the caller holds the service-wide lock.
func pickBlock(r netip.Prefix, bits int, free func(netip.Prefix) bool) (netip.Prefix, bool) {
	if bits < r.Bits() {
		return netip.Prefix{}, false
	}
	// There are 2^width candidates. An odd stride visits each of them once.
	width, n, stride := min(bits-r.Bits(), 64), rand.Uint64(), rand.Uint64()|1
	tries, exhaustive := 256, width <= 12
	if exhaustive {
		tries = 1 << width
	}
	for range tries {
		n += stride
		if !exhaustive {
			n = rand.Uint64() // with a short stride, all tries could lie in one reservation
		}
		raw := r.Addr().AsSlice()
		// Write the low bits of n into the address, between the two prefix lengths.
		for k := range width {
			at := bits - 1 - k
			raw[at/8] |= byte(n>>k&1) << (7 - at%8)
		}
		a, _ := netip.AddrFromSlice(raw)
		if p := netip.PrefixFrom(a, bits); free(p) {
			return p, true
		}
	}
	return netip.Prefix{}, false
}

// AssociateVPCIPv6 adds a /56 from the pool to a VPC.
func (s *Service) AssociateVPCIPv6(ctx context.Context, account, id string) (added CIDRAssociation, err error) {
	err = s.change(ctx, "network.AssociateIPv6", account, func(tx *Tx) error {
		vpc, err := tx.ownVPC(id)
		if err != nil {
			return err
		}
		if vpc, err = tx.addIPv6Block(vpc); err != nil {
			return err
		}
		added = vpc.IPv6[len(vpc.IPv6)-1]
		return tx.checkRoutesAvoid(id, added.CIDR)
	})
	return added, err
}

// addIPv6Block allocates a /56 from the pool, adds it to the VPC, and returns the updated VPC.
func (tx *Tx) addIPv6Block(vpc *VPC) (*VPC, error) {
	st, pool := tx.state(), tx.s.conf.IPv6Pool
	switch {
	case !pool.IsValid():
		return nil, unsupported("This region has no pool of IPv6 addresses.")
	case len(vpc.IPv6) >= tx.s.limit.CIDRsPerVPC:
		return nil, exceeded("CidrLimitExceeded", "This network '%s' has met its maximum number of allowed CIDRs: %d",
			vpc.ID, tx.s.limit.CIDRsPerVPC)
	}
	block, ok := pickBlock(pool, vpcIPv6Bits, func(p netip.Prefix) bool {
		return st.ipv6Blocks.get(p.String()) == nil && !tx.s.Excluded.has(p.Addr())
	})
	if !ok {
		return nil, errs.New(errs.Unavailable, NoPublicAddress, "The pool of IPv6 addresses has no free block.")
	}
	create(tx, st.ipv6Blocks, block.String(), &holderRecord{ID: vpc.ID})
	v := *vpc
	v.IPv6 = append(slices.Clone(v.IPv6), CIDRAssociation{ID: ids.New(ids.VPCCIDRAssociation), CIDR: block})
	update(tx, st.vpcs, v.ID, &v)
	if len(v.IPv6) == 1 {
		tx.extendDefaultsToIPv6(&v)
	}
	return &v, nil
}

func newIPv6Egress() Rule {
	r := newEgress()
	r.CIDR = anywhere6()
	return r
}

// extendDefaultsToIPv6 updates the default rules when a VPC gets its first IPv6 block, as AWS does. Groups whose only
// outbound rule is the default rule get the same for ::/0, and so does each direction of the default ACL that has only
// its default entry.
func (tx *Tx) extendDefaultsToIPv6(v *VPC) {
	st, initial := tx.state(), newEgress()
	// The index lacks the default group of a new VPC.
	for _, id := range slices.AppendSeq([]string{v.DefaultGroup}, st.inVPC.groups.ids(v.ID)) {
		g := *read(tx, st.groups, id)
		outbound := slices.DeleteFunc(slices.Clone(g.Rules), func(r Rule) bool { return !r.Egress })
		if len(outbound) == 1 && outbound[0].same(&initial) {
			g.Rules = append(slices.Clone(g.Rules), newIPv6Egress())
			tx.addRule(&g, &g.Rules[len(g.Rules)-1])
			update(tx, st.groups, id, &g)
		}
	}
	old := read(tx, st.acls, v.DefaultACL)
	acl := *old
	acl.Entries = nil
	for _, e := range old.Entries {
		acl.Entries = append(acl.Entries, e)
		if e == allowAll(e.Egress) &&
			countFunc(old.Entries, func(o ACLEntry) bool { return o.Egress == e.Egress }) == 1 {
			e.Number, e.CIDR = e.Number+1, anywhere6()
			acl.Entries = append(acl.Entries, e)
		}
	}
	update(tx, st.acls, acl.ID, &acl)
}

// ipv6Block returns the IPv6 range of a subnet, or the zero value, which overlaps nothing.
func (sub *Subnet) ipv6Block() netip.Prefix {
	if sub.IPv6 == nil {
		return netip.Prefix{}
	}
	return sub.IPv6.CIDR
}

func noIPv6Block(subnet string) error {
	return invalid("Subnet %s does not contain any IPv6 CIDR block ranges.", subnet)
}

// newSubnetBlock validates the IPv6 range for a subnet of a VPC.
func (tx *Tx) newSubnetBlock(vpc *VPC, cidr netip.Prefix) (*CIDRAssociation, error) {
	st := tx.state()
	inside := slices.ContainsFunc(vpc.IPv6, func(b CIDRAssociation) bool { return covers(b.CIDR, cidr) })
	if !inside || cidr.Bits() > subnetIPv6Bits || cidr.Bits()%4 != 0 {
		return nil, errs.New(errs.Invalid, SubnetRange, "The IPv6 CIDR '%s' is invalid.", cidr)
	}
	for id := range st.inVPC.subnets.ids(vpc.ID) {
		if st.subnets.get(id).ipv6Block().Overlaps(cidr) {
			return nil, fail(SubnetConflict, "The IPv6 CIDR '%s' conflicts with another subnet", cidr)
		}
	}
	// Rewriting the VPC makes concurrent assignments of subnet ranges conflict.
	touch(tx, st.vpcs, vpc.ID)
	return &CIDRAssociation{ID: ids.New(ids.SubnetCIDRAssociation), CIDR: cidr}, nil
}

// AssociateSubnetIPv6 gives a subnet its only IPv6 range, and returns the subnet.
func (s *Service) AssociateSubnetIPv6(ctx context.Context, account, id string, cidr netip.Prefix) (*Subnet, error) {
	var changed Subnet
	return &changed, s.change(ctx, "network.AssociateSubnetIPv6", account, func(tx *Tx) error {
		st := tx.state()
		sub, err := getOwned(tx, st.subnets, id, read)
		if err != nil {
			return err
		}
		if sub.IPv6 != nil {
			return exceeded("CidrLimitExceeded", "The subnet '%s' already has an IPv6 CIDR block.", id)
		}
		changed = *sub
		changed.IPv6, err = tx.newSubnetBlock(st.vpcs.get(sub.VPC), cidr)
		update(tx, st.subnets, id, &changed)
		return err
	})
}

// DisassociateSubnetIPv6 removes the IPv6 range of a subnet, and returns the subnet as it was. It fails while an
// interface, a reservation or a route uses the range.
func (s *Service) DisassociateSubnetIPv6(ctx context.Context, account, assoc string) (sub *Subnet, err error) {
	err = s.change(ctx, "network.DisassociateSubnetIPv6", account, func(tx *Tx) error {
		st := tx.state()
		all := recordsOf(st.subnets, account)
		at := slices.IndexFunc(all, func(sub *Subnet) bool { return sub.IPv6 != nil && sub.IPv6.ID == assoc })
		if at < 0 {
			return cmp.Or(checkID(ids.SubnetCIDRAssociation, assoc), ids.NotFound(ids.SubnetCIDRAssociation, assoc))
		}
		sub = read(tx, st.subnets, all[at].ID)
		used := st.reservationsOf(sub.ID).overlap(sub.IPv6.CIDR) || tx.hasRouteInto(sub.VPC, sub.IPv6.CIDR)
		for _, k := range st.nics.inSubnet.of(sub.ID).slots {
			// true counts the IPv6 addresses and prefixes.
			used = used || st.nics.shared(k).addressCount(true) > 0
		}
		if used {
			return dependency(assoc, "subnet CIDR block association")
		}
		tx.requireUnused(assoc)
		c := *sub
		c.IPv6, c.AssignIPv6, c.ResourceNameAAAA, c.DNS64 = nil, false, false, false
		update(tx, st.subnets, c.ID, &c)
		return nil
	})
	return sub, err
}
