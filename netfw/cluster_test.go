//go:build system

package netfw_test

import (
	"bytes"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/tunnel"
)

// connection returns both ends of a TCP connection, which is dialled at a host address of the namespace to.
func connection(t testing.TB, from, to *link.Namespace, host string, port int) (ends [2]net.Conn) {
	t.Helper()
	var l net.Listener
	testutil.Must(t, to.Do(func() (err error) { l, err = net.Listen("tcp4", fmt.Sprintf(":%d", port)); return err }))
	defer func() { _ = l.Close() }()
	testutil.Must(t, from.Do(func() (err error) {
		if ends[0], err = net.DialTimeout("tcp", net.JoinHostPort(host, fmt.Sprint(port)), 30*time.Second); err == nil {
			ends[1], err = l.Accept()
		}
		return err
	}))
	t.Cleanup(func() { _, _ = ends[0].Close(), ends[1].Close() })
	for _, c := range ends { // a keepalive probe would make a host track a forgotten connection again
		testutil.Must(t, c.(*net.TCPConn).SetKeepAlive(false))
	}
	return ends
}

// carry sends data from one end of a connection, and reads it at the other.
func carry(from, to net.Conn, data []byte, within time.Duration) error {
	_, _ = from.SetDeadline(time.Now().Add(within)), to.SetDeadline(time.Now().Add(within))
	var both errgroup.Group
	both.Go(func() error { _, err := from.Write(data); return err })
	both.Go(func() error { _, err := io.CopyN(io.Discard, to, int64(len(data))); return err })
	return both.Wait()
}

func TestGroupsAcrossHosts(t *testing.T) {
	r := newRegion(t, Call{Masquerade: true})
	r.groups = append(r.groups, openGroup("sg-2"),
		netfw.Group{
			ID: "sg-web", Ingress: []netfw.Rule{
				fromGroup(netfw.TCP, 80, 80, "sg-1"), fromGroup(netfw.TCP, 90, 90, "sg-1"),
			},
		})
	web := r.guest(0, "vpc-1", "10.0.0.10", "", "sg-web")
	friend := r.guest(1, "vpc-1", "10.0.0.11", "", "sg-1")
	stranger := r.guest(2, "vpc-1", "10.0.0.12", "", "sg-2")
	seenAs(t, friend.ns, "10.0.0.10:80", "10.0.0.11")
	seenAs(t, stranger.ns, "10.0.0.11:80", "10.0.0.12")
	// web has no egress rule
	closed(t, connectionPath{friend.ns, "10.0.0.10:81"}, connectionPath{stranger.ns, "10.0.0.10:80"},
		connectionPath{web.ns, "10.0.0.11:80"})

	// The same addresses in another network.
	twin := r.guest(1, "vpc-2", "10.0.0.11", "", "sg-1")
	r.guest(0, "vpc-2", "10.0.0.10", "", "sg-1")
	seenAs(t, twin.ns, "10.0.0.10:81", "10.0.0.11")
	closed(t, connectionPath{twin.ns, "10.0.0.12:80"}, connectionPath{friend.ns, "10.0.0.10:81"})

	// These guests use an MTU of 1,500 bytes, like guests that were started on a single host.
	ends := connection(t, friend.ns, web.ns, "10.0.0.10", 90)
	testutil.Must(t, carry(ends[0], ends[1], make([]byte, 1<<20), 30*time.Second))
	testutil.Must(t, carry(ends[1], ends[0], make([]byte, 1<<20), 30*time.Second))
	if output := stranger.dhcp(); !strings.Contains(output, "mtu=1450") {
		t.Errorf("DHCP: %s", output)
	}
	if output := in(t, friend.ns, "busybox", "nslookup", "-type=a", "ip-10-0-0-12.internal",
		"10.0.0.2"); !strings.Contains(output, "10.0.0.12") {
		t.Errorf("DNS: %s", output)
	}

	// Packets pass while the process is down. The next process keeps the connections and applies the changes that it
	// missed.
	r.hosts[0].kill()
	seenAs(t, friend.ns, "10.0.0.10:80", "10.0.0.11")
	r.guests = []*clusterGuest{web, friend}
	r.hosts[0].start()
	r.apply()
	testutil.Must(t, carry(ends[1], ends[0], []byte("still"), 30*time.Second))
	if left := r.hosts[0].inside("vpc-1", "ip route; ip neigh; bridge fdb; nft list ruleset"); strings.Contains(left,
		"10.0.0.12") || strings.Contains(left, "10.0.0.3") {
		t.Errorf("a guest that is gone has left:\n%s", left)
	}

	// Another interface with the same address inherits no connection.
	r.guests = r.guests[:1]
	r.place(1, "vpc-1", "10.0.0.11", "", "sg-2")
	if flows := web.host.call("Connections",
		Call{Network: "vpc-1", Interface: web.iface.ID}).Connections; len(flows) > 0 {
		t.Errorf("connections are left: %v", flows)
	}
}

