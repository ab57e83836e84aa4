package dns

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"net/netip"
	"slices"
	"strings"

	"golang.org/x/net/netutil"
)

// PublicNames describes the names of public addresses, ec2-A-B-C-D.DOMAIN. A name is derived from its address, so every
// address of the pool has one, whoever uses it, and the names reveal nothing about tenants.
type PublicNames struct {
	Domain string // in lower case, without a final dot; empty means no names
	Pool   []netip.Prefix
	// Balancers returns the addresses of the load balancer with a name, if there is one. It may be nil. Before it asks
	// another machine, it must call mayAsk, which limits the rate for each Server. An error becomes SERVFAIL.
	Balancers func(ctx context.Context, name string, from Client, mayAsk func() bool) ([]netip.Addr, error)
	Hosted    Hosted // may be nil
}

// Client identifies the sender of a query. Network is empty for a client outside the networks.
type Client struct {
	Network string
	Addr    netip.Addr
	Account string // account of the network
}

// address returns the address of a name.
func (p PublicNames) address(name string) (netip.Addr, bool) {
	label, domain, _ := strings.Cut(name, ".")
	digits, ok := strings.CutPrefix(label, "ec2-")
	if !ok || p.Domain == "" || domain != p.Domain {
		return netip.Addr{}, false
	}
	a, err := netip.ParseAddr(strings.ReplaceAll(digits, "-", "."))
	return a, err == nil && slices.ContainsFunc(p.Pool, func(b netip.Prefix) bool { return b.Contains(a) })
}

// addresses returns the addresses of a name, and whether the zone has the name.
func (s *Server) addresses(z *Zone, name string, from netip.Addr) ([]netip.Addr, bool, error) {
	if addrs, ok := z.Names[name]; ok {
		return addrs, true, nil
	}
	if a, ok := z.Public.address(name); ok {
		return []netip.Addr{a}, true, nil
	}
	if z.Public.Balancers != nil {
		addrs, err := z.Public.Balancers(s.done, name, Client{z.Network, from, z.Account}, s.lookups.Allow)
		if err != nil || len(addrs) > 0 {
			rand.Shuffle(len(addrs), func(i, k int) { addrs[i], addrs[k] = addrs[k], addrs[i] })
			return addrs, true, err
		}
		if z.Domain != "" && name == "elb."+z.Domain { // NXDOMAIN would deny the names below too (RFC 8020)
			return nil, true, nil
		}
	}
	_, parent, _ := strings.Cut(name, ".")
	addrs, ok := z.Names["*."+parent]
	return addrs, ok, nil
}

// publicConnections is the maximum number of concurrent TCP connections to a ListenPublic server.
const publicConnections = 32

// ListenPublic returns a server for clients outside the networks, at a UDP and a TCP port. It answers questions about
// the domain of the public names and the tenants' public zones, refuses all others, and forwards none.
func ListenPublic(ctx context.Context, address string, names PublicNames) (*Server, error) {
	var lc net.ListenConfig
	udp, err := lc.ListenPacket(ctx, "udp", address)
	if err != nil {
		return nil, err
	}
	tcp, err := lc.Listen(ctx, "tcp", udp.LocalAddr().String())
	if err != nil {
		return nil, errors.Join(err, udp.Close())
	}
	zone := &Zone{Domain: names.Domain, Public: names}
	sockets := Sockets{udp, netutil.LimitListener(tcp, publicConnections)}
	return New(sockets, func() *Zone { return zone }, nil, Limits{}), nil
}
