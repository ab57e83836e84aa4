package httpd

import (
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"
)

// Config holds the settings of a Server.
type Config struct {
	// Handler handles every request that could be parsed.
	Handler fiber.Handler

	// Expect is called for a request with "Expect: 100-continue", before the client sends the body. If it returns
	// fasthttp.StatusContinue, Handler is called. Otherwise Expect must have written the response. Nil accepts all
	// requests.
	Expect func(*fasthttp.RequestCtx) int

	// Broken writes the response to a request that could not be read or parsed.
	Broken func(*fasthttp.RequestCtx, Fault)

	// Clients limits resource use per client address. Nil means one with MaxConns and DefaultMemory.
	Clients *Clients

	// Busy is the complete response, with its status line, that is sent on a connection that exceeds the limit, before
	// it is closed.
	Busy []byte

	ServerName string // value of the Server header
	Limits     Limits
	Logger     *slog.Logger
}

// Limits holds the limits for clients.
type Limits struct {
	MaxConns       int           // open connections at a time; ignored if Config has Clients
	MaxHeaderBytes int           // maximum size of request line and headers; also the read buffer of each connection
	WriteBuffer    int           // size of each connection's write buffer
	HeaderTimeout  time.Duration // from the first byte of a request to the end of its headers
	KeepAlive      time.Duration // between two requests on a connection
	BodyIdle       time.Duration // time in which at least MinProgress bytes of a body must arrive
	WriteIdle      time.Duration // time in which the client must accept at least one byte of a response
	MinProgress    int           // see BodyIdle
	LingerBytes    int           // unread input that is read and dropped before a connection is closed
	LingerTime     time.Duration // maximum time to spend discarding that input
}

// DefaultLimits returns limits for a server on an open network.
func DefaultLimits() Limits {
	return Limits{
		MaxConns:       16384,
		MaxHeaderBytes: 16 << 10,
		WriteBuffer:    8 << 10,
		HeaderTimeout:  30 * time.Second,
		KeepAlive:      90 * time.Second,
		BodyIdle:       30 * time.Second,
		WriteIdle:      60 * time.Second,
		MinProgress:    1 << 10,
		// A typical multipart upload part. With less, its sender would get a TCP reset instead of the response.
		LingerBytes: 16 << 20,
		LingerTime:  2 * time.Second,
	}
}

func (l *Limits) withDefaults() {
	d := DefaultLimits()
	setInt := func(p *int, v int) {
		if *p == 0 {
			*p = v
		}
	}
	setTime := func(p *time.Duration, v time.Duration) {
		if *p == 0 {
			*p = v
		}
	}
	setInt(&l.MaxConns, d.MaxConns)
	setInt(&l.MaxHeaderBytes, d.MaxHeaderBytes)
	setInt(&l.WriteBuffer, d.WriteBuffer)
	setInt(&l.MinProgress, d.MinProgress)
	setInt(&l.LingerBytes, d.LingerBytes)
	setTime(&l.HeaderTimeout, d.HeaderTimeout)
	setTime(&l.KeepAlive, d.KeepAlive)
	setTime(&l.BodyIdle, d.BodyIdle)
	setTime(&l.WriteIdle, d.WriteIdle)
	setTime(&l.LingerTime, d.LingerTime)
}

// Validate returns an error that names the first invalid setting.
func (l Limits) Validate() error {
	switch {
	case l.MaxConns < 1:
		return fmt.Errorf("httpd: MaxConns %d: need at least 1", l.MaxConns)
	case l.MaxHeaderBytes < 4<<10:
		return fmt.Errorf("httpd: MaxHeaderBytes %d: need at least 4096", l.MaxHeaderBytes)
	case l.WriteBuffer < 1<<10:
		return fmt.Errorf("httpd: WriteBuffer %d: need at least 1024", l.WriteBuffer)
	case l.HeaderTimeout < 0, l.KeepAlive < 0, l.BodyIdle < 0, l.WriteIdle < 0, l.LingerTime < 0:
		return errors.New("httpd: negative timeout")
	}
	return nil
}

// Fault is the reason why a request could not be read.
type Fault uint8

// The faults.
const (
	Malformed         Fault = iota // invalid request line, header or framing
	HeadersTooLarge                // more than MaxHeaderBytes
	TimedOut                       // the client was too slow
	Truncated                      // the client closed the connection during the body
	BadTransferCoding              // a transfer coding other than chunked
	BodyTooLarge                   // the declared length is larger than any object may be
	Disconnected                   // the connection failed, so no response can be sent
)

// serverTLS returns the TLS configuration for ServeTLS. TLS runs on top of a conn, so the deadlines apply to the bytes
// on the network.
func serverTLS(c *tls.Config) *tls.Config {
	c = c.Clone()
	c.NextProtos = append([]string{"http/1.1"}, slices.DeleteFunc(slices.Clone(c.NextProtos), func(p string) bool {
		return p != "acme-tls/1" // this protocol is only a handshake, for the RFC 8737 challenge
	})...)
	return c
}