// inject sends a VXLAN packet of vpc-1 for a guest's UDP port 7, which claims to be from a host and a source address.
func inject(t *testing.T, from *link.Namespace, claimed *testHost, source string, to *clusterGuest, text string) {
	t.Helper()
	frame := udp(link.HostMAC(claimed.addr), link.HostMAC(to.host.addr), source, to.ip(), 7, 7, text)
	sendUDP(t, from, netip.AddrPortFrom(to.host.addr, netfw.OverlayPort).String(),
		append([]byte{8, 0, 0, 0, 0, 0, 1, 0}, frame...))
}

func sendUDP(t *testing.T, from *link.Namespace, to string, data []byte) {
	t.Helper()
	testutil.Must(t, from.Do(func() error {
		c, err := net.Dial("udp", to)
		if err != nil {
			return err
		}
		defer func() { _ = c.Close() }()
		_, err = c.Write(data)
		return err
	}))
}

// inbox returns a function that reads the next datagram for a guest's UDP port 7, or nothing.
func (g *guest) inbox() func(within time.Duration) string {
	var c net.PacketConn
	testutil.Must(g.t, g.ns.Do(func() (err error) { c, err = net.ListenPacket("udp4", ":7"); return err }))
	g.t.Cleanup(func() { _ = c.Close() })
	return func(within time.Duration) string {
		buf := make([]byte, 100)
		_ = c.SetDeadline(time.Now().Add(within))
		n, _, _ := c.ReadFrom(buf)
		return string(buf[:n])
	}
}

func TestForgedSourcesFromOtherHosts(t *testing.T) {
	r := newRegion(t, Call{Masquerade: true})
	victim := r.guest(0, "vpc-1", "10.0.0.10", "203.0.113.5", "sg-1")
	owner := r.place(1, "vpc-1", "10.0.0.11", "", "sg-1")
	third := r.place(2, "vpc-1", "10.0.0.12", "", "sg-1")
	tenant := r.guest(1, "vpc-2", "10.1.0.10", "203.0.113.9", "sg-1")
	next := victim.inbox()
	expect := func(want string) {
		t.Helper()
		if got := next(30 * time.Second); got != want {
			t.Fatalf("arrived: %q, want %q", got, want)
		}
	}
	inject(t, owner.host.ns, owner.host, owner.ip(), victim, "true")
	expect("true")

	// A guest can reach only the same services on other hosts as on its own host.
	listenIn(t, victim.host.ns, 9000)
	listenIn(t, victim.host.ns, 22)
	seenAs(t, tenant.ns, "10.0.0.1:9000", "10.0.0.2")
	shell(t, victim.host.ns, "ip addr add 10.0.0.101/24 dev eth0")
	seenAs(t, tenant.ns, "10.0.0.101:22", "10.0.0.2")
	victim.host.further = []netip.Addr{netip.MustParseAddr("10.0.0.101")}
	r.apply()
	closed(t, connectionPath{tenant.ns, "10.0.0.1:22"}, connectionPath{tenant.ns, "10.0.0.101:22"},
		connectionPath{tenant.ns, "10.0.0.101:9000"})

	inject(t, third.host.ns, third.host, owner.ip(), victim, "a host with an address of another")
	inject(t, third.host.ns, owner.host, owner.ip(), victim, "a host with the MAC of another")
	inject(t, owner.host.ns, owner.host, "10.0.0.99", victim, "an address of nobody")
	inject(t, r.lan, owner.host, owner.ip(), victim, "a machine that is no host")
	inject(t, tenant.ns, owner.host, owner.ip(), victim, "a guest that is masqueraded as the right host")
	third.send(udp(third.iface.MAC, routerMAC(), owner.ip(), victim.ip(), 7, 7, "a guest with an address of another"))
	sendUDP(t, third.host.ns, "203.0.113.5:7", []byte("to the public address, from one that is the network's"))
	testutil.Eventually(t, "forged packets are counted", func() bool {
		return strings.Contains(victim.host.inside("vpc-1", "nft list set inet aureole spoofed"),
			`"overlay" counter packets 2 `) &&
			strings.Contains(shell(t, victim.host.ns, "nft list ruleset"), "counter packets 2 ")
	})
	if got := next(brief); got != "" {
		t.Errorf("arrived: %s", got)
	}

	third.iface.AnySource = true
	r.apply()
	third.send(udp(third.iface.MAC, routerMAC(), "192.0.2.1", victim.ip(), 7, 7, "without the source check"))
	expect("without the source check")
}

