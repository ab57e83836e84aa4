package proxy

import (
	"cmp"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"net/http/httputil"
	"net/netip"
	"strconv"
	"strings"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/core/services/balancer"
)

// Nonstandard HTTP status codes that AWS uses.
const statusClientClosed, statusTooManyHops, statusWrongVersion, statusProviderRefused = 460, 463, 464, 561

const forwardedFor, traceID = "X-Forwarded-For", "X-Amzn-Trace-Id"

// ServeHTTP serves a request.
func (s *socket) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	t, l := s.current()
	if l == nil || !l.Protocol.IsHTTP() || l.Protocol.IsSecure() != (r.TLS != nil) {
		panic(http.ErrAbortHandler) // the connection was made to a previous listener
	}
	x, p := s.begin(t, l, r.RemoteAddr), s.proxy
	x.ResponseWriter, x.request, x.tls = w, r, r.TLS
	if !x.trustsClient() {
		_ = x.conn().Close()
		panic(http.ErrAbortHandler)
	}
	defer x.end()
	defer p.requests.Add(-1)
	switch {
	// busy means that the proxy is short of memory.
	case p.requests.Add(1) > maxRequests || p.busy.Load():
		x.fail(http.StatusServiceUnavailable)
	case r.Method == http.MethodConnect || r.URL.Opaque != "" || x.isAmbiguous() || !x.mitigateDesync():
		x.fail(http.StatusBadRequest)
	case r.Method == http.MethodTrace:
		x.fail(http.StatusMethodNotAllowed)
	case len(r.RequestURI) > maxURL:
		x.fail(http.StatusRequestURITooLong)
	case strings.Count(strings.Join(r.Header[forwardedFor], ","), ",") >= maxForwardedFor:
		x.fail(statusTooManyHops)
	// sessions is set only if a rule uses OIDC. fail also sends the redirect after a successful sign-in.
	case t.sessions != nil && r.TLS != nil && r.URL.Path == callbackPath:
		x.fail(x.finishSignIn())
	case t.sessions != nil && r.TLS != nil && r.URL.Path == publicKeyPath+t.sessions.id:
		x.respond(http.StatusOK, "text/plain", t.sessions.publicPEM)
	default:
		x.applyRules()
	}
}

func (x *exchange) applyRules() {
	if x.rule = x.chooseRule(); x.rule == nil {
		x.fail(http.StatusBadRequest)
		return
	}
	if !x.classic() {
		x.trace = trace(x.request.Header.Get(traceID), x.began)
	}
	switch a := &x.rule.Action; {
	// authenticate has already responded.
	case !x.authenticate():
	case a.Response != nil:
		x.respond(a.Response.Status, cmp.Or(a.Response.ContentType, "text/plain")+"; charset=utf-8", a.Response.Body)
	case a.Redirect != nil:
		x.Header().Set("Location", x.location(a.Redirect))
		x.fail(a.Redirect.Status)
	case !x.transform():
		x.fail(http.StatusInternalServerError)
	case !x.route():
		x.fail(http.StatusServiceUnavailable)
	case x.pool.GRPC && (x.request.ProtoMajor != 2 || x.request.Method != http.MethodPost):
		x.fail(statusWrongVersion)
	default:
		// After an upgrade to another protocol, such as h2c, requests would reach the target past the rules.
		if h := x.request.Header; h["Upgrade"] != nil && !strings.EqualFold(h.Get("Upgrade"), "websocket") {
			h.Del("Upgrade")
		}
		if x.request.ContentLength != 0 { // the target may respond while the client still sends
			_ = http.NewResponseController(x.ResponseWriter).EnableFullDuplex()
		}
		server := x.request.Context().Value(http.ServerContextKey).(*http.Server)
		(&httputil.ReverseProxy{Rewrite: x.rewrite, Transport: x, ErrorHandler: x.targetFailed,
			BufferPool: &x.proxy.buffers, ErrorLog: server.ErrorLog}).ServeHTTP(x, x.request)
	}
}

// trace returns the value of X-Amzn-Trace-Id for the target, given the value that the client sent.
func trace(given string, now time.Time) string {
	id := fmt.Sprintf("1-%08x-%08x%016x", now.Unix(), rand.Uint32(), rand.Uint64())
	if strings.HasPrefix(given, "Self=") {
		_, given, _ = strings.Cut(given, ";")
	}
	return strings.TrimSuffix(either(strings.Contains(given, "Root="), "Self=", "Root=")+id+";"+given, ";")
}

// hostname returns the host that the client has asked for, without a port.
func (x *exchange) hostname() string {
	host := x.request.Host
	if k := strings.LastIndexByte(host, ':'); k >= 0 && !strings.HasSuffix(host, "]") {
		host = host[:k]
	}
	if host == "" {
		return strings.TrimSuffix(netip.AddrPortFrom(x.node.Addr(), 0).String(), ":0") // IPv6 has brackets
	}
	return host
}

