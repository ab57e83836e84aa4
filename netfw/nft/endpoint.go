//go:build linux

package nft

import (
	"net/netip"
	"strconv"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// EndpointAddr is the address of the API endpoint in every network, and TimeAddr that of the time server.
var (
	EndpointAddr = constraint.EndpointAddr()
	TimeAddr     = netip.AddrFrom4([4]byte{169, 254, 169, 123})
)

// endpointAddrs is the set of Firewall.Endpoints.
const endpointAddrs = "endpoint_addresses"

func ofEndpoint(source bool) match { return within(netip.PrefixFrom(EndpointAddr, 32), source) }

// endpointChains returns the chains for packets to the endpoint. The router itself receives them, so the forward hook
// does not see them. They pass the same checks here as a packet to the outside does there.
func endpointChains(port int) []chain {
	return []chain{
		regular("endpoint", verdict("from its own address", jump("own_source")),
			bySubnet(expr.MetaKeyIIFNAME, subnetOut),
			drops("broken", tracked(expr.CtStateBitINVALID)), overLimit(expr.MetaKeyIIFNAME),
			verdict("the sender first", jump("sender"), tracked(expr.CtStateBitNEW)),
			verdict("count for the sender", jump(acceptOut)),
			verdict("to @"+endpointAddrs, jump("endpoint_port"), inSet(endpointAddrs, true, false)),
			verdict("with an address to leave as", jump("endpoint_port"), ipv4(),
				match{loadAddr(true, true), mapped(sourceNAT)}),
			verdict("in one of @"+endpointSubnets, jump("endpoint_port"), match{
				loadMeta(expr.MetaKeyIIFNAME), mapped(subnetOf), storeMark(), loadMeta(expr.MetaKeyMARK),
				&expr.Lookup{SourceRegister: reg, SetName: endpointSubnets}}),
			drops("all else")),
		regular("endpoint_port", accepts("replies", established()),
			accepts("port "+strconv.Itoa(port), toPort(TCP, port))),
		filter("from_router", nftables.ChainHookOutput, 0, nftables.ChainPolicyAccept,
			verdict("from the endpoint", jump("from_endpoint"), ofEndpoint(true)),
			verdict("from @"+endpointAddrs, jump("from_endpoint"), inSet(endpointAddrs, true, true))),
		regular("from_endpoint", bySubnet(expr.MetaKeyOIFNAME, subnetIn),
			verdict("count for the receiver", jump(acceptIn))),
	}
}
