// Package peertest contains a network in memory whose links can be cut. It uses no sockets, so it works with the clock
// of testing/synctest. The nodes on it are real, including TLS.
package peertest

import (
	"context"
	"crypto/sha256"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/aureole-cloud/aureole/storage/peer"
)

// Network connects nodes whose addresses are their ids. The zero value is ready for use.
type Network struct {
	// Delay returns the time that a write takes; nil is none.
	Delay func() time.Duration

	mu          sync.Mutex
	listeners   map[string]*listener
	partitioned func(from, to string) bool
	changed     chan struct{}
	dials       map[string]int // keyed by the id of either end

	writes atomic.Int64
}

// Dials returns the number of attempts to connect from or to some nodes so far.
func (n *Network) Dials(ids ...string) (sum int) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, id := range ids {
		sum += n.dials[id]
	}
	return sum
}

// Writes returns the number of writes to all connections so far.
func (n *Network) Writes() int { return int(n.writes.Load()) }

// Partition simulates a network partition. It holds back all data on the connections for which cut(dialer, listener) is
// true, until a later call of Partition releases it. A nil cut heals all partitions.
func (n *Network) Partition(cut func(from, to string) bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.changed != nil {
		close(n.changed)
	}
	n.partitioned, n.changed = cut, make(chan struct{})
}

// Key returns the key of the node with the given id.
func Key(id string) peer.Key { return sha256.Sum256([]byte(id)) }

// Node starts a node. It replaces an earlier one with the same id.
func (n *Network) Node(id string, timeout time.Duration) (*peer.Node, error) {
	return n.NodeWith(peer.Config{ID: id, Key: Key(id), Secret: []byte("the secret of a test"), Timeout: timeout})
}

// NodeWith is like Node, for any configuration. It sets the listener and the dialer.
func (n *Network) NodeWith(cfg peer.Config) (*peer.Node, error) {
	id := cfg.ID
	l := &listener{conns: make(chan net.Conn)}
	l.lifetime, l.cancel = context.WithCancel(context.Background())
	n.mu.Lock()
	if n.listeners == nil {
		n.listeners, n.dials = make(map[string]*listener), make(map[string]int)
	}
	n.listeners[id] = l
	n.mu.Unlock()
	cfg.Listener = l
	cfg.Dial = func(ctx context.Context, to string) (net.Conn, error) { return n.dial(ctx, l, id, to) }
	return peer.New(cfg)
}

// Unplug drops all packets that a node sends from now on.
func (n *Network) Unplug(id string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.listeners[id].cancel()
}

// pass waits until the link is not cut.
func (n *Network) pass(ctx context.Context, from, to string) error {
	for ctx.Err() == nil {
		n.mu.Lock()
		cut, changed := n.partitioned != nil && n.partitioned(from, to), n.changed
		n.mu.Unlock()
		if !cut {
			return nil
		}
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
	return net.ErrClosed
}

func (n *Network) dial(ctx context.Context, own *listener, from, to string) (net.Conn, error) {
	n.mu.Lock()
	n.dials[from]++
	n.dials[to]++
	n.mu.Unlock()
	if err := n.pass(ctx, from, to); err != nil {
		return nil, err
	}
	n.mu.Lock()
	l := n.listeners[to]
	n.mu.Unlock()
	if l == nil {
		return nil, syscall.ECONNREFUSED
	}
	near, far := net.Pipe()
	select {
	case l.conns <- n.wrap(far, l, from, to):
		return n.wrap(near, own, from, to), nil
	case <-l.lifetime.Done():
		return nil, syscall.ECONNREFUSED
	}
}

type listener struct {
	conns    chan net.Conn
	lifetime context.Context
	cancel   context.CancelFunc
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.lifetime.Done():
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error   { l.cancel(); return nil }
func (l *listener) Addr() net.Addr { return &net.UnixAddr{} }

// conn delays data after it was read from the pipe. So, as with TCP, the data may arrive after the writer has given up.
type conn struct {
	net.Conn
	n        *Network
	from, to string
	lifetime context.Context
	cancel   context.CancelFunc
}

func (n *Network) wrap(pipe net.Conn, own *listener, from, to string) *conn {
	c := &conn{Conn: pipe, n: n, from: from, to: to}
	c.lifetime, c.cancel = context.WithCancel(own.lifetime)
	return c
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err := c.n.pass(c.lifetime, c.from, c.to); err != nil {
		return 0, err
	}
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	c.n.writes.Add(1)
	if c.n.Delay != nil {
		peer.Sleep(c.lifetime, c.n.Delay())
	}
	if c.lifetime.Err() != nil {
		return 0, net.ErrClosed
	}
	return c.Conn.Write(p)
}

func (c *conn) Close() error {
	c.cancel()
	return c.Conn.Close()
}
