package remote

import (
	"bytes"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
	"github.com/aureole-cloud/aureole/storage/peer"
)

const (
	// heartbeatDelay is how long a heartbeat waits for others.
	heartbeatDelay = 25 * time.Millisecond
	// heartbeatsLen bounds the bytes of a joint commit, so that a full store still accepts it.
	heartbeatsLen = 16 << 10
)

// heartbeats joins the heartbeats of many nodes into one commit. A heartbeat has no conditions, so that commit has the
// same effect as the single ones in a row. No caller gets its response before the commit is durable.
type heartbeats struct {
	mu   sync.Mutex
	open *jointCommit // the commit that takes further heartbeats
}

type jointCommit struct {
	ops      map[string]kv.Op
	size     int
	done     chan struct{}
	response peer.Message
}

func isHeartbeat(b *kv.Batch, prefix string) bool {
	return prefix != "" && len(b.Conds) == 0 && !slices.ContainsFunc(b.Ops, func(op kv.Op) bool {
		return op.Kind != kv.OpPut && op.Kind != kv.OpDelete || !bytes.HasPrefix(op.Key, []byte(prefix))
	}) && b.Validate() == nil
}

func (sv *server) commitHeartbeat(ctx context.Context, b *kv.Batch) peer.Message {
	h := &sv.heartbeats
	h.mu.Lock()
	first := h.open == nil || h.open.size+b.Len() > heartbeatsLen
	if first {
		h.open = &jointCommit{ops: map[string]kv.Op{}, done: make(chan struct{})}
	}
	joint := h.open
	joint.size += b.Len()
	for _, op := range b.Ops {
		joint.ops[string(op.Key)] = op
	}
	h.mu.Unlock()
	if first {
		peer.Sleep(ctx, heartbeatDelay)
		h.mu.Lock()
		if h.open == joint {
			h.open = nil
		}
		h.mu.Unlock()
		joint.response = orFailure(sv.commit(ctx, kv.Control,
			new(kv.BatchOf(nil, slices.Collect(maps.Values(joint.ops))))))
		close(joint.done)
	}
	<-joint.done
	return joint.response
}
