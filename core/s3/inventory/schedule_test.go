package inventory

import (
	"testing"
	"time"
)

// The tests of whole reports are in package s3api.
func TestReportsAreDueAtMidnightOrOnSunday(t *testing.T) {
	at := func(day, hour int) time.Time { return time.Date(2026, 11, day, hour, 0, 0, 0, time.UTC) } // 1 is a Sunday
	now := at(4, 12)
	for _, c := range []struct {
		frequency  string
		last, want time.Time
	}{
		{"Weekly", time.Time{}, now}, {"Daily", at(4, 0), at(5, 0)}, {"Daily", at(2, 23), at(3, 0)},
		{"Weekly", at(1, 0), at(8, 0)}, {"Weekly", at(4, 9), at(8, 0)}, {"Daily", at(900, 0), now},
	} {
		if got := due(c.frequency, c.last, now); !got.Equal(c.want) {
			t.Errorf("%s after %v: due at %v, want %v", c.frequency, c.last, got, c.want)
		}
	}
}