// rewrite sets the URL and headers of the request to the target. It is the Rewrite hook of ReverseProxy.
func (x *exchange) rewrite(r *httputil.ProxyRequest) {
	settings, h, port := &x.table.Balancer.Attributes, r.Out.Header, strconv.Itoa(x.listener.Port)
	r.Out.URL.Scheme, r.Out.URL.RawQuery = scheme(x.backend.Protocol), r.In.URL.RawQuery
	switch {
	case settings.PreserveHost || x.classic():
	case port == "80" || port == "443":
		r.Out.Host = x.hostname()
	// The client's Host header has no port.
	case r.In.Host == x.hostname():
		r.Out.Host += ":" + port
	}
	if x.newHost != "" { // the port stays
		r.Out.Host = x.newHost + strings.TrimPrefix(r.Out.Host, x.hostname())
	}
	if u := x.newURL; u != nil {
		r.Out.URL.Path, r.Out.URL.RawPath, r.Out.URL.RawQuery = u.Path, u.RawPath, u.RawQuery
	}
	for _, name := range []string{"Forwarded", "X-Forwarded-Host", forwardedFor} { // ReverseProxy has removed them
		if values := r.In.Header[name]; values != nil {
			h[name] = values
		}
	}
	client := x.request.RemoteAddr
	switch settings.ForwardedFor {
	case "remove":
		delete(h, forwardedFor)
	case "preserve":
	default:
		if !settings.ForwardedForPort {
			client, _, _ = net.SplitHostPort(client)
		}
		h[forwardedFor] = []string{strings.Join(append(h[forwardedFor], client), ", ")}
	}
	h["X-Forwarded-Proto"], h["X-Forwarded-Port"] = []string{scheme(x.listener.Protocol)}, []string{port}
	if x.trace != "" {
		h[traceID] = []string{x.trace}
	}
	if settings.DropInvalidHeaders {
		for name := range h {
			if strings.ContainsAny(name, "!#$%&'*+.^_`|~") {
				delete(h, name)
			}
		}
	}
	x.setIdentity(h)
	r.Out.Close = x.ambiguous
	if settings.TLSHeaders {
		x.setTLSHeaders(h)
	}
	if r.Out.Body != nil {
		r.Out.Body = countedBody{r.Out.Body, &x.received}
	}
}

// setTLSHeaders sets the headers that describe the client's TLS connection, overwriting client-supplied values.
func (x *exchange) setTLSHeaders(h http.Header) {
	var values [2]string
	if x.tls != nil {
		values[0], values[1] = describeTLS(x.tls)
	}
	for k, name := range []string{balancer.TLSCipherHeader, balancer.TLSVersionHeader} {
		h.Del(name)
		if x.tls != nil {
			h.Set(cmp.Or(x.listener.RenamedHeaders[name], name), values[k])
		}
	}
}

// countedBody counts the bytes of a request. It stays open after a failed attempt; ReverseProxy closes the original.
type countedBody struct {
	io.Reader
	bytes *atomic.Int64
}

func (b countedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	b.bytes.Add(int64(n))
	return n, err
}

func (countedBody) Close() error { return nil }

// RoundTrip sends the request to the target.
func (x *exchange) RoundTrip(r *http.Request) (response *http.Response, err error) {
	if err := x.try(func() error {
		r.URL.Host = x.target.address(x.backend.Port)
		response, err = x.target.transport.Load().RoundTrip(r)
		if x.pool.AvoidAnomalies && r.Context().Err() == nil {
			x.target.recordOutcome(err != nil || response.StatusCode >= 500)
		}
		return err
	}); err != nil {
		return nil, err
	}
	x.responded, x.targetStatus, x.status = time.Now(), response.StatusCode, response.StatusCode
	if response.Header["Content-Type"] == nil {
		x.Header()["Content-Type"] = nil // otherwise net/http would guess a type
	}
	x.stick(response)
	return response, nil
}

func (x *exchange) targetFailed(_ http.ResponseWriter, _ *http.Request, err error) {
	if x.request.Context().Err() != nil {
		x.status = statusClientClosed
		panic(http.ErrAbortHandler)
	}
	x.fail(either(isTimeout(err), http.StatusGatewayTimeout, http.StatusBadGateway))
}

// fail responds with a page that names a status.
func (x *exchange) fail(status int) {
	x.respond(status, "text/html", fmt.Sprintf("<html><body><h1>%d %s</h1></body></html>\n", status,
		http.StatusText(status)))
}

func (x *exchange) respond(status int, contentType, body string) {
	x.Header().Set("Content-Type", contentType)
	x.WriteHeader(status)
	_, _ = io.WriteString(x, body) // fails if the client has left
}

// WriteHeader records the status, and adds the headers of the load balancer.
func (x *exchange) WriteHeader(status int) {
	for name, value := range x.listener.ResponseHeaders {
		x.Header().Set(name, value)
	}
	keepAlive := cmp.Or(x.table.Balancer.Attributes.KeepAliveSeconds, balancer.DefaultKeepAliveSeconds)
	aged := !x.classic() && time.Since(x.conn().opened) > time.Duration(keepAlive)*time.Second
	x.status = status
	// A retired proxy has been replaced by a newer binary, to which the client should reconnect.
	if aged || x.ambiguous || x.proxy.retired.Load() {
		x.Header().Set("Connection", "close")
	}
	x.ResponseWriter.WriteHeader(status)
}

func (x *exchange) Write(p []byte) (int, error) {
	n, err := x.ResponseWriter.Write(p)
	x.sent += int64(n)
	return n, err
}

// Unwrap lets ReverseProxy flush and take over the connection.
func (x *exchange) Unwrap() http.ResponseWriter { return x.ResponseWriter }
