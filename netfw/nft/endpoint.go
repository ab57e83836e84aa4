package nft

import (
	"net/netip"
	"strconv"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
)

// EndpointAddr is the address of the API endpoint in every network, and TimeAddr that of the time server.
var (
	EndpointAddr = netip.AddrFrom4([4]byte{169, 254, 169, 200})
	TimeAddr     = netip.AddrFrom4([4]byte{169, 254, 169, 123})
)

func ofEndpoint(source bool) match { return within(netip.PrefixFrom(EndpointAddr, 32), source) }

// endpointChains returns the chains for packets to the endpoint. The router itself receives them, so the forward hook
// does not see them. They pass the same checks here as a packet to the outside does there.
func endpointChains(port int) []chain {
	return []chain{{object{inet, "endpoint"}, nil, []rule{
		verdict("not from its own address", jump(forged), fromBound(true, false)),
		verdict("with an address to leave as", jump("endpoint_groups"), ipv4(),
			match{loadAddr(true, true), mapped(sourceNAT)}),
		drops("all else"),
	}}, {object{inet, "endpoint_groups"}, nil, []rule{
		accepts("replies", tracked(expr.CtStateBitESTABLISHED|expr.CtStateBitRELATED)),
		drops("broken", tracked(expr.CtStateBitINVALID)),
		overLimit(expr.MetaKeyIIFNAME),
		verdict("the sender first", jump("sender")),
		accepts("port "+strconv.Itoa(port), toPort(TCP, port)),
	}}}
}

// endpointACLs returns base chains that apply the ACLs to the packets to and from the endpoint.
func endpointACLs() []chain {
	at := func(num *nftables.ChainHook) *hook {
		return &hook{nftables.ChainTypeFilter, num, -20, nftables.ChainPolicyAccept}
	}
	return []chain{
		{object{inet, "acls_to_endpoint"}, at(nftables.ChainHookInput), []rule{{text: "by the sender's subnet",
			exprs: append(ofEndpoint(false), loadMeta(expr.MetaKeyIIFNAME), verdictOf(aclOut))}}},
		{object{inet, "acls_from_endpoint"}, at(nftables.ChainHookOutput), []rule{{text: "by the receiver's subnet",
			exprs: append(ofEndpoint(true), loadMeta(expr.MetaKeyOIFNAME), verdictOf(aclIn))}}},
	}
}
