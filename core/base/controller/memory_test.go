package controller_test

import (
	"context"
	"maps"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
)

func TestMemoryBudgetDelaysOnlyItsAccountAndStarvesNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const half = controller.AccountMemory / 2
		gate := controller.Gate{Memory: new(controller.Memory)}
		gate.Memory.Retain("r", controller.AccountMemory)
		sizes := map[string]int{"a0": half, "a1": half, "a2": 5 * half, "a3": 1, "b4": half, "r0": 1, "r1": 1}
		var mu sync.Mutex
		start, got := time.Now(), map[string]int{}
		runGated(t, gate, controller.Config[string]{
			Workers: len(sizes),
			Reconcile: func(ctx context.Context, key string) (controller.Result, error) {
				time.Sleep(time.Duration(key[1]-'0') * time.Second)
				err := controller.Reserve(ctx, sizes[key])
				mu.Lock()
				got[key] = int(time.Since(start).Seconds())
				mu.Unlock()
				time.Sleep(10 * time.Second)
				return controller.Result{}, err
			},
		}, time.Hour, "a0", "a1", "a2", "a3", "b4", "r0", "r1")
		want := map[string]int{"a0": 0, "a1": 1, "a2": 11, "a3": 21, "b4": 4, "r0": 0, "r1": 10}
		if !maps.Equal(got, want) {
			t.Errorf("the keys got their memory after %v seconds, want %v", got, want)
		}
	})
}
