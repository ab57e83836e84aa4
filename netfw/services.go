//go:build linux

package netfw

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/netfw/constraint"
	"github.com/aureole-cloud/aureole/netfw/dhcp"
	"github.com/aureole-cloud/aureole/netfw/dns"
	"github.com/aureole-cloud/aureole/netfw/imds"
	"github.com/aureole-cloud/aureole/netfw/link"
	"github.com/aureole-cloud/aureole/netfw/nft"
	"github.com/aureole-cloud/aureole/netfw/ntp"
)

// serve starts the services of the network, unless they are running. It is called before any guest is plugged.
func (n *network) serve(want *Network) (err error) {
	if n.running == nil {
		err = n.serveFamily(false)
	}
	if err == nil && want.hasIPv6() && !n.servesIPv6 {
		err = n.serveFamily(true)
		n.servesIPv6 = err == nil
	}
	return err
}

// serveFamily starts all services of IPv4 or IPv6, or none.
func (n *network) serveFamily(ipv6 bool) error {
	var (
		leases, clock  net.PacketConn
		names          dns.Sockets
		meta, endpoint net.Listener
		onLink         *link.GuestSocket
	)
	ctx, metadataAddr, timeAddr := n.host.done, nft.MetadataAddr, nft.TimeAddr
	if ipv6 {
		metadataAddr, timeAddr = nft.MetadataAddr6, nft.TimeAddr6
	}
	err := n.ns.Do(func() (err error) {
		if names, err = dns.Listen(ctx, ipv6); err != nil {
			return fmt.Errorf("DNS: %w", err)
		}
		if n.host.cfg.Metadata != nil {
			if meta, err = listenShared(ctx, metadataAddr, 80); err != nil {
				return fmt.Errorf("metadata: %w", err)
			}
		}
		if clock, err = ntp.Listen(ctx, timeAddr); err != nil {
			return fmt.Errorf("NTP: %w", err)
		}
		if ipv6 {
			onLink, err = link.ListenToGuests(nft.GuestGroup)
			return err
		}
		if leases, err = dhcp.Listen(ctx); err != nil {
			return fmt.Errorf("DHCP: %w", err)
		}
		if e := n.host.cfg.Endpoint; e != nil {
			if endpoint, err = listenShared(ctx, netip.IPv4Unspecified(), e.cfg.Port); err != nil {
				return fmt.Errorf("endpoint: %w", err)
			}
		}
		return nil
	})
	if err != nil {
		for _, socket := range []io.Closer{leases, names.UDP, names.TCP, meta, clock} {
			if socket != nil {
				err = errors.Join(err, socket.Close())
			}
		}
		return err
	}
	if endpoint != nil {
		n.serveEndpoint(endpoint)
	}
	mayAsk := func(guest net.Addr) bool { return n.host.guests.packet(n.guestAt(guest)) }
	n.run("NTP", func() error { return ntp.Serve(clock, mayAsk) }, func() { _ = clock.Close() })
	if ipv6 {
		n.serveAutoconfig(onLink)
	} else {
		n.run("DHCP", func() error { return dhcp.Serve(leases, n.lease, n.host.log) }, func() { _ = leases.Close() })
	}
	names.TCP = &guestListener{names.TCP, n.guestAt, n.host.guests}
	resolver := dns.New(names, func() *dns.Zone { return n.view.Load().zone }, n.host.upstream, dns.Limits{
		Packet: mayAsk,
		Socket: func(guest net.Addr) (func(), bool) {
			return n.host.guests.forward(n.guestAt(guest), guest.Network() == "tcp")
		},
	})
	n.run("DNS", resolver.Serve, resolver.Close)
	if meta != nil {
		s := imds.New(imds.Config{
			Network: n.id, Source: n.host.cfg.Metadata, Identity: n.host.cfg.Identity, TokenKey: n.host.cfg.TokenKey,
			Who: n.interfaceByAddress, Log: n.host.log,
		})
		n.run("metadata", func() error { return s.Serve(&guestListener{meta, n.guestAt, n.host.guests}) }, func() {
			_ = s.Close()
		})
	}
	return nil
}

