package link

import (
	"errors"
	"fmt"
	"net"
	"net/netip"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/constraint"
)

// Addresses that the two ends of an uplink use as the next hop. Neither end has them: they only select neighbour
// entries.
var (
	hostEnd  = netip.AddrFrom4([4]byte{169, 254, 1, 1})
	innerEnd = netip.AddrFrom4([4]byte{169, 254, 1, 2})
)

func prefixMask(ones, size int) net.IPMask { return net.CIDRMask(ones, size) }

// EnsureUplink connects the namespace with that of the process by a veth pair. outer is its name outside and inner the
// name inside, where it gets the default route. The alias of the outer end identifies its owner.
func (n *Namespace) EnsureUplink(outer, inner, alias string, mtu int, ipv6 bool) error {
	out, err := Find(nil, outer)
	if err != nil {
		return err
	}
	in, err := Find(n, inner)
	if err != nil {
		return err
	}
	if out != nil && in == nil {
		// The other end is in a namespace that was or is being deleted.
		if err := netlink.LinkDel(out); err != nil && !missing(err) {
			return fmt.Errorf("delete old uplink %s: %w", outer, err)
		}
		out = nil
	}
	if out == nil {
		attrs := netlink.NewLinkAttrs()
		// udev replaces a MAC that the kernel has chosen, which would leave the other end a wrong neighbour entry.
		attrs.Name, attrs.MTU, attrs.HardwareAddr = outer, mtu, net.HardwareAddr{0x0a, 0xff, 0xff, 0xff, 0xff, 0x02}
		pair := &netlink.Veth{
			LinkAttrs: attrs, PeerName: inner, PeerMTU: uint32(mtu), PeerNamespace: netlink.NsFd(n.FD()),
			PeerTxQLen: attrs.TxQLen,
		}
		if err := netlink.LinkAdd(pair); err != nil {
			return fmt.Errorf("make uplink %s: %w", outer, err)
		}
		if out, err = netlink.LinkByName(outer); err != nil {
			return err
		}
		if in, err = n.Handle.LinkByName(inner); err != nil {
			return err
		}
	}
	if out.Attrs().Alias != alias {
		if err := netlink.LinkSetAlias(out, alias); err != nil {
			return fmt.Errorf("alias of %s: %w", outer, err)
		}
	}
	if err := joinUplinks(out); err != nil {
		return err
	}
	err = set([]Sysctl{
		{"ipv4/conf/" + outer + "/forwarding", "1"},
		{"ipv4/conf/" + outer + "/rp_filter", "0"},
		{"ipv4/conf/" + outer + "/send_redirects", "0"},
		{"ipv4/conf/" + outer + "/accept_redirects", "0"},
	})
	if err := errors.Join(err, setIPv6(outer, ipv6)); err != nil {
		return err
	}
	if err := n.Do(func() error { return set([]Sysctl{{"ipv4/conf/" + inner + "/proxy_arp", "0"}}) }); err != nil {
		return err
	}
	for _, end := range []struct {
		ns       *Namespace
		h        *netlink.Handle
		l        netlink.Link
		peer     netip.Addr
		peerLink netlink.Link
	}{{nil, handle(nil), out, innerEnd, in}, {n, n.Handle, in, hostEnd, out}} {
		if err := SetMTU(end.ns, end.l, mtu); err != nil {
			return err
		}
		if end.l.Attrs().Flags&unix.IFF_UP == 0 {
			if err := end.h.LinkSetUp(end.l); err != nil {
				return fmt.Errorf("bring up %s: %w", end.l.Attrs().Name, err)
			}
		}
		e := &netlink.Neigh{
			LinkIndex: end.l.Attrs().Index, State: netlink.NUD_PERMANENT, IP: ip(end.peer),
			HardwareAddr: end.peerLink.Attrs().HardwareAddr,
		}
		if err = end.h.NeighSet(e); err == nil && ipv6 {
			e.IP = ip(linkLocalPeer)
			err = end.h.NeighSet(e)
		}
		if err != nil {
			return fmt.Errorf("neighbour of %s: %w", end.l.Attrs().Name, err)
		}
	}
	// fromIPNet(nil) is 0.0.0.0/0.
	routes := []netlink.Route{routeVia(in.Attrs().Index, fromIPNet(nil), hostEnd)}
	if ipv6 {
		routes = append(routes, routeVia(in.Attrs().Index, netip.PrefixFrom(linkLocalPeer, 0), linkLocalPeer))
	}
	return ensureRoutes(n.Handle, in.Attrs().Index, routes)
}

// setIPv6 turns IPv6 on or off for a link of the host that leads to guests. The link gets no address, and the host
// takes no configuration from it.
func setIPv6(name string, on bool) error {
	conf := "ipv6/conf/" + name + "/"
	if !on {
		return set([]Sysctl{{conf + "disable_ipv6", "1"}})
	}
	return set([]Sysctl{
		{conf + "accept_ra", "0"}, {conf + "accept_redirects", "0"}, {conf + "addr_gen_mode", "1"},
		{conf + "disable_ipv6", "0"},
	})
}

// EnsurePublic routes the given addresses, and no others, to the uplink named outer.
func EnsurePublic(outer string, addrs []netip.Addr) error {
	l, err := netlink.LinkByName(outer)
	if err != nil {
		return fmt.Errorf("uplink %s: %w", outer, err)
	}
	want := make([]netlink.Route, 0, len(addrs))
	for _, a := range addrs {
		via := innerEnd
		if a.Is6() {
			via = linkLocalPeer
		}
		want = append(want, routeVia(l.Attrs().Index, constraint.Block(a), via))
	}
	return ensureRoutes(handle(nil), l.Attrs().Index, want)
}

// Public returns the addresses that are routed to an uplink, with the name of the uplink.
func Public() (map[netip.Addr]string, error) {
	routes, err := netlink.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{Protocol: protocol},
		netlink.RT_FILTER_PROTOCOL)
	if err != nil {
		return nil, err
	}
	out := map[netip.Addr]string{}
	names := map[int]string{}
	for _, r := range routes {
		// Routes with relayMetric send a whole block to a relay host, and do not stand for one address.
		if r.Dst == nil || r.Type != unix.RTN_UNICAST || r.Priority == relayMetric {
			continue
		}
		name, ok := names[r.LinkIndex]
		if !ok {
			l, err := netlink.LinkByIndex(r.LinkIndex)
			if err != nil {
				if missing(err) {
					continue
				}
				return nil, err
			}
			name = l.Attrs().Name
			names[r.LinkIndex] = name
		}
		out[addressOf(r)] = name
	}
	return out, nil
}
