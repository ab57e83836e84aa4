//go:build system

package netfw_test

import (
	"encoding/json"
	"math"
	"net"
	"net/netip"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/dns"
)

const endpointAt = "169.254.169.200:80"

// withEndpoint returns a host whose endpoint tells each client its address.
func withEndpoint(t *testing.T, cfg netfw.EndpointConfig) *cloud {
	cfg.Port = 80
	e := netfw.NewEndpoint(cfg)
	t.Cleanup(func() { _ = e.Close() })
	go echo(e)
	return newCloud(t, netfw.Config{Endpoint: e, PublicNames: dns.PublicNames{
		Domain: "compute.example", Pool: []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24")},
	}})
}

func (g *guest) setPublic(n *netfw.Network, address string) *guest {
	g.set(n, func(i *netfw.Interface) { i.Addresses[0].Public = netip.MustParseAddr(address) })
	return g
}

func TestEndpointIsReachedLikeTheOutside(t *testing.T) {
	hostListens(t, ":80")
	hostListens(t, ":9001")
	c := withEndpoint(t, netfw.EndpointConfig{})
	n := c.network("vpc-e1", "10.0.0.0/16")
	n.Groups = []netfw.Group{
		{ID: "sg-1", Egress: []netfw.Rule{everywhere()}},
		{ID: "sg-2", Ingress: []netfw.Rule{everywhere()}, Egress: []netfw.Rule{cidr(netfw.TCP, 443, 443, "0.0.0.0/0")}},
	}
	g := c.guest(n, "10.0.0.10", "sg-1").static().setPublic(n, "203.0.113.5")
	if as := g.mustReach(endpointAt); as != "203.0.113.5" {
		t.Errorf("the endpoint sees the guest as %s, want its public address", as)
	}
	g.reachesNone("169.254.169.200:9001", "169.254.169.123:80", "10.0.0.1:80")

	noConnection := func(why string, g *guest) {
		t.Helper()
		if conn, err := g.dial(endpointAt); err == nil {
			_ = conn.Close()
			t.Errorf("a guest connects to the endpoint %s", why)
		}
	}
	noConnection("without a public address", c.guest(n, "10.0.0.11", "sg-1").static())
	noConnection("without an egress rule", c.guest(n, "10.0.0.12", "sg-2").static().setPublic(n, "203.0.113.6"))

	forger := c.guest(n, "10.0.0.13", "sg-1").static()
	forger.set(n, func(i *netfw.Interface) { i.AnySource = true })
	forger.send(udp(forger.iface.MAC, []byte{0x0a, 0xff, 0xff, 0xff, 0xff, 1}, g.ip(), "169.254.169.200", 1, 80, "x"))
	testutil.Eventually(t, "a packet with a neighbour's address counts as forged", func() bool {
		return forger.status().Spoofed > 0
	})

	allow := []netfw.ACLEntry{{Rule: everywhere(), Allow: true}}
	n.ACLs = map[string]netfw.ACL{"subnet-1": {Ingress: allow}}
	c.apply(n)
	noConnection("although the ACL lets nothing out", g)
	n.ACLs = map[string]netfw.ACL{"subnet-1": {Egress: allow}}
	c.apply(n)
	noConnection("although the ACL lets no reply in", g)
	n.ACLs = map[string]netfw.ACL{"subnet-1": {Ingress: allow, Egress: allow}}
	c.apply(n)
	open := testutil.MustGet(g.dial(endpointAt))(t)
	defer open.Close()
	if _, ok := ask(open); !ok {
		t.Fatal("no response through an ACL that allows everything")
	}

	g.setPublic(n, "203.0.113.7")
	if as, ok := ask(open); ok {
		t.Errorf("a connection goes on as %s after the guest has lost that address", as)
	}
	if as := g.mustReach(endpointAt); as != "203.0.113.7" {
		t.Errorf("the endpoint sees the guest as %s, want its new address", as)
	}
	n.Routes = map[string]netfw.RouteTable{"subnet-1": {}}
	c.apply(n)
	noConnection("without a route to an internet gateway", g)

	route := func(table ...netfw.Route) {
		delta := netfw.Delta{Routes: map[string]netfw.RouteTable{"subnet-1": table}}
		testutil.Must(t, c.host.Update(t.Context(), n.ID, delta))
	}
	route(netfw.Route{Destination: netip.PrefixFrom(netfw.EndpointAddr(), 32),
		Target: netfw.Target{Kind: netfw.GatewayEndpoint, ID: "vpce-1"}})
	open = testutil.MustGet(g.dial(endpointAt))(t)
	defer open.Close()
	if _, ok := ask(open); !ok {
		t.Fatal("no response after a delta has added a route to a gateway endpoint")
	}
	route()
	if _, ok := ask(open); ok {
		t.Error("a connection goes on after a delta has removed its route")
	}
	noConnection("after a delta has removed the route to the gateway endpoint", g)
}

