package wire

import (
	"bufio"
	"errors"
	"fmt"
	"net"
	"time"
)

// ErrNotSent marks a request that certainly was not executed, because no connection could be opened.
var ErrNotSent = errors.New("request not sent")

// Client sends requests sequentially over a persistent connection. It never retries: after an error it is unknown
// whether the request was executed, and tests must be able to tell such requests apart. A Client is not safe for
// concurrent use.
type Client struct {
	Target  Target
	Timeout time.Duration // timeout of one request; 0 is 60 s

	signer *Signer
	conn   net.Conn
	br     *bufio.Reader
	buf    []byte
	sent   time.Time // time of the last request
}

// maxIdle is well below the time after which the server closes an idle connection.
const maxIdle = 30 * time.Second

// Close drops the connection; the next request opens one.
func (c *Client) Close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// Do signs and sends r and reads the whole response. An error means that no response arrived.
func (c *Client) Do(r *Request) (*Reply, error) {
	if c.signer == nil {
		c.signer = c.Target.Signer()
	}
	if time.Since(c.sent) > maxIdle {
		c.Close()
	}
	c.sent = time.Now()
	if c.conn == nil {
		conn, err := c.Target.Dial()
		if err != nil {
			return nil, fmt.Errorf("%w: %w", ErrNotSent, err)
		}
		c.conn, c.br = conn, bufio.NewReaderSize(conn, 64<<10)
	}
	timeout := c.Timeout
	if timeout == 0 {
		timeout = time.Minute
	}
	_ = c.conn.SetDeadline(time.Now().Add(timeout))
	if r.Host == "" {
		r.Host = c.Target.Host()
	}
	c.signer.SignV4(r, time.Now())
	c.buf = append(r.AppendHead(c.buf[:0]), r.Body...)
	// Read even after a failed write: the server may have responded before it read the whole request.
	_, writeErr := c.conn.Write(c.buf)
	reply, err := ReadReply(c.br, r.Method)
	if err != nil {
		c.Close()
		if writeErr != nil {
			err = writeErr
		}
		return nil, err
	}
	if reply.Closed || writeErr != nil {
		c.Close()
	}
	return reply, nil
}
