package main

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"strconv"
	"time"

	"github.com/aureole-cloud/aureole/integration/wire"
)

// client is a persistent connection with its own signer and buffers. It is not safe for concurrent use.
type client struct {
	target  wire.Target
	host    string
	signer  *wire.Signer
	conn    net.Conn
	br      *bufio.Reader
	head    []byte
	buf     []byte
	listing bytes.Buffer
	req     wire.Request
	last    time.Time // time of the last response

	discard bool // drop response bodies in the kernel, see discard
}

// maxIdle is how long an idle connection is used again. Servers close idle connections, and a request that fails
// because of this would not be an error of the server.
const maxIdle = 2 * time.Second

func newClient(t wire.Target) *client {
	return &client{target: t, host: t.Host(), signer: t.Signer(), buf: make([]byte, 256<<10)}
}

func (c *client) close() {
	if c.conn != nil {
		c.conn.Close()
		c.conn = nil
	}
}

// response holds the parts of an HTTP response that the load generator uses.
type response struct {
	status int
	length int64 // length of the body; -1 if it is chunked
	etag   string
	close  bool
}

// do signs and sends c.req and passes the response body to sink in pieces.
func (c *client) do(sink func([]byte) error) (response, error) {
	now := time.Now()
	if now.Sub(c.last) > maxIdle {
		c.close()
	}
	if c.conn == nil {
		conn, err := c.target.Dial()
		if err != nil {
			return response{}, err
		}
		c.conn = conn
		if c.br == nil {
			c.br = bufio.NewReaderSize(conn, 64<<10)
		} else {
			c.br.Reset(conn)
		}
	}
	c.req.Host = c.host
	c.signer.SignV4(&c.req, now)
	c.head = c.req.AppendHead(c.head[:0])
	// Up to 128 KiB is copied behind the header. More is sent with writev.
	if n := len(c.req.Body); n > 0 && n <= 128<<10 {
		c.head = append(c.head, c.req.Body...)
		if _, err := c.conn.Write(c.head); err != nil {
			c.close()
			return response{}, err
		}
	} else {
		bufs := net.Buffers{c.head, c.req.Body}
		if _, err := bufs.WriteTo(c.conn); err != nil {
			c.close()
			return response{}, err
		}
	}
	a, err := c.readHead()
	if err == nil {
		err = c.readBody(a, sink)
	}
	c.last = time.Now()
	if err != nil || a.close {
		c.close()
	}
	return a, err
}

var errHead = errors.New("cannot read the response's head")

func (c *client) readHead() (response, error) {
	a := response{length: -1}
	line, err := c.br.ReadSlice('\n')
	if err != nil {
		return a, err
	}
	if len(line) < 12 || !bytes.HasPrefix(line, []byte("HTTP/1.1 ")) {
		return a, errHead
	}
	if a.status, err = strconv.Atoi(string(line[9:12])); err != nil {
		return a, errHead
	}
	chunked := false
	for {
		if line, err = c.br.ReadSlice('\n'); err != nil {
			return a, err
		}
		line = bytes.TrimRight(line, "\r\n")
		if len(line) == 0 {
			break
		}
		i := bytes.IndexByte(line, ':')
		if i < 0 {
			return a, errHead
		}
		name, value := line[:i], bytes.TrimSpace(line[i+1:])
		switch len(name) { // only headers with these lengths matter; this is faster than comparing all names
		case 4:
			if bytes.EqualFold(name, []byte("etag")) && c.req.Method != "GET" {
				a.etag = string(value)
			}
		case 10:
			if bytes.EqualFold(name, []byte("connection")) && bytes.EqualFold(value, []byte("close")) {
				a.close = true
			}
		case 14:
			if bytes.EqualFold(name, []byte("content-length")) {
				if a.length, err = strconv.ParseInt(string(value), 10, 64); err != nil {
					return a, errHead
				}
			}
		case 17:
			chunked = chunked || bytes.EqualFold(name, []byte("transfer-encoding"))
		}
	}
	if a.status == 204 || a.status == 304 || c.req.Method == "HEAD" {
		a.length = 0
	} else if chunked {
		a.length = -1
	} else if a.length < 0 {
		return a, errors.New("a response without a length")
	}
	return a, nil
}

func (c *client) readBody(a response, sink func([]byte) error) error {
	if a.length >= 0 {
		return c.readN(a.length, sink)
	}
	for {
		line, err := c.br.ReadSlice('\n')
		if err != nil {
			return err
		}
		n, err := strconv.ParseInt(string(bytes.TrimSpace(line)), 16, 64)
		if err != nil {
			return fmt.Errorf("chunk head: %w", err)
		}
		if err := c.readN(n, sink); err != nil {
			return err
		}
		if _, err := c.br.Discard(2); err != nil {
			return err
		}
		if n == 0 {
			return nil
		}
	}
}

func (c *client) readN(n int64, sink func([]byte) error) error {
	if c.discard && n > int64(c.br.Buffered()) {
		rest := n - int64(c.br.Buffered())
		if _, err := c.br.Discard(c.br.Buffered()); err != nil {
			return err
		}
		return discard(c.conn, rest, c.buf)
	}
	for n > 0 {
		k := min(n, int64(len(c.buf)))
		if _, err := io.ReadFull(c.br, c.buf[:k]); err != nil {
			return err
		}
		if sink != nil {
			if err := sink(c.buf[:k]); err != nil {
				return err
			}
		}
		n -= k
	}
	return nil
}

// reset starts a new request.
func (c *client) reset(method, path, query string) *wire.Request {
	headers := c.req.Headers[:0]
	c.req = wire.Request{Method: method, Path: path, Query: query, Headers: headers}
	return &c.req
}
