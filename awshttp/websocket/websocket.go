// Package websocket turns a request into a WebSocket (RFC 6455) that carries a stream of bytes.
//
// It guarantees that a message of the client has at most [MaxMessage] bytes, that nothing is compressed, and that pings
// keep proxies from closing a quiet connection. It does not check the header Origin, so the caller must not accept
// credentials that a browser sends by itself, such as cookies.
//
// The package adapts a library for net/http to package httpd. It must not depend on what the bytes mean.
package websocket

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/coder/websocket"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
)

const (
	// MaxMessage is the size of the largest message that a client may send, in bytes.
	MaxMessage = 64 << 10
	// pingEvery is well below the minute after which nginx and most load balancers close a quiet connection.
	pingEvery = 20 * time.Second
)

// Conn is a WebSocket. One goroutine may read while another writes.
type Conn struct {
	fctx     *fasthttp.RequestCtx
	response response
	ws       *websocket.Conn
	message  io.Reader // what is left of the current message

	stopPings context.CancelFunc
	pinging   sync.WaitGroup
}

// Accept checks the handshake of a request. It sends nothing, so the request may still get an ordinary response instead
// of a call of Start.
func Accept(fctx *fasthttp.RequestCtx) (*Conn, error) {
	r := &http.Request{Method: string(fctx.Method()), Proto: "HTTP/1.0", ProtoMajor: 1, Header: http.Header{}}
	if fctx.Request.Header.IsHTTP11() {
		r.Proto, r.ProtoMinor = "HTTP/1.1", 1
	}
	for name, value := range fctx.Request.Header.All() {
		r.Header.Add(string(name), string(value))
	}
	c := &Conn{fctx: fctx, response: response{header: http.Header{}}}
	var err error
	// InsecureSkipVerify skips the Origin check (see the package comment). It has nothing to do with TLS.
	if c.ws, err = websocket.Accept(&c.response, r, &websocket.AcceptOptions{InsecureSkipVerify: true}); err != nil {
		return nil, err
	}
	c.ws.SetReadLimit(MaxMessage)
	return c, nil
}

// Start sends the response to the handshake; if that fails, so do Read and Write. The handler of the request must call
// Close before it returns.
func (c *Conn) Start(requestID string) {
	c.response.socket.Conn = httpd.TakeOver(c.fctx)
	c.response.header.Set("x-amzn-RequestId", requestID)
	head := bytes.NewBufferString("HTTP/1.1 101 Switching Protocols\r\n")
	_ = c.response.header.Write(head)
	head.WriteString("\r\n")
	if _, err := c.response.socket.Write(head.Bytes()); err != nil {
		_ = c.ws.CloseNow()
	}
	var ctx context.Context
	ctx, c.stopPings = context.WithCancel(context.Background())
	c.pinging.Go(func() { c.ping(ctx) })
}

// ping sends pings until ctx is done. A missing pong is not an error, because nobody reads it while the receiver of the
// client's bytes is slow. TCP notices a client that has vanished.
func (c *Conn) ping(ctx context.Context) {
	for tick := time.Tick(pingEvery); ; {
		select {
		case <-ctx.Done():
			return
		case <-tick:
			wait, cancel := context.WithTimeout(ctx, pingEvery/2)
			_ = c.ws.Ping(wait)
			cancel()
		}
	}
}

// Read reads the bytes of the client's messages, which may be binary or text.
func (c *Conn) Read(p []byte) (n int, err error) {
	if c.message == nil {
		if _, c.message, err = c.ws.Reader(context.Background()); err != nil {
			return 0, err
		}
	}
	if n, err = c.message.Read(p); err == io.EOF { // a wrapped io.EOF is the end of the connection
		c.message, err = nil, nil
	}
	return n, err
}

// Write sends a binary message.
func (c *Conn) Write(p []byte) (int, error) {
	if err := c.ws.Write(context.Background(), websocket.MessageBinary, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// Close sends a reason of at most 123 bytes, with the status 1000 if the end is normal and otherwise 1001, and closes
// the connection. It waits for the client for a few seconds at most.
func (c *Conn) Close(normal bool, reason string) {
	status := websocket.StatusGoingAway
	if normal {
		status = websocket.StatusNormalClosure
	}
	_ = c.ws.Close(status, reason)
	c.stopPings()
	c.pinging.Wait()
}

// response is the http.ResponseWriter for the library. It keeps the headers, and drops the text of an error.
type response struct {
	header http.Header
	socket socket
}

func (r *response) Header() http.Header         { return r.header }
func (r *response) Write(p []byte) (int, error) { return len(p), nil }
func (r *response) WriteHeader(int)             {}

// Hijack implements http.Hijacker.
func (r *response) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	return &r.socket, bufio.NewReadWriter(bufio.NewReader(&r.socket), bufio.NewWriter(&r.socket)), nil
}

// socket wraps the client's connection, which is nil until Start.
type socket struct{ net.Conn }

// Close is also called by the library's finalizer, for a request that got an ordinary response.
func (s *socket) Close() error {
	if s.Conn == nil {
		return errors.ErrUnsupported
	}
	return s.Conn.Close()
}
