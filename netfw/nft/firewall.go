//go:build linux

package nft

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// ErrInvalid is wrapped by all errors for an invalid Firewall.
var ErrInvalid = errors.New("invalid firewall")

// ErrNeedsApply means that Update cannot make a change, and has changed nothing.
var ErrNeedsApply = errors.New("the change needs the whole network")

// Firewall is the desired state of one namespace.
type Firewall struct {
	// Uplink indicates that the namespace has an interface with the name Uplink.
	Uplink bool
	// Barrier restricts the destinations of new connections through the uplink.
	Barrier *Barrier
	// Blocks are the network's CIDR blocks. A connection from an address in them may be opened only by the interface
	// that owns the address.
	Blocks []netip.Prefix
	// DNS lists the addresses of the DNS resolver.
	DNS []netip.Addr
	// Metadata allows access to the metadata service.
	Metadata bool
	// EndpointPort is the TCP port of the API endpoint at EndpointAddr. 0 means that there is none.
	EndpointPort int
	Endpoints    []netip.Addr // further addresses of the API endpoint, in Blocks; they need no route
	Groups       []Group
	Taps         []Tap
	Policy
	// Overlay indicates that the namespace has an interface with the name Overlay, by which Peers send.
	Overlay bool
	Peers   []Peer
	// Balancers holds the interfaces of network load balancers, by any valid name. They must not be changed after
	// Apply.
	Balancers map[string]Balancer
}

// Uplink is the name of the interface that connects the namespace with the host.
const Uplink = "uplink"

// MetadataAddr is the address of the metadata service.
var MetadataAddr = netip.AddrFrom4([4]byte{169, 254, 169, 254})

// Tap is the interface of one guest.
type Tap struct {
	Name      string
	MAC       net.HardwareAddr
	Addrs     []Translation
	Groups    []string
	AnySource bool   // do not check the source address
	Subnet    string // one of Policy.Subnets; empty means neither an ACL nor routes
	FlowLog   bool   // count its packets for Flows
	// NATGateway indicates that the guest is a NAT gateway, whose connections may be offloaded.
	NATGateway bool
	Timeouts   Timeouts // for the connections that begin from now on
}

// Translation is an address of a tap and its translation.
type Translation struct {
	IP netip.Addr // private address, or the constraint.PrefixKey of a delegated prefix
	// Public is translated to IP and back at the uplink. With the zero value, no IPv4 packet leaves.
	Public netip.Addr
}

func (t *Tap) equal(o *Tap) bool {
	return t.Name == o.Name && t.AnySource == o.AnySource && slices.Equal(t.MAC, o.MAC) &&
		slices.Equal(t.Addrs, o.Addrs) && slices.Equal(t.Groups, o.Groups) && t.Subnet == o.Subnet &&
		t.FlowLog == o.FlowLog && t.NATGateway == o.NATGateway
}

func (t *Tap) clone() Tap {
	c := *t
	c.MAC, c.Addrs, c.Groups = slices.Clone(t.MAC), slices.Clone(t.Addrs), slices.Clone(t.Groups)
	return c
}

func (g *Group) sameRules(o *Group) bool {
	return g.ID == o.ID && slices.Equal(g.Ingress, o.Ingress) && slices.Equal(g.Egress, o.Egress)
}

func sameMembers(a, b Group) bool { return a.Peered == b.Peered && slices.Equal(a.Remote, b.Remote) }

func (g *Group) clone() Group {
	c := *g
	c.Ingress, c.Egress, c.Remote = slices.Clone(g.Ingress), slices.Clone(g.Egress), slices.Clone(g.Remote)
	return c
}

// Validate returns an error if the rule is invalid. It does not check whether the group exists.
func (r Rule) Validate() error {
	switch {
	case r.Protocol < Any || r.Protocol > 255:
		return fmt.Errorf("%w: protocol %d", ErrInvalid, r.Protocol)
	case r.CIDR.IsValid() == (r.Group != ""):
		return fmt.Errorf("%w: a rule has either a block or a group as its peer", ErrInvalid)
	case r.Group != "" && !validName(r.Group):
		return fmt.Errorf("%w: group id %q", ErrInvalid, r.Group)
	case r.CIDR.Addr().Is4In6():
		return fmt.Errorf("%w: block %s is IPv4 written as IPv6", ErrInvalid, r.CIDR)
	}
	switch r.Protocol {
	case TCP, UDP:
		if err := constraint.PortRange(r.From, r.To); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	case ICMP, ICMPv6:
		if err := constraint.ICMP(r.From, r.To); err != nil {
			return fmt.Errorf("%w: %w", ErrInvalid, err)
		}
	}
	return nil
}

func (g *Group) validate() error {
	if !validName(g.ID) {
		return fmt.Errorf("%w: group id %q", ErrInvalid, g.ID)
	}
	for _, a := range g.Remote {
		if !a.IsValid() || a.Is4In6() {
			return fmt.Errorf("%w: group %s has member %s", ErrInvalid, g.ID, a)
		}
	}
	for _, rules := range [][]Rule{g.Ingress, g.Egress} {
		for _, r := range rules {
			if err := r.Validate(); err != nil {
				return fmt.Errorf("group %s: %w", g.ID, err)
			}
		}
	}
	return nil
}

func (t *Tap) validate() error {
	switch {
	case !validName(t.Name) || len(t.Name) > 15 || t.Name == Uplink || t.Name == Overlay:
		return fmt.Errorf("%w: tap name %q", ErrInvalid, t.Name)
	// The lowest bit of the first byte marks a multicast MAC.
	case len(t.MAC) != 6 || t.MAC[0]&1 != 0:
		return fmt.Errorf("%w: tap %s has MAC %q", ErrInvalid, t.Name, t.MAC)
	case len(t.Addrs) == 0:
		return fmt.Errorf("%w: tap %s has no address", ErrInvalid, t.Name)
	}
	for _, a := range t.Addrs {
		if !a.IP.IsValid() || a.IP.Is4In6() || a.IP.IsUnspecified() || a.IP.IsMulticast() {
			return fmt.Errorf("%w: tap %s has address %s", ErrInvalid, t.Name, a.IP)
		}
		if a.Public.IsValid() && (!a.Public.Is4() || !a.IP.Is4()) {
			return fmt.Errorf("%w: tap %s translates %s to %s; only IPv4 is translated", ErrInvalid, t.Name, a.IP,
				a.Public)
		}
	}
	for _, g := range t.Groups {
		if !validName(g) {
			return fmt.Errorf("%w: tap %s has group %q", ErrInvalid, t.Name, g)
		}
	}
	return nil
}

// validName reports whether s, a resource id or an interface name, can be part of the name of a chain or a set.
func validName(s string) bool {
	if s == "" || len(s) > 64 {
		return false
	}
	for i := range len(s) {
		c := s[i]
		if (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && c != '-' && c != '_' && c != '.' {
			return false
		}
	}
	return true
}
