//go:build system

package netfw_test

import (
	"net"
	"net/netip"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// flow opens a connection and checks that it works.
func (g *guest) flow(addr string) net.Conn {
	g.t.Helper()
	conn := testutil.MustGet(g.dial(addr))(g.t)
	g.t.Cleanup(func() { _ = conn.Close() })
	if _, ok := ask(conn); !ok {
		g.t.Fatalf("the flow from %s to %s does not work", g.ip(), addr)
	}
	return conn
}

// Flows end when the address translation that they began with is removed, even if the process that removed it was
// killed before it could delete them.
func TestFlowsEndWhenTheirTranslationChanges(t *testing.T) {
	ext := outside(t)
	listenIn(t, ext, 8000)
	public, other := netip.MustParseAddr("203.0.113.5"), netip.MustParseAddr("203.0.113.6")
	for _, test := range []struct {
		name   string
		before func(*netfw.Interface) // configures the interface before the flow begins
		to     string
		after  func(*netfw.Interface)
		ends   bool
	}{
		{"nothing changes", func(i *netfw.Interface) { i.Addresses[0].Public = public }, outsideAddr + ":8000",
			func(*netfw.Interface) {}, false},
		{"another group", func(i *netfw.Interface) { i.Addresses[0].Public = public }, outsideAddr + ":8000",
			func(i *netfw.Interface) { i.Groups = []string{"sg-2"} }, false},
		{"no public address", func(i *netfw.Interface) { i.Addresses[0].Public = public }, outsideAddr + ":8000",
			func(i *netfw.Interface) { i.Addresses[0].Public = netip.Addr{} }, true},
		{"another public address", func(i *netfw.Interface) { i.Addresses[0].Public = public }, outsideAddr + ":8000",
			func(i *netfw.Interface) { i.Addresses[0].Public = other }, true},
		{"a public address comes, within the network", func(*netfw.Interface) {}, "10.0.0.11:80",
			func(i *netfw.Interface) { i.Addresses[0].Public = public }, false},
	} {
		for _, killed := range []bool{false, true} {
			name := test.name
			if killed {
				name += ", and the process is new"
			}
			t.Run(name, func(t *testing.T) {
				c := newCloud(t, netfw.Config{Masquerade: true})
				n := c.network("vpc-a5", "10.0.0.0/16")
				n.Groups = []netfw.Group{openGroup("sg-1"), {ID: "sg-2"}}
				a := c.guest(n, "10.0.0.10", "sg-1").static()
				b := c.guest(n, "10.0.0.11", "sg-1").static()
				b.listen(80)
				a.set(n, test.before)
				conn := a.flow(test.to)
				if killed {
					testutil.Must(t, c.host.Close())
					c.open()
				}
				a.set(n, test.after)
				if _, ok := ask(conn); ok == test.ends {
					t.Errorf("the flow goes on: %v", ok)
				}
			})
		}
	}
}

// An address that moves to another interface of the same network does not keep its flows.
func TestMovedAddressKeepsNoFlows(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.network("vpc-a6", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1"), {ID: "sg-2", Egress: []netfw.Rule{everywhere()}}}
	a := c.guest(n, "10.0.0.10", "sg-1").static()
	b := c.guest(n, "10.0.0.11", "sg-1").static()
	d := c.guest(n, "10.0.0.12", "sg-2").static()
	got := d.watch(udpTo(9000))
	drip := func() { a.send(udp(a.iface.MAC, routerMAC(), a.ip(), "10.0.0.50", 9000, 9000, "to the address")) }
	b.set(n, func(i *netfw.Interface) {
		i.Addresses = append(i.Addresses, netfw.Address{IP: netip.MustParseAddr("10.0.0.50")})
	})
	seen := b.watch(udpTo(9000))
	drip()
	if waitForCount(seen, 1) != 1 {
		t.Fatal("the packet does not arrive")
	}
	// The guest replies, so the flow is established.
	b.send(udp(b.iface.MAC, routerMAC(), "10.0.0.50", a.ip(), 9000, 9000, "answer"))
	drip()
	if waitForCount(seen, 2) != 2 {
		t.Fatal("the second packet does not arrive")
	}
	// In one change, the address moves to a guest whose groups allow no ingress.
	last := len(n.Interfaces) - 1
	n.Interfaces[last-1].Addresses = n.Interfaces[last-1].Addresses[:1]
	n.Interfaces[last].Addresses = append(n.Interfaces[last].Addresses,
		netfw.Address{IP: netip.MustParseAddr("10.0.0.50")})
	c.apply(n)
	drip()
	if waitForCount(got, 1) != 0 {
		t.Error("a flow goes on to the address's next owner")
	}
}

// A restarted guest has no flows of its previous run, whether or not the host process restarted in between.
func TestFlowsEndWithTheGuest(t *testing.T) {
	for name, between := range map[string]func(*cloud, *netfw.Network, *guest){
		"started again": func(*cloud, *netfw.Network, *guest) {},
		"its tap is lost, and the process is new": func(c *cloud, n *netfw.Network, g *guest) {
			ns := testutil.MustGet(link.OpenNamespace(netfw.NamespaceName("au", n.ID)))(t)
			defer ns.Close()
			testutil.Must(t, c.host.Close())
			testutil.Must(t, link.DeleteLink(ns, netfw.TapName("au", g.iface.ID)))
			c.open()
			c.apply(n)
		},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCloud(t, netfw.Config{})
			n := c.network("vpc-a6", "10.0.0.0/16")
			n.Groups = []netfw.Group{openGroup("sg-1"), {ID: "sg-2", Egress: []netfw.Rule{everywhere()}}}
			a := c.guest(n, "10.0.0.10", "sg-1").static()
			b := c.guest(n, "10.0.0.11", "sg-2").static()
			got := b.watch(udpTo(9000))
			existing := udp(a.iface.MAC, routerMAC(), a.ip(), b.ip(), 9000, 9000, "answer")
			a.send(existing)
			if waitForCount(got, 1) != 0 {
				t.Fatal("the group is open")
			}
			seen := a.watch(udpTo(9000))
			b.send(udp(b.iface.MAC, routerMAC(), b.ip(), a.ip(), 9000, 9000, "question"))
			if waitForCount(seen, 1) != 1 {
				t.Fatal("the question does not arrive")
			}
			a.send(existing)
			if waitForCount(got, 1) != 1 {
				t.Fatal("the reply does not arrive")
			}
			b.stop()
			between(c, n, b)
			b.start()
			b.static()
			a.send(existing)
			if waitForCount(got, 2) != 1 {
				t.Error("a flow outlives the guest that began it")
			}
		})
	}
}

