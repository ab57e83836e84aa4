package iam

import (
	"context"
	"strings"
	"sync"
)

// accountLocks holds one lock per account. Only a lock that is held or awaited takes memory.
type accountLocks struct {
	mu        sync.Mutex
	byAccount map[string]*accountLock
}

type accountLock struct {
	held    chan struct{}
	callers int
}

// take acquires an account's lock. Unless there is an error, the caller must call done.
func (t *accountLocks) take(ctx context.Context, account string) (done func(), err error) {
	t.mu.Lock()
	own := t.byAccount[account]
	if own == nil {
		own = (&accountLock{held: make(chan struct{}, 1)})
		if t.byAccount == nil {
			t.byAccount = map[string]*accountLock{}
		}
		t.byAccount[strings.Clone(account)] = own
	}
	own.callers++
	t.mu.Unlock()
	leave := func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		if own.callers--; own.callers == 0 {
			delete(t.byAccount, account)
		}
	}
	select {
	case own.held <- struct{}{}:
		return func() { <-own.held; leave() }, nil
	case <-ctx.Done():
		leave()
		return nil, ctx.Err()
	}
}
