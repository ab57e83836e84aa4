package peer

import (
	"context"
	"crypto/tls"
	"encoding/binary"
	"fmt"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/aureole-cloud/aureole/storage/lock"
)

// A frame is its kind (1 byte), the length of its payload (4 bytes, big endian) and the payload. The kind of the first
// frame of a call is the method.
const (
	frameData  = 0
	frameError = 1
	headerLen  = 5

	// MaxFrame is the largest payload in bytes.
	MaxFrame = 64 << 20

	recordLen = 16 << 10  // maximum TLS record size
	corkLen   = 256 << 10 // bytes of TLS records that one system call sends
	aheadLen  = 256 << 10 // bytes that one system call reads
)

// Conn is a connection during one call. It must not be used by several goroutines at once.
type Conn struct {
	raw      corked
	tls      *tls.Conn
	buffers  *sync.Pool
	link     *link // nil at the serving end
	nodeID   string
	verdict  atomic.Pointer[verdict] // result of checking the other end's certificates; nil if it presented none
	limit    int
	slot     *semaphore.Weighted  // concurrency slot held by a restricted node's call; see Rule.Parallel
	pace     func(size int) error // if not nil, rate-limits each frame after the first
	header   [headerLen]byte
	ctx      context.Context
	unbind   func() bool
	response *frameBuffer // see ResponseBuffer

	called    atomic.Int64 // Node.uptime of the last multiplexed call
	idleSince time.Time    // guarded by link.mu
}

// corked is the connection below TLS. It sends and receives the TLS records of a large frame with few system calls.
type corked struct {
	net.Conn
	writing lock.Mutex // guards pending, because TLS also writes alerts while it reads
	pending []byte     // buffers writes while corked; nil otherwise

	ahead  *frameBuffer // read-ahead buffer; nil if not in use
	unread []byte       // the unconsumed part of ahead
}

func (c *corked) Read(p []byte) (int, error) {
	if len(c.unread) == 0 {
		if c.ahead == nil {
			return c.Conn.Read(p)
		}
		c.ahead.sealed = slices.Grow(c.ahead.sealed[:0], aheadLen)
		n, err := c.Conn.Read(c.ahead.sealed[:aheadLen])
		if n == 0 {
			return 0, err
		}
		c.unread = c.ahead.sealed[:n]
	}
	n := copy(p, c.unread)
	c.unread = c.unread[n:]
	return n, nil
}

func (c *corked) Write(p []byte) (int, error) {
	c.writing.Lock()
	if c.pending == nil {
		c.writing.Unlock()
		return c.Conn.Write(p)
	}
	defer c.writing.Unlock()
	if c.pending = append(c.pending, p...); len(c.pending) > corkLen+recordLen {
		return len(p), c.flush()
	}
	return len(p), nil
}

// cork gathers the following writes in b.
func (c *corked) cork(b *frameBuffer) {
	c.writing.Lock()
	defer c.writing.Unlock()
	c.pending = b.sealed[:0]
}

// uncork sends what was gathered, unless the writes have failed with err.
func (c *corked) uncork(b *frameBuffer, err error) error {
	c.writing.Lock()
	defer c.writing.Unlock()
	if err == nil {
		err = c.flush()
	}
	b.sealed, c.pending = c.pending, nil
	return err
}

func (c *corked) flush() error {
	if len(c.pending) == 0 {
		return nil
	}
	_, err := c.Conn.Write(c.pending)
	c.pending = c.pending[:0]
	return err
}

// frameBuffer is pooled scratch space for a frame before (plain) and after (sealed) TLS encryption.
type frameBuffer struct{ plain, sealed []byte }

func newConn(raw net.Conn, buffers *sync.Pool, side func(net.Conn, *tls.Config) *tls.Conn, cfg *tls.Config) *Conn {
	c := &Conn{raw: corked{Conn: raw}, buffers: buffers, limit: MaxFrame}
	c.tls = side(&c.raw, cfg)
	return c
}

// NodeID returns the id of the other end; "" if that end is not a node of the cluster.
func (c *Conn) NodeID() string { return c.nodeID }

func (c *Conn) bind(ctx context.Context) {
	c.ctx, c.unbind = ctx, context.AfterFunc(ctx, func() { _ = c.raw.Close() })
}

func (c *Conn) broken(err error) error {
	if c.ctx != nil && c.ctx.Err() != nil {
		return c.ctx.Err()
	}
	if c.link != nil {
		c.link.closeIdle(0) // the node may have restarted, and then the idle connections are broken too
	}
	if err == io.EOF {
		err = io.ErrUnexpectedEOF
	}
	return fmt.Errorf("peer: connection to %s: %w", c.raw.RemoteAddr(), err)
}

func getBuffer(buffers *sync.Pool) *frameBuffer {
	if b, ok := buffers.Get().(*frameBuffer); ok {
		return b
	}
	// sealed must not be nil, or cork would leave the connection uncorked.
	return &frameBuffer{sealed: []byte{}}
}

