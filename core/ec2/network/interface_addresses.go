package network

import (
	"cmp"
	"context"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// No address may belong to two interfaces, whether by itself or as a part of a delegated prefix.
//
//   - An IPv4 prefix takes one row for each of its 16 addresses.
//   - An IPv6 prefix takes one row, under its constraint.PrefixKey. The first /80 of a subnet is never delegated, and
//     automatic addresses come from there, so that launches do not conflict. Every assignment outside that /80 rewrites
//     the subnet, so that such assignments are serialized.

// delegatedIPv4Bits is the length of an IPv4 prefix that is delegated to an interface.
const delegatedIPv4Bits = 28

// ExtraAddresses requests IPv6 addresses and delegated prefixes, each either explicitly or by count.
type ExtraAddresses struct {
	IPv6                             []netip.Addr
	IPv6Count                        *int           // nil on a new interface means the subnet's default
	IPv4Prefixes, IPv6Prefixes       []netip.Prefix // /28 and /80
	IPv4PrefixCount, IPv6PrefixCount int
}

// ParseExtraAddresses parses explicitly requested addresses and prefixes.
func ParseExtraAddresses(ipv6, ipv4Prefixes, ipv6Prefixes []string) (x ExtraAddresses, err error) {
	for _, text := range ipv6 {
		a, err := netip.ParseAddr(text)
		if err != nil || !a.Is6() || a.Zone() != "" {
			return x, invalid("Value (%s) for parameter ipv6Addresses is invalid.", errs.Clip(text))
		}
		x.IPv6 = append(x.IPv6, a)
	}
	for _, text := range ipv4Prefixes {
		p, invalid := ParseCIDR("ipv4Prefixes", errs.Clip(text))
		x.IPv4Prefixes, err = append(x.IPv4Prefixes, p), cmp.Or(err, invalid)
	}
	for _, text := range ipv6Prefixes {
		p, invalid := ParseIPv6CIDR("ipv6Prefixes", text)
		x.IPv6Prefixes, err = append(x.IPv6Prefixes, p), cmp.Or(err, invalid)
	}
	return x, err
}

// Named reports whether particular addresses or prefixes are asked for.
func (x *ExtraAddresses) Named() bool { return len(x.IPv6)+len(x.IPv4Prefixes)+len(x.IPv6Prefixes) > 0 }

// Empty reports whether nothing is asked for.
func (x *ExtraAddresses) Empty() bool {
	return !x.Named() && x.ipv6Count() == 0 && x.IPv4PrefixCount == 0 && x.IPv6PrefixCount == 0
}

func (x *ExtraAddresses) ipv6Count() int { return *cmp.Or(x.IPv6Count, new(0)) }

func checkCount(param string, count, named int) error {
	switch {
	case count < 0:
		return invalid("Value (%d) for parameter %s is invalid.", count, param)
	case count > 0 && named > 0:
		return combination("The parameter %s cannot be used together with a list of addresses or prefixes.", param)
	}
	return nil
}

// addressCount returns the number of addresses and prefixes of one family.
func (n *Interface) addressCount(ipv6 bool) int {
	prefixes := countFunc(n.Prefixes, func(p netip.Prefix) bool { return p.Addr().Is6() == ipv6 })
	if ipv6 {
		return prefixes + len(n.IPv6)
	}
	return prefixes + len(n.Addresses)
}

func (tx *Tx) checkAddressQuota(nic *Interface, ipv6 bool, more int) error {
	if limit := tx.s.limit.AddressesPerNIC; nic.addressCount(ipv6)+more > limit {
		return exceeded(LimitPrivateAddresses, "Number of private addresses will exceed limit of %d.", limit)
	}
	return nil
}

func (n *Interface) setPrimaryIPv6(on bool) error {
	switch {
	case on && len(n.IPv6) == 0:
		return invalid("A primary IPv6 address needs a network interface with an IPv6 address.")
	case !on && n.PrimaryIPv6:
		return invalid("The primary IPv6 address of interface %s cannot be disabled.", n.ID)
	}
	n.PrimaryIPv6 = on
	return nil
}

// AssignExtra adds IPv6 addresses and delegated prefixes to an interface, and returns those that it has added.
func (s *Service) AssignExtra(
	ctx context.Context, account, id string, x ExtraAddresses,
) (addresses []netip.Addr, prefixes []netip.Prefix, err error) {
	err = s.change(ctx, "network.AssignExtra", account, func(tx *Tx) error {
		nic, err := tx.ownInterface(id)
		if err != nil {
			return err
		}
		c := nic.edit()
		err = tx.assignExtra(peek(tx, tx.state().subnets, c.Subnet), c, x, nil)
		addresses, prefixes = c.IPv6[len(nic.IPv6):], c.Prefixes[len(nic.Prefixes):]
		update(tx, tx.state().interfaces, id, c)
		return err
	})
	return addresses, prefixes, err
}

// assignExtra appends to the addresses and prefixes of nic. No prefix will contain an address of avoid.
func (tx *Tx) assignExtra(sub *Subnet, nic *Interface, x ExtraAddresses, avoid []netip.Addr) error {
	if x.Empty() {
		return nil
	}
	moreIPv6 := len(x.IPv6) + x.ipv6Count() + len(x.IPv6Prefixes) + x.IPv6PrefixCount
	if err := cmp.Or(
		checkCount("ipv6AddressCount", x.ipv6Count(), len(x.IPv6)),
		checkCount("ipv4PrefixCount", x.IPv4PrefixCount, len(x.IPv4Prefixes)),
		checkCount("ipv6PrefixCount", x.IPv6PrefixCount, len(x.IPv6Prefixes)),
		tx.checkAddressQuota(nic, false, len(x.IPv4Prefixes)+x.IPv4PrefixCount),
		tx.checkAddressQuota(nic, true, moreIPv6),
	); err != nil {
		return err
	}
	if moreIPv6 > 0 {
		if read(tx, tx.state().subnets, sub.ID).IPv6 == nil {
			return noIPv6Block(sub.ID)
		}
		tx.use(sub.IPv6.ID, int64(moreIPv6))
	}
	// Each zero value asks for any free address or prefix.
	for _, a := range slices.Concat(x.IPv6, make([]netip.Addr, x.ipv6Count())) {
		if err := tx.takeIPv6(sub, nic, a); err != nil {
			return err
		}
	}
	for _, p := range slices.Concat(x.IPv4Prefixes, make([]netip.Prefix, x.IPv4PrefixCount)) {
		if err := tx.takePrefix(sub, nic, sub.CIDR, p, avoid); err != nil {
			return err
		}
	}
	for _, p := range slices.Concat(x.IPv6Prefixes, make([]netip.Prefix, x.IPv6PrefixCount)) {
		touch(tx, tx.state().subnets, sub.ID)
		if err := tx.takePrefix(sub, nic, sub.IPv6.CIDR, p, tx.ipv6); err != nil {
			return err
		}
	}
	return nil
}

// takeIPv6 assigns the IPv6 address a, or any free address if a is invalid.
func (tx *Tx) takeIPv6(sub *Subnet, nic *Interface, a netip.Addr) error {
	st, block := tx.state(), sub.IPv6.CIDR
	check := func(a netip.Addr) error {
		switch {
		case !block.Contains(a):
			return invalid("Address %s does not fall within the subnet's address range", a)
		// The first four addresses are reserved, as is the address that stands for each /80 prefix.
		case netip.PrefixFrom(block.Addr(), 126).Contains(a), a == constraint.PrefixKey(a):
			return invalid("Address %s is in subnet's reserved address range", a)
		case tx.isTaken(sub, a), tx.isTaken(sub, constraint.PrefixKey(a)):
			return fail(AddressInUse, "Address %s is in use.", a)
		}
		return nil
	}
	first, reservations := netip.PrefixFrom(block.Addr(), constraint.DelegatedBits), st.reservationsOf(sub.ID)
	// Prefer the first /80, and fall back to the whole subnet.
	for _, r := range []netip.Prefix{first, block} {
		if !a.IsValid() && !reservations.cover(r) {
			p, _ := pickBlock(r, 128, func(p netip.Prefix) bool {
				return !reservations.contain(p.Addr()) && check(p.Addr()) == nil
			})
			a = p.Addr()
		}
	}
	if !a.IsValid() {
		return exceeded(NoFreeAddress, "The specified subnet does not have enough free IPv6 addresses.")
	}
	if err := check(a); err != nil {
		return err
	}
	if !first.Contains(a) {
		touch(tx, st.subnets, sub.ID)
		tx.ipv6 = append(tx.ipv6, a)
	}
	create(tx, st.private, privateName(sub.ID, a), &holderRecord{ID: nic.ID})
	nic.IPv6 = append(nic.IPv6, a)
	return nil
}

// rowsOfPrefix returns the addresses whose rows are written to allocate a delegated prefix.
func rowsOfPrefix(p netip.Prefix) (all []netip.Addr) {
	if p.Addr().Is6() {
		return []netip.Addr{constraint.PrefixKey(p.Addr())}
	}
	for a := p.Addr(); p.Contains(a); a = a.Next() {
		all = append(all, a)
	}
	return all
}

// takePrefix delegates the prefix p of a block of the subnet, or any free prefix if p is invalid.
func (tx *Tx) takePrefix(sub *Subnet, nic *Interface, block, p netip.Prefix, avoid []netip.Addr) error {
	st, bits := tx.state(), delegatedIPv4Bits
	if block.Addr().Is6() {
		bits = constraint.DelegatedBits
	}
	// The first and the last prefix of a subnet contain reserved addresses.
	atEdge := func(p netip.Prefix) bool {
		rows := rowsOfPrefix(p)
		return p.Addr() == block.Addr() || !block.Contains(rows[len(rows)-1].Next())
	}
	inUse := func(p netip.Prefix) bool {
		return slices.ContainsFunc(avoid, p.Contains) || slices.ContainsFunc(rowsOfPrefix(p), func(a netip.Addr) bool {
			return tx.isTaken(sub, a) || a.Is6() && st.nics.ipv6Prefixes.count(a.String()) > 0
		})
	}
	switch {
	case !p.IsValid():
		p = st.reservationsOf(sub.ID).pickPrefix(block, bits, func(p netip.Prefix) bool {
			return !atEdge(p) && !inUse(p)
		})
		if !p.IsValid() {
			return exceeded("InsufficientCidrBlocks",
				"The specified subnet does not have enough free cidr blocks to satisfy the request.")
		}
	case p.Bits() != bits || p != p.Masked() || !covers(block, p):
		return invalid("The prefix %s is not a /%d within the subnet's address range", p, bits)
	case atEdge(p):
		return invalid("The prefix %s overlaps the subnet's reserved address range", p)
	case inUse(p):
		return fail(AddressInUse, "An address of the prefix %s is in use.", p)
	}
	for _, a := range rowsOfPrefix(p) {
		create(tx, st.private, privateName(sub.ID, a), &holderRecord{ID: nic.ID})
	}
	nic.Prefixes = append(nic.Prefixes, p)
	return nil
}

// unassignExtra removes IPv6 addresses and prefixes from an interface, which the transaction must have read.
func (tx *Tx) unassignExtra(nic *Interface, addresses []netip.Addr, prefixes []netip.Prefix) error {
	c := nic.edit()
	c.IPv6 = slices.DeleteFunc(c.IPv6, func(a netip.Addr) bool { return slices.Contains(addresses, a) })
	c.Prefixes = slices.DeleteFunc(c.Prefixes, func(p netip.Prefix) bool { return slices.Contains(prefixes, p) })
	switch {
	case len(c.IPv6)+len(addresses) != len(nic.IPv6), len(c.Prefixes)+len(prefixes) != len(nic.Prefixes):
		return invalid("Some of the specified addresses are not assigned to interface %s", nic.ID)
	case nic.PrimaryIPv6 && slices.Contains(addresses, nic.IPv6[0]):
		return invalid("The primary IPv6 address %s of interface %s cannot be unassigned", nic.IPv6[0], nic.ID)
	}
	tx.releaseExtra(nic.Subnet, addresses, prefixes)
	update(tx, tx.state().interfaces, c.ID, c)
	return nil
}

// releaseExtra deletes the rows of IPv6 addresses and of prefixes.
func (tx *Tx) releaseExtra(subnet string, addresses []netip.Addr, prefixes []netip.Prefix) {
	st := tx.state()
	for _, p := range prefixes {
		addresses = slices.Concat(addresses, rowsOfPrefix(p))
	}
	for _, a := range addresses {
		drop(tx, st.private, privateName(subnet, a))
		if a.Is6() {
			tx.use(peek(tx, st.subnets, subnet).IPv6.ID, -1)
		}
	}
}
