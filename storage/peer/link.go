package peer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// maxIdle is the number of unused connections that are kept per node.
	maxIdle = 128
	// idleTimeout is how long an unused connection is kept. Each connection takes a goroutine and buffers at the other
	// end.
	idleTimeout = 30 * time.Second
	// maxDials is the number of connections to a node that are dialed at a time. When a node returns, all Raft groups
	// call it at once. A handshake for each call would make calls time out on a busy machine, and a timeout closes the
	// connection again.
	maxDials = 4
)

// link manages the connection pool for one remote node, and tracks whether that node is reachable.
type link struct {
	n           *Node
	id, address string
	ip          atomic.Pointer[netip.Addr] // IP of address; if that has a host name, it is known after the first dial
	lifetime    context.Context
	cancel      context.CancelFunc
	down        atomic.Bool
	responded   atomic.Bool   // a call got a response since the last ping, so the next ping is skipped
	used        atomic.Bool   // a call was started since the last check
	wake        chan struct{} // signals that used was set
	dials       chan struct{} // holds a value for each dial in progress
	freed       chan *Conn    // passes a connection to a caller that waits

	session      atomic.Pointer[session]
	lastResponse atomic.Int64  // Node.uptime of the last multiplexed response
	suspect      chan struct{} // signals that the multiplexed session has failed
	backoff      time.Duration // delay between redials; used only by the watch goroutine

	mu       sync.Mutex
	declined time.Time // when the node last declined to multiplex
	all      map[*Conn]bool
	idle     []*Conn // the oldest first
}

func (n *Node) newLink(id, address string) *link {
	l := n.idleLink(id, address)
	n.tasks.Go(l.watch)
	return l
}

// idleLink returns a link that sends no pings by itself.
func (n *Node) idleLink(id, address string) *link {
	l := &link{
		n: n, id: id, address: address, all: make(map[*Conn]bool), suspect: make(chan struct{}, 1),
		wake: make(chan struct{}, 1), dials: make(chan struct{}, maxDials), freed: make(chan *Conn),
	}
	l.ip.Store(new(ipOf(address)))
	l.lifetime, l.cancel = context.WithCancel(n.lifetime)
	return l
}

// watch monitors the node until the link is closed, following its [Pings] policy. By default it pings periodically.
// With WhileUsed, or for an on-demand node, it stops pinging while the link is idle and the node is up. AfterSilence
// and Tolerantly are handled by watchQuietly. A failed ping closes all connections.
func (l *link) watch() {
	defer l.closeAll()
	for lastUse := time.Now(); l.lifetime.Err() == nil; {
		pings, onDemand := (*l.n.pings.Load())[l.id], l.n.addressOnDemand(l.id) != ""
		switch {
		case pings == AfterSilence || pings == Tolerantly:
			l.watchQuietly(pings)
			continue
		case pings != WhileUsed && !onDemand || l.inUse():
			lastUse = time.Now()
		case !l.down.Load():
			l.waitForUse()
			continue
		case onDemand && time.Since(lastUse) > l.n.cfg.Timeout:
			l.retire()
		}
		l.closeIdle(idleTimeout)
		err := l.ping()
		pause := l.n.cfg.Timeout / 8
		l.recordPing(err)
		if err != nil {
			l.closeAll()
			l.endSession(errNoResponse)
			pause /= 2
		} else if pings == Rarely {
			pause *= 4
		}
		Sleep(l.lifetime, UntilTick(pause))
	}
}

// recordPing marks the node as up or down according to a ping's result. It also notes if the response says that this
// node was removed from the cluster.
func (l *link) recordPing(err error) {
	switch was := l.down.Swap(err != nil); {
	case l.lifetime.Err() != nil:
	case err != nil && !was:
		l.n.cfg.Logger.Warn("node does not respond", "node", l.id, "address", l.address, "err", err)
	case err == nil && was:
		l.n.cfg.Logger.Info("node responds", "node", l.id, "address", l.address)
		l.n.wakeWaiters()
	}
	// Do not believe a listed compute-only node's claim that this node was removed.
	if known, listed := l.n.trust.Load().Nodes[l.id]; errors.Is(err, ErrRemoved) && (known.Stores || !listed) {
		l.n.selfRemoved.Store(true)
	}
}

