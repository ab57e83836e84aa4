package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// ErrOverdue means that a call of [Within] has not ended in time.
var ErrOverdue = errors.New("no response in time")

// ReadTimeout limits how long a status request waits for each component.
const ReadTimeout = 4 * time.Second

// Overdue counts the calls of [Within] that still run after their timeout. The zero value is ready for use.
type Overdue struct{ calls atomic.Int32 }

// Within returns the result of f, or ErrOverdue after timeout, even if f waits for a disk and so ignores its context.
// While such a call runs, further calls with the same o fail at once, so that they do not pile up.
func Within[T any](
	ctx context.Context, o *Overdue, timeout time.Duration, f func(context.Context) (T, error),
) (none T, _ error) {
	if o.calls.Load() > 0 {
		return none, ErrOverdue
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	var result T
	done, abandoned := make(chan error), make(chan struct{})
	go func() {
		var err error
		result, err = f(ctx)
		select {
		case done <- err:
		case <-abandoned:
			o.calls.Add(-1)
		}
	}()
	select {
	case err := <-done:
		return result, err
	case <-time.After(timeout):
		o.calls.Add(1)
		close(abandoned)
		return none, ErrOverdue
	}
}
