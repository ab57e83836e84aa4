//go:build system

package netfw_test

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// offloading is a guest behind a NAT gateway, and its latest connection to the outside.
type offloading struct {
	*guest
	n    *netfw.Network
	far  *link.Namespace
	ends [2]net.Conn // in the guest, and outside
}

const farPort = 80

func newOffloading(t *testing.T) *offloading {
	far, c := outside(t), newCloud(t, netfw.Config{})
	n := c.network("vpc-ba", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1")}
	return &offloading{guest: c.behindNAT(n), n: n, far: far}
}

// offloaded looks only for the latest connection. Earlier ones still retransmit, and may be offloaded again.
func (o *offloading) offloaded() bool {
	ports := binary.BigEndian.AppendUint32(nil, uint32(portOf(o.ends[0].LocalAddr()))<<16|farPort)
	return strings.Contains(shell(o.t, &link.Namespace{Name: "au-ba"}, "nft list map inet aureole offload_out"),
		fmt.Sprintf(". 0x%08x ", binary.NativeEndian.Uint32(ports)))
}

func (o *offloading) exchange(size int) {
	o.t.Helper()
	for k := range o.ends {
		testutil.Must(o.t, carry(o.ends[k], o.ends[1-k], make([]byte, size), testutil.Timeout))
	}
}

// connect opens a connection, and uses it until it is offloaded.
func (o *offloading) connect() {
	o.t.Helper()
	o.c.apply(o.n) // ends the offloads of earlier connections
	o.ends = connection(o.t, o.ns, o.far, outsideAddr, farPort)
	testutil.Eventually(o.t, "the connection is offloaded", func() bool { o.exchange(200_000); return o.offloaded() })
}

func portOf(a net.Addr) uint16 { return uint16(a.(*net.TCPAddr).Port) }

const flagRST, flagACK = 0x04, 0x10

// tcp4 returns a packet that must not be fragmented. The payload has an even length.
func tcp4(src, dst net.Addr, ttl, flags byte, seq uint32, payload string) []byte {
	p := syn(src.(*net.TCPAddr).IP.String(), dst.(*net.TCPAddr).IP.String(), portOf(src), portOf(dst), payload)
	p[6], p[8], p[10], p[11], p[33], p[36], p[37] = 0x40, ttl, 0, 0, flags, 0, 0
	binary.BigEndian.PutUint32(p[24:], seq)
	binary.BigEndian.PutUint16(p[10:], checksum(p[:20]))
	pseudo := binary.BigEndian.AppendUint16([]byte{0, netfw.TCP}, uint16(len(p)-20))
	binary.BigEndian.PutUint16(p[36:], checksum(slices.Concat(pseudo, p[12:])))
	return p
}

// frame returns a frame of the guest's connection.
func (o *offloading) frame(ttl, flags byte, seq uint32, payload string) []byte {
	return ether(routerMAC(), o.iface.MAC, 0x0800,
		tcp4(o.ends[0].LocalAddr(), o.ends[0].RemoteAddr(), ttl, flags, seq, payload))
}

// capture returns a raw socket, and a function that waits for the next packet with laneMark.
func capture(t *testing.T, ns *link.Namespace, protocol string) (c *net.IPConn, next func() []byte) {
	testutil.Must(t, ns.Do(func() (err error) { c, err = net.ListenIP("ip4:"+protocol, nil); return err }))
	t.Cleanup(func() { _ = c.Close() })
	testutil.Must(t, c.SetDeadline(time.Now().Add(testutil.Timeout)))
	return c, func() []byte {
		t.Helper()
		for buf := make([]byte, 2000); ; {
			if p := buf[:testutil.MustGet(c.Read(buf))(t)]; bytes.Contains(p, []byte(laneMark)) {
				return p
			}
		}
	}
}

func TestOffloadedPacketsLookLikeThoseOfTheGateway(t *testing.T) {
	o := newOffloading(t)
	neighbour := o.c.guest(o.n, "10.0.9.11", "sg-1")
	o.connect()
	raw, outside := capture(t, o.far, "tcp")
	_, inside := capture(t, o.ns, "tcp")
	_, icmp := capture(t, o.ns, "icmp")
	public, remote := o.ends[1].RemoteAddr(), o.ends[1].LocalAddr()

	// These must not arrive, and would do so before the following packets.
	forged := o.frame(64, flagACK, 0, laneMark)
	neighbour.send(forged)
	copy(forged[6:], neighbour.iface.MAC)
	neighbour.send(forged)
	o.send(forged)
	for ttl := byte(255); ttl > 4; ttl-- {
		o.send(o.frame(ttl, flagACK, 0, laneMark))
		if got, want := outside(), tcp4(public, remote, ttl-4, flagACK, 0, laneMark); !bytes.Equal(got, want) {
			t.Fatalf("a packet with the TTL %d arrived as %x, want %x", ttl, got, want)
		}
	}
	refusals := func() (all []string) {
		for ttl := byte(1); ttl <= 4; ttl++ {
			o.send(o.frame(ttl, flagACK, 0, laneMark))
		}
		o.send(o.frame(64, flagACK, 0, strings.Repeat(laneMark, 100)))
		for {
			const unreachable = 3
			p := icmp()
			all = append(all, fmt.Sprintf("ICMP %d/%d from %s about %x", p[20], p[21], net.IP(p[12:16]), p[40:52]))
			if p[20] == unreachable {
				return all
			}
		}
	}
	whileOffloaded := refusals()

	toGuest := func(flags byte, seq uint32) {
		testutil.MustGet(raw.WriteToIP(tcp4(remote, public, 64, flags, seq, laneMark)[20:],
			&net.IPAddr{IP: net.ParseIP(natPublic)}))(t)
	}
	testutil.MustGet(o.ends[1].Write([]byte(laneMark)))(t)
	last := inside()
	if last[8] != 60 {
		t.Errorf("a reply arrived with the TTL %d, want 60", last[8])
	}
	toGuest(flagRST, binary.BigEndian.Uint32(last[24:])+1<<30)
	toGuest(flagACK, 0)
	if inside()[33] == flagRST {
		t.Error("a reset with a guessed sequence number reached the guest")
	}

	o.c.apply(o.n)
	if want := refusals(); !slices.Equal(whileOffloaded, want) {
		t.Errorf("low TTLs and a long packet caused %q, want %q as without the offload", whileOffloaded, want)
	}
}

func TestOffloadedConnectionsAreCountedAndOutliveTheOffload(t *testing.T) {
	const size = 8 << 20 // more than any window that connection tracking has seen
	o := newOffloading(t)
	o.connect()
	traffic := func() netfw.Traffic { return testutil.MustGet(o.c.host.Traffic(t.Context(), o.n.ID))(t)[natInterface] }
	o.exchange(size)
	if found := testutil.MustGet(o.c.host.Verify(t.Context()))(t); len(found.Losses) > 0 {
		t.Errorf("Verify found %v, want nothing", found.Losses)
	}
	testutil.Must(t, o.c.host.Close())
	o.c.open()
	o.n.Interfaces[0].FlowLog = true
	o.c.apply(o.n)
	if o.offloaded() {
		t.Error("the offload of an earlier process has outlived Apply")
	}
	if got := traffic(); min(got.NAT.Bytes, got.NAT.ReplyBytes, got.BytesIn/2, got.BytesOut/2) < size ||
		got.Connections != 1 {
		t.Errorf("the gateway has %+v, want one connection with %d bytes or more in each direction", got, size)
	}
	for _, s := range testutil.MustGet(o.c.host.Interfaces(t.Context(), o.n.ID))(t) {
		if s.ID == natInterface && s.InBytes > size {
			t.Errorf("%d bytes passed the gateway's link, want most to skip it", s.InBytes)
		}
	}
	o.exchange(100_000)

	// Gigabytes later, the sequence number of a reset may seem to be an old one.
	o.n.Interfaces[0].FlowLog = false
	o.connect()
	_, outside := capture(t, o.far, "tcp")
	testutil.MustGet(o.ends[0].Write([]byte(laneMark)))(t)
	o.send(o.frame(64, flagRST, binary.BigEndian.Uint32(outside()[24:])+3<<30, laneMark))
	for outside()[33] != flagRST {
	}

	// The gateway gives a new connection from the same port another public port.
	o.connect()
	testutil.Must(t, errors.Join(o.ends[1].(*net.TCPConn).SetLinger(0), o.ends[1].Close()))
	if _, err := io.ReadAll(o.ends[0]); !errors.Is(err, unix.ECONNRESET) {
		t.Fatalf("after a reset the guest read %v, want ECONNRESET", err)
	}
	shell(t, o.ns, "echo %d %[1]d >/proc/sys/net/ipv4/ip_local_port_range", portOf(o.ends[0].LocalAddr()))
	listenIn(t, o.far, farPort)
	o.mustReach(outsideAddr + ":80")
}

func TestChangesApplyToOffloadedConnectionsAtOnce(t *testing.T) {
	o := newOffloading(t)
	all := []netfw.ACLEntry{{Rule: everywhere(), Allow: true}}
	o.n.ACLs = map[string]netfw.ACL{"subnet-1": {Ingress: all, Egress: all}, "subnet-9": {Ingress: all, Egress: all}}
	o.n.Routes["subnet-1"] = netfw.RouteTable{routeTo(netfw.InternetGateway, "", "0.0.0.0/0")}
	update := func(d netfw.Delta) { testutil.Must(t, o.c.host.Update(t.Context(), o.n.ID, d)) }
	deny := func(subnet string, ingress bool, peer string, to net.Addr) {
		port := int(portOf(to))
		acl := netfw.ACL{Ingress: all,
			Egress: []netfw.ACLEntry{{Rule: cidr(netfw.TCP, port, port, peer+"/32")}, all[0]}}
		if ingress {
			acl.Ingress, acl.Egress = acl.Egress, acl.Ingress
		}
		update(netfw.Delta{ACLs: map[string]netfw.ACL{subnet: acl}})
	}
	blackhole := func(subnet, to string) {
		update(netfw.Delta{Routes: map[string]netfw.RouteTable{
			subnet: {routeTo(netfw.Blackhole, "", to), o.n.Routes[subnet][0]}}})
	}
	for _, test := range []struct {
		name   string
		from   int // the end whose packets must not arrive
		change func()
	}{
		{"guest's ACL, out", 0, func() { deny("subnet-9", false, outsideAddr, o.ends[1].LocalAddr()) }},
		{"gateway's ACL, in", 0, func() { deny("subnet-1", true, o.ip(), o.ends[1].LocalAddr()) }},
		{"gateway's ACL, out", 0, func() { deny("subnet-1", false, outsideAddr, o.ends[1].LocalAddr()) }},
		{"gateway's ACL, replies in", 1, func() { deny("subnet-1", true, outsideAddr, o.ends[1].RemoteAddr()) }},
		{"gateway's ACL, replies out", 1, func() { deny("subnet-1", false, o.ip(), o.ends[0].LocalAddr()) }},
		{"guest's ACL, replies in", 1, func() { deny("subnet-9", true, outsideAddr, o.ends[0].LocalAddr()) }},
		{"guest's route", 0, func() { blackhole("subnet-9", outsideAddr+"/32") }},
		{"gateway's route", 0, func() { blackhole("subnet-1", outsideAddr+"/32") }},
		{"gateway's route back", 1, func() { blackhole("subnet-1", "10.0.9.0/24") }},
		{"public address", 0, func() {
			o.n.Interfaces[0].Addresses[0].Public = netip.MustParseAddr("203.0.113.10")
			o.c.apply(o.n)
		}},
	} {
		o.connect()
		test.change()
		for range 400 { // so that the connection is sampled again
			o.send(o.frame(64, flagACK, 0, ""))
		}
		if carry(o.ends[test.from], o.ends[1-test.from], []byte("x"), 50*time.Millisecond) == nil {
			t.Errorf("%s: offload: the connection still passes", test.name)
		}
		if test.name != "public address" && o.offloaded() {
			t.Errorf("%s: offload: the connection is still offloaded", test.name)
		}
	}
	for k, passes := range []uint64{4, 2} { // the gateway, the guest
		const size = 1 << 20
		o.connect()
		i := &o.n.Interfaces[k]
		i.FlowLog = true
		o.c.apply(o.n)
		o.exchange(size)
		var logged uint64
		for _, f := range testutil.MustGet(o.c.host.Flows(t.Context(), o.n.ID))(t)[i.ID].Flows {
			logged += f.Bytes
		}
		i.FlowLog = false
		if logged < passes*size {
			t.Errorf("%s: offload: the flow log has %d bytes, want %d or more", i.ID, logged, passes*size)
		}
	}
}
