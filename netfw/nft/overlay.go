//go:build linux

package nft

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/google/nftables"
	"github.com/google/nftables/expr"
	"golang.org/x/sys/unix"
)

// Overlay is the name of the interface that connects a namespace with those of the same network on other hosts.
const Overlay = "overlay"

// PeeringLinks is the beginning of the names of the interfaces that lead to peered networks.
const PeeringLinks = "pcx"

// Peer is the part of this network on another host, or the part of a peered network on any host.
type Peer struct {
	// Link is the interface by which it sends: Overlay, or one of PeeringLinks.
	Link string
	// MAC is the source of its frames on the overlay. The host's table has compared it with the sender.
	MAC net.HardwareAddr
	// Addrs are the addresses of its guests, and so the sources that its packets may have.
	Addrs []netip.Addr
	// AnySource indicates that one of its guests may send from any address.
	AnySource bool
}

// peerChanges adds the peers that have changed or gone to the plan.
func (t *Table) peerChanges(p *plan, want []Peer) {
	wanted := make(map[string]bool, len(want))
	for _, peer := range want {
		key := "peer " + peer.Link + " " + peer.MAC.String()
		wanted[key] = true
		if previous, ok := t.mu.peers[key]; ok && previous.AnySource == peer.AnySource &&
			slices.Equal(previous.Addrs, peer.Addrs) {
			continue
		}
		peer.Addrs = slices.Clone(peer.Addrs)
		u := compilePeer(peer)
		p.changes = append(p.changes, change{key, &u, func() { t.mu.peers[key] = peer }})
		// If the kernel refuses the change, fail closed by removing the peer. A nil unit is a deletion.
		p.onRefusal(key, func() change { return change{key, nil, func() { delete(t.mu.peers, key) }} })
	}
	for key := range t.mu.peers {
		if !wanted[key] {
			p.changes = append(p.changes, change{key, nil, func() { delete(t.mu.peers, key) }})
		}
	}
}

// compilePeer returns the elements with which the anti-spoofing chain checks a peer's packets as it checks those of a
// tap.
func compilePeer(p Peer) desiredObjects {
	validMAC := string(ifname(p.Link)) + padded(p.MAC)
	var u desiredObjects
	if p.AnySource {
		u.elements = append(u.elements, element{object{inet, anySource}, validMAC, ""})
	}
	for _, a := range p.Addrs {
		set := bound
		if a.Is6() {
			set = bound6
		}
		u.elements = append(u.elements, element{object{inet, set}, validMAC + string(a.AsSlice()), ""})
	}
	return u
}

// Cluster lists the hosts from which this host accepts VXLAN packets.
type Cluster struct {
	Self netip.Addr
	Port int
	// Hosts are the other hosts, with the MACs that they have on overlays.
	Hosts map[netip.Addr]net.HardwareAddr
	// Closed are further addresses of the other hosts.
	Closed []netip.Addr
	// Tunnel is the only interface on which VXLAN packets may arrive and leave. Empty means any but the uplinks.
	Tunnel string
	// RelayGateways is the zero value unless the cluster has relays. It is the range, in whole bytes, of their
	// addresses as IPv6 next hops. For IPv4 those are the addresses of Hosts.
	RelayGateways netip.Prefix
}

// Sets of the host's table in a cluster.
const (
	hosts    = "hosts"     // addresses of the other hosts
	hosts6   = "hosts6"    // the same for IPv6
	hostMACs = "host_macs" // valid combinations of a VXLAN packet's source address and the source MAC inside
)

// innerSourceMAC is the offset of the inner source MAC in a VXLAN datagram: after the UDP header, the VXLAN header and
// the inner destination MAC.
const innerSourceMAC = 8 + 8 + 6

// compile returns the sets of hosts, and a chain that keeps VXLAN packets out of the host's tracked connections: the
// packets inside are tracked by their network.
func (c *Cluster) compile() desiredObjects {
	u := desiredObjects{sets: []object{{inet, hosts}, {inet, hosts6}, {inet, hostMACs}}, chains: []chain{
		{object{inet, "to_hosts"}, &hook{
			nftables.ChainTypeFilter, nftables.ChainHookOutput, -300, nftables.ChainPolicyAccept,
		}, []rule{
			{text: fmt.Sprintf("VXLAN at %d is not tracked", c.Port),
				exprs: join(toPort(UDP, c.Port), one(&expr.Notrack{}))}}}}}
	if c.Tunnel != "" { // never send VXLAN outside the tunnel, even if the routes change
		u.chains[0].rules = append(u.chains[0].rules,
			rule{text: fmt.Sprintf("VXLAN at %d only by %s", c.Port, c.Tunnel),
				exprs: join(toPort(UDP, c.Port), match{
					loadMeta(expr.MetaKeyOIFNAME), differs(ifname(c.Tunnel)), drop(),
				})})
	}
	for _, a := range c.Closed {
		set := hosts
		if a.Is6() {
			set = hosts6
		}
		u.elements = append(u.elements, element{object{inet, set}, string(a.AsSlice()), ""})
	}
	for a, mac := range c.Hosts {
		addr := string(a.AsSlice())
		u.elements = append(u.elements, element{object{inet, hosts}, addr, ""},
			element{object{inet, hostMACs}, addr + padded(mac), ""})
	}
	return u
}

// guard returns rules that let a VXLAN packet in only from a host, and only with that host's MAC inside.
func (c *Cluster) guard(taps, uplinks string) []rule {
	by, way := match{
		loadMeta(expr.MetaKeyIIFNAME), differs([]byte(taps)), differs([]byte(uplinks)),
	}, "not by "+taps+" or "+uplinks
	if c.Tunnel != "" {
		by, way = iif(c.Tunnel), "by "+c.Tunnel
	}
	return []rule{
		{text: fmt.Sprintf("VXLAN at %d from @%s, %s", c.Port, hostMACs, way),
			exprs: join(toPort(UDP, c.Port), by, ipv4(), match{
				loadAddr(true, true), loadTo(unix.NFT_REG32_01, expr.PayloadBaseTransportHeader, innerSourceMAC, 6),
				&expr.Lookup{SourceRegister: reg, SetName: hostMACs}, &expr.Notrack{}, accept()})},
		{text: fmt.Sprintf("forged VXLAN at %d", c.Port),
			exprs: join(toPort(UDP, c.Port), toThisHost(), match{&expr.Counter{}, drop()})},
	}
}

// toHosts returns rules for packets from the uplinks. A service at the cluster address of one host is open at those of
// all. Masquerading would give a guest's VXLAN packet the address of its host, so none leaves, whatever its
// destination.
func (c *Cluster) toHosts(services []Service) []rule {
	rules := []rule{
		{text: fmt.Sprintf("VXLAN of a guest at %d", c.Port), exprs: join(toPort(UDP, c.Port), one(drop()))},
	}
	for _, s := range services {
		if s.Addr != c.Self && c.Hosts[s.Addr] == nil {
			continue
		}
		// The loop assigns s.Addr, which yields one rule for each other host.
		for _, s.Addr = range slices.SortedFunc(maps.Keys(c.Hosts), netip.Addr.Compare) {
			rules = append(rules, s.rule())
		}
	}
	return rules
}
