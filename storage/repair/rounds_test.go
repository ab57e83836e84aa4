package repair

import (
	"context"
	"errors"
	"log/slog"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// failedRounds counts the failures since the last success.
type failedRounds struct {
	Observer
	atomic.Int32
}

func (f *failedRounds) RecordRound(_ string, err error) {
	f.Add(1)
	if err == nil {
		f.Store(0)
	}
}

func TestFailedRoundIsReportedUntilAnEarlyRetryGetsFurther(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var failed failedRounds
		r := &Repairer{cfg: Config{Observer: &failed}, log: slog.New(slog.DiscardHandler)}
		repaired := time.Now().Add(time.Hour + 30*time.Second)
		go r.loop(t.Context(), "test", time.Hour, nil, func(ctx context.Context) error {
			if time.Now().After(repaired) {
				<-ctx.Done() // a long round
			}
			return errors.New("broken")
		})
		time.Sleep(time.Until(repaired))
		before := failed.Load()
		time.Sleep(time.Minute)
		if before != 2 || failed.Load() != 0 {
			t.Errorf("got %d failures during the fault and %d after it, want 2 and 0", before, failed.Load())
		}
	})
}