// Apply detects a rule that the caller changed in place, in a slice that it had passed before.
func TestApplyCopiesTheCallersSlices(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.network("vpc-a7", "10.0.0.0/16")
	n.Groups = []netfw.Group{{
		ID: "sg-1", Egress: []netfw.Rule{cidr(netfw.TCP, 80, 80, "0.0.0.0/0")},
		Remote: []netip.Addr{netip.MustParseAddr("10.0.9.9")},
	},
		{ID: "sg-2", Ingress: []netfw.Rule{everywhere()}}}
	a := c.guest(n, "10.0.0.10", "sg-1").static()
	b := c.guest(n, "10.0.0.11", "sg-2").static()
	b.listen(80)
	b.listen(81)
	a.mustReach("10.0.0.11:80")
	n.Groups[0].Egress[0].From, n.Groups[0].Egress[0].To = 81, 81
	c.apply(n)
	a.mustReach("10.0.0.11:81")
	a.mustNotReach("10.0.0.11:80")
}

// A public address that another network held briefly is routed back to its first network, even though that network
// never saw the change.
func TestPublicAddressIsRoutedBackToItsFirstNetwork(t *testing.T) {
	ext := outside(t)
	c := newCloud(t, netfw.Config{})
	n := c.network("vpc-a8", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1")}
	a := c.guest(n, "10.0.0.10", "sg-1").static()
	a.listen(80)
	public := netip.MustParseAddr("203.0.113.5")
	a.set(n, func(i *netfw.Interface) { i.Addresses[0].Public = public })
	other := c.network("vpc-a9", "10.0.0.0/16")
	other.Groups = n.Groups
	b := c.guest(other, "10.0.0.10", "sg-1").static()
	b.set(other, func(i *netfw.Interface) { i.Addresses[0].Public = public })
	b.set(other, func(i *netfw.Interface) { i.Addresses[0].Public = netip.Addr{} })
	c.apply(n)
	if _, ok := reachesFrom(ext, "203.0.113.5:80"); !ok {
		t.Error("the address leads nowhere")
	}
}

func TestIdleConnectionIsForgottenAfterTheTimeOfItsInterface(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.network("vpc-7a1", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1"), openGroup("sg-2")}
	server := c.guest(n, "10.0.0.9", "sg-2").static()
	server.listen(80)
	brief, usual := c.guest(n, "10.0.0.10", "sg-1").static(), c.guest(n, "10.0.0.11", "sg-1").static()
	for _, seconds := range []int{600, 1} {
		brief.set(n, func(i *netfw.Interface) { i.Timeouts = netfw.Timeouts{TCP: seconds, UDP: 30, UDPStream: 60} })
	}
	forgotten, kept := brief.flow("10.0.0.9:80"), usual.flow("10.0.0.9:80")
	n.Groups[1] = netfw.Group{ID: "sg-2"} // only tracked connections pass from here on
	c.apply(n)
	testutil.Eventually(t, "the idle connection is forgotten", func() bool {
		return len(testutil.MustGet(c.host.Connections(t.Context(), n.ID, brief.iface.ID))(t)) == 0
	})
	if _, ok := ask(forgotten); ok {
		t.Error("a connection passes a closed group after the time of its interface")
	}
	if _, ok := ask(kept); !ok {
		t.Error("the connection of another interface has ended too")
	}
	brief.set(n, func(i *netfw.Interface) { i.Timeouts = netfw.Timeouts{} })
}

func TestListenerFollowsTheWeightsOfItsTargets(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.network("vpc-7a2", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1")}
	client, target := c.guest(n, "10.0.0.10", "sg-1").static(), c.guest(n, "10.0.0.11", "sg-1").static()
	target.listen(81) // and refuses the connections to the other port
	n.Interfaces = append(n.Interfaces, netfw.Interface{
		ID: "eni-b1", MAC: []byte{2, 9, 9, 9, 9, 9}, Subnet: "subnet-1", Groups: []string{"sg-1"}, Balancer: "net/b/12",
		Addresses: []netfw.Address{{IP: netip.MustParseAddr("10.0.0.20")}},
	})
	n.Listeners = []netfw.Listener{{
		Interface: "eni-b1", Protocol: netfw.TCP, Port: 80, Weights: []int{2000, 8000},
		Targets: []netip.AddrPort{netip.MustParseAddrPort("10.0.0.11:81"), netip.MustParseAddrPort("10.0.0.11:82")},
	}}
	c.apply(n)
	reached := 0
	for range 400 {
		if _, ok := client.reaches("10.0.0.20:80"); ok {
			reached++
		}
	}
	if reached < 25 || reached > 140 {
		t.Errorf("a target with a fifth of the weight got %d of 400 connections", reached)
	}
}
