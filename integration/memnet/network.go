// Package memnet is an in-memory network of hosts with IP addresses, for tests under testing/synctest.
//
// Connections behave like TCP: they are ordered, buffered and can be half-closed, and data takes time to arrive. A
// partition delays data instead of losing it, so a request may still arrive after its sender has given up. Every wait
// is on a channel or a timer. The package has no DNS and no UDP, and knows nothing about the server.
package memnet

import (
	"context"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	latency        = 100 * time.Microsecond // minimum one-way delay; a connection gets up to three times this
	connectTimeout = 127 * time.Second      // Linux's default
	firstFreePort  = 32768
)

// Network connects hosts. It is safe for concurrent use.
type Network struct {
	mu        sync.Mutex // guards the listeners and connections too
	listeners map[string]*listener
	conns     map[*conn]bool
	ports     int // how many free ports were handed out
	blocked   func(from, to netip.Addr) bool
	changed   signal // broadcast when blocked changes
	delayed   func(from, to netip.Addr) time.Duration
}

// New returns a network in which all hosts reach each other.
func New() *Network { return &Network{listeners: map[string]*listener{}, conns: map[*conn]bool{}} }

// Partition holds back the traffic from one host to another if blocked reports true. It replaces the previous
// partition; nil heals the network. A host always reaches itself.
func (n *Network) Partition(blocked func(from, to netip.Addr) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.blocked = blocked
	n.changed.broadcast()
	for c := range n.conns {
		c.wake()
	}
}

// Delay adds the result of extra to the time that data takes from one host to another. It replaces the previous
// function; nil adds nothing.
func (n *Network) Delay(extra func(from, to netip.Addr) time.Duration) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.delayed = extra
}

// Reset breaks the connections that have an end on a host, and discards their unread data.
func (n *Network) Reset(host netip.Addr) {
	n.reset(func(c *conn) bool { return c.local.Addr() == host || c.remote.Addr() == host })
}

// Close heals the network and breaks all connections, so that the goroutines of idle HTTP clients exit.
func (n *Network) Close() {
	n.Partition(nil)
	n.reset(func(*conn) bool { return true })
}

func (n *Network) reset(matches func(*conn) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for c := range n.conns {
		if matches(c) {
			c.fail(syscall.ECONNRESET)
		}
	}
}

func (n *Network) passes(from, to netip.Addr) bool {
	return n.blocked == nil || from == to || !n.blocked(from, to)
}

func (n *Network) freePort() uint16 {
	n.ports++
	return uint16(firstFreePort + n.ports%firstFreePort)
}

// signal wakes the goroutines that wait for a change. Network.mu guards it.
type signal struct{ waiters chan struct{} }

func (s *signal) broadcast() {
	if s.waiters != nil {
		close(s.waiters)
		s.waiters = nil
	}
}

// wait releases n.mu until s is broadcast, done is closed, or a time comes. done and until may be zero.
func (n *Network) wait(s *signal, done <-chan struct{}, until time.Time) {
	if s.waiters == nil {
		s.waiters = make(chan struct{})
	}
	changed := s.waiters
	n.mu.Unlock()
	defer n.mu.Lock()
	var timeout <-chan time.Time
	if !until.IsZero() {
		timer := time.NewTimer(time.Until(until))
		defer timer.Stop()
		timeout = timer.C
	}
	select {
	case <-changed:
	case <-done:
	case <-timeout:
	}
}

func expired(deadline time.Time) bool { return !deadline.IsZero() && !time.Now().Before(deadline) }

// Host is one machine's view of the network.
type Host struct {
	IP netip.Addr
	n  *Network
}

// Host returns the host with an address.
func (n *Network) Host(ip netip.Addr) Host { return Host{ip, n} }

// resolve resolves an address as seen from h. Loopback addresses and UNIX sockets resolve to h itself.
func (h Host) resolve(network, address string) (netip.AddrPort, error) {
	if network == "unix" {
		return netip.AddrPortFrom(h.IP, 0), nil
	}
	at, err := netip.ParseAddrPort(address)
	if err != nil {
		return at, &net.DNSError{Err: "no such host", Name: address, IsNotFound: true}
	}
	if at.Addr().IsLoopback() || at.Addr().IsUnspecified() {
		at = netip.AddrPortFrom(h.IP, at.Port())
	}
	return at, nil
}

