package netfw

import (
	"errors"
	"net/netip"
	"time"

	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// This file declares the types in Host's method signatures, which other packages need on every operating system.

// Errors of a Host. Returned errors wrap them.
var (
	// ErrPrivilege means that the process lacks the privileges to configure the network. The message names everything
	// that is missing.
	ErrPrivilege = errors.New("this process may not administer the network of the host")
	// ErrUnsupported means that the kernel lacks a feature, which the message names.
	ErrUnsupported = errors.New("the kernel lacks required networking features")
	// ErrInvalid means that the desired state is invalid. The message names the network, interface or group, which now
	// allows nothing.
	ErrInvalid = errors.New("invalid network")
	// ErrNotFound means that no network or interface with that id was applied.
	ErrNotFound = errors.New("no such network or interface")
	// ErrInUse means that a guest has the tap open.
	ErrInUse = errors.New("a guest holds the tap")
	// ErrNoTap means that there is no tap to plug. Call PrepareTap and start the guest first.
	ErrNoTap = errors.New("the interface has no tap")
	// ErrForeign means that another server uses the prefix, or has guests that run with it.
	ErrForeign = errors.New("the network of this host belongs to another server")
	// ErrClosed means that the host was closed.
	ErrClosed = errors.New("network is closed")
)

// Service is a port of the host, at one of its addresses or at all of them.
type Service = nft.Service

// Barrier keeps guests out of the operator's networks.
type Barrier = nft.Barrier

// Leftover is an object that a Host has created and that belongs to no applied network.
type Leftover struct {
	// Kind is namespace, tap, uplink, overlay, tunnel or table.
	Kind string
	Name string
}

// Cluster describes the other hosts of the cluster. Self and Hosts are IPv4 addresses.
type Cluster struct {
	// Self is the address at which the other hosts reach this host. It cannot change while the Host is open.
	Self netip.Addr
	// Hosts are the addresses of the other hosts with which this host exchanges packets.
	Hosts []netip.Addr
	// Keys holds the public keys of Hosts. With Config.TunnelKey, no packet passes to or from a host without a key.
	Keys map[netip.Addr][32]byte
	// Closed lists further host addresses as inclusive ranges, at most 1<<20 addresses in all. At those addresses,
	// guests can reach only the same services as on this host.
	Closed [][2]netip.Addr
	// Public maps the public addresses on other hosts to those hosts.
	Public map[netip.Addr]netip.Addr
	// Relays maps blocks of public addresses to a relay host, which is Self or one of Hosts. The relay knows the
	// location of every address in the block, and this host sends it the packets for addresses missing from its own
	// Public. A block that overlaps a subnet of this host is ignored.
	Relays map[netip.Prefix]netip.Addr
	// MayHaveMoved is called before each ARP reply for a public address of this host. It reports that the address may
	// have moved without this host's knowledge. Nil means never.
	MayHaveMoved func(addr netip.Addr, claimed time.Time) bool
}

// Peering is the connection with another network, whose blocks overlap none of this network. Packets pass it only
// from an address of an interface on one side to an address of an interface on the other.
type Peering struct {
	ID string
	// Network is the id of the other network, which must have the peering too.
	Network string
	// VNI identifies the packets from other hosts to this side, and PeerVNI those to the other side. They differ from
	// all other VNIs. 0 means that the peering is on this host alone.
	VNI, PeerVNI int
	// Interfaces belong to the other network. Their Host is the zero value if they are on this host. Their public names
	// resolve to their private addresses.
	Interfaces []Remote
}

// Delta holds new rules and routes for groups, ACLs and route tables that an applied network has.
type Delta struct {
	Groups []Group // their members are left unchanged; a new group has only Remote members
	ACLs   map[string]ACL
	Routes map[string]RouteTable
}

// Listener is a port of a load balancer's interface whose connections the kernel passes to targets, with the address of
// the client. Targets have IPv4 addresses of the network, on any host. Their replies return through the load balancer,
// whatever their routes say.
type Listener struct {
	Interface      string
	Protocol, Port int              // TCP or UDP
	Targets        []netip.AddrPort // receive new connections; if there are none, new connections are dropped
	BySource       bool             // the client's address chooses the target; otherwise round-robin
	// Weights has a positive weight for each of Targets. If set, selection is weighted random instead of round-robin.
	Weights []int
	// Keep says, for targets that are not in Targets, whether their existing connections stay open. KeepOthers is the
	// default for targets that Keep does not list.
	Keep       map[netip.AddrPort]bool
	KeepOthers bool
	// IdleSeconds is the time without a packet after which Host.LoadBalancerStats ends a TCP connection. 0 means never.
	IdleSeconds int
}

// LoadBalancerStats counts the traffic that the listeners of a load balancer have forwarded.
type LoadBalancerStats struct {
	nft.LoadBalancerStats
	Active int // tracked connections that are not closed
}

// Findings is the result of Verify.
type Findings struct {
	Losses []Loss
	// Unplugged lists the ids of the interfaces for which Connected reports false. Their guests may be starting or
	// stopping. A guest that runs needs a new tap.
	Unplugged []string
	// Blocked describes the guest traffic that a third-party firewall drops, and how to fix it. It may be empty.
	Blocked string
}

// Loss describes configuration drift: applied kernel state that another program has removed or changed.
type Loss struct {
	// Network is the id of the network whose next Apply repairs the loss. It is empty for an object of the host as a
	// whole, which Verify repairs.
	Network string
	What    string
}

// Flow counts the packets of one direction of a connection that got the same verdict at one interface. A packet is
// rejected if a group or an ACL drops it. An outbound packet that they allow counts as accepted, even if it has no
// route.
type Flow = nft.Flow

// InterfaceFlows holds the flows of an interface.
type InterfaceFlows struct {
	Flows []Flow
	// Skipped indicates that some packets were not counted, because the network had more than 65,536 flows.
	Skipped bool
}

// Traffic counts the traffic that the guest of an interface has received and sent since its device was created. Bytes
// include Ethernet headers. A packet that is segmented later counts once.
type Traffic struct {
	BytesIn, BytesOut, PacketsIn, PacketsOut uint64

	// Only for a NAT gateway.
	NAT         nft.NATCounters
	Connections int // connections that are tracked now
}

// EndpointConfig holds the settings of an Endpoint.
type EndpointConfig struct {
	// Port is the TCP port at EndpointAddr.
	Port uint16
	// Names resolve to EndpointAddr in all networks. "*.NAME" stands for the names with one more label.
	Names []string
	// Connections is the number of connections that all guests together may have.
	Connections int
}

// EndpointAddr returns the address at which guests find the Endpoint.
func EndpointAddr() netip.Addr { return constraint.EndpointAddr() }

// Origin describes where a connection to the Endpoint comes from. It has an Endpoint, a Public address, or both.
type Origin struct {
	Network, Interface string
	Private            netip.Addr
	// Endpoint is the id of the gateway endpoint that the guest's subnet has a route to, or else
	// Network.InterfaceEndpoint.
	Endpoint string
	// Direct indicates that the guest has connected to one of Network.Endpoints. Endpoint then holds that endpoint's
	// id.
	Direct bool
	// Public is the guest's public address, or else that of its NAT gateway.
	Public netip.Addr
}
