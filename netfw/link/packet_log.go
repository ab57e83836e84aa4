package link

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"

	"github.com/mdlayher/netlink"
	"golang.org/x/net/ipv4"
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

// PacketLog receives the packets that the firewall copies to an NFLOG group.
type PacketLog struct{ conn *netlink.Conn }

// OpenPacketLog opens a group in the namespace of the calling thread. The caller closes the log.
func OpenPacketLog(group uint8) (*PacketLog, error) {
	conn, err := netlink.Dial(unix.NETLINK_NETFILTER, nil)
	if err != nil {
		return nil, err
	}
	settings, err := netlink.MarshalAttributes([]netlink.Attribute{
		{Type: logCommand, Data: []byte{logBind}},
		{Type: logMode, Data: append(binary.BigEndian.AppendUint32(nil, maxPacket), logCopyPacket, 0)},
		{Type: logThreshold, Data: binary.BigEndian.AppendUint32(nil, 1)},
	})
	// The request is not acknowledged, because packets could overtake the acknowledgement. serve reports a refusal.
	_, sendErr := conn.Send(netlink.Message{Header: netlink.Header{Type: logConfig, Flags: netlink.Request},
		Data: append([]byte{unix.AF_UNSPEC, unix.NFNETLINK_V0, 0, group}, settings...)})
	if err := errors.Join(err, sendErr, conn.SetReadBuffer(probeBuffer)); err != nil {
		return nil, errors.Join(fmt.Errorf("NFLOG: %w", err), conn.Close())
	}
	return &PacketLog{conn}, nil
}

// serve calls handle with each packet and the index of the link that it came by. Packets may be lost.
func (l *PacketLog) serve(handle func(index int, packet []byte)) error {
	for {
		messages, err := l.conn.Receive()
		// ENOBUFS only means that the socket's buffer overflowed and packets were lost.
		if err != nil && !errors.Is(err, unix.ENOBUFS) {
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
			handle(index, payload)
		}
	}
}

// ServeTCP calls handle with the source and destination of each packet, in a group that gets only TCP over IPv4. It
// always returns an error, even after Close.
func (l *PacketLog) ServeTCP(handle func(src, dst netip.AddrPort)) error {
	return l.serve(func(_ int, b []byte) {
		if h, err := ipv4.ParseHeader(b); err == nil && len(b) >= h.Len+4 {
			handle(netip.AddrPortFrom(fromIP(h.Src), binary.BigEndian.Uint16(b[h.Len:])),
				netip.AddrPortFrom(fromIP(h.Dst), binary.BigEndian.Uint16(b[h.Len+2:])))
		}
	})
}

// Close closes the socket.
func (l *PacketLog) Close() error { return l.conn.Close() }
