//go:build linux

package netfw

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/netfw/nft"
)

// Endpoint is a listener for the connections that guests make to EndpointAddr. Its sockets are inside the networks, so
// it exposes no port on the host.
//
// A guest needs a public address and a route to an internet gateway, a default route to a public NAT gateway, or a
// VPC endpoint; and its groups and its ACL must allow the connection. Connections have a method Origin()
// Origin, and are closed when that origin is no longer true.
type Endpoint struct {
	cfg    EndpointConfig
	limits *guestLimits
	conns  chan net.Conn
	closed chan struct{}
	close  func()
}

// NewEndpoint returns an Endpoint for Config.Endpoint.
func NewEndpoint(cfg EndpointConfig) *Endpoint {
	e := &Endpoint{
		cfg: cfg, limits: newGuestLimits(cfg.Connections), conns: make(chan net.Conn), closed: make(chan struct{}),
	}
	e.limits.perInstance = cmp.Or(cfg.Connections, defaultSockets) // no fixed cap; only fair sharing limits an instance
	e.close = sync.OnceFunc(func() { close(e.closed) })
	return e
}

// Accept implements net.Listener.
func (e *Endpoint) Accept() (net.Conn, error) {
	select {
	case c := <-e.conns:
		return c, nil
	case <-e.closed:
		return nil, net.ErrClosed
	}
}

// Close implements net.Listener. Open connections are not affected.
func (e *Endpoint) Close() error { e.close(); return nil }

// Addr implements net.Listener.
func (e *Endpoint) Addr() net.Addr {
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(nft.EndpointAddr, e.cfg.Port))
}

// port returns 0 if there is no endpoint.
func (e *Endpoint) port() int {
	if e == nil {
		return 0
	}
	return int(e.cfg.Port)
}

// endpointClients holds the open connections from a network to the endpoint.
type endpointClients struct {
	mu    sync.Mutex
	conns map[*endpointConn]bool
}

// connects reports whether the origin may reach the API: through a VPC endpoint, or at EndpointAddr with a public
// address.
func (o Origin) connects() bool { return o.Endpoint != "" || o.Public.IsValid() && !o.Direct }

// origin returns the origin of the connections from a private address to an address of the Endpoint.
func (v *view) origin(private, to netip.Addr) Origin {
	i := v.interfaces[v.byAddr[private]]
	o := v.origins[i.Subnet]
	o.Network, o.Interface, o.Private = v.network.ID, i.ID, private
	// The guest has dialed the private address of an interface endpoint.
	if to != EndpointAddr() {
		o.Endpoint, o.Direct = v.network.Endpoints[to], true
	}
	for _, a := range i.Addresses {
		if a.IP == private && a.Public.IsValid() {
			o.Public = a.Public
		}
	}
	return o
}

// endpointConn is a connection of a guest to the endpoint.
type endpointConn struct {
	*guestConn
	private netip.AddrPort
	origin  Origin
	clients *endpointClients
}

// Origin returns where the connection comes from.
func (c *endpointConn) Origin() Origin { return c.origin }

// RemoteAddr returns the guest's public address, because tenants choose their private ones. A guest without one gets an
// address in the reserved block 100::/8 (RFC 4291) that is derived from its interface id, so it does not collide with
// another client's.
func (c *endpointConn) RemoteAddr() net.Addr {
	addr := c.origin.Public
	if !addr.IsValid() {
		sum := sha256.Sum256([]byte(c.origin.Interface))
		sum[0] = 0x01
		addr = netip.AddrFrom16([16]byte(sum[:]))
	}
	return net.TCPAddrFromAddrPort(netip.AddrPortFrom(addr, c.private.Port()))
}

// Close closes the connection and forgets it.
func (c *endpointConn) Close() error {
	c.clients.mu.Lock()
	delete(c.clients.conns, c)
	c.clients.mu.Unlock()
	return c.guestConn.Close()
}

// serveEndpoint passes the connections of the network's socket to the endpoint.
func (n *network) serveEndpoint(socket net.Listener) {
	e := n.host.cfg.Endpoint
	l := &guestListener{socket, n.guestAt, e.limits}
	ctx, cancel := context.WithCancel(context.Background())
	n.run("endpoint", func() error {
		defer n.resetEndpointClients(nil)
		for {
			accepted, err := l.Accept()
			if errors.Is(err, net.ErrClosed) {
				return nil
			} else if err != nil { // such as too many open files
				n.host.log.Error("accept a guest at the endpoint", "network", n.id, "err", err)
				time.Sleep(100 * time.Millisecond)
				continue
			}
			c := n.addEndpointClient(accepted.(*guestConn))
			if c.origin.connects() {
				select {
				case e.conns <- c:
					continue
				case <-e.closed:
				case <-ctx.Done():
				}
			}
			_ = c.Close()
		}
	}, func() { cancel(); _ = socket.Close() })
}

// addEndpointClient determines the origin of an accepted connection and registers it. It reads the view under the lock,
// so that resetEndpointClients sees every connection admitted under an older view.
func (n *network) addEndpointClient(accepted *guestConn) *endpointConn {
	all, from := &n.endpointClients, accepted.RemoteAddr()
	c := &endpointConn{guestConn: accepted, clients: all}
	if tcp, ok := from.(*net.TCPAddr); ok {
		c.private = netip.AddrPortFrom(guestAddr(from), uint16(tcp.Port))
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	c.origin = n.view.Load().origin(c.private.Addr(), guestAddr(c.LocalAddr()))
	if all.conns == nil {
		all.conns = map[*endpointConn]bool{}
	}
	all.conns[c] = true
	return c
}

// resetEndpointClients resets the connections whose origin has changed, or all if the view is nil. Such a
// connection would continue under a public address that may be another tenant's by now.
func (n *network) resetEndpointClients(v *view) {
	all := &n.endpointClients
	all.mu.Lock()
	defer all.mu.Unlock()
	for c := range all.conns {
		if v == nil || v.origin(c.private.Addr(), guestAddr(c.LocalAddr())) != c.origin {
			_ = c.SetLinger(0)
			_ = c.guestConn.Close()
			delete(all.conns, c)
		}
	}
}
