package controller

import (
	"context"
	"errors"
	"time"
)

// worker tracks the slot that one call of Reconcile holds. Only the goroutine of that call uses it.
type worker struct {
	held    chan struct{} // the semaphore in which the call holds a slot, or nil
	slow    chan struct{}
	stopped context.Context // done when the controller stops
}

// workerKey finds the worker in the context that Reconcile is given.
type workerKey struct{}

func (w *worker) acquire(slots chan struct{}) error {
	select {
	case <-w.stopped.Done():
		return w.stopped.Err()
	case slots <- struct{}{}:
		w.held = slots
		return nil
	}
}

func (w *worker) release() {
	if w.held != nil {
		<-w.held
		w.held = nil
	}
}

// Idle runs f, which should mostly wait, and lets another key use the caller's worker slot meanwhile. The caller's key
// still gets no second call. Only the goroutine that runs Reconcile may call Idle with that call's context. With a
// context that comes from no controller, Idle just runs f.
func Idle(ctx context.Context, f func() error) error {
	w, ok := ctx.Value(workerKey{}).(*worker)
	if !ok || w.held == nil {
		return f()
	}
	slots := w.held
	w.release()
	err := f()
	if stopped := w.acquire(slots); stopped != nil {
		return errors.Join(err, stopped)
	}
	return err
}

// AcquireSlow moves the rest of the calling Reconcile to a second set of Config.Workers slots, so that slow work delays
// only other slow work. It reports whether it had to wait for a slot; what the caller read before may then be out of
// date. The rules of [Idle] for ctx apply.
func AcquireSlow(ctx context.Context) (waited bool, err error) {
	w, ok := ctx.Value(workerKey{}).(*worker)
	if !ok {
		return false, nil
	}
	w.release()
	select {
	case w.slow <- struct{}{}:
		w.held = w.slow
		return false, nil
	default:
		return true, w.acquire(w.slow)
	}
}

// Sleep waits for d. It returns false if ctx is done first.
func Sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-ctx.Done():
		return false
	case <-timer.C:
		return true
	}
}
