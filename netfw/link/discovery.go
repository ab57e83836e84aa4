package link

import (
	"encoding/binary"
	"net"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/ipv6"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// Packet is an IPv6 packet without extension headers that stays on its link: neighbour discovery (RFC 4861) or DHCPv6.
type Packet struct {
	Src, Dst netip.Addr
	Protocol byte   // ICMPv6 or UDP
	Payload  []byte // with the header of Protocol, so at least 8 bytes
}

const (
	transportHeader = 8
	// onLinkHops is the hop limit which proves that no router has forwarded a packet.
	onLinkHops = 255
)

func parsePacket(b []byte) (Packet, bool) {
	h, err := ipv6.ParseHeader(b)
	if err != nil || h.PayloadLen < transportHeader || h.PayloadLen > len(b)-ipv6.HeaderLen {
		return Packet{}, false
	}
	p := Packet{netip.AddrFrom16([16]byte(h.Src)), netip.AddrFrom16([16]byte(h.Dst)), byte(h.NextHeader),
		b[ipv6.HeaderLen:][:h.PayloadLen]}
	return p, p.Protocol == unix.IPPROTO_UDP || p.Protocol == unix.IPPROTO_ICMPV6 && h.HopLimit == onLinkHops
}

// marshal returns the packet with its checksum, which is zero in Payload.
func (p Packet) marshal() []byte {
	size := len(p.Payload)
	b := slices.Concat([]byte{ipv6.Version << 4, 0, 0, 0, byte(size >> 8), byte(size), p.Protocol, onLinkHops},
		p.Src.AsSlice(), p.Dst.AsSlice(), p.Payload)
	// Compute the Internet checksum over the pseudo-header and payload. at is the checksum's offset in the ICMPv6 or
	// UDP header.
	sum, at := size+int(p.Protocol), 2
	for k, c := range b[8:] {
		sum += int(c) << (8 * (1 - k%2))
	}
	if p.Protocol == unix.IPPROTO_UDP {
		at = 6
	}
	binary.BigEndian.PutUint16(b[ipv6.HeaderLen+at:], uint16(0xffff-sum%0xffff))
	return b
}

// Is reports whether the packet is an ICMPv6 message of a type.
func (p Packet) Is(t ipv6.ICMPType) bool {
	return p.Protocol == unix.IPPROTO_ICMPV6 && p.Payload[0] == byte(t)
}

// Target returns the address that a neighbour solicitation or advertisement is about, or the zero value.
func (p Packet) Target() netip.Addr {
	if len(p.Payload) < transportHeader+net.IPv6len {
		return netip.Addr{}
	}
	return netip.AddrFrom16([16]byte(p.Payload[transportHeader:]))
}

// Data returns the payload after the UDP header, or nil for ICMPv6.
func (p Packet) Data() []byte {
	if p.Protocol != unix.IPPROTO_UDP {
		return nil
	}
	return p.Payload[transportHeader:]
}

// Reply returns the router's reply to a UDP packet.
func (p Packet) Reply(data []byte) Packet {
	// Swap the source and destination ports. marshal fills in the checksum.
	header := binary.BigEndian.AppendUint16(slices.Concat(p.Payload[2:4], p.Payload[:2]),
		uint16(transportHeader+len(data)))
	return Packet{constraint.LinkLocalRouter(), p.Src, unix.IPPROTO_UDP, slices.Concat(header, []byte{0, 0}, data)}
}

// Options of neighbour discovery. Each is followed by its length in units of 8 bytes.
const optionSourceMAC, optionTargetMAC, optionMTU = 1, 2, 5

// NeighbourAdvertisement returns a message that advertises mac, a router, as the link-layer address of target. The
// message is unsolicited if to is a multicast address.
func NeighbourAdvertisement(target netip.Addr, mac net.HardwareAddr, to netip.Addr) Packet {
	const router, solicited, override = 0x80, 0x40, 0x20
	header := []byte{byte(ipv6.ICMPTypeNeighborAdvertisement), 0, 0, 0, router | override, 0, 0, 0}
	if !to.IsMulticast() {
		header[4] |= solicited
	}
	return Packet{target, to, unix.IPPROTO_ICMPV6,
		slices.Concat(header, target.AsSlice(), []byte{optionTargetMAC, 1}, mac)}
}

// RouterAdvertisement returns the message that makes the router a guest's default router for a time, up to 18 hours,
// and refers the guest to DHCPv6. No prefix is on-link.
func RouterAdvertisement(lifetime time.Duration, mtu int) Packet {
	// The router's MAC never changes, so guests may trust their neighbour entries for the longest time allowed.
	const hopLimit, managed, reachable = 64, 0x80, time.Hour
	b := []byte{byte(ipv6.ICMPTypeRouterAdvertisement), 0, 0, 0, hopLimit, managed}
	b = binary.BigEndian.AppendUint16(b, uint16(lifetime.Seconds()))
	b = binary.BigEndian.AppendUint32(b, uint32(reachable.Milliseconds()))
	b = binary.BigEndian.AppendUint32(b, 0) // the guest keeps its time between retransmissions
	b = append(append(b, optionSourceMAC, 1), RouterMAC[:]...)
	b = binary.BigEndian.AppendUint32(append(b, optionMTU, 1, 0, 0), uint32(mtu))
	return Packet{constraint.LinkLocalRouter(), netip.IPv6LinkLocalAllNodes(), unix.IPPROTO_ICMPV6, b}
}
