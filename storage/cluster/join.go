package cluster

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
	"github.com/aureole-cloud/aureole/storage/platform"
)

const maxNameLen = 300

var errBadName = fmt.Errorf("%w: the id or the name of the machine is empty or too long", ErrRefused)

type joinRequest struct {
	Secret []byte   `json:"secret"`
	Node   NodeInfo `json:"member"`
	Region string   `json:"region"`

	Version kv.Version `json:"version,omitempty"` // version of the binary

	Started bool `json:"started,omitempty"` // set by a restricted node to request Node.Activate
}

func (a joinRequest) encode() []byte {
	request, _ := json.Marshal(a) // cannot fail
	return request
}

// Admission is the join result that a new node must store before it starts.
type Admission struct {
	Secret []byte            `json:"secret"` // the first master key; a restricted node gets none
	Files  map[string][]byte `json:"files"`
	Seeds  map[string]string `json:"seeds"`

	// See Identity.
	Endorsements [][]byte   `json:"endorsements,omitempty"`
	Nodes        []NodeInfo `json:"members,omitempty"`
	MasterKeys   [][]byte   `json:"masterKeys,omitempty"` // all versions; the first is Secret
}

// Join asks the nodes named in a token to admit this node, which must be listening at its address. The first
// refusal ends the attempt, because all nodes decide by the same roster.
func Join(
	ctx context.Context, network platform.Network, t Token, self NodeInfo, region string,
) (a Admission, failure error) {
	request := joinRequest{Secret: t.secret, Node: self, Region: region, Version: kv.BinaryVersion}.encode()
	// The token has this node's address if the node replaces one that is still in the roster.
	others := slices.DeleteFunc(slices.Clone(t.Addresses), func(address string) bool { return address == self.Address })
	if len(others) == 0 {
		return a, fmt.Errorf("the token names only %s, which is the address of this node; check --cluster-address",
			self.Address)
	}
	for _, address := range others {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		response, err := peer.CallJoin(ctx, network, address, t.Authority, request, t.keys...)
		cancel()
		if err == nil {
			err = json.Unmarshal(response, &a)
			return a, err
		}
		if isRefusal(err) {
			return a, err
		}
		if !errors.Is(failure, err) {
			failure = errors.Join(failure, err)
		}
	}
	return a, failure
}

// isRefusal reports whether another node has returned ErrRefused. Only the text of an error is sent between nodes.
func isRefusal(err error) bool {
	text, ok := errors.AsType[peer.RemoteError](err)
	return ok && strings.HasPrefix(string(text), ErrRefused.Error()+": ")
}

// announce tells the other nodes if this node has a new address. Until they know the address, no leader can reach this
// node.
func (n *Node) announce(ctx context.Context) {
	r := n.Roster()
	if m := r.Find(n.ID()); m == nil || m.Address == n.cfg.Self.Address {
		return
	}
	request := joinRequest{Node: n.cfg.Self}.encode()
	for _, m := range r.StorageNodes() {
		if _, err := n.Call(ctx, m.ID, peer.Join, request); err == nil {
			return
		}
	}
}

// handleJoins registers the RPC handler for join requests and address updates.
func (n *Node) handleJoins() {
	n.HandleRestricted(peer.Join, peer.Rule{Name: "join", MaxRequest: 64 << 10, Rate: 2, Parallel: 1}, n.serveJoin)
}

