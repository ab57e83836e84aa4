package proxy

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"hash/crc32"
	"net"
	"net/http"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/core/services/balancer"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// target is a member of a group. It keeps its connections from one Config to the next.
type target struct {
	key         string
	at          netip.AddrPort
	from        atomic.Pointer[netip.Addr]
	outstanding atomic.Int64
	gone        atomic.Bool // its draining has ended, so net/http may not repeat a request on a new connection
	transport   atomic.Pointer[http.Transport]

	failures     atomic.Int32              // moving average of the failure rate; see recordOutcome
	healthySince atomic.Pointer[time.Time] // nil unless this proxy has seen the target become healthy

	// Guarded by Proxy.mu.
	checker    checker
	stopChecks context.CancelFunc
}

// ensureTarget creates a target if to is nil, and gives it its settings. The caller holds p.mu.
func (p *Proxy) ensureTarget(to *target, t *table, g *Group, m Member) *target {
	if to == nil {
		to = &target{key: m.Key, at: netip.AddrPortFrom(m.Addr, uint16(m.Port)), stopChecks: func() {}}
	}
	from := to.from.Swap(&m.From)
	// Keep the transport and its idle connections, unless the timeout or the source address has changed.
	if old := to.transport.Load(); old == nil || old.ResponseHeaderTimeout != t.idle || *from != m.From {
		transport := newTransport(g.HTTP2, func(ctx context.Context, _, address string) (net.Conn, error) {
			return p.connect(ctx, to, address)
		})
		transport.ResponseHeaderTimeout, transport.IdleConnTimeout = t.idle, t.idle
		to.transport.Store(transport)
	}
	c := checker{HealthCheck: g.Check, group: g.ID, http2: g.HTTP2, classic: t.Balancer.Type == balancer.Classic,
		registered: m.Registered.UnixNano(), draining: !m.DrainUntil.IsZero(), proxyProtocol: g.ProxyProtocol,
		groupName: g.Name(), grpc: g.GRPC, logged: t.Balancer.Attributes.HealthLog.Enabled,
		unhealthyDrain: time.Duration(either(g.KeepUnhealthy, g.UnhealthySeconds, 0)) * time.Second}
	// A new or re-registered target starts from the server's last known result.
	if c.registered != to.checker.registered {
		p.results[m.Key] = m.Result
	}
	if c != to.checker {
		to.stopChecks()
		var ctx context.Context
		ctx, to.stopChecks = context.WithCancel(p.lifetime)
		to.checker = c
		if !c.draining {
			p.work.Go(func() { p.checkHealth(ctx, to, c) })
		}
	}
	return to
}

// targetTLS returns the settings for connections to targets. As in AWS, their certificates are not verified: nobody in
// a VPC can take the address of another.
func targetTLS() *tls.Config { return &tls.Config{InsecureSkipVerify: true} }

func newTransport(http2 bool, dial func(context.Context, string, string) (net.Conn, error)) *http.Transport {
	var protocols http.Protocols
	protocols.SetHTTP1(!http2)
	protocols.SetHTTP2(http2)
	protocols.SetUnencryptedHTTP2(http2)
	return &http.Transport{
		DialContext: dial, Protocols: &protocols, TLSClientConfig: targetTLS(), TLSHandshakeTimeout: connectTimeout,
		DisableCompression: true, MaxIdleConnsPerHost: maxRequests, MaxResponseHeaderBytes: maxResponseHeader,
		HTTP2: &http.HTTP2Config{MaxReceiveBufferPerStream: 256 << 10},
	}
}

// errConnect means that a target has received nothing, so another target may be tried.
var errConnect = errors.New("no connection to the target")

func (p *Proxy) connect(ctx context.Context, to *target, address string) (net.Conn, error) {
	if to.gone.Load() {
		return nil, errConnect
	}
	ctx, cancel := context.WithTimeout(ctx, connectTimeout)
	defer cancel()
	c, err := to.dial(ctx, address)
	if err != nil {
		return nil, fmt.Errorf("%w: %w", errConnect, err)
	}
	return p.upstream.add(c, to), nil
}

