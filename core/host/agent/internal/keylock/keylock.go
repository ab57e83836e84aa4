// Package keylock provides locks keyed by string, whose holder can be asked to release them early.
//
// It guarantees that one call acquires all of its locks at once, so that callers cannot deadlock through lock ordering.
// It has no dependencies. It must not depend on what the names mean.
package keylock

import (
	"context"
	"sync"
)

// Locks is a set of named locks. The zero value is ready for use.
type Locks struct {
	mu   sync.Mutex
	held map[string]*lock
}

type lock struct {
	free  chan struct{} // closed when the lock is released
	yield func()        // asks the holder to release it soon; may be nil
}

// Acquire waits for the named locks. yield, unless it is nil, is called when another caller waits for one of them.
func (l *Locks) Acquire(ctx context.Context, yield func(), names ...string) (release func(), err error) {
	mine := &lock{free: make(chan struct{}), yield: yield}
	for other := l.try(mine, names); other != nil; other = l.try(mine, names) {
		if other.yield != nil {
			other.yield()
		}
		select {
		case <-other.free:
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
	return func() {
		l.mu.Lock()
		defer l.mu.Unlock()
		for _, id := range names {
			delete(l.held, id)
		}
		close(mine.free)
	}, nil
}

// try takes all the locks, or returns one that is held. No caller waits while holding a lock, so there is no deadlock.
func (l *Locks) try(mine *lock, names []string) *lock {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range names {
		if other := l.held[id]; other != nil {
			return other
		}
	}
	if l.held == nil {
		l.held = map[string]*lock{}
	}
	for _, id := range names {
		l.held[id] = mine
	}
	return nil
}