func TestPublicAddressesFollowTheirInterfaces(t *testing.T) {
	r := newRegion(t, Call{Masquerade: true})
	const public = "203.0.113.5"
	var holders []*clusterGuest
	for k := range r.hosts {
		holders = append(holders, r.guest(k, "vpc-1", fmt.Sprintf("10.1.0.1%d", k), "", "sg-1"))
		holders[k].listen(100 + k)
	}
	caller := r.guest(2, "vpc-2", "10.1.0.10", "203.0.113.9", "sg-1")
	// The external client never repeats its ARP request, so only an announcement updates its cache.
	shell(t, r.lan, "echo 3600000 > /proc/sys/net/ipv4/neigh/br0/base_reachable_time_ms; "+
		"echo 3600 > /proc/sys/net/ipv4/neigh/br0/delay_first_probe_time")
	for k, g := range holders {
		if k == 2 {
			r.hosts[1].kill() // while it has the address
		}
		g.iface.Addresses[0].Public = netip.MustParseAddr(public)
		began := time.Now()
		r.apply()
		at := fmt.Sprintf("%s:%d", public, 100+k)
		seenAs(t, r.lan, at, farAddr)
		t.Logf("reached on host %d after %v", k, time.Since(began))
		seenAs(t, caller.ns, at, "203.0.113.9")
		seenAs(t, r.hosts[0].ns, at, "10.0.0.1")
		g.iface.Addresses[0].Public = netip.Addr{}
	}
	shell(t, r.lan, "ip neigh flush dev br0")
	seenAs(t, r.lan, public+":102", farAddr)
	shell(t, r.lan, "ip route replace 203.0.113.0/24 via 10.0.0.1 src %s", farAddr)
	seenAs(t, r.lan, public+":102", farAddr)
}

func TestHostThatIsCutOffYieldsAnAddress(t *testing.T) {
	r := newRegion(t, Call{Masquerade: true})
	former := r.guest(0, "vpc-1", "10.1.0.10", "203.0.113.5", "sg-1")
	seenAs(t, r.lan, "203.0.113.5:80", farAddr)
	former.host.cut, r.guests = true, nil
	r.place(1, "vpc-1", "10.1.0.11", "203.0.113.5", "sg-1")
	testutil.Eventually(t, "only one host replies", func() bool {
		return strings.Contains(shell(t, r.lan, "busybox arping -c 1 -w 1 -I br0 203.0.113.5 || true"),
			"Received 1 response")
	})
}

// After each move, the side that accepted a connection sends first. No security group would let that side open a new
// connection.
func TestConnectionsOutliveMoves(t *testing.T) {
	for _, masquerade := range []bool{true, false} {
		t.Run(fmt.Sprint("masquerade=", masquerade), func(t *testing.T) {
			r := newRegion(t, Call{Masquerade: masquerade})
			only := []netfw.Rule{cidr(netfw.TCP, 90, 90, "0.0.0.0/0")}
			r.groups = []netfw.Group{{ID: "sg-1", Ingress: only, Egress: only}}
			g := r.guest(0, "vpc-1", "10.1.0.9", "203.0.113.5", "sg-1")
			all := map[string][2]net.Conn{"from outside": connection(t, r.lan, g.ns, "203.0.113.5", 90)}
			if !masquerade {
				all["to outside"] = connection(t, g.ns, r.lan, farAddr, 90)
			}
			for k := range r.hosts {
				public := fmt.Sprintf("203.0.113.1%d", k)
				peer := r.guest(k, "vpc-1", fmt.Sprintf("10.1.0.1%d", k), public, "sg-1")
				all["from "+peer.ip()] = connection(t, peer.ns, g.ns, g.ip(), 90)
				all["to "+peer.ip()] = connection(t, g.ns, peer.ns, peer.ip(), 90)
				all["from "+public] = connection(t, peer.ns, g.ns, "203.0.113.5", 90)
				all["to "+public] = connection(t, g.ns, peer.ns, public, 90)
				all["from host "+peer.host.addr.String()] = connection(t, peer.host.ns, g.ns, "203.0.113.5", 90)
			}
			talk := func() {
				for name, ends := range all {
					for _, from := range []int{1, 0} {
						if err := carry(ends[from], ends[1-from], make([]byte, 200_000), 30*time.Second); err != nil {
							t.Fatalf("on %s, %s: %v", g.host.addr, name, err)
						}
					}
				}
			}
			for _, host := range []int{1, 0, 2} {
				r.move(g, host, talk)
				talk()
			}
		})
	}
}

