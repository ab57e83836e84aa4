package peer

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Limits for connections that have not proved to come from a node of the cluster.
const (
	maxPendingUnknown      = 256
	maxPendingOfNodes      = 1024         // for known node addresses; one more is allowed per node
	usualPending           = 2 * maxDials // for eviction, sources with up to this many connections count as equal
	unauthenticatedTimeout = 30 * time.Second
	unauthenticatedFrame   = 64 << 10
)

// stormThreshold is the number of concurrent handshakes at which [Node.InConnectionStorm] becomes true.
const stormThreshold = 64

// pending holds connections that have not proved to come from a node. When it is full, a new connection displaces the
// oldest connection of the source that has the most. So idle connections keep nobody out, and a flood from one source
// displaces only its own connections.
type pending struct {
	mu        sync.Mutex
	count     int
	added     uint64
	lastStorm time.Time                    // when count was last at stormThreshold or above
	bySource  map[netip.Addr][]pendingConn // the oldest first
}

type pendingConn struct {
	net.Conn
	number uint64 // in the order of arrival
}

// sourceOf returns the IPv4 address of the other end, or the /64 of its IPv6 address, because one machine can use all
// of that.
func sourceOf(a netip.Addr) netip.Addr {
	if a = a.Unmap(); a.Is6() {
		return netip.PrefixFrom(a, 64).Masked().Addr()
	}
	return a
}

// ipOf returns the IP address in host:port, or the zero value if there is none.
func ipOf(address string) netip.Addr {
	a, _ := netip.ParseAddrPort(address)
	return a.Addr().Unmap()
}

// add adds a connection. The caller must call remove, and may call it several times.
func (p *pending) add(source netip.Addr, c net.Conn, limit int) (remove func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.bySource == nil {
		p.bySource = make(map[netip.Addr][]pendingConn)
	}
	p.added++
	number := p.added
	p.bySource[source] = append(p.bySource[source], pendingConn{c, number})
	if p.count++; p.count >= stormThreshold {
		p.lastStorm = time.Now()
	}
	if p.count > limit {
		most := source
		for s, conns := range p.bySource {
			have := p.bySource[most]
			if more := max(len(conns), usualPending) - max(len(have), usualPending); more > 0 ||
				more == 0 && conns[0].number < have[0].number {
				most = s
			}
		}
		oldest := p.bySource[most][0]
		_ = oldest.Close()
		p.drop(most, oldest.number)
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.drop(source, number)
	}
}

func (p *pending) drop(source netip.Addr, number uint64) {
	conns := p.bySource[source]
	at, found := slices.BinarySearchFunc(conns, number, func(c pendingConn, number uint64) int {
		return cmp.Compare(c.number, number)
	})
	if !found {
		return
	}
	copy(conns[1:], conns[:at]) // old connections tend to leave first
	conns[0] = pendingConn{}
	rest := conns[1:]
	if p.count--; p.count >= stormThreshold {
		p.lastStorm = time.Now()
	}
	p.bySource[source] = rest
	if len(rest) == 0 {
		delete(p.bySource, source)
	}
}

// addPending counts a new connection. Connections from the addresses of nodes have a limit of their own, so that
// unauthenticated clients cannot displace them, however many addresses those clients have.
func (n *Node) addPending(raw net.Conn) (remove func()) {
	ip := ipOf(raw.RemoteAddr().String())
	if t := n.trust.Load(); t.sources[ip] || n.isNodeAddress(ip) {
		return n.pendingOfNodes.add(ip, raw, maxPendingOfNodes+len(t.Nodes))
	}
	return n.pendingOfStrangers.add(sourceOf(ip), raw, maxPendingUnknown)
}

// InConnectionStorm reports whether many nodes were connecting within the last second, as after a restart of this node.
func (n *Node) InConnectionStorm() bool {
	n.pendingOfNodes.mu.Lock()
	defer n.pendingOfNodes.mu.Unlock()
	return time.Since(n.pendingOfNodes.lastStorm) < time.Second
}

// DeferHandshakes delays all but the node's first few connections until release is called, for up to five seconds.
// Thousands of handshakes, and of calls that cannot be served yet, would make the start of a node ten times as long.
func (n *Node) DeferHandshakes() (release func()) {
	starting, release := context.WithTimeout(n.lifetime, 5*time.Second)
	n.starting.Store(&starting)
	return release
}

func sourcesOf(nodes map[string]Trusted) map[netip.Addr]bool {
	all := make(map[netip.Addr]bool, len(nodes))
	for _, m := range nodes {
		if ip := ipOf(m.Address); ip.IsValid() && !m.Removed {
			all[ip] = true
			if ip.IsLoopback() { // Linux dials all of 127.0.0.0/8 from one address
				all[netip.AddrFrom4([4]byte{127, 0, 0, 1})] = true
			}
		}
	}
	return all
}

func (n *Node) isNodeAddress(ip netip.Addr) bool {
	n.mu.RLock()
	defer n.mu.RUnlock()
	for _, l := range n.links {
		if *l.ip.Load() == ip {
			return true
		}
	}
	return false
}
