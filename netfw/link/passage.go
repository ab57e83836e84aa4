package link

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// ProbeLinks is the part of the names of ProbeForwarding's two links that follows the caller's prefix.
const ProbeLinks = "probe"

// forwardTimeout is how long a packet may take. The kernel usually forwards it before the write returns.
const forwardTimeout = time.Second

// Way is a direction and address family of forwarded guest traffic.
type Way struct{ Inbound, IPv6 bool }

func (w Way) String() string {
	text := "IPv4"
	if w.IPv6 {
		text = "IPv6"
	}
	if w.Inbound {
		return text + " to guests"
	}
	return text + " from guests"
}

// ProbeForwarding returns the directions and address families for which the host does not forward the first packet of a
// connection. It sends UDP packets through the host's netfilter hooks, between a link that looks like an uplink and a
// link that does not. Both are TUN devices that are removed when the call returns or the process exits, and no packet
// leaves the host. IPv6 is tried only if ipv6 is true and the host forwards it.
func ProbeForwarding(ctx context.Context, uplinks, others string, ipv6 bool) (blocked []Way, _ error) {
	forwards, err := setting(ipv6Forwarding)
	if err != nil {
		return nil, err
	}
	ipv6 = ipv6 && forwards != "" && forwards != "0"
	var random [3]byte // keeps the probes of several processes apart
	_, _ = rand.Read(random[:])
	// ends[0] plays the guests behind an uplink, and ends[1] the outside.
	var ends [2]probeEnd
	for k, prefix := range []string{uplinks, others} {
		// The addresses of the two ends differ only in the lowest bit of last.
		e, last := &ends[k], random[1]&^1|byte(k)
		// These addresses are reserved for benchmarks.
		e.addrs = []netip.Addr{netip.AddrFrom4([4]byte{198, 19, random[0], last})}
		if ipv6 {
			e.addrs = append(e.addrs, netip.AddrFrom16([16]byte{0x20, 1, 0, 2, 6: random[0], 7: last, 15: 1}))
		}
		if e.file, e.link, err = openTUN(fmt.Sprintf("%s%s%x", prefix, ProbeLinks, random[1:])); err != nil {
			return nil, err
		}
		defer e.file.Close()
		if err := e.setUp(k == 0); err != nil {
			return nil, fmt.Errorf("set up %s: %w", e.link.Attrs().Name, err)
		}
	}
	for family := range ends[0].addrs {
		for k := range ends {
			passed, err := ends[k].reaches(&ends[1-k], family)
			if err = errors.Join(err, ctx.Err()); err != nil {
				return nil, err
			}
			if !passed {
				blocked = append(blocked, Way{Inbound: k == 1, IPv6: family == 1})
			}
		}
	}
	return blocked, nil
}

func isProbe(l netlink.Link) bool { return strings.Contains(l.Attrs().Name, ProbeLinks) }

// probeEnd represents the machines behind one link.
type probeEnd struct {
	file  *os.File
	link  netlink.Link
	addrs []netip.Addr // an IPv4 address, and optionally an IPv6 address
}

// openTUN creates a TUN device that lasts while the file is open.
func openTUN(name string) (*os.File, netlink.Link, error) {
	tun := &netlink.Tuntap{LinkAttrs: netlink.NewLinkAttrs(), Mode: netlink.TUNTAP_MODE_TUN, NonPersist: true,
		Flags: netlink.TUNTAP_NO_PI | netlink.TUNTAP_TUN_EXCL, Queues: 1}
	tun.Name = name
	if err := netlink.LinkAdd(tun); err != nil {
		return nil, nil, fmt.Errorf("make %s: %w", name, err)
	}
	return tun.Fds[0], tun, nil
}

func (e *probeEnd) setUp(uplink bool) error {
	name := e.link.Attrs().Name
	err := errors.Join(set([]Sysctl{{forwardingPath(name), "1"}}), setIPv6(name, len(e.addrs) > 1),
		netlink.LinkSetUp(e.link))
	if uplink {
		err = errors.Join(err, joinUplinks(e.link))
	}
	for _, a := range e.addrs {
		err = errors.Join(err, netlink.RouteAdd(&netlink.Route{LinkIndex: e.link.Attrs().Index, Dst: hostIPNet(a)}))
	}
	return err
}

// reaches sends a packet to the other end, and reports whether the packet arrives.
func (e *probeEnd) reaches(to *probeEnd, family int) (bool, error) {
	src, dst := e.addrs[family], to.addrs[family]
	routes, err := netlink.RouteGetWithOptions(ip(dst),
		&netlink.RouteGetOptions{IifIndex: e.link.Attrs().Index, SrcAddr: ip(src)})
	if err != nil {
		return false, fmt.Errorf("route to %s: %w", dst, err)
	}
	if len(routes) != 1 || routes[0].LinkIndex != to.link.Attrs().Index {
		return false, fmt.Errorf("a routing rule on the host sends packets for %s elsewhere", dst)
	}
	token := []byte(rand.Text())
	if _, err := e.file.Write(datagram(src, dst, token)); err != nil {
		return false, err
	}
	if err := to.file.SetReadDeadline(time.Now().Add(forwardTimeout)); err != nil {
		return false, err
	}
	for buf := make([]byte, 1500); ; {
		switch n, err := to.file.Read(buf); {
		case errors.Is(err, os.ErrDeadlineExceeded):
			return false, nil
		case err != nil:
			return false, err
		case bytes.HasSuffix(buf[:n], token):
			return true, nil
		}
	}
}

// datagram returns an IP packet to the UDP port of the discard service. The length of the payload is even.
func datagram(src, dst netip.Addr, payload []byte) []byte {
	const hops = 2 // TTL that allows only one forwarding step
	size := byte(8 + len(payload))
	addrs := slices.Concat(src.AsSlice(), dst.AsSlice())
	// The UDP header: source port 49152, destination port 9, length and checksum.
	udp := append([]byte{0xc0, 0, 0, 9, 0, size, 0, 0}, payload...)
	sum := internetChecksum(slices.Concat(addrs, []byte{0, unix.IPPROTO_UDP, 0, size}, udp))
	// In UDP, a checksum of 0 means none, so 0 is sent as 0xffff.
	binary.BigEndian.PutUint16(udp[6:], cmp.Or(sum, 0xffff))
	if src.Is6() {
		return slices.Concat([]byte{0x60, 0, 0, 0, 0, size, unix.IPPROTO_UDP, hops}, addrs, udp)
	}
	header := append([]byte{0x45, 0, 0, 20 + size, 0, 0, 0, 0, hops, unix.IPPROTO_UDP, 0, 0}, addrs...)
	binary.BigEndian.PutUint16(header[10:], internetChecksum(header))
	return append(header, udp...)
}

func internetChecksum(b []byte) uint16 {
	var sum uint32
	for word := range slices.Chunk(b, 2) {
		sum += uint32(binary.BigEndian.Uint16(word))
	}
	sum = sum>>16 + sum&0xffff
	return ^uint16(sum + sum>>16)
}