func (t *target) dial(ctx context.Context, address string) (net.Conn, error) {
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: t.from.Load().AsSlice()}, KeepAlive: -1,
		// Each target can use the full source port range, and those ports never block a new listener.
		Control: enable(append(platform.LatePortOptions(), [2]int{unix.SOL_SOCKET, unix.SO_REUSEADDR})...)}
	return d.DialContext(ctx, "tcp", address)
}

// enable returns a function that turns on options of a socket, each given by its level and name.
func enable(options ...[2]int) func(string, string, syscall.RawConn) error {
	return func(_, _ string, c syscall.RawConn) (err error) {
		failed := c.Control(func(fd uintptr) {
			for _, o := range options {
				err = errors.Join(err, unix.SetsockoptInt(int(fd), o[0], o[1], 1))
			}
		})
		return errors.Join(err, failed)
	}
}

// address returns the target's address with a port, or with the target's own port if that is 0.
func (t *target) address(port int) string {
	if port == 0 {
		return t.at.String()
	}
	return netip.AddrPortFrom(t.at.Addr(), uint16(port)).String()
}

// pool chooses among the targets of a group.
type pool struct {
	*Group
	token      string // names the group in cookies
	roundRobin atomic.Uint64
	// Usable targets by node address. The zero address maps to the targets of all zones.
	usable atomic.Pointer[map[netip.Addr][]*target]
}

// fill computes the usable targets of a pool. The caller holds p.mu.
func (p *Proxy) fill(t *table, g *pool) {
	usable := map[netip.Addr][]*target{}
	for _, n := range append([]Node{{}}, t.Nodes...) {
		for _, m := range t.Usable(g.Group, n, p.results) {
			usable[n.Addr] = append(usable[n.Addr], p.targets[m.Key])
		}
		if n.IPv6.IsValid() {
			usable[n.IPv6] = usable[n.Addr]
		}
	}
	g.usable.Store(&usable)
}

// choose returns a target for a client of a node, other than avoid, or nil if there is none.
func (g *pool) choose(node, client netip.Addr, avoid *target) (best *target) {
	all, first := (*g.usable.Load())[node], g.roundRobin.Load()
	if g.Random || g.SlowStartSeconds > 0 {
		// Slow start uses weighted random choice only while some target is still ramping up.
		if t, reduced := g.draw(all, avoid); g.Random || reduced {
			return t
		}
	}
	// A retry does not advance the round robin.
	if avoid == nil {
		first = g.roundRobin.Add(1)
	}
	if g.Stickiness.Enabled && g.Stickiness.Type == balancer.SourceIP {
		first = uint64(crc32.ChecksumIEEE(client.AsSlice()))
	}
	for k := range uint64(len(all)) {
		switch t := all[(first+k)%uint64(len(all))]; {
		case t == avoid:
		case !g.LeastOutstanding:
			return t
		case best == nil || t.outstanding.Load() < best.outstanding.Load():
			best = t
		}
	}
	return best
}

// uses reports whether a target gets new connections from any node.
func (g *pool) uses(t *target) bool {
	for _, all := range *g.usable.Load() {
		if slices.Contains(all, t) {
			return true
		}
	}
	return false
}

// find returns the usable target that a cookie names, or nil.
func (g *pool) find(j stickyCookie, now time.Time) *target {
	all := (*g.usable.Load())[netip.Addr{}]
	for _, e := range j {
		if k := slices.IndexFunc(all, func(t *target) bool { return t.key == e.token }); k >= 0 && e.valid(now) {
			return all[k]
		}
	}
	return nil
}

// backend returns the protocol, port and stickiness settings with which l reaches the group's targets.
func (g *pool) backend(l *listener) balancer.Backend {
	// Only classic listeners have their own Backend.
	if l.Backend != nil {
		return *l.Backend
	}
	return balancer.Backend{Protocol: g.Protocol, Stickiness: g.Stickiness}
}
