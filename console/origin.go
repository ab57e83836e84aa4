package console

import (
	"net"
	"net/netip"
	"strconv"
	"strings"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"
)

// Origin describes how browsers reach a listener (RFC 6454).
type Origin struct {
	URL  string // scheme://host[:port], if the operator has named it; then the other fields are not used
	TLS  bool
	Port int
}

// For returns the origin for a browser that has reached any listener of this server with the given header Host. It
// returns "" if that header is neither a host name nor an address.
func (o Origin) For(host []byte) string {
	if o.URL != "" {
		return o.URL
	}
	name := strings.ToLower(string(host))
	if withoutPort, _, err := net.SplitHostPort(name); err == nil {
		name = withoutPort
	}
	name = strings.Trim(name, "[]")
	if a, err := netip.ParseAddr(name); err == nil && a.Is6() && a.Zone() == "" {
		name = "[" + name + "]"
	} else if name == "" || strings.Trim(name, "abcdefghijklmnopqrstuvwxyz0123456789.-_") != "" {
		return ""
	}
	scheme, defaultPort := "http://", 80
	if o.TLS {
		scheme, defaultPort = "https://", 443
	}
	if o.Port == defaultPort {
		return scheme + name
	}
	return scheme + name + ":" + strconv.Itoa(o.Port)
}

// URL returns the origin of the console: see [Origin.For].
func (c *Console) URL(host []byte) string { return c.cfg.Console.For(host) }

// Allow returns a handler for the endpoint that lets the console's pages call next and read its responses (CORS),
// regardless of any bucket's CORS rules. That grants no permissions: requests still need their signatures.
func (c *Console) Allow(next fiber.Handler) fiber.Handler {
	return func(ctx *fiber.Ctx) error {
		fctx := ctx.Context()
		in, out := &fctx.Request.Header, &fctx.Response.Header
		origin := string(in.Peek("Origin"))
		if origin == "" || origin != c.URL(fctx.Host()) {
			return next(ctx)
		}
		var err error
		// Respond to a CORS preflight here, unless it has a body that would stay unread.
		if method := in.Peek("Access-Control-Request-Method"); fctx.IsOptions() && len(method) > 0 &&
			in.ContentLength() <= 0 && in.ContentLength() != chunked {
			fctx.SetStatusCode(fasthttp.StatusNoContent)
			out.SetBytesV("Access-Control-Allow-Methods", method)
			out.SetBytesV("Access-Control-Allow-Headers", in.Peek("Access-Control-Request-Headers"))
			out.Set("Access-Control-Max-Age", "7200") // the most that Chromium takes
		} else {
			err = next(ctx)
			out.Set("Access-Control-Expose-Headers", "*")
			out.Del("Access-Control-Allow-Credentials")
		}
		out.Set("Access-Control-Allow-Origin", origin)
		out.Set("Vary", "Origin")
		return err
	}
}
