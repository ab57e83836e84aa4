package peer_test

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/integration/testutil"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
)

var secret = []byte("the secret of the cluster")

func trusted(id string, stores bool) peer.Trusted {
	return peer.Trusted{Key: peertest.Key(id).Public(), Stores: stores, Restricted: !stores}
}

// roster lists the server, a second node with the store, a compute-only node and a node that was removed.
func roster() peer.Trust {
	removed := trusted("removed", true)
	removed.Removed = true
	return peer.Trust{KeysOnly: true, Nodes: map[string]peer.Trusted{
		"server": trusted("server", true), "storing": trusted("storing", true), "host": trusted("host", false),
		"removed": removed,
	}}
}

// open starts a node that knows the secret of the cluster and has the key of keyOf. It responds to echo with whether
// the caller has the store.
func open(t *testing.T, network *peertest.Network, id, keyOf string, endorsements [][]byte) *peer.Node {
	n := testutil.MustGet(network.NodeWith(peer.Config{
		ID: id, Key: peertest.Key(keyOf), Endorsements: endorsements, Secret: secret, Trust: roster(),
		Timeout: time.Second,
	}))(t)
	t.Cleanup(n.Close)
	n.HandleRestricted(echo, peer.Rule{MaxRequest: 1 << 10, Rate: 100, Parallel: 4},
		func(_ context.Context, c *peer.Conn, _ []byte) ([]byte, error) {
			return fmt.Append(nil, !c.Restricted()), nil
		})
	return n
}

func TestOnlyListedAndEndorsedKeysAreAccepted(t *testing.T) {
	type link struct {
		id, keyOf string
		stores    bool
	}
	own := func(id string, stores bool) link { return link{id, id, stores} }
	for name, tc := range map[string]struct {
		chain []link // each node endorses the next, and the last one calls
		want  string // the response; "" is a refusal
	}{
		"a listed node":                     {[]link{own("storing", true)}, "true"},
		"a listed compute-only node":        {[]link{own("host", false)}, "false"},
		"a removed node":                    {[]link{own("removed", true)}, ""},
		"an unknown id":                     {[]link{own("new", true)}, ""},
		"a removed key under an unknown id": {[]link{{"new", "removed", true}}, ""},
		"a removed key under a listed id":   {[]link{{"storing", "removed", true}}, ""},
		"endorsed by a listed node":         {[]link{own("storing", true), own("new", true)}, "true"},
		"endorsed as compute-only":          {[]link{own("storing", true), own("new", false)}, "false"},
		"endorsed through an unknown node":  {[]link{own("storing", true), own("x", true), own("y", true)}, "true"},
		"endorsed by a removed node":        {[]link{own("removed", true), own("new", true)}, ""},
		"endorsed through a removed node":   {[]link{own("storing", true), own("removed", true), own("y", true)}, ""},
		"endorsed by a compute-only node":   {[]link{own("host", false), own("new", true)}, ""},
		"endorsed through a compute-only":   {[]link{own("storing", true), own("x", false), own("y", true)}, ""},
		"endorsed in a listed node's name":  {[]link{{"storing", "removed", true}, own("new", true)}, ""},
		"endorsed by an unknown node":       {[]link{own("x", true), own("y", true)}, ""},
		"the endorsement of another key":    {[]link{own("storing", true), {"new", "removed", true}}, ""},
		"through a stolen endorsement": {[]link{
			own("storing", true), {"x", "removed", true}, own("y", true),
		}, ""},
		"a listed id with an endorsed key":   {[]link{own("storing", true), {"host", "removed", true}}, ""},
		"a compute-only node endorsed again": {[]link{own("storing", true), own("host", true)}, "false"},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var network peertest.Network
				open(t, &network, "server", "server", nil)
				var caller *peer.Node
				for _, l := range tc.chain {
					var endorsements [][]byte
					if caller != nil {
						endorsements = testutil.MustGet(caller.Endorse(l.id, trusted(l.id, l.stores)))(t)
					}
					caller = open(t, &network, l.id, l.keyOf, endorsements)
				}
				caller.SetNodes(map[string]string{"server": "server"}, nil)
				if got, err := caller.Call(t.Context(), "server", echo, nil); string(got) != tc.want {
					t.Errorf("the call returned %q, %v; want %q", got, err, tc.want)
				}
			})
		})
	}
}

func TestServerWithTheSecretButAnotherKeyGetsNoCall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peertest.Network
		open(t, &network, "server", "removed", nil)
		caller := open(t, &network, "storing", "storing", nil)
		caller.SetNodes(map[string]string{"server": "server"}, nil)
		if _, err := caller.Call(t.Context(), "server", echo, nil); !errors.Is(err, peer.ErrUnreachable) {
			t.Errorf("the call returned %v, want ErrUnreachable", err)
		}
	})
}

