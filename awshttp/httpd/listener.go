package httpd

import (
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"sync"
	"time"
)

// listener accepts connections as conns and refuses those that exceed a limit. If Accept fails temporarily, for example
// with too many open files, it tries again; fasthttp would stop serving the listener.
type listener struct {
	net.Listener
	limits  *Limits
	clients *Clients
	busy    []byte
	plain   bool // without TLS: send buffers are fitted
	log     *slog.Logger
	stop    chan struct{}
	once    sync.Once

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
				return nil, err
			}
			l.log.Error("accept", "err", err)
			select {
			case <-l.stop:
				return nil, net.ErrClosed
			case <-time.After(delay):
			}
			delay = min(2*delay, time.Second)
			continue
		}
		peer := ipOf(nc.RemoteAddr())
		c := &conn{Conn: nc, l: l, client: l.clients.client(peer), fitted: !l.plain}
		if passed, ok := nc.(interface{ ClientTLS() *tls.ConnectionState }); ok {
			c.passedTLS = passed.ClientTLS()
		}
		c.proxy = within(l.clients.proxies, peer)
		if l.clients.conns.Take(c.client, 1) {
			l.remember(c)
			return c, nil
		}
		// The send buffer is empty, so this does not block.
		_ = nc.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
		_, _ = nc.Write(l.busy)
		_ = nc.Close()
	}
}

func (l *listener) remember(c *conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.mu.conns[c] = struct{}{}
}

func (l *listener) forget(c *conn) {
	c.leave()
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
