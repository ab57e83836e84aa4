//go:build system

package netfw_test

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/netfw/imds"
)

// dualStack adds a network whose IPv6 blocks begin at base, with the open group sg-1.
func (c *cloud) dualStack(id, base string) *netfw.Network {
	n := c.network(id, "10.0.0.0/16")
	n.CIDRs = append(n.CIDRs, netip.MustParsePrefix(base+"/56"))
	n.Subnets[0].IPv6 = netip.MustParsePrefix(base + "/64")
	all := []netfw.Rule{everywhere(), cidr(netfw.Any, 0, 0, "::/0")}
	n.Groups = []netfw.Group{{ID: "sg-1", Ingress: all, Egress: all}}
	return n
}

// guest6 adds a guest with an IPv6 address, which gets its default route from a router advertisement. The guest's
// link-local address does not follow from its MAC.
func (c *cloud) guest6(n *netfw.Network, ip, ip6 string) *guest {
	g := c.guest(n, ip, "sg-1").static()
	shell(c.t, g.ns, "ip -6 addr flush dev eth0; ip addr add fe80::77/64 dev eth0 nodad; ip addr add %s dev eth0 nodad", ip6)
	g.set(n, func(i *netfw.Interface) { i.Addresses = append(i.Addresses, routed(ip6)) })
	g.awaitRouter(true)
	return g
}

func (g *guest) awaitRouter(want bool) {
	g.t.Helper()
	testutil.Eventually(g.t, fmt.Sprint("the guest has a default route: ", want), func() bool {
		return strings.Contains(shell(g.t, g.ns, "ip -6 route"), "default via fe80::1") == want
	})
}

// prints runs a script in the guest, and checks that its output contains some texts.
func (g *guest) prints(script string, want ...string) {
	g.t.Helper()
	out := shell(g.t, g.ns, "%s", script)
	for _, text := range want {
		if !strings.Contains(out, text) {
			g.t.Errorf("%s printed\n%s\nwant %q in it", script, out, text)
		}
	}
}

// dhclient returns a script that prints the lease that ISC's client gets, with the flag -4 or -6.
func dhclient(t *testing.T, family string) string {
	dir := t.TempDir()
	testutil.Must(t, os.WriteFile(dir+"/script", []byte(`#!/bin/sh
case $reason in BOUND*) env | grep ^new_; echo "domain=$new_domain_name;"; kill $PPID; esac`), 0o755))
	// A copy has no AppArmor profile.
	return fmt.Sprintf(`cd %s; cp /sbin/dhclient .; touch leases
		echo 'also request domain-search, ntp-servers, netbios-name-servers, netbios-node-type,
 dhcp6.sntp-servers;' >conf
		timeout 60 ./dhclient %s -d --no-pid -cf conf -lf leases -sf ./script eth0 || true`, dir, family)
}

func addresses(list ...string) (all []netip.Addr) {
	for _, text := range list {
		a, _ := netip.ParseAddr(text)
		all = append(all, a)
	}
	return all
}

func TestDHCPOptionsReachGuests(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.dualStack("vpc-601", "fd06::")
	g := c.guest6(n, "10.0.0.10", "fd06::a")
	n.DHCP = &netfw.DHCPOptions{
		Domains: []string{"a.example", "b.example."}, DNS: addresses("192.0.2.1", "the resolver", "2001:db8::53"),
		NTP: addresses("192.0.2.2", "2001:db8::123"), NetBIOS: addresses("192.0.2.3"), NetBIOSNodeType: 2,
		PreferredLifetime: 1000 * time.Second,
	}
	c.apply(n)
	g.prints(dhclient(t, "-4"), "domain=a.example;", "search=a.example. b.example.\n", "ntp_servers=192.0.2.2\n",
		"domain_name_servers=192.0.2.1 10.0.0.2\n", "netbios_name_servers=192.0.2.3\n", "netbios_node_type=2\n")
	g.prints(dhclient(t, "-6"), "ip6_address=fd06::a\n", "preferred_life=1000\n", "renew=500\n",
		"name_servers=2001:db8::53\n", "sntp_servers=2001:db8::123\n", "search=a.example. b.example.\n")
	n.DHCP = &netfw.DHCPOptions{}
	c.apply(n)
	g.prints(dhclient(t, "-4"), "domain=;", "domain_name_servers=169.254.169.253\n", "ntp_servers=169.254.169.123\n")
	if s := g.status(); s.Spoofed != 0 {
		t.Errorf("%d packets count as forged, want none", s.Spoofed)
	}
}

func TestGuestFindsItsIPv6RouterAndNeighbours(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.dualStack("vpc-602", "fd06::")
	n.MTU = 1400
	a, b := c.guest6(n, "10.0.0.10", "fd06::a"), c.guest6(n, "10.0.0.11", "fd06::b")
	b.listen(80)
	a.prints("cat /proc/sys/net/ipv6/conf/eth0/mtu; ip route get fd06::b", "1400\n", "via fe80::1")

	a.prints("ip -6 route del default")
	a.send6(icmp6("::", "ff02::2", 133, 0, make([]byte, 4)))
	a.awaitRouter(true)

	a.prints("ip route add fd06::/64 dev eth0")
	seenAs(t, a.ns, "[fd06::b]:80", "fd06::a")
	a.prints("ip route del fd06::/64")

	// The kernel replies for the router while no process runs.
	testutil.Must(t, c.host.Close())
	a.prints("ip neigh flush all")
	seenAs(t, a.ns, "[fd06::b]:80", "fd06::a")
	own := constraint.LinkLocal(a.iface.MAC).String()
	a.prints("ip addr add " + own + "/64 dev eth0 nodad; ip addr del fe80::77/64 dev eth0; ip neigh flush all\n" +
		"busybox ping -c 1 fe80::1%eth0; ip -6 route del default")
	c.open()
	c.apply(n)
	a.awaitRouter(true)

	a.set(n, func(i *netfw.Interface) { i.Addresses = i.Addresses[:1] })
	a.awaitRouter(false)
}

