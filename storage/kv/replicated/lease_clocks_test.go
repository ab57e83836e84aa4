package replicated

import (
	"testing"
	"time"
)

// The cluster's fault tests also suspend real nodes, but there a stale read must win a race with the next heartbeat.
func TestLeaseDoesNotOutlastASuspension(t *testing.T) {
	const left = 100 * time.Millisecond // by the monotonic clock, which stops during a suspension
	for _, c := range []struct {
		suspended, setBack time.Duration
		valid              bool
	}{
		{0, 0, true},
		{0, time.Millisecond, true}, // NTP slews the clock
		{3 * time.Second, 0, false},
		{3 * time.Second, time.Second, false},
		{3 * time.Second, 10 * time.Second, false},
	} {
		got := remainingByBothClocks(left, left-c.suspended+c.setBack)
		if got > left || got > 0 != c.valid {
			t.Errorf("suspended for %v and set back by %v: %v of the lease remain", c.suspended, c.setBack, got)
		}
	}
}
