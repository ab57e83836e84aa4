//go:build system

package netfw_test

import (
	"fmt"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
)

// relayedRegion has one guest of a dual-stack network on each of the first two hosts, and none on the third.
type relayedRegion struct {
	*region
	a, b *clusterGuest
}

func newRelayedRegion(t *testing.T, settings Call) relayedRegion {
	settings.Pool = []netip.Prefix{netip.MustParsePrefix("203.0.113.0/24"), netip.MustParsePrefix("2001:db8::/32")}
	r := newRegion(t, settings)
	all := []netfw.Rule{everywhere(), cidr(netfw.Any, 0, 0, "::/0")}
	r.groups, r.dualStack, r.relay = []netfw.Group{{ID: "sg-1", Ingress: all, Egress: all}}, true, r.hosts[2]
	for n := 1; n <= 2; n++ {
		g := r.guest(n-1, fmt.Sprint("vpc-", n), "10.1.0.10", fmt.Sprint("203.0.113.", n), "sg-1")
		ipv6 := fmt.Sprintf("2001:db8:%d::10", n)
		g.iface.Addresses = append(g.iface.Addresses, routed(ipv6))
		shell(t, g.ns, "ip -6 addr flush dev eth0; ip addr add fe80::77/64 dev eth0 nodad; ip addr add %s dev eth0 nodad", ipv6)
		r.apply()
		g.awaitRouter(true)
	}
	return relayedRegion{r, r.guests[0], r.guests[1]}
}

func (r relayedRegion) reachable() {
	r.t.Helper()
	seenAs(r.t, r.a.ns, "203.0.113.2:80", "203.0.113.1")
	seenAs(r.t, r.b.ns, "[2001:db8:1::10]:80", "2001:db8:2::10")
	seenAs(r.t, r.a.host.ns, "203.0.113.2:80", "10.0.0.1")
	seenAs(r.t, r.lan, "203.0.113.2:80", farAddr)
}

func TestPublicAddressesAreReachedByRelays(t *testing.T) {
	r := newRelayedRegion(t, Call{Masquerade: true})
	first := r.hosts[0]
	routes := func() string {
		return shell(t, first.ns, "ip route show dev h0uhosts; ip -6 route show dev h0uhosts; ip neigh show dev h0uhosts")
	}
	r.reachable()
	if got := routes(); strings.Contains(got, "203.0.113.2") || strings.Contains(got, "2001:db8:2:") {
		t.Errorf("a host that is no relay has routes to single addresses:\n%s", got)
	}
	shell(t, r.lan, "ip route replace 203.0.113.0/24 via 10.0.0.1 src %s", farAddr)
	ends := connection(t, r.a.ns, r.b.ns, "203.0.113.2", 90)
	talk := func() {
		t.Helper()
		testutil.Must(t, carry(ends[1], ends[0], make([]byte, 200_000), 30*time.Second))
		testutil.Must(t, carry(ends[0], ends[1], make([]byte, 200_000), 30*time.Second))
		r.reachable()
	}
	talk()
	if tracked := shell(t, r.relay.ns, "cat /proc/net/nf_conntrack"); strings.Contains(tracked, "dport=80 ") {
		t.Errorf("the relay tracks the connections of others:\n%s", tracked)
	}

	// The kernel needs no server to relay, and lost routes come back.
	r.relay.kill()
	talk()
	r.relay.start()
	for script, want := range map[string]int{"true": 0, "ip route flush dev h0uhosts": 1} {
		shell(t, first.ns, "%s", script)
		if losses := first.call("Verify", Call{}).Losses; len(losses) != want {
			t.Errorf("after %q, Verify found %v, want %d losses", script, losses, want)
		}
	}
	talk()

	// The connection outlasts moves of the guest and of the relay, and the end of relays while a server is down.
	r.move(r.b, 2, talk)
	talk()
	r.relay = r.hosts[1]
	r.apply()
	talk()
	first.kill()
	first.start()
	r.relay = nil
	r.apply()
	talk()
	if got := routes(); strings.Contains(got, "via") || strings.Contains(got, "0a:fe:0a:00:00:02") {
		t.Errorf("the relay has left:\n%s", got)
	}
}

func TestRelaysWorkWithEncryption(t *testing.T) {
	newRelayedRegion(t, Call{Secret: []byte("one")}).reachable()
}

func TestPacketsDoNotCircleBetweenRelayAndHost(t *testing.T) {
	r := newRelayedRegion(t, Call{Masquerade: true})
	r.reachable()
	r.relay.cut, r.guests = true, r.guests[:1]
	r.apply()
	sendUDP(t, r.a.ns, "203.0.113.2:7", []byte("gone"))
	sendUDP(t, r.a.ns, "[2001:db8:2::10]:7", []byte("gone"))
	dropped := regexp.MustCompile(`counter packets [1-9].* to a relay`)
	testutil.Eventually(t, "the former host drops packets of both families", func() bool {
		return len(dropped.FindAllString(shell(t, r.b.host.ns, "nft list ruleset"), -1)) == 2
	})
}

func TestBlockOnALANIsNotRelayed(t *testing.T) {
	r := newRegion(t, Call{Pool: []netip.Prefix{netip.MustParsePrefix("10.0.0.128/25")}})
	r.relay = r.hosts[2]
	r.apply()
	if route := shell(t, r.hosts[0].ns, "ip route get 10.0.0.200"); !strings.Contains(route, "dev eth0") {
		t.Errorf("the route to a machine on the LAN is %s, want eth0", route)
	}
}
