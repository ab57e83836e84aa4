package libvirt

import (
	"context"
	"fmt"
	"net"
	"sync"
	"time"

	lv "github.com/digitalocean/go-libvirt"

	"github.com/aureole-cloud/aureole/hypervisor"
)

// callsPerConnection is less than five, the maximum number of calls that libvirtd processes for a client at a time.
const callsPerConnection = 4

// dialLimit is the timeout for making a connection.
const dialLimit = 10 * time.Second

// pool distributes calls over a few connections. It makes a connection when it is needed, and again after it broke.
type pool struct {
	cfg Config
	// slots is a semaphore that holds each connection once for every further call it can take.
	slots  chan *connection
	conns  []*connection
	ctx    context.Context
	cancel context.CancelFunc
	calls  sync.WaitGroup
}

func newPool(cfg Config) *pool {
	p := &pool{cfg: cfg, slots: make(chan *connection, cfg.Connections*callsPerConnection)}
	p.ctx, p.cancel = context.WithCancel(context.Background())
	for range cfg.Connections {
		p.conns = append(p.conns, &connection{cfg: cfg})
	}
	for range callsPerConnection {
		for _, c := range p.conns {
			p.slots <- c
		}
	}
	return p
}

// do calls fn with a connection. If ctx is done first, do returns, while fn continues in the background until the
// daemon responds or the connection is closed.
func (p *pool) do(ctx context.Context, fn func(*lv.Libvirt) error) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	var c *connection
	select {
	case c = <-p.slots:
	case <-ctx.Done():
		return ctx.Err()
	case <-p.ctx.Done():
		return fmt.Errorf("%w: the driver is closed", hypervisor.ErrUnavailable)
	}
	if p.ctx.Err() != nil {
		p.slots <- c
		return fmt.Errorf("%w: the driver is closed", hypervisor.ErrUnavailable)
	}
	done := make(chan error, 1)
	p.calls.Add(1)
	go func() {
		defer p.calls.Done()
		defer func() { p.slots <- c }()
		watchdog := time.AfterFunc(p.cfg.CallLimit, func() {
			p.cfg.Log.Warn("libvirt does not respond; closing the connection", "limit", p.cfg.CallLimit)
			c.cut()
		})
		defer watchdog.Stop()
		l, err := c.get()
		if err != nil {
			done <- err
			return
		}
		done <- fn(l)
	}()
	select {
	case err := <-done:
		return err
	case <-ctx.Done():
		return ctx.Err()
	}
}

// close closes the connections and waits until all calls have ended.
func (p *pool) close() {
	p.cancel()
	for _, c := range p.conns {
		c.close()
	}
	p.calls.Wait()
}

// connection is a connection to the daemon, which may be broken or not made yet.
type connection struct {
	cfg Config
	mu  struct {
		sync.Mutex
		l      *lv.Libvirt
		closed bool
	}
	raw struct { // has its own lock, because mu is held while a connection is made
		sync.Mutex
		conn net.Conn
	}
}

// get returns the connection. It makes a new one if necessary.
func (c *connection) get() (*lv.Libvirt, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.mu.closed {
		return nil, fmt.Errorf("%w: the driver is closed", hypervisor.ErrUnavailable)
	}
	if c.mu.l != nil && c.mu.l.IsConnected() {
		return c.mu.l, nil
	}
	c.cut() // closes what is left of the old connection
	limit := time.AfterFunc(dialLimit, c.cut)
	defer limit.Stop()
	l := lv.NewWithDialer(c)
	err := l.ConnectToURI(lv.QEMUSystem)
	if err == nil {
		_, err = l.ConnectGetLibVersion()
	}
	if err != nil {
		c.cut()
		return nil, fmt.Errorf("%w: connect to libvirt at %s: %w", hypervisor.ErrUnavailable, c.cfg.Socket, err)
	}
	c.mu.l = l
	return l, nil
}

// Dial implements the dialer of the libvirt library. It keeps the connection, so that cut can close it.
func (c *connection) Dial() (net.Conn, error) {
	conn, err := net.DialTimeout("unix", c.cfg.Socket, dialLimit)
	if err != nil {
		return nil, err
	}
	c.raw.Lock()
	c.raw.conn = conn
	c.raw.Unlock()
	return conn, nil
}

// cut closes the underlying socket without taking c.mu, which interrupts any call or connection attempt in progress.
func (c *connection) cut() {
	c.raw.Lock()
	defer c.raw.Unlock()
	if c.raw.conn != nil {
		c.raw.conn.Close()
		c.raw.conn = nil
	}
}

// close closes the connection permanently, and waits until the library has ended its work on it.
func (c *connection) close() {
	// The first cut interrupts a get that holds c.mu. The second closes a connection made meanwhile.
	c.cut()
	c.mu.Lock()
	defer c.mu.Unlock()
	c.mu.closed = true
	c.cut()
	if c.mu.l != nil {
		<-c.mu.l.Disconnected()
	}
}
