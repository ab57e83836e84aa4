package httpd

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"
)

// Connections over the limit are kept open until their request arrives, so that they can be sent an error. At most
// maxRefused wait at once, each for at most refusedWait.
const (
	maxRefused  = 16
	refusedWait = time.Second
)

// listener accepts connections as conns and refuses those that exceed a limit. If Accept fails temporarily, for example
// with too many open files, it retries; fasthttp would stop serving the listener.
type listener struct {
	net.Listener
	limits  *Limits
	clients *Clients
	busy    []byte
	plain   bool // without TLS
	log     *slog.Logger
	stop    chan struct{}
	once    sync.Once
	records sync.Pool // see Coalesce

	refusing sync.WaitGroup // goroutines started by refuse; Accept waits for them before it returns ErrClosed
	waiting  atomic.Int32   // their number

	mu struct {
		sync.Mutex
		conns map[*conn]struct{}
	}
}

func newListener(ln net.Listener, limits *Limits, clients *Clients, busy []byte, log *slog.Logger) *listener {
	l := &listener{Listener: ln, limits: limits, clients: clients, busy: busy, log: log, stop: make(chan struct{})}
	l.mu.conns = make(map[*conn]struct{})
	return l
}

func (l *listener) Accept() (net.Conn, error) {
	delay := 5 * time.Millisecond
	for {
		nc, err := l.Listener.Accept()
		if err != nil {
			if errors.Is(err, net.ErrClosed) {
				l.refusing.Wait()
				return nil, err
			}
			l.log.Error("accept", "err", err)
			select {
			case <-l.stop:
				l.refusing.Wait()
				return nil, net.ErrClosed
			case <-time.After(delay):
			}
			delay = min(2*delay, time.Second)
			continue
		}
		peer := ipOf(nc.RemoteAddr())
		c := &conn{Conn: nc, l: l, client: l.clients.client(peer)}
		if passed, ok := nc.(interface{ ClientTLS() *tls.ConnectionState }); ok {
			c.passedTLS = passed.ClientTLS()
		}
		// Never trust a VPC endpoint's client as a proxy: a forwarding header would bypass the endpoint policy.
		hasEndpoint := Origin{Addr: nc.RemoteAddr()}.VPCClient() != nil
		c.proxy = !hasEndpoint && within(l.clients.proxies, peer)
		c.exposed = !c.proxy && l.clients.exposes(nc.RemoteAddr())
		if l.clients.conns.Take(c.client, 1) {
			l.clients.stopwatches.add(&c.busy)
			l.remember(c)
			return c, nil
		}
		l.refuse(nc)
	}
}

// refuse sends the busy response and closes the connection. Go's client does not report the status of a response that
// comes before its request, so refuse waits for the request in the background, unless too many connections do.
func (l *listener) refuse(nc net.Conn) {
	respond := func() {
		// The send buffer is empty, so this does not block.
		_ = nc.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		_, _ = nc.Write(l.busy)
		_ = nc.Close()
	}
	if len(l.busy) == 0 || l.waiting.Load() >= maxRefused {
		respond()
		return
	}
	l.waiting.Add(1)
	l.refusing.Go(func() {
		defer l.waiting.Add(-1)
		_ = nc.SetReadDeadline(time.Now().Add(refusedWait))
		_, _ = nc.Read(make([]byte, 16<<10)) // all of a usual header, because closing with unread bytes sends a reset
		respond()
	})
}

func (l *listener) remember(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.conns[c] = struct{}{}
}

func (l *listener) forget(c *conn) {
	c.releaseLimits()
	c.busy.remove()
	l.mu.Lock()
	defer l.mu.Unlock()
	delete(l.mu.conns, c)
}

// Close stops accepting connections. Open connections are not affected.
func (l *listener) Close() error {
	l.once.Do(func() { close(l.stop) })
	return l.Listener.Close()
}

// abortAll closes the remaining connections at once.
func (l *listener) abortAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.mu.conns {
		c.abort()
	}
}

func (l *listener) open() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.mu.conns)
}
