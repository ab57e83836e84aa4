package httpd_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

type coalescedBody struct {
	*bytes.Reader
	ctx *fasthttp.RequestCtx
}

func (b coalescedBody) WriteTo(w io.Writer) (n int64, err error) {
	flushErr := httpd.Coalesce(b.ctx, b.Size(), func() { n, err = b.Reader.WriteTo(w) })
	return n, errors.Join(err, flushErr)
}

// writeCounter is a listener that counts the writes to its connections.
type writeCounter struct {
	net.Listener
	writes atomic.Int32
}

type countedConn struct {
	net.Conn
	writes *atomic.Int32
}

func (l *writeCounter) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return countedConn{c, &l.writes}, err
}

func (c countedConn) Write(p []byte) (int, error) {
	c.writes.Add(1)
	return c.Conn.Write(p)
}

func TestLargeBodiesOverTLSArriveWholeInFewWrites(t *testing.T) {
	data := make([]byte, 3_000_001)
	rand.NewChaCha8([32]byte{1}).Read(data)
	s := testutil.MustGet(httpd.New(httpd.Config{Broken: broken, Handler: func(c *fiber.Ctx) error {
		c.Response().SetBodyStream(coalescedBody{bytes.NewReader(data), c.Context()}, len(data))
		return nil
	}}))(t)
	ln, served := &writeCounter{Listener: testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t)}, make(chan error, 1)
	config := &tls.Config{Certificates: []tls.Certificate{selfSigned(t)}}
	go func() { served <- s.ServeTLS(ln, config) }()
	defer func() { testutil.Must(t, errors.Join(s.Shutdown(context.Background()), <-served)) }()
	client := &http.Client{Timeout: time.Minute,
		Transport: &http.Transport{TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}
	defer client.CloseIdleConnections()
	for range 2 { // on one connection
		response := testutil.MustGet(client.Get("https://" + ln.Addr().String()))(t)
		got, err := io.ReadAll(response.Body)
		response.Body.Close()
		if err != nil || !bytes.Equal(got, data) {
			t.Fatalf("read %d bytes, %v; want the %d that were sent", len(got), err, len(data))
		}
		if writes := ln.writes.Swap(0); writes > 40 {
			t.Errorf("184 records took %d writes, want at most 40", writes)
		}
	}
}
