//go:build system

package netfw_test

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"

	"golang.org/x/net/icmp"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// withSetting changes a setting below /proc/sys/net until the end of the test.
func withSetting(t *testing.T, path, value string) {
	path = "/proc/sys/net/" + path
	old := testutil.MustGet(os.ReadFile(path))(t)
	testutil.Must(t, os.WriteFile(path, []byte(value), 0o644))
	t.Cleanup(func() { testutil.Must(t, os.WriteFile(path, old, 0o644)) })
}

// lanMachine gives the host the interface lanN with 192.168.N.1/24 and 2001:db8:N::1/64. It returns the machine with
// the next addresses, which listens on port 8000.
func lanMachine(t *testing.T, n int) *link.Namespace {
	name := fmt.Sprint("lan", n)
	ns := namespace(t, name)
	onHost(t, fmt.Sprintf("ip link add %s type veth peer name eth0 netns %[1]s", name))
	t.Cleanup(func() { onHost(t, "ip link del "+name) })
	const up = `ip link set %s up; ip addr add 192.168.%d.%d/24 dev %[1]s; ip addr add fe80::%[3]d/64 dev %[1]s nodad
		ip addr add 2001:db8:%[2]d::%[3]d/64 dev %[1]s nodad`
	onHost(t, fmt.Sprintf(up, name, n, 1))
	shell(t, ns, up, "eth0", n, 2)
	listenIn(t, ns, 8000)
	return ns
}

func blocksOf(list ...string) (all []netip.Prefix) {
	for _, text := range list {
		all = append(all, netip.MustParsePrefix(text))
	}
	return all
}

