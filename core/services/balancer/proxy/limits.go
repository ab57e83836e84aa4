package proxy

import (
	"context"
	"crypto/tls"
	"net"
	"net/http"
	"runtime"
	"runtime/metrics"
	"sync"
	"sync/atomic"
	"time"
)

// Per-load-balancer limits. The header, stream and connect limits match AWS.
const (
	maxConnections    = 20_000 // client connections
	maxRequests       = 20_000 // concurrent requests
	maxStreams        = 128    // per HTTP/2 connection
	maxRequestHeader  = 64 << 10
	maxResponseHeader = 32 << 10
	maxURL            = 16 << 10
	maxForwardedFor   = 30 // addresses; ends loops between load balancers
	headerTimeout     = time.Minute
	connectTimeout    = 10 * time.Second
	maxProcessors     = 8
	maxDescriptors    = 65_536

	// A header can take 17 times its size in memory, so only maxLongHeaders connections at a time may be in the middle
	// of a header of more than shortHeader bytes.
	shortHeader, maxLongHeaders = 4 << 10, 256

	// With busyMemory bytes in use, the proxy refuses new connections and requests. At maxMemory the process ends.
	busyMemory, maxMemory = 1 << 30, 2 << 30
)

// conn is a connection to a client or a target.
type conn struct {
	net.Conn
	set   *connSet
	owner any          // a *socket or a *target
	idle  atomic.Int32 // seconds since the last read or write
	// header is 1 plus the bytes that have come while HTTP/1 waits for the end of a header, and 0 at other times.
	header atomic.Int64
	long   atomic.Bool // whether the connection is counted in connSet.long

	opened time.Time
	port   atomic.Int32 // port of the listener, if the connection has only one
	trace  string       // names the connection of a client in the connection log, if that is enabled
	logged atomic.Bool

	verified atomic.Int64 // table.number of the last configuration under which the client certificate was verified
}

// connKey is the key of the client's *conn in the context of a request.
type connKey struct{}

// withConn is the ConnContext of an http.Server.
func withConn(ctx context.Context, client net.Conn) context.Context {
	if secure, ok := client.(*tls.Conn); ok {
		client = secure.NetConn()
	}
	return context.WithValue(ctx, connKey{}, client)
}

func (c *conn) Read(p []byte) (int, error) {
	// Count this connection once as having a long header, and close it if there are too many.
	if c.header.Load() > shortHeader && !c.long.Swap(true) && c.set.long.Add(1) > maxLongHeaders {
		_ = c.Close()
	}
	n, err := c.moved(c.Conn.Read(p))
	if c.header.Load() > 0 {
		c.header.Add(int64(n))
	}
	return n, err
}

// trackConnState is the http.Server.ConnState hook. It counts failed TLS handshakes, writes the connection log, and
// tracks whether the connection is waiting for a request header.
func (p *Proxy) trackConnState(client net.Conn, state http.ConnState) {
	waits := state == http.StateNew || state == http.StateIdle
	var s *tls.ConnectionState
	if secure, ok := client.(*tls.Conn); ok {
		s = new(secure.ConnectionState())
		if state == http.StateClosed && !s.HandshakeComplete {
			// The empty group ID stands for the load balancer as a whole.
			p.meter.add("", HandshakeErrors)
		}
		client, waits = secure.NetConn(), waits && s.NegotiatedProtocol != "h2"
	}
	c := client.(*conn)
	if c.trace != "" && state != http.StateNew && !c.logged.Swap(true) {
		p.logConnection(c, s)
	}
	c.header.Store(either[int64](waits, 1, 0))
	if c.long.Swap(false) {
		c.set.long.Add(-1)
	}
}

func (c *conn) Write(p []byte) (int, error) { return c.moved(c.Conn.Write(p)) }

// moved records n transferred bytes, resetting the idle time, and returns its arguments.
func (c *conn) moved(n int, err error) (int, error) {
	if n > 0 {
		c.idle.Store(0)
		c.set.bytes.Add(int64(n))
	}
	return n, err
}

// CloseWrite half-closes the connection.
func (c *conn) CloseWrite() error { return c.Conn.(*net.TCPConn).CloseWrite() }

func (c *conn) Close() error {
	if _, open := c.set.conns.LoadAndDelete(c); open {
		c.set.open.Add(-1)
	}
	return c.Conn.Close()
}

// connSet holds the connections to clients, or those to targets.
type connSet struct {
	conns               sync.Map // holds *conn
	open, opened, bytes atomic.Int64
	long                atomic.Int64 // connections with an unfinished header of more than shortHeader bytes
}

func (s *connSet) add(raw net.Conn, owner any) *conn {
	c := &conn{Conn: raw, set: s, owner: owner, opened: time.Now()}
	s.conns.Store(c, nil)
	s.open.Add(1)
	s.opened.Add(1)
	return c
}

func (s *connSet) closeIf(ends func(*conn) bool) {
	for c := range s.conns.Range {
		if c := c.(*conn); ends(c) {
			_ = c.Close()
		}
	}
}

func (t *table) idleTimeout(c *conn) time.Duration {
	if l := t.listeners[int(c.port.Load())]; l != nil && l.IdleSeconds > 0 {
		return time.Duration(l.IdleSeconds) * time.Second
	}
	return t.idle
}

// enforceLimits closes idle connections and watches the memory, until ctx is done. Deadlines would not do: a connection
// is idle only if neither direction moves, and the timeout can change while the connection is open.
func (p *Proxy) enforceLimits(ctx context.Context) {
	used := []metrics.Sample{{Name: "/gc/heap/live:bytes"}, {Name: "/memory/classes/heap/stacks:bytes"}}
	for tick := time.Tick(time.Second); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
		}
		if t := p.table.Load(); t != nil {
			// The extra second leaves time to tell a client that its target has timed out.
			expired := func(c *conn) bool { return time.Duration(c.idle.Add(1)-1)*time.Second > t.idleTimeout(c) }
			p.clients.closeIf(expired)
			p.upstream.closeIf(expired)
		}
		if p.busy.Load() { // a proxy that refuses all work would not trigger a GC by itself
			runtime.GC()
		}
		metrics.Read(used)
		p.busy.Store(used[0].Value.Uint64()+used[1].Value.Uint64() > busyMemory)
		p.rotateLogs(false)
	}
}

// bufferPool is an httputil.BufferPool.
type bufferPool struct{ pool sync.Pool }

type buffer = [32 << 10]byte

// Get returns a buffer.
func (b *bufferPool) Get() []byte {
	if free, ok := b.pool.Get().(*buffer); ok {
		return free[:]
	}
	return new(buffer)[:]
}

// Put takes back a buffer.
func (b *bufferPool) Put(free []byte) { b.pool.Put((*buffer)(free)) }
