package link

import (
	"cmp"
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// VXLANOverhead is what VXLAN adds to a packet, in bytes: the headers of Ethernet, VXLAN, UDP and IPv4.
const VXLANOverhead = 50

// overlayMetric is the metric of routes to other hosts. While an address moves, a route to a tap or an uplink may exist
// beside it, and wins.
const overlayMetric = 2048

// HostMAC returns the MAC that a host has on every overlay. It contains the host's IPv4 address.
func HostMAC(host netip.Addr) net.HardwareAddr {
	return append(net.HardwareAddr{0x0a, 0xfe}, host.AsSlice()...)
}

// Underlay describes how VXLAN packets leave this host.
type Underlay struct {
	Self netip.Addr // their source address
	Port int        // their UDP port
	MTU  int        // MTU of the packets inside
}

// Segment identifies what an overlay carries.
type Segment struct {
	VNI     int    // VNI of the packets that it receives
	PeerVNI int    // VNI of the packets that it sends; 0 means VNI
	Table   uint32 // routing table of its routes; 0 means the main table
}

// Overlay is a VXLAN device that neither learns nor floods: it carries only packets to the addresses that Route was
// given. It is not safe for concurrent use.
type Overlay struct {
	Segment
	handle *netlink.Handle
	index  int
	source netip.Addr // source address of packets that the namespace sends itself; may be zero

	// Cached kernel state.
	hosts      map[netip.Addr]bool       // forwarding entries
	neighbours map[netip.Addr]netip.Addr // address -> host
	routes     map[netip.Addr]bool
	blocks     map[netip.Prefix]netip.Addr // block -> next hop
}

// EnsureOverlay opens a VXLAN device, and creates it unless there is one with these settings. Its UDP socket is in the
// process's namespace, which is also what a nil namespace means.
func EnsureOverlay(n *Namespace, name, alias string, s Segment, u Underlay) (*Overlay, error) {
	h := handle(n)
	l, err := Find(n, name)
	if err != nil {
		return nil, err
	}
	if v, ok := l.(*netlink.Vxlan); !ok || v.VxlanId != s.VNI || fromIP(v.SrcAddr) != u.Self || v.Port != u.Port {
		if err := DeleteLink(n, name); err != nil {
			return nil, err
		}
		attrs := netlink.NewLinkAttrs()
		attrs.Name, attrs.MTU, attrs.HardwareAddr = name, u.MTU, HostMAC(u.Self)
		if n != nil {
			attrs.Namespace = netlink.NsFd(n.FD())
		}
		v = &netlink.Vxlan{LinkAttrs: attrs, VxlanId: s.VNI, SrcAddr: ip(u.Self), Port: u.Port, UDPCSum: true}
		if err := netlink.LinkAdd(v); err != nil {
			return nil, fmt.Errorf("make VXLAN device %s: %w", name, err)
		}
		if l, err = h.LinkByName(name); err != nil {
			return nil, err
		}
	}
	o := &Overlay{Segment: s, handle: h, index: l.Attrs().Index}
	if n == nil {
		o.source = u.Self
		err = openToHosts(l, alias)
	}
	if err := errors.Join(err, SetMTU(n, l, u.MTU), h.LinkSetUp(l), o.read()); err != nil {
		return nil, fmt.Errorf("set up %s: %w", name, err)
	}
	return o, nil
}

// Index returns the index of the link.
func (o *Overlay) Index() int { return o.index }

// EnsureTunnel brings up a link in the process's namespace, and routes all packets for a UDP port to it. The routing
// table has the number of the port.
func EnsureTunnel(name, alias string, port uint16) error {
	l, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	if err := openToHosts(l, alias); err != nil {
		return err
	}
	if err := netlink.RuleAdd(tunnelRule(port)); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("routing rule: %w", err)
	}
	return netlink.RouteReplace(&netlink.Route{LinkIndex: l.Attrs().Index, Table: int(port), Protocol: protocol,
		Dst: &net.IPNet{IP: net.IPv4zero.To4(), Mask: net.CIDRMask(0, 32)}})
}

