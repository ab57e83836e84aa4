//go:build system

package netfw_test

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"os/exec"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// onHost runs a script in the host's namespace.
func onHost(t *testing.T, script string) string {
	t.Helper()
	out, err := exec.Command("sh", "-ec", script).CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, out)
	}
	return strings.TrimSpace(string(out))
}

// namespaceOf names the namespace of a network, for shell.
func namespaceOf(n *netfw.Network) *link.Namespace {
	return &link.Namespace{Name: netfw.NamespaceName("au", n.ID)}
}

// tenant adds a network with an open group sg-1.
func (c *cloud) tenant(id, block string) *netfw.Network {
	n := c.network(id, block)
	n.Groups = []netfw.Group{openGroup("sg-1")}
	return n
}

// publicGuest adds a running guest with a public address.
func (c *cloud) publicGuest(n *netfw.Network, ip, public string) *guest {
	g := c.guest(n, ip, "sg-1").static()
	g.set(n, func(i *netfw.Interface) { i.Addresses[0].Public = netip.MustParseAddr(public) })
	return g
}

func (g *guest) sendUDP(from, to string, sport, dport uint16) {
	g.send(udp(g.iface.MAC, routerMAC(), from, to, sport, dport, "text"))
}

// leaving returns how many packets a network has sent by its uplink.
func leaving(t *testing.T, n *netfw.Network) uint64 {
	t.Helper()
	ns := testutil.MustGet(link.OpenNamespace(namespaceOf(n).Name))(t)
	defer ns.Close()
	return testutil.MustGet(link.Find(ns, "uplink"))(t).Attrs().Statistics.TxPackets
}

// The kernel has forwarded a frame when the write to the tap returns, so the counter of the uplink is exact.
func TestGatewayPassesOnlyOwnAddressesWhateverIsTracked(t *testing.T) {
	outside(t)
	c := newCloud(t, netfw.Config{})
	n := c.tenant("vpc-17a", "10.0.0.0/16")
	shell(t, namespaceOf(n), "echo 1 >/proc/sys/net/ipv6/conf/uplink/disable_ipv6") // the uplink stays quiet
	a, neighbour := c.publicGuest(n, "10.0.0.10", "203.0.113.5"), c.publicGuest(n, "10.0.0.11", "203.0.113.6")
	a.set(n, func(i *netfw.Interface) { i.AnySource = true })
	madeUp := func(target string) func() {
		return func() {
			a.sendUDP(target, a.ip(), 7, 7)
			a.sendUDP(a.ip(), target, 7, 7)
		}
	}
	for name, send := range map[string]func(){
		"a reply on a connection that the guest has made up":    madeUp(outsideAddr),
		"such a reply to the metadata service of another cloud": madeUp("168.63.129.16"),
		"a packet from the address of a neighbour": func() {
			a.sendUDP(neighbour.ip(), outsideAddr, 8, 8)
		},
		"the router's reply to a ping from a forged source": func() {
			a.send(ether(routerMAC(), a.iface.MAC, 0x0800, icmp4(outsideAddr, "10.0.0.1", 8, 0, 1, "ping")))
		},
	} {
		before := leaving(t, n)
		send()
		if leaving(t, n) != before {
			t.Errorf("%s left the network, want it dropped", name)
		}
	}
	before := leaving(t, n)
	a.sendUDP(a.ip(), outsideAddr, 9, 9)
	if leaving(t, n) != before+1 {
		t.Error("a packet from the guest's own address did not leave the network, want it to pass")
	}
}

func TestMadeUpConnectionDoesNotOpenANeighbour(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.tenant("vpc-17b", "10.0.0.0/16")
	n.Groups = append(n.Groups, netfw.Group{ID: "sg-closed"})
	a, closed := c.guest(n, "10.0.0.10", "sg-1"), c.guest(n, "10.0.0.11", "sg-closed")
	a.set(n, func(i *netfw.Interface) { i.AnySource = true })
	got := closed.watch(udpTo(7))
	a.sendUDP(closed.ip(), a.ip(), 7, 7)
	a.sendUDP(a.ip(), closed.ip(), 7, 7)
	if waitForCount(got, 1) != 0 {
		t.Error("a reply on a made-up connection reached a guest whose group allows nothing, want it dropped")
	}
}

func TestHostChecksTheSourcesOfUplinks(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n, other := c.tenant("vpc-17c", "203.0.113.0/25"), c.tenant("vpc-17d", "10.0.0.0/16")
	a := c.publicGuest(n, "203.0.113.10", "203.0.113.205")
	got := c.publicGuest(other, "10.0.0.10", "203.0.113.206").watch(udpTo(7))
	a.sendUDP(a.ip(), "203.0.113.206", 6, 7)
	if waitForCount(got, 1) != 1 {
		t.Fatal("a packet from a public address did not arrive, want it to pass")
	}
	shell(t, namespaceOf(n), "nft flush ruleset")
	a.sendUDP(a.ip(), "203.0.113.206", 7, 7)
	if waitForCount(got, 2) != 1 {
		t.Error("an untranslated packet of a network without rules arrived, want the host to drop it")
	}
}

