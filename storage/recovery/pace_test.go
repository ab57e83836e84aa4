package recovery

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestAutoRateLimitsOnlyABusyServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for busy, want := range map[bool]time.Duration{false: 0, true: 10 * time.Second} {
			began := time.Now()
			err := Pace(AutoRate, func() bool { return busy })(t.Context(), 320<<20)
			if took := time.Since(began).Round(time.Second); took != want || err != nil {
				t.Errorf("busy %t: 320 MiB took %v (%v), want %v", busy, took, err, want)
			}
		}
	})
}
