package httpd

import (
	"crypto/tls"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/awshttp/throttle"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// conn is a connection whose deadlines are extended as long as the client makes progress.
//
// readLimit is the client's logical read deadline. The socket's actual deadline, readArmed, may be earlier, and is
// re-armed if it fires early. A busy connection therefore resets its timer only occasionally, not several times per
// request.
//
// One goroutine reads and writes. Close may be called from another.
type conn struct {
	net.Conn
	// passedTLS is the client's TLS state if another node terminated TLS and forwarded the connection.
	passedTLS *tls.ConnectionState

	l         *listener
	proxy     bool   // the peer is a trusted proxy
	exposed   bool   // see Origin.Exposed, if the connection has no TLS
	forwarded Origin // origin of a trusted proxy's current request; zero between requests

	counted sync.Mutex   // guards client, and changes of held
	client  netip.Addr   // the address charged for the connection and for held
	held    atomic.Int64 // bytes that Hold has reserved

	call     throttle.Call // see Admit
	busy     stopwatch
	signer   signer // see TrackCredentials
	admitted bool   // Admit was called for the current request
	received int    // bytes read for the current request before Admit

	readLimit, readArmed time.Time
	writeArmed           time.Time
	inBody               bool
	late                 bool      // the deadline of a body has expired once, and was extended
	sinceMove            int       // bytes of the body since readLimit was last extended
	bodyEnd              time.Time // deadline for the whole body; zero means none

	gathered []byte // buffered, unsent data; nil outside Coalesce

	unread atomic.Bool // the client may still be sending, so read and drop some input before closing
	closed atomic.Bool
}

// SetReadDeadline is called by fasthttp when it begins to wait for the next request or for the rest of a header. The
// previous request has been fully read by then, so this resets the per-request state.
func (c *conn) SetReadDeadline(t time.Time) error {
	// headerReceived signals the start of a body with the impossibly long timeout bodyFollows.
	if t.Sub(c.readLimit) > bodyFollows/2 && !c.readLimit.IsZero() {
		c.startBody()
		return nil
	}
	c.inBody = false
	c.bodyEnd = time.Time{}
	c.unread.Store(false)
	c.release()
	c.call.End()
	c.busy.stop()
	c.signer.set(iam.Live{})
	c.admitted, c.received = false, 0
	// Between requests, a proxy's connection counts against no client, which is the zero address.
	if c.forwarded.Addr != nil {
		c.forwarded = Origin{}
		c.countTo(netip.Addr{})
	}
	return c.limitRead(t)
}

// SetDeadline sets the read deadline. Write deadlines are set by Write.
func (c *conn) SetDeadline(t time.Time) error { return c.SetReadDeadline(t) }

// SetWriteDeadline does nothing, because Write sets a deadline itself.
func (c *conn) SetWriteDeadline(time.Time) error { return nil }

func (c *conn) limitRead(t time.Time) error {
	c.readLimit = t
	// An earlier socket deadline can stay: Read re-arms it when it fires.
	if t.IsZero() || (!c.readArmed.IsZero() && !t.Before(c.readArmed)) {
		return nil
	}
	return c.armRead(t)
}

func (c *conn) armRead(t time.Time) error {
	c.readArmed = t
	return c.Conn.SetReadDeadline(t)
}

// startBody switches from the header deadlines to the body deadlines.
func (c *conn) startBody() {
	c.inBody = true
	c.moved()
}

// moved extends the deadline of a body after progress.
func (c *conn) moved() {
	c.sinceMove, c.late = 0, false
	t := time.Now().Add(c.l.limits.BodyIdle)
	if !c.bodyEnd.IsZero() && t.After(c.bodyEnd) {
		t = c.bodyEnd
	}
	_ = c.limitRead(t)
}

// limitBody sets the deadline for the whole body.
func (c *conn) limitBody(end time.Time) {
	c.bodyEnd = end
	if c.inBody {
		c.moved()
	}
}

// release frees the memory that Hold has reserved for the request.
func (c *conn) release() {
	if c.held.Load() != 0 {
		c.counted.Lock()
		defer c.counted.Unlock()
		c.l.clients.memory.Release(c.client, c.held.Swap(0))
	}
}

// hold reserves memory for the request. It returns false if that exceeds a limit, or if the connection is closed.
func (c *conn) hold(n int64) bool {
	c.counted.Lock()
	defer c.counted.Unlock()
	if c.closed.Load() || !c.l.clients.memory.Take(c.client, n) {
		return false
	}
	c.held.Add(n)
	return true
}

// countTo attributes a proxy's connection to a client. It returns false if the client has too many connections, or if
// the connection is closed.
func (c *conn) countTo(client netip.Addr) bool {
	if client == c.client { // only this goroutine changes c.client
		return true
	}
	c.release()
	c.counted.Lock()
	defer c.counted.Unlock()
	if c.closed.Load() || !c.l.clients.conns.Move(c.client, client, 1) {
		return false
	}
	c.client = client
	return true
}

// releaseLimits releases everything that was charged for a closed connection.
func (c *conn) releaseLimits() {
	c.counted.Lock()
	defer c.counted.Unlock()
	c.l.clients.memory.Release(c.client, c.held.Swap(0))
	c.l.clients.conns.Release(c.client, 1)
}

func (c *conn) Read(p []byte) (int, error) {
	// Waiting for the client neither counts as a server stall nor holds the account's concurrency slot.
	defer c.busy.startIf(c.busy.stop())
	c.call.Pause()
	defer c.call.Resume()
	for {
		n, err := c.Conn.Read(p)
		if !c.admitted {
			c.received += n
		}
		if n > 0 && c.inBody {
			if c.sinceMove += n; c.sinceMove >= c.l.limits.MinProgress {
				c.moved()
			}
		}
		if n > 0 || err == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
			return n, err
		}
		if now := time.Now(); !c.readLimit.IsZero() && !now.Before(c.readLimit) {
			c.readArmed = time.Time{} // the socket's deadline has expired and must be set before the next read
			if !c.inBody || c.late || !c.bodyEnd.IsZero() {
				return 0, err
			}
			// The deadline may have expired while this server was waiting for a slow disk. The client's data is then in
			// the socket buffer, so read once more.
			c.late = true
			c.readLimit = now.Add(c.l.limits.BodyIdle / 4)
		}
		if c.closed.Load() {
			return 0, net.ErrClosed
		}
		if err := c.armRead(c.readLimit); err != nil {
			return 0, err
		}
	}
}

