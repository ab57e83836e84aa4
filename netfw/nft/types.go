package nft

import (
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// This file declares the types that other packages need on every operating system. The rest of the package is
// Linux-only.

// Any means all protocols, all ICMP types or all ICMP codes.
const Any = constraint.Any

// Protocols whose rules have ports, or ICMP types and codes.
const (
	ICMP   = 1
	TCP    = 6
	UDP    = 17
	ICMPv6 = 58
)

// Rule allows packets of one protocol from or to one peer: the source for an ingress rule, the destination for an
// egress rule.
type Rule struct {
	// Protocol is the number in the IP header, or Any.
	Protocol int
	// From and To are the range of destination ports for TCP and UDP. For ICMP and ICMPv6 they are the type and the
	// code, or Any. For other protocols they are ignored.
	From, To int
	// CIDR is the peer's block. 0.0.0.0/0 means all IPv4 addresses and no IPv6 address. It is not set if Group is.
	CIDR netip.Prefix
	// Group is the id of a group. Its members, with their private addresses, are the peer.
	Group string
}

// Group is a security group: its rules and its members.
type Group struct {
	ID      string
	Ingress []Rule
	Egress  []Rule
	// Remote lists members other than the taps that are in the group.
	Remote []netip.Addr
	// Peered indicates that the group belongs to a peered network. Only a peering may then send from its addresses.
	Peered bool
}

// PrivateBlocks returns the ranges that are not routed on the internet, and so may be those of the operator's networks.
func PrivateBlocks() []netip.Prefix {
	var all []netip.Prefix
	for _, p := range []string{
		"10.0.0.0/8", "172.16.0.0/12", "192.168.0.0/16", "100.64.0.0/10", "fc00::/7", "fec0::/10",
	} {
		all = append(all, netip.MustParsePrefix(p))
	}
	return all
}

// Barrier keeps guests from beginning connections to [PrivateBlocks] and to the nodes of the cluster. A nil Barrier
// closes nothing. A Barrier must not be changed once it is in use.
type Barrier struct {
	// Open are the ranges that the operator has opened. They take precedence over the fields below.
	Open []netip.Prefix
	// Services are allowed at their own address and at Nodes and Hosts. For hosts, the host's own table makes the final
	// decision.
	Services []Service
	// Nodes are always blocked, even if their address is public or in Pool. Hosts are further addresses of this host
	// and of others.
	Nodes, Hosts []netip.Addr
	// Pool holds the public addresses of guests, which are open.
	Pool []netip.Prefix
}

func anyContains(blocks []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(blocks, func(p netip.Prefix) bool { return p.Contains(a) })
}

// Closes reports whether the barrier closes an address, except for its Services.
func (b *Barrier) Closes(a netip.Addr) bool {
	return b != nil && !anyContains(b.Open, a) && (slices.Contains(b.Nodes, a) || b.closesRangeOf(a))
}

func (b *Barrier) closesRangeOf(a netip.Addr) bool {
	return !anyContains(b.Pool, a) && anyContains(PrivateBlocks(), a)
}

// HostOnlyBlocks returns the addresses at which a host reaches itself or the agents of the cloud that it runs in. Some
// of these agents hand out credentials, so packets to these addresses must not leave a network.
func HostOnlyBlocks() []netip.Prefix {
	var all []netip.Prefix
	for _, p := range []string{
		"127.0.0.0/8", "169.254.0.0/16",
		"168.63.129.16/32",   // Azure's WireServer
		"100.100.100.200/32", // Alibaba Cloud's metadata service
		"192.0.0.192/32",     // Oracle Cloud's metadata service, besides the link-local address
		"fd00:ec2::/32",      // the EC2 services
		"fd20:ce::254/128",   // Google Cloud's metadata service
		"fd00:c1::/32",       // Oracle Cloud's
	} {
		all = append(all, netip.MustParsePrefix(p))
	}
	return all
}

// Service is a port of the host.
type Service struct {
	// Protocol is TCP or UDP.
	Protocol int
	// Addr is the address of the host that the service listens on. The unspecified address means any.
	Addr netip.Addr
	Port uint16
}

// ACL filters the packets that enter or leave a subnet, replies too. The first entry that matches decides, and a packet
// that matches none is dropped.
type ACL struct{ Ingress, Egress []ACLEntry }

// ACLEntry allows or denies the packets of a rule, whose peer must be a block.
type ACLEntry struct {
	Rule
	Allow bool
}

// Flow counts the packets of one direction of a connection that got the same verdict at one tap.
type Flow struct {
	Tap               string
	Ingress, Rejected bool
	Protocol          int
	Src, Dst          netip.AddrPort // the ports are 0 except for TCP and UDP
	// TCPFlags has FIN, SYN and RST of all packets, and ACK if it came with SYN.
	TCPFlags uint8
	// Packets counts a large segment awaiting segmentation offload as one packet. Bytes includes IP headers.
	Packets, Bytes uint64
}

// LoadBalancerStats counts the traffic that an interface of a load balancer has forwarded in both directions since it
// came to the host.
type LoadBalancerStats struct{ Flows, Packets, Bytes uint64 }

// NATCounters holds a NAT gateway's traffic counters. Bytes include IP headers.
type NATCounters struct {
	Packets, Bytes           uint64 // forwarded from the side that began the connection
	ReplyPackets, ReplyBytes uint64 // forwarded to that side
	Attempts                 uint64 // connection attempts
	Dropped                  uint64 // dropped packets
}

// Timeouts holds the seconds after which an idle connection is no longer tracked. Zeros mean the kernel's times.
type Timeouts struct {
	TCP            int // timeout of an established connection
	UDP, UDPStream int // timeouts for unreplied and replied UDP flows; set both or neither
}
