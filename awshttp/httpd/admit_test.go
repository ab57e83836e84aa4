package httpd_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/gofiber/fiber/v2"

	"github.com/aureole-cloud/aureole/awshttp/httpd"
	"github.com/aureole-cloud/aureole/awshttp/throttle"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

// admitting starts a server whose requests name their accounts in their paths. admitted gets each admitted request
// whose path ends in "slow". The response to such a GET never ends.
func admitting(t *testing.T, gate *throttle.Gate) (s *server, admitted chan struct{}) {
	clients := httpd.NewClients(100, httpd.DefaultMemory, nil)
	clients.Accounts, admitted = gate, make(chan struct{}, 100)
	return startWith(t, httpd.Config{Clients: clients, Handler: func(c *fiber.Ctx) error {
		ctx := c.Context()
		switch {
		case string(ctx.Path()) == "/malformed":
			ctx.SetStatusCode(400)
		case !httpd.Admit(ctx, string(ctx.Path()[:2]), throttle.Streamed):
			ctx.SetStatusCode(503)
		case len(ctx.Path()) > 2:
			admitted <- struct{}{}
			if _, err := io.Copy(io.Discard, httpd.BodyStream(ctx)); err == nil {
				ctx.SetBodyStream(endless{}, -1)
			}
		}
		return nil
	}}, nil), admitted
}

type endless struct{}

func (endless) Read(p []byte) (int, error) { return len(p), nil }

// stall begins a transfer and leaves the server waiting for the client.
func stall(t *testing.T, s *server, admitted chan struct{}, upload bool) net.Conn {
	c := dialFrom(t, s, "127.0.0.1")
	if upload {
		fmt.Fprintf(c, "PUT /Aslow HTTP/1.1\r\nHost: a\r\nContent-Length: 1000000\r\n\r\n%10000s", "")
	} else {
		fmt.Fprint(c, "GET /Aslow HTTP/1.1\r\nHost: a\r\n\r\n")
	}
	<-admitted
	return c
}

func call(t *testing.T, c net.Conn, account string) int {
	return status(t, c, "GET /"+account+" HTTP/1.1\r\nHost: a\r\n\r\n")
}

func TestTransfersThatWaitForTheirClientsHoldNoTurns(t *testing.T) {
	gate := throttle.New(throttle.Config{Load: func() float64 { return 100 }})
	ctx, stop := context.WithCancel(t.Context())
	var running sync.WaitGroup
	running.Go(func() { gate.Run(ctx) })
	running.Go(func() { // a competitor
		for c := new(throttle.Call); ctx.Err() == nil; time.Sleep(10 * time.Millisecond) {
			c.Begin(gate, "B", throttle.Streamed)
			c.End()
		}
	})
	defer running.Wait()
	defer stop()
	s, admitted := admitting(t, gate)
	c := dialFrom(t, s, "127.0.0.1")
	for _, upload := range []bool{true, false} {
		testutil.Eventually(t, "each busy account has one turn", func() bool {
			return call(t, c, "A") == 200 && gate.Counts.Slots.Load() == 1
		})
		defer stall(t, s, admitted, upload).Close()
		if got := call(t, c, "A"); got != 200 {
			t.Fatalf("a call beside a stalled transfer (upload: %t) got %d, want 200", upload, got)
		}
	}
}

func TestCallCountsUntilItsResponseIsSentOrItsConnectionIsClosed(t *testing.T) {
	s, admitted := admitting(t, throttle.New(throttle.Config{Limits: func(string) throttle.Limits {
		return throttle.Limits{Rate: throttle.Unlimited, Concurrent: 1}
	}}))
	for _, upload := range []bool{true, false} {
		transfer, c := stall(t, s, admitted, upload), dialFrom(t, s, "127.0.0.1")
		if got := call(t, c, "A"); got != 503 {
			t.Errorf("a second call beside a transfer (upload: %t) got %d, want 503", upload, got)
		}
		testutil.Must(t, transfer.Close())
		testutil.Eventually(t, "a call is admitted after the transfer", func() bool { return call(t, c, "A") == 200 })
		// The connection stays open, but its call has ended.
		other := dialFrom(t, s, "127.0.0.1")
		testutil.Eventually(t, "a call of another connection is admitted", func() bool {
			return call(t, other, "A") == 200
		})
		call(t, other, "B")
	}
}

func TestRequestThatIsRefusedEarlyCountsAsAnonymous(t *testing.T) {
	accounts := make(chan string, 1)
	s, _ := admitting(t, throttle.New(throttle.Config{Limits: func(account string) throttle.Limits {
		accounts <- account
		return throttle.Limits{Rate: throttle.Unlimited, Concurrent: throttle.Unlimited}
	}}))
	if got := call(t, dialFrom(t, s, "127.0.0.1"), "malformed"); got != 400 || len(accounts) != 1 || <-accounts != "" {
		t.Errorf("a malformed request got %d, want 400 after it has passed the limits of anonymous callers", got)
	}
}
