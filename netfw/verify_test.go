//go:build system

package netfw_test

import (
	"errors"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
)

func TestPrefixBelongsToOneServer(t *testing.T) {
	c := newCloud(t, netfw.Config{Owner: "first"})
	refused := func(when string, cfg netfw.Config, names string) {
		t.Helper()
		h, err := netfw.Open(t.Context(), cfg)
		if err == nil {
			testutil.Must(t, h.Close())
		}
		if !errors.Is(err, netfw.ErrForeign) || !strings.Contains(err.Error(), names) {
			t.Errorf("opening a second server %s returned %v, want %v that names %q", when, err, netfw.ErrForeign,
				names)
		}
	}
	second := netfw.Config{Owner: "second", HasGuests: true}
	refused("while the first runs", second, "a running server")

	n := c.tenant("vpc-11", "10.0.0.0/16")
	a, b := c.guest(n, "10.0.0.10", "sg-1").static(), c.guest(n, "10.0.0.11", "sg-1").static()
	b.listen(80)
	open := a.flow("10.0.0.11:80")
	testutil.Must(t, c.host.Close())
	refused("while only the guests of the first run", second, "the server first")

	shell(t, namespaceOf(n), `ip link set lo alias ""`) // as older versions left it
	refused("beside the guests of an older version", netfw.Config{Owner: "second"}, "an older version")
	c.cfg.HasGuests = true
	c.open()
	c.apply(n)
	testutil.Must(t, c.host.Close())
	refused("after the first has adopted its network", second, "the server first")
	if _, ok := ask(open); !ok {
		t.Error("the guests lost their connection, want it kept")
	}

	a.stop()
	b.stop()
	c.cfg = second
	c.open() // nothing but leftovers remains
}

func TestLostObjectsAreReportedAndRestored(t *testing.T) {
	listenIn(t, outside(t), 8000)
	c := newCloud(t, netfw.Config{Masquerade: true, Pool: []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24")}})
	n := c.tenant("vpc-12", "10.0.0.0/16")
	n.CIDRs = append(n.CIDRs, netip.MustParsePrefix("fd00::/56"))
	a := c.publicGuest(n, "10.0.0.10", "203.0.113.5")
	open := a.flow(outsideAddr + ":8000")
	verify := func() netfw.Findings { return testutil.MustGet(c.host.Verify(t.Context()))(t) }
	if got := verify(); len(got.Losses)+len(got.Unplugged) > 0 {
		t.Fatalf("the check of an intact host found %+v, want nothing", got)
	}
	names := strings.NewReplacer("TAP", netfw.TapName("au", a.iface.ID), "INSIDE", "ip netns exec au-12")
	state := func() string {
		return onHost(t, names.Replace(`for in in "" "INSIDE"; do $in nft -s list ruleset | grep -v elements
			$in ip -4 route; $in ip neigh show nud permanent | cut -d" " -f1-3; $in ip -o -4 addr | cut -d" " -f2-7; done |
			sed s/linkdown// | tr -d " \t" | sort`))
	}
	want := state()
	for _, test := range []struct{ damage, reported string }{
		{"INSIDE ip route del 10.0.0.10", "route 10.0.0.10/32 dev TAP"},
		{"INSIDE ip neigh del 10.0.0.10 dev TAP", "neighbour 10.0.0.10/32 dev TAP"},
		{"INSIDE ip link set TAP down", "link dev TAP"},
		{"INSIDE ip route del default", "route 0.0.0.0/0 dev uplink"},
		{"INSIDE ip route del blackhole 10.0.0.0/16", "route 10.0.0.0/16"},
		{"INSIDE ip addr del 10.0.0.1/32 dev lo", "address 10.0.0.1/32 dev lo"},
		{"INSIDE nft insert rule inet aureole forward accept", "rules"},
		{"INSIDE nft delete element inet aureole leaving { 10.0.0.10 }", "rules"},
		{"ip route del 203.0.113.5; ip route del unreachable 203.0.113.0/24", "route 203.0.113.5/32 dev auu12"},
		{"ip link del auu12", "link dev uplink"},
		{"ip netns del au-12", "name of the namespace"},
		{"INSIDE nft flush ruleset", "rules"},
	} {
		onHost(t, names.Replace(test.damage))
		if got := verify(); len(got.Losses) == 0 || got.Losses[0].What != names.Replace(test.reported) {
			t.Errorf("after %q the check found %+v, want the loss of %q", test.damage, got, test.reported)
		}
		c.apply(n)
		if got := verify(); len(got.Losses)+len(got.Unplugged) > 0 || state() != want {
			t.Fatalf("after the repair of %q the check found %+v, and the kernel has (+) or lacks (-):\n%s",
				test.damage,
				got, differ(state(), want))
		}
		a.mustReach(outsideAddr + ":8000")
		if strings.HasSuffix(test.damage, "flush ruleset") { // the kernel ends the translations with the last chain
			continue
		}
		if _, ok := ask(open); !ok {
			t.Fatalf("a connection ended with the repair of %q, want it kept", test.damage)
		}
	}

	onHost(t, names.Replace("INSIDE ip link del TAP"))
	if got := verify(); len(got.Losses) != 1 || !slices.Equal(got.Unplugged, []string{a.iface.ID}) {
		t.Errorf("after the tap was deleted the check found %+v, want one loss and %s unplugged", got, a.iface.ID)
	}
	c.apply(n)
	a.stop()
	a.start()
	a.static().mustReach(outsideAddr + ":8000")
	if !testutil.MustGet(c.host.Connected(t.Context(), n.ID, a.iface.ID))(t) {
		t.Error("the interface is not connected after it got a new tap, want it connected")
	}
}

func TestPathsToOtherHostsAreRestored(t *testing.T) {
	r := newRegion(t, Call{Masquerade: true, Secret: []byte("secret")})
	a := r.guest(0, "vpc-1", "10.1.0.10", "203.0.113.5", "sg-1")
	r.guest(1, "vpc-1", "10.1.0.11", "203.0.113.6", "sg-1")
	if got := a.host.call("Verify", Call{}).Losses; len(got) > 0 {
		t.Errorf("the check of an intact host found %v, want nothing", got)
	}
	shell(t, a.host.ns, "ip link del h0uhosts; ip rule del priority 174")
	a.host.inside("vpc-1", "ip link del overlay")
	if got := a.host.call("Verify", Call{}).Losses; len(got) != 3 {
		t.Errorf("the check found %v, want the loss of two links and a routing rule", got)
	}
	r.apply()
	seenAs(t, a.ns, "10.1.0.11:80", "10.1.0.10")
	seenAs(t, a.ns, "203.0.113.6:80", "203.0.113.5")

	shell(t, a.host.ns, "ip link del h0wire")
	a.mustNotReach("10.1.0.11:80")
	a.host.call("Verify", Call{})
	seenAs(t, a.ns, "10.1.0.11:80", "10.1.0.10")
}
