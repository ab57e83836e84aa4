//go:build system

package netfw_test

import (
	"fmt"
	"net"
	"net/netip"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// tableSize makes the allowance of an instance 256 connections, and the share of a single account 384.
const tableSize = 1024

// tracked counts the connections with an address in a network's namespace, or in the host's if the network is nil.
func tracked(t *testing.T, n *netfw.Network, addr string) (count int) {
	t.Helper()
	var ns *link.Namespace
	if n != nil {
		ns = testutil.MustGet(link.OpenNamespace(namespaceOf(n).Name))(t)
		defer ns.Close()
	}
	a := netip.MustParseAddr(addr)
	testutil.Must(t, ns.EndFlows(func(f link.Flow) bool {
		if f.Has(a) {
			count++
		}
		return false
	}))
	return count
}

// begin sends the first packets of some connections.
func (g *guest) begin(to string, count uint16) {
	for port := range count {
		g.sendUDP(g.ip(), to, 10_000+port, 7)
	}
}

// awaitLimit waits until the guest's new connections no longer get an entry in a table.
func (g *guest) awaitLimit(t *testing.T, n *netfw.Network, to string) {
	t.Helper()
	port := uint16(0)
	testutil.Eventually(t, g.ip()+" gets no new connections", func() bool {
		before := tracked(t, n, to)
		port++
		g.sendUDP(g.ip(), to, port, 8)
		time.Sleep(100 * time.Millisecond) // so that waiting adds few connections
		return tracked(t, n, to) == before
	})
}

func TestInstanceHasAnAllowanceOfConnections(t *testing.T) {
	c := newCloud(t, netfw.Config{Connections: tableSize})
	n := c.tenant("vpc-18a", "10.0.0.0/16")
	var guests [4]*guest
	for k := range guests {
		guests[k] = c.guest(n, fmt.Sprint("10.0.0.1", k), "sg-1").static()
		guests[k].listen(80)
	}
	first, second, target, neighbour := guests[0], guests[1], guests[2], guests[3]
	for _, g := range []*guest{first, second} {
		g.set(n, func(i *netfw.Interface) { i.Instance = "i-1" })
	}
	open := first.flow(neighbour.ip() + ":80")
	first.begin(target.ip(), 150)
	second.begin(target.ip(), 150)
	second.awaitLimit(t, n, target.ip())
	first.mustNotReach(neighbour.ip() + ":80")
	neighbour.mustNotReach(first.ip() + ":80")
	if _, ok := ask(open); !ok {
		t.Error("an instance at its limit lost an open connection, want it kept")
	}
	neighbour.mustReach(target.ip() + ":80") // the connections that the target did not accept are not its own

	ns := testutil.MustGet(link.OpenNamespace(namespaceOf(n).Name))(t)
	defer ns.Close()
	testutil.Must(t, ns.EndFlows(func(f link.Flow) bool { return !f.Assured }))
	seenAs(t, first.ns, neighbour.ip()+":80", first.ip())
}

func TestAccountHasAShareOfTheHostsConnections(t *testing.T) {
	listenIn(t, outside(t), 8000)
	c := newCloud(t, netfw.Config{Connections: tableSize, Masquerade: true})
	const target, server = "198.51.100.78", outsideAddr + ":8000"
	var hostile []*guest
	for k := range 4 { // each stays within the allowance of an instance
		n := c.tenant(fmt.Sprint("vpc-18b", k), "10.0.0.0/16")
		n.Account = "a"
		hostile = append(hostile, c.publicGuest(n, "10.0.0.10", fmt.Sprint("203.0.113.1", k)))
	}
	other := c.publicGuest(c.tenant("vpc-18c", "10.0.0.0/16"), "10.0.0.10", "203.0.113.20")
	open := other.flow(server)
	for _, g := range hostile {
		g.begin(target, 230)
	}
	hostile[0].awaitLimit(t, nil, target)
	hostile[3].mustNotReach(server)
	testutil.Eventually(t, "the account holds no more than the budget of all guests", func() bool {
		return tracked(t, nil, target) <= tableSize*3/4
	})
	other.mustReach(server)
	if _, ok := ask(open); !ok {
		t.Error("another account lost an open connection, want it kept")
	}
}

func TestHostsConnectionsEndWithThePublicAddress(t *testing.T) {
	const public = "203.0.113.5"
	for name, release := range map[string]func(*cloud, *netfw.Network, *guest){
		"released": func(_ *cloud, n *netfw.Network, g *guest) {
			g.set(n, func(i *netfw.Interface) { i.Addresses[0].Public = netip.Addr{} })
		},
		"removed with the network": func(c *cloud, n *netfw.Network, _ *guest) {
			testutil.Must(c.t, c.host.Remove(c.t.Context(), n.ID))
		},
		"released while no process ran": func(c *cloud, n *netfw.Network, g *guest) {
			testutil.Must(c.t, c.host.Close())
			c.open()
			g.set(n, func(i *netfw.Interface) { i.Addresses[0].Public = netip.Addr{} })
			c.apply(c.nets["vpc-18e"])
			testutil.MustGet(c.host.Sweep(c.t.Context()))(c.t)
		},
	} {
		t.Run(name, func(t *testing.T) {
			ext := outside(t)
			listenIn(t, ext, 8000)
			c := newCloud(t, netfw.Config{
				Masquerade: true, Pool: []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24")},
			})
			n := c.tenant("vpc-18d", "10.0.0.0/16")
			g := c.publicGuest(n, "10.0.0.10", public)
			kept := c.publicGuest(c.tenant("vpc-18e", "10.0.0.0/16"), "10.0.0.10",
				"203.0.113.6").flow(outsideAddr + ":8000")
			g.flow(outsideAddr + ":8000")
			g.begin(outsideAddr, 500)
			sendUDP(t, ext, public+":7", []byte("from outside"))
			release(c, n, g)
			if tracked(t, nil, public) != 0 {
				t.Errorf("the host tracks %d connections of the address, want none", tracked(t, nil, public))
			}
			if _, ok := ask(kept); !ok {
				t.Error("the connection of another address ended, want it kept")
			}
		})
	}
}

func TestFloodDoesNotReachTheSocketsOfServices(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.network("vpc-20a", "10.0.0.0/16")
	a := c.guest(n, "10.0.0.10")
	const sent = 20_000
	frame := udp(a.iface.MAC, net.HardwareAddr{255, 255, 255, 255, 255, 255}, "0.0.0.0", "255.255.255.255", 68, 67, "x")
	began := time.Now()
	for range sent {
		a.send(frame)
	}
	most := int(2048 * (time.Since(began).Seconds() + 1.5))
	// InDatagrams and InErrors
	text := shell(t, namespaceOf(n), `awk '/^Udp: [0-9]/ {print $2 + $4}' /proc/net/snmp`)
	if got := testutil.MustGet(strconv.Atoi(strings.TrimSpace(text)))(t); got == 0 || got > most {
		t.Errorf("%d of %d DHCP requests reached the socket, want some and at most %d", got, sent, most)
	}
}

// All namespaces of a host share the kernel's table of IPv6 neighbours, which has 1,024 entries by default.
func TestGuestAddsNoIPv6NeighboursToANetworkWithoutIPv6(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.network("vpc-20b", "10.0.0.0/16")
	a := c.guest(n, "10.0.0.10")
	for k := range 10 {
		solicitation := append([]byte{0, 0, 0, 0, 1, 1}, a.iface.MAC...)
		frame := icmp6(fmt.Sprint("fe80::a", k), "ff02::2", 133, 0, solicitation)
		frame[7] = 255 // the hop limit
		a.send(ether(net.HardwareAddr{0x33, 0x33, 0, 0, 0, 2}, a.iface.MAC, 0x86dd, frame))
	}
	if got := shell(t, namespaceOf(n), "ip -6 neigh"); strings.Contains(got, "fe80::a") {
		t.Errorf("router solicitations have added the neighbours\n%swant none", got)
	}
}

func TestHostForgetsTheConnectionsOfAGuestThatMoved(t *testing.T) {
	r := newRegion(t, Call{})
	g := r.guest(0, "vpc-1", "10.1.0.9", "203.0.113.5", "sg-1")
	connection(t, r.lan, g.ns, "203.0.113.5", 90)
	r.move(g, 1, func() {})
	left := 0
	testutil.Must(t, r.hosts[0].ns.EndFlows(func(f link.Flow) bool {
		if f.Assured && f.Has(g.iface.Addresses[0].Public) {
			left++
		}
		return false
	}))
	if left > 0 {
		t.Errorf("the former host tracks %d connections between the guest and the outside, want none", left)
	}
}
