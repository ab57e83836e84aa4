package link

import (
	"errors"
	"fmt"
	"net"

	"github.com/mdlayher/socket"
	"golang.org/x/sys/unix"
)

// GuestSocket exchanges packets with guests, bypassing the kernel's IPv6 stack, which would create a neighbour entry
// for each link-local address that a guest makes up. It receives what the firewall copies to an NFLOG group.
type GuestSocket struct {
	in  *PacketLog
	out *socket.Conn
}

// ListenToGuests opens a GuestSocket in the namespace of the calling thread. The caller closes it.
func ListenToGuests(group uint8) (*GuestSocket, error) {
	out, err := socket.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, 0, "guests", nil)
	if err != nil {
		return nil, fmt.Errorf("packet socket, which needs CAP_NET_RAW: %w", err)
	}
	in, err := OpenPacketLog(group)
	if err != nil {
		return nil, errors.Join(err, out.Close())
	}
	return &GuestSocket{in, out}, nil
}

// Serve calls handle with each packet and the link index of its tap. It always returns an error, even after Close.
func (s *GuestSocket) Serve(handle func(index int, p Packet)) error {
	return s.in.serve(func(index int, packet []byte) {
		if p, ok := parsePacket(packet); ok {
			handle(index, p)
		}
	})
}

// Send sends a packet to the guest behind a tap. It does not wait, and treats a failure like a lost packet.
func (s *GuestSocket) Send(index int, to net.HardwareAddr, p Packet) { sendPacket(s.out, index, to, p) }

// Close closes the socket.
func (s *GuestSocket) Close() error { return errors.Join(s.in.Close(), s.out.Close()) }

func sendPacket(c *socket.Conn, index int, to net.HardwareAddr, p Packet) {
	if p.Dst.IsMulticast() {
		// An IPv6 multicast MAC is 33:33 and the last four bytes of the address (RFC 2464).
		to = append(net.HardwareAddr{0x33, 0x33}, p.Dst.AsSlice()[12:]...)
	}
	at := &unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_IPV6), Ifindex: index, Halen: uint8(len(to))}
	copy(at.Addr[:], to)
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.Sendto(int(fd), p.marshal(), 0, at) })
	}
}
