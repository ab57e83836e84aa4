package nft

import (
	"fmt"
	"net/netip"
	"strconv"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// ApplyNAT gives the table the rules for the namespace of a NAT gateway, which has the given IPv4 addresses. As at AWS,
// the gateway forwards TCP, UDP and ICMP, from its ports 1024 to 65535, and accepts nothing for itself.
func (t *Table) ApplyNAT(addrs []netip.Addr) error {
	var translate []rule
	for k, a := range addrs {
		left := len(addrs) - k
		// Without fully random ports, the kernel finds no free port long before all are taken.
		translate = append(translate, rule{text: fmt.Sprintf("1 of %d as %s", left, a), exprs: append(ipv4(),
			&expr.Numgen{Register: reg, Modulus: uint32(left), Type: unix.NFT_NG_INCREMENTAL}, equal(native32(0)),
			&expr.Immediate{Register: 1, Data: a.AsSlice()},
			&expr.Immediate{Register: 2, Data: port(1024)}, &expr.Immediate{Register: 3, Data: port(65535)},
			&expr.NAT{Type: expr.NATTypeSourceNAT, Family: unix.NFPROTO_IPV4, RegAddrMin: 1, RegProtoMin: 2,
				RegProtoMax: 3, FullyRandom: true})})
	}
	forward := []rule{accepts("replies", established())}
	for _, p := range []int{TCP, UDP, ICMP} {
		forward = append(forward, accepts("new, of protocol "+strconv.Itoa(p), ipv4(), protocol(p),
			tracked(expr.CtStateBitNEW)))
	}
	return t.applyWhole(desiredObjects{chains: []chain{
		regular(format),
		filter("local", nftables.ChainHookInput, 0, nftables.ChainPolicyDrop),
		filter("forward", nftables.ChainHookForward, 0, nftables.ChainPolicyDrop, forward...),
		translation("translate", nftables.ChainHookPostrouting, 100, translate...),
	}})
}
