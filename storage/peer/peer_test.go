package peer_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
	"github.com/aureole-cloud/aureole/storage/platform"
)

// echo is the method that these tests call.
const echo peer.Method = 200

// start returns a node and its address. The node responds with the caller's id and the request.
func start(t *testing.T, id, secret string) (*peer.Node, string) {
	l := testutil.MustGet(net.Listen("tcp", "127.0.0.1:0"))(t)
	n := testutil.MustGet(peer.New(peer.Config{
		ID: id, Secret: []byte(strings.Repeat(secret, 16)), Listener: l, Timeout: time.Minute,
	}))(t)
	t.Cleanup(n.Close)
	for _, m := range []peer.Method{echo, peer.Join} {
		n.Handle(m, func(_ context.Context, c *peer.Conn, request []byte) ([]byte, error) {
			return append([]byte(c.NodeID()), request...), nil
		})
	}
	return n, l.Addr().String()
}

func TestCallsReachOnlyTheNodeThatTheyName(t *testing.T) {
	a, _ := start(t, "a", "ours")
	b, atB := start(t, "b", "ours")
	_, atX := start(t, "x", "theirs")
	a.SetNodes(map[string]string{"b": atB, "c": atB, "x": atX}, nil)
	for _, size := range []int{0, 16 << 10, 1 << 20} {
		request := bytes.Repeat([]byte{7}, size)
		if got, err := a.Call(t.Context(), "b", echo, request); err != nil || string(got) != "a"+string(request) {
			t.Errorf("a call with %d bytes returns %d, %v", size, len(got), err)
		}
	}
	for _, id := range []string{"c", "x", "unknown"} {
		if _, err := a.Call(t.Context(), id, echo, nil); !errors.Is(err, peer.ErrUnreachable) {
			t.Errorf("call of %s: %v, want ErrUnreachable", id, err)
		}
	}
	b.SetNodes(nil, []string{"a"})
	if _, err := a.Call(t.Context(), "b", echo, nil); err == nil {
		t.Error("the call of a removed node succeeded, want an error")
	}
}

func TestUnauthenticatedClientsCanOnlyAskToJoin(t *testing.T) {
	a, address := start(t, "a", "ours")
	x, _ := start(t, "x", "theirs")
	if got, err := callJoin(t, address, a.Authority(), []byte("hello")); err != nil ||
		string(got) != "hello" {
		t.Errorf("join: %q, %v", got, err)
	}
	if _, err := callJoin(t, address, x.Authority(), nil); !errors.Is(err, peer.ErrUnreachable) {
		t.Errorf("join with the token of another cluster: %v, want ErrUnreachable", err)
	}
	if _, err := callJoin(t, address, a.Authority(), make([]byte, 1<<20)); err == nil {
		t.Error("an unauthenticated request of 1 MiB was read, want an error")
	}
	for name, certs := range map[string][]tls.Certificate{
		"no certificate": nil, "that of another cluster": x.Certificates(),
	} {
		c := testutil.MustGet(tls.Dial("tcp", address, &tls.Config{InsecureSkipVerify: true, Certificates: certs}))(t)
		_, _ = c.Write(append([]byte{byte(echo), 0, 0, 0, 4}, "echo"...))
		_ = c.CloseWrite()
		if got, _ := io.ReadAll(c); bytes.Contains(got, []byte("echo")) {
			t.Errorf("a call with %s succeeded, want an error", name)
		}
		_ = c.Close()
	}
}

func TestCallersShareConnectionsWhenConcurrent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := peertest.Network{Delay: func() time.Duration { return time.Millisecond }}
		a, aerr := network.Node("a", time.Hour)
		b, berr := network.Node("b", time.Hour)
		testutil.Must(t, errors.Join(aerr, berr))
		defer a.Close()
		defer b.Close()
		var seen sync.Map
		var connections atomic.Int32
		b.Handle(echo, func(_ context.Context, c *peer.Conn, _ []byte) ([]byte, error) {
			if _, old := seen.LoadOrStore(c, true); !old {
				connections.Add(1)
			}
			return nil, nil
		})
		a.SetNodes(map[string]string{"b": "b"}, nil)
		var all sync.WaitGroup
		for range 100 {
			all.Go(func() {
				if _, err := a.Call(t.Context(), "b", echo, nil); err != nil {
					t.Error(err)
				}
			})
		}
		all.Wait()
		if connections.Load() > 50 {
			t.Errorf("100 short calls have taken %d connections", connections.Load())
		}
	})
}

