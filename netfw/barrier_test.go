//go:build system

package netfw_test

import (
	"net/netip"
	"slices"
	"testing"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/netfw"
	"github.com/aureole-cloud/aureole/netfw/link"
)

func TestGuestsStayOutOfPrivateNetworksAndNodes(t *testing.T) {
	const lan, opened, node, own, lan6 = "192.168.77.2", "192.168.77.3", "198.51.100.9", "192.168.77.1", "fd77::2"
	ext := outside(t)
	addAddr(t, nil, "ext0", own+"/24")
	addAddr(t, nil, "ext0", "fd77::1/64")
	for _, a := range []string{lan + "/24", opened + "/24", node + "/24", lan6 + "/64"} {
		addAddr(t, ext, "eth0", a)
	}
	listenIn(t, ext, 8000)
	listenIn(t, ext, 7010)
	hostListens(t, ":7010")
	b := netfw.Barrier{Open: blocksOf(opened + "/32"), Pool: blocksOf("100.65.0.0/16", "fd00::/48")}
	c := newCloud(t, netfw.Config{Masquerade: true, Barrier: func() netfw.Barrier { return b },
		Services: []netfw.Service{{Protocol: netfw.TCP, Port: 7010}}})
	n := c.network("vpc-d7", "10.0.0.0/16")
	n.CIDRs = append(n.CIDRs, netip.MustParsePrefix("fd00::/56"))
	n.Subnets[0].IPv6 = netip.MustParsePrefix("fd00::/64")
	n.Groups = []netfw.Group{openGroup("sg-1")}
	n.Groups[0].Egress = append(n.Groups[0].Egress, cidr(netfw.Any, 0, 0, "::/0"))
	g, behindNAT := c.guest(n, "10.0.0.10", "sg-1").static(), c.behindNAT(n)
	g.set(n, func(i *netfw.Interface) {
		i.Addresses[0].Public, i.FlowLog = netip.MustParseAddr("100.65.0.5"), true
		i.Addresses = append(i.Addresses, routed("fd00::a"))
	})
	addAddr(t, g.ns, "eth0", "fd00::a/64")
	g.awaitRouter(true)
	g.listen(80)

	for _, from := range []*guest{g, behindNAT} {
		for _, addr := range []string{outsideAddr + ":8000", opened + ":8000", node + ":8000", own + ":7010"} {
			from.mustReach(addr)
		}
	}
	behindNAT.mustReach("100.65.0.5:80")
	behindNAT.reachesNone(lan + ":8000")
	if _, ok := reachesFrom(nil, "100.65.0.5:80"); !ok {
		t.Error("the host does not reach the guest, so replies are dropped")
	}

	b.Nodes = []netip.Addr{netip.MustParseAddr(node)} // it joins
	if found := testutil.MustGet(c.host.Verify(t.Context()))(t); found.Losses != nil {
		t.Errorf("a new node counts as the loss of %v", found.Losses)
	}
	g.mustReach(node + ":7010")
	testutil.MustGet(c.host.Flows(t.Context(), n.ID))(t)
	closed := []string{lan + ":7010", lan + ":8000", node + ":8000", "[" + lan6 + "]:8000"}
	g.reachesNone(closed...)
	var rejected []string
	for _, f := range testutil.MustGet(c.host.Flows(t.Context(), n.ID))(t)[g.iface.ID].Flows {
		if f.Rejected {
			rejected = append(rejected, f.Dst.String())
		}
	}
	slices.Sort(rejected)
	if !slices.Equal(slices.Compact(rejected), closed) {
		t.Errorf("the flow log has rejected flows to %v, want %v", rejected, closed)
	}
	shell(t, &link.Namespace{Name: "au-d7"}, "nft list ruleset")
}