func TestPoolInASubnetPutsGuestsOnThatLAN(t *testing.T) {
	withSetting(t, "ipv4/conf/all/rp_filter", "1")
	router := lanMachine(t, 1)
	onHost(t, "ip route add default via 192.168.1.2")
	c := newCloud(t, netfw.Config{Masquerade: true, Pool: blocksOf("192.168.2.0/24", "100.65.0.0/16")})
	n := c.network("vpc-611", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1")}
	g := c.guest(n, "10.0.0.10", "sg-1").static()
	g.listen(80)
	associate := func(a string) { g.set(n, func(i *netfw.Interface) { i.Addresses[0].Public = addresses(a)[0] }) }
	associate("192.168.2.50")

	office := lanMachine(t, 2) // the interface comes up late
	onHost(t, "ip route add 192.0.2.0/24 via 192.168.2.2; ip addr add 100.64.0.5/10 dev lan1")
	testutil.MustGet(c.host.Verify(t.Context()))(t)
	seenAs(t, office, "192.168.2.50:80", "192.168.2.2")
	seenAs(t, g.ns, "192.168.2.2:8000", "192.168.2.50")
	seenAs(t, g.ns, "192.168.1.2:8000", "192.168.1.1")
	shell(t, office, "ip route add default via 192.168.2.1")
	shell(t, router, "ip route add default via 192.168.1.1")
	if _, ok := reachesFrom(office, "192.168.1.2:8000"); ok {
		t.Error("the host routes between its interfaces")
	}

	testutil.Must(t, c.host.Close())
	shell(t, office, "ip neigh flush all")
	seenAs(t, office, "192.168.2.50:80", "192.168.2.2")
	c.open()

	associate("192.168.2.2") // a router of the host
	if _, ok := reachesFrom(nil, "192.168.2.2:8000"); !ok {
		t.Error("a guest has taken the address of the host's router")
	}
	associate("100.65.0.5") // the provider's link happens to contain the pool
	seenAs(t, g.ns, "192.168.1.2:8000", "192.168.1.1")
	testutil.MustGet(c.host.Sweep(t.Context()))(t)
	if left := onHost(t, "ip neigh show proxy"); left != "" {
		t.Errorf("the host replies to ARP for\n%swant nothing", left)
	}
}

// advertiseRouter sends router advertisements from a machine until the host has a default route with their hop limit.
func advertiseRouter(t *testing.T, from *link.Namespace, hops byte) {
	testutil.Eventually(t, "the host takes a router advertisement", func() bool {
		testutil.Must(t, from.Do(func() error {
			c, err := icmp.ListenPacket("ip6:ipv6-icmp", "::")
			if err != nil {
				return err
			}
			_ = c.IPv6PacketConn().SetMulticastHopLimit(255)
			_, _ = c.WriteTo([]byte{134, 4: hops, 6: 1, 15: 0}, &net.IPAddr{IP: net.IPv6linklocalallnodes})
			return c.Close()
		}))
		return strings.Contains(onHost(t, "ip -6 route show default"), fmt.Sprint("hoplimit ", hops))
	})
}

func TestHostForwardsIPv6OnlyForGuests(t *testing.T) {
	router, office := lanMachine(t, 1), lanMachine(t, 2)
	advertiseRouter(t, router, 70)
	shell(t, router, "ip route add 2001:db8:600::/48 dev eth0; ip route add 2001:db8:2::/64 via 2001:db8:1::1")
	shell(t, office, "ip route add default via 2001:db8:2::1")
	const state = `cd /proc/sys/net/ipv6/conf; grep . */forwarding */accept_ra; ip -6 route show proto 174`
	before := onHost(t, state)
	t.Cleanup(func() {
		if after := onHost(t, state); after != before {
			t.Errorf("after the last guest the host has\n%swant\n%s", after, before)
		}
	})
	c := newCloud(t, netfw.Config{Pool: blocksOf("2001:db8:600::/48", "fd06::/48")})
	n := c.dualStack("vpc-612", "2001:db8:600::")
	global := c.guest6(n, "10.0.0.10", "2001:db8:600::a")
	local := c.guest6(c.dualStack("vpc-613", "fd06::"), "10.0.0.10", "fd06::a")
	if onHost(t, "ip -6 route show default") == "" {
		t.Error("the host has lost its default route")
	}
	advertiseRouter(t, router, 71)

	global.listen(80)
	global.prints("ip addr add 2001:db8:600:0:1::5 dev eth0 nodad preferred_lft 0")
	global.set(n, func(i *netfw.Interface) {
		i.Addresses = append(i.Addresses,
			routed("2001:db8:600:0:1:ffff:ffff:ffff"))
	})
	seenAs(t, router, "[2001:db8:600::a]:80", "2001:db8:1::2")
	seenAs(t, router, "[2001:db8:600:0:1::5]:80", "2001:db8:1::2")
	seenAs(t, global.ns, "[2001:db8:1::2]:8000", "2001:db8:600::a")
	seenAs(t, local.ns, "[2001:db8:1::2]:8000", "2001:db8:1::1")
	seenAs(t, office, "[2001:db8:600::a]:80", "2001:db8:2::2")
	if _, ok := reachesFrom(office, "[2001:db8:1::2]:8000"); ok {
		t.Error("the host routes between its interfaces")
	}
	if got := onHost(t, "ip route get fd06::99 || true"); strings.Contains(got, "via") {
		t.Errorf("a free address of the pool has the route %s, want none", got)
	}

	const scanned = 600
	for k := range scanned {
		local.send6(udp6("fd06::a", fmt.Sprint("2001:db8:2::bad:", k), 9, 9, ""))
	}
	if n := strings.Count(onHost(t, "ip -6 neigh"), ":bad:"); n == 0 || n > scanned/2 {
		t.Errorf("a scan of %d addresses has made %d neighbour entries on the host, want a few", scanned, n)
	}
	global.mustReach("[2001:db8:2::2]:8000")
	if found := testutil.MustGet(c.host.Verify(t.Context()))(t); len(found.Losses) > 0 {
		t.Errorf("Verify reports %v, want no losses", found.Losses)
	}

	// The administrator makes the host a router.
	withSetting(t, "ipv6/conf/all/forwarding", "1")
	testutil.MustGet(c.host.Verify(t.Context()))(t)
	seenAs(t, office, "[2001:db8:1::2]:8000", "2001:db8:2::2")
}

func TestHostWithoutIPv6RunsGuests(t *testing.T) {
	cfg := netfw.Config{Masquerade: true, Pool: blocksOf("fd06::/48")}
	t.Run("disabled on its interfaces", func(t *testing.T) {
		withSetting(t, "ipv6/conf/all/disable_ipv6", "1")
		c := newCloud(t, cfg)
		n := c.dualStack("vpc-614", "fd06::")
		c.guest6(n, "10.0.0.11", "fd06::b").listen(80)
		seenAs(t, c.guest6(n, "10.0.0.10", "fd06::a").ns, "[fd06::b]:80", "fd06::a")
	})
	t.Run("no settings in the kernel", func(t *testing.T) {
		testutil.Must(t, mountTmpfs("/proc/sys/net/ipv6"))
		t.Cleanup(func() { testutil.Must(t, unmount("/proc/sys/net/ipv6")) })
		c := newCloud(t, cfg)
		n := c.dualStack("vpc-615", "fd06::")
		a, b := c.guest(n, "10.0.0.10", "sg-1").static(), c.guest(n, "10.0.0.11", "sg-1").static()
		b.set(n, func(i *netfw.Interface) { i.Addresses = append(i.Addresses, routed("fd06::b")) })
		b.listen(80)
		a.mustReach("10.0.0.11:80")
		const list = "ip -6 route show table all"
		if got := onHost(t, list) + shell(t, namespaceOf(n), list); strings.Contains(got, "fd0") {
			t.Errorf("the host has configured\n%swant no IPv6", got)
		}
	})
}
