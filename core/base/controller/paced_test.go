package controller_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/aureole-cloud/aureole/core/base/controller"
)

func TestPacedJobTakesATenthOfTheTimeHoweverOftenItIsStarted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), 9500*time.Millisecond)
		defer cancel()
		runs := 0
		controller.New(controller.Config[controller.Singleton]{
			Name: "scan", Sources: []controller.Source[controller.Singleton]{controller.Every(10 * time.Millisecond)},
			Reconcile: controller.PacedJob(func(context.Context) error {
				runs++
				time.Sleep(100 * time.Millisecond)
				return nil
			}),
		}).Run(ctx)
		if runs != 10 {
			t.Errorf("a job of 100 ms ran %d times in 9.5 s, want 10", runs)
		}
	})
}
