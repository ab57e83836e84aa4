package remote

import (
	"context"
	"sync"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Client-side throttling. Busy hosts must not overload a slow server to the point that leases expire. So a node with a
// kv.Share limits its concurrent views and unbatched Gets on the control shard, and merges its commits. Heartbeats and
// share updates are never throttled.
const (
	maxPaced = 4 // calls of each kind at a time
	// maxHeld limits how long a call holds its slot, so that neither a lost server nor nested views can block a queue.
	maxHeld = time.Second
)

// slots is a semaphore with one value for each running call.
type slots chan struct{}

// hold returns the function that frees a slot which the caller has taken. The slot is freed automatically after
// maxHeld.
func (s slots) hold() (release func()) {
	free := sync.OnceFunc(func() { <-s })
	late := time.AfterFunc(maxHeld, free)
	return func() { late.Stop(); free() }
}

// slotsFor returns limited if calls to shard s are throttled, and otherwise a new semaphore with a free slot.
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
