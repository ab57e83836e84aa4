//go:build linux

package netfw

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"sync"
	"time"
)

// Limits on the resources of this process that guests may use: connections to the resolver and to the metadata service,
// and the sockets with which the resolver forwards their queries. The process may have other clients, so the total for
// all guests is limited. An account cannot use more than it leaves free for other accounts, and an instance no more
// than it leaves free for the other instances of its account.
const (
	defaultSockets = 4096
	guestSockets   = 256 // per instance

	// packetRate is the number of packets per second that an interface may send to the services of its network, as on
	// EC2.
	packetRate = 1024

	// forwardRate is the number of queries per second that the resolver forwards for an account. Each query leaves a
	// tracked connection on the host, for half a minute. A query by TCP leaves one for two minutes that the kernel
	// cannot evict, and takes a port for as long, so it counts as tcpQueryCost queries.
	forwardRate  = 2048
	tcpQueryCost = 16
)

// guestKey identifies a network interface, whichever of its addresses it sends from, and its owners.
type guestKey struct{ account, instance, iface string }

// guestAt returns the key of the guest that sent a packet. The firewall lets a guest reach the services only from its
// own addresses.
func (n *network) guestAt(from net.Addr) guestKey {
	v := n.view.Load()
	i := v.interfaces[byAddress(v.byAddr, guestAddr(from))]
	return guestKey{v.network.account(), i.instance(), i.ID}
}

func (k guestKey) ofAccount() guestKey { return guestKey{account: k.account} }
func (k guestKey) ofInstance() guestKey {
	// The prefix keeps the key distinct from the account's, even if the instance is unknown.
	return guestKey{account: k.account, instance: "of " + k.instance}
}

// bucket is a token bucket whose capacity is one second of its rate.
type bucket struct {
	used float64
	seen time.Time
}

// guestLimits enforces the limits of all guests.
type guestLimits struct {
	perInstance int // maximum sockets per instance

	mu      sync.Mutex
	free    int              // number of unused sockets
	sockets map[guestKey]int // socket counts per account and per instance
	buckets map[guestKey]bucket
	sweep   time.Time // when unused buckets are removed next
}

func newGuestLimits(total int) *guestLimits {
	return &guestLimits{
		free: cmp.Or(total, defaultSockets), sockets: map[guestKey]int{}, buckets: map[guestKey]bucket{},
		perInstance: guestSockets,
	}
}

// packet reports whether a guest may send another packet, and counts it.
func (l *guestLimits) packet(k guestKey) bool { return l.take(k, 1, packetRate) }

// forward is like open, for a query that the resolver forwards.
func (l *guestLimits) forward(k guestKey, tcp bool) (leave func(), ok bool) {
	cost := 1.0
	if tcp {
		cost = tcpQueryCost
	}
	if !l.take(k.ofAccount(), cost, forwardRate) {
		return nil, false
	}
	return l.open(k)
}

// take removes tokens from k's token bucket, which holds one second's worth, and reports whether there were enough.
func (l *guestLimits) take(k guestKey, tokens, rate float64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := time.Now()
	if now.After(l.sweep) {
		maps.DeleteFunc(l.buckets, func(_ guestKey, b bucket) bool { return now.Sub(b.seen) > time.Second })
		l.sweep = now.Add(time.Minute)
	}
	b := l.buckets[k]
	used := max(b.used-now.Sub(b.seen).Seconds()*rate, 0) + tokens
	if used > rate {
		return false
	}
	l.buckets[k] = bucket{used, now}
	return true
}

// open reserves a socket for a guest. It returns false if the instance or its account has reached its limit. The caller
// calls leave when the socket is closed.
func (l *guestLimits) open(k guestKey) (leave func(), ok bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	free, account, instance := l.free-1, l.sockets[k.ofAccount()]+1, l.sockets[k.ofInstance()]+1
	// (free-account)/2 is how many more sockets the account could open before it holds more than remain free.
	if free < 0 || account > max(free, 1) || instance > max(min((free-account)/2, l.perInstance), 1) {
		return nil, false
	}
	l.count(k, 1)
	return sync.OnceFunc(func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		l.count(k, -1)
	}), true
}

// count changes the number of a guest's sockets. The caller holds the lock.
func (l *guestLimits) count(k guestKey, by int) {
	l.free -= by
	for _, owner := range []guestKey{k.ofAccount(), k.ofInstance()} {
		if l.sockets[owner] += by; l.sockets[owner] == 0 {
			delete(l.sockets, owner)
		}
	}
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
	release func()
}

// Close closes the connection and releases the guest's socket.
func (c *guestConn) Close() error {
	defer c.release()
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
