package netfw

import (
	"cmp"
	"net"
	"net/netip"

	"github.com/aureole-cloud/aureole/netfw/dhcp"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// Network is the desired state of one VPC on this host. Apply puts it into effect.
type Network struct {
	// ID is the resource id, such as vpc-0123456789abcdef0. The name of the namespace is derived from it.
	ID string
	// Account owns the network. All networks of an account draw on one share of the host's conntrack entries and
	// sockets. Empty means that the network has a share of its own.
	Account string
	// CIDRs are the IPv4 and IPv6 blocks of the whole network, including its part on other hosts.
	CIDRs []netip.Prefix
	// Subnets must include those of the interfaces on this host. The router has the first address of each subnet.
	Subnets []Subnet
	// ACLs are the network ACLs by id. A subnet without one lets everything pass.
	ACLs map[string]ACL
	// Routes are the route tables by id. A subnet without one has default routes to an internet gateway. Public IPv4
	// addresses have an effect only in subnets with a route to an internet gateway.
	Routes map[string]RouteTable
	// InterfaceEndpoint is the id of any interface endpoint. With one, all subnets may connect to the Endpoint.
	InterfaceEndpoint string
	// Endpoints holds the ids of the interface endpoints by their IPv4 addresses, at which the Endpoint responds too.
	// It must not be changed after Apply.
	Endpoints map[netip.Addr]string
	// Peerings are the active peering connections.
	Peerings []Peering
	// Domain is the domain of the instances' names, such as ec2.internal. Empty means internal.
	Domain string
	// NoDNS turns off the DNS resolver, which has the network's base address plus two, and 169.254.169.253.
	NoDNS bool
	// DHCP holds the options for guests, and must not be changed after Apply. Nil means Domain and the DNS resolver.
	DHCP *DHCPOptions
	// Records are further names that the DNS resolver knows, besides those of the interfaces.
	Records []Record
	// MTU is the MTU of the taps. 0 means 1500.
	MTU int
	// Groups are the security groups of the interfaces, and those that their rules refer to.
	Groups []Group
	// Interfaces are the network interfaces on this host.
	Interfaces []Interface
	// VNI identifies the network between hosts: 1 to MaxVNI, the same on all. 0 means that it is on this host alone.
	VNI int
	// Remote are the network interfaces on other hosts.
	Remote []Remote
	// Listeners belong to the network load balancers on this host. They must not be changed after Apply.
	Listeners []Listener
}

// DHCPOptions are the options of a network. Among the DNS servers, the zero value means the network's resolver. Without
// DNS servers, guests get 169.254.169.253, and without NTP servers 169.254.169.123.
type DHCPOptions = dhcp.Options

// Remote is the network interface of a guest on another host. The other fields are those of Interface.
type Remote struct {
	// Host is one of Cluster.Hosts. Packets for the addresses go there, and packets from them must come from there.
	Host       netip.Addr
	ID         string
	Addresses  []Address
	AnySource  bool
	NATGateway bool
	Balancer   bool // the interface may have listeners
}

// Subnet is a subnet of a network. The router has its first address.
type Subnet struct {
	ID   string
	CIDR netip.Prefix
	// IPv6 is the subnet's IPv6 block, if it has one.
	IPv6 netip.Prefix
	// DNS64 makes the resolver synthesize IPv6 addresses for external names that lack them, while the subnet has a
	// route for constraint.NAT64Prefix that is not a blackhole. Guests would otherwise prefer addresses that never
	// respond.
	DNS64 bool
	// ACL and RouteTable are keys of Network.ACLs and Network.Routes. Empty means ID.
	ACL, RouteTable string
}

func (s Subnet) acl() string { return cmp.Or(s.ACL, s.ID) }

func (s Subnet) table() string { return cmp.Or(s.RouteTable, s.ID) }

// Interface is a network interface on this host. It needs no instance: its addresses, rules and names are in effect
// from Apply on, and any program may open its tap.
type Interface struct {
	// ID is the resource id, such as eni-0123456789abcdef0. The name of the tap is derived from it.
	ID string
	// Instance is the id of the guest. Its interfaces have one allowance of tracked connections and sockets. Empty
	// means that the interface has an allowance of its own.
	Instance string
	// MAC is the MAC address of the guest's network interface, 6 bytes.
	MAC net.HardwareAddr
	// Subnet is the id of one of the network's subnets.
	Subnet string
	// Addresses are the guest's IPv4 and IPv6 addresses, the primary one first.
	Addresses []Address
	// Groups are the ids of the security groups. Without a group, the interface can neither send nor receive.
	Groups []string
	// AnySource allows packets with addresses that are not the guest's own, for a NAT or VPN instance. In AWS this is
	// sourceDestCheck=false. The source MAC is still checked.
	AnySource bool
	// NATGateway indicates that the interface belongs to a NAT gateway instead of a VM. Apply gives it a namespace that
	// forwards the connections routed to it, with its IPv4 addresses as their source. It needs AnySource, and a group
	// that allows everything.
	NATGateway bool
	// Balancer is the id of the load balancer that the interface belongs to, which ends in a slash and hex digits.
	// Apply gives the load balancer a namespace with the addresses of its interfaces on this host: see Host.InBalancer.
	Balancer string
	// Mbps is the bandwidth of the guest in each direction, in Mbit/s, up to 1,000,000. The guest's interfaces in the
	// network share it, and must have the same value. 0 means no limit.
	Mbps int
	// FlowLog indicates that the packets of the interface are counted for Host.Flows.
	FlowLog bool
	// Timeouts apply to the connections that begin from now on.
	Timeouts Timeouts
	// Hostname is the host name that DHCP gives the guest. Empty means a name made of the address, such as ip-10-0-0-5.
	Hostname string
	// Standby indicates that the guest runs, or may run, on another host. The interface has its tap and its rules here,
	// but its addresses are neither routed to the tap nor announced. While a guest moves, its interface is also among
	// Network.Remote.
	Standby bool
}

func (n *Network) account() string { return cmp.Or(n.Account, n.ID) }

func (i Interface) instance() string { return cmp.Or(i.Instance, i.ID) }

// Address is a private address of an interface and its translation.
type Address struct {
	// IP is the private address. It must be unique in the network. A delegated IPv6 prefix is given by its
	// constraint.PrefixKey.
	IP netip.Addr
	// Public is the public or Elastic IP address that is translated to IP and back. The zero value means none.
	// IPv6 is not translated: Public is equal to IP if the host routes the address.
	Public netip.Addr
	// Name is the DNS name of the address, without a final dot. Empty means a name such as ip-10-0-0-5.DOMAIN.
	Name string
	// PublicName is the DNS name of Public. Inside the network it resolves to IP.
	PublicName string
}

// Record is a name that the network's DNS resolver knows.
type Record struct {
	Name      string
	Addresses []netip.Addr
}

// Group is a security group. Packets that no rule of an interface's groups allows are dropped; replies to allowed
// packets pass. Remote lists the addresses of members on other hosts. Members on this host are found by
// Interface.Groups.
type Group = nft.Group

// ACL filters the packets that enter or leave a subnet, replies too. The first entry that matches decides, and a packet
// that matches none is dropped.
type ACL = nft.ACL

// Timeouts specifies for how long idle connections are tracked.
type Timeouts = nft.Timeouts

// ACLEntry allows or denies the packets of a rule.
type ACLEntry = nft.ACLEntry

// Any means all protocols, all ICMP types or all ICMP codes.
const Any = nft.Any

// Protocols whose rules have ports, or ICMP types and codes.
const (
	ICMP   = nft.ICMP
	TCP    = nft.TCP
	UDP    = nft.UDP
	ICMPv6 = nft.ICMPv6
)

// Rule allows packets of one protocol from or to one peer: the source for an ingress rule, the destination for an
// egress rule.
type Rule = nft.Rule
