package httpd

import (
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/throttle"
)

// Clients limits how many connections and how much memory each client address can use. The memory limit covers requests
// until their callers are authenticated. All servers of a process share one Clients.
//
// An address may use no more than it leaves free for all others. So a single address can use half of the total, and
// each one less if there are more of them. This way a proxy or a gateway with many clients works normally, and no
// address can keep the others out. The addresses in shared have no limit of their own.
type Clients struct {
	// Accounts limits the calls of each account; nil means no limits. Set it before the first connection.
	Accounts *throttle.Gate
	// TrustPlainHTTP treats unencrypted connections as safe from eavesdropping, so that Origin.Exposed is never set.
	// Set it before the first connection.
	TrustPlainHTTP bool

	conns, memory *throttle.Pool[netip.Addr]
	shared        []netip.Prefix
	proxies       []netip.Prefix
	stopwatches   stopwatches
}

// NewClients returns a Clients with a total of conns connections and memory bytes. The addresses in shared belong to
// proxies and gateways, which must limit their clients themselves.
func NewClients(conns int, memory int64, shared []netip.Prefix) *Clients {
	return &Clients{
		conns: throttle.NewPool[netip.Addr](int64(conns)), memory: throttle.NewPool[netip.Addr](memory),
		shared: shared,
		// The epoch is in the past because a stopwatch reading of 0 means stopped.
		stopwatches: stopwatches{epoch: time.Now().Add(-time.Second), all: map[*stopwatch]struct{}{}},
	}
}

// Behind sets the trusted proxies, and returns c. Their requests have the [Origin] that their headers name, and count
// towards the limits of that address. Call Behind before a server uses c.
func (c *Clients) Behind(proxies []netip.Prefix) *Clients {
	c.proxies = proxies
	return c
}

func within(ranges []netip.Prefix, a netip.Addr) bool {
	return slices.ContainsFunc(ranges, func(p netip.Prefix) bool { return p.Contains(a) })
}

// DefaultMemory is the default for the total memory that requests may hold before their callers are authenticated.
const DefaultMemory = 64 << 20

// client returns the address to which a client is counted, or the zero address for proxies and those in shared. For
// IPv6 it is the /64 network, because a single machine can use all of its addresses.
func (c *Clients) client(a netip.Addr) netip.Addr {
	if within(c.shared, a) || within(c.proxies, a) {
		return netip.Addr{}
	}
	if a.Is6() {
		p, _ := a.Prefix(64) // cannot fail for an IPv6 address
		a = p.Addr()
	}
	return a
}

// Hold reserves n more bytes of memory for a request whose caller is not authenticated yet. It returns false if that
// exceeds a limit. Release or the end of the request frees the memory. If limit is not 0, the rest of the body must
// arrive within that time.
func Hold(ctx *fasthttp.RequestCtx, n int64, limit time.Duration) bool {
	c := connOf(ctx)
	if c == nil {
		return true
	}
	if !c.hold(n) {
		return false
	}
	if limit > 0 {
		c.limitBody(time.Now().Add(limit))
	}
	return true
}

// Release frees the memory that Hold has reserved and removes the time limit of the body. Call it once the caller is
// authenticated, or once the data is no longer in memory.
func Release(ctx *fasthttp.RequestCtx) {
	if c := connOf(ctx); c != nil {
		c.release()
		c.limitBody(time.Time{})
	}
}

// A large request body is read, hashed and perhaps parsed before its caller is known. Unless that time is charged to
// the account's concurrency slot, a flood of such requests would never be throttled.
const (
	freeBytes   = 64 << 10
	workPerByte = 20 * time.Nanosecond
)

// Admit waits until the limits of an account let a request begin. If it returns false, the front end must respond with
// its throttling error. Call Admit once the signature is checked, with throttle.Anonymous unless the signature is
// valid. The connection notifies the throttle when the request waits for its client and when the response has been
// sent.
func Admit(ctx *fasthttp.RequestCtx, account string, kind throttle.Kind) bool {
	return AdmitTo(ctx, account, "", kind)
}

// AdmitTo is like Admit for a request to an S3 bucket.
func AdmitTo(ctx *fasthttp.RequestCtx, account, bucket string, kind throttle.Kind) bool {
	c := connOf(ctx)
	if c == nil || c.l.clients.Accounts == nil {
		return true
	}
	// Pause the stall timer while waiting for the account's limits.
	defer c.busy.startIf(c.busy.stop())
	c.admitted = true
	admitted := c.beginCall(account, bucket, kind)
	if c.received > freeBytes {
		c.call.ChargeTime(time.Duration(c.received) * workPerByte)
	}
	return admitted
}

func (c *conn) beginCall(account, bucket string, kind throttle.Kind) bool {
	admitted := c.call.BeginIn(c.l.clients.Accounts, account, bucket, kind)
	if c.closed.Load() { // closed by another goroutine, which may have called End before Begin
		c.call.End()
	}
	return admitted
}

// ReleaseSlot releases the account's concurrency slot, while the request waits for background work. From then on the
// request does not count for [Stalls], so a long poll must call ReleaseSlot.
func ReleaseSlot(ctx *fasthttp.RequestCtx) {
	if c := connOf(ctx); c != nil {
		c.call.Pause()
		c.busy.stop()
	}
}

// smallRequest is the memory that a parked request may keep without being counted, like the buffers of its connection.
const smallRequest = 8 << 10

// Park is like [ReleaseSlot], and also lets another call of the account build a response. So any number of requests can
// be parked. Call [Admit] again before building a large response.
func Park(ctx *fasthttp.RequestCtx) {
	if c := connOf(ctx); c != nil {
		// Completing with size 0 holds no memory for a response.
		c.call.Complete(0)
		c.busy.stop()
		if c.held.Load() <= smallRequest {
			c.release()
		}
	}
}

// Listener returns a listener for a server that does not use this package. It closes connections that exceed the limit
// of their address.
func (c *Clients) Listener(ln net.Listener) net.Listener { return &sharedListener{ln, c} }

type sharedListener struct {
	net.Listener
	clients *Clients
}

func (l *sharedListener) Accept() (net.Conn, error) {
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		if a := l.clients.client(ipOf(nc.RemoteAddr())); l.clients.conns.Take(a, 1) {
			return &sharedConn{nc, sync.OnceFunc(func() { l.clients.conns.Release(a, 1) })}, nil
		}
		_ = nc.Close()
	}
}

type sharedConn struct {
	net.Conn
	release func()
}

// CloseWrite closes the sending half, if the connection supports half-close.
func (c *sharedConn) CloseWrite() error {
	if half, ok := c.Conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return nil
}

func (c *sharedConn) Close() error {
	defer c.release()
	return c.Conn.Close()
}

// Reserve reserves memory for a large response from the account's allowance; see throttle.Call.Reserve.
func Reserve(ctx *fasthttp.RequestCtx, size int, encoded bool) bool {
	if size < throttle.LargeResponse {
		return true
	}
	c := connOf(ctx)
	if c == nil {
		return true
	}
	defer c.busy.startIf(c.busy.stop())
	return c.call.Reserve(size, encoded)
}
