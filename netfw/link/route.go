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

// protocol is the protocol number of the routes that this package makes. It leaves others alone.
const protocol = 0xae

// ensureRoutes changes the routes of a link to those in want. It ignores routes that this package did not make.
func ensureRoutes(h *netlink.Handle, index int, want []netlink.Route) error {
	have, err := h.RouteListFiltered(netlink.FAMILY_ALL, &netlink.Route{LinkIndex: index, Protocol: protocol},
		netlink.RT_FILTER_OIF|netlink.RT_FILTER_PROTOCOL)
	if err != nil {
		return err
	}
	return replaceRoutes(h, have, want)
}

func replaceRoutes(h *netlink.Handle, have, want []netlink.Route) error {
	existing := map[string]bool{}
	for _, r := range have {
		existing[routeKey(r)] = true
	}
	wanted := map[string]bool{}
	var errs []error // a route that cannot be added must not keep others from being removed
	for _, r := range want {
		wanted[routeKey(r)] = true
		if existing[routeKey(r)] {
			continue
		}
		if err := h.RouteReplace(&r); err != nil {
			errs = append(errs, fmt.Errorf("route to %s: %w", r.Dst, err))
		}
	}
	for _, r := range have {
		if wanted[routeKey(r)] {
			continue
		}
		errs = append(errs, deleteRoute(h, r))
	}
	return errors.Join(errs...)
}

// deleteRoute deletes a route that was read from the kernel, unless it is gone.
func deleteRoute(h *netlink.Handle, r netlink.Route) error {
	r.Flags = 0 // the kernel refuses the flags by which it reports the state of the link
	if err := h.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
		return fmt.Errorf("remove route to %s: %w", r.Dst, err)
	}
	return nil
}

// routeVia returns a route to a block by a neighbour of a link.
func routeVia(index int, to netip.Prefix, via netip.Addr) netlink.Route {
	r := netlink.Route{LinkIndex: index, Gw: ip(via), Protocol: protocol,
		Dst: &net.IPNet{IP: ip(to.Masked().Addr()), Mask: prefixMask(to.Bits(), to.Addr().BitLen())}}
	if via.Is4() {
		r.Flags = int(netlink.FLAG_ONLINK)
	}
	return r
}

// neighbourOf returns the address of the neighbour entry for an address: the address itself, or for the key of a
// delegated prefix a link-local address that ends with the prefix.
func neighbourOf(a netip.Addr) netip.Addr {
	if constraint.Block(a).IsSingleIP() {
		return a
	}
	const end = constraint.DelegatedBits / 8
	return fromIP(append(linkLocalPeer.AsSlice()[:net.IPv6len-end], a.AsSlice()[:end]...))
}

// directRoute returns the route to an address or a delegated prefix behind a link.
func directRoute(index int, a netip.Addr) netlink.Route {
	if via := neighbourOf(a); via != a {
		return routeVia(index, constraint.Block(a), via)
	}
	return netlink.Route{LinkIndex: index, Dst: hostIPNet(a), Protocol: protocol, Scope: scopeOf(a)}
}

// addressOf is the inverse of directRoute.
func addressOf(r netlink.Route) netip.Addr {
	if p := fromIPNet(r.Dst); p.IsSingleIP() {
		return p.Addr()
	}
	return constraint.PrefixKey(fromIPNet(r.Dst).Addr())
}

// routeKey returns a key that is equal for equal routes.
func routeKey(r netlink.Route) string {
	dst := "default"
	if r.Dst != nil {
		if ones, _ := r.Dst.Mask.Size(); ones > 0 || !r.Dst.IP.IsUnspecified() {
			dst = r.Dst.String()
		}
	}
	// Desired routes leave Type unset, which the kernel reports as RTN_UNICAST.
	return fmt.Sprintf("%s via %s src %s type %d", dst, r.Gw, r.Src, max(r.Type, unix.RTN_UNICAST))
}

