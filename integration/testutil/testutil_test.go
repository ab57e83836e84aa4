package testutil

import (
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// recorder keeps the message of a failure instead of ending the test.
type recorder struct {
	testing.TB
	failure string
}

func (r *recorder) Fatalf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

func TestHelpersFailOnlyWhenTheyShould(t *testing.T) {
	full := errors.New("disk full")
	for name, c := range map[string]struct {
		call func(testing.TB)
		want string
	}{
		"Must with nil":      {func(t testing.TB) { Must(t, nil) }, ""},
		"Must with an error": {func(t testing.TB) { Must(t, full) }, "disk full"},
		"MustGet with error": {func(t testing.TB) { MustGet(1, full)(t) }, "disk full"},
		"condition never true": {func(t testing.TB) { Eventually(t, "a leader", func() bool { return false }) },
			"a leader"},
		"error never ends": {func(t testing.TB) { EventuallySucceeds(t, "x", func() error { return full }) },
			"disk full"},
		"condition true late": {func(t testing.TB) {
			start := time.Now()
			Eventually(t, "a minute", func() bool { return time.Since(start) > time.Minute })
		}, ""},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &recorder{TB: t}
			c.call(r)
			if (r.failure == "") != (c.want == "") || !strings.Contains(r.failure, c.want) {
				t.Errorf("%s: got failure %q, want %q", name, r.failure, c.want)
			}
		})
	}
}
