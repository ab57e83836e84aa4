package cluster

import (
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"encoding/base64"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	tokenPrefix = "aureole1-"
	// tokenAttempts is how many random secrets Invite tries to find one whose hash maps to an unused row.
	tokenAttempts = 8
	tokenIDLen    = 12
	// maxTokenNodes is the number of nodes that a token names.
	maxTokenNodes = 7
)

// Token is a join token for a new node.
type Token struct {
	Addresses []string // addresses of nodes
	Authority []byte   // public key that identifies the cluster
	secret    []byte
	keys      [][]byte // keys of the nodes at Addresses
}

// invitation is the cluster's stored record of a join token.
type invitation struct {
	Hash    string    `json:"hash"`
	Expires time.Time `json:"expires"`
	// ID of the admitted node, which may reuse the token if it missed the response.
	UsedBy string `json:"usedBy,omitempty"`

	Created time.Time `json:"created,omitzero"` // set only if the invitation is stored in its own row
	ownRow  bool
}

func hashOf(secret []byte) string { return fmt.Sprintf("%x", sha256.Sum256(secret)) }

func (i invitation) id() string    { return i.Hash[:min(len(i.Hash), tokenIDLen)] }
func (i invitation) expired() bool { return time.Now().After(i.Expires) }

// ID returns the id by which the token is listed and revoked. The id does not reveal the token.
func (t Token) ID() string { return invitation{Hash: hashOf(t.secret)}.id() }

// ParseToken parses the output of Invite.
func ParseToken(text string) (Token, error) {
	rest, ok := strings.CutPrefix(strings.TrimSpace(text), tokenPrefix)
	data, err := base64.RawURLEncoding.DecodeString(rest)
	d := peer.Decoder{Rest: data, Err: err}
	t := Token{Authority: d.Bytes(), secret: d.Bytes(), Addresses: strings.Fields(string(d.Bytes()))}
	for len(d.Rest) > 0 {
		t.keys = append(t.keys, d.Bytes())
	}
	if !ok || d.Err != nil || len(t.Addresses) == 0 {
		return Token{}, errors.New(
			"the token is incomplete; \"aureole cluster token\" on a node of the cluster prints a new one")
	}
	return t, nil
}

func (t Token) encode() string {
	m := peer.Message{}.Bytes(t.Authority).Bytes(t.secret).Bytes([]byte(strings.Join(t.Addresses, " ")))
	for _, key := range t.keys {
		m = m.Bytes(key)
	}
	return tokenPrefix + base64.RawURLEncoding.EncodeToString(m)
}

// Invite returns a token that admits one node within the duration valid.
func (n *Node) Invite(ctx context.Context, valid time.Duration) (string, error) {
	n.handleJoins()
	t := Token{Authority: n.Authority(), secret: make([]byte, 24)}
	rand.Read(t.secret) // never fails
	taken := false
	findRow := func(s *rosterRows) {
		s.readRelated(n.cfg.Self)
		for range tokenAttempts {
			row := invitation{Hash: hashOf(t.secret)}.row()
			s.readInvitation(row)
			// An absent row yields the zero invitation, which counts as expired.
			if taken = !s.invitations[row].expired(); !taken {
				return
			}
			rand.Read(t.secret)
		}
	}
	err := changePart(ctx, n.store, findRow, func(r *Roster) error {
		if taken {
			return fmt.Errorf("%w: too many tokens are valid; revoke some", ErrRefused)
		}
		r.Invitations = slices.DeleteFunc(r.Invitations, invitation.expired)
		i := invitation{Hash: hashOf(t.secret), Expires: time.Now().Add(valid).UTC()}
		i.Created, i.ownRow = time.Now().UTC(), true
		r.Invitations = append(r.Invitations, i)
		// Choose the nodes that the joiner will contact: active storage nodes, this one first.
		nodes := slices.DeleteFunc(r.StorageNodes(), func(m NodeInfo) bool {
			return m.ID == n.ID() || m.State != Active
		})
		if !n.cfg.Self.ComputeOnly || len(nodes) == 0 {
			nodes = slices.Insert(nodes, 0, n.cfg.Self)
		}
		t.Addresses, t.keys = nil, nil
		for _, m := range nodes[:min(len(nodes), maxTokenNodes)] {
			t.Addresses = append(t.Addresses, m.Address)
			t.keys = append(t.keys, m.Key.Signing())
		}
		return r.update(n.cfg.Self, n.store.Standalone())
	})
	if err != nil {
		return "", err
	}
	return t.encode(), nil
}

// TokenInfo describes a token that has not expired.
type TokenInfo struct {
	ID      string    `json:"id"`
	Expires time.Time `json:"expires"`
	UsedBy  string    `json:"usedBy,omitempty"` // name of the node that the token has admitted
}

// Tokens returns the tokens that have not expired, the oldest first.
func (r *Roster) Tokens() []TokenInfo {
	all, names := []TokenInfo{}, make(map[string]string)
	for _, m := range r.Nodes {
		names[m.ID] = m.Name
	}
	for _, i := range slices.DeleteFunc(slices.Clone(r.Invitations), invitation.expired) {
		all = append(all, TokenInfo{ID: i.id(), Expires: i.Expires, UsedBy: cmp.Or(names[i.UsedBy], i.UsedBy)})
	}
	return all
}

// RevokeToken revokes the join token with the given ID. A node that the token has admitted stays in the roster.
func (r *Roster) RevokeToken(id string) {
	r.Invitations = slices.DeleteFunc(r.Invitations, func(i invitation) bool { return i.id() == id })
}
