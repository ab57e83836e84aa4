// Package reachability traces a packet through VPCs, and reports where it ends up and why. It also stores the paths and
// analyses of Reachability Analyzer.
//
// It evaluates the same rules and routes that core/ec2/dataplane gives to the hosts, using only the network's records.
// It sends no packets, and must not depend on the kernel or on which hosts run the instances.
package reachability

import (
	"net/netip"

	"github.com/aureole-cloud/aureole/core/ec2/network"
)

// Header describes a set of packets that differ only in their ports.
type Header struct {
	Protocol           int // IANA's number
	Src, Dst           netip.Addr
	SrcPorts, DstPorts Ports // only for TCP and UDP
	ICMPType, ICMPCode int   `json:",omitempty"`
}

// Packet is the first packet of a connection.
type Packet struct {
	// From is the id of the sending interface. Empty means the internet; Dst is then a public address.
	From string
	Header
}

// End describes where a packet ends.
type End uint8

// The possible outcomes for a packet.
const (
	Dropped End = iota
	AtInterface
	AtInternet
	AtEndpoint // the address of S3 and the other APIs
	AtPeering  // a peering with an account other than Config.Account
)

// Path is the route that a packet takes in one direction.
type Path struct {
	End End
	// Hops are the components that the packet has passed.
	Hops []Hop
	// Last is the component at which the packet has ended, with the header that the packet had there.
	Last Hop
	// Code is AWS's explanation code for a dropped packet.
	Code string
	// Partial indicates that a rule has dropped the packets to some of the ports.
	Partial bool
}

// Result is the outcome for a packet and its reply.
type Result struct {
	// Return is the zero value if the packet was dropped, or has ended at a guest that it was not addressed to.
	Forward, Return Path
}

// Replied reports whether the reply reaches the sender. With Return.Partial, that depends on the source port, which a
// NAT gateway chooses at random.
func (r *Result) Replied() bool { return r.Return.End != Dropped }

// Hop is a component on a path.
type Hop struct {
	// ID identifies an interface, group, ACL, route table, gateway, peering or endpoint. It is empty for the internet.
	ID          string `json:",omitempty"`
	VPC, Subnet string `json:",omitempty"`
	// Interface is the interface for which the component was applied, and Owner its instance or NAT gateway.
	Interface, Owner string `json:",omitempty"`
	Egress           bool   `json:",omitempty"`
	// Header is the packet header after the hop.
	Header Header
	// Groups are the security groups of which none allows the packet.
	Groups []string `json:",omitempty"`
	// Rule is nil for a reply, which groups do not examine.
	Rule  *network.Rule     `json:",omitempty"`
	Entry *network.ACLEntry `json:",omitempty"`
	// Route is the matching route. Its target is LocalRoute for the VPC's own CIDR blocks.
	Route *network.DesiredRoute `json:",omitempty"`
}

// LocalRoute is the target of the routes to a VPC's own blocks.
const LocalRoute = "local"

// Explanation codes of AWS.
const (
	BadState            = "BAD_STATE"
	BadRoute            = "BAD_STATE_ROUTE"
	Filtered            = "COMPONENT_FILTER_RESTRICTION"
	Disconnected        = "DISCONNECTED_VPCS"
	NotItsAddress       = "ENI_ADDRESS_RESTRICTION"
	GroupsMismatch      = "ENI_SG_RULES_MISMATCH"
	SourceDestCheck     = "ENI_SOURCE_DEST_CHECK_RESTRICTION"
	ClosedByOperator    = "FIREWALL_RULES_RESTRICTION"
	SpoofedAtGateway    = "GATEWAY_REJECTS_SPOOFED_TRAFFIC"
	SpoofedAtInternet   = "IGW_REJECTS_SPOOFED_TRAFFIC"
	NoPublicDestination = "IGW_PRIVATE_IP_ASSOCIATION_FOR_INGRESS"
	NoPublicSource      = "IGW_PUBLIC_IP_ASSOCIATION_FOR_EGRESS"
	NotForNATGateway    = "NGW_DEST_ADDRESS_PRESERVATION"
	NoPath              = "NO_PATH"
	NoDestination       = "NO_POSSIBLE_DESTINATION"
	NoRoute             = "NO_ROUTE_TO_DESTINATION"
	NotInPeer           = "PCX_REQUIRES_ADDRESS_IN_VPC"
	WrongProtocol       = "PROTOCOL_RESTRICTION"
	ACLRestriction      = "SUBNET_ACL_RESTRICTION"
	WrongPort           = "TARGET_PORT_RESTRICTION"
)