// ensureAddr adds an address to a link, unless the link has it.
func (n *Namespace) ensureAddr(l netlink.Link, a netip.Addr, ones int) error {
	net := hostIPNet(a)
	net.Mask = prefixMask(ones, a.BitLen())
	addr := &netlink.Addr{IPNet: net}
	if a.Is6() {
		addr.Flags = unix.IFA_F_NODAD
	}
	if err := n.Handle.AddrAdd(l, addr); err != nil && !errors.Is(err, unix.EEXIST) {
		return fmt.Errorf("address %s: %w", a, err)
	}
	return nil
}

// dropAddr removes a link-local IPv6 address from a link, if the link has it. It lists no addresses, because the kernel
// would send those of all links, and start again whenever one changes.
func (n *Namespace) dropAddr(l netlink.Link, a netip.Addr) error {
	err := n.Handle.AddrDel(l, &netlink.Addr{IPNet: &net.IPNet{IP: ip(a), Mask: prefixMask(64, 128)}})
	// The last two errors mean that the link or the kernel has no IPv6.
	if err == nil || errors.Is(err, unix.EADDRNOTAVAIL) || errors.Is(err, unix.ENXIO) ||
		errors.Is(err, unix.EOPNOTSUPP) {
		return nil
	}
	return fmt.Errorf("remove address %s: %w", a, err)
}

// EnsureLocal sets the router's own addresses, on the loopback interface, to exactly addrs.
func (n *Namespace) EnsureLocal(addrs []netip.Addr) error {
	lo, err := n.Handle.LinkByName("lo")
	if err != nil {
		return fmt.Errorf("loopback: %w", err)
	}
	have, err := retryDump(func() ([]netlink.Addr, error) { return n.Handle.AddrList(lo, netlink.FAMILY_ALL) })
	if err != nil {
		return err
	}
	want := map[netip.Addr]bool{}
	for _, a := range addrs {
		want[a] = true
		if err := n.ensureAddr(lo, a, a.BitLen()); err != nil {
			return err
		}
	}
	for _, h := range have {
		a := fromIP(h.IP)
		if want[a] || a.IsLoopback() || a.IsLinkLocalUnicast() && a.Is6() {
			continue
		}
		if err := n.Handle.AddrDel(lo, &h); err != nil && !errors.Is(err, unix.EADDRNOTAVAIL) {
			return fmt.Errorf("remove address %s: %w", a, err)
		}
	}
	return nil
}

// EnsureBlackholes adds blackhole routes for the blocks of the network. They apply to addresses without a more specific
// route, whose packets must not leave by the uplink.
func (n *Namespace) EnsureBlackholes(blocks []netip.Prefix) error {
	have, err := n.Handle.RouteListFiltered(netlink.FAMILY_ALL,
		&netlink.Route{Protocol: protocol, Type: unix.RTN_BLACKHOLE}, netlink.RT_FILTER_PROTOCOL|netlink.RT_FILTER_TYPE)
	if err != nil {
		return err
	}
	existing := map[string]bool{}
	for _, r := range have {
		if r.Dst != nil {
			existing[r.Dst.String()] = true
		}
	}
	want := map[string]bool{}
	for _, b := range blocks {
		dst := hostIPNet(b.Masked().Addr())
		dst.Mask = prefixMask(b.Bits(), b.Addr().BitLen())
		want[dst.String()] = true
		if existing[dst.String()] {
			continue
		}
		r := &netlink.Route{Dst: dst, Type: unix.RTN_BLACKHOLE, Protocol: protocol}
		if err := n.Handle.RouteReplace(r); err != nil {
			return fmt.Errorf("blackhole %s: %w", b, err)
		}
	}
	for _, r := range have {
		if r.Dst == nil || want[r.Dst.String()] {
			continue
		}
		if err := n.Handle.RouteDel(&r); err != nil && !errors.Is(err, unix.ESRCH) {
			return fmt.Errorf("remove blackhole %s: %w", r.Dst, err)
		}
	}
	return nil
}
