package share

import (
	"context"
	"errors"
	"sync"
	"time"
)

// After a restart of a Router, all nodes have lost their sessions. If they learned that at once, thousands would send
// the hashes of all their rows, wait too long, and send them again. So only maxTurns nodes are told at a time. A turn
// ends with the node's call of Resume, or after turnTimeout.
const maxTurns, turnTimeout = 16, time.Second

// ErrQueued means that a node is to keep its token and to ask again. The node keeps its place in the queue.
var ErrQueued = errors.New("share: other nodes are resuming their shares")

// queue has at most one turn for each node. The zero value is empty.
type queue struct {
	mu      sync.Mutex
	byNode  map[string]*turn
	waiting []*turn // the oldest first; the other turns have begun
}

type turn struct {
	node  string
	begun chan struct{}
	timer *time.Timer // nil until the turn has begun
}

// AwaitTurn is for a node that has got ErrNoSession from Next. It returns ErrNoSession when the node should call
// Resume, and ErrQueued if ctx is done before.
func (r *Router) AwaitTurn(ctx context.Context, node string) error {
	if r.Load(ctx) != nil {
		return ErrQueued
	}
	select {
	case <-r.turns.join(node).begun:
		return ErrNoSession
	case <-ctx.Done():
		return ErrQueued
	}
}

func (q *queue) join(node string) *turn {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byNode == nil {
		q.byNode = map[string]*turn{}
	}
	if q.byNode[node] == nil {
		q.byNode[node] = &turn{node: node, begun: make(chan struct{})}
		q.waiting = append(q.waiting, q.byNode[node])
		q.advance()
	}
	return q.byNode[node]
}

// end ends the turn of a node, if that turn has begun.
func (q *queue) end(node string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if t := q.byNode[node]; t != nil && t.timer != nil {
		t.timer.Stop()
		delete(q.byNode, node)
		q.advance()
	}
}

// advance starts the next turn if there is room. The caller holds q.mu.
func (q *queue) advance() {
	if len(q.waiting) > 0 && len(q.byNode)-len(q.waiting) < maxTurns {
		t := q.waiting[0]
		q.waiting, t.timer = q.waiting[1:], time.AfterFunc(turnTimeout, func() { q.end(t.node) })
		close(t.begun)
	}
}
