//go:build system

package netfw_test

import (
	"fmt"
	"net"
	"net/netip"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/hostfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

func hostRules(t *testing.T) string {
	return onHost(t, "nft -s list table inet aureole_au 2>/dev/null | grep comment | sort")
}

// guestBesideHost returns a guest with a public address, on a host that listens on port 7000.
func guestBesideHost(t *testing.T, cfg netfw.Config) (*cloud, *netfw.Network, *guest) {
	listenIn(t, outside(t), 8000)
	hostListens(t, ":7000")
	cfg.Masquerade = true
	c := newCloud(t, cfg)
	n := c.tenant("vpc-51", "10.0.0.0/16")
	return c, n, c.publicGuest(n, "10.0.0.10", "203.0.113.5")
}

func TestFlushLeavesTheHostClosed(t *testing.T) {
	c, n, a := guestBesideHost(t, netfw.Config{})
	open, want := a.flow(outsideAddr+":8000"), hostRules(t)
	check := func(when string) {
		t.Helper()
		// One transaction, so that no repair can come in between.
		if exec.Command("nft", "flush ruleset; create table inet aureole_au").Run() == nil {
			t.Fatalf("%s, a flush removes the host's table", when)
		}
		onHost(t, "nft flush ruleset")
		found := testutil.MustGet(c.host.Verify(t.Context()))(t)
		if _, ok := ask(open); !ok || hostRules(t) != want || len(found.Losses) > 0 {
			t.Fatalf("%s and after a flush, the connection works: %v, and the check finds %+v", when, ok, found)
		}
	}
	check("after the start")

	testutil.Must(t, c.host.Close())
	if hostRules(t) != want {
		t.Fatal("the host's table has ended with the server")
	}
	c.open()
	c.apply(n)
	check("after a restart")

	testutil.Must(t, c.host.Close())
	onHost(t, `nft 'add table ip other; add chain ip other leave { type nat hook postrouting priority 0; }
		add rule ip other leave ct state new ip daddr 192.0.2.9 masquerade; delete table inet aureole_au
		delete table arp aureole_au; add table inet aureole_au; add chain inet aureole_au old'`)
	c.open()
	c.apply(n)
	check("after an upgrade from a table without flags")
	if tables := onHost(t, "nft list tables"); strings.Contains(tables, "interim") {
		t.Errorf("the upgrade has left a table:\n%s", tables)
	}
	a.mustNotReach(hostAddr + ":7000")
}

func TestFlushIsRepairedAtOnceOnAnOldKernel(t *testing.T) {
	c, _, a := guestBesideHost(t, netfw.AsOnOldKernel(netfw.Config{}))
	want := hostRules(t)
	for _, damage := range []string{"flush ruleset", "flush chain inet aureole_au to_host"} {
		onHost(t, "nft "+damage)
		testutil.Eventually(t, "the rules are back without Verify", func() bool { return hostRules(t) == want })
		found := testutil.MustGet(c.host.Verify(t.Context()))(t)
		if !slices.Equal(found.Losses, []netfw.Loss{{What: "rules of the host"}}) {
			t.Errorf("after %q the check found %+v, want the loss of the host's rules", damage, found)
		}
	}
	a.mustNotReach(hostAddr + ":7000")
	a.mustReach(outsideAddr + ":8000")
}

func TestProbeFindsWhatAFirewallStops(t *testing.T) {
	c, n, _ := guestBesideHost(t, netfw.Config{})
	n.CIDRs = append(n.CIDRs, netip.MustParsePrefix("fd00::/56"))
	c.apply(n)
	t.Cleanup(func() { onHost(t, "nft delete table inet other") })
	for rules, want := range map[string][]link.Way{
		`policy drop; iifname "auu*" accept; oifname "auu*" accept;`: nil,
		`meta nfproto ipv6 oifname "auu*" reject;`:                   {{Inbound: true, IPv6: true}},
		`meta nfproto ipv4 iifname "auu*" drop;`:                     {{}},
	} {
		onHost(t, `nft 'add table inet other; delete table inet other
			table inet other { chain through { type filter hook forward priority 10; `+rules+` }; }'`)
		got := testutil.MustGet(hostfw.Firewalls{Prefix: "au"}.Probe(t.Context(), true))(t)
		if !slices.Equal(got, want) {
			t.Errorf("with %s the probe is stopped on %v, want %v", rules, got, want)
		}
	}
	if links := onHost(t, "ip -o link"); strings.Contains(links, link.ProbeLinks) {
		t.Errorf("the probes have left links:\n%s", links)
	}
}

func TestGuestsPassDockersRules(t *testing.T) {
	t.Cleanup(func() { onHost(t, "nft flush ruleset") })
	c, _, a := guestBesideHost(t, netfw.Config{Firewalls: hostfw.Open})
	blocked := func() string { return testutil.MustGet(c.host.Verify(t.Context()))(t).Blocked }
	onHost(t, "iptables -P FORWARD DROP")
	testutil.Eventually(t, "the firewall is reported", func() bool { return strings.Contains(blocked(), "IPv4 from") })

	onHost(t, `iptables -N DOCKER-USER; iptables -A FORWARD -j DOCKER-USER
		iptables -A DOCKER-USER -d 192.0.2.9 -j DROP; iptables -A DOCKER-USER -j RETURN`)
	testutil.Eventually(t, "the way is open", func() bool { return blocked() == "" })
	a.mustReach(outsideAddr + ":8000")
	if rules := onHost(t, "iptables -S DOCKER-USER"); !strings.Contains(rules,
		"-j DROP\n-A DOCKER-USER -j aureole-au\n-A DOCKER-USER -j RETURN") {
		t.Errorf("the server's rule does not follow those of the operator:\n%s", rules)
	}

	// Docker gets a network with a bridge of a chosen name, which is the interface to the outside here.
	nic := strings.Fields(onHost(t, "ip -o route get "+outsideAddr+` | grep -o 'dev [^ ]*'`))[1]
	onHost(t, "iptables -N DOCKER; iptables -A FORWARD -o "+nic+" -j DOCKER")
	testutil.Eventually(t, "the server has a rule for the bridge", func() bool {
		return strings.Contains(onHost(t, "iptables -S aureole-au"), "-o "+nic+" ")
	})
	a.mustNotReach(outsideAddr + ":8000")
}

func TestPurgeLeavesNothing(t *testing.T) {
	outside(t)
	t.Cleanup(func() { onHost(t, "nft flush ruleset") })
	onHost(t, "iptables -N DOCKER-USER")
	state := func() string {
		return onHost(t, `iptables -S; nft list tables; ip -o link | cut -d: -f2; ip route; ip rule; ip neigh show proxy
			ip netns; grep . /proc/sys/net/ipv?/conf/*/forwarding`)
	}
	want := state()
	c := newCloud(t, netfw.Config{Masquerade: true, Firewalls: hostfw.Open,
		Pool: []netip.Prefix{netip.MustParsePrefix("198.51.100.64/26"), netip.MustParsePrefix("203.0.113.0/24")}})
	n := c.tenant("vpc-52", "10.0.0.0/16")
	n.CIDRs = append(n.CIDRs, netip.MustParsePrefix("fd00::/56"))
	c.publicGuest(n, "10.0.0.10", "198.51.100.70").stop()
	for k, i := range []netfw.Interface{{Balancer: "app/web/0123456789abcdef"}, {NATGateway: true, AnySource: true}} {
		i.ID, i.Subnet, i.Groups = fmt.Sprintf("eni-%017x", 0x5200+k), n.Interfaces[0].Subnet, n.Interfaces[0].Groups
		i.MAC = net.HardwareAddr{2, 0, 0, 0x52, 0, byte(k)}
		i.Addresses = []netfw.Address{{IP: netip.AddrFrom4([4]byte{10, 0, 0, byte(20 + k)})}}
		n.Interfaces = append(n.Interfaces, i)
	}
	c.apply(n)
	testutil.Eventually(t, "the way is open", func() bool { return strings.Contains(state(), "-j aureole-au") })
	testutil.Must(t, c.host.Close())
	// A flush removes the table, and the routing rule of a tunnel outlasts its link.
	onHost(t, `nft "delete table inet aureole_au; delete table arp aureole_au"
		ip rule add priority 174 iif lo ipproto udp dport 14789 table 14789`)

	testutil.Must(t, netfw.Purge(t.Context(), "au", "none"))
	if got := state(); got != want {
		t.Errorf("the host has (+) or lacks (-):\n%s", differ(got, want))
	}
	c.cfg, c.nets = netfw.Config{}, nil
	c.open()
}

// udev leaves a link alone that was created with a MAC.
func TestUplinkIsCreatedWithItsMAC(t *testing.T) {
	newCloud(t, netfw.Config{}).network("vpc-53", "10.0.0.0/16")
	const setByProgram = "3"
	got := onHost(t, `unshare -m sh -c 'mount -t sysfs sysfs /sys && cat /sys/class/net/auu53/addr_assign_type'`)
	if strings.TrimSpace(got) != setByProgram {
		t.Errorf("the uplink's addr_assign_type is %q, want %s", got, setByProgram)
	}
}
