package incarnation

import (
	"context"
	"crypto/rand"
	"slices"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Witness is an external system, such as a Ceph pool, that stores a token for the region. It exposes the copies that
// nothing local can: block-level clones and rollbacks of disk snapshots.
//
// The region commits each random token before it gives the token to the witness. So a token that the metadata store
// does not know comes from another history. A counter would not do, because two clones count alike. Of two identical
// clones, the first to renew the token continues as the original.
type Witness struct {
	// Name identifies the system in the metadata store and in messages, for example "Ceph pool volumes".
	Name string
	// Read returns the stored token, or "" if there is none.
	Read func(context.Context) (string, error)
	// Write replaces the token durably. Only Renew calls it.
	Write func(ctx context.Context, token string) error
}

// keptTokens is how many earlier tokens stay valid, because a write that has timed out may take effect later.
const keptTokens = 16

// tokens is what the region knows about one witness.
type tokens struct {
	Seen     string   `json:"seen,omitempty"`     // the last valid token read, however many writes have failed since
	Issued   []string `json:"issued,omitempty"`   // oldest first
	TakeOver bool     `json:"takeOver,omitempty"` // any token is valid, from Confirm until the next successful write
}

func (t tokens) valid(token string) bool {
	return token == "" || t.TakeOver || token == t.Seen || slices.Contains(t.Issued, token)
}

func (w Witness) reason() string { return w.Name + " was used by a newer or a second copy" }

// Check is like the function Check, but also compares the witness's token. It writes nothing, so any host can call it
// before a destructive step, without waiting for the first Renew after a start.
func (w Witness) Check(ctx context.Context, store kv.Store) error {
	token, err := w.Read(ctx) // first, so that a concurrent Renew is not mistaken for another copy
	if err != nil {
		return err
	}
	s, _, err := load(ctx, store)
	if err != nil {
		return err
	}
	if s.Reason == "" && !s.Witnesses[w.Name].valid(token) {
		return unconfirmed(w.reason())
	}
	return s.err()
}

// Renew replaces the witness's token. If the witness has a foreign token, Renew makes the region an unconfirmed copy
// instead. In an unconfirmed copy it leaves the witness alone and returns ErrUnconfirmed.
//
// One storage node should call Renew when it starts and then periodically. A rollback is detected if it goes back
// beyond the last call.
func (w Witness) Renew(ctx context.Context, store kv.Store) error {
	token, err := w.Read(ctx)
	if err != nil {
		return err
	}
	next := rand.Text()
	var refusal error
	err = update(ctx, store, func(s *state) {
		t := s.Witnesses[w.Name]
		if !t.valid(token) && (s.Reason == "" || len(s.Vouchers) > 0) {
			s.Reason, s.Vouchers = w.reason(), nil
		}
		if refusal = s.err(); refusal == nil {
			t.Seen, t.Issued = token, append(t.Issued[max(0, len(t.Issued)-keptTokens):], next)
		}
		s.Witnesses[w.Name] = t // also in a copy, so that Confirm knows the witness
	})
	if err != nil {
		return err
	}
	if refusal != nil {
		return refusal
	}
	if err := w.Write(ctx, next); err != nil {
		return err
	}
	return update(ctx, store, func(s *state) {
		if t := s.Witnesses[w.Name]; slices.Contains(t.Issued, next) {
			t.TakeOver = false
			s.Witnesses[w.Name] = t
		}
	})
}
