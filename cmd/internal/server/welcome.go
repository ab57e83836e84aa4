package server

import (
	"bytes"

	"github.com/gofiber/fiber/v2"
)

// welcomePage is served without authentication, so it reveals nothing about this server.
const welcomePage = `<!doctype html>
<html lang="en"><meta charset="utf-8"><title>Aureole</title>
<h1>Aureole</h1>
<p>This is an endpoint for AWS tools: S3, EC2, IAM and more. Its web console is switched off.
<p>On the server's machine:
<pre>
eval "$(aureole env)"     # the endpoint and the keys for AWS tools
aws s3 mb s3://my-bucket
aureole status            # capacity, instances, and what needs attention
</pre>
<p>On another machine, get an access key from the operator, and pass this address as <code>--endpoint-url</code>.
`

// withWelcome returns a handler that sends a browser which opens the endpoint itself to the console, or shows it a page
// if there is no console. The handler passes all other requests to next.
func (s *Server) withWelcome(next fiber.Handler) fiber.Handler {
	return func(c *fiber.Ctx) error {
		fctx := c.Context()
		h := &fctx.Request.Header
		const chunked = -1
		// Pass on everything but a browser's unsigned GET of "/", without a body, for a host that names no bucket.
		if string(h.RequestURI()) != "/" || !fctx.IsGet() || h.ContentLength() > 0 || h.ContentLength() == chunked ||
			len(h.Peek("Authorization")) > 0 || s.front.s3.NamesBucket(string(fctx.Host())) ||
			!bytes.HasPrefix(h.Peek("Accept"), []byte("text/html")) ||
			bytes.HasPrefix(h.UserAgent(), []byte("Java/")) { // Java's HTTP client accepts text/html by default
			return next(c)
		}
		fctx.Response.Header.Set("Cache-Control", "no-store")
		if s.front.console != nil && s.front.console.URL(fctx.Host()) != "" {
			return c.Redirect(s.front.console.URL(fctx.Host()) + "/")
		}
		fctx.SetContentType("text/html; charset=utf-8")
		fctx.SetBodyString(welcomePage)
		return nil
	}
}
