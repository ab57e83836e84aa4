// Package dhcp is the DHCP and DHCPv6 server of a network.
//
// A guest gets only the addresses of its own interface. The server identifies the guest by the interface that received
// the packet, never by the content of the packet, so no guest can get the lease of another. The server stores nothing:
// a lease is derived from the interface, and the server may be restarted at any time.
//
// The socket must be created by Listen inside the namespace of the guests' interfaces. The guests' addresses need
// permanent neighbour entries, because a guest without an address does not reply to ARP requests. The package does not
// know where leases come from.
package dhcp

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/insomniacslk/dhcp/rfc1035label"
	"golang.org/x/net/ipv4"
	"golang.org/x/sys/unix"
)

// Lease is the configuration that DHCP gives to one interface.
type Lease struct {
	MAC      net.HardwareAddr
	Addr     netip.Addr
	Subnet   netip.Prefix
	Router   netip.Addr
	IPv6     netip.Addr // the zero value means none
	Hostname string
	MTU      int
	// Metadata is the address of the metadata service, for which the guest gets a route. The zero value means none.
	Metadata netip.Addr
	Options
}

// Options is the part of a lease that all guests of a network share. Empty fields are not sent. Servers with IPv4
// addresses are sent by DHCP, and the others by DHCPv6.
type Options struct {
	Domains           []string // the guest's domain, and further domains to search
	DNS, NTP, NetBIOS []netip.Addr
	NetBIOSNodeType   uint8
	// PreferredLifetime applies to the IPv6 address, up to 2^31-1 seconds. 0 means 140 seconds.
	PreferredLifetime time.Duration
}

// leaseTime is how long a lease is valid.
const leaseTime = time.Hour

// Lookup returns the lease of the interface with a link index.
type Lookup func(index int) (Lease, bool)

// Listen returns the socket of a server. Call it inside the network's namespace.
func Listen(ctx context.Context) (net.PacketConn, error) {
	lc := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) error {
		var serr error
		err := c.Control(func(fd uintptr) { serr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_BROADCAST, 1) })
		return errors.Join(err, serr)
	}}
	return lc.ListenPacket(ctx, "udp4", ":67")
}

// Serve handles requests until the socket is closed.
func Serve(conn net.PacketConn, lookup Lookup, log *slog.Logger) error {
	p := ipv4.NewPacketConn(conn)
	if err := p.SetControlMessage(ipv4.FlagInterface, true); err != nil {
		return fmt.Errorf("learn interfaces: %w", err)
	}
	buf := make([]byte, 2048)
	var rate limiter
	for {
		n, cm, _, err := p.ReadFrom(buf)
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				return nil
			}
			return err
		}
		if cm == nil || !rate.allow(cm.IfIndex, time.Now()) {
			continue
		}
		lease, ok := lookup(cm.IfIndex)
		if !ok {
			continue
		}
		reply, to := Respond(buf[:n], lease)
		if reply == nil {
			continue
		}
		out := &ipv4.ControlMessage{IfIndex: cm.IfIndex, Src: lease.Router.AsSlice()}
		if _, err := p.WriteTo(reply.ToBytes(), out,
			&net.UDPAddr{IP: to.AsSlice(), Port: dhcpv4.ClientPort}); err != nil {
			log.Debug("DHCP response not sent", "addr", lease.Addr, "err", err)
		}
	}
}

// responsesPerSecond is how many messages of one guest are processed per second. A guest normally sends two per hour.
const responsesPerSecond = 20

// limiter counts the messages of each interface in the current second, so that a guest that sends many does not delay
// the others.
type limiter struct {
	second int64
	seen   map[int]int
}

func (l *limiter) allow(index int, now time.Time) bool {
	if s := now.Unix(); s != l.second {
		l.second, l.seen = s, map[int]int{}
	}
	l.seen[index]++
	return l.seen[index] <= responsesPerSecond
}

var broadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// Respond returns the reply to a message from the guest with the given lease, and the address to send it to. It returns
// nil if there is no reply.
func Respond(b []byte, lease Lease) (*dhcpv4.DHCPv4, netip.Addr) {
	m, err := dhcpv4.FromBytes(b)
	// Ignore relayed requests, and requests for any MAC but the interface's own.
	if err != nil || m.OpCode != dhcpv4.OpcodeBootRequest || !m.GatewayIPAddr.IsUnspecified() ||
		m.ClientHWAddr.String() != lease.MAC.String() {
		return nil, netip.Addr{}
	}
	server := net.IP(lease.Router.AsSlice())
	kind := dhcpv4.MessageTypeAck
	switch m.MessageType() {
	case dhcpv4.MessageTypeDiscover:
		kind = dhcpv4.MessageTypeOffer
	case dhcpv4.MessageTypeRequest:
		if id := m.ServerIdentifier(); id != nil && !id.IsUnspecified() && !id.Equal(server) {
			return nil, netip.Addr{} // the guest accepted the offer of another server
		}
		asked := m.RequestedIPAddress()
		if asked == nil || asked.IsUnspecified() {
			asked = m.ClientIPAddr
		}
		if !asked.IsUnspecified() && !asked.Equal(lease.Addr.AsSlice()) {
			kind = dhcpv4.MessageTypeNak
		}
	case dhcpv4.MessageTypeInform:
	default:
		return nil, netip.Addr{} // release and decline have no effect: the address belongs to the interface
	}
	r, err := dhcpv4.NewReplyFromRequest(m, dhcpv4.WithMessageType(kind),
		dhcpv4.WithOption(dhcpv4.OptServerIdentifier(server)))
	if err != nil {
		return nil, netip.Addr{}
	}
	if kind == dhcpv4.MessageTypeNak {
		r.ClientIPAddr = net.IPv4zero
		return r, broadcast
	}
	to := lease.Addr
	if m.IsBroadcast() && m.ClientIPAddr.IsUnspecified() {
		// Broadcast only if the client needs it, because the kernel also delivers broadcasts to this server.
		to = broadcast
	}
	if m.MessageType() != dhcpv4.MessageTypeInform {
		r.YourIPAddr = lease.Addr.AsSlice()
		r.UpdateOption(dhcpv4.OptIPAddressLeaseTime(leaseTime))
	}
	describe(r, lease)
	return r, to
}

// describe adds the options of the lease to a reply.
func describe(r *dhcpv4.DHCPv4, lease Lease) {
	r.UpdateOption(dhcpv4.OptSubnetMask(net.CIDRMask(lease.Subnet.Bits(), 32)))
	r.UpdateOption(dhcpv4.OptRouter(lease.Router.AsSlice()))
	// Clients that use classless static routes ignore the router option, so the default route must be among them.
	routes := []*dhcpv4.Route{
		{Dest: &net.IPNet{IP: net.IPv4zero.To4(), Mask: net.CIDRMask(0, 32)}, Router: lease.Router.AsSlice()},
	}
	if lease.Metadata.IsValid() {
		routes = append(routes, &dhcpv4.Route{
			Dest: &net.IPNet{IP: lease.Metadata.AsSlice(), Mask: net.CIDRMask(32, 32)}, Router: lease.Router.AsSlice(),
		})
	}
	r.UpdateOption(dhcpv4.OptClasslessStaticRoute(routes...))
	for code, all := range map[dhcpv4.OptionCode][]netip.Addr{
		dhcpv4.OptionDomainNameServer: lease.DNS, dhcpv4.OptionNTPServers: lease.NTP,
		dhcpv4.OptionNetBIOSOverTCPIPNameServer: lease.NetBIOS,
	} {
		if servers := ips(all, netip.Addr.Is4); len(servers) > 0 {
			r.UpdateOption(dhcpv4.Option{Code: code, Value: dhcpv4.IPs(servers)})
		}
	}
	if lease.NetBIOSNodeType != 0 {
		r.UpdateOption(dhcpv4.OptGeneric(dhcpv4.OptionNetBIOSOverTCPIPNodeType, []byte{lease.NetBIOSNodeType}))
	}
	if len(lease.Domains) > 0 {
		r.UpdateOption(dhcpv4.OptDomainName(lease.Domains[0]))
	}
	if list := searchList(lease.Domains); len(list.Labels) > 1 {
		r.UpdateOption(dhcpv4.OptDomainSearch(list))
	}
	if lease.Hostname != "" {
		r.UpdateOption(dhcpv4.OptHostName(lease.Hostname))
	}
	if lease.MTU != 0 {
		r.UpdateOption(dhcpv4.Option{Code: dhcpv4.OptionInterfaceMTU, Value: dhcpv4.Uint16(lease.MTU)})
	}
}

func ips(addrs []netip.Addr, ofFamily func(netip.Addr) bool) (out []net.IP) {
	for _, a := range addrs {
		if ofFamily(a) {
			out = append(out, a.AsSlice())
		}
	}
	return out
}

// searchList returns the domains that DNS can encode.
func searchList(domains []string) *rfc1035label.Labels {
	list := rfc1035label.NewLabels()
	for _, d := range domains {
		d = strings.TrimSuffix(d, ".")
		if !slices.ContainsFunc(strings.Split(d, "."), func(l string) bool { return l == "" || len(l) > 63 }) {
			list.Labels = append(list.Labels, d)
		}
	}
	return list
}
