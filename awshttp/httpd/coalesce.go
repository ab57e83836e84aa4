package httpd

import (
	"net"

	"github.com/valyala/fasthttp"
)

const (
	minCoalesced = 512 << 10 // minimum body size; smaller ones are not worth two extra system calls
	gatherLen    = 128 << 10 // bytes of TLS records that one system call sends
	maxRecord    = 18 << 10  // bytes of a TLS record (RFC 5246, section 6.2.3)
)

type records [gatherLen + maxRecord]byte

// Coalesce calls send, which writes a response body of size bytes. Meanwhile the connection holds back short packets,
// and gathers TLS records: otherwise each record would take a system call, and each call would end in a short packet.
// All that was written has been sent when Coalesce returns. It returns the connection's write error.
func Coalesce(ctx *fasthttp.RequestCtx, size int64, send func()) error {
	c := connOf(ctx)
	if c == nil || size < minCoalesced {
		send()
		return nil
	}
	if tcp, ok := c.Conn.(*net.TCPConn); ok && tcp.SetNoDelay(false) == nil {
		defer tcp.SetNoDelay(true) // also sends the last packet
	}
	// Only TLS connections gather writes; a non-nil c.gathered makes Write buffer them.
	if !c.l.plain {
		buf, ok := c.l.records.Get().(*records)
		if !ok {
			buf = new(records)
		}
		c.gathered = buf[:0]
		defer func() {
			c.gathered = nil
			c.l.records.Put(buf)
		}()
	}
	send()
	return c.flush()
}

func (c *conn) Write(p []byte) (int, error) {
	if c.gathered == nil {
		return c.write(p)
	}
	if c.gathered = append(c.gathered, p...); len(c.gathered) < gatherLen {
		return len(p), nil
	}
	return len(p), c.flush()
}

func (c *conn) flush() (err error) {
	if len(c.gathered) > 0 {
		_, err = c.write(c.gathered)
		c.gathered = c.gathered[:0]
	}
	return err
}
