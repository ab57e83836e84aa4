package mirrorfs

import (
	"cmp"
	"errors"
	"io"
	"io/fs"
	"sync"
	"syscall"
	"time"
)

// replica is one directory of the mirror. It lives from when the directory is filled until it is taken out of service
// ("ended").
type replica struct {
	dir string
	id  uint64

	mu      sync.Mutex
	calls   int               // number of calls that are running
	cause   error             // why the replica has ended
	handles map[any]io.Closer // keyed by their owner; closed after the end, so that the disk can be unmounted
}

func newReplica(dir string, id uint64) *replica {
	return &replica{dir: dir, id: cmp.Or(id, newID()), handles: make(map[any]io.Closer)}
}

func (r *replica) failure() error {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.cause
}

func (r *replica) busy() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.calls > 0
}

// call calls f unless the replica has ended.
func (r *replica) call(f func(*replica) error) error {
	r.mu.Lock()
	err := r.cause
	r.calls++
	r.mu.Unlock()
	if err == nil {
		err = f(r)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls--
	r.closeIfEnded()
	return err
}

// within is like call, but returns ErrHangs after Deadline.
func (r *replica) within(f func() error) error {
	return Race(1, 0, func(int) error { return r.call(func(*replica) error { return f() }) })[0]
}

func (r *replica) end(cause error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.cause = cmp.Or(r.cause, cause)
	r.closeIfEnded()
}

func (r *replica) closeIfEnded() {
	if r.cause == nil || r.calls > 0 || r.handles == nil {
		return
	}
	handles := r.handles
	r.handles = nil
	go func() { // close in the background, because the disk may hang
		for _, h := range handles {
			_ = h.Close()
		}
	}()
}

// handle returns the handle of an owner, which it opens if there is none. It must be called within call.
func handle[T io.Closer](r *replica, owner any, open func() (T, error)) (T, error) {
	r.mu.Lock()
	h, ok := r.handles[owner].(T)
	r.mu.Unlock()
	if ok {
		return h, nil
	}
	h, err := open()
	if err != nil {
		return h, err
	}
	r.mu.Lock()
	other, raced := r.handles[owner].(T)
	if !raced {
		r.handles[owner] = h
	}
	r.mu.Unlock()
	if raced {
		return other, h.Close()
	}
	return h, nil
}

// release closes the handle of an owner. It returns no error, because all data that matters was synced before.
func (r *replica) release(owner any) {
	r.mu.Lock()
	h := r.handles[owner]
	delete(r.handles, owner)
	r.mu.Unlock()
	if h != nil {
		_ = h.Close()
	}
}

// each calls f for all replicas in use at once. See Race.
func (s *state) each(f func(*replica) error) []error {
	live := s.live
	if len(live) == 1 {
		return []error{live[0].call(f)}
	}
	return race(len(live), s.quorum(), func(i int) error { return live[i].call(f) },
		func(i int) bool { return live[i].failure() == nil })
}

// all applies change to every live replica, and takes those where it fails out of service. In two cases it returns the
// error and keeps the replicas: if the change fails everywhere, as for a missing file, or if it is repeatable and
// misses the quorum for lack of space.
func (m *FS) all(repeatable bool, change func(*replica) error) error {
	s := m.state.Load()
	if err := m.check(s); err != nil {
		return err
	}
	errs := s.each(change)
	if cmp.Or(errs...) == nil {
		return nil
	}
	failed, result, good := make(map[*replica]error), error(nil), 0
	for _, err := range errs {
		if err == nil {
			good++
		}
	}
	for i, err := range errs {
		switch r := s.live[i]; {
		case err == nil:
		case errors.Is(err, ErrHangs), r.failure() != nil:
			failed[r] = err
		case good == 0, good < s.quorum() && repeatable && errors.Is(err, syscall.ENOSPC):
			// If replicas disagree, prefer the errors that callers can act on.
			if !errors.Is(result, fs.ErrNotExist) && !errors.Is(result, syscall.ENOSPC) {
				result = err
			}
		default:
			failed[r] = err
		}
	}
	return cmp.Or(m.exclude(failed, false), result)
}

// first returns the result of the first replica that has no error, and takes the ones that failed before it out of
// service. read may still run after first has returned, unless alone is true.
func first[T any](m *FS, read func(r *replica, alone bool) (T, error)) (v T, err error) {
	for {
		s := m.state.Load()
		if len(s.live) == 1 {
			err = s.live[0].call(func(r *replica) (err error) { v, err = read(r, true); return err })
		} else {
			v, err = firstOf(m, s.live, read)
		}
		// Retry a failure only if the set of replicas has changed meanwhile.
		if err == nil || m.state.Load() == s {
			return v, err
		}
	}
}

// firstOf tries the live replicas in order, and returns the first successful result. It moves on to the next replica
// when one fails or exceeds Deadline.
func firstOf[T any](m *FS, live []*replica, read func(*replica, bool) (T, error)) (zero T, err error) {
	type result struct {
		r   *replica
		v   T
		err error
	}
	done, failed := make(chan result, len(live)), make(map[*replica]error)
	ticker := time.NewTicker(tick)
	defer ticker.Stop()
	err = ErrNoQuorum
	// late is the time since the last read began. Setting it to Deadline starts the next replica at once.
	for asked, running, late := 0, 0, Deadline; running > 0 || asked < len(live); {
		switch overdue := late >= Deadline || live[asked-1].failure() != nil; {
		case overdue && asked < len(live):
			r := live[asked]
			// The replica counts as hung until its result arrives.
			asked, running, late, failed[r] = asked+1, running+1, 0, ErrHangs
			go func() {
				res := result{r: r}
				res.err = r.call(func(r *replica) (err error) { res.v, err = read(r, false); return err })
				done <- res
			}()
		case overdue && errors.Is(err, fs.ErrNotExist):
			return zero, cmp.Or(m.exclude(failed, true), err)
		}
		select {
		case <-ticker.C:
			late += tick
		case res := <-done:
			running, late, failed[res.r] = running-1, Deadline, res.err
			if res.err == nil || errors.Is(res.err, fs.ErrNotExist) { // the file may be in the process of being removed
				delete(failed, res.r)
			}
			if res.err == nil {
				if len(failed) > 0 {
					_ = m.exclude(failed, true) // the next write reports that
				}
				return res.v, nil
			}
			if !errors.Is(err, fs.ErrNotExist) {
				err = res.err
			}
		}
	}
	return zero, err
}
