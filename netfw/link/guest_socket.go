package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"

	"github.com/mdlayher/netlink"
	"github.com/mdlayher/socket"
	"golang.org/x/sys/unix"
)

// From linux/netfilter/nfnetlink_log.h.
const (
	logConfig                         = unix.NFNL_SUBSYS_ULOG<<8 | 1
	logCommand, logMode, logThreshold = 1, 2, 5 // attributes of logConfig
	logBind, logCopyPacket            = 1, 2    // values of logCommand and logMode
	logInputLink, logPayload          = 4, 9    // attributes of a packet
	logHeader                         = 4       // bytes before the attributes
)

// maxPacket is the size of the largest Packet that is read.
const maxPacket = 1500

// GuestSocket exchanges packets with guests past the kernel's IPv6 stack, which would create a neighbour entry for each
// link-local address that a guest makes up. It receives what the firewall copies to an NFLOG group.
type GuestSocket struct {
	in  *netlink.Conn
	out *socket.Conn
}

// ListenToGuests opens a GuestSocket in the namespace of the calling thread. The caller closes it.
func ListenToGuests(group uint8) (*GuestSocket, error) {
	out, err := socket.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, 0, "guests", nil)
	if err != nil {
		return nil, fmt.Errorf("packet socket, which needs CAP_NET_RAW: %w", err)
	}
	in, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, errors.Join(err, out.Close())
	}
	settings, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: logCommand, Data: []byte{logBind}},
		{Type: logMode, Data: append(binary.BigEndian.AppendUint32(nil, maxPacket), logCopyPacket, 0)},
		{Type: logThreshold, Data: binary.BigEndian.AppendUint32(nil, 1)},
	})
	// The request is not acknowledged, because packets could overtake the acknowledgement. Serve reports a refusal.
	_, sendErr := in.Send(netlink.Message{Header: netlink.Header{Type: logConfig, Flags: netlink.Request},
		Data: append([]byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, group}, settings...)})
	s := &GuestSocket{in, out}
	if err := errors.Join(err, sendErr, in.SetReadBuffer(probeBuffer)); err != nil {
		return nil, errors.Join(fmt.Errorf("NFLOG: %w", err), s.Close())
	}
	return s, nil
}

// Serve calls handle with each packet and the link index of its tap. It always returns an error, also after Close.
func (s *GuestSocket) Serve(handle func(index int, p Packet)) error {
	for {
		messages, err := s.in.Receive()
		if err != nil && !errors.Is(err, unix.ENOBUFS) { // guests repeat what is lost
			return err
		}
		for _, m := range messages {
			attributes, _ := netlink.UnmarshalAttributes(m.Data[min(logHeader, len(m.Data)):])
			var index int
			var payload []byte
			for _, a := range attributes {
				switch a.Type {
				case logInputLink:
					index = int(binary.BigEndian.Uint32(a.Data))
				case logPayload:
					payload = a.Data
				}
			}
			if p, ok := parsePacket(payload); ok {
				handle(index, p)
			}
		}
	}
}

// Send sends a packet to the guest behind a tap. It does not wait, and treats a failure like a lost packet.
func (s *GuestSocket) Send(index int, to net.HardwareAddr, p Packet) { sendPacket(s.out, index, to, p) }

// Close closes the socket.
func (s *GuestSocket) Close() error { return errors.Join(s.in.Close(), s.out.Close()) }

func sendPacket(c *socket.Conn, index int, to net.HardwareAddr, p Packet) {
	if p.Dst.IsMulticast() {
		to = append(net.HardwareAddr{0x33, 0x33}, p.Dst.AsSlice()[12:]...)
	}
	at := &unix.SockaddrLinklayer{Protocol: networkOrder(unix.ETH_P_IPV6), Ifindex: index, Halen: uint8(len(to))}
	copy(at.Addr[:], to)
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.Sendto(int(fd), p.marshal(), 0, at) })
	}
}
