// Package lock contains the locks for critical sections that wait: for a commit, another node, a timer or a disk's
// deadline.
//
// Under testing/synctest, time stands still while any goroutine waits for a sync.Mutex. If the holder needs time to
// pass, the test stalls. This package's waiters block on a channel instead, so the whole server can run in virtual
// time. Use sync.Mutex for sections that only touch memory. Every layer may import the package.
package lock

import (
	"sync"
	"sync/atomic"
)

// Mutex is used like a sync.Mutex. The zero value is unlocked. Without contention, it costs one atomic operation for
// each call and allocates nothing.
type Mutex struct {
	users   atomic.Int32 // the holder and the waiters
	create  sync.Once
	handoff chan struct{}
}

// Lock waits until m is free, and locks it.
func (m *Mutex) Lock() {
	if m.users.Add(1) > 1 {
		<-m.channel()
	}
}

// TryLock locks m if it is free, and reports whether it was.
func (m *Mutex) TryLock() bool { return m.users.CompareAndSwap(0, 1) }

// Unlock passes m to the next waiter, or frees it.
func (m *Mutex) Unlock() {
	switch waiters := m.users.Add(-1); {
	case waiters < 0:
		panic("lock: unlock of an unlocked mutex")
	case waiters > 0:
		m.channel() <- struct{}{}
	}
}

// channel returns the handoff channel, creating it on first use. It has room for one handoff, because a waiter may have
// counted itself without receiving yet.
func (m *Mutex) channel() chan struct{} {
	m.create.Do(func() { m.handoff = make(chan struct{}, 1) })
	return m.handoff
}
