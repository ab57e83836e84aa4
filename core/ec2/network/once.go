package network

import (
	"context"
	"errors"

	"github.com/aureole-cloud/aureole/core/base/ids"
	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/core/resource/idempotency"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// createIdempotent is like change, for requests that create one resource and may have a client token. The commit also
// records the token. If the token was used before, createIdempotent returns the id of the resource that was created
// then.
func (s *Service) createIdempotent(
	ctx context.Context, op, account string, tok idempotency.Token, decide func(*Tx) (string, error),
) (string, error) {
	var id string
	if !tok.IsSet() {
		err := s.change(ctx, op, account, func(tx *Tx) (err error) { id, err = decide(tx); return err })
		return id, err
	}
	prepare := func() error {
		view, err := s.store.View(ctx, kv.Control)
		if err != nil {
			return controlstore.Failed(op, err)
		}
		defer view.Close()
		createdID, seen, err := tok.Lookup(view)
		if err == nil && seen && len(createdID) > 0 {
			id, err = createdID[0], errTokenUsed
		}
		return err
	}
	if err := s.Ensure(ctx, account); err != nil {
		return "", err
	}
	err := s.commit(ctx, op, account, prepare, func(tx *Tx) error {
		createdID, err := decide(tx)
		id = createdID
		tok.Record(tx.b, createdID)
		return err
	})
	if errors.Is(err, errTokenUsed) {
		// The earlier request's resource may not be in this node's memory yet.
		return id, controlstore.Failed(op, s.CatchUp(ctx))
	}
	return id, err
}

// errTokenUsed means that the client token was used before.
var errTokenUsed = errors.New("network: client token seen")

// created returns the resource that createIdempotent created, or an error if it was deleted since.
func created[T any](s *Service, id string, in func(*state) *table[T]) (*T, error) {
	if v, err := find(s, id, in); v != nil || err != nil {
		return v, err
	}
	kind, _ := ids.KindOf(id)
	return nil, ids.NotFound(kind, id)
}
