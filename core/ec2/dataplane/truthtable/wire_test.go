//go:build system

package truthtable

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// wire plays the guests and the internet, by writing and reading the frames of their taps.
type wire struct {
	ports    map[*nic]port // nil is the internet
	arrivals chan arrival
	sent     uint32 // the number of the last packet
}

type port struct {
	tap *os.File
	mac net.HardwareAddr
}

type arrival struct {
	at     *nic
	number uint32
	packet packet
}

// The payload of a packet is the marker and the packet's number.
const marker = "true"

// openTap opens or creates a tap. A nil namespace means that of the process.
func openTap(t testing.TB, ns *link.Namespace, name string) (tap *os.File) {
	request := testutil.MustGet(unix.NewIfreq(name))(t)
	request.SetUint16(unix.IFF_TAP | unix.IFF_NO_PI)
	open := func() error {
		fd, err := unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_CLOEXEC|unix.O_NONBLOCK, 0)
		err = errors.Join(err, unix.IoctlIfreq(fd, unix.TUNSETIFF, request))
		tap = os.NewFile(uintptr(fd), name)
		return err
	}
	if ns == nil {
		testutil.Must(t, open())
	} else {
		testutil.Must(t, ns.Do(open))
	}
	t.Cleanup(func() { _ = tap.Close() })
	return tap
}

// connect reads a tap until it is closed. A guest without the source check forwards what is not for itself.
func (w *wire) connect(t testing.TB, n *nic, tap *os.File, mac net.HardwareAddr) {
	w.ports[n] = port{tap, mac}
	var reading sync.WaitGroup
	t.Cleanup(func() { _ = tap.Close(); reading.Wait() })
	reading.Go(func() {
		buf := make([]byte, 2000)
		for size, err := tap.Read(buf); err == nil; size, err = tap.Read(buf) {
			switch a, ok := parseFrame(buf[:size]); {
			case !ok:
			case n != nil && n.noCheck && !n.has(a.packet.dst.Addr()):
				_, _ = tap.Write(slices.Concat(link.RouterMAC[:], mac, buf[12:size]))
			default:
				a.at = n
				w.arrivals <- a
			}
		}
	})
}

// send returns the number of the packet.
func (w *wire) send(t testing.TB, from *nic, p packet) uint32 {
	w.sent++
	testutil.MustGet(w.ports[from].tap.Write(frame(w.ports[from].mac, p, w.sent)))(t)
	return w.sent
}

func be16(n int) []byte { return []byte{byte(n >> 8), byte(n)} }

func checksum(parts ...[]byte) []byte {
	sum := 0
	for word := range slices.Chunk(slices.Concat(parts...), 2) {
		sum += int(binary.BigEndian.Uint16(word))
	}
	return be16(0xffff - sum%0xffff)
}

// frame encodes a SYN or its SYN-ACK, a datagram, or an echo or its reply.
func frame(from net.HardwareAddr, p packet, number uint32) []byte {
	addrs := slices.Concat(p.src.Addr().AsSlice(), p.dst.Addr().AsSlice())
	body, sumAt := slices.Concat(be16(int(p.src.Port())), be16(int(p.dst.Port()))), 16
	switch {
	case p.protocol == tcp && p.reply:
		body = append(body, 0, 0, 0, 1, 0, 0, 0, 2, 0x50, 0x12, 0xff, 0xff, 0, 0, 0, 0)
	case p.protocol == tcp:
		body = append(body, 0, 0, 0, 1, 0, 0, 0, 0, 0x50, 0x02, 0xff, 0xff, 0, 0, 0, 0)
	case p.protocol == udp:
		body, sumAt = append(body, 0, 16, 0, 0), 6
	default:
		body, sumAt = []byte{byte(p.icmpType()), 0, 0, 0, body[0], body[1], 0, 1}, 2
	}
	body = binary.BigEndian.AppendUint32(append(body, marker...), number)
	pseudo := slices.Concat(addrs, be16(p.protocol), be16(len(body)))
	if p.protocol == icmp {
		pseudo = nil
	}
	copy(body[sumAt:], checksum(pseudo, body))
	header := slices.Concat([]byte{0x86, 0xdd, 0x60, 0, 0, 0, 0, byte(len(body)), byte(p.protocol), 64}, addrs)
	if p.src.Addr().Is4() {
		header = slices.Concat([]byte{8, 0, 0x45, 0, 0, byte(20 + len(body)), 0, 0, 0, 0, 64, byte(p.protocol), 0, 0},
			addrs)
		copy(header[12:], checksum(header[2:]))
	}
	return slices.Concat(link.RouterMAC[:], from, header, body)
}

// parseFrame decodes the result of frame, except for reply. An echo has its id as both ports.
func parseFrame(f []byte) (a arrival, ok bool) {
	if len(f) < 50 || string(f[len(f)-8:len(f)-4]) != marker {
		return a, false
	}
	protocol, addrs, body := f[23], f[26:34], f[34:]
	if f[12] == 0x86 {
		protocol, addrs, body = f[20], f[22:54], f[54:]
	}
	a.number, a.packet.protocol = binary.BigEndian.Uint32(f[len(f)-4:]), int(protocol)
	ok = len(body) <= 28 // a longer one is an ICMP error that quotes a packet
	if !a.packet.hasPorts() {
		body = slices.Repeat(body[4:6], 2)
	}
	for k, end := range []*netip.AddrPort{&a.packet.src, &a.packet.dst} {
		addr, _ := netip.AddrFromSlice(addrs[k*len(addrs)/2:][:len(addrs)/2])
		*end = netip.AddrPortFrom(addr, binary.BigEndian.Uint16(body[2*k:]))
	}
	return a, ok
}