// overhears reports whether a text that a guest sends can be read on the hosts' network.
func (r *region) overhears(from, to *clusterGuest) bool {
	var fd int
	testutil.Must(r.t, r.lan.Do(func() (err error) {
		fd, err = unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, unix.ETH_P_ALL<<8)
		return err
	}))
	defer func() { _ = unix.Close(fd) }()
	testutil.Must(r.t, unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, 8<<20))
	from.send(udp(from.iface.MAC, routerMAC(), from.ip(), to.ip(), 8, 8, "top secret"))
	if from.host.client != nil || tunnel.InKernel() && !from.host.settings.InProcess {
		seenAs(r.t, from.ns, to.ip()+":80", from.ip())
	} else {
		from.mustNotReach(to.ip() + ":80")
	}
	buf := make([]byte, 2000)
	for n, err := unix.Read(fd, buf); err == nil; n, err = unix.Read(fd, buf) {
		if bytes.Contains(buf[:n], []byte("top secret")) {
			return true
		}
	}
	return false
}

// outlastsBothServers checks that packets pass without the servers of two guests, and that the servers' return needs no
// new session.
func (r *region) outlastsBothServers(a, b *clusterGuest) {
	a.host.kill()
	b.host.kill()
	seenAs(r.t, a.ns, b.ip()+":80", a.ip())
	// The first byte of a message of WireGuard is 1 or 2 if the message begins a session.
	shell(r.t, a.host.ns, `nft 'add table ip test; add chain ip test in { type filter hook input priority 0; };
		add rule ip test in udp dport %d @th,64,8 { 1, 2 } drop'`, netfw.TunnelPort)
	a.host.start()
	b.host.start()
	r.apply()
	seenAs(r.t, a.ns, b.ip()+":80", a.ip())
}

func TestEncryptionBetweenHosts(t *testing.T) {
	r := newRegion(t, Call{})
	a, b := r.guest(0, "vpc-1", "10.0.0.10", "", "sg-1"), r.guest(1, "vpc-1", "10.0.0.11", "", "sg-1")
	restart := func(m *testHost, secret string) {
		m.kill()
		m.settings.Secret = []byte(secret)
		m.start()
		r.apply()
	}
	testutil.Eventually(t, "packets can be read without encryption", func() bool { return r.overhears(a, b) })
	restart(a.host, "one")
	next := a.inbox()
	inject(t, b.host.ns, b.host, b.ip(), a, "in the clear")
	if got := next(brief); got != "" {
		t.Errorf("arrived: %s", got)
	}
	b.host.settings.InProcess = true // on a kernel with WireGuard, the hosts are of different kinds
	restart(b.host, "one")
	if r.overhears(a, b) {
		t.Error("packets can be read")
	}
	ends := connection(t, a.ns, b.ns, b.ip(), 90)
	testutil.Must(t, carry(ends[0], ends[1], make([]byte, 1<<20), 30*time.Second))

	// A key stops working when it is withdrawn. The connection outlasts the change to another key.
	b.host.unknown = true
	r.apply()
	b.mustNotReach("10.0.0.10:80")
	b.host.unknown, b.host.settings.InProcess = false, false // the device of the process is replaced
	restart(b.host, "two")
	testutil.Must(t, carry(ends[0], ends[1], make([]byte, 1<<20), 30*time.Second))
	a.host.kill()
	if r.overhears(a, b) {
		t.Error("packets can be read while the server is dead")
	}
	a.host.start()
	r.apply()
	testutil.Must(t, carry(ends[1], ends[0], make([]byte, 1<<20), time.Minute))
	if tunnel.InKernel() {
		r.outlastsBothServers(a, b)
	}
	if output := a.dhcp(); !strings.Contains(output, "mtu=1390") {
		t.Errorf("DHCP: %s", output)
	}
}
