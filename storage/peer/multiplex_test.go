package peer_test

import (
	"bytes"
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
)

// pair returns the nodes a and b, with a timeout of one second. Node b echoes requests after a delay.
func pair(t *testing.T, network *peertest.Network, delay time.Duration) (a, b *peer.Node) {
	a, aerr := network.Node("a", time.Second)
	b, berr := network.Node("b", time.Second)
	testutil.Must(t, errors.Join(aerr, berr))
	t.Cleanup(a.Close)
	t.Cleanup(b.Close)
	b.Handle(echo, func(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
		peer.Sleep(ctx, delay)
		return append(c.ResponseBuffer(len(request)), request...), nil
	})
	a.SetNodes(map[string]string{"b": "b"}, nil)
	return a, b
}

func TestMultiplexedCallsShareOneConnection(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peertest.Network
		a, _ := pair(t, &network, time.Second)
		synctest.Wait()
		before, start := network.Dials("a"), time.Now()
		var all sync.WaitGroup
		for i := range 600 {
			all.Go(func() {
				request := bytes.Repeat([]byte{byte(i)}, 2<<20/(1+i*i))
				if got, err := a.CallMultiplexed(t.Context(), "b", echo, request); !bytes.Equal(got, request) {
					t.Errorf("call %d with %d bytes returns %d, %v", i, len(request), len(got), err)
				}
			})
		}
		all.Wait()
		if time.Since(start) != 3*time.Second {
			t.Errorf("600 calls of a second took %v, want three rounds", time.Since(start))
		}
		ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
		defer cancel()
		if _, err := a.CallMultiplexed(ctx, "b", echo, []byte("late")); err != context.DeadlineExceeded {
			t.Errorf("a call that was sent and given up: %v", err)
		}
		if _, err := a.CallMultiplexed(t.Context(), "b", echo+1, nil); !errors.As(err, new(peer.RemoteError)) {
			t.Errorf("a call without a handler: %v, want a RemoteError", err)
		}
		if got, err := a.CallMultiplexed(t.Context(), "b", echo, []byte("next")); string(got) != "next" {
			t.Errorf("the next call: %q, %v", got, err)
		}
		if n := network.Dials("a") - before; n != 1 {
			t.Errorf("%d connections were dialed, want 1", n)
		}
	})
}

func TestMultiplexedCallsOfARemovedNodeAreRefused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t, new(peertest.Network), 0)
		for _, want := range []error{nil, peer.ErrRemoved} {
			if _, err := a.CallMultiplexed(t.Context(), "b", echo, nil); err != want {
				t.Errorf("call: %v, want %v", err, want)
			}
			synctest.Wait()
			b.SetTrust(peer.Trust{Nodes: map[string]peer.Trusted{"a": {Removed: true}}})
		}
	})
}

func TestOlderProgramGetsEachMultiplexedCallOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t, new(peertest.Network), 0)
		b.DisableMultiplexing()
		var calls atomic.Int32
		b.Handle(echo, func(context.Context, *peer.Conn, []byte) ([]byte, error) { calls.Add(1); return nil, nil })
		for i := range int32(3) {
			if _, err := a.CallMultiplexed(t.Context(), "b", echo, nil); err != nil || calls.Load() != i+1 {
				t.Errorf("call %d: %v, and %d calls have arrived", i+1, err, calls.Load())
			}
		}
	})
}

func TestCallsStandInForPingsAndASlowNodeIsNotDialedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peertest.Network
		a, b := pair(t, &network, 0)
		a.SetPings(map[string]peer.Pings{"b": peer.AfterSilence})
		call := func(times int) {
			for range times {
				testutil.MustGet(a.CallMultiplexed(t.Context(), "b", echo, nil))(t)
				time.Sleep(1250 * time.Millisecond)
			}
		}
		call(3)
		dials, writes := network.Dials("a"), network.Writes()
		call(20)
		if network.Writes()-writes != 40 || !b.Calling("a") {
			t.Errorf("20 calls took %d writes, want 40; calling: %t", network.Writes()-writes, b.Calling("a"))
		}
		network.Partition(func(_, _ string) bool { return true })
		start := time.Now()
		_, err := a.CallMultiplexed(t.Context(), "b", echo, nil)
		if err == nil || errors.Is(err, peer.ErrUnreachable) || time.Since(start) > 2500*time.Millisecond {
			t.Errorf("a call that was sent to a node that hangs: %v after %v", err, time.Since(start))
		}
		time.Sleep(15 * time.Second)
		if a.Up("b") || b.Calling("a") {
			t.Errorf("while nothing arrives, up: %t, calling: %t", a.Up("b"), b.Calling("a"))
		}
		network.Partition(nil)
		a.AwaitUp(t.Context(), "b")
		call(1)
		if network.Dials("a") != dials {
			t.Errorf("%d further connections were dialed, want none", network.Dials("a")-dials)
		}
	})
}

// The reader and the writer of a connection fail together here, which the race detector watches.
func TestMultiplexedCallsFailWhenTheNodeClosesDuringAWrite(t *testing.T) {
	request := make([]byte, 1<<20)
	for range 20 {
		synctest.Test(t, func(t *testing.T) {
			a, b := pair(t, new(peertest.Network), 0)
			arrived := make(chan struct{}, 8)
			b.Handle(echo, func(context.Context, *peer.Conn, []byte) ([]byte, error) {
				arrived <- struct{}{}
				time.Sleep(time.Second)
				return nil, nil
			})
			var all sync.WaitGroup
			for range cap(arrived) {
				all.Go(func() {
					if _, err := a.CallMultiplexed(t.Context(), "b", echo, request); err == nil {
						t.Error("a call has succeeded without a response")
					}
				})
			}
			<-arrived
			b.Close()
			all.Wait()
		})
	}
}
