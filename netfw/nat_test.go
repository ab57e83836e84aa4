//go:build system

package netfw_test

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

const natInterface, natPublic = "eni-0000000000000f00f", "203.0.113.9"

func routeTo(kind netfw.TargetKind, id, destination string) netfw.Route {
	return netfw.Route{Destination: netip.MustParsePrefix(destination), Target: netfw.Target{Kind: kind, ID: id}}
}

// routed returns an IPv6 address that the host routes.
func routed(ip string) netfw.Address {
	return netfw.Address{IP: netip.MustParseAddr(ip), Public: netip.MustParseAddr(ip)}
}

// addNAT adds a NAT gateway to subnet-1, and the private subnet-9, 10.0.9.0/24. The group sg-1 must be open.
func addNAT(n *netfw.Network) {
	n.Subnets = append(n.Subnets, netfw.Subnet{ID: "subnet-9", CIDR: netip.MustParsePrefix("10.0.9.0/24")})
	n.Routes = map[string]netfw.RouteTable{"subnet-9": {routeTo(netfw.NextHop, natInterface, "0.0.0.0/0")}}
	n.Interfaces = append(n.Interfaces, netfw.Interface{
		ID: natInterface, MAC: net.HardwareAddr{2, 0, 0, 9, 0, 9}, Subnet: "subnet-1", Groups: []string{"sg-1"},
		AnySource: true, NATGateway: true,
		Addresses: []netfw.Address{{IP: netip.MustParseAddr("10.0.0.9"), Public: netip.MustParseAddr(natPublic)}},
	})
}

// behindNAT adds a NAT gateway, and returns a guest that uses it.
func (c *cloud) behindNAT(n *netfw.Network) *guest {
	addNAT(n)
	return c.guest(n, "10.0.9.10", "sg-1").static()
}

func TestNATGatewayOutlivesRestartsAndDamage(t *testing.T) {
	far := outside(t)
	listenIn(t, far, 8000)
	c := newCloud(t, netfw.Config{})
	n := c.network("vpc-b3", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1")}
	g := c.behindNAT(n)
	conn := g.flow(outsideAddr + ":8000")
	testutil.Must(t, c.host.Close())
	c.open()
	c.apply(n)
	if left := testutil.MustGet(c.host.Sweep(t.Context()))(t); len(left) > 0 {
		t.Errorf("a restart removed %v, want nothing", left)
	}
	if as, _ := ask(conn); as != natPublic {
		t.Fatalf("after a restart the outside sees the connection as %q, want %s", as, natPublic)
	}
	for _, damage := range [][2]string{
		{natInterface, "nft flush ruleset"}, {natInterface, "ip route del default"},
		{n.ID, "ip rule del priority 1002"},
		{n.ID, "ip link del " + netfw.TapName("au", natInterface)}, {n.ID, "ip route flush table all via 10.0.0.9"},
	} {
		if found := testutil.MustGet(c.host.Verify(t.Context()))(t); len(found.Losses) > 0 {
			t.Fatalf("before %q, Verify found %v, want nothing", damage[1], found.Losses)
		}
		shell(t, &link.Namespace{Name: netfw.NamespaceName("au", damage[0])}, "%s", damage[1])
		if found := testutil.MustGet(c.host.Verify(t.Context()))(t); len(found.Losses) == 0 {
			t.Errorf("Verify found nothing after %q", damage[1])
		}
		c.apply(n)
		g.mustReach(outsideAddr + ":8000")
	}
	n.Interfaces = n.Interfaces[1:]
	c.apply(n)
	if names := testutil.MustGet(link.Namespaces("au-"))(t); len(names) != 1 {
		t.Errorf("without the gateway the host has the namespaces %v, want only that of the network", names)
	}
	g.mustNotReach(outsideAddr + ":8000")
}

func TestTrafficIsCountedForGuestsAndNATGateways(t *testing.T) {
	listenIn(t, outside(t), 8000)
	c := newCloud(t, netfw.Config{})
	n := c.network("vpc-b9", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1")}
	g := c.behindNAT(n)
	g.flow(outsideAddr + ":8000")
	for range 10 {
		g.send(udp(g.iface.MAC, routerMAC(), g.ip(), outsideAddr, 7, 9, strings.Repeat("x", 1000)))
	}
	g.flow(outsideAddr + ":8000")
	all := testutil.MustGet(c.host.Traffic(t.Context(), n.ID))(t)
	if got := all[g.iface.ID]; got.BytesOut < 10_000 || got.BytesIn == 0 || got.BytesIn > 10_000 {
		t.Errorf("after sending 10,000 bytes the guest has %+v, want these out and fewer in", got)
	}
	if got := all[natInterface]; got.NAT.Attempts != 3 || got.Connections != 3 || got.NAT.Bytes < 10_000 ||
		got.NAT.Bytes > 12_000 || got.NAT.ReplyBytes == 0 || got.NAT.ReplyBytes > 10_000 || got.NAT.Dropped != 0 {
		t.Errorf("the gateway has %+v, want 3 connections, 10,000 bytes with their headers, and fewer in reply", got)
	}
}

func TestFlowsAreCountedOnceAcrossRestarts(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.network("vpc-b4", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1"),
		{ID: "sg-2", Ingress: []netfw.Rule{cidr(netfw.TCP, 80, 80, "0.0.0.0/0")}}}
	client, server := c.guest(n, "10.0.0.10", "sg-1").static(), c.guest(n, "10.0.0.11", "sg-2").static()
	server.listen(80)
	server.set(n, func(i *netfw.Interface) { i.FlowLog = true })
	take := func() (all []string) {
		for _, f := range testutil.MustGet(c.host.Flows(t.Context(), n.ID))(t)[server.iface.ID].Flows {
			if f.Protocol == netfw.TCP {
				all = append(all, fmt.Sprintf("tcp in=%t flags=%d", f.Ingress, f.TCPFlags))
			} else {
				all = append(all, fmt.Sprint(f.Src, f.Dst, f.Protocol, f.Rejected, f.Packets, f.Bytes))
			}
		}
		slices.Sort(all)
		return all
	}
	for range 3 { // in both generations of sets
		testutil.Must(t, c.host.Close())
		for range 2 {
			client.send(udp(client.iface.MAC, routerMAC(), client.ip(), server.ip(), 7, 9, "four"))
		}
		c.open()
		c.apply(n)
		shell(t, &link.Namespace{Name: "au-b4"}, "nft list ruleset; nft -j list ruleset")
		if got, want := take(), []string{"10.0.0.10:7 10.0.0.11:9 17 true 2 64"}; !slices.Equal(got, want) {
			t.Fatalf("the flows are %q, want %q", got, want)
		}
	}
	client.flow("10.0.0.11:80")
	server.set(n, func(i *netfw.Interface) { i.FlowLog = false })
	if got, want := take(), []string{"tcp in=false flags=18", "tcp in=true flags=2"}; !slices.Equal(got, want) {
		t.Errorf("the last flows are %q, want %q", got, want)
	}
	if rules := shell(t, &link.Namespace{Name: "au-b4"}, "nft list ruleset"); strings.Contains(rules, "flows4") {
		t.Errorf("the sets of flows are left:\n%s", rules)
	}
}
