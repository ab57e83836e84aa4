package controller

import (
	"context"
	"slices"
	"sync"
)

// AccountMemory is the byte budget of one account's background work on a node.
const AccountMemory = 384 << 20

// Memory tracks the bytes that each account's background work holds. A round of work (one call of Reconcile) calls
// [Reserve]. A job that keeps state between its rounds calls [Memory.Retain].
//
// An account can always have one reservation, whatever its size. Otherwise an oversized item would wait forever, and so
// would the SNS delivery for which a stack that retains the whole budget is waiting.
//
// Memory is safe for concurrent use. The zero value is ready for use, and nil limits nothing.
type Memory struct {
	mu       sync.Mutex
	accounts map[string]*memoryUse
}

type memoryUse struct {
	reserved, retained int
	waiting            []*reservation // in order of arrival, so that small items cannot starve a large one
}

type reservation struct {
	bytes   int
	granted chan struct{}
}

// MemoryOf returns the Memory of a context from [WithGate], or nil.
func MemoryOf(ctx context.Context) *Memory { return gateOf(ctx).Memory }

// update changes an account's use, and grants the reservations that then fit.
func (m *Memory) update(account string, change func(*memoryUse)) {
	if m == nil {
		return
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.accounts == nil {
		m.accounts = map[string]*memoryUse{}
	}
	u := m.accounts[account]
	if u == nil {
		u = new(memoryUse)
		m.accounts[account] = u
	}
	change(u)
	for len(u.waiting) > 0 && (u.reserved == 0 || u.reserved+u.retained+u.waiting[0].bytes <= AccountMemory) {
		u.reserved += u.waiting[0].bytes
		close(u.waiting[0].granted)
		u.waiting = u.waiting[1:]
	}
	if u.reserved+u.retained == 0 {
		delete(m.accounts, account)
	}
}

// Retain adds to the bytes that a job keeps between its rounds. A negative number releases bytes. Retain never waits:
// only the job knows which of its items depend on each other, so the job checks [Memory.Unreserved] before it starts
// one.
func (m *Memory) Retain(account string, bytes int) {
	m.update(account, func(u *memoryUse) { u.retained += bytes })
}

// Unreserved returns the part of an account's budget that no round has reserved. It includes the retained bytes.
func (m *Memory) Unreserved(account string) int {
	left := AccountMemory
	m.update(account, func(u *memoryUse) { left -= u.reserved })
	return left
}

// Reserve waits until the account's budget has room for what the calling Reconcile is about to hold. It fails only if
// ctx is done. It replaces the round's earlier reservation, and never waits if the new one is smaller. So a round can
// reserve its worst case, read its item, and then reserve the actual size.
//
// The reservation is released with the worker slot, including when [Idle] or [AcquireSlow] gives the slot up. So a
// round never holds memory while it waits for a slot, and cannot deadlock with a round that holds a slot and waits for
// memory. The rules of Idle for ctx apply.
func Reserve(ctx context.Context, bytes int) error {
	w, ok := ctx.Value(workerKey{}).(*worker)
	if !ok || w.memory == nil {
		return nil
	}
	if bytes <= w.reserved {
		w.shrink(bytes)
		return nil
	}
	w.shrink(0)
	r := &reservation{bytes, make(chan struct{})}
	w.memory.update(w.account, func(u *memoryUse) { u.waiting = append(u.waiting, r) })
	select {
	case <-r.granted:
		w.reserved = bytes
		return nil
	case <-ctx.Done():
	}
	w.memory.update(w.account, func(u *memoryUse) {
		if i := slices.Index(u.waiting, r); i >= 0 {
			u.waiting = slices.Delete(u.waiting, i, i+1)
		} else { // granted meanwhile
			u.reserved -= bytes
		}
	})
	return ctx.Err()
}

// shrink reduces the worker's reservation to some bytes.
func (w *worker) shrink(bytes int) {
	if bytes < w.reserved {
		w.memory.update(w.account, func(u *memoryUse) { u.reserved -= w.reserved - bytes })
		w.reserved = bytes
	}
}