// serveJoin handles peer.Join. For an existing member it records a completed start or a new address. For a new node it
// checks the token and that the node is reachable, adds it to the roster, and returns its Admission.
func (n *Node) serveJoin(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	var a joinRequest
	if err := json.Unmarshal(request, &a); err != nil {
		return nil, err
	}
	m := &a.Node
	m.State = Joining
	if m.ID == "" || m.Name == "" ||
		max(len(m.ID), len(m.Name), len(m.Address), len(m.Zone)) > maxNameLen {
		return nil, errBadName
	}
	// A large cluster leaves this to the periodic Refresh, which batches joins.
	if !m.ComputeOnly || !n.Roster().Large() {
		defer n.Refresh()
	}
	// concerned selects the roster rows that this request needs, so that not all are read.
	concerned := func(s *rosterRows) {
		s.readRelated(*m)
		if a.Secret != nil {
			s.readInvitation(invitation{Hash: hashOf(a.Secret)}.row())
		}
	}
	// A caller that has authenticated as m is already a member.
	if c.NodeID() == m.ID && a.Started {
		return nil, changePart(ctx, n.store, concerned, func(r *Roster) error { return r.activate(*m, false) })
	} else if c.NodeID() == m.ID {
		return nil, changePart(ctx, n.store, concerned, func(r *Roster) error { return r.update(*m, false) })
	}
	// Try the change on a copy of the roster first: a node that is refused must not turn a single server into a
	// cluster.
	r, _, err := readRoster(ctx, n.store, concerned)
	if err == nil {
		err = n.admit(r, &a)
	}
	if err != nil {
		return nil, err
	}
	dialing, cancel := context.WithTimeout(ctx, 5*time.Second)
	defer cancel()
	probe, err := n.cfg.Network.DialTCP(dialing, m.Address)
	if err != nil {
		return nil, fmt.Errorf("%w: the cluster cannot reach this node; check --cluster-address and the firewall: %w",
			ErrRefused, err)
	}
	// bootstrap turns a standalone server into a cluster, and otherwise changes nothing.
	if err := errors.Join(probe.Close(), n.bootstrap()); err != nil {
		return nil, err
	}
	err = changePart(ctx, n.store, concerned, func(now *Roster) error { r = now; return n.admit(r, &a) })
	if err != nil {
		return nil, err
	}
	n.cfg.Logger.Info("node admitted", "node", m.ID, "address", m.Address)
	response := Admission{Secret: n.cfg.Secret, Files: n.cfg.Files, Seeds: make(map[string]string)}
	for _, m := range r.StorageNodes() {
		response.Seeds[m.ID] = m.Address
	}
	response.Nodes = r.Excerpt(func(id string) bool { return id == m.ID }).Nodes
	if response.Endorsements, err = n.Endorse(m.ID, m.trusted()); err != nil {
		return nil, err
	}
	if m.Restricted {
		response.Secret, response.Files = nil, nil
	} else if response.MasterKeys, err = n.cfg.MasterKeys(ctx); err != nil {
		return nil, err
	}
	return json.Marshal(response)
}

// admit validates a join request and its token, and adds the node to r.
func (n *Node) admit(r *Roster, a *joinRequest) error {
	at := slices.IndexFunc(r.Invitations, func(i invitation) bool {
		return i.Hash == hashOf(a.Secret) && time.Now().Before(i.Expires)
	})
	switch have := r.Find(a.Node.ID); {
	case at < 0:
		return fmt.Errorf("%w: the token has expired, was revoked or is not known; create a new one", ErrRefused)
	// A token may be reused only by the same node, with the same key, while it is still joining.
	case r.Invitations[at].UsedBy != "" && r.Invitations[at].UsedBy != a.Node.ID,
		have != nil && (have.State != Joining || !have.Key.IsZero() && have.Key != a.Node.Key):
		return fmt.Errorf("%w: the token was used already; create one for each node", ErrRefused)
	case a.Region != n.cfg.Region:
		return fmt.Errorf("%w: the cluster belongs to another region; start with --region %s", ErrRefused, n.cfg.Region)
	case a.Version < r.Version:
		return fmt.Errorf("%w: the cluster has version %d, but this binary supports only version %d; upgrade Aureole",
			ErrRefused, r.Version, a.Version)
	case a.Node.Key.IsZero():
		return fmt.Errorf("%w: this node has no key of its own; is its disk full?", ErrRefused)
	case n.cfg.Self.ComputeOnly:
		return fmt.Errorf("%w: a compute-only node cannot admit nodes", ErrRefused)
	}
	r.Invitations[at].UsedBy = a.Node.ID
	a.Node.Restricted = a.Node.ComputeOnly
	return r.put(a.Node)
}
