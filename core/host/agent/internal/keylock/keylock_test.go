package keylock_test

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/host/agent/internal/keylock"
	"github.com/aureole-cloud/aureole/integration/testutil"
)

func TestWaiterHoldsNoneOfItsLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var locks keylock.Locks
		releaseB := testutil.MustGet(locks.Acquire(t.Context(), nil, "b"))(t)
		acquired := make(chan error, 1)
		go func() {
			_, err := locks.Acquire(t.Context(), nil, "a", "b")
			acquired <- err
		}()
		synctest.Wait()
		if len(acquired) > 0 {
			t.Fatal("a and b were acquired while b was held, want the caller to wait")
		}
		testutil.MustGet(locks.Acquire(t.Context(), nil, "a"))(t)() // deadlocks if the waiter holds a
		releaseB()
		testutil.Must(t, <-acquired)

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := locks.Acquire(ctx, nil, "a"); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("acquiring a lock that is never released returned %v, want the context's error", err)
		}
	})
}

func TestHolderIsAskedToYieldOnlyForItsOwnLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var locks keylock.Locks
		work, yield := context.WithCancel(t.Context())
		defer yield()
		context.AfterFunc(work, testutil.MustGet(locks.Acquire(work, yield, "a"))(t))
		testutil.MustGet(locks.Acquire(t.Context(), nil, "b"))(t)
		if work.Err() != nil {
			t.Fatal("acquiring b asked the holder of a to yield, want it left alone")
		}
		testutil.MustGet(locks.Acquire(t.Context(), nil, "a"))(t) // deadlocks unless the holder is asked to yield
	})
}
