package share

import (
	"context"
	"errors"
	"sync"
	"time"
)

// After a restart of a Router, all nodes have lost their sessions. If they learned that at once, thousands would send
// the hashes of all their rows, wait too long, and send them again. So only maxResuming nodes at a time get a slot to
// resume their sessions. A slot is freed when the node's Resume call ends, or after slotTimeout.
const maxResuming, slotTimeout = 16, time.Second

// ErrQueued means that a node is to keep its token and to ask again. The node keeps its place in the queue.
var ErrQueued = errors.New("share: other nodes are resuming their shares")

// queue is a FIFO queue for resume slots, with at most one entry per node. The zero value is empty.
type queue struct {
	mu      sync.Mutex
	byNode  map[string]*resumeSlot
	waiting []*resumeSlot // entries without a slot yet, oldest first
}

type resumeSlot struct {
	node  string
	begun chan struct{}
	timer *time.Timer // nil until the slot is granted
}

// AwaitResumeSlot waits for a resume slot on behalf of a node that has got ErrNoSession from Next. It returns
// ErrNoSession when the node should call Resume, and ErrQueued if ctx is done before.
func (r *Router) AwaitResumeSlot(ctx context.Context, node string) error {
	if r.Load(ctx) != nil {
		return ErrQueued
	}
	select {
	case <-r.resuming.join(node).begun:
		return ErrNoSession
	case <-ctx.Done():
		return ErrQueued
	}
}

func (q *queue) join(node string) *resumeSlot {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byNode == nil {
		q.byNode = map[string]*resumeSlot{}
	}
	if q.byNode[node] == nil {
		q.byNode[node] = &resumeSlot{node: node, begun: make(chan struct{})}
		q.waiting = append(q.waiting, q.byNode[node])
		q.advance()
	}
	return q.byNode[node]
}

// end frees a node's slot, if it holds one.
func (q *queue) end(node string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t := q.byNode[node]; t != nil && t.timer != nil {
		t.timer.Stop()
		delete(q.byNode, node)
		q.advance()
	}
}

// advance grants a slot to the oldest waiter if one is free. The caller holds q.mu.
func (q *queue) advance() {
	// byNode has both waiters and holders, so the difference is the number of slots in use.
	if len(q.waiting) > 0 && len(q.byNode)-len(q.waiting) < maxResuming {
		t := q.waiting[0]
		q.waiting, t.timer = q.waiting[1:], time.AfterFunc(slotTimeout, func() { q.end(t.node) })
		close(t.begun)
	}
}
