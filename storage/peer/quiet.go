package peer

import (
	"context"
	"errors"
	"math/rand/v2"
	"net"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/aureole-cloud/aureole/storage/platform"
)

// Thousands of nodes may call one server. Their calls stand in for pings in both directions, and they keep their
// connections while that server is slow, because new handshakes would make it slower still.

// tolerance multiplies the ping timeout under the Tolerantly policy.
const tolerance = 4

var errNoResponse = errors.New("peer: the node does not respond")

// uptime is a monotonic clock whose readings fit in an atomic integer.
func (n *Node) uptime() int64 { return int64(time.Since(n.started)) }

func (l *link) silence() time.Duration { return time.Duration(l.n.uptime() - l.lastResponse.Load()) }

// watchQuietly is one round of watch for AfterSilence and Tolerantly.
func (l *link) watchQuietly(pings Pings) {
	timeout := l.n.cfg.Timeout
	l.closeIdle(timeout)
	if !l.down.Load() && !l.awaitSilence() {
		return
	}
	if pings == Tolerantly {
		timeout *= tolerance
	}
	err := l.pingMultiplexed(timeout)
	l.recordPing(err)
	if err == nil {
		l.lastResponse.Store(l.n.uptime())
		l.backoff = 0
		return
	}
	l.closeAll()
	// Keep the connection through a short silence, and fail only its calls.
	if s := l.session.Load(); s != nil && time.Since(s.started) > idleTimeout && l.silence() > idleTimeout {
		s.end(errNoResponse)
	} else if s != nil {
		s.failCalls(errNoResponse)
	}
	if !errors.Is(err, context.DeadlineExceeded) {
		l.backoff = min(max(2*l.backoff, l.n.cfg.Timeout/8), l.n.cfg.Timeout)
		Sleep(l.lifetime, l.backoff-rand.N(l.backoff/2+1))
	}
}

// awaitSilence waits until the node could have been silent for 1.5 times Config.Timeout, or until the session fails. It
// reports whether a ping is due.
func (l *link) awaitSilence() bool {
	limit := l.n.cfg.Timeout * 3 / 2
	if !l.inUse() {
		l.waitForUse()
		// Idle time is not silence. Give the new call half a timeout before a ping.
		l.lastResponse.Store(l.n.uptime() - int64(l.n.cfg.Timeout))
	}
	select {
	case <-time.After(limit - l.silence()):
		return l.silence() >= limit
	case <-l.suspect:
		return true
	case <-l.lifetime.Done():
		return false
	}
}

func (l *link) pingMultiplexed(timeout time.Duration) error {
	s := l.currentSession()
	if s == nil {
		return l.ping()
	}
	ctx, cancel := context.WithTimeout(l.lifetime, timeout)
	defer cancel()
	// If the ping times out, a response to any other call still shows that the node is up.
	heard := l.lastResponse.Load()
	_, err := s.call(ctx, ping, nil)
	if errors.Is(err, errDeclined) {
		return l.ping()
	} else if ctx.Err() != nil && l.lastResponse.Load() != heard {
		return nil
	}
	return err
}

// limitUnacknowledged makes a TCP connection fail when sent data stays unacknowledged for d. The kernel of a slow node
// still acknowledges. After a failure of the network, a new connection is faster than TCP's next retransmission.
func limitUnacknowledged(c net.Conn, d time.Duration) {
	if tcp, ok := c.(*net.TCPConn); ok {
		if raw, err := tcp.SyscallConn(); err == nil {
			_ = raw.Control(func(fd uintptr) { // without the option, idleTimeout ends the connection
				_ = unix.SetsockoptInt(int(fd), unix.IPPROTO_TCP, platform.TCPUserTimeout, int(d.Milliseconds()))
			})
		}
	}
}

// AwaitUp returns when one of the nodes responds to pings, when the list of nodes changes, or when ctx is done.
func (n *Node) AwaitUp(ctx context.Context, ids ...string) {
	// SetNodes replaces this pointer on every call, so it serves as a version of the node list.
	for nodes := n.removed.Load(); ; {
		changed := *n.changed.Load()
		if nodes != n.removed.Load() || slices.ContainsFunc(ids, n.Up) {
			return
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return
		}
	}
}

func (n *Node) wakeWaiters() { close(*n.changed.Swap(new(make(chan struct{})))) }

// Calling reports whether a node has a multiplexed connection to this node, and has recently made a call on it. This
// holds for any live node that is waiting for a response under the AfterSilence policy, because its pings count as
// calls.
func (n *Node) Calling(id string) bool {
	c, ok := n.callers.Load(id)
	return ok && n.uptime()-c.(*Conn).called.Load() < int64(2*n.cfg.Timeout)
}

// SetSilent sets the on-demand nodes that are known not to respond. ids must be sorted, and is retained.
func (n *Node) SetSilent(ids []string) { n.silent.Store(&ids) }

// Silent returns the argument of the last SetSilent.
func (n *Node) Silent() []string { return *n.silent.Load() }
