package httpd_test

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/gofiber/fiber/v2"
	"github.com/valyala/fasthttp"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// dialFrom connects from an address of this machine.
func dialFrom(t *testing.T, s *server, from string) net.Conn {
	t.Helper()
	d := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.ParseIP(from)}, Timeout: 30 * time.Second}
	c := testutil.MustGet(d.Dial("tcp", s.addr))(t)
	t.Cleanup(func() { _ = c.Close() })
	_ = c.SetDeadline(time.Now().Add(60 * time.Second))
	return c
}

// status sends a request on a connection, which the server may have refused by then, and returns the status.
func status(t *testing.T, c net.Conn, request string) int {
	t.Helper()
	fmt.Fprint(c, request)
	resp, _ := readResponse(t, bufio.NewReader(c))
	return resp.StatusCode
}

const hello = "GET / HTTP/1.1\r\nHost: a\r\n\r\n"

// One address takes half of the connections and is then refused. Other addresses are still served, and the first
// address may connect again after it has closed its connections.
func TestOneAddressCannotTakeAllConnections(t *testing.T) {
	s := start(t, httpd.Limits{MaxConns: 8}, nil)
	var greedy []net.Conn
	for i := range 4 {
		c := dialFrom(t, s, "127.0.0.2")
		if got := status(t, c, hello); got != 200 {
			t.Fatalf("connection %d: %d", i, got)
		}
		greedy = append(greedy, c)
	}
	if got := status(t, dialFrom(t, s, "127.0.0.2"), hello); got != 503 {
		t.Errorf("more than half: %d", got)
	}
	for i := range 2 {
		if got := status(t, dialFrom(t, s, "127.0.0.3"), hello); got != 200 {
			t.Errorf("connection %d of another address: %d", i, got)
		}
	}
	for _, c := range greedy {
		_ = c.Close()
	}
	testutil.Eventually(t, "closed connections are no longer counted", func() bool { return s.Conns() <= 2 })
	if got := status(t, dialFrom(t, s, "127.0.0.2"), hello); got != 200 {
		t.Errorf("after it left: %d", got)
	}
}

// A client that sends nothing is refused too, but not before it has had a second to begin its request.
func TestRefusalWaitsForTheRequest(t *testing.T) {
	s := start(t, httpd.Limits{MaxConns: 2}, nil)
	if got := status(t, dialFrom(t, s, "127.0.0.2"), hello); got != 200 {
		t.Fatalf("the first connection got %d, want 200", got)
	}
	began := time.Now()
	if got := status(t, dialFrom(t, s, "127.0.0.2"), ""); got != 503 || time.Since(began) < time.Second {
		t.Errorf("a silent client got %d after %v, want 503 after a second", got, time.Since(began))
	}
}

// The address of a proxy with many clients is limited only by the total.
func TestProxyAddressHasNoLimitOfItsOwn(t *testing.T) {
	s := startWith(t, httpd.Config{
		Clients: httpd.NewClients(4, 0, []netip.Prefix{netip.MustParsePrefix("127.0.0.2/31")}),
	}, nil)
	for i := range 4 {
		if got := status(t, dialFrom(t, s, "127.0.0.2"), hello); got != 200 {
			t.Fatalf("connection %d: %d", i, got)
		}
	}
	if got := status(t, dialFrom(t, s, "127.0.0.3"), hello); got != 503 {
		t.Errorf("beyond the total: %d", got)
	}
}

// The memory of unauthenticated requests is divided among addresses like the connections, and freed when the requests
// end. Their bodies must arrive in time.
func TestMemoryOfUnauthenticatedRequestsIsLimited(t *testing.T) {
	var holding atomic.Int32
	s := startWith(t, httpd.Config{
		Clients: httpd.NewClients(100, 1000, nil),
		Handler: func(c *fiber.Ctx) error {
			ctx := c.Context()
			limit := time.Hour
			if c.Path() == "/short" {
				limit = 300 * time.Millisecond
			}
			if !httpd.Hold(ctx, 200, limit) {
				ctx.SetStatusCode(503)
				return nil
			}
			holding.Add(1)
			if ctx.IsPost() { // the caller turns out to be authenticated
				httpd.Release(ctx)
			}
			if _, err := io.ReadFull(httpd.BodyStream(ctx), make([]byte, 10_000)); err != nil {
				ctx.SetStatusCode(fasthttp.StatusRequestTimeout)
				httpd.WillClose(ctx)
			}
			return nil
		},
	}, nil)
	// The first 8 KiB of a body are read with its header.
	wait := func(target string) string {
		return target + " HTTP/1.1\r\nHost: a\r\nContent-Length: 10000\r\n\r\n" + strings.Repeat("x", 9000)
	}
	rest := strings.Repeat("x", 1000)
	var waiting []net.Conn
	for range 2 {
		c := dialFrom(t, s, "127.0.0.2")
		fmt.Fprint(c, wait("PUT /"))
		waiting = append(waiting, c)
	}
	testutil.Eventually(t, "two requests hold memory", func() bool { return holding.Load() == 2 })
	if got := status(t, dialFrom(t, s, "127.0.0.2"), wait("PUT /")+rest); got != 503 {
		t.Fatalf("a request beyond the share of its address got %d, want 503", got)
	}
	if got := status(t, dialFrom(t, s, "127.0.0.3"), wait("PUT /")+rest); got != 200 {
		t.Errorf("another address: %d", got)
	}
	for _, c := range waiting {
		if got := status(t, c, rest); got != 200 {
			t.Errorf("a request that held memory got %d, want 200", got)
		}
		if got := status(t, c, wait("PUT /short")); got != fasthttp.StatusRequestTimeout {
			t.Errorf("a body that does not come: %d", got)
		}
	}
	c := dialFrom(t, s, "127.0.0.2")
	// until they are closed
	for deadline := time.Now().Add(60 * time.Second); status(t, c,
		wait("PUT /")+rest) == 503; time.Sleep(time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("memory is not given back")
		}
	}
	for i := range 20 { // each request on the connection frees its memory
		if got := status(t, c, wait("PUT /")+rest); got != 200 {
			t.Fatalf("request %d: %d", i, got)
		}
	}
	known := dialFrom(t, s, "127.0.0.2")
	fmt.Fprint(known, wait("POST /short"))
	time.Sleep(400 * time.Millisecond)
	if got := status(t, known, rest); got != 200 {
		t.Errorf("the slow body of somebody known: %d", got)
	}
}

func TestRequestLearnsThatItsClientHasLeft(t *testing.T) {
	clients := make(chan httpd.Client)
	s := startWith(t, httpd.Config{Handler: func(c *fiber.Ctx) error {
		clients <- httpd.ClientOf(c.Context())
		<-clients
		return nil
	}}, nil)
	defer close(clients)
	c := dial(t, s)
	testutil.MustGet(io.WriteString(c, "GET / HTTP/1.1\r\nHost: h\r\n\r\n"))(t)
	client := <-clients
	testutil.MustGet(io.WriteString(c, "GET /"))(t)
	if client.Disconnected() {
		t.Error("a client that sends its next request counts as gone")
	}
	testutil.Must(t, c.Close())
	testutil.Eventually(t, "the client counts as gone", client.Disconnected)
}
