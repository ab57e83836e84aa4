package network

import (
	"net/netip"
	"time"
)

//go:generate go run github.com/tinylib/msgp@v1.6.5 -file types.go -o zz_generated_types.go -io=false -tests=false -unexported

//msgp:limit arrays:65536 maps:64
//msgp:shim netip.Addr as:string using:addrText/textAddr mode:convert
//msgp:shim netip.Prefix as:string using:prefixText/textPrefix mode:convert

// The types below are both returned by reads and stored in rows, as MessagePack maps with short keys. Older releases
// skip fields that were added later. A change that they must not skip needs a higher schema byte in front of the
// record.

// VPC is a virtual network.
type VPC struct {
	ID            string            `msg:"i"`
	Account       string            `msg:"a"`
	CIDRs         []CIDRAssociation `msg:"c"` // the first is the primary range
	Default       bool              `msg:"d,omitempty"`
	DHCPOptions   string            `msg:"o,omitempty"` // empty means none ("default")
	DNSSupport    bool              `msg:"s,omitempty"`
	DNSHostnames  bool              `msg:"h,omitempty"`
	AddressUsage  bool              `msg:"u,omitempty"` // NetworkAddressUsageMetrics
	MainTable     string            `msg:"m"`           // id of the main route table
	DefaultACL    string            `msg:"l"`
	DefaultGroup  string            `msg:"g"`
	Created       time.Time         `msg:"t"`
	MainAssociate string            `msg:"ma"`           // id of the association with the main route table
	IPv6          []CIDRAssociation `msg:"c6,omitempty"` // from the pool, and so unique in the region
}

// CIDRAssociation is a range of a VPC or a subnet.
type CIDRAssociation struct {
	ID   string       `msg:"i"`
	CIDR netip.Prefix `msg:"c"`
}

// Subnet is a subnet of a VPC, in one availability zone.
type Subnet struct {
	ID             string           `msg:"i"`
	Account        string           `msg:"a"`
	VPC            string           `msg:"v"`
	Zone           string           `msg:"z"`
	CIDR           netip.Prefix     `msg:"c"`
	DefaultForZone bool             `msg:"d,omitempty"`
	MapPublicIP    bool             `msg:"p,omitempty"`
	HostnameType   string           `msg:"h,omitempty"`  // resource-name, or ip-name (the default)
	ResourceNameA  bool             `msg:"ha,omitempty"` // the resolver resolves names that contain instance ids
	ACL            string           `msg:"l"`            // id of the network ACL
	ACLAssociation string           `msg:"la"`
	RouteTable     string           `msg:"r,omitempty"` // empty means the VPC's main route table
	RouteAssociate string           `msg:"ra,omitempty"`
	IPv6           *CIDRAssociation `msg:"c6,omitempty"`
	Created        time.Time        `msg:"t"`

	AssignIPv6       bool `msg:"p6,omitempty"` // new interfaces get an IPv6 address by default
	ResourceNameAAAA bool `msg:"h6,omitempty"` // like ResourceNameA, for IPv6
	DNS64            bool `msg:"64,omitempty"`
}

// Interface is a network interface. All its addresses are in its subnet.
type Interface struct {
	ID               string         `msg:"i"`
	Account          string         `msg:"a"`
	VPC              string         `msg:"v"`
	Subnet           string         `msg:"s"`
	Zone             string         `msg:"z"`
	MAC              string         `msg:"m"` // 0a:1b:2c:3d:4e:5f
	Description      string         `msg:"d,omitempty"`
	Addresses        []Address      `msg:"p"`            // the first is the primary address
	IPv6             []netip.Addr   `msg:"p6,omitempty"` // DHCPv6 gives out the first
	Prefixes         []netip.Prefix `msg:"px,omitempty"` // delegated: /28 of IPv4, /80 of IPv6
	NATGateway       string         `msg:"ng,omitempty"` // the gateway that the interface belongs to
	Balancer         string         `msg:"lb,omitempty"` // the ID of the load balancer that it belongs to
	Groups           []string       `msg:"g"`            // security group ids
	SourceDestCheck  bool           `msg:"c,omitempty"`
	AutoPublic       bool           `msg:"u,omitempty"` // gets a public address whenever its instance starts
	RequesterManaged bool           `msg:"rm,omitempty"`
	Requester        string         `msg:"rq,omitempty"`
	Attachment       *Attachment    `msg:"at"` // nil if it is not attached
	Created          time.Time      `msg:"t"`

	PrimaryIPv6 bool     `msg:"k6,omitempty"` // the first IPv6 address cannot be unassigned
	Tracking    Tracking `msg:"ct,omitzero"`
}

