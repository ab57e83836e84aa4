// Package incarnation keeps a restored, cloned or rolled-back region from acting as the original. Such a copy has the
// original's credentials for external systems, but an outdated idea of what they hold. So it would delete or overwrite
// data that the original still needs.
//
// # Guarantees
//
//   - The state "unconfirmed copy" is one row of the control shard. It holds for all nodes, survives restarts, and is
//     part of every further copy.
//   - Only [Confirm] ends the state, unless a node that was not copied shows that the cluster is the original.
//   - Of two regions that renew their token in the same external system, one becomes unconfirmed; see [Witness].
//
// The package needs the control shard. It stops nothing by itself: code that changes an external system asks [Check].
package incarnation

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"time"

	"github.com/aureole-cloud/aureole/core/resource/controlstore"
	"github.com/aureole-cloud/aureole/storage/kv"
)

// row has the prefix of the cluster's own rows, which compute-only hosts can read but not write.
const row = "cluster.incarnation"

// ErrUnconfirmed means that the region must not change external systems or expire data.
var ErrUnconfirmed = errors.New("this server is an unconfirmed copy")

type state struct {
	Region string `json:"region,omitempty"` // see KeepName
	// Reason is the evidence that the region is a copy. It is empty in the original.
	Reason string `json:"reason,omitempty"`
	// Vouchers are the nodes that may still show that only a part of the cluster was copied; see MarkCloned.
	Vouchers  []string          `json:"vouchers,omitempty"`
	Witnesses map[string]tokens `json:"witnesses,omitempty"`
	Confirmed int64             `json:"confirmed,omitempty"` // see ConfirmedAt
}

func (s *state) err() error {
	if s.Reason == "" {
		return nil
	}
	return unconfirmed(s.Reason)
}

func unconfirmed(reason string) error {
	return fmt.Errorf("%w (%s); if no other copy is in use, run aureole admin confirm-original", ErrUnconfirmed, reason)
}

// load returns the state and its encoding, which is nil if there is no row.
func load(ctx context.Context, store kv.Store) (*state, []byte, error) {
	s := &state{Witnesses: map[string]tokens{}}
	v, err := store.Get(kv.AllowStale(ctx, false), kv.Control, []byte(row))
	if errors.Is(err, kv.ErrNotFound) {
		return s, nil, nil
	}
	if err == nil {
		err = json.Unmarshal(v.Data, s)
	}
	if err != nil {
		return nil, nil, fmt.Errorf("check whether this server is a copy: %w", err)
	}
	return s, v.Data, nil
}

// update also works on a full disk, because a server does not start without it.
func update(ctx context.Context, store kv.Store, change func(*state)) error {
	return controlstore.Update(kv.WithReserve(ctx, kv.ReserveAll), store, "incarnation", func(b *kv.Batch) error {
		s, old, err := load(ctx, store)
		if err != nil {
			return err
		}
		change(s)
		data, err := json.Marshal(s)
		if err != nil || bytes.Equal(data, old) {
			return err
		}
		if old == nil {
			b.IfAbsent([]byte(row))
		} else {
			b.IfValue([]byte(row), old)
		}
		b.Put([]byte(row), data)
		return nil
	})
}

// Check returns nil if the region may change external systems. Otherwise it returns ErrUnconfirmed with the reason and
// the remedy, or an error of the metadata store. It reads one row, and also works on compute-only hosts.
func Check(ctx context.Context, store kv.Store) error {
	s, _, err := load(ctx, store)
	if err != nil {
		return err
	}
	return s.err()
}

// MarkRestored makes a metadata store that was restored from a backup an unconfirmed copy.
func MarkRestored(ctx context.Context, store kv.Store) error {
	return update(ctx, store, func(s *state) { s.Reason, s.Vouchers = "it was restored from a backup", nil })
}

// MarkSuperseded makes the region an unconfirmed copy, because another system has seen a later state of it.
func MarkSuperseded(ctx context.Context, store kv.Store, evidence string) error {
	return update(ctx, store, func(s *state) { s.Reason, s.Vouchers = evidence, nil })
}

// ConfirmedAt returns the Unix time in nanoseconds at which the region was last confirmed, or 0 if it never was a copy.
// The error is that of [Check].
func ConfirmedAt(ctx context.Context, store kv.Store) (int64, error) {
	s, _, err := load(ctx, store)
	if err != nil {
		return 0, err
	}
	return s.Confirmed, s.err()
}

// MarkRebuilt makes a metadata store that was rebuilt from the journal an unconfirmed copy.
func MarkRebuilt(ctx context.Context, store kv.Store) error {
	return update(ctx, store, func(s *state) { s.Reason, s.Vouchers = "its metadata store was rebuilt", nil })
}

// Confirm records the operator's statement that this region is the original, and reports whether it was unconfirmed.
// The region then takes over its witnesses, so that any other copy that uses them becomes unconfirmed.
func Confirm(ctx context.Context, store kv.Store) (changed bool, _ error) {
	err := update(ctx, store, func(s *state) {
		changed = s.Reason != ""
		if !changed {
			return
		}
		s.Reason, s.Vouchers, s.Confirmed = "", nil, time.Now().UnixNano()
		for name := range s.Witnesses {
			s.Witnesses[name] = tokens{TakeOver: true}
		}
	})
	return changed, err
}