// DeleteTunnel deletes the link and the routing rule of EnsureTunnel.
func DeleteTunnel(name string, port uint16) error {
	if err := netlink.RuleDel(tunnelRule(port)); err != nil && !errors.Is(err, unix.ENOENT) {
		return fmt.Errorf("routing rule: %w", err)
	}
	return DeleteLink(nil, name)
}

func tunnelRule(port uint16) *netlink.Rule {
	r := netlink.NewRule()
	r.Priority, r.Table, r.IifName = protocol, int(port), "lo" // locally generated packets only
	r.IPProto, r.Dport = unix.IPPROTO_UDP, netlink.NewRulePortRange(port, port)
	return r
}

// openToHosts brings up a link in the process's namespace, and lets it accept packets from other hosts although the
// routes to their sources use other links.
func openToHosts(l netlink.Link, alias string) error {
	name := l.Attrs().Name
	// The loose reverse path filter overrides a strict one of the host, but only works on a link with an address.
	addr := &netlink.Addr{IPNet: hostIPNet(innerEnd.Next()), Scope: unix.RT_SCOPE_HOST}
	return errors.Join(netlink.LinkSetAlias(l, alias), joinUplinks(l), netlink.AddrReplace(l, addr), set([]Sysctl{
		{"ipv4/conf/" + name + "/forwarding", "1"},
		{"ipv4/conf/" + name + "/rp_filter", "2"},
	}), setIPv6(name, l.Type() == "vxlan"), netlink.LinkSetUp(l))
}

// read loads the entries that an earlier process has left in the kernel.
func (o *Overlay) read() error {
	o.hosts, o.neighbours, o.routes = map[netip.Addr]bool{}, map[netip.Addr]netip.Addr{}, map[netip.Addr]bool{}
	entries, err := o.handle.NeighList(o.index, unix.AF_BRIDGE)
	if err != nil {
		return err
	}
	for _, e := range entries {
		// Entries with a next hop's MAC are managed by NextHops.
		if host := fromIP(e.IP); host.Is4() && !isNextHopMAC(e.HardwareAddr) {
			o.hosts[host] = true
		}
	}
	if entries, err = o.handle.NeighList(o.index, netlink.FAMILY_ALL); err != nil {
		return err
	}
	for _, e := range entries {
		if e.State&netlink.NUD_PERMANENT != 0 && len(e.HardwareAddr) == 6 && !isNextHopMAC(e.HardwareAddr) {
			// The MAC ends with the host's IPv4 address; see HostMAC.
			o.neighbours[fromIP(e.IP)] = netip.AddrFrom4([4]byte(e.HardwareAddr[2:]))
		}
	}
	routes, err := o.handle.RouteListFiltered(netlink.FAMILY_ALL,
		&netlink.Route{LinkIndex: o.index, Protocol: protocol, Table: cmp.Or(int(o.Table), unix.RT_TABLE_MAIN)},
		netlink.RT_FILTER_OIF|netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TABLE)
	o.blocks = map[netip.Prefix]netip.Addr{}
	for _, r := range routes {
		if r.Priority == relayMetric {
			o.blocks[fromIPNet(r.Dst)] = fromIP(r.Gw)
		} else {
			o.routes[addressOf(r)] = true
		}
	}
	return err
}

// Route sends the packets for each address in want to its host, and no others. It changes only what differs: one
// neighbour entry for an address that moves from one host to another.
func (o *Overlay) Route(want map[netip.Addr]netip.Addr) error { return o.RouteWithRelays(want, nil) }