func TestCallersWithLessTimeThanAHandshakeGetThrough(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		network := peertest.Network{Delay: func() time.Duration { return 10 * time.Millisecond }}
		a, aerr := network.Node("a", time.Hour)
		b, berr := network.Node("b", time.Hour)
		testutil.Must(t, errors.Join(aerr, berr))
		defer a.Close()
		defer b.Close()
		b.Handle(echo, func(context.Context, *peer.Conn, []byte) ([]byte, error) { return nil, nil })
		a.SetNodes(map[string]string{"b": "b"}, nil)
		time.Sleep(time.Second)
		busy, err := a.Open(t.Context(), "b", echo, nil) // takes the connection of the pings
		testutil.Must(t, err)
		defer busy.Close()
		for range 2 {
			ctx, cancel := context.WithTimeout(t.Context(), 25*time.Millisecond)
			_, err = a.Call(ctx, "b", echo, nil)
			cancel()
			time.Sleep(time.Second)
		}
		if err != nil {
			t.Errorf("the second call: %v", err)
		}
	})
}

func TestUnusedConnectionsAreClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peertest.Network
		a, aerr := network.Node("a", time.Second)
		b, berr := network.Node("b", time.Second)
		testutil.Must(t, errors.Join(aerr, berr))
		defer a.Close()
		defer b.Close()
		var seen sync.Map
		var made atomic.Int32
		b.Handle(echo, func(_ context.Context, c *peer.Conn, _ []byte) ([]byte, error) {
			if _, old := seen.LoadOrStore(c, true); !old {
				made.Add(1)
			}
			time.Sleep(100 * time.Millisecond)
			return nil, nil
		})
		a.SetNodes(map[string]string{"b": "b"}, nil)
		// Pings keep one connection in use.
		for _, step := range []struct {
			pause       time.Duration
			least, most int32
		}{{0, 20, 20}, {20 * time.Second, 0, 1}, {40 * time.Second, 19, 20}} {
			time.Sleep(step.pause)
			var all sync.WaitGroup
			for range 20 {
				all.Go(func() {
					if _, err := a.Call(t.Context(), "b", echo, nil); err != nil {
						t.Error(err)
					}
				})
			}
			all.Wait()
			if n := made.Swap(0); n < step.least || n > step.most {
				t.Errorf("20 calls after %v have made %d connections, want %d to %d", step.pause, n, step.least,
					step.most)
			}
		}
	})
}

func TestStartingNodeHoldsOnlyACrowd(t *testing.T) {
	for released, want := range map[time.Duration]time.Duration{time.Second: time.Second, time.Hour: 5 * time.Second} {
		synctest.Test(t, func(t *testing.T) {
			var network peertest.Network
			a, b := testutil.MustGet(network.Node("a", time.Hour))(t), testutil.MustGet(network.Node("b", time.Hour))(t)
			defer a.Close()
			defer b.Close()
			begun := time.Now()
			defer time.AfterFunc(released, b.DeferHandshakes()).Stop()
			for n := range 64 { // each call dials
				if !a.Reaches("b", "b") || time.Since(begun) > 0 {
					t.Fatalf("connection %d has failed or waited", n)
				}
			}
			if reached := a.Reaches("b", "b"); !reached || time.Since(begun) != want {
				t.Errorf("a further connection: %t after %v, want true after %v", reached, time.Since(begun), want)
			}
		})
	}
}

func callJoin(t *testing.T, address string, authority, request []byte, keys ...[]byte) ([]byte, error) {
	return peer.CallJoin(t.Context(), platform.Network{}, address, authority, request, keys...)
}
