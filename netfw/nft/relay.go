//go:build linux

package nft

import "github.com/google/nftables/expr"

func (o Outside) hasRelays() bool { return o.Cluster != nil && o.Cluster.RelayGateways.IsValid() }

// inTransit matches, before routing, the packets that this host relays between two other hosts.
func (o Outside) inTransit() match {
	return append(iif(o.Hosts), &expr.Fib{Register: reg, FlagDADDR: true, ResultOIFNAME: true}, equal(ifname(o.Hosts)))
}

// noSecondRelay returns the rules that drop packets that arrive from another host and would be forwarded to a relay.
// Such a packet would loop between a relay and a host that does not have the address yet, or no longer has it.
func (o Outside) noSecondRelay() []rule {
	gateways := o.Cluster.RelayGateways
	return []rule{
		drops("from "+o.Hosts+" to a relay", iif(o.Hosts), oif(o.Hosts), ipv4(), match{
			&expr.Rt{Register: reg, Key: expr.RtNexthop4}, &expr.Lookup{SourceRegister: reg, SetName: hosts},
			&expr.Counter{},
		}),
		drops("from "+o.Hosts+" to a relay in "+gateways.String(), iif(o.Hosts), oif(o.Hosts), ipv6(), match{
			&expr.Rt{Register: reg, Key: expr.RtNexthop6}, equal(gateways.Addr().AsSlice()[:gateways.Bits()/8]),
			&expr.Counter{},
		}),
	}
}