func TestInterfaceEndpointLetsPrivateGuestsConnect(t *testing.T) {
	c := withEndpoint(t, netfw.EndpointConfig{})
	n := c.network("vpc-e5", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1")}
	g := c.guest(n, "10.0.0.10", "sg-1").static()
	n.InterfaceEndpoint = "vpce-1"
	c.apply(n)
	g.mustReach(endpointAt)
	n.InterfaceEndpoint = ""
	c.apply(n)
	g.reachesNone(endpointAt)
}

func TestInterfaceEndpointRespondsAtItsOwnAddresses(t *testing.T) {
	c := withEndpoint(t, netfw.EndpointConfig{})
	n := c.network("vpc-e6", "10.0.0.0/16")
	n.Groups = []netfw.Group{{ID: "sg-1", Egress: []netfw.Rule{cidr(netfw.TCP, 1, 999, "10.0.0.0/25")}}}
	g := c.guest(n, "10.0.0.10", "sg-1").static()
	n.Endpoints = map[netip.Addr]string{
		netip.MustParseAddr("10.0.0.20"): "vpce-1", netip.MustParseAddr("10.0.0.200"): "vpce-2",
	}
	c.apply(n)
	open := g.flow("10.0.0.20:80")
	g.reachesNone(endpointAt, "10.0.0.200:80", "10.0.0.20:53", "10.0.0.1:80")
	n.Endpoints = map[netip.Addr]string{netip.MustParseAddr("10.0.0.20"): "vpce-3"}
	c.apply(n)
	if _, ok := ask(open); ok {
		t.Error("a connection goes on after its address has passed to another endpoint")
	}
	g.mustReach("10.0.0.20:80")
	n.Endpoints = nil
	c.apply(n)
	g.reachesNone("10.0.0.20:80")
}

func TestAccountCannotTakeAllConnectionsOfTheEndpoint(t *testing.T) {
	const total = 8
	c := withEndpoint(t, netfw.EndpointConfig{Connections: total})
	greedy, other := c.network("vpc-e2", "10.0.0.0/16"), c.network("vpc-e3", "10.0.0.0/16")
	greedy.Groups, other.Groups = []netfw.Group{openGroup("sg-1")}, []netfw.Group{openGroup("sg-1")}
	g, held := c.guest(greedy, "10.0.0.10", "sg-1").static().setPublic(greedy, "203.0.113.5"), 0
	for range total {
		if conn, err := g.dial(endpointAt); err == nil {
			defer conn.Close()
			if _, ok := ask(conn); ok {
				held++
			}
		}
	}
	if held == 0 || held > total/2 {
		t.Errorf("a guest holds %d of %d connections, want some and at most half", held, total)
	}
	neighbour := c.guest(other, "10.0.0.10", "sg-1").static().setPublic(other, "203.0.113.6")
	if as := neighbour.mustReach(endpointAt); as != "203.0.113.6" {
		t.Errorf("the endpoint sees a guest with the same private address in another network as %s", as)
	}
}

// The guest has no security group and no public address.
func TestGuestFindsTimeAndNames(t *testing.T) {
	c := withEndpoint(t, netfw.EndpointConfig{Names: []string{"cloud.example", "*.cloud.example"}})
	g := c.guest(c.network("vpc-e4", "10.0.0.0/16"), "10.0.0.10").static()
	var got struct {
		Offset float64
		Leap   string
	}
	out := in(t, g.ns, "ntpdig", "--json", "169.254.169.123")
	if err := json.Unmarshal([]byte(out), &got); err != nil || math.Abs(got.Offset) > 5 || got.Leap != "no-leap" {
		t.Errorf("ntpdig printed %s (%v), want the time of this machine", out, err)
	}
	for name, want := range map[string]string{
		"cloud.example": "169.254.169.200", "bucket.cloud.example": "169.254.169.200",
		"ec2-203-0-113-9.compute.example": "203.0.113.9",
	} {
		out := in(t, g.ns, "busybox", "nslookup", "-type=a", name, net.JoinHostPort("10.0.0.2", "53"))
		if !strings.Contains(out, "Address: "+want+"\n") {
			t.Errorf("nslookup %s printed %s, want %s", name, out, want)
		}
	}
}
