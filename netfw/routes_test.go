//go:build system

package netfw_test

import (
	"errors"
	"net/netip"
	"testing"

	"github.com/aureole-cloud/aureole/netfw"
)

func TestLongestPrefixDecidesWhetherPacketsLeave(t *testing.T) {
	far := outside(t)
	listenIn(t, far, 8000)
	c := newCloud(t, netfw.Config{})
	n := c.network("vpc-b2", "10.0.0.0/16")
	n.Groups = []netfw.Group{openGroup("sg-1")}
	g, neighbour := c.guest(n, "10.0.0.10", "sg-1").static(), c.guest(n, "10.0.0.11", "sg-1").static()
	g.listen(80)
	g.set(n, func(i *netfw.Interface) { i.Addresses[0].Public = netip.MustParseAddr("203.0.113.5") })
	route := func(kind netfw.TargetKind, destination string) netfw.Route {
		return netfw.Route{Destination: netip.MustParsePrefix(destination), Target: netfw.Target{Kind: kind}}
	}
	const gateway, blackhole = netfw.InternetGateway, netfw.Blackhole
	for _, tc := range []struct {
		name          string
		table         netfw.RouteTable
		open, invalid bool
	}{
		{name: "no routes"},
		{name: "default route", table: netfw.RouteTable{route(gateway, "0.0.0.0/0")}, open: true},
		{name: "default blackhole", table: netfw.RouteTable{route(blackhole, "0.0.0.0/0")}},
		{name: "longer blackhole", table: netfw.RouteTable{
			route(gateway, "0.0.0.0/0"), route(blackhole, "198.51.100.0/24"),
		}},
		{name: "longer route", table: netfw.RouteTable{route(blackhole, "0.0.0.0/1"), route(blackhole, "198.51.0.0/16"),
			route(gateway, "198.51.100.0/24")}, open: true},
		{name: "route to another block", table: netfw.RouteTable{route(gateway, "192.0.2.0/24")}},
		{name: "unknown target", table: netfw.RouteTable{route(gateway, "0.0.0.0/0"), route(99, "192.0.2.0/24")},
			invalid: true},
	} {
		n.Routes = map[string]netfw.RouteTable{"subnet-1": tc.table}
		if err := c.host.Apply(t.Context(), *n); errors.Is(err, netfw.ErrInvalid) != tc.invalid ||
			err != nil && !tc.invalid {
			t.Fatalf("%s: Apply returned %v; want invalid = %t", tc.name, err, tc.invalid)
		}
		neighbour.mustReach("10.0.0.10:80")
		if tc.open {
			g.mustReach(outsideAddr + ":8000")
			continue
		}
		_, out := reachesFrom(g.ns, outsideAddr+":8000")
		if _, in := reachesFrom(far, "203.0.113.5:80"); in || out {
			t.Errorf("%s: a connection to the outside succeeded: %t, one from the outside: %t; want neither", tc.name,
				out, in)
		}
	}
}