// inUse reports whether a call is running, or was started since the last check.
func (l *link) inUse() bool {
	select {
	case <-l.wake:
	default:
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.session.Load()
	return l.used.Swap(false) || len(l.all) > len(l.idle) || s != nil && s.lifetime.Err() == nil && len(s.slots) > 0
}

// waitForUse waits for the next call, or until the link is closed. Without pings a broken connection would go
// unnoticed, so it closes the connections that stay unused.
func (l *link) waitForUse() {
	for stale := time.After(l.n.cfg.Timeout); ; {
		select {
		case <-stale:
			l.closeIdle(0)
			l.retire()
		case <-l.wake:
			return
		case <-l.lifetime.Done():
			return
		}
	}
}

// markUsed records a call, which makes waitForUse return.
func (l *link) markUsed() {
	if !l.used.Swap(true) {
		signal(l.wake)
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

func (l *link) ping() error {
	if l.responded.Swap(false) && !l.down.Load() {
		return nil
	}
	defer l.responded.Store(false)
	ctx, cancel := context.WithTimeout(l.lifetime, l.n.cfg.Timeout)
	defer cancel()
	c, err := l.open(ctx, ping, nil)
	if err == nil {
		_, err = c.Finish()
	}
	return err
}

func (l *link) open(ctx context.Context, m Method, request []byte) (*Conn, error) {
	c, err := l.acquire(ctx)
	if err != nil {
		return nil, fmt.Errorf("%w: %s: %w", ErrUnreachable, l.address, err)
	}
	c.bind(ctx)
	if err := c.write(byte(m), request); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// acquire returns an idle connection if there is one. Otherwise it dials, but takes a connection that another caller
// releases if that comes first.
func (l *link) acquire(ctx context.Context) (*Conn, error) {
	if err := ctx.Err(); err != nil {
		return nil, err
	}
	l.mu.Lock()
	if n := len(l.idle) - 1; n >= 0 {
		c := l.idle[n]
		l.idle = l.idle[:n]
		l.mu.Unlock()
		return c, nil
	}
	l.mu.Unlock()

	deadline := time.Now().Add(l.n.cfg.Timeout)
	select {
	case l.dials <- struct{}{}:
	case c := <-l.freed:
		return c, nil
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	ctx, leave := context.WithCancel(ctx)
	defer leave()

	// A connection whose caller has given up is kept for the next caller. Otherwise callers that wait for less time
	// than a handshake takes would never get a connection.
	made, failed := make(chan *Conn), make(chan error, 1)
	l.n.mu.RLock() // Close must not be waiting for the tasks yet
	if l.lifetime.Err() == nil {
		l.n.tasks.Go(func() {
			c, err := l.dial(deadline)
			<-l.dials
			if err != nil {
				failed <- err
				return
			}
			select {
			case made <- c:
			case <-ctx.Done():
				c.Release()
			}
		})
	} else {
		<-l.dials
		failed <- net.ErrClosed
	}
	l.n.mu.RUnlock()
	select {
	case c := <-made:
		return c, nil
	case c := <-l.freed:
		return c, nil
	case err := <-failed:
		return nil, err
	case <-ctx.Done():
		return nil, ctx.Err()
	}
}

// connect returns a connection before its handshake.
func (l *link) connect(ctx context.Context) (*Conn, error) {
	raw, err := l.n.cfg.Dial(ctx, l.address)
	if err != nil {
		return nil, err
	}
	l.ip.Store(new(ipOf(raw.RemoteAddr().String())))
	var c *Conn
	c = newConn(raw, &l.n.buffers, tls.Client, l.n.identity.client(func(certs []*x509.Certificate) error {
		return l.n.examineServer(c, certs)
	}))
	c.link, c.nodeID = l, l.id
	return c, nil
}

func (l *link) dial(deadline time.Time) (*Conn, error) {
	ctx, cancel := context.WithDeadline(l.lifetime, deadline)
	defer cancel()
	c, err := l.connect(ctx)
	if err != nil {
		return nil, err
	}
	l.mu.Lock()
	l.all[c] = true
	l.mu.Unlock()
	if err := errors.Join(l.lifetime.Err(), c.tls.HandshakeContext(ctx)); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// release keeps c for the next call if reuse is set, and otherwise closes it.
func (l *link) release(c *Conn, reuse bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	// c is no longer in l.all if closeAll has closed it.
	if reuse && l.all[c] && len(l.idle) < maxIdle {
		select {
		case l.freed <- c:
		default:
			c.idleSince = time.Now()
			l.idle = append(l.idle, c)
		}
		return
	}
	l.close(c)
}

// close closes a connection. The caller holds l.mu.
func (l *link) close(c *Conn) {
	delete(l.all, c)
	l.n.forget(c)
	_ = c.raw.Close()
}

// closeIdle closes the connections that have been unused for at least d.
func (l *link) closeIdle(d time.Duration) {
	l.mu.Lock()
	defer l.mu.Unlock()
	n := 0
	for ; n < len(l.idle) && time.Since(l.idle[n].idleSince) >= d; n++ {
		l.close(l.idle[n])
	}
	l.idle = slices.Delete(l.idle, 0, n)
}

func (l *link) closeAll() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for c := range l.all {
		l.close(c)
	}
	l.idle = nil
}

// Reaches reports whether the node with the given id responds at an address. It takes up to Config.Timeout.
func (n *Node) Reaches(id, address string) bool {
	_, err := n.CallAt(n.lifetime, id, address, ping, nil)
	return err == nil
}
