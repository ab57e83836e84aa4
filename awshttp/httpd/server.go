package httpd

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/throttle"
)

// maxBody is larger than any body that the protocols allow. They have limits of their own.
const maxBody = 1 << 50

// Server is an HTTP/1.1 server.
type Server struct {
	cfg Config
	app *fiber.App

	mu struct {
		sync.Mutex
		listeners []*listener
		closing   bool
	}
}

// New returns a Server that has no listeners yet.
func New(cfg Config) (*Server, error) {
	cfg.Limits.withDefaults()
	if err := cfg.Limits.Validate(); err != nil {
		return nil, err
	}
	if cfg.Handler == nil || cfg.Broken == nil {
		return nil, errors.New("httpd: Handler and Broken are required")
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.New(slog.DiscardHandler)
	}
	if cfg.Clients == nil {
		cfg.Clients = NewClients(cfg.Limits.MaxConns, DefaultMemory, nil)
	}
	s := &Server{cfg: cfg}
	s.app = fiber.New(fiber.Config{
		ServerHeader:                 cfg.ServerName,
		StrictRouting:                true,
		CaseSensitive:                true,
		BodyLimit:                    maxBody,
		StreamRequestBody:            true,
		DisablePreParseMultipartForm: true,
		ReadBufferSize:               cfg.Limits.MaxHeaderBytes,
		WriteBufferSize:              cfg.Limits.WriteBuffer,
		ReadTimeout:                  cfg.Limits.HeaderTimeout,
		IdleTimeout:                  cfg.Limits.KeepAlive,
		Concurrency:                  int(cfg.Clients.conns.Total()) + 1,
		DisableDefaultContentType:    true,
		DisableStartupMessage:        true,
	})
	s.app.Use(cfg.Handler)
	inner := s.app.Handler()

	fast := s.app.Server()
	fast.Handler = func(ctx *fasthttp.RequestCtx) {
		if !knownMethod(ctx.Method()) {
			// Fiber accepts only a fixed set of methods. Replace others with TRACE, so that the front end can refuse
			// them in its own format.
			ctx.Request.Header.SetMethod(fiber.MethodTrace)
		}
		if s.admit(ctx) {
			inner(ctx)
		}
		adviseRetry(ctx)
		s.afterHandler(ctx)
	}
	fast.HeaderReceived = headerReceived
	fast.ErrorHandler = s.broken
	fast.CloseOnShutdown = true
	fast.MaxIdleWorkerDuration = time.Second
	fast.Logger = printfLogger{cfg.Logger}
	if cfg.Expect != nil {
		fast.ExpectHandler = s.expect
	}
	return s, nil
}

// bodyFollows is the read timeout that headerReceived returns for a request with a body. It tells conn that a body
// begins, because fasthttp reads the first 8 KiB of it before it calls the handler.
const bodyFollows = 1 << 20 * time.Hour

func headerReceived(h *fasthttp.RequestHeader) (c fasthttp.RequestConfig) {
	if h.ContentLength() > 0 {
		c.ReadTimeout = bodyFollows
	}
	return c
}

func knownMethod(m []byte) bool {
	switch string(m) {
	case fiber.MethodGet, fiber.MethodHead, fiber.MethodPut, fiber.MethodPost, fiber.MethodDelete, fiber.MethodOptions,
		fiber.MethodPatch, fiber.MethodTrace, fiber.MethodConnect:
		return true
	}
	return false
}

// Serve serves the connections of ln until Shutdown is called or ln fails. It closes ln.
func (s *Server) Serve(ln net.Listener) error { return s.serve(ln, nil) }

// ServeTLS is like Serve, with TLS. Do not use Serve with tls.NewListener instead: the deadlines must apply below TLS.
func (s *Server) ServeTLS(ln net.Listener, c *tls.Config) error { return s.serve(ln, serverTLS(c)) }

func (s *Server) serve(ln net.Listener, tc *tls.Config) error {
	l := newListener(ln, &s.cfg.Limits, s.cfg.Clients, s.cfg.Busy, s.cfg.Logger)
	if l.plain = tc == nil; !l.plain {
		// A TLS client could not read the plaintext busy response.
		l.busy = nil
	}
	s.mu.Lock()
	if s.mu.closing {
		s.mu.Unlock()
		return errors.Join(net.ErrClosed, ln.Close())
	}
	s.mu.listeners = append(s.mu.listeners, l)
	s.mu.Unlock()
	if tc != nil {
		return s.app.Server().Serve(tls.NewListener(l, tc))
	}
	return s.app.Server().Serve(l)
}

// Shutdown stops accepting connections and waits for running requests. If ctx is done first, it closes their
// connections and returns the error from ctx.
func (s *Server) Shutdown(ctx context.Context) error {
	s.mu.Lock()
	s.mu.closing = true
	listeners := s.mu.listeners
	s.mu.Unlock()
	err := s.app.Server().ShutdownWithContext(ctx)
	if err == nil {
		return nil
	}
	for _, l := range listeners {
		l.abortAll()
	}
	// The handlers of closed connections end at their next read or write.
	wait := time.NewTimer(5 * time.Second)
	defer wait.Stop()
	for open := 1; open > 0; {
		open = 0
		for _, l := range listeners {
			open += l.open()
		}
		if open == 0 {
			break
		}
		select {
		case <-wait.C:
			return err
		case <-time.After(10 * time.Millisecond):
		}
	}
	return err
}

