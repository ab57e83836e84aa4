package throttle

import (
	"container/list"
	"sync"
	"sync/atomic"
	"time"
)

// semaphore admits callers in the order of their arrival. Unlike the semaphore of x/sync, its size can change.
type semaphore struct {
	size atomic.Int64 // 0 means no limit; written under mu

	mu      sync.Mutex
	held    int64
	waiters list.List // holds chan struct{}, which is closed when its waiter is admitted
	since   time.Time // when used.time was last brought up to date
	used    use
}

// use measures the demand on a semaphore.
type use struct {
	calls  int
	time   time.Duration // total time that all callers together have waited and held the semaphore
	waited bool
}

// acquire waits for at most timeout. It reports whether the caller was admitted, and whether the caller had to wait.
func (s *semaphore) acquire(timeout time.Duration) (admitted, waited bool) {
	s.mu.Lock()
	s.advance()
	s.used.calls++
	if s.free() { // a free slot implies that there are no waiters
		s.held++
		s.mu.Unlock()
		return true, false
	}
	turn := make(chan struct{})
	waiter := s.waiters.PushBack(turn)
	s.used.waited = true
	s.mu.Unlock()

	timer := time.NewTimer(timeout)
	defer timer.Stop()
	select {
	case <-turn:
		return true, true
	case <-timer.C:
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	// The caller may have been admitted between the timeout and taking the lock.
	select {
	case <-turn:
		return true, true
	default:
		s.advance()
		s.waiters.Remove(waiter)
		return false, true
	}
}

func (s *semaphore) release() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	s.held--
	s.admit()
}

// resize changes the size. Callers that hold the semaphore keep it.
func (s *semaphore) resize(size int64) {
	if s.size.Load() == size {
		return
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.size.Store(size)
	s.admit()
}

// takeUse returns the use since the last call.
func (s *semaphore) takeUse() use {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.advance()
	used := s.used
	s.used = use{waited: s.waiters.Len() > 0}
	return used
}

// occupancy returns the callers that hold or wait, for each slot.
func (s *semaphore) occupancy() float64 {
	s.mu.Lock()
	defer s.mu.Unlock()
	return float64(s.held+int64(s.waiters.Len())) / float64(max(s.size.Load(), 1))
}

func (s *semaphore) free() bool { return s.size.Load() == 0 || s.held < s.size.Load() }

func (s *semaphore) admit() {
	for s.waiters.Len() > 0 && s.free() {
		s.held++
		close(s.waiters.Remove(s.waiters.Front()).(chan struct{}))
	}
}

// advance adds the callers' elapsed time to used.time. Call it before each change in the number of callers.
func (s *semaphore) advance() {
	now := time.Now()
	if callers := s.held + int64(s.waiters.Len()); callers > 0 {
		s.used.time += time.Duration(callers) * now.Sub(s.since)
	}
	s.since = now
}
