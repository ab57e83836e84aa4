// Package ntp is the time server of a network. It serves the clock of the host, by which the server also checks the
// dates of signatures.
//
// It responds only to requests of clients (RFC 4330), and never with more bytes than it got. It keeps no state. The
// socket must be made by Listen inside the network's namespace. The package does not know how the host's clock is set.
package ntp

import (
	"context"
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"time"
)

// Port is the UDP port of NTP.
const Port = 123

const (
	packetSize             = 48
	modeClient, modeServer = 3, 4
	// The source of the host's time is unknown, so the server presents itself as NTP daemons do with a local clock.
	stratum    = 10
	localClock = "\x7f\x7f\x01\x01"
	precision  = 256 - 20 // 2^-20 s, as a signed byte
	// unixEpoch is the year 1970 in NTP's seconds.
	unixEpoch = 2_208_988_800
)

// Listen returns the socket of a server. Call it inside the network's namespace.
func Listen(ctx context.Context, at netip.Addr) (net.PacketConn, error) {
	return new(net.ListenConfig).ListenPacket(ctx, "udp", netip.AddrPortFrom(at, Port).String())
}

// Serve handles requests until the socket is closed. allow reports whether a guest may send another packet.
func Serve(conn net.PacketConn, allow func(net.Addr) bool) error {
	request := make([]byte, packetSize) // extensions are cut off
	for {
		n, from, err := conn.ReadFrom(request)
		received := time.Now()
		if errors.Is(err, net.ErrClosed) {
			return nil
		} else if err != nil {
			return err
		}
		version, mode := request[0]>>3&7, request[0]&7
		if !allow(from) || n < packetSize || mode != modeClient || version < 1 || version > 4 {
			continue
		}
		r := make([]byte, 0, packetSize)
		r = append(r, version<<3|modeServer, stratum, request[2], precision) // echo the client's poll interval
		r = append(r, make([]byte, 8)...)                                    // delay and dispersion
		r = appendTime(append(r, localClock...), received.Add(-time.Second)) // when the clock was last set
		r = append(r, request[40:]...)                                       // when the client sent the request
		r = appendTime(appendTime(r, received), time.Now())
		_, _ = conn.WriteTo(r, from) // on failure the client retries
	}
}

// appendTime appends a timestamp. Its seconds wrap around in 2036, as the protocol intends.
func appendTime(b []byte, t time.Time) []byte {
	return binary.BigEndian.AppendUint64(b, uint64(t.Unix()+unixEpoch)<<32|uint64(t.Nanosecond())<<32/1e9)
}
