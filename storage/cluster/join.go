package cluster

import (
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	tokenPrefix    = "aureole1-"
	maxInvitations = 64
	maxNameLen     = 300
)

// errBadName is recognized by its text when a node of an older version returns it, so the text must not change.
var errBadName = fmt.Errorf("%w: the id or the name of the machine is empty or too long", ErrRefused)

// Token is what a new node needs to join.
type Token struct {
	Addresses []string // of nodes
	Authority []byte   // public key by which the new node recognizes the cluster
	secret    []byte
}

// invitation is what the cluster keeps of a token.
type invitation struct {
	Hash    string    `json:"hash"`
	Expires time.Time `json:"expires"`
	UsedBy  string    `json:"usedBy,omitempty"` // that node may ask again, because it may have missed the response
}

func hashOf(secret []byte) string { return fmt.Sprintf("%x", sha256.Sum256(secret)) }

// ParseToken parses what Invite returns.
func ParseToken(text string) (Token, error) {
	rest, ok := strings.CutPrefix(strings.TrimSpace(text), tokenPrefix)
	data, err := base64.RawURLEncoding.DecodeString(rest)
	d := peer.Decoder{Rest: data, Err: err}
	t := Token{Authority: d.Bytes(), secret: d.Bytes(), Addresses: strings.Fields(string(d.Bytes()))}
	if !ok || d.Err != nil || len(t.Addresses) == 0 {
		return Token{}, errors.New(
			"the token is incomplete; \"aureole cluster token\" on a node of the cluster prints a new one")
	}
	return t, nil
}

// Invite returns a token that admits one node within the duration valid.
func (n *Node) Invite(ctx context.Context, valid time.Duration) (string, error) {
	n.Handle(peer.Join, n.serveJoin)
	secret := make([]byte, 24)
	rand.Read(secret) // never fails
	var addresses string
	err := ChangeRoster(ctx, n.store, func(r *Roster) error {
		r.Invitations = slices.DeleteFunc(r.Invitations, func(i invitation) bool { return time.Now().After(i.Expires) })
		r.Invitations = append(r.Invitations, invitation{Hash: hashOf(secret), Expires: time.Now().Add(valid).UTC()})
		r.Invitations = r.Invitations[max(0, len(r.Invitations)-maxInvitations):]
		addresses = n.cfg.Self.Address
		for _, m := range r.Storing() {
			if m.ID != n.ID() && m.State == Active {
				addresses += " " + m.Address
			}
		}
		return r.put(n.cfg.Self)
	})
	if err != nil {
		return "", err
	}
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(
		peer.Message{}.Bytes(n.Authority()).Bytes(secret).Bytes([]byte(addresses))), nil
}

type joinRequest struct {
	Secret []byte   `json:"secret"`
	Node   NodeInfo `json:"member"`
	Region string   `json:"region"`

	Version kv.Version `json:"version,omitempty"` // of the program; missing in requests of kv.FirstVersion

	// ComputeOnly is sent instead of Node, so that an older version, which would give the node a replica, refuses the
	// request.
	ComputeOnly *NodeInfo `json:"computeOnly,omitempty"`
}

func (a joinRequest) encode() []byte {
	if a.Node.ComputeOnly {
		a.Node, a.ComputeOnly = NodeInfo{}, new(a.Node)
	}
	request, _ := json.Marshal(a) // cannot fail
	return request
}

// Admission is what a new node must store before it starts.
type Admission struct {
	Secret []byte            `json:"secret"`
	Files  map[string][]byte `json:"files"`
	Seeds  map[string]string `json:"seeds"`
}

