package httpd

import (
	"net"
	"time"

	"github.com/valyala/fasthttp"
)

// TakeOver returns the connection of a request for another protocol. The handler writes the response itself, and may
// use the connection until it returns, with one goroutine that reads and one that writes. Reads then have no time
// limit, and the request no longer counts as a call of its account. The connection still counts toward its address.
func TakeOver(ctx *fasthttp.RequestCtx) net.Conn {
	ctx.HijackSetNoResponse(true)
	ctx.Hijack(func(net.Conn) {}) // fasthttp then only closes the connection
	if c := connOf(ctx); c != nil {
		c.release()
		c.call.End()
		c.busy.stop()
		c.inBody = false
		_ = c.limitRead(time.Time{})
	}
	return ctx.Conn()
}
