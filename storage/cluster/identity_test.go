package cluster

import (
	"errors"
	"testing"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/peer/peertest"
)

// callAs calls the node "a" under an id, with the secret of the cluster and the key of keyOf.
func (c *testCluster) callAs(id, keyOf string) error {
	p, err := c.net.NodeWith(peer.Config{
		ID: id, Key: peertest.Key(keyOf), Secret: []byte("the secret of a test"), Timeout: time.Second,
	})
	c.check("connect "+id, err)
	defer p.Close()
	p.SetNodes(map[string]string{"a": "a"}, nil)
	_, err = p.Call(c.t.Context(), "a", methodVersion, nil)
	return err
}

func TestSecretAdmitsNoNode(t *testing.T) {
	withCluster(t, kv.BinaryVersion, func(c *testCluster) {
		c.stop("c")
		c.check("call with the key of the node", c.callAs("c", "c"))
		for id, keyOf := range map[string]string{"c": "thief", "unknown": "c"} {
			if err := c.callAs(id, keyOf); err == nil {
				t.Errorf("a call as %s with the secret and the key of %s succeeded, want an error", id, keyOf)
			}
		}
	})
}

func TestUnknownNodeDoesNotAddItself(t *testing.T) {
	withCluster(t, kv.BinaryVersion, func(c *testCluster) {
		n, err := c.listen("ghost", kv.BinaryVersion, false)
		c.check("open the node", err)
		n.cfg.Self.ComputeOnly = true
		if err = n.Resume(c.t.Context(), map[string]string{"a": "a"}); err == nil {
			err = n.Activate(c.t.Context())
		}
		c.running["a"].Refresh()
		if listed := c.running["a"].Roster().Find("ghost"); !errors.Is(err, peer.ErrRemoved) || listed != nil {
			t.Errorf("the start returned %v and the roster has %v; want ErrRemoved and nothing", err, listed)
		}
	})
}

func TestTokenAdmitsOneKeyUntilItIsRevoked(t *testing.T) {
	token := Token{secret: []byte("secret")}
	r := &Roster{Version: kv.BinaryVersion, Invitations: []invitation{
		{Hash: hashOf(token.secret), Expires: time.Now().Add(time.Hour)}, {Hash: hashOf(nil)},
	}}
	admit := func(key peer.PublicKey) error {
		m := describe("new")
		m.Key, m.State = key, Joining
		return new(Node).admit(r, &joinRequest{Secret: token.secret, Node: m, Version: kv.BinaryVersion})
	}
	own := peertest.Key("new").Public()
	for _, step := range []struct {
		what string
		key  peer.PublicKey
		want error
	}{
		{"without a key", peer.PublicKey{}, ErrRefused}, {"with a key", own, nil}, {"again", own, nil},
		{"again with another key", peertest.Key("thief").Public(), ErrRefused},
	} {
		if err := admit(step.key); !errors.Is(err, step.want) {
			t.Errorf("a join %s returned %v, want %v", step.what, err, step.want)
		}
	}
	if all := r.Tokens(); len(all) != 1 || all[0].ID != token.ID() || all[0].UsedBy != "new" {
		t.Errorf("the tokens are %+v, want only %s, used by new", all, token.ID())
	}
	r.RevokeToken(token.ID())
	if err := admit(own); !errors.Is(err, ErrRefused) || len(r.Tokens()) > 0 {
		t.Errorf("after the revocation a join returned %v, with the tokens %v; want a refusal", err, r.Tokens())
	}
}