// Join asks the nodes named in a token to admit this node, which must be listening at its address.
func Join(ctx context.Context, t Token, self NodeInfo, region string) (a Admission, failure error) {
	request := joinRequest{Secret: t.secret, Node: self, Region: region, Version: kv.ProgramVersion}.encode()
	for _, address := range t.Addresses {
		ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
		response, err := peer.CallJoin(ctx, address, t.Authority, request)
		cancel()
		if err == nil {
			err = json.Unmarshal(response, &a)
			return a, err
		}
		if self.ComputeOnly && errors.Is(err, peer.RemoteError(errBadName.Error())) {
			err = fmt.Errorf(
				"%w; a node that is too old for compute-only nodes returns the same error: upgrade that node", err)
		}
		if !errors.Is(failure, err) {
			failure = errors.Join(failure, err)
		}
	}
	return a, failure
}

// announce tells the other nodes if this node has a new address. Until they know the address, no leader can reach this
// node.
func (n *Node) announce(ctx context.Context) {
	r := n.Roster()
	if m := r.Find(n.ID()); m == nil || m.Address == n.cfg.Self.Address {
		return
	}
	request := joinRequest{Node: n.cfg.Self}.encode()
	for _, m := range r.Storing() {
		if _, err := n.Call(ctx, m.ID, peer.Join, request); err == nil {
			return
		}
	}
}

func (n *Node) serveJoin(ctx context.Context, c *peer.Conn, request []byte) ([]byte, error) {
	var a joinRequest
	if err := json.Unmarshal(request, &a); err != nil {
		return nil, err
	}
	m := &a.Node
	if a.ComputeOnly != nil {
		*m = *a.ComputeOnly
	}
	if m.State = Joining; m.ID == "" || m.Name == "" ||
		max(len(m.ID), len(m.Name), len(m.Address), len(m.Zone)) > maxNameLen {
		return nil, errBadName
	}
	defer n.Refresh()
	if c.NodeID() == m.ID {
		return nil, ChangeRoster(ctx, n.store, func(r *Roster) error { return r.put(*m) })
	}
	// Try the change on a copy of the roster first: a node that is refused must not turn a single server into a
	// cluster.
	r, err := ReadRoster(ctx, n.store)
	if err == nil {
		err = n.admit(r, &a)
	}
	if err != nil {
		return nil, err
	}
	probe, err := (&net.Dialer{Timeout: 5 * time.Second}).DialContext(ctx, "tcp", m.Address)
	if err != nil {
		return nil, fmt.Errorf("%w: the cluster cannot reach this node; check --cluster-address and the firewall: %w",
			ErrRefused, err)
	}
	if err := errors.Join(probe.Close(), n.found()); err != nil {
		return nil, err
	}
	if err := ChangeRoster(ctx, n.store, func(r *Roster) error { return n.admit(r, &a) }); err != nil {
		return nil, err
	}
	n.cfg.Logger.Info("node admitted", "node", m.ID, "address", m.Address)
	response := Admission{Secret: n.cfg.Secret, Files: n.cfg.Files, Seeds: make(map[string]string)}
	for _, m := range r.Storing() {
		response.Seeds[m.ID] = m.Address
	}
	return json.Marshal(response)
}

func (n *Node) admit(r *Roster, a *joinRequest) error {
	at := slices.IndexFunc(r.Invitations, func(i invitation) bool {
		return i.Hash == hashOf(a.Secret) && time.Now().Before(i.Expires)
	})
	switch have := r.Find(a.Node.ID); {
	case at < 0:
		return fmt.Errorf("%w: the token has expired or is not known; create a new one", ErrRefused)
	case r.Invitations[at].UsedBy != "" && r.Invitations[at].UsedBy != a.Node.ID, have != nil && have.State != Joining:
		return fmt.Errorf("%w: the token was used already; create one for each node", ErrRefused)
	case a.Region != n.cfg.Region:
		return fmt.Errorf("%w: the cluster is another region; start with --region %s", ErrRefused, n.cfg.Region)
	case max(a.Version, kv.FirstVersion) < r.Version:
		return fmt.Errorf("%w: the cluster has version %d, and this program only version %d; upgrade the program",
			ErrRefused, r.Version, max(a.Version, kv.FirstVersion))
	}
	r.Invitations[at].UsedBy = a.Node.ID
	return r.put(a.Node)
}
