package memnet

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"
)

// window is the number of unread bytes at which a writer blocks.
const window = 1 << 20

// stream is one direction of a connection.
type stream struct {
	segments []segment
	unread   int  // bytes
	ended    bool // the writer has sent the end of the stream
	orphaned bool // the reader has closed the connection
	changed  signal
}

// segment is data in transit. A segment without data is the end of the stream.
type segment struct {
	data    []byte
	arrives time.Time
}

// conn is one end of a connection.
type conn struct {
	n             *Network
	local, remote netip.AddrPort
	delay         time.Duration
	in, out       *stream

	err                         error // why reads and writes fail from now on
	readDeadline, writeDeadline time.Time
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) opError(op string, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Source: c.LocalAddr(), Addr: c.RemoteAddr(), Err: err}
}

func (c *conn) Read(p []byte) (int, error) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	for {
		wake := c.readDeadline
		switch {
		case c.err != nil:
			return 0, c.opError("read", c.err)
		case expired(c.readDeadline):
			return 0, c.opError("read", os.ErrDeadlineExceeded)
		// Nothing is in transit, or a partition holds it back, so wait.
		case len(c.in.segments) == 0 || !c.n.passes(c.remote.Addr(), c.local.Addr()):
		case expired(c.in.segments[0].arrives):
			return c.in.read(p)
		// Wake when the next segment arrives, if that is before the deadline.
		case wake.IsZero() || c.in.segments[0].arrives.Before(wake):
			wake = c.in.segments[0].arrives
		}
		c.n.wait(&c.in.changed, nil, wake)
	}
}

// read takes the data that has arrived.
func (s *stream) read(p []byte) (n int, err error) {
	if s.segments[0].data == nil {
		return 0, io.EOF
	}
	for n < len(p) && len(s.segments) > 0 && s.segments[0].data != nil && expired(s.segments[0].arrives) {
		first := &s.segments[0]
		copied := copy(p[n:], first.data)
		n += copied
		first.data = first.data[copied:]
		if len(first.data) == 0 {
			s.segments = s.segments[1:]
		}
	}
	s.unread -= n
	s.changed.broadcast()
	return n, nil
}

func (c *conn) Write(p []byte) (n int, err error) {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	for {
		switch {
		case c.err != nil:
			return n, c.opError("write", c.err)
		case expired(c.writeDeadline):
			return n, c.opError("write", os.ErrDeadlineExceeded)
		case n == len(p):
			return n, nil
		// As with TCP, the first write to a closed connection succeeds.
		case c.out.ended, c.out.orphaned && c.out.unread > 0 && c.n.passes(c.remote.Addr(), c.local.Addr()):
			return n, c.opError("write", syscall.EPIPE)
		case c.out.unread < window:
			end := min(len(p), n+window-c.out.unread)
			c.send(bytes.Clone(p[n:end]))
			n = end
		default:
			c.n.wait(&c.out.changed, nil, c.writeDeadline)
		}
	}
}

// send queues data for the peer. nil ends the stream. c.n.mu must be held.
func (c *conn) send(data []byte) {
	delay := c.delay
	if c.n.delayed != nil {
		delay += c.n.delayed(c.local.Addr(), c.remote.Addr())
	}
	c.out.segments = append(c.out.segments, segment{data, time.Now().Add(delay)})
	c.out.unread += len(data)
	c.out.ended = data == nil
	c.out.changed.broadcast()
}

// CloseWrite half-closes the connection, like [net.TCPConn.CloseWrite].
func (c *conn) CloseWrite() error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	c.send(nil)
	return nil
}

func (c *conn) Close() error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	if !c.n.conns[c] {
		return c.opError("close", net.ErrClosed)
	}
	c.close()
	return nil
}

func (c *conn) close() {
	delete(c.n.conns, c)
	c.send(nil)
	c.in.orphaned = true
	c.fail(net.ErrClosed)
}

func (c *conn) fail(err error) {
	c.err = err
	c.wake()
}

func (c *conn) wake() {
	c.in.changed.broadcast()
	c.out.changed.broadcast()
}

func (c *conn) SetDeadline(t time.Time) error {
	_ = c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	c.readDeadline = t
	c.in.changed.broadcast()
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.n.mu.Lock()
	defer c.n.mu.Unlock()
	c.writeDeadline = t
	if c.out.unread >= window { // otherwise no writer waits
		c.out.changed.broadcast()
	}
	return nil
}
