package peer_test

import (
	"context"
	"fmt"
	"net"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
)

// BenchmarkRestartOfAServer measures how long 5,000 nodes take to call their server again. CPU times include both ends.
// The benchmark needs 10,100 file descriptors.
func BenchmarkRestartOfAServer(b *testing.B) {
	const callers, timeout, outage = 5000, 2 * time.Second, 6 * time.Second
	address := "127.0.0.1:0"
	own := peer.Trust{Nodes: map[string]peer.Trusted{"s": {Key: peertest.Key("s").Public(), Stores: true}}}
	all := peer.Trust{Nodes: map[string]peer.Trusted{}}
	var nodes []*peer.Node
	for i := range callers {
		id := fmt.Sprint(i)
		n := testutil.MustGet(peer.New(peer.Config{ID: id, Key: peertest.Key(id), Trust: own, Timeout: timeout}))(b)
		defer n.Close()
		nodes = append(nodes, n)
		all.Nodes[id] = peer.Trusted{Key: peertest.Key(id).Public(), Address: "127.1.0.1:1", OnDemand: true}
	}
	serve := func() *peer.Node {
		l := testutil.MustGet(net.Listen("tcp", address))(b)
		address = l.Addr().String()
		s := testutil.MustGet(peer.New(peer.Config{
			ID: "s", Key: peertest.Key("s"), Trust: all, Listener: l, Timeout: timeout,
		}))(b)
		s.Handle(echo, func(context.Context, *peer.Conn, []byte) ([]byte, error) { return nil, nil })
		s.Handle(echo+1, func(ctx context.Context, _ *peer.Conn, _ []byte) ([]byte, error) {
			<-ctx.Done()
			return nil, nil
		})
		return s
	}
	var polls sync.WaitGroup
	defer polls.Wait()
	callAll := func() {
		var calls sync.WaitGroup
		for _, n := range nodes {
			calls.Go(func() {
				for err := peer.ErrUnreachable; err != nil; {
					n.AwaitUp(b.Context(), "s")
					_, err = n.CallMultiplexed(b.Context(), "s", echo, nil)
				}
				polls.Go(func() {
					_,
						_ = n.CallMultiplexed(b.Context(), "s", echo+1, nil)
				}) // keeps the connection in use
			})
		}
		calls.Wait()
	}
	measure := func(name string, f func()) {
		var before, after syscall.Rusage
		start := time.Now()
		testutil.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &before))
		f()
		testutil.Must(b, syscall.Getrusage(syscall.RUSAGE_SELF, &after))
		cpu := after.Utime.Nano() + after.Stime.Nano() - before.Utime.Nano() - before.Stime.Nano()
		b.ReportMetric(time.Since(start).Seconds(), "s/"+name)
		b.ReportMetric(time.Duration(cpu).Seconds(), "cpu-s/"+name)
	}
	server := serve()
	for _, n := range nodes {
		n.SetPings(map[string]peer.Pings{"s": peer.Tolerantly})
		n.SetNodes(map[string]string{"s": address}, nil)
	}
	callAll()
	for b.Loop() {
		measure("outage", func() { server.Close(); time.Sleep(outage) })
		measure("return", func() { server = serve(); callAll() })
	}
	server.Close()
}
