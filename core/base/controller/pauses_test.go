package controller_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
)

func TestPauseCancelsAndHoldsTheWorkOfOneAccount(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var pauses controller.Pauses
		var began, running atomic.Int32
		c := controller.New(controller.Config[string]{
			Name: "test", Workers: 4,
			Account: func(_ context.Context, key string) (string, error) { return key[:1], nil },
			Reconcile: func(ctx context.Context, _ string) (controller.Result, error) {
				began.Add(1)
				running.Add(1)
				defer running.Add(-1)
				<-ctx.Done()
				return controller.Result{}, nil
			},
		})
		ctx, stop := context.WithCancel(controller.WithGate(t.Context(), controller.Gate{Pauses: &pauses}))
		defer c.Start(ctx)()
		defer stop()
		want := func(when string, calls, active int32) {
			t.Helper()
			time.Sleep(time.Hour)
			if began.Load() != calls || running.Load() != active {
				t.Fatalf("%s: %d calls began and %d run, want %d and %d", when, began.Load(), running.Load(), calls,
					active)
			}
		}
		c.Add("a1")
		c.Add("b1")
		want("at first", 2, 2)
		pauses.Set([]string{"a"})
		c.Add("a2")
		want("during the pause", 2, 1)
		pauses.Set(nil)
		want("after the pause", 4, 3)
	})
}
