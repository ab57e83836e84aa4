package link

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// ensureVeth connects two namespaces by a veth pair, unless they are connected, and brings both ends up. The ends have
// the same name, and the end in in[k] gets macs[k].
func ensureVeth(in [2]*Namespace, name string, macs [2]net.HardwareAddr, mtu int) (ends [2]netlink.Link, err error) {
	find := func() error {
		var errs [2]error
		for k, n := range in {
			ends[k], errs[k] = Find(n, name)
		}
		return errors.Join(errs[:]...)
	}
	if err = find(); err == nil && (ends[0] == nil || ends[1] == nil) {
		attrs := netlink.NewLinkAttrs()
		// If both ends had the same index, the kernel would take up to a second to notice their carrier.
		attrs.Name, attrs.MTU, attrs.HardwareAddr, attrs.Index = name, mtu, macs[0], 1<<30+rand.IntN(1<<30)
		err = errors.Join(DeleteLink(in[0], name), DeleteLink(in[1], name), in[0].Handle.LinkAdd(&netlink.Veth{
			LinkAttrs: attrs, PeerName: name, PeerMTU: uint32(mtu), PeerHardwareAddr: macs[1],
			PeerNamespace: netlink.NsFd(in[1].FD()), PeerTxQLen: attrs.TxQLen,
		}), find())
	}
	for k, n := range in {
		if err == nil && ends[k] == nil {
			err = unix.ENODEV
		}
		if err != nil {
			return ends, fmt.Errorf("veth pair %s: %w", name, err)
		}
		err = errors.Join(SetMTU(n, ends[k], mtu), n.Handle.LinkSetUp(ends[k]))
	}
	return ends, err
}

// ThisHost represents the host itself in the routes of EnsureLocalPeering.
func ThisHost() netip.Addr { return netip.IPv4Unspecified() }

// EnsureLocalPeering connects the namespace with that of a peered network on the same host. The routes of the result go
// into the given table. The two sides must not call it at the same time.
func (n *Namespace) EnsureLocalPeering(peer, name string, table uint32) (*Overlay, error) {
	other, err := EnsureNamespace(peer)
	if err != nil {
		return nil, err
	}
	defer other.Close()
	if err := other.EnsureRouter(); err != nil { // for the settings that its end inherits
		return nil, err
	}
	mac := HostMAC(ThisHost())
	ends, err := ensureVeth([2]*Namespace{n, other}, name, [2]net.HardwareAddr{mac, mac}, 65535)
	if err != nil {
		return nil, err
	}
	o := &Overlay{handle: n.Handle, index: ends[0].Attrs().Index, Segment: Segment{Table: table}}
	return o, o.read()
}

// NATGateway describes the only interface of a NAT gateway.
type NATGateway struct {
	Link  string
	MAC   net.HardwareAddr
	Addrs []netip.Addr
	// PathMTU is the size of the largest packet that reaches all guests. Only the gateway can report to the outside
	// that a packet is larger, because only the gateway can translate the message.
	MTU, PathMTU int
}

// EnsureNATGateway attaches a NAT gateway's namespace, own, to the network's namespace n with a veth pair. own must
// already have its firewall rules. It returns the end in n, which stands in for a tap.
func (n *Namespace) EnsureNATGateway(own *Namespace, g NATGateway) (netlink.Link, error) {
	err := errors.Join(own.EnsureName(), own.EnsureRouter(), own.EnsureLocal(g.Addrs), own.Do(func() error {
		return set([]Sysctl{
			{"ipv6/conf/default/disable_ipv6", "1"},
			// 350 seconds as in AWS, plus the 5 seconds during which an offloaded connection bypasses the gateway.
			{"netfilter/nf_conntrack_tcp_timeout_established", "355"},
		})
	}))
	if err != nil {
		return nil, err
	}
	ends, err := ensureVeth([2]*Namespace{own, n}, g.Link, [2]net.HardwareAddr{g.MAC, RouterMAC[:]}, g.MTU)
	if err != nil {
		return nil, err
	}
	// The default route. hostEnd is a placeholder address that a static neighbour entry maps to the router's MAC.
	route := routeVia(ends[0].Attrs().Index, fromIPNet(nil), hostEnd)
	route.MTU, route.Src = g.PathMTU, ip(g.Addrs[0])
	return ends[1], errors.Join(own.ensureNeighbors(ends[0], RouterMAC[:], []Host{{Addr: hostEnd}}),
		own.Handle.RouteReplace(&route))
}

// NATGatewayObjects returns the kernel objects that EnsureNATGateway creates in the gateway's own namespace.
func NATGatewayObjects(name string) []Object {
	// They equal those at the inner end of an uplink: the link, a neighbour entry and a default route.
	_, inside := UplinkObjects("", name)
	return inside
}