// ResponseBuffer returns an empty buffer for a handler's response of up to n bytes. The buffer is reused when the
// response has been sent.
func (c *Conn) ResponseBuffer(n int) Message {
	if c.response == nil {
		c.response = getBuffer(c.buffers)
	}
	c.response.plain = slices.Grow(c.response.plain[:0], n)
	return c.response.plain
}

func (c *Conn) freeResponse() {
	if c.response != nil {
		c.buffers.Put(c.response)
		c.response = nil
	}
}

func (c *Conn) write(kind byte, p []byte, more ...[]byte) error {
	// The handler of a multiplexed call has a Conn without a connection.
	if c.tls == nil {
		return errMultiplexed
	}
	size := len(p)
	for _, part := range more {
		size += len(part)
	}
	if size > MaxFrame {
		return fmt.Errorf("peer: frame of %d bytes", size)
	}
	if c.pace != nil {
		if err := c.pace(size); err != nil {
			return err
		}
	}
	b := getBuffer(c.buffers)
	defer c.buffers.Put(b)
	// Copy only enough of p to fill the header's TLS record.
	first := min(len(p), recordLen-headerLen)
	b.plain = append(binary.BigEndian.AppendUint32(append(b.plain[:0], kind), uint32(size)), p[:first]...)
	c.raw.cork(b)
	_, err := c.tls.Write(b.plain)
	if err == nil && first < len(p) {
		_, err = c.tls.Write(p[first:])
	}
	for ; err == nil && len(more) > 0; more = more[1:] {
		_, err = c.tls.Write(more[0])
	}
	if err = c.raw.uncork(b, err); err != nil {
		return c.broken(err)
	}
	return nil
}

func (c *Conn) read(buf []byte) (byte, []byte, error) {
	kind, size, err := c.readHeader()
	if err == nil && c.pace != nil {
		err = c.pace(size)
	}
	if err != nil {
		return 0, nil, err
	}
	buf, err = c.readPayload(buf, size)
	return kind, buf, err
}

func (c *Conn) readHeader() (kind byte, size int, err error) {
	if c.tls == nil {
		return 0, 0, errMultiplexed
	}
	if _, err := io.ReadFull(c.tls, c.header[:]); err != nil {
		return 0, 0, c.broken(err)
	}
	n := binary.BigEndian.Uint32(c.header[1:])
	if n > uint32(c.limit) {
		return 0, 0, fmt.Errorf("peer: frame of %d bytes", n)
	}
	return c.header[0], int(n), nil
}

func (c *Conn) readPayload(buf []byte, n int) ([]byte, error) {
	buf = slices.Grow(buf[:0], n)[:n]
	if n > 4*recordLen && c.raw.ahead == nil {
		c.raw.ahead = getBuffer(c.buffers)
	}
	if _, err := io.ReadFull(c.tls, buf); err != nil {
		return nil, c.broken(err)
	}
	if c.raw.ahead != nil && len(c.raw.unread) == 0 {
		c.buffers.Put(c.raw.ahead)
		c.raw.ahead, c.raw.unread = nil, nil
	}
	return buf, nil
}

// Expect sets a timeout: the connection is closed unless done is called within d.
func (c *Conn) Expect(d time.Duration) (done func() bool) {
	return time.AfterFunc(d, func() { _ = c.raw.Close() }).Stop
}

// Send sends a frame.
func (c *Conn) Send(p []byte) error { return c.write(frameData, p) }

// SendJoined sends one frame that consists of several slices.
func (c *Conn) SendJoined(p []byte, more ...[]byte) error { return c.write(frameData, p, more...) }

// Receive returns the next frame, in the memory of buf if it fits. The error of a handler is a RemoteError.
func (c *Conn) Receive(buf []byte) ([]byte, error) {
	kind, p, err := c.read(buf)
	if err == nil && kind != frameData {
		return nil, RemoteError(p)
	}
	return p, err
}

// Stream is a connection that carries bytes instead of frames. One goroutine may read while another writes.
type Stream interface {
	net.Conn
	CloseWrite() error
}

// Stream returns the connection below the frames. After both ends have begun to use it, the caller must end the call
// with Close, and the handler must close the stream and return an error.
func (c *Conn) Stream() Stream {
	if c.tls == nil { // see detachedConn
		closed, _ := net.Pipe()
		_ = closed.Close()
		return tls.Server(closed, new(tls.Config))
	}
	return c.tls
}

// Finish returns the last frame of a call, and ends the call.
func (c *Conn) Finish() ([]byte, error) {
	p, err := c.Receive(nil)
	if err == nil && c.link != nil {
		c.link.responded.Store(true)
	}
	c.end(err == nil)
	return p, err
}

// Release ends a call whose last frame was received.
func (c *Conn) Release() { c.end(true) }

// Close aborts a call.
func (c *Conn) Close() { c.end(false) }

func (c *Conn) end(reuse bool) {
	if c.unbind != nil { // nil on a multiplexed connection, whose writer may still read c.ctx
		// unbind returns false if the context has already closed the connection.
		reuse = c.unbind() && reuse
		c.ctx, c.unbind = nil, nil
	}
	if c.link == nil {
		_ = c.raw.Close()
		return
	}
	c.link.release(c, reuse)
}