// Conns returns the number of open connections.
func (s *Server) Conns() int {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := 0
	for _, l := range s.mu.listeners {
		n += l.open()
	}
	return n
}

// BodyStream returns the request's body. It sets the deadlines for a body instead of those for a header.
func BodyStream(ctx *fasthttp.RequestCtx) io.Reader {
	r := ctx.RequestBodyStream()
	if r == nil {
		return eof{}
	}
	if c := connOf(ctx); c != nil {
		c.startBody()
	}
	return r
}

type eof struct{}

func (eof) Read([]byte) (int, error) { return 0, io.EOF }

// WillClose closes the connection after the response. Call it if the client may still be sending.
func WillClose(ctx *fasthttp.RequestCtx) {
	ctx.SetConnectionClose()
	if c := connOf(ctx); c != nil {
		c.unread.Store(true)
	}
}

func (s *Server) expect(ctx *fasthttp.RequestCtx) int {
	if !s.admit(ctx) {
		return ctx.Response.StatusCode()
	}
	status := s.cfg.Expect(ctx)
	if status != fasthttp.StatusContinue {
		adviseRetry(ctx)
		WillClose(ctx)
	}
	return status
}

// afterHandler releases the concurrency slot of a call whose response is complete. It also marks a connection if
// fasthttp may close it because too much of the request's body is unread.
func (s *Server) afterHandler(ctx *fasthttp.RequestCtx) {
	c := connOf(ctx)
	if c != nil && !c.admitted && ctx.Response.StatusCode()/100 == 4 {
		// Rejected before authentication; Admit only slows the client down.
		Admit(ctx, throttle.Anonymous, throttle.Streamed)
	}
	if c != nil && !ctx.Response.IsBodyStream() {
		c.call.Complete(len(ctx.Response.Body()))
	}
	if c == nil || ctx.RequestBodyStream() == nil {
		return
	}
	// fasthttp reads and drops a little of the rest and keeps the connection, or closes it. Which of the two is not
	// known here. The next request on the connection removes the mark.
	c.unread.Store(ctx.Response.StatusCode() >= fasthttp.StatusBadRequest)
	if !c.inBody {
		c.startBody()
	}
}

// plainOnTLS is the whole response to a client that speaks plain HTTP to a listener with TLS.
const plainOnTLS = "HTTP/1.1 400 Bad Request\r\nContent-Type: text/plain\r\nConnection: close\r\n\r\n" +
	"This port speaks HTTPS. Use https:// in the URL of the endpoint.\n"

func (s *Server) broken(ctx *fasthttp.RequestCtx, err error) {
	var record tls.RecordHeaderError
	if c := connOf(ctx); c != nil && errors.As(err, &record) && record.Conn != nil &&
		looksLikeHTTP(record.RecordHeader) {
		c.unread.Store(true)
		// Write to the raw connection. fasthttp's own response is dropped, since there is no TLS session.
		_, _ = io.WriteString(c, plainOnTLS)
		return
	}
	f := faultOf(err)
	if f != Disconnected {
		if c := connOf(ctx); c != nil {
			c.unread.Store(true)
		}
	}
	s.cfg.Broken(ctx, f)
}

// looksLikeHTTP reports whether what came instead of a TLS record is the start of an HTTP request.
func looksLikeHTTP(header [5]byte) bool {
	switch string(header[:]) {
	case "GET /", "HEAD ", "PUT /", "POST ", "DELET", "OPTIO":
		return true
	}
	return false
}

func faultOf(err error) Fault {
	var small *fasthttp.ErrSmallBuffer
	var chunk fasthttp.ErrBrokenChunk
	var timeout net.Error
	var op *net.OpError
	switch {
	case errors.As(err, &small):
		return HeadersTooLarge
	case errors.As(err, &timeout) && timeout.Timeout():
		return TimedOut
	case errors.Is(err, fasthttp.ErrBodyTooLarge):
		return BodyTooLarge
	case errors.Is(err, fasthttp.ErrUnsupportedTransferEncoding),
		strings.Contains(err.Error(), "unsupported transfer-encoding"):
		return BadTransferCoding
	case errors.As(err, &chunk):
		return Truncated
	case errors.Is(err, io.ErrUnexpectedEOF), errors.Is(err, io.EOF):
		if strings.Contains(err.Error(), "request headers") {
			return Malformed // the headers are incomplete, which says nothing about a body
		}
		return Truncated
	case errors.As(err, &op), errors.Is(err, net.ErrClosed):
		return Disconnected
	}
	return Malformed
}

func connOf(ctx *fasthttp.RequestCtx) *conn {
	switch c := ctx.Conn().(type) {
	case *conn:
		return c
	case *tls.Conn:
		if c, ok := c.NetConn().(*conn); ok {
			return c
		}
	}
	return nil
}

// printfLogger logs fasthttp's messages, such as a panic in a handler or a failed connection.
type printfLogger struct{ log *slog.Logger }

func (p printfLogger) Printf(format string, args ...any) {
	p.log.Debug("http server", "msg", strings.TrimSpace(strings.ReplaceAll(format, "%", "")), "args", args)
}
