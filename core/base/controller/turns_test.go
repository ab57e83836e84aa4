package controller_test

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
)

func TestAnAccountStartsAtOnceWhileAnotherHoldsAllWorkers(t *testing.T) {
	for _, slow := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			ctx, stop := context.WithCancel(t.Context())
			defer stop()
			var mu sync.Mutex
			var started []string
			c := controller.New(controller.Config[string]{
				Name: "test", Workers: 2,
				Account: func(_ context.Context, key string) (string, error) { return key[:1], nil },
				Reconcile: func(ctx context.Context, key string) (_ controller.Result, err error) {
					if slow {
						if _, err := controller.AcquireSlow(ctx); err != nil {
							return controller.Result{}, err
						}
					}
					mu.Lock()
					started = append(started, key)
					mu.Unlock()
					<-ctx.Done()
					return controller.Result{}, nil
				},
			})
			go c.Run(ctx)
			for _, key := range []string{"a1", "a2", "a3", "b1", "b2", "c1", "d1", "e1", "f1"} {
				c.Add(key)
				synctest.Wait()
			}
			if want := []string{"a1", "a2", "b1", "c1", "d1", "e1"}; !slices.Equal(started, want) {
				t.Errorf("with slow = %t the keys %v have started, want %v", slow, started, want)
			}
		})
	}
}

func TestAccountsTakeTurnsWhateverTheirBacklog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		turns, order := controller.NewFairSemaphore(1, 0), ""
		var all sync.WaitGroup
		for _, account := range "aaaaxbbc" {
			ctx, leave := context.WithCancel(controller.ForAccount(t.Context(), string(account)))
			defer leave()
			all.Go(func() {
				_ = turns.Do(ctx, func() error {
					order += string(account)
					time.Sleep(time.Second)
					return nil
				})
			})
			synctest.Wait()
			if account == 'x' {
				leave()
			}
		}
		all.Wait()
		if order != "abcabaa" {
			t.Errorf("the accounts were served in the order %s, want abcabaa", order)
		}
	})
}

func TestWhileCancelsWorkThatIsNoLongerWanted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithCancel(t.Context())
		defer stop()
		var cancelled, unreadable, working atomic.Bool
		var metrics controller.Metrics
		wanted := func(context.Context) (bool, error) {
			if unreadable.Load() {
				return false, errors.New("no majority")
			}
			return !cancelled.Load(), nil
		}
		c := controller.New(controller.Config[string]{
			Name: "test", Metrics: &metrics,
			Reconcile: func(ctx context.Context, _ string) (controller.Result, error) {
				if cancelled.Load() {
					return controller.Result{}, nil
				}
				return controller.Result{}, controller.While(ctx, wanted, func(ctx context.Context) error {
					working.Store(true)
					defer working.Store(false)
					<-ctx.Done()
					return ctx.Err()
				})
			},
		})
		go c.Run(ctx)
		for _, step := range []struct {
			what   string
			change func()
			want   bool
		}{
			{"the start", func() { c.Add("k") }, true},
			{"another change", func() { c.Add("k") }, true},
			{"a cancellation that cannot be read", func() {
				unreadable.Store(true)
				cancelled.Store(true)
				c.Add("k")
			}, true},
			{"the end of the outage", func() { unreadable.Store(false) }, false},
		} {
			step.change()
			time.Sleep(time.Minute)
			synctest.Wait()
			if working.Load() != step.want {
				t.Fatalf("after %s the work runs: %t, want %t", step.what, working.Load(), step.want)
			}
		}
		if got := metrics.Stats()["test"]; got.Failures != 0 || got.Keys != 0 {
			t.Errorf("after the cancellation the metrics are %+v, want no failure and no key", got)
		}
	})
}
