package httpd

import (
	"bufio"
	"bytes"
	"cmp"
	"crypto/tls"
	"net"
	"net/netip"
	"strings"

	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/core/base/errs"
	"github.com/aureole-cloud/aureole/core/identity/iam"
)

// Origin describes who sent a request, and how. For a request that a trusted proxy has forwarded, Origin describes the
// client of that proxy. An Origin stays valid after its request has ended.
type Origin struct {
	Addr   net.Addr // address of the client; the port is 0 if a proxy has not told it
	Secure bool     // the client used TLS
	Guest  bool     // the connection came through the listener inside a VPC
	// Exposed indicates that others on the network may read and change the request: it has come by plain HTTP from
	// another machine, and the operator has not declared the network safe. The packets of a guest do not leave its
	// host.
	Exposed bool

	session tlsSession // nil unless a node, rather than a proxy, terminated the client's TLS
}

type tlsSession interface{ ConnectionState() tls.ConnectionState }

// OriginOf returns the origin of a request. Front ends must take the address and the scheme from nowhere else.
func OriginOf(ctx *fasthttp.RequestCtx) Origin {
	if c := connOf(ctx); c != nil && c.forwarded.Addr != nil {
		return c.forwarded
	}
	return socketOrigin(ctx)
}

type guestKey struct{}

// GuestOf is like [Origin.VPCClient] for the connection of a request, ignoring any SetGuest override.
func GuestOf(ctx *fasthttp.RequestCtx) *iam.VPCClient {
	return Origin{Addr: ctx.RemoteAddr()}.VPCClient()
}

// SetGuest replaces the address of a guest in the origin of one request.
func SetGuest(ctx *fasthttp.RequestCtx, guest *iam.VPCClient) { ctx.SetUserValue(guestKey{}, guest) }

func socketOrigin(ctx *fasthttp.RequestCtx) Origin {
	o := Origin{Addr: ctx.RemoteAddr()}
	if _, o.Guest = o.Addr.(*iam.VPCClient); o.Guest {
		if routed, ok := ctx.UserValue(guestKey{}).(*iam.VPCClient); ok {
			o.Addr = routed
		}
	}
	switch c := ctx.Conn().(type) {
	case *tls.Conn:
		o.Secure, o.session = true, c
	case *conn:
		if c.passedTLS != nil {
			o.Secure, o.session = true, passedSession{c.passedTLS}
		}
		o.Exposed = c.exposed && !o.Secure
	}
	return o
}

type passedSession struct{ state *tls.ConnectionState }

func (s passedSession) ConnectionState() tls.ConnectionState { return *s.state }

// IP returns the IP address of the client, without a zone. IPv4 addresses have four bytes. The result is not valid if
// the client did not connect by TCP.
func (o Origin) IP() netip.Addr { return ipOf(o.Addr) }

func ipOf(a net.Addr) netip.Addr {
	t, _ := a.(*net.TCPAddr)
	if guest, ok := a.(*iam.VPCClient); ok {
		t = guest.TCPAddr
	}
	return t.AddrPort().Addr().Unmap().WithZone("")
}

// VPCClient returns the client if it is a guest that has a VPC endpoint, and otherwise nil.
func (o Origin) VPCClient() *iam.VPCClient {
	if guest, ok := o.Addr.(*iam.VPCClient); ok && guest.Endpoint != "" {
		return guest
	}
	return nil
}

// EndpointPolicy returns the policy of the request's VPC endpoint, or nil if the request came through none.
func (o Origin) EndpointPolicy() *iam.EndpointPolicy {
	guest := o.VPCClient()
	if guest == nil {
		return nil
	}
	return cmp.Or(guest.Policy, new(iam.EndpointPolicy)) // this allows nothing
}

// NeedsTLS is appended to the message for a request that is refused because its origin is Exposed.
const NeedsTLS = "needs TLS when it comes from another machine. Use https, a TLS-terminating proxy listed in " +
	"--trusted-proxy, or a server with --trust-plain-http."

