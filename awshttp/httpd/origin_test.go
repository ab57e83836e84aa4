package httpd_test

import (
	"bufio"
	"cmp"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"testing"

	"github.com/gofiber/fiber/v2"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func behindProxies(conns int, memory int64) *httpd.Clients {
	return httpd.NewClients(conns, memory, nil).Behind([]netip.Prefix{
		netip.MustParsePrefix("127.0.0.2/32"), netip.MustParsePrefix("10.0.0.0/24"),
	})
}

func TestForwardedHeadersAreBelievedOnlyFromTrustedProxies(t *testing.T) {
	s := startWith(t, httpd.Config{Clients: behindProxies(10, 0), Handler: func(c *fiber.Ctx) error {
		o := httpd.OriginOf(c.Context())
		return c.SendString(o.Scheme() + " " + o.IP().String())
	}}, nil)
	// All requests of a peer use one connection, so none may inherit anything from the request before.
	proxy, stranger := dialFrom(t, s, "127.0.0.2"), dialFrom(t, s, "127.0.0.3")
	const forFor, proto = "X-Forwarded-For: ", "X-Forwarded-Proto: "
	for _, tc := range []struct{ headers, want string }{
		{forFor + "192.0.2.1\r\n" + proto + "https\r\n", "https 192.0.2.1"},
		{"", "http 127.0.0.2"},
		{forFor + "198.51.100.9, 192.0.2.1\r\n", "http 192.0.2.1"},
		{forFor + "198.51.100.9\r\nx-forwarded-for: 192.0.2.1\r\n", "http 192.0.2.1"},
		{forFor + "198.51.100.9, 192.0.2.1, 10.0.0.5\r\n", "http 192.0.2.1"},
		{forFor + "10.0.0.6, 192.0.2.1\r\n", "http 192.0.2.1"},
		{forFor + "192.0.2.1, unknown\r\n", "http 127.0.0.2"},
		{forFor + "192.0.2.1:4711\r\n", "http 192.0.2.1"},
		{forFor + "::ffff:192.0.2.1\r\n", "http 192.0.2.1"},
		{forFor + "[2001:db8::1]:4711\r\n", "http 2001:db8::1"},
		{proto + "https, http\r\n", "http 127.0.0.2"},
		{proto + "http\r\n" + proto + "https\r\n", "http 127.0.0.2"},
		{"Forwarded: for=192.0.2.1;proto=https\r\nX-Real-IP: 192.0.2.1\r\n", "http 127.0.0.2"},
	} {
		request := "GET / HTTP/1.1\r\nHost: a\r\n" + tc.headers + "\r\n"
		fmt.Fprint(proxy, request)
		if _, got := readResponse(t, bufio.NewReader(proxy)); got != tc.want {
			t.Errorf("from the proxy, %q has the origin %s, want %s", tc.headers, got, tc.want)
		}
		fmt.Fprint(stranger, request)
		if _, got := readResponse(t, bufio.NewReader(stranger)); got != "http 127.0.0.3" {
			t.Errorf("from another address, %q has the origin %s, want that of the socket", tc.headers, got)
		}
	}
}

func TestClientsOfATrustedProxyHaveLimitsOfTheirOwn(t *testing.T) {
	entered, leave := make(chan struct{}), make(chan struct{})
	s := startWith(t, httpd.Config{Clients: behindProxies(8, 1000), Handler: func(c *fiber.Ctx) error {
		switch c.Path() {
		case "/wait":
			entered <- struct{}{}
			<-leave
		case "/large":
			if !httpd.Hold(c.Context(), 600, 0) {
				return c.SendStatus(507)
			}
		}
		return nil
	}}, nil)
	request := func(path, client string) string {
		return "GET " + path + " HTTP/1.1\r\nHost: a\r\nX-Forwarded-For: " + client + "\r\n\r\n"
	}
	other := dialFrom(t, s, "127.0.0.2")
	if got := status(t, other, request("/large", "192.0.2.2")); got != 507 {
		t.Errorf("a client that asks for more than half of the memory got %d, want 507", got)
	}
	for range 3 {
		fmt.Fprint(dialFrom(t, s, "127.0.0.2"), request("/wait", "192.0.2.1"))
		<-entered
	}
	defer close(leave)
	if got := status(t, dialFrom(t, s, "127.0.0.2"), request("/", "192.0.2.1")); got != 503 {
		t.Errorf("a fourth request, which would leave three connections free, got %d, want 503", got)
	}
	for i := range 10 { // requests that have ended do not count
		if got := status(t, other, request("/", "192.0.2.2")); got != 200 {
			t.Fatalf("request %d of another client got %d, want 200", i, got)
		}
	}
}

// passedListener accepts connections as if another node had ended their TLS 1.2.
type passedListener struct{ net.Listener }

func (l passedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	return passedConn{c}, err
}

type passedConn struct{ net.Conn }

func (passedConn) ClientTLS() *tls.ConnectionState {
	return &tls.ConnectionState{Version: tls.VersionTLS12}
}

func TestPassedConnectionKeepsItsVersionOfTLS(t *testing.T) {
	s := testutil.MustGet(httpd.New(httpd.Config{Broken: broken, Handler: func(c *fiber.Ctx) error {
		o := httpd.OriginOf(c.Context())
		return c.SendString(o.Scheme() + " " + tls.VersionName(cmp.Or(o.TLS(), &tls.ConnectionState{}).Version))
	}}))(t)
	l, served := testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t), make(chan error, 1)
	go func() { served <- s.Serve(passedListener{l}) }()
	c := testutil.MustGet(net.Dial("tcp", l.Addr().String()))(t)
	fmt.Fprint(c, "GET / HTTP/1.1\r\nHost: a\r\n\r\n")
	if _, got := readResponse(t, bufio.NewReader(c)); got != "https TLS 1.2" {
		t.Errorf("the origin is %q, want https TLS 1.2", got)
	}
	testutil.Must(t, errors.Join(c.Close(), s.Shutdown(t.Context()), <-served))
}