func (c *conn) write(p []byte) (int, error) {
	defer c.busy.startIf(c.busy.stop())
	c.call.Pause()
	defer c.call.Resume()
	if err := c.armWrite(); err != nil {
		return 0, err
	}
	written := 0
	for {
		n, err := c.Conn.Write(p[written:])
		written += n
		if n == 0 || err == nil || !errors.Is(err, os.ErrDeadlineExceeded) {
			return written, err
		}
		// The write timed out after some progress, so force a new deadline and continue.
		c.writeArmed = time.Time{}
		if err := c.armWrite(); err != nil {
			return written, err
		}
	}
}

// armWrite sets the write deadline, unless at least half of WriteIdle remains.
func (c *conn) armWrite() error {
	idle := c.l.limits.WriteIdle
	now := time.Now()
	if c.writeArmed.Sub(now) >= idle/2 {
		return nil
	}
	c.writeArmed = now.Add(idle)
	return c.Conn.SetWriteDeadline(c.writeArmed)
}

// Close closes the connection. If the client is still sending, closing the socket at once would cause a reset, which
// can reach the client before the last response does. In that case Close first closes only the sending half, and reads
// and drops some input.
func (c *conn) Close() error {
	if c.closed.Swap(true) {
		return net.ErrClosed
	}
	defer c.l.forget(c)
	c.release()
	c.call.End()
	c.busy.stop()
	if c.unread.Load() {
		if half, ok := c.Conn.(interface{ CloseWrite() error }); ok && half.CloseWrite() == nil {
			_ = c.Conn.SetReadDeadline(time.Now().Add(c.l.limits.LingerTime))
			_, _ = io.CopyN(io.Discard, c.Conn, int64(c.l.limits.LingerBytes))
		}
	}
	return c.Conn.Close()
}

// abort closes the connection at once.
func (c *conn) abort() { _ = c.Conn.Close() }