// RefuseIfExposed returns an error of kind Denied if the origin is Exposed. The argument what is the start of the
// message.
func (o Origin) RefuseIfExposed(what string) error {
	if o.Exposed {
		return errs.New(errs.Denied, iam.AccessDenied, "%s %s", what, NeedsTLS)
	}
	return nil
}

// exposes reports whether plain HTTP from a client is Exposed.
func (c *Clients) exposes(client net.Addr) bool {
	_, guest := client.(*iam.VPCClient)
	ip := ipOf(client)
	return !c.TrustPlainHTTP && !guest && ip.IsValid() && !ip.IsLoopback()
}

// Scheme returns "https" or "http".
func (o Origin) Scheme() string {
	if o.Secure {
		return "https"
	}
	return "http"
}

// TLS describes the TLS session of the client. It returns nil without TLS, and if a proxy terminated it.
func (o Origin) TLS() *tls.ConnectionState {
	if o.session == nil {
		return nil
	}
	return new(o.session.ConnectionState())
}

// forwardedOrigin returns the origin of a request that a trusted proxy has sent.
//
// Each proxy appends the address of its peer to X-Forwarded-For, and the client can forge the leading entries. So the
// client is the last address that is not that of a trusted proxy. A proxy may append to X-Forwarded-Proto as well, so
// the request is secure only if every value says so. Other headers, such as Forwarded and X-Real-IP, are never read: a
// proxy that does not set them passes on what the client sent.
func (c *Clients) forwardedOrigin(ctx *fasthttp.RequestCtx) Origin {
	o := socketOrigin(ctx)
	hops := headerValues(ctx, fasthttp.HeaderXForwardedFor)
	for i := len(hops) - 1; i >= 0 && within(c.proxies, o.IP()); i-- {
		hop, ok := parseHop(hops[i])
		if !ok {
			break
		}
		o.Addr, o.session = net.TCPAddrFromAddrPort(hop), nil
	}
	if schemes := headerValues(ctx, fasthttp.HeaderXForwardedProto); len(schemes) > 0 {
		o.Secure, o.session = true, nil
		for _, scheme := range schemes {
			o.Secure = o.Secure && strings.EqualFold(scheme, "https")
		}
		o.Exposed = !o.Secure && c.exposes(o.Addr)
	}
	return o
}

// headerValues returns the comma-separated values of all headers with a name.
func headerValues(ctx *fasthttp.RequestCtx, name string) (values []string) {
	for _, line := range ctx.Request.Header.PeekAll(name) {
		for v := range strings.SplitSeq(string(line), ",") {
			values = append(values, strings.TrimSpace(v))
		}
	}
	return values
}

// parseHop parses an entry of X-Forwarded-For. Some load balancers add the client's port.
func parseHop(s string) (netip.AddrPort, bool) {
	if a, err := netip.ParseAddr(strings.TrimSuffix(strings.TrimPrefix(s, "["), "]")); err == nil {
		return netip.AddrPortFrom(a, 0), true
	}
	hop, err := netip.ParseAddrPort(s)
	return hop, err == nil
}

// admit determines the origin of a request, before anything of its body is read. A request that a trusted proxy has
// forwarded counts as a connection of its client. If the client has too many, admit writes the response and returns
// false.
func (s *Server) admit(ctx *fasthttp.RequestCtx) bool {
	c := connOf(ctx)
	if c != nil {
		// Start the request's stall timer.
		c.busy.startIf(true)
	}
	if c == nil || !c.proxy {
		return true
	}
	c.forwarded = s.cfg.Clients.forwardedOrigin(ctx)
	if c.countTo(s.cfg.Clients.client(c.forwarded.IP())) {
		return true
	}
	// Busy is a serialized HTTP response; parse it into ctx.Response.
	if ctx.Response.Read(bufio.NewReader(bytes.NewReader(s.cfg.Busy))) != nil {
		ctx.SetStatusCode(fasthttp.StatusServiceUnavailable)
	}
	WillClose(ctx)
	return false
}
