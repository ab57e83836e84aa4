//go:build system

package netfw_test

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink/nl"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

// assured counts the connections of an address in a namespace that the kernel does not evict.
func assured(t *testing.T, ns *link.Namespace, addr string) (count int) {
	t.Helper()
	testutil.Must(t, ns.EndFlows(func(f link.Flow) bool {
		if f.Assured && f.Has(netip.MustParseAddr(addr)) {
			count++
		}
		return false
	}))
	return count
}

func TestPacketWithoutAReplyDoesNotMoveAsAConnection(t *testing.T) {
	r := newRegion(t, Call{})
	g := r.guest(0, "vpc-1", "10.1.0.9", "", "sg-1")
	sender := r.guest(1, "vpc-1", "10.1.0.10", "", "sg-1")
	read := g.inbox()
	send := func(text string) { sender.send(udp(sender.iface.MAC, routerMAC(), sender.ip(), g.ip(), 7, 7, text)) }
	send("allowed")
	if read(30*time.Second) != "allowed" {
		t.Fatal("a packet that the group allows does not arrive")
	}
	r.groups = []netfw.Group{{ID: "sg-1", Egress: []netfw.Rule{everywhere()}}}
	r.move(g, 2, func() {})
	send("denied")
	r.groups = []netfw.Group{{ID: "sg-1", Egress: []netfw.Rule{everywhere()},
		Ingress: []netfw.Rule{cidr(netfw.TCP, 80, 80, "0.0.0.0/0")}}}
	r.apply()
	seenAs(t, sender.ns, g.ip()+":80", sender.ip()) // on the same path, behind the packet
	if got := read(100 * time.Millisecond); got != "" {
		t.Errorf("after a move the guest got %q past its group, want nothing", got)
	}
}

// accepted returns TCP connections in a state, from the outside to the public address of a guest.
func accepted(g *guest, state uint8, count uint16) (all []netfw.Connection) {
	a := g.iface.Addresses[0]
	for port := range count {
		from := netip.AddrPortFrom(netip.MustParseAddr(outsideAddr), 10_000+port)
		all = append(all, netfw.Connection{Protocol: netfw.TCP, State: state, Timeout: 600,
			Src: from, Dst: netip.AddrPortFrom(a.Public, 80), ReplySrc: netip.AddrPortFrom(a.IP, 80), ReplyDst: from})
	}
	return all
}

func TestHandshakesDoNotArriveAsOpenConnections(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.tenant("vpc-18f", "10.0.0.0/16")
	const public = "203.0.113.30"
	g := c.publicGuest(n, "10.0.0.10", public)
	testutil.Must(t, c.host.Track(t.Context(), n.ID, g.iface.ID, accepted(g, nl.TCP_CONNTRACK_SYN_RECV, 10)))
	if all, kept := tracked(t, nil, public), assured(t, nil, public); all != 10 || kept != 0 {
		t.Errorf("the host tracks %d handshakes and cannot evict %d, want 10 and 0", all, kept)
	}
}

func TestConnectionsThatArriveStayWithinTheLimits(t *testing.T) {
	c := newCloud(t, netfw.Config{Connections: tableSize})
	for k, step := range []struct {
		account string
		want    int
	}{{"a", 256}, {"a", 384 - 256}, {"a", 0}, {"b", 256}} {
		n, public := c.tenant(fmt.Sprint("vpc-18f", k), "10.0.0.0/16"), fmt.Sprint("203.0.113.4", k)
		n.Account = step.account
		g := c.publicGuest(n, "10.0.0.10", public)
		testutil.Must(t, c.host.Track(t.Context(), n.ID, g.iface.ID, accepted(g, nl.TCP_CONNTRACK_ESTABLISHED, 300)))
		if inside, outside := tracked(t, n, public), assured(t, nil, public); inside != step.want || outside != inside {
			t.Errorf("guest %d, of account %s, has brought %d connections to its network and %d to the host, want %d",
				k, step.account, inside, outside, step.want)
		}
	}
}

func TestHostForgetsTheConnectionsOfAGuestThatWasRecoveredElsewhere(t *testing.T) {
	r := newRegion(t, Call{})
	const gone, stays = "203.0.113.5", "203.0.113.6"
	g, dead := r.guest(0, "vpc-1", "10.1.0.9", gone, "sg-1"), r.hosts[0]
	connection(t, r.lan, g.ns, gone, 90)
	connection(t, r.lan, r.guest(0, "vpc-1", "10.1.0.10", stays, "sg-1").ns, stays, 90)
	dead.kill()
	g.host = r.hosts[1]
	dead.start()
	r.apply()
	if left, kept := assured(t, dead.ns, gone), assured(t, dead.ns, stays); left != 0 || kept != 1 {
		t.Errorf("the host tracks %d connections of the guest that has left and %d of another, want 0 and 1",
			left, kept)
	}
}
