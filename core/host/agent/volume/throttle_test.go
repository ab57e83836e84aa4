package volume

import (
	"io"
	"testing"
	"testing/synctest"
	"time"
)

func TestUploadGivesWayOnlyToABusyGuest(t *testing.T) {
	blocks := func(yield func(int64, bool) bool) {
		for n := int64(0); n < 100 && yield(n, true); n++ {
		}
	}
	for name, c := range map[string]struct {
		perSecond float64
		err       error
		seconds   time.Duration
	}{"idle": {20, nil, 10}, "busy": {1000, nil, 50}, "off": {1000, io.EOF, 10}} {
		synctest.Test(t, func(t *testing.T) {
			began := time.Now()
			for range throttle(t.Context(), blocks,
				func() (int64, error) { return int64(time.Since(began).Seconds() * c.perSecond), c.err }) {
				time.Sleep(100 * time.Millisecond)
			}
			if took := time.Since(began); took.Round(time.Second) != c.seconds*time.Second {
				t.Errorf("%s: 10 s of work took %v, want %d s", name, took, c.seconds)
			}
		})
	}
}