// listenShared listens with SO_REUSEPORT, so that the Endpoint can bind a port on the wildcard address while the
// metadata service binds it on its own address. The kernel prefers the more specific socket, and the firewall decides
// which addresses guests reach.
func listenShared(ctx context.Context, at netip.Addr, port uint16) (net.Listener, error) {
	lc := net.ListenConfig{Control: func(_, _ string, c syscall.RawConn) (err error) {
		failed := c.Control(func(fd uintptr) {
			err = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_REUSEPORT, 1)
		})
		return errors.Join(err, failed)
	}}
	family := "tcp4"
	if at.Is6() {
		family = "tcp6"
	}
	return lc.Listen(ctx, family, netip.AddrPortFrom(at, port).String())
}

// run runs a service in a goroutine. stopServices calls stop to end it.
func (n *network) run(name string, serve func() error, stop func()) {
	n.running = append(n.running, stop)
	n.wait.Go(func() {
		if err := serve(); err != nil {
			n.host.log.Error("a network service stopped", "service", name, "network", n.id, "err", err)
		}
	})
}

func (n *network) stopServices() {
	for _, stop := range n.running {
		stop()
	}
	n.wait.Wait()
	n.running, n.servesIPv6 = nil, false
}

// interfaceByAddress returns the id of the interface with an address, for the metadata service. The firewall ensures
// that guests cannot forge addresses.
func (n *network) interfaceByAddress(a netip.Addr) (string, bool) {
	id := byAddress(n.view.Load().byAddr, a)
	return id, id != ""
}

func (n *Network) domain() string {
	if n.Domain == "" {
		return "internal"
	}
	return strings.ToLower(n.Domain)
}

// hostLabel returns the default host name of an address, such as ip-10-0-0-5.
func hostLabel(a netip.Addr) string {
	return "ip-" + strings.ReplaceAll(strings.ReplaceAll(a.StringExpanded(), ".", "-"), ":", "-")
}

// zone returns the names and addresses that the DNS resolver knows.
func (n *Network) zone(interfaces map[string]Interface) *dns.Zone {
	z := &dns.Zone{
		Domain: n.domain(), Names: make(map[string][]netip.Addr, len(interfaces)),
		Addrs: make(map[netip.Addr]string, len(interfaces)), Blocks: n.CIDRs, Network: n.ID, Account: n.Account,
	}
	add := func(name string, a netip.Addr) string {
		name = strings.ToLower(strings.TrimSuffix(name, "."))
		z.Names[name] = append(z.Names[name], a)
		return name
	}
	add("instance-data."+z.Domain, nft.MetadataAddr)
	for _, r := range n.Records {
		for _, a := range r.Addresses {
			name := add(r.Name, a)
			if a.Is6() {
				z.Addrs[a] = name
			}
		}
	}
	addAll := func(addresses []Address) {
		for _, a := range addresses {
			name := a.Name
			if name == "" {
				name = hostLabel(a.IP) + "." + z.Domain
			}
			if constraint.Block(a.IP).IsSingleIP() {
				z.Addrs[a.IP] = cmp.Or(z.Addrs[a.IP], add(name, a.IP))
			}
			if a.PublicName != "" {
				add(a.PublicName, a.IP)
			}
		}
	}
	for _, i := range interfaces {
		addAll(i.Addresses)
	}
	for _, r := range n.Remote {
		// A migrating guest's interface is both local and remote, and was added above.
		if _, moving := interfaces[r.ID]; !moving {
			addAll(r.Addresses)
		}
	}
	for _, p := range n.Peerings {
		for _, r := range p.Interfaces {
			for _, a := range r.Addresses {
				if a.PublicName != "" {
					add(a.PublicName, a.IP)
				}
				if a.Name != "" && z.Names[a.Name] == nil {
					add(a.Name, a.IP)
				}
			}
		}
	}
	return z
}

// upstream returns the addresses of the resolvers for names outside the network.
func (h *Host) upstream() []string {
	if h.cfg.Resolvers == nil {
		return dns.System("/etc/resolv.conf")
	}
	out := make([]string, len(h.cfg.Resolvers))
	for i, a := range h.cfg.Resolvers {
		out[i] = a.String()
	}
	return out
}