// RouteWithRelays is like Route, and sends the packets for the other addresses of each block to the host in relays.
func (o *Overlay) RouteWithRelays(want map[netip.Addr]netip.Addr, relays map[netip.Prefix]netip.Addr) error {
	used := make(map[netip.Addr]bool, len(o.hosts))
	// ofPrefixes holds the gateway addresses of delegated prefixes and relayed blocks, whose neighbour entries must
	// stay.
	ofPrefixes := map[netip.Addr]bool{}
	var failed error // a route that cannot be added must not keep others from being added or removed
	for a, host := range want {
		used[host] = true
		if neighbourOf(a) != a {
			ofPrefixes[neighbourOf(a)] = true
		}
		if err := o.add(a, host); err != nil {
			failed = fmt.Errorf("route %s to host %s: %w", a, host, err)
		}
	}
	for block, relay := range relays {
		used[relay], ofPrefixes[relayGateway(block, relay)] = true, true
	}
	unused := func(a netip.Addr) bool { return !want[a].IsValid() && !ofPrefixes[a] }
	return errors.Join(failed, o.routeBlocks(relays),
		prune(o.routes, unused, func(a netip.Addr) error { return o.handle.RouteDel(o.route(a)) }),
		prune(o.neighbours, unused, func(a netip.Addr) error {
			return o.handle.NeighDel(o.neighbor(a, o.neighbours[a]))
		}),
		prune(o.hosts, func(h netip.Addr) bool { return !used[h] }, func(h netip.Addr) error {
			return o.handle.NeighDel(o.forwarding(h))
		}))
}

func (o *Overlay) addNeighbour(via, host netip.Addr) error {
	// A peering on the same host uses a veth pair, which needs no VXLAN forwarding entry.
	if !o.hosts[host] && host != ThisHost() {
		if err := o.handle.NeighSet(o.forwarding(host)); err != nil {
			return err
		}
		o.hosts[host] = true
	}
	if o.neighbours[via] != host {
		if err := o.handle.NeighSet(o.neighbor(via, host)); err != nil {
			return err
		}
		o.neighbours[via] = host
	}
	return nil
}

func (o *Overlay) add(a, host netip.Addr) error {
	if err := o.addNeighbour(neighbourOf(a), host); err != nil {
		return err
	}
	if !o.routes[a] {
		if err := o.handle.RouteReplace(o.route(a)); err != nil {
			return err
		}
		o.routes[a] = true
	}
	return nil
}

// prune removes the unused addresses of have, from the kernel and from the map.
func prune[K comparable, V any](have map[K]V, unused func(K) bool, remove func(K) error) error {
	for a := range have {
		if !unused(a) {
			continue
		}
		if err := remove(a); err != nil && !errors.Is(err, unix.ESRCH) && !errors.Is(err, unix.ENOENT) {
			return fmt.Errorf("remove %v from the overlay: %w", a, err)
		}
		delete(have, a)
	}
	return nil
}

// route returns the overlay route to an address. It does not use the remote host as a gateway, because the host's
// address may also be in use inside the network.
func (o *Overlay) route(a netip.Addr) *netlink.Route {
	r := directRoute(o.index, a)
	r.Priority, r.Table = overlayMetric, int(o.Table)
	if a.Is4() {
		r.Src = ip(o.source)
	}
	return &r
}

func (o *Overlay) neighbor(a, host netip.Addr) *netlink.Neigh {
	return &netlink.Neigh{LinkIndex: o.index, State: netlink.NUD_PERMANENT, IP: ip(a), HardwareAddr: HostMAC(host)}
}

func (o *Overlay) forwarding(host netip.Addr) *netlink.Neigh {
	e := o.neighbor(host, host)
	e.Family, e.Flags, e.VNI = unix.AF_BRIDGE, netlink.NTF_SELF, o.PeerVNI
	return e
}

// InterfaceWith returns the interface of the host that has an address.
func InterfaceWith(a netip.Addr) (*net.Interface, error) {
	addrs, err := Addresses()
	if err != nil {
		return nil, err
	}
	for _, have := range addrs {
		if have.Addr() == a {
			return net.InterfaceByIndex(have.Index)
		}
	}
	return nil, fmt.Errorf("no interface of this host has the address %s", a)
}
