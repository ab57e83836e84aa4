package peer_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
)

type greeting struct {
	Name string
	peer.Payload
}

// withHosts returns a node that has the store, and two restricted nodes.
func withHosts(t *testing.T) (server, hostile, honest *peer.Node) {
	var network peertest.Network
	trust, addresses := peer.Trust{Nodes: map[string]peer.Trusted{}}, map[string]string{"server": "server"}
	var all []*peer.Node
	for _, id := range []string{"server", "hostile", "honest"} {
		trust.Nodes[id] = peer.Trusted{Key: peertest.Key(id).Public(), Restricted: id != "server"}
	}
	for _, id := range []string{"server", "hostile", "honest"} {
		n := testutil.MustGet(network.NodeWith(peer.Config{
			ID: id, Key: peertest.Key(id), Trust: trust, Timeout: time.Minute,
		}))(t)
		t.Cleanup(n.Close)
		n.SetNodes(addresses, nil)
		all = append(all, n)
	}
	return all[0], all[1], all[2]
}

func TestEndpointNamesItsCallerAndKeepsItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, host, _ := withHosts(t)
		open := peer.Endpoint[greeting, greeting]{Method: 100, Callers: peer.AllNodes,
			Rule: peer.Rule{Name: "greet", MaxRequest: 100, Rate: 10, Parallel: 1}}
		closed, generous := open, open
		closed.Method, closed.Callers, generous.Rule.MaxRequest = 101, peer.StorageNodes, 1<<20
		greet := func(_ context.Context, from peer.Caller, g *greeting) (greeting, error) {
			return greeting{fmt.Sprint(g.Name, from.ID, from.Restricted), g.Payload}, nil
		}
		open.Serve(server, greet)
		closed.Serve(server, greet)
		request := &greeting{"hello ", peer.Payload{Data: []byte("data")}}
		if got, err := open.Call(t.Context(), host.To("server"), request); got.Name != "hello hostiletrue" ||
			string(got.Data) != "data" {
			t.Errorf("the call returned %+v, %v; want the caller and the payload", got, err)
		}
		if _, err := closed.Call(t.Context(), host.To("server"), request); err == nil {
			t.Error("a restricted node has called an endpoint for the nodes with the store")
		}
		request.Data = make([]byte, 200)
		if _, err := generous.Call(t.Context(), host.To("server"), request); err == nil {
			t.Error("a request above the limit was served")
		}
	})
}

func TestFloodOfRestrictedNodeDelaysOnlyThatNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, hostile, honest := withHosts(t)
		var served, running, most atomic.Int64
		rule := peer.Rule{MaxRequest: 1 << 20, Rate: 100, Parallel: 3}
		server.HandleRestricted(100, rule, func(_ context.Context, c *peer.Conn, _ []byte) ([]byte, error) {
			if c.NodeID() == "hostile" {
				served.Add(1)
				most.Store(max(most.Load(), running.Add(1)))
				defer running.Add(-1)
			}
			time.Sleep(time.Millisecond)
			return nil, nil
		})
		ctx, cancel := context.WithTimeout(t.Context(), 3*time.Second)
		defer cancel()
		var flood sync.WaitGroup
		for n := range 40 {
			call := []func(context.Context, string, peer.Method, []byte) ([]byte, error){
				hostile.Call, hostile.CallMultiplexed,
			}[n%2]
			flood.Go(func() {
				for ctx.Err() == nil {
					_, _ = call(ctx, "server", 100, nil)
				}
			})
		}
		time.Sleep(time.Second)
		began := time.Now()
		testutil.MustGet(honest.CallMultiplexed(ctx, "server", 100, nil))(t)
		if took := time.Since(began); took != time.Millisecond {
			t.Errorf("the call of another node took %v, want only the time of its handler", took)
		}
		flood.Wait()
		if served.Load() > 520 || most.Load() != 3 {
			t.Errorf("the flood got %d calls, %d at a time; want at most 520 and 3", served.Load(), most.Load())
		}
	})
}

func TestRestrictedNodeHasFewConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, hostile, honest := withHosts(t)
		rule := peer.Rule{Rate: 1000, Parallel: 1000, Streams: true}
		server.HandleRestricted(100, rule, func(_ context.Context, c *peer.Conn, _ []byte) ([]byte, error) {
			if err := c.Send(nil); err != nil {
				return nil, err
			}
			return c.Receive(nil)
		})
		hold := func(n *peer.Node) error {
			c, err := n.Open(t.Context(), "server", 100, nil)
			if err == nil {
				t.Cleanup(c.Close)
				_, err = c.Receive(nil)
			}
			return err
		}
		testutil.Must(t, hold(hostile))
		server.FillConnections("hostile", 5) // thousands of handshakes would take seconds
		held := 0
		for ; held < 10 && hold(hostile) == nil; held++ {
		}
		if err := hold(honest); held == 10 || err != nil {
			t.Errorf("the node got %d of its last 5 connections, and another node the error %v", held, err)
		}
	})
}
