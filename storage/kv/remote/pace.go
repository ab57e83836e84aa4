package remote

import (
	"context"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// The busy hosts of a slow server must not make that server slower still, until leases end. So a node with a share
// queues its views and its further Gets of the control shard, and joins its commits. Heartbeats and the share itself
// never wait in these queues.
const (
	maxPaced = 4 // calls of each kind at a time
	// maxHeld limits how long a call holds its slot, so that neither a lost server nor nested views can block a queue.
	maxHeld = time.Second
)

// slots holds a value for each call that counts.
type slots chan struct{}

// hold returns the function that frees a slot which the caller has taken.
func (s slots) hold() (release func()) {
	free := sync.OnceFunc(func() { <-s })
	late := time.AfterFunc(maxHeld, free)
	return func() { late.Stop(); free() }
}

// slotsFor returns limited if the calls for a shard are paced, and otherwise a free slot.
func (st *Store) slotsFor(s kv.Shard, limited slots) slots {
	if s != kv.Control || st.share.Load() == nil {
		return make(slots, 1)
	}
	return limited
}

// pace waits for a slot, or until ctx is done.
func (st *Store) pace(ctx context.Context, s kv.Shard, limited slots) (release func()) {
	limited = st.slotsFor(s, limited)
	select {
	case limited <- struct{}{}:
		return limited.hold()
	case <-ctx.Done():
		return func() {}
	}
}