func listenerName(network, address string, at netip.AddrPort) string {
	if network == "unix" {
		return at.Addr().String() + address
	}
	return at.String()
}

// Listen is like [net.ListenConfig.Listen], for "tcp" and "unix".
func (h Host) Listen(_ context.Context, network, address string) (net.Listener, error) {
	h.n.mu.Lock()
	defer h.n.mu.Unlock()
	at, err := h.resolve(network, address)
	if at.Port() == 0 {
		at = netip.AddrPortFrom(at.Addr(), h.n.freePort())
	}
	l := &listener{n: h.n, name: listenerName(network, address, at), at: at}
	switch {
	case err != nil:
	case at.Addr() != h.IP:
		err = syscall.EADDRNOTAVAIL
	case h.n.listeners[l.name] != nil:
		err = syscall.EADDRINUSE
	default:
		h.n.listeners[l.name] = l
		return l, nil
	}
	return nil, &net.OpError{Op: "listen", Net: network, Addr: l.Addr(), Err: err}
}

// DialContext is like [net.Dialer.DialContext], for "tcp" and "unix".
func (h Host) DialContext(ctx context.Context, network, address string) (net.Conn, error) {
	to, err := h.resolve(network, address)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Err: err}
	}
	c, err := h.connect(ctx, listenerName(network, address, to), to)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: network, Addr: net.TCPAddrFromAddrPort(to), Err: err}
	}
	return c, nil
}

func (h Host) connect(ctx context.Context, name string, to netip.AddrPort) (*conn, error) {
	n, delay := h.n, latency*(1+rand.N(time.Duration(3)))
	// The handshake takes one round trip.
	time.Sleep(2 * delay)
	n.mu.Lock()
	defer n.mu.Unlock()
	giveUp := time.Now().Add(connectTimeout)
	for ctx.Err() == nil && !(n.passes(h.IP, to.Addr()) && n.passes(to.Addr(), h.IP)) {
		if expired(giveUp) {
			return nil, syscall.ETIMEDOUT
		}
		n.wait(&n.changed, ctx.Done(), giveUp)
	}
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	l := n.listeners[name]
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	from, requests, responses := netip.AddrPortFrom(h.IP, n.freePort()), new(stream), new(stream)
	client := &conn{n: n, local: from, remote: to, delay: delay, in: responses, out: requests}
	server := &conn{n: n, local: to, remote: from, delay: delay, in: requests, out: responses}
	n.conns[client], n.conns[server] = true, true
	l.backlog = append(l.backlog, server)
	l.changed.broadcast()
	return client, nil
}

type listener struct {
	n    *Network
	name string
	at   netip.AddrPort

	backlog  []*conn
	deadline time.Time
	changed  signal
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.at) }

func (l *listener) Accept() (net.Conn, error) {
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	for {
		switch {
		case l.n.listeners[l.name] != l:
			return nil, &net.OpError{Op: "accept", Net: "tcp", Err: net.ErrClosed}
		case expired(l.deadline):
			return nil, &net.OpError{Op: "accept", Net: "tcp", Err: os.ErrDeadlineExceeded}
		case len(l.backlog) > 0:
			c := l.backlog[0]
			l.backlog = l.backlog[1:]
			return c, nil
		}
		l.n.wait(&l.changed, nil, l.deadline)
	}
}

// SetDeadline is like [net.TCPListener.SetDeadline].
func (l *listener) SetDeadline(t time.Time) error {
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	l.deadline = t
	l.changed.broadcast()
	return nil
}

func (l *listener) Close() error {
	l.n.mu.Lock()
	defer l.n.mu.Unlock()
	if l.n.listeners[l.name] != l {
		return net.ErrClosed
	}
	delete(l.n.listeners, l.name)
	for _, c := range l.backlog {
		c.close()
	}
	l.changed.broadcast()
	return nil
}
