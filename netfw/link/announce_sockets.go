package link

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/socket"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"
)

// announceSocket speaks ARP or neighbour discovery on one link. A failure to send is treated like a lost packet.
type announceSocket interface {
	// read waits for a message. For a request, it returns the address and a function that replies. For another host's
	// announcement, it returns only the address, and for anything else, or after an error, nothing.
	read(ctx context.Context) (addr netip.Addr, reply func())
	announce(addr netip.Addr)
	Close() error
}

type arpSocket struct{ *arp.Client }

func listenARP(l *net.Interface) (announceSocket, error) {
	c, err := arp.Dial(l)
	return arpSocket{c}, err
}

func (s arpSocket) read(context.Context) (netip.Addr, func()) {
	p, _, err := s.Read()
	switch {
	case err != nil, p.Operation != arp.OperationRequest, bytes.Equal(p.SenderHardwareAddr, s.HardwareAddr()):
		return netip.Addr{}, nil
	// A gratuitous ARP: another host announces the address.
	case p.SenderIP == p.TargetIP:
		return p.TargetIP, nil
	}
	return p.TargetIP, func() { _ = s.Reply(p, s.HardwareAddr(), p.TargetIP) }
}

func (s arpSocket) announce(addr netip.Addr) {
	if p, err := arp.NewPacket(arp.OperationRequest, s.HardwareAddr(), addr, make([]byte, 6), addr); err == nil {
		_ = s.WriteTo(p, bytes.Repeat([]byte{0xff}, 6))
	}
}

type discoverySocket struct {
	*socket.Conn
	link *net.Interface
}

func listenDiscovery(l *net.Interface) (announceSocket, error) {
	c, err := socket.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, 0, "neighbour discovery", nil)
	if err != nil {
		return nil, err
	}
	// Accept only neighbour solicitations and advertisements. Byte 6 is the IPv6 next header field.
	filter, err := bpf.Assemble([]bpf.Instruction{
		bpf.LoadAbsolute{Off: 6, Size: 1}, bpf.JumpIf{Val: unix.IPPROTO_ICMPV6, SkipFalse: 4},
		bpf.LoadAbsolute{Off: ipv6.HeaderLen, Size: 1},
		bpf.JumpIf{Val: uint32(ipv6.ICMPTypeNeighborSolicitation), SkipTrue: 1},
		bpf.JumpIf{Val: uint32(ipv6.ICMPTypeNeighborAdvertisement), SkipFalse: 1},
		bpf.RetConstant{Val: maxPacket}, bpf.RetConstant{},
	})
	// A delegated prefix has addresses in every solicited-node group.
	err = errors.Join(err, c.SetBPF(filter), c.SetsockoptPacketMreq(unix.SOL_PACKET, unix.PACKET_ADD_MEMBERSHIP,
		&unix.PacketMreq{Ifindex: int32(l.Index), Type: unix.PACKET_MR_ALLMULTI}),
		c.Bind(&unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_IPV6), Ifindex: l.Index}))
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return discoverySocket{c, l}, nil
}

func (s discoverySocket) read(ctx context.Context) (netip.Addr, func()) {
	buf := make([]byte, maxPacket)
	n, from, _ := s.Recvfrom(ctx, buf, 0)
	p, ok := parsePacket(buf[:max(n, 0)])
	sender, _ := from.(*unix.SockaddrLinklayer)
	switch {
	// Ignore invalid packets, duplicate address detection (which has no source address) and this host's own packets.
	case !ok, sender == nil, p.Src.IsUnspecified(), bytes.Equal(sender.Addr[:6], s.link.HardwareAddr):
		return netip.Addr{}, nil
	case p.Is(ipv6.ICMPTypeNeighborAdvertisement):
		return p.Target(), nil
	}
	return p.Target(), func() { s.advertise(p.Target(), p.Src, sender.Addr[:6]) }
}

func (s discoverySocket) announce(addr netip.Addr) {
	s.advertise(addr, netip.IPv6LinkLocalAllNodes(), nil)
}

func (s discoverySocket) advertise(addr, to netip.Addr, mac net.HardwareAddr) {
	sendPacket(s.Conn, s.link.Index, mac, NeighbourAdvertisement(addr, s.link.HardwareAddr, to))
}

// EnsureProxies makes the kernel reply to ARP requests for the IPv4 addresses in want, on the links with the given
// indexes. It removes the other entries for which stale returns true.
func EnsureProxies(want map[netip.Addr]int, stale func(netip.Addr) bool) error {
	have, err := netlink.NeighProxyList(0, netlink.FAMILY_V4)
	present := map[netip.Addr]bool{}
	for _, e := range have {
		if a := fromIP(e.IP); want[a] == e.LinkIndex {
			present[a] = true
		} else if stale(a) {
			err = errors.Join(err, netlink.NeighDel(&e))
		}
	}
	for a, index := range want {
		if a.Is4() && !present[a] {
			err = errors.Join(err, netlink.NeighSet(&netlink.Neigh{LinkIndex: index, IP: ip(a),
				Flags: netlink.NTF_PROXY}))
		}
	}
	if err != nil {
		return fmt.Errorf("proxy ARP: %w", err)
	}
	return nil
}
