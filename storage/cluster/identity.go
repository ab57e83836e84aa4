package cluster

import (
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// ErrOtherKey means that the key of this node was lost or replaced, so that the other nodes do not recognize the node.
var ErrOtherKey = errors.New("the key of this node is not the key that the roster lists for it")

// Identity holds the credentials that a node needs to authenticate itself, and to recognize the other nodes before it
// has the roster.
type Identity struct {
	Key peer.Key `json:"key"`

	// A node that has joined a cluster has these fields.
	Endorsements [][]byte   `json:"endorsements,omitempty"` // see peer.Trust
	Nodes        []NodeInfo `json:"members,omitempty"`      // the cluster's nodes when this node joined
}

// NewIdentity returns an identity with a new key.
func NewIdentity() Identity { return Identity{Key: peer.NewKey()} }

// PublicKey returns the key for the roster; zero if the identity has no key.
func (i *Identity) PublicKey() peer.PublicKey {
	if i.Key == (peer.Key{}) {
		return peer.PublicKey{}
	}
	return i.Key.Public()
}

func (m *NodeInfo) trusted() peer.Trusted {
	return peer.Trusted{
		// Stores marks a storage node.
		Key: m.Key, Stores: !m.ComputeOnly, Removed: m.State == Removed, Restricted: m.Restricted, Address: m.Address,
	}
}

// Trust returns who belongs to the cluster according to the roster.
func (r *Roster) Trust() peer.Trust {
	t := peer.Trust{
		Nodes: make(map[string]peer.Trusted, len(r.Nodes)), KeysOnly: r.Version != 0, Partial: r.partial,
	}
	for _, m := range r.Nodes {
		known := m.trusted()
		// Restricted nodes, which have a roster row of their own, are contacted only when needed.
		known.OnDemand = r.HasOwnRow(m)
		t.Nodes[m.ID], t.KeysOnly = known, t.KeysOnly || !m.Key.IsZero()
	}
	return t
}

// trust returns r.Trust(), unless r predates this node's admission, as happens while a new node replays the log. It
// then uses the node list that it received when it joined.
func (cfg *Config) trust(r *Roster) peer.Trust {
	if len(cfg.Identity.Nodes) > 0 &&
		!slices.ContainsFunc(r.Nodes, func(m NodeInfo) bool { return m.ID == cfg.Self.ID }) {
		return (&Roster{Nodes: cfg.Identity.Nodes, Version: kv.OldestVersion, partial: true}).Trust()
	}
	return r.Trust()
}

func (n *Node) updateTrust(r *Roster) { n.SetTrust(n.cfg.trust(r)) }

// peerConfig returns the peer transport's configuration. The initial trust comes from the locally stored roster, so
// that even the first connection is checked against it.
func (cfg *Config) peerConfig(store *Store) (peer.Config, error) {
	r, err := cfg.localRoster(store)
	if err != nil {
		return peer.Config{}, err
	}
	if m := r.Find(cfg.Self.ID); m != nil && !m.Key.IsZero() && m.Key != cfg.Self.Key && len(r.Current()) > 1 {
		return peer.Config{}, fmt.Errorf(
			"%w; restore the file identity.key, or remove the node and join again with an empty directory", ErrOtherKey)
	}
	return peer.Config{
		ID: cfg.Self.ID, Key: cfg.Identity.Key, Endorsements: cfg.Identity.Endorsements, Secret: cfg.Secret,
		Trust: cfg.trust(r), Listener: cfg.Listener, Timeout: 4 * cfg.Election, Logger: cfg.Logger,
		Dial: cfg.Network.DialTCP,
	}, nil
}

// update records a node's self-reported details. Only a standalone server may add itself. Only the single node of a
// roster may change its key, which happens after a restore from backup.
func (r *Roster) update(self NodeInfo, alone bool) error {
	if !alone && !slices.ContainsFunc(r.Nodes, func(m NodeInfo) bool { return m.ID == self.ID }) {
		return fmt.Errorf("%w: the cluster has never admitted this node; join with an empty directory", ErrRefused)
	}
	if other := r.Find(self.Address); other != nil && other.ID != self.ID && other.Address != self.Address {
		return fmt.Errorf("%w: %s is the name or the id of another node", ErrRefused, self.Address)
	}
	if err := r.put(self); err != nil {
		return err
	}
	if r.Size() == 1 {
		r.Find(self.ID).Key = self.Key
	}
	return nil
}

// DependOnRoster is like ReadCommonRoster, and adds the condition to b that the result does not change.
func DependOnRoster(ctx context.Context, store kv.Store, b *kv.Batch) (*Roster, error) {
	r, revision, err := readRoster(ctx, store, nil)
	b.IfRevision([]byte(rosterRow), revision)
	return r, err
}