// Tracking holds the seconds after which security groups forget an idle connection. 0 means the default.
type Tracking struct {
	TCP       int `msg:"t,omitempty"`
	UDP       int `msg:"u,omitempty"`
	UDPStream int `msg:"s,omitempty"`
}

// Address is a private address of an interface and the public address that it is translated to.
type Address struct {
	Private     netip.Addr `msg:"p"`
	Public      netip.Addr `msg:"u"`            // invalid if there is none
	Allocation  string     `msg:"l,omitempty"`  // allocation id of an Elastic IP; empty for an automatic public address
	Association string     `msg:"as,omitempty"` // association id of an Elastic IP
}

// Attachment is the attachment of an interface to an instance.
type Attachment struct {
	ID                  string    `msg:"i"`
	Instance            string    `msg:"n"`
	InstanceAccount     string    `msg:"a"`
	DeviceIndex         int       `msg:"x"`
	NetworkCard         int       `msg:"k,omitempty"`
	DeleteOnTermination bool      `msg:"d,omitempty"`
	Time                time.Time `msg:"t"`
	ResourceName        bool      `msg:"h,omitempty"`  // the host name contains the instance id instead of the address
	ResourceNameA       bool      `msg:"r,omitempty"`  // the resolver resolves the name with the instance id
	ResourceNameAAAA    bool      `msg:"r6,omitempty"` // the same for the first IPv6 address
	State               string    `msg:"e,omitempty"`  // Attaching or Detaching; empty if it is attached
	Mbps                int       `msg:"b,omitempty"`  // the bandwidth of the instance; 0 means no limit
}

// Group is a security group and its rules.
type Group struct {
	ID          string    `msg:"i"`
	Account     string    `msg:"a"`
	VPC         string    `msg:"v"`
	Name        string    `msg:"n"`
	Description string    `msg:"d"`
	Rules       []Rule    `msg:"r"`
	Created     time.Time `msg:"t"`
}

// Any means all protocols, all ports, or all ICMP types and codes.
const Any = -1

// Rule allows packets from (ingress) or to (egress) one peer, which is a range of addresses, the members of a group
// or the entries of a prefix list.
type Rule struct {
	ID          string       `msg:"i"`
	Egress      bool         `msg:"e,omitempty"`
	Protocol    int          `msg:"p"` // IANA's number or Any
	From        int          `msg:"f"` // port or ICMP type, or Any
	To          int          `msg:"o"` // port or ICMP code, or Any
	CIDR        netip.Prefix `msg:"c"` // without host bits; invalid if Group or PrefixList is set
	PrefixList  string       `msg:"l,omitempty"`
	Group       string       `msg:"g,omitempty"`
	Description string       `msg:"d,omitempty"`

	// GroupVPC and GroupAccount are set if Group is in another VPC. Such a rule does not keep Group from being deleted,
	// and allows nothing unless the two VPCs have an active peering.
	GroupVPC     string `msg:"gv,omitempty"`
	GroupAccount string `msg:"ga,omitempty"`
}

// RouteTable holds the routes of its subnets. The ranges of the VPC are always local and are not among the routes.
type RouteTable struct {
	ID      string    `msg:"i"`
	Account string    `msg:"a"`
	VPC     string    `msg:"v"`
	Routes  []Route   `msg:"r"`
	Created time.Time `msg:"t"`
}

// Route sends packets to a target. Either Destination or PrefixList is set, and exactly one of the other fields.
type Route struct {
	Destination       netip.Prefix `msg:"d"`
	PrefixList        string       `msg:"l,omitempty"`
	Gateway           string       `msg:"g,omitempty"` // id of an internet gateway
	NATGateway        string       `msg:"n,omitempty"`
	Interface         string       `msg:"e,omitempty"`
	EgressOnlyGateway string       `msg:"x,omitempty"`
	Peering           string       `msg:"p,omitempty"`
	Endpoint          string       `msg:"v,omitempty"`
}

