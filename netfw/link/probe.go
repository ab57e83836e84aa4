package link

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/socket"
	"golang.org/x/sys/unix"
)

// ProbeTarget is a guest behind a tap.
type ProbeTarget struct {
	MAC     net.HardwareAddr
	Addr    netip.Addr
	Gateway netip.Addr // the router's address in the guest's subnet
}

// Prober sends ARP requests to the guests of a namespace and collects their replies.
type Prober struct{ conn *socket.Conn }

// probeBuffer is the size of the receive buffer, which holds the replies of some thousand guests.
const probeBuffer = 8 << 20

func networkOrder(etherType uint16) uint16 {
	return binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, etherType))
}

func arpProtocol() uint16 { return networkOrder(unix.ETH_P_ARP) }

// NewProber opens a packet socket in the namespace, which needs CAP_NET_RAW. The caller closes the Prober.
func (n *Namespace) NewProber() (*Prober, error) {
	var conn *socket.Conn
	err := n.Do(func() (err error) {
		conn, err = socket.Socket(unix.AF_PACKET, unix.SOCK_DGRAM, int(arpProtocol()), "arp", nil)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("ARP socket in %s, which needs CAP_NET_RAW: %w", n.Name, err)
	}
	if err := conn.SetReadBuffer(probeBuffer); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return &Prober{conn}, nil
}

// Close closes the socket.
func (p *Prober) Close() error { return p.conn.Close() }

// Probe sends a request to each target, whose key is the link index of its tap. It returns the indexes of the taps on
// which the target replied within the timeout. A guest cannot reply for another guest, because the tap identifies it.
func (p *Prober) Probe(ctx context.Context, targets map[int]ProbeTarget, timeout time.Duration) (map[int]bool, error) {
	wait, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	for index, t := range targets {
		request, err := arp.NewPacket(arp.OperationRequest, RouterMAC[:], t.Gateway, t.MAC, t.Addr)
		if err != nil {
			return nil, fmt.Errorf("ARP request for %s: %w", t.Addr, err)
		}
		message, err := request.MarshalBinary()
		if err != nil {
			return nil, fmt.Errorf("ARP request for %s: %w", t.Addr, err)
		}
		to := &unix.SockaddrLinklayer{Protocol: arpProtocol(), Ifindex: index, Halen: uint8(len(t.MAC))}
		copy(to.Addr[:], t.MAC)
		_ = p.conn.Sendto(wait, message, 0, to) // it fails if the tap is gone or the guest does not read: no reply
	}
	replied := make(map[int]bool, len(targets))
	buf := make([]byte, 128)
	for len(replied) < len(targets) {
		n, from, err := p.conn.Recvfrom(wait, buf, 0)
		if err != nil && (wait.Err() != nil || errors.Is(err, context.DeadlineExceeded)) {
			break
		}
		if err != nil {
			return nil, fmt.Errorf("read ARP replies: %w", err)
		}
		var reply arp.Packet
		tap, ok := from.(*unix.SockaddrLinklayer)
		if !ok || reply.UnmarshalBinary(buf[:n]) != nil || reply.Operation != arp.OperationReply {
			continue
		}
		if t, asked := targets[tap.Ifindex]; asked && reply.SenderIP == t.Addr {
			replied[tap.Ifindex] = true
		}
	}
	return replied, ctx.Err()
}
