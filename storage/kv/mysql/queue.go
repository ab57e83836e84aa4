package mysql

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	"github.com/aureole-cloud/aureole/storage/kv"
)

// Limits of a group. A single request may exceed groupBytes.
const (
	groupSize  = 256
	groupBytes = 4 << 20
)

// queue serves the requests that wait for a shard in groups, one group at a time. A request never joins a group that
// has started, because that group may have read before the request was made.
type queue[In, Out any] struct {
	store *Store
	serve func([]*request[In, Out]) // sets out or err of each request

	mu      sync.Mutex
	waiting []*request[In, Out]
	running bool
}

type request[In, Out any] struct {
	in  In
	out Out
	err error

	size    int // bytes
	arrived time.Time
	claimed atomic.Bool // set by the worker when it takes the request, or by a caller that gives up
	done    chan struct{}
}

// do waits for the result of a request. abandoned is true if ctx is done while the request was being served.
func (q *queue[In, Out]) do(ctx context.Context, in In, size int) (out Out, abandoned bool, err error) {
	r := &request[In, Out]{in: in, size: size, arrived: time.Now(), done: make(chan struct{})}
	if !q.add(r) {
		return out, false, kv.ErrClosed
	}
	select {
	case <-r.done:
		return r.out, false, r.err
	case <-ctx.Done():
		return out, r.claimed.Swap(true), ctx.Err()
	}
}

func (q *queue[In, Out]) add(r *request[In, Out]) bool {
	q.store.closing.RLock()
	defer q.store.closing.RUnlock()
	if q.store.ctx.Err() != nil {
		return false
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.waiting = append(q.waiting, r)
	if !q.running {
		q.running = true
		q.store.workers.Go(q.work)
	}
	return true
}

func (q *queue[In, Out]) work() {
	for group := q.take(); len(group) > 0; group = q.take() {
		q.serve(group)
		for _, r := range group {
			close(r.done)
		}
	}
}

// take returns the next group. If the group is empty, the worker must end.
func (q *queue[In, Out]) take() (group []*request[In, Out]) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for size := 0; len(q.waiting) > 0 && len(group) < groupSize; {
		r := q.waiting[0]
		if len(group) > 0 && size+r.size > groupBytes {
			break
		}
		q.waiting[0], q.waiting = nil, q.waiting[1:]
		switch {
		// The caller has given up, so drop the request.
		case r.claimed.Swap(true):
		case time.Since(r.arrived) > q.store.timeout:
			r.err = fmt.Errorf("%w: earlier requests have taken more than %v", ErrUnreachable, q.store.timeout)
			close(r.done)
		default:
			group, size = append(group, r), size+r.size
		}
	}
	q.running = len(group) > 0
	return group
}