func (g *guest) send6(packet []byte) {
	g.send(ether(net.HardwareAddr{0x0a, 0xff, 0xff, 0xff, 0xff, 1}, g.iface.MAC, 0x86dd, packet))
}

func TestGuestCausesNoIPv6NeighboursOrRedirects(t *testing.T) {
	c := newCloud(t, netfw.Config{})
	n := c.dualStack("vpc-603", "fd06::")
	g := c.guest6(n, "10.0.0.10", "fd06::a")
	const prefixKey = "fd06::1:ffff:ffff:ffff"
	g.set(n, func(i *netfw.Interface) { i.AnySource, i.Addresses = true, append(i.Addresses, routed(prefixKey)) })
	var redirects atomic.Int32
	g.seen.Store(new(func(frame []byte) {
		if len(frame) > 54 && frame[20] == netfw.ICMPv6 && frame[54] == 137 {
			redirects.Add(1)
		}
	}))
	about := append(make([]byte, 4), net.ParseIP("fe80::1")...)
	mac := append([]byte{1, 1}, g.iface.MAC...)
	all := []string{"fd06::a", "fe80::bad", "fd06::1:0:0:bad", prefixKey, "fd06::bad", "2001:db8::bad"}
	for _, from := range all {
		for _, to := range append(all, "fe80::1", "ff02::1:ff00:1", "ff02::2", "fd06::1", "fd00:ec2::253") {
			g.send6(icmp6(from, to, 128, 0, about))
			g.send6(icmp6(from, to, 133, 0, append(make([]byte, 4), mac...)))
			g.send6(icmp6(from, to, 135, 0, append(about, mac...)))
			g.send6(udp6(from, to, 546, 547, "\x0bxid"))
			// An unknown hop-by-hop option asks for an error message.
			g.send6(ip6(from, to, 0, []byte{59, 0, 0x9e, 4, 0, 0, 0, 0}))
		}
	}
	g.prints("busybox ping -c 1 fd06::1") // all replies have arrived
	got := shell(t, namespaceOf(n), "ip -6 neigh show nud all | grep -v -e PERMANENT -e ^ff02 -e 'dev lo' || true")
	if got != "" || redirects.Load() != 0 {
		t.Errorf("the guest has caused %d redirects and the neighbours\n%swant none", redirects.Load(), got)
	}
}

func TestServicesRespondByIPv6(t *testing.T) {
	var enabled atomic.Bool
	c := newCloud(t, netfw.Config{Metadata: func(_ context.Context, _, iface string) (*imds.Instance, error) {
		return &imds.Instance{ID: "i-of-" + iface, IPv6Enabled: enabled.Load(), HopLimit: 3}, nil
	}})
	n := c.dualStack("vpc-604", "fd06::")
	n.Groups = []netfw.Group{{ID: "sg-1"}}
	n.Records = []netfw.Record{{Name: "i-1.ec2.internal", Addresses: addresses("fd06::a")}}
	a, b := c.guest6(n, "10.0.0.10", "fd06::a"), c.guest6(n, "10.0.0.11", "fd06::b")
	a.prints("busybox nslookup -type=aaaa i-1.ec2.internal fd00:ec2::253", "Address: fd06::a\n")
	a.prints("busybox nslookup fd06::a fd00:ec2::253", "name = i-1.ec2.internal")
	a.prints("busybox nslookup fd06::c fd00:ec2::253 || true", "NXDOMAIN")
	a.prints("ntpdig --json fd00:ec2::123", "no-leap")

	const get = "curl -sg -m 20 --noproxy '*' http://[fd00:ec2::254]/latest/"
	a.prints(get+"meta-data/instance-id", "403 - Forbidden")
	enabled.Store(true)
	a.prints(get+"meta-data/instance-id", "i-of-"+a.iface.ID)
	var hops atomic.Int32
	a.seen.Store(new(func(frame []byte) {
		if strings.Contains(string(frame), ttlHeader) {
			hops.Store(int32(frame[21]))
		}
	}))
	a.prints(get + "api/token -X PUT -H " + ttlHeader + ":60")
	if hops.Load() != 3 {
		t.Errorf("the token came with the hop limit %d, want 3", hops.Load())
	}

	// Without the source check, a guest still cannot ask in the name of another.
	b.set(n, func(i *netfw.Interface) { i.AnySource = true })
	b.prints("ip addr del fd06::b/128 dev eth0; ip addr add fd06::a dev eth0 nodad")
	const accepted = "nstat -asz TcpInSegs"
	before := shell(t, namespaceOf(n), accepted)
	b.mustNotReach("[fd00:ec2::254]:80")
	if shell(t, namespaceOf(n), accepted) != before {
		t.Error("the metadata service got a packet with a forged source")
	}
}
