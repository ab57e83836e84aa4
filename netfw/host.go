//go:build linux

package netfw

import (
	"crypto/ecdh"
	"log/slog"
	"net/netip"

	"github.com/aureole-cloud/aureole/netfw/dns"
	"github.com/aureole-cloud/aureole/netfw/hostfw"
	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

// Config holds the settings of a Host.
type Config struct {
	// Prefix is the beginning of all names that the host uses: two or three lower case letters or digits, with a letter
	// first. Two nodes that share a kernel need different prefixes. Empty means au.
	Prefix string
	// Owner is the id of the server, which its namespaces carry. Open refuses a prefix under which the guests of
	// another owner run.
	Owner string
	// HasGuests indicates that guests of the owner are running. Only then does the Host take over the guests in
	// namespaces that carry no owner, as older versions made them.
	HasGuests bool
	// Metadata returns the metadata of instances. Nil turns the metadata service off.
	Metadata imds.Source
	// Identity signs instance identity documents. If it is nil, the metadata service offers no signatures.
	Identity *imds.Identity
	// TokenKey authenticates the tokens of the metadata service. With the same key, tokens stay valid after a restart.
	// Nil means a random key.
	TokenKey []byte
	// Endpoint gets the connections of guests to the API. Nil means that networks have no endpoint.
	Endpoint *Endpoint
	// PublicNames lets guests resolve the names of the public addresses of all networks.
	PublicNames dns.PublicNames
	// Resolvers are asked for names outside the network. Nil means the resolvers in /etc/resolv.conf.
	Resolvers []netip.AddrPort
	// Pool lists the ranges that public addresses come from. Addresses in them that no interface has are unreachable
	// from the host. A range in a subnet of the host puts guests on that LAN: see LANs.
	Pool []netip.Prefix
	// Masquerade replaces public addresses with the host's own address in packets that leave the host. Set it unless
	// the public addresses are routed to this host.
	Masquerade bool
	// Services lists the ports of the host that guests may reach, such as the API endpoint. All others are closed to
	// them.
	Services []Service
	// Barrier returns the destinations that guests must not connect to, without Services and Hosts. Verify picks up its
	// changes. It must be quick. Nil blocks only the hosts.
	Barrier func() Barrier
	// Firewalls selects how the Host handles other programs' firewalls on the host. Empty means that it ignores them.
	Firewalls hostfw.Mode
	// Isolated disconnects networks from the host and so from each other: they get no uplink.
	Isolated bool
	// TunnelKey turns on the encryption of packets between hosts. It is the X25519 key of this host alone; see
	// Cluster.Keys. nil means no encryption.
	TunnelKey *ecdh.PrivateKey
	// TunnelInProcess encrypts as on a kernel without WireGuard.
	TunnelInProcess bool
	// Sockets is the maximum number of connections of all guests, including the sockets that are used to serve their
	// requests. Zero means 4096.
	Sockets int
	// Connections is the size of the tables of tracked connections, from which the limits of instances and accounts
	// follow. Zero means the kernel's nf_conntrack_max.
	Connections int
	// Log receives errors that no method can return. Nil discards them.
	Log *slog.Logger

	tableFlags nft.Flags // replaces nft.Owned in tests
}

// State describes how far an interface has been connected.
type State string

// The states of an interface.
const (
	Absent   State = "absent"   // there is no tap
	Prepared State = "prepared" // the tap is in the host's namespace, and the guest may be started paused
	Plugged  State = "plugged"  // the tap is in the network's namespace, behind its firewall
)

// Status is the current state of an interface.
type Status struct {
	ID    string
	Tap   string
	State State
	// Carrier reports whether a guest has the tap open. It is valid only for plugged interfaces.
	Carrier bool
	Counters
}

// Counters counts the traffic of an interface.
type Counters struct {
	// InBytes, OutBytes, InPackets and OutPackets count the traffic since the interface was plugged. "In" is what the
	// guest received. For a NAT gateway, only Host.Traffic includes the packets of offloaded connections.
	InBytes, OutBytes, InPackets, OutPackets uint64
	// DeniedIn and DeniedOut count the packets that no security group rule allowed, since the interface was applied.
	DeniedIn, DeniedOut uint64
	// Spoofed counts the packets, and SpoofedARP the ARP messages, that the guest sent with addresses that are not its
	// own.
	Spoofed, SpoofedARP uint64
}
