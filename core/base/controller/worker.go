package controller

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// worker tracks the slot that one call of Reconcile holds. Only the goroutine of that call changes the slot.
type worker struct {
	account string
	added   <-chan struct{} // receives when the call's key was added
	held    *FairSemaphore  // the semaphore in which the call holds a slot, or nil
	slow    *FairSemaphore
	stopped context.Context // done when the controller stops

	rates     *Rates // nil unless the work is rate limited
	throttled time.Duration
	calls     atomic.Int64 // see CountCall

	memory   *Memory
	reserved int // bytes; see Reserve
}

// workerKey finds the worker in the context that Reconcile is given.
type workerKey struct{}

func (w *worker) acquire(slots *FairSemaphore) (waited bool, err error) {
	if waited, err = slots.acquire(w.stopped, w.account); err == nil {
		w.held = slots
	}
	return waited, err
}

func (w *worker) release() {
	w.shrink(0)
	if w.held != nil {
		w.held.release(w.account)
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
	if _, stopped := w.acquire(slots); stopped != nil {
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
	return w.acquire(w.slow)
}

// errUnwanted is the cause with which While cancels its work.
var errUnwanted = errors.New("controller: the work is no longer wanted")

// recheckAfter is the time after which While repeats a check that has failed.
const recheckAfter = time.Second

// While runs work, which may take long, and cancels its context once the work is no longer wanted. While then returns
// nil. It calls wanted, in another goroutine, whenever the key of the calling Reconcile has been added. A call of
// Reconcile may have only one While at a time. With a context that comes from no controller, While just runs work.
func While(ctx context.Context, wanted func(context.Context) (bool, error), work func(context.Context) error) error {
	w, ok := ctx.Value(workerKey{}).(*worker)
	if !ok {
		return work(ctx)
	}
	ctx, cancel := context.WithCancelCause(ctx)
	var watching sync.WaitGroup
	defer watching.Wait()
	defer cancel(nil)
	watching.Go(func() {
		for {
			select {
			case <-ctx.Done():
				return
			case <-w.added:
			}
			still, err := wanted(ctx)
			for err != nil && Sleep(ctx, recheckAfter) {
				still, err = wanted(ctx)
			}
			if err == nil && !still {
				cancel(errUnwanted)
			}
		}
	})
	err := work(ctx)
	if !errors.Is(context.Cause(ctx), errUnwanted) {
		return err
	}
	return nil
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