// NATGateway is a NAT gateway. Its addresses are those of its interface, which has neither an attachment nor groups.
type NATGateway struct {
	ID        string    `msg:"i"`
	Account   string    `msg:"a"`
	VPC       string    `msg:"v"`
	Subnet    string    `msg:"s"`
	Interface string    `msg:"e"` // no longer exists once the gateway is deleted
	Private   bool      `msg:"p,omitempty"`
	Host      string    `msg:"h,omitempty"` // host that should serve the gateway; empty if there is none
	ServedBy  string    `msg:"b,omitempty"` // the last host that has reported the gateway to be in effect
	Created   time.Time `msg:"t"`

	Zone          string    `msg:"z"`
	Ended         time.Time `msg:"x,omitzero"`  // when the gateway was deleted or failed
	Failure       string    `msg:"f,omitempty"` // why the gateway has failed
	LastAddresses []Address `msg:"l,omitempty"` // last addresses of a gateway that has ended
}

// Frontend is the part of a load balancer that is in the network: an interface in each subnet, and the host of each
// interface.
type Frontend struct {
	ID         string         `msg:"i"` // ID of the load balancer
	Account    string         `msg:"a"`
	VPC        string         `msg:"v"`
	Interfaces []string       `msg:"e"` // the oldest first
	Zones      []string       `msg:"z"` // zones of Interfaces
	Internal   bool           `msg:"p,omitempty"`
	Placed     []FrontendNode `msg:"n,omitempty"` // see Nodes
	Suspended  bool           `msg:"s,omitempty"` // its account is closed, so it has no hosts
	Created    time.Time      `msg:"t"`

	ZoneAffinity int `msg:"y,omitempty"` // see FrontendSpec

	// Earlier versions stored one host for all interfaces.
	SoleHost     string `msg:"h,omitempty"`
	SoleServedBy string `msg:"b,omitempty"`
}

// FrontendNode is an interface of a load balancer with its host.
type FrontendNode struct {
	Interface string `msg:"e"`
	Host      string `msg:"h,omitempty"` // host that should serve the interface; empty if there is none
	ServedBy  string `msg:"b,omitempty"` // the last host that has reported the interface to be in effect
	Failure   string `msg:"f,omitempty"` // why Host does not serve the load balancer as it is configured
	Withdrawn bool   `msg:"w,omitempty"` // removed from DNS, because its zone has too few healthy targets
}

// Peering is a VPC peering connection.
type Peering struct {
	ID          string `msg:"i"`
	Account     string `msg:"a"` // account of the requester
	VPC         string `msg:"v"`
	PeerAccount string `msg:"pa"` // account of the accepter
	PeerVPC     string `msg:"pv"`
	State       string `msg:"s"` // EC2's status code; packets pass only while it is PeeringActive
	// ResolveDNS lets the accepter's VPC resolve the public names of the requester's to private addresses, and
	// PeerResolveDNS the reverse.
	ResolveDNS     bool      `msg:"d,omitempty"`
	PeerResolveDNS bool      `msg:"pd,omitempty"`
	Created        time.Time `msg:"t"`

	Ended        time.Time `msg:"x,omitzero"`  // when the peering reached a final state
	EndedBy      string    `msg:"b,omitempty"` // the account that deleted or rejected the peering
	Misaddressed bool      `msg:"m,omitempty"` // PeerAccount had no PeerVPC, and does not see the request
}

// PeeringActive is the state of an accepted peering.
const PeeringActive = "active"

// Endpoint is an interface endpoint, or a gateway endpoint for S3, whose route tables have a route to it.
type Endpoint struct {
	ID      string    `msg:"i"`
	Account string    `msg:"a"`
	VPC     string    `msg:"v"`
	Policy  string    `msg:"p"` // JSON
	Created time.Time `msg:"t"`

	Service    string   `msg:"s,omitempty"` // one of EndpointServices; empty for a gateway endpoint
	Interfaces []string `msg:"e,omitempty"` // at most one in each zone
	Groups     []string `msg:"g,omitempty"`
	RecordType string   `msg:"r,omitempty"` // DnsRecordIpType, if it was given

	NoPrivateDNS bool `msg:"n,omitempty"` // guests reach the interface endpoint only at its own name and addresses
}

// PrefixList is the current version of a managed prefix list.
type PrefixList struct {
	ID      string            `msg:"i"`
	Account string            `msg:"a"`
	Entries []PrefixListEntry `msg:"e"`
	Created time.Time         `msg:"t"`

	Name       string `msg:"n"`
	IPv6       bool   `msg:"6,omitempty"`
	MaxEntries int    `msg:"m"` // how much a reference to the list counts toward the rule and route quotas
	Version    int64  `msg:"v"` // from 1; grows with each change of the entries
	State      string `msg:"s"` // EC2's name for the last change, such as modify-complete
}

