package controller_test

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
	"github.com/aureole-cloud/aureole/core/base/errs"
)

func wantTroubles(t *testing.T, m *controller.Metrics, after time.Duration, want string) {
	t.Helper()
	time.Sleep(after)
	synctest.Wait()
	if got := fmt.Sprint(m.Troubles()); got != want {
		t.Errorf("the troubles are %s, want %s", got, want)
	}
}

func TestKeyThatKeepsFailingByTheServersFaultIsATrouble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m controller.Metrics
		var repaired atomic.Bool
		c := controller.New(controller.Config[error]{
			Name: "new", Metrics: &m, Reconcile: func(_ context.Context, key error) (controller.Result, error) {
				if repaired.Load() {
					key = nil
				}
				return controller.Result{AgainAfter: time.Hour}, key
			},
		})
		t.Cleanup(c.Start(t.Context()))
		for _, key := range []error{
			nil, errors.New("broken"), errs.New(errs.Denied, "", "no right"), errs.New(errs.Limit, "", "quota"),
			errs.New(errs.Unavailable, "InsufficientInstanceCapacity", "too large"),
		} {
			c.Add(key)
		}
		wantTroubles(t, &m, 29*time.Second, "[]")
		wantTroubles(t, &m, time.Second, "[{new 1 30s broken}]")
		repaired.Store(true)
		wantTroubles(t, &m, 30*time.Second, "[]")
		wantTroubles(t, &m, 50*time.Minute, "[]")
	})
}

func TestWaitingKeyIsATroubleUnlessItWaitsForItsOwnAccount(t *testing.T) {
	for account, want := range map[string]string{"": "[{slow 19 10m0s <nil>}]", "ann": "[]"} {
		synctest.Test(t, func(t *testing.T) {
			var m controller.Metrics
			cfg := controller.Config[int]{
				Name: "slow", Metrics: &m, Reconcile: func(ctx context.Context, _ int) (controller.Result, error) {
					<-ctx.Done()
					return controller.Result{}, nil
				},
			}
			if account != "" {
				cfg.Account = func(context.Context, int) (string, error) { return account, nil }
			}
			c := controller.New(cfg)
			t.Cleanup(c.Start(t.Context()))
			for key := range 20 {
				c.Add(key)
			}
			wantTroubles(t, &m, 9*time.Minute, "[]")
			wantTroubles(t, &m, time.Minute, want)
		})
	}
}

func TestFailingSourceIsATroubleWhileItsControllerRuns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var m controller.Metrics
		ctx, cancel := context.WithTimeout(t.Context(), 90*time.Second)
		defer cancel()
		go controller.New(controller.Config[int]{Name: "list", Metrics: &m, Sources: []controller.Source[int]{
			controller.Resync(time.Minute, func(context.Context, func(int)) error { return errors.New("broken") }),
		}}).Run(ctx)
		wantTroubles(t, &m, time.Minute, "[{list 1 1m0s broken}]")
		wantTroubles(t, &m, time.Minute, "[]")
	})
}
