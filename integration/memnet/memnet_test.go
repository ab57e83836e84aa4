package memnet_test

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/net/nettest"

	"github.com/aureole-cloud/aureole/integration/memnet"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

const serverAddress = "10.0.0.2:80"

type link struct {
	*memnet.Network
	from, to       memnet.Host
	client, server net.Conn
}

func connect(t *testing.T) link {
	n := memnet.New()
	l := link{Network: n, from: n.Host(netip.MustParseAddr("10.0.0.1")), to: n.Host(netip.MustParseAddr("10.0.0.2"))}
	listener := testutil.MustGet(l.to.Listen(t.Context(), "tcp", serverAddress))(t)
	l.client = testutil.MustGet(l.from.DialContext(t.Context(), "tcp", serverAddress))(t)
	l.server = testutil.MustGet(listener.Accept())(t)
	return l
}

// wantRead reads for up to a minute. wantErr is nil for the end of the stream.
func wantRead(t *testing.T, c net.Conn, want string, wantErr error) {
	t.Helper()
	testutil.Must(t, c.SetReadDeadline(time.Now().Add(time.Minute)))
	if got, err := io.ReadAll(c); string(got) != want || !errors.Is(err, wantErr) {
		t.Errorf("read %q and the error %v, want %q and %v", got, err, want, wantErr)
	}
}

func TestConnectionsImplementNetConn(t *testing.T) {
	nettest.TestConn(t, func() (client, server net.Conn, stop func(), err error) {
		l := connect(t)
		return l.client, l.server, l.Close, nil
	})
}

func TestPartitionDelaysOneDirectionUntilItHeals(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := connect(t)
		l.Partition(func(from, _ netip.Addr) bool { return from == l.from.IP })
		testutil.MustGet(io.WriteString(l.client, "request"))(t)
		testutil.MustGet(io.WriteString(l.server, "greeting"))(t)
		wantRead(t, l.client, "greeting", os.ErrDeadlineExceeded)
		testutil.Must(t, l.client.Close())
		wantRead(t, l.server, "", os.ErrDeadlineExceeded)
		time.AfterFunc(time.Second, func() { l.Partition(nil) })
		wantRead(t, l.server, "request", nil)
	})
}

func TestDialWaitsForAPartitionToHeal(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := connect(t)
		wantDial := func(from memnet.Host, address string, timeout time.Duration, want error) {
			t.Helper()
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			defer cancel()
			if _, err := from.DialContext(ctx, "tcp", address); !errors.Is(err, want) {
				t.Errorf("dial %s from %s: got %v, want %v", address, from.IP, err, want)
			}
		}
		wantDial(l.from, "127.0.0.1:80", time.Minute, syscall.ECONNREFUSED)
		l.Partition(func(from, _ netip.Addr) bool { return from == l.to.IP }) // only the responses
		wantDial(l.to, "127.0.0.1:80", time.Minute, nil)
		wantDial(l.from, serverAddress, time.Minute, context.DeadlineExceeded)
		wantDial(l.from, serverAddress, time.Hour, syscall.ETIMEDOUT)
		time.AfterFunc(time.Second, func() { l.Partition(nil) })
		wantDial(l.from, serverAddress, time.Minute, nil)
	})
}

func TestResetDiscardsUnreadDataAtBothEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := connect(t)
		testutil.MustGet(io.WriteString(l.client, "request"))(t)
		testutil.MustGet(io.WriteString(l.server, "greeting"))(t)
		l.Reset(l.to.IP)
		wantRead(t, l.client, "", syscall.ECONNRESET)
		wantRead(t, l.server, "", syscall.ECONNRESET)
	})
}
