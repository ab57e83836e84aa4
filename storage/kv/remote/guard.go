package remote

import (
	"context"
	"errors"
	"slices"
	"strings"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

// Guard decides what restricted nodes (compute-only nodes without the master key) may read and write. Its errors are
// returned to the calling node.
type Guard interface {
	// Commit returns nil if a node may commit a batch. A *kv.ConditionError means that the batch is out of date.
	Commit(ctx context.Context, node string, s kv.Shard, b *kv.Batch) error
	// Get reads a row for a node.
	Get(ctx context.Context, node string, s kv.Shard, key []byte) (kv.Value, error)
	// View returns the part of a view that a node may read. The caller closes only v.
	View(ctx context.Context, node string, s kv.Shard, v kv.View) kv.View
	// Events filters consecutive events down to what a node may read. There may be no events.
	Events(ctx context.Context, node string, s kv.Shard, events []kv.Event) ([]kv.Event, error)
}

func (sv *server) guards(c *peer.Conn) bool { return sv.Guard != nil && c.Restricted() }

// authorizeBatch returns nil if the caller may commit a batch. Its error is returned as the commit's error, and may be
// a *kv.ConditionError.
func (sv *server) authorizeBatch(ctx context.Context, c *peer.Conn, s kv.Shard, b *kv.Batch) error {
	switch {
	case !c.Restricted():
		return nil
	case s == kv.Control && slices.ContainsFunc(b.Ops, sv.isProtected):
		return errProtected
	case sv.Guard == nil:
		return nil
	}
	return markRetryable(sv.Guard.Commit(ctx, c.NodeID(), s, b))
}

// refusal returns the response to opCommit for an error of authorizeBatch.
func refusal(err error) peer.Message {
	if failed, ok := errors.AsType[*kv.ConditionError](err); ok {
		// Index 0 signals a failed condition, whose position follows.
		return success().Uint(0, uint64(failed.Cond))
	}
	return orFailure(nil, err)
}

func (sv *server) authorizedGet(ctx context.Context, c *peer.Conn, s kv.Shard, key []byte) (kv.Value, error) {
	if sv.guards(c) {
		return sv.Guard.Get(ctx, c.NodeID(), s, key)
	}
	return sv.store.Get(ctx, s, key)
}

func (sv *server) authorizedView(ctx context.Context, c *peer.Conn, s kv.Shard, v kv.View) kv.View {
	if sv.guards(c) {
		return sv.Guard.View(ctx, c.NodeID(), s, v)
	}
	return v
}

func (sv *server) authorizedEvents(ctx context.Context, c *peer.Conn, s kv.Shard, all []kv.Event) ([]kv.Event, error) {
	if sv.guards(c) {
		return sv.Guard.Events(ctx, c.NodeID(), s, all)
	}
	return all, nil
}

var errProtected = errors.New(
	"a compute-only node may not change accounts, keys, targets or the roster; use a storage node")

// isProtected reports whether an operation changes a protected row.
func (sv *server) isProtected(op kv.Op) bool {
	return slices.ContainsFunc(sv.Protected, func(prefix string) bool {
		// A range deletion that starts before the prefix may extend into it.
		return strings.HasPrefix(string(op.Key), prefix) ||
			op.Kind == kv.OpDeleteRange && string(op.Key) < prefix && (len(op.Value) == 0 || prefix < string(op.Value))
	})
}