func TestHostForwardsOnlyForGuests(t *testing.T) {
	ext, behind := outside(t), namespace(t, "behind")
	onHost(t, "ip link add in0 up type veth peer name eth0 netns behind; ip addr add 192.0.2.1/24 dev in0")
	t.Cleanup(func() { onHost(t, "ip link delete in0") })
	shell(t, behind, "ip link set eth0 up; ip addr add 192.0.2.2/24 dev eth0")
	shell(t, ext, "ip route add 192.0.2.0/24 via %s", hostAddr)
	var server net.PacketConn
	testutil.Must(t, behind.Do(func() (err error) { server, err = net.ListenPacket("udp", ":7"); return err }))
	defer server.Close()
	routes := func() bool {
		sendUDP(t, ext, "192.0.2.2:7", []byte("through"))
		testutil.Must(t, server.SetDeadline(time.Now().Add(brief/2)))
		_, _, err := server.ReadFrom(make([]byte, 16))
		return err == nil
	}
	const setting = "/proc/sys/net/ipv4/conf/ext0/forwarding"
	listenIn(t, behind, 8000)
	testutil.Must(t, os.WriteFile("/proc/sys/net/ipv4/conf/in0/forwarding", []byte("0"), 0o644))
	listenIn(t, ext, 8000)
	for _, before := range []string{"0", "1"} {
		testutil.Must(t, os.WriteFile(setting, []byte(before), 0o644))
		t.Run("forwarding was "+before, func(t *testing.T) {
			// The server that came first must not keep replies from the guests of the second.
			first := newCloud(t, netfw.Config{Prefix: "a1", Masquerade: true})
			second := newCloud(t, netfw.Config{Masquerade: true})
			first.network("vpc-13a", "10.0.0.0/16")
			g := second.publicGuest(second.tenant("vpc-13b", "10.0.0.0/16"), "10.0.0.10", "203.0.113.5")
			g.mustReach(outsideAddr + ":8000")
			g.mustReach("192.0.2.2:8000") // by an interface without a default route
			if got, want := routes(), before == "1"; got != want {
				t.Errorf("the host passed a packet between two other machines: %v, want %v", got, want)
			}
			testutil.Must(t, first.host.Remove(t.Context(), "vpc-13a"))
			testutil.MustGet(first.host.Sweep(t.Context()))(t)
			g.mustReach(outsideAddr + ":8000")
		})
		if got := onHost(t, "cat "+setting); got != before {
			t.Errorf("after the last network was removed, forwarding is %s, want %s as before", got, before)
		}
	}
}

func TestFreeAddressesOfThePoolAreUnreachable(t *testing.T) {
	outside(t)
	onLink := netip.MustParsePrefix("198.51.100.0/25")
	t.Run("while the server runs", func(t *testing.T) {
		c := newCloud(t, netfw.Config{Pool: []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24"), onLink}})
		testutil.MustGet(c.host.Sweep(t.Context()))(t)
		if _, err := net.Dial("udp", "203.0.113.9:7"); !errors.Is(err, unix.EHOSTUNREACH) {
			t.Errorf("connecting to a free address returned %v, want %v", err, unix.EHOSTUNREACH)
		}
		if got := onHost(t, "ip route get "+outsideAddr); !strings.Contains(got, "dev ext0") {
			t.Errorf("the route to a neighbour in the pool's range is %q, want the interface", got)
		}
		c.publicGuest(c.tenant("vpc-14", "10.0.0.0/16"), "10.0.0.10", "203.0.113.5").listen(80)
		if _, ok := reachesFrom(nil, "203.0.113.5:80"); !ok {
			t.Error("the host does not reach an address of the pool that a guest has")
		}
	})
	if got := onHost(t, "ip route show type unreachable"); got != "" {
		t.Errorf("a server without guests has left the route %q, want none", got)
	}
}

// Two guests use the same ports towards one destination. More than half of the host's ports stay free.
func TestMasqueradingLosesNoConnections(t *testing.T) {
	outside(t)
	c := newCloud(t, netfw.Config{Masquerade: true, Connections: 1 << 20})
	n := c.tenant("vpc-15", "10.0.0.0/16")
	a, b := c.publicGuest(n, "10.0.0.10", "203.0.113.5"), c.publicGuest(n, "10.0.0.11", "203.0.113.6")
	const first, second = 20_000, 4_000
	for port := range uint16(first) {
		a.sendUDP(a.ip(), "198.51.100.77", 20_000+port, 7)
	}
	for port := range uint16(second) {
		b.sendUDP(b.ip(), "198.51.100.77", 20_000+port, 7)
	}
	if got := len(c.hostFlows("198.51.100.77")); got != first+second {
		t.Errorf("the host translates %d connections, want all %d", got, first+second)
	}
}