func TestRunningCallsEndWhenTheSecretNoLongerAdmits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peertest.Network
		server, caller := open(t, &network, "server", "server", nil), open(t, &network, "new", "new", nil)
		server.SetTrust(peer.Trust{})
		server.Handle(echo, func(_ context.Context, c *peer.Conn, frame []byte) (_ []byte, err error) {
			for err == nil && c.Send(frame) == nil {
				frame, err = c.Receive(nil)
			}
			return nil, err
		})
		caller.SetNodes(map[string]string{"server": "server"}, nil)
		c := testutil.MustGet(caller.Open(t.Context(), "server", echo, nil))(t)
		defer c.Close()
		testutil.MustGet(c.Receive(nil))(t)
		server.SetTrust(roster())
		time.Sleep(2 * time.Second)
		if err := c.Send(nil); err == nil || !caller.Removed() {
			t.Errorf("the call went on with %v, and Removed is %t; want an error and true", err, caller.Removed())
		}
	})
}

func TestComputeOnlyNodeCannotDeclareOthersRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peertest.Network
		host, caller := open(t, &network, "host", "host", nil), open(t, &network, "storing", "storing", nil)
		host.SetNodes(nil, []string{"storing"})
		caller.SetNodes(map[string]string{"host": "host"}, nil)
		time.Sleep(2 * time.Second)
		if caller.Removed() {
			t.Error("the node believes a compute-only node that it was removed")
		}
	})
}

func TestJoinReachesOnlyTheKeysOfTheToken(t *testing.T) {
	a, address := start(t, "a", "ours")
	_, err := callJoin(t, address, a.Authority(), nil, peertest.Key("b").Public().Signing())
	if !errors.Is(err, peer.ErrUnreachable) {
		t.Errorf("a join at a node with the secret but another key returned %v, want ErrUnreachable", err)
	}
}

func TestIdleConnectionsKeepNoNodeOut(t *testing.T) {
	for name, source := range map[string]func(i int) net.IP{
		"from the address of the node": func(int) net.IP { return net.IPv4(127, 0, 0, 1) },
		"from many addresses":          func(i int) net.IP { return net.IPv4(127, 1, byte(i/200), byte(1+i%200)) },
	} {
		t.Run(name, func(t *testing.T) {
			a, _ := start(t, "a", "ours")
			b, address := start(t, "b", "ours")
			var first net.Conn
			for i := range 300 {
				dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: source(i)}}
				c := testutil.MustGet(dialer.Dial("tcp", address))(t)
				defer c.Close()
				if i == 0 {
					first = c
				}
			}
			a.SetNodes(map[string]string{"b": address}, nil)
			if _, err := a.Call(t.Context(), "b", echo, nil); err != nil {
				t.Errorf("a call after 300 idle connections failed: %v", err)
			}
			if _, err := callJoin(t, address, b.Authority(), nil); err != nil {
				t.Errorf("a join after 300 idle connections failed: %v", err)
			}
			if _, err := first.Read(make([]byte, 1)); err == nil {
				t.Error("the oldest idle connection returned data, want it closed")
			}
		})
	}
}

func TestStrangersDisplaceNoHandshakeOfANode(t *testing.T) {
	b, address := start(t, "b", "ours")
	b.SetNodes(map[string]string{"a": "127.0.0.1:1"}, nil)
	slow := testutil.MustGet(net.Dial("tcp", address))(t)
	for i := range 300 {
		dialer := net.Dialer{LocalAddr: &net.TCPAddr{IP: net.IPv4(127, 1, byte(i/200), byte(1+i%200))}}
		defer testutil.MustGet(dialer.Dial("tcp", address))(t).Close()
	}
	testutil.MustGet(callJoin(t, address, b.Authority(), nil))(t) // all were accepted before
	c := tls.Client(slow, &tls.Config{InsecureSkipVerify: true})
	defer c.Close()
	if err := c.Handshake(); err != nil {
		t.Errorf("a slow handshake from the address of a node failed: %v", err)
	}
}

func TestRemovedComputeOnlyNodeStaysRestrictedInItsRunningCalls(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var network peertest.Network
		server, host := open(t, &network, "server", "server", nil), open(t, &network, "host", "host", nil)
		server.HandleRestricted(echo, peer.Rule{Rate: 1, Parallel: 1},
			func(_ context.Context, c *peer.Conn, _ []byte) ([]byte, error) {
				without := roster()
				without.Nodes["host"] = peer.Trusted{Removed: true}
				server.SetTrust(without)
				server.SetTrust(without) // any later change of the roster
				return fmt.Append(nil, c.Restricted()), nil
			})
		host.SetNodes(map[string]string{"server": "server"}, nil)
		if got := testutil.MustGet(host.Call(t.Context(), "server", echo, nil))(t); string(got) != "true" {
			t.Error("the removal has lifted the restriction")
		}
	})
}
