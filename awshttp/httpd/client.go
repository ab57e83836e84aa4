package httpd

import (
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/throttle"
)

// Client is the sender of the current request of a connection. It implements iam.Client.
type Client struct{ conn *conn }

// ClientOf returns the client of a request.
func ClientOf(ctx *fasthttp.RequestCtx) Client { return Client{connOf(ctx)} }

// Disconnected reports whether the connection is closed, or the client has closed its sending half.
func (c Client) Disconnected() bool {
	return c.conn != nil && (c.conn.closed.Load() || hasHungUp(c.conn.Conn))
}

// Charge admits a request under an account's limits, like [Admit], after it was first admitted as [throttle.Anonymous].
func (c Client) Charge(account string) bool {
	if c.conn == nil || c.conn.l.clients.Accounts == nil {
		return true
	}
	// Pause the stall timer while waiting for the account's limits.
	defer c.conn.busy.startIf(c.conn.busy.stop())
	return c.conn.beginCall(account, "", throttle.Streamed)
}
