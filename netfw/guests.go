package netfw

import (
	"net"
	"net/netip"
	"sync"
	"time"
)

// Limits on the resources of this process that guests may use: connections to the resolver and to the metadata service,
// and the sockets with which the resolver forwards their queries. The process may have other clients, so the total for
// all guests is limited. A guest cannot use more than it leaves free for the other guests.
const (
	defaultSockets = 4096
	guestSockets   = 256 // per guest

	// packetRate is the number of packets per second that a guest may send to the services of its network, as on EC2.
	packetRate = 1024
)

// guestKey identifies a network interface, whichever of its addresses it sends from.
type guestKey struct{ network, iface string }

// guestAt returns the key of the guest that sent a packet. The firewall lets a guest reach the services only from its
// own addresses.
func (n *network) guestAt(from net.Addr) guestKey {
	id, _ := n.interfaceByAddress(guestAddr(from))
	return guestKey{n.id, id}
}

// guestUse holds the current resource usage of one guest.
type guestUse struct {
	sockets int
	packets float64 // how many packets it may send at once
	seen    time.Time
}

// guestLimits enforces the limits of all guests.
type guestLimits struct {
	mu    sync.Mutex
	total int // maximum number of sockets
	used  int
	of    map[guestKey]*guestUse
	sweep time.Time // when idle guests are removed from the map next
}

func newGuestLimits(total int) *guestLimits {
	if total == 0 {
		total = defaultSockets
	}
	return &guestLimits{total: total, of: map[guestKey]*guestUse{}}
}

// packet reports whether a guest may send another packet, and counts it.
func (l *guestLimits) packet(k guestKey) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	u := l.use(k)
	if u.packets < 1 {
		return false
	}
	u.packets--
	return true
}

// use returns the entry of a guest, with its packet allowance updated. The caller holds the lock.
func (l *guestLimits) use(k guestKey) *guestUse {
	now := time.Now()
	if now.After(l.sweep) {
		for k, u := range l.of {
			if u.sockets == 0 && now.Sub(u.seen) > time.Second { // the same as no entry
				delete(l.of, k)
			}
		}
		l.sweep = now.Add(time.Minute)
	}
	u := l.of[k]
	if u == nil {
		u = &guestUse{packets: packetRate}
		l.of[k] = u
	} else {
		u.packets = min(u.packets+now.Sub(u.seen).Seconds()*packetRate, packetRate)
	}
	u.seen = now
	return u
}

// open reserves a socket for a guest. It returns false if the guest has reached its limit. The caller calls leave when
// the socket is closed.
func (l *guestLimits) open(k guestKey) (leave func(), ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	u := l.use(k)
	if left := l.total - l.used - 1; u.sockets >= guestSockets || left < 0 || u.sockets+1 > max(left, 1) {
		return nil, false
	}
	u.sockets++
	l.used++
	return sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		u.sockets--
		l.used--
	}), true
}

// guestListener returns only connections that are within the guest's limits, and closes the others.
type guestListener struct {
	net.Listener
	guestAt func(net.Addr) guestKey
	limits  *guestLimits
}

// Accept implements net.Listener.
func (l *guestListener) Accept() (net.Conn, error) {
	for {
		c, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		tcp, ok := c.(*net.TCPConn)
		if !ok {
			return c, nil
		}
		k := l.guestAt(c.RemoteAddr())
		if l.limits.packet(k) {
			if leave, ok := l.limits.open(k); ok {
				return &guestConn{tcp, leave}, nil
			}
		}
		_ = tcp.SetLinger(0) // so that the kernel keeps no state of the connection
		_ = c.Close()
	}
}

type guestConn struct {
	*net.TCPConn
	leave func()
}

// Close closes the connection and releases the guest's socket.
func (c *guestConn) Close() error {
	defer c.leave()
	return c.TCPConn.Close()
}

func guestAddr(a net.Addr) netip.Addr {
	switch a := a.(type) {
	case *net.TCPAddr:
		return a.AddrPort().Addr().Unmap()
	case *net.UDPAddr:
		return a.AddrPort().Addr().Unmap()
	}
	return netip.Addr{}
}
