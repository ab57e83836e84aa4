//go:build linux

package netfw

import (
	"context"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/net/ipv6"

	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/netfw/dhcp"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
)

const (
	// routerLifetime is how long guests keep their IPv6 default route while the server is down.
	routerLifetime    = 18 * time.Hour
	advertiseInterval = time.Minute
	// dhcpCost is the number of packets that one DHCPv6 message is charged against the packetRate limit.
	dhcpCost = 50
)

// lease returns the DHCP lease of the interface whose tap has the given link index.
func (n *network) lease(index int) (dhcp.Lease, bool) {
	v := n.view.Load()
	i, ok := v.interfaces[v.byIndex[index]]
	if !ok || len(i.Addresses) == 0 {
		return dhcp.Lease{}, false
	}
	s := v.subnets[i.Subnet]
	l := dhcp.Lease{MAC: i.MAC, Addr: i.Addresses[0].IP, Subnet: s.CIDR, Router: gateway(s.CIDR),
		Options: v.network.dhcpOptions(), Hostname: i.Hostname, MTU: n.host.guestMTU(&v.network),
		Metadata: nft.MetadataAddr}
	// Lease the first IPv6 address that is not a delegated prefix.
	if k := slices.IndexFunc(i.Addresses, func(a Address) bool {
		return a.IP.Is6() && constraint.Block(a.IP).IsSingleIP()
	}); k >= 0 {
		l.IPv6 = i.Addresses[k].IP
	}
	if l.Hostname == "" {
		l.Hostname = hostLabel(l.Addr)
	}
	return l, true
}

// dhcpOptions returns Network.DHCP with its defaults.
func (n *Network) dhcpOptions() DHCPOptions {
	// The zero address stands for the network's own resolver (AmazonProvidedDNS).
	o := DHCPOptions{Domains: []string{n.domain()}, DNS: []netip.Addr{{}}}
	if n.DHCP != nil {
		o = *n.DHCP
	}
	named := o.DNS
	o.DNS = nil
	// An option set without DNS servers gets the same resolver at its link-local address.
	if len(named) == 0 && !n.NoDNS {
		named = []netip.Addr{linkLocalResolver}
	}
	for _, a := range named {
		if a.IsValid() {
			o.DNS = append(o.DNS, a)
		} else if !n.NoDNS {
			o.DNS = append(o.DNS, n.resolver())
		}
	}
	if len(o.NTP) == 0 {
		o.NTP = []netip.Addr{nft.TimeAddr}
	}
	return o
}

func (i *Interface) hasIPv6() bool {
	return slices.ContainsFunc(i.Addresses, func(a Address) bool { return a.IP.Is6() })
}

// serveAutoconfig starts DHCPv6, neighbour discovery and router advertisements.
func (n *network) serveAutoconfig(s *link.GuestSocket) {
	ctx, stop := context.WithCancel(n.host.done)
	n.run("router advertisements", func() error { n.advertise(ctx, s); return nil }, stop)
	n.run("DHCPv6 and neighbour discovery", func() error {
		err := s.Serve(func(index int, p link.Packet) { n.respond(s, index, p) })
		if ctx.Err() == nil {
			return err
		}
		return nil
	}, func() { _ = s.Close() })
}

// respond replies to a packet from the tap with the given link index.
func (n *network) respond(s *link.GuestSocket, index int, p link.Packet) {
	v, cost := n.view.Load(), 1.0
	// Only DHCPv6 packets have a UDP payload. The others are ICMPv6.
	if p.Data() != nil {
		cost = dhcpCost
	}
	i, ok := v.interfaces[v.byIndex[index]]
	if !ok || !n.host.guests.take(guestKey{iface: i.ID}, cost, packetRate) {
		return
	}
	switch {
	case p.Data() != nil:
		lease, _ := n.lease(index)
		if reply := dhcp.RespondIPv6(p.Data(), lease, link.RouterMAC[:]); reply != nil {
			s.Send(index, i.MAC, p.Reply(reply))
		}
	case !i.hasIPv6():
	case p.Is(ipv6.ICMPTypeRouterSolicitation):
		s.Send(index, i.MAC, link.RouterAdvertisement(routerLifetime, n.host.guestMTU(&v.network)))
	case p.Is(ipv6.ICMPTypeNeighborSolicitation) && !p.Src.IsUnspecified(): // not duplicate address detection
		// Like proxy ARP, for guests that treat their subnet as on-link.
		if a := p.Target(); a == constraint.LinkLocalRouter() ||
			v.network.contains(a) && byAddress(v.byAddr, a) != i.ID {
			s.Send(index, i.MAC, link.NeighbourAdvertisement(a, link.RouterMAC[:], p.Src))
		}
	}
}

// advertise sends router advertisements until ctx is done: periodically, and when a guest gets or loses IPv6.
func (n *network) advertise(ctx context.Context, s *link.GuestSocket) {
	tick := time.NewTicker(advertiseInterval)
	defer tick.Stop()
	var told map[int]bool // taps that were sent an advertisement, by link index
	for due := false; ; {
		v, now := n.view.Load(), map[int]bool{}
		for index, id := range v.byIndex {
			i := v.interfaces[id]
			switch now[index] = i.hasIPv6(); {
			case now[index] && (due || !told[index]):
				s.Send(index, i.MAC, link.RouterAdvertisement(routerLifetime, n.host.guestMTU(&v.network)))
			case !now[index] && told[index]:
				// A lifetime of 0 withdraws the default route.
				s.Send(index, i.MAC, link.RouterAdvertisement(0, n.host.guestMTU(&v.network)))
			}
		}
		told, due = now, false
		select {
		case <-ctx.Done():
			return
		case <-n.viewChanged:
		case <-tick.C:
			due = true
		}
	}
}
