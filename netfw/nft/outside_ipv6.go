//go:build linux

package nft

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// OutsideIPv6 holds the settings of a host that forwards IPv6 for guests.
type OutsideIPv6 struct {
	// OnlyGuests drops the packets that neither come from Outside.UplinkGroup nor go there, except those from one of
	// Routers and those within one of Bridges.
	OnlyGuests       bool
	Routers, Bridges []string
	// Subnets are the host's on-link prefixes, in which it runs neighbour discovery.
	Subnets []netip.Prefix
}

// Each address of a subnet that a guest sends to takes an entry in the kernel's table of IPv6 neighbours for three
// seconds. The table has 1,024 entries by default.
const (
	unresolvedSet     = "sought" // the set of such addresses, which the kernel fills
	unresolvedSize    = 512
	unresolvedTimeout = 4 * time.Second
	unresolvedRate    = 16 // new elements per second, for one network
)

// compileIPv6 adds the chain that throughHost jumps to with IPv6 packets that leave by no uplink.
func (o Outside) compileIPv6(u *desiredObjects) {
	var rules []rule
	for _, p := range o.IPv6.Subnets {
		rules = append(rules, verdict("from uplinks "+o.Uplinks+" to "+p.String(), goTo("to_neighbour"),
			named(expr.MetaKeyIIFNAME, o.Uplinks), within(p, false)))
	}
	if o.IPv6.OnlyGuests {
		for _, name := range o.IPv6.Routers {
			rules = append(rules, accepts("from "+name, iif(name)))
		}
		for _, name := range o.IPv6.Bridges {
			rules = append(rules, accepts("within "+name, iif(name), oif(name)))
		}
		group := native32(o.UplinkGroup)
		rules = append(rules, drops(fmt.Sprint("neither from nor to the group ", o.UplinkGroup),
			match{loadMeta(expr.MetaKeyIIFGROUP), differs(group), loadMeta(expr.MetaKeyOIFGROUP), differs(group)}))
	}
	u.sets = append(u.sets, object{inet, unresolvedSet}, object{inet, rates})
	u.chains = append(u.chains, regular("forward6", rules...), regular("to_neighbour",
		accepts("a known connection", established()), accepts("to @"+unresolvedSet, inSet(unresolvedSet, false, false)),
		beyondRate("all", unresolvedRate),
		accepts("add to @"+unresolvedSet, ipv6(), match{loadAddr(false, false), &expr.Dynset{
			SrcRegKey: reg, SetName: unresolvedSet, Operation: unix.NFT_DYNSET_OP_ADD, Timeout: unresolvedTimeout}}),
		drops("all else")))
}