// PrefixListEntry is a range of a prefix list.
type PrefixListEntry struct {
	CIDR        netip.Prefix `msg:"c"`
	Description string       `msg:"d,omitempty"`
}

// Reservation is a range of a subnet from which no single address is assigned automatically.
type Reservation struct {
	ID          string       `msg:"i"`
	Account     string       `msg:"a"`
	Subnet      string       `msg:"s"`
	CIDR        netip.Prefix `msg:"c"`
	Explicit    bool         `msg:"x,omitempty"` // nor is a prefix; otherwise prefixes come from here first
	Description string       `msg:"d,omitempty"`
}

// FlowLog records the packets of a resource's interfaces.
type FlowLog struct {
	ID       string          `msg:"i"`
	Account  string          `msg:"a"`
	Resource string          `msg:"r"` // id of a VPC, a subnet or an interface
	Settings FlowLogSettings `msg:"s"`
	Failure  string          `msg:"f,omitempty"` // why the last file was not stored
	Created  time.Time       `msg:"t"`
}

// FlowLogSettings describes what a flow log records, and where.
type FlowLogSettings struct {
	Traffic     string `msg:"t"` // ACCEPT, REJECT or ALL
	Destination string `msg:"d"` // the ARN of a bucket, with an optional prefix, or of a log group; may be empty
	Format      string `msg:"f"`
	Interval    int    `msg:"n"`           // in seconds
	Hive        bool   `msg:"v,omitempty"` // the parts of keys have the form name=value
	Hourly      bool   `msg:"h,omitempty"` // keys have a part for the hour
	Group       string `msg:"g,omitempty"` // the name of a log group; empty for a bucket
	Role        string `msg:"r,omitempty"` // the ARN of the role that writes to Group
}

// Gateway is an internet gateway or an egress-only internet gateway.
type Gateway struct {
	ID      string    `msg:"i"`
	Account string    `msg:"a"`
	VPC     string    `msg:"v,omitempty"` // empty if it is not attached
	Created time.Time `msg:"t"`
}

// ACL is a network ACL: an ordered list of stateless rules for packets that enter or leave its subnets.
type ACL struct {
	ID      string     `msg:"i"`
	Account string     `msg:"a"`
	VPC     string     `msg:"v"`
	Default bool       `msg:"d,omitempty"`
	Entries []ACLEntry `msg:"e"` // sorted by direction and number; the final deny is implied
	Created time.Time  `msg:"t"`
}

// ACLEntry is one entry of a network ACL.
type ACLEntry struct {
	Number   int          `msg:"n"`
	Egress   bool         `msg:"e,omitempty"`
	Allow    bool         `msg:"a,omitempty"`
	Protocol int          `msg:"p"` // IANA's number or Any
	CIDR     netip.Prefix `msg:"c"`
	From     int          `msg:"f"` // port; only for TCP and UDP
	To       int          `msg:"o"`
	ICMPType int          `msg:"y"` // only for ICMP
	ICMPCode int          `msg:"k"`
}

// DHCPOptions is a DHCP option set.
type DHCPOptions struct {
	ID      string       `msg:"i"`
	Account string       `msg:"a"`
	Options []DHCPOption `msg:"o"` // sorted by key
	Default bool         `msg:"d,omitempty"`
	Created time.Time    `msg:"t"`
}

// DHCPOption is one option with its values.
type DHCPOption struct {
	Key    string   `msg:"k"` // domain-name-servers, domain-name, ntp-servers, netbios-name-servers, netbios-node-type
	Values []string `msg:"v"`
}

// ElasticIP is a public address that an account has allocated.
type ElasticIP struct {
	Allocation  string     `msg:"i"`
	Account     string     `msg:"a"`
	Public      netip.Addr `msg:"p"`
	Association string     `msg:"as,omitempty"`
	Interface   string     `msg:"e,omitempty"`
	Private     netip.Addr `msg:"v"`
	Created     time.Time  `msg:"t"`
}

// holderRecord is the id of the resource that an address or a name belongs to.
type holderRecord struct {
	ID string `msg:"i"` // empty for a public address that was released and is still claimed
	// Hosts lists the hosts that claim a public address. See claims.go.
	Hosts []string `msg:"h,omitempty"`
}

// defaultsRecord records that an account has had a default VPC. VPC is empty if it was deleted.
type defaultsRecord struct {
	VPC string `msg:"v,omitempty"`
}
