package httpd

import (
	"fmt"
	"io"
	"log/slog"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/integration/testutil"
)

type oneConn struct {
	net.Listener
	conn net.Conn
}

func (l oneConn) Accept() (net.Conn, error) { return l.conn, nil }

func TestOnlyWaitingForTheServerIsAStall(t *testing.T) {
	const long = stallAfter + 5*time.Second
	background := func(ctx *fasthttp.RequestCtx, progresses bool) {
		progress, done := WatchWork(ctx)
		defer done()
		ReleaseSlot(ctx)
		for range 5 {
			time.Sleep(long / 5)
			if progresses {
				progress()
			}
		}
	}
	for name, tc := range map[string]struct {
		stalls int
		handle func(*fasthttp.RequestCtx)
	}{
		"a handler that hangs":       {1, func(*fasthttp.RequestCtx) { time.Sleep(long) }},
		"a copy that hangs":          {1, func(ctx *fasthttp.RequestCtx) { background(ctx, false) }},
		"a long copy":                {0, func(ctx *fasthttp.RequestCtx) { background(ctx, true) }},
		"a client that sends little": {0, func(ctx *fasthttp.RequestCtx) { _, _ = io.ReadAll(BodyStream(ctx)) }},
		"a client that reads little": {0, func(ctx *fasthttp.RequestCtx) { _, _ = ctx.Conn().Write([]byte("x")) }},
		"a long poll":                {0, func(ctx *fasthttp.RequestCtx) { ReleaseSlot(ctx); time.Sleep(long) }},
		"a tunnel":                   {0, func(ctx *fasthttp.RequestCtx) { TakeOver(ctx); time.Sleep(long) }},
		"a request with many items": {0, func(ctx *fasthttp.RequestCtx) {
			for range 5 {
				time.Sleep(long / 5)
				RecordProgress(ctx)
			}
		}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := testutil.MustGet(New(Config{
				Broken:  func(_ *fasthttp.RequestCtx, f Fault) { t.Errorf("%s: the request is broken: %v", name, f) },
				Handler: func(c *fiber.Ctx) error { tc.handle(c.Context()); return nil },
			}))(t)
			s.app.Server().NoDefaultDate = true // its goroutine never ends
			client, server := net.Pipe()
			l := newListener(oneConn{conn: server}, &s.cfg.Limits, s.cfg.Clients, nil, slog.Default())
			go s.app.Server().ServeConn(testutil.MustGet(l.Accept())(t))
			go fmt.Fprintf(client, "PUT / HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n%10000s", "")
			time.Sleep(long - time.Second)
			during := s.cfg.Clients.Stalls()
			client.Close()
			time.Sleep(time.Minute)
			after := s.cfg.Clients.Stalls()
			if during.Count != tc.stalls || after.Count != 0 || after.Ended.IsZero() != (tc.stalls == 0) {
				t.Errorf("%s: got %+v and then %+v, want %d stalls that end", name, during, after, tc.stalls)
			}
		})
	}
}
